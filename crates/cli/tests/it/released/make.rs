//! Lets a released program write samples of its data, and describes its interfaces.

use super::{
    all_files, build_dir, home, interfaces, local_holds,
    samples::has_block,
    trio::{Kind, NAMES, NOT_DURABLE, Trio},
};
use crate::harness::{Dir, Process, all_receive, end_all, json_lines, quoted};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    env,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

/// How the group ends.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    /// One after the other, by SIGTERM.
    Stopped,
    /// All at once, by SIGKILL.
    Killed,
}

const LOCKS: [&str; 3] = ["nightly", "catalog", "gpu"];

/// The release that the environment variable `COMMIT` names.
struct Release {
    program: PathBuf,
    source: PathBuf,
    /// The directory for its samples and descriptions.
    dir: PathBuf,
}

impl Release {
    fn create() -> Self {
        let commit = env::var("COMMIT").expect("COMMIT names the release");
        let (built, dir) = (build_dir(&commit), home().join(&commit));
        fs::create_dir_all(&dir).unwrap();
        Self { program: built.join("roundelay"), source: built.join("source"), dir }
    }
}

/// Describes the interfaces of the release, and keeps its Python client with the tests.
#[test]
#[ignore = "it writes into tests/released (make released)"]
fn interfaces() {
    let Release { program, source, dir } = Release::create();
    interfaces::describe(&program, &source, &dir);
    pack(&source.join("python"), &["pyproject.toml", "src", "tests"], &dir.join("python"));
}

/// Lets each program of the release write the data directories of a group.
#[test]
#[ignore = "it writes into tests/released (make released)"]
fn groups() {
    let Release { program, dir: samples, .. } = Release::create();
    for (name, kind, flags, end) in [
        ("agents-stopped", Kind::Agent, "", End::Stopped),
        ("agents-killed", Kind::Agent, "", End::Killed),
        ("durable-agents-stopped", Kind::Agent, "--durable", End::Stopped),
        ("durable-agents-killed", Kind::Agent, "--durable", End::Killed),
        ("tokenring", Kind::Tokenring, "--mode rest", End::Killed),
        ("multicast", Kind::Multicast, "--durable", End::Killed),
    ] {
        // Without the flag, a sample has no log. Its description leaves out the setting, which names a local file.
        let settings = if flags.is_empty() { NOT_DURABLE } else { flags };
        let mut trio = Trio::new(Dir::new(), kind, &program, settings);
        let mut values = bootstrap(&mut trio);
        for member in [0, 1, 2, 0, 1, 2] {
            work(&mut trio, member, &mut values);
        }
        match end {
            End::Stopped => trio.stop(),
            End::Killed => trio.group.kill(&[0, 1, 2]),
        }
        pack(trio.group.dir.path(), &NAMES, &samples.join(name));
        fs::write(samples.join(format!("{name}.toml")), values.describe(kind, flags, end)).unwrap();
    }
}

#[test]
#[ignore = "it writes into tests/released (make released)"]
fn all_files() {
    let Release { program, dir, .. } = Release::create();
    all_files::write(&program, &dir.join("all-files-stopped"), End::Stopped);
    all_files::write(&program, &dir.join("all-files-killed"), End::Killed);
}

/// Declares a test for each module that writes a sample of its name, so that one can be repeated alone.
macro_rules! samples {
    ($($module:ident),*) => {$(
        #[test]
        #[ignore = "it writes into tests/released (make released)"]
        fn $module() {
            let Release { program, dir, .. } = Release::create();
            super::$module::write(&program, &dir.join(stringify!($module).replace('_', "-")));
        }
    )*};
}

samples!(absent, fleet, hosts, ids, journals, local_holds, marks, out_of_turn, progress, witness);

#[test]
#[ignore = "it writes into tests/released (make released)"]
fn recordings_and_key() {
    let Release { program, dir: samples, .. } = Release::create();
    recordings(&program, &samples.join("recordings"));

    let dir = Dir::new();
    dir.start_other(&program, "key generate").expect_exit(0);
    fs::copy(dir.join("group.key"), samples.join("group.key")).unwrap();
}

/// Packs these entries of a directory, and writes their description beside them.
pub(super) fn save(dir: &Dir, what: &[&str], description: &impl Serialize, name: &Path) {
    pack(dir.path(), what, name);
    fs::write(name.with_extension("toml"), toml::to_string(description).unwrap()).unwrap();
}

/// Packs these entries of a directory.
fn pack(dir: &Path, what: &[&str], name: &Path) {
    for entry in what {
        local_holds::hide_machine(&dir.join(entry));
    }

    let packed = name.with_extension("tar.gz");
    Dir::new().shell(&format!(
        "tar --owner=0 --group=0 --numeric-owner --dereference -czf {} -C {} {}",
        quoted(packed),
        quoted(dir),
        what.join(" ")
    ));
}

