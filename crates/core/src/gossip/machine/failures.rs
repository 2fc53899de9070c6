//! Members that fall silent or cannot be reached: others are asked about them, and dead ones are reported.

use super::{Cx, Gossip};
use crate::{
    gossip::{Event, Member, MemberState, Message, Timer, members::Next},
    id::NodeId,
};
use alloc::vec::Vec;
use core::time::Duration;

/// The longest interval between two reports to the watcher.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// How often neighbours compare after a change, on average.
const ALERT_INTERVAL: Duration = Duration::from_millis(200);

impl Gossip {
    /// Whether this node learns of it when this peer falls silent, without heartbeats between the two. That holds in a
    /// joined network, except between members of the group, which watch each other.
    pub fn hears_of_silence(&self, peer: NodeId) -> bool {
        let Some(members) = &self.members else { return false };
        let in_group = |id| members.get(id).is_none_or(|member| member.in_group);
        !in_group(self.own.node) && !in_group(peer) && self.answers_pings(peer)
    }

    /// Whether this peer has missed a ping, or counts as dead.
    pub fn is_silent(&self, peer: NodeId) -> bool {
        let Some(members) = &self.members else { return false };
        members.watch.is_unresponsive(peer) || self.is_gone(peer)
    }

    fn answers_pings(&self, peer: NodeId) -> bool {
        self.neighbors.get(peer).is_some_and(|it| it.has_joined)
    }

    // ---- Reports ----

    fn report_interval(&self) -> Duration {
        REPORT_INTERVAL.min(self.config.anti_entropy / 2)
    }

    pub(super) fn begin_watch(&mut self, cx: &mut Cx<'_>) {
        let interval = self.report_interval();
        if let Some(members) = self.members.as_mut().filter(|members| !members.is_fixed) {
            // The phase follows from the id, so that nodes that start together report at different times.
            let phase = self.own.node.raw() % (interval.as_nanos() as u64).max(1);
            members.watch.report_at(cx.now() + Duration::from_nanos(phase));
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

    /// Reports to the watcher, with the hashes of what this node knows. Neighbours on the ring thus compare every second,
    /// and any difference in the network is a difference between two of them.
    fn report(&mut self, cx: &mut Cx<'_>) {
        self.choose_watcher(cx);
        let (now, interval, rumors) = (cx.now(), self.report_interval(), self.store.hash());
        let Some(members) = &mut self.members else { return };
        let skips_rumors = members.pacing.skips_report(members.watch.compared(), now);
        members.watch.report_at(now + interval);
        if !skips_rumors {
            members.watch.note_compared(now);
        }
        if let Some(watcher) = members.watch.watcher() {
            cx.send(watcher, members.report((!skips_rumors).then_some(rumors), true));
        }
    }

    /// The watcher is the previous member on the ring that has a link. If it changes, both are told.
    pub(super) fn choose_watcher(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = self.members.as_mut().filter(|members| !members.is_fixed) else {
            return;
        };
        let watcher = members.previous(&self.neighbors);
        let former = members.watch.set_watcher(watcher);
        if former != watcher {
            for peer in [former, watcher].into_iter().flatten() {
                cx.send(peer, members.report(None, watcher == Some(peer)));
            }
        }
    }

    // ---- Pings ----

    /// Begins another round for the suspects that have not answered, and reports those that are dead.
    fn ping_suspects(&mut self, cx: &mut Cx<'_>) {
        let (now, interval) = (cx.now(), self.report_interval());
        let due = self.members.as_ref().map(|members| members.watch.due_suspects(now));
        let due = due.unwrap_or_default();
        let mut dead = Vec::new();
        for id in &due {
            let can_answer = self.neighbors.is_active(*id) && self.answers_pings(*id);
            let Some(members) = &mut self.members else { return };
            // Others may have reported it dead in the meantime.
            let is_live = members.live().contains(id);
            let has_returned = members.get(*id).is_some_and(|member| member.incarnation > 0);
            match members.watch.next_round(*id, due.len(), has_returned, interval, now) {
                Some(Next::Ping { helpers, is_repeated }) if can_answer && is_live => {
                    self.ping(*id, helpers, cx);
                    if is_repeated {
                        self.suspect_next(*id, cx);
                    }
                }
                Some(next) => {
                    members.watch.forget(*id);
                    dead.extend((matches!(next, Next::Dead) && is_live).then_some(*id));
                }
                None => {}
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

    /// The next member on the ring was watched by this one, so nobody may have noticed if it is silent, too.
    fn suspect_next(&mut self, silent: NodeId, cx: &Cx<'_>) {
        if let Some(members) = &mut self.members {
            members.suspect_next(silent, &self.neighbors, cx.now());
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
        let Some(members) = self.members.as_mut().filter(|members| !members.is_fixed) else {
            return;
        };
        if !members.watch.on_death(members.live().len(), now) {
            return;
        }
        for id in members.linked(&self.neighbors) {
            members.watch.suspect(id, now);
        }
        if !members.watch.is_timer_due(now) {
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

    /// Reports members that are dead, refutes wrong claims about this node, and looks for lost members. Returns when to do
    /// this again, if that is soon. `late` is how much too late this happens: members are not blamed for that time.
    pub(super) fn tend_members(&mut self, late: Duration, cx: &mut Cx<'_>) -> Option<Duration> {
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
        // A node that reaches nobody is cut off itself, and reports nobody.
        let is_alone = self.neighbors.active().next().is_none();
        if !is_alone && !members.is_fixed {
            let (dead, doubted) = members.overdue(now);
            news.extend(self.declare_dead(&dead, cx));
            self.ask_about(&doubted, cx);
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

    /// Asks all neighbours whether they can reach these members. This is rare, and few of them may have a link.
    fn ask_about(&mut self, doubted: &[NodeId], cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        let until = cx.now() + members.watch.ping_timeout();
        members.links.await_answers(doubted, until);
        for id in doubted {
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

    /// Asks for another contact if this node reaches nobody: all others may have left, and nobody else may know of this
    /// node. Also dials former members.
    fn look_for_members(&mut self, is_alone: bool, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if is_alone && members.is_cut_off(cx.now()) && members.contact.search() {
            cx.emit(Event::ContactWanted);
        }
        if members.choose_probes(cx.now(), |bound| cx.random_below(bound)) {
            self.relink_soon(cx);
        }
    }

    /// Neighbours compare more often for a while, because something has changed.
    pub(super) fn alert(&mut self, cx: &mut Cx<'_>) {
        let Some(members) = &mut self.members else { return };
        if members.pacing.alert(cx.now()) {
            self.compare_after(ALERT_INTERVAL, cx);
        }
    }
}
