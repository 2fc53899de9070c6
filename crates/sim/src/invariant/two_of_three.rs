//! Two of three: with a witness, no failure leaves the group to a single machine or a single disk.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    id::InstanceId,
    multicast::{Delivery, Event},
    protocol::Input,
    roles::{self, Absent, Storage},
    stack,
    view::Value,
};
use std::collections::{BTreeMap, BTreeSet};

/// Three or more voters with disks never decide a view of one, unless one of the others was asked to leave (W1, W4). A send
/// that a view with a witness has put into its cut is answered only when another member has the message (W5).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TwoOfThree {
    /// The members of each view in which all of three or more voters have disks.
    protected: BTreeMap<u64, Vec<Instance>>,
    witnessed: BTreeSet<u64>,
    /// The instances that were asked to leave, or that observe.
    leavers: BTreeSet<Instance>,
    /// The number of members in the view that each automatic instance has saved last.
    sizes: BTreeMap<Instance, usize>,
    /// The last position that each automatic instance has delivered or skipped.
    reached: BTreeMap<Instance, u64>,
    /// The positions that their senders have delivered although no other member had received the message.
    unshared: BTreeSet<(Instance, u64)>,
    /// The error of an answer in this step that only a removal can justify.
    pending: Option<String>,
}

impl Invariant for TwoOfThree {
    const NAME: &str = "two_of_three";
    const SOURCE: &str = "docs/internals/views.md: the witness (W1, W4, W5)";
    const PAPER: &str = "Pâris 1986: voting with witnesses";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        if roles::storage_of(who.id).is_none() {
            return Ok(());
        }

        match seen {
            Seen::Input(Input::Command(stack::Command::Leave))
            | Seen::Emitted(stack::Event::Roles(roles::Event::Role { observes: true })) => {
                self.leavers.insert(who);
            }
            Seen::Saved(record) => return self.on_saved(who, &record.installed),
            Seen::Emitted(stack::Event::Order(event)) => self.on_order(who, event, facts),
            Seen::Emitted(stack::Event::Out { .. }) => self.pending = None,
            Seen::End(_) => return self.pending.take().map_or(Ok(()), Err),
            _ => {}
        }
        Ok(())
    }
}

impl TwoOfThree {
    fn on_saved(&mut self, who: Instance, value: &Value) -> Checked {
        let view = &value.view;
        self.sizes.insert(who, view.len());

        let has_witness = view.len() == 2 && Absent::of(value).has_witness;
        if has_witness {
            self.witnessed.insert(view.number);
        }
        if (has_witness || view.len() > 2) && view.members.iter().all(|it| has_disk(it.life)) {
            self.protected.insert(view.number, view.members.iter().map(Instance::of).collect());
        }

        if let [last] = &view.members[..]
            && let Some(before) = self.protected.get(&(view.number - 1))
        {
            // A later instance may have been asked, and vote in place of the listed one.
            let is_other = |node| node != last.id && before.iter().any(|it| it.node == node);
            let is_orderly = self.leavers.iter().any(|leaver| is_other(leaver.node));
            ensure!(is_orderly || value.lineage.is_some(), "{} continues alone", last.name);
        }
        Ok(())
    }

    fn on_order(&mut self, who: Instance, event: &Event, facts: &Facts) {
        match event {
            Event::Delivered(delivery) => {
                self.reached.insert(who, delivery.position);
                if self.is_unshared(who, delivery, facts) {
                    self.unshared.insert((who, delivery.position));
                }
            }
            Event::Missed { to: position, .. } | Event::Restored { position, .. } => {
                self.reached.insert(who, *position);
            }
            Event::Sent { position, .. } if self.unshared.remove(&(who, *position)) => {
                let has_copy = self.reached.iter().any(|(it, at)| *it != who && at >= position);
                let is_alone = self.sizes.get(&who) == Some(&1);
                let is_beside_fixed = facts.views.of(who).is_some_and(|view| {
                    view.members.iter().any(|member| roles::storage_of(member.life).is_none())
                });

                if !has_copy && !is_alone && !is_beside_fixed {
                    self.pending = Some(format!("confirms position {position}, which only it has"));
                }
            }
            _ => {}
        }
    }

    /// Whether this is an own message that the other member of a view with a witness has not received.
    fn is_unshared(&self, who: Instance, delivery: &Delivery, facts: &Facts) -> bool {
        let view = facts.views.number(who).filter(|view| self.witnessed.contains(view));
        let Some((view, me)) = view.zip(facts.views.position(who)) else { return false };

        let is_of_view = facts.views.base(who).is_some_and(|base| delivery.position > base);
        is_of_view
            && delivery.sender == who.node
            && facts.arrivals.holders(view, me, delivery.sequence) < 2
    }
}

fn has_disk(instance: InstanceId) -> bool {
    roles::storage_of(instance) >= Some(Storage::DataDir)
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::view::Record;

    fn saves_view(number: u64, members: &[u64]) -> Line {
        saves(Record::of(1, Vec::new(), value_of(view_of(number, members, &[]))))
    }

    #[test]
    fn only_a_leave_shrinks_three_to_one() {
        let start = History::of(TwoOfThree::default());
        let three = start.allows(&[(11, saves_view(1, &[11, 12, 13]))]);
        let alone = || (11, saves_view(2, &[11]));

        three.rejects(&[alone()], "continues alone");
        three.allows(&[(12, command(stack::Command::Leave)), alone()]);
        start.allows(&[(11, saves_view(1, &[11, 12])), alone()]);
        start.allows(&[(11, saves_view(1, &[11, 12, 21])), alone()]);
    }
}
