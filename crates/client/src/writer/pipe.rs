//! Sends each line of the input as a message, with many of them under way.
//!
//! An agent answers a published line before another agent has it. A pipe does not keep such lines: an agent takes 64 MiB
//! of them, and can only check their ids for a limited time. It counts them, and fails if their agent ends.

use super::{Channel, Listener, Receipt, Writer, wait};
use crate::{
    api::{Failure, v1},
    calls::{TimedOut, status},
    connection::{Agent, NoAgent},
    link::{Link, Patience, Policy, Retry},
};
use bytes::Bytes;
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use std::{convert::Infallible, future::pending, sync::atomic::Ordering};
use tokio::{sync::mpsc, time::sleep_until};
use tonic::{Code, Status};

const LOST: &str = "the agent is gone, and no other agent has confirmed this input, so it may be lost; earlier lines \
                    are safe, and later ones were not sent; `--wait 2` and `roundelay send` lose no answered line";

/// The answers for the messages in a stream.
type Answers = BoxStream<'static, Result<Answered, Status>>;

/// The answers for the next messages, if any.
struct Answered {
    receipts: Vec<Receipt>,
    /// See [`v1::PublishedBatch::unconfirmed`].
    unconfirmed: u64,
}

impl Writer {
    /// Sends each line of the input. A pipe needs the agent only while it has a line.
    pub async fn send_lines(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        next_lines: impl AsyncFnMut() -> anyhow::Result<Option<Vec<Bytes>>>,
    ) -> anyhow::Result<()> {
        self.series().may_have_expired = true;

        // A refusal should not wait for the first line.
        link.repeat(Policy::Prompt, async |link| self.prepare(link).await).await?;

        let time_over = self.time_over(link.patience());
        let sending = async {
            loop {
                self.backlog.first().await;
                if let Err(error) =
                    link.repeat(Policy::Open, async |link| self.stream(link, listener).await).await
                {
                    return error;
                }
            }
        };

        let name_lines = |error: anyhow::Error| {
            Err(error.context(self.backlog.describe(self.series().in_doubt())))
        };
        tokio::select! {
            biased;
            filled = self.backlog.fill(next_lines) => filled,
            error = Box::pin(sending) => name_lines(error),
            error = time_over => name_lines(error.into()),
        }
    }

    /// Waits until the time limit has passed while lines are under way.
    async fn time_over(&self, patience: Patience) -> TimedOut {
        let Some(deadline) = patience.deadline() else { return pending().await };

        sleep_until(deadline).await;
        self.backlog.sent().await;
        TimedOut("no answer within --timeout; the request may still take effect".into())
    }

    /// Sends lines over the current connection. Returns without an error if that ends while no line waits.
    async fn stream(&self, link: &mut Link, listener: &impl Listener) -> anyhow::Result<()> {
        self.prepare(link).await?;
        let (batches, queue) = mpsc::channel(1);
        let opened = link.agent.promptly(self.open(&link.agent, queue)).await?;
        let Some(answers) = link.check(opened)? else {
            let Err(error) = self.send_singly(link, listener).await;
            return Err(error);
        };

        let mut unconfirmed = 0;
        let ended = tokio::select! {
            biased;
            ended = self.read_answers(link, listener, answers, &mut unconfirmed) => ended,
            never = self.backlog.forward(batches) => match never {},
        };
        // A frozen agent may never pass its lines on.
        let status = ended.inspect_err(|_| self.backlog.note_lost(unconfirmed))?;
        if unconfirmed > 0 && may_have_ended(Failure::of(&status)) {
            self.backlog.note_lost(unconfirmed);
            anyhow::bail!(LOST);
        }

        let under_way = self.backlog.under_way();
        if self.backlog.is_empty() {
            return Ok(());
        } else if under_way == 0 {
            return Err(link.agent.stopped().into());
        }

        let is_refused = !Failure::of(&status).is_uncertain();
        let failed = self.check(link, Err(status), under_way);
        if is_refused || failed.as_ref().is_err_and(|error| Retry::of(error) != Retry::Never) {
            self.backlog.take_back();
        }
        failed
    }

