//! The settings, messages, commands, events and reports of the lock.

use crate::{id::NodeId, time::Time, view::View};
use alloc::vec::Vec;
use core::time::Duration;

pub use crate::view::{
    lock::{Kind, Mode, Placed, Placement, Taken},
    lock_name::LockName,
};

/// The most permits that a counted lock can have.
pub const PERMITS_MAX: u16 = 1000;

/// How a client wants to hold a lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Access {
    /// The client holds the lock alone.
    #[default]
    Exclusive,
    /// The client shares the lock with other readers.
    Shared,
    /// The client takes one of this many permits (1 to [`PERMITS_MAX`]).
    Counted(u16),
}

/// Settings of the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub me: NodeId,
    /// How long an idle node keeps a circulating token.
    pub hold: Duration,
    /// How many local waiters are served before the token is passed on.
    pub turn: usize,
    /// How many local clients may wait, over all locks.
    pub waiters_max: usize,
    /// How many locks this node can remember.
    pub locks_max: usize,
    /// How long a message waits for its acknowledgement before it is repeated. Acknowledgements are delayed by a
    /// quarter of this, so that one answers many messages.
    pub repeat: Duration,
    /// How long a `try` waits for the answer of the holder.
    pub try_timeout: Duration,
    /// How long an unused lock is remembered. Its token returns to its home after one to two times
    /// this span, and is forgotten there after a similar delay. With `None`, locks are remembered
    /// until the view ends.
    pub idle: Option<Duration>,
}

/// The token of a lock, which carries the shared state of the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Token {
    /// The sequence of the last grant; the fence is `(view − 1) << 40 | sequence` (H10).
    pub sequence: u64,
    /// How many hops a circulating token has made.
    pub hops: u64,
    /// By position: the number of the newest known request. The member waits if it is larger than `served`.
    pub wanted: Vec<u64>,
    /// By position: the number of the newest request that was served.
    pub served: Vec<u64>,
    /// Whether the token replaces one that was lost, or may have been. It is granted only when guards from the lost
    /// one have expired. The first grant clears this.
    pub fresh: bool,
    /// How the lock is used.
    pub kind: Kind,
    /// The permits that are in use, and perhaps some that have ended: one entry for each member. The member that has
    /// the token is not listed.
    pub taken: Vec<Taken>,
}

/// A message between members of one view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// The view of the sender. Members of other views ignore the message (H17).
    pub view: u64,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Body {
    /// The token of a lock. Repeated until acknowledged.
    Pass {
        /// Counts the passes from this sender to this receiver. This number alone identifies duplicates (H1, H9).
        number: u64,
        /// The name of the lock.
        lock: LockName,
        /// The token.
        token: Token,
    },
    /// Acknowledges passes.
    PassAck(Received),
    /// A member wants a lock. The request follows the token, and each member on the way records it (§5).
    Request {
        /// The name of the lock.
        lock: LockName,
        /// The position of the requester.
        requester: u16,
        /// The number of the request, from one counter per instance (H13).
        number: u64,
        /// How many nodes have forwarded it.
        hops: u16,
    },
    /// Confirms that a request is recorded in the token. A member that gets the token soon needs no confirmation.
    Recorded {
        /// The name of the lock.
        lock: LockName,
        /// The number of the request.
        number: u64,
    },
    /// A client wants a lock only if it is free. The try is forwarded to the member with the
    /// token, and not recorded.
    Try {
        /// The name of the lock.
        lock: LockName,
        /// The position of the requester.
        requester: u16,
        /// The number of the try.
        number: u64,
        /// How many nodes have forwarded it.
        hops: u16,
    },
    /// Refuses a try, or a request that the home has no room for.
    Busy {
        /// The name of the lock.
        lock: LockName,
        /// The number of the try or request.
        number: u64,
    },
    /// Asks which permits are still in use, because a client waits for them. The member with the token repeats this,
    /// and each time it is answered (H14).
    Recall {
        /// The name of the lock.
        lock: LockName,
        /// The newest fence that the token lists.
        fence: u64,
    },
    /// Answers which permits are still in use.
    Returned {
        /// The name of the lock.
        lock: LockName,
        /// The fence of the recall, so that a late answer does not end a newer permit (H8).
        fence: u64,
        /// The permits up to that fence that are in use.
        slots: Vec<u16>,
    },
    /// Exchanges clock readings for the lease (§4, rule 1). A member sends none after its promise to end the view.
    Stamp {
        /// The sender's clock, in nanoseconds.
        stamp: u64,
        /// The newest reading that the receiver has sent, or 0.
        echo: u64,
        /// Whether the sender needs an answer at once.
        answer: bool,
        /// Always true, and never read. Recordings have this field.
        shares: bool,
    },
}

