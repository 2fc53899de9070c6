//! Running processes, their output and their exit.

use super::{SOON, json_lines, ms, secs, wait_until};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, Command, Stdio},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// A running process, which is killed when this value is dropped.
pub(crate) struct Process {
    /// The arguments, for error messages.
    name: String,
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<(Instant, String)>,
    /// Standard error so far, and the thread that reads it.
    stderr: Arc<Mutex<String>>,
    stderr_reader: Option<JoinHandle<()>>,
    is_paused: Arc<AtomicBool>,
    /// All events read so far, each with the time of its arrival.
    pub(crate) seen: Vec<(Instant, Value)>,
}

impl Process {
    /// Starts a command with pipes for all three streams.
    pub(crate) fn spawn(command: &mut Command) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (send, lines) = channel();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let is_paused = Arc::new(AtomicBool::new(false));
        let must_wait = Arc::clone(&is_paused);
        thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| {
                while must_wait.load(Ordering::Relaxed) {
                    thread::sleep(ms(10));
                }
                send.send((Instant::now(), line))
            })
        });
        let stderr = Arc::new(Mutex::new(String::new()));
        let (mut pipe, text) = (BufReader::new(child.stderr.take().unwrap()), Arc::clone(&stderr));
        let stderr_reader = Some(thread::spawn(move || {
            let mut line = Vec::new();
            while let Ok(1..) = pipe.read_until(b'\n', &mut line) {
                text.lock().unwrap().push_str(&String::from_utf8_lossy(&line));
                line.clear();
            }
        }));
        let (name, stdin) =
            (format!("{:?}", command.get_args().collect::<Vec<_>>()), child.stdin.take());
        Self { name, child, stdin, lines, stderr, stderr_reader, is_paused, seen: Vec::new() }
    }

    /// Writes a text and a newline to standard input.
    pub(crate) fn say(&mut self, text: &str) {
        writeln!(self.stdin.as_mut().expect("the input is open"), "{text}").unwrap();
    }

    /// Repeats a line until the process has exited. It pauses before each line, because lines that
    /// arrive within 100 ms count as one paste.
    pub(crate) fn say_until_exit(&mut self, text: &str) {
        let stdin = self.stdin.as_mut().expect("the input is open");
        wait_until("the exit", || {
            thread::sleep(ms(200));
            writeln!(stdin, "{text}").is_err()
        });
    }

    pub(crate) fn close_input(&mut self) {
        self.stdin = None;
    }

    /// Closes standard output after the next line, as `head` does.
    pub(crate) fn close_output(&mut self) {
        self.lines = channel().1;
    }

    /// Stops or resumes reading standard output without closing it.
    pub(crate) fn pause_reading(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Ordering::Relaxed);
    }

    /// Waits for the next output line.
    pub(crate) fn line(&mut self) -> String {
        self.timed_line().1
    }

    /// Waits for the next output line, and returns it with the time of its arrival.
    pub(crate) fn timed_line(&mut self) -> (Instant, String) {
        self.expect_line("a line", Instant::now() + SOON)
    }

    /// Waits for an output line that contains this text.
    pub(crate) fn wait_text(&mut self, text: &str) -> String {
        let deadline = Instant::now() + SOON;
        loop {
            let (_, line) = self.expect_line(text, deadline);
            if line.contains(text) {
                return line;
            }
        }
    }

    /// Waits until standard error contains this text.
    #[track_caller]
    pub(crate) fn wait_stderr(&self, text: &str) {
        wait_until(text, || self.stderr.lock().unwrap().contains(text));
    }

    /// Waits for the next event that `wanted` accepts. Every output line must be an event.
    pub(crate) fn wait(&mut self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + SOON;
        loop {
            let line = self.expect_line(what, deadline);
            let event = self.record(line);
            if wanted(event) {
                return event.clone();
            }
        }
    }

    /// Waits for the next event of this kind.
    pub(crate) fn wait_for(&mut self, kind: &str) -> Value {
        self.wait(kind, |event| event["event"] == kind)
    }

    /// Waits for the next error event that contains this text.
    pub(crate) fn wait_error(&mut self, text: &str) {
        self.wait(text, |event| is_error(event, text));
    }

    /// Waits for the next view with this number of members.
    pub(crate) fn wait_view_size(&mut self, size: usize) {
        let what = format!("a view of {size} members");
        self.wait(&what, |event| event["event"] == "view" && members(event).len() == size);
    }

    /// Returns the first event that `wanted` accepts, which may have been read already.
    pub(crate) fn find(&mut self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let found = self.events().find(|event| wanted(event)).cloned();
        found.unwrap_or_else(|| self.wait(what, wanted))
    }

    /// Returns the first event of this kind, which may have been read already.
    pub(crate) fn first(&mut self, kind: &str) -> Value {
        self.find(kind, |event| event["event"] == kind)
    }

    /// Returns the first message or rumor with this text, which may have been read already.
    pub(crate) fn find_message(&mut self, text: &str) -> Value {
        self.find(text, |event| event["text"] == text)
    }

    /// Waits until the process has reported that its quorum is `lost` or `regained`.
    pub(crate) fn find_quorum(&mut self, state: &str) {
        let wanted = serde_json::json!({"event": "quorum", "state": state});
        self.find(&wanted.to_string(), |event| *event == wanted);
    }

    /// Reads events until `done` returns true.
    pub(crate) fn read_until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + SOON;
        while !done(self) {
            let line = self.expect_line(what, deadline);
            self.record(line);
        }
    }

    /// Waits until the last event about this peer has this state.
    pub(crate) fn wait_peer(&mut self, name: &str, state: &str) {
        self.read_until(&format!("{name} {state}"), |process| {
            let last = process.events().rfind(|it| it["event"] == "peer" && it["name"] == name);
            last.is_some_and(|event| event["state"] == state)
        });
    }

    /// Waits until the last view has these members in this order, and returns its number.
    pub(crate) fn wait_view(&mut self, names: &[&str]) -> u64 {
        self.read_until(&format!("a view of {names:?}"), |process| {
            process.view().is_some_and(|view| members(view) == names)
        });
        self.view().unwrap()["number"].as_u64().unwrap()
    }

    /// Waits for this view in a member that was started at `since`, and returns its number. It must
    /// be the first event after `ready`, unless it takes a second: then peers are shown before it.
    pub(crate) fn wait_first_view(&mut self, names: &[&str], since: Instant) -> u64 {
        let number = self.wait_view(names);
        let is_first = self.events().map(|event| &event["event"]).eq(["ready", "view"]);
        assert!(is_first || since.elapsed() >= secs(1), "{:?}", self.seen);
        number
    }

    /// Waits until at least `count` events of this kind were read. It takes linear time.
    pub(crate) fn wait_count(&mut self, kind: &str, count: usize) {
        for _ in self.all(kind).len()..count {
            self.wait_for(kind);
        }
    }

    /// The next event, if one is available.
    pub(crate) fn poll(&mut self) -> Option<Value> {
        let line = self.lines.try_recv().ok()?;
        Some(self.record(line).clone())
    }

    /// Reads all available events.
    pub(crate) fn drain(&mut self) {
        while let Ok(line) = self.lines.try_recv() {
            self.record(line);
        }
    }

    /// Reads events for this time.
    pub(crate) fn listen(&mut self, span: Duration) {
        listen_all([self], span);
    }

    /// All events that were read.
    pub(crate) fn events(&self) -> impl DoubleEndedIterator<Item = &Value> {
        self.seen.iter().map(|(_, event)| event)
    }

    /// All events of this kind that were read.
    pub(crate) fn all(&self, kind: &str) -> Vec<&Value> {
        self.events().filter(|event| event["event"] == kind).collect()
    }

    /// The longest time without an event of this kind, between `since` and the last one read.
    pub(crate) fn longest_gap(&self, kind: &str, since: Instant) -> Duration {
        let events = self.seen.iter().filter(|(at, event)| *at >= since && event["event"] == kind);
        let times: Vec<Instant> = [since].into_iter().chain(events.map(|(at, _)| *at)).collect();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("there was such an event")
    }

    /// The last view that was read.
    pub(crate) fn view(&self) -> Option<&Value> {
        self.events().rfind(|event| event["event"] == "view")
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// The id of the only child. For `roundelay lock`, that is the keeper.
    pub(crate) fn child(&self) -> String {
        super::retry("a child", || children(&self.id().to_string()).pop())
    }

    /// A memory size from `/proc/PID/status` in KiB, such as `VmRSS`.
    pub(crate) fn memory(&self, field: &str) -> usize {
        self.status(field).parse().unwrap()
    }

    /// How long the threads of the process have run on a core, or zero if the kernel does not say.
    pub(crate) fn processor_time(&self) -> Duration {
        let ran = |thread: fs::DirEntry| {
            let times = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            times.split(' ').next()?.parse().ok().map(Duration::from_nanos)
        };
        let threads = fs::read_dir(format!("/proc/{}/task", self.id())).unwrap();
        threads.flatten().filter_map(ran).sum()
    }

    /// Waits until the process handles SIGINT and SIGTERM. Before that, they would kill it.
    pub(crate) fn wait_handlers(&self) {
        const INT_AND_TERM: u64 = 0x4002;
        wait_until("signal handlers", || {
            u64::from_str_radix(&self.status("SigCgt"), 16).unwrap() & INT_AND_TERM == INT_AND_TERM
        });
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
            let threads = format!("/proc/{}/task", self.id());
            wait_until("the process to stop", || {
                !fs::read_dir(&threads).into_iter().flatten().flatten().any(runs)
            });
        }
    }

    /// Sends SIGKILL and waits for the exit.
    pub(crate) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGTERM and expects exit code 0.
    pub(crate) fn stop(&mut self) {
        self.signal("TERM");
        self.expect_exit(0);
    }

    /// Ends a command that waits for an input line, and expects exit code 0.
    pub(crate) fn release(&mut self) {
        self.say("");
        self.expect_exit(0);
    }

    /// Waits for the exit. Returns the exit code, or `None` if a signal ended the process.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.exit_code_within(SOON)
    }

    pub(crate) fn exit_code_within(&mut self, limit: Duration) -> Option<i32> {
        let deadline = Instant::now() + limit;
        while self.is_running() {
            assert!(Instant::now() <= deadline, "{}: did not exit within {limit:?}", self.name);
            thread::sleep(ms(5));
        }
        self.child.wait().unwrap().code()
    }

    pub(crate) fn expect_exit(&mut self, code: i32) {
        self.expect_exit_within(code, SOON);
    }

    pub(crate) fn expect_exit_within(&mut self, expected: i32, limit: Duration) {
        let code = self.exit_code_within(limit);
        assert_eq!(code, Some(expected), "the exit code of {}", self.name);
    }

    /// Waits for the exit and returns the unread output. Its events are added to [`Self::seen`].
    pub(crate) fn finish(&mut self) -> Ended {
        let code = self.exit_code();
        let deadline = Instant::now() + SOON;

        let mut stdout = String::new();
        while let Some((at, line)) = self.next_line("the end of the output", deadline) {
            self.seen.extend(serde_json::from_str(&line).ok().map(|event| (at, event)));
            stdout.extend([&line, "\n"]);
        }
        Ended { name: self.name.clone(), code, stdout, stderr: self.read_stderr() }
    }

    /// Writes this input, closes it, and waits for the exit.
    pub(crate) fn pipe(mut self, input: &str) -> Ended {
        // A program that does not read its input may have exited already.
        let _ = self.stdin.take().unwrap().write_all(input.as_bytes());
        self.finish()
    }

    fn next_line(&mut self, what: &str, deadline: Instant) -> Option<(Instant, String)> {
        match self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Err(RecvTimeoutError::Timeout) => panic!("{}: timed out waiting for {what}", self.name),
            line => line.ok(),
        }
    }

    fn expect_line(&mut self, what: &str, deadline: Instant) -> (Instant, String) {
        let line = self.next_line(what, deadline);
        line.unwrap_or_else(|| panic!("{}: ended without {what}", self.name))
    }

    fn record(&mut self, (at, line): (Instant, String)) -> &Value {
        let event: Value = serde_json::from_str(&line).unwrap_or_default();
        assert!(event["event"].is_string(), "{}: {line:?} is not an event", self.name);
        &self.seen.push_mut((at, event)).1
    }

    /// Waits for the end of stderr, and returns all of it.
    fn read_stderr(&mut self) -> String {
        if let Some(reader) = self.stderr_reader.take() {
            reader.join().unwrap();
        }
        self.stderr.lock().unwrap().clone()
    }

    /// A field of `/proc/PID/status`, without its unit.
    fn status(&self, field: &str) -> String {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        line.trim_start_matches(':').trim().split(' ').next().unwrap().to_owned()
    }
}

