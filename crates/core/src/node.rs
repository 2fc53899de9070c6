//! What a process runs: all protocols composed into one.
//!
//! The node is itself a [`Protocol`]. A child's events are returned to it, and that is how a view
//! reaches the lock and the order: see `node/group.rs`.

mod group;
mod rivals;
#[cfg(test)]
mod tests;

use crate::{
    bootstrap,
    branch::Branch,
    change,
    detector::{self, Detector},
    gossip::{self, Gossip},
    holders,
    id::{InstanceId, Name, NodeId},
    jobs::{self, Jobs},
    multicast::{self, Multicast},
    protocol::{Context, EffectOf, Input, InputOf, Protocol},
    time::Time,
    tokenring::{self, TokenRing},
    view::{Saved, View},
};
use alloc::vec::Vec;
use core::time::Duration;
use group::Group;

/// Settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// Its name.
    pub name: Name,
    /// This run of the process.
    pub life: InstanceId,
    /// The detector.
    pub detector: detector::Config,
    /// The group for lock and order, if the node is in one.
    pub group: Option<GroupConfig>,
    /// The gossip, if the node takes part.
    pub gossip: Option<gossip::Config>,
}

/// Settings of a member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct GroupConfig {
    /// How the group comes to be,
    pub bootstrap: bootstrap::Config,
    /// and how it changes.
    pub change: change::Config,
    /// The lock, if the group has it.
    pub lock: Option<tokenring::Config>,
    /// The order, if the group has it.
    pub order: Option<multicast::Config>,
}

/// What nodes send to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Of the detector.
    Detector(detector::Message),
    /// Of the founding.
    Bootstrap(bootstrap::Message),
    /// Of the view change.
    Change(change::Message),
    /// Of the lock.
    Lock(tokenring::Message),
    /// Of the order.
    Order(multicast::Message),
    /// Of the gossip.
    Gossip(gossip::Message),
    /// Records of jobs.
    Jobs(jobs::Message),
    /// A question about the holders of a lock, or its answer.
    Holders(holders::Message),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Of the detector.
    Detector(detector::Timer),
    /// Of the founding.
    Bootstrap(bootstrap::Timer),
    /// Of the view change.
    Change(change::Timer),
    /// Of the lock.
    Lock(tokenring::Timer),
    /// Of the order.
    Order(multicast::Timer),
    /// Of the gossip.
    Gossip(gossip::Timer),
    /// The timer of jobs.
    Jobs(jobs::Timer),
}

/// What the application can ask.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Found the group from here.
    Start,
    /// Of the lock.
    Lock(tokenring::Command),
    /// Of the order.
    Order(multicast::Command),
    /// Of the gossip.
    Gossip(gossip::Command),
    /// Leave everything in order, answered by [`Event::LeaveDone`].
    Leave,
    /// Go on without a quorum, as another group: these members can never return (V9).
    Force(Vec<Name>),
    /// Start the group without these members, which are not running (V8, 9).
    StartWithout(Vec<Name>),
    /// Agree to such starts of others.
    AllowAbsent,
    /// A request about a job.
    Jobs(jobs::Command),
    /// Ask who holds a lock, answered by one [`Event::Holders`] for each member that responds.
    Holders(holders::Question),
}

/// What a node reports.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// A peer's state changed.
    Peer {
        /// Whose.
        peer: NodeId,
        /// What it is now.
        state: detector::State,
    },
    /// Of the founding.
    Bootstrap(bootstrap::Event),
    /// A view begins: everything of the one before has been reported.
    View {
        /// The view.
        view: View,
        /// Whether this life was not a member before. (Of view 1 all are.)
        joins: bool,
        /// Messages after `position` may be lost (V5).
        loss: bool,
        /// The position of the last message before it, in the order.
        position: u64,
    },
    /// The group goes on without this life, which does what it can to come back.
    Out {
        /// It has asked for that, and does not.
        left: bool,
        /// It has held the order up for too long: the others take it in later (V11).
        slow: bool,
    },
    /// Of the view change.
    Change(change::Event),
    /// Of the lock.
    Lock(tokenring::Event),
    /// Of the order.
    Order(multicast::Event),
    /// Of the gossip.
    Gossip(gossip::Event),
    /// Everything is handed over: the node may stop.
    LeaveDone,
    /// An event of jobs.
    Jobs(jobs::Event),
    /// This member has these clients of a lock.
    Holders(NodeId, holders::Clients),
}

