//! The protocol number on calls: how a client states it, and how each side checks that of the other.

use super::refused;
use http::{HeaderMap, HeaderName, HeaderValue};
use roundelay::PROTOCOL;
use std::{error::Error as _, fmt, sync::Arc};
use tonic::{Code, Status};

/// The metadata key under which a call or an answer has the protocol number of its sender.
pub const PROTOCOL_KEY: HeaderName = HeaderName::from_static("roundelay-protocol");
/// The metadata key under which an answer has the version of the agent.
pub const VERSION_KEY: HeaderName = HeaderName::from_static("roundelay-version");

const VERSION: &str = env!("CARGO_PKG_VERSION");
const UPGRADE: &str =
    "restart the agent with the new program, following the upgrade steps in the changelog";

/// An agent has answered, but speaks another protocol. It is alive, and may grant locks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Mismatch {
    /// The number of the agent.
    pub protocol: u32,
    /// The version of the agent.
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

        if *protocol < PROTOCOL {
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

/// Refuses a call with another number. Plain gRPC programs send none.
pub fn check_call(headers: &HeaderMap) -> Result<(), Status> {
    if let Some(stated) = headers.get(PROTOCOL_KEY)
        && number(stated) != Some(PROTOCOL)
    {
        let stated = stated.as_bytes().escape_ascii();
        let reason = format!(
            "the client speaks protocol {stated}, but the agent (version {VERSION}) speaks protocol {PROTOCOL}; \
             use the client of version {VERSION}, or {UPGRADE}"
        );
        return Err(refused(Code::FailedPrecondition, reason));
    }
    Ok(())
}

/// Refuses the answer of an agent with another number. The error has a [`Mismatch`]. A proxy states no number.
pub fn check_answer(headers: &HeaderMap) -> Result<(), Status> {
    let stated = headers.get(PROTOCOL_KEY).and_then(number);
    let Some(protocol) = stated.filter(|stated| *stated != PROTOCOL) else { return Ok(()) };
    let version = headers.get(VERSION_KEY).and_then(|it| it.to_str().ok()).unwrap_or("unknown");

    let mismatch = Mismatch { protocol, version: version.into() };
    let mut error = refused(Code::FailedPrecondition, &mismatch);
    error.set_source(Arc::new(mismatch));
    Err(error)
}

fn number(value: &HeaderValue) -> Option<u32> {
    value.to_str().ok()?.parse().ok()
}
