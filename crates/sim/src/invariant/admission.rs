//! Admission: views list only the nodes that the rules of roles allow.

use super::{Checked, Facts, Instance, Invariant, Seen};
use crate::places;
use roundelay_core::{
    change::Body,
    id::NodeId,
    protocol::Input,
    roles::{self, Plan},
    stack,
    view::View,
};
use std::collections::{BTreeMap, BTreeSet};

/// No view lists a node that only observes. A proposer that knows roles admits automatic nodes up to the size, and one
/// more only as a replacement. An observer is promoted only if it had the storage of the group in one of its plans.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Admission {
    pub(super) never_members: BTreeSet<NodeId>,
    /// The first instance that has proposed a view with automatic members, by its number and its members.
    authors: BTreeMap<(u64, Vec<Instance>), Instance>,
    /// The observers, and whether a plan has accepted them since they were last in a view.
    observers: BTreeMap<Instance, bool>,
    /// The instances that their last plan accepts.
    accepted: BTreeSet<Instance>,
    /// The instances that their last plan lists. They take part, whatever their storage (R4).
    listed: BTreeSet<Instance>,
    /// The instances that have asked to join since they were last in a view. They cannot take that back when they observe.
    joiners: BTreeSet<Instance>,
    /// The instances that were asked to leave. Their places are open (R10).
    leavers: BTreeSet<Instance>,
    /// Each instance with the members that it has seen alone in a plan. They may hand over to it in any case (R8).
    last_members: BTreeSet<(Instance, Instance)>,
}

impl Invariant for Admission {
    const NAME: &str = "admission";
    const SOURCE: &str = "docs/internals/roles.md: promotion (R4 to R6)";
    const PAPER: &str = "Lamport, Malkhi and Zhou 2010: reconfiguring a state machine";
    // An observer gets the plan of a branch before it joins that.
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let before =
            |view: u64| facts.views.get(view.saturating_sub(1)).filter(|_| !facts.is_elsewhere);

