//! Renews, releases and breaks locks that this process does not hold.

use crate::{
    api::{Failure, Reply, v1},
    calls::limited_call,
    connection::{Agent, Client},
    fault::{CallError, CallResult, Fault},
    link::{Link, Policy, Retry, may_take_effect},
};
use std::mem;
use tonic::{Code, Response, Status};

/// One call that changes a lock.
#[derive(Debug, Default)]
pub struct LockChange {
    is_uncertain: bool,
}

impl LockChange {
    /// Whether an attempt may have taken effect, although the call has no answer.
    pub(crate) fn is_uncertain(&self) -> bool {
        self.is_uncertain
    }

    /// Lets a detached hold last for its time to live again.
    pub async fn renew(&mut self, link: &mut Link, lock: &str, id: &str) -> CallResult<v1::Hold> {
        let call = |mut calls: Client, _| async move { calls.renew(request(lock, id)).await };
        self.run(link, None, call).await
    }

    /// Releases a detached hold. If an earlier attempt may have done that, the end of the hold is a success.
    pub async fn release(&mut self, link: &mut Link, lock: &str, id: &str) -> CallResult<()> {
        let call = |mut calls: Client, is_repetition| async move {
            match calls.release(request(lock, id)).await {
                Err(status)
                    if is_repetition
                        && Failure::of(&status) == Failure::Refused(Code::NotFound) =>
                {
                    Ok(Response::new(v1::ReleaseResponse {}))
                }
                answer => answer,
            }
        };
        self.run(link, Some(Retry::WithinLimit), call).await.map(drop)
    }

    /// Tells the holders of a lock to stop, or only the one that the request names.
    pub async fn break_lock(
        &mut self,
        link: &mut Link,
        request: &v1::BreakRequest,
    ) -> CallResult<v1::BreakResponse> {
        let call = |mut calls: Client, _| async move { calls.r#break(request.clone()).await };
        // A repetition could stop the next holder.
        self.run(link, Some(Retry::Never), call).await
    }

    /// Repeats a call that was refused for now, and an uncertain one unless `if_uncertain` restricts that. The call
    /// learns whether an earlier attempt may have taken effect.
    async fn run<T, F: Future<Output = Reply<T>>>(
        &mut self,
        link: &mut Link,
        if_uncertain: Option<Retry>,
        call: impl Fn(Client, bool) -> F,
    ) -> CallResult<T> {
        let ended = link.repeat_with(Policy::Prompt, self, async |change, link| {
            let answer = change.attempt(link, &call).await;
            let retry = if_uncertain.filter(|_| change.is_uncertain);
            answer.map_err(|error| match retry {
                Some(retry) => error.with_retry(retry),
                None => error,
            })
        });

        ended.await.map_err(|error| if self.is_uncertain { may_take_effect(error) } else { error })
    }

    async fn attempt<T, F: Future<Output = Reply<T>>>(
        &mut self,
        link: &mut Link,
        call: &impl Fn(Client, bool) -> F,
    ) -> CallResult<T> {
        // This finds a connection that has ended, on which the call would have an unknown outcome.
        link.greet(v1::StatusRequest::default()).await?;

        let was_uncertain = mem::replace(&mut self.is_uncertain, true);
        let answer =
            limited_call(&link.agent, call(link.agent.calls.clone(), was_uncertain)).await?;
        answer.map(Response::into_inner).map_err(|status| {
            let failure = Failure::of(&status);
            self.is_uncertain =
                failure.is_uncertain() || (was_uncertain && failure == Failure::RefusedForNow);
            explain(&link.agent, &status)
        })
    }
}

/// Converts the error of a call about holds.
pub fn explain(agent: &Agent, status: &Status) -> CallError {
    match Failure::of(status) {
        Failure::RefusedForNow | Failure::Unknown(_) => Fault::Postponed.because(status),
        Failure::Refused(Code::NotFound) => Fault::NotHeld.because(status),
        Failure::Refused(Code::Aborted) => Fault::Broken.because(status),
        Failure::Refused(Code::FailedPrecondition | Code::InvalidArgument) => {
            CallError::misconfigured(status)
        }
        _ => agent.explain(status),
    }
}

/// Says that a break has not reached the holders of these machines.
pub fn unreachable_holder(lock: &str, machines: &str) -> String {
    format!(
        "cannot stop the holder that got {lock} from {machines}: it uses the library instead of an agent, or its member \
         does not answer; stop that program, or try again"
    )
}

fn request(lock: &str, id: &str) -> v1::HoldRequest {
    v1::HoldRequest { lock: lock.into(), hold: id.into(), ..<_>::default() }
}
