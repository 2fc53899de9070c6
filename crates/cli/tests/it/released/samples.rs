//! This version continues with the data that released programs have stored.

use super::{
    V0_1_0, V0_1_1, V0_1_2, V0_1_3, V0_1_4, V0_1_5, V0_1_6, V0_1_7, home, lists, releases,
    trio::{Kind, NAMES, Trio},
};
use crate::{
    harness::{Dir, PROGRAM, quoted},
    replay::entries,
};
use roundelay_core::{Input, stack::Message};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    thread,
};

/// The number of ordered messages that an agent has without its history.
const MEMORY: usize = 10_000;

/// The description of a sample, from the TOML file beside it.
#[derive(Debug, Deserialize)]
pub(super) struct Sample {
    program: Kind,
    flags: Vec<String>,
    /// The last fencing token of each lock.
    #[serde(default)]
    pub(super) fences: BTreeMap<String, u64>,
    /// The ordered messages, from position 1.
    #[serde(default)]
    pub(super) texts: Vec<String>,
}

impl Sample {
    /// Unpacks the sample of one release, and starts nothing.
    pub(super) fn of(commit: &str, name: &str) -> (Self, Trio) {
        let (sample, dir) = unpack::<Self>(&home().join(commit).join(format!("{name}.toml")));
        let trio = sample.trio(dir);
        (sample, trio)
    }

    fn trio(&self, dir: Dir) -> Trio {
        Trio::new(dir, self.program, Path::new(PROGRAM), &self.flags.join(" "))
    }

    /// Waits for a view of all three nodes, and checks their locks and messages.
    pub(super) fn assert_continues(&self, trio: &mut Trio) {
        trio.group.wait_view();
        for (lock, last) in &self.fences {
            let fence = trio.lock(1, lock);
            assert!(fence > *last, "the lock {lock} had fence {last}, and now {fence}");
        }
        if self.texts.is_empty() {
            return;
        }

        let (last, position) = (self.texts.len() as u64, trio.send(0, "new"));
        assert!(position > last, "a new message has position {position} after {last}");
        self.assert_delivers(trio, position);
    }

    /// Checks that the durable messages outlast a second start. Agents get so many new ones that only their history has them.
    fn assert_restarts(&self, trio: &mut Trio) {
        if trio.kind == Kind::Agent {
            trio.group.spawn(0, "send").pipe(&"later\n".repeat(MEMORY)).ok();
        }

        trio.group.kill(&[0, 1, 2]);
        trio.start(&[0, 1, 2]);
        trio.group.wait_view();
        self.assert_delivers(trio, self.texts.len() as u64);
    }

    fn is_durable(&self) -> bool {
        self.flags.iter().any(|flag| flag == "--durable")
    }

    /// Waits for a position at each node, and checks the durable messages of the sample.
    fn assert_delivers(&self, trio: &mut Trio, last: u64) {
        let durable = if self.is_durable() { &self.texts[..] } else { &[] };
        for (member, name) in NAMES.iter().enumerate() {
            let texts = trio.texts(member, last);
            for (position, text) in (1..).zip(durable) {
                assert_eq!(texts.get(&position), Some(text), "at {position} of {name}");
            }
        }
    }
}

/// Unpacks the samples of this name from all releases. Returns the path and the content of each
/// description, and the directory with the files.
pub(super) fn open<Values: DeserializeOwned>(name: &str) -> Vec<(PathBuf, Values, Dir)> {
    let paths = releases().into_iter().map(|release| release.join(format!("{name}.toml")));
    let samples = paths.filter(|path| path.exists()).map(|path| {
        let (values, dir) = unpack(&path);
        (path, values, dir)
    });
    let samples: Vec<_> = samples.collect();
    assert!(!samples.is_empty(), "no release has a sample {name}");
    samples
}

/// Reads the description at this path, and unpacks the files beside it.
pub(super) fn unpack<Values: DeserializeOwned>(path: &Path) -> (Values, Dir) {
    let values = toml::from_str(&fs::read_to_string(path).unwrap()).unwrap();

    let dir = Dir::new();
    dir.shell(&format!("tar -xzf {}", quoted(path.with_extension("tar.gz"))));
    (values, dir)
}

/// Checks that an answer has all fields of the JSON that a release has printed.
#[track_caller]
pub(super) fn assert_kept(was: &str, now: &Value) {
    assert!(is_part(&serde_json::from_str(was).unwrap(), now), "{was} has become {now}");
}

/// Whether two values are equal, apart from additional fields in `whole`.
fn is_part(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(fields), _) => fields.iter().all(|(name, it)| is_part(it, &whole[name])),
        (Value::Array(part), Value::Array(whole)) => {
            part.len() == whole.len() && part.iter().zip(whole).all(|(a, b)| is_part(a, b))
        }
        _ => part == whole,
    }
}

/// The output of `jobs --output json`, without the fields that depend on the day of the test.
pub(super) fn stored_jobs(mut output: Value) -> String {
    for job in output["jobs"].as_array_mut().unwrap() {
        let fields = job.as_object_mut().unwrap();
        fields.retain(|name, _| !["next_ms", "overdue_ms", "findings"].contains(&name.as_str()));
    }
    output.to_string()
}

/// Starts a group from each sample of this name, and checks its locks and messages.
fn check_sample(name: &str) {
    let mut earlier = open::<Sample>(name);
    let later = earlier.split_off(earlier.len() / 2);

    // A restarted group mostly waits for its first lock, so two run at once.
    thread::scope(|scope| {
        scope.spawn(|| check_groups(earlier));
        check_groups(later);
    });
}

