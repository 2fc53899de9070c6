//! Lets an agent wait for the one that is still stopping on the same data directory.
//!
//! An agent that stops locks the directory itself, in addition to the file that keeps other nodes out. This *mark* needs no
//! room on the disk, and ends with the process. It only decides who waits, and never who may use the data.

use roundelay::is_in_use;
use roundelay_program::{
    Shutdown, Usage,
    node::StopLimit,
    output::{Output, lasting},
};
use std::{
    fs::{File, TryLockError},
    future::pending,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// An agent may need this long to notice a signal that was sent just before the start of the next one.
const SIGNAL_DELAY: Duration = Duration::from_millis(300);
/// The wait lasts this much longer than the time limit of a stop.
const MARGIN: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(20);

/// Waits until an agent that is stopping has left the directory. One that keeps running is left to the refusal of the node.
pub(super) async fn wait(dir: &Path, output: &Output) -> Result<(), Usage> {
    let began = Instant::now();
    while !is_marked(dir) && is_in_use(dir) && began.elapsed() < SIGNAL_DELAY {
        sleep(PAUSE).await;
    }
    if !is_marked(dir) {
        return Ok(());
    }

    let stopping = format!("the previous agent on {} is still stopping", dir.display());
    output.line(format!("{stopping}; waiting for it…")).await;

    // The mark outlasts the node, because the agent then still saves files and has its ports.
    let limit = StopLimit::start().time_left() + MARGIN;
    while is_marked(dir) {
        if began.elapsed() >= limit {
            let waited = lasting(limit.as_millis() as u64);
            return Err(Usage(format!(
                "{stopping} after {waited}; its log says what it waits for. Start this one when it has ended"
            )));
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

/// Marks the directory as soon as this agent is certain to exit, and keeps the mark until this future is dropped.
pub(super) async fn mark_stop(dir: PathBuf, shutdown: Shutdown) {
    shutdown.announced().await;

    // Without the mark, the next agent is refused as it would be beside one that runs.
    let Ok(mark) = File::open(dir) else { return };
    // The next agent holds a shared lock for a moment whenever it looks.
    while matches!(mark.try_lock(), Err(TryLockError::WouldBlock)) {
        sleep(PAUSE).await;
    }
    pending::<()>().await;
}

fn is_marked(dir: &Path) -> bool {
    File::open(dir).is_ok_and(|dir| matches!(dir.try_lock_shared(), Err(TryLockError::WouldBlock)))
}