/// The report of a member about the end of a view (H1). It is the same for every ballot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The tokens that the member has.
    pub held: Vec<Known>,
    /// The passes that are not acknowledged.
    pub sent: Vec<Sent>,
    /// By position: the passes that have arrived from there.
    pub received: Vec<Received>,
    /// The locks that exist and have their home at this member (H2).
    pub home: Vec<LockName>,
    /// The locks that clients of the member have.
    pub guards: Vec<LockName>,
    /// The permits that clients of the member have (H8).
    pub permits: Vec<Permits>,
}

/// The permits of one lock, in the report of a member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Permits {
    /// The name of the lock.
    pub lock: LockName,
    /// How it is used.
    pub kind: Kind,
    /// The fence of the newest permit.
    pub fence: u64,
    /// The permits in use, counted from 0.
    pub slots: Vec<u16>,
}

/// A token in a report.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Known {
    /// The name of the lock.
    pub lock: LockName,
    /// The sequence of its last grant in this view.
    pub sequence: u64,
    /// How many hops it has made, if it circulates.
    pub hops: u64,
    /// Whether the token has not been granted since it replaced a lost one.
    pub fresh: bool,
    /// How the lock is used.
    pub kind: Kind,
    /// One bit for each position with permits that the token lists.
    pub taken: u64,
}

/// A pass that is not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Sent {
    /// The position of the receiver.
    pub to: u16,
    /// The number of the pass.
    pub number: u64,
    /// The token, as it was sent.
    pub token: Known,
}

/// The passes that have arrived over one link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Received {
    /// All passes up to this number have arrived.
    pub up_to: u64,
    /// These later passes have arrived, too.
    pub also: Vec<u64>,
}

/// The timers of the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Send acknowledgements.
    Acknowledge,
    /// Repeat messages that were not acknowledged.
    Repeat,
    /// Pass the circulating token on.
    Hold,
    /// Check whether the lease has ended.
    Lease,
    /// Grant locks whose embargo is over.
    Embargo,
    /// Forget locks that nobody uses.
    Idle,
}

/// The number of a wait. The application chooses it, and uses it once per instance.
pub type Ticket = u64;

/// The commands of the application and the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Begin a view. The first view of an instance is the one of its bootstrap, or the one that admits it.
    Install {
        /// The view.
        view: View,
        /// Where the tokens are.
        placement: Placement,
        /// Whether this instance was not a member of the view before.
        joins: bool,
    },
    /// Freeze the state of this view for [`TokenRing::report`](super::TokenRing::report) (V2, H6).
    Wedge,
    /// Drop all guards, because the group continues without this instance (H7).
    Out,
    /// Send stamps, with a heartbeat.
    Beat,
    /// Get the lock, answered by [`Event::Granted`] or [`Event::Refused`].
    Lock {
        /// The name of the lock.
        lock: LockName,
        /// The number of this wait.
        ticket: Ticket,
        /// How the client holds the lock.
        access: Access,
        /// Whether to wait if the lock is in use.
        wait: Wait,
    },
    /// Release the lock, or stop waiting for it.
    Unlock {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
    },
    /// Dismiss all clients, because this member leaves with the next view.
    Leave,
    /// Let clients keep their locks when this member leaves. Others get these locks when the lease is over.
    Abandon,
    /// Release the lock, and wait for it again. The token carries the new request, so it costs no message.
    Relock {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
        /// The number of the new wait.
        next: Ticket,
        /// How the client wants to hold the lock next.
        access: Access,
    },
}

