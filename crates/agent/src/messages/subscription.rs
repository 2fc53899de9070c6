//! Streams rumors to subscribers. `Listen` reads the rumor log and moves a cursor through it.

mod end;
mod gaps;
mod start;
mod values;

use super::rumor_log::{Entry, Interest, Now, RumorLog, Run, Stored, time_of, with_stamp};
use end::End;
use futures_util::{Stream, StreamExt as _, stream};
use gaps::{Gaps, Withheld};
use rangemap::RangeSet;
use roundelay::{InstanceId, Node, Topic};
use roundelay_client::api::{
    cursor::{Cursor, instance_bytes},
    invalid, refused, topic,
    v1::{
        self, CatchUp,
        listen_request::{Start, Topics},
    },
};
use start::{Beginning, Period, Sequences};
use std::{
    collections::{BTreeMap, VecDeque},
    mem::take,
    ops::Range,
    time::Duration,
};
use tokio::time::timeout;
use tonic::{Code, Status};
use values::Tracking;

/// The size limit of an event with several rumors, in bytes.
const EVENT_BYTES: usize = 1 << 20;
/// The most jumps between the sequence numbers in an event. A client that saves its progress within the event needs a
/// range in its cursor for each of them.
const JUMPS_MAX: usize = 128;
/// The most blocks or values that are examined before other calls get their turn.
const STEP_MAX: usize = 4096;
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

const FORGOTTEN_END: &str = "the agent no longer knows all messages that it had when this reader began, so the \
                             output is incomplete; a group forgets its published messages when all of its agents stop";

/// The events for a subscriber, until the node stops.
pub(crate) async fn listen(
    log: &RumorLog,
    request: v1::ListenRequest,
) -> Result<impl Stream<Item = v1::ListenEvent> + use<>, Status> {
    if let Some(topics) = &request.topics {
        topics.validate().map_err(invalid)?;
    }

    let wants_earlier = request.start.is_some() || request.once;
    let mut log = if wants_earlier { log.open_caught_up().await } else { log.open().await };
    // Otherwise its last cursor might name only this instance, which a crash would leave without a witness.
    if request.once {
        drop(log.wait_for(|it| it.has_ended || !it.awaits_first_answers()).await);
    }
    // The other agents may know what has happened in the period.
    let awaits_period = |it: &Stored| {
        it.is_surveying() && is_period_unknown(request.start.as_ref(), it, Now::read())
    };
    drop(log.wait_for(|it| it.has_ended || !awaits_period(it)).await);

    let mut subscription = Subscription::new(request.clone(), &log.borrow(), Now::read())?;

    // The end of a call has to include the messages that only other agents remember.
    if request.once && subscription.is_uncovered {
        drop(log.wait_for(|it| it.has_ended || !subscription.awaits_survey(it)).await);
        subscription = Subscription::new(request, &log.borrow(), Now::read())?;
    }

    // The agent may stop before it has caught up, to return to its previous group. The client then calls again.
    subscription.is_complete = wants_earlier && log.borrow().has_ended;
    if !subscription.is_complete && !subscription.knows_end(&log.borrow()) {
        return Err(refused(Code::OutOfRange, FORGOTTEN_END));
    }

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

/// The rumors for the `Subscribe` call, which reads from the node and cannot be resumed.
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
    batch: u64,
    takes_blocks: bool,
    cursor: Cursor,
    /// The entries to examine first.
    backlog: VecDeque<Range<u64>>,
    /// The entries on other topics that the cursor passes together with those.
    unwanted: Sequences,
    /// The next entry to examine after those.
    next: u64,
    /// Set if the call ends.
    end: Option<End>,
    is_complete: bool,
    /// The last change of a value that was examined. None if the subscriber takes values for ordinary messages.
    last_change: Option<u64>,
    /// Set if the subscriber keeps the versions of its values itself.
    tracking: Option<Tracking>,
    /// Whether the subscriber is still getting the rumors from the time when it was away.
    is_resuming: bool,
    /// Whether messages of that time may be gone without a trace, and the subscriber has not heard that yet.
    is_uncovered: bool,
    /// The subscriber wants no messages from before this time on the boot clock.
    began_ms: Option<i64>,
    /// The gaps for the next event, and those that may be older than the subscription.
    gaps: Gaps,
    withheld: Option<Withheld>,
    /// The losses and dropped entries of the log when gaps were last searched.
    losses: Option<u64>,
    dropped: u64,
    waiting: BTreeMap<InstanceId, Waiting>,
    /// The next event, and how full it is.
    event: v1::ListenEvent,
    fill: Fill,
    /// Whether the cursor differs from that of the last event.
    has_moved: bool,
    reported_ms: u64,
    started_ms: u64,
}

