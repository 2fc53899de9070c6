//! Recovery without a quorum (V9): when an operator declares the other members lost for good, the
//! remaining ones continue as another group.
//!
//! Like a bootstrap, it needs the agreement of all remaining members (V8). The member that receives
//! the command starts an ordinary ballot, so all members are wedged and report. When every member
//! that was not declared dead has reported, the coordinator decides alone, because no quorum could
//! decide anything else. The value counts as a loss and has another group number, so messages of
//! the old group have no effect in the new one, even if a lost member returns.

use super::{
    Body, Event, ForceError, Message, Timer,
    hearing::Hearing,
    machine::{Cx, ViewChange},
    merge,
};
use crate::{
    id::{Name, NodeId},
    time::Time,
    view::{EPOCH_VIEWS, Recovery, VIEWS_MAX, Value},
};
use alloc::{boxed::Box, vec::Vec};
use core::fmt;

/// The time limit as a multiple of the patience. Another ballot may come first.
const TRIES: u32 = 3;

/// A recovery that this member was asked to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Forcing {
    /// The members that were declared dead, as a bit set.
    dead: u64,
    /// The time limit.
    until: Time,
}

impl ViewChange {
    /// Whether this member is trying to recover the group.
    pub(super) fn is_forcing(&self) -> bool {
        self.seat().is_some_and(|seat| seat.forcing.is_some())
    }

    pub(super) fn on_force(&mut self, names: &[Name], cx: &mut Cx<'_>) {
        match self.declared_dead(names) {
            Ok(dead) => {
                let until = cx.now() + self.config.patience * TRIES;
                if let Some(seat) = self.seat_mut() {
                    seat.forcing = Some(Forcing { dead, until });
                }
                self.start(cx);
            }
            Err(error) => cx.emit(Event::ForceRefused(error)),
        }
    }

    /// The positions of the members declared dead, unless there is a reason to refuse.
    fn declared_dead(&self, names: &[Name]) -> Result<u64, ForceError> {
        let seat = self.seat().ok_or(ForceError::NotAMember)?;
        if seat.forcing.is_some() {
            return Err(ForceError::UnderWay);
        }
        let mut dead = 0;
        for name in names {
            let Some(position) = seat.view().position(name.id()) else {
                let members = seat.view().members.iter().map(|member| member.name.clone());
                return Err(ForceError::Unknown { name: name.clone(), members: members.collect() });
            };
            dead |= 1 << position;
        }
        if self.quorum && !seat.is_wedged() {
            return Err(ForceError::Majority);
        }
        if self.next_lineage().is_none() {
            return Err(ForceError::UsedUp);
        }
        self.obstacle(dead).map_or(Ok(dead), Err)
    }

    /// The first member that was declared dead but is running, or that is missing without being
    /// declared dead.
    fn obstacle(&self, dead: u64) -> Option<ForceError> {
        let seat = self.seat()?;
        let name = |p: usize| seat.view().members[p].name.clone();
        let of = |positions: u64| (0..seat.view().len()).filter(move |p| positions >> p & 1 == 1);
        let trusted = of(self.hears()).filter(|p| self.hearing.trusts(seat.id(*p)));
        let there = trusted.fold(1 << seat.me, |there, p| there | 1 << p);
        // Other members may hear a node that this one cannot.
        for by in [seat.me].into_iter().chain(of(there & !dead)) {
            let heard = if by == seat.me { there } else { seat.hears[by].unwrap_or(0) };
            if let Some(alive) = of(heard & dead).next() {
                return Some(ForceError::Alive { name: name(alive), by: name(by) });
            }
        }
        let missing: Vec<Name> = of(!there & !dead).map(name).collect();
        (!missing.is_empty()).then_some(ForceError::Missing(missing))
    }

    /// The first view number of the next recovery epoch, if there is one.
    fn next_lineage(&self) -> Option<u64> {
        let seat = self.seat()?;
        let known = seat.view().number.max(seat.heard_of);
        Some((known / EPOCH_VIEWS + 1) * EPOCH_VIEWS).filter(|number| *number <= VIEWS_MAX)
    }

    /// Decides as soon as every member that was not declared dead has reported (V8).
    pub(super) fn check_force(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat() else { return };
        let (Some(Forcing { dead, .. }), Some(attempt)) = (seat.forcing, &seat.attempt) else {
            return;
        };
        if let Some(ForceError::Alive { name, by }) = self.obstacle(dead) {
            return self.refuse_force(ForceError::Alive { name, by }, cx);
        }
        let n = seat.view().len();
        if let Some(alive) = (0..n).find(|p| (attempt.promised() & dead) >> p & 1 == 1) {
            let name = |p: usize| seat.view().members[p].name.clone();
            let error = ForceError::Alive { name: name(alive), by: name(seat.me) };
            return self.refuse_force(error, cx);
        }
        let left = u64::MAX >> (64 - n) & !dead;
        let agreed = attempt.promised() & left == left;
        if !attempt.is_collecting() || !agreed {
            return;
        }
        // Even a quorum may be unable to continue if too few of its members remember (V5).
        let is_quorum = seat.view().is_quorum(attempt.promised());
        if is_quorum && self.choose(attempt, left, cx).is_some() {
            return self.refuse_force(ForceError::Majority, cx);
        }
        let Some(number) = self.next_lineage() else { return };
        let question = merge::Question {
            cluster: self.cluster,
            instance: self.config.life,
            number,
            installed: &seat.installed,
            me: seat.me,
            reports: &attempt.reports(n),
            keep: left,
            leavers: 0,
            joiners: &[],
        };
        let (former, after) = (self.cluster, seat.view().number);
        let cluster = cx.random() | 1;
        let value = question.force(Recovery { cluster, former, after }, cx);
        let others = value.view.peers(self.me);
        // Saved before it is announced (V8).
        self.install(value.clone(), cx);
        cx.send_many(&others, decided(value.into()));
    }

