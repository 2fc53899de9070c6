//! The locks of clients.
//!
//! A `Lock` call is validated in `call`, and gets a session in `sessions`. The session acquires the
//! lock (`acquire`; through a member in `relayed`) and registers it in `grants` until its release.
//! `table` lists the locks of the whole group.

pub(crate) mod acquire;
pub(crate) mod call;
pub(crate) mod drain;
pub(crate) mod grants;
pub(crate) mod jobs;
mod relayed;
pub(crate) mod sessions;
pub(crate) mod table;
