//! Single calls to the agent, with their time limits.

use crate::{
    api::{Failure, Reply, v1},
    connection::{Agent, is_unsent},
    fault::CallResult,
    link::{Link, Policy, RESTART_MAX},
};
use roundelay::{backoff::Backoff, holds::NOTE_BYTES_MAX};
use std::{mem::replace, time::Duration};
use tokio::time::timeout;

/// The interval between calls that watch for changes.
pub const POLL: Duration = Duration::from_millis(250);
/// The first pause between checks of the agent during a long call.
pub const CHECK_DELAY: Duration = Duration::from_secs(2);
/// The pauses grow, so that thousands of waiting clients cause little load.
pub const CHECK_BACKOFF: Backoff = Backoff::new(CHECK_DELAY, Duration::from_mins(1));
/// The interval between calls of [`offer_jobs`].
pub const OFFER_INTERVAL: Duration = Duration::from_mins(1);

/// Returns the response of a call that needs no time, or an error for the user.
pub async fn ask<T>(agent: &Agent, call: impl Future<Output = Reply<T>>) -> CallResult<T> {
    response(agent, agent.promptly(call).await?)
}

/// Returns the response of a call, or an error for the user.
pub fn response<T>(agent: &Agent, reply: Reply<T>) -> CallResult<T> {
    reply.map(tonic::Response::into_inner).map_err(|status| agent.explain(&status))
}

pub async fn status(agent: &Agent) -> CallResult<v1::StatusResponse> {
    ask(agent, agent.calls.clone().status(v1::StatusRequest::default())).await
}

pub async fn members(agent: &Agent) -> CallResult<v1::MembersResponse> {
    ask(agent, agent.calls.clone().members(v1::MembersRequest {})).await
}

/// One call that pauses or resumes a job. It is safe to repeat.
#[derive(Debug)]
pub struct Pause {
    request: v1::PauseJobRequest,
    /// Whether an attempt may have taken effect.
    pub(crate) is_uncertain: bool,
}

impl Pause {
    pub fn new(name: String, paused: bool) -> Self {
        let request = v1::PauseJobRequest { name, paused, machine: String::new() };
        Self { request, is_uncertain: false }
    }

    pub async fn run(&mut self, link: &mut Link) -> CallResult<()> {
        link.repeat_with(Policy::Slow, self, Self::attempt).await
    }

    async fn attempt(&mut self, link: &mut Link) -> CallResult<()> {
        let mut calls = link.agent.calls.clone();
        let was_uncertain = replace(&mut self.is_uncertain, true);
        let answer = long_call(&link.agent, calls.pause_job(self.request.clone())).await?;

        if answer.as_ref().is_err_and(|it| is_unsent(it) || !Failure::of(it).is_uncertain()) {
            self.is_uncertain = was_uncertain;
        }
        repeatable(link, answer).map(drop)
    }
}

/// Says that a crontab has these jobs and no others, and returns a result for each one. This is safe to repeat.
///
/// Call it at the start, after each change, and every [`OFFER_INTERVAL`]. `crontab` has to stay the same across restarts,
/// as an absolute path does. Only the end of a long name counts.
pub async fn offer_jobs(
    link: &mut Link,
    crontab: &str,
    jobs: Vec<v1::OfferedJob>,
) -> CallResult<Vec<v1::OfferResult>> {
    let name = crontab.replace(char::is_control, "");
    let start = name.ceil_char_boundary(name.len().saturating_sub(NOTE_BYTES_MAX));
    let request =
        v1::OfferJobsRequest { crontab: name[start..].into(), jobs, machine: String::new() };

    link.repeat(Policy::Slow, async |link| {
        let mut calls = link.agent.calls.clone();
        let answer = long_call(&link.agent, calls.offer_jobs(request.clone())).await?;
        repeatable(link, answer).map(|response| response.results)
    })
    .await
}

/// Waits for a call that may take long. A frozen agent gets as much time as one that restarts.
pub async fn long_call<T>(agent: &Agent, call: impl Future<Output = T>) -> CallResult<T> {
    tokio::select! {
        biased;
        answer = call => Ok(answer),
        () = Box::pin(until_silent(agent)) => Err(agent.silent_for(RESTART_MAX)),
    }
}

/// Like [`long_call`], but leaves a frozen agent to the time limit of the caller, if there is one. The error of that
/// limit says that a change may still take effect.
pub async fn limited_call<T>(agent: &Agent, call: impl Future<Output = T>) -> CallResult<T> {
    if agent.waits_until.is_some() { Ok(call.await) } else { long_call(agent, call).await }
}

/// Returns the response of a call that is safe to repeat, even if its outcome is unknown.
pub(crate) fn repeatable<T>(link: &Link, answer: Reply<T>) -> CallResult<T> {
    match answer {
        Err(status) if Failure::of(&status).is_temporary() => Err(link.postpone(&status)),
        answer => response(&link.agent, answer),
    }
}

async fn until_silent(agent: &Agent) {
    let mut calls = agent.calls.clone();
    let mut backoff = CHECK_BACKOFF;

    loop {
        backoff.wait().await;

        // If the connection has failed, the call itself reports that.
        let check = calls.status(v1::StatusRequest::default());
        let is_silent = match agent.waits_until {
            Some(_) => agent.promptly(check).await.is_err(),
            None => timeout(RESTART_MAX, check).await.is_err(),
        };
        if is_silent {
            return;
        }
    }
}
