//! Accepts the connections of clients. Programs use gRPC, browsers and probes use HTTP.

mod answers;
mod budget;
mod confinement;
pub(crate) mod discovery;
pub(crate) mod entrance;
mod needs;
pub(crate) mod router;
pub(crate) mod service;
mod slot;
mod socket;
pub(crate) mod uploads;
pub(crate) mod waiting;

use crate::admission::{Admission, Caller, Origin, Room};
use budget::Budgets;
use confinement::Confinement;
use entrance::pause_after;
use futures_util::future::OptionFuture;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::{Builder, Connection},
    service::TowerToHyperService,
};
use roundelay::Guest;
use roundelay_client::address::is_loopback;
use roundelay_program::{Shutdown, log::TARGET};
use router::{ConnectionRouter, Stage};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use slot::Slot;
use std::{
    io,
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixListener,
    sync::{Semaphore, mpsc, watch},
    time::timeout,
};

/// The limit of open calls per connection. It is high because all waiting clients of a program may
/// share a connection, and a release must still get through.
const CALLS_MAX: u32 = 16_384;
/// The largest header of a call, in bytes.
const HEADER_BYTES_MAX: u32 = 8 << 10;
/// The bytes of a call that the agent buffers before it reads them. Other machines need more to fill their link.
const LOCAL_UNREAD_BYTES: u32 = 256 << 10;
const REMOTE_UNREAD_BYTES: u32 = 1 << 20;
/// The same for a connection. Calls that wait for their turn must not use it up, or the one whose turn it is would stall.
const ALL_UNREAD_BYTES: u32 = 1 << 30;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The lifetime of an unauthenticated or surplus connection, which is enough for a probe or a refusal.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long connections can finish when the agent exits.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);
/// The limits of an unauthenticated HTTP/2 connection: open calls, and unread bytes.
const UNAUTHENTICATED_CALLS_MAX: u32 = 8;
const UNAUTHENTICATED_BYTES_MAX: u32 = 64 << 10;

/// Raises the limit of open files. The usual 1024 only exist for programs that use `select`.
pub(crate) fn raise_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!(target: TARGET, %error, "cannot raise the limit of open files");
    }
}

/// Serves the connections of all clients.
#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) admission: Arc<Admission>,
    stage: watch::Sender<Stage>,
    /// Each connection holds a permit.
    permits: Arc<Semaphore>,
    budgets: Arc<Budgets>,
    closing: Shutdown,
}

impl Server {
    /// Accepts connections until [`Server::close`]. Their requests wait for [`Server::enter`].
    pub(crate) fn start(
        admission: Admission,
        guests: mpsc::Receiver<Guest>,
        socket: Option<UnixListener>,
    ) -> Self {
        let server = Self {
            permits: Arc::new(Semaphore::new(admission.capacity.connections())),
            admission: Arc::new(admission),
            stage: watch::Sender::new(Stage::Starting),
            budgets: Arc::default(),
            closing: Shutdown::new(),
        };

        tokio::spawn(server.clone().accept(guests, socket));
        server
    }

    pub(crate) fn enter(&self, stage: Stage) {
        self.stage.send_replace(stage);
    }

    /// Stops accepting clients, and lets the connected ones read their last answers.
    pub(crate) async fn close(&self) {
        self.closing.request();
        let all = self.admission.capacity.connections() as u32;
        let _ = timeout(CLOSE_TIMEOUT, self.permits.acquire_many(all)).await;
    }

    async fn accept(self, mut guests: mpsc::Receiver<Guest>, socket: Option<UnixListener>) {
        while let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await {
            let server = self.clone();
            let at_socket = OptionFuture::from(socket.as_ref().map(UnixListener::accept));
            tokio::select! {
                Some(guest) = guests.recv() => drop(tokio::spawn(async move {
                    server.serve_guest(guest).await;
                    drop(permit);
                })),
                Some(accepted) = at_socket => match accepted {
                    Ok((stream, _)) => drop(tokio::spawn(async move {
                        server.serve(stream, Origin::LOCAL, Room::LOCAL).await;
                        drop(permit);
                    })),
                    Err(error) => pause_after(&error).await,
                },
                () = self.closing.requested() => return,
            }
        }
    }

