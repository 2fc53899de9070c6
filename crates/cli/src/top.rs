//! `roundelay top`: a live overview of problems, locks, jobs and machines.

mod draw;
mod findings;
mod snapshot;
mod table;

use crate::{
    args::{
        client::{AgentTarget, Call},
        tools::Top,
    },
    commands::{
        calls::{self, repeat_with_agent},
        doctor::diagnose,
        jobs,
    },
    report::{AgentStatus, Answer, Detail, Finding, Listing, MemberList},
    screen::Screen,
};
use anyhow::Context as _;
use crossterm::event::{Event, KeyCode, KeyModifiers};
use draw::Page;
use roundelay_agent::health;
use roundelay_client::{
    api::v1,
    connection::Agent,
    link::{Link, Patience},
    waits::Awaited,
};
use roundelay_program::{Shutdown, log, output::Output};
use snapshot::{Snapshot, Work, has_group};
use std::{process::ExitCode, time::Duration};
use tokio::{sync::mpsc, time::sleep};

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Shows the overview until the user leaves, or prints it once.
pub(crate) async fn run(args: Top) -> anyhow::Result<ExitCode> {
    let Top { once, call } = args;
    if once || !Screen::is_wanted(call.client.output.format) {
        log::start(None, None)?;
        return repeat_with_agent(&call, Awaited::Answer, print_once).await;
    }

    // Log messages would destroy the screen, so there are none.
    let Call { client, timeout } = call;
    calls::for_at_most(timeout, on_screen(client.target, Patience::within(timeout))).await
}

async fn print_once(agent: &Agent, output: &Output) -> anyhow::Result<()> {
    let status = calls::status(agent).await?;
    let doubt = health::doubt(&status);
    let status = AgentStatus::from(status);
    let has_group = has_group(&status);
    let list = MemberList::new(calls::members(agent).await?, Detail::All);
    let work = if has_group { Work::read_locks(agent).await? } else { Work::default() };

    // No error may follow the first line, because a repetition would print it again.
    output.report(Answer::AgentStatus(Box::new(status))).await;
    output.report(Answer::Members(list)).await;

    // A script expects exactly three lines, of which the list of locks is the last.
    if has_group || !output.is_human() {
        let Work { locks, silent, draining, .. } = work;
        let answer = Answer::Locks { locks, silent, draining };
        output.report(Listing::of_group(answer, doubt.is_some())).await;
    }
    if output.is_human()
        && let Err(error) = print_jobs_and_problems(agent, output, has_group).await
    {
        output.stderr_line(&format!("warning: jobs and problems are unknown: {error:#}")).await;
    }

    if let Some(doubt) = doubt {
        output.stderr_line(&format!("warning: locks and jobs may be out of date: {doubt}")).await;
    }
    Ok(())
}

async fn print_jobs_and_problems(
    agent: &Agent,
    output: &Output,
    has_group: bool,
) -> anyhow::Result<()> {
    let jobs = if has_group { jobs::list(agent, "").await? } else { Vec::new() };
    if !jobs.is_empty() {
        output.report(Answer::Jobs { jobs }).await;
    }

    let diagnosis = diagnose(agent, v1::DiagnoseRequest { brief: true, recent: false }).await?;
    // The list of jobs has their problems already.
    let findings = diagnosis.findings.into_iter().filter(|it| it.check != "job").map(Finding::from);
    for finding in findings.filter(|finding| finding.warning || !finding.ok) {
        output.report(Answer::Checked(finding)).await;
    }
    Ok(())
}

async fn on_screen(target: AgentTarget, patience: Patience) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::on_signals(true)?;
    let agent = Link::open(target.to_target(), patience, |_| {}).await?.agent;
    let mut page = Page::new(Snapshot::take(&agent).await?);

    let (sender, mut snapshots) = mpsc::channel(1);
    // On a task of its own, so that the user can quit while the agent does not answer.
    tokio::spawn(async move {
        let mut agent = Some(agent);
        while !sender.is_closed() {
            sleep(REFRESH_INTERVAL).await;
            let _ = sender.send(poll(&target, &mut agent).await).await;
        }
    });

    let mut screen = Screen::open()?;
    loop {
        screen.draw(|frame| draw::draw(&page, frame))?;
        tokio::select! {
            events = screen.events() => {
                let Some(events) = events else { break };
                if events.iter().any(is_quit) {
                    break;
                }
                for key in events.iter().filter_map(Event::as_key_press_event) {
                    page.on_key(key.code);
                }
            }
            snapshot = snapshots.recv() => page.update(snapshot.context("the display stopped updating")?),
            // The page shows its age while the agent is silent.
            () = sleep(REFRESH_INTERVAL / 2) => {}
            () = shutdown.requested() => break,
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Takes a snapshot. After a failure, the next call reconnects.
async fn poll(target: &AgentTarget, connection: &mut Option<Agent>) -> anyhow::Result<Snapshot> {
    let agent = match connection.take() {
        Some(agent) => agent,
        None => target.reach().await?,
    };

    let snapshot = Snapshot::take(&agent).await?;
    *connection = Some(agent);
    Ok(snapshot)
}

fn is_quit(event: &Event) -> bool {
    event.as_key_press_event().is_some_and(|key| match key.code {
        KeyCode::Char('c' | 'd') => key.modifiers.contains(KeyModifiers::CONTROL),
        KeyCode::Char('q') | KeyCode::Esc => true,
        _ => false,
    })
}
