//! The process that makes one call for `cron`. It is the front of `roundelay lock`, and so has a keeper of its own.
//!
//! It gets its arguments over a link, so that no process list shows the variables of the crontab. If `cron` is killed, the
//! link closes, and this process exits. The keeper then ends the command before the lock is released.

use crate::{
    commands::{
        front::{self, Arguments},
        lock::time_limit::GRACE,
        reporter::Reporter,
    },
    os,
};
use roundelay_program::log;
use rustix::process::{Signal, getpid, kill_process, setsid};
use std::{cell::Cell, env, ffi::CStr, io, os::fd::AsFd, process::ExitCode, time::Duration};
use tokio::{io::AsyncReadExt as _, net::UnixStream, time::timeout};

/// The name of this process.
pub(super) const NAME: &CStr = c"cron-job";

/// A byte from `cron`. Each one ends a call that does not have its lock yet.
#[derive(Clone, Copy)]
pub(super) enum Order {
    /// A command that has started goes on.
    Withdraw,
    /// The command gets SIGTERM, and SIGKILL after its grace period.
    Terminate,
}

pub(crate) fn is_caller() -> bool {
    env::args_os().next().is_some_and(|name| name.as_encoded_bytes() == NAME.to_bytes())
}

pub(crate) async fn run_caller() -> anyhow::Result<ExitCode> {
    // Ctrl-C must not reach the command, and its `kill 0` must not reach `cron` or another job.
    setsid()?;
    os::set_process_name(NAME)?;
    log::start(None, None)?;

    let Arguments { link, line, args, streams } = Arguments::receive()?;
    let reporter = Reporter { format: args.format, is_terminal: false };
    let has_held = Cell::new(false);
    let call = front::call_with(&args, &line, streams.each_ref().map(AsFd::as_fd), &has_held);

    let code = tokio::select! {
        biased;
        _ = obey(link, &has_held, args.grace.unwrap_or(GRACE)) => None,
        ended = Box::pin(call) => Some(ended?.code),
    };

    // A last line without a line break is passed on when its pipe closes.
    drop(streams);

    if has_held.get() {
        reporter.advise(&match code {
            Some(code) => format!("ended with exit code {code}"),
            None => "killed, because `roundelay cron` has stopped".into(),
        });
    }
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Follows the orders of `cron`, and returns when this process has to exit.
///
/// The keeper starts its command only after this process has set `has_held`. So an order either prevents the run, or finds
/// it under way.
async fn obey(mut link: UnixStream, has_held: &Cell<bool>, grace: Duration) -> io::Result<()> {
    loop {
        let order = link.read_u8().await?;
        if !has_held.get() {
            return Ok(());
        }
        if order == Order::Terminate as u8 {
            break;
        }
    }

    // The front passes this on. After it, the keeper takes the exit of this process for an order to kill.
    kill_process(getpid(), Signal::TERM)?;
    let _ = timeout(grace, link.read_u8()).await;
    Ok(())
}
