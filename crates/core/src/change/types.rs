//! The settings, messages, commands and events of the view change.

use super::completeness::Completeness;
use crate::{
    branch::Branch,
    id::{InstanceId, Name, NodeId},
    multicast, tokenring,
    view::{Ballot, Value, View},
};
use alloc::{boxed::Box, vec::Vec};
use core::{fmt, time::Duration};

/// Configuration of the view change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The name of this node.
    pub name: Name,
    /// The id of this instance.
    pub life: InstanceId,
    /// The member before which this node is inserted on the ring when it joins.
    pub next: Option<Name>,
    /// How long a link may be down before the peer is suspected: long enough to reconnect.
    pub grace: Duration,
    /// The time-out for a proposer until the next one takes over, and for reports beyond a quorum.
    pub patience: Duration,
    /// The interval between repetitions of unanswered messages.
    pub repeat: Duration,
    /// How long a member may delay the total order before it is removed, if there is a limit (V11).
    pub evict_slow: Option<Duration>,
}

/// A message between members and joiners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// The group id. Messages of other groups are ignored.
    pub cluster: u64,
    /// The view whose end is being decided, or that is installed.
    pub view: u64,
    /// The contents.
    pub body: Body,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Body {
    /// "I am in this view and can hear these members." Sent with heartbeats and on changes (V10).
    Beat {
        /// A bit for each position. The sender's own bit is set, unless it is late (V16).
        hears: u64,
        /// The joiners that the sender can hear (V4).
        joiners: Vec<InstanceId>,
        /// The promised ballot, if the sender is wedged.
        wedged: Option<Ballot>,
        /// The sender's progress in the total order (V11).
        pace: multicast::Pace,
    },
    /// Phase 1a: "Promise to ignore smaller ballots."
    Prepare {
        /// The ballot.
        ballot: Ballot,
    },
    /// Phase 1b: "I am wedged. This is what I have accepted, and my state."
    Promise {
        /// The ballot.
        ballot: Ballot,
        /// The value accepted in the largest smaller ballot.
        accepted: Option<Box<(Ballot, Value)>>,
        /// The report, which is the same for every ballot of this view (V2).
        report: Box<Report>,
    },
    /// "I have promised this larger ballot."
    Refuse {
        /// The promised ballot.
        promised: Ballot,
    },
    /// Phase 2a: "Accept this value."
    Accept {
        /// The ballot.
        ballot: Ballot,
        /// The value.
        value: Box<Value>,
    },
    /// Phase 2b: "I have accepted the value and hold all messages of its cut."
    Accepted {
        /// The ballot.
        ballot: Ballot,
    },
    /// "This value follows the view." Sent to members that are behind (V1).
    Decided {
        /// The value.
        value: Box<Value>,
    },
    /// "What follows my view?"
    Ask,
    /// "Admit me." Sent by an instance that is not a member and has caught up.
    Join {
        /// The name of the node.
        name: Name,
        /// The instance that asks.
        life: InstanceId,
        /// The member before which the joiner wants to stand on the ring.
        next: Option<Name>,
        /// The members that the joiner can hear. It needs links to and from all of them (V4).
        hears: Vec<NodeId>,
        /// Always true, and never read. Recordings have this field.
        shares: bool,
    },
    /// "I cannot admit you."
    JoinRefused {
        /// The reason.
        reason: JoinRefusal,
    },
    /// "Leave me out of the next view." My clients are gone and my messages have positions.
    Leave,
    /// "I am on this branch." Sent to nodes that may be on another one, in whatever group (V12).
    Claim(Box<Claim>),
}

/// The branch of a node, and whether it works there (V12).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Claim {
    /// The newest view of the node, with its history.
    pub branch: Branch,
    /// Whether the view lists the node.
    pub is_listed: bool,
    /// Whether the node can grant locks and order messages.
    pub condition: Condition,
}

/// Whether a node can grant locks and order messages (V12).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Condition {
    /// The node is a member with a quorum and a lease.
    Working,
    /// The node has no quorum or no lease, or is not a member.
    Waiting,
    /// The node has waited too long beside a branch that works, and is ready to give way.
    Stalled,
}

