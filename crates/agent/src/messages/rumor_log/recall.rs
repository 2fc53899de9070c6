//! Turns the log into a summary, and enters the summaries of other instances.

use super::{
    entry::Now,
    history::{History, without},
    stored::{Stored, Stream},
    summary::{
        Instance, Other, PUBLISHERS_MAX, Publisher, Stop, Summary, from_bounds, keep_latest,
        to_bounds,
    },
};
use rangemap::RangeSet;
use roundelay::InstanceId;
use std::{cmp::Reverse, collections::BTreeSet, mem::take};

/// A stop lists at most this many other agents.
const OTHERS_MAX: usize = 256;

impl Stored {
    /// Describes the messages that are gone, and the last stop of this agent.
    pub(super) fn summary(&self, own_name: &str, now: Now) -> Summary {
        let mut publishers = self.publishers(&self.history, |stream| stream.gone.clone());
        let mut covered = self.continuity.covered();
        let mut stop = self.continuity.stop_of(own_name).cloned();

        // A summary that omits something must not vouch. The messages of the stop may have moved to the omitted ones.
        if publishers.len() > PUBLISHERS_MAX {
            keep_latest(&mut publishers, PUBLISHERS_MAX);
            covered.clear();
            stop = stop.map(|stop| Stop { covered: Vec::new(), first_rerun: None, ..stop });
        }

        Summary {
            boot_ms: now.boot_ms,
            wall_ms: now.wall_ms,
            first_rerun: self.continuity.first_rerun().filter(|_| !covered.is_empty()),
            covered,
            publishers,
            stop,
            is_pending: !self.continuity.survey.is_over,
        }
    }

    /// Describes all messages as gone, including those that have not arrived before a later one.
    pub(super) fn stop(&self, own_name: &str, mut others: Vec<Other>, now: Now) -> Stop {
        let up_to_last = |stream: &Stream| -> RangeSet<u64> {
            let all = stream.known.last().map(|last| 1..last.end);
            all.into_iter().filter(|range| !range.is_empty()).collect()
        };

        let mut history = self.history.clone();
        self.runs().for_each(|run| history.note(run.first.block));
        for (instance, stream) in &self.streams {
            let missing = Vec::from_iter(without(&up_to_last(stream), &stream.known));
            history.note_on_any_topic(*instance, missing, now.boot_ms.cast_signed(), true);
        }

        let mut publishers = self.publishers(&history, up_to_last);
        let earlier = self.continuity.stop_of(own_name).into_iter();
        publishers.extend(earlier.flat_map(|stop| stop.publishers.clone()));
        publishers.extend(self.expected.iter().cloned());

        // A summary that omits something must not vouch. Dropping half of the publishers lets the next ones do so again.
        let mut is_complete = self.has_ended;
        if publishers.len() > PUBLISHERS_MAX {
            keep_latest(&mut publishers, PUBLISHERS_MAX / 2);
            is_complete = false;
        }
        others.sort_by_key(|other| (other.has_ended(), Reverse(other.instance.id())));
        is_complete &= others.get(OTHERS_MAX).is_none_or(Other::has_ended);
        others.truncate(OTHERS_MAX);

        let covered = if is_complete { self.continuity.covered() } else { Vec::new() };
        let first_rerun = self.continuity.first_rerun().filter(|_| is_complete);
        Stop { covered, publishers, others, first_rerun }
    }

    /// Enters the messages of the last stops, except those that a `running` publisher can still bring.
    ///
    /// Suppose that only B has got a message of A, and restarts. C hears of it from B, a moment before it arrives from A.
    /// If C took it for gone, its subscribers would report a gap and skip the message.
    pub(super) fn recall_expected(&mut self, running: &BTreeSet<InstanceId>) {
        let can_arrive = |publisher: &Publisher| {
            let instance = publisher.instance.id();
            let has_all = self.streams.get(&instance).is_some_and(|stream| {
                without(&from_bounds(&publisher.bounds), &stream.known).is_empty()
            });
            running.contains(&instance) && !has_all
        };

        let (expected, others) = take(&mut self.expected).into_iter().partition(can_arrive);
        self.expected = expected;
        self.recall(others);
    }

    /// Notes that these messages are gone, unless the log has them. Also learns the topics of those that it has missed.
    pub(super) fn recall(&mut self, publishers: Vec<Publisher>) {
        for publisher in publishers.into_iter().filter(|it| !it.parts.is_empty()) {
            let instance = publisher.instance.id();
            let gone = from_bounds(&publisher.bounds);
            let stream = self.stream(instance, || publisher.name.clone());
            let unheard = without(&gone, &stream.known);

            if !unheard.is_empty() {
                for sequences in [&mut stream.known, &mut stream.gone, &mut stream.recalled] {
                    sequences.extend(unheard.iter().cloned());
                }
                stream.recalled_ms = stream.recalled_ms.max(publisher.latest_ms());
                self.losses += 1;
            }
            self.history.recall(instance, &publisher.parts, &gone, &unheard);
        }
    }

    fn publishers(
        &self,
        history: &History,
        sequences: impl Fn(&Stream) -> RangeSet<u64>,
    ) -> Vec<Publisher> {
        let publisher = |(instance, parts)| {
            let stream = self.streams.get(&instance)?;
            let name = stream.origin.name.clone();
            let bounds = to_bounds(&sequences(stream));
            Some(Publisher { name, instance: Instance::of(instance), bounds, parts })
        };
        history.parts().into_iter().filter_map(publisher).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_that_omits_a_publisher_vouches_for_nothing() {
        let now = Now { boot_ms: 0, wall_ms: 0 };
        let mut log = Stored::default();
        log.continuity.begin(InstanceId(1));
        let covered = log.continuity.covered();
        log.continuity.note_stop("web1", Some(Stop { covered, ..Stop::default() }));

        let vouches = |log: &Stored| {
            let summary = log.summary("web1", now);
            assert_eq!(summary.publishers.len(), PUBLISHERS_MAX);
            [summary.covered, summary.stop.unwrap().covered].map(|it| !it.is_empty())
        };

        for instance in 1..=PUBLISHERS_MAX as u128 {
            log.settle(InstanceId(instance), 1, now, String::new);
        }
        assert_eq!(vouches(&log), [true, true]);

        log.settle(InstanceId(0), 1, now, String::new);
        assert_eq!(vouches(&log), [false, false]);
    }
}
