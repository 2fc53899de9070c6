//! A small process in the process group of each handler of a named subscription.
//!
//! It gets the signals that a service manager sends to the handler, and so tells an interrupted run from a finished
//! one. If the subscriber is killed, it keeps the next one from starting handlers until its own has ended.

use crate::os;
use roundelay_program::os::own_program;
use rustix::process::{Pid, Signal, getpgrp, kill_current_process_group};
use std::{
    env,
    fs::File,
    io,
    process::{ExitCode, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
use tokio::process::{Child, Command};

/// The name of the process.
const NAME: &str = "handler-witness";
/// The signals that ask a handler to give up.
const INTERRUPTIONS: [Signal; 4] = [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP];
/// The time between SIGTERM and SIGKILL for a handler.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// The interval between checks whether a handler without a subscriber has ended.
const POLL: Duration = Duration::from_millis(50);

/// The subscriber's handle of a witness. Dropping it kills the process.
pub(super) struct Witness(Child);

impl Witness {
    /// Starts a witness for a handler that may run for `limit`. It keeps `lock` open.
    pub(super) fn start(handler: Pid, limit: Duration, lock: &File) -> io::Result<Self> {
        let child = Command::new(own_program()?)
            .arg0(NAME)
            .arg(limit.as_millis().to_string())
            .process_group(handler.as_raw_pid())
            .stdin(Stdio::piped())
            .stdout(lock.try_clone()?)
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self(child))
    }

    /// Returns whether a handler that has ended was interrupted.
    pub(super) async fn saw_interruption(mut self) -> bool {
        // This closes its input.
        !self.0.wait().await.is_ok_and(|status| status.success())
    }

    /// Ends the process, and waits until it has left the group of the handler.
    pub(super) async fn dismiss(mut self) {
        // An error means that it has already ended.
        let _ = self.0.kill().await;
    }
}

/// Whether this process is a witness.
pub(crate) fn is_witness() -> bool {
    env::args_os().next().is_some_and(|name| name == NAME)
}

/// Waits until the subscriber has closed the input, and the handler has ended. Fails if that was interrupted.
pub(crate) fn run_witness() -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let is_interrupted = Arc::new(AtomicBool::new(false));
    for signal in INTERRUPTIONS.into_iter().filter(|signal| !os::processes().is_ignored(*signal)) {
        signal_hook::flag::register(signal.as_raw(), Arc::clone(&is_interrupted))?;
    }

    let limit = Duration::from_millis(env::args().nth(1).unwrap_or_default().parse()?);
    io::copy(&mut io::stdin(), &mut io::sink())?;

    // The handler still runs only if the subscriber was killed.
    for (signal, after) in [(Signal::TERM, limit), (Signal::KILL, limit + GRACE)] {
        if has_ended_by(started + after) {
            break;
        }
        kill_current_process_group(signal)?;
    }

    Ok(if is_interrupted.load(Ordering::Relaxed) { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Waits for the end of the handler, which leads the group of this process.
fn has_ended_by(deadline: Instant) -> bool {
    while os::processes().is_running(getpgrp()) {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(POLL);
    }
    true
}