/// What people may look at.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Status {
    /// The peers and their states.
    pub peers: Vec<(NodeId, detector::State)>,
    /// When those of them that are silent or down were heard last.
    pub silent: Vec<(NodeId, Time)>,
    /// The founding of the group.
    pub founding: Option<bootstrap::Status>,
    /// Its view.
    pub change: Option<change::Status>,
    /// The lock.
    pub lock: Option<tokenring::Status>,
    /// The order; nothing of it is stable while a member may lack what comes before the view.
    pub order: Option<multicast::Status>,
    /// The gossip.
    pub gossip: Option<gossip::Status>,
}

/// A child and the scratch space that its effects pass through.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Child<C: Protocol> {
    machine: C,
    scratch: Vec<EffectOf<C>>,
    /// What it has reported and the node has to act on.
    events: Vec<C::Event>,
}

/// What a child reports, and the node passes on, in its place among what is sent: who hears that a
/// lock is released hears it before its token is on its way.
trait Report: Into<Event> {
    /// Whether the node acts on it, and passes it on itself if at all.
    fn is_for_node(&self) -> bool {
        false
    }
}

impl<C: Protocol> Child<C>
where
    Message: From<C::Message>,
    Timer: From<C::Timer>,
    C::Event: Report,
{
    fn new(machine: C) -> Self {
        Self { machine, scratch: Vec::new(), events: Vec::new() }
    }

    fn handle(&mut self, input: InputOf<C>, cx: &mut Context<'_, Node>) {
        cx.drive(&mut self.machine, input, &mut self.scratch, |event| {
            if event.is_for_node() {
                self.events.push(event);
                return None;
            }
            Some(event.into())
        });
    }
}

/// What a process runs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    id: NodeId,
    detector: Child<Detector>,
    group: Option<Group>,
    gossip: Option<Child<Gossip>>,
    leaving: bool,
}

