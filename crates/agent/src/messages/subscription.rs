//! Streams rumors to subscribers. `Listen` reads the rumor log and moves a cursor through it.

mod start;
mod values;

use super::rumor_log::{Entry, Now, RumorLog, Stored, time_of, with_stamp};
use futures_util::{Stream, StreamExt as _, stream};
use rangemap::RangeSet;
use roundelay::{InstanceId, Node, Topic};
use roundelay_client::api::{
    cursor::{Cursor, instance_bytes},
    invalid, topic,
    v1::{
        self, CatchUp,
        listen_request::{Start, Topics},
    },
};
use start::Beginning;
use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    time::Duration,
};
use tokio::time::timeout;
use tonic::Status;
use values::Tracking;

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
    if let Some(topics) = &request.topics {
        topics.validate().map_err(invalid)?;
    }

    let wants_earlier = request.start.is_some() || request.once;
    let log = if wants_earlier { log.open_caught_up().await } else { log.open().await };
    let mut subscription = Subscription::new(request, &log.borrow(), Now::read())?;

    // The agent may stop before it has caught up, to return to its previous group. The client then calls again.
    subscription.is_complete = wants_earlier && log.borrow().has_ended;
    let first = (!subscription.is_complete)
        .then(|| subscription.take_event(&log.borrow(), Now::read().boot_ms));

    let events = stream::unfold((subscription, log), |(mut subscription, mut log)| async {
        while !subscription.is_complete {
            let (event, has_work, has_ended) = {
                let stored = log.borrow_and_update();
                let event = subscription.step(&stored, Now::read().boot_ms);
                (event, subscription.has_work(&stored), stored.has_ended)
            };
            match event {
                Some(event) => return Some((event, (subscription, log))),
                None if has_work => tokio::task::yield_now().await,
                None if has_ended => break,
                None if subscription.needs_timer() => {
                    timeout(TICK, log.changed()).await.unwrap_or(Ok(())).ok()?;
                }
                None => log.changed().await.ok()?,
            }
        }
        None
    });
    Ok(stream::iter(first).chain(events))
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
        let rumor = loop {
            match rumors.next().await? {
                Ok(rumor) => break rumor,
                Err(lagged) => missed += lagged.0,
            }
        };

        let stamp = rumor.stamp();
        let rumor = v1::Rumor {
            origin: rumor.origin,
            sequence: rumor.sequence,
            hops: rumor.hops,
            payload: rumor.payload,
            missed,
            topic: rumor.topic.to_string(),
            instance: instance_bytes(rumor.life),
            time_ms: time_of(&stamp, Now::read()),
            ..v1::Rumor::default()
        };
        Some((with_stamp(rumor, &stamp), rumors))
    }))
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Subscription {
    topics: Option<Topics>,
    is_fifo: bool,
    batch: usize,
    cursor: Cursor,
    /// The entries to examine first.
    backlog: VecDeque<u64>,
    /// The next entry to examine after those.
    next: u64,
    /// The entry at which the call ends, if it does.
    end: Option<u64>,
    is_complete: bool,
    /// The last change of a value that was examined. None if the subscriber takes values for ordinary messages.
    last_change: Option<u64>,
    /// Set if the subscriber keeps the versions of its values itself.
    tracking: Option<Tracking>,
    /// Whether the subscriber is still getting the rumors from the time when it was away.
    is_resuming: bool,
    /// Whether the agent is still learning of the rumors that were gone before this subscription began.
    ignores_gaps: bool,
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
    fn new(request: v1::ListenRequest, log: &Stored, now: Now) -> Result<Self, Status> {
        let v1::ListenRequest { topics, start, fifo: is_fifo, batch, values, once, tracks_values } =
            request;
        let is_new = !matches!(start, Some(Start::Cursor(_)));
        let Beginning { mut cursor, backlog, next } =
            start::find(start, once, topics.as_ref(), log, now)?;
        let tracking = (values && tracks_values).then(|| Tracking::new(&mut cursor, log));

        Ok(Self {
            topics,
            is_fifo,
            batch: batch.max(1) as usize,
            ignores_gaps: is_new && cursor.since_ms.is_some(),
            cursor,
            backlog,
            next,
            end: once.then(|| log.end()),
            last_change: values.then_some(0),
            tracking,
            is_resuming: !is_new,
            started_ms: now.boot_ms,
            ..Self::default()
        })
    }

    /// Examines further entries. Returns an event if there is something to report.
    fn step(&mut self, log: &Stored, now_ms: u64) -> Option<v1::ListenEvent> {
        let has_lost_more = self.losses != Some(log.losses);
        let is_behind = self.next < log.first || !self.backlog.is_empty();
        if has_lost_more || (is_behind && self.dropped != log.dropped) {
            self.find_gaps(log);
        }

        self.examine_backlog(log);
        if self.backlog.is_empty() {
            self.next = self.examine_entries(log);
        }

        let mut waiting = std::mem::take(&mut self.waiting);
        waiting.retain(|instance, waiting| {
            self.release(*instance, waiting, log, now_ms);
            !waiting.entries.is_empty()
        });
        self.waiting = waiting;

        if !self.has_entries(log) {
            self.on_end_of_log(log);
        }
        self.is_complete = self.end.is_some() && !self.has_work(log) && self.waiting.is_empty();

        let is_due = self.has_moved && now_ms >= self.reported_ms + PROGRESS_MS;
        let has_news = !self.event.rumors.is_empty()
            || !self.event.gaps.is_empty()
            || self.event.kept_values > 0;
        (has_news || is_due || self.is_complete).then(|| self.take_event(log, now_ms))
    }

    fn take_event(&mut self, log: &Stored, now_ms: u64) -> v1::ListenEvent {
        self.shorten_cursor(log, now_ms);
        self.has_moved = false;
        self.reported_ms = now_ms;
        self.bytes = 0;

        v1::ListenEvent {
            cursor: self.encode_cursor(),
            catch_up: log.catch_up.into(),
            is_last: self.is_complete,
            ..std::mem::take(&mut self.event)
        }
    }

    /// Whether the next step can make progress without a change of the log.
    fn has_work(&self, log: &Stored) -> bool {
        self.has_entries(log) || self.has_new_values(log) || self.can_compare_values(log)
    }

    fn has_entries(&self, log: &Stored) -> bool {
        !self.backlog.is_empty() || self.next < self.end.unwrap_or(log.end())
    }

    /// Whether an event becomes due without a change of the log.
    fn needs_timer(&self) -> bool {
        self.has_moved || !self.waiting.is_empty()
    }

    fn on_end_of_log(&mut self, log: &Stored) {
        if self.has_new_values(log) {
            self.examine_values(log);
        }
        if self.can_compare_values(log) {
            self.compare_values(log);
        }

        self.is_resuming &= log.catch_up != CatchUp::Complete;
        if log.catch_up == CatchUp::Complete && self.cursor.since_ms.take().is_some() {
            self.ignores_gaps = false;
            self.has_moved = true;
        }
    }

    fn examine_backlog(&mut self, log: &Stored) {
        for _ in 0..STEP_ENTRIES {
            let Some(&number) = self.backlog.front() else { return };
            if log.get(number).is_some_and(|entry| !self.examine(number, entry, log)) {
                return;
            }
            self.backlog.pop_front();
        }
    }

    /// Handles the entries of one step. Returns the number of the first one that is left.
    fn examine_entries(&mut self, log: &Stored) -> u64 {
        let end = self.end.unwrap_or(log.end());
        let entries = log.starting_at(self.next).take_while(|(number, _)| *number < end);

        for (count, (number, entry)) in entries.enumerate() {
            if count == STEP_ENTRIES || !self.examine(number, entry, log) {
                return number;
            }
        }
        end
    }

    /// Handles the next entry. Returns false if it has to wait for the next event.
    fn examine(&mut self, number: u64, entry: Entry<'_>, log: &Stored) -> bool {
        let (instance, sequences) = entry.place();
        let is_too_old = self
            .cursor
            .since_ms
            .is_some_and(|since| entry.fetched_from_ms().is_some_and(|ms| ms < since));
        let is_wanted = is_wanted(self.topics.as_ref(), entry.topic()) && !is_too_old;
        let is_fifo = self.is_fifo;

        let passed = self.passed(instance, log);
        if passed.contains(&entry.sequence()) {
            self.recall_copy(entry, log);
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

    /// Adds a rumor to the event, unless the subscriber has had it in another form. Returns false if the event is full.
    fn deliver(&mut self, entry: Entry<'_>, log: &Stored) -> bool {
        if self.is_old_value(entry, log) {
            self.has_moved = true;
        } else if self.has_passed_copy(entry, log) {
            self.cursor.copies.insert((entry.instance(), entry.sequences().start));
            self.note_value(entry);
            self.has_moved = true;
        } else if self.prefers_table(entry, log) {
            self.has_moved = true;
        } else if self.make_room(entry.bytes()) {
            self.event.rumors.push(entry.to_rumor());
            self.note_value(entry);
        } else {
            return false;
        }

        self.passed(entry.instance(), log).insert(entry.sequences());
        true
    }

    /// Counts a rumor of this size towards the event. Returns false if it does not fit.
    fn make_room(&mut self, bytes: usize) -> bool {
        let count = self.event.rumors.len();
        let fits = count == 0 || count < self.batch && self.bytes + bytes <= EVENT_BYTES;
        if fits {
            self.bytes += bytes;
        }
        fits
    }

    /// Whether the publisher has repeated this message, and the subscriber has passed it at another place.
    fn has_passed_copy(&self, entry: Entry<'_>, log: &Stored) -> bool {
        log.copies_of(entry).iter().any(|(instance, sequences)| {
            self.cursor.passed.get(instance).is_some_and(|it| it.contains(&sequences.start))
                && !self.cursor.copies.contains(&(*instance, sequences.start))
        })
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
                if now_ms < waiting.since_ms + FIFO_MS || self.has_entries(log) {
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
            for gone in stream.gone.iter().cloned() {
                if self.ignores_gaps {
                    self.passed(*instance, log).insert(gone);
                } else {
                    self.skip(*instance, gone, log);
                }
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
        let Cursor { passed, horizon, copies, .. } = &mut self.cursor;
        let excess = passed.len().saturating_sub(INSTANCES_MAX);
        let has_caught_up = now_ms >= self.started_ms + CATCH_UP_MS;

        copies.retain(|(instance, sequence)| {
            log.streams.get(instance).map_or(!has_caught_up, |it| !it.gone.contains(sequence))
        });
        let expired = passed.extract_if(.., |instance, passed| match log.streams.get(instance) {
            Some(stream) => stream.is_expired() && stream.gone == *passed,
            None => has_caught_up,
        });
        *horizon = expired.take(excess).map(|(instance, _)| instance).max().max(*horizon);
    }
}

fn is_wanted(topics: Option<&Topics>, topic: &Topic) -> bool {
    topics.is_none_or(|topics| topics.matches(topic.as_str()))
}

#[cfg(test)]
mod tests;
