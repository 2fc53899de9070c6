//! One `Lock` call of a client: its validated request, and the channel for its events.

use super::{
    jobs::{self, request::JobRequest},
    owner::Owner,
};
use futures_util::Stream;
use roundelay::{
    Access, LockName, Name, Node, Time,
    holds::{HoldError, HoldId, TTLS},
    jobs::Skip,
};
use roundelay_agent_core::{
    attempt::Attempt,
    session::{Config, Take},
    timing::{CallAge, HOLD_DELAY, longest_grace, ttl_for_grace},
};
use roundelay_client::{
    api::{
        Failure, grace, invalid, lock_name, random_id, refused, unavailable,
        v1::{self, lock_event::Kind},
    },
    boot,
};
use std::{
    fmt::Display,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};
use tokio::{sync::mpsc, time::Instant};
use tonic::{Code, Status};

/// The most unread events per call. Further renewals are dropped.
const EVENTS_MAX: usize = 8;

/// Set if the agent has closed a connection, rather than its client.
pub(crate) type ClosedByAgent = Arc<AtomicBool>;

/// Boxed, because a channel allocates 32 slots at once and thousands of calls may wait.
type Event = Box<Result<v1::LockEvent, Status>>;

/// The agent's end of a call.
pub(crate) struct LockCall {
    pub(crate) request: v1::LockRequest,
    pub(crate) lock: LockName,
    pub(crate) access: Access,
    pub(crate) owner: Owner,
    pub(crate) job: Option<Box<JobRequest>>,
    /// Whether the client wants a detached hold.
    pub(crate) is_detached: bool,
    started: Instant,
    age: CallAge,
    events: mpsc::Sender<Event>,
    closed_by_agent: ClosedByAgent,
}

/// The grant that a client knows. It stays the same while its lock changes between an ordinary one and a hold.
#[derive(Clone, Copy)]
pub(crate) struct FirstGrant {
    pub(crate) fence: u64,
    pub(crate) since: Instant,
}

/// The response stream of a call. It is dropped when the client disconnects.
pub(crate) struct LockEvents(mpsc::Receiver<Event>);

/// The reason why a call ends without the lock.
pub(crate) enum NotGranted {
    /// The job is not due, because this run has succeeded.
    Skipped(Box<v1::Run>),
    Failed(Status),
}

impl LockCall {
    pub(crate) fn new(
        mut request: v1::LockRequest,
        node: &Node,
        closed_by_agent: ClosedByAgent,
    ) -> Result<(Self, LockEvents), Status> {
        let lock = lock_name(&request.lock).map_err(invalid)?;
        let job = jobs::call::complete(&mut request, &lock, node)?;
        check_hold(&request)?;
        let owner = owner(&request, node)?;

        let access = match (request.shared, u16::try_from(request.permits)) {
            (false, Ok(0)) => Access::Exclusive,
            (true, Ok(0)) => Access::Shared,
            // The node refuses too many permits.
            (false, permits) => Access::Counted(permits.unwrap_or(u16::MAX)),
            (true, _) => {
                return Err(invalid("a lock cannot be shared and have permits at the same time"));
            }
        };

        let (events, stream) = mpsc::channel(EVENTS_MAX);
        let started = Instant::now();
        let age = age_of(request.job.as_ref());
        Ok((
            Self {
                request,
                lock,
                access,
                owner,
                job,
                is_detached: false,
                started,
                age,
                events,
                closed_by_agent,
            },
            LockEvents(stream),
        ))
    }

    /// The longest time that the client still waits for the lock.
    pub(crate) fn wait(&self) -> Option<Duration> {
        let limit = Duration::from_millis(self.request.wait_ms?);
        Some(limit.saturating_sub(self.started.elapsed()))
    }

    /// How long ago the job was called. The client may have waited for its agent, and that for a member.
    pub(crate) fn job_age(&self) -> Duration {
        self.age.at(Time::ZERO + boot::now())
    }