        match seen {
            Seen::Input(Input::Command(
                stack::Command::Leave | stack::Command::Roles(roles::Command::HandOver),
            )) => {
                self.leavers.insert(who);
            }
            Seen::Sent(_, stack::Message::Change(message)) => match &message.body {
                Body::Accept { value, .. } => self.on_proposed(who, &value.view),
                Body::Join { .. } => self.on_join(who),
                _ => {}
            },
            Seen::Saved(record) => {
                if let Some((_, value)) = &record.accepted {
                    self.on_proposed(who, &value.view);
                }
            }
            Seen::Emitted(stack::Event::View { view, joins, .. }) => {
                self.on_view(who, view, *joins, before(view.number))?;
                self.joiners.remove(&who);
            }
            Seen::Emitted(stack::Event::Roles(roles::Event::Plan(plan))) => {
                self.on_plan(who, plan, before(plan.view))?;
            }
            Seen::Emitted(stack::Event::Roles(roles::Event::Role { observes: true })) => {
                let may_join = self.accepted.contains(&who) || self.joiners.contains(&who);
                self.observers.insert(who, may_join);
            }
            Seen::Emitted(stack::Event::Roles(roles::Event::Role { observes: false })) => {
                self.observers.remove(&who);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Admission {
    fn on_proposed(&mut self, who: Instance, view: &View) {
        let members = view.members.iter().map(Instance::of);
        if members.clone().any(is_automatic) {
            self.authors.entry((view.number, members.collect())).or_insert(who);
        }
    }

    fn on_join(&mut self, who: Instance) {
        self.joiners.insert(who);
        if let Some(was_accepted) = self.observers.get_mut(&who) {
            *was_accepted |= self.listed.contains(&who);
        }
    }

    fn on_view(&self, who: Instance, view: &View, joins: bool, before: Option<&View>) -> Checked {
        if let Some(member) = view.members.iter().find(|it| self.never_members.contains(&it.id)) {
            return Err(format!("view {} lists {}, which only observes", view.number, member.name));
        }

        // A restarted member takes the place of its earlier instance, whatever its storage.
        let is_promoted = joins && before.is_some_and(|before| before.position(who.node).is_none());
        let follows_last = self.leavers.iter().any(|it| self.last_members.contains(&(who, *it)));
        let lacks_storage = self.observers.get(&who) == Some(&false) && !follows_last;
        ensure!(!is_promoted || !lacks_storage, "is promoted with too little storage: {view:?}");
        Ok(())
    }

    fn on_plan(&mut self, who: Instance, plan: &Plan, before: Option<&View>) -> Checked {
        if let [last] = &plan.voters[..] {
            self.last_members.insert((who, Instance { node: last.name.id(), id: last.instance }));
        }

        if plan.voters.iter().any(|it| it.name.id() == who.node && it.instance == who.id) {
            self.listed.insert(who);
        } else {
            self.listed.remove(&who);
        }

        // A witness joins whatever its storage, because it has been a member (W4).
        let is_witness = plan.absent.witness().is_some_and(|it| it.name.id() == who.node);
        if is_witness || places::suit(plan, who.id) {
            self.accepted.insert(who);
            self.observers.entry(who).and_modify(|was_accepted| *was_accepted = true);
        } else {
            self.accepted.remove(&who);
        }

        // Only the plan of the author is sure to have the size that it has used (R2).
        let voters = plan.voters.iter().map(|it| Instance { node: it.name.id(), id: it.instance });
        let is_author = self.authors.get(&(plan.view, voters.clone().collect())) == Some(&who);
        let Some(before) = before.filter(|_| is_author) else {
            return Ok(());
        };

        let staying = voters.clone().filter(|it| !self.leavers.contains(it)).count();
        let newcomers = voters.filter(|it| is_automatic(*it) && before.position(it.node).is_none());
        let limit = match newcomers.count() {
            0 => usize::MAX,
            1 => places::count(plan) + 1,
            _ => places::count(plan),
        };
        ensure!(staying <= limit, "admits automatic nodes beyond the size: {plan:?}");
        Ok(())
    }
}

fn is_automatic(who: Instance) -> bool {
    roles::storage_of(who.id).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::*;
    use roundelay_core::view::Ballot;

    /// Node 11 proposes view 2 with these newcomers, and gets its plan with three places.
    fn admits(new: &[u64]) -> Vec<(u64, Line)> {
        let view = view_of(2, &[11, 12, 13], new);
        let value = value_of(view.clone()).into();
        let accept = sends_change(Body::Accept { ballot: Ballot::default(), value });
        vec![(11, accept), (11, has_plan(&view))]
    }

    fn group_of_three() -> History<Admission> {
        let first = installs_view(view_of(1, &[11, 12, 13], &[]), false, 0);
        History::of(Admission::default()).allows(&[(11, first)])
    }

    #[test]
    fn full_view_admits_one_replacement_and_fixed_members() {
        group_of_three().allows(&admits(&[14]));
        group_of_three().allows(&admits(&[1, 2]));

        group_of_three().rejects(&admits(&[14, 15]), "beyond the size");
        group_of_three().rejects(&admits(&[1, 14]), "beyond the size");
    }

    #[test]
    fn observer_needs_the_storage_of_the_group() {
        let is_promoted = |node| {
            let plan = has_plan(&view_of(1, &[11, 12, 13], &[]));
            [plan, observes(true), joins_next(&[11, 12], &[node], 0)].map(|line| (node, line))
        };

        group_of_three().allows(&is_promoted(14));
        group_of_three().rejects(&is_promoted(21), "too little storage");
    }

    #[test]
    fn view_lists_no_node_that_only_observes() {
        let never_members = [id(3)].into();
        let history = History::of(Admission { never_members, ..Admission::default() });

        history.allows(&[(1, installs(2))]);
        history.rejects(&[(1, installs(3))], "only observes");
    }
}
