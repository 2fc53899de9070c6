//! Serves `roundelay init`. Without it, an agent on a network never creates a group alone.
//!
//! An empty disk does not tell a new machine from one that has lost its data, and silence does not tell a missing group
//! from an unreachable one. Only the operator knows. Until then the node runs, so that a former group can find it.
//!
//! For the same reason, `init` confirms a group of one whose new `--join` does not answer (V13).

use super::stray::refusal;
use crate::systemd;
use roundelay::{Group, Node, Standing, Time, core::bootstrap::StartError};
use roundelay_agent_core::readiness::DISCOVERY_TIME;
use roundelay_client::api::{
    invalid,
    obstacle::{INIT_REMEDY, describe_unconfirmed},
    unavailable, unknown, v1,
};
use roundelay_program::output::Output;
use std::sync::OnceLock;
use tokio::time::sleep;
use tonic::Status;

pub(crate) struct InitGate {
    node: Node,
    /// Whether the agent has started without a group and without another machine in `--join`, and creates none by itself.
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
        if self.is_awaited().await {
            return Some(unavailable(format!("the agent is not in a group yet; {INIT_REMEDY}")));
        }
        self.unconfirmed().map(unavailable)
    }

    /// The reason why the agent grants nothing, while it waits for new addresses of `--join`.
    pub(crate) fn unconfirmed(&self) -> Option<String> {
        let unanswered = self.node.unanswered_joins();
        Some(describe_unconfirmed(self.node.name().as_str(), &unanswered)?.text)
    }

    /// Waits until those addresses have missed their first chance to answer, and returns that reason.
    pub(crate) async fn until_unconfirmed(&self) -> String {
        loop {
            self.node.wait_standing(|standing| *standing == Standing::Unconfirmed).await;
            if let Some(problem) = self.unconfirmed() {
                return problem;
            }
            // A node that has stopped keeps its standing.
            sleep(DISCOVERY_TIME).await;
        }
    }

    /// Reports that wait and its end to the log and the service manager.
    pub(crate) async fn report(&self, output: &Output) {
        let problem = self.until_unconfirmed().await;
        systemd::set_status(&problem);
        output.error(problem).await;

        let standing = self.node.wait_standing(|it| *it != Standing::Unconfirmed).await;
        if standing == Standing::Clear {
            systemd::set_status("in the group");
            output.line("the agent no longer waits for --join, and grants locks").await;
        }
    }

    pub(crate) fn created_view(&self) -> Option<u64> {
        self.created.get().copied()
    }

    /// Creates a group with this agent as its only member, or confirms the one that it has.
    pub(crate) async fn create(&self, fence_above: u64) -> Result<v1::InitResponse, Status> {
        check_fence(fence_above)?;
        if !self.node.unanswered_joins().is_empty() {
            return self.confirm(fence_above).await;
        }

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

    /// The answer has the view 0, because no group is created.
    async fn confirm(&self, fence_above: u64) -> Result<v1::InitResponse, Status> {
        if fence_above > 0 {
            return Err(refusal(format!(
                "{} already has a group, and --fence-above works only for a new one; nothing has changed",
                self.node.name()
            )));
        }

        let is_confirmed = self.node.confirm_group().await;
        if is_confirmed { Ok(v1::InitResponse { view: 0 }) } else { Err(self.has_group()) }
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
