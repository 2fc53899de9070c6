//! A connection to the agent that survives its restart. This implements the table in `docs/scripts.md`.

pub use crate::{
    retry::{Policy, Retry},
    target::{Patience, RESTART_MAX, Target},
};

use crate::{
    api::{Failure, v1},
    connection::{Agent, is_unreachable},
    connector::Connector,
    explanation::MAY_TAKE_EFFECT,
    fault::{CallError, CallResult, Fault, WorkError},
    retry::{Attempt, Outage, Verdict},
};
use futures_util::TryFutureExt as _;
use std::{fmt, future::pending, mem, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::{Code, Response, Status};

/// The time beyond a limit that the agent enforces itself, for its answer.
pub const ANSWER_MARGIN: Duration = Duration::from_secs(3);
/// The pause between two attempts to reach the agent.
pub const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A connection that is replaced when it fails.
pub struct Link {
    pub agent: Agent,
    connector: Connector,
    patience: Patience,
    /// Whether the agent has ever answered, so that even a brief patience waits for it.
    has_answered: bool,
    /// Whether the connection comes from an earlier call, and so may have ended long ago.
    is_reused: bool,
    /// Whether the current attempt has received an item of a stream.
    has_progress: bool,
    outage: Outage,
    /// Tells the user about the start and the end of an outage.
    notify: Box<dyn Fn(Notice<'_>) + Send + Sync>,
}

/// The start or the end of an outage.
#[derive(Clone, Copy, Debug)]
pub struct Notice<'a> {
    pub text: &'a str,
    /// The error that has started the outage. None at its end.
    pub cause: Option<&'a CallError>,
}

impl Link {
    /// Connects to the agent. Unless the patience is brief, the client may start before the agent does.
    pub async fn open(
        connector: impl Into<Connector>,
        patience: Patience,
        notify: impl Fn(Notice<'_>) + Send + Sync + 'static,
    ) -> CallResult<Self> {
        let connector = connector.into();
        let link = if patience.needs_running_agent() {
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
    ) -> CallResult<Self> {
        let mut error = match connector.reach(patience).await {
            Ok(agent) => return Ok(Self::over(agent, connector, patience, notify)),
            Err(error) => error,
        };

        let mut outage = Outage::default();
        let attempt = attempt_ended_by(&error, Instant::now(), false);
        let Verdict::RepeatBy(deadline) = outage.on_failure(&attempt, Policy::Prompt, patience)
        else {
            return Err(error);
        };

        let reason = if connector.serves_program() {
            error.reason().for_program.clone()
        } else {
            error.to_string()
        };
        notify(Notice { text: &format!("waiting: {reason}"), cause: Some(&error) });

        let Some(agent) = wait_for(&connector, patience, deadline, &mut error).await? else {
            return Err(error);
        };
        let link = Self { outage, ..Self::over(agent, connector, patience, notify) };
        link.announce_return();
        Ok(link)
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
            connector: connector.into(),
            patience,
            has_answered: true,
            is_reused: true,
            has_progress: false,
            outage: Outage::default(),
            notify,
        }
    }

    pub fn patience(&self) -> Patience {
        self.patience
    }

    /// Runs `work`, and runs it again on a new connection whenever the agent is lost or postpones it.
    ///
    /// With `AsyncFnMut`, the compiler could not prove that the future of a caller is `Send`.
    pub async fn repeat<T, E: WorkError>(
        &mut self,
        policy: Policy,
        work: impl AsyncFnOnce(&mut Self) -> Result<T, E> + Clone,
    ) -> Result<T, E> {
        self.repeat_with(policy, &mut (), async move |(), link| work(link).await).await
    }

    /// Like [`Self::repeat`], for a call that waits for the members. Its time limit has the same effect during an
    /// attempt and between two attempts.
    pub(crate) async fn repeat_for_members<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Self) -> CallResult<T> + Clone,
    ) -> CallResult<T> {
        // A single attempt of a program leaves no time to ask for the cause, so its own error has to name that.
        let is_single_attempt = self.connector.serves_program() && !self.patience.has_time();

        match self.repeat(Policy::Slow, work).await {
            Err(error) if is_single_attempt && error.is_due_to(&Fault::Postponed) => {
                Err(Fault::TimedOut.because(error.reason().clone()).answered_if(true))
            }
            Err(error) if error.is_due_to(&Fault::Postponed) && !self.patience.has_time() => {
                Err(Fault::TimedOut.because("no answer within the time limit").answered_if(true))
            }
            ended => ended,
        }
    }

    /// Like [`Self::repeat`], for work that keeps a state between its attempts.
    pub async fn repeat_with<S, T, E: WorkError>(
        &mut self,
        policy: Policy,
        state: &mut S,
        work: impl AsyncFnOnce(&mut S, &mut Self) -> Result<T, E> + Clone,
    ) -> Result<T, E> {
        let mut refusal = None;
        loop {
            let began = Instant::now();
            let limit = self.patience.deadline().filter(|_| refusal.is_some());
            self.has_progress = false;

            let ended = tokio::select! {
                biased;
                ended = Box::pin(work.clone()(state, self)) => ended,
                () = sleep_until_some(limit) => {
                    let refusal = refusal.expect("only a refusal sets the limit");
                    return Err(if policy == Policy::Change { may_take_effect(refusal) } else { refusal });
                }
            };
            let error = match ended {
                Ok(answer) => {
                    self.outage = Outage::default();
                    return Ok(answer);
                }
                Err(error) => error,
            };

            let cause = Box::pin(self.recover(error, began, policy)).await?;
            let is_prompt = matches!(policy, Policy::Prompt | Policy::Change);
            refusal = Some(cause).filter(|it| is_prompt && it.is_due_to(&Fault::Postponed));
        }
    }

    /// Waits until the attempt that has ended with `cause` can be repeated, and returns the last cause of the wait.
    /// Fails with that if the patience is over.
    async fn recover<E: WorkError>(
        &mut self,
        mut cause: E,
        began: Instant,
        policy: Policy,
    ) -> Result<E, E> {
        let attempt = attempt_ended_by(&cause, began, self.has_progress);
        if attempt.retry == Retry::AtOnce {
            return Ok(cause);
        }

        let verdict = self.outage.on_failure(&attempt, policy, self.patience);
        if attempt.retry == Retry::Never {
            return Err(cause);
        }
        self.connector.retire(&self.agent);

        // An earlier call may have left a closed connection. The pause could use up the time limit of every call.
        if mem::take(&mut self.is_reused)
            && attempt.is_disconnected()
            && let Ok(agent) = self.connector.reach(self.patience).await
        {
            self.agent = agent;
            return Ok(cause);
        }

        let Verdict::RepeatBy(deadline) = verdict else { return Err(cause) };
        if !mem::replace(&mut self.outage.is_announced, true) {
            self.announce_outage(&cause);
        }

        let Some(agent) = wait_for(&self.connector, self.patience, deadline, &mut cause).await?
        else {
            return Err(cause);
        };
        self.agent = agent;
        if cause.is_due_to(&Fault::NoAgent) {
            self.outage.is_announced = false;
            self.announce_return();
        }
        Ok(cause)
    }

    fn announce_outage(&self, cause: &impl WorkError) {
        let text = if cause.is_due_to(&Fault::Postponed) {
            format!("trying again: {cause:#}")
        } else {
            format!("lost the agent at {}; waiting for it", self.agent.address)
        };
        (self.notify)(Notice { text: &text, cause: cause.call() });
    }

    fn announce_return(&self) {
        let text = format!("connected to the agent at {}", self.agent.address);
        (self.notify)(Notice { text: &text, cause: None });
    }
}

