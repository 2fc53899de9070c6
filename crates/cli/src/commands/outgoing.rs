//! `roundelay publish`, `roundelay set` and `roundelay send`.

mod printer;

use super::{
    calls::open_link,
    texts::{Lines, read_file},
};
use crate::{
    args::client::{ChangeArgs, MessageArgs, Publish, Set},
    exit::{self, STOP_SIGNALS, catch},
    failure::{UnknownOutcome, error_text},
};
use anyhow::anyhow;
use bytes::Bytes;
use futures_util::StreamExt as _;
use printer::Printer;
use roundelay::Limits;
use roundelay_client::{
    link::{Link, Patience},
    waits::Wait,
    writer::{Channel, Mode, Retention, Writer},
};
use roundelay_program::{Shutdown, Usage, output::Output};
use std::{
    io::{self, IsTerminal as _},
    process::ExitCode,
};
use tokio::time::Instant;

/// About this many published lines fit into the log of an agent, beside 64 MiB of content.
const PUBLISHED_LINES: usize = 100_000;

const EMPTY_VALUE: &str = "the input is empty, so the value is unchanged; `roundelay publish TOPIC --remove` removes a value";
const UNWRITTEN: &str = "messages were sent, but their answers cannot be written";
const LONG_PIPE: &str = "warning: --id cannot protect this much input, so do not send it again; give each part of a long input its own id";

pub(super) async fn publish(args: Publish) -> anyhow::Result<ExitCode> {
    let Publish { topic, mut message, wait: audience, retain, remove, change } = args;
    let mode = mode(&change);
    let has_lines = message.text.is_none() && message.file.is_none();

    let retention = if remove {
        message.text = Some(String::new());
        Retention::Remove
    } else if retain {
        let reason =
            "--retain needs one message; give its text, or use --file FILE (- for all of stdin)";
        anyhow::ensure!(!has_lines, Usage(reason.into()));
        Retention::Retain
    } else {
        let reason = "--local and conditions apply to values; add --retain or --remove";
        anyhow::ensure!(mode == Mode::Confirmed, Usage(reason.into()));
        Retention::None
    };
    Command::new(message, Channel::Topic { topic, retention, mode, audience }).run().await
}

pub(super) async fn set(Set { topic, mut message, wait, change }: Set) -> anyhow::Result<ExitCode> {
    if message.text.is_none() && message.file.is_none() {
        let reason = "the value is missing; give its text, use --file FILE, or pipe it in";
        anyhow::ensure!(!io::stdin().is_terminal(), Usage(reason.into()));
        message.file = Some("-".into());
    }

    let channel =
        Channel::Topic { topic, retention: Retention::Retain, mode: mode(&change), audience: wait };
    Command { refuses_empty: true, ..Command::new(message, channel) }.run().await
}

pub(super) async fn send(message: MessageArgs) -> anyhow::Result<ExitCode> {
    Command::new(message, Channel::Order).run().await
}

fn mode(change: &ChangeArgs) -> Mode {
    if change.local {
        Mode::Local
    } else if change.if_absent || change.if_version.is_some() {
        Mode::Conditional(change.if_version)
    } else {
        Mode::Confirmed
    }
}

struct Command {
    args: MessageArgs,
    refuses_empty: bool,
    writer: Writer,
    printer: Printer,
}

impl Command {
    fn new(args: MessageArgs, channel: Channel) -> Self {
        let output = Output::start(args.call.client.output.format, None, Shutdown::new());
        let writer = Writer::new(channel.clone(), args.id.clone());
        let wait = Wait::new(args.call.client.target.to_target(), channel.awaited());
        Self { args, refuses_empty: false, writer, printer: Printer::new(channel, wait, output) }
    }

