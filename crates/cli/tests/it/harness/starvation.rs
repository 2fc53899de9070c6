//! Starves a process of processor time.

use super::{Process, ms, signal};
use std::{
    sync::mpsc::{self, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
};

/// Lets a process run for 0.2 s in every two seconds.
pub(crate) struct Starvation {
    end: Sender<()>,
    thread: JoinHandle<()>,
}

impl Starvation {
    pub(crate) fn of(process: &Process) -> Self {
        let pid = process.id().to_string();
        let (end, ended) = mpsc::channel();

        let thread = thread::spawn(move || {
            while ended.recv_timeout(ms(200)) == Err(RecvTimeoutError::Timeout) {
                signal(&pid, "STOP");
                thread::sleep(ms(1800));
                signal(&pid, "CONT");
            }
        });
        Self { end, thread }
    }

    pub(crate) fn end(self) {
        drop(self.end);
        self.thread.join().unwrap();
    }
}
