//! Sends and publishes messages.
//!
//! A message is sent again if the agent has refused it, or can recognize it by its id. Otherwise its outcome is unknown.

mod backlog;
mod pipe;

use crate::{
    Version,
    api::{
        Failure, Reply, conflict_in,
        v1::{self, retain_request::Condition},
    },
    calls::long_call,
    connection::{Agent, is_unsent},
    explanation::Explanation,
    fault::{CallError, CallResult, Fault, WorkError},
    link::{ANSWER_MARGIN, Link, Patience, Policy, Retry},
    series::Series,
    under_lock::UnderLock,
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

const LATE_CONFLICT: &str = "the condition no longer holds, perhaps because an earlier attempt has taken effect; read \
                             the value";
const LATE_LOSS: &str =
    "a lock was lost, but an earlier attempt may have taken effect; read the value";

/// The destination of a message.
#[derive(Clone, Debug)]
pub enum Channel {
    Order,
    /// The `audience` is the number of nodes to wait for, or 0 for all. Without it, a plain message waits for one
    /// other agent.
    Topic {
        topic: Topic,
        retention: Retention,
        mode: Mode,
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

/// How a change of a value takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The members save it.
    Confirmed,
    /// The members save it if the value has this version. None stands for a topic without a value.
    Conditional(Option<Version>),
    /// The local agent saves it, and gossip spreads it.
    Local,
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
    /// The version of a confirmed value.
    pub version: Option<Version>,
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
    under_lock: Mutex<UnderLock>,
    backlog: Backlog,
    /// Whether a message with a call of its own has left, and was not refused.
    has_open_call: AtomicBool,
}

impl Channel {
    /// The time limit for a write. With an audience, the agent enforces the limit, and then reports the coverage.
    pub fn limit(&self, timeout: Option<Duration>) -> Option<Duration> {
        let has_audience = matches!(self, Self::Topic { audience: Some(0 | 2..), .. });
        timeout.map(|it| if has_audience { it.saturating_add(ANSWER_MARGIN) } else { it })
    }

    /// The patience of a command that begins to write now.
    pub fn patience(&self, timeout: Option<Duration>) -> Patience {
        if self.changes_value() { Patience::for_values(timeout) } else { Patience::within(timeout) }
    }

    /// Returns what the answer to a message depends on.
    pub fn awaited(&self) -> Awaited {
        match self {
            Self::Order => Awaited::Members,
            Self::Topic { retention: Retention::None, audience: None, .. } => Awaited::Receipt,
            Self::Topic { retention: Retention::None, audience: Some(1), .. } => Awaited::Room,
            Self::Topic { audience: Some(nodes), .. } => Awaited::Audience(*nodes),
            Self::Topic { mode: Mode::Confirmed, .. } => Awaited::Confirmation,
            Self::Topic { mode: Mode::Conditional(_), .. } => Awaited::Members,
            Self::Topic { mode: Mode::Local, .. } => Awaited::Value,
        }
    }

    pub fn bytes_max(&self) -> usize {
        match self {
            Self::Order => Limits::default().message_bytes_max,
            Self::Topic { retention: Retention::None, .. } => Limits::default().rumor_bytes_max,
            Self::Topic { .. } => VALUE_BYTES_MAX,
        }
    }

    pub(crate) fn changes_value(&self) -> bool {
        matches!(self, Self::Topic { retention: Retention::Retain | Retention::Remove, .. })
    }

    fn needs_confirmation(&self) -> bool {
        self.changes_value() && !matches!(self, Self::Topic { mode: Mode::Local, .. })
    }
}

impl Mode {
    fn condition(self) -> Option<Condition> {
        match self {
            Self::Conditional(Some(version)) => Some(Condition::IfVersion(version.to_bytes())),
            Self::Conditional(None) => Some(Condition::IfAbsent(true)),
            Self::Confirmed | Self::Local => None,
        }
    }
}

impl Writer {
    /// Begins a write under the locks of the enclosing commands. Call this before the wait for any input.
    pub fn new(channel: Channel, id: Option<String>) -> Self {
        Self::under(UnderLock::begin([]), channel, id)
    }

    pub(crate) fn under(under_lock: UnderLock, channel: Channel, id: Option<String>) -> Self {
        Self {
            series: Mutex::new(Series::new(id, matches!(channel, Channel::Order))),
            backlog: Backlog::new(&channel),
            channel,
            under_lock: Mutex::new(under_lock),
            has_open_call: AtomicBool::new(false),
        }
    }

    /// Whether a message may take effect despite an error.
    pub fn may_have_sent(&self) -> bool {
        self.has_open_call.load(Ordering::Relaxed)
            || self.backlog.under_way() > 0
            || self.series().in_doubt() > 0
    }

    /// Whether any message has got its answer.
    pub(crate) fn has_answers(&self) -> bool {
        self.series().has_answers()
    }

    /// The last attempt may have been refused, although an earlier one has taken effect.
    pub fn explain<E: WorkError>(&self, error: E) -> E {
        let lacks_answer =
            self.channel.changes_value() && self.may_have_sent() && !self.has_answers();
        if !lacks_answer && self.series().in_doubt() == 0 {
            return error;
        }

        // The caller would conclude from these errors that nothing has changed.
        let error = match error.fault() {
            Some(Fault::Conflict(_)) => Fault::Other.because(LATE_CONFLICT).into(),
            Some(Fault::LockLost) => Fault::LockLost.because(LATE_LOSS).into(),
            _ => error,
        };
        error.after("the outcome is unknown".into())
    }

    pub async fn send_one(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let attempt = async |link: &mut Link| {
            self.prepare(link).await?;
            self.attempt(link, listener, payload.clone()).await
        };

        if self.channel.needs_confirmation() {
            link.repeat_for_members(attempt).await
        } else {
            link.repeat(Policy::Open, attempt).await
        }
    }

    fn under_lock(&self) -> MutexGuard<'_, UnderLock> {
        self.under_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn series(&self) -> MutexGuard<'_, Series> {
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Learns whether the agent can recognize a repetition. This also finds a connection that has ended, on which a
    /// write would have an unknown outcome.
    async fn prepare(&self, link: &mut Link) -> CallResult<()> {
        let status = if !matches!(self.channel, Channel::Order) {
            link.check_running().await?;
            v1::StatusResponse::default()
        } else if self.series().needs_own_status() {
            link.local_status().await?
        } else {
            link.shared_status().await?
        };

        self.series().prepare(&status);
        Ok(())
    }

    /// Converts the error of a call with this many messages, and decides whether they are sent again.
    fn check<T>(&self, link: &Link, answer: Result<T, Status>, count: u64) -> CallResult<T> {
        match answer {
            Err(status) if self.series().on_failure(&status, count) => Err(link.postpone(&status)),
            Err(status) if let Some(conflict) = self.conflict(&status) => Err(conflict),
            Err(status) if Failure::of(&status) == Failure::RefusedForNow => {
                let local_way = self.channel.awaited().local_way();
                Err(Fault::Postponed.because(Explanation::from(&status).with_remedy(local_way)))
            }
            answer => link.check_write(answer),
        }
    }

    fn conflict(&self, status: &Status) -> Option<CallError> {
        let Channel::Topic { topic, .. } = &self.channel else { return None };

        let version = conflict_in(status)?.and_then(|bytes| Version::from_bytes(&bytes));
        Some(CallError::conflict(topic.as_str(), version))
    }

    /// Sends one message with a call of its own.
    async fn attempt(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let mut receipt = loop {
            match self.call(link, listener, payload.clone()).await {
                Err(error)
                    if error.is_due_to(&Fault::LockLost) && self.under_lock().forget_released() => {
                }
                answered => break answered?,
            }
        };
        self.finish(std::slice::from_mut(&mut receipt), listener).await;

        if let Some(reach) = receipt.reach.take_if(|it| !it.enough) {
            let reason = "too few agents confirmed the message in time; it keeps spreading";
            return Err(Fault::TooFewNodes(reach.into()).because(reason));
        }
        Ok(receipt)
    }

    async fn call(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let mut calls = link.agent.calls.clone();
        let id = Some(self.series().id());

        let Channel::Topic { topic, retention, mode, audience } = &self.channel else {
            let request = v1::SendRequest { payload, id, ..<_>::default() };
            let v1::SendResponse { position, is_repetition } =
                self.write(link, listener, calls.send(request)).await?;
            return Ok(Receipt { number: position, is_repetition, ..Receipt::default() });
        };

        let left = link.patience().deadline().map(|deadline| deadline - Instant::now());
        let within_ms = left.map(|left| left.as_millis() as u64);
        let audience = audience.map(|nodes| v1::Audience { nodes, within_ms });
        let is_patient = link.patience().is_chosen();
        let message =
            v1::PublishRequest { topic: topic.to_string(), payload, audience, id, is_patient };

        let published = if *retention == Retention::None {
            self.write(link, listener, calls.publish(message)).await?
        } else {
            let request = self.change(message, *retention, *mode)?;
            self.write(link, listener, calls.retain(request)).await?
        };

        Ok(Receipt {
            number: published.sequence,
            is_repetition: published.is_repetition,
            keeps_value: published.keeps_value,
            had_no_value: published.had_no_value,
            reach: published.reach,
            version: Version::from_bytes(&published.version),
        })
    }

    fn change(
        &self,
        message: v1::PublishRequest,
        retention: Retention,
        mode: Mode,
    ) -> CallResult<v1::RetainRequest> {
        let under_lock = self.under_lock();
        let grants = under_lock.grants()?;

        Ok(v1::RetainRequest {
            message: Some(message),
            remove: retention == Retention::Remove,
            local: mode == Mode::Local,
            condition: mode.condition(),
            under_lock: !grants.is_empty(),
            grants,
            began_ns: under_lock.began_ns,
            began_ms: self.series().began_ms,
            deadline_ns: 0,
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
    ) -> CallResult<T> {
        self.has_open_call.store(true, Ordering::Relaxed);
        let answer = wait(&link.agent, listener, call).await?;
        if answer.as_ref().is_err_and(is_unsent) {
            self.has_open_call.store(false, Ordering::Relaxed);
            return Err(link.agent.stopped());
        }

        let is_refused = answer.as_ref().is_err_and(|it| !Failure::of(it).is_uncertain());
        self.has_open_call.store(!is_refused, Ordering::Relaxed);

        let answer = self.check(link, answer, 1)?;
        link.agent.last_answer.note();
        Ok(answer.into_inner())
    }
}

/// Waits for the answer to a message. Fails if the agent stays frozen.
async fn wait<T>(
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
