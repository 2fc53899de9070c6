//! Checks that the group has a majority, and says how to recover if it has none.

use super::{
    evidence::{Distrust, Evidence},
    finding::Verdict,
    probe::{Failure, Fate},
    summary::stray_problem,
};
use roundelay_client::{
    api::{
        obstacle::{INIT_REMEDY, unanswered},
        v1::{Majority, Promotion, member::State},
    },
    description::{Description, observed},
};
use roundelay_program::output::{DrainLine, ONLY_IF_LOST, first_names, shell_word};

const NO_MAJORITY: &str = "cannot reach a majority of the group";
pub(super) const CHECK_THIS_MACHINE: &str = "Check the network and the firewall of this machine first, and run `roundelay doctor` on another one";
const NOT_CUT_OFF: &str = "and not merely cut off from this machine";
const NEW_GROUP: &str = "stop all agents, move their data directories away, and create a new group. Start its first \
                         agent without --join, and give `roundelay init` --fence-above with the largest fencing token that your \
                         resources have seen";
const FORMER_MEMBER: &str = "A recovery would continue with the data of a former member, which lacks the latest changes. \
                             It needs --fence-above if your resources check fencing tokens";
const IF_ONE_IS_MISSING: &str =
    "If a machine of a new group will not come, remove it from the list of every agent";

/// What to do about the members that the agent misses.
struct Remedy {
    text: String,
    /// The machines that the text begins by starting, if it does.
    start: Option<String>,
}

impl From<String> for Remedy {
    fn from(text: String) -> Self {
        Self { text, start: None }
    }
}

