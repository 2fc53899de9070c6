//! The parts that messages and changes of values have in common: their answers, and the doubt after a lost one.

use crate::{
    Version,
    api::{Failure, Reply, v1},
    calls::long_call,
    connection::{Agent, is_unsent},
    fault::{CallResult, Fault, WorkError},
    link::{ANSWER_MARGIN, Link, Retry},
    series::Series,
    waits::Awaited,
};
use bytes::Bytes;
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

pub(crate) const UNKNOWN_OUTCOME: &str = "the outcome is unknown";

/// A message or a change. It outlives its call, so that it can tell what a cancelled one may have done.
pub trait Outgoing {
    /// Returns what the answer depends on.
    fn awaited(&self) -> Awaited;

    fn bytes_max(&self) -> usize;

    /// Whether it may take effect despite an error.
    fn may_have_sent(&self) -> bool;

    /// Whether any answer has arrived.
    fn has_answers(&self) -> bool;

    /// Adds to the error of the last attempt that an earlier one may have taken effect.
    fn explain<E: WorkError>(&self, error: E) -> E;

    /// Makes the call with this payload, and repeats it where that is safe.
    fn send_one(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> impl Future<Output = CallResult<Receipt>>;

    /// Returns the time limit for the call. With an audience, the agent enforces the timeout, and reports the coverage.
    fn limit(&self, timeout: Option<Duration>) -> Option<Duration> {
        let has_audience = matches!(self.awaited(), Awaited::Audience(0 | 2..));
        timeout.map(|it| if has_audience { it.saturating_add(ANSWER_MARGIN) } else { it })
    }
}

/// The answer for one message or change.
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
    /// The version of a confirmed value.
    pub version: Option<Version>,
}

/// Follows the progress of a write.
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

/// The calls of one write.
#[derive(Debug)]
pub(crate) struct Attempts {
    series: Mutex<Series>,
    /// Whether a call has left, and was not refused.
    has_open_call: AtomicBool,
}

impl From<v1::PublishResponse> for Receipt {
    fn from(answer: v1::PublishResponse) -> Self {
        Self {
            number: answer.sequence,
            is_repetition: answer.is_repetition,
            keeps_value: answer.keeps_value,
            had_no_value: answer.had_no_value,
            reach: answer.reach,
            version: Version::from_bytes(&answer.version),
        }
    }
}

impl Attempts {
    pub(crate) fn new(series: Series) -> Self {
        Self { series: Mutex::new(series), has_open_call: AtomicBool::new(false) }
    }

    pub(crate) fn series(&self) -> MutexGuard<'_, Series> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn may_have_sent(&self) -> bool {
        self.has_open_call.load(Ordering::Relaxed) || self.series().in_doubt() > 0
    }

    /// Notes that the user has learned the outcome of the last call.
    pub(crate) fn close(&self) {
        self.has_open_call.store(false, Ordering::Relaxed);
    }

    /// Describes the next message for a topic. The `audience` is the number of nodes to wait for, or 0 for all.
    pub(crate) fn request(
        &self,
        link: &Link,
        topic: &str,
        payload: Bytes,
        audience: Option<u64>,
    ) -> v1::PublishRequest {
        let left = link.patience().deadline().map(|deadline| deadline - Instant::now());
        let within_ms = left.map(|left| left.as_millis() as u64);

        v1::PublishRequest {
            topic: topic.into(),
            payload,
            audience: audience.map(|nodes| v1::Audience { nodes, within_ms }),
            id: Some(self.series().id()),
            is_patient: link.patience().is_chosen(),
        }
    }

    /// Makes one call, and returns the answer of the agent. Fails if there is none, or if another attempt can settle it.
    pub(crate) async fn call<T>(
        &self,
        link: &Link,
        listener: &impl Listener,
        call: impl Future<Output = Reply<T>>,
    ) -> CallResult<Result<T, Status>> {
        self.has_open_call.store(true, Ordering::Relaxed);

        match wait(&link.agent, listener, call).await? {
            Ok(answer) => {
                link.agent.last_answer.note_write();
                Ok(Ok(answer.into_inner()))
            }
            Err(status) if is_unsent(&status) => {
                self.close();
                Err(link.agent.stopped())
            }
            Err(status) if self.series().on_failure(&status, 1) => Err(link.postpone(&status)),
            Err(status) => {
                self.has_open_call.store(Failure::of(&status).is_uncertain(), Ordering::Relaxed);
                Ok(Err(status))
            }
        }
    }

    /// Passes on the answer for a single message. Fails if its audience has not confirmed it.
    pub(crate) async fn finish_one(
        &self,
        mut receipt: Receipt,
        listener: &impl Listener,
    ) -> CallResult<Receipt> {
        self.finish(std::slice::from_mut(&mut receipt), listener).await;

        if let Some(reach) = receipt.reach.take_if(|it| !it.enough) {
            let reason = "too few agents confirmed the message in time; it keeps spreading";
            return Err(Fault::TooFewNodes(reach.into()).because(reason));
        }
        Ok(receipt)
    }

    /// Passes on the answers for the next messages.
    pub(crate) async fn finish(&self, receipts: &mut [Receipt], listener: &impl Listener) {
        let numbers: Vec<u64> = receipts.iter().map(|it| it.number).collect();
        for (index, it) in (0..).zip(&mut *receipts) {
            it.is_repetition = self.series().was_sent_before(index, it.number, it.is_repetition);
        }

        // After a new message, all are new.
        self.series().may_have_expired &= receipts.iter().all(|it| it.is_repetition);

        listener.on_receipts(receipts).await;
        self.series().on_answers(&numbers);
    }
}

/// Waits for the answer to a message. Fails if the agent stays frozen.
pub(crate) async fn wait<T>(
    agent: &Agent,
    listener: &impl Listener,
    call: impl Future<Output = T>,
) -> CallResult<T> {
    let answer = tokio::select! {
        biased;
        answer = long_call(agent, call) => answer,
        never = Box::pin(listener.while_waiting()) => match never {},
    };

    answer.map_err(|silent| {
        let reason = format!("{silent}; it may still deliver the message when it continues");
        Fault::NoAgent.because(reason).with_retry(Retry::Never)
    })
}
