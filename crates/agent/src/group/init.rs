//! Serves `roundelay init`. Without it, an agent on a network never creates a group alone.
//!
//! An empty disk does not tell a new machine from one that has lost its data, and silence does not tell a missing group
//! from an unreachable one. Only the operator knows. Until then the node runs, so that a former group can find it.

use super::stray::refusal;
use roundelay::{Group, Node, Time, core::bootstrap::StartError};
use roundelay_agent_core::readiness::DISCOVERY_TIME;
use roundelay_client::api::{invalid, obstacle::INIT_REMEDY, unavailable, unknown, v1};
use std::sync::OnceLock;
use tokio::time::sleep;
use tonic::Status;

pub(crate) struct InitGate {
    node: Node,
    /// Whether the agent has started without a group and without `--join`, and creates none by itself.
    needs_init: bool,
    /// The number of the view that `init` has created.
    created: OnceLock<u64>,
}

impl InitGate {
    pub(crate) fn new(node: Node, needs_init: bool) -> Self {
        Self { node, needs_init, created: OnceLock::new() }
    }

    /// Whether the agent waits for `init`, or for its former group.
    pub(crate) async fn is_awaited(&self) -> bool {
        self.needs_init && !self.knows_group().await
    }

    /// The error for a client, while the agent waits.
    pub(crate) async fn obstacle(&self) -> Option<Status> {
        let is_awaited = self.is_awaited().await;
        is_awaited.then(|| unavailable(format!("the agent is not in a group yet; {INIT_REMEDY}")))
    }

    pub(crate) fn created_view(&self) -> Option<u64> {
        self.created.get().copied()
    }

    /// Creates a group with this agent as its only member.
    pub(crate) async fn create(&self, fence_above: u64) -> Result<v1::InitResponse, Status> {
        check_fence(fence_above)?;

        // A script may run `init` after each installation. The former group of a reinstalled machine has to come first.
        if self.is_awaited().await {
            sleep((Time::ZERO + DISCOVERY_TIME).since(self.node.now())).await;
        }
        self.check().await?;

        match self.node.start_group_above(fence_above).await {
            Ok(view) => Ok(v1::InitResponse { view: *self.created.get_or_init(|| view.number) }),
            Err(StartError::NoGroup) if !self.node.observes() => {
                Err(unknown("the agent has stopped"))
            }
            // The former group, or another `init`, has overtaken this one.
            Err(_) => Err(self.has_group()),
        }
    }

    async fn check(&self) -> Result<(), Status> {
        let name = self.node.name();
        if self.knows_group().await {
            return Err(self.has_group());
        }

        if !self.needs_init {
            return Err(refusal(format!(
                "{name} does not wait for `init`, because --join or its data directory leads to its group; \
                 `roundelay doctor` shows what it waits for"
            )));
        }

        // That agent cannot tell this one of its group.
        match self.node.mismatches().first() {
            Some(other) => Err(refusal(format!(
                "{name} creates no group, because {} may be in one: {other}",
                other.name()
            ))),
            None => Ok(()),
        }
    }

    async fn knows_group(&self) -> bool {
        self.node.plan().is_some()
            || self.node.brief_status().await.founding.is_some_and(|it| it.run.is_some())
    }

    fn has_group(&self) -> Status {
        refusal(format!(
            "{} already knows a group, so nothing has changed; `roundelay status` shows it",
            self.node.name()
        ))
    }
}

/// Fails if no fencing token can be above this one.
pub(super) fn check_fence(fence_above: u64) -> Result<(), Status> {
    let max = Group::FENCES_ABOVE_MAX;
    if fence_above > max {
        return Err(invalid(format!("the largest possible fence_above is {max}")));
    }
    Ok(())
}
