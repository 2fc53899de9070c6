//! The state of a node: what it keeps across views, and its membership in the current view.

use super::{
    acks::{Acks, Collector},
    catch_up::CatchUp,
    gather::{Gathering, PreviousView},
    history::History,
    journal::Journal,
    queue::Queue,
    replay::Replay,
    resend::Resend,
    slow::SlowMembers,
    snapshot::Donation,
    transfers::Transfers,
    types::{Config, Delivery, Refusal, Report, Ticket},
    window::Window,
};
use crate::{id::NodeId, protocol::Context, tally::Tally, time::Time};
use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};
use bytes::Bytes;

pub(super) type Cx<'a> = Context<'a, Multicast>;

/// The state machine of the total order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Multicast {
    /// The state in the current view, if this node is in one. It then contains the order.
    pub(super) membership: Option<Membership>,
    /// The order, while this node is in no view.
    pub(super) order: Option<Order>,
    /// The progress of catch-up, while a part of the order is missing.
    pub(super) catch_up: Option<CatchUp>,
}

/// The state that is kept across views: the delivered order, and the messages of this node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Order {
    pub(super) config: Config,
    /// The last incarnation of this node that was a member; 0 if none was.
    pub(super) incarnation: u64,
    /// The group that this node names in its catch-up requests outside of a view, or 0.
    pub(super) wanted_group: u64,
    /// The Lamport clock: the highest time that was sent or received.
    pub(super) clock: u64,
    /// The position of the last delivery.
    pub(super) position: u64,
    /// Delivered bytes that the application has not read.
    pub(super) unread: usize,
    pub(super) history: History,
    /// The snapshot that this node provides, while another one needs it.
    pub(super) donation: Option<Donation>,
    /// The messages of this node that another member may need.
    pub(super) window: Window,
    /// The sends that are not delivered here. Their messages are the last ones of the window.
    pub(super) tickets: VecDeque<Ticket>,
    /// The delivered sends with their positions, while their answers wait for a second member (W5).
    pub(super) unanswered: Option<Vec<(Ticket, u64)>>,
    pub(super) former: FormerSends,
    pub(super) previous: Option<PreviousView>,
    /// The durable log, if there is one (T9).
    pub(super) journal: Option<Journal>,
    /// The content of the durable log after a restart, until the view that it belongs to is known.
    pub(super) replay: Option<Box<Replay>>,
    /// Whether an earlier instance left a record without a view.
    pub(super) is_record_blank: bool,
    /// The last view of the earlier instance, and the position up to which its messages were delivered from the log.
    pub(super) delivered_again: Option<(u64, u64)>,
    /// All deliveries in the log of the earlier instance, until the application has had its chance to keep them.
    pub(super) logged: Vec<Delivery>,
    /// Whether this node leads (T13).
    pub(super) is_late: bool,
    pub(super) is_leaving: bool,
    pub(super) is_drained: bool,
    pub(super) resent: Tally,
    pub(super) ignored: Tally,
}

/// The pending sends of a removed incarnation. They may or may not be in the order (T8).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FormerSends {
    pub(super) incarnation: u64,
    pub(super) sends: VecDeque<FormerSend>,
    /// Whether a part of the order was missed since. An unresolved send may be in that part.
    pub(super) has_missed: bool,
}

/// A send of a removed incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FormerSend {
    pub(super) sequence: u64,
    pub(super) ticket: Ticket,
    pub(super) payload: Bytes,
}

/// The state of a member in one view. Members are identified by their position in the view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Membership {
    pub(super) order: Order,
    pub(super) view: u64,
    pub(super) me: usize,
    pub(super) members: Vec<NodeId>,
    pub(super) incarnations: Vec<u64>,
    pub(super) others: Arc<[NodeId]>,
    pub(super) role: Role,
    /// The number of messages of this view that catch-up or the log has already delivered.
    pub(super) delivered_early: u64,
    /// The report of this member, once it is wedged (V2).
    pub(super) report: Option<Report>,
    pub(super) gathering: Option<Gathering>,
    pub(super) queue: Queue,
    pub(super) acks: Acks,
    /// The last lead that this member has announced, or 0. Its next message has a larger time (T13).
    pub(super) lead: u64,
    pub(super) collector: Collector,
    /// For each member, the messages to send again.
    pub(super) resends: Vec<Resend>,
    /// The time when the clock was last sent to all members.
    pub(super) clock_sent: Time,
    pub(super) timers: Timers,
    pub(super) slow: SlowMembers,
    pub(super) transfers: Transfers,
    /// Whether the current input cannot unblock the queue.
    pub(super) stays_blocked: bool,
    /// The ceiling has to be raised when the order reaches this position (V5).
    pub(super) raise_at: u64,
}