    /// Returns the job for a member that has reported this time on its clock.
    pub(crate) fn job_for_member(&self, clock_ns: u64) -> Option<v1::Job> {
        let CallAge { reading, age } =
            self.age.for_member(Time::ZERO + boot::now(), Time::from_nanos(clock_ns));

        Some(v1::Job {
            age_ms: age.as_millis() as u64,
            age_clock_ns: Some(reading.as_nanos()),
            ..self.request.job.clone()?
        })
    }

    /// Whether this agent turns the lock into a hold. For a relayed call, the observer does.
    pub(crate) fn wants_hold(&self) -> bool {
        self.request.hold && !self.request.relayed
    }

    /// The time to live that the client has chosen, if this agent keeps its hold.
    pub(crate) fn ttl(&self) -> Option<Duration> {
        (self.wants_hold() && self.request.ttl_ms > 0)
            .then(|| Duration::from_millis(self.request.ttl_ms))
    }

    /// The time to live for the hold, unless the default is enough.
    pub(crate) fn ttl_with(&self, lease: Duration) -> Option<Duration> {
        let chosen = Some(Duration::from_millis(self.request.ttl_ms)).filter(|ttl| !ttl.is_zero());
        // An agent outside of its group knows no lease.
        let implied =
            ttl_for_grace(self.grace(), lease).filter(|_| self.request.hold && !lease.is_zero());
        chosen.or(implied.map(|ttl| ttl.min(*TTLS.end())))
    }

    /// The identity of the request, if its client has given it one and has not started yet.
    pub(crate) fn attempt(&self) -> Option<Attempt> {
        let v1::LockRequest { request_id: request, attempt: number, .. } = self.request;
        let is_new = self.request.resume.is_empty() && self.request.replaces.is_empty();
        (is_new && request != 0).then_some(Attempt { request, number })
    }

    fn grace(&self) -> Duration {
        Duration::from_millis(self.request.grace_ms)
    }

    /// The fencing token that the client uses and the time of its grant, if the lock replaces its hold.
    pub(crate) fn first_grant(&self) -> Option<FirstGrant> {
        let request = &self.request;
        (!request.replaces.is_empty())
            .then(|| FirstGrant::before(request.first_fence, request.held_ms))
    }

    /// How long the client may take to stop its work, if its deadline allows that.
    pub(crate) fn stop_time(&self) -> Duration {
        grace::stop_time(self.grace())
    }

    pub(crate) fn session_config(&self) -> Config {
        let take = if !self.wants_hold() {
            Take::Never
        } else if self.is_detached {
            Take::Detached
        } else if self.request.ttl_ms > 0 {
            Take::Required
        } else if self.request.job.is_some() {
            Take::First
        } else {
            Take::After(HOLD_DELAY)
        };

        Config {
            take,
            stop_time: self.stop_time(),
            grace: self.grace(),
            first_id: self.attempt().map_or_else(|| HoldId(random_id()), Attempt::hold),
            mutation: None,
        }
    }

    /// Refuses a call whose grace period is too long for its hold, or for the lease if it takes no hold.
    pub(crate) fn check_grace(&self, lease: Duration) -> Result<(), Status> {
        let (span, name, remedy) = match self.ttl_with(lease) {
            Some(ttl) => (ttl, "time to live", "a longer time to live"),
            None => (lease, "lease", "a hold"),
        };

        let grace = self.grace();
        let longest = longest_grace(span);
        if grace <= longest || span.is_zero() {
            return Ok(());
        }
        let reason = format!(
            "a grace period of {grace:?} is too long for a {name} of {span:?}; use at most {longest:?}, or {remedy}"
        );
        Err(refused(Code::FailedPrecondition, reason))
    }

    /// Explains that the group cannot store a hold, to a client that may have asked for none.
    pub(crate) fn explain_no_hold(&self, error: Status, lease: Duration) -> Status {
        if self.request.ttl_ms > 0
            || Failure::of(&error) != Failure::Refused(Code::FailedPrecondition)
        {
            return error;
        }

        let longest = longest_grace(lease);
        refused(
            error.code(),
            format!(
                "a grace period above {longest:?} needs a lock that all members store, but {}",
                error.message()
            ),
        )
    }

