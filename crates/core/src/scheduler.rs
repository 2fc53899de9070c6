//! The scheduler: runs each job once for each of its times, and keeps its history.
//!
//! It extends [`jobs`](crate::jobs) by schedules, attempts, pauses and runs out of turn. Every member stores every
//! [`Job`]. The holder of the job's lock reads it from all members, decides with [`Job::skip_for`], and writes the run to
//! all members. The scheduler knows no calendar: each [`Request`] says which time it belongs to.
//! `docs/protocols/jobs.md` has the rules J1 to J12.

mod due;
mod job;
mod machine;
mod request;
#[cfg(test)]
mod tests;
mod types;

pub use due::Skip;
pub use job::{Announcement, Attempt, HISTORY_MAX, Job, Pause, Slot};
pub use machine::Scheduler;
pub use request::{ClockChange, Request, Schedule, Timing};
pub use types::{Answer, Command, Event, Message, Refusal, Report};
