//! Finds the messages with which a subscription begins. It examines blocks, not lines.

use super::{JUMPS_MAX, is_wanted};
use crate::messages::rumor_log::{Now, Run, SequenceSets, Since, Stored, ms_before};
use rangemap::RangeSet;
use roundelay::InstanceId;
use roundelay_client::api::{
    cursor::Cursor,
    invalid,
    v1::{
        CatchUp,
        listen_request::{Start, Topics},
    },
};
use std::{
    collections::{BTreeMap, VecDeque},
    iter,
    ops::Range,
};
use tonic::Status;

/// Ascending ranges of sequence numbers.
pub(super) type Sequences = BTreeMap<InstanceId, VecDeque<Range<u64>>>;

/// The beginning of a subscription.
pub(super) struct Beginning {
    pub(super) cursor: Cursor,
    /// The numbers of the entries that the subscriber gets first, in the order of their publication.
    pub(super) backlog: VecDeque<Range<u64>>,
    /// The entries on other topics that the cursor passes together with the backlog. If it passed them earlier, it would
    /// need a range for each of them.
    pub(super) unwanted: Sequences,
    /// The first entry that the cursor may not have passed.
    pub(super) next: u64,
    /// None if the subscriber resumes.
    pub(super) period: Option<Period>,
}

/// The messages that a new subscriber wants: all from a time on, or from its first one.
pub(super) struct Period {
    /// The time, as in `StoredBlock::published_ms`.
    ms: i64,
    /// The sequence numbers before the first message. The lines of a pipe can have the same time.
    earlier: SequenceSets,
}

impl Period {
    pub(super) fn since(&self) -> Since<'_> {
        Since { passed: &self.earlier, ms: Some(self.ms) }
    }
}

pub(super) fn find(
    start: Option<Start>,
    is_once: bool,
    topics: Option<&Topics>,
    log: &Stored,
    now: Now,
) -> Result<Beginning, Status> {
    let wanted = log.runs().filter(|run| is_wanted(topics, run.first.topic()));
    let is_original = |run: &Run<'_>| !run.first.block.is_repetition;

    let is_timed = matches!(start, Some(Start::SinceMs(_)));
    let (earlier, age_ms) = match start {
        Some(Start::Cursor(bytes)) => {
            let reason = "the cursor is invalid; pass the cursor of an event unchanged";
            let cursor = Cursor::decode(&bytes).ok_or_else(|| invalid(reason))?;

            let unread = by_time(unpassed(wanted, &cursor));
            return Ok(Beginning::before(&unread, cursor, topics, log));
        }
        Some(Start::SinceMs(age_ms)) => {
            let recent = wanted.filter(|run| run.first.age_ms(now.boot_ms) <= age_ms);
            (by_time(recent.filter(is_original)), age_ms)
        }
        Some(Start::Last(count @ 1..)) => (last(by_time(wanted.filter(is_original)), count), 0),
        None if is_once => {
            (by_time(wanted.filter(is_original).filter(|run| !log.is_replaced(run.first))), 0)
        }
        Some(Start::Last(0)) | None => (Vec::new(), 0),
    };

    let mut cursor = at_end(&earlier, log);
    cursor.agents = log.continuity.named().into();
    cursor.began = log.continuity.own().map(|own| (own, now.wall_ms));
    // The messages that the agent is still fetching are no news, if they are older than all that the subscriber asks for.
    let fetched = earlier.iter().filter_map(|run| run.first.fetched_from_ms());
    cursor.since_ms = (log.catch_up != CatchUp::Complete)
        .then(|| fetched.fold(now.wall_ms.saturating_sub(age_ms), u64::min));

    let published = earlier.iter().map(|run| run.first.block.published_ms());
    let first = earlier.first().filter(|_| !is_timed).map(|run| run.first.place());
    let before_first =
        first.map(|(instance, first)| (instance, iter::once(0..first.start.max(1)).collect()));
    let period = Some(Period {
        ms: published.fold(ms_before(now.boot_ms, age_ms), i64::min),
        earlier: before_first.into_iter().collect(),
    });
    Ok(Beginning { next: log.end(), period, ..Beginning::before(&earlier, cursor, topics, log) })
}

