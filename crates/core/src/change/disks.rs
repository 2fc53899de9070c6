//! Accuses the members whose disks are slow (V15). Their removal is that of any slow member (V11).
//!
//! A member with a slow disk accuses itself, which counts for no quorum. The others join in once their own disks have
//! proved to be quick.

use super::state::{Cx, Local, MemberState, Role, ViewChange};
use crate::{
    disk::Speed,
    id::NodeId,
    view::positions::{contains, each},
};
use alloc::vec::Vec;
use core::mem::replace;

impl ViewChange {
    /// Takes the speed of the own disk for the next beat. Returns the other members that this one begins to accuse.
    pub(crate) fn set_disk_speed(&mut self, speed: Speed) -> Vec<NodeId> {
        let Self { node, role: Role::Member(member) } = self else { return Vec::new() };

        let accused = match speed {
            Speed::Slow => 1 << member.me,
            Speed::Quick => member.dispensable_slow_disks(node),
            Speed::Unknown => 0,
        };
        let before = replace(&mut member.paces.accused_disks, accused);
        each(accused & !before & !(1 << member.me)).map(|p| member.id(p)).collect()
    }

    pub(crate) fn hears_of_slow_disk(&self) -> bool {
        self.member().is_some_and(|member| member.other_slow_disks(&self.node) != 0)
    }

    /// Sets whether this node holds back its requests to join.
    pub(crate) fn postpone_join(&mut self, waits: bool, cx: &mut Cx<'_>) {
        let has_waited = replace(&mut self.node.awaits_disk, waits);
        if has_waited && let Role::Outside(outside) = &self.role {
            outside.ask_to_join(None, &self.node, cx);
        }
    }
}

impl MemberState {
    /// Whether the others are removing this member for its disk, and can do without its vote. Saving that vote would
    /// block the node, and with it the clients that are moving to another member.
    pub(super) fn abstains(&self, node: &Local) -> bool {
        if !contains(self.paces.accused_disks, self.me) {
            return false;
        }

        let slow = self.paces.too_slow(self.view(), self.heard(node));
        contains(slow, self.me) && !contains(self.keep_without(slow, node), self.me)
    }

    /// The other members with slow disks, if more than half of the view can work without them.
    fn dispensable_slow_disks(&self, node: &Local) -> u64 {
        let slow = self.other_slow_disks(node);
        let unfit = slow | self.paces.behind() | self.ending.leavers | self.ending.restarted;

        let fit = self.heard(node) & !unfit;
        if fit.count_ones() as usize >= self.view().majority() { slow } else { 0 }
    }

    fn other_slow_disks(&self, node: &Local) -> u64 {
        self.paces.slow_disks() & self.heard(node) & !(1 << self.me)
    }
}
