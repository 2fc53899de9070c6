//! The entries of `jobs.journal`.
//!
//! Each entry has its length in four bytes, a checksum, and the message with which members exchange records. The last
//! entry of each write has the number of that write as its `exchange`. All other entries have 0, like those of releases
//! up to 0.2.

use crate::{
    storage::checksum::{seal, unseal},
    wire::{
        jobs::{from_jobs, to_jobs},
        v1,
    },
};
use prost::Message as _;
use roundelay_core::{
    jobs::JOBS_MAX,
    scheduler::{Job, Message},
};
use std::sync::Arc;

/// The readable part of a journal.
#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) jobs: Vec<Arc<Job>>,
    /// The number of the last complete write.
    pub(super) writes: u64,
    /// Whether the journal ends with unreadable bytes. A power cut can leave those, but so can damage.
    pub(super) is_torn: bool,
    /// Whether an entry follows unreadable bytes. Each write begins after the sync of the last, so no power cut does that.
    pub(super) is_damaged: bool,
}

/// Returns the entries of the write with this number.
pub(super) fn encode(jobs: &[Arc<Job>], write: u64) -> Vec<u8> {
    let mut entries = Vec::new();
    let mut chunks = jobs.chunks(JOBS_MAX).peekable();

    while let Some(jobs) = chunks.next() {
        let number = if chunks.peek().is_none() { write } else { 0 };
        let body = seal(&from_jobs(&Message::new(0, number, false, jobs.to_vec())));
        entries.extend((body.len() as u32).to_be_bytes());
        entries.extend(body);
    }
    entries
}

pub(super) fn decode(mut bytes: &[u8]) -> Content {
    let mut content = Content::default();

    while !bytes.is_empty() {
        // The length itself may be damaged, so the next entry can begin at any byte.
        let Some((message, rest)) = first_entry(bytes) else {
            content.is_torn = true;
            bytes = &bytes[1..];
            continue;
        };

        content.is_damaged |= std::mem::take(&mut content.is_torn);
        content.writes = content.writes.max(message.exchange);
        content.jobs.extend(message.jobs);
        bytes = rest;
    }
    content
}

/// Reads the file `jobs` of an earlier release, which is one entry without its length.
pub(super) fn decode_snapshot(bytes: &[u8]) -> Option<Vec<Arc<Job>>> {
    Some(decode_message(bytes)?.jobs)
}

/// Returns the first entry, and the bytes after it.
fn first_entry(bytes: &[u8]) -> Option<(Message, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (entry, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;

    // No write is empty, but a few zeros pass for an empty message with its checksum.
    let message = decode_message(entry).filter(|message| !message.jobs.is_empty())?;
    Some((message, rest))
}

fn decode_message(bytes: &[u8]) -> Option<Message> {
    to_jobs(v1::Jobs::decode(unseal(bytes)?).ok()?).ok()
}
