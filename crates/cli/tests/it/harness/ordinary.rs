//! Holds an ordinary lock, as a plain gRPC program does. The lock of a command would become a hold.

use super::{
    Group, SOON,
    calls::{connect, v1},
};
use std::{
    sync::mpsc,
    thread::{self, JoinHandle},
    time::Duration,
};
use tokio::{runtime::Builder, sync::oneshot};
use v1::lock_event::Kind;

/// A client that keeps its lock until it loses it, or until it is released or dropped.
pub(crate) struct OrdinaryHolder {
    stop: oneshot::Sender<()>,
    client: JoinHandle<Duration>,
}

impl Group {
    /// Acquires a lock that never becomes a hold.
    pub(crate) fn hold_ordinary(&self, index: usize, lock: &str) -> OrdinaryHolder {
        let port = self.ports[index];
        let request = v1::LockRequest { lock: lock.into(), ..<_>::default() };
        let (granted, grant) = mpsc::channel();
        let (stop, stopped) = oneshot::channel();

        let client = thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(hold(port, request, granted, stopped))
        });
        grant.recv_timeout(SOON).expect("the lock is granted");
        OrdinaryHolder { stop, client }
    }
}

impl OrdinaryHolder {
    /// Ends the call. Returns the last deadline of the client, on the boot clock.
    pub(crate) fn release(self) -> Duration {
        drop(self.stop);
        self.client.join().unwrap()
    }
}

async fn hold(
    port: u16,
    request: v1::LockRequest,
    granted: mpsc::Sender<()>,
    mut stopped: oneshot::Receiver<()>,
) -> Duration {
    let mut events = connect(port).await.lock(request).await.unwrap().into_inner();
    let mut deadline_ns = 0;

    loop {
        let event = tokio::select! {
            event = events.message() => event.ok().flatten().and_then(|event| event.kind),
            _ = &mut stopped => None,
        };

        match event {
            Some(Kind::Granted(grant)) => {
                deadline_ns = grant.deadline_ns;
                granted.send(()).unwrap();
            }
            Some(Kind::Renewed(renewed)) => deadline_ns = renewed.deadline_ns,
            Some(Kind::Lost(_)) | None => return Duration::from_nanos(deadline_ns),
            Some(_) => {}
        }
    }
}