/// Whether a client waits for a lock that is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Wait {
    /// The client waits.
    Queue,
    /// The client is refused.
    Try,
}

/// The events of the lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// The lock was granted.
    Granted {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
        /// The fencing token: larger than that of any earlier grant of this lock.
        fence: u64,
        /// How the client holds the lock.
        access: Access,
        /// The permit of a counted lock, from 0. Other locks have permit 0.
        slot: u16,
    },
    /// The lock was released.
    Released {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
        /// Its fencing token.
        fence: u64,
    },
    /// The wait ended without a grant.
    Refused {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
        /// The cause.
        reason: Refusal,
    },
    /// A circulating token arrived here.
    Token {
        /// The view.
        view: u64,
        /// How many hops it has made.
        hop: u64,
        /// The member that passed the token.
        from: NodeId,
    },
    /// A lock waits for this unreachable member.
    WaitingFor(NodeId),
    /// A guard is no longer valid.
    Lost {
        /// The name of the lock.
        lock: LockName,
        /// The number of the wait.
        ticket: Ticket,
        /// Its fencing token.
        fence: u64,
        /// The cause.
        reason: Loss,
    },
    /// A lost token is replaced at this member.
    Regenerated {
        /// The name of the lock.
        lock: LockName,
    },
    /// A lock has used up the fences of this view, so the node has to end the view (H10).
    FencesUsedUp,
}

/// Why a guard is no longer valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Loss {
    /// The lease has ended, because no quorum has answered this node in time.
    LeaseEnded,
    /// The group continues without this node.
    Excluded,
    /// The token was placed elsewhere in a new view.
    Elsewhere,
}

/// Why a wait ended without a grant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// This node is in no view yet.
    NotStarted,
    /// The lock is in use, or the answer did not come in time.
    NotAvailable,
    /// The wait was cancelled by `Unlock`.
    Cancelled,
    /// This node is leaving.
    Leaving,
    /// This node has too many waiters or locks.
    TooMany,
    /// The group has used up all fences.
    FencesUsedUp,
    /// The lock is used in another way.
    OtherKind(Kind),
    /// A lock cannot have this number of permits.
    NoSuchPermits,
    /// There is no such wait, or no such hold.
    NotHeld,
}

/// The state of the lock protocol for status reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Status {
    /// The locks that this node knows.
    pub locks: Vec<LockStatus>,
    /// How many passes are not acknowledged.
    pub unacknowledged: usize,
    /// An unreachable member that a lock waits for.
    pub waiting_for: Option<NodeId>,
    /// Until when grants are valid, on the clock of this node. It is [`Time::MAX`] if this node is a quorum.
    pub lease_until: Time,
    /// Until when tokens may wait for guards of lost instances to expire.
    pub embargo_until: Time,
    /// How many invalid messages were ignored.
    pub ignored: u64,
}

/// The state of one lock, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockStatus {
    /// The name of the lock.
    pub lock: LockName,
    /// Whether this node has the token.
    pub token: bool,
    /// The newest fence of a local holder.
    pub fence: Option<u64>,
    /// How the lock is held.
    pub access: Access,
    /// The known holders. Permits of other members may have ended since.
    pub holders: Vec<Holder>,
    /// The sequence of the last grant known here.
    pub sequence: u64,
    /// How many local clients wait.
    pub waiters: usize,
    /// Other waiting members, in the order of their turns.
    pub wanted_by: Vec<NodeId>,
    /// How many hops a circulating token had made when it was last here.
    pub hops: u64,
    /// The member that the token was passed to, if it is not here.
    pub passed_to: Option<NodeId>,
}

/// A client that has a lock, or a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Holder {
    /// The member of the client.
    pub member: NodeId,
    /// The fence. For permits of another member, it is the newest one.
    pub fence: u64,
    /// The permit of a counted lock.
    pub slot: u16,
}
