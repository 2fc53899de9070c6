//! The working directory of a test, and the commands that run in it.

use super::{Ended, Process, free_ports};
use roundelay_program::output::shell_word;
use serde_json::{Value, json};
use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// The program under test.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_roundelay");

/// An empty value of this variable gives an agent its default storage.
pub(crate) const IN_MEMORY: &str = "ROUNDELAY_IN_MEMORY";

/// A temporary directory. Its methods take command lines, which [`words`] splits.
pub(crate) struct Dir(TempDir);

impl Dir {
    pub(crate) fn new() -> Self {
        Self(TempDir::with_prefix_in("t", env!("CARGO_TARGET_TMPDIR")).unwrap())
    }

    /// A directory whose node files list these names with free ports.
    pub(crate) fn listing<const N: usize>(names: [&str; N]) -> (Self, [u16; N]) {
        let (dir, ports) = (Self::new(), free_ports());
        dir.list(&names, &ports);
        (dir, ports)
    }

    /// Writes the node files `machines.txt` and `peers.json` for these names and loopback ports.
    pub(crate) fn list(&self, names: &[&str], ports: &[u16]) {
        let nodes = names.iter().zip(ports);
        let lines = nodes.clone().map(|(name, port)| format!("{name} 127.0.0.1 {port}\n"));
        self.write("machines.txt", lines.collect::<Vec<_>>().concat());
        let peers =
            nodes.map(|(name, port)| json!({"name": name, "host": "127.0.0.1", "port": port}));
        self.write("peers.json", peers.collect::<Value>().to_string());
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.join(name), content).unwrap();
    }

    /// The text of a file, which is empty if the file does not exist.
    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.join(name)).unwrap_or_default()
    }

    /// Prepares a command of any program, without the log settings of the test's environment.
    ///
    /// Its state directory is in this one. An agent gets `--in-memory` as a setting, which `--data-dir` overrides,
    /// unless the test has settings of its own.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>, line: &str) -> Command {
        let mut command = Command::new(program);
        command.args(words(line)).current_dir(self.path());
        for name in ["RUST_LOG", "ROUNDELAY_LOG", "ROUNDELAY_LOG_FORMAT"] {
            command.env_remove(name);
        }
        command.env_remove("STATE_DIRECTORY").env_remove("ROUNDELAY_STATE_DIR");
        command.env("XDG_STATE_HOME", self.join("xdg"));

        let has_settings = line.contains("--config") || self.join("roundelay.toml").exists();
        if words(line).contains(&"agent") && !has_settings {
            command.env(IN_MEMORY, "true");
        }
        command
    }

    /// Starts the program under test.
    pub(crate) fn start(&self, line: &str) -> Process {
        self.start_with(line, &[])
    }

    /// Starts the program under test with further environment variables.
    pub(crate) fn start_with(&self, line: &str, variables: &[(&str, &str)]) -> Process {
        let mut command = self.command(PROGRAM, line);
        if variables.iter().any(|(name, _)| name.starts_with("ROUNDELAY_")) {
            command.env_remove(IN_MEMORY);
        }
        Process::spawn(command.envs(variables.iter().copied()))
    }

    /// Starts a tool, or another version of the program.
    pub(crate) fn start_other(&self, program: impl AsRef<OsStr>, line: &str) -> Process {
        Process::spawn(&mut self.command(program, line))
    }

    /// Starts a node for each name, with JSON output, and waits until all are ready.
    pub(crate) fn start_nodes<const N: usize>(
        &self,
        names: [&str; N],
        line: impl Fn(&str) -> String,
    ) -> [Process; N] {
        let mut nodes = names.map(|name| self.start(&format!("{} --output json", line(name))));
        for node in &mut nodes {
            node.wait_for("ready");
        }
        nodes
    }

    /// Starts one node with JSON output, and waits until it is ready.
    pub(crate) fn start_node(&self, line: &str) -> Process {
        let [node] = self.start_nodes([line], str::to_owned);
        node
    }

    /// Runs the program under test without input until it exits.
    pub(crate) fn run(&self, line: &str) -> Ended {
        self.start(line).pipe("")
    }

    /// Runs a shell script, which must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn shell(&self, script: &str) -> String {
        Process::spawn(self.command("sh", "-c").arg(script)).pipe("").ok()
    }
}

/// A path or a text as one word of a shell script.
pub(crate) fn quoted(word: impl AsRef<OsStr>) -> String {
    shell_word(word.as_ref().to_str().unwrap())
}

/// Splits a command line at blanks. Single quotes enclose one word. Everything after the first
/// ` -c ` is one word, too, so a script needs no quotes: `lock a -- sh -c echo $$; read line`.
pub(super) fn words(line: &str) -> Vec<&str> {
    if let Some((line, script)) = line.split_once(" -c ") {
        return [words(line), vec!["-c", script]].concat();
    }
    let split = |(index, part)| match index % 2 {
        0 => str::split_whitespace(part).collect(),
        _ => vec![part],
    };
    line.split('\'').enumerate().flat_map(split).collect()
}
