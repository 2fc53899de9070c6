//! Finds out which of two groups has data, so that `doctor` never advises to give that one up for an empty one.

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
        let own = self.own_has_data().await;

        if let Some(other) = status.joins_other.as_mut().filter(|_| own == Some(true)) {
            other.join_loses_data = self.has_data_at(&other.address).await == Some(false);
        }

        // An empty group loses nothing if it gives way, so a caller that does not answer counts as one with data.
        if own == Some(false) {
            let weigh = async |caller: &mut v1::OtherGroup| {
                caller.join_loses_data = self.has_data_at(&caller.address).await != Some(false);
            };
            join_all(status.strays.iter_mut().map(weigh)).await;
        }
    }

    async fn own_has_data(&self) -> Option<bool> {
        match self.route.upstream().current() {
            Some(member) => timeout(ANSWER_TIMEOUT, ask(member.calls)).await.ok()?,
            None => has_data(&self.node).await,
        }
    }

    async fn has_data_at(&self, address: &str) -> Option<bool> {
        let target = MemberTarget::new(&self.node, address.to_owned());
        let asking = async { ask(Box::pin(Agent::reach_member(&target)).await.ok()?.calls).await };
        timeout(ANSWER_TIMEOUT, asking).await.ok()?
    }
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