fn check_groups(samples: Vec<(PathBuf, Sample, Dir)>) {
    for (path, sample, dir) in samples {
        println!("{}", path.display());
        let mut trio = sample.trio(dir);
        trio.start(&[0, 1, 2]);
        sample.assert_continues(&mut trio);
        if sample.is_durable() {
            sample.assert_restarts(&mut trio);
        }
        trio.stop();
    }
}

#[test]
fn stopped_agents_continue() {
    check_sample("agents-stopped");
}

#[test]
fn killed_agents_continue() {
    check_sample("agents-killed");
}

#[test]
fn stopped_durable_agents_continue() {
    check_sample("durable-agents-stopped");
}

#[test]
fn killed_durable_agents_continue() {
    check_sample("durable-agents-killed");
}

/// The sample was made once, with 0.1.7: three agents were killed after `roundelay holds off`, which later versions lack.
#[test]
fn group_that_has_turned_its_holds_off_has_holds() {
    let (sample, mut trio) = Sample::of(V0_1_7, "holds-off");
    trio.start(&[0, 1, 2]);
    sample.assert_continues(&mut trio);

    trio.group.ok(0, "lock deploy --ttl 1h --detach");
    trio.group.run(1, "lock deploy --try -- true").reports(75, "");
}

#[test]
fn token_ring_continues() {
    check_sample("tokenring");
}

#[test]
fn multicast_continues() {
    check_sample("multicast");
}

/// The releases whose recordings may diverge, with the reason.
const CHANGED: &[(&str, &str)] = &[
    (V0_1_0, "its nodes followed none of the numbered rules"),
    (V0_1_1, "its nodes restarted by earlier rules"),
    (V0_1_2, "its nodes restarted by earlier rules"),
    (V0_1_3, "its nodes restarted and left by earlier rules"),
    (V0_1_4, "its agents sent their heartbeats at fixed intervals"),
    (V0_1_5, "its agents sent their heartbeats at fixed intervals"),
    (V0_1_6, "its agents sent their heartbeats at fixed intervals"),
    (V0_1_7, "its agents sent their heartbeats at fixed intervals"),
];

/// For each history, the number of inputs in each of its files.
type Histories = BTreeMap<String, BTreeMap<String, usize>>;

/// Every input has the effects that it had when it was recorded, unless the rules have changed.
#[test]
fn recordings_replay() {
    for (path, histories, dir) in open::<Histories>("recordings") {
        let has_changed = CHANGED.iter().any(|(it, _)| path.parent().unwrap().ends_with(it));
        let mut has_diverged = false;
        for (history, files) in histories {
            let ended = dir.run(&format!("sim replay {}", paths(&history, &files)));

            if has_changed && ended.code != Some(0) {
                ended.prints(1, "the rules have changed since version 0.");
                has_diverged = true;
            } else {
                ended.ok();
            }
        }

        assert_eq!(has_diverged, has_changed, "`CHANGED` is out of date for {}", path.display());
    }
}

/// Every input is read, and the export has every received message, whatever the rules were.
#[test]
fn recordings_are_exported_whole() {
    for (path, histories, dir) in open::<Histories>("recordings") {
        for (history, files) in histories {
            let shown = format!("{}: {history}", path.display());
            let mut messages = 0;
            for (file, count) in &files {
                let entries = entries(&fs::read(dir.join(&history).join(file)).unwrap());
                assert_eq!(entries.len(), *count, "{shown}/{file}");
                let inputs = entries.iter().map(|(_, entry)| &entry.input);
                messages += inputs.filter(|input| matches!(input, Input::Message { .. })).count();
            }

            let ended = dir.run(&format!("trace export {}", paths(&history, &files)));

            let has_warned = ended.stderr.contains("no guarantee was checked");
            let log = ended.ok();
            assert_eq!(
                log.lines().filter(|line| line.starts_with('←')).count(),
                messages,
                "{shown}"
            );
            assert_eq!(log.contains("effects unknown"), has_warned, "{shown}");
        }
    }
}

/// The tests above cover blocks of ordered messages, which came with 0.1.4.
#[test]
fn recordings_have_blocks() {
    let samples = open::<Histories>("recordings");
    assert!(samples.iter().any(|(_, _, dir)| has_block(&dir.join("multicast"))));
}

/// Whether a recording in this directory has received a block of ordered messages.
pub(super) fn has_block(history: &Path) -> bool {
    let files = fs::read_dir(history).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap());
    files.flat_map(|bytes| entries(&bytes)).any(|(_, entry)| {
        matches!(entry.input, Input::Message { message: Message::OrderBlock(_), .. })
    })
}

/// The files of a history, as arguments of a command.
fn paths(history: &str, files: &BTreeMap<String, usize>) -> String {
    files.keys().map(|file| format!("{history}/{file}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn settings_are_read() {
    for path in releases().into_iter().map(|release| release.join("roundelay.toml")) {
        let was = lists::read(&fs::read_to_string(&path).unwrap().replace('"', ""));
        let missing = lists::missing(&was, &lists::settings_in(Path::new(PROGRAM), &path));
        assert!(missing.is_empty(), "{}:\n{}", path.display(), missing.join("\n"));
    }
}

#[test]
fn group_key_is_accepted() {
    for key in releases().into_iter().map(|release| release.join("group.key")) {
        Trio::pair(Path::new(PROGRAM), &format!("--group-key '{}'", key.display())).stop();
    }
}
