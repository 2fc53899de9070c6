//! The locks of clients.
//!
//! A `Lock` call is validated in `call`, and served in `sessions`. That acquires the lock (`acquire`; through a member
//! in `relayed`). From the grant on, a `Session` of `roundelay-agent-core` decides what happens. `driver` runs it, and
//! registers the lock in `grants` until its release.
//!
//! `renewer` renews the holds of all clients through `any_member`. A member answers these calls in
//! `holds`. `table` and `pages` list the locks of the whole group, and `breaking` stops their holders.

pub(crate) mod acquire;
pub(crate) mod any_member;
pub(crate) mod breaking;
pub(crate) mod call;
pub(crate) mod drain;
mod driver;
pub(crate) mod grants;
pub(crate) mod holds;
pub(crate) mod jobs;
mod owner;
mod pages;
mod relayed;
pub(crate) mod renewer;
pub(crate) mod sessions;
pub(crate) mod table;
pub(crate) mod waiters;
