//! Connects to an agent.

mod answer;
mod recent;

pub use answer::Answer;

use crate::{
    Credentials,
    address::{Address, Endpoint, is_localhost, is_loopback},
    api::{
        ANSWER_BYTES_MAX, Failure, MESSAGE_BYTES_MAX,
        protocol::{self, Mismatch},
        v1::{self, agent_client::AgentClient},
    },
    explanation::Explanation,
    fault::{CallError, CallResult, Fault},
    forks::{self, Private},
    retry::Retry,
    target::{RESTART_MAX, Target},
    trust,
};
use http::Uri;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use recent::LastAnswer;
use roundelay::{
    CredentialsError,
    host::{
        limits::unread_bytes,
        net::{SharedSocket, TcpStream, reset_stream_duration},
    },
};
use socket2::SockRef;
use std::{
    error::Error,
    fmt::Display,
    future::ready,
    io,
    net::IpAddr,
    os::fd::AsFd as _,
    path::Path,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::UnixStream,
    time::{Instant, sleep, timeout, timeout_at},
};
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, StdError},
};

/// The time limit for a call that a working agent answers at once.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before the next attempt while the queue of a socket is full.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
/// Only agents on other machines are pinged. Without pings, a call would wait forever after a power
/// failure there.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// The flow-control window of one call.
const UNREAD_BYTES: u32 = 256 << 10;
/// The flow-control window of the connection. The HTTP/2 library counts 256 bytes for each small
/// unread answer, and closes the connection at half of this limit. One call never reaches that.
const ALL_UNREAD_BYTES: u32 = 64 * UNREAD_BYTES;
/// The same for an agent on this machine, where a hundred streams may share a connection. This is the limit of HTTP/2.
const LOCAL_UNREAD_BYTES: u32 = i32::MAX.cast_unsigned();
/// The largest frame from an agent on this machine. Each frame costs both sides a system call. On a slow link, such a
/// frame would delay the other calls.
const LOCAL_FRAME_BYTES: u32 = UNREAD_BYTES / 4;

/// A gRPC client for an agent. Clones share the connection.
pub type Client = AgentClient<Connection>;

/// A connected agent.
#[derive(Debug, Clone)]
pub struct Agent {
    pub address: Endpoint,
    pub calls: Client,
    /// The same connection, to share it with other processes and to close it.
    pub socket: Arc<Private<SharedSocket>>,
    /// Whether the agent is on this machine.
    pub is_here: bool,
    /// Whether the connection uses a key or a certificate.
    pub has_credentials: bool,
    /// Until this time, calls also wait for an agent that does not respond.
    pub waits_until: Option<Instant>,
    pub connection: Connection,
    pub(crate) last_answer: LastAnswer,
}

#[derive(Debug, thiserror::Error)]
#[error("the connection to the agent is closed")]
struct Unsent;

/// A member that an agent calls.
#[derive(Clone, Debug)]
pub struct MemberTarget {
    pub address: String,
    pub credentials: Option<Credentials>,
}

#[cfg(feature = "internal")]
impl MemberTarget {
    /// The member at `address`, which is called with the credentials of `node`.
    pub fn new(node: &roundelay::Node, address: String) -> Self {
        Self { address, credentials: node.credentials() }
    }
}

impl Agent {
    /// Connects to the agent at an address that the caller has chosen.
    pub async fn reach(address: &str, credentials: Option<Credentials>) -> CallResult<Self> {
        Self::reach_target(&Target { address: address.into(), is_default: false, credentials })
            .await
    }

    pub(crate) async fn reach_target(target: &Target) -> CallResult<Self> {
        loop {
            let forks = forks::count();
            let agent = Self::connect(target).await?;
            if forks::count() == forks {
                return Ok(agent);
            }
        }
    }

