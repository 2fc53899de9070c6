//! Compatibility with released versions: their stored data and their interfaces keep working.
//!
//! Each directory in `tests/released` is named after a released commit.
//! `make released BEFORE=COMMIT` adds one.

mod commands;
mod events;
mod interfaces;
mod lists;
mod make;
mod proto;
mod samples;
mod shape;
mod trio;

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The directories of all released versions.
fn releases() -> Vec<PathBuf> {
    let home = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    let entries = fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path());
    let mut releases: Vec<PathBuf> = entries.filter(|path| path.is_dir()).collect();
    releases.sort();
    assert!(!releases.is_empty(), "no version has been released");
    releases
}
