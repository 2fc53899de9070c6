//! Joined networks: joining, changes of the member table, and prefix delegation.

use super::{Cx, Gossip, anti_entropy::RECORDS_MAX, send_shared};
use crate::{
    gossip::{
        Content, Event, Member, MemberState, Message, Origin, Rumor, Timer, members::Delegates,
        prefix::LEVELS, store::Retained,
    },
    id::{Name, NodeId},
};
use alloc::{string::String, sync::Arc, vec::Vec};
use core::time::Duration;

impl Gossip {
    // ---- Joining and leaving ----

    pub(super) fn on_join(&mut self, name: Name, address: String, cx: &mut Cx<'_>) {
        let id = name.id();
        let Some(members) = &mut self.members else { return };
        if id == self.own.node {
            // The address is the one of this node, or belongs to an older process of the same name.
            return cx.emit(Event::NameTaken { address });
        }
        if self.neighbors.is_active(id) && !members.has_left(id) {
            return; // Their member tables are compared already.
        }
        if members.join(name.clone(), address.clone()) {
            cx.emit(Event::LinkWanted { name, address });
        }
        self.on_relink(cx); // The link over which the driver asked for the name may still be up.
    }

    /// A neighbour has sent its member table, or has the same one. This may complete joining.
    pub(super) fn on_table_complete(&mut self, from: NodeId, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if members.complete_join(from, cx.now()) {
            self.relink_soon(cx);
        }
    }

    pub(super) fn on_leave(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        members.leave();
        let own = members.own().clone();
        self.spread_records(0, &[own], cx);
    }

    /// An operator knows that this former member does not return. It counts as departed everywhere,
    /// until it announces itself again.
    pub(super) fn on_forget(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(gone) = self.member(peer).filter(|_| self.is_gone(peer)).cloned() else { return };
        let left = Member { state: MemberState::Left, ..gone };
        self.learn(&left, cx);
        // Spread it even if it was known here: comparisons cover only live members.
        self.spread_records(0, &[left], cx);
    }

    // ---- Records ----

    /// Merges records and forwards the new ones. Level [`LEVELS`] marks a part of a member table.
    pub(super) fn on_members(
        &mut self,
        from: NodeId,
        level: u8,
        mut records: Vec<Member>,
        cx: &mut Cx<'_>,
    ) {
        let is_full = records.len() >= RECORDS_MAX;
        records.retain(|member| self.learn(member, cx));
        if level == LEVELS
            && let Some(members) = &mut self.members
            && let Some(delay) = members.links.await_table(from, is_full && !records.is_empty())
        {
            cx.set_timer(Timer::Relink, delay);
        }
        if !records.is_empty() {
            self.spread_records(level, &records, cx);
            self.alert(cx);
        }
        if level == LEVELS {
            self.on_table_complete(from, cx);
        }
    }

    /// Adds a record to the member table. Returns whether the table has changed.
    pub(super) fn learn(&mut self, member: &Member, cx: &mut Cx<'_>) -> bool {
        let (id, now) = (member.id(), cx.now());
        let Some(members) = &mut self.members else { return false };
        if members.is_impossible(member) {
            self.ignored.add();
            return false;
        }
        if id == self.own.node {
            if members.dispute(member) {
                self.alert(cx);
            }
            return false;
        }
        if members.has_no_room_for(member) {
            if members.gives_way_to(member, now) {
                members.leave();
                cx.emit(Event::NetworkFull);
            }
            return false;
        }
        if !members.is_newer(member) {
            return false;
        }
        let before = members.replace(member);
        self.on_member_changed(member, before, cx);
        true
    }

    /// Reacts to a record that has changed the member table.
    fn on_member_changed(&mut self, member: &Member, before: Option<Member>, cx: &mut Cx<'_>) {
        let (id, now) = (member.id(), cx.now());
        let Some(members) = &mut self.members else { return };
        let was_alive = before.as_ref().is_some_and(Member::is_alive);
        let (is_alive, is_dead) = (member.is_alive(), member.state == MemberState::Dead);
        if is_alive {
            members.links.on_announced(id, now);
        }
        let has_moved = before.as_ref().is_some_and(|before| before.address != member.address);
        if has_moved && members.links.wanted.contains(&id) {
            let (name, address) = (member.name.clone(), member.address.clone());
            cx.emit(Event::LinkWanted { name, address });
        }
        if is_alive != was_alive {
            cx.emit(Event::Member(member.clone()));
        }
        if was_alive && members.needs_contact_without(id, is_alive, now) {
            cx.emit(Event::ContactWanted);
        }
        if is_dead && self.neighbors.is_active(id) {
            // It still has a link, so let it refute the record.
            let members = alloc::vec![member.clone()];
            cx.send(id, Message::Members { level: LEVELS, members });
        }
        if is_dead && was_alive {
            self.redirect(id, cx);
            self.on_death(cx);
        }
        let origin = Origin { node: id, life: member.life };
        if is_alive && self.store.known(origin).is_some() {
            self.learn_record(origin, cx);
        }
        if let Some(before) = before.filter(|before| before.life != member.life) {
            self.store.note_instance(Origin { node: id, life: before.life }, false);
        }
        self.store.note_instance(origin, is_alive);
        self.relink_soon(cx);
    }