impl Node {
    /// A node that has not started.
    pub fn new(config: Config) -> Self {
        Self {
            id: config.name.id(),
            detector: Child::new(Detector::new(config.detector)),
            group: config.group.map(|group| Group::new(config.name.id(), group)),
            gossip: config.gossip.map(Gossip::new).map(Child::new),
            leaving: false,
        }
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// What people may look at.
    pub fn status(&self) -> Status {
        let group = self.group.as_ref();
        let mut peers = self.detector.machine.peers();
        for (id, state) in &mut peers {
            let is_silent =
                || self.gossip().is_some_and(|it| it.hears_of_silence(*id) && it.is_silent(*id));
            *state = match *state {
                detector::State::Down if !self.is_missed(*id) => detector::State::Left,
                detector::State::Up if is_silent() => detector::State::Suspect,
                state => state,
            };
        }
        let is_silent = |state| matches!(state, detector::State::Suspect | detector::State::Down);
        let silent = peers.iter().filter(|(_, state)| is_silent(*state));
        let silent = silent.filter_map(|(id, _)| Some((*id, self.detector.machine.heard(*id)?)));
        let silent = silent.collect();
        let change = group.map(|group| group.change.machine.status());
        let mut order = self.order().map(Multicast::status);
        if let Some(order) =
            order.as_mut().filter(|_| !change.as_ref().is_some_and(|it| it.complete))
        {
            order.stable = 0; // In the view all count as having what comes before it.
        }
        Status {
            peers,
            silent,
            founding: group.map(|group| group.bootstrap.machine.status()),
            change,
            lock: self.lock().map(TokenRing::status),
            order,
            gossip: self.gossip().map(Gossip::status),
        }
    }

    /// How long it takes there and back, to a peer that has a link: the shortest of late.
    pub fn round_trip(&self, id: NodeId) -> Option<Duration> {
        self.detector.machine.round_trip(id)
    }

    /// Whether somebody who is down should be there: the members of the view, and those that the group has
    /// gone on without. Others come and go, or were forgotten.
    fn is_missed(&self, id: NodeId) -> bool {
        let in_view = self.view().is_some_and(|view| view.position(id).is_some());
        in_view || self.gossip().is_none_or(|gossip| gossip.misses(id))
    }

    /// The view of which this life is a member.
    pub fn view(&self) -> Option<&View> {
        self.group.as_ref()?.change.machine.view()
    }

    /// The group that this node is in, if others can come into it.
    pub fn open_group(&self) -> Option<bootstrap::GroupId> {
        self.group.as_ref()?.bootstrap.machine.open_group()
    }

    /// The branch of its group that this node is on.
    pub fn branch(&self) -> Option<&Branch> {
        self.group.as_ref()?.rivals.branch.as_ref()
    }

    /// The order, to look at its history.
    pub fn order(&self) -> Option<&Multicast> {
        Some(&self.group.as_ref()?.order.as_ref()?.machine)
    }

    /// The lock, to look at it.
    pub fn lock(&self) -> Option<&TokenRing> {
        Some(&self.group.as_ref()?.lock.as_ref()?.machine)
    }

    /// Returns the records of jobs.
    pub fn jobs(&self) -> Option<&Jobs> {
        Some(&self.group.as_ref()?.jobs.machine)
    }

    /// The gossip, to look at it.
    pub fn gossip(&self) -> Option<&Gossip> {
        self.gossip.as_ref().map(|child| &child.machine)
    }

    /// Whether the order takes another message now. If not, keep it and ask again after the next
    /// input: that is the back-pressure on the application.
    pub fn accepts_sends(&self) -> bool {
        self.order().is_none_or(Multicast::accepts_sends)
    }

    /// Whether the gossip takes another rumor now.
    pub fn accepts_rumors(&self) -> bool {
        self.gossip().is_none_or(Gossip::accepts_rumors)
    }
}

impl Protocol for Node {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(saved) => self.on_start(saved.map(|saved| *saved), cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(timer) => self.on_timer(timer, cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::LinkUp(peer) => self.on_link(&Link::Up(peer), cx),
            Input::LinkDown(peer) => self.on_link(&Link::Down(peer), cx),
            Input::Appended(number) => {
                if let Some(group) = &mut self.group {
                    group.tell_order(Input::Appended(number), cx);
                }
            }
        }
        if let Some(group) = self.group.as_mut().filter(|group| group.has_events()) {
            group.on_events(cx);
            if group.has_left() {
                self.finish_leave(cx);
            }
        }
    }
}

enum Link {
    Up(NodeId),
    Down(NodeId),
}

impl Link {
    fn input<M, T, C>(&self) -> Input<M, T, C> {
        match self {
            Self::Up(peer) => Input::LinkUp(*peer),
            Self::Down(peer) => Input::LinkDown(*peer),
        }
    }
}

impl Node {
    fn on_start(&mut self, saved: Option<Saved>, cx: &mut Context<'_, Self>) {
        self.detector.handle(Input::Start(None), cx);
        if let Some(group) = &mut self.group {
            group.on_start(saved, cx);
        }
        if let Some(gossip) = &mut self.gossip {
            gossip.handle(Input::Start(None), cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        // Who says goodbye is not up first, though it was suspect before.
        let goodbye = matches!(message, Message::Detector(detector::Message::Goodbye));
        if !goodbye && !self.detector.machine.hears_as_ever(from, cx.now()) {
            self.detector.handle(Input::Command(detector::Command::Heard(from)), cx);
            self.review(from, cx);
        }
        match message {
            Message::Detector(message) => {
                self.detector.handle(Input::Message { from, message }, cx);
                if goodbye {
                    self.review(from, cx);
                }
            }
            Message::Gossip(message) => {
                if let Some(gossip) = &mut self.gossip {
                    gossip.handle(Input::Message { from, message }, cx);
                }
            }
            Message::Bootstrap(message) => {
                if let Some(group) = &mut self.group {
                    group.on_bootstrap_message(from, message, cx);
                    self.review(from, cx);
                }
            }
            Message::Change(change::Message {
                cluster, body: change::Body::Claim(claim), ..
            }) => {
                // An instance that has given way takes no further part in a group.
                self.group.take_if(|group| group.on_claim(from, cluster, *claim, cx).is_break());
            }
            Message::Change(message) => {
                if let Some(group) = &mut self.group {
                    group.on_change_message(from, message, cx);
                }
            }
            Message::Lock(message) => {
                if let Some(group) = &mut self.group {
                    group.on_lock_message(from, message, cx);
                }
            }
            Message::Jobs(message) => {
                if let Some(group) = &mut self.group {
                    group.on_jobs_message(from, message, cx);
                }
            }
            Message::Holders(holders::Message::Ask { ticket, lock }) => {
                let clients = holders::Clients::of(self.lock(), &lock, ticket, cx.now());
                cx.send(from, Message::Holders(holders::Message::Answer(clients)));
            }
            Message::Holders(holders::Message::Answer(clients)) => {
                cx.emit(Event::Holders(from, clients));
            }
            Message::Order(message) => {
                if let Some(group) = &mut self.group {
                    group.on_order_message(from, message, cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Self>) {
        match timer {
            Timer::Detector(timer @ detector::Timer::Tick) => {
                self.let_rest();
                self.detector.handle(Input::Timer(timer), cx);
                self.review_all(cx);
                if let Some((gossip, latency)) =
                    self.gossip.as_mut().zip(self.detector.machine.latency())
                {
                    let latency = gossip::Command::Latency(latency);
                    gossip.handle(Input::Command(latency), cx);
                }
                if let Some(group) = &mut self.group {
                    group.on_beat(cx);
                }
            }
            Timer::Gossip(timer) => {
                if let Some(gossip) = &mut self.gossip {
                    gossip.handle(Input::Timer(timer), cx);
                }
            }
            Timer::Bootstrap(_)
            | Timer::Change(_)
            | Timer::Lock(_)
            | Timer::Order(_)
            | Timer::Jobs(_) => {
                if let Some(group) = &mut self.group {
                    group.on_timer(timer, cx);
                }
            }
        }
    }

    /// In a network that was joined others notice who falls silent. Members of a group find that out themselves.
    fn let_rest(&mut self) {
        let Some(gossip) = self.gossip.as_ref().map(|gossip| &gossip.machine) else { return };
        let group = self.group.as_ref();
        let is_listed = |peer| group.is_some_and(|group| group.bootstrap.machine.lists(peer));
        self.detector.machine.rest(|peer| gossip.hears_of_silence(peer) && !is_listed(peer));
    }

    fn on_command(&mut self, command: Command, cx: &mut Context<'_, Self>) {
        match (command, &mut self.group) {
            (Command::Leave, _) => self.on_leave(cx),
            (Command::Gossip(command), group) => {
                if let (gossip::Command::Join { name, .. }, Some(group)) = (&command, group) {
                    let command = bootstrap::Command::Follow(name.id());
                    group.bootstrap.handle(Input::Command(command), cx);
                }
                if let Some(gossip) = &mut self.gossip {
                    gossip.handle(Input::Command(command), cx);
                }
            }
            (Command::Holders(holders::Question { ticket, lock, members }), _) => {
                let own = holders::Clients::of(self.lock(), &lock, ticket, cx.now());
                cx.emit(Event::Holders(self.id, own));
                cx.send_many(
                    &members.into(),
                    Message::Holders(holders::Message::Ask { ticket, lock }),
                );
            }
            (command, Some(group)) => group.on_command(command, cx),
            (Command::AllowAbsent, None) => {}
            (Command::Start | Command::StartWithout(_), None) => {
                cx.emit(Event::Bootstrap(bootstrap::Event::Refused(
                    bootstrap::StartError::NoGroup,
                )));
            }
            (Command::Force(_), None) => {
                let error = change::ForceError::NotAMember;
                cx.emit(Event::Change(change::Event::ForceRefused(error)));
            }
            (Command::Lock(_) | Command::Order(_) | Command::Jobs(_), None) => {}
        }
    }

    fn on_link(&mut self, link: &Link, cx: &mut Context<'_, Self>) {
        self.detector.handle(link.input(), cx);
        if let Some(group) = &mut self.group {
            if let Link::Up(peer) = link {
                group.introduce(*peer, cx);
            }
            group.bootstrap.handle(link.input(), cx);
        }
        if let Some(gossip) = &mut self.gossip {
            gossip.handle(link.input(), cx);
        }
        let (Link::Up(peer) | Link::Down(peer)) = *link;
        self.review(peer, cx);
    }

    /// The group hears of a peer only once it has said that it is active in the same group: another
    /// life of a member, which is not, is not there for it.
    fn review(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        if let Some(group) = &mut self.group {
            group.review(peer, self.detector.machine.state(peer), cx);
        }
    }

    fn review_all(&mut self, cx: &mut Context<'_, Self>) {
        let peers = self.detector.machine.peers();
        for (peer, _) in peers {
            self.review(peer, cx);
        }
    }

    fn on_leave(&mut self, cx: &mut Context<'_, Self>) {
        if core::mem::replace(&mut self.leaving, true) {
            return;
        }
        match &mut self.group {
            Some(group) => group.on_leave(cx),
            None => self.finish_leave(cx),
        }
    }

    fn finish_leave(&mut self, cx: &mut Context<'_, Self>) {
        if let Some(gossip) = &mut self.gossip {
            gossip.handle(Input::Command(gossip::Command::Leave), cx);
        }
        self.detector.handle(Input::Command(detector::Command::Leave), cx);
        cx.emit(Event::LeaveDone);
    }
}

macro_rules! lift {
    ($($variant:ident from $module:ident),*) => {$(
        impl From<$module::Message> for Message {
            fn from(message: $module::Message) -> Self {
                Self::$variant(message)
            }
        }

        impl From<$module::Timer> for Timer {
            fn from(timer: $module::Timer) -> Self {
                Self::$variant(timer)
            }
        }
    )*};
}

lift!(
    Detector from detector,
    Bootstrap from bootstrap,
    Change from change,
    Lock from tokenring,
    Order from multicast,
    Gossip from gossip,
    Jobs from jobs
);

impl Report for detector::Event {}

impl Report for bootstrap::Event {
    fn is_for_node(&self) -> bool {
        matches!(self, Self::Installed { .. } | Self::Outside { .. })
    }
}

impl Report for change::Event {
    fn is_for_node(&self) -> bool {
        !matches!(self, Self::Quorum { .. } | Self::JoinRefused(_) | Self::ForceRefused(_))
    }
}

impl Report for tokenring::Event {
    fn is_for_node(&self) -> bool {
        matches!(self, Self::FencesUsedUp)
    }
}

impl Report for multicast::Event {
    fn is_for_node(&self) -> bool {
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

impl Report for gossip::Event {}

impl Report for jobs::Event {}

impl From<detector::Event> for Event {
    fn from(event: detector::Event) -> Self {
        let detector::Event::Changed { peer, state } = event;
        Self::Peer { peer, state }
    }
}

macro_rules! lift_events {
    ($($variant:ident from $module:ident),*) => {$(
        impl From<$module::Event> for Event {
            fn from(event: $module::Event) -> Self {
                Self::$variant(event)
            }
        }
    )*};
}

lift_events!(
    Bootstrap from bootstrap,
    Change from change,
    Lock from tokenring,
    Order from multicast,
    Gossip from gossip,
    Jobs from jobs
);
