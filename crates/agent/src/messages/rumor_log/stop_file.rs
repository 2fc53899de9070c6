//! Keeps the summary of an orderly stop until the next start.
//!
//! The file claims that the agent has not run since. So the start removes it, and a crash leaves none. A copy from a
//! backup makes the same claim wrongly, which shows in the identity that the file system has given the original.

use super::{
    entry::{Now, ms_before},
    summary::{Stop, Summary},
};
use prost::Message as _;
use roundelay::{
    core::id::hash64,
    file::{self, Staged},
};
use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

/// Writes a checksum of the summary, the identity of the file, and the summary.
pub(super) fn save(path: &Path, stop: Stop, now: Now) -> io::Result<()> {
    let Now { boot_ms, wall_ms } = now;
    let summary = Summary { boot_ms, wall_ms, stop: Some(stop), ..<_>::default() }.encode_to_vec();

    let temporary = path.with_added_extension("new");
    file::create(&temporary)?;
    let header = [hash64(&summary), identity(&temporary)?].map(u64::to_be_bytes);

    Staged::private(temporary, path, &[header.as_flattened(), &summary].concat())?.commit()
}

/// Reads and removes the file. Without it, subscribers only hear that they may have missed messages.
pub(super) fn take(path: &Path, now: Now) -> Option<Stop> {
    match try_take(path, now) {
        Ok(stop) => stop,
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(%error, "cannot use {}, so subscribers may report a gap", path.display());
            None
        }
    }
}

fn try_take(path: &Path, now: Now) -> io::Result<Option<Stop>> {
    let identity = identity(path)?;
    let content = fs::read(path);
    fs::remove_file(path)?;
    file::sync_name(path)?;

    let (original, mut summary) =
        parse(&content?).ok_or_else(|| io::Error::other("the file is damaged"))?;
    summary.date_at(ms_before(now.boot_ms, now.wall_ms.saturating_sub(summary.wall_ms)));

    // A copy is still right about the messages that it lists.
    if let Some(stop) = summary.stop.as_mut().filter(|_| original != identity) {
        stop.covered.clear();
        stop.first_rerun = None;
    }
    Ok(summary.stop)
}

fn parse(content: &[u8]) -> Option<(u64, Summary)> {
    let (checksum, rest) = content.split_first_chunk()?;
    let (identity, summary) = rest.split_first_chunk()?;
    if u64::from_be_bytes(*checksum) != hash64(summary) {
        return None;
    }

    Some((u64::from_be_bytes(*identity), Summary::decode(summary).ok()?))
}

/// A number that a rename keeps, and a copy does not. File systems reuse inodes, and some lack the time of creation.
fn identity(path: &Path) -> io::Result<u64> {
    let file = fs::metadata(path)?;
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());

    let words = [file.ino().into(), created.unwrap_or(Duration::ZERO).as_nanos()];
    Ok(hash64(words.map(u128::to_be_bytes).as_flattened()))
}
