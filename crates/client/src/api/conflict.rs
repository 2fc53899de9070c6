//! The error for a change of a value whose condition does not hold.

use super::{cursor::version_bytes, refused};
use bytes::Bytes;
use tonic::{Code, Status};

/// The metadata key under which the error names the current version.
const CONFLICT: &str = "roundelay-conflict";
const NO_VALUE: &str = "none";

/// Refuses a change, because the value has this version, or because there is none.
pub fn conflict(current: Option<u128>) -> Status {
    let text = current.map_or_else(|| NO_VALUE.into(), |version| format!("{version:032x}"));
    let mut status = match current {
        Some(_) => refused(Code::FailedPrecondition, format!("the value has the version {text}")),
        None => refused(Code::FailedPrecondition, "the topic has no value"),
    };

    status.metadata_mut().insert(CONFLICT, text.parse().expect("the text is ASCII"));
    status
}

/// Returns the current version, or `Some(None)` for a topic without a value, if the error is a conflict.
pub fn conflict_in(error: &Status) -> Option<Option<Bytes>> {
    let text = error.metadata().get(CONFLICT)?.to_str().ok()?;
    Some(u128::from_str_radix(text, 16).ok().map(version_bytes))
}