    /// Retries after another ballot came first, or gives up after the time limit.
    pub(super) fn go_on_forcing(&mut self, cx: &mut Cx<'_>) {
        let Some(seat) = self.seat() else { return };
        let Some(Forcing { dead, until }) = seat.forcing else { return };
        if cx.now() < until {
            return self.start(cx);
        }
        let promised = seat.attempt.as_ref().map_or(0, super::attempt::Attempt::promised);
        let silent = |p: &usize| (promised | dead | 1 << seat.me) >> p & 1 == 0;
        let silent = (0..seat.view().len()).filter(silent);
        let names = silent.map(|p| seat.view().members[p].name.clone()).collect();
        self.refuse_force(ForceError::Unanswered(names), cx);
    }

    /// Refuses the recovery. The ballot continues as an ordinary one, in case there is a quorum.
    fn refuse_force(&mut self, error: ForceError, cx: &mut Cx<'_>) {
        let patience = self.config.patience;
        if let Some(seat) = self.seat_mut() {
            seat.forcing = None;
            cx.set_timer(Timer::Patience, patience);
        }
        cx.emit(Event::ForceRefused(error));
        self.check_promises(cx);
    }

    /// A view begins. In a recovered group, members count as reachable only after they have sent a
    /// message in it. Any other view means that there was a quorum.
    pub(super) fn end_force(&mut self, value: &Value, cx: &mut Cx<'_>) {
        match value.recovery {
            Some(recovery) => {
                if self.cluster != recovery.cluster {
                    self.hearing = Hearing::default();
                }
                self.cluster = recovery.cluster;
                self.forced = Some(Box::new(value.clone()));
            }
            None => self.forget_force(cx),
        }
    }

    /// There was a quorum after all.
    pub(super) fn forget_force(&mut self, cx: &mut Cx<'_>) {
        if self.seat_mut().is_some_and(|seat| seat.forcing.take().is_some()) {
            cx.emit(Event::ForceRefused(ForceError::Majority));
        }
    }

    /// A remaining member reports that the group was recovered. The value follows the view here if
    /// it lists this node, which proves that this node agreed, and if no other successor is known.
    pub(super) fn on_forced(&mut self, value: Value, cx: &mut Cx<'_>) {
        let Some((recovery, seat)) = value.recovery.zip(self.seat()) else { return };
        let number = value.view.number;
        let begins_anew = value.loss && value.view.members.iter().all(|m| m.incarnation == number);
        let follows = (recovery.former, recovery.after) == (self.cluster, seat.view().number)
            && number > recovery.after
            && begins_anew;
        if !follows || seat.decided().is_some() || !self.is_listed_in(&value) {
            return self.ignored.add();
        }
        self.install(value, cx);
    }

    /// Messages of other groups are ignored (V9). But a member of the former group that agreed to
    /// this one may not have heard of it.
    pub(super) fn on_other_group(&mut self, from: NodeId, message: &Message, cx: &mut Cx<'_>) {
        let agreed = |value: &Value| {
            value.view.position(from).is_some()
                && value.recovery.is_some_and(|recovery| {
                    (recovery.former, recovery.after) == (message.cluster, message.view)
                })
        };
        let Some(value) = self.forced.clone().filter(|value| agreed(value)) else {
            return self.ignored.add();
        };
        if self.seat_mut().is_some_and(|seat| seat.told.insert(from)) {
            cx.send(from, decided(value));
        }
    }
}

impl fmt::Display for ForceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |names: &[Name]| names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::NotAMember => f.write_str(
                "this node was not in the group when it lost its majority; use `force` on a node that was. Only if none \
                 is left, create a new group without the old data directories",
            ),
            Self::UnderWay => f.write_str("a recovery is already running; wait for it"),
            Self::Unknown { name, members } => {
                write!(f, "{name} is not a member; the members are {}", list(members))
            }
            Self::Alive { name, by } if name == by => write!(f, "{name} is this node"),
            Self::Alive { name, by } => write!(f, "{name} is running: {by} can reach it"),
            Self::Missing(names) => write!(
                f,
                "these members are not reachable either: {}; start them. Only if they are switched off for good, name \
                 them, too",
                list(names)
            ),
            Self::Unanswered(names) => {
                write!(f, "no answer from {}; try again, or stop the processes that do not respond", list(names))
            }
            Self::Majority => f.write_str("a majority is running, so the group recovers without `force`"),
            Self::UsedUp => f.write_str("the group has used up its view numbers; create a new group"),
        }
    }
}

impl core::error::Error for ForceError {}

/// The message that tells members of the former group.
fn decided(value: Box<Value>) -> Message {
    let recovery = value.recovery.expect("it was made by force");
    Message { cluster: recovery.former, view: recovery.after, body: Body::Decided { value } }
}
