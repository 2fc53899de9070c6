//! The stack: all protocols of one process, composed into a single [`Protocol`].
//!
//! Each protocol is a child of the stack. The stack forwards most events of a child to the
//! application, and handles the others itself. For example, it passes a decided view to the lock
//! and the total order (`stack/group/events.rs`).
//!
//! Real nodes, the simulator and the model checker all run a [`Stack`].

mod blocks;
mod completeness;
mod fitness;
mod group;
mod lateness;
mod progress;
mod recovery;
mod rivals;
mod role;
mod simulated;
#[cfg(test)]
pub(crate) mod tests;
mod types;
mod values;

pub use progress::Progress;
pub use recovery::LastView;
pub use types::{Command, Config, Event, GroupConfig, Message, Status, Timer};

use crate::{
    bootstrap,
    branch::Branch,
    change,
    detector::{self, Detector},
    fitness::Cause,
    gossip::{self, Gossip},
    holders,
    holds::{self, Holds},
    id::{InstanceId, NodeId},
    multicast::{self, Multicast},
    protocol::{Context, EffectOf, Input, InputOf, Protocol},
    roles::{self, Plan},
    scheduler::{self, Scheduler},
    time::Time,
    tokenring::{self, TokenRing},
    values::Values,
    view::{Saved, View},
};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use core::{ops::Range, time::Duration};
use group::Group;
use role::RoleState;

type Cx<'a> = Context<'a, Stack>;

/// One protocol of the stack, with a reusable buffer for its effects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Child<C: Protocol> {
    machine: C,
    scratch: Vec<EffectOf<C>>,
    /// The events that the stack has yet to handle.
    events: Vec<C::Event>,
}

/// An event of a child. Forwarded events keep their place among the other effects. For example, the
/// application learns that a lock is released before the token is sent.
trait ChildEvent: Into<Event> {
    /// Returns whether the stack handles the event instead of forwarding it.
    fn is_internal(&self) -> bool {
        false
    }
}

impl<C: Protocol> Child<C>
where
    Message: From<C::Message>,
    Timer: From<C::Timer>,
    C::Event: ChildEvent,
{
    fn new(machine: C) -> Self {
        Self { machine, scratch: Vec::new(), events: Vec::new() }
    }

    fn handle(&mut self, input: InputOf<C>, cx: &mut Cx<'_>) {
        self.step(cx, |machine, cx| machine.handle(input, cx));
    }

    /// Lets the protocol take a step. Those that only the stack may ask for are methods, not inputs.
    fn step(&mut self, cx: &mut Cx<'_>, step: impl FnOnce(&mut C, &mut Context<'_, C>)) {
        step(&mut self.machine, &mut cx.for_child(&mut self.scratch));

        cx.convert::<C>(&mut self.scratch, |event| {
            if event.is_internal() {
                self.events.push(event);
                return None;
            }
            Some(event.into())
        });
    }

    fn command(&mut self, command: C::Command, cx: &mut Cx<'_>) {
        self.handle(Input::Command(command), cx);
    }
}

/// All protocols of one process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Stack {
    id: NodeId,
    instance: InstanceId,
    detector: Child<Detector>,
    group: Option<Group>,
    gossip: Option<Child<Gossip>>,
    values: Option<Child<Values>>,
    role: Option<RoleState>,
    /// The own rumors of a hand-over that no staying neighbour has confirmed (K8).
    owed_rumors: Range<u64>,
    leaving: bool,
    /// Whether the driver has asked for blocks with [`Command::SendAll`].
    sends_blocks: bool,
}

impl Stack {
    /// Creates a stack, which waits for [`Input::Start`]. It marks the id of its instance with the
    /// [current rules](crate::rules::CURRENT).
    pub fn new(config: Config) -> Self {
        Self::keeping_id(config.marked())
    }

    /// Like [`Self::new`], but leaves the id of the instance as it is, which a replay needs.
    pub(crate) fn keeping_id(config: Config) -> Self {
        let id = config.name.id();
        Self {
            id,
            instance: config.life,
            role: RoleState::of(&config),
            detector: Child::new(Detector::new(config.detector)),
            group: config.group.map(|group| Group::new(id, group)),
            gossip: config.gossip.map(Gossip::keeping_id).map(Child::new),
            values: None,
            owed_rumors: 0..0,
            leaving: false,
            sends_blocks: false,
        }
    }

