//! A connection to the agent that survives its restart. This implements the table in `docs/scripts.md`.

pub use crate::{
    explanation::Postponed,
    target::{Patience, RESTART_MAX, Target},
    under_lock::{FENCE, runs_under_lock},
};

use crate::{
    api::{Failure, v1, versions},
    connection::{Agent, NoAgent, is_unreachable},
    connector::Connector,
    explanation::Explanation,
    under_lock::{Expired, UnderLock},
};
use std::{fmt, future::pending, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Code, Status};

/// The time beyond a limit that the agent enforces itself, for its answer.
pub const ANSWER_MARGIN: Duration = Duration::from_secs(3);
/// The pause between two attempts to reach the agent.
pub const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A connection that is replaced when it fails.
pub struct Link {
    pub agent: Agent,
    /// Whether the next error ends the work, because repeating it would be wrong.
    pub is_final: bool,
    /// When the work has become useless, so that no outage is waited out beyond it.
    pub(crate) expires_at: Option<Instant>,
    /// Set if the caller holds a lock, which then carries the values that it reads and changes.
    pub(crate) under_lock: Option<UnderLock>,
    connector: Connector,
    patience: Patience,
    /// Whether the agent has ever answered, so that even a brief patience waits for it.
    has_answered: bool,
    /// Whether the connection comes from an earlier call, and so may have ended long ago.
    is_reused: bool,
    /// The start of the current outage.
    lost_at: Option<Instant>,
    /// Tells the user about the start and the end of an outage.
    notify: Box<dyn Fn(Notice<'_>) + Send + Sync>,
}

/// The start or the end of an outage.
#[derive(Clone, Copy, Debug)]
pub struct Notice<'a> {
    pub text: &'a str,
    /// The error that has started the outage. None at its end.
    pub cause: Option<&'a anyhow::Error>,
}

