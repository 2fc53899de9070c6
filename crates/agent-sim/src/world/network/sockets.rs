//! The handles that a process has of its ports and connections.

use super::{End, Network, Owner};
use crate::world::lock;
use roundelay::host::simulated::{Listener, Stream};
use std::{
    fmt,
    future::poll_fn,
    io::{self, IoSlice},
    net::SocketAddr,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};
use tokio::io::ReadBuf;

struct PortHandle {
    network: Arc<Mutex<Network>>,
    id: usize,
}

struct EndHandle {
    network: Arc<Mutex<Network>>,
    id: usize,
}

pub(in crate::world) fn listen(
    network: &Arc<Mutex<Network>>,
    owner: Owner,
    address: SocketAddr,
) -> io::Result<Arc<dyn Listener>> {
    let id = lock(network).open_port(owner, address)?;
    Ok(Arc::new(PortHandle { network: Arc::clone(network), id }))
}

pub(in crate::world) async fn connect(
    network: Arc<Mutex<Network>>,
    owner: Owner,
    address: SocketAddr,
) -> io::Result<Arc<dyn Stream>> {
    let id = lock(&network).call(owner, address);
    let handle = EndHandle { network, id };

    poll_fn(|cx| handle.with(|end| end.poll_connect(cx))).await?;
    Ok(Arc::new(handle))
}

impl Listener for PortHandle {
    fn local_addr(&self) -> SocketAddr {
        lock(&self.network).ports[self.id].address
    }

    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<Arc<dyn Stream>> {
        let port = &mut lock(&self.network).ports[self.id];
        let Some(id) = port.backlog.pop_front() else {
            port.acceptor = Some(cx.waker().clone());
            return Poll::Pending;
        };
        Poll::Ready(Arc::new(EndHandle { network: Arc::clone(&self.network), id }))
    }
}

impl Drop for PortHandle {
    fn drop(&mut self) {
        lock(&self.network).close_port(self.id);
    }
}

impl fmt::Debug for PortHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "port {}", self.id)
    }
}

impl EndHandle {
    fn with<T>(&self, change: impl FnOnce(&mut End) -> T) -> T {
        lock(&self.network).change(self.id, change)
    }
}

impl Stream for EndHandle {
    fn local_addr(&self) -> SocketAddr {
        self.with(|end| end.local)
    }

    fn peer_addr(&self) -> SocketAddr {
        self.with(|end| end.remote)
    }

    fn poll_peek(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.with(|end| end.poll_peek(cx, buffer)).map_ok(drop)
    }

    fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.with(|end| end.poll_read(cx, buffer))
    }

    fn poll_write(&self, cx: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        self.with(|end| end.poll_write(cx, parts))
    }

    fn shutdown(&self) {
        self.with(End::shut_down);
    }

    fn close(&self) {
        self.with(End::close);
    }

    fn set_user_timeout(&self, timeout: Option<Duration>) {
        self.with(|end| end.user_timeout = timeout);
    }

    fn set_keep_alive(&self, idle: Duration) {
        self.with(|end| end.keep_alive = Some(idle));
    }
}

impl Drop for EndHandle {
    fn drop(&mut self) {
        self.close();
    }
}

impl fmt::Debug for EndHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.id)
    }
}
