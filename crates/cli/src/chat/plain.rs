//! The chat without a full screen, for pipes, scripts and screen readers.

use super::{
    link::{Link, NEW_GROUP, News},
    not_delivered,
};
use crate::{
    args::Format,
    client,
    failure::NoAgent,
    input::{Command, Input},
    output::Output,
    shutdown::Shutdown,
    terminal::Terminal,
};
use std::process::ExitCode;

const HELP: &str = "type a message and press Enter; /quit leaves";

/// Sends the lines of the input and prints all messages, until the input has ended and its last
/// line was delivered.
pub(super) async fn run(
    mut link: Link,
    output: &Output,
    shutdown: &Shutdown,
) -> anyhow::Result<ExitCode> {
    // Without a line editor: a screen reader would read out every redrawn line.
    let (mut input, _) = Input::start(Format::Json, &Terminal::find());
    let mut ended = false;
    let mut refused = 0_u64;
    // The number of unconfirmed texts, the last position to wait for, and the last one delivered.
    let (mut pending, mut awaited, mut last) = (0_usize, 0, 0);
    loop {
        if ended && pending == 0 && !input.has_commands() && last >= awaited {
            break;
        }
        tokio::select! {
            command = input.command("/quit", pending > 0) => match command {
                Command::Line(text) if text.trim().is_empty() => {}
                Command::Line(text) if text.trim() == "/help" => output.line(HELP).await,
                Command::Line(text) if text.starts_with('/') => {
                    let reason = "unknown command; with --plain, the only command is /quit";
                    output.error(reason).await;
                    refused += 1;
                }
                Command::Line(text) => {
                    if link.texts.try_send(text).is_ok() {
                        pending += 1;
                    } else {
                        output.error("not sent: too many messages are waiting for delivery; try again in a moment").await;
                        refused += 1;
                    }
                }
                Command::Flawed(flaw) => {
                    output.error(format!("not sent: {flaw}")).await;
                    refused += 1;
                }
                Command::Quit { at_once: true } => break,
                Command::Quit { at_once: false } | Command::End => ended = true,
            },
            news = link.news.recv() => match news {
                Some(News::Delivered(kind)) => {
                    last = client::reached(&kind).max(last);
                    output.report(client::delivered(kind)).await;
                }
                Some(News::NewGroup) => {
                    // The expected positions belonged to the former group.
                    (last, awaited) = (0, 0);
                    output.note(NEW_GROUP).await;
                }
                Some(News::Sent(sent)) => {
                    pending -= 1;
                    match sent {
                        Ok(position) => awaited = position,
                        Err(reason) => {
                            output.error(format!("not sent: {reason}")).await;
                            refused += 1;
                        }
                    }
                }
                Some(News::Gone(reason)) => {
                    report_pending(pending, output).await;
                    return Err(NoAgent(reason).into());
                }
                Some(News::Reached { .. } | News::State(_)) => {}
                None => anyhow::bail!("lost the connection to the agent"),
            },
            () = shutdown.requested() => break,
        }
    }
    report_pending(pending, output).await;
    Ok(if refused == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Reports messages that had no position when the chat ended.
async fn report_pending(pending: usize, output: &Output) {
    if pending > 0 {
        output.error(not_delivered(pending)).await;
    }
}
