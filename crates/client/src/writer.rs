//! Sends and publishes messages.
//!
//! A message is sent again if the agent has refused it, or can recognize it by its id. Otherwise its outcome is unknown.

mod backlog;
mod pipe;

use crate::{
    api::{Failure, Reply, v1},
    boot,
    calls::{TimedOut, long_call},
    connection::{Agent, NoAgent, is_unsent},
    explanation::Explanation,
    link::{ANSWER_MARGIN, Link, Patience, Policy, Retry},
    series::Series,
    under_lock::{CONFIRMED_LATE, Expired},
    waits::Awaited,
};
use backlog::Backlog;
use bytes::Bytes;
use roundelay::{Limits, Topic, values::VALUE_BYTES_MAX};
use std::{
    convert::Infallible,
    future::pending,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::Instant;
use tonic::Status;

/// The destination of a message.
#[derive(Clone, Debug)]
pub enum Channel {
    Order,
    /// The `audience` is the number of nodes to wait for, or 0 for all.
    Topic {
        topic: Topic,
        retention: Retention,
        audience: Option<u64>,
    },
}

/// The effect of a message on the value of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    None,
    Retain,
    Remove,
}

/// The answer for one message.
#[derive(Clone, Debug, Default)]
pub struct Receipt {
    /// Its position or sequence number.
    pub number: u64,
    /// Whether an earlier call with the same id has sent it, so that this one has changed nothing.
    pub is_repetition: bool,
    /// Whether its topic has a value, which it leaves unchanged.
    pub keeps_value: bool,
    /// Whether it is a removal that has found no value.
    pub had_no_value: bool,
    pub reach: Option<v1::Reach>,
    /// For a change under a lock, the run of the agent that has brought it to all members.
    pub exchanged_by: u64,
}

/// Follows the progress of a writer.
pub trait Listener {
    fn on_receipts(&self, _: &[Receipt]) -> impl Future<Output = ()> {
        async {}
    }

    /// Runs as long as a message waits for its answer.
    fn while_waiting(&self) -> impl Future<Output = Infallible> {
        pending()
    }
}

impl Listener for () {}

/// Writes one message, or the lines of a pipe.
#[derive(Debug)]
pub struct Writer {
    channel: Channel,
    series: Mutex<Series>,
    backlog: Backlog,
    /// Whether a message with a call of its own has left, and was not refused.
    has_open_call: AtomicBool,
}

impl Channel {
    /// The time limit for a write. With an audience, the agent enforces the limit, and then reports the coverage.
    pub fn limit(&self, timeout: Option<Duration>) -> Option<Duration> {
        let has_audience = matches!(self, Self::Topic { audience: Some(_), .. });
        timeout.map(|it| if has_audience { it.saturating_add(ANSWER_MARGIN) } else { it })
    }

    /// The patience of a command that begins to write now.
    pub fn patience(&self, timeout: Option<Duration>) -> Patience {
        if self.changes_value() { Patience::for_values(timeout) } else { Patience::within(timeout) }
    }

    /// Returns what the answer to a message depends on.
    pub fn awaited(&self, is_under_lock: bool) -> Awaited {
        match self {
            Self::Order => Awaited::Members,
            Self::Topic { audience: Some(nodes), .. } => Awaited::Audience(*nodes),
            Self::Topic { retention: Retention::None, .. } => Awaited::Room,
            Self::Topic { .. } if is_under_lock => Awaited::Members,
            Self::Topic { .. } => Awaited::Value,
        }
    }

    pub fn bytes_max(&self) -> usize {
        match self {
            Self::Order => Limits::default().message_bytes_max,
            Self::Topic { retention: Retention::None, .. } => Limits::default().rumor_bytes_max,
            Self::Topic { .. } => VALUE_BYTES_MAX,
        }
    }

    fn changes_value(&self) -> bool {
        matches!(self, Self::Topic { retention: Retention::Retain | Retention::Remove, .. })
    }
}

impl Writer {
    pub fn new(channel: Channel, id: Option<String>) -> Self {
        let series = Mutex::new(Series::new(id, matches!(channel, Channel::Order)));
        Self { channel, series, backlog: Backlog::default(), has_open_call: AtomicBool::new(false) }
    }

    /// Whether a message may take effect despite an error. The answered lines of a pipe count only if they may be lost.
    pub fn may_have_sent(&self) -> bool {
        self.has_open_call.load(Ordering::Relaxed)
            || self.backlog.has_doubt()
            || self.series().in_doubt() > 0
    }

