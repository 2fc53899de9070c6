//! Says what a call waits for, while it waits and when its time is over (`docs/scripts.md`).

use crate::{
    api::{
        obstacle::{missing, obstacle, unconfirmed},
        readiness::Subject,
        v1::{self, member::State},
    },
    calls::{CHECK_BACKOFF, CHECK_DELAY, ask, members, status},
    connection::Agent,
    connector::Connector,
    doubt::doubt_of,
    enclosing::runs_under_lock,
    explanation::{Explanation, MAY_TAKE_EFFECT},
    fault::{CallError, Fault, WorkError},
    link::Patience,
    text::first_names,
};
use std::{
    convert::Infallible,
    future::pending,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// A call asks for the cause of its wait this long before its limit, so that the question does not extend the limit.
const CAUSE_TIME: Duration = Duration::from_millis(500);

/// The member of an observer gets this part of that time.
const MEMBER_TIME: Duration = Duration::from_millis(400);

const ALONE: &str = "no other agent is connected, and this one keeps only 64 MiB of messages that no other agent has; \
                     `roundelay doctor` shows which agents are missing";
const UNCONFIRMED: &str =
    "the other agents have not yet received all data of this one; a link may be slow";
const CUT_OFF: &str = "no other agent is connected; the message keeps spreading when one returns, and `roundelay \
                       doctor` shows which agents are missing";
const NO_RECEIPT: &str =
    "no other agent has confirmed the message yet; it keeps spreading, and a link may be slow";
const SEARCHING: &str = "the agent has just started, and is still looking for its group";
const BEHIND: &str =
    "the agent is still fetching the messages that it has missed, or a link is slow";
const UNSAVED: &str = "the agent is still catching up with its group, or its disk is slow";
const TOO_FEW: &str =
    "too few agents have confirmed it; `roundelay members` shows the agents that are up";
const SLOW_MEMBER: &str =
    "the members have not yet confirmed it; `roundelay doctor` checks each of them";

/// The thing that a call waits for.
#[derive(Clone, Copy, Debug)]
pub enum Awaited {
    /// The answer to a question.
    Answer,
    /// The members, which confirm that values are current.
    Current,
    /// The members, which confirm a change of a value that could also be a local one.
    Confirmation,
    /// A change of the agent, its group, a lock or a job.
    Change,
    /// The members, which order a message, or check the condition of a change.
    Members,
    /// Room in the agent for a published message.
    Room,
    /// Another agent that confirms a published message.
    Receipt,
    /// The values from before the start of the agent, and its disk.
    Value,
    /// This number of nodes, or all for 0.
    Audience(u64),
}

/// The wait of one call.
#[derive(Debug)]
pub struct Wait {
    connector: Connector,
    awaited: Awaited,
    /// The last cause that the user has been told.
    told: Mutex<String>,
    /// Whether the agent has answered the question shortly before the limit.
    has_answered: AtomicBool,
}

impl Awaited {
    /// Describes a read of values.
    pub fn values(is_local: bool) -> Self {
        if is_local { Self::Answer } else { Self::Current }
    }

    /// Names the call that does without the members. The holder of a lock relies on current values, and gets no such advice.
    pub(crate) fn local_way(self) -> Option<Explanation> {
        let effect = match self {
            _ if runs_under_lock() => return None,
            Self::Current => "reads the copy on this machine, which may be old",
            Self::Confirmation => "changes the value on this machine first, where it can be lost",
            _ => return None,
        };

        let option = Explanation::either("--local", "a local call");
        Some(option.map(|option| format!("{option} needs no majority, and {effect}")))
    }

    fn is_read(self) -> bool {
        matches!(self, Self::Answer | Self::Current)
    }

    fn needs_all_members(self) -> bool {
        matches!(self, Self::Change) || self.is_for_members()
    }

    fn is_for_members(self) -> bool {
        matches!(self, Self::Current | Self::Confirmation | Self::Members)
    }
}

impl Wait {
    pub fn new(connector: impl Into<Connector>, awaited: Awaited) -> Self {
        Self {
            connector: connector.into(),
            awaited,
            told: Mutex::default(),
            has_answered: AtomicBool::new(false),
        }
    }

    /// Fails if `work` exceeds the time limit, if there is one.
    pub async fn within<T, E: WorkError>(
        &self,
        limit: Option<Duration>,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let Some(limit) = limit else { return work.await };
        let (ended, cause) = self.race(limit, work).await;

        let mut error = match ended {
            Some(Ok(answer)) => return Ok(answer),
            Some(Err(error)) => error,
            None => self.timed_out(limit).answered_if(self.has_answered()).into(),
        };
        // A pipe notices the limit itself, so that it can name its lines.
        if let Some((call, cause)) = error.call_mut().zip(cause)
            && matches!(call.kind(), Fault::TimedOut | Fault::TooFewNodes(_))
        {
            call.append(&cause);
        }
        Err(error)
    }

    /// Returns the result of `work`, or after the limit what it was waiting for, if the agent can tell.
    pub async fn finish_or_explain<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, Option<String>> {
        let (ended, cause) = self.race(limit, work).await;
        ended.ok_or(cause)
    }

    /// After the limit, whether the agent was running.
    pub(crate) fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
    }

    /// Runs `work` until the limit. Shortly before that, it asks for the cause of the wait.
    async fn race<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> (Option<T>, Option<String>) {
        let mut cause = None;
        let find_cause = async {
            sleep(limit.saturating_sub(CAUSE_TIME.min(limit / 4))).await;

            // This stands unless the question ends in time. A shorter limit would blame a healthy agent.
            if limit / 4 >= CAUSE_TIME {
                cause = Some(format!(
                    "the agent at {} does not respond",
                    self.connector.target.address
                ));
            }
            let answer = Box::pin(self.ask_locally()).await;
            cause = None;

            if let Some((agent, status)) = answer {
                self.has_answered.store(true, Ordering::Relaxed);
                let is_long = true;
                cause = Box::pin(self.cause(&agent, status, is_long)).await;
            }
            pending::<Infallible>().await
        };
        let ended = tokio::select! {
            biased;
            ended = timeout(limit, work) => ended,
            never = find_cause => match never {},
        };

        (ended.ok(), cause)
    }

    fn timed_out(&self, limit: Duration) -> CallError {
        let text = format!("no answer within {limit:?}");
        Fault::TimedOut.because(if self.awaited.is_read() {
            text
        } else {
            format!("{text}; {MAY_TAKE_EFFECT}")
        })
    }

    /// Tells the user why the call waits, and again whenever the cause changes.
    pub async fn explain<F: Future<Output = ()>>(&self, tell: impl Fn(String) -> F) -> Infallible {
        let mut backoff = CHECK_BACKOFF;
        loop {
            let is_long = backoff.pause() > CHECK_DELAY;
            backoff.wait().await;

            let Some((agent, status)) = self.ask_locally().await else { continue };
            let cause = self.cause(&agent, status, is_long).await;
            if let Some(cause) = cause.filter(|cause| self.is_news(cause)) {
                tell(cause).await;
            }
        }
    }

    fn is_news(&self, cause: &str) -> bool {
        let mut told = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *told, cause.into()) != cause
    }

    /// Asks a question that the agent answers without any other machine. The call itself reports an agent that is away.
    async fn ask_locally(&self) -> Option<(Agent, v1::StatusResponse)> {
        let agent = self.connector.reach(Patience::Brief).await.ok()?;
        let request = v1::StatusRequest { local: true };

        let status = ask(&agent, agent.calls.clone().status(request)).await.ok()?;
        Some((agent, status))
    }

    /// Finds out why the call waits at an agent with this local status.
    ///
    /// Without a fault, only a long wait has a cause. A large message takes a few seconds anyway.
    async fn cause(
        &self,
        agent: &Agent,
        status: v1::StatusResponse,
        is_long: bool,
    ) -> Option<String> {
        if let Some(problem) = unconfirmed(&status) {
            return Some(problem.text);
        }

        let (fault, delay) = match self.awaited {
            Awaited::Answer
            | Awaited::Change
            | Awaited::Current
            | Awaited::Confirmation
            | Awaited::Members => self.cause_in_group(agent, status).await,
            Awaited::Room | Awaited::Receipt if status.provisional => {
                (None, Some(SEARCHING.into()))
            }
            Awaited::Room => publishing_cause(&status, ALONE, UNCONFIRMED),
            Awaited::Receipt => publishing_cause(&status, CUT_OFF, NO_RECEIPT),
            Awaited::Value => (None, Some(UNSAVED.into())),
            Awaited::Audience(nodes) => (excess_audience(agent, nodes).await, Some(TOO_FEW.into())),
        };
        fault.or(delay.filter(|_| is_long))
    }

    /// Returns the fault of the group, and the members that delay the call.
    async fn cause_in_group(
        &self,
        agent: &Agent,
        local: v1::StatusResponse,
    ) -> (Option<String>, Option<String>) {
        let status = match timeout(MEMBER_TIME, status(agent)).await {
            Ok(Ok(status)) => status,
            Err(_) if !local.through.is_empty() => return (None, no_answer(&[&local.through])),
            Ok(Err(_)) | Err(_) => local,
        };

        let mut names = missing(&status, true);
        if names.is_empty() && self.awaited.needs_all_members() {
            names.extend(status.awaited_members.iter().map(String::as_str));
        }

        let slow = self.awaited.is_for_members().then(|| SLOW_MEMBER.into());
        (obstacle(&status).map(|it| self.with_local_way(it)), no_answer(&names).or(slow))
    }

    fn with_local_way(&self, obstacle: String) -> String {
        let text = Explanation::from(obstacle).with_remedy(self.awaited.local_way());
        if self.connector.serves_program() { text.for_program } else { text.to_string() }
    }
}

fn no_answer(members: &[&str]) -> Option<String> {
    let names = (!members.is_empty()).then(|| first_names(members))?;
    Some(format!("the agent has no answer from {names}; `roundelay doctor` shows why"))
}

/// Returns `alone` as the fault if no other agent can take a message, and the cause of a long wait.
fn publishing_cause(
    status: &v1::StatusResponse,
    alone: &str,
    slow: &str,
) -> (Option<String>, Option<String>) {
    // An id can only be checked against the stored messages once the agent has fetched them.
    let is_behind = doubt_of(status, Subject::Values) == Some(v1::Reason::Behind);
    (status.is_alone.then(|| alone.into()), Some(if is_behind { BEHIND } else { slow }.into()))
}

/// Returns the cause if a message waits for more nodes than its group has.
async fn excess_audience(agent: &Agent, nodes: u64) -> Option<String> {
    let members = members(agent).await.ok()?.members;
    let known = members.iter().filter(|it| it.state() != State::Left).count() as u64;

    (nodes > known).then(|| {
        format!("it needs {nodes} agents, but the group has only {known}, so this may wait forever")
    })
}
