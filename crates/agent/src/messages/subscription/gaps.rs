//! Tells a subscriber of the messages that it can no longer get.

use super::{Subscription, start::Period};
use crate::messages::rumor_log::{
    AGE_MAX, Interest, Now, SequenceSets, Since, Stored, Undated, ms_before, without,
};
use bytes::Bytes;
use roundelay::InstanceId;
use roundelay_client::api::{cursor::Cursor, v1};
use std::{collections::BTreeMap, ops::Range};

/// The missing messages, by the name of their origin. An empty name stands for an unknown loss.
#[derive(Default)]
pub(super) struct Gaps(pub(super) BTreeMap<String, v1::Gap>);

/// The gaps of a subscription that has begun while its agent catches up.
///
/// That agent still learns of messages that have expired long ago, which no new subscriber misses. So the subscription
/// withholds its gaps until the log shows whether it lacks messages from the time that the subscriber has asked for.
pub(super) struct Withheld {
    period: Period,
    gaps: Gaps,
    sequences: Vec<(InstanceId, Range<u64>)>,
}

impl Withheld {
    pub(super) fn during(period: Period) -> Self {
        Self { period, gaps: Gaps::default(), sequences: Vec::new() }
    }
}

impl Gaps {
    pub(super) fn add(&mut self, origin: &str, missed: &[Range<u64>], is_on_topic: bool) {
        let count: u64 = missed.iter().map(|range| range.end - range.start).sum();
        self.add_count(origin, count, is_on_topic);
    }

    fn add_count(&mut self, origin: &str, count: u64, is_on_topic: bool) {
        if count > 0 {
            let empty = || v1::Gap { origin: origin.to_owned(), count: 0, is_on_topic: true };
            let gap = self.0.entry(origin.to_owned()).or_insert_with(empty);
            gap.count = gap.count.saturating_add(count);
            gap.is_on_topic &= is_on_topic;
        }
    }
}

/// Returns a time on the boot clock before which a subscriber has certainly not begun.
pub(super) fn beginning(cursor: &Cursor, log: &Stored, now: Now) -> Option<i64> {
    let (agent, began_ms) = cursor.began?;
    let age_ms = now.wall_ms.checked_sub(began_ms)?;

    // Another agent may have had another clock.
    let margin_ms =
        if log.continuity.own() == Some(agent) { 0 } else { AGE_MAX.as_millis() as u64 };
    Some(ms_before(now.boot_ms, age_ms.saturating_add(margin_ms)))
}

impl Subscription {
    /// Whether the agent may soon know if the subscriber has missed something. Its messages wait for that answer.
    pub(super) fn awaits_survey(&self, log: &Stored) -> bool {
        self.is_uncovered && log.is_surveying() && !log.continuity.covers(&self.cursor)
    }

    /// Reports if messages may be gone without a trace. An idle subscriber can wait for further agents to return.
    pub(super) fn check_continuity(&mut self, log: &Stored) {
        let is_due =
            log.continuity.survey.is_over || self.end.is_some() || !self.event.rumors.is_empty();
        if self.is_uncovered && is_due {
            self.gaps.add_count("", 1, false);
            self.is_uncovered = false;
        }

        if !self.is_uncovered && self.cursor.agents != log.continuity.named() {
            self.cursor.agents = log.continuity.named().into();
            self.has_moved = true;
        }
    }

    /// Passes the rumors that are gone, and reports those that the subscriber may have wanted.
    pub(super) fn find_gaps(&mut self, log: &Stored) {
        self.losses = Some(log.losses);
        self.dropped = log.dropped;

        let unpassed = self.unpassed_gone(log);
        if !unpassed.is_empty() {
            let since = Since { passed: &self.cursor.passed, ms: None };
            let mut lost = log.lost(since, self.interest(), Undated::Included);

            for (instance, gone) in unpassed {
                let stream = &log.streams[&instance];
                let mut lost = lost.remove(&instance).unwrap_or_default();
                // The agent may learn of messages from before the subscriber at any time.
                if Some(stream.recalled_ms) < self.began_ms {
                    lost = without(&lost, &stream.recalled);
                }

                self.note_gap(instance, lost.intersection(&gone).collect(), log);
                self.passed(instance, log).extend(gone);
            }
        }

        let interest = Interest { topics: self.topics.as_ref(), has_values: self.takes_values() };
        let lacks_recent = |it: &mut Withheld| {
            !log.lost(it.period.since(), interest, Undated::Excluded).is_empty()
        };
        if let Some(withheld) = self.withheld.take_if(lacks_recent) {
            self.report(withheld);
        }
    }

    /// Returns the rumors before the end of the call that are gone, and that the cursor has not passed.
    fn unpassed_gone(&mut self, log: &Stored) -> SequenceSets {
        let mut unpassed = SequenceSets::new();
        for (instance, stream) in &log.streams {
            let Some(last) = stream.gone.last() else { continue };
            let passed = self.passed_before(*instance, last.end, log);
            let mut gone = without(&stream.gone, passed);

            if let Some(end) = &self.end {
                gone = gone.intersection(end.sequences_of(*instance)).collect();
            }
            if !gone.is_empty() {
                unpassed.insert(*instance, gone);
            }
        }
        unpassed
    }

    fn note_gap(&mut self, instance: InstanceId, missed: Vec<Range<u64>>, log: &Stored) {
        let origin = &log.streams[&instance].origin.name;
        let is_on_topic = log.knows_topics(instance, &missed);
        if let Some(withheld) = &mut self.withheld {
            withheld.gaps.add(origin, &missed, is_on_topic);
            withheld.sequences.extend(missed.into_iter().map(|range| (instance, range)));
        } else {
            self.gaps.add(origin, &missed, is_on_topic);
        }
    }

    /// Reports or forgets the withheld gaps, when the agent has all that it can get.
    pub(super) fn settle_gaps(&mut self, log: &Stored) {
        let Some(withheld) = self.withheld.take() else { return };
        if !log.is_whole(withheld.period.since(), self.interest(), self.started_ms) {
            self.report(withheld);
        }
    }

    /// Encodes the cursor without the withheld gaps, so that a subscriber that ends now hears of them when it resumes.
    pub(super) fn cursor_for_client(&mut self) -> Bytes {
        let Some(withheld) = &self.withheld else { return self.encode_cursor() };

        let passed = self.cursor.passed.clone();
        for (instance, sequences) in &withheld.sequences {
            self.cursor.passed.entry(*instance).or_default().remove(sequences.clone());
        }

        let encoded = self.encode_cursor();
        self.cursor.passed = passed;
        encoded
    }

    /// Passes these rumors. Returns those that the subscriber has missed.
    pub(super) fn skip(
        &mut self,
        instance: InstanceId,
        sequences: Range<u64>,
        log: &Stored,
    ) -> Vec<Range<u64>> {
        let passed = self.passed_before(instance, sequences.end, log);
        let missed = passed.gaps(&sequences).collect();
        passed.insert(sequences);
        missed
    }

    fn interest(&self) -> Interest<'_> {
        Interest { topics: self.topics.as_ref(), has_values: self.takes_values() }
    }

    fn takes_values(&self) -> bool {
        self.last_change.is_some()
    }

    fn report(&mut self, withheld: Withheld) {
        for gap in withheld.gaps.0.into_values() {
            self.gaps.add_count(&gap.origin, gap.count, gap.is_on_topic);
        }
    }
}
