//! `roundelay chat`: totally ordered messages as a chat.

mod connection;
mod conversation;
mod draw;
mod entry;
mod item;
mod page;
mod plain;
mod presence;
mod queue;

use crate::{
    args::{client::Call, tools::Chat},
    commands::calls::for_at_most,
    screen::Screen,
};
use connection::{Queues, not_delivered};
use page::Page;
use roundelay_client::{
    link::Patience,
    waits::{Awaited, Wait},
};
use roundelay_program::{
    Shutdown, log,
    output::{self, Output},
};
use std::{
    io::{self, IsTerminal as _, Write},
    process::ExitCode,
};

/// Maximum number of updates between two redraws.
const UPDATES_MAX: usize = 1024;

/// Runs the chat until the user leaves.
pub(crate) async fn run(args: Chat) -> anyhow::Result<ExitCode> {
    let Chat { plain, call: Call { client, timeout } } = args;
    let shutdown = Shutdown::on_signals(true)?;
    let patience = Patience::within(timeout);
    // A person can leave at any time, and a time limit ends the whole chat. Any other script must not hang.
    let can_end = io::stdin().is_terminal() || timeout.is_some();
    let in_outage = if can_end { Patience::Endless } else { Patience::Brief };
    let open = |start| Queues::open(client.target.to_target(), patience, in_outage, start);

    if !plain && Screen::is_wanted(client.output.format) {
        // Log messages would destroy the screen, so there are none.
        return for_at_most(timeout, async { on_screen(open(Some(1)).await?, &shutdown).await })
            .await;
    }

    log::start(None, None)?;
    let output = Output::start(client.output.format, None, shutdown.clone());
    // The lines of a pipe have to be sent in any case.
    if io::stdin().is_terminal() {
        output.stop_when_closed();
    }

    let wait = Wait::new(client.target.to_target(), Awaited::Members);
    let ended = wait
        .within(timeout, async { plain::run(open(None).await?, &output, &shutdown).await })
        .await;
    crate::exit::finish(ended, &output, patience.deadline()).await
}

async fn on_screen(mut queues: Queues, shutdown: &Shutdown) -> anyhow::Result<ExitCode> {
    let mut page = Page::new(queues.texts);
    let mut screen = Screen::open()?;

    loop {
        screen.draw(|frame| draw::draw(&mut page, frame))?;
        tokio::select! {
            events = screen.events() => {
                // The chat ends when the terminal is closed.
                let Some(events) = events else { break };
                if events.into_iter().any(|event| page.on_event(event).is_break()) {
                    break;
                }
            }
            update = queues.updates.recv() => match update {
                Some(update) => page.on_update(update),
                None => anyhow::bail!("lost the connection to the agent"),
            },
            () = shutdown.requested() => break,
        }

        for _ in 0..UPDATES_MAX {
            let Ok(update) = queues.updates.try_recv() else { break };
            page.on_update(update);
        }
    }
    drop(screen);

    let left = page.conversation.pending();
    if left > 0 {
        // A closed stderr is ignored.
        let _ = writeln!(io::stderr(), "{}", output::escape(&not_delivered(left)));
    }
    Ok(ExitCode::SUCCESS)
}