impl Body {
    /// The value that was decided or may be decided.
    pub(super) fn value(&self) -> Option<&Value> {
        match self {
            Self::Accept { value, .. } | Self::Decided { value } => Some(value),
            Self::Promise { accepted, .. } => accepted.as_ref().map(|accepted| &accepted.1),
            _ => None,
        }
    }
}

/// The reason why a joiner is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum JoinRefusal {
    /// Another instance with this name is a reachable member. Only recordings have this.
    NameTaken,
    /// The view has the largest possible number of members.
    Full,
    /// A member and the joiner cannot hear each other (V4).
    Unheard {
        /// The node that cannot be heard.
        of: NodeId,
        /// The node that cannot hear it.
        by: NodeId,
    },
}

/// The state of a wedged member (V2). It is the same for every ballot of its view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The reporting instance. It has no memory of the view if that lists another one (V6).
    pub life: Option<InstanceId>,
    /// Whether the member wants to leave, and whether it has all data.
    pub flags: Flags,
    /// The state of the total order, or `None` without memory (V4, V6).
    pub order: Option<multicast::Report>,
    /// The state of the lock, or `None` without memory (H3).
    pub lock: Option<tokenring::Report>,
    /// No larger position was assigned here (V5).
    pub ceiling: u64,
}

/// Some facts of a [`Report`]. They share a byte, because recordings store the fields of a report by position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Flags(u8);

impl Flags {
    const RENEWED_AHEAD: u8 = 1 << 3;

    /// Combines the facts.
    pub fn new(leaves: bool, completeness: Completeness) -> Self {
        Self(u8::from(leaves) | (completeness as u8) << 1)
    }

    /// Adds whether the member [may have renewed holds ahead](Report::has_renewed_ahead).
    #[must_use]
    pub fn renewed_ahead(self, has_renewed: bool) -> Self {
        if has_renewed { Self(self.0 | Self::RENEWED_AHEAD) } else { self }
    }
}

impl Report {
    /// Whether the member wants to leave.
    pub fn leaves(&self) -> bool {
        self.flags.0 & 1 == 1
    }

    /// Whether the member has all confirmed values and job records (V17).
    pub fn completeness(&self) -> Completeness {
        match self.flags.0 >> 1 & 0b11 {
            0 => Completeness::Complete,
            1 => Completeness::Doubtful,
            _ => Completeness::Lacking,
        }
    }

    /// Whether the member may have renewed holds ahead before its last promise (L18).
    pub fn has_renewed_ahead(&self) -> bool {
        self.flags.0 & Flags::RENEWED_AHEAD != 0
    }
}

/// The timers of the view change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// A link has been down for the grace period.
    Grace,
    /// Unanswered messages must be repeated.
    Repeat,
    /// The time for the previous proposer, or for further reports, is over.
    Patience,
}

/// A command of the application or the stack.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Begin in view 1 of this group as a member.
    Found {
        /// The group id.
        cluster: u64,
        /// View 1 and its initial state.
        value: Box<Value>,
    },
    /// Join an existing group.
    Join {
        /// The group id.
        cluster: u64,
    },
    /// This peer can be heard and is active in the same group.
    Trust(NodeId),
    /// This peer can no longer be heard.
    Suspect {
        /// The peer.
        peer: NodeId,
        /// Whether the link to the peer failed, and may soon be restored.
        link: bool,
    },
    /// The local progress in the total order and that of the others. Passed on with the next
    /// heartbeat (V11), at the start of a view, and after a newcomer has caught up.
    Pace(multicast::Pace),
    /// A heartbeat is due.
    Beat,
    /// The state of the lock and the total order, in answer to [`Event::Wedged`].
    Report {
        /// The state of the total order, or `None` while this member is mute (V4).
        order: Option<multicast::Report>,
        /// The state of the lock.
        lock: Option<Box<tokenring::Report>>,
    },
    /// The state of the total order that an earlier instance stored (T9). Passed before the start.
    Remember(multicast::Report),
    /// All messages of the cut are present, in answer to [`Event::Gather`].
    Gathered,
    /// Some messages of the cut are missing everywhere.
    Lacking,
    /// This peer sent a message for this view, while this node is in another one or wedged.
    Stray {
        /// The peer.
        peer: NodeId,
        /// The view.
        view: u64,
    },
    /// The assigned positions approach the ceiling (V5).
    Raise {
        /// The last assigned position.
        position: u64,
    },
    /// The fences of this view are used up. The next view has new ones and the same members (H10).
    Renew,
    /// This joiner has caught up and can ask to be admitted.
    Ready,
    /// Leave the group. The lock and the total order have finished.
    Leave,
    /// Continue without a quorum, as another group. These members are lost for good (V9).
    Force(Vec<Name>),
    /// Another branch has reached this view. End the current one, to get larger fences (V12).
    Exceed(u64),
}

