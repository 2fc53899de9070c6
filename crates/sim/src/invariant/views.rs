//! The installed views, and the current view of each instance.

use super::{Instance, Seen};
use roundelay_core::{id::NodeId, stack, view::View};
use std::collections::BTreeMap;

/// The messages of one member, identified by its node and its incarnation.
pub(super) type Stream = (NodeId, u64);

/// The installed views, and the current view of each instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Views {
    installed: BTreeMap<u64, View>,
    /// The last position before each view.
    bases: BTreeMap<u64, u64>,
    current: BTreeMap<Instance, u64>,
}

impl Views {
    pub(super) fn see(&mut self, who: Instance, seen: Seen<'_>) {
        match seen {
            Seen::Emitted(stack::Event::View { view, position, .. }) => {
                self.bases.entry(view.number).or_insert(*position);
                self.installed.entry(view.number).or_insert_with(|| view.clone());
                self.current.insert(who, view.number);
            }
            Seen::Emitted(stack::Event::Out { .. }) => {
                self.current.remove(&who);
            }
            _ => {}
        }
    }

    /// Returns the number of an instance's current view. There is none before the first view, and
    /// after leaving.
    pub(super) fn number(&self, who: Instance) -> Option<u64> {
        self.current.get(&who).copied()
    }

    /// Returns the number of the last view, and the last position before it.
    pub(super) fn last(&self) -> (u64, u64) {
        self.bases.last_key_value().map_or((0, 0), |(number, base)| (*number, *base))
    }

    /// Returns the current view of an instance.
    pub(super) fn of(&self, who: Instance) -> Option<&View> {
        self.installed.get(self.current.get(&who)?)
    }

    /// Returns the view with this number, if any instance has installed it.
    pub(super) fn get(&self, number: u64) -> Option<&View> {
        self.installed.get(&number)
    }

    /// Returns the last position before the current view of an instance. The order up to there is
    /// decided.
    pub(super) fn base(&self, who: Instance) -> Option<u64> {
        self.bases.get(self.current.get(&who)?).copied()
    }

    /// Returns the position of an instance in its current view.
    pub(super) fn position(&self, who: Instance) -> Option<usize> {
        self.of(who)?.position_of(who.node, who.id)
    }

    /// Returns the instance that was admitted with this incarnation.
    pub(super) fn admitted(&self, stream: Stream) -> Option<Instance> {
        let mut members = self.installed.values().flat_map(|view| view.members.iter());
        members.find(|member| (member.id, member.incarnation) == stream).map(Instance::of)
    }
}
