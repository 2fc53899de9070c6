//! Runs the [`Session`] of one client: waits for its inputs, and performs its effects.

use super::{
    acquire::{Acquirer, Grant},
    call::{FirstGrant, LockCall},
    command::{Command, Terms},
    endings::Ending,
    fencing::agent_id,
    grants::{Order, Parting, Release, RunResult, Work},
    holds::is_broken,
    local_holds::{RenewedHold, State},
};
use crate::{
    group::{route::Timed, stray},
    peer,
};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, FusedFuture, OptionFuture},
};
use roundelay::{Time, holds::HoldId};
use roundelay_agent_core::session::{Effect, Input, Loss, NotTaken, Reading, Session};
use roundelay_client::{
    api::{
        Failure, refused, unavailable, unknown,
        v1::{self, lock_event::Kind},
    },
    boot,
    locking::Deadline,
};
use roundelay_program::node::maybe;
use std::{
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status};

/// The time limit for recording a job. `roundelay lock` waits a little longer.
const RECORD_TIMEOUT: Duration = Duration::from_secs(25);

pub(super) struct Driver<'a> {
    acquirer: &'a Acquirer,
    call: &'a LockCall,
    session: Session,
    first: FirstGrant,
    ticket: u64,
    orders: mpsc::Receiver<Order>,
    /// The events that let the client start, until it has got them.
    greeting: Option<(Option<v1::Due>, v1::Granted)>,
    /// The deadline as the client sees it, once it has started.
    deadline: Option<Deadline>,
    /// Whether the session has reported a loss, or the client has run out of time.
    is_lost: bool,

    grant: Option<Grant>,
    is_grant_lost: bool,
    hold: Option<RenewedHold>,

    taking: Option<BoxFuture<'a, Result<Timed<v1::Hold>, Status>>>,
    returning: Option<BoxFuture<'a, Option<Grant>>>,
    /// The release of a guard that has become a hold.
    releasing: Option<JoinHandle<()>>,
    /// The request to stop, while the client has too many unread events for it.
    stopping: Option<BoxFuture<'a, ()>>,

    /// The hold of a client that wants a detached one.
    detached: Option<Timed<v1::Hold>>,
    take_error: Option<Status>,
    refusal: Option<Status>,
    /// The client's request for the release.
    release: Option<Release>,
}

/// How a session has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// The lock is released.
    Finish,
    /// A hold stays, because its client may still work.
    Suspend,
}

impl<'a> Driver<'a> {
    /// Prepares the session of a new grant, and returns it with its first input.
    pub(super) fn granted(
        acquirer: &'a Acquirer,
        call: &'a LockCall,
        grant: Grant,
        advises_hold: bool,
    ) -> (Self, Input) {
        let granted = v1::Granted { advises_hold, ..acquirer.granted(call, &grant) };
        let first = call.first_grant().unwrap_or_else(|| FirstGrant::before(granted.fence, 0));

        let mut driver = Self::new(acquirer, call, first, (grant.due(call), granted));
        let input = driver.on_granted(grant, advises_hold);
        (driver, input)
    }

    /// Prepares the session of a hold that has just been renewed, and returns it with its first input.
    pub(super) fn resumed(
        acquirer: &'a Acquirer,
        call: &'a LockCall,
        Timed { asked, answer }: Timed<v1::Hold>,
    ) -> Result<(Self, Input), Status> {
        let hold = acquirer
            .releaser
            .holds
            .claim(&answer, Terms::of(&call.request))
            .ok_or_else(|| unavailable("another call still has this lock"))?;
        let input = Input::Resumed { id: hold.id, ttl: hold.ttl, sent: Time::ZERO + asked };

        let v1::Hold { fence, slot, held_ms, .. } = answer;
        let granted =
            v1::Granted { fence, slot, grace_ms: call.request.grace_ms, ..Default::default() };
        let mut driver =
            Self::new(acquirer, call, FirstGrant::before(fence, held_ms), (None, granted));
        driver.hold = Some(hold);
        Ok((driver, input))
    }

