//! A lock that the keeper holds: its deadline, the command that runs under it, and its release.

use super::{
    call::{CallEvent, LockCall},
    leftover::Leftover,
    time_limit::TimeLimit,
};
use crate::{
    args::client::Lock,
    commands::{
        deadline::Deadline,
        front::{Front, FrontEvent, USER_SIGNALS},
        guarded::{self, SCAN_INTERVAL, signal_all},
        lock_request::Grant,
        reporter::Reporter,
    },
    os,
    report::LockReport,
};
use futures_util::FutureExt as _;
use roundelay_client::{
    api::{Failure, v1},
    boot,
    connection::Agent,
    link::RESTART_MAX,
};
use rustix::process::{Signal, setsid};
use std::{
    io,
    os::unix::process::ExitStatusExt as _,
    pin::pin,
    process::ExitStatus,
    time::{Duration, Instant},
};
use tokio::{
    process::Child,
    signal::unix::{Signal as Listener, SignalKind, signal},
    task::yield_now,
    time::{sleep, timeout},
};

/// A repeated signal counts as a second request only after this time, because `timeout` sends its
/// signal twice.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// Stands for no time limit.
const FOREVER: Duration = Duration::from_hours(24 * 365);
/// The time limit for the agent to confirm the release.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for recording a job, which may wait until the group removes a silent member.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

/// Printed if the command cannot be stopped.
const CANNOT_STOP: &str = "the command runs as another user, so roundelay cannot stop it and waits for it to exit; run \
                       roundelay as that user instead: `sudo roundelay lock …`";

/// A lock that the agent has granted.
pub(super) struct HeldLock {
    pub(super) call: LockCall,
    pub(super) granted: v1::Granted,
    /// The reason if the lock was lost. It never changes back (H7).
    pub(super) lost: Option<String>,
    pub(super) time_limit: TimeLimit,
    leftover: Leftover,
    name: String,
    deadline: Deadline,
    /// Whether to release the lock when the command exits, even if its descendants still run.
    ends_with_command: bool,
    /// Notified when a child exits, including adopted ones.
    child_exits: Listener,
    reporter: Reporter,
}

