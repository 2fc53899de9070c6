//! Runs a command with a slow reader, a closed one, or a full disk.

use crate::harness::{Group, retry, signal, wait_until};
use rustix::fs::{OFlags, fcntl_setfl};
use std::{
    fs::{self, File},
    io::{self, PipeReader, Read as _, Write as _},
    os::fd::OwnedFd,
    path::PathBuf,
    process::{Child, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    thread,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    /// A pipe that is already full, so that the first write blocks.
    Slow,
    Closed,
    FullDisk,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

/// A running command, which is killed when this value is dropped.
pub(super) struct Run {
    pub(super) name: String,
    child: Child,
    /// The pipe of a slow reader.
    pipe: Option<PipeReader>,
    /// The file that gets the other stream.
    log: PathBuf,
}

impl Run {
    /// Starts a command for the first agent. In its line, `$ID` stands for a unique word.
    pub(super) fn start(group: &Group, line: &str, stream: Stream, reader: Reader) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let id = format!("run{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let log = group.dir.join(&format!("{id}.log"));
        let other = File::create(&log).unwrap();
        let (tested, pipe) = reader.open();

        let mut command = group.command(0, &line.replace("$ID", &id));
        match stream {
            Stream::Stdout => command.stdout(tested).stderr(other),
            Stream::Stderr => command.stderr(tested).stdout(other),
        };
        let child = command.stdin(Stdio::piped()).spawn().unwrap();
        Self { name: format!("`{line}` with {reader:?}"), child, pipe, log }
    }

    pub(super) fn say(&mut self, text: &str) {
        // The exit code shows whether the command has ended too early.
        let _ = self.child.stdin.as_mut().unwrap().write_all(text.as_bytes());
    }

    pub(super) fn close_input(&mut self) {
        self.child.stdin = None;
    }

    pub(super) fn signal(&self, name: &str) {
        signal(&self.child.id().to_string(), name);
    }

    /// Waits until a thread of the command is blocked by its slow reader.
    pub(super) fn wait_blocked(&mut self) {
        let threads = format!("/proc/{}/task", self.child.id());
        let is_blocked = |thread: fs::DirEntry| {
            let place = fs::read_to_string(thread.path().join("wchan")).unwrap_or_default();
            place.contains("pipe_w")
        };

        wait_until(&format!("output of {}", self.name), || {
            self.expect_running();
            fs::read_dir(&threads).into_iter().flatten().flatten().any(is_blocked)
        });
    }

    /// Waits until the command handles SIGTERM, which would kill it before that.
    pub(super) fn wait_handlers(&mut self) {
        const TERM: u64 = 1 << 14;
        let path = format!("/proc/{}/status", self.child.id());

        wait_until(&format!("the start of {}", self.name), || {
            self.expect_running();
            let status = fs::read_to_string(&path).unwrap();
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
            u64::from_str_radix(caught.trim(), 16).unwrap() & TERM != 0
        });
    }

    pub(super) fn expect_running(&mut self) {
        let status = self.child.try_wait().unwrap();
        assert_eq!(status, None, "{} has ended: {}", self.name, self.log());
    }

    /// Lets the slow reader read, expects exit code 0, and returns the output.
    pub(super) fn read_all(&mut self) -> String {
        let mut pipe = self.pipe.take().unwrap();
        let reading = thread::spawn(move || {
            let mut text = String::new();
            pipe.read_to_string(&mut text).unwrap();
            text.trim_start_matches('\0').to_owned()
        });

        self.expect_exit(Some(0));
        reading.join().unwrap()
    }

    /// Expects this exit code, or with `None` the end by a signal. Returns the other stream.
    pub(super) fn expect_exit(&mut self, code: Option<i32>) -> String {
        let status = retry(&format!("the end of {}", self.name), || self.child.try_wait().unwrap());
        assert_eq!(status.code(), code, "{}: {}", self.name, self.log());
        self.log()
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Reader {
    /// Returns the end for the command, and the end of a slow reader.
    fn open(self) -> (OwnedFd, Option<PipeReader>) {
        let (pipe, mut end) = io::pipe().unwrap();
        match self {
            Self::Slow => {
                fcntl_setfl(&end, OFlags::NONBLOCK).unwrap();
                while end.write(&[0; 4096]).is_ok() {}
                fcntl_setfl(&end, OFlags::empty()).unwrap();
                (end.into(), Some(pipe))
            }
            Self::Closed => {
                drop(pipe);
                // A process that another thread is starting has the pipe for a moment.
                wait_until("a closed pipe", || end.write(&[0]).is_err());
                (end.into(), None)
            }
            Self::FullDisk => (File::options().write(true).open("/dev/full").unwrap().into(), None),
        }
    }
}
