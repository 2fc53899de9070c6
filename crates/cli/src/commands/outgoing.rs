//! `roundelay publish` and `roundelay send`.
//!
//! A message is sent again if the agent has refused it, or can recognize it by its id. Otherwise its outcome is unknown.

mod backlog;
mod delay;
mod pipe;

use super::{calls::with_link, texts::read_file};
use crate::{
    args::client::{MessageArgs, Publish},
    failure::{TimedOut, error_text},
    report::{Answer, Reach},
};
use backlog::Backlog;
use bytes::Bytes;
use delay::{Awaited, Delay};
use roundelay::{Limits, Topic, values::VALUE_BYTES_MAX};
use roundelay_client::{
    api::{Failure, Reply, v1},
    connection::ANSWER_TIMEOUT,
    link::{Link, Patience},
    series::Series,
};
use roundelay_program::{Usage, log, output::Output};
use std::{
    cell::{Cell, RefCell},
    process::ExitCode,
    time::Duration,
};
use tokio::time::Instant;
use tonic::Status;

/// Where a message goes.
enum Channel {
    Order,
    Topic { topic: Topic, retention: Retention, audience: Option<u64> },
}

/// The effect of a message on the value of its topic.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retention {
    None,
    Retain,
    Remove,
}

pub(super) async fn publish(args: Publish) -> anyhow::Result<ExitCode> {
    let Publish { topic, mut message, wait: audience, retain, remove } = args;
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
        Retention::None
    };
    run(message, Channel::Topic { topic, retention, audience }).await
}

pub(super) async fn send(message: MessageArgs) -> anyhow::Result<ExitCode> {
    run(message, Channel::Order).await
}

async fn run(args: MessageArgs, channel: Channel) -> anyhow::Result<ExitCode> {
    let MessageArgs { text, file, id, unknown_exit_code, call } = args;
    let bytes_max = channel.bytes_max();
    // With `--wait`, the agent enforces the time limit, and then reports the coverage.
    let margin = if channel.audience().is_some() { ANSWER_TIMEOUT } else { Duration::ZERO };
    let limit = call.timeout.map(|limit| limit + margin);

    let sender = Sender::new(channel, id);
    let patience = Patience::within(call.timeout);
    let ended = with_link(&call.client, limit, patience, async |link, output| {
        let ended = match (text, file) {
            (Some(text), _) => sender.send_one(link, output, text.into()).await,
            (None, Some(path)) => {
                sender.send_one(link, output, read_file(path, bytes_max).await?).await
            }
            (None, None) => sender.send_lines(link, output).await,
        };

        // The time limit would replace the error.
        if patience.deadline().is_none_or(|deadline| Instant::now() < deadline) || ended.is_ok() {
            output.flush().await;
        }
        ended
    })
    .await;

    let is_in_doubt = sender.series.borrow().in_doubt() > 0;
    match (ended.map_err(|error| explain(error, is_in_doubt)), unknown_exit_code) {
        (Err(error), Some(code)) if is_in_doubt || sender.is_under_way() => {
            log::print_error(&error_text(&error));
            Ok(ExitCode::from(code))
        }
        (ended, _) => ended,
    }
}

/// The last attempt may have been refused, although an earlier one has taken effect.
fn explain(error: anyhow::Error, is_in_doubt: bool) -> anyhow::Error {
    if is_in_doubt { error.context("the outcome is unknown") } else { error }
}

impl Channel {
    /// The number of nodes that `--wait` asks for, or 0 for all.
    fn audience(&self) -> Option<u64> {
        match self {
            Self::Order => None,
            Self::Topic { audience, .. } => *audience,
        }
    }

    fn bytes_max(&self) -> usize {
        match self {
            Self::Order => Limits::default().message_bytes_max,
            Self::Topic { retention: Retention::None, .. } => Limits::default().rumor_bytes_max,
            Self::Topic { .. } => VALUE_BYTES_MAX,
        }
    }
}

struct Sender {
    channel: Channel,
    series: RefCell<Series>,
    delay: Delay,
    backlog: Backlog,
    /// Whether a message with a call of its own has left, and was not refused.
    has_open_call: Cell<bool>,
}

