//! `roundelay publish` and `roundelay send`.

use super::{
    calls::{
        ANSWER_TIMEOUT, CHECK_DELAY, CHECK_DELAY_MAX, delay_reason, long_call, members, status,
        with_agent,
    },
    texts::{Lines, read_file},
};
use crate::{
    args::client::{MessageArgs, Publish},
    failure::TimedOut,
    report::{Answer, Reach},
};
use anyhow::Context as _;
use bytes::Bytes;
use futures_util::{
    FutureExt as _, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use roundelay::{Limits, Topic};
use roundelay_client::{
    api::v1,
    connection::{Agent, NoAgent},
};
use roundelay_program::{Usage, output::Output};
use std::{cell::Cell, convert::Infallible, pin::pin, process::ExitCode, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};
use tonic::{Code, Status};

/// The most unanswered lines, not counting the last batch.
const WINDOW: u64 = 4096;
const BATCH_LINES: usize = 1024;
const BATCH_BYTES: usize = 64 << 10;

const ALONE: &str = "no other node is connected, and the agent keeps only 64 MiB of messages that no other node has; \
                     `roundelay doctor` shows which nodes are missing";
const UNCONFIRMED: &str =
    "the other nodes have not yet received all data of this agent; a link may be slow";
const TOO_FEW: &str =
    "too few nodes have received it; `roundelay members` shows the nodes that are up";
const UNORDERED: &str =
    "the members have not yet confirmed it; `roundelay status` shows which one is slow";

/// The sequence numbers or positions of the messages in a stream.
type Answers = BoxStream<'static, Result<Vec<u64>, Status>>;

pub(super) async fn publish(Publish { topic, message, wait }: Publish) -> anyhow::Result<ExitCode> {
    let within_ms = message.call.timeout.map(|limit| limit.as_millis() as u64);
    let audience = wait.map(|nodes| v1::Audience { nodes, within_ms });
    run(message, Some(topic), audience).await
}

pub(super) async fn send(message: MessageArgs) -> anyhow::Result<ExitCode> {
    run(message, None, None).await
}

async fn run(
    MessageArgs { text, file, call }: MessageArgs,
    topic: Option<Topic>,
    audience: Option<v1::Audience>,
) -> anyhow::Result<ExitCode> {
    let Limits { rumor_bytes_max, message_bytes_max, .. } = Limits::default();
    let bytes_max = if topic.is_some() { rumor_bytes_max } else { message_bytes_max };
    // With `--wait`, the agent enforces the time limit, and then reports the coverage.
    let margin = if audience.is_some() { ANSWER_TIMEOUT } else { Duration::ZERO };
    with_agent(&call.client, call.timeout.map(|it| it + margin), async |agent, output| {
        let sender = Sender { agent, output, topic, audience, explained: Cell::default() };
        let ended = match (text, file) {
            (Some(text), _) => sender.send_one(text.into()).await,
            (None, Some(path)) => sender.send_one(read_file(path, bytes_max).await?).await,
            (None, None) => sender.send_lines(Lines::start(output).await).await,
        };
        output.flush().await;
        ended
    })
    .await
}

struct Sender<'a> {
    agent: &'a Agent,
    output: &'a Output,
    /// None for ordered messages.
    topic: Option<Topic>,
    audience: Option<v1::Audience>,
    /// The last reason that was printed for a delay.
    explained: Cell<&'static str>,
}

/// Counts the lines of a stream.
#[derive(Clone, Copy, Default)]
struct Progress {
    sent: u64,
    answered: u64,
    is_all_sent: bool,
}

