//! Answers the calls about holds at a member, for its own clients and for other agents.

use super::{
    grants::{Grants, slot},
    jobs::run::to_failure,
    owner::{Owner, note_text},
};
use crate::group::{
    GroupState,
    route::{GROUP_TIMEOUT, Timed},
};
use crate::peer;
use roundelay::{
    Guard, LockName, Node,
    core::time::longest_elsewhere,
    holds::{Hold, HoldError, HoldId, Renewal, State, default_ttl},
    host::clock::wall_ms,
    jobs::{JobError, Outcome},
};
use roundelay_agent_core::{attempt::HoldIds, readiness::Need, timing::is_unrenewed};
use roundelay_client::{
    api::{Failure, UNKNOWN, invalid, jobs, lock_name, refused, unknown, v1, with_outcome},
    boot,
    explanation::Explanation,
};
use std::{ops::Bound, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

pub(crate) struct MemberHolds {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) grants: Arc<Grants>,
}

impl MemberHolds {
    pub(crate) async fn status(&self) -> v1::HoldsStatus {
        let count = self.node.holds_status().await.count as u64;
        let wait_ms =
            self.group.forgotten_for().map(|left| left.as_nanos().div_ceil(1_000_000) as u64);
        v1::HoldsStatus { count, wait_ms }
    }

    /// Stores a lock as a hold for the client of an observer.
    pub(crate) async fn take_for_observer(
        &self,
        request: peer::TakeHoldRequest,
    ) -> Result<v1::Hold, Status> {
        let lost = || explain_take(&HoldError::Lost);
        let (guard, owner) = self.grants.guard(request.ticket).ok_or_else(lost)?;
        let hold = take(&self.node, &guard, owner, request).await?;

        // The observer no longer listens to this grant once it has the hold, so it would miss a break.
        if self.grants.guard(request.ticket).is_none() {
            let _ = self
                .end(v1::HoldRequest { lock: hold.lock, hold: hold.id, ..Default::default() })
                .await;
            return Err(lost());
        }
        Ok(hold)
    }

    pub(crate) async fn renew(&self, request: v1::HoldRequest) -> Result<v1::Hold, Status> {
        let asked = Instant::now();
        let (lock, id) = parse(&request)?;

        let hold = self.in_group(self.node.renew_hold(lock, id)).await?;
        Ok(to_api(&hold, asked))
    }

    pub(crate) async fn renew_all(
        &self,
        request: peer::RenewHoldsRequest,
    ) -> Result<peer::RenewHoldsResponse, Status> {
        let ids = request.holds.iter().copied().map(HoldId).collect();
        let results = self.in_group(self.node.renew_holds(ids)).await?;

        let obstacle = self.node.holds_status().await.obstacle;
        let must_return = obstacle == Some(HoldError::Stalled);
        let mut answer = peer::RenewHoldsResponse { must_return, ..Default::default() };
        for (id, result) in request.holds.into_iter().zip(results) {
            match result {
                Renewal::Extended(_) => {}
                Renewal::Ended => answer.ended.push(id),
                Renewal::Broken(by) => _ = answer.broken.insert(id, by.to_string()),
                _ => answer.undecided.push(id),
            }
        }
        Ok(answer)
    }

    /// Releases a detached hold, or a broken one.
    pub(crate) async fn release(
        &self,
        request: v1::HoldRequest,
    ) -> Result<v1::ReleaseResponse, Status> {
        let (lock, id) = parse(&request)?;

        let known = self.node.known_holds(Bound::Included(lock.clone()), 1).await;
        if known.iter().any(|it| it.hold.id == id && is_releasable(&it.hold)) {
            self.in_group(self.node.end_hold(lock, id)).await?;
        } else {
            self.in_group(self.node.unlock(lock, id)).await?;
        }
        Ok(v1::ReleaseResponse {})
    }

    /// Releases holds for the agent that has seen their holder stop, or knows that it never started.
    pub(crate) async fn end(&self, request: v1::HoldRequest) -> Result<(), Status> {
        let v1::HoldRequest { lock, hold, further } = request;
        let lock = lock_name(&lock).map_err(invalid)?;
        let ids = HoldIds { first: hold.parse().map_err(invalid)?, further };
        match further {
            0 => self.in_group(self.node.end_hold(lock, ids.first)).await,
            _ => self.in_group(self.end_all(&lock, ids)).await,
        }
    }

