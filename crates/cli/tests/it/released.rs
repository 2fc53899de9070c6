//! Compatibility with released versions: their stored data and their interfaces keep working.
//!
//! Each directory in `tests/released` is named after a released commit. `commits.txt` lists them, the newest last.
//! `make released COMMIT=...` adds one.

mod absent;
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
mod witness;

use crate::harness::{PROGRAM, skip};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The releases up to 0.1.4.
const WITHOUT_WITNESSES: [&str; 5] = ["5321107", "251e7268", "2ca6885d", "05075c56", "c76209a8"];

/// The programs that agents are upgraded from: that of the newest release, or those of the commits in `BEFORE`.
pub(crate) fn programs() -> Vec<String> {
    programs_except(&[])
}

/// Those of the [`programs`] that know witnesses.
pub(crate) fn programs_with_witnesses() -> Vec<String> {
    programs_except(&WITHOUT_WITNESSES)
}

/// The programs of 0.1.0 to 0.1.4. Their tests have `older_release` in their names, too.
pub(crate) fn programs_without_witnesses() -> Vec<String> {
    required(&WITHOUT_WITNESSES)
}

/// The programs of 0.1.0 to 0.1.5, which lack `leave --keep-vote`. Their tests have `older_release` in their names, too.
pub(crate) fn programs_without_kept_votes() -> Vec<String> {
    required(&[&WITHOUT_WITNESSES[..], &["0ab87a9a"]].concat())
}

fn programs_except(too_old: &[&str]) -> Vec<String> {
    let before = env::var("BEFORE").ok().filter(|chosen| !chosen.trim().is_empty());
    let before = before.unwrap_or_else(|| commits().pop().unwrap());

    let chosen: Vec<&str> = before.split_whitespace().filter(|it| !too_old.contains(it)).collect();
    if chosen.is_empty() {
        skip("each program in BEFORE is too old for this test");
    }
    built(chosen)
}

/// Like [`built`], for a test that runs only on request, and so must not pass without a program.
fn required(commits: &[&str]) -> Vec<String> {
    let programs = built(commits.iter().copied());
    assert!(!programs.is_empty(), "the older programs are missing; run `make test-older`");
    programs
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