/// The content of an event.
#[derive(Default)]
struct Fill {
    messages: u64,
    bytes: usize,
    jumps: usize,
    /// The sequence number that would follow the last message of each instance.
    ends: BTreeMap<InstanceId, u64>,
}

/// The rumors of an instance that have overtaken an earlier one.
#[derive(Default)]
struct Waiting {
    /// The numbers of their entries, by their first sequence number.
    entries: BTreeMap<u64, Range<u64>>,
    /// The first missing sequence number, and since when it is the first.
    missing: u64,
    since_ms: u64,
}

impl Subscription {
    fn new(request: v1::ListenRequest, log: &Stored, now: Now) -> Result<Self, Status> {
        let v1::ListenRequest {
            topics,
            start,
            fifo,
            batch,
            values,
            once,
            tracks_values,
            blocks,
            end,
        } = request;
        let wants_earlier = once || !matches!(start, None | Some(Start::Last(0)));
        let is_unknown = is_period_unknown(start.as_ref(), log, now);
        let Beginning { mut cursor, backlog, unwanted, next, period } =
            start::find(start, once, topics.as_ref(), log, now)?;

        let tracking = (values && tracks_values).then(|| Tracking::new(&mut cursor, log));
        let end = once.then(|| End::new(&end, &cursor, log)).transpose()?;
        let interest = Interest { topics: topics.as_ref(), has_values: values };
        let lacks_some = |it: &Period| !log.is_whole(it.since(), interest, now.boot_ms);
        let event = v1::ListenEvent {
            is_incomplete: is_unknown || (wants_earlier && period.as_ref().is_some_and(lacks_some)),
            end: end.as_ref().map_or_default(End::encode),
            ..<_>::default()
        };

        let is_resuming = period.is_none();
        let withheld = period.filter(|_| log.catch_up != CatchUp::Complete).map(Withheld::during);

        Ok(Self {
            topics,
            is_fifo: fifo,
            batch: batch.max(1).into(),
            takes_blocks: blocks,
            is_uncovered: is_resuming && !log.continuity.covers(&cursor),
            began_ms: gaps::beginning(&cursor, log, now),
            cursor,
            backlog,
            unwanted,
            next,
            withheld,
            event,
            end,
            last_change: values.then_some(0),
            tracking,
            is_resuming,
            started_ms: now.boot_ms,
            ..Self::default()
        })
    }

    /// Examines further entries. Returns an event if there is something to report.
    fn step(&mut self, log: &Stored, now_ms: u64) -> Option<v1::ListenEvent> {
        if self.awaits_survey(log) {
            return None;
        }
        self.is_uncovered = self.is_uncovered && !log.continuity.covers(&self.cursor);

        let has_lost_more = self.losses != Some(log.losses);
        let is_behind = self.next < log.first || !self.backlog.is_empty();
        if has_lost_more || (is_behind && self.dropped != log.dropped) {
            self.find_gaps(log);
        }

        let mut steps = STEP_MAX;
        self.examine_backlog(&mut steps, log);
        if self.backlog.is_empty() {
            self.next = self.examine_entries(self.next..self.end_in(log), &mut steps, log);
        }

        let mut waiting = take(&mut self.waiting);
        waiting.retain(|instance, waiting| {
            self.release(*instance, waiting, log, now_ms);
            !waiting.entries.is_empty()
        });
        self.waiting = waiting;

        if !self.has_entries(log) {
            self.on_end_of_log(log);
        }
        self.check_continuity(log);
        self.is_complete = self.end.is_some() && !self.has_work(log) && self.waiting.is_empty();

        let is_due = self.has_moved && now_ms >= self.reported_ms + PROGRESS_MS;
        let has_news =
            !self.event.rumors.is_empty() || !self.gaps.0.is_empty() || self.event.kept_values > 0;
        (has_news || is_due || self.is_complete).then(|| self.take_event(log, now_ms))
    }

