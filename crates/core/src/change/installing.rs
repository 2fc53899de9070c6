//! Installs decided values, which change the role of a node in its group.

use super::{
    connectivity::Links,
    state::{Cx, LINGER, MemberState, Outside, Role, ViewChange},
    types::{Body, Event, ForceError, Message, Report, Timer},
    validity::{follows, is_consistent},
};
use crate::{
    id::NodeId,
    mutation::Mutation,
    time::Time,
    view::positions::{contains, each},
    view::{Record, Value, is_successor},
};

impl ViewChange {
    pub(super) fn on_decided(&mut self, from: NodeId, value: Value, cx: &mut Cx<'_>) {
        let (number, is_listed) = (value.view.number, self.is_listed_in(&value));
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
        if value.lineage.is_some_and(|recovery| recovery.cluster != self.node.cluster) {
            return self.on_forced(value, cx);
        }
        let is_next = is_successor(known, number);
        let can_close = is_next && is_listed && !value.loss;
        match &mut self.role {
            _ if number <= known => {}
            Role::Member(member) if is_next && !follows(&value, &member.installed) => {
                self.node.ignored.add();
            }
            Role::Member(it) if can_close && it.has_stored_order() => it.learn(from, value, cx),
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
            Role::Outside(_) | Role::None => {}
        }
    }

    /// Installs the value of a recovery if no other successor is known, and if the value lists this
    /// node, which proves that this node agreed (V9).
    fn on_forced(&mut self, value: Value, cx: &mut Cx<'_>) {
        let Some((recovery, member)) = value.lineage.zip(self.member()) else { return };
        let number = value.view.number;
        let follows = (recovery.former, recovery.after) == (member.cluster, member.view().number)
            && number > recovery.after
            && value.loss
            && value.view.members.iter().all(|member| member.is_new(number));
        if !follows || member.paxos.decided().is_some() || !self.is_listed_in(&value) {
            return self.node.ignored.add();
        }
        self.install(value, cx);
    }

    /// Ignores a message of another group (V9). If the sender agreed to the recovery that created
    /// this group and has missed the result, sends it the result.
    pub(super) fn on_other_group(&mut self, from: NodeId, message: &Message, cx: &mut Cx<'_>) {
        let forced = self.node.forced.as_deref().filter(|it| it.view.position(from).is_some());
        let is_for = |it: &Message| (it.cluster, it.view) == (message.cluster, message.view);
        let Some(announcement) = forced.and_then(announcement).filter(is_for) else {
            return self.node.ignored.add();
        };
        if let Role::Member(member) = &mut self.role
            && member.notified.insert(from)
        {
            cx.send(from, announcement);
        }
    }