impl Beginning {
    /// Moves a cursor back, before a backlog and the entries on other topics between its messages.
    fn before(
        backlog: &[Run<'_>],
        mut cursor: Cursor,
        topics: Option<&Topics>,
        log: &Stored,
    ) -> Self {
        let wanted = sequences(backlog.iter().copied());
        let span = |run: &Run<'_>| {
            let ranges = wanted.get(&run.first.instance())?;
            Some(ranges.front()?.start..ranges.back()?.end)
        };
        let others = log.runs().filter(|run| !is_wanted(topics, run.first.topic()));
        let others = others.filter(|run| span(run).is_some_and(|it| run.first.sequence() < it.end));

        // A subscriber that stops within the backlog may later hear that the other entries are missing. So a cursor keeps
        // them passed for as long as that costs few ranges.
        let is_scattered = wanted.values().map(VecDeque::len).sum::<usize>() > JUMPS_MAX;
        let is_within = |run: &Run<'_>| span(run).is_some_and(|it| it.start < run.first.sequence());
        let (mut others, kept): (Vec<_>, Vec<_>) =
            others.partition(|run| is_scattered && is_within(run));

        // The subscriber may stop right after its backlog, and must not leave holes between its messages.
        others.extend(unpassed(kept.into_iter(), &cursor));

        for (instance, ranges) in sequences(backlog.iter().chain(&others).copied()) {
            if let Some(passed) = cursor.passed.get_mut(&instance) {
                for range in ranges {
                    passed.remove(range);
                }
            }
        }

        let backlog = joined(backlog.iter().map(|run| run.numbers()));
        Self { cursor, backlog, unwanted: sequences(others), next: 0, period: None }
    }
}

/// The cursor that has passed all known rumors. The other copies of the backlog do not stand for its messages.
fn at_end(backlog: &[Run<'_>], log: &Stored) -> Cursor {
    let known = log.streams.iter().map(|(instance, stream)| (*instance, stream.known.clone()));
    let mut cursor = Cursor { passed: known.collect(), ..Cursor::default() };

    for entry in backlog.iter().filter(|run| log.has_copies(**run)).flat_map(|run| run.entries()) {
        let place = entry.place();
        let copies = log.copies_of(entry).iter().filter(|copy| **copy != place);
        cursor.copies.extend(copies.map(|(instance, sequences)| (*instance, sequences.start)));
    }
    cursor
}

fn unpassed<'a>(runs: impl Iterator<Item = Run<'a>>, cursor: &Cursor) -> Vec<Run<'a>> {
    let none = RangeSet::new();
    let passed = |run: Run<'_>| cursor.passed.get(&run.first.instance()).unwrap_or(&none);
    runs.flat_map(|run| run.unpassed_parts(passed(run))).collect()
}

/// Sorts entries by the time of their publication. An agent that catches up gets them in another order.
fn by_time<'a>(runs: impl IntoIterator<Item = Run<'a>>) -> Vec<Run<'a>> {
    let mut runs = Vec::from_iter(runs);
    runs.sort_by_key(|Run { first, .. }| (first.block.time_ms, first.instance(), first.sequence()));
    runs
}

/// Keeps this number of entries at the end.
fn last(mut runs: Vec<Run<'_>>, count: u64) -> Vec<Run<'_>> {
    let mut excess = runs.iter().map(|run| run.count).sum::<u64>().saturating_sub(count);
    runs.retain_mut(|run| {
        let rest = run.skip(excess);
        excess = excess.saturating_sub(run.count);
        rest.map(|rest| *run = rest).is_some()
    });
    runs
}

fn sequences<'a>(runs: impl IntoIterator<Item = Run<'a>>) -> Sequences {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for run in runs {
        all.entry(run.first.instance()).or_default().push(run.sequences());
    }

    let sorted = all.into_iter().map(|(instance, mut ranges)| {
        ranges.sort_by_key(|range| range.start);
        (instance, joined(ranges))
    });
    sorted.collect()
}

/// Joins each range with those that follow it directly.
fn joined(ranges: impl IntoIterator<Item = Range<u64>>) -> VecDeque<Range<u64>> {
    let mut joined = VecDeque::<Range<u64>>::new();
    for range in ranges {
        match joined.back_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => joined.push_back(range),
        }
    }
    joined
}