    async fn serve_guest(&self, guest: Guest) {
        let admission = &self.admission;
        let origin = match admission.origin(&guest).await {
            Ok(origin) => origin,
            Err(error) => return log_early_end(&error),
        };
        let is_from_here = guest.remote().is_ok_and(|from| is_loopback(from.ip()));

        let is_remote = origin.caller != Caller::Local;
        let permit = if is_remote { admission.admit() } else { None };
        let room =
            Room { of_clients: !is_remote || permit.is_some(), of_members: guest.is_trusted() };

        // Beyond the limit for other machines, probes and other agents still get through.
        let evicted = OptionFuture::from((!room.of_clients).then(|| admission.admit_briefly()));
        let opened = tokio::select! {
            opened = timeout(HANDSHAKE_TIMEOUT, guest.open()) => opened,
            Some(_) = evicted => return admission.crowded.add("too many connections from other machines"),
        };
        let stream = match opened {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return admission.refused.add(error);
            }
            Ok(Err(error)) => return log_early_end(&error),
            Err(_) => return admission.silent.add("no handshake in time"),
        };
        if origin.caller == Caller::Unauthenticated {
            // A program on this machine may use HTTP/2, so that it learns why its call is refused.
            return self.serve_briefly(stream, origin, is_from_here).await;
        }
        self.serve(stream, origin, room).await;
    }

    /// Serves an authenticated client if there is room. Otherwise the client learns why there is none.
    async fn serve<S>(&self, stream: S, origin: Origin, room: Room)
    where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        match self.admission.admit_client(room) {
            Ok(permit) => {
                let may_wait = self.admission.is_of_members(&permit);
                self.serve_authenticated(stream, origin, may_wait).await;
            }
            Err(reason) => {
                self.serve_briefly(stream, Origin { surplus: Some(reason), ..origin }, true).await;
            }
        }
    }

    async fn serve_briefly<S>(&self, stream: S, origin: Origin, allows_http2: bool)
    where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let admission = &self.admission;
        let evicted = admission.admit_briefly();
        let connection = Box::pin(serve_http(stream, self.router(origin, false), allows_http2));

        tokio::select! {
            _ = timeout(PROBE_TIMEOUT, connection) => {}
            _ = evicted => admission.crowded.add("newer connections need the slot"),
        }
    }

    async fn serve_authenticated<S>(&self, stream: S, origin: Origin, may_wait: bool)
    where
        S: AsyncRead + AsyncWrite + Unpin + 'static,
    {
        let router = self.router(origin, may_wait);
        let slot = Arc::clone(&router.slot);
        let closed_by_agent = Arc::clone(&router.closed_by_agent);
        let mut connection = pin!(serve_http(stream, router, true));

        let ended = tokio::select! {
            ended = &mut connection => Some(ended),
            () = self.closing.requested() => None,
            () = slot.refused() => None,
        };
        let ended = if let Some(ended) = ended {
            ended
        } else {
            connection.as_mut().graceful_shutdown();
            connection.await
        };

        if let Err(error) = ended {
            // The calls end when this function returns, and then read this flag.
            // A client whose key was removed has not closed its connection, and may still work under a lock.
            let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
            let by_client = cause.is_some_and(|it| it.kind() != io::ErrorKind::PermissionDenied);
            closed_by_agent.store(!by_client, Ordering::Release);
            tracing::debug!(target: TARGET, %error, "the connection of a client failed");
        }
    }

    fn router(&self, origin: Origin, may_wait: bool) -> ConnectionRouter {
        ConnectionRouter {
            stage: self.stage.subscribe(),
            slot: Arc::new(Slot::new(Arc::clone(&self.admission), may_wait)),
            origin,
            closed_by_agent: Arc::default(),
            confinement: Confinement::default(),
            budgets: Arc::clone(&self.budgets),
        }
    }
}

fn log_early_end(error: &io::Error) {
    tracing::debug!(target: TARGET, %error, "a client disconnected early");
}

/// Serves HTTP/1.1 or HTTP/2, as the client chooses. The builder is dropped here, to save memory
/// with thousands of connections.
fn serve_http<S: AsyncRead + AsyncWrite + Unpin + 'static>(
    stream: S,
    router: ConnectionRouter,
    allows_http2: bool,
) -> Connection<'static, TokioIo<S>, TowerToHyperService<ConnectionRouter>, TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    // There are no pings: a client's exit closes the connection, and remaining processes of its
    // command may keep it open to hold the lock.
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX);

    if router.origin.caller == Caller::Unauthenticated {
        builder
            .http2()
            .max_concurrent_streams(UNAUTHENTICATED_CALLS_MAX)
            .initial_connection_window_size(UNAUTHENTICATED_BYTES_MAX);
    } else {
        let is_local = router.origin.caller == Caller::Local;

        // The locks of a client share a connection, which has to outlast a burst of cancelled requests.
        builder
            .http2()
            .initial_stream_window_size(if is_local {
                LOCAL_UNREAD_BYTES
            } else {
                REMOTE_UNREAD_BYTES
            })
            .initial_connection_window_size(ALL_UNREAD_BYTES)
            .max_pending_accept_reset_streams(CALLS_MAX as usize)
            .max_local_error_reset_streams(None);
    }
    if !allows_http2 {
        // Only one request at a time.
        builder = builder.http1_only();
    }

    builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)).into_owned()
}
