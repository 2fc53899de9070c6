//! Starts a caller for each call that is due, and gives it orders until it exits.

use super::{
    caller::{self, Order},
    lines::Call,
    sink::Sink,
};
use crate::{args::client::Cron, commands::front::send_arguments, os};
use anyhow::Context as _;
use roundelay::{LockName, jobs::JOBS_MAX};
use roundelay_program::os::own_program;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::{
    collections::BTreeMap,
    env,
    ffi::{OsStr, OsString},
    io::{self, Seek as _, Write as _},
    os::{
        fd::{AsFd as _, OwnedFd},
        unix::{ffi::OsStrExt as _, net::UnixStream, process::ExitStatusExt as _},
    },
    process::{ExitStatus, Stdio},
};
use tokio::{
    net::unix::pipe::Receiver,
    process::Command,
    signal::unix::{SignalKind, signal},
    task::JoinSet,
};

/// The options of a line that does not have its own.
const DEFAULTS: [(&str, &str); 2] = [("--attempts=", "3"), ("--retry-delay=", "10s")];
const KEEP_OUTPUT: &str = "--keep-output";
/// All lines may be due at once, and each call takes five open files.
const OPEN_FILES: u64 = 8 * JOBS_MAX as u64;

pub(super) struct Calls<'a> {
    args: &'a Cron,
    /// The links to the callers of the calls that have not ended, by job.
    links: BTreeMap<LockName, UnixStream>,
    exits: JoinSet<(LockName, io::Result<ExitStatus>)>,
    stdout: Sink,
    stderr: Sink,
}

impl<'a> Calls<'a> {
    pub(super) fn new(args: &'a Cron, stdout: Sink, stderr: Sink) -> io::Result<Self> {
        // Some supervisors ignore SIGCHLD. Without a handler, the exit of a caller could go unnoticed.
        drop(signal(SignalKind::child())?);

        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let wanted = maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES));
        if current.is_some_and(|current| current < wanted) {
            // With the old limit, each call that fails says why.
            let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
        }

        Ok(Self { args, links: BTreeMap::new(), exits: JoinSet::new(), stdout, stderr })
    }

    pub(super) fn has(&self, job: &LockName) -> bool {
        self.links.contains_key(job)
    }

    /// Returns the jobs whose calls have not ended.
    pub(super) fn jobs(&self) -> impl ExactSizeIterator<Item = &LockName> {
        self.links.keys()
    }

    pub(super) fn start(&mut self, call: &Call<'_>) -> anyhow::Result<()> {
        let name = call.job.name.clone();
        let mut input = os::anonymous_file()?;
        input.write_all(call.job.input.as_bytes())?;
        input.rewind()?;

        let (stdout, stdout_passed) = relay(&self.stdout, &name)?;
        let (stderr, stderr_passed) = relay(&self.stderr, &name)?;
        // In the pipe of the command, a message would continue a line that the command has not ended.
        let (messages, messages_passed) = relay(&self.stderr, &name)?;

        let (link, caller_end) = UnixStream::pair()?;
        let mut caller = Command::new(own_program()?)
            .arg0(OsStr::from_bytes(caller::NAME.to_bytes()))
            .arg(name.as_str())
            .stdin(OwnedFd::from(caller_end))
            .stdout(Stdio::null())
            .stderr(messages)
            .spawn()
            .context("cannot start a process")?;

        let streams = [input.as_fd(), stdout.as_fd(), stderr.as_fd()];
        send_arguments(&link, &command_line(call, self.args), streams)?;

        self.links.insert(name.clone(), link);
        self.exits.spawn(async move {
            let status = caller.wait().await;
            // Otherwise each further call of the line would leave its pipes behind while a reader is stalled.
            tokio::join!(stdout_passed, stderr_passed, messages_passed);
            (name, status)
        });
        Ok(())
    }

    pub(super) fn order(&self, job: &LockName, order: Order) {
        if let Some(mut link) = self.links.get(job) {
            // An error means that the caller has just exited.
            let _ = link.write_all(&[order as u8]);
        }
    }

    pub(super) fn order_all(&self, order: Order) {
        for job in self.links.keys() {
            self.order(job, order);
        }
    }

    /// Waits until all calls have ended, and their output is written. This is cancel safe.
    pub(super) async fn finish(&mut self) {
        while self.next_end().await.is_some() {}
        tokio::join!(self.stdout.flush(), self.stderr.flush());
    }

    /// Keeps a stalled reader from holding up [`Self::finish`], for as long as the result exists.
    pub(super) fn limit_readers(&self) -> JoinSet<()> {
        let limit = |sink: &Sink| sink.clone().drop_if_stalled(self.stderr.clone());
        [&self.stdout, &self.stderr].into_iter().map(limit).collect()
    }

    /// Waits until a call has ended, or returns None if there is none. This is cancel safe.
    pub(super) async fn next_end(&mut self) -> Option<()> {
        let (name, status) = self.exits.join_next().await?.expect("the task only waits");
        self.links.remove(&name);

        // A caller reports any other end itself.
        if let Some(signal) = status.ok().and_then(|status| status.signal()) {
            self.stderr.note(&format!("{name}: ended by signal {signal}"));
        }
        Some(())
    }
}

