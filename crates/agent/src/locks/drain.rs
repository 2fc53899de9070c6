//! Draining: the agent grants no more locks, and leaves when its clients have released theirs.

use super::{grants::Grants, local_holds::LocalHolds};
use crate::group::GroupState;
use crate::systemd;
use futures_util::{Stream, StreamExt as _, future::OptionFuture, stream};
use roundelay_client::api::{UNKNOWN, refused, v1, with_outcome};
use roundelay_program::{
    Shutdown,
    node::{StopLimit, StopStep},
    output::{DrainLine, Output, Report},
};
use std::{
    collections::BTreeSet,
    pin::pin,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use tonic::{Code, Status};

/// The most locks that a report names.
const NAMES_MAX: usize = 100;
/// Locks that end within this time share one report.
const REPORT_DELAY: Duration = Duration::from_millis(200);
/// Caps the time limit, so that the deadline cannot overflow.
const LIMIT_MAX: Duration = Duration::from_hours(365 * 24);

/// Whether the agent drains, and whether its exit stops its commands.
pub(crate) struct Drain {
    grants: Arc<Grants>,
    holds: Arc<LocalHolds>,
    group: Arc<GroupState>,
    shutdown: Shutdown,
    /// The failure of the last attempt to leave.
    failure: watch::Sender<Option<Status>>,
    plan: watch::Sender<Option<Plan>>,
    /// Set if the agent exits for good, so that no later instance continues its holds or its group.
    leave_limit: OnceLock<StopLimit>,
}

#[derive(Clone, Copy, PartialEq)]
struct Plan {
    purpose: Purpose,
    deadline: Instant,
}

/// The reason for a drain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// After SIGTERM, the agent waits only for the locks that are not holds.
    Restart,
    /// The agent waits for all commands.
    Leave,
}

impl Drain {
    pub(crate) fn new(
        grants: Arc<Grants>,
        holds: Arc<LocalHolds>,
        group: Arc<GroupState>,
        shutdown: Shutdown,
    ) -> Self {
        Self {
            grants,
            holds,
            group,
            shutdown,
            failure: watch::Sender::new(None),
            plan: watch::Sender::new(None),
            leave_limit: OnceLock::new(),
        }
    }

    /// Starts to drain, or changes the purpose and the time limit.
    pub(crate) fn start(&self, purpose: Purpose, limit: Duration) {
        let deadline = Instant::now() + limit.min(LIMIT_MAX);
        self.forget_refusal();
        self.plan.send_replace(Some(Plan { purpose, deadline }));
    }

