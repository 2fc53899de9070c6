//! Decides whether an agent knows the current locks, jobs and ordered messages of its group.

use super::calls::POLL;
use roundelay_client::{
    api::v1,
    connection::NoAgent,
    link::{Link, Patience},
};
use roundelay_program::output::Output;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a command without a time limit waits for an agent to find its group. A restarted agent usually needs less.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The part of a time limit that is left for the answer.
const ANSWER_TIME: Duration = Duration::from_secs(1);

pub(super) const NOT_CAUGHT_UP: &str = "the agent has not caught up with its group, so messages and values may be \
                                        missing or out of date; `roundelay doctor` shows why";

/// The reason why the answer of an agent may be empty or old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Doubt {
    #[error(
        "the agent is not in a group yet, or reaches none of its members; `roundelay doctor` shows why"
    )]
    Outside,
    #[error("the agent has just started, and is still looking for its group; try again")]
    Provisional,
    #[error(
        "the agent cannot reach a majority of the group, so its answer may be out of date; `roundelay doctor` says \
         what to do"
    )]
    NoMajority,
}

/// Tells a user who follows the group when the output may be out of date, and when it is current again.
#[derive(Default)]
pub(super) struct Warning {
    shown: Option<String>,
}

impl Doubt {
    pub(super) fn of(status: &v1::StatusResponse) -> Option<Self> {
        let lacks_member = status.observer && status.through.is_empty();

        if status.joins_other.is_some() {
            // A stray answers for its own group.
            None
        } else if status.view == 0 || lacks_member {
            Some(Self::Outside)
        } else if status.provisional {
            Some(Self::Provisional)
        } else {
            (!status.quorum).then_some(Self::NoMajority)
        }
    }

    /// Whether the agent has no state of its group, not even an old one.
    pub(super) fn lacks_state(self) -> bool {
        self != Self::NoMajority
    }
}

impl Warning {
    /// Prints a problem, or its end, unless it was the last one printed.
    pub(super) async fn update(&mut self, problem: Option<String>, output: &Output) {
        if problem == self.shown {
            return;
        }

        match &problem {
            Some(problem) => output.stderr_line(format!("warning: {problem}")).await,
            None => output.stderr_line("the agent is up to date with its group again").await,
        }
        self.shown = problem;
    }
}

/// Waits briefly until the agent has found its group. Within a time limit, also waits for a majority. Returns the last status.
pub(super) async fn settle(
    link: &mut Link,
    patience: Patience,
) -> anyhow::Result<v1::StatusResponse> {
    let now = Instant::now();
    // The work needs a part of the time limit, especially with the old state of an agent without a majority.
    let (group_by, majority_by) = match patience.deadline() {
        Some(limit) => (limit.checked_sub(ANSWER_TIME).unwrap_or(limit), now + (limit - now) / 2),
        None => (now + SETTLE_TIMEOUT, now),
    };
    let is_awaited =
        |doubt: Doubt| Instant::now() < if doubt.lacks_state() { group_by } else { majority_by };

    let mut status = link.status().await?;
    while Doubt::of(&status).is_some_and(is_awaited) {
        sleep(POLL).await;
        match link.status().await {
            // An agent restarts to return to its previous group.
            Err(error) if error.is::<NoAgent>() => link.reconnect(error).await?,
            newer => status = newer?,
        }
    }

    link.confirm();
    Ok(status)
}
