//! Runs the real program: reads its events with time limits, and stops it at the end of the test in
//! any case.

pub(crate) mod cluster;
pub(crate) mod history;
pub(crate) mod machines;
#[path = "../../../runtime/tests/it/ports.rs"]
mod ports;
pub(crate) mod proxy;
pub(crate) mod relays;
pub(crate) mod terminal;
pub(crate) mod web;

pub(crate) use ports::free_ports;
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, ExitStatus, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
        mpsc::{Receiver, RecvTimeoutError, channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The program under test.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_roundelay");

/// The time limit for things that should happen soon.
pub(crate) const SOON: Duration = Duration::from_mins(1);

/// Checks whether an optional program works. If not, prints `skipped`, or fails in CI, where
/// everything is installed.
#[allow(clippy::print_stdout, reason = "a test that is skipped says so")]
pub(crate) fn is_there(what: &str, program: &str, args: &[&str]) -> bool {
    let there = Command::new(program).args(args).output().is_ok_and(|done| done.status.success());
    if !there {
        assert!(std::env::var_os("CI").is_none(), "{what} is missing in CI");
        println!("skipped: {what} is missing");
    }
    there
}

/// Whether `script` can provide a terminal.
pub(crate) fn has_terminal() -> bool {
    is_there("script (util-linux)", "script", &["--version"])
}

/// A temporary directory for one test.
pub(crate) struct Dir(PathBuf);

impl Dir {
    pub(crate) fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let path =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}-{number}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// A directory whose `machines.txt` and `peers.json` list these names, and their free ports.
    pub(crate) fn listing<const N: usize>(names: [&str; N]) -> (Self, [u16; N]) {
        let (dir, ports) = (Self::new(), free_ports());
        let list: Vec<(&str, u16)> = names.into_iter().zip(ports).collect();
        dir.machines(&list);
        dir.peers(&list);
        (dir, ports)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Writes a file.
    pub(crate) fn write(&self, name: &str, text: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.join(name);
        fs::write(&path, text).unwrap();
        path
    }

    /// Writes `machines.txt` for these names and loopback ports.
    pub(crate) fn machines(&self, peers: &[(&str, u16)]) {
        let lines: Vec<String> =
            peers.iter().map(|(name, port)| format!("{name} 127.0.0.1 {port}\n")).collect();
        self.write("machines.txt", lines.concat());
    }

    /// Writes `peers.json` for these names and loopback ports.
    pub(crate) fn peers(&self, peers: &[(&str, u16)]) {
        let entries: Vec<Value> = peers
            .iter()
            .map(
                |(name, port)| serde_json::json!({"name": name, "host": "127.0.0.1", "port": port}),
            )
            .collect();
        self.write("peers.json", serde_json::to_string(&entries).unwrap());
    }
}

impl Drop for Dir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A running process of the program.
pub(crate) struct Process {
    name: String,
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<(Instant, String)>,
    stderr: Option<JoinHandle<String>>,
    /// Whether its output is left unread.
    unread: Arc<AtomicBool>,
    /// All events read so far, each with its time.
    pub(crate) seen: Vec<(Instant, Value)>,
}

impl Process {
    /// Starts the program in `dir`.
    pub(crate) fn start(dir: &Dir, args: &[&str]) -> Self {
        Self::start_with(dir, args, &[])
    }

    /// Starts the agent of a name in `machines.txt`.
    pub(crate) fn agent(dir: &Dir, name: &str) -> Self {
        let args = ["agent", "--name", name, "--machines", "machines.txt", "--output", "json"];
        let mut agent = Self::start(dir, &args);
        agent.wait_for("ready");
        agent
    }

    /// Starts the program with further environment variables.
    pub(crate) fn start_with(dir: &Dir, args: &[&str], variables: &[(&str, &str)]) -> Self {
        Self::start_program(Path::new(PROGRAM), dir, args, variables)
    }

    /// Starts another version of the program.
    pub(crate) fn start_program(
        program: &Path,
        dir: &Dir,
        args: &[&str],
        variables: &[(&str, &str)],
    ) -> Self {
        let mut command = Command::new(program);
        command.args(args).current_dir(dir.path());
        for name in ["RUST_LOG", "ROUNDELAY_LOG", "ROUNDELAY_LOG_FORMAT"] {
            command.env_remove(name);
        }
        command.envs(variables.iter().copied());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (send, lines) = channel();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let unread = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&unread);
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                while stop.load(Ordering::Relaxed) {
                    thread::sleep(Duration::from_millis(10));
                }
                if send.send((Instant::now(), line)).is_err() {
                    return;
                }
            }
        });
        let mut stderr = child.stderr.take().unwrap();
        let stderr = thread::spawn(move || {
            let mut bytes = Vec::new();
            let _ = stderr.read_to_end(&mut bytes);
            String::from_utf8_lossy(&bytes).into_owned()
        });
        let stdin = child.stdin.take();
        let name = args.join(" ");
        Self { name, child, stdin, lines, stderr: Some(stderr), unread, seen: Vec::new() }
    }

    /// Writes lines to its standard input.
    pub(crate) fn say(&mut self, text: &str) {
        let stdin = self.stdin.as_mut().expect("the input has not been closed");
        stdin.write_all(text.as_bytes()).and_then(|()| stdin.write_all(b"\n")).unwrap();
        stdin.flush().unwrap();
    }

    /// Repeats a line until the process has exited.
    pub(crate) fn say_until_exit(&mut self, text: &str) {
        let stdin = self.stdin.as_mut().expect("the input has not been closed");
        wait_until("the exit", || writeln!(stdin, "{text}").is_err());
    }

    /// Closes its standard input.
    pub(crate) fn end_input(&mut self) {
        self.stdin = None;
    }

    /// Closes its output, as `head` does.
    pub(crate) fn close_output(&mut self) {
        let (_, nothing) = channel();
        self.lines = nothing;
    }

    /// Stops or resumes reading its output without closing it.
    pub(crate) fn leave_unread(&mut self, unread: bool) {
        self.unread.store(unread, Ordering::Relaxed);
    }

    /// Whether the process is running.
    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// The next output line, or `None` at the end.
    pub(crate) fn line(&mut self, deadline: Instant) -> Option<(Instant, String)> {
        let left = deadline.saturating_duration_since(Instant::now());
        match self.lines.recv_timeout(left) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => self.give_up("said nothing more"),
        }
    }

    /// The next event, or `None` at the end. Every output line must be an event.
    pub(crate) fn next(&mut self, deadline: Instant) -> Option<Value> {
        let (at, line) = self.line(deadline)?;
        let event: Value = serde_json::from_str(&line)
            .unwrap_or_else(|error| panic!("{}: {line:?} is no event: {error}", self.name));
        assert!(event["event"].is_string(), "{}: {line:?} is no event", self.name);
        self.seen.push((at, event.clone()));
        Some(event)
    }

    /// Waits for the first event that `wanted` accepts.
    pub(crate) fn wait(&mut self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + SOON;
        loop {
            match self.next(deadline) {
                Some(event) if wanted(&event) => return event,
                Some(_) => {}
                None => self.give_up(&format!("ended without {what}")),
            }
        }
    }

    /// Waits for the next event of this kind.
    pub(crate) fn wait_for(&mut self, kind: &str) -> Value {
        self.wait(kind, |event| event["event"] == kind)
    }

    /// The first event of this kind. Waits for it if necessary.
    pub(crate) fn first(&mut self, kind: &str) -> Value {
        self.read_until(kind, |process| !process.all(kind).is_empty());
        self.all(kind)[0].clone()
    }

    /// Waits until the last event about this peer has this state.
    pub(crate) fn wait_peer(&mut self, name: &str, state: &str) {
        self.read_until(&format!("{name} {state}"), |process| {
            let about = process.all("peer").into_iter().rfind(|event| event["name"] == name);
            about.is_some_and(|event| event["state"] == state)
        });
    }

    /// Waits until the last view has these members in this order, and returns its number.
    pub(crate) fn wait_view(&mut self, members: &[&str]) -> u64 {
        let wanted = Value::from(members);
        self.read_until(&format!("a view of {members:?}"), |process| {
            process.all("view").last().is_some_and(|view| view["members"] == wanted)
        });
        self.all("view").last().unwrap()["number"].as_u64().unwrap()
    }

    /// Waits until at least `count` events of this kind were read. It looks at each event once, so it keeps up with
    /// thousands.
    pub(crate) fn wait_count(&mut self, kind: &str, count: usize) {
        for _ in self.all(kind).len()..count {
            self.wait_for(kind);
        }
    }

    /// Waits until the process handles SIGINT and SIGTERM. Before that, they would kill it.
    pub(crate) fn wait_handlers(&self) {
        const INT_AND_TERM: u64 = 0x4002;
        wait_until("signal handlers", || {
            u64::from_str_radix(&self.status("SigCgt"), 16).unwrap() & INT_AND_TERM == INT_AND_TERM
        });
    }

    /// Reads text output until a line contains this.
    pub(crate) fn wait_text(&mut self, text: &str) {
        let deadline = Instant::now() + SOON;
        while !self.line(deadline).expect(text).1.contains(text) {}
    }

    /// The next event, if one is available.
    pub(crate) fn poll(&mut self) -> Option<Value> {
        let (at, line) = self.lines.try_recv().ok()?;
        let event: Value = serde_json::from_str(&line).unwrap();
        self.seen.push((at, event.clone()));
        Some(event)
    }

    /// Reads all available events.
    pub(crate) fn drain(&mut self) {
        while self.poll().is_some() {}
    }

    /// Reads events for this time.
    pub(crate) fn listen(&mut self, span: Duration) {
        listen_all(std::slice::from_mut(self), span);
    }

    /// All events of this kind that were read.
    pub(crate) fn all(&self, kind: &str) -> Vec<&Value> {
        self.seen.iter().map(|(_, event)| event).filter(|event| event["event"] == kind).collect()
    }

    /// The process id.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The memory in KiB: current (`VmRSS`) or peak (`VmHWM`).
    pub(crate) fn memory(&self, which: &str) -> usize {
        self.status(which).parse().unwrap()
    }

    /// A value of the kernel's status of the process, without its unit.
    fn status(&self, which: &str) -> String {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(which)).unwrap();
        line.trim_start_matches(':').trim().split(' ').next().unwrap().to_owned()
    }

    /// Reads events until `done` returns true.
    pub(crate) fn read_until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + SOON;
        while !done(self) {
            if self.next(deadline).is_none() {
                self.give_up(&format!("ended without {what}"));
            }
        }
    }

    /// Sends a signal, like `kill -NAME`.
    pub(crate) fn signal(&self, name: &str) {
        signal(&self.id().to_string(), name);
        if name == "STOP" {
            // The other threads run on until the one that received the signal is scheduled.
            let runs = |thread: fs::DirEntry| {
                let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
                stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'S']))
            };
            let threads = || {
                fs::read_dir(format!("/proc/{}/task", self.id())).into_iter().flatten().flatten()
            };
            wait_until("the process to stop", || !threads().any(runs));
        }
    }

    /// The ids of its children.
    pub(crate) fn children(&self) -> Vec<String> {
        children(&self.id().to_string())
    }

    /// Waits for the process to exit. Returns the exit code and the elapsed time.
    pub(crate) fn wait_end(&mut self, limit: Duration) -> (Option<i32>, Duration) {
        let (status, took) = self.wait_status(limit);
        (status.code(), took)
    }

    fn wait_status(&mut self, limit: Duration) -> (ExitStatus, Duration) {
        let since = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return (status, since.elapsed());
            }
            if since.elapsed() > limit {
                self.give_up(&format!("did not end within {limit:?}"));
            }
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Reads the rest of its output and its errors.
    pub(crate) fn rest(&mut self) -> String {
        let deadline = Instant::now() + SOON;
        while let Some((at, line)) = self.line(deadline) {
            if let Ok(event) = serde_json::from_str(&line) {
                self.seen.push((at, event));
            }
        }
        self.stderr.take().map(|stderr| stderr.join().unwrap()).unwrap_or_default()
    }

    /// Fails the test and prints all output of this process.
    fn give_up(&mut self, what: &str) -> ! {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let stderr = self.stderr.take().map(|stderr| stderr.join().unwrap_or_default());
        let first = self.seen.len().saturating_sub(30);
        let last: Vec<String> =
            self.seen[first..].iter().map(|(_, event)| event.to_string()).collect();
        panic!(
            "{}: {what}\nlast events:\n{}\nstderr:\n{}",
            self.name,
            last.join("\n"),
            stderr.unwrap_or_default()
        );
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a signal to a process, like `kill -NAME`.
pub(crate) fn signal(pid: &str, name: &str) {
    let args = [&format!("-{name}"), pid];
    assert!(Command::new("kill").args(args).status().unwrap().success());
}

/// The ids of the children of a process, including zombies.
pub(crate) fn children(pid: &str) -> Vec<String> {
    let ids = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    ids.split_whitespace().map(str::to_owned).collect()
}

/// Whether a process is running and not a zombie.
pub(crate) fn lives(pid: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
}

/// Starts a process for each name in `dir`, with arguments that depend on the name.
pub(crate) fn start_all<const N: usize>(
    dir: &Dir,
    names: [&str; N],
    args: impl Fn(&str) -> Vec<String>,
) -> [Process; N] {
    let mut processes = names.map(|name| {
        let args = args(name);
        Process::start(dir, &args.iter().map(String::as_str).collect::<Vec<_>>())
    });
    for process in &mut processes {
        process.wait_for("ready");
    }
    processes
}

/// Polls a condition until it holds.
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !holds() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Converts the arguments to owned strings.
pub(crate) fn owned(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

/// The result of a process that exited.
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs the program with this input until it exits.
pub(crate) fn run(dir: &Dir, args: &[&str], input: &str) -> Ended {
    finish(Process::start(dir, args), input)
}

/// Sends this input to a running process and waits until it exits.
pub(crate) fn finish(mut process: Process, input: &str) -> Ended {
    let stdin = process.stdin.as_mut().unwrap();
    // A program that does not read its input may have exited already.
    let _ = stdin.write_all(input.as_bytes());
    process.end_input();
    let (code, _) = process.wait_end(SOON);
    let mut stdout = String::new();
    while let Some((_, line)) = process.line(Instant::now() + SOON) {
        stdout.push_str(&line);
        stdout.push('\n');
    }
    Ended { code, stdout, stderr: process.rest() }
}

/// Checks that all processes exit in time with code 0.
pub(crate) fn all_leave<'a>(processes: impl IntoIterator<Item = &'a mut Process>) {
    for process in processes {
        let (code, took) = process.wait_end(Duration::from_secs(5));
        assert_eq!(code, Some(0), "{} after {took:?}", process.name);
    }
}

/// Sends a signal to all processes, and checks that they exit cleanly.
pub(crate) fn stop_all(processes: &mut [Process], signal: &str) {
    for process in &*processes {
        process.signal(signal);
    }
    all_leave(processes);
}

/// Types a command at all processes, and checks that they exit cleanly.
pub(crate) fn quit_all(processes: &mut [Process], command: &str) {
    say_all(processes, command);
    all_leave(processes);
}

/// Types a line at all processes.
pub(crate) fn say_all(processes: &mut [Process], line: &str) {
    for process in processes {
        process.say(line);
    }
}

/// Waits until each process has shown a view.
pub(crate) fn all_join(processes: &mut [Process]) {
    for process in processes {
        process.first("view");
    }
}

/// Reads the events of all processes for this time.
pub(crate) fn listen_all(processes: &mut [Process], span: Duration) {
    let until = Instant::now() + span;
    while Instant::now() < until {
        processes.iter_mut().for_each(Process::drain);
        thread::sleep(Duration::from_millis(5));
    }
}