    async fn connect(target: &Target) -> CallResult<Self> {
        let Target { address, is_default, credentials } = target;
        let address = match Endpoint::parse(address).map_err(invalid_address)? {
            Endpoint::Socket(path) => return Self::at_socket(&path).await,
            Endpoint::Tcp(address) => address,
        };

        let (stream, ip) = connect(&address).await?;
        if *is_default {
            trust::check(&stream).map_err(|error| absent(&address, error))??;
        }
        if !is_loopback(ip) {
            return Self::over_tcp(address, stream, ip, credentials.as_ref()).await;
        }

        // Local programs usually need no key, and may be unable to read the one in the settings.
        let plain = Self::over_tcp(address.clone(), stream, ip, None).await?;
        let Some(credentials) = credentials else { return Ok(plain) };
        let Some(refusal) = plain.refusal().await? else { return Ok(plain) };
        let (stream, ip) = connect(&address).await?;

        match Self::over_tcp(address, stream, ip, Some(credentials)).await {
            // The refusal names the socket, which is the better way in.
            Err(_) if is_localhost(ip) => Err(plain.explain(&refusal)),
            secured => secured,
        }
    }

    /// Connects an agent to a member. With credentials, the member has to prove its own even on
    /// this machine, where any process could listen at the port of a member that has stopped.
    pub async fn reach_member(member: &MemberTarget) -> CallResult<Self> {
        let address = Address::parse(&member.address).map_err(CallError::misconfigured)?;
        let (stream, ip) = connect(&address).await?;
        Self::over_tcp(address, stream, ip, member.credentials.as_ref()).await
    }

    async fn at_socket(path: &Path) -> CallResult<Self> {
        let address = Endpoint::Socket(path.to_owned());
        let stream = in_time(connect_socket(path)).await.map_err(|error| match error.kind() {
            io::ErrorKind::PermissionDenied => denied(&address, error),
            io::ErrorKind::InvalidInput => {
                let reason = format!("{address} is too long for a socket; use at most 100 bytes");
                invalid_address(reason)
            }
            _ => absent(&address, error),
        })?;

        let socket = SharedSocket::Real(SockRef::from(&stream).try_clone()?);
        let stream = Box::new(Private::new(stream, |it| Some(it.as_fd())));
        let connection = handshake(stream, true).await.map_err(|error| absent(&address, error))?;
        Ok(Self::local(address, connection, socket))
    }

    /// Starts to use a connection to `ip`, with TLS if there are credentials.
    async fn over_tcp(
        address: Address,
        stream: TcpStream,
        ip: IpAddr,
        credentials: Option<&Credentials>,
    ) -> CallResult<Self> {
        let address = Endpoint::Tcp(address);
        let is_here = is_loopback(ip);
        let socket = stream.share()?;
        stream.set_nodelay(true)?;

        let Some(credentials) = credentials else {
            let problem = Explanation::either(
                "requires the key of its group; add --group-key FILE",
                "cannot serve this client; use the agent of this machine",
            );
            if !is_here {
                let reason =
                    problem.map(|it| format!("an agent on another machine ({address}) {it}"));
                return Err(Fault::NeedsKey.because(reason));
            }

            let stream = Box::new(Private::new(stream, TcpStream::descriptor));
            let connection =
                handshake(stream, true).await.map_err(|error| absent(&address, error))?;
            return Ok(Self::local(address, connection, socket));
        };

        let refused = |error: io::Error| {
            let reason = format!("cannot connect to the agent at {address}: {error}");
            Fault::NoAgent.because(Explanation::from(reason).caused_by(error))
        };
        let stream = match in_time(credentials.call_over(stream, b"h2")).await {
            Err(error) if wraps::<CredentialsError>(&error) => {
                let reason = Explanation::from(error.to_string());
                return Err(CallError::misconfigured(reason.caused_by(error)));
            }
            secured => secured.map_err(refused)?,
        };

        let connection = handshake(Box::new(stream), is_here).await.map_err(refused)?;
        Ok(Self { is_here, has_credentials: true, ..Self::local(address, connection, socket) })
    }

    /// Describes an agent on this machine that needs no credentials.
    fn local(address: Endpoint, connection: Connection, socket: SharedSocket) -> Self {
        Self {
            address,
            calls: connection.client(),
            socket: Arc::new(Private::new(socket, SharedSocket::descriptor)),
            is_here: true,
            has_credentials: false,
            waits_until: None,
            connection,
            last_answer: LastAnswer::default(),
        }
    }

