//! Failure detection: pings silent and unreachable members, and reports dead ones.

use super::{Cx, Gossip};
use crate::{
    gossip::{Event, Member, MemberState, Message, Timer},
    id::NodeId,
};
use alloc::vec::Vec;
use core::time::Duration;

/// The longest interval between two reports to the watcher.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How often neighbours compare after a change, on average.
const ALERT_INTERVAL: Duration = Duration::from_millis(200);

impl Gossip {
    /// The former name of [`Self::monitors`].
    #[deprecated(note = "use `monitors`")]
    pub fn hears_of_silence(&self, peer: NodeId) -> bool {
        self.monitors(peer)
    }

    /// Whether gossip detects a failure of this peer, so that the two need no heartbeats. That
    /// holds in a joined network, unless one of them is in the group.
    pub fn monitors(&self, peer: NodeId) -> bool {
        let Some(members) = &self.members else { return false };
        let in_group = |id| members.get(id).is_none_or(|member| member.in_group);
        !in_group(self.own.node) && !in_group(peer) && self.has_joined(peer)
    }

    /// Whether this peer has missed a ping, or counts as dead.
    pub fn is_silent(&self, peer: NodeId) -> bool {
        let Some(members) = &self.members else { return false };
        members.watch.is_unresponsive(peer) || self.is_gone(peer)
    }

    fn has_joined(&self, peer: NodeId) -> bool {
        self.neighbors.get(peer).is_some_and(|it| it.has_joined)
    }

    // ---- Reports ----

    fn report_interval(&self) -> Duration {
        REPORT_INTERVAL.min(self.config.anti_entropy / 2)
    }

    pub(super) fn start_reporting(&mut self, cx: &mut Cx<'_>) {
        let interval = self.report_interval();
        if let Some(members) = self.members.as_mut().filter(|members| !members.is_fixed) {
            // The phase depends on the id, so that nodes do not all report at the same time.
            let phase = self.own.node.raw() % (interval.as_nanos() as u64).max(1);
            members.watch.report_at = cx.now() + Duration::from_nanos(phase);
            self.arm_watch(cx);
        }
    }

    fn arm_watch(&mut self, cx: &mut Cx<'_>) {
        let interval = self.report_interval();
        if let Some(members) = &mut self.members {
            cx.set_timer(Timer::Watch, members.watch.schedule(interval, cx.now()));
        }
    }

    pub(super) fn on_watch(&mut self, cx: &mut Cx<'_>) {
        let interval = self.report_interval();
        let Some(members) = &mut self.members else { return };
        if members.watch.on_timer(interval, cx.now()) {
            self.report(cx);
        }
        self.ping_suspects(cx);
        self.arm_watch(cx);
    }

    /// Reports to the watcher, with the hashes of what this node knows. Neighbours on the ring thus
    /// compare every second, and any difference in the network is a difference between two of them.
    fn report(&mut self, cx: &mut Cx<'_>) {
        self.choose_watcher(cx);
        let (now, interval, rumors) = (cx.now(), self.report_interval(), self.store.hash());
        let Some(members) = &mut self.members else { return };
        let rumors = members.pacing.reports_rumors(now).then_some(rumors);
        members.watch.report_at = now + interval;
        if let Some(watcher) = members.watch.watcher {
            cx.send(watcher, members.report(rumors, true));
        }
    }

    /// Makes the previous linked member on the ring the watcher. Informs the old and the new one.
    pub(super) fn choose_watcher(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = self.members.as_mut().filter(|it| !it.is_fixed) else { return };
        let linked = members.linked(&self.neighbors);
        let before = linked.partition_point(|id| *id < self.own.node);
        let watcher = linked[..before].last().or(linked.last()).copied();
        let former = core::mem::replace(&mut members.watch.watcher, watcher);
        if former != watcher {
            for peer in [former, watcher].into_iter().flatten() {
                cx.send(peer, members.report(None, watcher == Some(peer)));
            }
        }
    }

    // ---- Pings ----

    /// Pings the suspects that have not answered again, and reports those that are dead.
    fn ping_suspects(&mut self, cx: &mut Cx<'_>) {
        let (now, interval) = (cx.now(), self.report_interval());
        let Some(members) = &self.members else { return };
        let due = members.watch.due_suspects(now);
        let mut dead = Vec::new();
        for id in &due {
            let can_answer = self.neighbors.is_active(*id) && self.has_joined(*id);
            let Some(members) = &mut self.members else { return };
            // Others may have reported it dead in the meantime.
            let is_live = members.live().contains(id);
            let has_returned = members.get(*id).is_some_and(|member| member.incarnation > 0);
            match members.watch.next_round(*id, due.len(), has_returned, interval, now) {
                Some(round) if can_answer && is_live => {
                    self.ping(*id, round.helpers, cx);
                    if round.is_repeated {
                        self.suspect_next(*id, cx);
                    }
                }
                None if is_live => {
                    members.watch.forget(*id);
                    dead.push(*id);
                }
                _ => members.watch.forget(*id),
            }
        }
        if !dead.is_empty() {
            let news = self.declare_dead(&dead, cx);
            self.spread_records(0, &news, cx);
            self.alert(cx);
            for id in &dead {
                self.suspect_next(*id, cx);
            }
        }
    }

