//! A TCP proxy that detects resets, and can cause them.

use crate::testing::until;
use futures_util::future::join;
use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
};

pub(crate) struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    target: Mutex<Option<SocketAddr>>,
    accepted: AtomicUsize,
    open: AtomicUsize,
    resets: AtomicUsize,
    /// Incremented to reset all connections.
    reset: watch::Sender<u64>,
    /// Whether the proxy has stopped forwarding data.
    frozen: watch::Sender<bool>,
}

impl Proxy {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared::default());
        tokio::spawn(run(listener, Arc::clone(&shared)));
        Self { address, shared }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the target. Before that, connections are closed.
    pub(crate) fn forward_to(&self, target: SocketAddr) {
        *self.shared.target.lock().unwrap() = Some(target);
    }

    /// Returns how many connections were forwarded.
    pub(crate) fn accepted(&self) -> usize {
        self.shared.accepted.load(Ordering::SeqCst)
    }

    /// Returns how many connections were reset by one side.
    pub(crate) fn resets(&self) -> usize {
        self.shared.resets.load(Ordering::SeqCst)
    }

    pub(crate) fn reset_all(&self) {
        self.shared.reset.send_modify(|count| *count += 1);
    }

    /// Stops forwarding, including the end of connections.
    pub(crate) fn freeze(&self) {
        self.shared.frozen.send_replace(true);
    }

    pub(crate) async fn all_ended(&self) {
        until("all connections end", || self.shared.open.load(Ordering::SeqCst) == 0).await;
    }
}

async fn run(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let (near, _) = listener.accept().await.unwrap();
        let target = *shared.target.lock().unwrap();
        let Some(target) = target else { continue };
        let Ok(far) = TcpStream::connect(target).await else { continue };
        shared.accepted.fetch_add(1, Ordering::SeqCst);
        shared.open.fetch_add(1, Ordering::SeqCst);
        tokio::spawn(forward(near, far, Arc::clone(&shared)));
    }
}

async fn forward(mut near: TcpStream, mut far: TcpStream, shared: Arc<Shared>) {
    let mut reset = shared.reset.subscribe();
    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
    let passing = join(pass(from_near, to_far, &shared), pass(from_far, to_near, &shared));
    let is_reset = tokio::select! {
        _ = passing => false,
        _ = reset.changed() => true,
    };
    for socket in [near, far] {
        if is_reset {
            // With this option, closing the socket sends a reset.
            socket2::SockRef::from(&socket).set_linger(Some(Duration::ZERO)).unwrap();
        } else if let Some(error) = socket.take_error().unwrap() {
            // A reset may have arrived after the last read.
            shared.note(&error);
        }
    }
    shared.open.fetch_sub(1, Ordering::SeqCst);
}

/// Forwards all data in one direction, then the end of the connection.
async fn pass(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, shared: &Shared) {
    let mut buffer = vec![0; 64 << 10];
    let mut is_broken = false;
    let mut frozen = shared.frozen.subscribe();
    loop {
        frozen.wait_for(|frozen| !frozen).await.unwrap();
        let length = match from.read(&mut buffer).await {
            Ok(0) => break,
            Ok(length) => length,
            Err(error) => {
                shared.note(&error);
                break;
            }
        };
        // After a reset by one side, the other one may still close properly.
        if !is_broken && let Err(error) = to.write_all(&buffer[..length]).await {
            shared.note(&error);
            is_broken = true;
        }
    }
    let _ = to.shutdown().await;
}

impl Shared {
    fn note(&self, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
        if matches!(error.kind(), ConnectionReset | BrokenPipe | ConnectionAborted) {
            self.resets.fetch_add(1, Ordering::SeqCst);
        }
    }
}