    fn take_event(&mut self, log: &Stored, now_ms: u64) -> v1::ListenEvent {
        self.shorten_cursor(log, now_ms);
        self.has_moved = false;
        self.reported_ms = now_ms;
        self.fill = Fill::default();

        let mut rumors = take(&mut self.event.rumors);
        for value in rumors.iter_mut().filter(|rumor| !rumor.version.is_empty()) {
            value.may_be_old = !log.is_current;
        }
        if !self.takes_blocks {
            rumors = rumors.into_iter().flat_map(v1::Rumor::into_messages).collect();
        }

        v1::ListenEvent {
            gaps: take(&mut self.gaps).0.into_values().collect(),
            rumors,
            cursor: self.cursor_for_client(),
            catch_up: log.catch_up.into(),
            is_last: self.is_complete,
            ..take(&mut self.event)
        }
    }

    /// Whether the next step can make progress without a change of the log.
    fn has_work(&self, log: &Stored) -> bool {
        let has_news =
            self.has_entries(log) || self.has_new_values(log) || self.can_compare_values(log);
        has_news && !self.awaits_survey(log)
    }

    fn has_entries(&self, log: &Stored) -> bool {
        !self.backlog.is_empty() || self.next < self.end_in(log)
    }

    fn end_in(&self, log: &Stored) -> u64 {
        self.end.as_ref().map_or(log.end(), |end| end.number)
    }

    fn knows_end(&self, log: &Stored) -> bool {
        self.end.as_ref().is_none_or(|end| end.is_known(&self.cursor, log))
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

        let has_caught_up = log.catch_up == CatchUp::Complete;
        if has_caught_up || self.end.is_some() {
            self.settle_gaps(log);
        }
        if has_caught_up {
            self.is_resuming = false;
            self.has_moved |= self.cursor.since_ms.take().is_some();
        }
    }

    fn examine_backlog(&mut self, steps: &mut usize, log: &Stored) {
        while let Some(numbers) = self.backlog.front().cloned() {
            let next = self.examine_entries(numbers.clone(), steps, log);
            if next < numbers.end {
                self.backlog[0].start = next;
                return;
            }
            self.backlog.pop_front();
        }

        for (instance, ranges) in take(&mut self.unwanted) {
            self.passed(instance, log).extend(ranges);
        }
    }

    /// Handles entries while the event has room, and steps are left. Returns the number of the first one that is left.
    fn examine_entries(&mut self, mut numbers: Range<u64>, steps: &mut usize, log: &Stored) -> u64 {
        while let Some(run) = log.first_run(numbers.clone()) {
            let handled = if *steps > 0 { self.examine(run, log) } else { None };
            let Some(handled) = handled else { return run.numbers().start };

            *steps -= 1;
            numbers.start = handled.numbers().end;
        }
        numbers.end
    }

