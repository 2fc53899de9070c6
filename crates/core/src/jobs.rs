//! Jobs: work that one machine of the group does once per period.
//!
//! A job is a lock with a *record* of its last run, which every member stores. Only the holder of the lock changes the
//! record. It reads the record from all members before it decides whether the job is due, and writes the result to all
//! members before it releases the lock. This is the register of Attiya, Bar-Noy and Dolev 1995, with the whole view as
//! the quorum. `docs/protocols/jobs.md` has the rules J1 to J7.

mod machine;
mod record;
#[cfg(test)]
mod tests;
mod types;

pub use machine::Jobs;
pub use record::{Call, JOBS_MAX, Outcome, Record, Run, longest_wait};
pub use types::{Answer, Command, Event, Message, Refusal, Timer};
