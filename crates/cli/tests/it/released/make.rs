//! Lets a released program write samples of its data, and describes its interfaces.

use super::{
    interfaces,
    samples::flags_of,
    trio::{Kind, NAMES, Trio},
};
use crate::process::{Dir, Process, all_leave, finish, free_ports, owned};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// How the group ends.
#[derive(Clone, Copy, Debug)]
enum End {
    /// One after the other, in order.
    Stopped,
    /// All at once, by SIGKILL.
    Killed,
}

const LOCKS: [&str; 3] = ["nightly", "catalog", "gpu"];

/// The path in a variable of the environment.
fn path(variable: &str) -> PathBuf {
    env::var_os(variable).unwrap_or_else(|| panic!("{variable} is not set")).into()
}

/// Describes what the program RELEASED offers, whose sources are in SOURCE.
#[test]
#[ignore = "it writes into the directory RELEASE (make released)"]
fn interfaces() {
    let release = path("RELEASE");
    fs::create_dir_all(&release).unwrap();
    interfaces::describe(&path("RELEASED"), &path("SOURCE"), &release);
}

/// Lets the program RELEASED store samples of all that it stores.
#[test]
#[ignore = "it writes into the directory RELEASE (make released)"]
fn samples() {
    let (program, samples) = (path("RELEASED"), path("RELEASE"));
    fs::create_dir_all(&samples).unwrap();
    for (name, kind, flags, end) in [
        ("agents-stopped", Kind::Agent, &[][..], End::Stopped),
        ("agents-killed", Kind::Agent, &[], End::Killed),
        ("durable-agents-stopped", Kind::Agent, &["--durable"], End::Stopped),
        ("durable-agents-killed", Kind::Agent, &["--durable"], End::Killed),
        ("tokenring", Kind::Tokenring, &["--mode", "rest"], End::Killed),
        ("multicast", Kind::Multicast, &["--durable"], End::Killed),
    ] {
        let flags = owned(flags);
        let mut trio = Trio::new(Dir::new(), kind, &program, &flags);
        let mut values = found(&mut trio, kind);
        work(&mut trio, kind, &mut values);
        match end {
            End::Stopped => trio.stop(),
            End::Killed => trio.kill(),
        }
        pack(&trio.dir, &NAMES, &samples.join(name));
        fs::write(samples.join(format!("{name}.toml")), values.describe(kind, &flags, end))
            .unwrap();
    }
    recordings(&program, &samples.join("recordings"));
    let dir = Dir::new();
    let key = finish(Process::start_program(&program, &dir, &["key", "generate"], &[]), "");
    assert_eq!(key.code, Some(0), "{}", key.stderr);
    fs::copy(dir.path().join("group.key"), samples.join("group.key")).unwrap();
}

/// Packs these files or directories.
fn pack(dir: &Dir, what: &[&str], name: &Path) {
    let packed = name.with_extension("tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--numeric-owner", "-czf"]).arg(packed).args(what);
    assert!(tar.current_dir(dir.path()).status().unwrap().success());
}

/// Records each program, with members that die and come back.
fn recordings(program: &Path, name: &Path) {
    let all = Dir::new();
    let demo = ["demo", "--for", "500ms", "--nodes", "3", "--record", "demo"];
    assert_eq!(finish(Process::start_program(program, &all, &demo, &[]), "").code, Some(0));
    for kind in [Kind::Tokenring, Kind::Multicast] {
        let mut trio = Trio::new(Dir::new(), kind, program, &[]).recorded();
        let mut values = found(&mut trio, kind);
        use_all(&mut trio, 1, kind, &mut values);
        trio.end(&[2], "KILL");
        trio.wait_all();
        use_all(&mut trio, 0, kind, &mut values);
        trio.start(2, None);
        trio.wait_all();
        use_all(&mut trio, 2, kind, &mut values);
        trio.stop();
        move_recordings(&trio.dir, &all.path().join(kind.name()));
    }
    let (dir, names) = (Dir::new(), ["a", "b", "c"]);
    dir.machines(&names.into_iter().zip(free_ports::<3>()).collect::<Vec<_>>());
    let mut nodes: Vec<Process> = Vec::new();
    for name in names {
        let file = format!("{name}.rec");
        let args = ["gossip", "--name", name, "--join", "a", "--record", &file, "--output", "json"];
        nodes.push(Process::start_program(program, &dir, &args, &[]));
        nodes.last_mut().unwrap().say(name);
        for node in &mut nodes {
            node.wait("its rumor", |event| event["text"] == name);
        }
    }
    for node in &nodes {
        node.signal("TERM");
    }
    all_leave(&mut nodes);
    move_recordings(&dir, &all.path().join("gossip"));

    let histories = ["demo", "gossip", "multicast", "tokenring"];
    let mut text = "# The inputs of each recording. Those of a table are one history.\n".to_owned();
    for history in histories {
        writeln!(text, "\n[{history}]").unwrap();
        let files =
            fs::read_dir(all.path().join(history)).unwrap().map(|file| file.unwrap().path());
        let mut files: Vec<PathBuf> = files.collect();
        files.sort();
        for file in files {
            let args = ["sim", "replay", "--output", "json", file.to_str().unwrap()];
            let replayed = finish(Process::start_program(program, &all, &args, &[]), "").stdout;
            let replayed: Value = serde_json::from_str(replayed.lines().next().unwrap()).unwrap();
            let name = file.file_name().unwrap().to_str().unwrap();
            writeln!(text, "{name:?} = {}", replayed["inputs"]).unwrap();
        }
    }
    pack(&all, &histories, name);
    fs::write(name.with_extension("toml"), text).unwrap();
}