    /// The answer of the agent if it does not serve this connection.
    async fn refusal(&self) -> CallResult<Option<Status>> {
        let mut calls = self.calls.clone();
        let answer = timeout(CONNECT_TIMEOUT, calls.status(v1::StatusRequest::default())).await;
        let answer = answer.map_err(|_| self.silent())?;
        Ok(answer.err().filter(|status| status.code() == Code::PermissionDenied))
    }

    /// Converts the error of a call into a message and an exit code.
    pub fn explain(&self, status: &Status) -> CallError {
        let Self { address, .. } = self;
        let answer = Explanation::from(status);

        match Failure::of(status) {
            _ if Mismatch::of(status).is_some() => {
                Fault::Unsupported.because(answer.map(|it| format!("cannot use {address}: {it}")))
            }
            Failure::Unsupported => {
                let reason =
                    Explanation::either("command; check --agent", "call; check the address")
                        .map(|it| format!("{address} is not an agent, or does not know this {it}"));
                Fault::Unsupported.because(reason.after(status))
            }
            _ if status.code() == Code::PermissionDenied => {
                Fault::NeedsKey.because(answer.map(|it| format!("cannot use {address}: {it}")))
            }
            Failure::Disconnected => {
                let reason = format!(
                    "lost the connection to the agent at {address}, so it is unknown whether the request took effect; \
                     check that the agent is running"
                );
                // The pings have already waited for a machine that is unreachable.
                let retry = if is_unreachable(status) {
                    Retry::AfterSilence(RESTART_MAX)
                } else {
                    Retry::Usual
                };
                Fault::NoAgent.because(Explanation::from(reason).after(status)).with_retry(retry)
            }
            Failure::RefusedForNow => {
                Fault::Postponed.because(answer).with_retry(Retry::WithinLimit)
            }
            _ => status.into(),
        }
    }

    /// Waits for a call that a working agent answers at once.
    pub async fn promptly<F: Future>(&self, call: F) -> CallResult<F::Output> {
        let soon = Instant::now() + ANSWER_TIMEOUT;
        let deadline = self.waits_until.map_or(soon, |until| until.max(soon));
        timeout_at(deadline, call).await.map_err(|_| self.silent())
    }

    /// The error for an agent that has closed a stream which should not end.
    pub fn stopped(&self) -> CallError {
        Fault::NoAgent.because(format!("the agent at {} has stopped", self.address))
    }

    /// The error for an agent that does not respond.
    pub fn silent(&self) -> CallError {
        self.silent_for(ANSWER_TIMEOUT)
    }

    pub(crate) fn silent_for(&self, time: Duration) -> CallError {
        let reason = format!(
            "the agent at {} does not respond; check whether its process is suspended or overloaded",
            self.address
        );
        Fault::NoAgent.because(reason).with_retry(Retry::AfterSilence(time))
    }
}

/// Whether a call has failed because the machine of the agent has stopped answering pings.
pub fn is_unreachable(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    causes.any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_timeout))
}

/// Whether a call has found its connection closed, and so has never left.
pub(crate) fn is_unsent(status: &Status) -> bool {
    status.source().is_some_and(<dyn Error>::is::<Unsent>)
}

fn wraps<E: Error + 'static>(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(inner) if inner.is::<E>())
}

/// Opens a connection, and returns it with the IP address of the agent.
async fn connect(address: &Address) -> CallResult<(TcpStream, IpAddr)> {
    let absent = |error| absent(address, error);
    let connected = TcpStream::connect(&address.to_string()).await;
    let stream = connected.map_err(|error| absent(error.into()))?;
    let ip = stream.peer_addr().map_err(absent)?.ip();
    Ok((stream, ip))
}

/// Unlike TCP, a socket does not let callers wait while its queue is full.
async fn connect_socket(path: &Path) -> io::Result<UnixStream> {
    loop {
        match UnixStream::connect(path).await {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => sleep(BUSY_PAUSE).await,
            connected => return connected,
        }
    }
}