impl HeldLock {
    pub(super) fn new(
        agent: Agent,
        grant: Grant,
        args: &Lock,
        reporter: Reporter,
    ) -> io::Result<Self> {
        let Grant { granted, deadline, events, resume, .. } = grant;
        Ok(Self {
            call: LockCall::new(agent, args.target.clone(), resume, granted.ticket, events)?,
            granted,
            lost: None,
            time_limit: TimeLimit::start(args),
            leftover: Leftover::default(),
            name: args.name.to_string(),
            deadline,
            ends_with_command: args.close,
            child_exits: signal(SignalKind::child())?,
            reporter,
        })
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
            if guarded::has_foreign_process() && !std::mem::replace(&mut explained, true) {
                self.reporter.error(CANNOT_STOP);
            }
            if let Some(status) = ended
                && (!self.must_stop() && self.ends_with_command || os::processes().is_childless())
            {
                return Ok(status);
            }

            let is_stopping = stop_until.is_some_and(|until| Instant::now() < until);
            self.check_deadline().await;
            if ended.is_some() && term_sent.is_none() {
                self.leftover.check(
                    &self.name,
                    self.granted.fence,
                    &self.call.agent,
                    self.reporter,
                );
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
                event = self.call.next() => self.on_event(event),
                event = front.next() => match event {
                    FrontEvent::Signal { signal, from_terminal } => {
                        let until = stop_request_end(signal);
                        stop_until = stop_until.max(until);
                        is_terminated |= signal == Signal::TERM;
                        if ended.is_none() || self.lost.is_some() {
                            if !from_terminal {
                                forward(signal, child, group);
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

    /// Checks the clock. The lock counts as lost when only the time to stop the command remains.
    pub(super) async fn check_deadline(&mut self) {
        if self.lost.is_some() || boot::now() < self.deadline.term_at() {
            return;
        }

        self.catch_up().await;
        if self.deadline.term_at() <= boot::now() {
            self.lost.get_or_insert_with(|| self.call.delay_reason());
            self.call.stop_resuming();
        }
    }

    /// Releases the lock, so that the next command on this machine finds it free. Returns the
    /// reason if the agent has not confirmed that, and so may not have recorded the job's exit
    /// code. If the agent is away, this waits for it, but only briefly once `stop` has completed.
    pub(super) async fn release(
        &mut self,
        exit_code: Option<u8>,
        stop: impl Future<Output = ()>,
    ) -> Option<String> {
        let valid_for = self.deadline.expires().saturating_sub(boot::now());
        let patience = timeout(valid_for.min(RESTART_MAX), async {
            stop.await;
            sleep(RELEASE_TIMEOUT).await;
        });
        let released = self.unlock(exit_code, patience.map(drop)).await;

        // If the agent has not confirmed the release, closing the connection has the same effect.
        // Without an agent, the hold expires.
        self.call.close();
        released.err()
    }

    /// Calls `Unlock`, again after each restart of the agent until `patience` completes.
    async fn unlock(
        &mut self,
        exit_code: Option<u8>,
        patience: impl Future<Output = ()>,
    ) -> Result<(), String> {
        let limit = if exit_code.is_some() { RECORD_TIMEOUT } else { RELEASE_TIMEOUT };
        let exit_code = exit_code.map(u32::from);
        let mut patience = pin!(patience);

        loop {
            let ticket = tokio::select! {
                biased;
                ticket = self.call.resumed() => ticket?,
                () = &mut patience => return Err(self.call.delay_reason()),
            };

            let agent = &mut self.call.agent;
            let answer =
                timeout(limit, agent.calls.unlock(v1::UnlockRequest { ticket, exit_code })).await;
            let Err(status) = answer.map_err(|_| agent.silent().to_string())? else {
                return Ok(());
            };

            let reason = agent.explain(&status).to_string();
            let is_restart = Failure::of(&status).is_temporary()
                && timeout(RELEASE_TIMEOUT, self.call.is_interrupted()).await == Ok(true);
            if !is_restart {
                return Err(reason);
            }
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
        let by_loss = self.lost.is_some().then(|| self.deadline.kill_at(now));
        let kill_at = by_loss.into_iter().chain(self.time_limit.kill_at(now)).min();

        if kill_at.is_some_and(|kill_at| kill_at <= now) {
            // Listing the descendants takes a moment.
            guarded::signal_one(child, Signal::KILL);
            signal_all(child, Signal::KILL);
        } else if term_sent.is_none() && (self.must_stop() || has_leftovers) {
            *term_sent = Some(Instant::now());
            signal_all(child, Signal::TERM);
            // A stopped process must continue to handle SIGTERM.
            signal_all(child, Signal::CONT);
        }

        let (next, shortest) = match kill_at {
            None => (self.deadline.term_at(), Duration::from_millis(1)),
            // The lock may be lost during the grace period of the time limit.
            Some(kill_at) if now < kill_at && by_loss.is_none() => {
                (kill_at.min(self.deadline.term_at()), Duration::from_millis(1))
            }
            Some(kill_at) if now < kill_at => (kill_at, Duration::ZERO),
            Some(_) if guarded::has_foreign_process() => return boot::POLL,
            Some(_) => return SCAN_INTERVAL,
        };
        next.saturating_sub(boot::now()).clamp(shortest, boot::POLL)
    }

    fn must_stop(&self) -> bool {
        self.lost.is_some() || self.time_limit.has_passed()
    }

    /// The front was killed, so the command must end. If it had received SIGTERM before, its
    /// supervisor has given it all the time that it should get.
    fn on_front_killed(&mut self, was_terminated: bool) {
        if was_terminated {
            self.deadline.end_by(Duration::ZERO);
        } else {
            self.deadline.end_soon(boot::now());
        }
        self.lost.get_or_insert("`roundelay lock` was killed".into());
    }

    /// Handles the events that arrived while this process was stopped.
    async fn catch_up(&mut self) {
        const TURNS: u32 = 8;
        for _ in 0..TURNS {
            yield_now().await;
            while let Some(event) = self.call.next().now_or_never() {
                self.on_event(event);
            }
        }
    }

    fn on_event(&mut self, event: CallEvent) {
        match event {
            CallEvent::Lost { reason, deadline } => {
                match deadline {
                    Some(deadline) => self.deadline.end_by(deadline),
                    // The end of the call does not shorten a grace period that has begun.
                    None if self.lost.is_some() => {}
                    None => self.deadline.end_within_lease(boot::now()),
                }
                self.lost.get_or_insert(reason);
            }
            CallEvent::Renewed(expires) if self.lost.is_none() => self.deadline.renew(expires),
            CallEvent::Resumed(expires) if self.lost.is_none() => {
                self.deadline.renew(expires);
                self.leftover.on_resumed();
                let lock = self.name.clone();
                self.reporter.report(&LockReport::Resumed { lock, fence: self.granted.fence });
            }
            CallEvent::Renewed(_) | CallEvent::Resumed(_) | CallEvent::Interrupted => {}
        }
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

/// Forwards a signal. A signal that requests an exit goes to all descendants, because nothing
/// should remain.
fn forward(signal: Signal, child: &Child, group: i32) {
    if USER_SIGNALS.contains(&signal) {
        guarded::signal_one(child, signal);
    } else {
        guarded::signal_group(child, group, signal);
    }
}
