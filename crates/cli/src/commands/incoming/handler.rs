//! Runs the program of a reader for one message or change.

use super::{
    batch::Item,
    files,
    replacements::{Replacement, Replacements},
    retries::{Next, Retries},
    skips::Skips,
    task::Task,
    witness::{GRACE, Witness},
};
use crate::{
    args::receive::Handle,
    commands::program::{CHECK_INTERPRETER, is_program},
    report::{Answer, Handled},
};
use anyhow::Context as _;
use futures_util::future::OptionFuture;
use roundelay_client::streams::Streamed as _;
use roundelay_program::{
    Shutdown, Usage,
    output::{Output, to_json},
};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use serde::Serialize;
use std::{
    ffi::OsString,
    fs::File,
    io,
    os::unix::process::ExitStatusExt as _,
    path::Path,
    process::ExitStatus,
    time::{Duration, Instant},
};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

/// The interval between checks whether the children of a handler have ended.
const POLL: Duration = Duration::from_millis(20);

/// The program of a handler, which was executable at the start.
#[derive(Clone, Copy)]
pub(super) struct Program<'a> {
    path: &'a Path,
    arguments: &'a [OsString],
    limit: Duration,
}

pub(super) struct Handler<'a> {
    program: Program<'a>,
    output: &'a Output,
    stop: &'a Shutdown,
    retries: Retries,
    /// Requested when endless retries have to end.
    retries_end: Shutdown,
    replacements: Replacements,
    skips: Skips,
    /// The lock that the running handlers of a named subscription hold.
    lock: Option<File>,
}

/// The result of one attempt.
pub(super) enum Outcome {
    /// The program has succeeded, or the user has skipped the item.
    Finished,
    /// The program has no retries left, and the user has chosen to skip such items.
    GivenUp,
    /// The item is a value, and a newer one follows.
    Replaced(Replacement),
    /// The next attempt is due after this time.
    Paused(Duration),
    /// The item stays unfinished, while the command goes on with others.
    Abandoned,
    /// The command stops, and the item stays unfinished.
    Stopped,
}

/// The end of one run.
struct Run {
    status: ExitStatus,
    timed_out: bool,
    /// Whether the program was told to stop together with this command.
    is_interrupted: bool,
}

impl<'a> Program<'a> {
    /// Checks the program now, because the first message may come much later.
    pub(super) fn find(args: &'a Handle) -> Result<Option<Self>, Usage> {
        let Some((program, arguments)) = args.program() else { return Ok(None) };
        if !is_program(program) {
            let remedy = if program.is_file() {
                "allow it with chmod +x, and begin a relative path with ./"
            } else if args.exec.is_some() {
                "name one, such as ./deploy.sh, and pass each of its arguments with --arg"
            } else {
                "name one, such as ./deploy.sh, and write each of its arguments as a word of its own"
            };
            let text = format!("the handler \"{}\" is not an executable file", program.display());
            return Err(Usage(format!("{text}; {remedy}")));
        }

        Ok(Some(Self { path: program, arguments, limit: args.time_limit() }))
    }
}

impl<'a> Handler<'a> {
    pub(super) fn new(
        program: Program<'a>,
        retries: Retries,
        replacements: Replacements,
        skips: Skips,
        lock: Option<File>,
        output: &'a Output,
        stop: &'a Shutdown,
    ) -> Self {
        let retries_end = Shutdown::new();
        Self { program, output, stop, retries, retries_end, replacements, skips, lock }
    }

    /// Ends endless retries, which would hide the error. Those that the user has counted end by themselves.
    pub(super) fn on_source_error(&self) {
        if self.retries == Retries::Endless {
            self.retries_end.request();
        }
    }

