//! Checks that the group has a majority, and says how to recover if it has none.

use super::{Verdict, probe::Probe};
use crate::report::{AgentStatus, Role, first_names, shell_word};
use roundelay_client::api::{spare_members, v1};

const NO_MAJORITY: &str =
    "cannot reach a majority of the group; locks and messages wait until it can";

/// The observations of the agent and of the probes.
pub(super) struct Evidence<'a> {
    pub(super) status: &'a AgentStatus,
    pub(super) nodes: &'a [v1::Member],
    pub(super) failed: &'a [v1::FailedLink],
    pub(super) answers: &'a [&'a Probe],
}

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        let status = self.status;
        if let Some(problem) = status.stray_problem() {
            return Err(problem);
        }
        let Some(view) = status.view else { return Err(self.outside()) };
        if !status.quorum {
            return Err(self.without_majority());
        }

        let dead = self.dead();
        if status.changing && !dead.is_empty() {
            let names = dead.join(", ");
            return Err(format!(
                "locks and messages wait until the group has removed {names}. If this lasts, too many other members \
                 have restarted: start {names}. {}",
                self.recovery(&dead)
            ));
        }
        if let Some(drain) = &status.draining {
            return Err(format!("{drain}; start the agent again when it has left"));
        }

        let role = if self.is_observer() { "observing" } else { "in" };
        Ok(format!("{role} the group (view {view}), with a majority; {}", self.tolerance()))
    }

    /// Explains why the agent has no view.
    fn outside(&self) -> String {
        let awaited = &self.status.waiting_for;
        let names = first_names(awaited);

        if awaited.is_empty() {
            "not in a group; its log shows why".into()
        } else if awaited.iter().any(|name| self.is_running(name)) {
            format!("waiting for {names}; the lines below show why they are not connected")
        } else {
            format!(
                "waiting for {names}; start them. Only if this agent was in a group before, and they are switched off \
                 for good: {}",
                force_command(&awaited.join(","))
            )
        }
    }

    fn without_majority(&self) -> String {
        if self.is_observer()
            && let Some(member) = self.answers.iter().find(|it| it.in_group && it.has_quorum)
        {
            return format!(
                "{} has a majority, but this observer is not connected to a member; locks and messages wait until it \
                 is. If this lasts, its log shows why",
                member.name
            );
        }

        // Declaring a running member dead would divide the group.
        let dead = self.dead();
        let is_cut_off = self.unheard().any(|name| self.is_running(name));
        if dead.is_empty() || is_cut_off {
            return NO_MAJORITY.into();
        }

        format!("{NO_MAJORITY}. Start {}. {}", dead.join(", "), self.recovery(&dead))
    }

    /// Says how the group can continue without these members.
    fn recovery(&self, dead: &[&str]) -> String {
        let command = force_command(&dead.join(","));
        let Some(survivor) = self.members().find(|name| !dead.contains(name)) else {
            return "Only if they are all switched off for good, and not merely cut off from this machine: stop all \
                    agents, move their data directories away, and create a new group. Give its first agent \
                    --fence-above with the largest fencing token that your resources have seen"
                .into();
        };

        format!("Only if they are switched off for good: {command} (run it on {survivor})")
    }

    /// Says how many members may fail at once.
    fn tolerance(&self) -> String {
        let members = self.members().count();
        let running = members.saturating_sub(self.unheard().count());

        match spare_members(members, running) {
            0 => "the loss of one member can stop it".into(),
            spare => format!("{spare} of its {members} members may still fail"),
        }
    }

    /// The members that show no sign of life.
    fn dead(&self) -> Vec<&str> {
        self.unheard().filter(|name| !self.is_running(name)).collect()
    }

    fn members(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().filter(|node| node.member).map(|node| node.name.as_str())
    }

    fn unheard(&self) -> impl Iterator<Item = &str> {
        self.status.missing.iter().filter(|node| node.member).map(|node| node.name.as_str())
    }

    fn is_running(&self, name: &str) -> bool {
        name == self.status.node
            || self.failed.iter().any(|link| link.peer == name)
            || self.answers.iter().any(|answer| answer.name == name)
    }

    fn is_observer(&self) -> bool {
        self.status.role == Role::Observer
    }
}

/// The command that declares a list of members dead.
fn force_command(names: &str) -> String {
    let separator = if names.starts_with('-') { '=' } else { ' ' };
    format!("roundelay force --dead{separator}{}", shell_word(names))
}
