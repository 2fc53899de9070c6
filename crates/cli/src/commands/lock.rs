//! The keeper of `roundelay lock`: it holds the lock and runs the command.
//!
//! It does not depend on the agent to report a lost lock. It knows the deadline of its lease and
//! ends the command before that, even if the agent has died, is stopped or is cut off (H11). A
//! hold outlives the agent, so its command goes on if the agent is back before the deadline.

mod capture;
mod held;
mod leftover;
mod shared;
pub(super) mod time_limit;

use super::{
    front::{Front, FrontEvent, Streams},
    guarded,
    job_call::{check_schedule, report_dropped, report_previous, variables},
    lock_request::{conclude, request},
    program::{CHECK_INTERPRETER, is_found, shell_hint},
    reporter::Reporter,
    same_agent::SameAgent,
};
use crate::{args::client::Lock, exit, failure::error_text, os, report::LockReport};
use capture::Capture;
use held::HeldLock;
use roundelay_client::{
    api::v1,
    enclosing::{FENCE, GRANTS, LOCK, LOCKS, grants_with},
    presence::MARKS,
};
use roundelay_program::{args::Format, log};
use rustix::{
    io::{Errno, FdFlags, fcntl_setfd},
    process::Signal,
};
use std::{
    env,
    ffi::OsString,
    io::{self, IsTerminal as _},
    os::unix::process::ExitStatusExt as _,
    path::Path,
    process::{ExitCode, ExitStatus},
    time::Duration,
};
use tokio::{
    process::{Child, Command},
    time::sleep,
};

/// How long captured output still waits for its reader after a signal to stop.
const READER_GRACE: Duration = Duration::from_secs(1);

/// Waits for the lock and runs the command of the front.
pub(crate) async fn run_keeper() -> anyhow::Result<ExitCode> {
    log::set_format(None)?;
    log::start(None, None)?;
    let (mut front, args, streams) = Front::connect()?;
    let reporter = Reporter { format: args.format, is_terminal: streams[2].is_terminal() };
    let ended = run_locked(&mut front, &args, streams, reporter).await;
    conclude(ended, &args, reporter)
}

/// Acquires the lock, runs the command, and releases the lock.
async fn run_locked(
    front: &mut Front,
    args: &Lock,
    streams: Streams,
    reporter: Reporter,
) -> anyhow::Result<ExitCode> {
    let (mut capture, of_command) = Capture::start(&streams, args.job.keep_output)?;
    let Some(mut held) = acquire(front, args, reporter).await? else {
        return Ok(ExitCode::FAILURE);
    };
    let lock = args.name.to_string();
    let fence = held.holder.granted.fence;
    guarded::track_descendants()?;
    // The front may have been stopped since the lock was granted.
    held.holder.check_deadline().await;
    let started = held.holder.lost.is_none().then(|| start(&held, args, &of_command));
    drop(of_command);

    let mut is_interrupted = false;
    let mut ended = match started {
        None => None,
        Some(Ok(mut child)) => {
            let status = tokio::select! {
                biased;
                status = held.supervise(&mut child, front) => status?,
                never = capture.run() => match never {},
            };
            let killer = status.signal();
            is_interrupted = held.holder.lost.is_none() && killer == Some(Signal::INT.as_raw());
            Some(held.time_limit.exit_code(reporter).unwrap_or(shell_code(status)))
        }
        Some(Err(error)) => Some(report_failed_start(args, error, &capture, reporter)),
    };
    if let Err(error) = capture.end().await {
        let text = describe_lost_output(error);
        reporter.error(&text);
        capture.note(&text);
        ended = ended.map(|code| code.max(1));
    }
    if let Some(code) = ended.filter(|_| args.job.is_job() && held.holder.lost.is_none()) {
        ended = Some(judge_run(code, &mut held, front, &capture, reporter).await);
    }

    let result = ended.filter(|_| args.job.is_job() && held.holder.lost.is_none());
    held.holder.leaves_processes = args.close && !os::processes().is_childless();
    front.confirm_release();
    let unrecorded =
        held.holder.release(result, front.stopped()).await.filter(|_| result == Some(0));
    let (code, report) = match (held.holder.lost.take().or(unrecorded), ended) {
        (None, Some(code)) => (code, LockReport::Released { lock, fence }),
        (reason, ended) => {
            let reason = reason.unwrap_or_default();
            let may_repeat = args.job.is_job() && !args.job.now && !held.holder.call.is_broken;
            let reason = reason + if may_repeat { "; it may run again elsewhere" } else { "" };
            if reporter.format == Format::Human {
                reporter.error(&describe_loss(&held, &lock, &reason, result, ended));
            }
            (args.lost_exit_code, LockReport::Lost { lock, fence, reason })
        }
    };
    reporter.report(&report);
    finish_output(capture, front, reporter).await;
    if is_interrupted {
        exit::by_signal(Signal::INT);
    }
    Ok(ExitCode::from(code))
}

