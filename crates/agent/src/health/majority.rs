//! Checks that the group has a majority, and says how to recover if it has none.

use super::{
    finding::Verdict,
    probe::Probe,
    summary::{is_observer, stray_problem, unanswered},
};
use roundelay_client::api::{spare_members, v1};
use roundelay_program::output::{DrainLine, first_names, shell_word};

const NO_MAJORITY: &str =
    "cannot reach a majority of the group; locks and messages wait until it can";
const NOT_CUT_OFF: &str = "and not merely cut off from this machine";
const NEW_GROUP: &str = "stop all agents, move their data directories away, and create a new group. Start its first \
                         agent without --join, and give it --fence-above with the largest fencing token that your \
                         resources have seen";
const IF_ONE_IS_MISSING: &str = "If a machine of a new group will not come, remove it from the list of every agent, \
                                 and restart them";

/// The observations of the agent and of the probes.
pub(super) struct Evidence<'a> {
    pub(super) status: &'a v1::StatusResponse,
    pub(super) nodes: &'a [v1::Member],
    pub(super) examined: &'a v1::ExamineResponse,
    pub(super) answers: &'a [&'a Probe],
}

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        let status = self.status;
        if let Some(problem) = stray_problem(status) {
            return Err(problem);
        }
        if status.view == 0 {
            return Err(self.outside());
        }
        if !status.quorum {
            return Err(self.without_majority());
        }

        let dead = self.dead();
        if status.changing && !dead.is_empty() {
            let names = dead.join(", ");
            return Err(format!(
                "locks and messages wait until the group has removed {names}. If this lasts, too many other members \
                 have restarted: start {names}. {}",
                recovery(&dead, self.survivor(&dead))
            ));
        }
        if let Some(drain) = status.draining.clone().map(DrainLine::from) {
            return Err(format!("{drain}; start the agent again when it has left"));
        }

        let role = if self.is_observer() { "observing" } else { "in" };
        Ok(format!(
            "{role} the group (view {}), with a majority; {}",
            status.view,
            self.tolerance()
        ))
    }

    /// Explains why the agent has no view.
    fn outside(&self) -> String {
        let awaited = &self.status.waiting_for;
        let names = first_names(awaited);

        if awaited.iter().any(|name| self.is_running(name)) {
            format!("waiting for {names}; the lines below show why they are not connected")
        } else if !awaited.is_empty() && !self.examined.blank {
            // Agents of earlier versions do not say whether they are blank.
            let command = force_command(&awaited.join(","));
            format!(
                "waiting for {names}; start them. Only if this agent was in a group before, that group has stopped, \
                 and they are switched off for good: {command} (run it on {})",
                self.status.node
            )
        } else if self.answers.iter().any(|answer| answer.has_quorum) {
            "not in a group; its log shows why".into()
        } else if !self.examined.last_members.is_empty() {
            self.outside_of_stopped_group()
        } else if !awaited.is_empty() {
            format!("waiting for {names} to create the group; start them. {IF_ONE_IS_MISSING}")
        } else {
            self.without_any_group()
        }
    }

    /// Names the members that the group lacks, according to the last view that this agent has heard of.
    fn outside_of_stopped_group(&self) -> String {
        let members: Vec<&str> = self.examined.last_members.iter().map(String::as_str).collect();
        let is_listed_up = |name: &str| {
            self.nodes.iter().any(|node| node.name == name && node.state() == v1::member::State::Up)
        };
        let (mut running, dead): (Vec<&str>, Vec<&str>) =
            members.iter().partition(|name| self.is_running(name) || is_listed_up(name));
        running.retain(|name| *name != self.status.node);

        let verb = if dead.len() == 1 { "has" } else { "have" };
        let start = format!("Start {}, which {verb} newer data than this agent", dead.join(", "));
        let cause = format!("not in a group, whose last members were {}", first_names(&members));
        match running.first() {
            Some(member) if 2 * dead.len() < members.len() => {
                format!("{cause}. If this lasts, run `roundelay doctor` on {member}")
            }
            None if dead.is_empty() => format!("{cause}; its log shows why"),
            // `force` fails at a member that has left, which a probe cannot tell from one that has crashed.
            Some(member) if !self.has_view(member) => {
                format!(
                    "{cause}. {start}. If that is impossible, run `roundelay doctor` on {member}"
                )
            }
            survivor => format!("{cause}. {start}. {}", recovery(&dead, survivor.copied())),
        }
    }

    /// Explains the wait of an agent that has heard of no view.
    fn without_any_group(&self) -> String {
        if self.examined.failed_links.iter().any(|link| link.peer.is_empty()) {
            return "not in a group; the lines below show why".into();
        }

        if let Some(cause) = unanswered(self.status) {
            return format!("no group found: {cause}");
        }

        format!(
            "no group found. Start all machines, and check --join. A new fleet waits for all of them, and the log of \
             this agent names the missing ones. {IF_ONE_IS_MISSING}. A stopped fleet waits for its last member. Only \
             if all of its missing machines are switched off for good, {NOT_CUT_OFF}: {NEW_GROUP}"
        )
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

        // Declaring a working member dead would divide the group.
        let dead = self.dead();
        let blank: Vec<&str> = self.unheard().filter(|name| self.has_lost_data(name)).collect();
        if dead.len() + blank.len() < self.unheard().count() {
            return format!(
                "{NO_MAJORITY}. Some members run, but are cut off; check the network between them"
            );
        }

        if !blank.is_empty() {
            format!("{NO_MAJORITY}. {}", self.recovery_without_data(&dead, &blank))
        } else if dead.is_empty() {
            NO_MAJORITY.into()
        } else {
            format!(
                "{NO_MAJORITY}. Start {}. {}",
                dead.join(", "),
                recovery(&dead, self.survivor(&dead))
            )
        }
    }

    /// Says how the group can continue if the `blank` members have returned without their data.
    fn recovery_without_data(&self, dead: &[&str], blank: &[&str]) -> String {
        let gone = [blank, dead].concat();
        let remedy = match self.survivor(&gone) {
            Some(survivor) => format!("{} (run it on {survivor})", force_command(&gone.join(","))),
            None => NEW_GROUP.into(),
        };

        let names = dead.join(", ");
        let (start, off) = if dead.is_empty() {
            (String::new(), String::new())
        } else {
            (
                format!(", and start {names}"),
                format!(", and these are switched off for good: {names}"),
            )
        };
        format!(
            "These members run without their data: {}. Restart them with their data directories{start}. Only if that \
             data is lost{off}: {remedy}",
            blank.join(", ")
        )
    }

    fn survivor(&self, gone: &[&str]) -> Option<&str> {
        self.members().find(|name| !gone.contains(name))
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

    /// The members that the agent misses. An observer without a member also misses those that fail their probes,
    /// because gossip reports a death later.
    fn unheard(&self) -> impl Iterator<Item = &str> {
        let lacks_member = self.is_observer() && self.status.through.is_empty();
        self.members().filter(move |name| {
            let is_missing = self.status.missing.iter().any(|it| it.member && it.name == *name);
            is_missing || (lacks_member && !self.is_running(name))
        })
    }

    /// Whether a member that the agent misses is connected, but knows nothing of its place in the view.
    fn has_lost_data(&self, name: &str) -> bool {
        if name == self.status.node {
            return self.is_observer();
        }

        let is_blank = |it: &Probe| it.observes || (it.reaches_agent && !self.is_observer());
        self.answers
            .iter()
            .any(|it| it.name == name && !it.in_group && !it.has_quorum && is_blank(it))
    }

    fn is_running(&self, name: &str) -> bool {
        name == self.status.node
            || self.examined.failed_links.iter().any(|link| link.peer == name)
            || self.answers.iter().any(|answer| answer.name == name)
    }

    fn has_view(&self, name: &str) -> bool {
        self.answers.iter().any(|answer| answer.name == name && answer.in_group)
    }

    fn is_observer(&self) -> bool {
        is_observer(self.status)
    }
}

/// Says how the group can continue without its dead members.
fn recovery(dead: &[&str], survivor: Option<&str>) -> String {
    let Some(survivor) = survivor else {
        return format!("Only if they are all switched off for good, {NOT_CUT_OFF}: {NEW_GROUP}");
    };

    let command = force_command(&dead.join(","));
    format!("Only if they are switched off for good: {command} (run it on {survivor})")
}

/// The command that declares a list of members dead.
fn force_command(names: &str) -> String {
    let separator = if names.starts_with('-') { '=' } else { ' ' };
    format!("roundelay force --dead{separator}{}", shell_word(names))
}
