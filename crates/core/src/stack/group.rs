//! A member of a group: combines bootstrap, view change, lock and total order.
//!
//! `inputs` passes the inputs of the stack to these protocols, and `events` passes the events of one
//! protocol to another. This file has the state and the steps that both of them use.

mod branches;
mod events;
mod full_disk;
mod holds;
mod inputs;
mod invariants;
mod role;

use super::{Child, Cx, GroupConfig, link_input, rivals::Rivals};
use crate::{
    bootstrap::{self, Bootstrap},
    change::{self, ViewChange},
    detector::State,
    fitness::Fitness,
    holds::Holds,
    id::NodeId,
    multicast::{self, Multicast},
    protocol::{Input, InputOf},
    roles::Exit,
    scheduler::Scheduler,
    tokenring::{self, TokenRing},
    view::View,
};
use alloc::{collections::BTreeSet, vec, vec::Vec};

/// A current or future member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Group {
    pub(super) bootstrap: Child<Bootstrap>,
    pub(super) change: Child<ViewChange>,
    pub(super) lock: Option<Child<TokenRing>>,
    pub(super) order: Option<Child<Multicast>>,
    pub(super) scheduler: Child<Scheduler>,
    pub(super) holds: Child<Holds>,
    pub(super) rivals: Rivals,
    pub(super) fitness: Fitness,
    /// The last change of a job record when an incomplete member had got those of all others (V17).
    pub(super) last_fetched_job: Option<u64>,
    /// The peers that are up.
    up: BTreeSet<NodeId>,
    /// The peers that are up and active in the same group. Only they count as reachable for the
    /// view change, the lock and the total order. A restarted member is not among them at first.
    trusted: BTreeSet<NodeId>,
    leaving: Leaving,
    /// Whether the roles decide how this node goes, once it has drained.
    awaits_exit: bool,
    /// Whether no message was ever sent or acknowledged here, according to the record (V5).
    is_silent: bool,
    /// Whether the last view that this instance has installed has a witness.
    has_witness: bool,
    /// Whether the total order has accepted a message, which may wait for the next view.
    has_sent: bool,
    /// Whether the application has itself begun, frozen or ended a view of the lock or the total
    /// order. They may then disagree with the view change.
    is_overridden: bool,
    /// Whether new locks and messages are refused, because this node is an observer (R7).
    observes: bool,
    /// Whether this node has no links to the group, and does not try to join.
    pub(super) is_dormant: bool,
}

/// The progress of leaving the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Leaving {
    No,
    /// Waits for the first view, because the others count on this member.
    Later,
    /// Waits until the messages sent here have positions.
    Draining,
    /// Waits for a successor, or for the members that stop with this one (R10, R11).
    Drained,
    /// Waits for a view without this node.
    Asking,
    Left,
}

impl Group {
    pub(super) fn new(me: NodeId, config: GroupConfig) -> Self {
        Self {
            bootstrap: Child::new(Bootstrap::keeping_id(config.founding)),
            change: Child::new(ViewChange::keeping_id(config.change)),
            lock: config.lock.map(TokenRing::new).map(Child::new),
            order: config.order.map(Multicast::new).map(Child::new),
            scheduler: Child::new(Scheduler::new(me)),
            holds: Child::new(Holds::new(me)),
            rivals: Rivals::default(),
            fitness: Fitness::default(),
            last_fetched_job: None,
            up: BTreeSet::new(),
            trusted: BTreeSet::new(),
            leaving: Leaving::No,
            awaits_exit: false,
            is_silent: false,
            has_witness: false,
            has_sent: false,
            is_overridden: false,
            observes: false,
            is_dormant: false,
        }
    }

    fn has_log(&self) -> bool {
        self.order.as_ref().is_some_and(|order| order.machine.is_durable())
    }

    /// Returns whether a peer is active in the same group and on the same branch. The lock, the
    /// total order and jobs ignore all other peers (V8, rule 6).
    fn is_in_group(&self, peer: NodeId) -> bool {
        self.bootstrap.machine.is_active_with(peer) && !self.rivals.has_diverged(peer)
    }

    fn update_peers(&mut self, cx: &mut Cx<'_>) {
        for peer in self.up.clone() {
            self.update_peer(peer, Some(State::Up), cx);
        }
    }

    /// Updates the state of a peer for the protocols that depend on it.
    pub(super) fn update_peer(&mut self, peer: NodeId, state: Option<State>, cx: &mut Cx<'_>) {
        let is_up = state == Some(State::Up);
        let went_down = if is_up {
            self.up.insert(peer);
            false
        } else {
            self.up.remove(&peer)
        };

        let is_trusted = is_up && self.is_in_group(peer);
        let has_changed =
            if is_trusted { self.trusted.insert(peer) } else { self.trusted.remove(&peer) };

        if is_trusted && has_changed {
            self.change.command(change::Command::Trust(peer), cx);
        } else if has_changed || went_down {
            // Even a peer that was never trusted may have asked to join.
            let link = !matches!(state, Some(State::Suspect | State::Left));
            self.change.command(change::Command::Suspect { peer, link }, cx);
        }

        if has_changed {
            self.drive_lock(link_input(peer, is_trusted), cx);
            self.drive_order(link_input(peer, is_trusted), cx);
            if self.change.machine.is_outside() {
                self.catch_up(cx);
            }
        }
    }

