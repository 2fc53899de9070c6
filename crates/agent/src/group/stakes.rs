//! Finds out which of two groups has data, so that no agent gives that one up for an empty one, or advises to.

use super::GroupState;
use futures_util::future::join_all;
use roundelay::Node;
use roundelay_client::{
    api::v1,
    connection::{Agent, Client, MemberTarget},
};
use std::time::Duration;
use tokio::time::timeout;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl GroupState {
    /// Marks each other group in this status if `roundelay join` would set aside the only data.
    pub(crate) async fn weigh_other_groups(&self, status: &mut v1::StatusResponse) {
        if status.joins_other.is_none() && status.strays.is_empty() {
            return;
        }

        let own = match self.route.upstream().current() {
            Some(member) => timeout(ANSWER_TIMEOUT, ask(member.calls)).await.ok().flatten(),
            None => has_data(&self.node).await,
        };
        weigh(&self.node, own, status.joins_other.as_mut(), &mut status.strays).await;
    }
}

/// Marks the group that `--join` leads to, and the callers from other groups, if `roundelay join` would set aside the
/// only data. `own` says whether the group of this node has data.
pub(super) async fn weigh(
    node: &Node,
    own: Option<bool>,
    joined: Option<&mut v1::OtherGroup>,
    callers: &mut [v1::OtherGroup],
) {
    if let Some(other) = joined {
        other.join_loses_data = own == Some(true) && is_empty_at(node, &other.address).await;
    }

    // An empty group loses nothing if it gives way, so a caller that does not answer counts as one with data.
    let weigh_caller = async |caller: &mut v1::OtherGroup| {
        caller.join_loses_data = own == Some(false) && !is_empty_at(node, &caller.address).await;
    };
    join_all(callers.iter_mut().map(weigh_caller)).await;
}

/// Whether the agent at this address says that its group has no data.
async fn is_empty_at(node: &Node, address: &str) -> bool {
    let target = MemberTarget::new(node, address.to_owned());
    let asking = async { ask(Box::pin(Agent::reach_member(&target)).await.ok()?.calls).await };
    timeout(ANSWER_TIMEOUT, asking).await == Ok(Some(false))
}

async fn ask(mut calls: Client) -> Option<bool> {
    calls.last_view(v1::LastViewRequest {}).await.ok()?.into_inner().has_data
}

/// Whether the group of this node has ordered messages, holds, jobs or values. Only a member knows.
pub(super) async fn has_data(node: &Node) -> Option<bool> {
    node.view()?;

    let has_messages = node.brief_status().await.order.is_some_and(|order| order.position > 0);
    Some(
        has_messages
            || node.holds_status().await.count > 0
            || !node.job_histories().await.is_empty()
            || node.value_changes().take().await.iter().any(|value| value.payload.is_some()),
    )
}
