//! Draining: the agent grants no more locks, and leaves when its clients have released theirs.

use super::{grants::Grants, local_holds::LocalHolds};
use crate::{archive::Archive, group::GroupState, systemd};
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
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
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

const STAYS: &str = "this agent stays; try again when `roundelay doctor` is content on another one. If no other agent will \
                     return, stop this one with SIGTERM, or run `roundelay forget` for them once it has a majority";
const CANNOT_STAY: &str = "this agent cannot leave for good; it still stops, because it has received SIGTERM. Keep its \
                           data directory, and start it again";
const ONLY_STOPPED: &str = "the agent has stopped for another reason, such as a signal, before it could leave for good, and \
                            its commands may still run; repeat the command when the agent runs again";
const RETIRED: &str =
    "another `roundelay leave` has made the agent leave for good, so it has not kept its vote";

/// Whether the agent drains, and whether its exit stops its commands.
pub(crate) struct Drain {
    grants: Arc<Grants>,
    holds: Arc<LocalHolds>,
    group: Arc<GroupState>,
    archive: Arc<Archive>,
    shutdown: Shutdown,
    plan: watch::Sender<Option<Plan>>,
    /// Why the last drain has ended without a stop: it was cancelled, or the agent could not leave.
    ending: watch::Sender<Option<Status>>,
    /// Whether a drain has put off SIGTERM, so that the agent exits however the drain ends.
    has_sigterm: AtomicBool,
    /// Has one receiver for each open call of [`Self::leave`].
    leave_calls: watch::Sender<()>,
    /// What the stop has failed to hand over.
    losses: watch::Sender<Vec<String>>,
    /// Set when the stop begins. With a limit, the agent exits for good: no later instance continues its holds or its group.
    leave_limit: OnceLock<Option<StopLimit>>,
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
    /// The agent waits for all commands, and then stops as after SIGTERM.
    Stop,
    /// The agent waits for all commands, and then leaves for good.
    Leave,
}

impl Drain {
    pub(crate) fn new(
        grants: Arc<Grants>,
        holds: Arc<LocalHolds>,
        group: Arc<GroupState>,
        archive: Arc<Archive>,
        shutdown: Shutdown,
    ) -> Self {
        Self {
            grants,
            holds,
            group,
            archive,
            shutdown,
            plan: watch::Sender::new(None),
            ending: watch::Sender::new(None),
            has_sigterm: AtomicBool::new(false),
            leave_calls: watch::Sender::new(()),
            losses: watch::Sender::default(),
            leave_limit: OnceLock::new(),
        }
    }

    /// Starts to drain, or changes the purpose and the time limit.
    pub(crate) fn start(&self, purpose: Purpose, limit: Duration) {
        let deadline = Instant::now() + limit.min(LIMIT_MAX);
        self.plan.send_replace(Some(Plan { purpose, deadline }));
    }

    /// Ends a drain, unless the agent would still exit.
    pub(crate) fn cancel(&self) -> Result<(), &'static str> {
        if self.shutdown.is_requested() || self.leave_calls.receiver_count() > 0 {
            return Err("the agent is leaving its group already");
        }
        if self.has_sigterm() {
            return Err("the agent has received SIGTERM, and has to exit");
        }
        if !self.is_active() {
            return Err("the agent does not drain");
        }

