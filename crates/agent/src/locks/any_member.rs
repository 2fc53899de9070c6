//! Reaches the group for the holder of a hold. Any member will do, so the holder depends on none.

use super::{
    call::LockCall,
    holds::{GROUP_TIMEOUT, MemberHolds},
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use roundelay::Node;
use roundelay_client::{
    api::{OUTCOME, v1},
    boot,
    connection::{Agent, Client, MemberTarget},
};
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

/// How long a call waits for one member before it asks another one, too.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);
/// The pause after a failed attempt grows by this much each time.
const RETRY_STEP: Duration = Duration::from_millis(50);

pub(crate) struct AnyMember {
    pub(crate) node: Node,
    pub(crate) own: Arc<MemberHolds>,
}

/// The member of one attempt.
enum Member {
    Own(Arc<MemberHolds>),
    Other(Client),
}

/// An answer, with the send time of its request on the boot clock. A deadline counts from that time (L4).
pub(crate) struct Timed<T> {
    pub(crate) asked: Duration,
    pub(crate) answer: T,
}

impl Timed<v1::Hold> {
    /// Returns the hold, with its remaining time.
    pub(crate) fn into_hold(self) -> v1::Hold {
        let Self { asked, answer: hold } = self;
        let left = (asked + Duration::from_millis(hold.ttl_ms)).saturating_sub(boot::now());
        v1::Hold { valid_ms: left.as_millis() as u64, ..hold }
    }
}

impl AnyMember {
    /// Releases a hold that no client uses. If no member answers, the hold expires by itself.
    pub(crate) async fn release(&self, request: &v1::HoldRequest) {
        let end = |member| async move {
            match member {
                Member::Own(holds) => holds.end(request.clone()).await,
                Member::Other(mut calls) => calls.end_hold(request.clone()).await.map(drop),
            }
        };
        // An error means that the hold has ended already.
        drop(timeout(GROUP_TIMEOUT, self.ask(PATIENCE, end)).await);
    }

    /// Releases the hold that a failed take may have left, for a client that has not started. A member that has failed
    /// may have stored it, and it would block the lock for its time to live.
    pub(super) async fn undo_take(&self, call: &LockCall, fence: u64, error: &Status) {
        if error.code() == Code::Unavailable {
            let lock = call.lock.to_string();
            let machine = call.owner.machine.to_string();
            self.release(&v1::HoldRequest { lock, fence, machine, hold: String::new() }).await;
        }
    }
}

// These calls wait until a member answers, so the caller needs a time limit.
impl AnyMember {
    pub(crate) async fn renew(&self, request: &v1::HoldRequest) -> Result<Timed<v1::Hold>, Status> {
        let renew = |member| async move {
            match member {
                Member::Own(holds) => holds.renew(request.clone()).await,
                Member::Other(mut calls) => Ok(calls.renew(request.clone()).await?.into_inner()),
            }
        };
        self.ask(PATIENCE, renew).await
    }

    /// Renews the holds that `list` returns for each attempt. The answer includes that list.
    pub(super) async fn renew_all(
        &self,
        patience: Duration,
        list: impl Fn() -> Vec<u64>,
    ) -> Result<Timed<(Vec<u64>, v1::RenewHoldsResponse)>, Status> {
        let renew = |member| {
            let ids = list();
            let request = v1::RenewHoldsRequest { holds: ids.clone() };
            async move {
                let answer = match member {
                    Member::Own(holds) => holds.renew_all(request).await?,
                    Member::Other(mut calls) => calls.renew_holds(request).await?.into_inner(),
                };
                Ok((ids, answer))
            }
        };
        self.ask(patience, renew).await
    }

    pub(super) async fn finish_job(&self, request: &v1::FinishJobRequest) -> Result<(), Status> {
        let finish = |member| async move {
            match member {
                Member::Own(holds) => holds.finish_job(request.clone()).await,
                Member::Other(mut calls) => calls.finish_job(request.clone()).await.map(drop),
            }
        };
        self.ask(PATIENCE, finish).await.map(drop)
    }

    /// Asks one member after the other, and returns the first definite answer. Earlier attempts stay open, because
    /// all members wait while one of them is silent.
    async fn ask<T, F>(
        &self,
        patience: Duration,
        call: impl Fn(Member) -> F,
    ) -> Result<Timed<T>, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let call = &call;
        let attempt = |turn| async move {
            let member = self.member(turn).await.ok_or_else(|| Status::unavailable("no member"))?;
            let asked = boot::now();
            Ok::<_, Status>(Timed { asked, answer: call(member).await? })
        };

        let mut attempts = FuturesUnordered::new();
        let mut turn: u32 = 0;
        loop {
            attempts.push(timeout(GROUP_TIMEOUT, attempt(turn)));
            turn = turn.saturating_add(1);

            let mut next = pin!(sleep(patience));
            loop {
                let answer = tokio::select! {
                    () = &mut next => break,
                    Some(answer) = attempts.next() => answer,
                };
                match answer {
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(error)) if is_definite(&error) => return Err(error),
                    _ => {
                        let retry = next.deadline().min(Instant::now() + RETRY_STEP * turn);
                        next.as_mut().reset(retry);
                    }
                }
            }
        }
    }

    /// Returns the member for an attempt: first the usual one, then the others in turn.
    async fn member(&self, turn: u32) -> Option<Member> {
        if turn == 0 {
            return self.usual_member();
        }

        let mut others = self.own.group.route.upstream().other_members().await;
        let Some(place) = (turn as usize % (others.len() + 1)).checked_sub(1) else {
            return self.usual_member();
        };

        let address = others.swap_remove(place);
        let agent = Agent::reach_member(&MemberTarget::new(&self.node, address)).await.ok()?;
        Some(Member::Other(agent.calls))
    }

    fn usual_member(&self) -> Option<Member> {
        match self.own.group.route.upstream_if_observing() {
            Some(upstream) => upstream.current().map(|member| Member::Other(member.calls)),
            None => self.own.is_ready().then(|| Member::Own(self.own.clone())),
        }
    }
}

/// Returns whether every other member would give the same error.
fn is_definite(error: &Status) -> bool {
    let is_about_hold =
        matches!(error.code(), Code::NotFound | Code::Aborted | Code::InvalidArgument);
    is_about_hold && error.metadata().contains_key(OUTCOME)
}
