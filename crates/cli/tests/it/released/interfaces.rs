//! What released programs offer is offered now: more is fine, less or different fails.

use super::{
    commands::Commands,
    events, lists,
    proto::{self, Comparison},
    releases,
    shape::Shapes,
};
use crate::process::PROGRAM;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The protobuf files, and whether programs use the names in them.
pub(crate) const PROTOS: [(&str, bool); 2] =
    [("crates/agent/proto/client.proto", true), ("crates/runtime/proto/roundelay.proto", false)];

/// Fails if `missing` finds anything in this file of a release.
fn check(file: &str, missing: impl Fn(&str) -> Vec<String>) {
    let mut all = Vec::new();
    for release in releases() {
        let path = release.join(file);
        let found = missing(&fs::read_to_string(&path).unwrap());
        all.extend(found.into_iter().map(|what| format!("{what}\n    as in {}", path.display())));
    }
    assert!(all.is_empty(), "what is released must keep working:\n{}", all.join("\n"));
}

#[test]
fn commands_and_flags() {
    let program = Path::new(PROGRAM);
    let now = Commands::of(program);
    check("commands.txt", |was| Commands::parse(was).missing_in(&now, program));
}

#[test]
fn json() {
    let now = events::of(Path::new(PROGRAM));
    check("json.txt", |was| Shapes::parse(was).missing_in(&now));
}

#[test]
fn metrics() {
    let now = lists::metrics(Path::new(PROGRAM));
    check("metrics.txt", |was| lists::missing(&lists::read(was), &now));
}

#[test]
fn http() {
    let now = lists::http(Path::new(PROGRAM));
    check("http.txt", |was| lists::missing(&lists::read(was), &now));
}

#[test]
fn exit_codes() {
    let now = lists::exit_codes(Path::new(PROGRAM));
    check("exit-codes.txt", |was| lists::missing(&lists::read(was), &now));
}

#[test]
fn variables() {
    check("variables.txt", |was| {
        let was = lists::read(was);
        lists::missing(&was, &lists::variables(Path::new(PROGRAM), Some(&was)))
    });
}

#[test]
fn messages_and_calls() {
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut missing = Vec::new();
    for (path, names_count) in PROTOS {
        let now = proto::read(&home.join(path));
        for release in releases() {
            let was = release.join(Path::new(path).file_name().unwrap());
            missing.extend(Comparison::missing(&proto::read(&was), &now, names_count));
        }
    }
    assert!(missing.is_empty(), "what is released must keep working:\n{}", missing.join("\n"));
}

/// Writes down what a program offers. Its sources are in `source`.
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
        let name = PathBuf::from(path);
        fs::copy(source.join(path), release.join(name.file_name().unwrap())).unwrap();
    }
}
