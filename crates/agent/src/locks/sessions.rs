//! Serves the calls of clients that want a lock, from the request to the release.

use super::{
    acquire::{Acquirer, Grant},
    any_member::AnyMember,
    call::{FirstGrant, LockCall, NotGranted},
    client::{Client, Work, deadline_of},
    drain::{Drain, extend_stop_timeout},
    grants::Grants,
    holds::{GROUP_TIMEOUT, check_available, is_broken, name_of},
    renewer::{ENDED, Kept, Renewer},
    tenure::{Form, HAND_OVER_TIME, Tenure},
};
use crate::group::stray;
use roundelay_client::{
    api::{
        grace::STOP_GRACE,
        refused, unavailable,
        v1::{self, lock_event::Kind},
    },
    boot::{self, nanos},
};
use roundelay_program::Shutdown;
use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tonic::{Code, Status};

/// How long a client has to confirm that it has stopped its command.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);

pub(super) const LEAVING: &str = "the agent is leaving its group";
const DRAINING: &str =
    "the agent is draining, and grants no locks until it is restarted or the drain is cancelled";

/// Serves the calls of clients that wait for a lock or hold one.
pub(crate) struct LockSessions {
    pub(crate) acquirer: Acquirer,
    pub(crate) renewer: Arc<Renewer>,
    pub(super) grants: Arc<Grants>,
    drain: Arc<Drain>,
    pub(super) leaving: Shutdown,
    /// Whether clients with a hold go on when this agent exits.
    is_sparing: AtomicBool,
}

impl LockSessions {
    pub(crate) fn new(acquirer: Acquirer, grants: Arc<Grants>, drain: Arc<Drain>) -> Self {
        let Acquirer { node, holds, .. } = &acquirer;
        let members = AnyMember { node: node.clone(), own: holds.clone() };
        let renewer = Arc::new(Renewer::new(members));

        let is_sparing = AtomicBool::new(false);
        Self { acquirer, renewer, grants, drain, leaving: Shutdown::new(), is_sparing }
    }

    /// Tells the clients to stop their work, unless they have a hold and are spared. Returns whether all clients
    /// with ordinary locks have stopped in time. A hold does not depend on this agent.
    pub(crate) async fn end_all(&self, spares_holds: bool) -> bool {
        self.is_sparing.store(spares_holds, Ordering::Release);
        self.leaving.request();

        let stop_time = self.grants.stop_time();
        if stop_time > STOP_GRACE {
            extend_stop_timeout(stop_time);
        }

        drop(timeout(stop_time + CONFIRM_TIMEOUT, self.grants.all_released()).await);
        // A client whose hold has failed was told to stop later, so it needs more time.
        let mut delay =
            if self.grants.has_awaited_hold() { HAND_OVER_TIME } else { Duration::ZERO };

        // An observer that has ended cannot release its lock, which then lasts until its deadline. To exit without
        // leaving would cost the majority if several members did so.
        if self.grants.has_relayed() {
            delay += self.acquirer.lease();
            extend_stop_timeout(delay);
        }
        drop(timeout(delay, self.grants.ordinary_released()).await);

        // A release that waits for a slow member is no fault of the client. That lock expires by itself.
        !self.grants.has_working_client()
    }

    /// Acquires a lock, and holds it for as long as the client wants and the group permits.
    /// Thousands of calls may wait, so the futures that waiting does not need are boxed.
    pub(crate) async fn serve(&self, call: &LockCall) {
        let served = if call.request.resume.is_empty() {
            match self.acquire(call).await {
                Ok(Some(grant)) => Box::pin(self.begin(call, grant)).await,
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            }
        } else {
            Box::pin(self.resume(call)).await
        };

        if let Err(error) = served {
            Box::pin(call.send(Err(error))).await;
        }
    }

    /// Acquires a lock as a detached hold. Returns None if the client is gone.
    pub(crate) async fn detach(&self, call: &LockCall) -> Result<Option<v1::Hold>, Status> {
        let Some(grant) = self.acquire(call).await? else { return Ok(None) };
        self.grants.count_detached(grant.waited());

        let request = v1::TakeHoldRequest {
            detached: true,
            ttl_ms: call.request.ttl_ms,
            ..Default::default()
        };
        let taken = self.acquirer.take_hold(call, &grant, request).await;
        self.release_unused(call, grant, taken.as_ref().err()).await;
        Ok(Some(taken?.into_hold()))
    }

    /// Releases a hold that no client uses. If no member answers, the hold expires by itself.
    pub(crate) async fn abandon(&self, hold: &v1::HoldRequest) {
        drop(timeout(GROUP_TIMEOUT, self.renewer.members.end(hold)).await);
    }

    /// The error for a ticket that releases nothing. The next instance of the agent may continue its hold.
    pub(crate) fn unknown_ticket(&self) -> Status {
        if self.is_sparing() {
            unavailable(LEAVING)
        } else {
            refused(Code::NotFound, "the lock is no longer held")
        }
    }

