//! The commands for holds that need no running process: `lock --detach`, `lock --renew` and `holds`.

use super::{
    calls::{self, repeat_with_agent},
    lock_request,
    reporter::Reporter,
};
use crate::{
    args::client::{Holds, Lock},
    failure::error_text,
    report::{Answer, LockReport, unlock_command},
};
use anyhow::{Context as _, anyhow};
use roundelay::holds::HoldId;
use roundelay_client::{
    api::{obstacle::obstacle, v1},
    fault::{Fault, WorkError as _},
    holds::LockChange,
    link::{ANSWER_MARGIN, Link, Patience, RESTART_MAX},
    waits::{Awaited, Wait},
};
use roundelay_program::{
    args::Format,
    output::{print, to_json, try_print},
};
use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
};
use tokio::time::timeout;

/// Runs `lock --renew` if there is an id, and `lock --detach` otherwise.
pub(super) async fn without_command(args: Lock) -> anyhow::Result<ExitCode> {
    let reporter = Reporter { format: args.format, is_terminal: io::stderr().is_terminal() };
    let ended = match args.renew {
        Some(id) => renew_in_time(&args, id, reporter).await,
        None => detach(&args, reporter).await,
    };
    lock_request::conclude(ended, &args, reporter)
}

/// Shows the number of holds.
pub(super) async fn show(Holds { call }: Holds) -> anyhow::Result<ExitCode> {
    repeat_with_agent(&call, Awaited::Answer, async |agent, output| {
        let status = calls::status(agent).await?;
        if let Some(reason) = obstacle(&status) {
            return Err(Fault::Postponed
                .because(format!("the state of holds is unknown: {reason}"))
                .into());
        }
        output.report(Answer::Holds(status.holds.unwrap_or_default().into())).await;
        Ok(())
    })
    .await
    .map_err(as_unavailable)
}

/// Gives a call that the agent has put off the exit code of a missing agent. Code 1 would say that there is no such hold.
pub(super) fn as_unavailable(error: anyhow::Error) -> anyhow::Error {
    if error.is_due_to(&Fault::Postponed) {
        Fault::NoAgent.because(format!("{error:#}")).into()
    } else {
        error
    }
}

/// Acquires a detached hold, and prints its id.
async fn detach(args: &Lock, reporter: Reporter) -> anyhow::Result<ExitCode> {
    let (agent, hold) = lock_request::request(args, reporter)?.until_detached().await?;
    let request =
        v1::HoldRequest { lock: hold.lock.clone(), hold: hold.id.clone(), ..Default::default() };
    let report = LockReport::Detached(hold.into());

    let line = if args.format == Format::Json { to_json(&report) } else { request.hold.clone() };
    let Err(error) = try_print(line + "\n") else {
        reporter.tell(&report);
        return Ok(ExitCode::SUCCESS);
    };

    // Without its id, the hold would block the lock until it expires.
    let mut calls = agent.calls.clone();
    let outcome = match timeout(RESTART_MAX, calls.release(request.clone())).await {
        Ok(Ok(_)) => "the lock is released again".into(),
        _ => format!("release the lock with `{}`", unlock_command(&request.lock, &request.hold)),
    };
    Err(anyhow!("cannot print the id of the lock: {}; {outcome}", error_text(&error.into())))
}

async fn renew_in_time(args: &Lock, id: HoldId, reporter: Reporter) -> anyhow::Result<ExitCode> {
    let limit = args.timeout.map_or(RESTART_MAX, |limit| limit + ANSWER_MARGIN);
    let wait = Wait::new(args.target.to_target(), Awaited::Change);

    wait.finish_or_explain(limit, Box::pin(renew(args, id, reporter))).await.map_err(|cause| {
        let reason = cause.unwrap_or("the group has not confirmed it in time".into());
        Fault::NoAgent.because(format!("cannot renew the lock {}: {reason}", args.name))
    })?
}

/// Lets a hold last for its time to live again. Within `--timeout`, an interrupted renewal is repeated.
async fn renew(args: &Lock, id: HoldId, reporter: Reporter) -> anyhow::Result<ExitCode> {
    let failure = || format!("cannot renew the lock {}", args.name);
    let patience = Patience::only_within(args.timeout);
    let link = Link::open(args.target.to_target(), patience, move |it| reporter.waiting(it.text));
    let mut link = link.await.with_context(failure)?;

    let answer = LockChange::default().renew(&mut link, args.name.as_str(), &id.to_string()).await;
    let hold = match answer {
        Err(error) if matches!(error.fault(), Some(Fault::NotHeld | Fault::Broken)) => {
            reporter.error(&format!("{}: {error}", failure()));
            return Ok(ExitCode::from(args.lost_exit_code));
        }
        answer => answer.map_err(|error| as_unavailable(error.into())).with_context(failure)?,
    };

    let report = LockReport::Renewed(hold.into());
    if args.format == Format::Json {
        print(to_json(&report) + "\n");
    }
    reporter.tell(&report);
    Ok(ExitCode::SUCCESS)
}
