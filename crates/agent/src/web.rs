//! HTTP requests to the port of an agent.

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use roundelay::{Credentials, Distrust, host::net::TcpStream};
use serde::{Deserialize, Serialize};
use std::{error::Error, io, iter::successors, time::SystemTime};
use tokio::io::{AsyncRead, AsyncWrite};

/// The path of the [`Introduction`]. It is a page, and not a call, so that agents with different protocols can read it.
pub const INTRODUCTION_PATH: &str = "/api/introduction";

/// The size limit of an introduction, in bytes.
const INTRODUCTION_BYTES_MAX: usize = 8 << 20;

/// Identifies an agent to the others of its group. Reading it needs the same rights as joining.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Introduction {
    pub name: String,
    pub version: String,
    /// The number of its view, or 0 outside a group.
    pub view: u64,
    /// Its last view as a member, or 0 if it has no data of one.
    pub stored: Option<u64>,
    /// Whether it can reach a majority of the members.
    pub quorum: bool,
    /// Whether it is an observer.
    pub observes: bool,
    /// The peers that it is connected to.
    pub connected: Vec<String>,
    /// The time of the answer by its clock.
    pub time: SystemTime,
    /// Whether it waits for commands to end before it leaves.
    pub drains: bool,
    /// How many of its last 16 heartbeats it has sent noticeably after their time.
    #[serde(default)]
    pub delayed_heartbeats: u32,
    /// The fingerprints of the group keys that its node has loaded. It uses the first one.
    #[serde(default)]
    pub keys: Vec<String>,
}

/// Identifies the agent at `address`.
pub async fn introduction(
    address: &str,
    credentials: Option<&Credentials>,
) -> io::Result<Introduction> {
    introduction_over(TcpStream::connect(address).await?, credentials).await
}

/// Identifies the agent at the other end of a new connection.
pub async fn introduction_over(
    stream: TcpStream,
    credentials: Option<&Credentials>,
) -> io::Result<Introduction> {
    let answer = get_over(stream, credentials, INTRODUCTION_PATH).await?;
    let status = answer.status();
    let body = Limited::new(answer.into_body(), INTRODUCTION_BYTES_MAX).collect().await;
    let body = body.map_err(io::Error::other)?.to_bytes();

    if status == StatusCode::FORBIDDEN {
        let reason = "it refuses this agent, for lack of its key or because of the user or version";
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
    }
    serde_json::from_slice(&body).map_err(|_| {
        io::Error::other("the server at this address is not a roundelay agent of this version")
    })
}

/// Whether a request has failed because one side does not accept the key or the certificate of the other.
pub fn is_distrust(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(cause) if cause.is::<Distrust>() || cause.is::<Untrusted>())
}

#[derive(Debug, thiserror::Error)]
#[error("it does not accept the key or the certificate of this agent")]
struct Untrusted;

/// Requests `path` from the agent at `address`. With credentials, the caller counts as a member.
pub async fn get(
    address: &str,
    credentials: Option<&Credentials>,
    path: &str,
) -> io::Result<Response<Incoming>> {
    get_over(TcpStream::connect(address).await?, credentials, path).await
}

async fn get_over(
    stream: TcpStream,
    credentials: Option<&Credentials>,
    path: &str,
) -> io::Result<Response<Incoming>> {
    stream.set_nodelay(true)?;
    let Some(credentials) = credentials else { return request(stream, path).await };

    // Boxed, because each caller would keep the memory for TLS otherwise.
    Box::pin(async { request(credentials.call_over(stream, b"http/1.1").await?, path).await }).await
}

async fn request(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    path: &str,
) -> io::Result<Response<Incoming>> {
    let (mut calls, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // The task ends when the response is dropped.
    let connection = tokio::spawn(connection);

    // The agent accepts only local host names.
    let request = Request::get(path).header(header::HOST, "localhost").body(Empty::<Bytes>::new());
    let request = request.expect("the path is valid");
    let failure = match calls.send_request(request).await {
        Ok(answer) => return Ok(answer),
        Err(failure) => failure,
    };

    // If the connection has failed before the request left, only its task knows the cause.
    drop(calls);
    let failure = connection.await.ok().and_then(Result::err).unwrap_or(failure);
    Err(if is_alert(&failure) { io::Error::other(Untrusted) } else { io::Error::other(failure) })
}

/// With TLS 1.3, a server rejects a certificate only after the handshake, with an alert in place of its answer.
fn is_alert(error: &hyper::Error) -> bool {
    let mut causes = successors(error.source(), |&cause| cause.source());
    causes.any(|cause| {
        cause.downcast_ref().is_some_and(|it: &io::Error| it.kind() == io::ErrorKind::InvalidData)
    })
}