/// Records each program, with members that die and come back.
fn recordings(program: &Path, name: &Path) {
    let all = Dir::new();
    all.start_other(program, "demo --for 500ms --nodes 3 --record demo").pipe("").ok();
    for kind in [Kind::Tokenring, Kind::Multicast] {
        let mut trio = Trio::new(Dir::new(), kind, program, "--record $NAME-$RUN.rec");
        let mut values = bootstrap(&mut trio);
        work(&mut trio, 1, &mut values);
        trio.group.kill(&[2]);
        trio.group.wait_view();
        work(&mut trio, 0, &mut values);
        trio.start(&[2]);
        trio.group.wait_view();
        work(&mut trio, 2, &mut values);
        if kind == Kind::Multicast {
            send_burst(&mut trio);
        }
        trio.stop();
        move_recordings(&trio.group.dir, &all.join(kind.name()));
    }
    assert!(has_block(&all.join("multicast")), "the burst has travelled as single messages");

    let names = ["a", "b", "c"];
    let ((dir, _), mut nodes) = (Dir::listing(names), Vec::<Process>::new());
    for name in names {
        let line = format!("gossip --name {name} --join a --record {name}.rec --output json");
        nodes.push_mut(dir.start_other(program, &line)).say(name);
        all_receive(&mut nodes, name);
    }
    end_all(&mut nodes, "TERM");
    move_recordings(&dir, &all.join("gossip"));

    let histories = ["demo", "gossip", "multicast", "tokenring"];
    let mut text = "# The inputs of each recording. Those of a table are one history.\n".to_owned();
    for history in histories {
        writeln!(text, "\n[{history}]").unwrap();
        let files = fs::read_dir(all.join(history)).unwrap().map(|file| file.unwrap().path());
        let mut files: Vec<PathBuf> = files.collect();
        files.sort();
        for file in files {
            let name = file.file_name().unwrap().to_str().unwrap();
            let replay =
                all.start_other(program, &format!("sim replay --output json {history}/{name}"));
            writeln!(text, "{name:?} = {}", json_lines(&replay.pipe("").stdout)[0]["inputs"])
                .unwrap();
        }
    }
    pack(all.path(), &histories, name);
    fs::write(name.with_extension("toml"), text).unwrap();
}

/// Sends so many lines at once that they travel in blocks.
fn send_burst(trio: &mut Trio) {
    let lines: Vec<String> = (1..=100).map(|number| format!("line {number}")).collect();
    trio.group[0].say(&lines.join("\n"));
    all_receive(trio.group.nodes.values_mut(), "line 100");
}

fn move_recordings(from: &Dir, to: &Path) {
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from.path()).unwrap().map(|file| file.unwrap().path()) {
        if file.extension().is_some_and(|ending| ending == "rec") {
            fs::rename(&file, to.join(file.file_name().unwrap())).unwrap();
        }
    }
}

/// The last fencing token of each lock, and the sent texts by position.
#[derive(Default)]
struct Values {
    fences: BTreeMap<&'static str, u64>,
    texts: BTreeMap<u64, String>,
}

impl Values {
    fn describe(&self, kind: Kind, flags: &str, end: End) -> String {
        let flags: Vec<&str> = flags.split_whitespace().collect();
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

/// Starts the group. Agents work before the last one joins, so that their state is handed over.
fn bootstrap(trio: &mut Trio) -> Values {
    let mut values = Values::default();
    if trio.kind == Kind::Agent {
        (0..2).for_each(|member| trio.join(member));
        (0..2).for_each(|member| work(trio, member, &mut values));
        trio.join(2);
        return values;
    }
    trio.start(&[0, 1, 2]);
    trio.group.nodes.values_mut().for_each(|node| drop(node.wait_for("ready")));
    if trio.kind == Kind::Tokenring {
        trio.group[0].say("start");
    }
    trio.group.wait_view();
    values
}

/// Uses each lock and sends a message at a member, as far as its program can.
fn work(trio: &mut Trio, member: usize, values: &mut Values) {
    let locks = match trio.kind {
        Kind::Agent => &LOCKS[..],
        Kind::Tokenring => &["default"],
        Kind::Multicast => &[],
    };
    for lock in locks {
        let fence = trio.lock(member, lock);
        let last = values.fences.entry(lock).or_default();
        *last = fence.max(*last);
    }
    if trio.kind != Kind::Tokenring {
        let text = format!("{} says Grüße {}", NAMES[member], values.texts.len() + 1);
        let position = trio.send(member, &text);
        values.texts.insert(position, text);
    }
}
