//! `roundelay top`: a live overview of members, locks and messages.

mod draw;
mod look;

use crate::{
    args::{agent::Whom, screen::Top},
    client::Agent,
    output::{Output, Report},
    screen::Screen,
    shutdown::Shutdown,
};
use crossterm::event::{Event, KeyCode, KeyEventKind, KeyModifiers};
use draw::Page;
use look::{Look, Watch};
use std::{process::ExitCode, time::Duration};
use tokio::{sync::mpsc, time::sleep};

/// The interval between updates.
const REFRESH: Duration = Duration::from_secs(1);

/// Shows the overview until the user leaves, or prints it once.
pub(crate) async fn run(args: Top) -> anyhow::Result<ExitCode> {
    let Top { once, ask } = args;
    let shutdown = Shutdown::new();
    if !once && Screen::is_wanted(ask.output.format) {
        // Log messages would destroy the screen, so there are none.
        shutdown.on_signals(true)?;
        let agent = Agent::reach(&ask.whom).await?;
        return on_screen(Watch::new(ask.whom, agent), &shutdown).await;
    }
    crate::log::start(None, None)?;
    let output = Output::start(ask.output.format, None, shutdown.clone());
    let ended = tell(&ask.whom, &output).await;
    crate::tell(ended, &output).await
}

/// Prints the state as text.
async fn tell(whom: &Whom, output: &Output) -> anyhow::Result<ExitCode> {
    let agent = Agent::reach(whom).await?;
    let Look { status, members, locks, .. } = Look::at(&agent).await?;
    let view = status.view.unwrap_or_default();
    output.report(Report::AgentStatus(status)).await;
    output.report(Report::Members { view, members }).await;
    output.report(Report::Locks { locks, silent: Vec::new(), draining: Vec::new() }).await;
    Ok(ExitCode::SUCCESS)
}

async fn on_screen(mut watch: Watch, shutdown: &Shutdown) -> anyhow::Result<ExitCode> {
    let mut page = Page::default();
    page.add(Ok(watch.look().await?));
    let (show, mut looks) = mpsc::channel(1);
    tokio::spawn(async move {
        // The user can leave even while the agent does not answer.
        while !show.is_closed() {
            sleep(REFRESH).await;
            let _ = show.send(watch.look().await).await;
        }
    });
    let mut screen = Screen::open()?;
    loop {
        screen.draw(|frame| draw::draw(&page, frame))?;
        tokio::select! {
            events = screen.events() => {
                if events.is_empty() || events.iter().any(ends) {
                    break;
                }
            }
            look = looks.recv() => match look {
                Some(look) => page.add(look),
                None => anyhow::bail!("the display stopped updating"),
            },
            () = shutdown.requested() => break,
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Whether this event ends the program.
fn ends(event: &Event) -> bool {
    let Event::Key(key) = event else { return false };
    let control = key.modifiers.contains(KeyModifiers::CONTROL);
    key.kind != KeyEventKind::Release
        && match key.code {
            KeyCode::Char('c' | 'd') => control,
            KeyCode::Char('q') | KeyCode::Esc => true,
            _ => false,
        }
}
