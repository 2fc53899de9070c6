//! Checks the invariants on each branch that `force` creates (V9, V12).
//!
//! A branch begins with a copy of all that the invariants know about its former group. From then on, it takes the nodes
//! of other groups for dead, as the operator has declared.

use super::{Instance, Invariant as _, Invariants, Violation, one_order::OneOrder};
use crate::{excuse::Excuse, sim::Step, system::SystemUnderTest};
use roundelay_core::{
    id::NodeId,
    multicast::Event,
    protocol::Effect,
    stack,
    view::{Record, Recovery},
};
use std::collections::{BTreeMap, BTreeSet};

/// The invariants of a group, and of all groups that were recovered from it.
pub(crate) struct Branches {
    first: Invariants,
    forced: Vec<Forced>,
    /// The last group of each instance, from the first fork on.
    groups: BTreeMap<Instance, u64>,
    /// Whether members that an operator declares dead may only be cut off.
    pub(crate) may_split: bool,
    /// The reason, if only the invariants that span branches are checked.
    pub(crate) excuse: Option<Excuse>,
}

struct Forced {
    recovery: Recovery,
    /// The last position before its first view.
    position: u64,
    /// The members of the first view that are still in the view before it.
    followers: BTreeSet<NodeId>,
    invariants: Invariants,
}

impl Branches {
    pub(crate) fn new(first: Invariants) -> Self {
        Self { first, forced: Vec::new(), groups: BTreeMap::new(), may_split: false, excuse: None }
    }

    pub(crate) fn has_forked(&self) -> bool {
        !self.forced.is_empty()
    }

    /// Checks one step of the instance `who`.
    pub(crate) fn check<P: SystemUnderTest>(
        &mut self,
        who: Instance,
        step: &Step<'_, P>,
    ) -> Result<(), Violation> {
        for effect in step.effects {
            if let Effect::Save(record) = effect {
                self.on_save(who.node, record);
            }
        }

        if self.excuse.is_some() || !self.has_forked() {
            self.first.facts.is_elsewhere = self.excuse.is_some();
            return self.first.check(who, step);
        }

        // A status costs more than the step, and most nodes are in an open group.
        let node = step.machine.node();
        let id = node.open_group().map(|it| it.run).or_else(|| node.brief_status().founding?.run);
        self.groups.extend(id.map(|id| (who, id)));

        // An instance without a group may join any branch.
        let group = self.groups.get(&who).copied();
        if self.takes_from_later_branch(who, group, step) {
            return Err(Violation {
                invariant: OneOrder::NAME,
                source: OneOrder::SOURCE,
                time: step.time,
                node: who.node,
                what: "delivers a message of the group that has replaced its own".into(),
            });
        }

        let is_out = step.events().any(|event| matches!(event, stack::Event::Out { .. }));
        for Forced { recovery, followers, invariants, .. } in &mut self.forced {
            let follows = group == Some(recovery.former) && followers.contains(&who.node);
            invariants.facts.is_elsewhere =
                group.is_some_and(|id| id != recovery.cluster) && !follows;
            invariants.check(who, step)?;

            // A node follows only until it is out of its view. It may have missed the forced view, and then catches up
            // with the former group, which has removed it.
            if follows && is_out {
                followers.remove(&who.node);
            }
        }

        self.first.facts.is_elsewhere = group.is_some_and(|id| self.find(id).is_some());
        self.first.check(who, step)
    }

    /// Whether a node of a group that has lost its majority delivers a message of the group that has replaced it.
    fn takes_from_later_branch<P: SystemUnderTest>(
        &self,
        who: Instance,
        group: Option<u64>,
        step: &Step<'_, P>,
    ) -> bool {
        let is_later = |position: u64| {
            self.forced.iter().any(|forced| {
                let stays =
                    group == Some(forced.recovery.former) && !forced.followers.contains(&who.node);
                stays && position > forced.position
            })
        };

        let is_foreign = |event: &stack::Event| match event {
            stack::Event::Order(Event::Delivered(delivery)) => is_later(delivery.position),
            _ => false,
        };
        !self.may_split && step.events().any(is_foreign)
    }

    fn on_save(&mut self, node: NodeId, record: &Record) {
        let view = &record.installed.view;
        if let Some(recovery) = record.installed.lineage
            && self.find(recovery.cluster).is_none()
        {
            self.first.facts.has_rivals = true;

            let followers = view.members.iter().map(|member| member.id).collect();
            let invariants = self.find(recovery.former).unwrap_or(&self.first).clone();

            // The copy cannot tell two uses of one number apart.
            let (last, base) = invariants.facts.views.last();
            if self.may_split
                && (last >= view.number
                    || (last > recovery.after && base >= record.installed.order.position))
            {
                self.excuse.get_or_insert(Excuse::HistoryAfterOverlap);
            }
            let position = record.installed.order.position;
            self.forced.push(Forced { recovery, position, followers, invariants });
        }

        for forced in self.forced.iter_mut().filter(|it| it.recovery.after != view.number) {
            forced.followers.remove(&node);
        }
    }

    fn find(&self, group_id: u64) -> Option<&Invariants> {
        let forced = self.forced.iter().find(|forced| forced.recovery.cluster == group_id);
        forced.map(|forced| &forced.invariants)
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use crate::{Scenario, sim::Reading};
    use roundelay_core::{protocol::Input, stack::Stack, time::Time};

    const FORCE: Recovery = Recovery { cluster: 2, former: 1, after: 1 };

    /// Returns the branches after node 2 has forced a view with node 1, which has not heard of that.
    fn after_force() -> Branches {
        let mut invariants = Invariants::default();
        invariants.expect_gaps();
        let mut branches = Branches::new(invariants);
        branches.may_split = true;

        let mut forced = record();
        forced.installed.view = view_of(1 << 16, &[], &[1, 2]);
        forced.installed.lineage = Some(FORCE);
        branches.on_save(id(2), &forced);
        branches.groups.extend([(who(1), FORCE.former), (who(2), FORCE.cluster)]);
        branches
    }

    fn check(branches: &mut Branches, n: u64, line: Line) -> Result<(), Violation> {
        let Line::Effect(effect) = line else { panic!("not an effect") };
        let step = Step {
            time: Time::ZERO,
            node: id(n),
            clock: Reading::default(),
            input: Input::LinkUp(id(3)),
            effects: &[effect],
            machine: &Stack::new(Scenario::new(0).nodes[0].config.clone()),
            ended: None,
        };
        branches.check(who(n), &step)
    }

    #[test]
    fn member_of_a_forced_view_follows_it_until_the_former_group_removes_it() {
        for is_out in [false, true] {
            let mut branches = after_force();
            check(&mut branches, 2, delivers(1, 1, 2, 1, "forced")).unwrap();
            if is_out {
                check(&mut branches, 1, is_removed()).unwrap();
            }

            let checked = check(&mut branches, 1, delivers(1, 1, 3, 1, "former"));
            let violated = checked.err().map(|violation| violation.invariant);
            assert_eq!(violated, (!is_out).then_some(OneOrder::NAME));
        }
    }
}