    /// Leaves out one rule of holds. Only simulators and tests do this: the linter rejects a call from anywhere else
    /// (see `clippy.toml`).
    pub fn omit(&mut self, mutation: holds::Mutation) {
        if let Some(group) = &mut self.group {
            group.holds.machine.omit(mutation);
        }
    }

    /// Returns the id of this node.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the id of this instance, as its peers see it.
    pub fn instance(&self) -> InstanceId {
        self.instance
    }

    /// Returns whether a client should take its hold before it starts, because a guard would be at risk. If this member
    /// misses another one, a take waits for the next view, which may leave this member out. If this node has just stalled,
    /// the next stall may outlast the guard, and so may the wait for another member that stalls. If little of the lease is left,
    /// the client could be stopped just after its start.
    pub fn advises_hold(&self, now: Time) -> bool {
        if self.group.as_ref().is_some_and(|group| group.fitness.has_stalled(now)) {
            return true;
        }
        let Some((view, holds)) = self.view().zip(self.holds()) else { return false };

        let mut others = view.members.iter().filter(|member| member.id != self.id);
        let misses_member = others.any(|member| self.detector.machine.is_overdue(member.id, now));

        // A working majority renews the lease when half of it is left.
        let is_lease_short =
            self.lock().is_some_and(|lock| lock.lease_until(now) < now + view.lease * 2 / 5);
        let is_lease_at_risk =
            self.role.as_ref().is_some_and(|it| it.roles.machine.is_lease_at_risk(now));

        holds.obstacle().is_none() && (misses_member || is_lease_short || is_lease_at_risk)
    }

    /// Returns the state for status reports.
    pub fn status(&self) -> Status {
        Status { lock: self.lock().map(TokenRing::status), ..self.brief_status() }
    }

    /// Like [`Self::status`], without the list of locks, which can be long.
    pub fn brief_status(&self) -> Status {
        let peers = self.peer_states();
        let silent = self.last_heard_of_silent(&peers);

        let group = self.group.as_ref();
        let change = group.map(|group| group.change.machine.status());
        let mut order = self.order().map(Multicast::status);
        if let Some(order) = &mut order
            && !change.as_ref().is_some_and(|change| change.complete)
        {
            // The total order assumes that all members have the messages of earlier views.
            order.stable = 0;
        }

        Status {
            peers,
            silent,
            founding: group.map(|group| group.bootstrap.machine.status()),
            change,
            lock: self.lock().map(TokenRing::brief_status),
            order,
            gossip: self.gossip().map(Gossip::status),
        }
    }

    /// Returns the shortest recent round-trip time to a connected peer.
    pub fn round_trip(&self, id: NodeId) -> Option<Duration> {
        self.detector.machine.round_trip(id)
    }

    /// Returns the current view, if this instance is a member.
    pub fn view(&self) -> Option<&View> {
        self.group.as_ref()?.change.machine.view()
    }

    /// Returns the group of this node, if other nodes can join it.
    pub fn open_group(&self) -> Option<bootstrap::GroupId> {
        self.group.as_ref()?.bootstrap.machine.open_group()
    }

    /// Returns the branch of the group that this node is on (V12).
    pub fn branch(&self) -> Option<&Branch> {
        self.group.as_ref()?.rivals.branch.as_ref()
    }

    /// Returns the total order, if it is enabled.
    pub fn order(&self) -> Option<&Multicast> {
        Some(&self.group.as_ref()?.order.as_ref()?.machine)
    }

    /// Returns the lock protocol, if it is enabled.
    pub fn lock(&self) -> Option<&TokenRing> {
        Some(&self.group.as_ref()?.lock.as_ref()?.machine)
    }

    /// Returns the scheduler, which has the jobs.
    pub fn scheduler(&self) -> Option<&Scheduler> {
        Some(&self.group.as_ref()?.scheduler.machine)
    }

    /// Returns the holds, if this node takes part in a group.
    pub fn holds(&self) -> Option<&Holds> {
        Some(&self.group.as_ref()?.holds.machine)
    }

