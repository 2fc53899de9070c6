//! Data that released programs have stored is opened, and the group goes on with it.

use super::{
    lists, releases,
    trio::{Kind, NAMES, Trio},
};
use crate::process::{Dir, PROGRAM, run};
use roundelay_core::recording;
use serde::{Deserialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// What a sample must give, from the file beside it.
#[derive(Debug, Deserialize)]
struct Sample {
    program: Kind,
    flags: Vec<String>,
    /// The last fence of each lock.
    #[serde(default)]
    fences: BTreeMap<String, u64>,
    /// The texts of the order, from position 1 on.
    #[serde(default)]
    texts: Vec<String>,
}

impl Sample {
    /// Whether all texts must still be there.
    fn is_durable(&self) -> bool {
        self.flags.iter().any(|flag| flag == "--durable")
    }
}

/// Flags that a lock of this name is used with.
pub(crate) fn flags_of(lock: &str) -> &'static [&'static str] {
    match lock {
        "catalog" => &["--shared"],
        "gpu" => &["--permits", "2"],
        _ => &[],
    }
}

/// The samples of this name, of every release that has one: where its values are, these, and its files.
fn open<Values: DeserializeOwned>(name: &str) -> Vec<(PathBuf, Values, Dir)> {
    let paths = releases().into_iter().map(|release| release.join(format!("{name}.toml")));
    let samples = paths.filter(|path| path.exists()).map(|path| {
        let values = toml::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        let (dir, packed) = (Dir::new(), path.with_extension("tar.gz"));
        let unpacked = Command::new("tar").arg("-xzf").arg(packed).current_dir(dir.path()).status();
        assert!(unpacked.unwrap().success());
        (path, values, dir)
    });
    let samples: Vec<_> = samples.collect();
    assert!(!samples.is_empty(), "no release has a sample {name}");
    samples
}

/// A group goes on with its data directories.
fn goes_on(name: &str) {
    for (path, sample, dir) in open::<Sample>(name) {
        go_on(&sample, dir, &path);
    }
}

fn go_on(sample: &Sample, dir: Dir, path: &Path) {
    let shown = path.display();
    let program = Path::new(PROGRAM);
    let mut trio = Trio::new(dir, sample.program, program, &sample.flags);
    trio.start_again();
    trio.wait_all();
    for (lock, last) in &sample.fences {
        let fence = trio.lock(1, lock, flags_of(lock));
        assert!(fence > *last, "{shown}: the lock {lock} had fence {last}, and now {fence}");
    }
    if !sample.texts.is_empty() {
        let (last, position) = (sample.texts.len() as u64, trio.send(0, "and on"));
        assert!(position > last, "{shown}: a new message has position {position} after {last}");
        let durable = if sample.is_durable() { &sample.texts[..] } else { &[] };
        for (member, name) in NAMES.iter().enumerate() {
            let texts = trio.texts(member, position);
            for (position, text) in (1..).zip(durable) {
                let found = texts.get(&position);
                assert_eq!(found, Some(text), "{shown}: at position {position} of {name}");
            }
        }
    }
    trio.stop();
}

#[test]
fn agents_that_were_stopped_go_on() {
    goes_on("agents-stopped");
}

#[test]
fn agents_that_were_killed_go_on() {
    goes_on("agents-killed");
}

#[test]
fn durable_agents_that_were_stopped_go_on() {
    goes_on("durable-agents-stopped");
}

#[test]
fn durable_agents_that_were_killed_go_on() {
    goes_on("durable-agents-killed");
}

#[test]
fn the_token_ring_goes_on() {
    goes_on("tokenring");
}

#[test]
fn the_multicast_goes_on() {
    goes_on("multicast");
}

/// Histories that a protocol answers differently since it was changed on purpose, and why. They are only read.
const CHANGED: [(&str, &str); 2] = [
    ("multicast", "a restarted member asks the others whether the group has gone on (V6)"),
    (
        "tokenring",
        "fences and the wait for a lost holder's lease are computed differently (H5, H10)",
    ),
];

/// How many inputs a recording has.
fn inputs(path: &Path) -> u64 {
    let bytes = fs::read(path).unwrap();
    let (_, mut at) = recording::header(&bytes).unwrap().unwrap();
    let mut inputs = 0;
    while let Some((_, length)) = recording::entry(&bytes[at..], true).unwrap() {
        at += length;
        inputs += 1;
    }
    inputs
}

/// Every input is read, and has the effects that it had when it was recorded.
#[test]
fn recordings_replay() {
    // By directory: the inputs of each file.
    type Inputs = BTreeMap<String, BTreeMap<String, u64>>;
    for (path, histories, dir) in open::<Inputs>("recordings") {
        let shown = path.display();
        for (history, files) in histories {
            let mut args = vec!["sim".to_owned(), "replay".to_owned()];
            for (file, count) in files {
                let file = format!("{history}/{file}");
                let read = inputs(&dir.path().join(&file));
                assert_eq!(read, count, "{shown}: inputs that are read in {file}");
                args.push(file);
            }
            if CHANGED.iter().all(|(changed, _)| *changed != history) {
                let ended = run(&dir, &args.iter().map(String::as_str).collect::<Vec<_>>(), "");
                assert_eq!(ended.code, Some(0), "{shown}: {}{}", ended.stdout, ended.stderr);
            }
        }
    }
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
fn the_key_of_a_group_is_good() {
    for release in releases() {
        let key = release.join("group.key").display().to_string();
        let flags = ["--group-key".to_owned(), key];
        let mut trio = Trio::new(Dir::new(), Kind::Agent, Path::new(PROGRAM), &flags);
        trio.start(0, None);
        trio.wait_all();
        trio.start(1, Some(0));
        trio.wait_all();
        trio.stop();
    }
}
