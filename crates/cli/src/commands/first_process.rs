//! The duties of the first process of a container.
//!
//! The kernel gives that process all orphans to reap, and drops the signals for which it has no handler. So it runs the
//! command as an ordinary child.

use super::front::FORWARDED_SIGNALS;
use crate::exit::catch;
use anyhow::Context as _;
use futures_util::StreamExt as _;
use roundelay_program::os::own_program;
use rustix::process::{Pid, WaitOptions, WaitStatus, kill_process, wait};
use std::{
    env,
    process::{self, Command, ExitCode},
};
use tokio::signal::unix::{SignalKind, signal};

pub(super) fn is_current() -> bool {
    process::id() == 1
}

/// Runs the command line of this process in a child, and returns its exit code.
pub(super) async fn run() -> anyhow::Result<ExitCode> {
    let mut exits = signal(SignalKind::child())?;
    let mut signals = catch(&FORWARDED_SIGNALS)?;

    let child = Command::new(own_program()?).args(env::args_os().skip(1)).spawn();
    let child = Pid::from_child(&child.context("cannot start a process")?);

    loop {
        while let Some((ended, status)) = wait(WaitOptions::NOHANG)? {
            if ended == child {
                return Ok(shell_code(status));
            }
        }

        tokio::select! {
            Some(signal) = signals.next() => kill_process(child, signal)?,
            _ = exits.recv() => {}
        }
    }
}

/// The exit code of a process, as in a shell.
fn shell_code(status: WaitStatus) -> ExitCode {
    let code = status.exit_status().or_else(|| Some(128 + status.terminating_signal()?));
    code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
}
