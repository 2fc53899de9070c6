//! A lock that the keeper holds: the command that runs under it, and the signals that stop that.

use super::{leftover::Leftover, shared::SharedConnection, time_limit::TimeLimit};
use crate::{
    args::client::Lock,
    commands::{
        front::{Front, FrontEvent, USER_SIGNALS},
        guarded::{self, SCAN_INTERVAL, signal_all},
        reporter::Reporter,
    },
    os,
    report::LockReport,
};
use roundelay_client::{boot, locking::Holder};
use rustix::process::{Pid, Signal, setsid};
use std::{
    io, mem,
    os::{
        fd::{AsFd as _, BorrowedFd},
        unix::process::ExitStatusExt as _,
    },
    process::ExitStatus,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    process::Child,
    signal::unix::{Signal as Listener, SignalKind, signal},
    time::sleep,
};

/// A repeated signal counts as a second request only after this time, because `timeout` sends its
/// signal twice.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// The signals with which supervisors stop a service. SIGHUP often asks for a reload instead.
const SHUTDOWN_SIGNALS: [Signal; 3] = [Signal::TERM, Signal::INT, Signal::QUIT];
/// Stands for no time limit.
const FOREVER: Duration = Duration::from_hours(24 * 365);

/// Printed if the command cannot be stopped.
const CANNOT_STOP: &str = "the command runs as another user, so roundelay cannot stop it and waits for it to exit; run \
                       roundelay as that user instead: `sudo roundelay lock …`";

/// A lock that the agent has granted.
pub(super) struct HeldLock {
    pub(super) holder: Holder,
    shared: Arc<SharedConnection>,
    pub(super) time_limit: TimeLimit,
    /// Tells the command of a job which run it is.
    pub(super) job_variables: Vec<(&'static str, String)>,
    /// Set if the command has ended under the lock, and has left processes that keep the lock.
    pub(super) early_exit: Option<ExitStatus>,
    leftover: Leftover,
    name: String,
    /// Whether to release the lock when the command exits, even if its descendants still run.
    ends_with_command: bool,
    /// The processes that have got the SIGTERM of the front.
    terminated: Vec<Pid>,
    /// Notified when a child exits, including adopted ones.
    child_exits: Listener,
    reporter: Reporter,
}

impl HeldLock {
    pub(super) fn new(
        mut holder: Holder,
        job_variables: Vec<(&'static str, String)>,
        args: &Lock,
        reporter: Reporter,
    ) -> io::Result<Self> {
        let shared = Arc::new(SharedConnection::new()?);
        let sharing = Arc::clone(&shared);
        holder.call.share = Box::new(move |connection| sharing.replace(connection));

        Ok(Self {
            holder,
            shared,
            time_limit: TimeLimit::start(args),
            job_variables,
            early_exit: None,
            leftover: Leftover::default(),
            name: args.name.to_string(),
            ends_with_command: args.close,
            terminated: Vec::new(),
            child_exits: signal(SignalKind::child())?,
            reporter,
        })
    }

    /// The descriptors that keep this connection and all later ones open, and that a restarted agent looks for.
    pub(super) fn descriptors(&self) -> Vec<BorrowedFd<'_>> {
        self.holder.call.descriptors().chain([self.shared.receiver.as_fd()]).collect()
    }

    /// Waits for the command to exit. If the lock is lost, ends the command with all of its
    /// descendants.
    pub(super) async fn supervise(
        &mut self,
        child: &mut Child,
        front: &mut Front,
    ) -> anyhow::Result<ExitStatus> {
        // The command stays in the group of the front. If its parent were in the same session, a
        // stopped command would stay stopped after its terminal was closed. (`setsid` cannot fail
        // here, since this process leads no group.)
        let group = os::processes().own_group();
        let _ = setsid();
        let mut ended: Option<ExitStatus> = None;
        // An exit before this time counts as requested by a signal.
        let mut stop_until: Option<Instant> = None;
        // Whether the front has received SIGTERM. A command may survive other signals by design.
        let mut is_terminated = false;
        let mut term_sent = None::<Instant>;
        let mut explained = false;
        loop {
            if guarded::has_foreign_process() && !mem::replace(&mut explained, true) {
                self.reporter.error(CANNOT_STOP);
            }
            if let Some(status) = ended
                && (!self.must_stop() && self.ends_with_command || os::processes().is_childless())
            {
                return Ok(status);
            }

            let is_stopping = stop_until.is_some_and(|until| Instant::now() < until);
            self.holder.check_deadline().await;
            self.report_resumption();
            if let Some(status) = ended.filter(|_| term_sent.is_none()) {
                self.note_leftovers(status);
            }
            let pause =
                self.send_due_signals(child, ended.is_some() && is_stopping, &mut term_sent);

            tokio::select! {
                biased;
                status = child.wait(), if ended.is_none() => {
                    if ended.insert(status?).signal() == Some(Signal::INT.as_raw()) {
                        // The command died of Ctrl-C, perhaps after a slow cleanup.
                        stop_until = stop_until.max(stop_request_end(Signal::INT));
                    }
                }
                () = self.holder.changed() => {}
                event = front.next() => match event {
                    FrontEvent::Signal { signal, from_terminal } => {
                        let until = stop_request_end(signal);
                        stop_until = stop_until.max(until);
                        is_terminated |= signal == Signal::TERM;
                        if SHUTDOWN_SIGNALS.contains(&signal) {
                            self.holder.call.report_stopping();
                        }

                        if ended.is_none() || self.holder.lost.is_some() {
                            if !from_terminal {
                                self.forward(signal, child, group);
                            }
                        } else if until.is_some() && term_sent.is_some_and(|since| since.elapsed() >= REPEAT_DELAY) {
                            signal_all(child, Signal::KILL);
                        }
                    }
                    FrontEvent::Ready => {}
                    FrontEvent::Gone => self.on_front_killed(is_terminated),
                },
                _ = self.child_exits.recv() => guarded::reap_orphans(child),
                () = sleep(pause) => {}
            }
        }
    }

