//! The public errors, except [`StorageError`].

use crate::{limits::Limits, storage::StorageError};
use roundelay_core::{
    Name, change,
    gossip::{self, MEMBERS_MAX as NETWORK_MAX, TOPIC_BYTES_MAX},
    id::NameError,
    multicast::{self, SNAPSHOT_BYTES_MAX},
    tokenring::{self, Access, BadLockName, Kind, PERMITS_MAX},
    view::MEMBERS_MAX,
};
use std::{convert::Infallible, io, net::SocketAddr, path::PathBuf, time::Duration};

/// The largest value for [`Group::fences_above`](crate::Group::fences_above): half of all fencing tokens.
pub(crate) const FENCES_ABOVE_MAX: u64 = 1 << 62;

/// The reason why a node did not start. After this error nothing is running or listening.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A name is not valid.
    #[error("{name:?} is not a valid name: {source}")]
    Name {
        /// The name.
        name: String,
        /// The rule that it breaks.
        source: NameError,
    },
    /// Two entries have the same name.
    #[error("{0} is listed twice")]
    ListedTwice(String),
    /// This node is missing from the member list of its group.
    #[error("this node, {0}, is missing from the list of its group")]
    NotInGroup(String),
    /// The member list of the group is too long.
    #[error("a group can have at most {MEMBERS_MAX} members, but {0} are listed")]
    TooManyMembers(usize),
    /// The next node on the ring is not a member.
    #[error("the next node {0} is not in the group")]
    UnknownNext(String),
    /// A neighbor has no address, or the list of [`Group::join`](crate::Group::join) is empty.
    #[error("the address of the neighbor {0} is missing")]
    UnknownNeighbor(String),
    /// The lease is too short or too long.
    #[error("the lease is {0:?}, but must be between 1 s and 30 days")]
    Lease(Duration),
    /// The first fencing token is too large.
    #[error("fencing tokens cannot start above {0}; the maximum is {FENCES_ABOVE_MAX}")]
    FencesAbove(u64),
    /// Only a node that creates its group alone can choose the first fencing token.
    #[error(
        "a group that several nodes create together cannot choose its first fencing token; create it with one \
         node, and let the others join"
    )]
    FencesOfSeveral,
    /// A limit is too large.
    #[error("the limit {name} is {value}, but can be at most {max}")]
    Limit {
        /// The field of [`Limits`].
        name: &'static str,
        /// Its value.
        value: usize,
        /// The maximum.
        max: usize,
    },
    /// A limit is zero, so a protocol could not make progress.
    #[error("the limit {0} must be greater than 0")]
    ZeroLimit(&'static str),
    /// Peers would be suspected between two heartbeats.
    #[error(
        "suspect_min is {suspect_min:?}, but must be at least twice the heartbeat of {heartbeat:?}, which must be \
         greater than 0"
    )]
    Suspicion {
        /// [`Limits::suspect_min`].
        suspect_min: Duration,
        /// [`Limits::heartbeat`].
        heartbeat: Duration,
    },
    /// The time for [`Builder::evict_slow`](crate::Builder::evict_slow) is too short.
    #[error(
        "evict_slow is {after:?}, but must be at least {least:?}, because members report their progress only \
         at intervals"
    )]
    EvictSlow {
        /// The requested time.
        after: Duration,
        /// The minimum.
        least: Duration,
    },
    /// The listen address cannot be resolved.
    #[error("cannot resolve {listen:?}: {source}")]
    Resolve {
        /// The address.
        listen: String,
        /// The error of the resolver.
        source: io::Error,
    },
    /// The node would listen on a network without credentials. Add [credentials](crate::Builder::credentials),
    /// or allow it with [`Builder::insecure`](crate::Builder::insecure).
    #[error(
        "{0} is a network address, and without a key anybody who can reach it would be trusted"
    )]
    NotLoopback(SocketAddr),
    /// Other nodes cannot dial an unspecified address. Listen on a specific one, or use
    /// [`Builder::advertise`](crate::Builder::advertise).
    #[error(
        "other nodes cannot dial {0}; listen on a specific address of this machine, or advertise one"
    )]
    Unspecified(SocketAddr),
    /// The node cannot listen on its address.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the system.
        source: io::Error,
    },
    /// The credentials cannot be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// [`Builder::durable`](crate::Builder::durable) needs [`Builder::data_dir`](crate::Builder::data_dir).
    #[error("durable messages need a data directory")]
    NoDataDir,
    /// The recording cannot be written.
    #[error("cannot write the recording {path}: {source}", path = path.display())]
    Record {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The system provided no thread, timer or random numbers.
    #[error("cannot get resources from the system: {0}")]
    System(io::Error),
}

