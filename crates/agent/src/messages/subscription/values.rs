//! Gives a subscriber the value of each topic: once, and never after a newer one.
//!
//! A value arrives as a rumor in the log, in the table, or in both. The cursor has the last version of each topic.
//!
//! The exception is a group that has lost values, as after a restore. A subscriber that tracks its values then gets those
//! that the group has, although they are older.

use super::{STEP_MAX, Subscription, is_wanted};
use crate::messages::{
    rumor_log::{Entry, Stored, with_version},
    to_rumor,
};
use bytes::Bytes;
use roundelay::{Topic, core::id::hash64, values::Version};
use roundelay_client::api::{
    cursor::Cursor,
    v1::{self, CatchUp},
};
use std::{collections::BTreeSet, mem::take};

/// The values of a subscriber that keeps their topics and versions itself.
pub(super) struct Tracking {
    /// The versions from before this call that were not yet compared with the table.
    unconfirmed: Vec<(Topic, u128)>,
    /// The hashes of further topics, whose names an earlier version has not saved. The agent cannot announce their removal.
    nameless: BTreeSet<u64>,
    /// Whether the subscriber knows that the agent may have forgotten them.
    is_warned: bool,
}

impl Tracking {
    /// Takes the topics out of a cursor. Leaves those that the subscriber cannot name, because an earlier version has saved them.
    pub(super) fn new(cursor: &mut Cursor, log: &Stored) -> Self {
        let mut topics: BTreeSet<String> = take(&mut cursor.topics).into_iter().collect();
        if topics.len() < cursor.values.len() {
            for value in log.values.after(None) {
                let topic = value.topic.as_str();
                let is_present =
                    |known| value.payload.is_some() || known != value.version.to_number();
                if cursor.value(topic).is_some_and(is_present) && topics.insert(topic.into()) {
                    cursor.topics.push(topic.into());
                }
            }
        }

        let mut nameless: BTreeSet<u64> = cursor.values.keys().copied().collect();
        for topic in &topics {
            nameless.remove(&hash64(topic.as_bytes()));
        }

        let versions = topics.iter().filter_map(|it| Topic::new(it).zip(cursor.value(it)));
        Self { unconfirmed: versions.collect(), nameless, is_warned: false }
    }

    /// Counts the nameless values that the table lacks. Later calls return 0.
    fn take_nameless(&mut self, log: &Stored) -> u64 {
        if self.nameless.is_empty() {
            return 0;
        }

        for value in log.values.after(None) {
            self.nameless.remove(&hash64(value.topic.as_str().as_bytes()));
        }
        take(&mut self.nameless).len() as u64
    }

    fn remaining(&self) -> usize {
        self.unconfirmed.len() + self.nameless.len()
    }
}

impl Subscription {
    /// The cursor for an event. With all values in each one, reading them would take quadratic time.
    pub(super) fn encode_cursor(&mut self) -> Bytes {
        if self.tracking.is_none() {
            return self.cursor.encode();
        }

        let values = take(&mut self.cursor.values);
        let encoded = self.cursor.encode();
        self.cursor.values = values;
        self.cursor.topics.clear();
        encoded
    }

    /// Only an agent that vouches for its values may take one back. Any other may just be behind the subscriber.
    pub(super) fn can_compare_values(&self, log: &Stored) -> bool {
        let Some(tracking) = &self.tracking else { return false };
        let waits_for_value = tracking.is_warned && may_have_forgotten(log);
        log.is_current && tracking.remaining() > 0 && !waits_for_value
    }

    /// Replaces the values that the subscriber has and the group lacks, as far as they fit into the event.
    pub(super) fn compare_values(&mut self, log: &Stored) {
        if let Some(tracking) = self.tracking.as_mut().filter(|_| may_have_forgotten(log)) {
            tracking.is_warned = true;
            self.event.kept_values = tracking.remaining() as u64;
            return;
        }

        let Some(mut tracking) = self.tracking.take() else { return };
        self.event.kept_values = tracking.take_nameless(log);
        for _ in 0..STEP_MAX {
            let is_done = |(topic, known): &mut (Topic, u128)| self.revert(topic, *known, log);
            if tracking.unconfirmed.pop_if(is_done).is_none() {
                break;
            }
        }
        self.tracking = Some(tracking);
    }

