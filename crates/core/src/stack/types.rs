//! The settings, messages, timers, commands, events and status of a [`Stack`](super::Stack).
//!
//! Recordings store each variant by its position, so new variants go to the end.

use crate::{
    bootstrap, change, detector, disk, gossip, holders, holds,
    id::{InstanceId, Name, NodeId},
    jobs, multicast, roles, rules, scheduler,
    time::Time,
    tokenring, values,
    view::View,
};
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// Settings of a stack.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The name of the node.
    pub name: Name,
    /// The instance: this run of the process.
    pub life: InstanceId,
    /// Settings of the failure detector.
    pub detector: detector::Config,
    /// Settings of the group, which locks and total order need. `None` if the node joins no group.
    pub group: Option<GroupConfig>,
    /// Settings of gossip. `None` disables it.
    pub gossip: Option<gossip::Config>,
}

impl Config {
    /// Marks the id of the instance in the settings of all protocols.
    pub(crate) fn marked(mut self) -> Self {
        let mark = |instance: &mut InstanceId| *instance = rules::current(*instance);

        mark(&mut self.life);
        if let Some(group) = &mut self.group {
            mark(&mut group.founding.life);
            mark(&mut group.change.life);
        }
        if let Some(gossip) = &mut self.gossip {
            mark(&mut gossip.life);
        }
        self
    }
}

/// Settings of a member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct GroupConfig {
    /// Settings of the bootstrap, which creates the first view.
    pub founding: bootstrap::Config,
    /// Settings of the view change.
    pub change: change::Config,
    /// Settings of the lock. `None` disables it.
    pub lock: Option<tokenring::Config>,
    /// Settings of the total order. `None` disables it.
    pub order: Option<multicast::Config>,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Message {
    /// A message of the failure detector.
    Detector(detector::Message),
    /// A message of the bootstrap.
    Bootstrap(bootstrap::Message),
    /// A message of the view change.
    Change(change::Message),
    /// A message of the lock.
    Lock(tokenring::Message),
    /// A message of the total order.
    Order(multicast::Message),
    /// A message of gossip.
    Gossip(gossip::Message),
    /// Has no effect. Only recordings have this.
    Jobs(jobs::Message),
    /// A question about the holders of a lock, or its answer.
    Holders(holders::Message),
    /// A message about holds.
    Holds(holds::Message),
    /// A message about roles.
    Roles(roles::Message),
    /// A message about values.
    Values(values::Message),
    /// Jobs with their histories.
    Scheduler(scheduler::Message),
    /// Several ordered messages. A stack sends this only after a [`Command::SendAll`].
    OrderBlock(multicast::Block),
}

/// The timers of a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Timer {
    /// A timer of the failure detector.
    Detector(detector::Timer),
    /// A timer of the bootstrap.
    Bootstrap(bootstrap::Timer),
    /// A timer of the view change.
    Change(change::Timer),
    /// A timer of the lock.
    Lock(tokenring::Timer),
    /// A timer of the total order.
    Order(multicast::Timer),
    /// A timer of gossip.
    Gossip(gossip::Timer),
    /// The timer of jobs.
    Jobs(jobs::Timer),
    /// A timer of holds.
    Holds(holds::Timer),
    /// The timer of roles.
    Roles(roles::Timer),
    /// A timer of values.
    Values(values::Timer),
}

/// A command of the application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Command {
    /// Start the bootstrap from this node.
    Start,
    /// A command for the lock.
    Lock(tokenring::Command),
    /// A command for the total order.
    Order(multicast::Command),
    /// A command for gossip.
    Gossip(gossip::Command),
    /// Leave the group and the network gracefully, answered by [`Event::LeaveDone`].
    Leave,
    /// Recover without a quorum, as a new group. The named members can never return (V9).
    Force(Vec<Name>),
    /// Start the group without these members, which are not running (V8, rule 9).
    StartWithout(Vec<Name>),
    /// Agree when another node starts the group with [`Command::StartWithout`].
    AllowAbsent,
    /// Has no effect. Only recordings have this.
    Jobs(jobs::Command),
    /// Ask who holds a lock, answered by one [`Event::Holders`] for each member that responds.
    Holders(holders::Question),
    /// A request about holds.
    Holds(holds::Command),
    /// A command about roles.
    Roles(roles::Command),
    /// A command about values.
    Values(values::Command),
    /// A request about a job.
    Scheduler(scheduler::Command),
    /// Like [`Command::Force`], but a former member can do this, too, if it names all members of the last view (V14).
    Recover {
        /// The members that can never return.
        dead: Vec<Name>,
        /// The fences of the new group exceed this one, too.
        fence_above: u64,
    },
    /// The time to [leave](Command::Leave) is over, and the driver ends this node. A last member saves its state first.
    Halt,
    /// The node has a disk. The driver sends this right after the start.
    HasDisk,
    /// One sync has taken this long. The driver sends this for each [`TestWanted`](disk::Event::TestWanted).
    DiskTested(Duration),
    /// The same as one [`Send`](multicast::Command::Send) for each ticket and payload, but the messages travel in blocks.
    /// Those beyond the [room](multicast::Multicast::room) are refused.
    SendAll(Vec<(multicast::Ticket, Bytes)>),
    /// Like [`Command::DiskTested`], if the node cannot save.
    DiskFailed(Duration),
    /// The process has just stood still for this long, and not because it has waited for its disk. The driver sends this
    /// before any other input.
    Stalled(Duration),
    /// Like [`Command::Start`]. If this node lists only itself, the fences of its group exceed this one.
    StartAbove(u64),
    /// Like [`Command::DiskTested`], if the disk is full, and the node goes on in the room that it has reserved.
    DiskFull(Duration),
    /// The disk may lack confirmed values or job records (V17). The driver sends this right after the start.
    Incomplete(change::Completeness),
}

