//! Waits until an agent vouches for its answers, and tells the user if it does not.

use crate::{
    api::{
        obstacle::unconfirmed,
        readiness::Subject,
        v1::{self, Reason},
    },
    calls::POLL,
    connection::Agent,
    fault::{CallError, CallResult, Fault, WorkError as _},
    link::{Link, Patience, Retry},
};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a command without a time limit waits for an agent to find its group. A restarted agent usually needs less.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The part of a time limit that is left for the answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// The doubt about an answer if [`is_up_to_date`] fails.
pub const NOT_CONFIRMED: &str = "not all members have answered in time, so the answer of the agent may be out of date; \
                                 `roundelay doctor` checks each of them";

/// Tells a user who follows the group when the output may be out of date, and when it is current again.
#[derive(Debug, Default)]
pub struct Warning {
    shown: Option<String>,
}

/// Returns the reason why an agent cannot vouch for an answer.
pub fn doubt_of(agent: &v1::StatusResponse, subject: Subject) -> Option<Reason> {
    let readiness = agent.readiness?;
    let doubt = if subject == Subject::Values { readiness.values } else { readiness.group };
    doubt.map(|doubt| doubt.reason())
}

/// Returns the error for a read that the agent does not vouch for. This status has the doubt.
pub fn refusal(status: &v1::StatusResponse, doubt: Reason) -> CallError {
    match unconfirmed(status) {
        Some(problem) => Fault::Postponed.because(problem.text).with_retry(Retry::Never),
        None => doubt.into(),
    }
}

/// Returns whether the members confirm in time that the agent has missed nothing from before this call.
///
/// The status does not show that, because an agent needs a few seconds to notice that it is cut off. But a read of any
/// value takes a round of all members in one view (K14), and each change of a job waits for all members of its view.
pub async fn is_up_to_date(agent: &Agent, limit: Duration) -> bool {
    let request = v1::ValuesRequest { topic: "jobs".into(), sizes_only: true, ..<_>::default() };
    matches!(timeout(limit, agent.calls.clone().values(request)).await, Ok(Ok(_)))
}

/// Returns the doubt that has come with some values.
pub(crate) fn doubt_in(page: &v1::ValuesResponse) -> Option<Reason> {
    if page.catch_up() != v1::CatchUp::Complete {
        return Some(Reason::Behind);
    }
    page.doubt.map(|doubt| doubt.reason())
}

impl Warning {
    /// Returns the line for a problem, or for its end, unless that was the last one.
    pub fn update(&mut self, problem: Option<String>) -> Option<String> {
        if problem == self.shown {
            return None;
        }

        self.shown = problem;
        Some(match &self.shown {
            Some(problem) => format!("warning: {problem}"),
            None => "the agent is up to date with its group again".into(),
        })
    }
}

/// Waits briefly until the agent has found its group. Within a time limit, also waits for a majority. Returns the last status.
pub async fn settle(link: &mut Link, patience: Patience) -> CallResult<v1::StatusResponse> {
    let now = Instant::now();
    // The work needs a part of the time limit, especially with the old state of an agent without a majority.
    let (group_by, majority_by) = match patience.deadline() {
        Some(limit) => (limit.checked_sub(ANSWER_TIME).unwrap_or(limit), now + (limit - now) / 2),
        None => (now + SETTLE_TIMEOUT, now),
    };
    let is_awaited = |doubt| match doubt {
        // Only the operator can end this state.
        Reason::Stray => false,
        Reason::NoMajority => Instant::now() < majority_by,
        _ => Instant::now() < group_by,
    };

    let mut status = link.status().await?;
    while doubt_of(&status, Subject::Group).is_some_and(is_awaited) {
        sleep(POLL).await;
        status = link.status().await.map_err(expect_restart)?;
    }
    Ok(status)
}

/// Waits while the agent lacks published messages of its group, for at most half of the time that is left.
pub(crate) async fn catch_up(link: &mut Link, patience: Patience) -> CallResult<()> {
    let Some(limit) = patience.deadline() else { return Ok(()) };
    let now = Instant::now();
    let until = now + (limit - now) / 2;

    while Instant::now() < until
        && doubt_of(&link.status().await?, Subject::Values) == Some(Reason::Behind)
    {
        sleep(POLL).await;
    }
    Ok(())
}

/// Lets a call that waits for an agent to find its group survive its restart. An agent restarts to return to its previous group.
pub(crate) fn expect_restart(error: CallError) -> CallError {
    if error.retry() == Retry::Usual { error.with_retry(Retry::Always) } else { error }
}
