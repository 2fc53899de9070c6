//! Accepts the connections of clients. Programs use gRPC, browsers and probes use HTTP.

use super::{
    admission::Admission,
    http::Caller,
    service::{Calls, Service},
};
use crate::{
    api::{ANSWER_BYTES_MAX, MESSAGE_BYTES_MAX, OUTCOME, refused, v1::agent_server::AgentServer},
    files::is_loopback,
    log::TARGET,
};
use axum::Router;
use futures_util::future::{BoxFuture, FutureExt, TryFutureExt};
use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto::{Builder, Connection},
    service::TowerToHyperService,
};
use roundelay::Guest;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    convert::Infallible,
    error::Error,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpListener,
    sync::{Semaphore, mpsc},
    time::{sleep, timeout},
};
use tonic::{Code, Status, body::Body};

/// The limit of open connections. Others wait.
const CONNECTIONS_MAX: u32 = 16_384;
/// The limit of open calls per connection. It is high because all waiting clients of a program may
/// share a connection, and a release must still get through.
const CALLS_MAX: u32 = 16_384;
/// The largest header of a call, in bytes.
const HEADER_BYTES_MAX: u32 = 8 << 10;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The lifetime of an unauthenticated connection, which is enough for a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The limit of connections from other machines. It leaves room for the programs of this machine.
pub(super) const REMOTE_MAX: usize = CONNECTIONS_MAX as usize / 2;
/// How long connections can finish when the agent exits.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Raises the limit of open files. The usual 1024 only exist for programs that use `select`.
pub(super) fn raise_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!(target: TARGET, %error, "cannot raise the limit of open files");
    }
}

/// Listens for clients at 127.0.0.1 and `::1`, on the port of the node, even if the node uses
/// another address. At its own address, the node hands over the connections of clients itself.
pub async fn accept(listen: SocketAddr, guests: mpsc::Sender<Guest>) -> io::Result<SocketAddr> {
    let ip = listen.ip().to_canonical();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, listen.port()));
    let mut listening = Ok(address);
    if ip != Ipv4Addr::LOCALHOST && !ip.is_unspecified() {
        match TcpListener::bind(address).await {
            Ok(listener) => forward_connections(listener, guests.clone()),
            Err(error) => listening = Err(error),
        }
    }
    // This address may be in use or not exist. Programs use the other one.
    if ip != Ipv6Addr::LOCALHOST
        && listen.ip() != Ipv6Addr::UNSPECIFIED
        && let Ok(listener) = TcpListener::bind((Ipv6Addr::LOCALHOST, listen.port())).await
    {
        forward_connections(listener, guests);
    }
    listening
}

fn forward_connections(listener: TcpListener, guests: mpsc::Sender<Guest>) {
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => {
                    let Ok(()) = guests.send(stream.into()).await else { break };
                }
                Err(error) => {
                    tracing::debug!(target: TARGET, %error, "cannot accept a client");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
}

/// The services behind a connection.
#[derive(Clone)]
pub(super) struct Server {
    pub(super) calls: Arc<Calls>,
    /// The HTTP routes.
    pub(super) pages: Router,
    /// The gRPC services for health checks and reflection.
    pub(super) tools: Router,
    pub(super) admission: Arc<Admission>,
}

impl Server {
    /// Serves clients until the node has left its group, then lets them read their last answers.
    pub(super) async fn serve(self, mut guests: mpsc::Receiver<Guest>) {
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX as usize));
        let accept = async {
            loop {
                let permit = Arc::clone(&permits).acquire_owned().await;
                let Some(guest) = guests.recv().await else { break };
                let server = self.clone();
                tokio::spawn(async move {
                    connection(guest, server).await;
                    drop(permit);
                });
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = accept => {}
            () = self.calls.left.requested() => {}
        }
        let _ = timeout(CLOSE_TIMEOUT, permits.acquire_many(CONNECTIONS_MAX)).await;
    }
}

async fn connection(guest: Guest, server: Server) {
    let Server { calls, pages, tools, admission } = server;
    let left = calls.left.clone();
    let caller = match guest.remote() {
        Ok(remote) if is_loopback(remote.ip()) => Caller::Local,
        Ok(_) if guest.is_trusted() => Caller::Member,
        Ok(_) if admission.is_open => Caller::Trusted,
        Ok(_) => Caller::Unauthenticated,
        Err(error) => return tracing::debug!(target: TARGET, %error, "a client disconnected early"),
    };
    let _permit = match (caller != Caller::Local).then(|| admission.admit()) {
        Some(None) => return admission.crowded.add("too many connections from other machines"),
        permit => permit,
    };
    let stream = match timeout(HANDSHAKE_TIMEOUT, guest.open()).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
            return admission.refused.add(error);
        }
        Ok(Err(error)) => {
            return tracing::debug!(target: TARGET, %error, "a client disconnected early");
        }
        Err(_) => return admission.silent.add("no handshake in time"),
    };
    let evicted = (caller == Caller::Unauthenticated).then(|| admission.admit_unauthenticated());
    let service = Service { calls, closed_by_agent: Arc::default() };
    let closed_by_agent = Arc::clone(&service.closed_by_agent);
    let calls = AgentServer::new(service)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let mut connection = pin!(serve_http(stream, ConnectionRouter { calls, pages, tools, caller }));
    if let Some(evicted) = evicted {
        tokio::select! {
            _ = timeout(PROBE_TIMEOUT, connection) => {}
            _ = evicted => admission.crowded.add("newer connections need the slot"),
        }
        return;
    }
    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = left.requested() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        // The calls end when this function returns, and then read this flag.
        let by_client = error.source().is_some_and(<dyn Error>::is::<io::Error>);
        closed_by_agent.store(!by_client, Ordering::Release);
        tracing::debug!(target: TARGET, %error, "the connection of a client failed");
    }
}

/// Serves HTTP/1.1 or HTTP/2, as the client chooses. The builder is dropped here, to save memory
/// with thousands of connections.
fn serve_http<S: AsyncRead + AsyncWrite + Unpin + 'static>(
    stream: S,
    router: ConnectionRouter,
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
    if router.caller == Caller::Unauthenticated {
        // Only one request at a time.
        builder = builder.http1_only();
    }
    builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)).into_owned()
}

/// Routes the requests of one connection to gRPC (over HTTP/2) or to the HTTP pages.
#[derive(Clone)]
struct ConnectionRouter {
    calls: AgentServer<Service>,
    pages: Router,
    tools: Router,
    caller: Caller,
}

impl tower::Service<Request<Incoming>> for ConnectionRouter {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Incoming>) -> Self::Future {
        // Calls from other machines need the credentials of the group.
        let calls = request.version() == Version::HTTP_2 && self.caller >= Caller::Member;
        let answer = if !calls {
            request.extensions_mut().insert(self.caller);
            self.pages.call(request)
        } else if request.uri().path().starts_with("/grpc.") {
            self.tools.call(request)
        } else {
            return self.calls.call(request).map_ok(with_outcome).boxed();
        };
        answer.map_ok(|answer| answer.map(Body::new)).boxed()
    }
}

/// Marks errors of the gRPC library as refused. Such requests were too large, invalid or unknown,
/// and never reached the agent.
fn with_outcome(answer: Response<Body>) -> Response<Body> {
    match Status::from_header_map(answer.headers()) {
        Some(error) if error.code() != Code::Ok && !error.metadata().contains_key(OUTCOME) => {
            refused(error.code(), error.message()).into_http()
        }
        _ => answer,
    }
}