impl Sender<'_> {
    async fn send_one(&self, payload: Bytes) -> anyhow::Result<()> {
        let mut calls = self.agent.calls.clone();
        let Some(topic) = &self.topic else {
            let request = v1::SendRequest { payload, machine: String::new() };
            let sent = self.answer(calls.send(request)).await?.into_inner();
            self.output.report(Answer::Sent { position: sent.position }).await;
            return Ok(());
        };
        let request =
            v1::PublishRequest { topic: topic.to_string(), payload, audience: self.audience };
        let v1::PublishResponse { sequence, reach } =
            self.answer(calls.publish(request)).await?.into_inner();
        let enough = reach.as_ref().is_none_or(|reach| reach.enough);
        self.output.report(Answer::Published { sequence, reach: reach.map(Reach::from) }).await;
        let reason = "too few nodes received the message in time; it keeps spreading";
        anyhow::ensure!(enough, TimedOut(reason.into()));
        Ok(())
    }

    async fn send_lines(&self, mut lines: Lines) -> anyhow::Result<()> {
        let (batches, queue) = mpsc::channel(1);
        let Some(answers) = self.answer(self.open(queue)).await? else {
            while let Some(line) = lines.next().await? {
                self.send_one(line).await.with_context(|| format!("line {}", lines.read))?;
            }
            return Ok(());
        };
        let progress = watch::Sender::default();
        let mut printing = pin!(self.print_answers(answers, &progress));
        tokio::select! {
            printed = &mut printing => printed,
            fed = feed(&mut lines, batches, &progress) => {
                progress.send_modify(|it| it.is_all_sent = true);
                printing.await?;
                Ok(fed?)
            }
        }
    }

    /// Opens a stream. None if each line needs its own call, for `--wait` or for an older agent.
    async fn open(&self, mut queue: mpsc::Receiver<Vec<Bytes>>) -> Result<Option<Answers>, Status> {
        let mut calls = self.agent.calls.clone();
        let batches = stream::poll_fn(move |cx| queue.poll_recv(cx));
        let opened = match self.topic.clone() {
            Some(_) if self.audience.is_some() => return Ok(None),
            Some(topic) => {
                let batch = move |payloads| v1::PublishBatch { topic: topic.to_string(), payloads };
                let call = calls.publish_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(|it| it.sequences).boxed())
            }
            None => {
                let call = calls
                    .send_stream(
                        batches.map(|payloads| v1::SendBatch { payloads, machine: String::new() }),
                    )
                    .await;
                call.map(|call| call.into_inner().map_ok(|it| it.positions).boxed())
            }
        };
        match opened {
            Err(error) if error.code() == Code::Unimplemented => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Prints the answer for each line, until all lines have one.
    async fn print_answers(
        &self,
        mut answers: Answers,
        progress: &watch::Sender<Progress>,
    ) -> anyhow::Result<()> {
        let mut changes = progress.subscribe();
        loop {
            let now = *changes.wait_for(|it| it.answered < it.sent || it.is_all_sent).await?;
            if now.answered >= now.sent {
                return Ok(());
            }
            let next =
                answers.next().map(|it| it.unwrap_or_else(|| Err(Status::aborted("no answer"))));
            let numbers = self.answer(next).await.map_err(|error| {
                let first = now.answered + 1;
                let last = progress.borrow().sent;
                let many = || format!("lines {first} to {last}");
                error.context(if first == last { format!("line {first}") } else { many() })
            })?;
            progress.send_modify(|it| it.answered += numbers.len() as u64);
            let report = |number| match self.topic {
                Some(_) => Answer::Published { sequence: number, reach: None },
                None => Answer::Sent { position: number },
            };
            self.output.report_all(numbers.into_iter().map(report)).await;
        }
    }

    /// Waits for an answer that may take long, and explains the delay.
    async fn answer<T>(&self, call: impl Future<Output = Result<T, Status>>) -> anyhow::Result<T> {
        let answer = tokio::select! {
            biased;
            answer = long_call(self.agent, call, async |_| {}) => answer,
            never = Box::pin(self.explain_delay()) => match never {},
        };

        let answer = answer.map_err(|silent| {
            NoAgent(format!("{silent}; it may still deliver the message when it continues"))
        });
        answer?.map_err(|status| self.agent.explain(&status))
    }

    /// Prints why the message waits, and again whenever the reason changes.
    async fn explain_delay(&self) -> Infallible {
        let mut pause = CHECK_DELAY;
        loop {
            sleep(pause).await;
            // The call itself reports an agent that does not respond.
            if let Ok(Some(reason)) = self.delay_reason(pause > CHECK_DELAY).await
                && self.explained.replace(reason) != reason
            {
                self.output.stderr_line(format!("the message is waiting: {reason}")).await;
            }
            pause = (2 * pause).min(CHECK_DELAY_MAX);
        }
    }

    /// Without a fault, only a long delay has a reason. A large message takes a few seconds anyway.
    async fn delay_reason(&self, is_long: bool) -> anyhow::Result<Option<&'static str>> {
        if self.topic.is_none() {
            return Ok(delay_reason(&status(self.agent).await?).or(is_long.then_some(UNORDERED)));
        }
        if self.audience.is_some() {
            return Ok(is_long.then_some(TOO_FEW));
        }

        let members = members(self.agent).await?.members;
        let connected = members.iter().filter(|member| member.state() == v1::member::State::Up);
        // The agent lists itself.
        Ok(if connected.count() > 1 { is_long.then_some(UNCONFIRMED) } else { Some(ALONE) })
    }
}

/// Passes the lines to the call in batches. No line waits for later ones.
async fn feed(
    lines: &mut Lines,
    batches: mpsc::Sender<Vec<Bytes>>,
    progress: &watch::Sender<Progress>,
) -> Result<(), Usage> {
    let mut changes = progress.subscribe();
    while let Some(first) = lines.next().await? {
        let mut bytes = first.len();
        let mut batch = vec![first];
        let mut ended = Ok(());
        while batch.len() < BATCH_LINES && bytes < BATCH_BYTES && ended.is_ok() {
            match lines.next().now_or_never() {
                Some(Ok(Some(line))) => {
                    bytes += line.len();
                    batch.push(line);
                }
                Some(Err(reason)) => ended = Err(reason),
                Some(Ok(None)) | None => break,
            }
        }
        progress.send_modify(|it| it.sent = lines.read);
        // If the call has ended, `print_answers` reports why.
        if batches.send(batch).await.is_err() || ended.is_err() {
            return ended;
        }
        drop(changes.wait_for(|it| it.sent < it.answered + WINDOW).await);
    }
    Ok(())
}