    /// Releases an ordinary lock that its client has not got, after a take that may have failed with this error.
    async fn release_unused(&self, call: &LockCall, grant: Grant, error: Option<&Status>) {
        let fence = self.acquirer.granted(call, &grant).fence;
        // Only the result of a job can fail to be recorded.
        let _ = grant.release(None).await;

        // A member that has failed may have stored the hold, which would block the lock for its time to live.
        if error.is_some_and(|error| error.code() == Code::Unavailable) {
            let lock = call.lock.to_string();
            let machine = call.owner.machine.to_string();
            self.abandon(&v1::HoldRequest { lock, fence, machine, hold: String::new() }).await;
        }
    }

    /// Stores an ordinary lock as a hold, and renews that from now on.
    pub(super) async fn take_hold(
        &self,
        call: &LockCall,
        grant: &Grant,
        first: FirstGrant,
    ) -> Result<Kept, Status> {
        let request = v1::TakeHoldRequest {
            ttl_ms: call.request.ttl_ms,
            held_ms: first.held_ms(),
            first_fence: first.fence,
            ..Default::default()
        };

        let taken = Box::pin(self.acquirer.take_hold(call, grant, request)).await?;
        self.renewer.keep(taken).ok_or_else(|| unavailable("the id of the hold is in use"))
    }

    pub(super) fn is_sparing(&self) -> bool {
        self.is_sparing.load(Ordering::Acquire)
    }

    /// Waits until the agent exits and spares the clients that have a hold.
    pub(super) async fn sparing(&self) {
        self.leaving.requested().await;
        if !self.is_sparing() {
            pending::<()>().await;
        }
    }

    /// Waits until a client with an ordinary lock has to stop, because the agent exits. Its lock first gets some time
    /// to become a hold, if the client could then go on.
    pub(super) async fn stops(&self, call: &LockCall) {
        self.leaving.requested().await;

        let could_go_on = call.request.hold && (call.request.relayed || self.is_sparing());
        if !could_go_on {
            return;
        }

        let end = self.grants.await_hold() + HAND_OVER_TIME;
        let status = timeout_at(end, self.acquirer.holds_status()).await;
        if status.is_ok_and(|status| check_available(&status).is_ok()) {
            sleep_until(end).await;
        }
    }

    /// Waits for the lock. Returns None if the call has ended without an error.
    async fn acquire(&self, call: &LockCall) -> Result<Option<Grant>, Status> {
        Box::pin(self.acquirer.check(call)).await?;

        let waits = call.request.wait_ms != Some(0);
        if waits && !call.try_send(Kind::Waiting(v1::Waiting::default())) {
            return Ok(None);
        }

        let acquired = tokio::select! {
            biased;
            problem = self.acquirer.group.stray.closed() => return Err(stray::refusal(problem)),
            () = self.leaving.requested() => return Err(call.turn_away(LEAVING)),
            () = call.closed() => return Ok(None),
            acquired = self.acquire_unless_draining(call) => acquired,
        };

        match acquired {
            Ok(grant) => Ok(Some(grant)),
            Err(NotGranted::Failed(error)) => Err(error),
            Err(NotGranted::Skipped(success)) => {
                call.try_send(Kind::Skipped(*success));
                Ok(None)
            }
        }
    }

    async fn acquire_unless_draining(&self, call: &LockCall) -> Result<Grant, NotGranted> {
        loop {
            tokio::select! {
                biased;
                // A command that holds a lock may need another one to finish.
                () = self.drain.started(), if !call.request.nested => Box::pin(self.postpone(call)).await?,
                acquired = self.acquirer.acquire(call) => return acquired,
            }
        }
    }

    /// Keeps a call waiting while the agent drains. Its client asks again after the restart, unless
    /// its time limit expires or another machine runs its job first.
    async fn postpone(&self, call: &LockCall) -> Result<(), NotGranted> {
        const POLL: Duration = Duration::from_secs(1);
        if call.request.relayed {
            return Err(call.turn_away(DRAINING).into());
        }

        while self.drain.is_active() {
            self.acquirer.check_due(call).await?;
            match call.wait().unwrap_or(Duration::MAX) {
                Duration::ZERO => return Err(unavailable(DRAINING).into()),
                left => sleep(left.min(POLL)).await,
            }
        }
        Ok(())
    }

    /// Gives a granted lock to its client.
    async fn begin(&self, call: &LockCall, grant: Grant) -> Result<(), Status> {
        let granted = self.acquirer.granted(call, &grant);
        let first = call.first_grant().unwrap_or_else(|| FirstGrant::before(granted.fence, 0));
        let due = grant.due(call);
        self.grants.wait_times.observe(grant.waited().as_secs_f64());

        let form = self.first_form(call, grant, first).await?;
        // `end_all` does not wait for a lock that is granted after it has begun.
        if self.leaving.is_requested() {
            if let Form::Held(kept) = form {
                self.abandon(&name_of(&kept.hold)).await;
            }
            return Err(call.turn_away(LEAVING));
        }

        if let Some(due) = due {
            call.try_send(Kind::Due(due));
        }
        self.hold(call, form, granted, first).await;
        Ok(())
    }

