//! Restarts an agent that has given up its group for another one.
//!
//! An agent without its data directory may have created a group beside its previous one, whose members still call it.
//! Or its group had split, and its part has given way (V12).

use crate::program::own_program;
use anyhow::Context as _;
use std::{env, os::unix::process::CommandExt as _, process::Command, time::Duration};

/// The members of the other group call within this time, since they dial an absent member every two seconds. Until then
/// nothing is granted here, or a lock could have two holders.
pub(super) const CALLS: Duration = Duration::from_secs(3);

/// Passes the addresses of the other group to the next instance. `--join` accepts none beside a file or a DNS name.
const ADDRESSES: &str = "_ROUNDELAY_REJOIN";

/// Replaces this process by one that joins the group at these addresses. Returns only if that is not possible.
pub(super) fn restart(addresses: &[String]) -> anyhow::Result<()> {
    let mut again = Command::new(own_program()?);
    let error = again.args(env::args_os().skip(1)).env(ADDRESSES, addresses.join(" ")).exec();
    Err(error).context("cannot restart to rejoin the group")
}

/// The addresses of the group to join, if this agent has restarted itself. It must not create a group then.
pub(super) fn addresses() -> Option<Vec<String>> {
    Some(env::var(ADDRESSES).ok()?.split_whitespace().map(Into::into).collect())
}