// The steps of attempts.
impl Link {
    pub async fn status(&mut self) -> CallResult<v1::StatusResponse> {
        let mut calls = self.agent.calls.clone();
        let answer = self.agent.promptly(calls.status(v1::StatusRequest::default())).await?;
        Ok(self.check(answer)?.into_inner())
    }

    /// The status before a call. An observer does not wait for its member.
    pub async fn local_status(&mut self) -> CallResult<v1::StatusResponse> {
        self.greet(v1::StatusRequest { local: true }).await
    }

    /// Checks that the agent runs, unless it has just answered a write. So a series of writes takes one call each.
    pub(crate) async fn check_running(&mut self) -> CallResult<()> {
        if self.agent.last_answer.is_recent() {
            self.has_answered = true;
        } else {
            self.shared_status().await?;
        }
        Ok(())
    }

    /// Checks that the agent runs if it has never answered on this connection. The system also accepts connections for a
    /// frozen agent, which would carry out a write long after its caller has given up.
    pub(crate) async fn check_new_connection(&mut self) -> CallResult<()> {
        if self.agent.last_answer.has_status() {
            self.has_answered = true;
        } else {
            self.shared_status().await?;
        }
        Ok(())
    }

    /// Like [`Self::local_status`], but the calls of a burst share one question.
    pub(crate) async fn shared_status(&mut self) -> CallResult<v1::StatusResponse> {
        let question = self.agent.last_answer.question(&self.agent.calls);
        self.await_status(question).await
    }

    pub(crate) async fn greet(
        &mut self,
        request: v1::StatusRequest,
    ) -> CallResult<v1::StatusResponse> {
        let mut calls = self.agent.calls.clone();
        self.await_status(calls.status(request).map_ok(Response::into_inner)).await
    }