fn move_recordings(from: &Dir, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from.path()).unwrap().map(|file| file.unwrap().path()) {
        if file.extension().is_some_and(|ending| ending == "rec") {
            fs::rename(&file, to.join(file.file_name().unwrap())).unwrap();
        }
    }
}

/// Fences and positions that the group gave.
#[derive(Default)]
struct Values {
    fences: BTreeMap<&'static str, u64>,
    texts: BTreeMap<u64, String>,
}

impl Values {
    fn describe(&self, kind: Kind, flags: &[String], end: End) -> String {
        let how = match end {
            End::Stopped => "left one after the other",
            End::Killed => "were killed at once",
        };
        let names = NAMES.join(", ");
        let mut text = format!("# The data directories of {names}, which {how}.\n");
        writeln!(text, "program = {:?}\nflags = {flags:?}", kind.name()).unwrap();
        if !self.texts.is_empty() {
            writeln!(text, "\n# The texts of the order, from position 1 on.").unwrap();
            assert!(self.texts.keys().copied().eq(1..=self.texts.len() as u64));
            writeln!(text, "texts = {:?}", self.texts.values().collect::<Vec<_>>()).unwrap();
        }
        if !self.fences.is_empty() {
            writeln!(text, "\n# The last fence of each lock.\n[fences]").unwrap();
        }
        for (lock, fence) in &self.fences {
            writeln!(text, "{lock} = {fence}").unwrap();
        }
        text
    }
}

/// Starts the group. Agents use it before the last one joins, so that locks and messages are handed over.
fn found(trio: &mut Trio, kind: Kind) -> Values {
    let mut values = Values::default();
    if kind == Kind::Agent {
        trio.start(0, None);
        trio.wait_all();
        trio.start(1, Some(0));
        trio.wait_all();
        for member in [0, 1] {
            use_all(trio, member, kind, &mut values);
        }
        trio.start(2, Some(0));
    } else {
        (0..NAMES.len()).for_each(|member| trio.start(member, None));
        (0..NAMES.len()).for_each(|member| drop(trio.at(member).wait_for("ready")));
    }
    if kind == Kind::Tokenring {
        trio.at(0).say("start");
    }
    trio.wait_all();
    values
}

fn work(trio: &mut Trio, kind: Kind, values: &mut Values) {
    for _ in 0..2 {
        (0..NAMES.len()).for_each(|member| use_all(trio, member, kind, values));
    }
}

fn use_all(trio: &mut Trio, member: usize, kind: Kind, values: &mut Values) {
    let locks = match kind {
        Kind::Agent => &LOCKS[..],
        Kind::Tokenring => &["default"],
        Kind::Multicast => &[],
    };
    for lock in locks {
        let fence = trio.lock(member, lock, flags_of(lock));
        let last = values.fences.entry(lock).or_default();
        *last = fence.max(*last);
    }
    if kind != Kind::Tokenring {
        let text = format!("{} says Grüße {}", NAMES[member], values.texts.len() + 1);
        let position = trio.send(member, &text);
        values.texts.insert(position, text);
    }
}
