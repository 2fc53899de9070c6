//! The keeper of `roundelay lock`: it holds the lock and runs the command.
//!
//! It does not depend on the agent to report a lost lock. It knows the deadline of its lease and
//! ends the command before that, even if the agent has died, is stopped or is cut off (H11).

use super::{
    deadline::Deadline,
    front::{Front, FrontEvent, Streams, USER_SIGNALS},
    guarded::{self, SCAN_INTERVAL, signal_all},
    lock_request::{Grant, LOCK, LOCKS, Refused, Request, Skipped},
    reporter::Reporter,
};
use crate::{
    args::client::Lock,
    exit,
    failure::{error_text, exit_code},
    report::LockReport,
};
use futures_util::FutureExt as _;
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    boot,
    connection::Agent,
};
use roundelay_program::{args::Format, log};
use rustix::{
    io::{Errno, FdFlags, fcntl_setfd},
    process::{Signal, setsid},
};
use std::{
    env,
    ffi::OsString,
    io::{self, IsTerminal as _},
    net::Shutdown,
    os::unix::process::ExitStatusExt as _,
    process::{ExitCode, ExitStatus},
    time::{Duration, Instant},
};
use tokio::{
    process::{Child, Command},
    signal::unix::{Signal as Listener, SignalKind, signal},
    task::yield_now,
    time::{sleep, timeout},
};
use tonic::{Status, Streaming};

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

/// Waits for the lock and runs the command of the front.
pub(crate) async fn run_keeper() -> anyhow::Result<ExitCode> {
    log::set_format(None)?;
    log::start(None, None)?;
    let (mut front, args, streams) = Front::connect()?;
    let reporter = Reporter { format: args.format, is_terminal: streams[2].is_terminal() };
    match run_locked(&mut front, &args, streams, reporter).await {
        Err(error) if error.is::<Refused>() => {
            reporter.error(&format!("cannot acquire the lock {}: {error}", args.name));
            Ok(ExitCode::from(args.conflict_exit_code))
        }
        Err(ref error) if let Some(Skipped(success)) = error.downcast_ref() => {
            if !args.quiet {
                let lock = args.name.to_string();
                let success = success.clone().into();
                reporter.announce(&LockReport::Skipped { lock, success });
            }
            Ok(ExitCode::from(args.skipped_exit_code))
        }
        Err(error) if reporter.format == Format::Json => {
            reporter.error(&error_text(&error));
            Ok(exit_code(&error))
        }
        ended => ended,
    }
}

/// Acquires the lock, runs the command, and releases the lock.
async fn run_locked(
    front: &mut Front,
    args: &Lock,
    streams: Streams,
    reporter: Reporter,
) -> anyhow::Result<ExitCode> {
    let Some(mut held) = acquire(front, args, reporter).await? else {
        return Ok(ExitCode::FAILURE);
    };
    let lock = args.name.to_string();
    let fence = held.granted.fence;
    guarded::adopt_orphans();
    // The front may have been stopped since the lock was granted.
    held.check_deadline().await;
    let mut ended = None;
    let mut is_interrupted = false;
    if held.lost.is_none() {
        ended = Some(match start(&held, args, &streams) {
            Ok(mut child) => {
                let status = held.supervise(&mut child, front, reporter).await?;
                let killer = status.signal();
                is_interrupted = held.lost.is_none() && killer == Some(Signal::INT.as_raw());
                shell_code(status)
            }
            Err(error) => {
                // The same exit codes as in a shell.
                let code = if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 };
                let program = args.command[0].display();
                let reason = error_text(&error.into());
                reporter.error(&format!("cannot run {program}: {reason}"));
                code
            }
        });
    }
    // J2: a command that was stopped has not succeeded, whatever its exit code is.
    if args.every.is_some()
        && held.lost.is_none()
        && ended == Some(0)
        && let Some(signal) = front.stop_signal(&held.agent.socket).await
    {
        reporter.error("the command was asked to stop, so this run does not count as a success");
        ended = Some(shell_code(ExitStatus::from_raw(signal.as_raw())));
    }
    let result = ended.filter(|_| args.every.is_some() && held.lost.is_none());
    let unrecorded = held.release(front, result).await.filter(|_| result == Some(0));
    let (code, report) = match (held.lost.take().or(unrecorded), ended) {
        (None, Some(code)) => (code, LockReport::Released { lock, fence }),
        (reason, ended) => {
            let outcome = match (result, ended) {
                (Some(_), _) => "success of the command may not be recorded",
                (None, Some(_)) => "command was stopped",
                (None, None) => "command was not run",
            };
            let again = if args.every.is_some() { "; it may run again elsewhere" } else { "" };
            let reason = reason.unwrap_or_default() + again;
            if reporter.format == Format::Human {
                reporter.error(&format!("lost the lock {lock}, and the {outcome}: {reason}"));
            }
            (args.lost_exit_code, LockReport::Lost { lock, fence, reason })
        }
    };
    reporter.report(&report);
    if is_interrupted {
        exit::by_signal(Signal::INT);
    }
    Ok(ExitCode::from(code))
}

