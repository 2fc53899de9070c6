//! Lets a user skip one item whose handler fails, by creating a file.
//!
//! A file names exactly one item, which a signal cannot. Unlike a flag, it needs no restart and no change of a service,
//! and it also reaches the next run of a reader that cron starts.

use super::{batch::Item, task::Task};
use crate::args::receive::Receive;
use roundelay::core::id::hash64;
use roundelay_client::{history::Fingerprint, streams::Place};
use rustix::{
    fs::{Access, access},
    process::geteuid,
};
use std::{
    env, fs,
    future::pending,
    os::unix::fs::MetadataExt as _,
    path::{self, Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// The interval between two looks for the file of a paused item.
const POLL: Duration = Duration::from_millis(500);

pub(super) struct Skips {
    /// Each file has this path with an extension of its own. None without a state directory.
    base: Option<PathBuf>,
}

impl Skips {
    /// The files of a named reader are beside its progress.
    pub(super) fn beside(place: &Place) -> Self {
        Self::at(Some(place.path.clone()))
    }

    /// Any other reader is known by its handler, and by its agent, because machines may share a home directory.
    pub(super) fn of_unnamed(receive: &Receive, agent: &str) -> Self {
        let reader =
            format!("{agent} {:?} {:?}", env::current_dir().ok(), receive.handle.program());
        let name = format!("handler-{:08x}", hash64(reader.as_bytes()) as u32);
        Self::at(receive.any_state_dir().map(|dir| dir.join(name)))
    }

    /// Returns the file that skips an item, if the user can create it and the reader can remove it.
    pub(super) fn offer(&self, task: &Task) -> Option<PathBuf> {
        let file = self.file(task)?;
        let dir = file.parent()?;

        fs::create_dir_all(dir).ok()?;
        access(dir, Access::WRITE_OK).is_ok().then_some(file)
    }

    /// Whether the user has asked to skip an item. The request counts once.
    pub(super) fn take(&self, task: &Task) -> bool {
        let Some(file) = self.file(task).filter(|file| is_request(file)) else { return false };

        // A file that remains concerns no other item.
        let _ = fs::remove_file(file);
        true
    }

    /// Waits until the user asks to skip an item.
    pub(super) async fn wait_for(&self, task: &Task) {
        let Some(file) = self.file(task) else { return pending().await };
        while !is_request(&file) {
            sleep(POLL).await;
        }
    }

    fn at(base: Option<PathBuf>) -> Self {
        // The user reads the path in a log, and has another working directory.
        Self { base: base.and_then(|base| path::absolute(base).ok()) }
    }

    fn file(&self, task: &Task) -> Option<PathBuf> {
        let identity = match &task.item {
            // A new group uses the same positions.
            Item::Message(it) => format!("{} {}", it.position, Fingerprint::of(it).checksum),
            // The same change can happen again.
            Item::Member(_) => task.nonce.to_string(),
            Item::Rumor(_) | Item::Notice(_) => task.item.id()?,
        };

        let extension = format!("skip-{:016x}", hash64(identity.as_bytes()));
        Some(self.base.as_ref()?.with_extension(extension))
    }
}

/// Several users may share the state directory, so only a file of the reader's user or of root counts.
fn is_request(file: &Path) -> bool {
    let owners = [geteuid().as_raw(), 0];
    fs::symlink_metadata(file).is_ok_and(|found| found.is_file() && owners.contains(&found.uid()))
}
