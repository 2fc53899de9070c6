//! The commands that show or change the state of the group.

use super::{
    calls::{self, POLL, ask, long_call, response, with_agent, with_link},
    show::{Scope, show},
};
use crate::{
    args::client::{Call, Leave, Locks, Members, WatchArgs},
    exit::{self, catch},
    report::{Answer, Detail, LockLine, MemberList},
};
use anyhow::Context as _;
use futures_util::StreamExt as _;
use roundelay::{LockName, backoff::Backoff};
use roundelay_client::{
    api::{Failure, v1},
    connection::Agent,
    fault::Fault,
    link::{Patience, RESTART_MAX},
    waits::Awaited,
};
use roundelay_program::output::{Output, Report, counted};
use rustix::process::Signal;
use std::{
    collections::BTreeSet,
    convert::Infallible,
    io::{self, IsTerminal as _},
    mem::replace,
    process::ExitCode,
    time::Duration,
};
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

/// The pauses between the reports of a `leave` that waits.
const REPORTS: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(10));

pub(super) async fn status(display: WatchArgs) -> anyhow::Result<ExitCode> {
    show(&display, Scope::Status, async |agent| {
        let status = calls::status(agent).await?;
        Ok(Answer::AgentStatus(Box::new(status.into())))
    })
    .await
}

pub(super) async fn members(Members { all, display, .. }: Members) -> anyhow::Result<ExitCode> {
    let detail = match (all, io::stdout().is_terminal()) {
        (true, _) => Detail::All,
        (false, true) => Detail::Screen,
        (false, false) => Detail::Problems,
    };

    show(&display, Scope::Members, async |agent| {
        Ok(Answer::Members(MemberList::new(calls::members(agent).await?, detail)))
    })
    .await
}

/// Shows one lock, or all of them, which it reads page by page.
pub(super) async fn locks(Locks { name, display }: Locks) -> anyhow::Result<ExitCode> {
    show(&display, Scope::Locks, async |agent| {
        let mut calls = agent.calls.clone();
        let lock = name.as_ref().map(LockName::to_string);
        let mut locks = Vec::<LockLine>::new();
        let mut silent = BTreeSet::new();
        let draining = loop {
            let after = Some(locks.last().map_or_default(|last| last.lock.clone()));
            let request = v1::LocksRequest { after, lock: lock.clone(), ..<_>::default() };
            let page = ask(agent, calls.locks(request)).await?;
            locks.extend(page.locks.into_iter().map(LockLine::from));
            silent.extend(page.silent);
            if !page.more {
                break page.draining;
            }
        };
        if let Some(lock) = lock.filter(|_| locks.is_empty() && silent.is_empty()) {
            // A lock that no member knows is free.
            locks.push(v1::LockInfo { lock, ..Default::default() }.into());
        }
        Ok(Answer::Locks { locks, silent: silent.into_iter().collect(), draining })
    })
    .await
}

pub(super) async fn leave(
    Leave { drain, keep_vote, cancel, call }: Leave,
) -> anyhow::Result<ExitCode> {
    // An agent that starts later is not the one that should leave.
    with_link(&call, Awaited::Change, Patience::Brief, async |link, output| {
        let agent = &link.agent;
        let mut calls = agent.calls.clone();
        if cancel {
            let cancelled = ask(agent, calls.cancel_drain(v1::CancelDrainRequest {})).await;
            cancelled.context("cannot cancel the drain")?;
            output.note("the drain is cancelled; the agent stays and grants locks again").await;
            return Ok(());
        }

        if let Some(limit) = drain {
            let request = v1::DrainRequest { limit_ms: limit.as_millis() as u64, keeps_vote: keep_vote };
            await_leave(agent, output, follow_drain(agent, request, output)).await??;
        } else {
            let left = response(agent, await_leave(agent, output, calls.leave(v1::LeaveRequest {})).await?)?;
            for lock in left.unsupervised {
                let text = format!("warning: the agent cannot stop the command of the lock {lock}; end it before the lock expires");
                output.stderr_line(text).await;
            }
        }

        let ending = if keep_vote { "has exited, and its group expects it back" } else { "has left its group and exited" };
        output.note(format!("the agent {ending}")).await;
        Ok(())
    })
    .await
}

pub(super) async fn join(call: Call) -> anyhow::Result<ExitCode> {
    with_agent(&call, Awaited::Change, async |agent, output| {
        let before = calls::status(agent).await?;
        if before.joins_other.is_some() {
            let member = &before.through;
            anyhow::ensure!(member.is_empty(), "this agent is an observer; run the command on {member}");
        }
        response(agent, agent.calls.clone().join(v1::JoinRequest {}).await)?;

        let joined = async {
            loop {
                sleep(POLL).await;
                // The agent is away while it restarts.
                let Ok(agent) = call.client.target.reach().await else { continue };
                let Ok(status) = calls::status(&agent).await else { continue };
                if status.view > 0 && status.group != before.group {
                    return status;
                }
            }
        };
        let v1::StatusResponse { node, view, .. } = timeout(RESTART_MAX, joined).await.map_err(|_| {
            let text = "the agent has given up its own group, but is not in the other one yet; it keeps trying, \
                        and `roundelay doctor` shows why";
            Fault::TimedOut.because(text)
        })?;

        output.note(format!("{node} has joined the group (view {view}), and has set its former data aside")).await;
        Ok(())
    })
    .await
}

/// Waits for a call that makes the agent leave. Meanwhile it reports the ordered messages that the other members still lack.
async fn await_leave<T>(
    agent: &Agent,
    output: &Output,
    call: impl Future<Output = T>,
) -> anyhow::Result<T> {
    tokio::select! {
        biased;
        answer = Box::pin(long_call(agent, call)) => Ok(answer?),
        never = Box::pin(report_untaken(agent, output)) => match never {},
    }
}

async fn report_untaken(agent: &Agent, output: &Output) -> Infallible {
    let mut calls = agent.calls.clone();
    let mut backoff = REPORTS;
    let mut reported = 0;

    loop {
        backoff.wait().await;

        // If the connection has failed, the call to leave reports that.
        let Ok(status) = calls.status(v1::StatusRequest { local: true }).await else { continue };
        let untaken = status.into_inner().history.map_or(0, |history| history.untaken);

        if replace(&mut reported, untaken) != untaken && untaken > 0 {
            let messages = counted(untaken as usize, "older ordered message");
            output.stderr_line(format!("waiting for another member to fetch {messages}")).await;
        }
    }
}

/// Makes the agent drain, and prints its progress until it has left.
async fn follow_drain(
    agent: &Agent,
    request: v1::DrainRequest,
    output: &Output,
) -> anyhow::Result<()> {
    let explain = |status: Status| {
        if Failure::of(&status) == Failure::Refused(Code::Aborted) {
            return anyhow::anyhow!("the drain was cancelled, so the agent stays in its group");
        }
        agent.explain(&status).into()
    };
    let mut changes = agent.calls.clone().drain(request).await.map_err(explain)?.into_inner();

    let mut interrupts = catch(&[Signal::INT])?;
    let follow = async {
        while let Some(status) = changes.message().await.map_err(explain)? {
            output.report(Report::Draining(status.into())).await;
        }
        Ok(())
    };
    tokio::select! {
        ended = follow => ended,
        Some(signal) = interrupts.next() => {
            output.hurry();
            output.stderr_line("the agent goes on draining; `roundelay leave --cancel` makes it stay").await;
            output.flush().await;
            exit::by_signal(signal)
        }
    }
}