impl Evidence<'_> {
    pub(super) fn verdict(&self) -> Verdict {
        let status = self.status;
        if let Some(problem) = stray_problem(status) {
            return Err(problem);
        }
        if let Some(problem) = self.unfinished_change() {
            return Err(problem);
        }
        if self.awaits_data {
            return Err(self.missing_data());
        }
        if status.awaits_init {
            return Err(observed("knows no group, and has no other machine in --join")
                .with_hint(INIT_REMEDY));
        }
        if status.view == 0 {
            return Err(self.outside());
        }
        if !status.quorum {
            return Err(self.without_majority());
        }

        if status.changing
            && let Some(problem) = self.stalled()
        {
            return Err(problem);
        }
        if let Some(drain) = status.draining.clone().map(DrainLine::from) {
            let hint = "start the agent again when it has left";
            return Err(observed(drain.to_string()).with_hint(hint));
        }

        let role = if self.is_observer() { "observing" } else { "in" };
        let place = observed(format!("{role} the group (view {}), with a majority", status.view));
        let majority = self.working_majority();
        Ok(place.with_detail(&majority.tolerance).with_majority(majority))
    }

    /// Explains why a majority waits for a member with all values and job records (V17).
    fn missing_data(&self) -> Description {
        let dead = self.unheard_as(&[Fate::Gone]);
        let lost = self.unheard_as(&[Fate::Gone, Fate::Blank, Fate::Outdated]);
        let force = self.force(&lost).unwrap_or_else(|| NEW_GROUP.into());

        let remedy = self.remedy_for_living().unwrap_or_else(|| match dead.join(", ") {
            names if names.is_empty() => format!(
                "Check the disks, and the logs of the agents. To continue with what is left, although values may be old and \
                 jobs may run again: {force}"
            ),
            names => format!(
                "{}. {ONLY_IF_LOST}, accept that values may be old and jobs may run again: {force}",
                self.advise_start(&format!("Start {names}"))
            ),
        });

        observed("the running members may lack confirmed values or job records")
            .with_detail("the group waits for a member that has them")
            .with_remedy(remedy)
    }

    /// Explains why one member and the witness wait for the other member, although they are a majority (W4, W5). Both
    /// machines give the same answer, whatever their own state is.
    fn unfinished_change(&self) -> Option<Description> {
        let witness = self.witness()?;
        let &[dead] = self.unheard_as(&[Fate::Gone]).as_slice() else { return None };
        let member = self.members().find(|name| *name != dead)?;
        if !self.are_majority(member, witness) {
            return None;
        }

        // `force` refuses to give up the messages of the witness. It takes them only if no member is left.
        let recovery = if self.examined.witness_is_ahead {
            let command = force_command(&self.members().collect::<Vec<_>>().join(","));
            format!(
                "stop {member}, which lacks ordered messages that {witness} has, and then: {command} (run it on {witness})"
            )
        } else {
            self.force(&[dead])?
        };

        let cause = format!(
            "{member} and the witness {witness} are a majority, but {dead} may have the only copy of some data"
        );
        let remedy =
            format!("If this lasts, start {dead}. Only if it is switched off for good: {recovery}");
        Some(
            observed(format!("locks and ordered messages wait for {dead}"))
                .quoting(&cause)
                .with_remedy(remedy),
        )
    }

    /// Whether a member and the witness run with their data and reach each other, as far as this agent can tell.
    fn are_majority(&self, member: &str, witness: &str) -> bool {
        let status = self.status;
        let probe = |name: &str| self.probes.get(name)?.as_ref().ok();
        if self.fate(member) != Fate::Running
            || self.witness_as(&[Fate::Gone, Fate::Unidentified, Fate::Blank]).is_some()
        {
            return false;
        }

        // A member counts the witness only while that answers as one. A restarted member does not report its count.
        let may_vote = !self.never_votes(witness);
        if member != status.node {
            probe(member).is_some_and(|it| {
                if it.in_group { it.has_quorum } else { may_vote && it.reaches(witness) }
            })
        } else if status.view > 0 {
            status.quorum && status.changing
        } else {
            may_vote && probe(witness).is_some_and(|it| it.reaches(member))
        }
    }

    fn never_votes(&self, name: &str) -> bool {
        self.nodes.iter().any(|node| node.name == name && node.promotion() == Promotion::Never)
    }

    /// Explains why a majority waits, if it misses members (V5).
    fn stalled(&self) -> Option<Description> {
        let lost = self.unheard_as(&[Fate::Gone, Fate::Blank, Fate::Outdated, Fate::Unidentified]);
        let remedy = self.remedy().filter(|_| !lost.is_empty())?.text;

        let wait = format!(
            "locks and ordered messages wait until the group has removed {}",
            lost.join(", ")
        );
        let remedy = format!("If this lasts, too many other members have restarted. {remedy}");
        Some(observed(wait).with_remedy(remedy))
    }

    /// Explains why the agent has no view.
    fn outside(&self) -> Description {
        let awaited = self.awaited();
        let names = first_names(awaited);
        let knows_members = !self.examined.last_members.is_empty();

        let is_cut_off = |name: &String| match self.fate(name) {
            Fate::Gone => false,
            Fate::Blank | Fate::Outdated | Fate::Unidentified => !knows_members,
            Fate::Running => true,
        };
        if awaited.iter().any(is_cut_off) {
            observed(format!("waiting for {names}"))
                .with_hint("the lines below show why they are not connected")
        } else if self.answers().any(|answer| answer.has_quorum) {
            let stalled = self.stalled().filter(|_| !awaited.is_empty() && !self.examined.blank);
            stalled.unwrap_or_else(|| observed("not in a group").with_hint("its log shows why"))
        } else if knows_members {
            self.without_majority()
        } else if awaited.is_empty() {
            self.without_any_group()
        } else {
            observed(format!("waiting for {names} to create the group"))
                .with_hint(format!("start them. {IF_ONE_IS_MISSING}"))
        }
    }

    /// Explains the wait of an agent that has heard of no view.
    fn without_any_group(&self) -> Description {
        if self.examined.failed_links.iter().any(|link| link.peer.is_empty()) {
            return observed("not in a group").with_hint("the lines below show why");
        }

        if let Some(cause) = unanswered(self.status) {
            return cause.prefixed("no group found: ");
        }

        observed("no group found").with_remedy(format!(
            "Start all machines, and check --join. A new group waits for all of them, and the log of \
             this agent names the missing ones. {IF_ONE_IS_MISSING}. A stopped group waits for its last members. Only \
             if all of its missing machines are switched off for good, {NOT_CUT_OFF}: {NEW_GROUP}"
        ))
    }

    fn without_majority(&self) -> Description {
        if self.is_observer()
            && let Some(member) = self.answers().find(|it| it.in_group && it.has_quorum)
        {
            let name = &member.name;
            let cause =
                format!("{name} has a majority, but this observer is not connected to a member");
            return observed(cause)
                .with_detail("locks and ordered messages wait until it is")
                .with_remedy("If this lasts, its log shows why");
        }

        let stopped = |cause: &str| {
            observed(cause).with_detail("locks and ordered messages wait until it can")
        };
        match self.remedy() {
            // Starting machines might not help an agent that is cut off itself.
            Some(Remedy { text, .. }) if self.is_isolated() => {
                stopped(&format!("reaches no other machine, so it {NO_MAJORITY}"))
                    .with_remedy(format!("{CHECK_THIS_MACHINE}. {text}"))
            }
            Some(Remedy { text, start }) => {
                let majority = Majority { needs: start.unwrap_or_default(), ..<_>::default() };
                stopped(NO_MAJORITY).with_remedy(text).with_majority(majority)
            }
            None => match self.member_to_ask() {
                Some(name) => stopped(NO_MAJORITY).with_remedy(format!(
                    "If this lasts, run `roundelay doctor` on {name}, which knows why the members wait"
                )),
                None => stopped(NO_MAJORITY),
            },
        }
    }

    /// Returns a member of the last view, unless this agent is one.
    fn member_to_ask(&self) -> Option<&str> {
        let is_member = self.members().any(|name| name == self.status.node);
        self.members().next().filter(|_| !is_member)
    }

    fn remedy(&self) -> Option<Remedy> {
        // Declaring a working member dead would divide the group.
        if let Some(text) = self.remedy_for_living() {
            return Some(text.into());
        }

        let dead = self.unheard_as(&[Fate::Gone]);
        let blank = self.unheard_as(&[Fate::Blank, Fate::Outdated]);
        if !blank.is_empty() {
            return Some(self.recovery_without_data(&dead, &blank).into());
        }
        (!dead.is_empty()).then(|| self.remedy_for_dead(&dead))
    }

    /// Says what to do about the missing members that run, or may run.
    fn remedy_for_living(&self) -> Option<String> {
        let distrusted: Vec<&str> = self.unheard().filter(|it| self.is_distrusted(it)).collect();
        if !distrusted.is_empty() {
            let Distrust { cause, remedy } = self.distrust();
            let names = distrusted.join(", ");
            return Some(format!("These members run, but {cause}: {names}. {remedy}"));
        }
        if !self.unheard_as(&[Fate::Running]).is_empty() {
            return Some(
                "Some members run, but are cut off; check the network between them".into(),
            );
        }

        let mut unidentified = self.unheard_as(&[Fate::Unidentified]);
        unidentified.extend(self.witness_as(&[Fate::Unidentified]));
        let is_unresolved =
            |name: &&&str| matches!(self.probes.get(**name), Some(Err(Failure::Unresolved(_))));
        if let Some(name) = unidentified.iter().find(is_unresolved) {
            return Some(format!(
                "DNS fails for {name}, which may be alive; check the resolver of this machine"
            ));
        }
        (!unidentified.is_empty()).then(|| {
            format!(
                "These machines may be alive, because their ports are open: {}. Run `roundelay doctor` there. Resume \
                 or restart an agent that hangs; otherwise check the network and its MTU",
                unidentified.join(", ")
            )
        })
    }

    /// Says which machines to start, and how to continue if none of them returns.
    fn remedy_for_dead(&self, dead: &[&str]) -> Remedy {
        let names = dead.join(", ");

        // One member and the witness are a majority, so something else keeps them apart.
        if let Some(witness) = self.witness()
            && self.witness_as(&[Fate::Gone, Fate::Blank]).is_none()
            && dead.len() == 1
            && !self.status.quorum
        {
            let force = self.force(dead).unwrap_or_else(|| NEW_GROUP.into());
            let text = format!(
                "Start {names}, or check the witness {witness}, which runs but has not voted. It needs its old data \
                 directory, and cannot vote with --observer. Only if it cannot vote, and {names} is switched off for good: {force}"
            );
            return Remedy { text, start: Some(names) };
        }

        // A majority that waits needs all of them (V5).
        let witness_fails = self.witness_as(&[Fate::Blank]).is_some();
        let needs = self.standing_without(&self.with_silent_witness(dead), witness_fails).needs;
        let needs = needs.unwrap_or(names);
        let start = self.advise_start(&format!("Start {needs}"));
        Remedy { text: format!("{start}. {}", self.recovery(dead)), start: Some(needs) }
    }

    /// Adds the witness to these members, if it shows no sign of life.
    fn with_silent_witness<'a>(&'a self, members: &[&'a str]) -> Vec<&'a str> {
        [members, self.witness_as(&[Fate::Gone]).as_slice()].concat()
    }

    /// Says how the group can continue if the `blank` members have returned without their data.
    fn recovery_without_data(&self, dead: &[&str], blank: &[&str]) -> String {
        let gone = [blank, dead].concat();
        let remedy = self.force(&gone).unwrap_or_else(|| NEW_GROUP.into());

        let names = self.with_silent_witness(dead).join(", ");
        let (start, off) = if names.is_empty() {
            (String::new(), String::new())
        } else {
            (
                format!(", and start {names}"),
                format!(", and these are switched off for good: {names}"),
            )
        };
        let warning = if self.has_only_former_data(&gone) {
            format!(" {FORMER_MEMBER}.")
        } else {
            String::new()
        };
        format!(
            "These members run without their data: {}. Restart them with their data directories{start}.{warning} Only \
             if that data is lost{off}: {remedy}",
            blank.join(", ")
        )
    }

    /// Says how the group can continue without its dead members.
    fn recovery(&self, dead: &[&str]) -> String {
        match self.force(dead) {
            Some(command) if self.has_only_former_data(dead) => {
                format!("{FORMER_MEMBER}. {ONLY_IF_LOST}: {command}")
            }
            Some(command) => format!("{ONLY_IF_LOST}: {command}"),
            None => format!("{ONLY_IF_LOST}, {NOT_CUT_OFF}: {NEW_GROUP}"),
        }
    }

    /// Whether `force` without these members would continue with the data of a former member.
    fn has_only_former_data(&self, gone: &[&str]) -> bool {
        let has_survivor = self.members().any(|name| !gone.contains(&name));
        (!has_survivor || (self.examined.recovers && self.examined.has_former_data))
            && self.force(gone).is_some()
    }

    /// The command that recovers the group without these members, if any data is left. It also names a silent witness,
    /// which may have gone on with one of them, so that its disk has newer data.
    fn force(&self, gone: &[&str]) -> Option<String> {
        if let Some(name) = self.better_informed {
            return Some(format!("run `roundelay doctor` on {name} for the command"));
        }

        let absent = self.standing_without(&self.with_silent_witness(gone), false).absent;
        let command = force_command(&absent.join(","));
        match self.members().find(|name| !gone.contains(name)) {
            Some(_) if self.examined.recovers => Some(command),
            // An agent without a key cannot pass the command on.
            Some(survivor) => Some(format!("{command} (run it on {survivor})")),
            None if self.examined.needs_anyway => {
                Some(format!("{command} --anyway (run it on the machine that was a member last)"))
            }
            None => self.examined.has_former_data.then_some(command),
        }
    }

    /// Says how many members may fail at once.
    fn working_majority(&self) -> Majority {
        // A working group does not probe a witness that has stopped.
        let is_up =
            |name: &&str| self.nodes.iter().any(|it| it.name == *name && it.state() == State::Up);
        let absent: Vec<&str> =
            self.unheard().chain(self.witness().filter(|it| !is_up(it))).collect();
        Majority::working(self.standing_without(&absent, false))
    }
}

/// The command that declares a list of members dead.
fn force_command(names: &str) -> String {
    if names.is_empty() {
        return "roundelay force".into();
    }

    let separator = if names.starts_with('-') { '=' } else { ' ' };
    let words: Vec<String> = names.split(',').map(shell_word).collect();
    format!("roundelay force --dead{separator}{}", words.join(","))
}