/// Acquires the lock unless the front exits. While the front is stopped, for instance by Ctrl-Z,
/// the lock is released for others.
async fn acquire(
    front: &mut Front,
    args: &Lock,
    reporter: Reporter,
) -> anyhow::Result<Option<HeldLock>> {
    let request = Request::new(args, reporter)?;
    loop {
        let (agent, Grant { granted, deadline, due, events }) = tokio::select! {
            granted = request.until_granted() => granted?,
            _ = front.next() => return Ok(None),
        };
        let mut held = HeldLock {
            deadline,
            agent,
            granted,
            events,
            is_open: true,
            lost: None,
            ends_with_command: args.close,
            child_exits: signal(SignalKind::child())?,
        };
        let lock = args.name.to_string();
        let fence = held.granted.fence;
        let waited_ms = request.waited().as_secs_f64() * 1000.0;
        reporter.report(&LockReport::Acquired { lock: lock.clone(), fence, waited_ms });
        if let Some(run) = due.and_then(|due| due.previous).filter(|run| run.exit_code.is_none()) {
            reporter.announce(&LockReport::Unfinished { lock: lock.clone(), run: run.into() });
        }
        match front.prepare(&held.agent.socket).await {
            Some(FrontEvent::Ready) => return Ok(Some(held)),
            Some(_) => return Ok(None),
            None => drop(held.release(front, None).await),
        }
        reporter.report(&LockReport::Released { lock, fence });
        if front.next().await != FrontEvent::Ready {
            return Ok(None);
        }
    }
}

/// Starts the command in the process group of the front, because only that group can read from the
/// terminal. The command inherits the connection to the agent. So if no other process survives, the
/// agent considers the lock held as long as the command runs.
fn start(
    HeldLock { agent, granted, .. }: &HeldLock,
    args: &Lock,
    [stdin, stdout, stderr]: &Streams,
) -> io::Result<Child> {
    fcntl_setfd(&agent.socket, FdFlags::empty())?;
    let run = |words: &[OsString]| {
        Command::new(&words[0])
            .args(&words[1..])
            .stdin(stdin.try_clone()?)
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?)
            .env(LOCK, args.name.as_str())
            .env(LOCKS, format!("{}{}\n", env::var(LOCKS).unwrap_or_default(), args.name))
            .env("ROUNDELAY_FENCE", granted.fence.to_string())
            .envs(granted.slot.map(|slot| ("ROUNDELAY_SLOT", slot.to_string())))
            .spawn()
    };
    match run(&args.command) {
        // A script without an interpreter line runs in `sh`, as in a shell and with flock(1).
        Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
            run(&[&["/bin/sh".into()], &args.command[..]].concat())
        }
        run => run,
    }
}

/// A lock that the agent has granted.
struct HeldLock {
    agent: Agent,
    granted: v1::Granted,
    events: Streaming<v1::LockEvent>,
    /// Whether the agent may still send events.
    is_open: bool,
    deadline: Deadline,
    /// The reason if the lock was lost. It never changes back (H7).
    lost: Option<String>,
    /// Whether to release the lock when the command exits, even if its descendants still run.
    ends_with_command: bool,
    /// Notified when a child exits, including adopted ones.
    child_exits: Listener,
}

