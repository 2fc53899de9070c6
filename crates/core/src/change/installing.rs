//! Installs decided values.

use super::{
    Event, Report, Timer,
    joining::Outside,
    machine::{Cx, ViewChange},
    seat::{Gathering, Seat, Standing},
};
use crate::{
    id::NodeId,
    multicast::Holder,
    mutation::Mutation,
    view::{POSITIONS_AHEAD, Record, Value, is_successor},
};
use alloc::{boxed::Box, collections::BTreeSet, vec, vec::Vec};

/// The others wait this many times the patience for a newcomer to catch up (V4).
const CATCHING_UP: u32 = 16;

impl ViewChange {
    pub(super) fn on_decided(&mut self, from: NodeId, value: Value, cx: &mut Cx<'_>) {
        if value.order.begins.len() != value.view.len() {
            return self.ignored.add();
        }
        if value.recovery.is_some_and(|recovery| recovery.cluster != self.cluster) {
            return self.on_forced(value, cx);
        }
        match &self.standing {
            Standing::Nothing => {}
            Standing::Outside(outside) => {
                if value.view.number > outside.since && self.is_listed_in(&value) {
                    self.install(value, cx);
                }
            }
            Standing::Member(seat) => {
                let number = seat.view().number;
                if value.view.number <= number {
                    return;
                }
                let is_next = is_successor(number, value.view.number);
                if is_next && !follows(&value, &seat.installed) {
                    return self.ignored.add();
                }
                if seat.mute {
                    if is_next && seat.remembers() && self.is_listed_in(&value) && !value.loss {
                        return self.install_from(from, value, cx);
                    }
                    return self.install(value, cx);
                }
                if value.view.position_of(self.me, self.config.life).is_none() {
                    // A member that missed two views is not a member of the later one.
                    return self.leave_group(&value, cx);
                }
                if self.is_admitted_anew(&value) {
                    // It was left out in between, unless all members start anew (V5).
                    if !value.loss {
                        self.leave_group(&value, cx);
                    }
                    return self.install(value, cx);
                }
                if !is_next {
                    return self.ignored.add();
                }
                self.install_from(from, value, cx);
            }
        }
    }

    /// The end of the view is decided, as this member reports. Any member may have the messages of
    /// the cut.
    fn install_from(&mut self, from: NodeId, value: Value, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat() else { return };
        let received = value.order.ends.clone();
        let mut holders = vec![Holder { node: from, received: received.clone() }];
        let members = value.view.members.iter().chain(seat.view().members.iter());
        let others: BTreeSet<NodeId> = members.map(|member| member.id).collect();
        let others = others.into_iter().filter(|id| *id != self.me && *id != from);
        holders.extend(others.map(|node| Holder { node, received: received.clone() }));
        self.install_gathered(value, holders, cx);
    }

    /// Whether the value admits this current member as a new one (V7).
    fn is_admitted_anew(&self, value: &Value) -> bool {
        let Some(seat) = self.seat() else { return false };
        let listed = value.view.position_of(self.me, self.config.life);
        listed.is_some_and(|p| {
            let incarnation = value.view.members[p].incarnation;
            incarnation == value.view.number
                && incarnation != seat.view().members[seat.me].incarnation
        })
    }

    /// The end of the view is decided, so nothing more happens in it.
    fn install_gathered(&mut self, value: Value, holders: Vec<Holder>, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat_mut() else { return };
        seat.attempt = None;
        if seat.gathering.as_ref() == Some(&Gathering::Install(value.clone())) {
            // The sender may hold the messages that are still missing.
            let cut = value.order.into();
            return cx.emit(Event::Gather { cut, holders, insists: false });
        }
        if seat.report.is_none() {
            // No ballot needs the report any more.
            seat.report = Some(Report::default());
            cx.emit(Event::Wedged);
        }
        self.gather(Gathering::Install(value), holders, cx);
    }

    pub(super) fn install(&mut self, value: Value, cx: &mut Cx<'_>) {
        self.end_force(&value, cx);
        let Some(me) = value.view.position_of(self.me, self.config.life) else {
            if self.is_mute_in(&value) {
                // This member received nothing in the view, because an earlier instance would have
                // saved the view first. So nothing was forgotten if the previous messages are
                // present (T9). Before the first view there are none.
                let seat = self.seat().filter(|seat| seat.remembers() && !value.loss);
                let knows =
                    seat.is_some_and(|seat| is_successor(seat.view().number, value.view.number));
                let is_first = value.view.number == 1;
                self.remembered = (knows || is_first).then(|| value.order.beginning());
                let begin = value.order.position;
                let mut record = Record::of(self.cluster, self.lives(), value);
                record.ceiling = begin;
                return self.restore(record, cx);
            }
            return self.leave_group(&value, cx);
        };
        let joins = value.view.members[me].is_new(value.view.number);
        self.note_dismissed(&value, cx.now());
        let peers = value.view.peers(self.me);
        let stays = |id: &NodeId| value.view.position(*id).is_some();
        let before = self.seat().map(|seat| seat.peers.clone()).unwrap_or_default();
        let gone: Vec<NodeId> = before.iter().copied().filter(|id| !stays(id)).collect();
        self.note_farewell(&value, cx.now());
        self.hearing.expect(&peers, cx.now() + self.config.patience);
        let mut seat = Seat::new(value.clone(), me, peers);
        seat.beats_due = Some(cx.now() + self.config.patience);
        seat.awaited_until = cx.now() + self.config.patience * CATCHING_UP;
        self.standing = Standing::Member(seat.into());
        self.earlier.clear(); // No view lists one of them any more.
        self.save(cx);
        cx.emit(Event::Installed { value: value.into(), joins });
        self.arm_grace(cx);
        self.beat(cx);
        // Leaving members wait for this message.
        cx.send_many(&gone.into(), self.message(self.beat_body()));
        self.go_on_leaving(cx);
        self.consider(cx);
    }