/// The reason why credentials cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The content of a file is not valid.
    #[error("{} {problem}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The problem.
        problem: String,
    },
    /// The certificate is not valid for the name of this node.
    #[error(
        "the certificate in {} is not valid for {name}; add {name} to its subject alternative names",
        path.display()
    )]
    OtherName {
        /// The file.
        path: PathBuf,
        /// The name of this node.
        name: String,
    },
}

/// A handshake has failed because one side does not accept the key or the certificate of the other.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Distrust(pub(crate) String);

/// The reason why a node has stopped by itself. See [`Node::failure`](crate::Node::failure).
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The node could not write to its data directory, or has lost it. Solve the problem, then start the node again.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Another node has the same name. The one that has come second stops.
    #[error(
        "the name {name} is already used by the node at {address}, which came first; stop the one that is no \
         longer needed, or choose another name for this one"
    )]
    NameTaken {
        /// The name.
        name: Name,
        /// The address of the other node.
        address: String,
    },
    /// The network that the node tried to join has the maximum number of members.
    #[error(
        "the network is full with {NETWORK_MAX} members; stop some of them, or join another network"
    )]
    NetworkFull,
}

/// The reason why a lock was not acquired. The caller holds nothing and no longer waits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// The group has not been created yet, or this node is in none.
    #[error("the token ring has not been started")]
    NotStarted,
    /// This node is in no group, or its group has no lock ([`Group::lock`](crate::Group::lock)).
    #[error("the group of this node does not offer locks")]
    NoLock,
    /// Another client holds the lock, or its holder did not answer in time. Only
    /// [`Node::try_lock`](crate::Node::try_lock) and [`Node::try_lock_as`](crate::Node::try_lock_as) return this.
    #[error("another client holds the lock")]
    NotAvailable,
    /// This node is leaving the group, or [observes](crate::Node::observes). On a machine that is no member, take locks
    /// through an agent, with the crate `roundelay-client`.
    #[error(
        "this node is leaving the group, or only observes it; to take locks on any machine, use an agent and the crate roundelay-client"
    )]
    Leaving,
    /// [`Limits::waiters_max`] or [`Limits::locks_max`] is reached.
    #[error("this node has reached its limit of locks or waiting clients")]
    TooMany,
    /// The group has used up its fencing tokens, after 2^23 views.
    #[error(
        "this group has used up its fencing tokens; create a new group whose tokens start above them"
    )]
    FencesUsedUp,
    /// Other clients use this lock with a different [`Access`].
    #[error("{}", other_kind(*asked, *used))]
    OtherKind {
        /// The requested access.
        asked: Access,
        /// How the lock is used.
        used: Kind,
    },
    /// The name of the lock is not valid.
    #[error(transparent)]
    BadName(#[from] BadLockName),
    /// [`Access::Counted`] has a number of permits that is not allowed.
    #[error("a lock can have 1 to {PERMITS_MAX} permits")]
    NoSuchPermits,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

impl From<Infallible> for LockError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}

fn other_kind(asked: Access, used: Kind) -> String {
    let with_permits =
        |count: u16| format!("with {count} permit{}", if count == 1 { "" } else { "s" });

    let used = match used {
        Kind::Counted(count) => with_permits(count),
        Kind::Plain | Kind::Unused => "without permits".into(),
    };
    let asked = match asked {
        Access::Exclusive => "exclusively".into(),
        Access::Shared => "shared".into(),
        Access::Counted(count) => with_permits(count),
    };

    format!(
        "others use this lock {used}, not {asked}; use it in the same way, or choose another name"
    )
}

impl LockError {
    pub(crate) fn from_refusal(refusal: tokenring::Refusal, asked: Access) -> Self {
        use tokenring::Refusal;

        match refusal {
            Refusal::OtherKind(used) => Self::OtherKind { asked, used },
            Refusal::NoSuchPermits => Self::NoSuchPermits,
            Refusal::NotStarted => Self::NotStarted,
            // The last two only go to callers that have given up.
            Refusal::NotAvailable | Refusal::Cancelled | Refusal::NotHeld => Self::NotAvailable,
            Refusal::Leaving => Self::Leaving,
            Refusal::TooMany => Self::TooMany,
            Refusal::FencesUsedUp => Self::FencesUsedUp,
        }
    }
}

/// The reason why a guard lost its lock. See [`Guard::lost`](crate::Guard::lost).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Loss {
    /// The lease expired, because this node could not reach a majority of the group.
    #[error("the lease expired, because this node could not reach a majority of the group")]
    LeaseEnded,
    /// The group removed this node.
    #[error("the group removed this node")]
    Excluded,
    /// The lock moved to another member when the view changed.
    #[error("the lock moved to another member when the group changed")]
    Elsewhere,
    /// The node has stopped, or is leaving.
    #[error("the node has stopped")]
    Stopped,
}

