//! Serves the calls of clients that want a lock, from the request to the release.

use super::{
    acquire::{Acquirer, Grant},
    call::{LockCall, NotGranted},
    drain::Drain,
    driver::Driver,
    grants::Grants,
    holds::{is_broken, with_validity},
    jobs::commands::Commands,
    local_holds::LocalHolds,
    renewer, stuck,
};
use crate::group::stray;
use roundelay::{LockName, MemberState, Time, holds::HoldId};
use roundelay_agent_core::{
    attempt::Attempt,
    readiness::Need,
    session::{Input, Loss},
    timing::CONVERSION_TIME,
};
use roundelay_client::{
    api::{
        Failure, invalid, refused, unavailable,
        v1::{self, lock_event::Kind},
    },
    boot::{self, nanos},
    description::Description,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{oneshot, watch},
    time::{sleep, timeout},
};
use tonic::{Code, Status};

/// When a machine shuts down, a client may get its signal this much later than the agent.
const SIGNAL_DELAY_MAX: Duration = Duration::from_millis(500);
/// How long a client has to confirm that it has stopped its command.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(300);
/// How long an agent that exits waits for its disk.
const SAVE_TIMEOUT: Duration = Duration::from_millis(500);
/// How often a member checks that the observer of an ordinary lock is alive.
const OBSERVER_CHECK_INTERVAL: Duration = Duration::from_secs(5);

const DRAINING: &str =
    "the agent is draining, and grants no locks until it is restarted or the drain is cancelled";

/// Serves the calls of clients that wait for a lock or hold one.
pub(crate) struct LockSessions {
    pub(crate) acquirer: Acquirer,
    holds: Arc<LocalHolds>,
    grants: Arc<Grants>,
    drain: Arc<Drain>,
    commands: Commands,
    phase: watch::Sender<Phase>,
}

/// How far the exit of the agent has got. The agent grants locks only while it is `Serving`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Serving,
    /// The agent waits for the clients that stop by themselves. All sessions go on.
    Waiting,
    /// The sessions end, but clients with a hold go on.
    Suspending,
    /// All clients of this machine have to stop.
    Stopping,
}

impl LockSessions {
    pub(crate) fn new(acquirer: Acquirer, grants: Arc<Grants>, drain: Arc<Drain>) -> Self {
        Self {
            holds: acquirer.releaser.holds.clone(),
            acquirer,
            grants,
            drain,
            commands: Commands::default(),
            phase: watch::Sender::new(Phase::Serving),
        }
    }

    /// Renews, releases and saves the holds of this machine. Never returns.
    pub(crate) async fn run(&self) {
        let releaser = &self.acquirer.releaser;
        tokio::join!(
            renewer::run(&self.holds, &releaser.calls),
            releaser.watch_orphans(),
            releaser.run(),
            releaser.file.run()
        );
    }

    /// Saves the last changes of the holds, before the agent exits.
    pub(crate) async fn save(&self) {
        drop(timeout(SAVE_TIMEOUT, self.acquirer.releaser.file.save()).await);
    }

    /// Names the processes of this machine that keep a lock, by lock.
    pub(crate) async fn stuck_here(&self) -> BTreeMap<String, Description> {
        stuck::on_this_machine(self.acquirer.node.name(), &self.grants, &self.holds).await
    }

    /// Removes the holders whose commands have ended on this machine. Without a majority, their holds stay in the table.
    pub(crate) fn remove_ended(&self, locks: &mut [v1::LockInfo]) {
        if self.acquirer.group.has(Need::Majority) {
            return;
        }

        let ended = self.holds.ended();
        for lock in locks {
            let has_ended =
                |holder: &mut v1::LockHolder| ended.contains(&(lock.lock.clone(), holder.fence));
            let Some(holder) = lock.holders.extract_if(.., has_ended).last() else { continue };

            lock.fence = lock.holders.last().map(|holder| holder.fence);
            lock.shared &= !lock.holders.is_empty();
            lock.obstacle = format!(
                "its command on {} has ended, but the agent cannot release the lock without a majority",
                holder.member
            );
            lock.obstacle_headline.clone_from(&lock.obstacle);
        }
    }

