//! Connects to an agent.

use crate::{
    api::{ANSWER_BYTES_MAX, MESSAGE_BYTES_MAX, OUTCOME, v1::agent_client::AgentClient},
    args::agent::AgentTarget,
    failure::{NoAgent, Usage},
    files::{Address, is_loopback},
    log::TARGET,
};
use http::Uri;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use roundelay::CredentialsError;
use std::{
    error::Error,
    io, net,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tonic::{Code, Status, body::Body};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Only agents on other machines are pinged. Without pings, a call would wait forever after a power
/// failure there.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// The flow-control window of one call.
const UNREAD_BYTES: u32 = 256 << 10;
/// The flow-control window of the connection. The HTTP/2 library counts 256 bytes for each small
/// unread answer, and closes the connection at half of this limit. One call never reaches that.
const ALL_UNREAD_BYTES: u32 = 64 * UNREAD_BYTES;

/// A gRPC client for an agent. Clones share the connection.
pub type Client = AgentClient<Connection>;

/// A connected agent.
#[derive(Debug)]
pub struct Agent {
    pub address: Address,
    pub calls: Client,
    /// The same connection, to share it with other processes and to close it.
    pub socket: net::TcpStream,
    /// Whether the agent is on this machine.
    pub is_here: bool,
}

impl Agent {
    /// Connects to an agent.
    pub async fn reach(target: &AgentTarget) -> anyhow::Result<Self> {
        let address = Address::of_flag("--agent", &target.address)?;
        let absent = |error: io::Error| {
            NoAgent(format!(
                "no agent at {address} ({error}); start one with `roundelay agent --name NAME`, or name another \
                 address with --agent"
            ))
        };
        let stream = in_time(TcpStream::connect(address.to_string())).await;
        let stream = stream.and_then(TcpStream::into_std).map_err(absent)?;
        let is_here = is_loopback(stream.peer_addr().map_err(absent)?.ip());
        let socket = stream.try_clone()?;
        let stream = TcpStream::from_std(stream)?;
        stream.set_nodelay(true)?;
        let calls = if is_here {
            handshake(stream, None).await.map_err(absent)?
        } else {
            let credentials = target.keys.credentials().ok_or_else(|| {
                Usage(format!(
                    "an agent on another machine ({address}) requires the key of its group; add --group-key FILE"
                ))
            })?;
            let secured = in_time(credentials.call(stream, b"h2")).await;
            if let Some(error) = secured.as_ref().err().and_then(io::Error::get_ref)
                && error.is::<CredentialsError>()
            {
                return Err(Usage(error.to_string()).into());
            }
            let refused = |error: io::Error| {
                NoAgent(format!("cannot connect to the agent at {address}: {error}"))
            };
            handshake(secured.map_err(refused)?, Some(PING_INTERVAL)).await.map_err(refused)?
        };
        Ok(Self { address, calls, socket, is_here })
    }

    /// Converts the error of a call into a message and an exit code.
    pub fn explain(&self, status: &Status) -> anyhow::Error {
        let Self { address, .. } = self;
        let text = if status.code() == Code::Unimplemented {
            format!(
                "{address} is not an agent, or its version does not support this command; check --agent"
            )
        } else if status.metadata().contains_key(OUTCOME) {
            return anyhow::anyhow!("{}", status.message());
        } else {
            format!(
                "lost the connection to the agent at {address}, so it is unknown whether the request took effect; \
                 check that the agent is running"
            )
        };
        NoAgent(text).into()
    }

    /// The error for an agent that does not respond.
    pub fn silent(&self) -> NoAgent {
        NoAgent(format!(
            "the agent at {} does not respond; check whether its process is suspended or overloaded",
            self.address
        ))
    }
}

/// Whether a call has failed because the machine of the agent has stopped answering pings.
pub fn is_unreachable(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    causes.any(|cause| cause.downcast_ref().is_some_and(hyper::Error::is_timeout))
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(CONNECT_TIMEOUT, step).await.map_err(|_| io::ErrorKind::TimedOut)?
}

/// Opens an HTTP/2 connection, with pings at the interval `keep_alive`.
async fn handshake(
    io: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    keep_alive: Option<Duration>,
) -> io::Result<Client> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(keep_alive)
        .keep_alive_timeout(PING_TIMEOUT)
        .initial_stream_window_size(UNREAD_BYTES)
        .initial_connection_window_size(ALL_UNREAD_BYTES);
    let (calls, connection) =
        builder.handshake(TokioIo::new(io)).await.map_err(io::Error::other)?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(target: TARGET, %error, "the connection to the agent failed");
        }
    });
    Ok(AgentClient::with_origin(Connection { calls }, Uri::from_static("http://agent"))
        .max_decoding_message_size(ANSWER_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX))
}

/// An HTTP/2 connection, which is closed when its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    calls: SendRequest<Body>,
}

impl tower::Service<http::Request<Body>> for Connection {
    type Response = http::Response<hyper::body::Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, hyper::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.calls.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.calls.send_request(request))
    }
}