impl HeldLock {
    /// Releases the lock, so that the next command on this machine finds it free. Returns the
    /// reason if the agent has not confirmed that, and so may not have recorded the job's exit
    /// code.
    async fn release(&mut self, front: &Front, exit_code: Option<u8>) -> Option<String> {
        // From now on, signals from the terminal are meant for the front only.
        front.confirm_release();
        // If the agent does not confirm the release, closing the connection has the same effect.
        let request =
            v1::UnlockRequest { ticket: self.granted.ticket, exit_code: exit_code.map(u32::from) };
        let limit = if exit_code.is_some() { RECORD_TIMEOUT } else { RELEASE_TIMEOUT };
        let answer = timeout(limit, self.agent.calls.unlock(request)).await;
        // The front and the command's descendants share the socket, so dropping it would not close
        // the connection.
        let _ = self.agent.socket.shutdown(Shutdown::Both);
        match answer {
            Ok(answer) => answer.err().map(|status| self.agent.explain(&status).to_string()),
            Err(_) => Some(self.agent.silent().to_string()),
        }
    }

    /// Waits for the command to exit. If the lock is lost, ends the command with all of its
    /// descendants.
    async fn supervise(
        &mut self,
        child: &mut Child,
        front: &mut Front,
        reporter: Reporter,
    ) -> anyhow::Result<ExitStatus> {
        // The command stays in the group of the front. If its parent were in the same session, a
        // stopped command would stay stopped after its terminal was closed. (`setsid` cannot fail
        // here, since this process leads no group.)
        let group = guarded::own_group();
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
                reporter.error(CANNOT_STOP);
            }
            if let Some(status) = ended
                && (self.lost.is_none() && self.ends_with_command || guarded::is_childless())
            {
                return Ok(status);
            }

            let is_stopping = stop_until.is_some_and(|until| Instant::now() < until);
            self.check_deadline().await;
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
                event = self.events.message(), if self.is_open => self.on_event(event),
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

    /// Sends SIGTERM and SIGKILL if their time has come. `has_leftovers` is set if the command has
    /// exited on request, but its descendants have not. Returns the time until the next check.
    fn send_due_signals(
        &mut self,
        child: &Child,
        has_leftovers: bool,
        term_sent: &mut Option<Instant>,
    ) -> Duration {
        let now = boot::now();
        let kill_at = self.lost.is_some().then(|| self.deadline.kill_at(now));

        if kill_at.is_some_and(|kill_at| kill_at <= now) {
            // Listing the descendants takes a moment.
            guarded::signal_one(child, Signal::KILL);
            signal_all(child, Signal::KILL);
        } else if term_sent.is_none() && (self.lost.is_some() || has_leftovers) {
            *term_sent = Some(Instant::now());
            signal_all(child, Signal::TERM);
            // A stopped process must continue to handle SIGTERM.
            signal_all(child, Signal::CONT);
        }

        let (next, shortest) = match kill_at {
            None => (self.deadline.term_at(), Duration::from_millis(1)),
            Some(kill_at) if now < kill_at => (kill_at, Duration::ZERO),
            Some(_) if guarded::has_foreign_process() => return boot::POLL,
            Some(_) => return SCAN_INTERVAL,
        };
        next.saturating_sub(boot::now()).clamp(shortest, boot::POLL)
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

    /// Checks the clock. The lock counts as lost when only the time to stop the command remains.
    async fn check_deadline(&mut self) {
        if self.lost.is_some() || boot::now() < self.deadline.term_at() {
            return;
        }

        self.catch_up().await;
        if self.deadline.term_at() <= boot::now() {
            self.lost.get_or_insert("the agent did not renew it in time".into());
        }
    }

    /// Handles the events that arrived while this process was stopped.
    async fn catch_up(&mut self) {
        const TURNS: u32 = 8;
        for _ in 0..TURNS {
            yield_now().await;
            while self.is_open
                && let Some(event) = self.events.message().now_or_never()
            {
                self.on_event(event);
            }
        }
    }

    fn on_event(&mut self, event: Result<Option<v1::LockEvent>, Status>) {
        match event.map(|event| event.and_then(|event| event.kind)) {
            Ok(Some(Kind::Renewed(renewed))) => {
                if self.lost.is_none() {
                    self.deadline.renew(Duration::from_nanos(renewed.deadline_ns));
                }
            }
            Ok(Some(Kind::Lost(lost))) => {
                self.deadline.end_by(Duration::from_nanos(lost.deadline_ns));
                self.lost.get_or_insert(lost.reason);
            }
            Ok(Some(Kind::Waiting(_) | Kind::Granted(_) | Kind::Due(_) | Kind::Skipped(_))) => {}
            Ok(None) | Err(_) => {
                self.is_open = false;
                self.lost.get_or_insert("the agent has stopped".into());
            }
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

/// The exit code of a command, as in a shell.
fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}
