//! The thread that writes the durable log. A blocking task would not do, because the runtime waits
//! for those when it shuts down, even if the disk hangs.

use super::{
    Result,
    log::{Batch, Log},
};
use std::{
    io,
    sync::mpsc as from_node,
    task::{Context, Poll},
    thread,
};
use tokio::sync::mpsc;

/// A batch and its log. The thread owns both during the write.
type Job = (Log, Batch);

pub(crate) struct Written {
    pub(crate) log: Log,
    /// An empty batch, whose memory can be used again.
    pub(crate) batch: Batch,
    /// The number of the last durable entry.
    pub(crate) until: Result<u64>,
}

/// Controls the thread. The thread ends when this is dropped and nothing is being written.
pub(crate) struct Writer {
    jobs: from_node::Sender<Job>,
    written: mpsc::UnboundedReceiver<Written>,
}

impl Writer {
    pub(crate) fn start(name: String) -> io::Result<Self> {
        let (jobs, next) = from_node::channel::<Job>();
        let (done, written) = mpsc::unbounded_channel();

        thread::Builder::new().name(name).spawn(move || {
            for (mut log, mut batch) in next {
                let until = log.write(&mut batch);
                // If the node has stopped, this closes the log.
                drop(done.send(Written { log, batch, until }));
            }
        })?;

        Ok(Self { jobs, written })
    }

    pub(crate) fn write(&self, log: Log, batch: Batch) {
        // If the thread has panicked, `poll` reports it.
        drop(self.jobs.send((log, batch)));
    }

    /// Returns the result of a write, or `None` if the thread has ended. Registers the waker for later writes, too.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Written>> {
        self.written.poll_recv(cx)
    }
}

#[cfg(test)]
impl Writer {
    /// Creates a writer whose disk never responds.
    pub(crate) fn hanging() -> Self {
        let (jobs, next) = from_node::channel::<Job>();
        let (done, written) = mpsc::unbounded_channel();
        std::mem::forget((next, done));
        Self { jobs, written }
    }
}