    /// Stores the lock as a hold before its client starts, if the client has chosen a time to live, or runs a job.
    async fn first_form(
        &self,
        call: &LockCall,
        grant: Grant,
        first: FirstGrant,
    ) -> Result<Form, Status> {
        let needs_hold = call.request.ttl_ms > 0;
        let checked = call.check_grace(self.acquirer.lease_of(call, &grant));

        let form = match checked {
            Ok(()) if !call.wants_hold() || (!needs_hold && call.request.job.is_none()) => {
                return Ok(Form::Ordinary(grant));
            }
            Ok(()) => match self.take_hold(call, &grant, first).await {
                Err(error) if !needs_hold && !is_broken(&error) => {
                    return Ok(Form::Ordinary(grant));
                }
                taken => taken.map(Form::Held),
            },
            Err(error) => Err(error),
        };

        self.release_unused(call, grant, form.as_ref().err()).await;
        form
    }

    /// Continues the hold of a client whose earlier call has ended.
    async fn resume(&self, call: &LockCall) -> Result<(), Status> {
        let request = v1::HoldRequest {
            lock: call.lock.to_string(),
            hold: call.request.resume.clone(),
            ..Default::default()
        };
        let renewed = tokio::select! {
            biased;
            () = self.leaving.requested() => return Err(unavailable(LEAVING)),
            () = call.closed() => return Ok(()),
            renewed = self.renewer.members.renew(&request) => renewed,
        };
        let renewed = match renewed {
            Err(error) if is_broken(&error) => {
                self.end_broken(call, &request, error.message()).await;
                return Ok(());
            }
            Err(error) if error.code() == Code::NotFound => {
                return Err(refused(Code::NotFound, ENDED));
            }
            renewed => renewed?,
        };

        // Only the agent of the holder can see that it is gone.
        let hold = &renewed.answer;
        if hold.detached || hold.machine != self.acquirer.node.name().as_str() {
            let reason = "the hold does not belong to a running client of this agent";
            return Err(refused(Code::FailedPrecondition, reason));
        }

        let first = FirstGrant::before(hold.fence, hold.held_ms);
        let granted = v1::Granted {
            fence: hold.fence,
            slot: hold.slot,
            grace_ms: call.request.grace_ms,
            ..v1::Granted::default()
        };

        let kept = self
            .renewer
            .keep(renewed)
            .ok_or_else(|| unavailable("another call still has this hold"))?;
        self.hold(call, Form::Held(kept), granted, first).await;
        Ok(())
    }

    /// Stops a client whose hold was broken while it had no agent, and releases the hold when the client is gone.
    async fn end_broken(&self, call: &LockCall, hold: &v1::HoldRequest, reason: &str) {
        let deadline_ns = nanos(boot::now() + call.stop_time());
        call.send(Ok(Kind::Lost(v1::Lost { reason: reason.into(), deadline_ns }))).await;

        call.closed().await;
        if !call.client_may_continue() {
            self.abandon(hold).await;
        }
    }

    /// Reports the grant, keeps the lock for the client, and releases it at the end.
    async fn hold(&self, call: &LockCall, form: Form, granted: v1::Granted, first: FirstGrant) {
        let grants = &self.grants;
        let (ticket, orders) = grants.add(call, first);

        let mut client =
            Client { call, group: &self.acquirer.group, orders, deadline: Duration::ZERO };
        client.deadline = match &form {
            Form::Ordinary(grant) | Form::Returning(grant, _) => {
                deadline_of(grant, Duration::from_millis(granted.lease_ms))
            }
            Form::Held(kept) => {
                client.announce_hold(&kept.hold.id);
                kept.validity.borrow().deadline
            }
        };
        // If the client is gone, the tenure notices it.
        call.try_send(Kind::Granted(v1::Granted {
            ticket,
            deadline_ns: nanos(client.deadline),
            ..granted
        }));

        let mut tenure = Tenure { sessions: self, client, ticket, first, releasing: None };
        let mut ended = tenure.run(form).await;
        let Work::Stopped(release) = &mut ended.work else { return grants.remove(ticket) };
        let release = release.take();

        let released = Instant::now();
        let recorded =
            tenure.release(ended, release.as_ref().and_then(|release| release.exit_code)).await;
        grants.release_times.observe(released.elapsed().as_secs_f64());
        grants.hold_times.observe(first.since.elapsed().as_secs_f64());
        grants.remove(ticket);

        if let Some(release) = release {
            // An error means that the `Unlock` call has ended.
            let _ = release.done.send(recorded);
        }
    }
}