    pub(crate) async fn withdraw_run(
        &self,
        request: peer::WithdrawRunRequest,
    ) -> Result<(), Status> {
        let lock = lock_name(&request.lock).map_err(invalid)?;
        let call = jobs::request(&request.job.unwrap_or_default(), &lock).map_err(invalid)?;

        let withdraw = async { Ok(self.node.withdraw_runs(call, request.fence).await) };
        self.in_group(withdraw).await?.map_err(unknown)
    }

    pub(crate) async fn finish_job(&self, request: peer::FinishJobRequest) -> Result<(), Status> {
        let peer::FinishJobRequest { lock, fence, exit_code, duration_ms, failure } = request;
        let lock = lock_name(&lock).map_err(invalid)?;
        let outcome = Outcome { duration_ms, exit_code };
        let failure = to_failure(failure);

        // A newcomer may not have the record yet, so another member is worth a try.
        let finish =
            async { Ok(self.node.finish_job_of_with(lock, fence, outcome, failure).await) };
        self.in_group(finish).await?.map_err(|error| match error {
            JobError::Unsaved(_) => with_outcome(Code::DataLoss, error, UNKNOWN),
            _ => unknown(error),
        })
    }

    /// Ends the holds of a lock that have one of these ids. The exchange first brings the table up to date.
    async fn end_all(&self, lock: &LockName, ids: HoldIds) -> Result<(), HoldError> {
        self.node.renew_holds(Vec::new()).await?;
        let mut known = self.node.known_holds(Bound::Included(lock.clone()), 1).await;
        known.retain(|it| it.hold.lock == *lock && ids.contains(it.hold.id));

        let mut ended = Err(HoldError::Unknown);
        for listed in known {
            match self.node.end_hold(lock.clone(), listed.hold.id).await {
                Ok(()) | Err(HoldError::Unknown) => ended = Ok(()),
                Err(error) => return Err(error),
            }
        }
        ended
    }

    /// Waits for the answer of the group. At first, this agent may be in another group than the hold, and
    /// would report it as ended.
    pub(super) async fn in_group<T>(
        &self,
        request: impl Future<Output = Result<T, HoldError>>,
    ) -> Result<T, Status> {
        let ready = async {
            tokio::select! {
                biased;
                verdict = Box::pin(self.group.settle(Need::Decide)) => verdict,
                () = self.node.wait_role(true) => self.group.check(Need::Vote),
            }
        };
        let verdict =
            timeout(GROUP_TIMEOUT, ready).await.unwrap_or_else(|_| self.group.check(Need::Decide));
        verdict.map_err(|doubt| self.group.refusal(doubt))?;

        match timeout(GROUP_TIMEOUT, request).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error @ (HoldError::Outside | HoldError::Stopped))) => Err(unknown(error)),
            Ok(Err(error)) => Err(explain(&error)),
            Err(_) => {
                Err(unknown("not all members have answered in time; `roundelay status` names them"))
            }
        }
    }
}

/// Stores the lock of a guard as a hold.
pub(crate) async fn take(
    node: &Node,
    guard: &Guard,
    owner: Owner,
    request: peer::TakeHoldRequest,
) -> Result<v1::Hold, Status> {
    let asked = Instant::now();
    let lease = node.view().ok_or_else(|| explain_take(&HoldError::Outside))?.lease;
    let ttl = match request.ttl_ms {
        0 => default_ttl(lease),
        ttl_ms => Duration::from_millis(ttl_ms),
    };

    let mut terms = node.hold_terms(ttl);
    terms.machine = owner.machine;
    terms.note = owner.note;
    terms.first_fence =
        Some(request.first_fence).filter(|fence| (1..guard.fence()).contains(fence));
    terms.is_detached = request.detached;
    terms.since_ms = terms.since_ms.saturating_sub(request.held_ms);

    let hold =
        guard.hold_as(HoldId(request.id), terms).await.map_err(|error| explain_take(&error))?;
    Ok(to_api(&hold, asked))
}

/// A member that loses its guard or its group during a take may leave the hold with the others.
fn explain_take(error: &HoldError) -> Status {
    match error {
        HoldError::Lost | HoldError::Outside | HoldError::Stopped => {
            with_outcome(Code::Unavailable, error, UNKNOWN)
        }
        _ => explain(error),
    }
}