    /// The locks of commands that may outlast this agent, because they have no `roundelay lock` connected.
    pub(crate) fn unsupervised(&self) -> Vec<String> {
        let mut locks = BTreeSet::from_iter(self.holds.orphaned_locks());
        locks.extend(self.holds.unsupervised().into_iter().map(|(lock, _)| lock));
        locks.into_iter().collect()
    }

    /// Returns the deadline of the client that has this fencing token, if there is one.
    pub(crate) fn deadline(&self, lock: &LockName, fence: u64) -> Result<Option<Time>, Status> {
        let mut awaited = self.holds.orphans().into_iter().filter(|it| !it.is_unsupervised);
        if awaited.any(|it| it.fence == fence && it.lock == lock.as_str()) {
            return Err(unavailable("the agent has restarted, and has yet to resume the lock"));
        }
        Ok(self.grants.deadline(lock, fence))
    }

    /// Counts the holds of the previous instance that no client has resumed yet.
    pub(crate) fn awaited_holders(&self) -> usize {
        self.holds.orphan_count()
    }

    /// The longest time that [`Self::end_all`] can take with the present clients.
    ///
    /// This includes two grace periods: one for the clients that stop by themselves, and then one for all others.
    pub(crate) fn stop_time(&self) -> Duration {
        let grace = self.grants.stop_time();
        (SIGNAL_DELAY_MAX + grace) + (grace + CONFIRM_TIMEOUT) + self.extra_time(true)
    }

    /// Tells the clients to stop their work, unless they have a hold and are spared. Returns whether all clients
    /// with ordinary locks have stopped in time. A hold does not depend on this agent.
    pub(crate) async fn end_all(&self, spares_holds: bool) -> bool {
        let ending = async {
            if spares_holds {
                self.wait_for_stopping_clients().await;
            }
            self.end_sessions(spares_holds).await;
        };
        drop(timeout(self.stop_time(), ending).await);

        // A release that waits for a slow member is no fault of the client. That lock expires by itself.
        !self.grants.has_working_client()
    }

