//! The locks of clients.
//!
//! A `Lock` call is validated in `call`, and served in `sessions`. That acquires the lock (`acquire`; through a member
//! in `relayed`). From the grant on, a `Session` of `roundelay-agent-core` decides what happens. `driver` runs it, and
//! registers the lock in `grants` until its release. `command` stops a command whose `roundelay lock` was killed.
//!
//! `local_holds` is the table of this machine's holds, and `hold_file` saves it for a restart. `renewer` and `releaser`
//! work through that table. They reach the group through `hold_calls`, which a member answers in `holds`.
//!
//! `fencing` decides whether a change of a value may still use a grant. It asks `grants`, and then `endings`.
//!
//! `table` and `pages` list the locks of the whole group, `stuck` explains them, and `breaking` stops their holders.

pub(crate) mod acquire;
pub(crate) mod breaking;
pub(crate) mod call;
mod command;
pub(crate) mod drain;
mod driver;
mod endings;
pub(crate) mod fencing;
pub(crate) mod grants;
mod hold_calls;
pub(crate) mod hold_file;
pub(crate) mod holds;
pub(crate) mod jobs;
mod local_holds;
mod owner;
mod pages;
mod relayed;
mod releaser;
mod renewer;
pub(crate) mod sessions;
pub(crate) mod stuck;
pub(crate) mod table;
pub(crate) mod waiters;
