//! The inputs about jobs in recordings of version 0.1.1. No node sends or handles them.

use super::record::{Call, Record, Run};
use crate::{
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

/// The commands of the application and the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Begin a view.
    Install(View),
    /// Refuse all requests, because the group continues without this instance.
    Out,
    /// Add the records that an earlier instance has saved.
    Restore(Vec<Record>),
    /// Start a run if the job is due.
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
    /// Record the outcome of a run.
    Finish {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the job.
        lock: LockName,
        /// The run, with its outcome.
        run: Box<Run>,
    },
    /// Forget all runs so far.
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