impl Sender {
    fn new(channel: Channel, id: Option<String>) -> Self {
        let awaited = match channel {
            Channel::Order => Awaited::Position,
            Channel::Topic { audience: None, retention: Retention::None, .. } => Awaited::Room,
            Channel::Topic { audience: None, .. } => Awaited::Value,
            Channel::Topic { .. } => Awaited::Audience,
        };

        Self {
            series: RefCell::new(Series::new(id, matches!(channel, Channel::Order))),
            channel,
            delay: Delay::new(awaited),
            backlog: Backlog::default(),
            has_open_call: Cell::new(false),
        }
    }

    fn is_under_way(&self) -> bool {
        self.has_open_call.get() || self.backlog.under_way() > 0
    }

    /// Learns whether the agent can recognize a repetition. This also finds a connection that has ended, on which a
    /// write would have an unknown outcome.
    async fn prepare(&self, link: &mut Link) -> anyhow::Result<()> {
        let status = link.local_status().await?;
        self.series.borrow_mut().prepare(&status)
    }

    /// Converts the error of a call with this many messages, and decides whether they are sent again.
    fn check<T>(
        &self,
        link: &mut Link,
        answer: Result<T, Status>,
        count: u64,
    ) -> anyhow::Result<T> {
        match answer {
            Err(status) if self.series.borrow_mut().on_failure(&status, count) => {
                Err(link.postpone(&status))
            }
            answer => link.check_write(answer),
        }
    }

    async fn send_one(
        &self,
        link: &mut Link,
        output: &Output,
        payload: Bytes,
    ) -> anyhow::Result<()> {
        link.repeat(async |link| {
            self.prepare(link).await?;
            self.attempt(link, output, payload.clone()).await
        })
        .await
    }

    /// Sends one message with a call of its own, and prints the answer.
    async fn attempt(
        &self,
        link: &mut Link,
        output: &Output,
        payload: Bytes,
    ) -> anyhow::Result<()> {
        let mut calls = link.agent.calls.clone();
        let id = self.series.borrow().id();
        let is_first = self.series.borrow().in_doubt() == 0;

        let Channel::Topic { topic, retention, audience } = &self.channel else {
            let request = v1::SendRequest { payload, id, ..<_>::default() };
            let position = self.write(link, output, calls.send(request)).await?.position;

            let is_repetition = self.series.borrow().was_sent_before(position);
            self.finish(Answer::Sent { position }, position, is_first && is_repetition, output)
                .await;
            return Ok(());
        };

        let left = link.patience().deadline().map(|deadline| deadline - Instant::now());
        let within_ms = left.map(|left| left.as_millis() as u64);
        let audience = audience.map(|nodes| v1::Audience { nodes, within_ms });
        let message = v1::PublishRequest { topic: topic.to_string(), payload, audience, id };

        let published = if *retention == Retention::None {
            self.write(link, output, calls.publish(message)).await?
        } else {
            let remove = *retention == Retention::Remove;
            let request = v1::RetainRequest { message: Some(message), remove };
            self.write(link, output, calls.retain(request)).await?
        };

        let v1::PublishResponse { sequence, reach, is_repetition, .. } = published;
        let enough = reach.as_ref().is_none_or(|reach| reach.enough);
        let answer = Answer::Published { sequence, reach: reach.map(Reach::from) };
        self.finish(answer, sequence, is_first && is_repetition, output).await;

        let reason = "too few nodes received the message in time; it keeps spreading";
        anyhow::ensure!(enough, TimedOut(reason.into()));
        Ok(())
    }

    /// Prints the answer for a message that has got this position or sequence number.
    async fn finish(&self, answer: Answer, number: u64, is_repetition: bool, output: &Output) {
        self.series.borrow_mut().on_answers(&[number]);
        if is_repetition {
            output.stderr_line("this --id was sent before, so readers get nothing new").await;
        }
        output.report(answer).await;
    }

    async fn write<T>(
        &self,
        link: &mut Link,
        output: &Output,
        call: impl Future<Output = Reply<T>>,
    ) -> anyhow::Result<T> {
        self.has_open_call.set(true);
        let answer = self.delay.wait(&link.agent, output, call).await;
        let answer = answer.inspect_err(|_| link.is_final = true)?;

        let is_refused = |it: &Status| !Failure::of(it).is_uncertain();
        self.has_open_call.set(!answer.as_ref().is_err_and(is_refused));
        let answer = self.check(link, answer, 1)?;
        link.confirm();
        Ok(answer.into_inner())
    }
}