    /// Forwards a signal. A signal that requests an exit goes to all descendants, because nothing
    /// should remain.
    fn forward(&mut self, signal: Signal, child: &Child, group: i32) {
        if USER_SIGNALS.contains(&signal) {
            guarded::signal_one(child, signal);
            return;
        }

        let reached = guarded::signal_group(child, group, signal);
        if signal == Signal::TERM {
            self.terminated = reached;
        }
    }

    /// Sends SIGTERM and SIGKILL if their time has come. `has_leftovers` is set if the command has
    /// exited on request, but its descendants have not. Returns the time until the next check.
    fn send_due_signals(
        &mut self,
        child: &Child,
        has_leftovers: bool,
        term_sent: &mut Option<Instant>,
    ) -> Duration {
        let now = boot::now();
        let by_loss = self.holder.lost.is_some().then(|| self.holder.deadline.kill_at(now));
        let kill_at = by_loss.into_iter().chain(self.time_limit.kill_at(now)).min();

        if kill_at.is_some_and(|kill_at| kill_at <= now) {
            // Listing the descendants takes a moment.
            guarded::signal_one(child, Signal::KILL);
            signal_all(child, Signal::KILL);
        } else if term_sent.is_none() && (self.must_stop() || has_leftovers) {
            *term_sent = Some(Instant::now());
            // A shell dies of SIGTERM at once, while its child cleans up. Many programs take a second one as an order to quit.
            let spared: &[Pid] = if self.must_stop() { &[] } else { &self.terminated };
            guarded::signal_others(child, spared, Signal::TERM);
            // A stopped process must continue to handle SIGTERM.
            signal_all(child, Signal::CONT);
        }

        let (next, shortest) = match kill_at {
            None => (self.holder.deadline.term_at(), Duration::from_millis(1)),
            // The lock may be lost during the grace period of the time limit.
            Some(kill_at) if now < kill_at && by_loss.is_none() => {
                (kill_at.min(self.holder.deadline.term_at()), Duration::from_millis(1))
            }
            Some(kill_at) if now < kill_at => (kill_at, Duration::ZERO),
            Some(_) if guarded::has_foreign_process() => return boot::POLL,
            Some(_) => return SCAN_INTERVAL,
        };
        next.saturating_sub(boot::now()).clamp(shortest, boot::POLL)
    }

    /// Notes that the command has ended, and that only its descendants remain.
    fn note_leftovers(&mut self, status: ExitStatus) {
        if !self.must_stop() {
            self.early_exit = Some(status);
        }

        let fence = self.holder.granted.fence;
        self.leftover.check(&self.name, fence, &self.holder.call.agent, self.reporter);
    }

    fn report_resumption(&mut self) {
        if mem::take(&mut self.holder.has_resumed) {
            self.leftover.on_resumed();
            let lock = self.name.clone();
            self.reporter.report(&LockReport::Resumed { lock, fence: self.holder.granted.fence });
        }
    }

    fn must_stop(&self) -> bool {
        self.holder.lost.is_some() || self.time_limit.has_passed()
    }

    /// The front was killed, so the command must end. If it had received SIGTERM before, its
    /// supervisor has given it all the time that it should get.
    fn on_front_killed(&mut self, was_terminated: bool) {
        if was_terminated {
            self.holder.deadline.end_by(Duration::ZERO);
        } else {
            self.holder.deadline.end_soon(boot::now());
        }
        self.holder.lost.get_or_insert("`roundelay lock` was killed".into());
    }
}

/// An exit of the command before the returned time counts as caused by this signal, so its
/// descendants are stopped, too. Many programs survive Ctrl-C and exit later for another reason.
fn stop_request_end(signal: Signal) -> Option<Instant> {
    let duration = match signal {
        Signal::USR1 | Signal::USR2 => return None,
        Signal::INT => REPEAT_DELAY,
        _ => FOREVER,
    };
    Some(Instant::now() + duration)
}
