//! Asks the agent to limit a connection to one lock, because other processes get that connection.

use super::v1;
use tonic::{Request, metadata::MetadataValue};

/// The metadata key of a `Lock` call.
const KEY: &str = "roundelay-confine";

/// When a connection loses all rights but those to its lock. It never gets them back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confine {
    /// Before the client hears of the grant.
    AtGrant,
    /// At once. The call only announces its request, which the connection may then make once.
    Now,
}

impl Confine {
    /// Returns what a call asks for.
    pub fn of(call: &Request<v1::LockRequest>) -> Option<Self> {
        let value = call.metadata().get(KEY)?;
        Some(if value == Self::Now.word() { Self::Now } else { Self::AtGrant })
    }

    /// Returns a call that asks for this.
    pub fn call(self, request: v1::LockRequest) -> Request<v1::LockRequest> {
        let mut call = Request::new(request);
        call.metadata_mut().insert(KEY, MetadataValue::from_static(self.word()));
        call
    }

    fn word(self) -> &'static str {
        match self {
            Self::AtGrant => "at-grant",
            Self::Now => "now",
        }
    }
}
