//! The goals of a fleet: its view is full, has no surplus member, and is the best one that its machines can form.

use crate::{
    goal::{BALANCED, FILLED, PLAN_KNOWN, RETIRED, Unmet},
    places,
    run::Run,
    system::SystemUnderTest,
};
use roundelay_core::{
    id::NodeId,
    roles::{self, Plan, Voter},
};

impl<P: SystemUnderTest> Run<'_, P> {
    /// Lists what is wrong with the roles of a fleet.
    pub(in crate::run) fn unmet_roles(&self) -> Vec<Unmet> {
        if self.scenario.fleet.is_none() || self.members().is_empty() {
            return Vec::new();
        }

        let mut unmet = self.unmet_places();
        let Some(plan) = self.newest_plan() else { return unmet };

        for (node, machine) in self.sim.running() {
            let known = machine.node().plan().map_or(0, |known| known.view);
            if known != plan.view {
                let name = self.scenario.name(node);
                let what = format!("{name} has the plan of view {known}, not {}", plan.view);
                unmet.push(PLAN_KNOWN.unmet(what));
            }
        }

        // `improves` is the check. The nodes may find further improvements, and the run waits for those, too.
        let members = self.members().into_iter().map(|node| self.voter(node)).collect();
        let actual = Plan::new(plan.group_id, plan.origin, plan.view, plan.size, members);
        for candidate in self.candidates().into_iter().map(|node| self.voter(node)) {
            if improves(&actual, &candidate) || plan.gains_from(&candidate) {
                let what = format!("{} would improve view {}", candidate.name, plan.view);
                unmet.push(BALANCED.unmet(what));
            }
        }
        unmet
    }

    /// Lists a missing plan, a free place that an observer could take, or a member that should retire.
    pub(super) fn unmet_places(&self) -> Vec<Unmet> {
        let Some(plan) = self.newest_plan() else {
            return vec![PLAN_KNOWN.unmet("no member has the plan of its view".into())];
        };

        let members = plan.voters.len();
        let places = places::count(plan);
        let state = || format!("view {} has {members} members in {places} places", plan.view);

        if members < places
            && let Some(candidate) = self.candidates().first()
        {
            let name = self.scenario.name(*candidate);
            vec![FILLED.unmet(format!("{}, although {name} could join", state()))]
        } else if members > places {
            vec![RETIRED.unmet(state())]
        } else {
            Vec::new()
        }
    }

    /// Returns the plan of the newest view, if one of its members has it.
    pub(super) fn newest_plan(&self) -> Option<&Plan> {
        let number = self.newest_view()?.number;

        let members = self.members().into_iter();
        let mut plans = members.filter_map(|node| self.sim.machine(node)?.node().plan());
        plans.find(|plan| plan.view == number).map(|plan| &**plan)
    }

    /// Returns the running machines outside of the view that have the storage of the group.
    pub(super) fn candidates(&self) -> Vec<NodeId> {
        let Some(plan) = self.newest_plan() else { return Vec::new() };
        let members = self.members();

        let running = self.running().into_iter().filter(|who| !self.leavers.contains(who));
        let suitable = running.filter(|who| places::suit(plan, who.id)).map(|who| who.node);
        suitable.filter(|node| !members.contains(node)).collect()
    }

    /// Describes a machine with its true zone.
    fn voter(&self, node: NodeId) -> Voter {
        let name = self.scenario.node(node).config.name.clone();
        let zone = self.scenario.fleet.as_ref().and_then(|fleet| fleet.zones.get(&node));
        Voter::new(name, self.instances[&node].id, zone.cloned())
    }
}

/// Whether a group with a size has an automatic member with less storage than it needs, or with two more members in its
/// zone than the candidate.
fn improves(plan: &Plan, candidate: &Voter) -> bool {
    // If the candidate raises the storage of the group, a member with less has to go, whatever its zone (R7).
    let mut larger = plan.clone();
    larger.voters.push(candidate.clone());
    let falls_behind =
        |it: &Voter| places::suit(plan, it.instance) && !places::suit(&larger, it.instance);
    let zones_decide = !plan.voters.iter().any(falls_behind);

    let in_zone_of = |voter: &Voter| plan.voters.iter().filter(|it| it.zone == voter.zone).count();
    let is_worse = |member: &Voter| {
        let is_crowded = in_zone_of(member) >= in_zone_of(candidate) + 2;
        !places::suit(plan, member.instance) || (zones_decide && is_crowded)
    };

    let mut automatic = plan.voters.iter().filter(|it| roles::storage_of(it.instance).is_some());
    plan.size.is_some() && automatic.any(is_worse)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_core::{
        id::{InstanceId, Name},
        roles::Storage::{self, DataDir, Memory},
    };

    fn voter(zone: &str, storage: Storage) -> Voter {
        let instance = roles::automatic(InstanceId(1), storage);
        Voter::new(Name::new("p").unwrap(), instance, Name::new(zone).ok())
    }

    #[test]
    fn candidate_improves_crowded_zones_and_lacking_storage() {
        let is_improved = |last: Voter, zone| {
            let members = vec![voter("a", DataDir), voter("a", DataDir), last];
            improves(&Plan::new(1, 1, 1, Some(3), members), &voter(zone, DataDir))
        };

        assert!(is_improved(voter("b", DataDir), "c"));
        assert!(is_improved(voter("b", Memory), "b"));
        assert!(!is_improved(voter("b", DataDir), "b"));
    }

    #[test]
    fn candidate_that_raises_the_storage_improves_no_zone() {
        let instance = roles::fixed(InstanceId(1), DataDir);
        let fixed = Voter::new(Name::new("p").unwrap(), instance, Name::new("a").ok());
        let plan =
            Plan::new(1, 1, 1, Some(3), vec![fixed, voter("a", DataDir), voter("c", Memory)]);

        assert!(improves(&plan, &voter("b", Memory)));
        assert!(!improves(&plan, &voter("b", DataDir)));
    }
}
