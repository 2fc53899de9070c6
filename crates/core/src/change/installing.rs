//! Installs decided values, which change the role of a node in its group.

use super::{
    connectivity::Links,
    state::{Cx, HandOver, Leaving, Local, MemberState, Outside, Role, ViewChange},
    types::{Body, Event, Flags, ForceError, Message, Report, Timer},
    validity::{follows, is_consistent},
};
use crate::{
    id::{Name, NodeId},
    mutation::Mutation,
    time::Time,
    view::positions::{contains, each},
    view::{Record, Value, is_successor},
};
use alloc::collections::BTreeSet;

impl ViewChange {
    pub(super) fn on_decided(&mut self, from: NodeId, value: Value, cx: &mut Cx<'_>) {
        let number = value.view.number;
        let is_listed = self.is_listed_in(&value);
        let own = self.node.position_in(&value).map(|p| &value.view.members[p]);
        let known = match &self.role {
            Role::None => return,
            Role::Outside(outside) => outside.since(),
            Role::Member(member) => member.view().number,
        };

        // A view keeps only instances that reported from the previous one.
        let is_kept = own.is_some_and(|own| number > 1 && !own.is_new(number));
        let is_in_view = self.member().is_some_and(|member| !member.mute);
        if !is_consistent(&value) || (number > known && is_kept && !is_in_view) {
            return self.node.ignored.add();
        }
        if value.lineage.is_some_and(|recovery| recovery.cluster != self.node.group_id) {
            return self.on_forced(value, cx);
        }

        let is_next = is_successor(known, number);
        let can_close = is_next && is_listed && !value.loss;
        match &mut self.role {
            _ if number <= known => {}
            Role::Member(member) if is_next && !follows(&value, &member.installed) => {
                self.node.ignored.add();
            }
            Role::Member(member) if can_close && member.has_stored_order() => {
                member.learn(from, value, cx);
            }
            Role::Member(member) if member.mute => self.install(value, cx),
            Role::Member(_) if own.is_none() => self.leave_group(&value, cx),
            Role::Member(_) if !is_kept => {
                // A new incarnation (V7) follows a removal that this member missed, or a loss (V5).
                if !value.loss {
                    self.leave_group(&value, cx);
                }
                self.install(value, cx);
            }
            Role::Member(member) if is_next => member.learn(from, value, cx),
            Role::Member(_) => self.node.ignored.add(),
            Role::Outside(_) if is_listed => self.install(value, cx),
            Role::Outside(outside) => outside.follow_as_witness(value, &self.node, cx),
            Role::None => {}
        }
    }

    /// Installs the value of a recovery if no other successor is known, and if the value lists this
    /// node, which proves that this node agreed (V9).
    fn on_forced(&mut self, value: Value, cx: &mut Cx<'_>) {
        let Some(member) = self.member() else { return };
        let is_decided = member.paxos.decided().is_some();
        if !member.is_recovered_by(&value) || is_decided || !self.is_listed_in(&value) {
            return self.node.ignored.add();
        }

        self.install(value, cx);
    }

    /// Ignores a message of another group (V9). If the sender agreed to the recovery that created
    /// this group and has missed the result, sends it the result.
    pub(super) fn on_other_group(&mut self, from: NodeId, message: &Message, cx: &mut Cx<'_>) {
        let Some(announcement) = self.missed_recovery(from, message) else {
            return self.node.ignored.add();
        };

        if let Role::Member(member) = &mut self.role
            && member.notified.insert(from)
        {
            cx.send(from, announcement);
        }
    }

    /// The announcement of the recovery that created this group, if the sender agreed to it and is
    /// still in the view that it ended.
    fn missed_recovery(&self, from: NodeId, message: &Message) -> Option<Message> {
        let forced = self.node.forced.as_deref()?;
        forced.view.position(from)?;

        let announcement = announcement(forced)?;
        let is_behind =
            announcement.cluster == message.cluster && announcement.view == message.view;
        is_behind.then_some(announcement)
    }

