//! Adapts the links of a node to its member table, and reacts when they go up or down.

use super::Membership;
use crate::{
    gossip::{Event, Message, Timer, effects::Cx, neighbors::NeighborTable, shared::Shared},
    id::NodeId,
    time::Time,
};
use alloc::collections::BTreeSet;
use core::time::Duration;

/// With this many links, a node stays connected and gets all rumors, although some come only by repair.
const LINKS_MIN: usize = 3;

impl Membership {
    /// A link is up: both ends compare their member tables.
    pub(in crate::gossip) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.contact.end_search();
        self.links.on_up(peer);

        if !self.members.is_live(peer) {
            // One of the two is new to the other.
            let members = alloc::vec![self.members.own().clone()];
            cx.send(peer, Message::Members { level: 0, members });
        }

        cx.send(peer, self.members.report(None, self.watcher() == Some(peer)));
        self.relink_soon(cx);
    }

    /// A link is down. If it is wanted, other members take the place of this one.
    pub(in crate::gossip) fn on_link_down(
        &mut self,
        peer: NodeId,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) {
        self.detector.forget(peer);

        if self.links.is_wanted(peer) {
            self.links.on_down(peer, self.load.patience(cx.now()), cx.now());
            self.delegation.redirect(peer, &self.members, shared, cx);
            self.alert(shared, cx);
            self.relink_soon(cx);
        }
    }

    /// The driver reports the median latency, which determines the fan-out.
    pub(in crate::gossip) fn on_latency(&mut self, latency: Duration, cx: &mut Cx<'_>) {
        if !self.topology.count_sample() {
            return;
        }
        self.detector.set_latency(latency);

        // Load makes the latency look higher, and a larger fan-out would add to the load.
        if !self.load.distorts_latency(cx.now()) && self.topology.adapt_width(latency) {
            self.load.on_strain(self.members.known(), cx.now());
            self.delegation.reset();
            self.relink_soon(cx);
        }
    }

    /// Adapts the links to the member table.
    pub(in crate::gossip) fn relink(&mut self, neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        let is_linked = |id| neighbors.is_active(id);
        let mut needed = self.needed_links(neighbors);

        // The links of a group never wait, because its view needs all of them.
        let in_group = |id| self.members.get(id).is_some_and(|member| member.in_group);
        let may_wait = |id| {
            let is_of_group = in_group(id) && self.members.own().in_group;
            self.members.is_live(id)
                && !is_linked(id)
                && !is_of_group
                && self.contact.id() != Some(id)
        };
        let further_dials = self.further_dials(neighbors, cx.now());
        self.links.defer(&mut needed, self.members.me(), further_dials, may_wait, is_linked);

        let change = self.links.change(needed, is_linked, self.load.patience(cx.now()), cx.now());
        self.delegation.reset();

        for id in change.removed {
            cx.emit(Event::LinkUnwanted(id));
        }
        for id in change.added {
            if self.members.is_live(id) && !is_linked(id) {
                self.load.on_dial(cx.now());
            }

            // For the contact, the table may be out of date.
            let known = self.contact.address(id).or_else(|| self.members.address(id));
            let (name, address) = known.expect("links lead to known members");
            cx.emit(Event::LinkWanted { name, address });
        }

        if change.needs_replacements {
            self.relink_soon(cx);
        }
        self.detector.choose_watcher(&self.members, neighbors, cx);
    }

    /// Returns the number of links that may be dialled now, beside those that are `pending`.
    fn further_dials(
        &self,
        neighbors: &NeighborTable,
        now: Time,
    ) -> impl Fn(usize) -> usize + use<> {
        let can_wait = neighbors.active_ids().count() >= LINKS_MIN;
        let new_max = if can_wait { self.load.new_dials_max(now) } else { usize::MAX };
        let total_max = self.load.dials_max(now);
        move |pending| total_max.saturating_sub(pending).min(new_max)
    }

    fn needed_links(&self, neighbors: &NeighborTable) -> BTreeSet<NodeId> {
        let is_linked = |id| neighbors.is_active(id);
        let mut needed = self.topology.needed_links(&self.members, &self.links, is_linked);
        needed.extend(self.contact.id());
        needed
    }

    /// Sets the timer only if the links have to change. Waking up for it costs more than this check.
    pub(super) fn relink_if_needed(&mut self, neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        if self.load.is_rush(cx.now()) || !self.links.wanted().eq(self.needed_links(neighbors)) {
            self.relink_soon(cx);
        }
    }

    /// The members of the group have changed. A view needs their links, so these do not wait during a rush.
    pub(super) fn relink_for_group(&mut self, cx: &mut Cx<'_>) {
        if self.members.own().in_group && self.load.is_rush(cx.now()) {
            cx.set_timer(Timer::Relink, self.links.schedule_urgent());
        }
    }

    pub(super) fn relink_soon(&mut self, cx: &mut Cx<'_>) {
        if let Some(delay) = self.links.schedule(self.load.is_rush(cx.now()), cx.now()) {
            cx.set_timer(Timer::Relink, delay);
        }
    }
}
