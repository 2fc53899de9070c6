//! The stored data of all releases opens whole, and the interfaces of the newest one keep working.
//!
//! Each directory in `tests/released` is named after a released commit. `commits.txt` lists them, the newest last.
//! `make released COMMIT=...` adds one.

mod absent;
mod all_files;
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
mod refusal;
mod samples;
mod shape;
mod trio;
mod views;
mod witness;

use crate::harness::{PROGRAM, skip};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The commits of the releases that tests name.
const V0_1_0: &str = "5321107";
const V0_1_1: &str = "251e7268";
const V0_1_2: &str = "2ca6885d";
const V0_1_3: &str = "05075c56";
const V0_1_4: &str = "c76209a8";
const V0_1_5: &str = "0ab87a9a";
const V0_1_6: &str = "859ad65a";
const V0_1_7: &str = "4a90af61";

/// The program of the newest release. The list is empty until `make before` has built it.
pub(crate) fn programs() -> Vec<String> {
    let commit = newest();
    let program = build_dir(&commit).join("roundelay");
    if !program.exists() {
        skip(&format!("the program of commit {commit} is missing; `make before` builds it"));
        return Vec::new();
    }

    vec![program.display().to_string()]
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

/// The commit of the newest release.
fn newest() -> String {
    commits().pop().unwrap()
}

/// The directories of all released versions.
fn releases() -> Vec<PathBuf> {
    commits().iter().map(|commit| home().join(commit)).collect()
}
