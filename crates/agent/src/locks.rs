//! The locks of clients.
//!
//! A `Lock` call is validated in `call`, and gets a session in `sessions`. The session acquires the
//! lock (`acquire`; through a member in `relayed`) and registers it in `grants` until its release.
//! Meanwhile, `tenure` turns the lock into a hold, and `client` keeps the client informed.
//!
//! `renewer` renews the holds of all clients through `any_member`. A member answers these calls in
//! `holds`. `table` and `pages` list the locks of the whole group, and `breaking` stops their holders.

pub(crate) mod acquire;
pub(crate) mod any_member;
pub(crate) mod breaking;
pub(crate) mod call;
mod client;
pub(crate) mod drain;
pub(crate) mod grants;
pub(crate) mod holds;
pub(crate) mod jobs;
mod pages;
mod relayed;
pub(crate) mod renewer;
pub(crate) mod sessions;
pub(crate) mod table;
mod tenure;
pub(crate) mod waiters;