/// Returns a pipe whose lines go to a sink for as long as any process can write to it.
///
/// The future waits while the reader holds up those lines. It does not wait for a process that only keeps the pipe open.
fn relay(sink: &Sink, job: &LockName) -> io::Result<(OwnedFd, impl Future<Output = ()> + use<>)> {
    let (reader, writer) = io::pipe()?;
    let reader = Receiver::from_owned_fd(reader.into())?;
    let relayed = tokio::spawn(sink.clone().relay(format!("{job}: "), reader));

    let sink = sink.clone();
    let passed = async move {
        tokio::select! {
            _ = relayed => {}
            () = sink.wait_for_room() => {}
        }
    };
    Ok((OwnedFd::from(writer), passed))
}

/// Returns the line that `lock --repeat` would use for this call.
fn command_line(call: &Call<'_>, args: &Cron) -> Vec<OsString> {
    let job = call.job;
    let mut flags = job.options.clone();
    let has = |flag: &str| job.options.iter().any(|option| option.starts_with(flag));

    for (flag, value) in DEFAULTS {
        flags.extend((!has(flag)).then(|| format!("{flag}{value}")));
    }
    flags.extend((args.keep_output && !has(KEEP_OUTPUT)).then(|| KEEP_OUTPUT.to_owned()));
    flags.extend(call.catches_up.then(|| "--catch-up".to_owned()));
    flags.push(format!("--job={}", job.name));
    flags.push(format!("--schedule={}", job.schedule));

    // The caller inherits any CRON_TZ of this process.
    if let Some(zone) = &job.timezone {
        flags.push(format!("--timezone={zone}"));
    } else if call.origin.yields_to_job() {
        flags.push(format!("--default-timezone={}", call.zone));
    }

    let shell = job.variables.shell();
    for (name, value) in job.variables.pairs().chain([("SHELL", shell)]) {
        flags.push(format!("--cron-variable={name}={value}"));
    }

    let mut home = OsString::from("--cron-home=");
    home.push(job.variables.get("HOME").map_or_else(own_home, OsString::from));

    let start = ["roundelay", "lock", job.lock.as_str(), "--repeat", "--quiet"];
    let mut line = start.map(OsString::from).to_vec();
    line.extend(flags.into_iter().map(OsString::from));
    line.push(home);
    line.extend(args.target.flags());
    line.extend(["--", shell, "-c", job.command.as_str()].map(OsString::from));
    line
}

/// The user of a service or a container often has no home directory. Its commands start in the directory of this process.
fn own_home() -> OsString {
    env::home_dir().filter(|home| home.is_dir()).map_or_else(|| ".".into(), OsString::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        args::{
            Command as Parsed,
            client::{Client, Lock},
            parser,
        },
        commands::cron::{crontab::Crontab, lines::Lines},
    };
    use roundelay_client::api::v1;
    use std::{fs, num::NonZeroU32, time::Duration};
    use tokio::time::{sleep, timeout};

    /// Returns the arguments of the first call of each line.
    fn first_calls(text: &str, flags: &str) -> Vec<Lock> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, text).unwrap();
        let entries = Crontab::read(file.path()).unwrap().entries;

        let results = vec![v1::OfferResult { is_due: true, ..<_>::default() }; entries.len()];
        let mut lines = Lines::default();
        lines.replace(entries, 0);
        lines.accept(results, 0);

        let words: Vec<OsString> = flags.split(' ').map(OsString::from).collect();
        let Ok(Parsed::Client(Client::Cron(args))) = parser::parse(&words) else {
            panic!("{flags}")
        };
        let parse = |call: &Call<'_>| match parser::parse(&command_line(call, &args)).unwrap() {
            Parsed::Client(Client::Lock(lock)) => lock,
            _ => panic!("this is another command"),
        };
        lines.take_due(0, |_| false).0.iter().map(parse).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_holds_up_only_a_call_that_has_printed() {
        let (_reader, writer) = io::pipe().unwrap();
        let (sink, _) = Sink::start(writer.as_fd(), false).unwrap();
        tokio::spawn(sink.clone().relay("a: ".into(), tokio::io::repeat(b'x')));
        sleep(Duration::from_secs(1)).await;

        let (loud, passed) = relay(&sink, &LockName::default_lock()).unwrap();
        fs::File::from(loud).write_all(b"line\n").unwrap();
        assert!(timeout(Duration::from_hours(1), passed).await.is_err());

        let (silent, passed) = relay(&sink, &LockName::default_lock()).unwrap();
        drop(silent);
        passed.await;
    }

    #[test]
    fn options_of_a_line_replace_the_defaults() {
        let text = "@daily true
                    HOME=/srv
                    # @roundelay --job a --lock b --attempts 1 --retry-delay 1m --keep-output --timezone UTC
                    @daily true";
        let calls = first_calls(text, "roundelay cron tab --keep-output --agent 127.0.0.1:1");

        let retries = |call: &Lock| (call.job.attempts.map(NonZeroU32::get), call.job.retry_delay);
        assert_eq!(retries(&calls[0]), (Some(3), Some(Duration::from_secs(10))));
        assert_eq!(retries(&calls[1]), (Some(1), Some(Duration::from_mins(1))));

        assert!(calls.iter().all(|it| it.job.keep_output && it.target.address == "127.0.0.1:1"));
        assert_eq!(calls[1].name.as_str(), "b");
        assert_eq!(calls[1].job.cron_home, Some(OsString::from("/srv")));
        assert_eq!(calls[1].job.cron_variables, ["HOME=/srv", "SHELL=/bin/sh"]);
        assert_eq!(calls[1].command, ["/bin/sh", "-c", "true"]);
    }
}
