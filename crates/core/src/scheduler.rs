//! The scheduler: runs each job once for each of its times, and keeps its history.
//!
//! It extends [`jobs`](crate::jobs) by schedules, attempts, pauses and runs out of turn. Every member stores every
//! [`Job`]. The holder of the job's lock reads it from all members, decides with [`Job::skip_for`], and writes the run to
//! all members. The scheduler knows no calendar: each [`Request`] says which time it belongs to.
//!
//! Each caller first announces its [`Definition`], which needs no lock. [`Job::settled_ms`] says which times need no run.
//! `docs/internals/jobs.md` has the rules J1 to J25.

mod definition;
mod due;
mod failure;
mod job;
mod machine;
mod offers;
mod out_of_turn;
mod recorded;
mod request;
mod settled;
#[cfg(test)]
mod tests;
mod types;

pub use definition::{DEFINITIONS_MAX, Definition, Notice};
pub use due::Skip;
pub use failure::{Failure, OUTPUT_BYTES_MAX, Output};
pub use job::{Announcement, Attempt, HISTORY_MAX, IDLE_DAYS, Job, Pause, Slot};
pub use machine::Scheduler;
pub use offers::{OFFERS_MAX, Offer};
pub use request::{ClockChange, Request, Schedule, Timing};
pub use settled::{Cause, Gap};
pub use types::{Answer, Command, Event, Message, Refusal, Report};
