//! Jobs: work that one machine of the group does once per period.
//!
//! A job is a lock with a *record* of its last run, which every member stores. Only the holder of the lock changes the
//! record. It reads the record from all members before it decides whether the job is due, and writes the result to all
//! members before it releases the lock. `docs/internals/jobs.md` has the rules.
//!
//! This module has the runs of a job, and keeps the records the same at all members. The [`scheduler`](crate::scheduler)
//! decides what they contain.

mod disk;
mod record;
mod recorded;
pub(crate) mod register;
pub(crate) mod table;

pub use record::{Call, Outcome, Record, Run, longest_wait};
pub use recorded::{Command, Message};
pub use register::Timer;
pub use table::JOBS_MAX;
