//! Keeps a member from leaving for good with the only copy of older ordered messages.
//!
//! The other members fetch them anyway, so this only waits.

use super::{Archive, members::Survey};
use rangemap::RangeSet;
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::{Instant, sleep};

/// A hand-over fails when it has made no progress for this time.
const PATIENCE: Duration = Duration::from_secs(20);
/// The pause between two surveys of the members.
const POLL: Duration = Duration::from_millis(250);

/// The agent does not promise to keep the messages of others while one of these exists.
pub(crate) struct Departure<'a> {
    archive: &'a Archive,
    /// The positions that the others need from this agent.
    owed: RangeSet<u64>,
}

impl Archive {
    /// Begins to hand over the messages that the agent has on disk now, if it is a member.
    pub(crate) fn begin_departure(&self) -> Departure<'_> {
        self.departures.fetch_add(1, Ordering::Relaxed);

        let is_member = self.node.view().is_some();
        let owed = if is_member { self.summary.borrow().held.clone() } else { RangeSet::new() };
        Departure { archive: self, owed }
    }
}

impl Departure<'_> {
    /// Waits until the members that stay have the messages, as long as that makes progress. The error says what they lack.
    pub(crate) async fn finish(&self, deadline: Option<Instant>) -> Result<(), String> {
        let mut fewest = u64::MAX;
        let mut progressed = Instant::now();

        while !self.owed.is_empty() {
            let lacked = self.lacked(&self.archive.survey(true).await);
            let (Some(first), Some(last)) = (lacked.first(), lacked.last()) else { break };

            let count = lacked.iter().map(|range| range.end - range.start).sum();
            if count < fewest {
                fewest = count;
                progressed = Instant::now();
            }

            if progressed.elapsed() > PATIENCE || deadline.is_some_and(|it| it <= Instant::now()) {
                return Err(format!(
                    "no remaining member has taken all ordered messages at positions {} to {}",
                    first.start,
                    last.end - 1
                ));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Lets the departure go on until the agent exits. Dropping it would end it.
    pub(crate) fn continue_until_exit(mut self) {
        self.owed = RangeSet::new();
        std::mem::forget(self);
    }

    /// Returns the positions that no member which stays has, although one of them would keep them.
    fn lacked(&self, survey: &Survey) -> RangeSet<u64> {
        let staying = survey.answers.iter().map(|(_, list)| list).filter(|list| !list.is_leaving);
        let floor = match staying.clone().map(|list| list.floor).min() {
            Some(floor) => floor,
            None if survey.is_partial => 0,
            // The group ends, or has no other archive.
            None => u64::MAX,
        };

        // The own limits may have dropped some since the beginning.
        let mut lacked = &self.owed & &self.archive.summary.borrow().held;
        let kept = staying.flat_map(|list| &list.segments).map(|it| it.first..it.end);
        for range in kept.chain(Some(0..floor)).filter(|range| !range.is_empty()) {
            lacked.remove(range);
        }
        lacked
    }
}

impl Drop for Departure<'_> {
    fn drop(&mut self) {
        self.archive.departures.fetch_sub(1, Ordering::Relaxed);
    }
}