    /// The error for a call that only another agent can serve. Without an outcome, it makes an observer ask another member.
    pub(crate) fn turn_away(&self, reason: impl Display) -> Status {
        if self.request.relayed {
            Status::unavailable(reason.to_string())
        } else {
            unavailable(reason)
        }
    }

    /// Sends an event. Returns false if the client is gone or has too many unread events.
    pub(crate) fn try_send(&self, kind: Kind) -> bool {
        self.events.try_send(Box::new(Ok(v1::LockEvent { kind: Some(kind) }))).is_ok()
    }

    /// Sends an event or the final error, unless the client is gone.
    pub(crate) async fn send(&self, event: Result<Kind, Status>) {
        let event = Box::new(event.map(|kind| v1::LockEvent { kind: Some(kind) }));
        let _ = self.events.send(event).await;
    }

    /// Tells a client with a time limit how long the answer may take.
    pub(crate) fn announce_delay(&self, within: Duration) {
        self.try_send(Kind::Waiting(v1::Waiting { within_ms: within.as_millis() as u64 }));
    }

    /// Waits until the call has ended.
    pub(crate) async fn closed(&self) {
        self.events.closed().await;
    }

    /// Whether the client may still use the lock after the call has ended. A member cannot tell
    /// when the client of an observer exits.
    pub(crate) fn client_may_continue(&self) -> bool {
        self.request.relayed || self.closed_by_agent.load(Ordering::Acquire)
    }
}

impl FirstGrant {
    /// A grant from this many milliseconds ago.
    pub(crate) fn before(fence: u64, held_ms: u64) -> Self {
        let now = Instant::now();
        Self { fence, since: now.checked_sub(Duration::from_millis(held_ms)).unwrap_or(now) }
    }

    pub(crate) fn held_ms(self) -> u64 {
        self.since.elapsed().as_millis() as u64
    }
}

/// Without a reading of the clock, the age is that at the arrival of the call.
fn age_of(job: Option<&v1::Job>) -> CallAge {
    let reading = job.and_then(|job| job.age_clock_ns).map(Time::from_nanos);

    CallAge {
        reading: reading.unwrap_or_else(|| Time::ZERO + boot::now()),
        age: Duration::from_millis(job.map_or(0, |job| job.age_ms)),
    }
}

fn check_hold(request: &v1::LockRequest) -> Result<(), Status> {
    if request.ttl_ms > 0 && !TTLS.contains(&Duration::from_millis(request.ttl_ms)) {
        return Err(invalid(HoldError::BadTtl));
    }
    if !request.hold && (request.ttl_ms > 0 || !request.resume.is_empty()) {
        return Err(invalid("ttl_ms and resume need the field hold"));
    }

    for id in [&request.resume, &request.replaces].into_iter().filter(|id| !id.is_empty()) {
        id.parse::<HoldId>().map_err(invalid)?;
    }
    if !request.replaces.is_empty() && !request.relayed {
        return Err(invalid("only an agent can replace a hold"));
    }
    Ok(())
}

/// Returns the client of a request.
fn owner(request: &v1::LockRequest, node: &Node) -> Result<Owner, Status> {
    let machine = if request.relayed && !request.machine.is_empty() {
        Name::new(&request.machine).map_err(invalid)?
    } else {
        node.name().clone()
    };

    let note =
        if request.note.is_empty() { None } else { Some(request.note.parse().map_err(invalid)?) };
    Ok(Owner { machine, note })
}

impl Stream for LockEvents {
    type Item = Result<v1::LockEvent, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|event| event.map(|event| *event))
    }
}

impl NotGranted {
    /// The end of a call that does not run its job.
    pub(crate) fn of(skip: Skip, job: &JobRequest) -> Self {
        jobs::call::answer(skip, job).map_or_else(Self::Failed, |run| Self::Skipped(run.into()))
    }
}

impl From<Status> for NotGranted {
    fn from(error: Status) -> Self {
        Self::Failed(error)
    }
}