    /// A command with a brief patience does not wait for an agent that is frozen from the start. A program does, because
    /// this is rarely its first call.
    async fn await_status(
        &mut self,
        question: impl Future<Output = Result<v1::StatusResponse, Status>>,
    ) -> CallResult<v1::StatusResponse> {
        let answer = self.agent.promptly(question).await;

        let is_first_call = !self.has_answered && !self.connector.serves_program();
        let answer = match answer {
            Err(silent) if self.patience.needs_running_agent() && is_first_call => {
                return Err(silent.with_retry(Retry::Never));
            }
            answer => answer?,
        };
        self.has_answered = true;

        // Nothing was requested yet, so no outcome is unknown. If the agent is gone, a new connection says why.
        if answer.as_ref().is_err_and(is_closed) {
            self.connector.retire(&self.agent);
            Box::pin(self.connector.reach(self.patience)).await?;
        }
        self.check(answer).inspect(|_| self.agent.last_answer.note_status())
    }

    /// Converts the error of a call that is safe to repeat.
    pub fn check<T>(&self, answer: Result<T, Status>) -> CallResult<T> {
        answer.map_err(|status| self.agent.explain(&status))
    }

    /// Converts the error of a write. It is repeated only if the agent has refused it for now.
    pub fn check_write<T>(&self, answer: Result<T, Status>) -> CallResult<T> {
        answer.map_err(|status| match Failure::of(&status) {
            Failure::RefusedForNow => Fault::Postponed.because(&status),
            Failure::Refused(Code::Aborted) => Fault::LockLost.because(&status),
            _ => self.agent.explain(&status).with_retry(Retry::Never),
        })
    }

    /// Converts the error of a write that is safe to repeat, although its outcome is unknown.
    pub fn postpone(&self, status: &Status) -> CallError {
        match Failure::of(status) {
            Failure::Disconnected => self.agent.explain(status),
            _ => Fault::Postponed.because(status),
        }
    }

    /// Converts an error within the answers of a read. A reader that has lost its turn for a large message only has to ask again.
    fn check_read<T>(&self, answer: Result<T, Status>) -> CallResult<T> {
        answer.map_err(|status| match Failure::of(&status) {
            Failure::RefusedForNow => self.agent.explain(&status).with_retry(Retry::Always),
            _ => self.agent.explain(&status),
        })
    }

    /// The next item of a stream that should not end.
    pub fn stream_item<T>(&mut self, next: Result<Option<T>, Status>) -> CallResult<T> {
        let item = self.check_read(next)?.ok_or_else(|| self.agent.stopped())?;
        self.note_item();
        Ok(item)
    }

    /// Notes that a stream has brought an item.
    pub(crate) fn note_item(&mut self) {
        self.has_progress = true;
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("agent", &self.agent).finish_non_exhaustive()
    }
}

fn attempt_ended_by(error: &impl WorkError, began: Instant, has_progress: bool) -> Attempt {
    let is_refused = error.is_due_to(&Fault::Postponed);
    Attempt { began, retry: error.retry(), is_refused, has_progress }
}

/// Adds to a postponement that an attempt without an answer may still take effect.
pub(crate) fn may_take_effect<E: WorkError>(mut error: E) -> E {
    if let Some(call) = error.call_mut().filter(|call| call.is_due_to(&Fault::Postponed)) {
        call.append(MAY_TAKE_EFFECT);
    }
    error
}

/// Whether the agent's side has closed the connection.
fn is_closed(status: &Status) -> bool {
    Failure::of(status) == Failure::Disconnected && !is_unreachable(status)
}

/// Tries to connect until the deadline. If the agent has postponed a call and is gone since, its absence becomes the cause.
async fn wait_for(
    connector: &Connector,
    patience: Patience,
    deadline: Option<Instant>,
    cause: &mut impl WorkError,
) -> CallResult<Option<Agent>> {
    let attempts = async {
        loop {
            sleep(RETRY_DELAY).await;
            match connector.reach(patience).await {
                Ok(agent) if cause.is_due_to(&Fault::Postponed) || responds(&agent).await => {
                    return Ok(Some(agent));
                }
                Ok(closed) => connector.retire(&closed),
                Err(error) if !error.is_due_to(&Fault::NoAgent) => return Err(error),
                Err(error) if cause.is_due_to(&Fault::Postponed) => *cause = error.into(),
                Err(_) => {}
            }
        }
    };

    tokio::select! {
        biased;
        () = sleep_until_some(deadline) => Ok(None),
        reached = Box::pin(attempts) => reached,
    }
}

/// Waits for any answer. The system also accepts connections for an agent that is frozen.
async fn responds(agent: &Agent) -> bool {
    let answer = agent.calls.clone().status(v1::StatusRequest { local: true }).await;
    !answer.is_err_and(|status| Failure::of(&status) == Failure::Disconnected)
}

async fn sleep_until_some(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => pending().await,
    }
}
