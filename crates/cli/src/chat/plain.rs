//! The chat without a full screen, for pipes, scripts and screen readers.

use super::{
    connection::{NEW_GROUP, QUEUE_FULL, Queues, Update, not_delivered},
    entry::Entry,
};
use crate::{
    classic::unknown_command,
    input::{Command, Input},
};
use roundelay_client::fault::Fault;
use roundelay_program::{
    Shutdown,
    output::{Output, Report},
};
use std::process::ExitCode;
use tokio::sync::mpsc::Sender;

const LOST_AGENT: &str = "lost the connection to the agent";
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
    let mut chat =
        Chat { output, pending: 0, awaited: 0, last: 0, outage: None, has_failed: false };
    let mut ended = false;
    let mut has_quit = false;

    while chat.is_waiting() || (!has_quit && (!ended || input.has_commands())) {
        tokio::select! {
            command = input.command("/quit", chat.pending > 0), if !has_quit => match command {
                Command::Line(line) => chat.on_line(&line, &queues.texts).await,
                Command::Invalid(reason) => chat.fail(format!("not sent: {reason}")).await,
                Command::Quit { at_once: true } => break,
                Command::Quit { at_once: false } => has_quit = true,
                Command::End => ended = true,
            },
            update = queues.updates.recv() => {
                let Some(update) = update else {
                    chat.report_unsent(!has_quit && input.has_commands()).await;
                    let reason = chat.outage.unwrap_or_else(|| LOST_AGENT.into());
                    return Err(Fault::NoAgent.because(reason).into());
                };
                chat.on_update(update).await;
            }
            () = shutdown.requested() => break,
        }
    }

    chat.report_unsent(!has_quit && input.has_commands()).await;
    match chat.outage {
        Some(reason) if chat.pending > 0 => Err(Fault::NoAgent.because(reason).into()),
        _ if chat.has_failed => Ok(ExitCode::FAILURE),
        _ => Ok(ExitCode::SUCCESS),
    }
}

struct Chat<'a> {
    output: &'a Output,
    /// The number of unconfirmed texts.
    pending: usize,
    /// The last position to wait for, and the last one that was delivered.
    awaited: u64,
    last: u64,
    /// The reason why the agent is away.
    outage: Option<String>,
    has_failed: bool,
}

impl Chat<'_> {
    fn is_waiting(&self) -> bool {
        self.pending > 0 || self.last < self.awaited
    }

    async fn on_line(&mut self, line: &str, texts: &Sender<String>) {
        match Entry::of(line) {
            Entry::Blank => {}
            Entry::Command("/help", "") => self.output.line(HELP).await,
            Entry::Command(..) => self.fail(unknown_command(line, HELP)).await,
            Entry::Text(text) => match texts.try_send(text.into()) {
                Ok(()) => self.pending += 1,
                Err(_) => self.fail(QUEUE_FULL).await,
            },
        }
    }

    async fn on_update(&mut self, update: Update) {
        match update {
            Update::Delivered(kind) => {
                self.last = kind.positions().1.max(self.last);
                self.output.report(Report::from(kind)).await;
            }
            Update::NewGroup => {
                // The expected positions belonged to the former group.
                (self.last, self.awaited) = (0, 0);
                self.output.note(NEW_GROUP).await;
            }
            Update::Sent(sent) => {
                self.pending -= 1;
                match sent {
                    Ok(position) => self.awaited = position,
                    Err(undelivered) => self.fail(format!("not confirmed; {undelivered}")).await,
                }
            }
            Update::Disconnected(reason) => {
                if self.outage.is_none() {
                    self.output.stderr_line(format!("{reason}; waiting for the agent")).await;
                }
                self.outage = Some(reason);
            }
            Update::State(_) => self.outage = None,
            Update::Connected { .. } => {}
        }
    }

    async fn fail(&mut self, reason: impl Into<String>) {
        self.has_failed = true;
        self.output.error(reason).await;
    }

    async fn report_unsent(&self, has_later_lines: bool) {
        if self.pending > 0 {
            self.output.error(not_delivered(self.pending)).await;
        }
        if has_later_lines {
            self.output.error("the later lines of the input were not sent").await;
        }
    }
}