impl From<tokenring::Loss> for Loss {
    fn from(loss: tokenring::Loss) -> Self {
        match loss {
            tokenring::Loss::LeaseEnded => Self::LeaseEnded,
            tokenring::Loss::Excluded => Self::Excluded,
            tokenring::Loss::Elsewhere => Self::Elsewhere,
        }
    }
}

/// The reason why a message was not sent. Unless a variant says otherwise, the message is never delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// This node is in no group, or its group has no total order ([`Group::order`](crate::Group::order)).
    #[error("ordered messages are disabled on this node")]
    NoOrder,
    /// The message is larger than [`Limits::message_bytes_max`].
    #[error("the message is larger than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// The message is larger than the share of this node in [`Limits::unstable_bytes_max`]. Or the window stays
    /// full, because the sending task does not read its [deliveries](crate::Node::deliveries).
    #[error(
        "the message does not fit into the send window of this node: it is too large, or too many deliveries are unread"
    )]
    WindowFull,
    /// This node is leaving the group, or [observes](crate::Node::observes).
    #[error("this node is leaving the group, or only observes it")]
    Leaving,
    /// The message may have been delivered. The group removed this node, and no longer retains the messages of
    /// that time. Or the sending task has to read its [deliveries](crate::Node::deliveries) first.
    #[error("it is unknown whether the message was delivered")]
    Unknown,
    /// The node has stopped. If it had accepted the message, the message may still be delivered.
    #[error("the node has stopped")]
    Stopped,
}

impl SendError {
    pub(crate) fn from_refusal(refusal: multicast::Refusal, limits: &Limits) -> Self {
        use multicast::Refusal;

        match refusal {
            Refusal::NotStarted => Self::NoOrder,
            Refusal::TooLarge => Self::TooLarge { limit: limits.message_bytes_max },
            Refusal::WindowFull => Self::WindowFull,
            Refusal::Leaving => Self::Leaving,
            Refusal::Unknown => Self::Unknown,
        }
    }
}

/// The reason why [`SnapshotRequest::answer`](crate::SnapshotRequest::answer) rejected a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The state is larger than [`SNAPSHOT_BYTES_MAX`]. The other member asks elsewhere, or misses the messages.
    #[error(
        "the state has {bytes} bytes, but a snapshot can have at most {SNAPSHOT_BYTES_MAX}; make it smaller, \
         or increase Limits::history_messages_max so that members need no snapshot"
    )]
    TooLarge {
        /// The size of the state, in bytes.
        bytes: usize,
    },
}

/// The reason why a rumor was not published. Unless a variant says otherwise, no node has received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// Gossip is disabled on this node. See [`Builder::gossip`](crate::Builder::gossip).
    #[error("gossip is disabled on this node")]
    NoGossip,
    /// The rumor is larger than [`Limits::rumor_bytes_max`].
    #[error("the message is larger than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// No neighbor has confirmed the earlier rumors, and [`Limits::retention_bytes`] is reached.
    #[error("too many messages are waiting to be sent; try again later")]
    Full,
    /// The node has stopped. Other nodes may still receive the rumor.
    #[error("the node has stopped")]
    Stopped,
}

impl PublishError {
    pub(crate) fn from_refusal(refusal: gossip::Refusal, limits: &Limits) -> Self {
        match refusal {
            gossip::Refusal::TooLarge => Self::TooLarge { limit: limits.rumor_bytes_max },
            gossip::Refusal::Full => Self::Full,
        }
    }
}

/// The reason why a call that names its topic with a string has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The name of the topic is not valid.
    #[error("a topic must have 1 to {TOPIC_BYTES_MAX} bytes and no control characters")]
    BadName,
    /// The topic is valid, but the rumor was not published.
    #[error(transparent)]
    Publish(#[from] PublishError),
}

/// The reason why [`Node::force`](crate::Node::force) did not recover a group. The group is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForceError {
    /// A precondition is not met, or a member has not agreed.
    #[error(transparent)]
    Refused(change::ForceError),
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}

/// The reason why [`Node::forget`](crate::Node::forget) did not remove a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForgetError {
    /// This node knows no member of that name.
    #[error("no member of that name is known")]
    Unknown,
    /// The member is running. Call [`Node::leave`](crate::Node::leave) there instead.
    #[error("the member is running; use `leave` on its machine instead")]
    Alive,
    /// The node is still a member, or the witness of a view without a majority. A majority removes a member within
    /// seconds. Otherwise start it, or see [`Node::force`](crate::Node::force).
    #[error(
        "it is still a member, or the witness; if the group has no majority without it, start it. Only if it is \
         switched off for good, use `force`"
    )]
    Needed,
    /// This node is not in a group at the moment. Ask another one.
    #[error("this node is not in a group at the moment; ask another one")]
    Outside,
    /// The node has stopped.
    #[error("the node has stopped")]
    Stopped,
}