    async fn run(self) -> anyhow::Result<ExitCode> {
        let code = self.args.unknown_exit_code;
        let mut signals = catch(if code.is_some() { &STOP_SIGNALS } else { &[] })?;
        let patience = self.printer.channel.patience(self.args.call.timeout);
        let limit = self.printer.channel.limit(self.args.call.timeout);
        let output = &self.printer.output;

        let mut ended = tokio::select! {
            biased;
            Some(signal) = signals.next() => {
                if !self.writer.may_have_sent() && !self.printer.has_answers.get() {
                    exit::by_signal(signal);
                }
                output.stop().request();
                let reason = "the command was stopped; a message without an answer may still arrive".into();
                Err(UnknownOutcome { reason, code: code.unwrap_or(1) }.into())
            }
            ended = self.printer.wait.within(limit, Box::pin(self.write(patience))) => ended,
            () = output.stop().requested() => Err(anyhow!(UNWRITTEN)),
        };

        ended = ended.map_err(|error| self.writer.explain(error));
        if let Some(code) = code {
            ended = self.mark_unknown(ended, code, patience.deadline()).await;
        }
        exit::finish(ended.map(|()| ExitCode::SUCCESS), output, patience.deadline()).await
    }

    /// Gives a failure this code, unless the caller has an answer for each message that may have been sent.
    async fn mark_unknown(
        &self,
        ended: anyhow::Result<()>,
        code: u8,
        deadline: Option<Instant>,
    ) -> anyhow::Result<()> {
        let deadline = deadline.filter(|_| ended.is_err());
        let is_written = exit::wait_for_reader(&self.printer.output, deadline).await == Ok(true);
        let error = match ended {
            Ok(()) if is_written => return Ok(()),
            Ok(()) => anyhow!(UNWRITTEN),
            Err(error) => error,
        };

        if self.writer.may_have_sent() || (self.printer.has_answers.get() && !is_written) {
            anyhow::bail!(UnknownOutcome { reason: error_text(&error), code });
        }
        Err(error)
    }

    async fn write(&self, patience: Patience) -> anyhow::Result<()> {
        let Printer { output, channel, .. } = &self.printer;
        let link = &mut open_link(&self.args.call.client.target, patience, output).await?;

        match (self.args.text.clone(), self.args.file.clone()) {
            (Some(text), _) => self.write_one(link, text.into()).await,
            (None, Some(path)) => {
                self.write_one(link, read_file(path, channel.bytes_max()).await?).await
            }
            (None, None) => self.write_lines(link).await,
        }
    }

    async fn write_one(&self, link: &mut Link, payload: Bytes) -> anyhow::Result<()> {
        if let Channel::Topic { retention: Retention::None | Retention::Retain, .. } =
            self.printer.channel
            && payload.is_empty()
        {
            anyhow::ensure!(!self.refuses_empty, Usage(EMPTY_VALUE.into()));
            self.printer.output.stderr_line("warning: the message is empty").await;
        }

        self.writer.send_one(link, &self.printer, payload).await?;
        Ok(())
    }

    async fn write_lines(&self, link: &mut Link) -> anyhow::Result<()> {
        let Printer { output, channel, .. } = &self.printer;
        let Limits { history_messages_max, history_bytes_max, .. } = Limits::default();
        let lines_max =
            if matches!(channel, Channel::Order) { history_messages_max } else { PUBLISHED_LINES };

        let mut lines = Lines::start(output).await;
        let mut bytes = 0;
        let mut is_protected = self.args.id.is_some();
        let next_lines = async || {
            let batch = lines.next().await?;
            bytes = batch.iter().flatten().map(Bytes::len).fold(bytes, usize::saturating_add);

            if is_protected && (lines.read > lines_max as u64 || bytes > history_bytes_max) {
                is_protected = false;
                output.stderr_line(LONG_PIPE).await;
            }
            anyhow::Ok(batch)
        };
        self.writer.send_lines(link, &self.printer, next_lines).await?;

        if let Channel::Topic { topic, .. } = channel
            && lines.read == 0
        {
            let text = format!(
                "warning: the input is empty, so nothing was published on \"{topic}\"; the form for one message is \
                 `roundelay publish TOPIC TEXT`"
            );
            output.stderr_line(text).await;
        }
        Ok(())
    }
}