    /// Installs the decided value, if the last input has made it available.
    pub(super) fn install_successor(&mut self, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };
        let Some(value) = member.ending.successor.take() else { return };
        // A recovery is saved before it is announced (V8).
        let announcement = announcement(&value).map(|it| (value.view.peers(self.node.id), it));
        self.install(*value, cx);
        if let Some((peers, announcement)) = announcement {
            cx.send_many(&peers, announcement);
        }
    }

    pub(super) fn install(&mut self, value: Value, cx: &mut Cx<'_>) {
        if let Some(recovery) = value.lineage {
            // Members count as reachable only after they have sent a message in the new group.
            if core::mem::replace(&mut self.node.cluster, recovery.cluster) != recovery.cluster {
                self.node.links = Links::default();
            }
            self.node.forced = Some(value.clone().into());
        } else {
            self.cancel_force(cx);
        }
        match self.node.position_in(&value) {
            Some(me) => self.begin_view(value, me, cx),
            None if self.is_listed_in(&value) => self.begin_mute(value, cx),
            None => self.leave_group(&value, cx),
        }
    }

    fn begin_view(&mut self, value: Value, me: usize, cx: &mut Cx<'_>) {
        let joins = value.view.members[me].is_new(value.view.number);
        let before = self.member().into_iter().flat_map(|member| member.peers.iter().copied());
        let gone = before.filter(|id| value.view.position(*id).is_none()).collect();
        self.note_departures(&value, cx.now());
        let node = &mut self.node;
        let mut member = MemberState::new(value.clone(), me, node, cx.now());
        node.earlier.clear(); // No view lists one of them any more.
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
        let (listed, leavers) = (&member.view().members, member.ending.leavers);
        if let Some(wait) = node.config.evict_slow {
            let slow = each(member.paces.slow & !leavers).map(|p| &listed[p]);
            let slow = slow.filter(|it| next.view.position_of(it.id, it.life).is_none());
            node.evictions.add(slow.map(|it| it.life), wait, now);
        }
        let is_out = |p: usize| next.view.position(listed[p].id).is_none();
        let for_slow = u32::from(node.evictions.waiting(now).next().is_some());
        let times = if each(member.all() & !leavers).any(is_out) { LINGER } else { for_slow };
        node.linger_until = now + node.config.patience * times;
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
        let (number, ceiling) = (value.view.number, value.order.position);
        let before = self.member().filter(|member| member.has_stored_order() && !value.loss);
        let is_intact =
            number == 1 || before.is_some_and(|it| is_successor(it.view().number, number));
        self.node.stored_order = is_intact.then(|| value.order.beginning());
        let record = Record::of(self.node.cluster, self.node.instances(), value);
        self.restore(Record { ceiling, ..record }, cx);
    }

    /// Restores the membership of an earlier instance without its memory (V6).
    pub(super) fn restore(&mut self, record: Record, cx: &mut Cx<'_>) {
        let (node, value) = (&mut self.node, record.installed);
        if value.lineage.is_some() {
            node.forced = Some(value.clone().into());
        }
        let Some(me) = value.view.position(node.id) else { return };
        node.cluster = record.cluster;
        let mut member = MemberState::new(value.clone(), me, node, cx.now());
        (member.mute, member.stopped) = (true, record.stopped);
        if !cx.has(Mutation::RestartForgets) {
            (member.paxos.promised, member.paxos.accepted) = (record.promised, record.accepted);
        }
        member.paxos.largest = record.promised.unwrap_or_default();
        member.silent &= record.ceiling == 0;
        if !member.silent {
            member.ceiling = record.ceiling;
        }
        // Before the first message, there is nothing to forget (V5).
        let order = node.stored_order.take().or(member.silent.then(|| value.order.beginning()));
        let (life, ceiling) = (Some(node.config.life), member.ceiling);
        member.ending.report = Some(Report { life, order, ceiling, ..Report::default() });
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
        let (Some(value), mute) = (member.paxos.decided().cloned(), member.mute) else { return };
        // An unreachable member may still have the messages.
        if !value.view.peers(node.id).iter().all(|id| node.links.trusted.contains(id)) {
            member.ending.missing_since = None;
            return;
        }
        // The requests so far may have been lost in a partition, or have been for another cut.
        let waited = cx.now().since(*member.ending.missing_since.get_or_insert(cx.now()));
        if waited < node.config.patience {
            return;
        }
        self.cancel_force(cx);
        if !mute {
            cx.emit(Event::Out { left: false, slow: false });
        }
        self.restore(Record::of(self.node.cluster, self.node.instances(), value), cx);
    }

    fn leave_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        self.cancel_force(cx);
        let too_slow = |it: &MemberState| it.paces.too_slow(it.view(), it.heard(&self.node));
        let slow = self.member().is_some_and(|member| contains(too_slow(member), member.me));
        let is_released =
            self.member().is_some_and(|it| it.ending.highest_view >= value.view.number);
        let decided = Some(value.clone().into());
        let outside = Outside { decided, is_released, ..Outside::default() };
        cx.cancel_timer(Timer::Patience);
        cx.cancel_timer(Timer::Repeat);
        self.node.repeating = false;
        cx.emit(Event::Out { left: false, slow });
        if self.node.leaves() {
            outside.leave(&mut self.node, cx);
        }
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

/// The message that tells members of the former group about a recovery, if the value is one.
fn announcement(value: &Value) -> Option<Message> {
    let (recovery, value) = (value.lineage?, value.clone().into());
    Some(Message { cluster: recovery.former, view: recovery.after, body: Body::Decided { value } })
}