fn absent(address: &impl Display, error: io::Error) -> CallError {
    let remedy = Explanation::either(
        "start one with `roundelay agent --name NAME`, or name another address with --agent",
        "start the agent of this machine, or connect to another address",
    );
    Fault::NoAgent
        .because(remedy.map(|it| format!("no agent at {address} ({error}); {it}")).caused_by(error))
}

fn denied(socket: &Endpoint, error: io::Error) -> CallError {
    let user = "a user who may write to it and enter its directory";
    let remedy = Explanation::either(
        format!("run this command as {user}, or change --socket-mode of the agent"),
        format!("run this program as {user}, or change the socket mode of the agent"),
    );

    let reason = remedy.map(|it| format!("permission denied for the socket {socket}; {it}"));
    CallError::misconfigured(reason.caused_by(error))
}

fn invalid_address(reason: String) -> CallError {
    CallError::misconfigured(Explanation::either(format!("--agent: {reason}"), reason))
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(CONNECT_TIMEOUT, step).await.map_err(|_| io::ErrorKind::TimedOut)?
}

/// A TCP, TLS or Unix stream. As a trait object, it lets all three share one copy of the HTTP/2 client.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Opens an HTTP/2 connection to an agent, which `is_here` if it runs on this machine.
fn handshake(
    io: Box<dyn Transport>,
    is_here: bool,
) -> Pin<Box<dyn Future<Output = io::Result<Connection>> + Send>> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval((!is_here).then_some(PING_INTERVAL))
        .keep_alive_timeout(PING_TIMEOUT)
        // Late answers to cancelled calls count as errors, and must not end the other calls.
        .max_local_error_reset_streams(None)
        .initial_stream_window_size(unread_bytes(UNREAD_BYTES))
        .initial_connection_window_size(ALL_UNREAD_BYTES);
    if is_here {
        builder
            .max_frame_size(LOCAL_FRAME_BYTES)
            .initial_connection_window_size(LOCAL_UNREAD_BYTES);
    }
    if let Some(duration) = reset_stream_duration() {
        builder.reset_stream_duration(duration);
    }

    // Without the box, each crate that awaits this future would compile it again.
    Box::pin(async move {
        let (calls, connection) =
            builder.handshake(TokioIo::new(io)).await.map_err(io::Error::other)?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(target: crate::LOG_TARGET, %error, "the connection to the agent failed");
            }
        });

        Ok(Connection { calls })
    })
}

/// An HTTP/2 connection, which is closed when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    calls: SendRequest<Body>,
}

impl Connection {
    /// Returns the address that calls state. No agent reads it.
    pub fn origin() -> Uri {
        Uri::from_static("http://agent")
    }

    fn client(&self) -> Client {
        AgentClient::with_origin(self.clone(), Self::origin())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.calls.is_closed()
    }
}

impl Service<http::Request<Body>> for Connection {
    type Response = http::Response<Answer<hyper::body::Incoming>>;
    type Error = StdError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, StdError>> + Send>>;

    /// Leaves a closed connection to `call`, because tonic would keep only the text of an error from here.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if self.is_closed() {
            return Box::pin(ready(Err(Unsent.into())));
        }

        protocol::mark_call(request.headers_mut());
        let answer = self.calls.send_request(request);

        Box::pin(async move {
            let answer = answer.await?;
            protocol::check_answer(answer.headers())?;
            Ok(answer.map(Answer))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::duplex;

    #[tokio::test]
    async fn only_a_call_on_a_closed_connection_is_unsent() {
        let (near, far) = duplex(1 << 16);
        let mut calls = handshake(Box::new(near), true).await.unwrap().client();

        // The call begins before the other side closes.
        let first = calls.status(v1::StatusRequest::default());
        let (first, ()) = tokio::join!(biased; first, async { drop(far) });
        assert!(!is_unsent(&first.unwrap_err()));

        let mut call = async || calls.status(v1::StatusRequest::default()).await.unwrap_err();
        let unsent = async {
            while !is_unsent(&call().await) {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_mins(1), unsent).await.unwrap();
    }
}
