//! Lets a user skip one item whose handler fails, by creating a file.
//!
//! A file names exactly one item, which a signal cannot. Unlike a flag, it needs no restart and no change of a service,
//! and it also reaches the next run of a reader that cron starts.

use super::batch::Item;
use crate::args::receive::Receive;
use roundelay::core::id::hash64;
use roundelay_client::{history::Fingerprint, streams::Place};
use rustix::fs::{Access, access};
use std::{
    env, fs,
    future::pending,
    path::{self, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// The interval between two looks for the file of a paused item.
const POLL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Skips {
    /// Each file has this path with an extension of its own. None without a state directory.
    base: Option<PathBuf>,
}

impl Skips {
    /// The files of a named reader are beside its progress. Any other reader is known by its handler.
    pub(super) fn new(receive: &Receive, place: Option<&Place>) -> Self {
        let unnamed = || {
            let handler = format!("{:?} {:?}", env::current_dir().ok(), receive.handle.program());
            let name = format!("handler-{:08x}", hash64(handler.as_bytes()) as u32);
            Some(receive.any_state_dir()?.join(name))
        };

        // The user reads the path in a log, and has another working directory.
        let base = place.map(|place| place.path.clone()).or_else(unnamed);
        Self { base: base.and_then(|base| path::absolute(base).ok()) }
    }

    /// Returns the file that skips an item, if the user can create it and the reader can remove it.
    pub(super) fn offer(&self, item: &Item) -> Option<PathBuf> {
        let file = self.file(item)?;
        let dir = file.parent()?;

        fs::create_dir_all(dir).ok()?;
        access(dir, Access::WRITE_OK).is_ok().then_some(file)
    }

    /// Whether the user has asked to skip an item. The request counts once.
    pub(super) fn take(&self, item: &Item) -> bool {
        let Some(file) = self.file(item).filter(|file| file.exists()) else { return false };

        // A file that remains concerns no other item.
        let _ = fs::remove_file(file);
        true
    }

    /// Waits until the user asks to skip an item.
    pub(super) async fn wait_for(&self, item: &Item) {
        let Some(file) = self.file(item) else { return pending().await };
        while !file.exists() {
            sleep(POLL).await;
        }
    }

    fn file(&self, item: &Item) -> Option<PathBuf> {
        let identity = match item {
            // A new group uses the same positions.
            Item::Message(it) => format!("{} {}", it.position, Fingerprint::of(it).checksum),
            Item::Member(it) => format!("{} {:?} {:x}", it.name, it.state, it.instance),
            Item::Rumor(_) | Item::Notice(_) => item.id()?,
        };

        let extension = format!("skip-{:016x}", hash64(identity.as_bytes()));
        Some(self.base.as_ref()?.with_extension(extension))
    }
}
