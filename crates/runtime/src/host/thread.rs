//! Work on other threads. A simulation runs it in tasks, after the delay of its disk.

use futures_util::future::BoxFuture;
use std::{io, thread};
use tokio::{runtime, sync::oneshot, task::JoinHandle};

/// Runs work that may block, usually on the disk.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    return_if_simulated!(process => tokio::spawn(async move {
        super::simulated::wait_for_disk(&*process).await;
        work()
    }));
    tokio::task::spawn_blocking(work)
}

/// Drops a value whose destructor may hang. Unlike with [`spawn_blocking`], no runtime waits for that.
pub(crate) fn drop_in_background(value: impl Send + 'static) {
    return_if_simulated!(_ => drop(spawn_blocking(move || drop(value))));

    // If no thread can be started, the value is dropped here.
    drop(thread::Builder::new().spawn(move || drop(value)));
}

/// Runs a task on a thread and a runtime of its own, and returns when it has begun.
pub(crate) async fn spawn_on_own_thread(
    name: String,
    task: BoxFuture<'static, ()>,
) -> io::Result<()> {
    return_if_simulated!(_ => {
        tokio::spawn(task);
        Ok(())
    });

    let (report, failure) = oneshot::channel();
    thread::Builder::new().name(name).spawn(move || {
        let runtime = match runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return drop(report.send(error)),
        };
        drop(report);

        runtime.block_on(task);
        // Does not wait for pending name lookups.
        runtime.shutdown_background();
    })?;

    failure.await.map_or(Ok(()), Err)
}
