//! Errors of calls. Their metadata says whether the request was carried out.

use super::{OUTCOME, REFUSED, UNKNOWN};
use std::fmt::Display;
use tonic::{Code, Status, metadata::MetadataValue};

/// The request was not carried out, and will not be.
pub fn refused(code: Code, reason: impl Display) -> Status {
    with_outcome(code, reason, REFUSED)
}

/// Refuses a request that is not valid.
pub(crate) fn invalid(reason: impl Display) -> Status {
    refused(Code::InvalidArgument, reason)
}

/// Refuses a request that may succeed later.
pub(crate) fn unavailable(reason: impl Display) -> Status {
    refused(Code::Unavailable, reason)
}

/// The request may have been carried out or not.
pub fn unknown(reason: impl Display) -> Status {
    with_outcome(Code::Unknown, reason, UNKNOWN)
}

fn with_outcome(code: Code, reason: impl Display, outcome: &'static str) -> Status {
    let mut status = Status::new(code, reason.to_string());
    status.metadata_mut().insert(OUTCOME, MetadataValue::from_static(outcome));
    status
}