    /// Runs the program once, unless the item needs no further run.
    pub(super) async fn attempt(&self, task: &mut Task) -> anyhow::Result<Outcome> {
        if task.failures > 0 && self.retries_end.is_requested() {
            let text =
                "unfinished, like any messages that wait for it, because the reader has to exit";
            self.tell(&task.item, text).await;
            return Ok(Outcome::Abandoned);
        }
        if let Some(replacement) = self.find_replacement(task).await {
            self.tell_replaced(&task.item).await;
            return Ok(Outcome::Replaced(replacement));
        }
        if self.stop.is_requested() {
            return Ok(Outcome::Stopped);
        }
        if self.skips.take(task) {
            self.tell(&task.item, "skipped on request").await;
            return Ok(Outcome::Finished);
        }

        let attempt = task.failures + 1;
        let started = Instant::now();
        let run = self.run(&task.item, attempt).await?;
        self.replacements.forget();

        let has_failed = !run.is_ok() && !self.stop.is_requested();
        let next = has_failed.then(|| self.retries.after(attempt, task.is_replaceable()));
        self.report(task, attempt, &run, started.elapsed(), next).await;

        let Some(next) = next else {
            return Ok(if run.is_ok() { Outcome::Finished } else { Outcome::Stopped });
        };
        task.failures = attempt;
        task.item.detach_value();

        match next {
            Next::Retry(pause) => Ok(Outcome::Paused(pause)),
            Next::Skip => {
                self.tell(&task.item, "skipped, because no --retries are left").await;
                Ok(Outcome::GivenUp)
            }
            Next::Abandon => Ok(Outcome::Abandoned),
            Next::Stop => Err(self.failure(&task.item, 0)),
        }
    }

    /// Waits before the next attempt, or until that has no reason to run the program.
    pub(super) async fn pause(&self, task: &Task, time: Duration) {
        let value = task.item.rumor().filter(|_| task.is_replaceable());
        tokio::select! {
            () = sleep(time) => {}
            () = self.stop.requested() => {}
            () = self.retries_end.requested() => {}
            () = self.skips.wait_for(task) => {}
            Some(()) = OptionFuture::from(value.map(|it| self.replacements.wait_for(it))) => {}
        }
    }

    pub(super) async fn tell_replaced(&self, item: &Item) {
        self.tell(item, "skipped, because it has been replaced").await;
    }

    /// The error of a command that leaves this item unfinished, and a number of others.
    pub(super) fn failure(&self, item: &Item, others: usize) -> anyhow::Error {
        let more = if others > 0 { format!(" and {others} more") } else { String::new() };
        let next = if self.lock.is_some() { "; the next start begins with it" } else { "" };
        anyhow::anyhow!("the handler has failed for {}{more}{next}", subject(item))
    }

    async fn find_replacement(&self, task: &mut Task) -> Option<Replacement> {
        let rumor = task.item.rumor().filter(|_| !task.counts_as_message)?;
        if task.failures > 0 || !self.replacements.is_history(rumor).await {
            return self.replacements.find(rumor).await;
        }

        // The subscriber has asked for old values, so this one gets its run and its retries. But with endless retries,
        // a bad value would keep its own correction from the handler.
        task.counts_as_message =
            self.retries != Retries::Endless && self.replacements.is_outdated(rumor).await;
        None
    }

    /// Logs a run. `next` is set if it has failed while the command goes on.
    async fn report(
        &self,
        task: &Task,
        attempt: u64,
        run: &Run,
        took: Duration,
        next: Option<Next>,
    ) {
        let item = &task.item;
        let comes_again = next.is_some_and(|next| next != Next::Skip);
        let skip_file = comes_again.then(|| self.skips.offer(task)).flatten();
        let pause = if let Some(Next::Retry(pause)) = next { Some(pause) } else { None };

        let handled = Handled {
            origin: item.origin().to_owned(),
            id: item.id(),
            attempt,
            ok: run.is_ok(),
            code: run.status.code(),
            signal: run.status.signal(),
            timed_out: run.timed_out,
            took_ms: took.as_millis() as u64,
            retry_ms: pause.map(|pause| pause.as_millis() as u64),
            skip_file: skip_file.map(|file| file.display().to_string()),
            comes_again,
            subject: subject(item),
        };
        self.output.report_aside(Answer::Handled(handled)).await;

        if run.is_interrupted {
            self.tell(item, "its handler was interrupted, so it comes again at the next start")
                .await;
        }
    }

    async fn tell(&self, item: &Item, text: &str) {
        self.output.stderr_line(format!("{}: {text}", subject(item))).await;
    }

