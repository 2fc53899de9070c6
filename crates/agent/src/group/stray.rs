//! Stops an agent that was told to join a group, but has one of its own (V13). `roundelay join`
//! makes it give that up.

use super::{
    second_group::SecondGroup,
    stakes::{has_data, weigh},
};
use crate::{join_list::JoinList, systemd};
use roundelay::{Node, Standing, core::stray::Contact};
use roundelay_client::api::{obstacle::describe_unconfirmed, refused, v1};
use roundelay_program::output::{OtherGroup, Output};
use std::time::Duration;
use tokio::{sync::watch, time::sleep};
use tonic::{Code, Status};

const LOOK_PAUSE: Duration = Duration::from_secs(5);

/// Knows the other groups that this agent meets.
pub(crate) struct StrayGate {
    node: Node,
    second_group: SecondGroup,
    /// The address to join through, once the operator has asked for that.
    join: watch::Sender<Option<String>>,
    weighed: watch::Sender<Weighed>,
}

/// The other groups at the last comparison of the data. A status or a refusal cannot wait for a new one.
#[derive(Default)]
struct Weighed {
    joined: Option<v1::OtherGroup>,
    callers: Vec<v1::OtherGroup>,
}

impl StrayGate {
    pub(crate) fn new(node: Node, list: JoinList) -> Self {
        Self {
            second_group: SecondGroup::new(node.clone(), list),
            node,
            join: watch::Sender::new(None),
            weighed: watch::Sender::default(),
        }
    }

    /// The node of the other group, if this agent is a stray.
    pub(crate) fn other_group(&self) -> Option<v1::OtherGroup> {
        match self.node.standing() {
            Standing::Stray(other) => {
                Some(as_weighed(to_api(other), self.weighed.borrow().joined.as_slice()))
            }
            _ => None,
        }
    }

    /// The nodes of other groups that try to join through this agent, or that its `--join` lists.
    pub(crate) fn callers(&self) -> Vec<v1::OtherGroup> {
        let callers: Vec<_> = self.node.strays().into_iter().map(to_api).collect();

        let mut listed = self.second_group.machines();
        listed.retain(|machine| callers.iter().all(|caller| caller.name != machine.name));

        let weighed = self.weighed.borrow();
        callers.into_iter().chain(listed).map(|it| as_weighed(it, &weighed.callers)).collect()
    }

    /// The reason why this agent does not work, if it is a stray.
    pub(crate) fn problem(&self) -> Option<String> {
        Some(OtherGroup::from(self.other_group()?).stops(self.node.name().as_str()).text)
    }

    /// Waits until this agent is a stray, and returns the reason.
    pub(crate) async fn closed(&self) -> String {
        loop {
            self.node.wait_standing(|standing| matches!(standing, Standing::Stray(_))).await;
            if let Some(problem) = self.problem() {
                return problem;
            }
        }
    }

    /// Asks the agent to give up its group.
    pub(crate) async fn request_join(&self) -> Result<(), Status> {
        let standing = self.node.wait_standing(|standing| *standing != Standing::Checking).await;
        let other = match standing {
            Standing::Stray(other) => Some(other),
            // The machine at its join address may have left this group for the other one.
            _ => self.node.find_other_group().await,
        };
        let other = match other {
            Some(other) => Some(to_api(other)),
            None => self.second_group.look().await.pop(),
        };

        // An agent with another protocol only seems to be in another group, and could not admit this one anyway.
        if let Some(mismatch) = self.node.mismatches().first() {
            return Err(refusal(format!(
                "{} keeps its group for now: {mismatch}",
                self.node.name()
            )));
        }
        let Some(mut other) = other else {
            let unanswered = self.node.unanswered_joins();
            if let Some(problem) = describe_unconfirmed(self.node.name().as_str(), &unanswered) {
                return Err(refusal(problem.text));
            }

            return Err(refusal(format!(
                "{} keeps its group, because its --join does not lead to another one; run this \
                 command only where `roundelay status` asks for it",
                self.node.name()
            )));
        };

        weigh(&self.node, has_data(&self.node).await, Some(&mut other), &mut []).await;
        if other.join_loses_data {
            return Err(self.keeps_data(other));
        }

        self.join.send_replace(Some(other.address));
        Ok(())
    }

    fn keeps_data(&self, other: v1::OtherGroup) -> Status {
        let name = self.node.name();
        refusal(format!(
            "{name} keeps its group, because it has data, and the group of {} is empty; `roundelay doctor` says how to \
             keep that data. Only if you do not need it, stop {name}, move its data directory away, and start it again",
            OtherGroup::from(other)
        ))
    }

    /// Waits for [`StrayGate::request_join`], and returns the address to join through.
    pub(crate) async fn join_requested(&self) -> Option<String> {
        self.join.subscribe().wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Reports other groups. Never returns.
    pub(crate) async fn report(&self, output: &Output) {
        tokio::join!(self.report_stops(output), self.watch_other_groups(output));
    }

    async fn watch_other_groups(&self, output: &Output) {
        for round in 1.. {
            sleep(LOOK_PAUSE).await;
            self.second_group.look_again(round, output).await;
            Box::pin(self.weigh()).await;
        }
    }

    /// Compares the data of this group with that of the other ones.
    async fn weigh(&self) {
        let mut joined = self.other_group();
        let mut callers = self.callers();

        if joined.is_some() || !callers.is_empty() {
            weigh(&self.node, has_data(&self.node).await, joined.as_mut(), &mut callers).await;
        }
        self.weighed.send_replace(Weighed { joined, callers });
    }

    /// Reports to the log and the service manager when the agent stops or resumes.
    async fn report_stops(&self, output: &Output) {
        loop {
            self.closed().await;
            Box::pin(self.weigh()).await;
            let Some(problem) = self.problem() else { continue };

            systemd::set_status(&problem);
            output.error(problem).await;

            self.node.wait_standing(|standing| *standing == Standing::Clear).await;
            systemd::set_status("in the group");
            output
                .line("a machine of --join is in the group now; the agent grants locks again")
                .await;
        }
    }
}

/// The error for a request that fails until the operator acts.
pub(crate) fn refusal(reason: String) -> Status {
    refused(Code::FailedPrecondition, reason)
}

/// Adds the result of the last comparison with this group.
fn as_weighed(other: v1::OtherGroup, weighed: &[v1::OtherGroup]) -> v1::OtherGroup {
    let join_loses_data =
        weighed.iter().any(|it| it.address == other.address && it.join_loses_data);
    v1::OtherGroup { join_loses_data, ..other }
}

fn to_api(Contact { address, name, .. }: Contact) -> v1::OtherGroup {
    v1::OtherGroup { name: name.map_or_default(|name| name.to_string()), address, ..<_>::default() }
}
