//! The protocol number on calls: how a client states it, and how each side checks that of the other.

use super::{OUTCOME, refused};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri};
use roundelay::PROTOCOL;
use std::{error::Error as _, fmt, sync::Arc};
use tonic::{Code, Status};

/// The metadata key under which a call or an answer has the protocol number of its sender.
pub const PROTOCOL_KEY: HeaderName = HeaderName::from_static("roundelay-protocol");
/// The metadata key under which an answer has the version of the agent.
pub const VERSION_KEY: HeaderName = HeaderName::from_static("roundelay-version");

/// Our clients put this before the path of each call. An agent that would ignore their number does not know such a path,
/// so it refuses the call instead of executing it.
pub const PATH_PREFIX: &str = "/checked";

const VERSION: &str = env!("CARGO_PKG_VERSION");
const UPGRADE: &str =
    "restart the agent with the new program, following the upgrade steps in the changelog";

/// An agent has answered, but speaks another protocol. It is alive, and may grant locks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Mismatch {
    /// The number of the agent. Version 0.1 has none.
    pub protocol: Option<u32>,
    /// The version of the agent, which is just "0.1" for all releases of that version.
    pub version: String,
}

impl Mismatch {
    /// Returns the mismatch that has made a call fail.
    pub fn of(error: &Status) -> Option<&Self> {
        error.source()?.downcast_ref()
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { protocol, version } = self;
        write!(f, "the agent runs version {version}, whose protocol differs from that of ")?;
        write!(f, "this client (version {VERSION}); ")?;

        if *protocol < Some(PROTOCOL) {
            write!(f, "{UPGRADE}, or ")?;
        }
        write!(f, "use the client of version {version}")
    }
}

/// Adds the number of this client to a call.
pub fn mark_call(headers: &mut HeaderMap) {
    headers.insert(PROTOCOL_KEY, PROTOCOL.into());
}

/// Adds the number and the version of this agent to an answer.
pub fn mark_answer(headers: &mut HeaderMap) {
    headers.insert(PROTOCOL_KEY, PROTOCOL.into());
    headers.insert(VERSION_KEY, HeaderValue::from_static(VERSION));
}

/// Refuses a call with another number, and removes [`PATH_PREFIX`] from any other. Plain gRPC programs send no number.
pub fn accept_call<B>(call: &mut Request<B>) -> Result<(), Status> {
    if let Some(stated) = call.headers().get(PROTOCOL_KEY)
        && number(stated) != Some(PROTOCOL)
    {
        let stated = stated.as_bytes().escape_ascii();
        let reason = format!(
            "the client speaks protocol {stated}, but the agent (version {VERSION}) speaks protocol {PROTOCOL}; \
             use the client of version {VERSION}, or {UPGRADE}"
        );
        return Err(refused(Code::FailedPrecondition, reason));
    }

    if let Some(Ok(path)) = call.uri().path().strip_prefix(PATH_PREFIX).map(Uri::try_from) {
        *call.uri_mut() = path;
    }
    Ok(())
}

/// Refuses a call that only agents make, unless it has a number. An agent without one must not work for this group.
pub fn require_number(headers: &HeaderMap) -> Result<(), Status> {
    if headers.contains_key(PROTOCOL_KEY) {
        return Ok(());
    }

    let reason = format!(
        "only agents with protocol {PROTOCOL} may make this call to a member (version {VERSION}); {UPGRADE}"
    );
    Err(refused(Code::FailedPrecondition, reason))
}

/// Refuses the answer of an agent with another number or none. The error has a [`Mismatch`].
pub fn check_answer(headers: &HeaderMap) -> Result<(), Status> {
    let protocol = headers.get(PROTOCOL_KEY).and_then(number);
    let version = match protocol {
        Some(PROTOCOL) => return Ok(()),
        Some(_) => headers.get(VERSION_KEY).and_then(|it| it.to_str().ok()).unwrap_or("unknown"),
        // An agent without a number has refused the path. Unlike a proxy or another server, it states the outcome.
        None if headers.contains_key(OUTCOME) => "0.1",
        None => return Ok(()),
    };

    let mismatch = Mismatch { protocol, version: version.into() };
    let mut error = refused(Code::FailedPrecondition, &mismatch);
    error.set_source(Arc::new(mismatch));
    Err(error)
}

fn number(value: &HeaderValue) -> Option<u32> {
    value.to_str().ok()?.parse().ok()
}
