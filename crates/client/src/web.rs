//! HTTP requests to the port of an agent.

use bytes::Bytes;
use http::{Request, Response, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use roundelay::{Credentials, host::net::TcpStream};
use std::{
    io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::io::{AsyncRead, AsyncWrite};

/// With this query, `/metrics` runs no checks. The checks read the metrics of other agents, and must not start theirs.
pub const WITHOUT_FINDINGS: &str = "findings=off";

/// The size limit of the metrics of an agent, in bytes.
const TEXT_BYTES_MAX: usize = 8 << 20;

/// The part of an agent's metrics that identifies it. Reading it needs no credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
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
}

/// Identifies the agent at `address`.
pub async fn introduction(address: &str) -> io::Result<Introduction> {
    introduction_over(TcpStream::connect(address).await?).await
}

/// Identifies the agent at the other end of a new connection.
pub async fn introduction_over(stream: TcpStream) -> io::Result<Introduction> {
    let answer = request(stream, &format!("/metrics?{WITHOUT_FINDINGS}")).await?;
    let body = Limited::new(answer.into_body(), TEXT_BYTES_MAX).collect().await;
    let metrics = body.map_err(io::Error::other)?.to_bytes();

    let reason = "the server at this address is not a roundelay agent";
    parse(&String::from_utf8_lossy(&metrics)).ok_or(io::Error::other(reason))
}

/// Parses the metrics.
fn parse(text: &str) -> Option<Introduction> {
    let samples = |name: &'static str| text.lines().filter_map(move |line| line.strip_prefix(name));

    let agent = samples("roundelay_agent_info{").next()?;
    let view = samples("roundelay_view_number ").next()?.trim().parse().ok()?;
    let time = samples("roundelay_time_seconds ").next()?.trim().parse().ok()?;
    let time = UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(time).ok()?)?;
    let links = samples("roundelay_link_up{").filter(|link| link.trim_end().ends_with("} 1"));

    Some(Introduction {
        name: label(agent, "node")?,
        version: label(agent, "version")?,
        view,
        stored: samples("roundelay_last_member_view ").find_map(|view| view.trim().parse().ok()),
        quorum: samples("roundelay_quorum 1").next().is_some(),
        observes: samples("roundelay_observer 1").next().is_some(),
        connected: links.filter_map(|link| label(link, "peer")).collect(),
        time,
        drains: samples("roundelay_draining 1").next().is_some(),
    })
}

/// The value of a label, in the text after the opening brace of a sample. Names can contain
/// quotes and backslashes, which the metrics escape.
fn label(mut labels: &str, wanted: &str) -> Option<String> {
    loop {
        let (name, quoted) = labels.split_once("=\"")?;
        let mut rest = quoted.chars();
        let mut value = String::new();
        loop {
            match rest.next()? {
                '"' => break,
                '\\' => value.push(rest.next()?),
                other => value.push(other),
            }
        }

        if name == wanted {
            return Some(value);
        }
        labels = rest.as_str().strip_prefix(',')?;
    }
}

/// Requests `path` from the agent at `address`. With credentials, the caller counts as a member.
pub async fn get(
    address: &str,
    credentials: Option<&Credentials>,
    path: &str,
) -> io::Result<Response<Incoming>> {
    let stream = TcpStream::connect(address).await?;
    match credentials {
        Some(credentials) => request(credentials.call_over(stream, b"http/1.1").await?, path).await,
        None => request(stream, path).await,
    }
}

async fn request(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    path: &str,
) -> io::Result<Response<Incoming>> {
    let (mut calls, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // The task ends when the response is dropped.
    tokio::spawn(connection);

    // The agent accepts only local host names.
    let request = Request::get(path).header(header::HOST, "localhost").body(Empty::<Bytes>::new());
    let request = request.expect("the path is valid");
    calls.send_request(request).await.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn introduction_is_parsed() {
        let text = "# HELP x y\nroundelay_agent_info{node=\"web1\",version=\"0.1.0\"} 1\n\
                    roundelay_view_number 3\nroundelay_time_seconds 12.5\nroundelay_link_up{peer=\"web2\"} 1\n\
                    roundelay_link_up{peer=\"web3\"} 0\n";

        let agent = parse(text).unwrap();
        assert_eq!((agent.name.as_str(), agent.version.as_str(), agent.view), ("web1", "0.1.0", 3));
        assert_eq!(agent.connected, ["web2"]);
        assert_eq!(agent.time, UNIX_EPOCH + Duration::from_millis(12_500));

        assert_eq!(parse(&text.replace("12.5", "-1e300")), None);
        assert_eq!(parse("up 1\n"), None);
    }
}
