//! A thread that writes to the disk for the driver. A blocking task would not do, because the runtime waits
//! for those when it shuts down, even if the disk hangs.

use std::{
    io,
    sync::mpsc as from_node,
    task::{Context, Poll},
    thread,
};
use tokio::sync::mpsc;

/// Controls the thread, which turns each `Job` into a `Done`. The thread ends when this is dropped and nothing is being
/// written.
pub(crate) struct Writer<Job, Done> {
    jobs: from_node::Sender<Job>,
    written: mpsc::UnboundedReceiver<Done>,
}

impl<Job: Send + 'static, Done: Send + 'static> Writer<Job, Done> {
    pub(crate) fn start(name: String, write: fn(Job) -> Done) -> io::Result<Self> {
        let (jobs, next) = from_node::channel();
        let (done, written) = mpsc::unbounded_channel();

        thread::Builder::new().name(name).spawn(move || {
            for job in next {
                // If the node has stopped, this closes the files of the job.
                drop(done.send(write(job)));
            }
        })?;

        Ok(Self { jobs, written })
    }

    pub(crate) fn write(&self, job: Job) {
        // If the thread has panicked, `poll` reports it.
        drop(self.jobs.send(job));
    }

    /// Returns the result of a write, or `None` if the thread has ended. Registers the waker for later writes, too.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Done>> {
        self.written.poll_recv(cx)
    }
}

#[cfg(test)]
impl<Job, Done> Writer<Job, Done> {
    /// Creates a writer whose disk never responds.
    pub(crate) fn hanging() -> Self {
        let (jobs, next) = from_node::channel();
        let (done, written) = mpsc::unbounded_channel();
        std::mem::forget((next, done));
        Self { jobs, written }
    }
}
