//! A thread that writes to the disk for the driver.

use crate::host::worker::{Work, Worker};
use std::{
    io,
    task::{Context, Poll},
};
use tokio::sync::mpsc;

/// Controls the thread, which turns each `Job` into a `Done`. The thread ends when this is dropped and nothing is being
/// written.
pub(crate) struct Writer<Job, Done> {
    thread: Worker<Job>,
    written: mpsc::UnboundedReceiver<Done>,
}

/// The state of the thread.
struct Writing<Job, Done> {
    write: fn(Job) -> Done,
    done: mpsc::UnboundedSender<Done>,
}

impl<Job: Send + 'static, Done: Send + 'static> Writer<Job, Done> {
    pub(crate) fn start(name: String, write: fn(Job) -> Done) -> io::Result<Self> {
        let (done, written) = mpsc::unbounded_channel();
        Ok(Self { thread: Worker::start(&name, Writing { write, done })?, written })
    }

    pub(crate) fn write(&self, job: Job) {
        self.thread.send(job);
    }

    /// Returns the result of a write, or `None` if the thread has ended. Registers the waker for later writes, too.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Done>> {
        self.written.poll_recv(cx)
    }
}

impl<Job: Send + 'static, Done: Send + 'static> Work for Writing<Job, Done> {
    type Job = Job;

    fn turn(&mut self, jobs: impl Iterator<Item = Job>, _is_last: bool) {
        for job in jobs {
            // If the node has stopped, this closes the files of the job.
            drop(self.done.send((self.write)(job)));
        }
    }
}

#[cfg(test)]
impl<Job: Send + 'static, Done: Send + 'static> Writer<Job, Done> {
    /// Creates a writer whose disk never responds.
    pub(crate) fn hanging() -> Self {
        let hang = |_job| loop {
            std::thread::park();
        };
        Self::start("hanging".into(), hang).unwrap()
    }
}