impl Drop for Process {
    /// A failed test shows the last output of all its processes, because the cause is often elsewhere.
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            let unread = self.lines.try_iter().map(|(_, line)| line);
            let lines: Vec<_> = self.events().map(Value::to_string).chain(unread).collect();
            let last = lines[lines.len().saturating_sub(30)..].join("\n");
            println!("--- {}\n{last}\n{}", self.name, self.stderr.lock().unwrap());
        }
    }
}

/// The result of a process that has exited.
#[derive(Debug)]
pub(crate) struct Ended {
    name: String,
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ended {
    /// Expects exit code 0, and returns standard output.
    #[track_caller]
    pub(crate) fn ok(self) -> String {
        self.prints(0, "").stdout
    }

    /// Expects exit code 0 and a single JSON value, and returns that value.
    #[track_caller]
    pub(crate) fn json(self) -> Value {
        let [value] = json_lines(&self.ok()).try_into().expect("one line");
        value
    }

    /// Expects this exit code, and this text on standard output.
    #[track_caller]
    pub(crate) fn prints(self, code: i32, text: &str) -> Self {
        self.check(code, &self.stdout, text);
        self
    }

    /// Expects this exit code, and this text on standard error.
    #[track_caller]
    pub(crate) fn reports(self, code: i32, text: &str) -> Self {
        self.check(code, &self.stderr, text);
        self
    }

    /// Expects exit code 2, no output, and a single error with this reason.
    #[track_caller]
    pub(crate) fn is_refused(&self, reason: &str) {
        self.check(2, &self.stderr, reason);
        assert!(self.stdout.is_empty() && self.stderr.matches("error: ").count() == 1, "{self:?}");
        assert!(!self.stderr.contains("panicked"), "{self:?}");
    }

    #[track_caller]
    fn check(&self, expected: i32, stream: &str, text: &str) {
        let Self { name, code, stdout, stderr } = self;
        assert!(
            *code == Some(expected) && stream.contains(text),
            "{name}: expected {expected} and {text:?}, got {code:?}\n{stdout}\nstderr: {stderr}"
        );
    }
}

/// Whether an event is an error that contains this text.
pub(crate) fn is_error(event: &Value, text: &str) -> bool {
    event["event"] == "error" && event["message"].as_str().unwrap().contains(text)
}

/// The names in a `view` event.
pub(crate) fn members(view: &Value) -> Vec<&str> {
    view["members"].as_array().unwrap().iter().map(|name| name.as_str().unwrap()).collect()
}

/// Sends a signal to any process, like `kill -NAME`.
pub(crate) fn signal(pid: &str, name: &str) {
    assert!(Command::new("kill").args([&format!("-{name}"), pid]).status().unwrap().success());
}

/// The ids of the children of a process, including zombies.
pub(crate) fn children(pid: &str) -> Vec<String> {
    let ids = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap();
    ids.split_whitespace().map(str::to_owned).collect()
}

/// Whether a process exists and is not a zombie.
pub(crate) fn is_alive(pid: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with('Z'))
}

