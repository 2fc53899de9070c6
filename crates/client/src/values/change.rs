//! Sets or removes a value. All attempts have one id, so the agent can tell whether an earlier one has taken effect.

use crate::{
    Version,
    api::{
        Failure, conflict_in,
        v1::{self, retain_request::Condition},
    },
    explanation::Explanation,
    fault::{CallError, CallResult, Fault, WorkError},
    link::{Link, Policy, Retry},
    series::Series,
    under_lock::UnderLock,
    waits::Awaited,
    writing::{Attempts, Listener, Outgoing, Receipt, UNKNOWN_OUTCOME},
};
use bytes::Bytes;
use roundelay::{Topic, values::VALUE_BYTES_MAX};
use std::sync::{Mutex, MutexGuard, PoisonError};
use tonic::{Code, Status};

const LATE_CONFLICT: &str = "the condition no longer holds, perhaps because an earlier attempt has taken effect; read \
                             the value";
const LATE_LOSS: &str =
    "a lock was lost, but an earlier attempt may have taken effect; read the value";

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

/// All that describes a change, apart from its content.
#[derive(Clone, Debug)]
pub struct Terms {
    pub topic: Topic,
    pub is_removal: bool,
    pub mode: Mode,
    /// The number of nodes to wait for afterwards, or 0 for all.
    pub audience: Option<u64>,
}

/// One change of a value.
#[derive(Debug)]
pub struct Change {
    terms: Terms,
    attempts: Attempts,
    under_lock: Mutex<UnderLock>,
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

impl Change {
    /// Begins a change under the locks of the enclosing commands. Call this before the wait for any input.
    pub fn new(terms: Terms, id: Option<String>) -> Self {
        Self::under(UnderLock::begin([]), terms, id)
    }

    pub(crate) fn under(under_lock: UnderLock, terms: Terms, id: Option<String>) -> Self {
        let is_ordered = false;
        let attempts = Attempts::new(Series::new(id, is_ordered));
        Self { terms, attempts, under_lock: Mutex::new(under_lock) }
    }

    async fn attempt(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        link.check_new_connection().await?;
        self.attempts.series().prepare(&v1::StatusResponse::default());

        let mut calls = link.agent.calls.clone();
        let request = self.request(link, payload)?;

        match self.attempts.call(link, listener, calls.retain(request)).await? {
            Ok(answer) => self.attempts.finish_one(answer.into(), listener).await,
            Err(status) => self.fail(link, status),
        }
    }

    fn request(&self, link: &Link, payload: Bytes) -> CallResult<v1::RetainRequest> {
        let Terms { ref topic, is_removal, mode, audience } = self.terms;
        let message = self.attempts.request(link, topic.as_str(), payload, audience);
        let under_lock = self.under_lock();
        let grants = under_lock.grants()?;

        Ok(v1::RetainRequest {
            message: Some(message),
            remove: is_removal,
            local: mode == Mode::Local,
            condition: mode.condition(),
            under_lock: !grants.is_empty(),
            grants,
            began_ns: under_lock.began_ns,
            began_ms: self.attempts.series().began_ms,
            deadline_ns: 0,
        })
    }

    /// Converts the error of an attempt, and decides whether another one follows.
    fn fail(&self, link: &Link, status: Status) -> CallResult<Receipt> {
        if let Some(version) = conflict_in(&status) {
            let version = version.and_then(|bytes| Version::from_bytes(&bytes));
            return Err(CallError::conflict(self.terms.topic.as_str(), version));
        }

        match Failure::of(&status) {
            Failure::RefusedForNow => {
                let reason = Explanation::from(&status).with_remedy(self.awaited().local_way());
                Err(Fault::Postponed.because(reason))
            }
            Failure::Refused(Code::Aborted) if self.under_lock().forget_released() => {
                Err(Fault::Postponed.because(&status).with_retry(Retry::AtOnce))
            }
            _ => link.check_write(Err(status)),
        }
    }

    fn under_lock(&self) -> MutexGuard<'_, UnderLock> {
        self.under_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Outgoing for Change {
    fn awaited(&self) -> Awaited {
        match (self.terms.audience, self.terms.mode) {
            (Some(nodes), _) => Awaited::Audience(nodes),
            (None, Mode::Confirmed) => Awaited::Confirmation,
            (None, Mode::Conditional(_)) => Awaited::Members,
            (None, Mode::Local) => Awaited::Value,
        }
    }

    fn bytes_max(&self) -> usize {
        VALUE_BYTES_MAX
    }

    fn may_have_sent(&self) -> bool {
        self.attempts.may_have_sent()
    }

    fn has_answers(&self) -> bool {
        self.attempts.series().has_answers()
    }

    fn explain<E: WorkError>(&self, error: E) -> E {
        if !self.may_have_sent() || self.has_answers() {
            return error;
        }

        // The caller would conclude from these errors that nothing has changed.
        let error = match error.fault() {
            Some(Fault::Conflict(_)) => Fault::Other.because(LATE_CONFLICT).into(),
            Some(Fault::LockLost) => Fault::LockLost.because(LATE_LOSS).into(),
            _ => error,
        };
        error.after(UNKNOWN_OUTCOME.into())
    }

    async fn send_one(
        &self,
        link: &mut Link,
        listener: &impl Listener,
        payload: Bytes,
    ) -> CallResult<Receipt> {
        let attempt = async |link: &mut Link| self.attempt(link, listener, payload.clone()).await;

        if self.terms.mode == Mode::Local {
            link.repeat(Policy::Open, attempt).await
        } else {
            link.repeat_for_members(attempt).await
        }
    }
}