/// Returns the exit code that the run of a job records, and gives the holder the details of a failure.
async fn judge_run(
    mut code: u8,
    held: &mut HeldLock,
    front: &mut Front,
    capture: &Capture,
    reporter: Reporter,
) -> u8 {
    // J2: a command that was stopped has not succeeded, whatever its exit code is.
    let stop = front.stop_signal(&held.descriptors()).await;
    if let Some(signal) = stop.filter(|_| code == 0) {
        reporter.error("the command was asked to stop, so this run does not count as a success");
        code = shell_code(ExitStatus::from_raw(signal.as_raw()));
    }

    if code != 0 {
        let failure = v1::RunFailure { stopped: stop.is_some(), output: capture.text() };
        held.holder.failure = Some(failure);
    }
    code
}

/// Passes the rest of the output on, now that the lock is released.
async fn finish_output(capture: Capture, front: &mut Front, reporter: Reporter) {
    let given_up = async {
        front.stopped().await;
        sleep(READER_GRACE).await;
    };
    let closed = tokio::select! {
        biased;
        closed = capture.close() => closed,
        () = given_up => Ok(()),
    };

    if let Err(error) = closed {
        reporter.error(&describe_lost_output(error));
    }
}

fn describe_lost_output(error: io::Error) -> String {
    format!("cannot pass on the output of the command: {}", error_text(&error.into()))
}

/// Says why the command has not started, and returns the same exit code as a shell.
fn report_failed_start(args: &Lock, error: io::Error, capture: &Capture, reporter: Reporter) -> u8 {
    let command = &args.command;
    let program = Path::new(&command[0]);
    let is_missing = error.kind() == io::ErrorKind::NotFound;

    // The system reports a missing interpreter like a missing program.
    let lacks_interpreter = is_missing && is_found(program);
    let remedy = match args.job.cron_home.as_deref().map(Path::new) {
        Some(home) if !home.is_dir() => Some(format!("check HOME, which is {}", home.display())),
        _ if lacks_interpreter => Some(CHECK_INTERPRETER.into()),
        _ => shell_hint(command),
    };
    let remedy = remedy.map_or_default(|remedy| format!("; {remedy}"));

    let cause = error_text(&error.into());
    reporter.error(&format!("cannot run {}: {cause}{remedy}", program.display()));
    // A command in one string has its arguments, and so its secrets, in the name of the program.
    capture.note(&format!("cannot run the command: {cause}"));
    if is_missing { 127 } else { 126 }
}

