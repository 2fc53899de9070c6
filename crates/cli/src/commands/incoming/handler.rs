//! Runs the program of `--exec` for one message or change.

use super::{
    batch::Item,
    files,
    replacements::{Replacement, Replacements},
    witness::{GRACE, Witness},
};
use crate::{
    args::receive::{Handle, OnFailure},
    commands::program::{CHECK_INTERPRETER, is_program},
    report::{Answer, Handled},
};
use anyhow::Context as _;
use futures_util::future::OptionFuture;
use roundelay_program::{
    Shutdown, Usage,
    output::{Output, to_json},
};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use serde::Serialize;
use std::{
    cell::Cell,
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
/// The pause before the first retry. It doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(1);

pub(super) struct Handler<'a> {
    program: &'a Path,
    args: &'a Handle,
    output: &'a Output,
    stop: &'a Shutdown,
    /// The number of items whose last attempt has failed.
    pub(super) failures: Cell<u64>,
    /// The lock that the running handlers of a named subscription hold.
    pub(super) lock: Option<File>,
}

/// The end of all runs for an item.
pub(super) enum Outcome {
    /// The program has succeeded, or has no retries left.
    Finished { ok: bool },
    /// The item is a value, and a newer one follows.
    Replaced(Replacement),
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

impl<'a> Handler<'a> {
    /// Checks the program now, because the first message may come much later.
    pub(super) fn new(
        args: &'a Handle,
        output: &'a Output,
        stop: &'a Shutdown,
    ) -> Result<Option<Self>, Usage> {
        let Some(program) = &args.exec else { return Ok(None) };
        if !is_program(program) {
            let remedy = if program.is_file() {
                "allow it with chmod +x, and begin a relative path with ./"
            } else {
                "name one, such as ./deploy.sh, and pass each of its arguments with --arg"
            };
            let text = format!("--exec: \"{}\" is not an executable file", program.display());
            return Err(Usage(format!("{text}; {remedy}")));
        }
        Ok(Some(Self { program, args, output, stop, failures: Cell::new(0), lock: None }))
    }

    /// Runs the program until it succeeds, has no retries left, or its value is replaced.
    pub(super) async fn handle(
        &self,
        item: &Item,
        replacements: &Replacements,
    ) -> anyhow::Result<Outcome> {
        let mut attempt = 1;
        let mut pause = RETRY_DELAY;
        let mut may_be_skipped = true;
        loop {
            if may_be_skipped && let Some(rumor) = item.rumor() {
                let is_history = attempt == 1 && replacements.is_history(rumor).await;
                match replacements.find(rumor).await {
                    // The subscriber has asked for old values, so this one also gets its retries.
                    Some(_) if is_history => may_be_skipped = false,
                    Some(replacement) => {
                        let text =
                            format!("{}: skipped, because it has been replaced", subject(item));
                        self.output.stderr_line(text).await;
                        return Ok(Outcome::Replaced(replacement));
                    }
                    None => {}
                }
            }
            if self.stop.is_requested() {
                return Ok(Outcome::Stopped);
            }

            let started = Instant::now();
            let Run { status, timed_out, is_interrupted } = self.run(item, attempt).await?;
            replacements.forget();

            let ok = status.success() && !timed_out && !is_interrupted;
            let is_stopping = self.stop.is_requested();
            let retries = !ok && !is_stopping && attempt <= self.args.retries.into();

            let handled = Handled {
                origin: item.origin().to_owned(),
                id: item.id(),
                attempt,
                ok,
                code: status.code(),
                signal: status.signal(),
                timed_out,
                took_ms: started.elapsed().as_millis() as u64,
                retry_ms: retries.then_some(pause.as_millis() as u64),
                subject: subject(item),
            };
            self.output.report_aside(Answer::Handled(handled)).await;

            if is_interrupted {
                let text = "its handler was interrupted, so it comes again at the next start";
                self.output.stderr_line(format!("{}: {text}", subject(item))).await;
            } else if !ok && !retries && !is_stopping {
                self.give_up(item).await?;
            }
            if !retries {
                return Ok(if ok || !is_stopping {
                    Outcome::Finished { ok }
                } else {
                    Outcome::Stopped
                });
            }

            // A newer value ends the pause, and the next turn skips this one.
            let value = item.rumor().filter(|_| may_be_skipped);
            tokio::select! {
                () = sleep(pause) => {}
                () = self.stop.requested() => return Ok(Outcome::Stopped),
                Some(()) = OptionFuture::from(value.map(|it| replacements.wait_for(it))) => {}
            }
            (attempt, pause) = (attempt + 1, RETRY_DELAY_MAX.min(2 * pause));
        }
    }

    /// Does what `--on-failure` asks for.
    async fn give_up(&self, item: &Item) -> anyhow::Result<()> {
        let subject = subject(item);
        if self.args.on_failure == OnFailure::Stop {
            let next = if self.lock.is_some() { "; the next start begins with it" } else { "" };
            anyhow::bail!("the handler has failed for {subject}{next}");
        }

        self.failures.update(|count| count + 1);
        self.output.stderr_line(format!("{subject}: skipped, because no --retries are left")).await;
        Ok(())
    }

    async fn run(&self, item: &Item, attempt: u64) -> anyhow::Result<Run> {
        let mut child = self.spawn(item, attempt)?;
        let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));

        let limit = self.args.exec_timeout;
        let start = |(id, lock)| Witness::start(id, limit, lock);
        let witness = group.0.zip(self.lock.as_ref()).map(start).transpose();
        let witness = witness.context("cannot start a process")?;

        let ended = timeout(limit, child.wait()).await;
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

        let mut command = Command::new(self.program);
        command.args(&self.args.arguments).stdin(input).process_group(0);
        command.envs(variables(item)).env("ROUNDELAY_ATTEMPT", attempt.to_string());
        if !self.output.is_human() {
            command.stdout(io::stderr());
        }

        let child = command.spawn().map_err(|error| {
            let program = self.program.display();
            Usage(format!("cannot run {program}: {error}; {CHECK_INTERPRETER}"))
        });
        Ok(child?)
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
