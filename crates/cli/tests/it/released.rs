//! Compatibility with released versions: their stored data and their interfaces keep working.
//!
//! Each directory in `tests/released` is named after a released commit.
//! `make released COMMIT=...` adds one.

mod commands;
mod events;
mod interfaces;
mod lists;
mod make;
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

/// The programs that `make before` has built: those of all releases, or of the commits in `BEFORE`.
pub(crate) fn programs() -> Vec<String> {
    let mut commits: Vec<String> =
        env::var("BEFORE").unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    if commits.is_empty() {
        let name = |release: &PathBuf| release.file_name().unwrap().display().to_string();
        commits = releases().iter().map(name).collect();
    }

    let mut programs = Vec::new();
    for commit in commits {
        let program = build_dir(&commit).join("roundelay");
        if program.exists() {
            programs.push(program.display().to_string());
        } else {
            skip(&format!("the program of commit {commit} is missing; `make before` builds it"));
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

/// The directories of all released versions.
fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(home()).unwrap().map(|entry| entry.unwrap().path());
    let mut releases: Vec<PathBuf> = entries.filter(|path| path.is_dir()).collect();
    releases.sort();
    assert!(!releases.is_empty(), "no version has been released");
    releases
}
