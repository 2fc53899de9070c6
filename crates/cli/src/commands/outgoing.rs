//! `roundelay publish` and `roundelay send`.
//!
//! A message is sent again only if the agent has refused it. After any other failure, its outcome is unknown.

mod backlog;
mod delay;

use super::{
    calls::with_link,
    texts::{Lines, read_file},
};
use crate::{
    args::client::{MessageArgs, Publish},
    failure::{TimedOut, error_text},
    report::{Answer, Reach},
};
use backlog::Backlog;
use bytes::Bytes;
use delay::{Awaited, Delay};
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use roundelay::{Limits, Topic};
use roundelay_client::{
    api::{Reply, v1},
    connection::{ANSWER_TIMEOUT, Agent, NoAgent},
    link::{Link, Patience, is_refusal},
};
use roundelay_program::{log, output::Output};
use std::{cell::Cell, convert::Infallible, future::pending, process::ExitCode, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tonic::{Code, Status};

/// The sequence numbers or positions of the messages in a stream.
type Answers = BoxStream<'static, Result<Vec<u64>, Status>>;

pub(super) async fn publish(Publish { topic, message, wait }: Publish) -> anyhow::Result<ExitCode> {
    run(message, Sender::new(Some(topic), wait)).await
}

pub(super) async fn send(message: MessageArgs) -> anyhow::Result<ExitCode> {
    run(message, Sender::new(None, None)).await
}

async fn run(args: MessageArgs, sender: Sender) -> anyhow::Result<ExitCode> {
    let MessageArgs { text, file, unknown_exit_code, call } = args;
    let Limits { rumor_bytes_max, message_bytes_max, .. } = Limits::default();
    let bytes_max = if sender.topic.is_some() { rumor_bytes_max } else { message_bytes_max };

    // With `--wait`, the agent enforces the time limit, and then reports the coverage.
    let margin = if sender.audience.is_some() { ANSWER_TIMEOUT } else { Duration::ZERO };
    let limit = call.timeout.map(|limit| limit + margin);

    let patience = Patience::within(call.timeout);
    let ended = with_link(&call.client, limit, patience, async |link, output| {
        let ended = match (text, file) {
            (Some(text), _) => sender.send_one(link, output, text.into()).await,
            (None, Some(path)) => {
                let payload = read_file(path, bytes_max).await?;
                link.repeat(check_connection).await?;
                sender.send_one(link, output, payload).await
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

    match (ended, unknown_exit_code) {
        (Err(error), Some(code)) if sender.has_unknown_outcome() => {
            log::print_error(&error_text(&error));
            Ok(ExitCode::from(code))
        }
        (ended, _) => ended,
    }
}

struct Sender {
    /// None for ordered messages.
    topic: Option<Topic>,
    /// The number of nodes that `--wait` asks for, or 0 for all.
    audience: Option<u64>,
    delay: Delay,
    backlog: Backlog,
    /// Whether a message with a call of its own has left, and was not refused.
    is_under_way: Cell<bool>,
}

impl Sender {
    fn new(topic: Option<Topic>, audience: Option<u64>) -> Self {
        let awaited = match (&topic, audience) {
            (None, _) => Awaited::Position,
            (Some(_), None) => Awaited::Room,
            (Some(_), Some(_)) => Awaited::Audience,
        };

        let delay = Delay::new(awaited);
        Self { topic, audience, delay, backlog: Backlog::default(), is_under_way: Cell::new(false) }
    }

    fn has_unknown_outcome(&self) -> bool {
        self.is_under_way.get() || self.backlog.is_under_way()
    }

    async fn send_one(
        &self,
        link: &mut Link,
        output: &Output,
        payload: Bytes,
    ) -> anyhow::Result<()> {
        link.repeat(async |link| self.attempt(link, output, payload.clone()).await).await
    }

    /// Sends one message with a call of its own, and prints the answer.
    async fn attempt(
        &self,
        link: &mut Link,
        output: &Output,
        payload: Bytes,
    ) -> anyhow::Result<()> {
        let mut calls = link.agent.calls.clone();
        let Some(topic) = &self.topic else {
            let request = v1::SendRequest { payload, machine: String::new() };
            let sent = self.write(link, output, calls.send(request)).await?;
            output.report(Answer::Sent { position: sent.position }).await;
            return Ok(());
        };

        let left = link.patience().deadline().map(|deadline| deadline - Instant::now());
        let within_ms = left.map(|left| left.as_millis() as u64);
        let audience = self.audience.map(|nodes| v1::Audience { nodes, within_ms });
        let request = v1::PublishRequest { topic: topic.to_string(), payload, audience };
        let v1::PublishResponse { sequence, reach } =
            self.write(link, output, calls.publish(request)).await?;

        let enough = reach.as_ref().is_none_or(|reach| reach.enough);
        output.report(Answer::Published { sequence, reach: reach.map(Reach::from) }).await;
        let reason = "too few nodes received the message in time; it keeps spreading";
        anyhow::ensure!(enough, TimedOut(reason.into()));
        Ok(())
    }

    async fn write<T>(
        &self,
        link: &mut Link,
        output: &Output,
        call: impl Future<Output = Reply<T>>,
    ) -> anyhow::Result<T> {
        self.is_under_way.set(true);
        let answer = self.delay.wait(&link.agent, output, call).await;
        let answer = answer.inspect_err(|_| link.is_final = true)?;

        self.is_under_way.set(!answer.as_ref().is_err_and(is_refusal));
        let answer = link.check_write(answer)?;
        link.confirm();
        Ok(answer.into_inner())
    }

    /// Sends each line of the input. A pipe needs the agent only while it has a line.
    async fn send_lines(&self, link: &mut Link, output: &Output) -> anyhow::Result<()> {
        // A refusal should not wait for the first line.
        link.repeat(check_connection).await?;

        let mut lines = Lines::start(output).await;
        let time_over = self.time_over(link.patience());
        let sending = async {
            loop {
                self.backlog.first().await;
                if let Err(error) = link.repeat(async |link| self.stream(link, output).await).await
                {
                    return error;
                }
            }
        };

        let name_lines = |error: anyhow::Error| Err(error.context(self.backlog.describe()));
        tokio::select! {
            biased;
            filled = self.backlog.fill(&mut lines) => filled?,
            error = Box::pin(sending) => return name_lines(error),
            error = time_over => return name_lines(error.into()),
        }

        if let Some(topic) = self.topic.as_ref().filter(|_| lines.read == 0) {
            let text = format!(
                "warning: the input is empty, so nothing was published on \"{topic}\"; the form for one message is \
                 `roundelay publish TOPIC TEXT`"
            );
            output.stderr_line(text).await;
        }
        Ok(())
    }

    /// Waits until the time limit has passed while lines are under way.
    async fn time_over(&self, patience: Patience) -> TimedOut {
        let Some(deadline) = patience.deadline() else { return pending().await };

        sleep_until(deadline).await;
        self.backlog.sent().await;
        TimedOut("no answer within --timeout; the request may still take effect".into())
    }

    /// Sends lines over the current connection. Returns without an error if that ends while no line waits.
    async fn stream(&self, link: &mut Link, output: &Output) -> anyhow::Result<()> {
        let (batches, queue) = mpsc::channel(1);
        let opened = link.agent.promptly(self.open(&link.agent, queue)).await?;
        let Some(answers) = link.check(opened)? else {
            let Err(error) = self.send_singly(link, output).await;
            return Err(error);
        };

        let ended = tokio::select! {
            biased;
            ended = self.print_answers(link, output, answers) => ended,
            never = self.backlog.forward(batches) => match never {},
        };
        let status = ended.inspect_err(|_| link.is_final = true)?;

        if self.backlog.is_empty() {
            Ok(())
        } else if self.backlog.is_under_way() {
            if is_refusal(&status) {
                self.backlog.take_back();
            }
            link.check_write(Err(status))
        } else {
            Err(link.agent.stopped().into())
        }
    }

    /// Opens a stream. None if each line needs its own call, for `--wait` or for an older agent.
    async fn open(
        &self,
        agent: &Agent,
        mut queue: mpsc::Receiver<Vec<Bytes>>,
    ) -> Result<Option<Answers>, Status> {
        let mut calls = agent.calls.clone();
        let batches = stream::poll_fn(move |cx| queue.poll_recv(cx));

        let opened = match self.topic.clone() {
            Some(_) if self.audience.is_some() => return Ok(None),
            Some(topic) => {
                let batch = move |payloads| v1::PublishBatch { topic: topic.to_string(), payloads };
                let call = calls.publish_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(|it| it.sequences).boxed())
            }
            None => {
                let batch = |payloads| v1::SendBatch { payloads, machine: String::new() };
                let call = calls.send_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(|it| it.positions).boxed())
            }
        };

        match opened {
            Err(error) if error.code() == Code::Unimplemented => Ok(None),
            opened => opened.map(Some),
        }
    }

    async fn send_singly(&self, link: &mut Link, output: &Output) -> anyhow::Result<Infallible> {
        loop {
            self.backlog.first().await;
            check_connection(link).await?;

            while !self.backlog.is_empty() {
                self.attempt(link, output, self.backlog.first().await).await?;
                self.is_under_way.set(false);
                self.backlog.finish(1);
            }
        }
    }

    /// Prints the answer for each line. Returns the error that ends the call.
    async fn print_answers(
        &self,
        link: &mut Link,
        output: &Output,
        mut answers: Answers,
    ) -> Result<Status, NoAgent> {
        loop {
            let watching = async {
                self.backlog.sent().await;
                self.delay.wait(&link.agent, output, pending::<Infallible>()).await
            };
            let numbers = tokio::select! {
                biased;
                next = answers.next() => match next {
                    Some(Ok(numbers)) => numbers,
                    Some(Err(status)) => return Ok(status),
                    None => return Ok(Status::aborted("no answer")),
                },
                Err(silent) = Box::pin(watching) => return Err(silent),
            };
            link.confirm();

            let report = |number: &u64| match self.topic {
                Some(_) => Answer::Published { sequence: *number, reach: None },
                None => Answer::Sent { position: *number },
            };
            output.report_all(numbers.iter().map(report)).await;
            self.backlog.finish(numbers.len());
        }
    }
}

/// The agent may have restarted while the command waited for its input. A failed write would have an unknown outcome.
async fn check_connection(link: &mut Link) -> anyhow::Result<()> {
    link.status().await.map(drop)
}