/// The error for a request that has changed nothing.
pub(crate) fn explain(error: &HoldError) -> Status {
    let code = match error {
        HoldError::Unknown | HoldError::OtherLock(_) => Code::NotFound,
        HoldError::Broken(_) => Code::Aborted,
        HoldError::BadTtl | HoldError::BadName(_) | HoldError::IdInUse => Code::InvalidArgument,
        HoldError::TooMany => Code::ResourceExhausted,
        HoldError::NoDisk(_) | HoldError::Running(_) => Code::FailedPrecondition,
        _ => Code::Unavailable,
    };
    let advice = match error {
        HoldError::NoDisk(_) => Explanation::either(" (remove --in-memory)", ""),
        HoldError::Running(_) => Explanation::either(" (`roundelay unlock --break`)", ""),
        _ => "".into(),
    };

    advice.map(|advice| format!("{error}{advice}")).into_status(|text| refused(code, text))
}

/// Whether a call has failed because somebody has broken the hold.
pub(super) fn is_broken(error: &Status) -> bool {
    Failure::of(error) == Failure::Refused(Code::Aborted)
}

/// Returns a hold that was taken or renewed, with the time that remains of it now.
pub(crate) fn with_validity(Timed { asked, answer: hold }: Timed<v1::Hold>) -> v1::Hold {
    let left = (asked + Duration::from_millis(hold.ttl_ms)).saturating_sub(boot::now());
    v1::Hold { valid_ms: left.as_millis() as u64, ..hold }
}

/// Describes the holder of a hold.
pub(crate) fn holder(hold: &Hold, expires_in: Duration) -> v1::LockHolder {
    let terms = &hold.terms;
    let margin = longest_elsewhere(terms.ttl).saturating_sub(terms.ttl);

    v1::LockHolder {
        member: terms.machine.to_string(),
        fence: hold.holder_fence(),
        slot: slot(hold.access, hold.slot),
        held_ms: Some(held_ms(hold)),
        note: note_text(terms.note.as_ref()),
        expires_ms: Some(expires_in.as_millis() as u64),
        detached: terms.is_detached,
        group_fence: None,
        margin_ms: if terms.is_detached { margin.as_millis() as u64 } else { 0 },
        // The agent of a command renews a broken hold, too, until the command has ended.
        unrenewed: !terms.is_detached
            && hold.state != State::Closed
            && is_unrenewed(terms.ttl, expires_in),
        machine_unknown: false,
        hold: if is_releasable(hold) { hold.id.to_string() } else { String::new() },
        broken_by: if let State::Broken(by) = &hold.state { by.to_string() } else { String::new() },
    }
}

/// Whether the hold of a running client should have been renewed by now.
pub(crate) fn lacks_renewals(hold: &Hold, expires_in: Duration) -> bool {
    hold.state == State::Held && !hold.terms.is_detached && is_unrenewed(hold.terms.ttl, expires_in)
}

/// Whether a client works under a hold, and keeps renewing it.
pub(super) fn has_running_client(hold: &Hold, expires_in: Duration) -> bool {
    hold.state == State::Held && !hold.terms.is_detached && !lacks_renewals(hold, expires_in)
}

/// Whether an operator may release a hold. A broken one may belong to a machine that will never report its end.
fn is_releasable(hold: &Hold) -> bool {
    hold.terms.is_detached || matches!(hold.state, State::Broken(_))
}

fn parse(request: &v1::HoldRequest) -> Result<(LockName, HoldId), Status> {
    Ok((lock_name(&request.lock).map_err(invalid)?, request.hold.parse().map_err(invalid)?))
}

/// Converts a hold whose take or renewal began at `asked`.
fn to_api(hold: &Hold, asked: Instant) -> v1::Hold {
    let terms = &hold.terms;
    v1::Hold {
        id: hold.id.to_string(),
        lock: hold.lock.to_string(),
        fence: hold.holder_fence(),
        slot: slot(hold.access, hold.slot),
        machine: terms.machine.to_string(),
        note: note_text(terms.note.as_ref()),
        ttl_ms: terms.ttl.as_millis() as u64,
        held_ms: held_ms(hold),
        detached: terms.is_detached,
        valid_ms: terms.ttl.saturating_sub(asked.elapsed()).as_millis() as u64,
    }
}

/// The time since the grant. It compares the wall clocks of two machines.
fn held_ms(hold: &Hold) -> u64 {
    wall_ms().saturating_sub(hold.terms.since_ms)
}
