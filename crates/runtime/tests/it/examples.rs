//! Runs the examples as processes.

mod configuration;
mod fenced_resource;
mod open_group;
mod replicated_map;

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::{Duration, SystemTime},
};

const SOON: Duration = Duration::from_mins(1);

/// Returns the program of an example, and builds it if `cargo test` has not.
fn example(name: &str) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let (profile, dir) =
        if cfg!(debug_assertions) { ("test", "debug") } else { ("release", "release") };
    let program = target.join(dir).join("examples").join(name);

    let sources = Path::new(env!("CARGO_MANIFEST_DIR"));
    let built = fs::metadata(&program).and_then(|file| file.modified()).ok();
    let changed = ["examples", "src", "../core/src"].map(|dir| newest(&sources.join(dir)));
    if built < changed.into_iter().max() {
        let mut cargo = Command::new(env!("CARGO"));
        // With the whole workspace, the dependencies have the same features as for the tests.
        cargo.args(["build", "--locked", "--workspace", "--example", name]);
        cargo.arg("--target-dir").arg(target);
        // The Makefile sets this for the test programs. Build scripts react to it, so all would be rebuilt.
        cargo.env_remove("RUSTC_BOOTSTRAP");
        cargo.args(["--profile", profile]);

        assert!(cargo.current_dir(sources).status().unwrap().success());
    }

    program
}

/// Returns when a file in this directory was last changed.
fn newest(dir: &Path) -> SystemTime {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let times = entries.map(|path| {
        if path.is_dir() { newest(&path) } else { fs::metadata(&path).unwrap().modified().unwrap() }
    });
    times.max().unwrap_or(SystemTime::UNIX_EPOCH)
}

struct Process {
    child: Child,
    lines: Receiver<String>,
}

impl Process {
    fn start(program: &Path, args: &[String]) -> Self {
        let mut command = Command::new(program);
        command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped());
        // Lets the example `configuration` forget its rumors soon.
        command.env("RETENTION_SECONDS", "1");
        let mut child = command.spawn().unwrap();

        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = channel();
        thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| send.send(line))
        });

        Self { child, lines }
    }

    fn input(&mut self, text: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{text}").unwrap();
    }

    fn next(&self) -> String {
        self.lines.recv_timeout(SOON).expect("the example prints a line")
    }

    fn signal(&self, name: &str) {
        let args = [format!("-{name}"), self.child.id().to_string()];
        assert!(Command::new("kill").args(args).status().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts one of these peers with its name and address. All but the first one also get the address of the first.
fn start_joining(program: &Path, peers: &[String], peer: usize) -> Process {
    let mut args: Vec<_> = peers[peer].split('=').map(str::to_owned).collect();
    if peer > 0 {
        let (_, first) = peers[0].split_once('=').unwrap();
        args.push(first.to_owned());
    }

    Process::start(program, &args)
}

/// Returns three peers with free ports, `NAME=HOST:PORT`.
fn free_addresses() -> Vec<String> {
    (1..).zip(crate::addresses::<3>()).map(|(n, address)| format!("p{n}={address}")).collect()
}
