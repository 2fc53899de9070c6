//! Sends each line of the input as a message, with many of them under way.

use super::{Channel, Sender};
use crate::{
    commands::{calls::status, texts::Lines},
    failure::TimedOut,
    report::Answer,
};
use bytes::Bytes;
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use roundelay_client::{
    api::{Failure, v1},
    connection::{Agent, NoAgent},
    link::{Link, Patience},
};
use roundelay_program::output::Output;
use std::{convert::Infallible, future::pending};
use tokio::{sync::mpsc, time::sleep_until};
use tonic::Status;

/// The sequence numbers or positions of the messages in a stream.
type Answers = BoxStream<'static, Result<Vec<u64>, Status>>;

impl Sender {
    /// Sends each line of the input. A pipe needs the agent only while it has a line.
    pub(super) async fn send_lines(&self, link: &mut Link, output: &Output) -> anyhow::Result<()> {
        // A refusal should not wait for the first line.
        link.repeat(async |link| self.prepare(link).await).await?;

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

        let name_lines = |error: anyhow::Error| {
            Err(error.context(self.backlog.describe(self.series.borrow().in_doubt())))
        };
        tokio::select! {
            biased;
            filled = self.backlog.fill(&mut lines) => filled?,
            error = Box::pin(sending) => return name_lines(error),
            error = time_over => return name_lines(error.into()),
        }

        if let Channel::Topic { topic, .. } = &self.channel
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

    /// Waits until the time limit has passed while lines are under way.
    async fn time_over(&self, patience: Patience) -> TimedOut {
        let Some(deadline) = patience.deadline() else { return pending().await };

        sleep_until(deadline).await;
        self.backlog.sent().await;
        TimedOut("no answer within --timeout; the request may still take effect".into())
    }

    /// Sends lines over the current connection. Returns without an error if that ends while no line waits.
    async fn stream(&self, link: &mut Link, output: &Output) -> anyhow::Result<()> {
        self.prepare(link).await?;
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

        let under_way = self.backlog.under_way();
        if self.backlog.is_empty() {
            return Ok(());
        } else if under_way == 0 {
            return Err(link.agent.stopped().into());
        }

        let is_refused = !Failure::of(&status).is_uncertain();
        let failed = self.check(link, Err(status), under_way);
        if is_refused || !link.is_final {
            self.backlog.take_back();
        }
        failed
    }

    /// Opens a stream. None if each line needs its own call, for `--wait` or for an older agent.
    async fn open(
        &self,
        agent: &Agent,
        mut queue: mpsc::Receiver<Vec<Bytes>>,
    ) -> Result<Option<Answers>, Status> {
        let mut calls = agent.calls.clone();
        let batches = stream::poll_fn(move |cx| queue.poll_recv(cx));
        let mut id = self.series.borrow().id();

        let opened = match &self.channel {
            Channel::Topic { audience: Some(_), .. } => return Ok(None),
            Channel::Topic { topic, .. } => {
                let topic = topic.to_string();
                let batch = move |payloads| v1::PublishBatch {
                    topic: topic.clone(),
                    payloads,
                    id: id.take(),
                };
                let call = calls.publish_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(|it| it.sequences).boxed())
            }
            Channel::Order => {
                let batch =
                    move |payloads| v1::SendBatch { payloads, id: id.take(), ..<_>::default() };
                let call = calls.send_stream(batches.map(batch)).await;
                call.map(|call| call.into_inner().map_ok(|it| it.positions).boxed())
            }
        };

        match opened {
            Err(error) if Failure::of(&error) == Failure::Unsupported => Ok(None),
            opened => opened.map(Some),
        }
    }

    async fn send_singly(&self, link: &mut Link, output: &Output) -> anyhow::Result<Infallible> {
        loop {
            self.backlog.first().await;
            self.prepare(link).await?;

            while !self.backlog.is_empty() {
                self.attempt(link, output, self.backlog.first().await).await?;
                self.has_open_call.set(false);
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
        let mut needs_status = self.series.borrow().needs_status();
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

            let report = |number: &u64| match self.channel {
                Channel::Topic { .. } => Answer::Published { sequence: *number, reach: None },
                Channel::Order => Answer::Sent { position: *number },
            };
            output.report_all(numbers.iter().map(report)).await;
            self.series.borrow_mut().on_answers(&numbers);
            self.backlog.finish(numbers.len());

            if let Some(position) = numbers.last().filter(|_| needs_status) {
                needs_status = false;
                self.note_group(&link.agent, *position).await;
            }
        }
    }

    /// Lets a pipe repeat its lines although it has started before its agent was in a group.
    async fn note_group(&self, agent: &Agent, position: u64) {
        // The stream reports a failure of the agent.
        if let Ok(status) = status(agent).await {
            drop(self.series.borrow_mut().prepare(&v1::StatusResponse { position, ..status }));
        }
    }
}
