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
use printer::{Printer, Subject};
use roundelay::Limits;
use roundelay_client::{
    link::{Link, Patience},
    values::{Change, Mode, Terms},
    waits::Wait,
    writer::{Channel, Writer},
    writing::Outgoing,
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

    if remove {
        message.text = Some(String::new());
    } else if retain {
        let reason =
            "--retain needs one message; give its text, or use --file FILE (- for all of stdin)";
        anyhow::ensure!(message.text.is_some() || message.file.is_some(), Usage(reason.into()));
    } else {
        let reason = "--local and conditions apply to values; add --retain or --remove";
        anyhow::ensure!(mode == Mode::Confirmed, Usage(reason.into()));
        return write_messages(message, Channel::Topic { topic, audience }).await;
    }

    let on_empty = if remove { OnEmpty::Accept } else { OnEmpty::Warn };
    change_value(message, Terms { topic, is_removal: remove, mode, audience }, on_empty).await
}

pub(super) async fn set(Set { topic, mut message, wait, change }: Set) -> anyhow::Result<ExitCode> {
    if message.text.is_none() && message.file.is_none() {
        let reason = "the value is missing; give its text, use --file FILE, or pipe it in";
        anyhow::ensure!(!io::stdin().is_terminal(), Usage(reason.into()));
        message.file = Some("-".into());
    }

    let terms = Terms { topic, is_removal: false, mode: mode(&change), audience: wait };
    change_value(message, terms, OnEmpty::Refuse).await
}

pub(super) async fn send(message: MessageArgs) -> anyhow::Result<ExitCode> {
    write_messages(message, Channel::Order).await
}

async fn write_messages(args: MessageArgs, channel: Channel) -> anyhow::Result<ExitCode> {
    let (subject, on_empty) = match channel {
        Channel::Order => (Subject::Ordered, OnEmpty::Accept),
        Channel::Topic { .. } => (Subject::Published, OnEmpty::Warn),
    };
    let writer = Writer::new(channel, args.id.clone());
    let command = Command::new(args, writer, subject);

    let write = async |link: &mut Link| {
        if command.args.text.is_none() && command.args.file.is_none() {
            command.write_lines(link).await
        } else {
            command.write_one(link, on_empty).await
        }
    };
    command.run(Patience::within(command.args.call.timeout), write).await
}

async fn change_value(
    args: MessageArgs,
    terms: Terms,
    on_empty: OnEmpty,
) -> anyhow::Result<ExitCode> {
    let change = Change::new(terms.clone(), args.id.clone());
    let command = Command::new(args, change, Subject::Value(terms));

    let patience = Patience::for_values(command.args.call.timeout);
    command.run(patience, async |link| command.write_one(link, on_empty).await).await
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

/// The reaction to an empty payload, which is usually a mistake in a script.
#[derive(Clone, Copy)]
enum OnEmpty {
    Accept,
    Warn,
    Refuse,
}

struct Command<W> {
    args: MessageArgs,
    writer: W,
    printer: Printer,
}

impl<W: Outgoing> Command<W> {
    fn new(args: MessageArgs, writer: W, subject: Subject) -> Self {
        let output = Output::start(args.call.client.output.format, None, Shutdown::new());
        let wait = Wait::new(args.call.client.target.to_target(), writer.awaited());
        Self { args, writer, printer: Printer::new(subject, wait, output) }
    }

    async fn run(
        &self,
        patience: Patience,
        write: impl AsyncFnOnce(&mut Link) -> anyhow::Result<()>,
    ) -> anyhow::Result<ExitCode> {
        let code = self.args.unknown_exit_code;
        let mut signals = catch(if code.is_some() { &STOP_SIGNALS } else { &[] })?;
        let limit = self.writer.limit(self.args.call.timeout);
        let output = &self.printer.output;
        let work = async {
            write(&mut open_link(&self.args.call.client.target, patience, output).await?).await
        };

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
            ended = self.printer.wait.within(limit, Box::pin(work)) => ended,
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

    async fn write_one(&self, link: &mut Link, on_empty: OnEmpty) -> anyhow::Result<()> {
        let payload = match (self.args.text.clone(), self.args.file.clone()) {
            (None, Some(path)) => read_file(path, self.writer.bytes_max()).await?,
            (text, _) => text.unwrap_or_default().into(),
        };

        match on_empty {
            OnEmpty::Refuse if payload.is_empty() => anyhow::bail!(Usage(EMPTY_VALUE.into())),
            OnEmpty::Warn if payload.is_empty() => {
                self.printer.output.stderr_line("warning: the message is empty").await;
            }
            OnEmpty::Accept | OnEmpty::Warn | OnEmpty::Refuse => {}
        }

        self.writer.send_one(link, &self.printer, payload).await?;
        Ok(())
    }
}

impl Command<Writer> {
    async fn write_lines(&self, link: &mut Link) -> anyhow::Result<()> {
        let output = &self.printer.output;
        let channel = self.writer.channel();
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
