//! `roundelay top`: a live overview of problems, locks, jobs and machines.

mod draw;
mod snapshot;
mod table;

use crate::{
    args::{client::AgentTarget, tools::Top},
    commands::calls::with_agent,
    report::{Answer, Finding},
    screen::Screen,
};
use anyhow::Context as _;
use crossterm::event::{Event, KeyCode, KeyModifiers};
use draw::Page;
use roundelay_client::connection::Agent;
use roundelay_program::{Shutdown, log, output::Output};
use snapshot::{Snapshot, Work};
use std::{process::ExitCode, time::Duration};
use tokio::{sync::mpsc, time::sleep};

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Shows the overview until the user leaves, or prints it once.
pub(crate) async fn run(args: Top) -> anyhow::Result<ExitCode> {
    let Top { once, client } = args;
    if once || !Screen::is_wanted(client.output.format) {
        log::start(None, None)?;
        return with_agent(&client, None, print_once).await;
    }
    // Log messages would destroy the screen, so there are none.
    on_screen(client.target).await
}

async fn print_once(agent: &Agent, output: &Output) -> anyhow::Result<()> {
    let Snapshot { status, list, diagnosis, work, .. } = Snapshot::take(agent, false).await?;
    let has_majority = status.quorum;
    output.report(Answer::AgentStatus(Box::new(status))).await;
    output.report(Answer::Members(list)).await;

    // A script expects the list of locks in any case.
    if work.is_some() || !output.is_human() {
        let Work { locks, silent, draining, jobs } = work.unwrap_or_default();
        output.report(Answer::Locks { locks, silent, draining }).await;
        if !jobs.is_empty() {
            output.report(Answer::Jobs { jobs }).await;
        }
    }

    let findings = diagnosis.findings.into_iter().map(Finding::from);
    for finding in findings.filter(|finding| finding.warning || !finding.ok) {
        output.report(Answer::Checked(finding)).await;
    }
    if !has_majority {
        output
            .stderr_line("warning: without a majority, the locks and jobs may be out of date")
            .await;
    }
    Ok(())
}

async fn on_screen(target: AgentTarget) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::on_signals(true)?;
    let agent = target.reach().await?;
    let mut page = Page::new(Snapshot::take(&agent, true).await?);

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
                if events.is_empty() || events.iter().any(is_quit) {
                    break;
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

    let snapshot = Snapshot::take(&agent, true).await?;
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