impl Link {
    /// Connects to the agent. Unless the patience is brief, the client may start before the agent does.
    pub async fn open(
        connector: impl Into<Connector>,
        patience: Patience,
        notify: impl Fn(Notice<'_>) + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let connector = connector.into();
        let link = if patience == Patience::Brief {
            Self::over(connector.reach(patience).await?, connector, patience, notify)
        } else {
            Self::when_running(connector, patience, notify).await?
        };

        Ok(Self { has_answered: false, is_reused: false, ..link })
    }

    /// Connects to an agent whose absence counts as a restart.
    pub(crate) async fn when_running(
        connector: Connector,
        patience: Patience,
        notify: impl Fn(Notice<'_>) + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let mut lost_at = None;
        let agent = match connector.reach(patience).await {
            Err(error) if error.is::<NoAgent>() && patience.has_time() => {
                // Only programs share connections.
                let reason = Explanation::of(&error);
                let reason =
                    if connector.is_shared() { reason.for_program } else { error.to_string() };
                notify(Notice { text: &format!("waiting: {reason}"), cause: Some(&error) });

                let deadline = patience.after_loss(*lost_at.insert(Instant::now()));
                wait_for(&connector, patience, deadline, error).await?
            }
            reached => reached?,
        };

        Ok(Self { lost_at, ..Self::over(agent, connector, patience, notify) })
    }

    /// Continues with an agent that has answered before.
    pub fn over(
        mut agent: Agent,
        connector: impl Into<Connector>,
        patience: Patience,
        notify: impl Fn(Notice<'_>) + Send + Sync + 'static,
    ) -> Self {
        agent.waits_until = patience.deadline();
        let notify = Box::new(notify);
        Self {
            agent,
            is_final: false,
            expires_at: None,
            under_lock: UnderLock::inherited(),
            connector: connector.into(),
            patience,
            has_answered: true,
            is_reused: true,
            lost_at: None,
            notify,
        }
    }

    pub fn patience(&self) -> Patience {
        self.patience
    }

    /// Runs `work`, and runs it again on a new connection whenever the agent is lost or postpones it.
    ///
    /// With `AsyncFnMut`, the compiler could not prove that the future of a caller is `Send`.
    pub async fn repeat<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Self) -> anyhow::Result<T> + Clone,
    ) -> anyhow::Result<T> {
        self.repeat_with(&mut (), async move |(), link| work(link).await).await
    }

    /// Like [`Self::repeat`], for work that keeps a state between its attempts.
    pub async fn repeat_with<S, T>(
        &mut self,
        state: &mut S,
        work: impl AsyncFnOnce(&mut S, &mut Self) -> anyhow::Result<T> + Clone,
    ) -> anyhow::Result<T> {
        loop {
            match work.clone()(state, self).await {
                Err(error) if is_temporary(&error) && !self.is_final => {
                    self.reconnect(error).await?;
                }
                ended => return ended,
            }
        }
    }

    /// Ends an outage, after a call has succeeded.
    pub fn confirm(&mut self) {
        if self.lost_at.take().is_some() {
            let text = format!("connected to the agent at {}", self.agent.address);
            (self.notify)(Notice { text: &text, cause: None });
        }
    }

    pub async fn status(&mut self) -> anyhow::Result<v1::StatusResponse> {
        let mut calls = self.agent.calls.clone();
        let answer = self.agent.promptly(calls.status(v1::StatusRequest::default())).await?;
        Ok(self.check(answer)?.into_inner())
    }

    /// The status before a call. An observer does not wait for its member.
    pub async fn local_status(&mut self) -> anyhow::Result<v1::StatusResponse> {
        self.greet(v1::StatusRequest { local: true }).await
    }

    /// The status before a call about a lock. Leaves a shared connection that a cancelled call could close with all its
    /// locks.
    pub(crate) async fn status_for_locks(
        &mut self,
        request: v1::StatusRequest,
    ) -> anyhow::Result<v1::StatusResponse> {
        let status = self.greet(request).await?;
        if self.connector.is_shared() && versions::limits_cancellations(&status) {
            self.connector = self.connector.target.clone().into();
            self.agent = self.connector.reach(self.patience).await?;
            return self.greet(request).await;
        }
        Ok(status)
    }

    /// Reads the status. A brief patience does not wait for an agent that is frozen from the start.
    async fn greet(&mut self, request: v1::StatusRequest) -> anyhow::Result<v1::StatusResponse> {
        let mut calls = self.agent.calls.clone();
        let answer = self.agent.promptly(calls.status(request)).await;

        self.is_final |= answer.is_err() && self.patience == Patience::Brief && !self.has_answered;
        self.has_answered |= answer.is_ok();
        let answer = answer?;

        // Nothing was requested yet, so no outcome is unknown. If the agent is gone, a new connection says why.
        if answer.as_ref().is_err_and(is_closed) {
            self.connector.retire(&self.agent);
            Box::pin(self.connector.reach(self.patience)).await?;
        }
        Ok(self.check(answer)?.into_inner())
    }

    /// Converts the error of a call that is safe to repeat, and decides whether that makes sense.
    pub fn check<T>(&mut self, answer: Result<T, Status>) -> anyhow::Result<T> {
        answer.map_err(|status| {
            // The pings have already waited for a machine that is unreachable.
            self.is_final |= self.patience == Patience::Brief && is_unreachable(&status);
            self.agent.explain(&status)
        })
    }

    /// Converts the error of a write. It is repeated only if the agent has refused it for now.
    pub fn check_write<T>(&mut self, answer: Result<T, Status>) -> anyhow::Result<T> {
        answer.map_err(|status| match Failure::of(&status) {
            Failure::RefusedForNow => Postponed((&status).into()).into(),
            Failure::Refused(Code::Aborted) => Expired.into(),
            _ => {
                self.is_final = true;
                self.agent.explain(&status)
            }
        })
    }

    /// Returns the deadline for the next attempt of a change, or 0 if it has none.
    pub(crate) async fn lock_deadline_ns(&mut self) -> anyhow::Result<u64> {
        let Some(under_lock) = &mut self.under_lock else { return Ok(0) };
        Ok(under_lock.deadline_ns(&self.agent).await?.unwrap_or_default())
    }

    /// Converts the error of a write that is safe to repeat, although its outcome is unknown.
    pub fn postpone(&mut self, status: &Status) -> anyhow::Error {
        if Failure::of(status) != Failure::Disconnected {
            return Postponed(status.into()).into();
        }

        self.is_final |= self.patience == Patience::Brief && is_unreachable(status);
        self.agent.explain(status)
    }

    /// The next item of a stream that should not end.
    pub fn stream_item<T>(&mut self, next: Result<Option<T>, Status>) -> anyhow::Result<T> {
        self.check(next)?.ok_or_else(|| self.agent.stopped().into())
    }

    /// Waits until the agent accepts a new connection. Fails with `cause` if it stays away.
    pub async fn reconnect(&mut self, cause: anyhow::Error) -> anyhow::Result<()> {
        self.connector.retire(&self.agent);

        // The pause before an attempt could use up the time limit of every call.
        if std::mem::take(&mut self.is_reused)
            && let Ok(agent) = Box::pin(self.connector.reach(self.patience)).await
        {
            self.agent = agent;
            return Ok(());
        }

        if !self.patience.has_time() {
            return Err(cause);
        }
        let lost_at = self.lost_at.unwrap_or_else(Instant::now);
        let deadline = self.patience.after_loss(lost_at).into_iter().chain(self.expires_at).min();

        if self.lost_at.replace(lost_at).is_none() {
            let text = if cause.is::<Postponed>() {
                format!("trying again: {cause}")
            } else {
                format!("lost the agent at {}; waiting for it", self.agent.address)
            };
            (self.notify)(Notice { text: &text, cause: Some(&cause) });
        }
        self.agent = wait_for(&self.connector, self.patience, deadline, cause).await?;
        Ok(())
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("agent", &self.agent).finish_non_exhaustive()
    }
}

/// Whether the agent is away or not ready, so that a later attempt may succeed.
pub(crate) fn is_temporary(error: &anyhow::Error) -> bool {
    error.is::<NoAgent>() || error.is::<Postponed>()
}

/// Whether the agent's side has closed the connection.
fn is_closed(status: &Status) -> bool {
    Failure::of(status) == Failure::Disconnected && !is_unreachable(status)
}

/// Tries to connect until the deadline, and then fails with `cause`. If the agent has postponed a call and is gone
/// since, its absence is the cause.
async fn wait_for(
    connector: &Connector,
    patience: Patience,
    deadline: Option<Instant>,
    mut cause: anyhow::Error,
) -> anyhow::Result<Agent> {
    let attempts = async {
        loop {
            sleep(RETRY_DELAY).await;
            match connector.reach(patience).await {
                Err(error) if error.is::<NoAgent>() && cause.is::<Postponed>() => cause = error,
                Err(error) if error.is::<NoAgent>() => {}
                reached => return reached,
            }
        }
    };
    let time_over = async {
        match deadline {
            Some(deadline) => sleep_until(deadline).await,
            None => pending().await,
        }
    };

    tokio::select! {
        biased;
        () = time_over => {}
        reached = Box::pin(attempts) => return reached,
    }
    Err(cause)
}
