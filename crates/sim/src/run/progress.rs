//! Waits for the goals after the faults. A group that does not reach them fails, or has a named excuse.

use super::{Failure, POLL_INTERVAL, Run};
use crate::{
    excuse::Excuse,
    goal::{Fate, Unmet},
    invariant::Instance,
    system::SystemUnderTest,
};
use core::time::Duration;
use roundelay_core::{id::NodeId, view::View};

/// A group that has a reason to wait counts as waiting after this time.
pub(super) const STANDSTILL_TIME: Duration = Duration::from_secs(25);

impl<P: SystemUnderTest> Run<'_, P> {
    /// Runs until all goals are reached, or the group waits although all machines have returned. Returns the time since the
    /// last planned event.
    pub(super) fn recover(&mut self) -> Result<Duration, Failure> {
        let mut has_waited = false;

        loop {
            let standstill = self.reach_goals(Self::explain_standstill)?;
            has_waited |= standstill.is_some() && !self.lists_leaver();

            let needs_leavers = standstill.is_some() || self.running().is_empty();
            if !needs_leavers || !self.restart_leavers() {
                self.standstill = standstill;
                break;
            }
        }

        if has_waited && self.standstill.is_none() {
            self.excuses.note(Excuse::WaitForLeaver);
        }
        Ok(self.sim.now().since(self.planned_until))
    }

    /// Runs until all goals are reached, or `explain` has an excuse for those that need a quorum.
    pub(super) fn reach_goals(
        &mut self,
        explain: fn(&Self) -> Option<Excuse>,
    ) -> Result<Option<Excuse>, Failure> {
        // A fleet waits much longer, and checking costs more than its steps.
        let interval = POLL_INTERVAL * if self.scenario.fleet.is_some() { 10 } else { 1 };

        loop {
            let now = self.sim.now();
            self.planned_until = self.planned_until.max(self.clients.busy_until());

            if now >= self.planned_until {
                let waited = now.since(self.planned_until);
                let mut unmet = self.unmet_in_group();
                let is_waiting = !unmet.is_empty() && waited > STANDSTILL_TIME;
                let excuse = if is_waiting { explain(self) } else { None };
                if unmet.is_empty() || excuse.is_some() {
                    unmet = self.unmet_in_gossip();
                }

                if unmet.is_empty() {
                    return Ok(excuse);
                }
                if waited > self.scenario.patience {
                    return Err(Failure::Unreached(unmet));
                }
            }
            self.advance(now + interval)?;
        }
    }

    pub(super) fn explain_standstill(&self) -> Option<Excuse> {
        let records = self.sim.running().filter_map(|(node, _)| self.sim.disk(node).record());
        let views = records.filter(|it| !it.is_blank()).map(|it| &it.installed.view);
        let saved = views.max_by_key(|view| view.number);

        // A later view may be decided although no running node has saved it.
        let decided = self.goals.views_since(0).last().into_iter().chain(&self.goals.newest);
        let mut views =
            decided.filter(|view| saved.is_none_or(|it| it.number <= view.number)).chain(saved);
        views.find_map(|view| self.explain_end_of(view))
    }

    fn explain_end_of(&self, view: &View) -> Option<Excuse> {
        let without_stranded =
            |who| if self.is_stranded(who, view) { Fate::Absent } else { self.fate(who) };

        if let Some(excuse) = self.goals.standstill(view, self.scenario, |who| self.fate(who)) {
            Some(excuse)
        } else if self.is_cut_forgotten(view) {
            Some(Excuse::CutForgotten)
        } else {
            self.goals.standstill(view, self.scenario, without_stranded).and(Some(Excuse::Stranded))
        }
    }

    /// A member cannot install a view without the last messages of the previous one, whose quorum may be lost (V6).
    fn is_stranded(&self, who: Instance, view: &View) -> bool {
        let Some(record) = self.sim.disk(who.node).record().filter(|it| !it.is_blank()) else {
            return false;
        };

        let own = &record.installed.view;
        let standstill = self.goals.standstill(own, self.scenario, |who| self.fate(who));
        own.number + 1 == view.number && standstill == Some(Excuse::MajorityLost)
    }

    /// Members with memory wait for the messages of an accepted cut as long as a member is absent (V3.3).
    fn is_cut_forgotten(&self, view: &View) -> bool {
        let members = || view.members.iter().map(Instance::of);
        let has_memory = |who: Instance| match self.fate(who) {
            Fate::Running => true,
            Fate::Restarted => self.scenario.has_log(who.node),
            Fate::Absent => false,
        };
        let accepted = |who: Instance| {
            let record = self.sim.disk(who.node).record()?;
            record.accepted.as_ref().filter(|_| record.installed.view.number == view.number)
        };

        let is_present = |who: &Instance| self.fate(*who) != Fate::Absent;
        let voters = || members().chain(self.goals.witness(view));
        let votes = voters().filter(is_present).filter_map(accepted);
        let Some((_, value)) = votes.max_by_key(|(ballot, _)| *ballot) else { return false };

        // A member with memory has its own messages, the stable ones, and all of a cut that it has accepted.
        let with_memory = || members().filter(|who| has_memory(*who));
        let is_unstable = value.order.ends.iter().zip(&value.order.stable).map(|(a, b)| a > b);
        let may_be_missing = members().zip(is_unstable).any(|(who, it)| it && !has_memory(who));
        // A member may lack any message of a cut that was computed from the report of the other one alone (W5).
        let is_witnessed = self.goals.witness(view).is_some() && value.order.position > 0;

        (may_be_missing || is_witnessed)
            && !voters().all(|who| is_present(&who))
            && with_memory().count() > 0
            && with_memory().filter_map(accepted).all(|(_, own)| own != value)
    }

    fn unmet_in_group(&self) -> Vec<Unmet> {
        let mut unmet = self.goals.unmet(self.scenario, &self.running());
        unmet.extend(self.clients.unmet(&self.sim));
        if unmet.is_empty() { self.unmet_roles() } else { unmet }
    }

    fn unmet_in_gossip(&self) -> Vec<Unmet> {
        let mut unmet = self.goals.unmet_rumors(self.scenario, &self.running());
        unmet.extend(self.unmet_members());
        unmet.extend(self.unmet_values());
        unmet
    }

    fn fate(&self, who: Instance) -> Fate {
        if self.has_stopped(who.node) {
            Fate::Absent
        } else if self.is_alive(who) {
            Fate::Running
        } else if self.inherited.contains(&who) {
            Fate::Restarted
        } else {
            Fate::Absent
        }
    }

    fn has_stopped(&self, node: NodeId) -> bool {
        !self.sim.runs(node) || self.goals.has_left(self.instances[&node])
    }

    /// Whether a stopped machine is still a member: it was the last one, or has crashed while it left.
    fn lists_leaver(&self) -> bool {
        let last = self.goals.views_since(0).last();
        let mut members = last.iter().flat_map(|view| view.members.iter()).map(Instance::of);
        members.any(|who| self.leavers.contains(&who) && self.has_stopped(who.node))
    }

    /// Starts the machines that have left, with their disks. Returns false if there are none.
    fn restart_leavers(&mut self) -> bool {
        let mut nodes: Vec<NodeId> = self.scenario.ids().collect();
        nodes
            .retain(|node| self.leavers.contains(&self.instances[node]) && self.has_stopped(*node));

        for node in &nodes {
            if self.sim.runs(*node) {
                self.kill(*node);
            }
            self.restart(*node, true);
        }
        !nodes.is_empty()
    }
}
