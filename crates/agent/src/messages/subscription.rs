//! Streams rumors to subscribers. `Listen` reads the rumor log and moves a cursor through it.

use super::rumor_log::{Entry, RumorLog, Stored, now_ms};
use futures_util::{Stream, StreamExt as _, stream};
use rangemap::RangeSet;
use roundelay::{InstanceId, Node};
use roundelay_client::api::{
    cursor::{Cursor, instance_bytes},
    invalid, topic,
    v1::{
        self,
        listen_request::{Start, Topics},
    },
};
use std::{collections::BTreeMap, ops::Range, time::Duration};
use tokio::time::timeout;
use tonic::Status;

/// The size limit of an event with several rumors, in bytes.
const EVENT_BYTES: usize = 1 << 20;
/// The most entries that are examined before other calls get their turn.
const STEP_ENTRIES: usize = 4096;
/// The shortest time between events that have only a cursor.
const PROGRESS_MS: u64 = 2_000;
/// How often a subscription that waits for a time looks at the clock.
const TICK: Duration = Duration::from_secs(1);
/// How long rumors wait for an earlier one of their origin.
const FIFO_MS: u64 = 10_000;
/// A cursor with more instances omits those whose rumors have expired.
const INSTANCES_MAX: usize = 1024;
/// After this time, a restarted agent knows every instance whose rumors are still retained.
const CATCH_UP_MS: u64 = 600_000;

/// The events for a subscriber, until the node stops.
pub(crate) async fn listen(
    log: &RumorLog,
    request: v1::ListenRequest,
) -> Result<impl Stream<Item = v1::ListenEvent> + use<>, Status> {
    let log = log.open().await;
    let is_new = !matches!(request.start, Some(Start::Cursor(_)));
    let mut subscription = Subscription::new(request, &log.borrow(), now_ms())?;
    if is_new {
        subscription.shorten_cursor(&log.borrow(), now_ms());
    }

    let first = v1::ListenEvent { cursor: subscription.cursor.encode(), ..Default::default() };
    let events = stream::unfold((subscription, log), |(mut subscription, mut log)| async {
        loop {
            let (event, end, has_ended) = {
                let stored = log.borrow_and_update();
                (subscription.step(&stored, now_ms()), stored.end(), stored.has_ended)
            };
            match event {
                Some(event) => return Some((event, (subscription, log))),
                None if subscription.next < end => tokio::task::yield_now().await,
                None if has_ended => return None,
                None if subscription.needs_timer() => {
                    timeout(TICK, log.changed()).await.unwrap_or(Ok(())).ok()?;
                }
                None => log.changed().await.ok()?,
            }
        }
    });
    Ok(stream::iter([first]).chain(events))
}

/// The rumors for the older `Subscribe` call, which reads from the node and cannot be resumed.
pub(crate) fn subscribe(
    node: &Node,
    request: v1::SubscribeRequest,
) -> Result<impl Stream<Item = v1::Rumor> + use<>, Status> {
    let rumors = match request.topic.as_deref().map(topic).transpose().map_err(invalid)? {
        topic if request.fifo => node.subscribe_fifo(topic),
        Some(topic) => node.subscribe(topic),
        None => node.subscribe_all(),
    };

    Ok(stream::unfold(rumors, |mut rumors| async {
        let mut missed = 0;
        let roundelay::Rumor { origin, life: instance, sequence, hops, topic, payload } = loop {
            match rumors.next().await? {
                Ok(rumor) => break rumor,
                Err(lagged) => missed += lagged.0,
            }
        };

        let topic = topic.to_string();
        let instance = instance_bytes(instance);
        Some((v1::Rumor { origin, sequence, hops, payload, missed, topic, instance }, rumors))
    }))
}

#[derive(Default)]
struct Subscription {
    topics: Option<Topics>,
    is_fifo: bool,
    batch: usize,
    cursor: Cursor,
    /// The next entry to examine.
    next: u64,
    /// The losses and dropped entries of the log when gaps were last searched.
    losses: Option<u64>,
    dropped: u64,
    waiting: BTreeMap<InstanceId, Waiting>,
    /// The next event, and the size of its rumors.
    event: v1::ListenEvent,
    bytes: usize,
    /// Whether the cursor differs from that of the last event.
    has_moved: bool,
    reported_ms: u64,
    started_ms: u64,
}