    /// Whether the value lists this instance or an earlier one that it replaces.
    pub(super) fn is_listed_in(&self, value: &Value) -> bool {
        value.view.position_of(self.me, self.config.life).is_some() || self.is_mute_in(value)
    }

    /// Whether the value lists an earlier instance. Then this one takes part in deciding the end of
    /// that view, and in nothing else (V6).
    fn is_mute_in(&self, value: &Value) -> bool {
        let restored = self.seat().filter(|seat| seat.mute);
        let listed = restored.map(|seat| seat.view().members[seat.me].life);
        let is_listed = |life| value.view.position_of(self.me, life).is_some();
        // An earlier instance may have been admitted and have ended before it could save that. It
        // has promised nothing in that view.
        listed.into_iter().chain(self.earlier.iter().copied()).any(is_listed)
    }

    /// Restores the membership of an earlier instance without its memory (V6).
    pub(super) fn restore(&mut self, record: Record, cx: &mut Cx<'_>) {
        let value = record.installed;
        if value.recovery.is_some() {
            self.forced = Some(Box::new(value.clone()));
        }
        let Some(me) = value.view.position(self.me) else { return };
        let peers = value.view.peers(self.me);
        self.cluster = record.cluster;
        self.hearing.expect(&peers, cx.now() + self.config.patience);
        let mut seat = Seat::new(value.clone(), me, peers);
        seat.mute = true;
        if !cx.has(Mutation::RestartForgets) {
            seat.promised = record.promised;
            seat.accepted = record.accepted;
        }
        seat.largest = record.promised.unwrap_or_default();
        seat.stopped = record.stopped;
        seat.silent &= record.ceiling == 0;
        if !seat.silent {
            seat.ceiling = record.ceiling;
        }
        seat.beats_due = Some(cx.now() + self.config.patience);
        let (life, ceiling) = (Some(self.config.life), seat.ceiling);
        // Before the first message, there is nothing to forget (V5).
        let nothing = seat.silent.then(|| value.order.beginning());
        let order = self.remembered.take().or(nothing);
        seat.report = Some(Report { life, order, ceiling, ..Report::default() });
        self.standing = Standing::Member(seat.into());
        self.save(cx);
        cx.emit(Event::Restored { value: value.into() });
        self.arm_grace(cx);
        self.beat(cx);
        self.consider(cx);
    }

    /// Saves a higher ceiling before the current one is reached.
    pub(super) fn on_raise(&mut self, position: u64, cx: &mut Cx<'_>) {
        if let Some(seat) = self.seat_mut() {
            seat.ceiling = seat.ceiling.max(position + POSITIONS_AHEAD);
            seat.silent = false;
            self.save(cx);
        }
    }

    fn leave_group(&mut self, value: &Value, cx: &mut Cx<'_>) {
        let slow = self.is_too_slow();
        self.forget_force(cx);
        let mut outside = Outside::new(Some(value.clone()));
        outside.succeeded = self.seat().is_some_and(|seat| seat.heard_of >= value.view.number);
        self.standing = Standing::Outside(outside);
        for timer in [Timer::Patience, Timer::Repeat] {
            cx.cancel_timer(timer);
        }
        self.repeating = false;
        cx.emit(Event::Out { left: false, slow });
        if self.leaves() {
            self.on_leave(cx);
        }
    }

    pub(super) fn on_found(&mut self, cluster: u64, value: Value, cx: &mut Cx<'_>) {
        if self.seat().is_none() {
            self.cluster = cluster;
            self.standing = Standing::Nothing;
            self.install(value, cx);
        }
    }
}

/// Whether a value can decide the end of this installed view.
pub(super) fn follows(value: &Value, installed: &Value) -> bool {
    let view = &installed.view;
    is_successor(view.number, value.view.number)
        && value.order.follows(&installed.order)
        && value.recovery.is_none()
        && value.order.stable.len() == view.len()
        && value.order.begins.len() == value.view.len()
}
