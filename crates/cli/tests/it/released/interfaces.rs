//! This version has all interfaces of the released ones. It may add to them, but not change them.

use super::{
    commands::Commands,
    events, lists,
    proto::{self, Comparison},
    releases,
    shape::Shapes,
};
use crate::harness::PROGRAM;
use std::{fs, path::Path};

/// The protobuf files, and whether programs use the names in them.
pub(crate) const PROTOS: [(&str, bool); 2] =
    [("crates/client/proto/client.proto", true), ("crates/runtime/proto/roundelay.proto", false)];

/// Fails if `missing` finds a difference from this file of any release.
fn check(file: &str, missing: impl Fn(&Path) -> Vec<String>) {
    let mut all = Vec::new();
    for release in releases() {
        let path = release.join(file);
        let found = missing(&path);
        all.extend(found.into_iter().map(|what| format!("{what}\n    as in {}", path.display())));
    }
    assert!(all.is_empty(), "released interfaces must keep working:\n{}", all.join("\n"));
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
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for (path, compare_names) in PROTOS {
        let now = proto::read(&home.join(path));
        let file = path.rsplit('/').next().unwrap();
        check(file, |was| Comparison::missing(&proto::read(was), &now, compare_names));
    }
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
    for (path, _) in PROTOS {
        fs::copy(source.join(path), release.join(Path::new(path).file_name().unwrap())).unwrap();
    }
}
