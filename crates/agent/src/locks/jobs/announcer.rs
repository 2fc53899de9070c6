//! Tells the group of a call that does not have its lock (J17), in the time zone that applies to it (J25).

use super::{
    call::{explain_call, success_in, until_skipped},
    request::JobRequest,
};
use crate::{
    group::{GroupState, route::RETRY_DELAY},
    locks::call::{LockCall, NotGranted},
};
use roundelay::{
    Node,
    jobs::{Job, JobError, Notice, Request, Skip},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::v1::{self, lock_event::Kind};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A call that has its answer waits so long for the group. A client with a time limit waits a little longer.
const ENDED_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Announcer<'a> {
    pub(crate) call: &'a LockCall,
    pub(crate) job: &'a JobRequest,
    pub(crate) node: &'a Node,
    pub(crate) group: &'a GroupState,
}

impl Announcer<'_> {
    /// Returns the success that makes the call unnecessary, if this member knows one.
    pub(crate) async fn known_success(&self) -> Option<v1::Run> {
        let known = self.node.job(self.job.own.job.clone()).await;
        self.follow(known.as_deref());
        success_in(known.as_deref(), &self.job.current(), &self.call.lock)
    }

    /// Returns the request in the zone that applies now. A newcomer asks the other members for that.
    pub(crate) async fn request(&self) -> Result<Request, JobError> {
        if self.job.follows_job() {
            let name = self.job.own.job.clone();
            let known = if self.group.has(Need::Jobs) {
                self.node.job(name).await
            } else {
                self.node.read_job(name).await?
            };
            self.follow(known.as_deref());
        }
        Ok(self.job.current())
    }

    /// Announces the call, and waits until it no longer needs the lock.
    pub(crate) async fn until_ended(&self) -> NotGranted {
        let skip = loop {
            if self.group.has(Need::Write) {
                match self.announce(false).await {
                    Ok(Some(skip)) => break skip,
                    Ok(None) => {
                        let request = self.job.current();
                        break until_skipped(&request, &self.call.lock, self.node).await;
                    }
                    Err(JobError::Lost) => {}
                    Err(error) => return explain_call(error, self.job).into(),
                }
            }
            sleep(RETRY_DELAY).await;
        };
        NotGranted::of(skip, self.job)
    }

    /// Announces a call that has its answer. If that fails, the next call brings the same definition.
    pub(crate) async fn ended(&self, has_given_up: bool) {
        if self.group.has(Need::Write) {
            let _ = timeout(ENDED_TIMEOUT, self.announce(has_given_up)).await;
        }
    }

    /// Returns the time on the clock of the caller, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> u64 {
        self.job.own.call.time_ms.saturating_add(self.call.job_age().as_millis() as u64)
    }

    async fn announce(&self, has_given_up: bool) -> Result<Option<Skip>, JobError> {
        let request = self.request().await?;
        let mut notice = Notice::new(request, self.call.lock.clone(), self.now_ms());
        notice.has_given_up = has_given_up;
        self.node.announce_job(notice).await
    }

    fn follow(&self, known: Option<&Job>) {
        if let Some(warning) = self.job.follow(known) {
            self.call.try_send(Kind::Warning(warning));
        }
    }
}
