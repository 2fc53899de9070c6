//! The chat without a full screen, for pipes, scripts and screen readers.

use super::{
    connection::{NEW_GROUP, QUEUE_FULL, Queues, Update, not_delivered},
    entry::Entry,
};
use crate::{
    classic::unknown_command,
    input::{Command, Input},
};
use roundelay_client::connection::NoAgent;
use roundelay_program::{
    Shutdown,
    output::{Output, Report},
};
use std::process::ExitCode;

const HELP: &str = "\
TEXT          send TEXT to the group
/send TEXT    the same, for a TEXT that begins with a slash
/help         show this list
/quit         leave";

/// Sends the lines of the input and prints all messages, until the input has ended and its last
/// line was delivered.
pub(super) async fn run(
    mut queues: Queues,
    output: &Output,
    shutdown: &Shutdown,
) -> anyhow::Result<ExitCode> {
    // Without a line editor: a screen reader would read out every redrawn line.
    let mut input = Input::plain();
    let mut ended = false;
    let mut has_quit = false;
    let mut failed = false;
    let mut fail = async |reason: &str| {
        failed = true;
        output.error(reason).await;
    };
    // The number of unconfirmed texts.
    let mut pending = 0_usize;
    // The last position to wait for, and the last one that was delivered.
    let mut awaited = 0;
    let mut last = 0;
    // The reason why the agent is away.
    let mut outage = None;

    loop {
        let has_input = !has_quit && (!ended || input.has_commands());
        if !has_input && pending == 0 && last >= awaited {
            break;
        }

        tokio::select! {
            command = input.command("/quit", pending > 0), if !has_quit => match command {
                Command::Line(line) => match Entry::of(&line) {
                    Entry::Blank => {}
                    Entry::Command("/help", "") => output.line(HELP).await,
                    Entry::Command(..) => fail(&unknown_command(&line, HELP)).await,
                    Entry::Text(text) => match queues.texts.try_send(text.into()) {
                        Ok(()) => pending += 1,
                        Err(_) => fail(QUEUE_FULL).await,
                    },
                },
                Command::Invalid(reason) => fail(&format!("not sent: {reason}")).await,
                Command::Quit { at_once: true } => break,
                Command::Quit { at_once: false } => has_quit = true,
                Command::End => ended = true,
            },
            update = queues.updates.recv() => match update {
                Some(Update::Delivered(kind)) => {
                    last = kind.positions().1.max(last);
                    output.report(Report::from(kind)).await;
                }
                Some(Update::NewGroup) => {
                    // The expected positions belonged to the former group.
                    (last, awaited) = (0, 0);
                    output.note(NEW_GROUP).await;
                }
                Some(Update::Sent(sent)) => {
                    pending -= 1;
                    match sent {
                        Ok(position) => awaited = position,
                        Err(undelivered) => fail(&format!("not confirmed; {undelivered}")).await,
                    }
                }
                Some(Update::Disconnected(reason)) => {
                    if outage.is_none() {
                        output.stderr_line(format!("{reason}; waiting for the agent")).await;
                    }
                    outage = Some(reason);
                }
                Some(Update::State(_)) => outage = None,
                Some(Update::Connected { .. }) => {}
                None => {
                    report_unsent(pending, &input, output).await;
                    let reason = outage.unwrap_or_else(|| "lost the connection to the agent".into());
                    return Err(NoAgent(reason.into()).into());
                }
            },
            () = shutdown.requested() => break,
        }
    }
    if !has_quit {
        report_unsent(pending, &input, output).await;
    }
    if let Some(reason) = outage.filter(|_| pending > 0) {
        return Err(NoAgent(reason.into()).into());
    }
    Ok(if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

async fn report_unsent(pending: usize, input: &Input, output: &Output) {
    if pending > 0 {
        output.error(not_delivered(pending)).await;
    }
    if input.has_commands() {
        output.error("the later lines of the input were not sent").await;
    }
}
