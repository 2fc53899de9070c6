//! Restarts an agent that has given up its group for another one, or whose list has changed while it waits.
//!
//! An agent that has lost its data directory may have created a new group, although the previous
//! one still runs. Or the group had split, and the agent's branch has given way (V12).

use anyhow::Context as _;
use roundelay::host::process::{exec, variable};
use roundelay_program::os::own_program;
use std::{env, process::Command};

/// Passes the addresses to the next instance. `--join` cannot combine them with a file or DNS name.
const ADDRESSES: &str = "_ROUNDELAY_REJOIN";

/// Passes the origin of the group that the operator has made this agent give up.
const GIVEN_UP: &str = "_ROUNDELAY_GIVEN_UP";

/// The group that the next instance joins. Without addresses, it starts as this one did.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Destination {
    pub(super) addresses: Vec<String>,
    /// The origin of a group that must not take the agent back, or 0.
    pub(super) given_up: u64,
}

/// Replaces this process by one that joins a group. Returns only on failure.
pub(super) fn restart(destination: &Destination) -> anyhow::Result<()> {
    let mut command = Command::new(own_program()?);
    let Destination { addresses, given_up } = destination;
    if !addresses.is_empty() {
        command.env(ADDRESSES, addresses.join(" ")).env(GIVEN_UP, given_up.to_string());
    }

    Err(exec(command.args(env::args_os().skip(1)))).context("cannot restart the agent")
}

/// The origin of the group that the previous instance has given up, or 0.
pub(super) fn given_up() -> u64 {
    variable(GIVEN_UP).and_then(|origin| origin.parse().ok()).unwrap_or(0)
}

/// The addresses to join, if this agent has restarted itself. It must not create a group then.
pub(super) fn addresses() -> Option<Vec<String>> {
    Some(variable(ADDRESSES)?.split_whitespace().map(Into::into).collect())
}