/// The rumors of an instance that have overtaken an earlier one.
#[derive(Default)]
struct Waiting {
    /// The numbers of their entries, by their first sequence number.
    entries: BTreeMap<u64, u64>,
    /// The first missing sequence number, and since when it is the first.
    missing: u64,
    since_ms: u64,
}

impl Subscription {
    fn new(request: v1::ListenRequest, log: &Stored, now_ms: u64) -> Result<Self, Status> {
        let v1::ListenRequest { topics, start, fifo: is_fifo, batch } = request;
        if let Some(topics) = &topics {
            topics.validate().map_err(invalid)?;
        }

        let (cursor, next) = match start {
            Some(Start::Cursor(bytes)) => {
                let reason = "the cursor is invalid; pass the cursor of an event unchanged";
                (Cursor::decode(&bytes).ok_or_else(|| invalid(reason))?, 0)
            }
            Some(Start::SinceMs(age)) => {
                let since = now_ms.saturating_sub(age);
                let older = log.starting_at(0).rfind(|(_, entry)| entry.arrived_ms < since);
                before(log, older.map_or(0, |(number, _)| number + 1))
            }
            Some(Start::Last(count @ 1..)) => {
                let all = log.starting_at(0).rev();
                let mut wanted = all.filter(|(_, entry)| is_wanted(topics.as_ref(), entry));
                before(log, wanted.nth((count - 1) as usize).map_or(0, |(number, _)| number))
            }
            Some(Start::Last(0)) | None => before(log, log.end()),
        };

        Ok(Self {
            topics,
            is_fifo,
            batch: batch.max(1) as usize,
            cursor,
            next,
            reported_ms: now_ms,
            started_ms: now_ms,
            ..Self::default()
        })
    }

    /// Examines further entries. Returns an event if there is something to report.
    fn step(&mut self, log: &Stored, now_ms: u64) -> Option<v1::ListenEvent> {
        let has_lost_more = self.losses != Some(log.losses);
        let has_fallen_behind = self.next < log.first && self.dropped != log.dropped;
        if has_lost_more || has_fallen_behind {
            self.find_gaps(log);
        }

        self.next = self.examine_entries(log);

        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.retain(|instance, waiting| {
            self.release(*instance, waiting, log, now_ms);
            !waiting.entries.is_empty()
        });
        self.waiting = waiting;

        let is_due = self.has_moved && now_ms >= self.reported_ms + PROGRESS_MS;
        if self.event.rumors.is_empty() && self.event.gaps.is_empty() && !is_due {
            return None;
        }

        self.shorten_cursor(log, now_ms);
        self.has_moved = false;
        self.reported_ms = now_ms;
        self.bytes = 0;
        Some(v1::ListenEvent { cursor: self.cursor.encode(), ..std::mem::take(&mut self.event) })
    }

    /// Whether an event becomes due without a change of the log.
    fn needs_timer(&self) -> bool {
        self.has_moved || !self.waiting.is_empty()
    }

    /// Handles the entries of one step. Returns the number of the first one that is left.
    fn examine_entries(&mut self, log: &Stored) -> u64 {
        for (count, (number, entry)) in log.starting_at(self.next).enumerate() {
            if count == STEP_ENTRIES || !self.examine(number, entry, log) {
                return number;
            }
        }
        log.end()
    }

    /// Handles the next entry. Returns false if it has to wait for the next event.
    fn examine(&mut self, number: u64, entry: &Entry, log: &Stored) -> bool {
        let instance = entry.origin.instance;
        let sequences = entry.sequences();
        let is_wanted = is_wanted(self.topics.as_ref(), entry);
        let is_fifo = self.is_fifo;

        let passed = self.passed(instance, log);
        if passed.contains(&(sequences.end - 1)) {
            return true;
        }

        if !is_wanted {
            passed.insert(sequences);
            self.has_moved = true;
        } else if is_fifo && passed.gaps(&(1..sequences.start)).next().is_some() {
            self.waiting.entry(instance).or_default().entries.insert(sequences.start, number);
        } else {
            return self.deliver(entry, log);
        }
        true
    }

