//! Records what the clients of a fleet see, and checks it against the guarantees.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub(super) const JOB_PERIOD: Duration = Duration::from_secs(1);
/// The number of clients that read rumors, and of those that read ordered messages.
pub(super) const READERS: usize = 2;

/// A report lists at most this number of violations.
const SHOWN_MAX: usize = 5;

/// Everything that the clients have seen.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) grants: Vec<Grant>,
    pub(super) runs: Vec<Run>,
    /// The numbers of the rumors that an agent has accepted.
    pub(super) published: Vec<u64>,
    /// The number of the ordered message that an agent has reported for each position.
    pub(super) sent: Vec<(u64, u64)>,
    /// The numbers of the rumors that each subscriber has received.
    heard: [BTreeSet<u64>; READERS],
    /// The number that each reader has found at each position.
    delivered: [BTreeMap<u64, u64>; READERS],
    faults: Vec<String>,
}

/// The time for which a client has used the lock, in nanoseconds of the boot clock.
#[derive(Clone, Copy)]
pub(super) struct Grant {
    pub(super) fence: u64,
    pub(super) from: u64,
    pub(super) until: u64,
}

/// A run of the job.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) fence: u64,
    pub(super) called_ms: u64,
    /// Whether the group has confirmed the success. Otherwise the job may run again.
    pub(super) is_recorded: bool,
}

/// How much work the clients have done.
#[derive(Clone, Copy)]
pub(super) struct Counts {
    pub(super) grants: usize,
    pub(super) runs: usize,
    pub(super) rumors: usize,
    pub(super) ordered: usize,
}

impl Ledger {
    pub(super) fn counts(&self) -> Counts {
        Counts {
            grants: self.grants.len(),
            runs: self.runs.iter().filter(|run| run.is_recorded).count(),
            rumors: self.published.len(),
            ordered: self.sent.len(),
        }
    }

    pub(super) fn note_fault(&mut self, fault: String) {
        self.faults.push(fault);
    }

    pub(super) fn note_rumor(&mut self, reader: usize, number: u64) {
        if !self.heard[reader].insert(number) {
            self.note_fault(format!("a subscriber has received rumor {number} twice"));
        }
    }

    pub(super) fn note_delivery(&mut self, reader: usize, position: u64, number: u64) {
        let last = self.delivered[reader].last_key_value().map(|(last, _)| *last);
        if let Some(last) = last.filter(|last| position != last + 1) {
            self.note_fault(format!("a reader has received position {position} after {last}"));
        }

        self.delivered[reader].insert(position, number);
    }

    /// Returns one of the first `counts` messages that a reader does not have, if there is one.
    pub(super) fn missing(&self, counts: Counts) -> Option<String> {
        let is_unheard = |number: &&u64| self.heard.iter().any(|heard| !heard.contains(number));
        if let Some(number) = self.published[..counts.rumors].iter().find(is_unheard) {
            return Some(format!("a subscriber lacks rumor {number}"));
        }

        let (position, _) = self.sent[..counts.ordered].iter().find(|(position, number)| {
            self.delivered.iter().any(|delivered| delivered.get(position) != Some(number))
        })?;
        Some(format!("a reader lacks the message that was sent at position {position}"))
    }

    pub(super) fn violations(&self) -> Vec<String> {
        let faults = self.faults.iter().cloned();
        faults.chain(self.overlaps()).chain(self.early_runs()).take(SHOWN_MAX).collect()
    }

    /// Each grant must end before the one with the next fencing token begins.
    fn overlaps(&self) -> Vec<String> {
        let mut grants = self.grants.clone();
        grants.sort_by_key(|grant| grant.fence);

        let pairs = grants.iter().zip(grants.iter().skip(1));
        let wrong = pairs.filter(|(one, next)| one.fence == next.fence || one.until > next.from);
        let describe = |(one, next): (&Grant, &Grant)| {
            format!("grant {} began before grant {} had ended", next.fence, one.fence)
        };
        wrong.map(describe).collect()
    }

    /// A job is due nine tenths of its period after the last call that succeeded.
    fn early_runs(&self) -> Vec<String> {
        let mut runs = self.runs.clone();
        runs.sort_by_key(|run| run.fence);

        let mut due_ms = 0;
        let mut early = Vec::new();
        for Run { fence, called_ms, is_recorded } in runs {
            if called_ms < due_ms {
                early.push(format!("run {fence} of the job came {} ms early", due_ms - called_ms));
            }
            if is_recorded {
                due_ms = called_ms + JOB_PERIOD.as_millis() as u64 * 9 / 10;
            }
        }
        early
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_must_follow_their_fences() {
        let is_valid = |grants: [(u64, u64, u64); 2]| {
            let grants = grants.map(|(fence, from, until)| Grant { fence, from, until }).into();
            Ledger { grants, ..Ledger::default() }.violations().is_empty()
        };

        assert!(is_valid([(7, 20, 30), (5, 10, 20)]));
        assert!(!is_valid([(5, 10, 21), (7, 20, 30)]));
        assert!(!is_valid([(7, 10, 20), (5, 20, 30)]));
        assert!(!is_valid([(5, 10, 20), (5, 20, 30)]));
    }

    #[test]
    fn job_may_repeat_only_without_a_record() {
        let is_valid = |is_recorded, called_ms| {
            let first = Run { fence: 1, called_ms: 1000, is_recorded };
            let runs = vec![first, Run { fence: 2, called_ms, is_recorded: true }];
            Ledger { runs, ..Ledger::default() }.violations().is_empty()
        };

        assert!(is_valid(true, 1900) && is_valid(false, 1001));
        assert!(!is_valid(true, 1899));
    }

    #[test]
    fn every_reader_needs_every_message_once() {
        let mut ledger = Ledger { published: vec![4], sent: vec![(9, 5)], ..Ledger::default() };
        let missing = |ledger: &Ledger| ledger.missing(ledger.counts()).unwrap_or_default();

        ledger.note_rumor(0, 4);
        assert!(missing(&ledger).contains("rumor 4"));
        ledger.note_rumor(1, 4);
        ledger.note_delivery(0, 9, 5);
        assert!(missing(&ledger).contains("position 9"));
        ledger.note_delivery(1, 9, 5);
        assert_eq!((missing(&ledger), ledger.violations()), (String::new(), Vec::new()));

        ledger.note_rumor(1, 4);
        ledger.note_delivery(0, 11, 6);
        assert_eq!(ledger.violations().len(), 2);
    }
}
