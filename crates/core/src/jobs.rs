//! Jobs: work that one machine of the group does once per period.
//!
//! A job is a lock with a *record* of its last run, which every member stores. Only the holder of the lock changes the
//! record. It reads the record from all members before it decides whether the job is due, and writes the result to all
//! members before it releases the lock. `docs/internals/jobs.md` has the rules.
//!
//! [`Jobs`] is the protocol of a [`Node`](crate::node::Node). A [`Stack`](crate::stack::Stack) runs its successor, the
//! [`scheduler`](crate::scheduler), and both work in one group.

mod disk;
mod machine;
mod record;
pub(crate) mod register;
pub(crate) mod table;
#[cfg(test)]
mod tests;
mod types;

pub use machine::Jobs;
pub use record::{Call, Outcome, Record, Run, longest_wait};
pub use table::JOBS_MAX;
pub use types::{Answer, Command, Event, Message, Refusal, Timer};
