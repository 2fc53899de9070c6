//! Tells a subscriber of the messages that it can no longer get.

use super::{Subscription, start::Period};
use crate::messages::rumor_log::{SequenceSets, Since, Stored, Undated};
use bytes::Bytes;
use rangemap::RangeSet;
use roundelay::InstanceId;
use std::{collections::BTreeMap, ops::Range};

/// The number of missing sequence numbers, by the name of their origin.
#[derive(Default)]
pub(super) struct Gaps(pub(super) BTreeMap<String, u64>);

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
    pub(super) fn add(&mut self, origin: &str, missed: &[Range<u64>]) {
        let count: u64 = missed.iter().map(|range| range.end - range.start).sum();
        self.add_count(origin, count);
    }

    fn add_count(&mut self, origin: &str, count: u64) {
        if count > 0 {
            let sum = self.0.entry(origin.to_owned()).or_default();
            *sum = sum.saturating_add(count);
        }
    }
}

impl Subscription {
    /// Passes the rumors that are gone, and reports those that the subscriber may have wanted.
    pub(super) fn find_gaps(&mut self, log: &Stored) {
        self.losses = Some(log.losses);
        self.dropped = log.dropped;

        let unpassed = self.unpassed_gone(log);
        if !unpassed.is_empty() {
            let since = Since { passed: &self.cursor.passed, ms: None };
            let lost = log.lost(since, self.topics.as_ref(), Undated::Included);

            for (instance, gone) in unpassed {
                let wanted = lost.get(&instance).map(|lost| lost.intersection(&gone).collect());
                self.note_gap(instance, wanted.unwrap_or_default(), log);
                self.passed(instance, log).extend(gone);
            }
        }

        let topics = self.topics.as_ref();
        let lacks_recent =
            |it: &mut Withheld| !log.lost(it.period.since(), topics, Undated::Excluded).is_empty();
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
            let mut gone: RangeSet<u64> =
                stream.gone.iter().flat_map(|it| passed.gaps(it)).collect();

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
        if let Some(withheld) = &mut self.withheld {
            withheld.gaps.add(origin, &missed);
            withheld.sequences.extend(missed.into_iter().map(|range| (instance, range)));
        } else {
            self.gaps.add(origin, &missed);
        }
    }

    /// Reports or forgets the withheld gaps, when the agent has all that it can get.
    pub(super) fn settle_gaps(&mut self, log: &Stored) {
        let Some(withheld) = self.withheld.take() else { return };
        if !log.is_whole(withheld.period.since(), self.topics.as_ref(), self.started_ms) {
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

    fn report(&mut self, withheld: Withheld) {
        for (origin, count) in withheld.gaps.0 {
            self.gaps.add_count(&origin, count);
        }
    }
}