    /// The last attempt may have been refused, although an earlier one has taken effect.
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        if self.series().in_doubt() > 0 { error.context("the outcome is unknown") } else { error }
    }

    pub async fn send_one(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> anyhow::Result<Receipt> {
        let is_under_lock = self.channel.changes_value() && link.under_lock.is_some();
        let policy = if is_under_lock { Policy::Slow } else { Policy::Open };

        link.repeat(policy, async |link| {
            self.prepare(link).await?;
            self.attempt(link, listener, payload.clone()).await
        })
        .await
    }

    fn series(&self) -> MutexGuard<'_, Series> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Learns whether the agent can recognize a repetition. This also finds a connection that has ended, on which a
    /// write would have an unknown outcome.
    async fn prepare(&self, link: &mut Link) -> anyhow::Result<()> {
        let status = link.local_status().await?;
        self.series().prepare(&status);
        Ok(())
    }

    /// Converts the error of a call with this many messages, and decides whether they are sent again.
    fn check<T>(&self, link: &Link, answer: Result<T, Status>, count: u64) -> anyhow::Result<T> {
        match answer {
            Err(status) if self.series().on_failure(&status, count) => Err(link.postpone(&status)),
            answer => link.check_write(answer),
        }
    }

    /// Sends one message with a call of its own.
    async fn attempt(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> anyhow::Result<Receipt> {
        let mut receipt = self.call_in_time(link, listener, &payload).await?;
        self.finish(std::slice::from_mut(&mut receipt), listener).await;

        let reason = "too few agents confirmed the message in time; it keeps spreading";
        anyhow::ensure!(receipt.reach.as_ref().is_none_or(|it| it.enough), TimedOut(reason.into()));
        Ok(receipt)
    }

    /// Repeats a change that has missed its deadline for as long as renewals of its lock move that (K12).
    async fn call_in_time(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: &Bytes,
    ) -> anyhow::Result<Receipt> {
        if !self.channel.changes_value() {
            return self.call(link, listener, payload.clone(), 0).await;
        }

        let mut missed = None;
        loop {
            let deadline_ns = link.lock_deadline_ns().await?;
            anyhow::ensure!(missed.is_none_or(|missed| missed < deadline_ns), Expired);

            match self.call(link, listener, payload.clone(), deadline_ns).await {
                Err(error) if error.is::<Expired>() => missed = Some(deadline_ns),
                // The next holder may have read the value before the members had this change.
                Ok(receipt)
                    if receipt.exchanged_by != 0 && has_expired(link, deadline_ns).await =>
                {
                    anyhow::bail!(CONFIRMED_LATE)
                }
                answered => return answered,
            }
        }
    }

    async fn call(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
        deadline_ns: u64,
    ) -> anyhow::Result<Receipt> {
        let mut calls = link.agent.calls.clone();
        let id = Some(self.series().id());

        let Channel::Topic { topic, retention, audience } = &self.channel else {
            let request = v1::SendRequest { payload, id, ..<_>::default() };
            let v1::SendResponse { position, is_repetition } =
                self.write(link, listener, calls.send(request)).await?;
            return Ok(Receipt { number: position, is_repetition, ..Receipt::default() });
        };

        let left = link.patience().deadline().map(|deadline| deadline - Instant::now());
        let within_ms = left.map(|left| left.as_millis() as u64);
        let audience = audience.map(|nodes| v1::Audience { nodes, within_ms });
        let message = v1::PublishRequest { topic: topic.to_string(), payload, audience, id };

        let published = if *retention == Retention::None {
            self.write(link, listener, calls.publish(message)).await?
        } else {
            let remove = *retention == Retention::Remove;
            let under_lock = link.under_lock.is_some();
            let request = v1::RetainRequest {
                message: Some(message),
                remove,
                under_lock,
                deadline_ns,
                ..<_>::default()
            };
            self.write(link, listener, calls.retain(request)).await?
        };
        if let Some(under_lock) = &link.under_lock {
            under_lock.exchanges.note(topic.as_str(), false, 0);
        }

        let v1::PublishResponse {
            sequence, reach, is_repetition, keeps_value, had_no_value, ..
        } = published;
        let exchanged_by = 0;
        Ok(Receipt {
            number: sequence,
            is_repetition,
            keeps_value,
            had_no_value,
            reach,
            exchanged_by,
        })
    }

    /// Passes on the answers for the next messages.
    async fn finish(&self, receipts: &mut [Receipt], listener: &impl Listener) {
        let numbers: Vec<u64> = receipts.iter().map(|it| it.number).collect();
        for (index, it) in (0..).zip(&mut *receipts) {
            it.is_repetition = self.series().was_sent_before(index, it.number, it.is_repetition);
        }

        // After a new message, all are new.
        self.series().may_have_expired &= receipts.iter().all(|it| it.is_repetition);

        listener.on_receipts(receipts).await;
        self.series().on_answers(&numbers);
    }

    async fn write<T>(
        &self,
        link: &Link,
        listener: &impl Listener,
        call: impl Future<Output = Reply<T>>,
    ) -> anyhow::Result<T> {
        self.has_open_call.store(true, Ordering::Relaxed);
        let answer = wait(&link.agent, listener, call).await?;
        if answer.as_ref().is_err_and(is_unsent) {
            self.has_open_call.store(false, Ordering::Relaxed);
            return Err(link.agent.stopped().into());
        }

        let is_refused = answer.as_ref().is_err_and(|it| !Failure::of(it).is_uncertain());
        self.has_open_call.store(!is_refused, Ordering::Relaxed);

        Ok(self.check(link, answer, 1)?.into_inner())
    }
}

/// Whether the deadline of an attempt has passed, and no renewal has moved it far enough.
async fn has_expired(link: &mut Link, deadline_ns: u64) -> bool {
    let now_ns = boot::nanos(boot::now());
    (1..=now_ns).contains(&deadline_ns)
        && link.lock_deadline_ns().await.unwrap_or(deadline_ns) <= now_ns
}

/// Waits for the answer to a message. Fails if the agent stays frozen.
async fn wait<T>(
    agent: &Agent,
    listener: &impl Listener,
    call: impl Future<Output = T>,
) -> Result<T, NoAgent> {
    let answer = tokio::select! {
        biased;
        answer = long_call(agent, call) => answer,
        never = Box::pin(listener.while_waiting()) => match never {},
    };

    answer.map_err(|silent| {
        let reason = format!("{silent}; it may still deliver the message when it continues");
        NoAgent(Explanation::from(reason).with_retry(Retry::Never))
    })
}