    /// Runs the session to its end. `exit` yields its input when an agent on its way is gone. Fails if the client has not started.
    pub(super) async fn run(
        &mut self,
        mut input: Input,
        exit: impl Future<Output = Input>,
    ) -> Result<(), Status> {
        let Self { call, acquirer, first, .. } = *self;
        let mut exit = pin!(exit.fuse());
        let mut gone = pin!(client_gone(call, first.fence).fuse());
        let mut stray = pin!(acquirer.group.stray.closed().fuse());

        let mut end = loop {
            if let Some(end) = self.handle(input) {
                break end;
            }
            input = tokio::select! {
                biased;
                input = self.next_input() => input,
                input = &mut gone => input,
                problem = &mut stray => Input::Stop(Loss::Stray(problem)),
                input = &mut exit => input,
            };
        };

        if end == End::Finish && self.has_running_command() && !gone.is_terminated() {
            end = Box::pin(self.outlast_command(gone, exit)).await;
        }
        match end {
            End::Finish => Box::pin(self.finish()).await,
            End::Suspend => acquirer.grants.remove(self.ticket),
        }
        self.refusal.take().map_or(Ok(()), Err)
    }

    /// Returns the hold that the session has left to its client, if that is detached.
    pub(super) fn into_detached(self) -> Option<Timed<v1::Hold>> {
        self.detached.filter(|_| self.greeting.is_none())
    }

    fn new(
        acquirer: &'a Acquirer,
        call: &'a LockCall,
        first: FirstGrant,
        greeting: (Option<v1::Due>, v1::Granted),
    ) -> Self {
        let (ticket, orders) = acquirer.grants.add(call, first);

        Self {
            acquirer,
            call,
            session: Session::new(call.session_config(), now()),
            first,
            ticket,
            orders,
            greeting: Some(greeting),
            deadline: None,
            is_lost: false,
            grant: None,
            is_grant_lost: false,
            hold: None,
            taking: None,
            returning: None,
            releasing: None,
            stopping: None,
            detached: None,
            take_error: None,
            refusal: None,
            release: None,
        }
    }
}

// The inputs.
impl Driver<'_> {
    /// Waits for the group, an order or the timer. Cancelling this loses nothing.
    async fn next_input(&mut self) -> Input {
        let timer =
            OptionFuture::from(self.session.next_timer().map(|time| sleep(time.since(now()))));
        let grant = self.grant.as_ref().filter(|_| !self.is_grant_lost);

        tokio::select! {
            biased;
            taken = maybe(&mut self.taking) => self.on_taken(taken),
            Some(order) = self.orders.recv(), if self.release.is_none() => self.on_order(order),
            Some(loss) = OptionFuture::from(grant.map(Grant::lost)) => {
                self.is_grant_lost = true;
                if let Loss::Guard(reason) = loss { Input::GuardLost(reason) } else { Input::Stop(loss) }
            }
            Some(()) = OptionFuture::from(grant.map(Grant::extended)) => Input::GuardExtended,
            Some(renewed) = OptionFuture::from(self.hold.as_mut().map(RenewedHold::next)) => Input::Renewed(renewed),
            returned = maybe(&mut self.returning) => returned.map_or(Input::NotReturned, |grant| self.on_granted(grant, false)),
            _ = maybe(&mut self.releasing) => Input::GuardReleased,
            () = maybe(&mut self.stopping) => Input::Timer,
            Some(()) = timer => Input::Timer,
        }
    }

    /// Returns whether a command has started, and its keeper has not reported its end.
    fn has_running_command(&self) -> bool {
        Terms::of(&self.call.request).is_some() && self.greeting.is_none() && self.release.is_none()
    }

    /// Keeps the lock for a command that has missed its deadline, because nobody could stop it.
    async fn outlast_command(
        &mut self,
        mut gone: Pin<&mut impl Future<Output = Input>>,
        mut exit: Pin<&mut impl FusedFuture<Output = Input>>,
    ) -> End {
        if exit.is_terminated() {
            return End::Suspend;
        }

        while self.blocks_others() {
            let input = tokio::select! {
                biased;
                input = self.next_input() => input,
                input = &mut gone => input,
                _ = &mut exit => return End::Suspend,
            };
            match input {
                Input::Stopped => break,
                Input::Disconnected => return End::Suspend,
                _ => {}
            }
        }
        End::Finish
    }

    /// Returns whether the group may still have the guard or the hold.
    fn blocks_others(&self) -> bool {
        let has_guard = self.grant.is_some() && !self.is_grant_lost;
        has_guard || self.hold.as_ref().is_some_and(|hold| !hold.has_ended())
    }

    fn on_granted(&mut self, grant: Grant, advises_hold: bool) -> Input {
        let lease = self.acquirer.lease_of(self.call, &grant);
        self.acquirer.grants.note_ordinary(self.ticket, grant.fence(), grant.own_guard());

        self.grant = Some(grant);
        self.is_grant_lost = false;
        Input::Granted { lease, advises_hold }
    }

    fn on_taken(&mut self, taken: Result<Timed<v1::Hold>, Status>) -> Input {
        let taken = match taken {
            Ok(taken) => taken,
            Err(error) => return Input::NotTaken(self.on_not_taken(error)),
        };
        let command = Terms::of(&self.call.request);
        let Some(hold) = self.acquirer.releaser.holds.claim(&taken.answer, command) else {
            return Input::NotTaken(NotTaken::Refused);
        };

        self.detached = self.call.is_detached.then_some(taken);
        let hold = self.hold.insert(hold);
        Input::Taken { id: hold.id, ttl: hold.ttl }
    }

    fn on_not_taken(&mut self, error: Status) -> NotTaken {
        if is_broken(&error) {
            NotTaken::Broken(error.message().into())
        } else if Failure::of(&error).is_uncertain() {
            NotTaken::Uncertain
        } else {
            self.take_error = Some(self.call.explain_no_hold(error, self.acquirer.group.lease()));
            NotTaken::Refused
        }
    }

    fn on_order(&mut self, order: Order) -> Input {
        match order {
            Order::Release(release) => {
                self.release = Some(release);
                Input::Stopped
            }
            Order::Break { by } => Input::Stop(Loss::broken_by(&by)),
        }
    }
}