/// Says what the loss of the lock has meant for the command. `result` is the exit code that a job has tried to record.
fn describe_loss(
    held: &HeldLock,
    lock: &str,
    reason: &str,
    result: Option<u8>,
    ended: Option<u8>,
) -> String {
    // A job reports a result only if its lock has lasted to the end of the command.
    if result.is_some() {
        return format!(
            "the success of the command under the lock {lock} may not be recorded: {reason}"
        );
    }

    if let Some(status) = held.early_exit {
        let code = shell_code(status);
        let text = format!(
            "the command ended with exit code {code}; its remaining processes then lost the lock {lock}, and were stopped"
        );

        // A break after a failure only cleans up. Naming its user would blame them for the failure.
        let is_cleanup = code != 0 && held.holder.call.is_broken;
        return if is_cleanup { text } else { format!("{text}: {reason}") };
    }

    let outcome = if ended.is_some() { "stopped" } else { "not run" };
    format!("lost the lock {lock}, and the command was {outcome}: {reason}")
}

/// Acquires the lock unless the front exits. While the front is stopped, for instance by Ctrl-Z,
/// the lock is released for others.
async fn acquire(
    front: &mut Front,
    args: &Lock,
    reporter: Reporter,
) -> anyhow::Result<Option<HeldLock>> {
    let request = request(args, reporter)?.for_command(args.close);
    check_schedule(request.job(), None, args, reporter);

    loop {
        let granted = tokio::select! {
            granted = request.until_granted() => granted,
            _ = front.next() => return Ok(None),
        };
        let holder =
            granted.inspect_err(|error| report_dropped(request.job(), error, args, reporter))?;
        let due = holder.due.clone();
        let job_variables = variables(request.job(), &holder, args).await;
        let held = HeldLock::new(holder, job_variables, args, reporter)?;

        let lock = args.name.to_string();
        let fence = held.holder.granted.fence;
        let waited_ms = request.waited().as_secs_f64() * 1000.0;
        reporter.report(&LockReport::Acquired { lock: lock.clone(), fence, waited_ms });
        check_schedule(request.job(), due.as_ref(), args, reporter);
        if let Some(run) = due.and_then(|due| due.previous) {
            report_previous(run, args, reporter);
        }
        match front.prepare(&held.descriptors()).await {
            Some(FrontEvent::Ready) => return Ok(Some(held)),
            Some(_) => {
                held.holder.decline().await;
                return Ok(None);
            }
            None => front.confirm_release(),
        }

        held.holder.decline().await;
        reporter.report(&LockReport::Released { lock, fence });
        if front.next().await != FrontEvent::Ready {
            return Ok(None);
        }
    }
}

/// Starts the command in the process group of the front, because only that group can read from the
/// terminal. The command inherits the connections to the agent. So if no other process survives, the
/// agent considers the lock held as long as the command runs. The agent has confined them to this
/// lock, so the command gets no other rights through them.
fn start(held: &HeldLock, args: &Lock, [stdin, stdout, stderr]: &Streams) -> io::Result<Child> {
    for descriptor in held.descriptors() {
        fcntl_setfd(descriptor, FdFlags::empty())?;
    }

    let granted = held.holder.granted;
    let grants = grants_with(held.holder.grant(args.name.to_string()));
    let marks = env::var(MARKS).unwrap_or_default() + &held.holder.call.mark(granted.fence);
    let same_agent = SameAgent::new(&args.target, &held.holder.call.agent);
    let run = |words: &[OsString]| {
        let mut command = Command::new(&words[0]);
        if let Some(home) = &args.job.cron_home {
            command.current_dir(home);
        }

        command
            .envs(same_agent.variables())
            .envs(args.job.cron_variables.iter().filter_map(|pair| pair.split_once('=')))
            .args(&words[1..])
            .stdin(stdin.try_clone()?)
            .stdout(stdout.try_clone()?)
            .stderr(stderr.try_clone()?)
            .env(LOCK, args.name.as_str())
            .env(LOCKS, format!("{}{}\n", env::var(LOCKS).unwrap_or_default(), args.name))
            .env(FENCE, granted.fence.to_string())
            .env(GRANTS, &grants)
            .env(MARKS, &marks)
            .envs(granted.slot.map(|slot| ("ROUNDELAY_SLOT", slot.to_string())))
            .envs(held.job_variables.iter().cloned())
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

/// The exit code of a command, as in a shell.
fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}
