//! Restarts an agent that has given up its group for another one.
//!
//! An agent that has lost its data directory may have created a new group, although the previous
//! one still runs. Or the group had split, and the agent's branch has given way (V12).

use anyhow::Context as _;
use roundelay_program::node::own_program;
use std::{env, os::unix::process::CommandExt as _, process::Command};

/// Passes the addresses to the next instance. `--join` cannot combine them with a file or DNS name.
const ADDRESSES: &str = "_ROUNDELAY_REJOIN";

/// Replaces this process by one that joins the group at these addresses. Returns only on failure.
pub(super) fn restart(addresses: &[String]) -> anyhow::Result<()> {
    let mut command = Command::new(own_program()?);
    let error = command.args(env::args_os().skip(1)).env(ADDRESSES, addresses.join(" ")).exec();
    Err(error).context("cannot restart to rejoin the group")
}

/// The addresses to join, if this agent has restarted itself. It must not create a group then.
pub(super) fn addresses() -> Option<Vec<String>> {
    Some(env::var(ADDRESSES).ok()?.split_whitespace().map(Into::into).collect())
}
