//! The messages, commands and events of jobs.

use super::record::{Call, Record, Run};
use crate::{
    id::Name,
    tokenring::{LockName, Ticket},
    view::View,
};
use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

/// Records for another member, which merges them with its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// The view of the sender. Only members in the same view reply.
    pub view: u64,
    /// The number of the exchange at the member that began it.
    pub exchange: u64,
    /// Whether this is a reply. A reply contains only records that differ from those of the
    /// request.
    pub is_reply: bool,
    /// The records.
    pub records: Vec<Record>,
}

/// The timer of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Repeat messages that have no reply.
    Repeat,
}

/// The commands of the application and the node. The application holds the lock of the job exclusively until the answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Begin a view.
    Install(View),
    /// Refuse all requests, because the group continues without this instance.
    Out,
    /// Add the records that an earlier instance has saved.
    Restore(Vec<Record>),
    /// Start a run if the job is due, answered by [`Answer::Started`] or [`Answer::Skipped`].
    Begin {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the job.
        lock: LockName,
        /// The fencing token of the lock.
        fence: u64,
        /// The caller and its period.
        call: Box<Call>,
        /// How long the caller has waited for the lock.
        waited: Duration,
    },
    /// Record the outcome of a run, answered by [`Answer::Recorded`].
    Finish {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the job.
        lock: LockName,
        /// The run, with its outcome.
        run: Box<Run>,
    },
    /// Forget all runs so far, answered by [`Answer::Recorded`].
    Forget {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the job.
        lock: LockName,
        /// The fencing token of the lock.
        fence: u64,
    },
    /// Give up a request, which gets no answer.
    Cancel(Ticket),
}

/// The events of jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// A request has ended.
    Answered {
        /// The number of the request.
        ticket: Ticket,
        /// The result.
        answer: Answer,
    },
    /// The records of this member have changed.
    Changed,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Answer {
    /// The job is due, and all members know that it runs.
    Started {
        /// The new run.
        run: Box<Run>,
        /// The run before it, if there was one.
        previous: Option<Box<Run>>,
    },
    /// The job is not due, because of this success.
    Skipped(Box<Run>),
    /// All members have the change.
    Recorded,
    /// The request has failed.
    Refused(Refusal),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// This node is not a member of a view.
    Outside,
    /// The version of this member has no records (J7).
    OldMember(Name),
    /// The caller has waited too long for the lock (J4).
    TooLate,
    /// The group has too many records that still count (J6).
    TooMany,
}