// The effects.
impl Driver<'_> {
    /// Passes an input to the session, and performs its effects. The caller performs the last one.
    fn handle(&mut self, input: Input) -> Option<End> {
        // A client without renewals stops by itself, before the session gives up its lock.
        let is_overdue = |deadline: &Deadline| deadline.term_at() <= boot::now();
        if matches!(input, Input::Stopped) && self.deadline.as_ref().is_some_and(is_overdue) {
            self.record_loss(&Loss::Expired);
        }

        // The clock is read first, so that a delay between the two readings makes the deadline earlier.
        let now = now();
        let guard_until = now + self.grant.as_ref().map_or(Duration::ZERO, Grant::valid_for);
        let was_in_use = self.session.is_in_use();
        let effects = self.session.handle(input, Reading { now, guard_until });

        if self.session.is_in_use() != was_in_use {
            self.acquirer.grants.note_use(self.ticket, !was_in_use);
        }
        if cfg!(debug_assertions) {
            self.session.check_invariants();
        }

        let Self { call, acquirer, first, .. } = *self;
        for effect in effects {
            match effect {
                Effect::Start(deadline) => self.start(deadline),
                Effect::Refuse(loss) => self.refusal = Some(self.explain(loss)),
                Effect::Extend(deadline) => self.extend(deadline),
                Effect::Announce(id) => self.announce(id),
                Effect::Stop(loss, end) => self.stop(&loss, end),
                Effect::Take(id) => self.take(id),
                Effect::Abandon(id) => acquirer.releaser.abandon(call.lock.as_str(), id.into()),
                Effect::Return(id) => {
                    self.returning = Some(Box::pin(acquirer.replace(call, id, first)));
                }
                Effect::ReleaseGuard => self.release_guard(),
                Effect::ReleaseHold => {
                    tokio::spawn(self.release_hold().expect("the session has a hold"));
                }
                Effect::Finish => return Some(End::Finish),
                Effect::Suspend => return Some(End::Suspend),
            }
        }
        None
    }

    fn start(&mut self, deadline: Time) {
        self.acquirer.grants.note_deadline(self.ticket, deadline);

        // If the client is gone, the next input says so.
        let (due, granted) = self.greeting.take().expect("a client starts once");
        // The client of a resumed hold still uses the lease of its first grant.
        let lease = match (granted.lease_ms, &self.hold) {
            (0, Some(hold)) => self.acquirer.group.lease().min(hold.ttl),
            (ms, _) => Duration::from_millis(ms),
        };

        if let Some(due) = due {
            self.call.try_send(Kind::Due(due));
        }
        let granted = v1::Granted {
            ticket: self.ticket,
            deadline_ns: deadline.as_nanos(),
            agent: agent_id(&self.acquirer.node),
            ..granted
        };
        self.call.try_send(Kind::Granted(granted));

        let grace =
            Some(self.call.request.grace_ms).filter(|ms| *ms > 0).map(Duration::from_millis);
        self.deadline = Some(Deadline::new(deadline.since(Time::ZERO), lease, grace));
    }

    fn extend(&mut self, time: Time) {
        self.acquirer.grants.note_deadline(self.ticket, time);
        if let Some(deadline) = &mut self.deadline {
            deadline.renew(time.since(Time::ZERO));
        }

        // A client that does not read misses this event, and only stops earlier.
        self.call.try_send(Kind::Renewed(v1::Renewed { deadline_ns: time.as_nanos() }));
    }

    fn announce(&self, id: Option<HoldId>) {
        let Self { call, acquirer, first, .. } = *self;
        let hold = id.map_or_default(|id| id.to_string());
        call.try_send(Kind::Held(v1::Held { hold }));

        if let Some(id) = id.filter(|_| !call.is_detached) {
            let state = State::Held { request: call.request.request_id, fence: first.fence };
            acquirer.releaser.holds.advance(id, call.lock.as_str(), state);
        }
    }

    fn explain(&self, loss: Loss) -> Status {
        match loss {
            Loss::Broken(reason) => refused(Code::Aborted, reason),
            Loss::Stray(problem) => stray::refusal(problem),
            Loss::NotStored if let Some(error) = &self.take_error => error.clone(),
            loss => self.call.turn_away(loss),
        }
    }

    fn stop(&mut self, loss: &Loss, end: Time) {
        self.returning = None;

        self.record_loss(loss);
        self.acquirer.grants.note_deadline(self.ticket, end);

        let broken = Some(matches!(loss, Loss::Broken(_)));
        let lost =
            Kind::Lost(v1::Lost { reason: loss.to_string(), deadline_ns: end.as_nanos(), broken });
        if !self.call.try_send(lost.clone()) {
            self.stopping = Some(Box::pin(self.call.send(Ok(lost))));
        }
    }

    fn record_loss(&mut self, loss: &Loss) {
        self.is_lost = true;

        // An observer may keep the lock of its client as a hold, so only its own session knows of a loss.
        let Self { call, acquirer, first, .. } = *self;
        if !call.request.relayed {
            let events = &acquirer.group.events;
            events.lock_lost(
                call.lock.as_str(),
                call.owner.machine.as_str(),
                first.fence,
                &loss.to_string(),
            );
        }
    }

    fn take(&mut self, id: HoldId) {
        let Self { call, acquirer, first, .. } = *self;
        let grant = self.grant.as_ref().expect("the session has a guard");

        let ttl = call.ttl_with(acquirer.lease_of(call, grant)).unwrap_or_default();
        let request = peer::TakeHoldRequest {
            id: id.0,
            ttl_ms: ttl.as_millis() as u64,
            detached: call.is_detached,
            held_ms: first.held_ms(),
            first_fence: first.fence,
            ..Default::default()
        };

        let asked = boot::now();
        let taking = acquirer.take_hold(call, grant, request);
        self.taking = Some(Box::pin(async move { Ok(Timed { asked, answer: taking.await? }) }));
    }

    /// Returns the release of the hold, if there is one.
    fn release_hold(&mut self) -> Option<impl Future<Output = ()> + use<>> {
        let hold = self.hold.take()?;
        hold.stop_renewing();

        let releaser = Arc::clone(&self.acquirer.releaser);
        let lock = self.call.lock.clone();
        Some(async move {
            releaser.release(lock.as_str(), hold.id).await;
            drop(hold);
        })
    }

    fn release_guard(&mut self) {
        let grant = self.grant.take().expect("the session has a guard");
        self.acquirer.grants.note_hold(self.ticket);

        // Only the result of a job can fail to be recorded.
        self.releasing = Some(tokio::spawn(async move { drop(grant.release(None).await) }));
    }

    /// Releases everything, and answers the client's request for that.
    async fn finish(&mut self) {
        let Acquirer { grants, releaser, .. } = self.acquirer;
        let started = Instant::now();
        self.returning = None;
        self.end_grant();

        if self.has_unused_run() {
            releaser.withdraw_run(&self.call.request, self.first.fence).await;
        }

        let recorded = self.record_and_release_grant().await;
        OptionFuture::from(self.release_hold()).await;
        // An error means that the agent exits.
        let _ = OptionFuture::from(self.releasing.take()).await;

        if self.greeting.is_none() {
            grants.release_times.observe(started.elapsed().as_secs_f64());
            grants.hold_times.observe(self.first.since.elapsed().as_secs_f64());
        }

        grants.remove(self.ticket);
        if let Some(release) = self.release.take() {
            // An error means that the `Unlock` call has ended.
            let _ = release.done.send(recorded);
        }
    }

    /// Stops the changes of values under this grant, before the next holder can start (K12).
    fn end_grant(&self) {
        let Acquirer { grants, releaser, .. } = self.acquirer;
        grants.note_deadline(self.ticket, Time::ZERO);
        if self.greeting.is_some() || self.call.request.relayed {
            return;
        }

        let parting = match self.work() {
            Some(Work::Ended { parting, .. }) if !self.is_lost => *parting,
            _ => Parting::Lost,
        };
        let released_ns = (parting != Parting::Lost).then(|| now().as_nanos());
        let ending =
            Ending { lock: self.call.lock.to_string(), fence: self.first.fence, released_ns };

        if parting == Parting::LeavesProcesses {
            releaser.file.add_lasting(ending);
        } else {
            releaser.file.endings.add(ending);
        }
    }

    /// Returns whether a job has begun in the group, although its client has not started it.
    fn has_unused_run(&self) -> bool {
        match &self.greeting {
            Some((due, _)) => due.is_some(),
            None => self.call.job.is_some() && matches!(self.work(), Some(Work::Declined)),
        }
    }

    fn work(&self) -> Option<&Work> {
        self.release.as_ref().map(|release| &release.work)
    }

    /// Records the result of a job while its lock is still held. Fails if it may not be recorded.
    async fn record_and_release_grant(&mut self) -> Result<(), Status> {
        let result = match self.work() {
            Some(Work::Ended { result, .. }) => result.clone(),
            Some(Work::Declined) | None => None,
        };
        let exit_code = result.as_ref().map(|result| result.exit_code);
        if let (Some(job), Some(code @ 1..)) = (&self.call.job, exit_code) {
            let events = &self.acquirer.group.events;
            let machine = job.own.call.machine.as_str();
            events.job_failed(job.own.job.as_str(), machine, self.first.fence, code);
        }

        // The grant that has begun a job records its result, but is gone once the lock has been a hold.
        if let Some(grant) = self.grant.take_if(|grant| grant.due(self.call).is_some()) {
            return grant.release(result).await;
        }

        let recorded = match result.filter(|_| self.call.request.job.is_some()) {
            Some(result) => Box::pin(self.finish_job(result)).await,
            None => Ok(()),
        };
        match self.grant.take() {
            Some(grant) => recorded.and(grant.release(None).await),
            None => recorded,
        }
    }

    async fn finish_job(&mut self, result: RunResult) -> Result<(), Status> {
        let request = peer::FinishJobRequest {
            lock: self.call.lock.to_string(),
            fence: self.first.fence,
            exit_code: result.exit_code,
            duration_ms: self.first.held_ms(),
            failure: result.failure,
        };

        let finished =
            timeout(RECORD_TIMEOUT, self.acquirer.releaser.calls.finish_job(&request)).await;
        finished.unwrap_or_else(|_| Err(unknown("the group has not recorded the result in time")))
    }
}

/// Waits until the call and the command of a client have ended, and returns what that means for the session.
async fn client_gone(call: &LockCall, fence: u64) -> Input {
    let Some(terms) = Terms::of(&call.request) else {
        call.closed().await;
        return if call.client_may_continue() { Input::Disconnected } else { Input::Stopped };
    };

    let command = Command { request: call.request.request_id, fence, terms };
    let is_cut_off = call.closed().map(|()| call.client_may_continue());
    tokio::select! {
        biased;
        true = is_cut_off => Input::Disconnected,
        () = Box::pin(command.ended(call.lock.as_str(), call.closed())) => Input::Stopped,
    }
}

fn now() -> Time {
    Time::ZERO + boot::now()
}