    /// Ends a drain that an operator has started.
    pub(crate) fn cancel(&self) -> Result<(), &'static str> {
        let purpose = self.plan.borrow().map(|plan| plan.purpose);
        match purpose {
            _ if self.shutdown.is_requested() => Err("the agent is leaving its group already"),
            None => Err("the agent does not drain"),
            Some(Purpose::Restart) => {
                Err("the agent drains because it has received SIGTERM, and has to exit")
            }
            Some(Purpose::Leave) => {
                self.plan.send_replace(None);
                Ok(())
            }
        }
    }

    /// Fails if the last attempt to leave could not hand over all data.
    pub(crate) fn result(&self) -> Result<(), Status> {
        self.failure.borrow().clone().map_or(Ok(()), Err)
    }

    /// Notes that the agent exits, although the others lack some of its data.
    pub(crate) fn note_loss(&self, text: &str) {
        let text = match self.result() {
            Err(earlier) if earlier.code() == Code::DataLoss => {
                format!("{}; {text}", earlier.message())
            }
            _ => text.into(),
        };
        self.failure.send_replace(Some(with_outcome(Code::DataLoss, text, UNKNOWN)));
    }

    /// Makes the agent stop all commands and leave its group, unless it has the only copy of some data.
    pub(crate) async fn leave(&self) -> Result<(), Status> {
        let limit = StopLimit::start();
        let hand_over = self.group.begin_hand_over();
        let offered = hand_over.finish(limit.end_of(StopStep::Offer)).await;

        // An agent that has got a signal cannot stay. Its stop reports the loss.
        if let Err(lack) = offered
            && !self.shutdown.is_requested()
        {
            let text = format!(
                "{lack}, so this agent stays; try again when `roundelay doctor` is content on another one. If no other agent \
                 will return, stop this one with SIGTERM, or run `roundelay forget` for them once it has a majority"
            );
            return Err(refused(Code::FailedPrecondition, text));
        }

        hand_over.keep();
        self.forget_refusal();
        self.leave_limit.get_or_init(|| limit);
        self.shutdown.request();
        Ok(())
    }

    /// Returns the limit of the stop, if [`Self::leave`] has begun it.
    pub(crate) fn leave_limit(&self) -> Option<StopLimit> {
        self.leave_limit.get().copied()
    }

    pub(crate) fn is_active(&self) -> bool {
        self.plan.borrow().is_some()
    }

    /// Waits until the exit of the agent is requested.
    pub(super) async fn exit_requested(&self) {
        self.shutdown.requested().await;
    }

    /// Waits until the agent drains.
    pub(crate) async fn started(&self) {
        let _ = self.plan.subscribe().wait_for(Option::is_some).await;
    }

    /// The locks that the agent waits for, or None if it does not drain.
    pub(crate) fn status(&self) -> Option<v1::Draining> {
        let Plan { purpose, deadline } = (*self.plan.borrow())?;
        let left = deadline.saturating_duration_since(Instant::now());

        let names = self.grants.names(purpose == Purpose::Restart);
        let mut names: BTreeSet<_> = names.iter().map(ToString::to_string).collect();
        if purpose == Purpose::Leave {
            names.extend(self.holds.orphaned_locks());
        }

        let locks = names.into_iter().take(NAMES_MAX).collect();
        Some(v1::Draining { locks, left_ms: left.as_millis() as u64 })
    }

    /// Yields the status when the held locks or the deadline change, and when the deadline passes. Ends when the agent
    /// does not drain.
    pub(crate) fn changes(self: Arc<Self>) -> impl Stream<Item = v1::Draining> {
        stream::unfold((self, None), |(drain, reported)| async move {
            loop {
                let mut plans = drain.plan.subscribe();
                let locks_changed = drain.locks_changed();

                let status = drain.status()?;
                let deadline = (*plans.borrow())?.deadline;
                let now = Some((status.locks.clone(), deadline, status.left_ms == 0));
                if now != reported && !status.locks.is_empty() {
                    return Some((status, (drain, now)));
                }

                tokio::select! {
                    _ = plans.changed() => {}
                    () = locks_changed => {}
                    () = sleep_until(deadline), if status.left_ms > 0 => {}
                }
            }
        })
    }

    /// Reports the progress of a drain to the log and the service manager. With a `limit`, SIGTERM
    /// starts a drain instead of stopping the agent at once. Never returns.
    pub(crate) async fn supervise(self: Arc<Self>, limit: Option<Duration>, output: Output) {
        loop {
            let mut signals = limit.map(|_| self.shutdown.intercept_sigterm());
            let is_terminated = tokio::select! {
                () = self.started() => false,
                Some(_) = OptionFuture::from(signals.as_mut().map(watch::Receiver::changed)) => {
                    self.start(Purpose::Restart, limit.unwrap_or_default());
                    true
                }
            };

            // A drain that was requested in another way survives SIGTERM, too.
            let signals = signals.unwrap_or_else(|| self.shutdown.intercept_sigterm());
            if !self.report(signals, &output).await && !is_terminated {
                output.line("the drain was cancelled; the agent stays in its group").await;
                systemd::set_status("in the group");
                continue;
            }

            // The service manager would kill an agent that ignores SIGTERM.
            match limit {
                Some(limit) => self.start(Purpose::Restart, limit),
                None => self.shutdown.request(),
            }
        }
    }

    /// Makes the agent exit when a drain has nothing to wait for, or its time is over.
    pub(crate) async fn exit_when_done(&self) {
        let mut plans = self.plan.subscribe();
        loop {
            self.started().await;
            let Some(Plan { purpose, deadline }) = *plans.borrow_and_update() else { continue };
            tokio::select! {
                biased;
                _ = plans.changed() => continue,
                () = self.commands_ended() => {}
                () = self.grants.ordinary_released(), if purpose == Purpose::Restart => {}
                () = sleep_until(deadline) => {}
            }

            if purpose == Purpose::Restart {
                return self.shutdown.request();
            }
            let left = tokio::select! {
                biased;
                _ = plans.changed() => continue,
                left = self.leave() => left,
            };

            let Err(refusal) = left else { return };
            self.failure.send_replace(Some(refusal));
            self.plan.send_replace(None);
        }
    }

    /// Forgets why an earlier attempt to leave has failed. A stop that has begun keeps its losses for all callers.
    fn forget_refusal(&self) {
        if !self.shutdown.is_requested() {
            self.failure.send_replace(None);
        }
    }

    /// Waits until the locks of this machine may differ from those at the time of this call.
    fn locks_changed(&self) -> impl Future<Output = ()> + use<> {
        let mut grants = self.grants.changes();
        let mut orphans = self.holds.watch_orphans();

        async move {
            tokio::select! {
                _ = grants.changed() => {}
                _ = orphans.changed() => {}
            }
            sleep(REPORT_DELAY).await;
        }
    }

    /// Waits until no command of this machine holds a lock.
    async fn commands_ended(&self) {
        // An orphan may become a grant, but a grant never becomes an orphan.
        self.holds.no_orphans().await;
        self.grants.all_released().await;
    }

    /// Reports one drain until it is cancelled. Returns whether the agent has received SIGTERM meanwhile.
    async fn report(self: &Arc<Self>, mut signals: watch::Receiver<()>, output: &Output) -> bool {
        let mut changes = pin!(Arc::clone(self).changes());
        let mut is_terminated = false;

        loop {
            let status = tokio::select! {
                _ = signals.changed() => {
                    is_terminated = true;
                    self.status().unwrap_or_default()
                }
                status = changes.next() => {
                    let Some(status) = status else { return is_terminated };
                    let line = DrainLine::from(status.clone());
                    systemd::set_status(&line.to_string());
                    output.report(Report::Draining(line)).await;
                    status
                }
            };
            let drain_time = Duration::from_millis(status.left_ms);
            systemd::extend_stop_timeout(drain_time + StopLimit::start().time_left());
        }
    }
}