    async fn run(&self, item: &Item, attempt: u64) -> anyhow::Result<Run> {
        let mut child = self.spawn(item, attempt)?;
        let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));

        let start = |(id, lock)| Witness::start(id, self.program.limit, lock);
        let witness = group.0.zip(self.lock.as_ref()).map(start).transpose();
        let witness = witness.context("cannot start a process")?;

        let ended = timeout(self.program.limit, child.wait()).await;
        let is_interrupted = match witness {
            Some(witness) if ended.is_ok() && self.stop.is_requested() => {
                witness.saw_interruption().await
            }
            // A script may also signal its own group, to end its children.
            Some(witness) => {
                witness.dismiss().await;
                false
            }
            None => false,
        };

        let Ok(status) = ended else {
            return Ok(Run {
                status: group.end(&mut child).await?,
                timed_out: true,
                is_interrupted,
            });
        };
        // Services that the program has started keep running.
        group.0 = None;
        Ok(Run { status: status?, timed_out: false, is_interrupted })
    }

    fn spawn(&self, item: &Item, attempt: u64) -> anyhow::Result<Child> {
        let input = match item {
            Item::Member(member) => (to_json(member) + "\n").into(),
            _ => item.payload().cloned().unwrap_or_default(),
        };
        let input = files::anonymous(&input).context("cannot store the input of the handler")?;

        let mut command = Command::new(self.program.path);
        command.args(self.program.arguments).stdin(input).process_group(0);
        command.envs(variables(item)).env("ROUNDELAY_ATTEMPT", attempt.to_string());
        if !self.output.is_human() {
            command.stdout(io::stderr());
        }

        let child = command.spawn().map_err(|error| {
            let program = self.program.path.display();
            Usage(format!("cannot run {program}: {error}; {CHECK_INTERPRETER}"))
        });
        Ok(child?)
    }
}

impl Run {
    fn is_ok(&self) -> bool {
        self.status.success() && !self.timed_out && !self.is_interrupted
    }
}

/// The process group of a running handler. Dropping it kills the processes.
struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    async fn end(self, child: &mut Child) -> io::Result<ExitStatus> {
        self.signal(Signal::TERM);
        let all_ended = async {
            let _ = child.wait().await;
            // A shell exits at once, while the programs that it has started still clean up.
            while self.0.is_some_and(|group| test_kill_process_group(group).is_ok()) {
                sleep(POLL).await;
            }
        };
        let _ = timeout(GRACE, all_ended).await;

        drop(self);
        child.wait().await
    }

    fn signal(&self, signal: Signal) {
        // An error means that all processes have exited.
        let _ = self.0.map(|group| kill_process_group(group, signal));
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

fn variables(item: &Item) -> Vec<(&'static str, String)> {
    let flag = |is_set| if is_set { "1".into() } else { String::new() };
    let mut variables = match item {
        Item::Rumor(rumor) => vec![
            ("ROUNDELAY_TOPIC", rumor.topic.clone()),
            ("ROUNDELAY_SEQUENCE", rumor.sequence.to_string()),
            ("ROUNDELAY_TIME_MS", rumor.time_ms.to_string()),
            ("ROUNDELAY_RETAINED", flag(item.value_topic().is_some())),
            ("ROUNDELAY_REMOVED", flag(rumor.removed)),
        ],
        Item::Message(message) => vec![("ROUNDELAY_POSITION", message.position.to_string())],
        Item::Member(member) => vec![
            ("ROUNDELAY_MEMBER", member.name.clone()),
            ("ROUNDELAY_MEMBER_STATE", json_name(member.state)),
            ("ROUNDELAY_MEMBER_ROLE", json_name(member.role)),
            ("ROUNDELAY_MEMBER_ADDRESS", member.address.clone().unwrap_or_default()),
        ],
        Item::Notice(_) => Vec::new(),
    };
    if let Some(id) = item.id() {
        variables.extend([("ROUNDELAY_ID", id), ("ROUNDELAY_ORIGIN", item.origin().to_owned())]);
    }
    variables
}

/// Names an item in the log.
fn subject(item: &Item) -> String {
    match item {
        Item::Rumor(it) if item.value_topic().is_some() => format!("the value of {}", it.topic),
        Item::Rumor(it) => format!("message {} of {} on {}", it.sequence, it.origin, it.topic),
        Item::Message(it) => format!("message {} from {}", it.position, it.sender),
        Item::Member(it) => format!("{} {}", it.name, json_name(it.state)),
        Item::Notice(_) => String::new(),
    }
}

/// The word that JSON output uses for a state or a role.
fn json_name(value: impl Serialize) -> String {
    to_json(&value).trim_matches('"').to_owned()
}