/// An event of the view change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// For the stack: an earlier instance was a member of this view. This one is mute in it: it has
    /// no memory of the view and takes part only in deciding its end (V6).
    Restored {
        /// The last installed value.
        value: Box<Value>,
    },
    /// For the stack: freeze the lock and the total order, and report their state (V2).
    Wedged,
    /// For the stack: fetch the missing messages of this cut (T7).
    Gather {
        /// The cut.
        cut: Box<multicast::Cut>,
        /// The messages that each member holds.
        holders: Vec<multicast::Holder>,
        /// Whether all messages are required, even if this node delivers none of them (V6). A new
        /// value may still be replaced by another one, or by one with a loss.
        insists: bool,
    },
    /// For the stack: this view begins.
    Installed {
        /// The decided value.
        value: Box<Value>,
        /// Whether this instance was not a member before.
        joins: bool,
    },
    /// For the stack: the group continues without this instance.
    Out {
        /// Whether this instance asked to leave and is no longer needed.
        left: bool,
        /// Whether this instance delayed the total order for too long (V11).
        slow: bool,
    },
    /// This node lost or regained its quorum.
    Quorum {
        /// True if the quorum is back.
        regained: bool,
    },
    /// The group refuses to admit this instance.
    JoinRefused(JoinRefusal),
    /// The recovery without a quorum was refused.
    ForceRefused(ForceError),
    /// This instance has given up its branch and its locks, and takes no further part in a group
    /// (V12). The driver sets the stored data aside before the next record replaces it, and ends
    /// the instance. The next one joins the other branch.
    GaveWay {
        /// A member of the other branch.
        to: NodeId,
    },
    /// Another branch has been heard for a while, and neither side can give way safely (V12).
    Split {
        /// A node of the other branch.
        from: NodeId,
    },
    /// The driver saves this with the next record, and gives it to the next instance (V17).
    Completeness(Completeness),
}

/// The reason why a recovery without a quorum is refused (V9).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ForceError {
    /// This node is not a member of a view that could end.
    NotAMember,
    /// A recovery is already running.
    UnderWay,
    /// There is no such member.
    Unknown {
        /// The given name.
        name: Name,
        /// The members.
        members: Vec<Name>,
    },
    /// A member that was declared dead is running.
    Alive {
        /// The name of the node.
        name: Name,
        /// The member that can hear the node.
        by: Name,
    },
    /// These members were not declared dead and cannot be heard.
    Missing(Vec<Name>),
    /// These members can be heard and have not agreed in time.
    Unanswered(Vec<Name>),
    /// The remaining members are a quorum and can continue without recovery.
    Majority,
    /// There are no larger view numbers.
    UsedUp,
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

/// The status of the view change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "facts that do not depend on one another")]
pub struct Status {
    /// The installed view.
    pub view: Option<View>,
    /// Whether this node is a member of it.
    pub member: bool,
    /// Whether this node is wedged.
    pub wedged: bool,
    /// Whether this node restarted and takes part only in deciding the end of the view (V6).
    pub mute: bool,
    /// Whether this node and a quorum can hear each other.
    pub quorum: bool,
    /// The members that this node cannot hear, or that run without knowing of the view.
    pub unheard: Vec<NodeId>,
    /// The members that call themselves late, which may include this one (V16).
    pub late: Vec<NodeId>,
    /// Whether every member has reported in this view that it has caught up (V4).
    pub complete: bool,
    /// Whether the view cannot end, because no member in reach vouches for the values and job records (V17).
    pub awaits_data: bool,
    /// The number of ignored messages that no correct node could have sent.
    pub ignored: u64,
}
