//! The commands for holds that need no running process: `lock --detach`, `lock --renew` and `holds`.

use super::{
    calls::{self, POLL, limited_call, repeat_with_agent, with_link},
    lock_request,
    reporter::Reporter,
};
use crate::{
    args::client::{Holds, Lock, Switch},
    failure::error_text,
    report::{Answer, HoldsLine, LockReport, unlock_command},
};
use anyhow::{Context as _, anyhow};
use roundelay::holds::HoldId;
use roundelay_client::{
    api::{obstacle::obstacle, v1},
    connection::NoAgent,
    explanation::Lost,
    holds::{LockChange, explain, require_holds},
    link::{ANSWER_MARGIN, Link, Patience, Policy, Postponed, RESTART_MAX},
    waits::{Awaited, Wait},
};
use roundelay_program::{
    args::Format,
    output::{Output, print, to_json, try_print},
};
use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
};
use tokio::time::{sleep, timeout};

const COMMAND: &str = "`roundelay holds`";

/// Runs `lock --renew` if there is an id, and `lock --detach` otherwise.
pub(super) async fn without_command(args: Lock) -> anyhow::Result<ExitCode> {
    let reporter = Reporter { format: args.format, is_terminal: io::stderr().is_terminal() };
    let ended = match args.renew {
        Some(id) => renew_in_time(&args, id, reporter).await,
        None => detach(&args, reporter).await,
    };
    lock_request::conclude(ended, &args, reporter)
}

/// Shows whether holds are on, or switches them.
pub(super) async fn switch(Holds { switch, call }: Holds) -> anyhow::Result<ExitCode> {
    if switch == Some(Switch::Off) {
        let patience = Patience::only_within(call.timeout);
        return with_link(&call, Awaited::Change, patience, turn_off).await.map_err(as_unavailable);
    }

    let awaited = if switch.is_some() { Awaited::Change } else { Awaited::Answer };
    repeat_with_agent(&call, awaited, async |agent, output| {
        let mut status = calls::status(agent).await?;
        require_holds(&status, COMMAND)?;

        if switch == Some(Switch::On) {
            let reply = agent.calls.clone().switch_holds(v1::SwitchHoldsRequest { on: true }).await;
            let answer = reply.map_err(|it| explain(agent, &it)).context("cannot turn holds on")?;
            // The status of an observer may be older than this answer.
            let holds = status.holds.get_or_insert_default();
            holds.off = false;
            holds.count = answer.get_ref().remaining;
        } else if let Some(reason) = obstacle(&status) {
            return Err(Postponed(format!("the state of holds is unknown: {reason}").into()).into());
        }
        output.report(Answer::Holds(status.holds.unwrap_or_default().into())).await;
        Ok(())
    })
    .await
    .map_err(as_unavailable)
}

/// Gives a call that the agent has put off the exit code of a missing agent. Code 1 would say that there is no such hold.
pub(super) fn as_unavailable(error: anyhow::Error) -> anyhow::Error {
    if error.is::<Postponed>() { NoAgent(format!("{error:#}").into()).into() } else { error }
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
        NoAgent(format!("cannot renew the lock {}: {reason}", args.name).into())
    })?
}

/// Lets a hold last for its time to live again. Within `--timeout`, an interrupted renewal is repeated.
async fn renew(args: &Lock, id: HoldId, reporter: Reporter) -> anyhow::Result<ExitCode> {
    let failure = || format!("cannot renew the lock {}", args.name);
    let patience = Patience::only_within(args.timeout);
    let link = Link::open(args.target.to_target(), patience, move |it| reporter.waiting(it.text));
    let mut link = link.await.with_context(failure)?;

    let answer =
        LockChange::named("--renew").renew(&mut link, args.name.as_str(), &id.to_string()).await;
    let hold = match answer {
        Err(error) if error.is::<Lost>() => {
            reporter.error(&format!("{}: {error}", failure()));
            return Ok(ExitCode::from(args.lost_exit_code));
        }
        answer => answer.map_err(as_unavailable).with_context(failure)?,
    };

    let report = LockReport::Renewed(hold.into());
    if args.format == Format::Json {
        print(to_json(&report) + "\n");
    }
    reporter.tell(&report);
    Ok(ExitCode::SUCCESS)
}

/// Turns holds off, and waits until none remains.
async fn turn_off(link: &mut Link, output: &Output) -> anyhow::Result<()> {
    require_holds(&link.repeat(Policy::Prompt, Link::status).await?, COMMAND)?;

    let ask = async |link: &mut Link| {
        let mut calls = link.agent.calls.clone();
        let call = calls.switch_holds(v1::SwitchHoldsRequest { on: false });
        limited_call(&link.agent, call).await?.map_err(|status| explain(&link.agent, &status))
    };

    let mut shown = None;
    loop {
        let answer = link.repeat(Policy::Change, ask).await.context("cannot turn holds off")?;
        let v1::SwitchHoldsResponse { remaining, locks } = answer.into_inner();
        if remaining == 0 {
            break;
        }

        let report = Answer::HoldsRemain { count: remaining, locks };
        if shown.as_ref() != Some(&report) {
            output.report(shown.insert(report).clone()).await;
        }
        sleep(POLL).await;
    }

    output.report(Answer::Holds(HoldsLine { on: false, count: 0, old_member: None })).await;
    output.note("the agents can now be downgraded").await;
    Ok(())
}