    /// Replaces the `known` version if the group lacks it. Returns false if the event is full.
    fn revert(&mut self, topic: &Topic, known: u128, log: &Stored) -> bool {
        let current = log.values.get(topic);
        let has_got_newer = self.cursor.value(topic.as_str()) != Some(known);
        if has_got_newer || current.is_some_and(|it| it.version.to_number() >= known) {
            return true;
        }
        if !self.make_room(1, current.map_or(0, |it| it.bytes())) {
            return false;
        }

        let rumor = if let Some(value) = current {
            self.cursor.note_value(topic.as_str(), value.version.to_number());
            to_rumor(value)
        } else {
            // With the same version, a handler would take the removal for a repetition of the value.
            let version = Version::new((known >> 64) as u64, (known as u64).wrapping_add(1));
            self.cursor.forget_value(topic.as_str());
            with_version(v1::Rumor { topic: topic.to_string(), ..<_>::default() }, version, true)
        };
        self.event.rumors.push(v1::Rumor { reverted: true, ..rumor });
        true
    }

    /// Whether the table has changes that this subscription has to examine now. An agent that catches up may have old
    /// values from its disk.
    pub(super) fn has_new_values(&self, log: &Stored) -> bool {
        self.last_change.is_some_and(|last| last < log.values.end())
            && log.catch_up != CatchUp::Running
    }

    /// Adds the values that no entry has brought to the event, as far as they fit.
    pub(super) fn examine_values(&mut self, log: &Stored) {
        let Some(last) = self.last_change else { return };
        let mut changes = log.values.changes_after(last);

        for (number, value) in changes.by_ref().take(STEP_MAX) {
            let is_news = is_wanted(self.topics.as_ref(), &value.topic)
                && self.is_news(&value.topic, value.version, value.payload.is_none());

            if is_news {
                if !self.make_room(1, value.bytes()) {
                    return;
                }
                self.event.rumors.push(to_rumor(value));
                self.cursor.note_value(value.topic.as_str(), value.version.to_number());
            }

            // From now on, the table keeps older values of a removed topic from the subscriber.
            let has_removal = value.payload.is_none()
                && self.cursor.value(value.topic.as_str()) == Some(value.version.to_number());
            if has_removal && self.tracking.is_some() {
                self.cursor.forget_value(value.topic.as_str());
            }
            self.last_change = Some(number);
        }

        if changes.next().is_none() {
            self.last_change = Some(log.values.end());
        }
    }

    /// Whether an entry has a value that this subscriber must not get.
    pub(super) fn is_old_value(&self, entry: Entry<'_>, log: &Stored) -> bool {
        let stamp = entry.stamp();
        let Some((version, last)) = stamp.version.zip(self.last_change) else { return false };

        // The cursor has no trace of a removal that was skipped.
        let is_examined = log.values.number(entry.topic()).is_some_and(|number| number <= last);
        ((is_examined || self.is_resuming) && log.is_replaced(entry))
            || !self.is_news(entry.topic(), version, stamp.is_removal)
    }

    /// Whether a value has waited for a frozen agent. Its replacement may be right behind it, so the subscriber gets the
    /// current one from the table, as after a restart.
    pub(super) fn prefers_table(&self, entry: Entry<'_>, log: &Stored) -> bool {
        let is_following = self.tracking.is_some() && self.end.is_none() && self.backlog.is_empty();
        is_following && !self.is_fifo && entry.stamp().version.is_some() && log.is_late(entry)
    }

    /// Notes the value of an entry that the subscriber gets.
    pub(super) fn note_value(&mut self, entry: Entry<'_>) {
        if let Some(version) = entry.stamp().version.filter(|_| self.last_change.is_some()) {
            self.cursor.note_value(entry.topic().as_str(), version.to_number());
        }
    }

    /// Notes the version of a second copy that an earlier call has skipped. The subscriber has never learned of it.
    pub(super) fn recall_copy(&mut self, entry: Entry<'_>, log: &Stored) {
        let is_copy = self.cursor.copies.contains(&(entry.instance(), entry.sequences().start));
        if is_copy && self.has_passed_copy(entry, log) && !self.is_old_value(entry, log) {
            self.note_value(entry);
        }
    }

    /// A removal concerns only a subscriber that has got a value of its topic.
    fn is_news(&self, topic: &Topic, version: Version, is_removal: bool) -> bool {
        let known = self.cursor.value(topic.as_str());
        known.map_or(!is_removal, |known| known < version.to_number())
    }
}

/// Whether the previous group of the agent may still find it, and bring all values back. Handlers must not delete them meanwhile.
fn may_have_forgotten(log: &Stored) -> bool {
    log.is_volatile && log.values.end() == 0
}