    /// Forwards records like a rumor of this level.
    pub(super) fn spread_records(&mut self, level: u8, news: &[Member], cx: &mut Cx<'_>) {
        for Delegates { level, to } in &*self.delegates(level) {
            for part in news.chunks(RECORDS_MAX) {
                let message = Message::Members { level: *level, members: part.to_vec() };
                send_shared(to, message, cx);
            }
        }
    }

    /// Marks a new stream as ended if its instance is not running, so that it can be retired.
    pub(super) fn note_stream(&mut self, origin: Origin) {
        let is_running = |member: &Member| member.life == origin.life && member.is_alive();
        if self.members.is_some() && !self.member(origin.node).is_some_and(is_running) {
            self.store.note_instance(origin, false);
        }
    }

    /// Adds the record to a member's stream from the member table. This happens when the stream has
    /// rumors, since most members publish none.
    pub(super) fn learn_record(&mut self, origin: Origin, cx: &mut Cx<'_>) {
        if self.members.is_none() || self.store.knows(origin, 0) {
            return;
        }
        let Some(member) = self.member(origin.node).filter(|it| it.life == origin.life) else {
            return;
        };
        let content = Content::Record { name: member.name.clone() };
        let record = Rumor { origin, sequence: 0, hops: 1, content };
        if self.store.admits(&record) {
            self.missing.take(origin, 0, 0);
            self.store.insert(Retained::new(record.clone(), LEVELS, cx.now()));
            self.deliver_if_named(&record, cx);
        }
    }

    // ---- Links ----

    /// A link is up: both ends compare their member tables.
    pub(super) fn on_member_linked(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        members.contact.is_searching = false;
        members.links.on_up(peer);
        if !members.live().contains(&peer) {
            // One of the two is new to the other.
            let members = alloc::vec![members.own().clone()];
            cx.send(peer, Message::Members { level: 0, members });
        }
        cx.send(peer, members.report(None, members.watch.watcher == Some(peer)));
        self.relink_soon(cx);
    }

    /// A link is down. If it is wanted, other members take the place of this one.
    pub(super) fn on_member_unlinked(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        members.watch.forget(peer);
        if members.links.on_down(peer, cx.now()) {
            self.redirect(peer, cx);
            self.alert(cx);
            self.relink_soon(cx);
        }
    }

    pub(super) fn on_latency(&mut self, latency: Duration, cx: &mut Cx<'_>) {
        if self.members.as_mut().is_some_and(|members| members.on_latency(latency)) {
            self.relink_soon(cx);
        }
    }

    pub(super) fn relink_soon(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if let Some(delay) = members.links.schedule(cx.now()) {
            cx.set_timer(Timer::Relink, delay);
        }
    }

    /// Adapts the links to the member table.
    pub(super) fn on_relink(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let neighbors = &self.neighbors;
        let change = members.change_links(|id| neighbors.is_active(id), cx.now());
        for id in change.removed {
            cx.emit(Event::LinkUnwanted(id));
        }
        for id in change.added {
            let (name, address) = members.address(id).expect("links lead to known members");
            cx.emit(Event::LinkWanted { name, address });
        }
        if change.needs_replacements {
            self.relink_soon(cx);
        }
        self.choose_watcher(cx);
    }

    // ---- Prefix delegation ----

    /// The members that get a message of this level from this node. Empty with fixed neighbours.
    pub(super) fn delegates(&mut self, level: u8) -> Arc<[Delegates]> {
        let members = self.members.as_mut();
        members.map_or_else(Arc::default, |members| members.delegates(level, &self.neighbors))
    }

    /// Sends a rumor to the members that forward it.
    pub(super) fn delegate(&mut self, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let all = members.delegates(level, &self.neighbors);
        members.pacing.forwarded = Some(cx.now());
        for delegates in &*all {
            let message = Message::Delegated { level: delegates.level, rumor: rumor.forwarded() };
            send_shared(&delegates.to, message, cx);
            if delegates.level < LEVELS {
                members.delegation.note(rumor, delegates, cx.now());
            }
        }
    }

    /// Sends recent rumors that `lost` may not have forwarded to other members of its block.
    fn redirect(&mut self, lost: NodeId, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let linked = members.linked(&self.neighbors);
        let is_retained = |origin, sequence| self.store.get(origin, sequence).is_some();
        for delegated in members.delegation.redirect(lost, &linked, is_retained, cx.now()) {
            if let Some(retained) = self.store.get(delegated.origin, delegated.sequence) {
                let (level, rumor) = (delegated.level, retained.rumor.forwarded());
                cx.send(delegated.to, Message::Delegated { level, rumor });
            }
        }
    }
}
