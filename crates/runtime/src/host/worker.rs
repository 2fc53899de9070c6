//! A thread that takes jobs from a queue. A blocking task would not do for the disk of a node, because the runtime
//! waits for those when it shuts down, even if the disk hangs.

use std::{
    io,
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::Duration,
};

/// The work of one thread.
pub(crate) trait Work: Send + 'static {
    type Job: Send;

    /// Handles the jobs that have arrived since the previous turn. The last turn follows the end of the [`Worker`].
    fn turn(&mut self, jobs: impl Iterator<Item = Self::Job>, is_last: bool);

    /// Returns the time until the next turn, which is due even without a job.
    fn idle_time(&self) -> Duration {
        Duration::MAX
    }
}

/// Controls the thread. Dropping it does not wait for the last turn.
pub(crate) struct Worker<Job> {
    jobs: Sender<Job>,
    thread: Thread,
}

enum Thread {
    Real(JoinHandle<()>),
    #[cfg(feature = "simulated")]
    Simulated(simulated::Task),
}

impl<Job> Worker<Job> {
    pub(crate) fn start(name: &str, work: impl Work<Job = Job>) -> io::Result<Self>
    where
        Job: Send + 'static,
    {
        let (jobs, queue) = mpsc::channel();
        return_if_simulated!(process => {
            let task = simulated::Task::start(process, work, queue);
            Ok(Self { jobs, thread: Thread::Simulated(task) })
        });

        let thread = thread::Builder::new().name(name.into()).spawn(move || run(work, &queue))?;
        Ok(Self { jobs, thread: Thread::Real(thread) })
    }

    pub(crate) fn send(&self, job: Job) {
        // The thread has reported its own panic.
        drop(self.jobs.send(job));

        #[cfg(feature = "simulated")]
        if let Thread::Simulated(task) = &self.thread {
            task.wake.send_replace(());
        }
    }

    /// Blocks until the last turn has ended.
    pub(crate) fn finish(self) {
        drop(self.jobs);
        match self.thread {
            Thread::Real(thread) => drop(thread.join()),
            #[cfg(feature = "simulated")]
            Thread::Simulated(task) => (task.finish)(),
        }
    }
}

fn run<W: Work>(mut work: W, queue: &Receiver<W::Job>) {
    let mut is_last = false;
    while !is_last {
        let first = queue.recv_timeout(work.idle_time());
        is_last = matches!(first, Err(RecvTimeoutError::Disconnected));
        work.turn(first.into_iter().chain(queue.try_iter()), is_last);
    }
}

#[cfg(feature = "simulated")]
mod simulated {
    use super::{Receiver, Work};
    use crate::{
        host::simulated::{Process, wait_for_disk},
        sync::lock,
    };
    use std::sync::{Arc, Mutex};
    use tokio::{sync::watch, time::timeout};

    /// Takes the place of the thread. Each turn waits for the simulated disk, and then happens at once.
    pub(super) struct Task {
        pub(super) wake: watch::Sender<()>,
        /// Runs the last turn without that wait, because its caller cannot yield.
        pub(super) finish: Box<dyn FnOnce() + Send + Sync>,
    }

    impl Task {
        pub(super) fn start<W: Work>(
            process: Arc<dyn Process>,
            work: W,
            queue: Receiver<W::Job>,
        ) -> Self {
            let mut idle = work.idle_time();
            let state = Arc::new(Mutex::new(Some((work, queue))));
            let (wake, mut woken) = watch::channel(());

            let finish = {
                let state = Arc::clone(&state);
                let process = Arc::clone(&process);
                move || {
                    let state = lock(&state).take().filter(|_| !process.has_ended());
                    if let Some((mut work, queue)) = state {
                        work.turn(queue.try_iter(), true);
                    }
                }
            };
            let task = Self { wake, finish: Box::new(finish.clone()) };

            tokio::spawn(async move {
                while !matches!(timeout(idle, woken.changed()).await, Ok(Err(_))) {
                    wait_for_disk(&*process).await;
                    woken.mark_unchanged();

                    let Some((work, queue)) = &mut *lock(&state) else { return };
                    work.turn(queue.try_iter(), false);
                    idle = work.idle_time();
                }
                finish();
            });
            task
        }
    }
}
