//! Sends each line of the input as a message, with many of them under way.
//!
//! A pipe keeps each line until it has its answer, so it can send the line again if the agent restarts.

use super::{Channel, Writer};
use crate::{
    api::{Failure, v1},
    calls::status,
    connection::Agent,
    explanation::Explanation,
    fault::{CallError, CallResult, Fault, WorkError},
    link::{Link, Patience, Policy, Retry},
    writing::{Listener, Receipt, wait},
};
use bytes::Bytes;
use futures_util::{
    FutureExt as _, StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use std::{convert::Infallible, future::pending};
use tokio::{sync::mpsc, time::sleep_until};
use tonic::Status;

/// The answers for the messages in a stream.
type Answers = BoxStream<'static, Result<Vec<Receipt>, Status>>;

impl Writer {
    /// Sends each line of the input. A pipe needs the agent only while it has a line.
    pub async fn send_lines<E: WorkError>(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        mut next_lines: impl AsyncFnMut() -> Result<Option<Vec<Bytes>>, E>,
    ) -> Result<(), E> {
        let reading = async {
            while let Some(lines) = next_lines().await? {
                self.backlog.add(lines.into()).await;
            }
            Ok(())
        };
        self.send_backlog(link, listener, "line", reading).await
    }

    /// Sends these messages like the lines of a pipe.
    pub(crate) async fn send_all(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payloads: Vec<Bytes>,
    ) -> CallResult<()> {
        let reading = self.backlog.add(payloads.into()).map(Ok);
        self.send_backlog(link, listener, "message", reading).await
    }

    /// Sends all that `reading` adds to the backlog. If that fails, the earlier lines still get their answers.
    async fn send_backlog<E: WorkError>(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        noun: &str,
        reading: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        self.attempts.series().may_have_expired = true;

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

        let answered = async {
            let ended = reading.await;
            self.backlog.answered().await;
            ended
        };

        let name_lines = |error: CallError| {
            Err(error.after(self.backlog.describe(noun, self.attempts.series().in_doubt())).into())
        };
        tokio::select! {
            biased;
            ended = answered => ended,
            error = Box::pin(sending) => name_lines(error),
            error = time_over => name_lines(error),
        }
    }

    /// Waits until the time limit has passed while lines are under way.
    async fn time_over(&self, patience: Patience) -> CallError {
        let Some(deadline) = patience.deadline() else { return pending().await };

        sleep_until(deadline).await;
        self.backlog.sent().await;
        let limit = Explanation::either("--timeout", "the time limit");
        Fault::TimedOut.because(
            limit.map(|it| format!("no answer within {it}; the request may still take effect")),
        )
    }

    /// Sends lines over the current connection. Returns without an error if that ends while no line waits.
    async fn stream(&self, link: &mut Link, listener: &impl Listener) -> CallResult<()> {
        self.prepare(link).await?;
        let (batches, queue) = mpsc::channel(1);
        let opened = link.agent.promptly(self.open(&link.agent, link.patience(), queue)).await?;
        let Some(answers) = link.check(opened)? else {
            let Err(error) = self.send_singly(link, listener).await;
            return Err(error);
        };

        let status = tokio::select! {
            biased;
            ended = self.read_answers(link, listener, answers) => ended?,
            never = self.backlog.forward(batches) => match never {},
        };

        let under_way = self.backlog.under_way();
        if self.backlog.is_empty() {
            return Ok(());
        } else if under_way == 0 {
            return Err(link.agent.stopped());
        }

        let is_refused = !Failure::of(&status).is_uncertain();
        let failed = if self.attempts.series().on_failure(&status, under_way) {
            Err(link.postpone(&status))
        } else {
            link.check_write(Err(status))
        };
        if is_refused || failed.as_ref().is_err_and(|error| error.retry() != Retry::Never) {
            self.backlog.take_back();
        }
        failed
    }

    /// Opens a stream. None if each line needs its own call, to count the agents that have it.
    async fn open(
        &self,
        agent: &Agent,
        patience: Patience,
        mut queue: mpsc::Receiver<Vec<Bytes>>,
    ) -> Result<Option<Answers>, Status> {
        let mut calls = agent.calls.clone();
        let batches = stream::poll_fn(move |cx| queue.poll_recv(cx));
        let mut id = Some(self.attempts.series().id());

        let opened = match &self.channel {
            Channel::Topic { audience: Some(0 | 2..), .. } => return Ok(None),
            Channel::Topic { topic, audience } => {
                let topic = topic.to_string();
                let waits_for_nobody = audience.is_some();
                let batch = move |payloads| v1::PublishBatch {
                    topic: topic.clone(),
                    payloads,
                    id: id.take(),
                    waits_for_nobody,
                    is_patient: patience.is_chosen(),
                };
                let call = calls.publish_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(published).boxed())
            }
            Channel::Order => {
                let batch =
                    move |payloads| v1::SendBatch { payloads, id: id.take(), ..<_>::default() };
                let call = calls.send_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(sent).boxed())
            }
        };

        opened.map(Some)
    }

    async fn send_singly(
        &self,
        link: &mut Link,
        listener: &impl Listener,
    ) -> CallResult<Infallible> {
        loop {
            self.backlog.first().await;
            self.prepare(link).await?;

            while !self.backlog.is_empty() {
                self.attempt(link, listener, self.backlog.first().await).await?;
                self.attempts.close();
                self.backlog.finish(1);
            }
        }
    }

    /// Passes on the answer for each line. Returns the error that ends the call.
    async fn read_answers(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        mut answers: Answers,
    ) -> CallResult<Status> {
        let mut needs_status = self.attempts.series().needs_status();
        loop {
            let watching = async {
                self.backlog.sent().await;
                wait(&link.agent, listener, pending::<Infallible>()).await
            };
            let mut receipts = tokio::select! {
                biased;
                next = answers.next() => match next {
                    Some(Ok(receipts)) => receipts,
                    Some(Err(status)) => return Ok(status),
                    None => return Ok(Status::aborted("no answer")),
                },
                Err(silent) = Box::pin(watching) => return Err(silent),
            };
            link.note_item();

            self.attempts.finish(&mut receipts, listener).await;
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
            self.attempts.series().prepare(&v1::StatusResponse { position, ..status });
        }
    }
}

fn published(batch: v1::PublishedBatch) -> Vec<Receipt> {
    receipts(batch.sequences, &batch.repetitions, batch.keeps_value)
}

fn sent(batch: v1::SentBatch) -> Vec<Receipt> {
    receipts(batch.positions, &batch.repetitions, false)
}

fn receipts(numbers: Vec<u64>, repetitions: &[u32], keeps_value: bool) -> Vec<Receipt> {
    let receipt = |(index, number)| {
        let is_repetition = repetitions.binary_search(&index).is_ok();
        Receipt { number, is_repetition, keeps_value, ..Receipt::default() }
    };
    (0..).zip(numbers).map(receipt).collect()
}