/// Expects all processes to exit with code 0.
pub(crate) fn all_exit<'a>(processes: impl IntoIterator<Item = &'a mut Process>) {
    for process in processes {
        process.expect_exit(0);
    }
}

/// Ends all processes at the same time, and expects them to exit with code 0. `how` is
/// `INT`, `TERM`, `EOF`, or a command to type.
pub(crate) fn end_all<'a>(processes: impl IntoIterator<Item = &'a mut Process>, how: &str) {
    let mut processes = Vec::from_iter(processes);
    for process in &mut processes {
        match how {
            "INT" | "TERM" => process.signal(how),
            "EOF" => process.close_input(),
            command => process.say(command),
        }
    }
    all_exit(processes);
}

/// Kills these processes at the same time. It stops them first, or the later ones could see a
/// connection close, and agree on a view without the first one.
pub(crate) fn kill_all<'a>(processes: impl IntoIterator<Item = &'a Process>) {
    let processes = Vec::from_iter(processes);
    for name in ["STOP", "KILL"] {
        for process in &processes {
            process.signal(name);
        }
    }
}

/// Types a line at all processes.
pub(crate) fn say_all(processes: &mut [Process], line: &str) {
    for process in processes {
        process.say(line);
    }
}

/// Waits until each process has shown a view.
pub(crate) fn all_join<'a>(processes: impl IntoIterator<Item = &'a mut Process>) {
    for process in processes {
        process.first("view");
    }
}

/// Waits until each process has shown the message or rumor with this text.
pub(crate) fn all_receive<'a>(processes: impl IntoIterator<Item = &'a mut Process>, text: &str) {
    for process in processes {
        process.find_message(text);
    }
}

/// Reads the events of all processes for this time.
pub(crate) fn listen_all<'a>(processes: impl IntoIterator<Item = &'a mut Process>, span: Duration) {
    thread::sleep(span);
    processes.into_iter().for_each(Process::drain);
}

/// Reads all available events. Returns the number and the members of the last view, if all
/// processes have the same one.
pub(crate) fn common_view<'a>(
    processes: impl IntoIterator<Item = &'a mut Process>,
) -> Option<(u64, Vec<&'a str>)> {
    let views = processes.into_iter().map(|process| {
        process.drain();
        process.view().map(|view| (view["number"].as_u64().unwrap(), members(view)))
    });
    views.reduce(|common, view| if common == view { common } else { None })?
}
