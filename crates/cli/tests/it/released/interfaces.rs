//! This version has all interfaces of the newest release. It may add to them, and changes only those in `breaks.toml`.

use super::{
    commands::Commands,
    events, home, lists, newest,
    proto::{self, Comparison},
    shape::Shapes,
};
use crate::harness::PROGRAM;
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

const CLIENT_PROTO: &str = "crates/client/proto/client.proto";
const NODE_PROTO: &str = "crates/runtime/proto/roundelay.proto";

/// The messages of the node protocol that data directories contain. The others may change freely.
const STORED: [&str; 7] =
    ["Kept", "Record", "KeptHolds", "KeptHold", "Jobs", "TopicValue", "Labels"];

/// An intended break, from `breaks.toml` in the directory of the newest release.
#[derive(Deserialize)]
struct Break {
    reason: String,
    /// For each listing, the differences in the words of its comparison.
    #[serde(flatten)]
    differences: BTreeMap<String, Vec<String>>,
}

/// The differences from this listing that are intended.
fn intended(file: &str) -> BTreeSet<String> {
    let release = home().join(newest());
    let text = fs::read_to_string(release.join("breaks.toml")).unwrap_or_default();
    let breaks: BTreeMap<String, Break> = toml::from_str(&text).unwrap();

    let mut intended = BTreeSet::new();
    for (name, Break { reason, mut differences }) in breaks {
        assert!(!reason.is_empty(), "the break {name} has no reason");
        // `library_api.py` reads the names of the libraries.
        for listing in differences.keys().filter(|listing| *listing != "api.rs") {
            assert!(release.join(listing).exists(), "the break {name} names no listing: {listing}");
        }

        intended.extend(differences.remove(file).unwrap_or_default());
    }
    intended
}

/// Fails unless `missing` finds exactly the intended differences from this listing of the newest release.
fn check(file: &str, missing: impl Fn(&Path) -> Vec<String>) {
    let path = home().join(newest()).join(file);
    let found = BTreeSet::from_iter(missing(&path));
    let intended = intended(file);

    let unintended: Vec<_> = found.difference(&intended).collect();
    assert!(
        unintended.is_empty(),
        "this version differs from {}; restore these, or list them in breaks.toml if users gain: {unintended:#?}",
        path.display()
    );

    let outdated: Vec<_> = intended.difference(&found).collect();
    assert!(
        outdated.is_empty(),
        "these are no breaks; remove them from breaks.toml: {outdated:#?}"
    );
}

fn check_list(file: &str, now: &lists::List) {
    check(file, |was| lists::missing(&lists::read(&read(was)), now));
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[test]
fn commands_and_flags() {
    let program = Path::new(PROGRAM);
    let now = Commands::of(program);
    check("commands.txt", |was| Commands::parse(&read(was)).missing_in(&now, program));
}

#[test]
fn json() {
    let now = events::of(Path::new(PROGRAM));
    check("json.txt", |was| Shapes::parse(&read(was)).missing_in(&now));
}

#[test]
fn metrics() {
    check_list("metrics.txt", &lists::metrics(Path::new(PROGRAM)));
}

#[test]
fn http() {
    check_list("http.txt", &lists::http(Path::new(PROGRAM)));
}

#[test]
fn exit_codes() {
    check_list("exit-codes.txt", &lists::exit_codes(Path::new(PROGRAM)));
}

#[test]
fn variables() {
    check("variables.txt", |was| {
        let was = lists::read(&read(was));
        lists::missing(&was, &lists::variables(Path::new(PROGRAM), Some(&was)))
    });
}

#[test]
fn messages_and_calls() {
    let now = proto::read(&workspace().join(CLIENT_PROTO));
    check("client.proto", |was| Comparison::of_interface(&proto::read(was), &now));
}

#[test]
fn stored_messages() {
    let now = proto::read(&workspace().join(NODE_PROTO));
    check("roundelay.proto", |was| Comparison::of_stored(&proto::read(was), &now, &STORED));
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Writes the descriptions of all interfaces of a program, whose sources are in `source`.
pub(crate) fn describe(program: &Path, source: &Path, release: &Path) {
    let write = |name: &str, text: String| fs::write(release.join(name), text).unwrap();
    write("commands.txt", Commands::of(program).to_string().trim_start().to_owned());
    write("json.txt", events::of(program).to_string());
    write("metrics.txt", lists::write(&lists::metrics(program)));
    write("http.txt", lists::write(&lists::http(program)));
    write("exit-codes.txt", lists::write(&lists::exit_codes(program)));
    write("variables.txt", lists::write(&lists::variables(program, None)));
    lists::write_settings(program, &release.join("roundelay.toml"));
    for path in [CLIENT_PROTO, NODE_PROTO] {
        fs::copy(source.join(path), release.join(Path::new(path).file_name().unwrap())).unwrap();
    }
}
