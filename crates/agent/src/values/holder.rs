//! Keeps a holder that has lost its lock from changing a value (K12).

use crate::locks::fencing::{Fencing, Standing};
use roundelay_client::{
    api::{UNKNOWN, refused, v1, with_outcome},
    boot,
    explanation::Explanation,
};
use std::{sync::Arc, time::Duration};
use tonic::{Code, Status};

const EXPIRED: &str = "the lock has expired, so the value is unchanged; take the lock again, and read the value first";
const CONFIRMED_LATE: &str =
    "the lock was lost before the change was confirmed, so the next holder may have missed it";

/// The locks under which one change has begun.
pub(super) struct Holder {
    fencing: Arc<Fencing>,
    grants: Vec<v1::Grant>,
    began_ns: u64,
    deadline_ns: Option<u64>,
}

impl Holder {
    /// Returns None for a change outside of any lock.
    pub(super) fn of(request: &v1::RetainRequest, fencing: &Arc<Fencing>) -> Option<Self> {
        (request.under_lock || !request.grants.is_empty()).then(|| Self {
            fencing: Arc::clone(fencing),
            grants: request.grants.clone(),
            began_ns: request.began_ns,
            deadline_ns: Some(request.deadline_ns).filter(|ns| *ns > 0),
        })
    }

    /// Refuses the change unless each grant is in force, or was released in order before the change began. Returns
    /// the first deadline on the boot clock, if there is one.
    pub(super) async fn check(&self) -> Result<Option<Duration>, Status> {
        if self.is_overdue() {
            return Err(refused(Code::Aborted, EXPIRED));
        }

        let mut deadlines = Vec::from_iter(self.deadline_ns);
        for grant in &self.grants {
            let cause = match self.fencing.standing(grant).await? {
                Standing::InForce { until_ns } => {
                    deadlines.push(until_ns);
                    continue;
                }
                Standing::Foreign => continue,
                Standing::Released { at_ns } if at_ns < self.began_ns => continue,
                Standing::Released { .. } => "was released after this change began",
                Standing::Lost => "was lost",
                Standing::Forgotten => "has ended, and may have been lost",
            };
            return Err(refusal(&grant.lock, cause));
        }
        Ok(deadlines.into_iter().min().map(Duration::from_nanos))
    }

    /// Fails if the change has taken effect, but perhaps after the next holder has read the value.
    pub(super) async fn confirm(&self) -> Result<(), Status> {
        let late = || with_outcome(Code::Aborted, CONFIRMED_LATE, UNKNOWN);
        if self.is_overdue() {
            return Err(late());
        }

        for grant in &self.grants {
            match self.fencing.standing(grant).await {
                // A client that releases its lock in order does not wait for this change.
                Ok(Standing::Foreign | Standing::InForce { .. } | Standing::Released { .. }) => {}
                Ok(Standing::Lost | Standing::Forgotten) => return Err(late()),
                Err(error) => return Err(with_outcome(error.code(), error.message(), UNKNOWN)),
            }
        }
        Ok(())
    }

    fn is_overdue(&self) -> bool {
        self.deadline_ns.is_some_and(|deadline_ns| deadline_ns <= boot::nanos(boot::now()))
    }
}

fn refusal(lock: &str, cause: &str) -> Status {
    let remedy =
        Explanation::either(". A process that needs no lock can unset $ROUNDELAY_LOCK", "");
    let text = remedy.map(|it| {
        format!(
            "the lock {lock} {cause}, so the value is unchanged; take the lock again, and read the value first{it}"
        )
    });
    text.into_status(|text| refused(Code::Aborted, text))
}