        self.end(refused(Code::Aborted, "the drain was cancelled; the agent stays in its group"));
        Ok(())
    }

    /// Returns why the last drain has ended without a stop.
    pub(crate) fn ending(&self) -> Option<Status> {
        self.ending.borrow().clone()
    }

    /// Fails unless the agent has stopped in the requested way, and has handed over all its data.
    pub(crate) fn result(&self, purpose: Purpose) -> Result<(), Status> {
        let mut problems = self.losses.borrow().clone();
        match (purpose == Purpose::Leave, self.leave_limit()) {
            (true, None) => problems.push(ONLY_STOPPED.into()),
            (false, Some(_)) => problems.push(RETIRED.into()),
            _ => {}
        }

        match problems.join("; ") {
            text if text.is_empty() => Ok(()),
            text if self.has_loss() => Err(with_outcome(Code::DataLoss, text, UNKNOWN)),
            text => Err(refused(Code::FailedPrecondition, text)),
        }
    }

    /// Notes that the agent exits, although the others lack some of its data.
    pub(crate) fn note_loss(&self, text: &str) {
        self.losses.send_modify(|losses| losses.push(text.into()));
    }

    pub(crate) fn has_loss(&self) -> bool {
        !self.losses.borrow().is_empty()
    }

    /// Makes the agent stop all commands and leave its group, unless it has the only copy of some data.
    pub(crate) async fn leave(&self) -> Result<(), Status> {
        let _call = self.leave_calls.subscribe();
        self.offer_and_stop().await
    }

    /// Returns the limit of the stop, if [`Self::leave`] has begun it.
    pub(crate) fn leave_limit(&self) -> Option<StopLimit> {
        self.leave_limit.get().copied().flatten()
    }

    /// Notes that the stop has begun, so that a later [`Self::leave`] no longer changes its kind.
    pub(crate) fn note_stop(&self) {
        self.leave_limit.get_or_init(|| None);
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
        let left_ms = deadline.saturating_duration_since(Instant::now()).as_millis() as u64;

        // When the time is over, the list names the commands that the agent stops.
        let spares_holds =
            purpose == Purpose::Restart || (purpose == Purpose::Stop && left_ms == 0);
        let names = self.grants.names(spares_holds);
        let mut names: BTreeSet<_> = names.iter().map(ToString::to_string).collect();
        if !spares_holds {
            names.extend(self.holds.orphaned_locks());
        }

        let locks = names.into_iter().take(NAMES_MAX).collect();
        Some(v1::Draining { locks, left_ms })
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
            tokio::select! {
                biased;
                () = self.started() => {}
                Some(_) = OptionFuture::from(signals.as_mut().map(watch::Receiver::changed)) => {
                    self.has_sigterm.store(true, Ordering::Relaxed);
                    self.start(Purpose::Restart, limit.unwrap_or_default());
                }
            }

            // A drain that was requested in another way survives SIGTERM, too.
            let signals = signals.unwrap_or_else(|| self.shutdown.intercept_sigterm());
            self.report(signals, &output).await;
            if let Some(ending) = self.ending() {
                output.line(ending.message().to_owned()).await;
            }
            if !self.has_sigterm() {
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

            if purpose != Purpose::Leave {
                return self.shutdown.request();
            }
            let left = tokio::select! {
                biased;
                _ = plans.changed() => continue,
                left = self.offer_and_stop() => left,
            };

            let Err(refusal) = left else { return };
            self.end(refusal);
        }
    }

    /// Offers the data of this agent to the others, and requests its last stop once they have it.
    async fn offer_and_stop(&self) -> Result<(), Status> {
        // The older messages can take far longer than a stop may, and the agent works as usual meanwhile.
        let departure = self.archive.begin_departure();
        tokio::select! {
            biased;
            () = self.shutdown.requested() => {}
            taken = Box::pin(departure.finish(|| ())) => taken.map_err(|lack| self.refusal(&lack))?,
        }

        let limit = StopLimit::start();
        let hand_over = self.group.begin_hand_over();
        let offered = hand_over.finish(limit.end_of(StopStep::Offer)).await;

        // The first request decides what kind of stop this is. After a signal, the group already expects the agent back.
        if !self.shutdown.is_requested() {
            offered.map_err(|lack| self.refusal(&lack))?;
            self.leave_limit.get_or_init(|| Some(limit));
            departure.continue_until_exit();
            self.shutdown.request();
        }
        hand_over.continue_until_exit();
        Ok(())
    }

    fn refusal(&self, lack: &str) -> Status {
        let consequence = if self.has_sigterm() { CANNOT_STAY } else { STAYS };
        refused(Code::FailedPrecondition, format!("{lack}, so {consequence}"))
    }

    fn end(&self, reason: Status) {
        self.ending.send_replace(Some(reason));
        self.plan.send_replace(None);
    }

    fn has_sigterm(&self) -> bool {
        self.has_sigterm.load(Ordering::Relaxed)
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

    /// Reports one drain until it ends without a stop, and notes SIGTERM meanwhile.
    async fn report(self: &Arc<Self>, mut signals: watch::Receiver<()>, output: &Output) {
        let mut changes = pin!(Arc::clone(self).changes());

        loop {
            let status = tokio::select! {
                biased;
                _ = signals.changed() => {
                    self.has_sigterm.store(true, Ordering::Relaxed);
                    self.status().unwrap_or_default()
                }
                status = changes.next() => {
                    let Some(status) = status else { return };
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
