//! Finds the messages with which a subscription begins.

use super::is_wanted;
use crate::messages::rumor_log::{Entry, Now, Stored};
use roundelay_client::api::{
    cursor::Cursor,
    invalid,
    v1::{
        CatchUp,
        listen_request::{Start, Topics},
    },
};
use std::collections::VecDeque;
use tonic::Status;

/// The beginning of a subscription.
pub(super) struct Beginning {
    pub(super) cursor: Cursor,
    /// The numbers of the entries that the subscriber gets first, in the order of their publication.
    pub(super) backlog: VecDeque<u64>,
    /// The first entry that the cursor may not have passed.
    pub(super) next: u64,
}

type Numbered<'a> = (u64, Entry<'a>);

pub(super) fn find(
    start: Option<Start>,
    is_once: bool,
    topics: Option<&Topics>,
    log: &Stored,
    now: Now,
) -> Result<Beginning, Status> {
    let wanted = log.starting_at(0).filter(|(_, entry)| is_wanted(topics, entry.topic()));

    let (earlier, age_ms) = match start {
        Some(Start::Cursor(bytes)) => {
            let reason = "the cursor is invalid; pass the cursor of an event unchanged";
            let cursor = Cursor::decode(&bytes).ok_or_else(|| invalid(reason))?;

            let unread = wanted.filter(|(_, entry)| !entry.is_passed_by(&cursor));
            return Ok(Beginning { backlog: numbers(&by_time(unread)), cursor, next: 0 });
        }
        Some(Start::SinceMs(age_ms)) => {
            let is_recent =
                |it: Entry<'_>| !it.block.is_repetition && it.age_ms(now.boot_ms) <= age_ms;
            (by_time(wanted.filter(|(_, entry)| is_recent(*entry))), age_ms)
        }
        Some(Start::Last(count @ 1..)) => {
            let mut all = by_time(wanted.filter(|(_, entry)| !entry.block.is_repetition));
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            (all.split_off(all.len().saturating_sub(count)), 0)
        }
        None if is_once => {
            let is_current = |it: Entry<'_>| !it.block.is_repetition && !log.is_replaced(it);
            (by_time(wanted.filter(|(_, entry)| is_current(*entry))), 0)
        }
        Some(Start::Last(0)) | None => (Vec::new(), 0),
    };

    let mut cursor = before(&earlier, log);
    // The messages that the agent is still fetching are no news, if they are older than all that the subscriber asks for.
    let fetched = earlier.iter().filter_map(|(_, entry)| entry.fetched_from_ms());
    let since_ms = fetched.fold(now.wall_ms.saturating_sub(age_ms), u64::min);
    cursor.since_ms = (log.catch_up != CatchUp::Complete).then_some(since_ms);
    Ok(Beginning { cursor, backlog: numbers(&earlier), next: log.end() })
}

/// Sorts entries by the time of their publication. An agent that catches up gets them in another order.
fn by_time<'a>(entries: impl Iterator<Item = Numbered<'a>>) -> Vec<Numbered<'a>> {
    let mut entries: Vec<_> = entries.collect();
    entries.sort_by_key(|(_, entry)| (entry.block.time_ms, entry.instance(), entry.sequence()));
    entries
}

fn numbers(entries: &[Numbered<'_>]) -> VecDeque<u64> {
    entries.iter().map(|(number, _)| *number).collect()
}

/// The cursor that has passed all known rumors but these.
fn before(entries: &[Numbered<'_>], log: &Stored) -> Cursor {
    let known = log.streams.iter().map(|(instance, stream)| (*instance, stream.known.clone()));
    let mut cursor = Cursor { passed: known.collect(), ..Cursor::default() };

    for (_, entry) in entries {
        let place = entry.place();
        let copies = log.copies_of(*entry).iter().filter(|copy| **copy != place);
        cursor.copies.extend(copies.map(|(instance, sequences)| (*instance, sequences.start)));

        let (instance, sequences) = place;
        cursor.passed.entry(instance).or_default().remove(sequences);
    }
    cursor
}