    pub(super) fn on_leave(&mut self, has_roles: bool, cx: &mut Cx<'_>) {
        self.awaits_exit = has_roles;
        self.bootstrap.command(bootstrap::Command::Leave, cx);

        if self.bootstrap.machine.status().phase == bootstrap::Phase::Active {
            self.leaving = Leaving::Later;
        } else {
            self.drain(cx);
        }
    }

    /// Dismisses the clients, and waits until the messages sent here have positions.
    fn drain(&mut self, cx: &mut Cx<'_>) {
        self.leaving = Leaving::Draining;
        self.drive_lock(Input::Command(tokenring::Command::Leave), cx);
        self.drive_order(Input::Command(multicast::Command::Leave), cx);

        // Only the total order of a member has messages to wait for.
        if self.order.is_none() || self.change.machine.view().is_none() {
            self.on_drained(cx);
        }
    }

    fn on_drained(&mut self, cx: &mut Cx<'_>) {
        if self.leaving == Leaving::Draining {
            self.leaving = Leaving::Drained;
        }
        if !self.awaits_exit {
            self.exit(Exit::Leave, cx);
        }
    }

    pub(super) fn is_drained(&self) -> bool {
        self.leaving == Leaving::Drained
    }

    /// Goes in this way, if this node has drained.
    pub(super) fn exit(&mut self, exit: Exit, cx: &mut Cx<'_>) {
        if !self.is_drained() {
            return;
        }

        self.leaving = Leaving::Asking;
        match exit {
            Exit::Leave => self.change.command(change::Command::Leave, cx),
            Exit::Abandon => self.change.step(cx, |change, cx| change.stop_in_view(None, cx)),
            Exit::Stop => self.stop_with_report(cx),
        }
    }

    /// Ends the wait of a last member for others that may still join (R8).
    ///
    /// No other member may save a report here. It could name a message that only its own memory has, and the next cut
    /// would wait for that message for ever (T7).
    fn halt(&mut self, cx: &mut Cx<'_>) {
        let is_last = self.change.machine.view().is_some_and(|view| view.len() == 1);
        if is_last && matches!(self.leaving, Leaving::Drained | Leaving::Asking) {
            self.leaving = Leaving::Asking;
            self.stop_with_report(cx);
        }
    }

    fn stop_with_report(&mut self, cx: &mut Cx<'_>) {
        self.drive_order(Input::Command(multicast::Command::Wedge), cx);
        let report = self.order_report(self.change.machine.view().map_or(0, View::len));
        self.change.step(cx, |change, cx| change.stop_in_view(report, cx));
    }

    /// Tells the view change how far the total order is. The others wait until a newcomer has
    /// caught up (V4).
    fn report_pace(&mut self, cx: &mut Cx<'_>) {
        let pace = self.order.as_ref().map_or_default(|order| order.machine.pace());
        self.change.command(change::Command::Pace(pace), cx);
    }

    pub(super) fn test_disk(&mut self, cx: &mut Cx<'_>) {
        if let Some(event) = self.fitness.begin_test(cx.now()) {
            cx.emit(event.into());
        }
    }

    /// Updates the record before this node sends or acknowledges its first message (V5).
    fn end_silence(&mut self, cx: &mut Cx<'_>) {
        if self.is_silent {
            self.is_silent = false;
            self.change.command(change::Command::Raise { position: 0 }, cx);
        }
    }

    /// Returns the report of the total order for a view of this size. A disabled total order has
    /// nothing to forget, so it always has a report.
    fn order_report(&self, members: usize) -> Option<multicast::Report> {
        match &self.order {
            Some(order) => order.machine.report(),
            None => Some(multicast::Report { received: vec![0; members], clock: 0 }),
        }
    }

    /// Catches up with the total order, after which a node outside of the group asks to join.
    fn catch_up(&mut self, cx: &mut Cx<'_>) {
        if self.leaving != Leaving::No || self.is_dormant {
            return;
        }

        let group_id = self.change.machine.group_id();
        if let Some(order) = &mut self.order {
            order.machine.want_group(group_id);
            let sources = self.sources();
            self.drive_order(Input::Command(multicast::Command::Learn { teachers: sources }), cx);
        } else {
            self.change.command(change::Command::Ready, cx);
        }
    }

    /// Returns the peers to catch up from. Two volunteers would wait for each other, while a member waits for them (R10).
    fn sources(&self) -> Vec<NodeId> {
        let working: Vec<_> =
            self.rivals.working().filter(|peer| self.trusted.contains(peer)).collect();

        if self.observes && !working.is_empty() {
            working
        } else {
            self.trusted.iter().copied().collect()
        }
    }

    pub(super) fn drive_lock(&mut self, input: InputOf<TokenRing>, cx: &mut Cx<'_>) {
        if let Some(lock) = &mut self.lock {
            lock.handle(input, cx);
        }
    }

    pub(super) fn drive_order(&mut self, input: InputOf<Multicast>, cx: &mut Cx<'_>) {
        if let Some(order) = &mut self.order {
            order.handle(input, cx);
        }
    }
}