    /// Suspects the member after a silent one on the ring: it has lost its watcher.
    fn suspect_next(&mut self, silent: NodeId, cx: &Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let linked = members.linked(&self.neighbors);
        if let Some(next) = linked.iter().find(|next| **next > silent).or(linked.first()) {
            members.watch.suspect(*next, cx.now());
        }
    }

    /// Pings a member, and asks this many neighbours to do the same.
    fn ping(&self, member: NodeId, helpers: usize, cx: &mut Cx<'_>) {
        let Some(members) = &self.members else { return };
        let all = members.helpers(member, &self.neighbors);
        for to in all.into_iter().take(helpers).chain([member]) {
            cx.send(to, Message::Ping { member, asker: self.own.node });
        }
    }

    /// Answers for this node, which shows the asker that it is not cut off, and passes the ping on.
    pub(super) fn on_ping(&self, from: NodeId, member: NodeId, asker: NodeId, cx: &mut Cx<'_>) {
        cx.send(from, Message::Ack { member: self.own.node, asker });
        if member != self.own.node && from == asker && self.neighbors.is_active(member) {
            cx.send(member, Message::Ping { member, asker });
        }
    }

    pub(super) fn on_ack(&mut self, from: NodeId, member: NodeId, asker: NodeId, cx: &mut Cx<'_>) {
        if asker != self.own.node {
            if from == member && self.neighbors.is_active(asker) {
                cx.send(asker, Message::Ack { member, asker });
            }
            return;
        }
        let Some(members) = &mut self.members else { return };
        members.watch.hear(member, cx.now());
        if members.links.on_reachable(member, cx.now()) {
            members.delegation.reset();
            self.relink_soon(cx);
        }
    }

    /// A member has died. If several die together, this node checks all its links.
    pub(super) fn on_death(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let Some(members) = self.members.as_mut().filter(|it| !it.is_fixed) else { return };
        if !members.watch.on_death(members.live().len(), now) {
            return;
        }
        for id in members.linked(&self.neighbors) {
            members.watch.suspect(id, now);
        }
        if members.watch.timer > now {
            self.arm_watch(cx); // Otherwise it fires now, and measures how late it is.
        }
    }

    // ---- Unreachable members ----

    /// The machine of this peer has refused a connection.
    pub(super) fn on_absent(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if members.live().contains(&peer) && members.links.on_refused(peer) {
            // At the end of this batch, because many members may have died together.
            self.compare_after(Duration::ZERO, cx);
        }
    }

    /// Reports dead members, refutes wrong claims about this node, and looks for lost members.
    /// Deadlines are extended by `late`, the delay of this call. Returns the time until the next
    /// check, if it is needed soon.
    pub(super) fn check_members(&mut self, late: Duration, cx: &mut Cx<'_>) -> Option<Duration> {
        let now = cx.now();
        let members = self.members.as_mut()?;
        if members.has_lost_contact(&self.neighbors, now) {
            members.contact.give_up();
            cx.emit(Event::ContactWanted);
            self.relink_soon(cx);
        }
        let members = self.members.as_mut()?;
        let mut news = Vec::new();
        match members.refute() {
            Some(Ok(own)) => news.push(own),
            Some(Err(address)) => cx.emit(Event::NameTaken { address }),
            None => {}
        }
        members.links.expire(late, now);
        // A node without neighbours is probably cut off itself, so it reports no deaths.
        let is_alone = self.neighbors.is_alone();
        if !is_alone && !members.is_fixed {
            let (dead, unreachable) = members.links.overdue(&members.table.live, now);
            news.extend(self.declare_dead(&dead, cx));
            self.ask_about(&unreachable, cx);
        }
        if !news.is_empty() {
            self.spread_records(0, &news, cx);
            self.alert(cx);
        }
        self.look_for_members(is_alone, cx);
        let members = self.members.as_ref()?;
        let alert = members.pacing.is_alert(now).then(|| {
            ALERT_INTERVAL / 2
                + Duration::from_nanos(cx.random_below(ALERT_INTERVAL.as_nanos() as u64))
        });
        alert.into_iter().chain(members.links.next_answer(now)).min()
    }

    /// Asks all neighbours to ping these members: this is rare, and few may have a link to them.
    fn ask_about(&mut self, unreachable: &[NodeId], cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let until = cx.now() + members.watch.ping_timeout();
        members.links.await_answers(unreachable, until);
        for id in unreachable {
            self.ping(*id, usize::MAX, cx);
        }
    }

    /// Marks members as dead. Returns their new records.
    fn declare_dead(&mut self, dead: &[NodeId], cx: &mut Cx<'_>) -> Vec<Member> {
        let known = dead.iter().filter_map(|id| self.member(*id)).cloned();
        let dead: Vec<Member> =
            known.map(|member| Member { state: MemberState::Dead, ..member }).collect();
        for member in &dead {
            self.learn(member, cx);
        }
        dead
    }

    /// Dials former members. Asks for another contact if no member can be reached: all may have
    /// left, and new members do not know this node.
    fn look_for_members(&mut self, is_alone: bool, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if is_alone && members.is_cut_off(cx.now()) && members.contact.search() {
            cx.emit(Event::ContactWanted);
        }
        if members.choose_probes(cx.now(), |bound| cx.random_below(bound)) {
            self.relink_soon(cx);
        }
    }

    /// Compares with neighbours more often for a while, because members or links have changed.
    pub(super) fn alert(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if members.pacing.alert(cx.now()) {
            self.compare_after(ALERT_INTERVAL, cx);
        }
    }
}