/// An event for the application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// A peer's state changed.
    Peer {
        /// The peer.
        peer: NodeId,
        /// Its new state.
        state: detector::State,
    },
    /// An event of the bootstrap.
    Bootstrap(bootstrap::Event),
    /// A view begins. All events of the previous view have been emitted.
    View {
        /// The view.
        view: View,
        /// Whether this view admits this instance. False for the first view of a group.
        joins: bool,
        /// Whether messages after `position` may be lost (V5).
        loss: bool,
        /// The position of the last ordered message before this view.
        position: u64,
    },
    /// The group continues without this instance, which tries to rejoin unless it has left.
    Out {
        /// Whether this instance asked to leave.
        left: bool,
        /// Whether it was removed for delaying the others. It is admitted again later (V11, V15).
        slow: bool,
    },
    /// An event of the view change.
    Change(change::Event),
    /// An event of the lock.
    Lock(tokenring::Event),
    /// An event of the total order.
    Order(multicast::Event),
    /// An event of gossip.
    Gossip(gossip::Event),
    /// The node has left and handed everything over, so the process may stop.
    LeaveDone,
    /// Never emitted. It keeps the positions of the later variants, which recordings hash.
    #[doc(hidden)]
    Unused,
    /// A member's answer to [`Command::Holders`].
    Holders(NodeId, holders::Clients),
    /// An event of holds.
    Holds(holds::Event),
    /// An event of roles.
    Roles(roles::Event),
    /// An event of values.
    Values(values::Event),
    /// An event of the scheduler.
    Scheduler(scheduler::Event),
    /// An event about the fitness of a node.
    Disk(disk::Event),
}

/// The state of a node, for status reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Status {
    /// The peers and their states.
    pub peers: Vec<(NodeId, detector::State)>,
    /// The time of the last message from each peer that is suspect or down.
    pub silent: Vec<(NodeId, Time)>,
    /// The state of the bootstrap.
    pub founding: Option<bootstrap::Status>,
    /// The state of the view change.
    pub change: Option<change::Status>,
    /// The state of the lock.
    pub lock: Option<tokenring::Status>,
    /// The state of the total order. No message counts as stable while a member may still miss
    /// messages of earlier views.
    pub order: Option<multicast::Status>,
    /// The state of gossip.
    pub gossip: Option<gossip::Status>,
}

/// Wraps types of a protocol in a variant of the stack's types of the same name.
macro_rules! impl_from {
    ($module:ident as $variant:ident: $($kind:ident),*) => {$(
        impl From<$module::$kind> for $kind {
            fn from(inner: $module::$kind) -> Self {
                Self::$variant(inner)
            }
        }
    )*};
}

impl_from!(detector as Detector: Message, Timer);
impl_from!(bootstrap as Bootstrap: Message, Timer, Event);
impl_from!(change as Change: Message, Timer, Event);
impl_from!(tokenring as Lock: Message, Timer, Event);
impl_from!(multicast as Order: Message, Timer, Event);
impl_from!(gossip as Gossip: Message, Timer, Event);
impl_from!(jobs as Jobs: Timer);
impl_from!(scheduler as Scheduler: Message, Event);
impl_from!(disk as Disk: Event);
impl_from!(holds as Holds: Message, Timer, Event);
impl_from!(roles as Roles: Message, Timer, Event);
impl_from!(values as Values: Message, Timer, Event);

impl From<detector::Event> for Event {
    fn from(event: detector::Event) -> Self {
        let detector::Event::Changed { peer, state } = event;
        Self::Peer { peer, state }
    }
}