    /// Acquires a lock, and holds it for as long as the client wants and the group permits.
    /// Thousands of calls may wait, so the futures that waiting does not need are boxed.
    pub(crate) async fn serve(&self, call: &LockCall) {
        let served = if call.request.resume.is_empty() {
            match self.acquire(call).await {
                Ok(Some(grant)) => Box::pin(self.begin(call, grant)).await.map(drop),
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

    /// Acquires a lock as a detached hold. The hold is released again if nobody waits for the answer.
    pub(crate) async fn detach(
        &self,
        call: &LockCall,
        answer: oneshot::Sender<Result<Option<v1::Hold>, Status>>,
    ) {
        let detached = async {
            let Some(grant) = self.acquire(call).await? else { return Ok(None) };
            Box::pin(self.begin(call, grant)).await
        };

        if let Err(Ok(Some(hold))) = answer.send(detached.await)
            && let Ok(id) = hold.id.parse()
        {
            self.acquirer.releaser.release(&hold.lock, id).await;
        }
    }

    /// The error for a ticket that releases nothing. The next instance of the agent may continue its hold.
    pub(crate) fn unknown_ticket(&self) -> Status {
        if self.phase() == Phase::Suspending {
            unavailable(Loss::Exit)
        } else {
            refused(Code::NotFound, "the lock is no longer held")
        }
    }

    /// Waits for the clients that stop together with the agent, because nobody could release their holds afterwards.
    ///
    /// The other sessions have to last as long. Without them, their clients would get no further deadlines.
    async fn wait_for_stopping_clients(&self) {
        self.phase.send_replace(Phase::Waiting);

        drop(timeout(SIGNAL_DELAY_MAX, self.grants.all_released()).await);
        drop(timeout(self.grants.stop_time(), self.grants.stopping_released()).await);
    }

    async fn end_sessions(&self, spares_holds: bool) {
        self.phase.send_replace(if spares_holds { Phase::Suspending } else { Phase::Stopping });

        drop(timeout(self.grants.stop_time() + CONFIRM_TIMEOUT, self.grants.all_released()).await);
        drop(timeout(self.extra_time(spares_holds), self.grants.ordinary_released()).await);
    }

    /// How long an ordinary lock may outlast the time that its client has to stop.
    fn extra_time(&self, spares_holds: bool) -> Duration {
        if self.grants.has_relayed() {
            // An observer that has ended cannot release its lock, which then lasts until its deadline. To exit without
            // leaving would cost the majority if several members did so.
            CONVERSION_TIME + self.acquirer.group.lease()
        } else if spares_holds {
            // The agent first tries to turn the lock into a hold, and stops the client only if that fails.
            CONVERSION_TIME
        } else {
            Duration::ZERO
        }
    }

    fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Waits until the agent grants no more locks, because it exits.
    async fn closed(&self) {
        let _ = self.phase.subscribe().wait_for(|phase| *phase != Phase::Serving).await;
    }

    /// Waits until this agent or the observer of a call is gone, and returns what that means for the session.
    async fn interruption(&self, call: &LockCall) -> Input {
        tokio::select! {
            biased;
            input = self.exit(call) => input,
            () = self.observer_died(call), if call.request.relayed => {
                Input::Stop(Loss::Guard("the group has lost contact with the agent".into()))
            }
        }
    }

    /// Waits until gossip calls the observer dead twice in a row. A frozen one keeps its connection, and with it the lock.
    async fn observer_died(&self, call: &LockCall) {
        let mut reports = 0;
        while reports < 2 {
            sleep(OBSERVER_CHECK_INTERVAL).await;

            let gone = self.acquirer.node.former_members().await;
            let is_dead = gone
                .iter()
                .any(|it| it.name == call.owner.machine && it.state == MemberState::Dead);
            reports = if is_dead { reports + 1 } else { 0 };
        }
    }

    /// Waits until the agent exits, and returns what that means for the session of this call.
    async fn exit(&self, call: &LockCall) -> Input {
        let ends_sessions = |phase: &Phase| matches!(phase, Phase::Suspending | Phase::Stopping);
        let _ = self.phase.subscribe().wait_for(ends_sessions).await;

        // The hold of an observer's client does not depend on this agent, however that exits.
        let may_go_on =
            call.request.hold && (call.request.relayed || self.phase() == Phase::Suspending);
        if may_go_on { Input::Exit } else { Input::Stop(Loss::Exit) }
    }

    /// Waits for the lock. Returns None if the call has ended without an error.
    async fn acquire(&self, call: &LockCall) -> Result<Option<Grant>, Status> {
        if let Some(ids) = call.attempt().and_then(Attempt::abandoned).filter(|_| call.wants_hold())
        {
            self.acquirer.releaser.abandon(call.lock.as_str(), ids);
        }
        // An agent outside of its group knows no lease, and checks after the grant.
        call.check_grace(self.acquirer.group.lease())?;

        let waits = call.request.wait_ms != Some(0);
        if waits && !call.try_send(Kind::Waiting(v1::Waiting::default())) {
            return Ok(None);
        }

        if let Some(job) = &call.job {
            self.commands.note_call(job);
        }

        let is_new_here = !call.request.relayed && !call.request.nested;
        let acquired = tokio::select! {
            biased;
            problem = self.acquirer.group.stray.closed() => return Err(stray::refusal(problem)),
            () = self.closed() => return Err(call.turn_away(Loss::Exit)),
            // While the agent hands over its place, it starts no command that it may have to stop.
            () = self.drain.exit_requested(), if is_new_here => return Err(call.turn_away(Loss::Exit)),
            () = call.closed() => return Ok(None),
            acquired = self.acquire_unless_draining(call) => acquired,
        };

        match acquired {
            Ok(grant) => {
                if let Some(job) = &call.job {
                    self.commands.note_run(job, grant.fence());
                }
                Ok(Some(grant))
            }
            Err(NotGranted::Failed(error)) => {
                Err(Box::pin(self.add_local_reason(call, error)).await)
            }
            Err(NotGranted::Skipped(success)) => {
                if let Some(job) = &call.job {
                    self.commands.check_skip(job, &success)?;
                }
                call.try_send(Kind::Skipped(*success));
                Ok(None)
            }
        }
    }

    /// Adds to a refusal which process of this machine keeps the lock.
    async fn add_local_reason(&self, call: &LockCall, error: Status) -> Status {
        if Failure::of(&error) != Failure::Refused(Code::DeadlineExceeded) {
            return error;
        }

        match self.stuck_here().await.get(call.lock.as_str()) {
            Some(reason) => refused(error.code(), format!("{}; {reason}", error.message())),
            None => error,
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

    /// Gives a granted lock to its client. Returns the hold if that is detached.
    async fn begin(&self, call: &LockCall, grant: Grant) -> Result<Option<v1::Hold>, Status> {
        self.grants.wait_times.observe(grant.waited().as_secs_f64());
        let advises_hold = call.request.hold && self.acquirer.advises_hold(&grant).await;

        // `end_all` does not wait for a lock that is granted after it has begun.
        let allowed = if self.phase() == Phase::Serving {
            call.check_grace(self.acquirer.lease_of(call, &grant))
        } else {
            Err(call.turn_away(Loss::Exit))
        };
        if let Err(error) = allowed {
            if grant.due(call).is_some() {
                self.acquirer.releaser.withdraw_run(&call.request, grant.fence()).await;
            }
            let _ = grant.release(None).await;
            return Err(error);
        }

        let (mut driver, input) = Driver::granted(&self.acquirer, call, grant, advises_hold);
        driver.run(input, self.interruption(call)).await?;
        Ok(driver.into_detached().map(with_validity))
    }

    /// Continues the hold of a client whose earlier call has ended.
    async fn resume(&self, call: &LockCall) -> Result<(), Status> {
        let id: HoldId = call.request.resume.parse().map_err(invalid)?;
        let request = v1::HoldRequest {
            lock: call.lock.to_string(),
            hold: call.request.resume.clone(),
            ..Default::default()
        };
        let renewed = tokio::select! {
            biased;
            () = self.closed() => return Err(unavailable(Loss::Exit)),
            () = call.closed() => return Ok(()),
            renewed = self.acquirer.releaser.calls.renew(&request) => renewed,
        };
        let renewed = match renewed {
            Err(error) if is_broken(&error) => {
                self.end_broken(call, id, error.message()).await;
                return Ok(());
            }
            Err(error) if Failure::of(&error) == Failure::Refused(Code::NotFound) => {
                return Err(refused(Code::NotFound, Loss::Ended));
            }
            renewed => renewed?,
        };

        // Only the agent of the holder can see that it is gone.
        let hold = &renewed.answer;
        if hold.detached || hold.machine != self.acquirer.node.name().as_str() {
            let reason = "the lock does not belong to a running client of this agent";
            return Err(refused(Code::FailedPrecondition, reason));
        }

        let (mut driver, input) = Driver::resumed(&self.acquirer, call, renewed)?;
        driver.run(input, self.exit(call)).await
    }

    /// Stops a client whose hold was broken while it had no agent, and releases the hold when the client is gone.
    async fn end_broken(&self, call: &LockCall, id: HoldId, reason: &str) {
        self.holds.end_orphan(id);
        let deadline_ns = nanos(boot::now() + call.stop_time());
        call.send(Ok(Kind::Lost(v1::Lost {
            reason: reason.into(),
            deadline_ns,
            broken: Some(true),
        })))
        .await;

        call.closed().await;
        if !call.client_may_continue() {
            self.acquirer.releaser.release(call.lock.as_str(), id).await;
        }
    }
}
