//! Checks that a client that changes a value under a lock still holds that lock (K12).

use super::publishing::retain_error;
use roundelay::values::RetainError;
use roundelay_client::{api::v1, boot};
use std::time::Duration;
use tonic::Status;

/// A client that holds a lock.
pub(super) struct Holder {
    deadline: Option<Duration>,
}

impl Holder {
    pub(super) fn of(request: &v1::RetainRequest) -> Option<Self> {
        let deadline = (request.deadline_ns > 0).then(|| Duration::from_nanos(request.deadline_ns));
        request.under_lock.then_some(Self { deadline })
    }

    /// Fails if the lock has ended. Otherwise it returns when the lock expires on the boot clock, if that is known.
    pub(super) async fn check(&self) -> Result<Option<Duration>, Status> {
        if self.deadline.is_some_and(|deadline| deadline <= boot::now()) {
            return Err(retain_error(RetainError::Expired));
        }
        Ok(self.deadline)
    }
}
