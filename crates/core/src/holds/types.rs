//! The messages, commands and events of holds.

use super::{
    disk::{Save, Saved},
    hold::{Hold, HoldId, Note, Terms},
};
use crate::{
    id::Name,
    tokenring::{Access, LockName, Ticket},
};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// A message between members of one view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// The view of the sender. Members of other views ignore the message (L8).
    pub view: u64,
    /// The content.
    pub body: Body,
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Body {
    /// Changes for the table of each member. The sender sends the next ones when all members have replied.
    Changes {
        /// The number of the exchange. It grows with each exchange of the sender.
        number: u64,
        /// The changes, in order.
        changes: Vec<Change>,
    },
    /// Confirms changes. A member with a disk has saved them (L11).
    Changed {
        /// The number of the exchange.
        number: u64,
        /// The new holds that the member has no room for, and for each break a hold that it does not have.
        refused: Vec<HoldId>,
        /// Whether the member keeps its holds across a restart.
        has_disk: bool,
        /// The number of holds that the member has now. It is never read, but recordings have it.
        holds: u64,
    },
    /// Restarts the timers of holds (L3).
    Renew {
        /// The number of the exchange.
        number: u64,
        /// The holds.
        ids: Vec<HoldId>,
    },
    /// Confirms a renewal.
    Renewed {
        /// The number of the exchange.
        number: u64,
        /// The holds that cannot be renewed at the member.
        refused: Vec<HoldId>,
    },
    /// A restarted member asks for the holds with which the view ends, because it proposes the next one (L13).
    AskTable,
    /// Answers [`Body::AskTable`].
    Table {
        /// The holds, in their stored form.
        table: Bytes,
        /// False if they come from a disk, which may be an old copy.
        is_complete: bool,
    },
    /// A newcomer asks for the remaining times of the holds (L10).
    AskTimers {
        /// The number of the exchange.
        number: u64,
    },
    /// Answers [`Body::AskTimers`].
    Timers {
        /// The number of the exchange.
        number: u64,
        /// For each hold, the time until the sender closes it.
        left: Vec<(HoldId, Duration)>,
    },
    /// Like [`Body::Renew`], among wedged members (L18).
    RenewAhead {
        /// The number of the exchange.
        number: u64,
        /// The holds.
        ids: Vec<HoldId>,
    },
    /// Confirms a renewal ahead.
    RenewedAhead {
        /// The number of the exchange.
        number: u64,
        /// The holds that cannot be renewed at the member.
        refused: Vec<HoldId>,
        /// The positions that have to reply as well.
        needed: u64,
    },
}

/// A change of the table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Change {
    /// Adds a hold (L1).
    Take(Box<Hold>),
    /// Breaks holds (L7).
    Break {
        /// The holds.
        ids: Vec<HoldId>,
        /// Who breaks them.
        by: Note,
    },
    /// Closes a hold whose holder has stopped (L6).
    Close(HoldId),
    /// Removes a hold that all members have closed (L6).
    End(HoldId),
    /// Has no effect. Only recordings have this.
    Switch(u64),
}

/// The timers of holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Timer {
    /// Repeat messages that have no reply, and send the renewals that wait.
    Tick,
    /// Close the holds that were not renewed.
    Expiry,
}

