//! The messages, commands and events of the scheduler.

use super::{
    definition::Notice,
    due::Skip,
    failure::Failure,
    job::{Attempt, Job},
    offers::Offer,
    request::Request,
};
use crate::{
    holds::Note,
    id::Name,
    jobs::Outcome,
    tokenring::{LockName, Ticket},
    view::View,
};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use core::{num::NonZeroUsize, time::Duration};

/// Jobs for another member, which merges them with its own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Message {
    /// The view of the sender. Only members in the same view reply.
    pub view: u64,
    /// The number of the exchange at the member that began it.
    pub exchange: u64,
    /// Whether this is a reply. A reply contains only jobs that differ from those of the request.
    pub is_reply: bool,
    /// The jobs.
    pub jobs: Vec<Arc<Job>>,
}

/// The commands of the application and the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Command {
    /// Begin a view.
    Install(View),
    /// Refuse all requests, because the group continues without this instance.
    Out,
    /// Add the jobs that an earlier instance has saved.
    Restore(Vec<Arc<Job>>),
    /// Start a run if the job is due, answered by [`Answer::Started`] or [`Answer::Skipped`]. The application holds
    /// the lock exclusively until the answer.
    Begin {
        /// The number of this request.
        ticket: Ticket,
        /// The lock of the job.
        lock: LockName,
        /// The fencing token of the lock.
        fence: u64,
        /// The call.
        request: Box<Request>,
        /// How long the caller has waited for the lock.
        waited: Duration,
    },
    /// Add a report to a run, answered by [`Answer::Recorded`]. Any member can do that.
    Report {
        /// The number of this request.
        ticket: Ticket,
        /// The job, if the caller knows it. Otherwise it is the one that has a run with this lock and fence.
        job: Option<LockName>,
        /// The lock of the run.
        lock: LockName,
        /// The fencing token of the run.
        fence: u64,
        /// The news.
        report: Report,
    },
    /// Bring a job up to date with all members, answered by [`Answer::Recorded`].
    Read {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the job.
        job: LockName,
    },
    /// Pause or resume a job, answered by [`Answer::Recorded`]. This needs no lock.
    Pause {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the job.
        job: LockName,
        /// False resumes the job.
        is_paused: bool,
        /// The machine on which the request was made.
        machine: Name,
        /// The time of the request, in milliseconds since 1970.
        time_ms: u64,
    },
    /// Forget a job, answered by [`Answer::Recorded`]. The application holds its lock exclusively until the answer.
    Forget {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the job.
        job: LockName,
        /// The fencing token of the lock.
        fence: u64,
    },
    /// Give up a request, which gets no answer.
    Cancel(Ticket),
    /// Withdraw the runs of a call whose command has not started (J13), answered by [`Answer::Recorded`].
    Withdraw {
        /// The number of this request.
        ticket: Ticket,
        /// The call.
        request: Box<Request>,
        /// The runs with larger fencing tokens stay, because they belong to a repetition of the call.
        fence: u64,
    },
    /// Find out when this member has the records of all others (J15). Give this command before any other.
    Configure {
        /// Whether the driver saves each [`Event::Changed`], and answers with [`Command::Saved`] (J14).
        has_disk: bool,
    },
    /// A save has ended.
    Saved {
        /// The last [change](super::Scheduler::changes) in the save.
        change: u64,
        /// Whether all changes up to that one are on disk.
        is_ok: bool,
    },
    /// Ask the other members to keep the records (J16).
    HandOver {
        /// False takes the request back, because this member stays.
        is_leaving: bool,
    },
    /// Record a call and its definition (J17), before [`Command::Begin`]. This needs no lock. The answer is
    /// [`Answer::Recorded`], or [`Answer::Skipped`] if the call need not go on.
    Announce {
        /// The number of this request.
        ticket: Ticket,
        /// The call.
        notice: Box<Notice>,
    },
    /// Hand at most this many records to a new member in one message. Only simulations need that.
    #[doc(hidden)]
    LimitChunks(NonZeroUsize),
    /// Record the result of [`Job::offer_changes`] (J24), answered by [`Answer::Recorded`]. This needs no lock.
    Offer {
        /// The number of this request.
        ticket: Ticket,
        /// The name of the job.
        job: LockName,
        /// The offers that are new or withdrawn.
        offers: Vec<Offer>,
    },
}

/// News about a run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Report {
    /// The run has ended. It keeps its first outcome.
    Ended(Outcome),
    /// Somebody is about to break its lock (J12).
    Broken,
    /// Its command has ended, but this process still keeps the lock.
    Leftover(Note),
    /// Like [`Self::Ended`], with the details of a failure.
    Failed(Outcome, Box<Failure>),
}

/// The events of the scheduler.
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
    /// These jobs have changed at this member.
    Changed(Vec<LockName>),
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Answer {
    /// The job is due, and all members know that it runs.
    Started {
        /// The new run.
        attempt: Box<Attempt>,
        /// The run before it, if there was one.
        previous: Option<Box<Attempt>>,
    },
    /// The call does not run the job.
    Skipped(Box<Skip>),
    /// All members have the change.
    Recorded,
    /// The request has failed.
    Refused(Refusal),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Refusal {
    /// This node is not a member of a view.
    Outside,
    /// The caller has waited too long for the lock (J4).
    TooLate,
    /// The group has too many jobs that still count (J6).
    TooMany,
    /// The job runs under this other lock, which would not exclude the caller.
    OtherLock(LockName),
    /// This member knows no such job or run.
    Unknown,
    /// The change is in effect, but may not survive a restart, because these members could not save it (J14).
    Unsaved(Vec<Name>),
}

impl Report {
    /// Reports the end of a run. The details count only if it has failed.
    pub fn of_end(outcome: Outcome, failure: Failure) -> Self {
        if outcome.exit_code == 0 {
            Self::Ended(outcome)
        } else {
            Self::Failed(outcome, failure.into())
        }
    }
}

impl Message {
    /// Creates a message.
    pub fn new(view: u64, exchange: u64, is_reply: bool, jobs: Vec<Arc<Job>>) -> Self {
        Self { view, exchange, is_reply, jobs }
    }
}
