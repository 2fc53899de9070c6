//! Runs a named reader whose handler fails at random. Each kind of message has its own checks of that reader.

use super::user::User;
use crate::{millis, trace};
use roundelay_client::{Client, Error, Event, Stream};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// The limits for the length of one run of a reader, and for the pause after it, in milliseconds.
const RUNS_MS: [u64; 3] = [0, 5_000, 20_000];
const PAUSES_MS: [u64; 2] = [200, 5_000];

/// The machine with the named readers, and a directory for them on its disk.
pub(crate) struct Home {
    pub(crate) machine: String,
    pub(crate) dir: PathBuf,
}

/// The stream of a named reader, and the record of what it has got in all of its runs.
pub(super) trait NamedReader {
    type Message;
    const NAME: &'static str;

    /// Begins a run.
    async fn open(&self, client: &Client, dir: &Path) -> Result<Stream<Self::Message>, Error>;

    /// Checks an event. A stream saves its progress before it returns a message.
    fn on_event(&self, machine: &str, event: Event<Self::Message>);

    /// Notes that the handler has succeeded for the last message.
    fn on_handled(&self);

    /// Notes that the stream has saved its progress after that message.
    fn on_closed(&self);

    /// Notes that the reader has no progress, and begins like a new one.
    fn start_over(&self);
}

/// Runs a reader once, and pauses. A fault in that pause lets the next run begin at a new instance of the agent.
pub(super) async fn read<R: NamedReader>(reader: &R, user: &mut User, dir: &Path) {
    // The directory is gone with a lost disk.
    if !dir.exists() {
        reader.start_over();
    }

    let ended = run(reader, user, dir).await;
    trace::note(format!("{}: {ended:?}", R::NAME));
    sleep(user.dice.time(&PAUSES_MS)).await;
}

/// Waits until a condition holds. Returns false if the limit comes first.
pub(super) async fn wait_until(limit: Duration, is_done: impl Fn() -> bool) -> bool {
    let end = trace::now() + limit;
    while !is_done() {
        if trace::now() >= end {
            return false;
        }
        sleep(millis(200)).await;
    }
    true
}

/// Handles messages for a while, and returns why it has ended. A failure drops the stream with an unfinished message.
async fn run(reader: &impl NamedReader, user: &mut User, dir: &Path) -> Result<String, Error> {
    let mut stream = reader.open(&user.client, dir).await?;
    let end = trace::now() + user.dice.time(&RUNS_MS);
    let fails = !user.dice.one_in(4);

    while let Some(event) = stream.next().await? {
        let is_message = matches!(event, Event::Message(_));
        reader.on_event(&user.machine, event);
        if !is_message {
            continue;
        }

        let is_last = trace::now() >= end;
        if is_last && fails {
            return Ok("the handler has failed".into());
        }

        reader.on_handled();
        if is_last {
            break;
        }
    }

    stream.close().await?;
    reader.on_closed();
    Ok("closed".into())
}