    /// Adds a rumor to the event, unless that is full.
    fn deliver(&mut self, entry: &Entry, log: &Stored) -> bool {
        let count = self.event.rumors.len();
        let fits = count == 0 || count < self.batch && self.bytes + entry.bytes() <= EVENT_BYTES;
        if fits {
            self.bytes += entry.bytes();
            self.event.rumors.push(entry.to_rumor());
            self.passed(entry.origin.instance, log).insert(entry.sequences());
        }
        fits
    }

    /// Delivers the rumors whose predecessors have arrived, or have not arrived in time.
    fn release(&mut self, instance: InstanceId, waiting: &mut Waiting, log: &Stored, now_ms: u64) {
        while let Some((&sequence, &number)) = waiting.entries.first_key_value() {
            let Some(entry) = log.get(number) else {
                waiting.entries.retain(|_, number| log.get(*number).is_some());
                self.find_gaps(log);
                continue;
            };

            if let Some(missing) = self.passed(instance, log).gaps(&(1..sequence)).next() {
                if waiting.missing != missing.start {
                    waiting.missing = missing.start;
                    waiting.since_ms = now_ms;
                }
                // The missing rumor may be among the entries that were not examined yet.
                if now_ms < waiting.since_ms + FIFO_MS || self.next < log.end() {
                    return;
                }
                self.skip(instance, 1..sequence, log);
            }

            if !self.deliver(entry, log) {
                return;
            }
            waiting.entries.pop_first();
        }
    }

    /// Reports the rumors that are gone and that the subscriber has not passed.
    fn find_gaps(&mut self, log: &Stored) {
        self.losses = Some(log.losses);
        self.dropped = log.dropped;

        for (instance, stream) in &log.streams {
            for gone in stream.gone.iter() {
                self.skip(*instance, gone.clone(), log);
            }
        }
    }

    /// Passes these rumors, and reports those that the subscriber has not received.
    fn skip(&mut self, instance: InstanceId, sequences: Range<u64>, log: &Stored) {
        let passed = self.passed(instance, log);
        let count: u64 = passed.gaps(&sequences).map(|gap| gap.end - gap.start).sum();
        passed.insert(sequences);
        if count == 0 {
            return;
        }

        let Some(stream) = log.streams.get(&instance) else { return };
        let origin = &stream.origin.name;
        match self.event.gaps.last_mut() {
            Some(gap) if gap.origin == *origin => gap.count += count,
            _ => self.event.gaps.push(v1::Gap { origin: origin.clone(), count }),
        }
    }

    fn passed(&mut self, instance: InstanceId, log: &Stored) -> &mut RangeSet<u64> {
        let was_omitted = Some(instance) <= self.cursor.horizon;
        self.cursor.passed.entry(instance).or_insert_with(|| match log.streams.get(&instance) {
            Some(stream) if was_omitted => stream.gone.clone(),
            _ => RangeSet::new(),
        })
    }

    /// Keeps the cursor from growing with every restart of a publisher.
    fn shorten_cursor(&mut self, log: &Stored, now_ms: u64) {
        let Cursor { passed, horizon } = &mut self.cursor;
        let excess = passed.len().saturating_sub(INSTANCES_MAX);
        let has_caught_up = now_ms >= self.started_ms + CATCH_UP_MS;

        let expired = passed.extract_if(.., |instance, passed| match log.streams.get(instance) {
            Some(stream) => stream.is_expired() && stream.gone == *passed,
            None => has_caught_up,
        });
        *horizon = expired.take(excess).map(|(instance, _)| instance).max().max(*horizon);
    }
}

fn is_wanted(topics: Option<&Topics>, entry: &Entry) -> bool {
    topics.is_none_or(|topics| topics.matches(entry.topic.as_str()))
}

/// The cursor before the entry with this number, and that number.
fn before(log: &Stored, number: u64) -> (Cursor, u64) {
    let known = log.streams.iter().map(|(instance, stream)| (*instance, stream.known.clone()));
    let mut cursor = Cursor { passed: known.collect(), horizon: None };
    for (_, entry) in log.starting_at(number) {
        cursor.passed.entry(entry.origin.instance).or_default().remove(entry.sequences());
    }
    (cursor, number)
}

#[cfg(test)]
mod tests;
