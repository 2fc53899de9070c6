//! Connects the speed of the disk to the view change and to the role (V15). A group without roles keeps its slow disks.

use super::{Cx, Stack};
use crate::{disk, holds::Holds, multicast::Multicast, scheduler::Scheduler, values::Values};
use core::time::Duration;

impl Stack {
    /// Tests the disk if a write is waiting, or another member calls its own disk slow. An idle node writes nothing.
    pub(super) fn on_disk_beat(&mut self, cx: &mut Cx<'_>) {
        let is_writing = self.awaits_disk();
        let (Some(group), Some(role)) = (&mut self.group, &mut self.role) else { return };
        let change = &mut group.change.machine;

        if let Some(took) = group.disk.unless_quick().filter(|_| change.view().is_some()) {
            role.roles.step(cx, |roles, cx| roles.announce_disk(took, cx));
        }
        for member in change.set_disk_speed(group.disk.on_beat(cx.now())) {
            cx.emit(disk::Event::SlowMember(member).into());
        }

        let holds_up_others = is_writing && change.view().is_some_and(|view| view.len() > 1);
        if holds_up_others || change.hears_of_slow_disk() || group.disk.is_in_doubt() {
            group.test_disk(cx);
        }
        self.update_rest(cx);
    }

    /// A join waits for the first test, so that the restart of a slow machine does not hold up the group again.
    pub(super) fn on_disk_found(&mut self, cx: &mut Cx<'_>) {
        let Some(group) = &mut self.group else { return };

        group.disk.note_exists();
        group.test_disk(cx);
        self.update_rest(cx);
    }

    pub(super) fn on_disk_tested(&mut self, took: Duration, cx: &mut Cx<'_>) {
        let Some(group) = &mut self.group else { return };

        if let Some(event) = group.disk.on_tested(took, cx.now()) {
            cx.emit(event.into());
        }
        self.update_rest(cx);
    }

    /// Keeps a node with a slow disk out of the view, if that helps the group.
    pub(super) fn update_rest(&mut self, cx: &mut Cx<'_>) {
        let (Some(group), Some(role)) = (&mut self.group, &mut self.role) else { return };
        if group.change.machine.is_outside()
            && let Some(event) = group.disk.rest_if_slow(cx.now())
        {
            cx.emit(event.into());
        }

        let rests = role.roles.machine.rests(group.disk.if_resting(cx.now()), cx.now());
        let waits = rests || group.disk.is_undecided();
        group.change.step(cx, |change, cx| change.postpone_join(waits, cx));
    }

    fn awaits_disk(&self) -> bool {
        self.order().is_some_and(Multicast::awaits_disk)
            || self.holds().is_some_and(Holds::awaits_disk)
            || self.scheduler().is_some_and(Scheduler::awaits_disk)
            || self.values().is_some_and(Values::awaits_disk)
    }
}