    /// Handles the first entries of a run, and returns them. None if they have to wait for the next event.
    fn examine<'a>(&mut self, run: Run<'a>, log: &Stored) -> Option<Run<'a>> {
        let (instance, sequences) = run.first.place();
        let (run, is_before_end) = match &self.end {
            Some(end) => run.first_part(end.sequences_of(instance)),
            None => (run, true),
        };
        let is_too_old = self
            .cursor
            .since_ms
            .is_some_and(|since| run.first.fetched_from_ms().is_some_and(|ms| ms < since));
        let is_wanted = is_wanted(self.topics.as_ref(), run.first.topic()) && !is_too_old;
        let is_fifo = self.is_fifo;

        let passed = self.passed_before(instance, sequences.start, log);
        let (run, is_passed) = run.first_part(passed);
        if is_passed {
            self.recall_copy(run.first, log);
        } else if !is_before_end {
            // The cursor leaves it for the next run of the reader.
            return Some(run);
        } else if !is_wanted {
            passed.insert(run.sequences());
            self.has_moved = true;
        } else if is_fifo && passed.gaps(&(1..sequences.start)).next().is_some() {
            self.waiting
                .entry(instance)
                .or_default()
                .entries
                .insert(sequences.start, run.numbers());
        } else {
            // The subscriber may have had any one of the repeated messages.
            return self.deliver(if log.has_copies(run) { run.take(1) } else { run }, log);
        }
        Some(run)
    }

    /// Adds the first entries of a run to the event, unless the subscriber has had them in another form. Returns them, or
    /// None if the event is full.
    fn deliver<'a>(&mut self, run: Run<'a>, log: &Stored) -> Option<Run<'a>> {
        let run = run.take(self.batch.saturating_sub(self.fill.messages));
        let entry = run.first;

        if self.is_old_value(entry, log) {
            self.has_moved = true;
        } else if self.has_passed_copy(entry, log) {
            self.cursor.copies.insert((entry.instance(), entry.sequences().start));
            self.note_value(entry);
            self.has_moved = true;
        } else if self.prefers_table(entry, log) {
            self.has_moved = true;
        } else if self.make_room(run.count, run.bytes()) {
            let end = self.fill.ends.insert(entry.instance(), run.sequences().end);
            self.fill.jumps += usize::from(end.is_some_and(|end| end != run.sequences().start));
            self.event.rumors.push(run.to_rumor());
            self.note_value(entry);
        } else {
            return None;
        }

        self.passed(entry.instance(), log).insert(run.sequences());
        Some(run)
    }

    /// Counts messages of this total size towards the event. Returns false if they do not fit.
    fn make_room(&mut self, count: u64, size: usize) -> bool {
        let Fill { messages, bytes, jumps, .. } = &mut self.fill;
        let has_room = *messages < self.batch && *bytes + size <= EVENT_BYTES && *jumps < JUMPS_MAX;

        let fits = *messages == 0 || has_room;
        if fits {
            *messages += count;
            *bytes += size;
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
        while let Some((&sequence, numbers)) = waiting.entries.first_key_value() {
            let Some(run) = log.first_run(numbers.clone()) else {
                waiting.entries.retain(|_, numbers| log.first_run(numbers.clone()).is_some());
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
                let missed = self.skip(instance, 1..sequence, log);
                self.gaps.add(&run.first.block.origin.name, &missed, false);
            }

            let Some(handled) = self.examine(run, log) else { return };
            waiting.entries.pop_first();
            if let Some(rest) = run.skip(handled.count) {
                waiting.entries.insert(rest.sequences().start, rest.numbers());
            }
        }
    }

    /// Like [`Self::passed`], and first passes the unwanted entries that begin before this sequence number.
    fn passed_before(
        &mut self,
        instance: InstanceId,
        sequence: u64,
        log: &Stored,
    ) -> &mut RangeSet<u64> {
        let is_before = |range: &mut Range<u64>| range.start < sequence;
        while let Some(range) =
            self.unwanted.get_mut(&instance).and_then(|it| it.pop_front_if(is_before))
        {
            self.passed(instance, log).insert(range);
        }
        self.passed(instance, log)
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

/// Whether a subscriber begins with a time since which messages may be gone without a trace.
fn is_period_unknown(start: Option<&Start>, log: &Stored, now: Now) -> bool {
    let Some(Start::SinceMs(age_ms)) = start else { return false };
    log.continuity.is_broken_since(now.wall_ms.saturating_sub(*age_ms))
}

fn is_wanted(topics: Option<&Topics>, topic: &Topic) -> bool {
    topics.is_none_or(|topics| topics.matches(topic.as_str()))
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