    /// Returns the newest plan that this node knows.
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        self.role.as_ref()?.roles.machine.plan()
    }

    /// Returns whether gossip takes one of the instances in the [plan](Self::plan) for alive.
    pub fn knows_running_member(&self) -> bool {
        let known = self.plan().zip(self.gossip());
        known.is_some_and(|(plan, gossip)| roles::Fleet(gossip).has_running_member(plan))
    }

    /// Returns whether this node is an observer, whose clients have to use a member.
    pub fn observes(&self) -> bool {
        self.role.as_ref().is_some_and(|role| role.roles.machine.observes())
    }

    /// Returns the gossip protocol, if it is enabled.
    pub fn gossip(&self) -> Option<&Gossip> {
        self.gossip.as_ref().map(|child| &child.machine)
    }

    /// Returns whether the total order accepts another message. This is the back-pressure on the
    /// application: if it is false, keep the message and ask again after the next input.
    pub fn accepts_sends(&self) -> bool {
        let is_postponed = |group: &Group| group.change.machine.is_postponed();
        let has_room = self.order().is_none_or(Multicast::accepts_sends)
            && !self.group.as_ref().is_some_and(is_postponed);

        // An observer refuses the message, and the caller should see that.
        has_room || self.observes()
    }

    /// Returns whether a node that is leaving has to stay, because ordered messages are arriving slowly at some member
    /// (V10), or other nodes have yet to take over or to stop with it (R8, R10, R11).
    pub fn has_slow_transfers(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.change.machine.has_transfers())
            || self.is_handing_over()
            || self.role.as_ref().is_some_and(|role| role.roles.machine.awaits_others())
    }

    /// Returns whether other nodes still work on the leave of this one, so that waiting for them can help.
    #[doc(hidden)]
    pub fn is_leave_advancing(&self) -> bool {
        self.has_slow_transfers()
            || self.group.as_ref().is_some_and(|group| group.change.machine.works_with_others())
    }

    /// Returns whether gossip accepts another rumor.
    pub fn accepts_rumors(&self) -> bool {
        self.gossip().is_none_or(Gossip::accepts_rumors) || self.keeps_rumors_for_nobody()
    }

    /// Returns the first own rumor that no neighbour has confirmed. A node that is its whole network waits for nobody.
    pub fn kept_end(&self) -> u64 {
        let span = self.gossip().map_or_default(Gossip::unconfirmed_span);
        if span.is_empty() || self.is_whole_network() { span.end } else { span.start }
    }

    /// Like [`Gossip::receipt_end`], but a node that is its whole network waits for nobody.
    pub fn receipt_end(&self, origin: gossip::Origin, first: u64) -> u64 {
        match self.gossip() {
            Some(gossip) if self.is_whole_network() => gossip.known_end(origin).max(first),
            Some(gossip) => gossip.receipt_end(origin, first),
            None => first,
        }
    }

    /// Returns the state of each peer according to the failure detector, corrected by what the view
    /// and gossip know.
    fn peer_states(&self) -> Vec<(NodeId, detector::State)> {
        let is_silent_in_gossip = |peer| {
            self.gossip().is_some_and(|gossip| gossip.monitors(peer) && gossip.is_silent(peer))
        };

        let mut peers = self.detector.machine.peers();
        for (peer, state) in &mut peers {
            *state = match *state {
                detector::State::Down if !self.is_expected(*peer) => detector::State::Left,
                detector::State::Up if is_silent_in_gossip(*peer) => detector::State::Suspect,
                state => state,
            };
        }

        // The detector does not know a member that has been dead since before this instance started.
        if let Some(gossip) = self.gossip().filter(|_| self.view().is_some()) {
            let unseen =
                gossip.dead_of_group().filter(|id| self.detector.machine.state(*id).is_none());
            peers.extend(unseen.map(|id| (id, detector::State::Down)));
            peers.sort_by_key(|(id, _)| *id);
        }
        peers
    }

    /// Returns the time of the last message from each of these peers that is suspect or down.
    fn last_heard_of_silent(&self, peers: &[(NodeId, detector::State)]) -> Vec<(NodeId, Time)> {
        let is_silent = |state| matches!(state, detector::State::Suspect | detector::State::Down);
        let silent = peers.iter().filter(|(_, state)| is_silent(*state));
        silent.filter_map(|(peer, _)| Some((*peer, self.detector.machine.heard(*peer)?))).collect()
    }

    /// Returns whether a peer counts as failed when it is down. That applies to members of the
    /// view, and to those that gossip still misses. Other peers have left or were forgotten.
    fn is_expected(&self, id: NodeId) -> bool {
        let in_view = self.view().is_some_and(|view| view.position(id).is_some());
        in_view || self.gossip().is_none_or(|gossip| gossip.misses(id))
    }

    /// Returns whether unconfirmed rumors fill their share of the memory, although nobody can take them.
    fn keeps_rumors_for_nobody(&self) -> bool {
        self.gossip().is_some_and(Gossip::is_full) && self.is_whole_network()
    }

    /// Returns whether this node is its whole network. A node without a view may still be waiting to join others.
    fn is_whole_network(&self) -> bool {
        self.view().is_some_and(|view| view.len() == 1)
            && self.gossip().is_some_and(Gossip::knows_nobody)
    }
}

