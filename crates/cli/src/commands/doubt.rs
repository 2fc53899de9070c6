//! Decides whether an agent knows the current locks, jobs and ordered messages of its group.

use super::calls::{self, POLL};
use crate::args::client::AgentTarget;
use roundelay_client::{api::v1, connection::Agent};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How long a command waits for an agent to find its group. A restarted agent usually needs less.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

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

/// The state of an agent after [`settle`].
pub(super) struct Settled {
    /// A new connection, if the agent has restarted to rejoin its group.
    pub(super) reconnected: Option<Agent>,
    pub(super) status: v1::StatusResponse,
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
}

/// Waits for a short time until the agent has found its group.
pub(super) async fn settle(agent: &Agent, target: &AgentTarget) -> anyhow::Result<Settled> {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    let is_searching =
        |status: &_| matches!(Doubt::of(status), Some(Doubt::Outside | Doubt::Provisional));

    let mut status = calls::status(agent).await?;
    let mut reconnected = None;
    while is_searching(&status) && Instant::now() < deadline {
        sleep(POLL).await;
        match calls::status(reconnected.as_ref().unwrap_or(agent)).await {
            Ok(newer) => status = newer,
            Err(_) => reconnected = target.reach().await.ok(),
        }
    }
    Ok(Settled { reconnected, status })
}
