//! Keeps the vote of a node that has no room on its disk for the messages that it lacks (W6).

use super::Group;
use crate::{change, multicast::Multicast, stack::Cx};

impl Group {
    /// Adapts the catch-up and the view change to the state of the disk.
    pub(in crate::stack) fn follow_disk(&mut self, rests: bool, cx: &mut Cx<'_>) {
        let is_full = self.fitness.is_full();
        if let Some(order) = &mut self.order {
            order.step(cx, |order, cx| order.limit_catch_up(is_full, rests, cx));
        }
        self.skip_cut_without_room(cx);
    }

    /// Whether this node is one of two members, is behind, and has a full disk. W4 admits a witness in that state.
    pub(in crate::stack) fn is_behind_without_room(&self) -> bool {
        self.fitness.is_full()
            && self.change.machine.is_one_of_two()
            && self.order.as_ref().map(|order| &order.machine).is_some_and(Multicast::is_behind)
    }

    /// Accepts or installs the value of the other member without its messages, as a witness does (W5).
    ///
    /// Suppose A is lost, C takes its place with a full disk, and B restarts. If C had to save the order before it voted,
    /// no lock would be granted until its disk has room. C is behind, so it delivers nothing of the cut, and enters the
    /// next view only as a newcomer. B has saved the cut before it proposed it, and is the only source of the order anyway.
    pub(super) fn skip_cut_without_room(&mut self, cx: &mut Cx<'_>) {
        // The order ignores a cut that lies before its own position, and such a value must get no vote.
        let has_cut = self.order.as_ref().is_some_and(|order| order.machine.has_cut_to_gather());

        if has_cut && self.is_behind_without_room() && self.change.machine.gathers_for_another() {
            self.change.command(change::Command::Gathered, cx);
        }
    }
}
