//! The `Lock` call of a holder, which continues across restarts of the agent.
//!
//! The agent releases a lock as soon as it sees its call or its connection end. So this module ends
//! neither while the work may run: a call has no time limit, even after the lock is lost.

use super::greeting::greet;
use crate::{
    api::{
        Failure, Reply,
        confine::Confine,
        v1::{self, lock_event::Kind},
    },
    calls::{long_call, response},
    connection::Agent,
    connector::Connector,
    fault::{CallResult, Fault, WorkError as _},
    link::{Link, Patience, Policy},
    presence::{self, Presence},
};
use futures_util::{FutureExt as _, future::BoxFuture};
use std::{
    fmt,
    future::pending,
    io,
    os::fd::{AsFd as _, BorrowedFd},
    time::Duration,
};
use tokio::time::sleep;
use tonic::{Status, Streaming};

/// The pause before each attempt to resume a hold.
const RESUME_DELAY: Duration = Duration::from_millis(100);
const STOPPED: &str = "the agent has stopped";

type Share = Box<dyn Fn(BorrowedFd<'_>) -> io::Result<()> + Send>;

/// The call through which a client holds its lock.
pub struct LockCall {
    pub agent: Agent,
    connector: Connector,
    /// The request that resumes the lock. Its `resume` is empty unless the lock is a hold.
    request: v1::LockRequest,
    state: State,
    /// The ticket of the grant, unless the agent is away.
    ticket: Option<u64>,
    /// False once the lock is known to be lost.
    may_resume: bool,
    /// Why the hold is not resumed yet.
    obstacle: Option<String>,
    /// Whether somebody has broken the lock.
    pub is_broken: bool,
    /// Passes each further connection to the other processes of the work. It can then only resume this lock.
    pub share: Share,
    presence: Presence,
    /// Shows the agent that this process watches a command.
    _keeper: Option<Presence>,
}

/// A change of the lock. Times are on the boot clock.
pub(super) enum CallEvent {
    /// The lock is valid until this time.
    Renewed(Duration),
    /// The agent is away, but the hold is valid until its deadline.
    Interrupted,
    /// The agent is back, and the hold is valid until this time.
    Resumed(Duration),
    /// The command has to stop, by this time if the agent names one.
    Lost { reason: String, deadline: Option<Duration> },
}

/// The futures live here, so that a `select!` around [`LockCall::next`] cancels none of them.
enum State {
    Open(Box<Streaming<v1::LockEvent>>),
    Connecting(BoxFuture<'static, CallResult<Agent>>),
    Calling(BoxFuture<'static, Reply<Streaming<v1::LockEvent>>>),
    Closed,
}

impl LockCall {
    /// Takes over a call that has just been granted.
    pub(super) fn new(
        agent: Agent,
        connector: Connector,
        request: v1::LockRequest,
        ticket: u64,
        events: Streaming<v1::LockEvent>,
    ) -> io::Result<Self> {
        let keeper = request.runs_command.then(|| Presence::of_keeper(request.request_id));

        Ok(Self {
            _keeper: keeper.transpose()?,
            presence: Presence::new(request.request_id)?,
            agent,
            connector,
            request,
            state: State::Open(Box::new(events)),
            ticket: Some(ticket),
            may_resume: true,
            obstacle: None,
            is_broken: false,
            share: Box::new(|_| Ok(())),
        })
    }

    /// The descriptors that keep this connection open, and that a restarted agent looks for.
    pub fn descriptors(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.agent.socket.descriptor().into_iter().chain([self.presence.as_fd()])
    }

    /// The text by which the agent finds the processes of the grant with this fencing token.
    pub fn mark(&self, fence: u64) -> String {
        presence::mark(self.request.request_id, fence)
    }

    /// Tells the agent that the work has begun to stop. An agent that stops, too, then waits for the release.
    pub fn report_stopping(&self) {
        let Some(ticket) = self.ticket else { return };
        let request = v1::StoppingRequest { ticket };
        let mut calls = self.agent.calls.clone();

        // If the call fails, the lock lasts until it expires, at worst.
        tokio::spawn(async move { drop(calls.report_stopping(request).await) });
    }

    /// Waits until the agent is there. Returns the ticket that releases the lock, or the reason why
    /// the lock is lost.
    pub(super) async fn resumed(&mut self) -> Result<u64, String> {
        loop {
            if let Some(ticket) = self.ticket {
                return Ok(ticket);
            }
            if !self.is_resumable() {
                return Err(STOPPED.into());
            }
            if let CallEvent::Lost { reason, .. } = self.next().await {
                return Err(reason);
            }
        }
    }

    /// Waits for the end of the call if the lock outlives it, and returns whether it does.
    pub(super) async fn is_interrupted(&mut self) -> bool {
        while self.is_resumable() && self.ticket.is_some() {
            self.next().await;
        }
        self.is_resumable()
    }

    /// Explains why the lock was not renewed in time.
    pub(super) fn delay_reason(&self) -> String {
        match (self.ticket, &self.obstacle) {
            (Some(_), _) => "the agent did not renew it in time".into(),
            (None, None) => format!("{STOPPED}, and did not return in time"),
            (None, Some(obstacle)) => {
                format!("{STOPPED}, and did not resume it in time: {obstacle}")
            }
        }
    }

    /// Makes no further calls. A call that is under way stays open.
    pub(super) fn stop_resuming(&mut self) {
        self.may_resume = false;
        if matches!(self.state, State::Connecting(_)) {
            self.state = State::Closed;
        }
    }

    /// Ends the call, which releases the lock. The work must have ended.
    pub(super) fn close(&mut self) {
        if self.connector.is_shared() {
            self.state = State::Closed;
        } else {
            // The front and the command's descendants share the socket, so dropping it would not close
            // the connection.
            self.agent.socket.close();
        }
        self.presence.end();
    }

    /// Waits for the next event. This is cancel safe, and never completes after the last call.
    pub(super) async fn next(&mut self) -> CallEvent {
        loop {
            let event = match &mut self.state {
                State::Open(events) => match events.message().await {
                    Ok(Some(event)) => event.kind.and_then(|kind| self.on_event(kind)),
                    ended => self.on_end(ended.err().as_ref()),
                },
                State::Connecting(connecting) => {
                    let connected = connecting.await;
                    self.on_connected(connected);
                    None
                }
                State::Calling(calling) => match calling.await {
                    Ok(events) => {
                        self.state = State::Open(Box::new(events.into_inner()));
                        None
                    }
                    Err(status) => self.on_end(Some(&status)),
                },
                State::Closed => pending().await,
            };
            if let Some(event) = event {
                return event;
            }
        }
    }

    /// Whether the lock outlives this call.
    fn is_resumable(&self) -> bool {
        self.may_resume && !self.request.resume.is_empty()
    }

    fn on_event(&mut self, event: Kind) -> Option<CallEvent> {
        match event {
            Kind::Held(v1::Held { hold }) => {
                self.request.resume = hold;
                None
            }
            Kind::Granted(granted) => {
                let deadline = Duration::from_nanos(granted.deadline_ns);
                self.obstacle = None;
                Some(match self.ticket.replace(granted.ticket) {
                    None => CallEvent::Resumed(deadline),
                    Some(_) => CallEvent::Renewed(deadline),
                })
            }
            Kind::Renewed(renewed) => {
                Some(CallEvent::Renewed(Duration::from_nanos(renewed.deadline_ns)))
            }
            Kind::Lost(lost) => {
                self.stop_resuming();
                self.is_broken |= lost.broken();

                let v1::Lost { reason, deadline_ns, .. } = lost;
                Some(CallEvent::Lost { reason, deadline: Some(Duration::from_nanos(deadline_ns)) })
            }
            Kind::Waiting(_) | Kind::Due(_) | Kind::Skipped(_) | Kind::Warning(_) => None,
        }
    }

    /// The agent has ended the call, or the connection has failed.
    fn on_end(&mut self, error: Option<&Status>) -> Option<CallEvent> {
        let was_granted = self.ticket.take().is_some();
        let refusal = error.filter(|status| !was_granted && !Failure::of(status).is_temporary());
        if refusal.is_some() || !self.is_resumable() {
            self.may_resume = false;
            self.state = State::Closed;
            let reason = refusal.map_or(STOPPED, Status::message).to_owned();
            return Some(CallEvent::Lost { reason, deadline: None });
        }

        let answer = error.filter(|status| Failure::of(status) != Failure::Disconnected);
        self.obstacle = answer.filter(|_| !was_granted).map(|status| status.message().into());
        self.connect();
        was_granted.then_some(CallEvent::Interrupted)
    }

    fn connect(&mut self) {
        let connector = self.connector.clone();
        let announcement =
            (!connector.is_shared()).then(|| Confine::Now.call(self.request.clone()));

        let connecting = async move {
            sleep(RESUME_DELAY).await;

            // The link only replaces a shared connection that has ended. Any other failure leads back here.
            let no_wait = Patience::within(Some(Duration::ZERO));
            let mut link = Link::when_running(connector, no_wait, |_| {}).await?;
            link.repeat(Policy::Prompt, greet).await?;
            let agent = Agent { waits_until: None, ..link.agent };

            // The command gets the connection before the grant, so that has to lose its other rights now.
            if let Some(announcement) = announcement {
                let answer = long_call(&agent, agent.calls.clone().lock(announcement)).await?;
                response(&agent, answer)?;
            }
            Ok(agent)
        };
        self.state = State::Connecting(connecting.boxed());
    }

    fn on_connected(&mut self, connected: CallResult<Agent>) {
        // Sharing comes first: if this process were killed after the call, the connection would
        // close under a running command.
        let shared = connected.and_then(|agent| {
            if let Some(descriptor) = agent.socket.descriptor() {
                (self.share)(descriptor)?;
            }
            Ok(agent)
        });

        match shared {
            Ok(agent) => {
                let mut calls = agent.calls.clone();
                let request = self.request.clone();
                self.agent = agent;
                self.state = State::Calling(async move { calls.lock(request).await }.boxed());
            }
            Err(error) => {
                self.obstacle = (!error.is_due_to(&Fault::NoAgent)).then(|| format!("{error:#}"));
                self.connect();
            }
        }
    }
}

impl fmt::Debug for LockCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockCall").field("request", &self.request).finish_non_exhaustive()
    }
}