/// The timers of a view that are set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Timers {
    pub(super) flush: bool,
    pub(super) heartbeat: bool,
    pub(super) want: bool,
}

/// How far a member takes part in its view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Role {
    /// Whether messages from before the view are missing (V4).
    pub(super) is_behind: bool,
    /// Whether this member sends nothing. A member that is wedged while it is behind stays mute.
    pub(super) is_mute: bool,
    /// The memory of the view, if this node represents an earlier instance (V6).
    pub(super) restored: Option<Memory>,
}

/// The knowledge of an instance about the messages of an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Memory {
    Lost,
    /// The durable log has everything that the earlier instance may have acknowledged (T9).
    Complete,
}

impl Role {
    /// Whether this node represents an earlier instance.
    pub(super) fn is_restored(&self) -> bool {
        self.restored.is_some()
    }
}

impl Multicast {
    pub(super) fn order(&self) -> &Order {
        match &self.membership {
            Some(member) => &member.order,
            None => self.order.as_ref().expect("the order is here or in the membership"),
        }
    }

    pub(super) fn order_mut(&mut self) -> &mut Order {
        match &mut self.membership {
            Some(member) => &mut member.order,
            None => self.order.as_mut().expect("the order is here or in the membership"),
        }
    }
}

impl Order {
    pub(super) fn new(config: Config) -> Self {
        Self {
            incarnation: 0,
            wanted_group: 0,
            clock: 0,
            position: 0,
            unread: 0,
            history: History::new(&config),
            donation: None,
            window: Window::new(config.unstable_bytes_max),
            tickets: VecDeque::new(),
            unanswered: None,
            former: FormerSends::default(),
            previous: None,
            journal: config.durable.then(Journal::default),
            replay: None,
            delivered_again: None,
            logged: Vec::new(),
            is_record_blank: false,
            is_late: false,
            is_leaving: false,
            is_drained: false,
            resent: Tally::default(),
            ignored: Tally::default(),
            config,
        }
    }

    /// Whether delivery pauses because the application has too many unread bytes.
    pub(super) fn is_paused(&self) -> bool {
        self.unread > self.config.unread_bytes_max
    }

    /// The reason to refuse a message of this size, if there is one.
    pub(super) fn refusal(&self, bytes: usize) -> Option<Refusal> {
        if self.is_leaving {
            Some(Refusal::Leaving)
        } else if self.incarnation == 0 {
            Some(Refusal::NotStarted)
        } else if bytes > self.config.message_bytes_max {
            Some(Refusal::TooLarge)
        } else if !self.window.is_open() {
            Some(Refusal::WindowFull)
        } else {
            None
        }
    }

    /// Whether all entries of the durable log are on disk, or there is no such log.
    pub(super) fn is_synced(&self) -> bool {
        self.journal.as_ref().is_none_or(Journal::is_synced)
    }

    /// The number of messages between anchors of the durable log.
    pub(super) fn anchor_interval(&self) -> usize {
        self.config.history_messages_max / 4
    }
}

impl Membership {
    /// Whether this member sends, acknowledges and delivers.
    pub(super) fn is_active(&self) -> bool {
        !self.role.is_mute && self.report.is_none()
    }

    /// The position of another member.
    pub(super) fn peer_position(&self, peer: NodeId) -> Option<usize> {
        self.members.iter().position(|id| *id == peer).filter(|position| *position != self.me)
    }

    /// The last message of this member that was sent. Later ones wait for the disk (T9).
    pub(super) fn sent(&self) -> u64 {
        self.queue.receipts.of(self.me, self.me)
    }
}
