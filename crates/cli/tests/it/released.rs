//! Compatibility with released versions: their stored data and their interfaces keep working.
//!
//! Each directory in `tests/released` is named after a released commit. `commits.txt` lists them, the newest last.
//! `make released COMMIT=...` adds one.

mod commands;
mod events;
mod fleet;
mod hosts;
mod ids;
mod interfaces;
mod journals;
mod lists;
mod local_holds;
mod make;
mod marks;
mod out_of_turn;
mod progress;
mod proto;
mod samples;
mod shape;
mod trio;

use crate::harness::{PROGRAM, skip};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The programs that agents are upgraded from: that of the newest release, or those of the commits in `BEFORE`.
pub(crate) fn programs() -> Vec<String> {
    match env::var("BEFORE") {
        Ok(chosen) if !chosen.trim().is_empty() => built(chosen.split_whitespace()),
        _ => built(commits().last().map(String::as_str)),
    }
}

/// The programs of 0.1.0 and 0.1.1, which have no holds, values, ids, schedules or fleets. `make ci-full` selects
/// their tests by the name `older_release`.
pub(crate) fn older_programs() -> Vec<String> {
    built(["5321107", "251e7268"])
}

/// The programs of these commits, as far as `make before` has built them.
fn built<'a>(commits: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut programs = Vec::new();
    for commit in commits {
        let program = build_dir(commit).join("roundelay");
        if program.exists() {
            programs.push(program.display().to_string());
        } else {
            skip(&format!(
                "the program of commit {commit} is missing; `make before BEFORE={commit}` builds it"
            ));
        }
    }
    programs
}

/// The directory with the program and the sources of an earlier commit.
fn build_dir(commit: &str) -> PathBuf {
    let target = Path::new(PROGRAM).ancestors().nth(2).unwrap();
    target.join("before").join(commit)
}

/// The directory that has a subdirectory for each release.
fn home() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

/// The released commits, the newest last.
fn commits() -> Vec<String> {
    let list = fs::read_to_string(home().join("commits.txt")).unwrap();
    assert!(!list.is_empty(), "no version has been released");
    list.lines().map(str::to_owned).collect()
}

/// The directories of all released versions.
fn releases() -> Vec<PathBuf> {
    commits().iter().map(|commit| home().join(commit)).collect()
}