impl Protocol for Stack {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        if self.detector.machine.was_paused(cx.now())
            && let Some(group) = &mut self.group
            && group.change.machine.is_listed()
        {
            group.change.machine.note_pause(cx.now());
        }

        match input {
            Input::Start(saved) => self.on_start(saved, cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(timer) => self.on_timer(timer, cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::LinkUp(peer) => self.on_link(peer, true, cx),
            Input::LinkDown(peer) => self.on_link(peer, false, cx),
            Input::Appended(number) if let Some(group) = &mut self.group => {
                group.drive_order(Input::Appended(number), cx);
            }
            Input::Appended(_) => {}
        }

        self.handle_events(cx);
        if self.group.as_ref().is_some_and(|group| !group.change.machine.is_complete()) {
            self.fetch_missing_data(cx);
            self.handle_events(cx);
        }

        if self.sends_blocks {
            cx.join_effects(blocks::join);
        }
        if cx.checks_invariants() {
            self.check_invariants(cx.now());
        }
    }
}

impl Stack {
    /// Passes the events of the group's protocols on, until they cause no further ones.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a call would add 20 instructions to every input")]
    fn handle_events(&mut self, cx: &mut Cx<'_>) {
        while let Some(group) = &mut self.group
            && group.has_events()
        {
            let has_left = group.on_events(cx);
            if has_left {
                self.finish_leave(cx);
            }
            self.update_rest(cx);
            self.update_role(cx);
            self.inform_member(cx);
            self.show_view_to_values(cx);
        }
    }

    #[cold]
    fn check_invariants(&self, now: Time) {
        if let Some(group) = &self.group {
            group.check_invariants(self.leaving, now);
        }
        if let Some(role) = &self.role {
            role.roles.machine.check_invariants(self.view());
        }
    }

