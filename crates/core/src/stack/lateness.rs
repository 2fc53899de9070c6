//! Tells the view change and the total order whether this member is late (V16). A node without a role never is, so the classic
//! programs and the lecture keep their plain clocks.

use super::{Cx, Stack};
use crate::{detector::Timer, multicast::Command, mutation::RestartMutation, protocol::Input};

impl Stack {
    /// Returns how many of its last 16 heartbeats this node has sent noticeably after their time, because its process stood still.
    #[doc(hidden)]
    pub fn delayed_heartbeats(&self) -> u32 {
        self.detector.machine.delayed_ticks()
    }

    /// Lets the detector send its heartbeats, and passes on what it has found out about this node.
    pub(super) fn tick_detector(&mut self, cx: &mut Cx<'_>) {
        let view = self.view().filter(|view| self.role.is_some() && view.len() > 1);
        let others = view.map(|view| view.peers(self.id));

        self.detector.machine.vary_ticks(others.is_some());
        self.detector.handle(Input::Timer(Timer::Tick), cx);

        let (Some(group), Some(_)) = (&mut self.group, &self.role) else { return };
        let is_late = self.detector.machine.is_late(&others.unwrap_or_default(), cx.now());
        group.change.machine.set_late(is_late && !cx.omits(RestartMutation::HidesLateness));
        group.drive_order(Input::Command(Command::Late(is_late)), cx);
    }
}