    /// Opens a stream. None if each line needs its own call, for `--wait`.
    async fn open(
        &self,
        agent: &Agent,
        mut queue: mpsc::Receiver<Vec<Bytes>>,
    ) -> Result<Option<Answers>, Status> {
        let mut calls = agent.calls.clone();
        let batches = stream::poll_fn(move |cx| queue.poll_recv(cx));
        let mut id = Some(self.series().id());

        let opened = match &self.channel {
            Channel::Topic { audience: Some(_), .. } => return Ok(None),
            Channel::Topic { topic, .. } => {
                let topic = topic.to_string();
                let batch = move |payloads| v1::PublishBatch {
                    topic: topic.clone(),
                    payloads,
                    id: id.take(),
                    reports_unconfirmed: true,
                };
                let call = calls.publish_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(Answered::published).boxed())
            }
            Channel::Order => {
                let batch =
                    move |payloads| v1::SendBatch { payloads, id: id.take(), ..<_>::default() };
                let call = calls.send_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(Answered::sent).boxed())
            }
        };

        opened.map(Some)
    }

    async fn send_singly(
        &self,
        link: &mut Link,
        listener: &impl Listener,
    ) -> anyhow::Result<Infallible> {
        loop {
            self.backlog.first().await;
            self.prepare(link).await?;

            while !self.backlog.is_empty() {
                self.attempt(link, listener, self.backlog.first().await).await?;
                self.has_open_call.store(false, Ordering::Relaxed);
                self.backlog.finish(1);
            }
        }
    }

    /// Passes on the answer for each line, and counts those that no other agent has confirmed. Returns the error that
    /// ends the call.
    async fn read_answers(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        mut answers: Answers,
        unconfirmed: &mut u64,
    ) -> Result<Status, NoAgent> {
        let mut needs_status = self.series().needs_status();
        loop {
            let watching = async {
                self.backlog.sent().await;
                wait(&link.agent, listener, pending::<Infallible>()).await
            };
            let answered = tokio::select! {
                biased;
                next = answers.next() => match next {
                    Some(Ok(answered)) => answered,
                    Some(Err(status)) => return Ok(status),
                    None => return Ok(Status::aborted("no answer")),
                },
                Err(silent) = Box::pin(watching) => return Err(silent),
            };
            link.note_item();
            *unconfirmed = answered.unconfirmed;

            let mut receipts = answered.receipts;
            self.finish(&mut receipts, listener).await;
            self.backlog.finish(receipts.len());

            if let Some(last) = receipts.last().filter(|_| needs_status) {
                needs_status = false;
                self.note_group(&link.agent, last.number).await;
            }
        }
    }

    /// Lets a pipe repeat its lines although it has started before its agent was in a group.
    async fn note_group(&self, agent: &Agent, position: u64) {
        // The stream reports a failure of the agent.
        if let Ok(status) = status(agent).await {
            self.series().prepare(&v1::StatusResponse { position, ..status });
        }
    }
}

impl Answered {
    fn published(batch: v1::PublishedBatch) -> Self {
        let unconfirmed = batch.unconfirmed();
        let receipts = receipts(batch.sequences, &batch.repetitions, batch.keeps_value);
        Self { receipts, unconfirmed }
    }

    /// A majority has each message that has a position.
    fn sent(batch: v1::SentBatch) -> Self {
        let receipts = receipts(batch.positions, &batch.repetitions, false);
        Self { receipts, unconfirmed: 0 }
    }
}

/// Whether the agent may have ended, if a stream ends with this failure.
fn may_have_ended(failure: Failure) -> bool {
    match failure {
        Failure::Disconnected | Failure::Unknown(Code::Unknown) | Failure::RefusedForNow => true,
        Failure::Refused(_) | Failure::Unknown(_) | Failure::Unsupported => false,
    }
}

fn receipts(numbers: Vec<u64>, repetitions: &[u32], keeps_value: bool) -> Vec<Receipt> {
    let receipt = |(index, number)| {
        let is_repetition = repetitions.binary_search(&index).is_ok();
        Receipt { number, is_repetition, keeps_value, ..Receipt::default() }
    };
    (0..).zip(numbers).map(receipt).collect()
}