    fn on_start(&mut self, saved: Option<Box<Saved>>, cx: &mut Cx<'_>) {
        let record = saved.as_ref().map(|saved| Box::new(saved.record.clone().into()));

        self.detector.handle(Input::Start(None), cx);
        if let Some(group) = &mut self.group {
            group.on_start(saved, cx);
        }
        self.drive_gossip(Input::Start(None), cx);
        self.drive_roles(Input::Start(record), cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        // A suspected peer that says goodbye changes to `Left` without being `Up` first.
        let is_goodbye = matches!(message, Message::Detector(detector::Message::Goodbye));
        if !is_goodbye && !self.detector.machine.hear_if_up(from, cx.now()) {
            self.detector.command(detector::Command::Heard(from), cx);
            self.update_peer(from, cx);
        }

        match message {
            Message::Detector(message) => {
                self.detector.handle(Input::Message { from, message }, cx);
                if is_goodbye {
                    self.update_peer(from, cx);
                }
            }
            Message::Gossip(message) => self.on_gossip_message(from, message, cx),
            Message::Roles(message) => self.drive_roles(Input::Message { from, message }, cx),
            Message::Values(message) => self.on_values_message(from, message, cx),
            Message::Holders(holders::Message::Ask { ticket, lock }) => {
                let clients = holders::Clients::of(self.lock(), &lock, ticket, cx.now());
                cx.send(from, Message::Holders(holders::Message::Answer(clients)));
            }
            Message::Holders(holders::Message::Answer(clients)) => {
                cx.emit(Event::Holders(from, clients));
            }
            _ if self.is_dormant() => {}
            Message::Change(change::Message {
                cluster: group_id,
                body: change::Body::Claim(claim),
                ..
            }) => {
                self.on_claim(from, group_id, *claim, cx);
            }
            Message::Bootstrap(message) => self.on_bootstrap_message(from, message, cx),
            Message::Change(message) if let Some(group) = &mut self.group => {
                group.on_change_message(from, message, cx);
                self.follow_planned_view(cx);
            }
            Message::Lock(message) if let Some(group) = &mut self.group => {
                group.on_lock_message(from, message, cx);
            }
            Message::Order(message) if let Some(group) = &mut self.group => {
                group.on_order_message(from, message, cx);
            }
            Message::OrderBlock(block) if let Some(group) = &mut self.group => {
                group.on_order_block(from, block, cx);
            }
            Message::Scheduler(message) if let Some(group) = &mut self.group => {
                group.on_scheduler_message(from, message, cx);
            }
            Message::Holds(message) if let Some(group) = &mut self.group => {
                group.on_holds_message(from, message, cx);
            }
            // This node is in no group, or the message is from a recording.
            _ => {}
        }
    }

    fn on_gossip_message(&mut self, from: NodeId, message: gossip::Message, cx: &mut Cx<'_>) {
        let concerns_table =
            matches!(message, gossip::Message::Members { .. } | gossip::Message::Table { .. });

        self.drive_gossip(Input::Message { from, message }, cx);
        self.note_kept_rumors(from);
        if concerns_table {
            self.on_table_changed(cx);
        }
    }

    fn on_claim(&mut self, from: NodeId, group_id: u64, claim: change::Claim, cx: &mut Cx<'_>) {
        let Some(group) = &mut self.group else { return };

        let has_given_way = group.on_claim(from, group_id, claim, cx).is_break();
        if has_given_way {
            // This instance takes no further part in a group.
            self.group = None;
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match (timer, &mut self.group) {
            (Timer::Detector(detector::Timer::Tick), _) => self.on_tick(cx),
            (Timer::Gossip(timer), _) => self.drive_gossip(Input::Timer(timer), cx),
            (Timer::Roles(timer), _) => self.drive_roles(Input::Timer(timer), cx),
            (Timer::Values(timer), _) => self.drive_values(Input::Timer(timer), cx),
            (_, None) => {}
            (Timer::Bootstrap(timer), Some(group)) => {
                group.bootstrap.handle(Input::Timer(timer), cx);
            }
            (Timer::Change(timer), Some(group)) => group.change.handle(Input::Timer(timer), cx),
            (Timer::Lock(timer), Some(group)) => group.drive_lock(Input::Timer(timer), cx),
            (Timer::Order(timer), Some(group)) => group.on_order_timer(timer, cx),
            (Timer::Jobs(timer), Some(group)) => group.scheduler.handle(Input::Timer(timer), cx),
            (Timer::Holds(timer), Some(group)) => group.drive_holds(Input::Timer(timer), cx),
        }
    }

    /// Sends heartbeats, and runs the periodic work of the other protocols with them.
    fn on_tick(&mut self, cx: &mut Cx<'_>) {
        if let Some(Child { machine: gossip, .. }) = &self.gossip {
            // A peer needs no heartbeats if gossip reports its failure. The listed members of a
            // group always monitor each other directly.
            let group = self.group.as_ref();
            let is_listed = |peer| group.is_some_and(|group| group.bootstrap.machine.lists(peer));
            self.detector.machine.rest(|peer| gossip.monitors(peer) && !is_listed(peer));
            self.detector.machine.set_frugal(gossip.is_frugal());
        }

        self.tick_detector(cx);
        for (peer, _) in self.detector.machine.peers() {
            self.update_peer(peer, cx);
        }

        if let Some(latency) = self.detector.machine.latency() {
            self.drive_gossip(Input::Command(gossip::Command::Latency(latency)), cx);
        }
        self.check_late_receivers(cx);
        self.on_fitness_beat(cx);
        if let Some(group) = &mut self.group {
            group.on_beat(cx);
        }
        self.on_roles_beat(cx);
        self.ask_for_witness(cx);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match (command, &mut self.group) {
            (Command::Leave, _) => self.on_leave(cx),
            (Command::Recover { dead, fence_above }, _) => self.on_recover(&dead, fence_above, cx),
            (Command::SendAll(sends), _) => self.on_sends(sends, cx),
            (Command::HasDisk, _) => self.on_disk_found(cx),
            (Command::DiskTested(took), _) => self.on_disk_tested(took, None, cx),
            (Command::DiskFailed(took), _) => {
                self.on_disk_tested(took, Some(Cause::CannotSave), cx);
            }
            (Command::DiskFull(took), _) => self.on_disk_tested(took, Some(Cause::FullDisk), cx),
            (Command::Incomplete(completeness), Some(group)) => {
                group.change.step(cx, |change, cx| change.restore_completeness(completeness, cx));
            }
            (Command::Stalled(took), _) => self.on_stalled(took, cx),
            (Command::Roles(command), _) => self.drive_roles(Input::Command(command), cx),
            (Command::Values(command), _) => self.on_values_command(command, cx),
            (Command::Gossip(command), group) => {
                if let (gossip::Command::Join { name, .. }, Some(group)) = (&command, group) {
                    group.bootstrap.command(bootstrap::Command::Follow(name.id()), cx);
                }
                self.drive_gossip(Input::Command(command), cx);
            }
            (Command::Holders(holders::Question { ticket, lock, members }), _) => {
                let own = holders::Clients::of(self.lock(), &lock, ticket, cx.now());
                cx.emit(Event::Holders(self.id, own));
                let question = Message::Holders(holders::Message::Ask { ticket, lock });
                cx.send_many(&members.into(), question);
            }
            (command, Some(group)) => group.on_command(command, cx),
            (Command::Start | Command::StartWithout(_) | Command::StartAbove(_), None) => {
                cx.emit(bootstrap::Event::Refused(bootstrap::StartError::NoGroup).into());
            }
            (Command::Force(_), None) => {
                cx.emit(change::Event::ForceRefused(change::ForceError::NotAMember).into());
            }
            (
                Command::Lock(_)
                | Command::Order(_)
                | Command::Jobs(_)
                | Command::Scheduler(_)
                | Command::Holds(_)
                | Command::AllowAbsent
                | Command::Incomplete(_)
                | Command::Halt,
                None,
            ) => {}
        }
    }

    fn on_link(&mut self, peer: NodeId, is_up: bool, cx: &mut Cx<'_>) {
        self.detector.handle(link_input(peer, is_up), cx);
        self.route_link(peer, is_up, cx);
        self.drive_gossip(link_input(peer, is_up), cx);
        self.drive_values(link_input(peer, is_up), cx);
        self.update_peer(peer, cx);
    }

    /// Passes the detector's state of a peer to the group.
    fn update_peer(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let is_hidden = self.hides(peer);
        if let Some(group) = &mut self.group {
            let state = self.detector.machine.state(peer).filter(|_| !is_hidden);
            group.update_peer(peer, state, cx);
        }
    }

    fn on_leave(&mut self, cx: &mut Cx<'_>) {
        if self.leaving {
            return;
        }

        self.leaving = true;
        match &mut self.group {
            Some(group) => group.on_leave(self.role.is_some(), cx),
            None => self.finish_leave(cx),
        }

        if let Some(role) = &mut self.role {
            role.roles.machine.begin_departure(cx.now());
            self.continue_departure(cx);
        }
    }

    fn finish_leave(&mut self, cx: &mut Cx<'_>) {
        self.drive_gossip(Input::Command(gossip::Command::Leave), cx);
        self.detector.command(detector::Command::Leave, cx);
        cx.emit(Event::LeaveDone);
    }

    fn drive_gossip(&mut self, input: InputOf<Gossip>, cx: &mut Cx<'_>) {
        // Room is made only for a new rumor, so that a neighbour that comes first gets all of them.
        let is_publishing = matches!(input, Input::Command(gossip::Command::Publish { .. }));
        let needs_room = is_publishing && self.keeps_rumors_for_nobody();

        if let Some(gossip) = &mut self.gossip {
            if needs_room {
                gossip.machine.stop_keeping_own();
            }
            gossip.handle(input, cx);
        }
        self.on_value_rumors(cx);
    }
}

fn link_input<M, T, C>(peer: NodeId, is_up: bool) -> Input<M, T, C> {
    if is_up { Input::LinkUp(peer) } else { Input::LinkDown(peer) }
}

impl ChildEvent for detector::Event {}

impl ChildEvent for bootstrap::Event {
    fn is_internal(&self) -> bool {
        matches!(self, Self::Installed { .. } | Self::Outside { .. })
    }
}

impl ChildEvent for change::Event {
    fn is_internal(&self) -> bool {
        !matches!(
            self,
            Self::Quorum { .. }
                | Self::JoinRefused(_)
                | Self::ForceRefused(_)
                | Self::Completeness(_)
        )
    }
}

impl ChildEvent for tokenring::Event {
    fn is_internal(&self) -> bool {
        matches!(self, Self::FencesUsedUp)
    }
}

impl ChildEvent for multicast::Event {
    fn is_internal(&self) -> bool {
        matches!(
            self,
            Self::Gathered
                | Self::Lacking
                | Self::Learned
                | Self::Drained
                | Self::CaughtUp
                | Self::Advanced { .. }
        )
    }
}

impl ChildEvent for scheduler::Event {}

impl ChildEvent for holds::Event {}

impl ChildEvent for roles::Event {}
