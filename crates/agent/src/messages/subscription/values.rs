//! Gives a subscriber the value of each topic: once, and never after a newer one.
//!
//! A value arrives as a rumor in the log, in the table, or in both. The cursor has the last version of each topic.

use super::{STEP_ENTRIES, Subscription, is_wanted};
use crate::messages::{
    rumor_log::{Entry, Stored},
    values::to_rumor,
};
use roundelay::{Topic, values::Version};
use roundelay_client::api::v1::CatchUp;

impl Subscription {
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

        for (number, value) in changes.by_ref().take(STEP_ENTRIES) {
            let is_news = is_wanted(self.topics.as_ref(), &value.topic)
                && self.is_news(&value.topic, value.version, value.payload.is_none());

            if is_news {
                if !self.make_room(value.bytes()) {
                    return;
                }
                self.event.rumors.push(to_rumor(value));
                self.cursor.note_value(value.topic.as_str(), value.version.to_number());
            }
            self.last_change = Some(number);
        }

        if changes.next().is_none() {
            self.last_change = Some(log.values.end());
        }
    }

    /// Whether an entry has a value that this subscriber must not get.
    pub(super) fn is_old_value(&self, entry: &Entry, log: &Stored) -> bool {
        let stamp = entry.stamp();
        let Some((version, last)) = stamp.version.zip(self.last_change) else { return false };

        // The cursor has no trace of a removal that was skipped.
        let is_examined = log.values.number(&entry.topic).is_some_and(|number| number <= last);
        (is_examined && log.is_replaced(entry))
            || !self.is_news(&entry.topic, version, stamp.is_removal)
    }

    /// Notes the value of an entry that the subscriber gets.
    pub(super) fn note_value(&mut self, entry: &Entry) {
        if let Some(version) = entry.stamp().version.filter(|_| self.last_change.is_some()) {
            self.cursor.note_value(entry.topic.as_str(), version.to_number());
        }
    }

    /// A removal concerns only a subscriber that has got a value of its topic.
    fn is_news(&self, topic: &Topic, version: Version, is_removal: bool) -> bool {
        let known = self.cursor.value(topic.as_str());
        known.map_or(!is_removal, |known| known < version.to_number())
    }
}