/// The commands of the application and the driver. A request gets [`Event::Answered`] with its ticket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Command {
    /// This node has a disk, with this content. A driver that saves records must give this command directly after
    /// the start, and must then handle [`Event::Save`].
    Load(Box<Saved>),
    /// All saves up to this number are durable.
    Saved(u64),
    /// Store a granted lock as a hold, answered by [`Answer::Taken`]. Keep the guard until the answer, and release it
    /// then.
    Take {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the lock.
        lock: LockName,
        /// The fencing token of the guard.
        fence: u64,
        /// The access of the guard.
        access: Access,
        /// The permit of the guard.
        slot: u16,
        /// The holder, and the time to live.
        terms: Box<Terms>,
    },
    /// Renew holds, answered by [`Answer::Renewed`].
    Renew {
        /// The number of this request.
        ticket: Ticket,
        /// The holds.
        ids: Vec<HoldId>,
    },
    /// End a hold whose holder has stopped, answered by [`Answer::Released`].
    Release {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the hold.
        lock: LockName,
        /// The hold.
        id: HoldId,
        /// Whether the caller has seen the holder stop. Otherwise it can release only a detached hold.
        is_holder: bool,
    },
    /// Break all holds of a lock, answered by [`Answer::Broken`].
    Break {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the lock.
        lock: LockName,
        /// The person who breaks the lock. The holders learn this.
        by: Note,
    },
    /// Has no effect. Only recordings have this.
    Switch {
        /// The number of this request.
        ticket: Ticket,
        /// Whether clients can take holds.
        is_on: bool,
    },
    /// Get an ordinary guard beside a hold, before all waiting clients (L14). The lock protocol answers, as for
    /// [`Command::Lock`](crate::tokenring::Command::Lock) with this ticket. Others give up the token for this only
    /// while [`Holds::obstacle`](super::Holds::obstacle) names a reason.
    Return {
        /// The number of the wait.
        ticket: Ticket,
        /// The lock of the hold.
        lock: LockName,
        /// The hold.
        id: HoldId,
    },
    /// Give up a request, which gets no answer. A take is undone; other requests may still take effect.
    Cancel(Ticket),
    /// Like [`Command::Take`], for a caller that chooses the id. It can then release the hold if the answer is lost.
    TakeAs {
        /// The number of this request.
        ticket: Ticket,
        /// The hold. No other take may ever have the same id, because a late release would end both.
        hold: Box<Hold>,
    },
    /// Like [`Command::Break`], for some holders of the lock.
    BreakOnly {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the lock.
        lock: LockName,
        /// The person who breaks the lock.
        by: Note,
        /// The [fencing tokens](Hold::holder_fence) of the holders.
        fences: Vec<u64>,
    },
}

/// The events of holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// A request has ended.
    Answered {
        /// The number of the request.
        ticket: Ticket,
        /// The result.
        answer: Answer,
    },
    /// For the driver: make this durable, after all earlier saves, and answer with [`Command::Saved`].
    Save(Box<Save>),
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Answer {
    /// All members have this hold.
    Taken(Box<Hold>),
    /// The result for each hold, in the order of the request.
    Renewed(Vec<Renewal>),
    /// The hold has ended at all members.
    Released,
    /// These holds can no longer be renewed. Their states are those before the request.
    Broken(Vec<Hold>),
    /// The request has failed.
    Refused(Refusal),
}

/// The result of a renewal for one hold.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Renewal {
    /// The hold is valid for this long, counted from the moment at which the holder *sent* its request (L4).
    Extended(Duration),
    /// The hold was broken. The holder has to stop, and to release it.
    Broken(Note),
    /// There is no such hold. It was released, has expired, or never existed.
    Ended,
    /// The hold is not extended, but may still be valid. Ask again.
    Undecided,
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Refusal {
    /// This node is not a member of a view. A request that was under way may still take effect.
    Outside,
    /// The hold needs a disk at every member, and this one has none (L11).
    NoDisk(Name),
    /// The table is full, or too many requests wait.
    TooMany,
    /// The guard has not lasted until all members had the hold (L1).
    Lost,
    /// This person or program has broken the hold before its take was complete. The client has to stop (L7).
    Broken(Note),
    /// The take has lasted longer than its time to live. The guard may still be valid.
    TooLate,
    /// There is no such hold. It was released, has expired, or never existed.
    Unknown,
    /// The hold belongs to this other lock.
    OtherLock(LockName),
    /// The hold belongs to a running process on this machine, which has to stop first.
    Running(Name),
    /// A member is lost, and the next view waits for slow transfers (L15).
    Stalled,
    /// Another hold has the id that the caller has chosen.
    IdInUse,
}