    /// Installs the decided value, if the last input has made it available.
    pub(super) fn install_successor(&mut self, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };
        let Some(value) = member.ending.successor.take() else { return };

        // A recovery is saved before it is announced (V8).
        let announcement =
            announcement(&value).map(|message| (value.view.peers(self.node.id), message));
        self.install(*value, cx);
        if let Some((peers, announcement)) = announcement {
            cx.send_many(&peers, announcement);
        }
    }

    pub(super) fn install(&mut self, value: Value, cx: &mut Cx<'_>) {
        // A stopped node no longer knows its view, so any late decision looks new to it. Saving that one would replace
        // the votes and the report that bind its next instance (V1).
        if self.node.leaving == Leaving::Stopped {
            return;
        }

        if let Some(recovery) = value.lineage {
            // Members count as reachable only after they have sent a message in the new group.
            if self.node.group_id != recovery.cluster {
                self.node.group_id = recovery.cluster;
                self.node.links = Links::default();
            }
            self.node.forced = Some(value.clone().into());
        } else {
            self.cancel_force(cx);
        }

        if self.is_listed_in(&value) {
            self.node.enter_view(&value, cx);
        }
        match self.node.position_in(&value) {
            Some(me) => self.begin_view(value, me, cx),
            None if self.is_listed_in(&value) => self.begin_mute(value, cx),
            None => self.leave_group(&value, cx),
        }
    }

    fn begin_view(&mut self, value: Value, me: usize, cx: &mut Cx<'_>) {
        let joins = value.view.members[me].is_new(value.view.number);
        let has_newcomer = value.view.members.iter().any(|it| it.is_new(value.view.number));
        let before = self.member().into_iter().flat_map(|member| member.peers.iter().copied());
        let gone = before.filter(|id| value.view.position(*id).is_none()).collect();
        self.note_departures(&value, cx.now());

        let node = &mut self.node;
        let mut member = MemberState::new(value.clone(), me, node, cx.now());
        node.earlier.clear(); // No view lists one of them any more.
        node.is_known = true;
        if node.hand_over == HandOver::Offered && has_newcomer {
            node.hand_over = HandOver::Owed;
        }
        member.save(node, cx);
        cx.emit(Event::Installed { value: value.into(), joins });

        node.arm_grace(member.connectivity.beats_due, cx);
        member.send_beats(node, cx);
        // Leaving members wait for this message.
        cx.send_many(&gone, member.beat(node));

        member.continue_leaving(node, cx);
        member.check_view(node, cx);
        self.role = Role::Member(member.into());
    }

    /// Notes the members that the next view removes. The last member waits for them to rejoin.
    fn note_departures(&mut self, next: &Value, now: Time) {
        let Self { node, role: Role::Member(member) } = self else { return };
        let listed = &member.view().members;
        let leavers = member.ending.leavers;

        if let Some(wait) = node.config.evict_slow {
            let slow =
                each((member.paces.slow | member.displaced(node)) & !leavers).map(|p| &listed[p]);
            let evicted = slow.filter(|slow| next.view.position_of(slow.id, slow.life).is_none());
            node.evictions.add(evicted.map(|slow| slow.life), wait, now);
        }

        // A peer that an earlier view has removed may still be on its way back.
        let is_out = |id: &NodeId| next.view.position(*id).is_none();
        node.awaited.retain(|id, _| is_out(id) && member.view().position(*id).is_none());
        for id in each(member.all() & !leavers).map(|p| listed[p].id).filter(is_out) {
            node.await_return(id, now);
        }

        let has_slow = node.evictions.waiting(now).next().is_some();
        node.slow_until = if has_slow { now + node.config.patience } else { now };

        node.last_leavers = each(leavers).map(|p| listed[p].id).collect();
    }

    /// Whether the value lists this instance or an earlier one, which may have ended before it
    /// could save the view that admitted it (V6).
    fn is_listed_in(&self, value: &Value) -> bool {
        let listed = self.member().map(|member| member.view().members[member.me].life);
        let mut own =
            self.node.earlier.iter().copied().chain(listed).chain([self.node.config.life]);
        own.any(|instance| value.view.position_of(self.node.id, instance).is_some())
    }

    /// Begins a view in place of an earlier instance. That instance never saved the view, so it
    /// received nothing there. The memory is intact if this node has all earlier messages (T9).
    fn begin_mute(&mut self, value: Value, cx: &mut Cx<'_>) {
        let number = value.view.number;
        let continues_stored_order = |member: &MemberState| {
            member.has_stored_order() && !value.loss && is_successor(member.view().number, number)
        };
        let is_intact = number == 1 || self.member().is_some_and(continues_stored_order);
        self.node.stored_order = is_intact.then(|| value.order.beginning());

        // This ceiling tells the proposer that no instance has known of the view (V5).
        let ceiling = value.order.position;
        let record = Record::of(self.node.group_id, self.node.instances(), value);
        self.restore(Record { ceiling, ..record }, cx);
    }

    /// Continues with the record of a witness. Its node is no member of that view, and never returns to an earlier one (W3).
    fn restore_witness(&mut self, record: Record, cx: &mut Cx<'_>) {
        let decided = Some(record.installed.clone().into());
        self.role = Role::Outside(Outside { decided, is_released: true, ..Outside::default() });

        self.node.group_id = record.cluster;
        self.node.saved = Some(record.into());
        cx.emit(Event::Out { left: false, slow: false });
    }

    /// Restores the membership of an earlier instance without its memory (V6).
    pub(super) fn restore(&mut self, record: Record, cx: &mut Cx<'_>) {
        let node = &mut self.node;
        let Some(me) = record.installed.view.position(node.id) else {
            return self.restore_witness(record, cx);
        };

        let value = record.installed;
        if value.lineage.is_some() {
            node.forced = Some(value.clone().into());
        }
        node.group_id = record.cluster;

        let mut member = MemberState::new(value.clone(), me, node, cx.now());
        member.mute = true;
        member.stopped = record.stopped;
        member.silent &= record.ceiling == 0;
        if !member.silent {
            member.ceiling = record.ceiling;
        }

        // The votes of the earlier instance bind this one (V1, V6). Suppose A and B accept a value,
        // B installs it, and A restarts. If A had forgotten the value, A and C could decide a
        // second successor. If A had forgotten a promise, it could accept an older ballot, whose
        // value the newer proposer has not seen.
        if !cx.has(Mutation::RestartForgets) {
            member.paxos.promised = record.promised;
            member.paxos.accepted = record.accepted;
        }
        member.paxos.largest = record.promised.unwrap_or_default();

        let mut order = node.stored_order.take();
        if order.is_none() && member.silent {
            // Before the first message, there is nothing to forget (V5).
            order = Some(value.order.beginning());
        }
        member.ending.report = Some(Report {
            life: Some(node.config.life),
            // The earlier instance may have renewed holds after its promise (L18).
            flags: Flags::new(false, node.completeness).renewed_ahead(record.promised.is_some()),
            order,
            ceiling: member.ceiling,
            ..Report::default()
        });

        member.save(node, cx);
        cx.emit(Event::Restored { value: value.into() });

        node.arm_grace(member.connectivity.beats_due, cx);
        member.send_beats(node, cx);
        member.check_view(node, cx);
        self.role = Role::Member(member.into());
    }

    /// Gives up the memory of this member, because messages of the decided cut were lost with the
    /// restarted members that had them (V5, V6).
    pub(super) fn on_cut_missing(&mut self, cx: &mut Cx<'_>) {
        let Self { node, role: Role::Member(member) } = self else { return };
        let Some(value) = member.paxos.decided().cloned() else { return };
        member.ending.unanswered_since.get_or_insert(cx.now());

        // An unreachable member may still have the messages.
        if !value.view.peers(node.id).iter().all(|id| node.links.trusted.contains(id)) {
            member.ending.missing_since = None;
            return;
        }

        // The requests so far may have been lost in a partition, or have been for another cut.
        let missing_since = *member.ending.missing_since.get_or_insert(cx.now());
        if cx.now().since(missing_since) >= node.config.patience {
            self.give_up_cut(value, cx);
        }
    }

    /// Lets a recovery begin in the decided view, if only its dead members can have the rest of its cut (V9). The other
    /// agents know that view already, and advise the operator by it.
    pub(super) fn skip_lost_cut(&mut self, dead: &[Name], cx: &mut Cx<'_>) {
        let Some(member) = self.member() else { return };
        let Some(value) = member.paxos.decided().cloned() else { return };

        // In this time, a reachable member would have fetched the cut from one that only it hears.
        let has_waited = |since| cx.now().since(since) >= self.node.config.patience;
        if !member.ending.unanswered_since.is_some_and(has_waited) {
            return;
        }

        let dead: BTreeSet<NodeId> = dead.iter().map(Name::id).collect();
        let mut unreachable: BTreeSet<NodeId> =
            value.view.peers(self.node.id).iter().copied().collect();
        unreachable.retain(|id| !self.node.links.trusted.contains(id));

        if !dead.is_empty() && dead == unreachable {
            self.give_up_cut(value, cx);
        }
    }

    /// Enters the decided view without its cut, like a member that has restarted.
    fn give_up_cut(&mut self, value: Value, cx: &mut Cx<'_>) {
        let was_mute = self.member().is_some_and(|member| member.mute);
        self.cancel_force(cx);
        if !was_mute {
            cx.emit(Event::Out { left: false, slow: false });
        }
        self.node.enter_view(&value, cx);
        self.restore(Record::of(self.node.group_id, self.node.instances(), value), cx);
    }

    fn leave_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        self.cancel_force(cx);
        cx.cancel_timer(Timer::Patience);
        cx.cancel_timer(Timer::Repeat);
        self.node.repeating = false;

        let member = self.member();
        let slow = member.is_some_and(|member| member.is_too_slow(&self.node));
        cx.emit(Event::Out { left: false, slow });

        let outside = Outside {
            decided: Some(value.clone().into()),
            is_released: member
                .is_some_and(|member| member.ending.highest_view >= value.view.number),
            ..Outside::default()
        };
        if self.node.leaves() {
            outside.leave(&mut self.node, cx);
        }
        outside.greet_members(&self.node, cx);
        self.role = Role::Outside(outside);
    }

    /// Ends a recovery, because there was a quorum after all.
    fn cancel_force(&mut self, cx: &mut Cx<'_>) {
        if let Role::Member(member) = &mut self.role
            && member.ending.forcing.take().is_some()
        {
            cx.emit(Event::ForceRefused(ForceError::Majority));
        }
    }
}

impl MemberState {
    /// Whether the value is a recovery that ends this view. Such a value is a loss, after which all
    /// members have new incarnations (V9).
    fn is_recovered_by(&self, value: &Value) -> bool {
        let Some(recovery) = value.lineage else { return false };
        let number = value.view.number;

        recovery.former == self.group_id
            && recovery.after == self.view().number
            && number > recovery.after
            && value.loss
            && value.view.members.iter().all(|member| member.is_new(number))
    }

    /// Whether a quorum accuses this member of delaying the total order (V11).
    fn is_too_slow(&self, node: &Local) -> bool {
        contains(self.paces.too_slow(self.view(), self.heard(node)), self.me)
    }
}

/// The message that tells members of the former group about a recovery, if the value is one.
fn announcement(value: &Value) -> Option<Message> {
    let recovery = value.lineage?;
    let body = Body::Decided { value: value.clone().into() };
    Some(Message { cluster: recovery.former, view: recovery.after, body })
}
