//! Tells the group of a call that does not have its lock (J17).

use super::call::{explain, until_skipped};
use crate::{
    group::{GroupState, route::RETRY_DELAY},
    locks::call::{LockCall, NotGranted},
};
use roundelay::{
    Node,
    jobs::{JobError, Notice, Request},
};
use roundelay_agent_core::readiness::Need;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A call that has its answer waits so long for the group. A client with a time limit waits a little longer.
const ENDED_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Announcer<'a> {
    pub(crate) call: &'a LockCall,
    pub(crate) request: &'a Request,
    pub(crate) node: &'a Node,
    pub(crate) group: &'a GroupState,
}

impl Announcer<'_> {
    /// Announces the call, and waits until it no longer needs the lock.
    pub(crate) async fn until_ended(&self) -> NotGranted {
        let skip = loop {
            if self.group.has(Need::Write) {
                match self.node.announce_job(self.notice()).await {
                    Ok(Some(skip)) => break skip,
                    Ok(None) => {
                        break until_skipped(self.request, &self.call.lock, self.node).await;
                    }
                    Err(JobError::Lost) => {}
                    Err(error) => return explain(error).into(),
                }
            }
            sleep(RETRY_DELAY).await;
        };
        NotGranted::of(skip, self.request)
    }

    /// Announces a call that has its answer. If that fails, the next call brings the same definition.
    pub(crate) async fn ended(&self, has_given_up: bool) {
        let mut notice = self.notice();
        notice.has_given_up = has_given_up;

        if self.group.has(Need::Write) {
            let _ = timeout(ENDED_TIMEOUT, self.node.announce_job(notice)).await;
        }
    }

    fn notice(&self) -> Notice {
        let now_ms =
            self.request.call.time_ms.saturating_add(self.call.job_age().as_millis() as u64);
        Notice::new(self.request.clone(), self.call.lock.clone(), now_ms)
    }
}
