//! Keeps a member from leaving for good with the only copy of older ordered messages.
//!
//! The other members fetch them anyway, so this only waits. They list only what they have verified for it (`checking`).

use super::{Archive, members::Survey};
use rangemap::RangeSet;
use roundelay::{backoff::Backoff, host::limits::ordered_messages};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::time::Instant;

/// A hand-over fails when it has made no progress for this time.
const PATIENCE: Duration = Duration::from_secs(20);
/// The pauses between the surveys of the members. They grow, because each survey takes a part of a slow link.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(2));

/// The agent does not promise to keep the messages of others while one of these exists.
pub(crate) struct Departure<'a> {
    archive: &'a Archive,
}

impl Archive {
    pub(crate) fn begin_departure(&self) -> Departure<'_> {
        self.departures.fetch_add(1, Ordering::Relaxed);
        Departure { archive: self }
    }

    /// Returns the positions on disk, unless they are from another group. A former member may have the only copy, too.
    async fn owed(&self) -> RangeSet<u64> {
        self.load().await;

        let origin = self.node.origin();
        let is_foreign = self.log.group().is_some_and(|it| it.origin != 0 && it.origin != origin);
        if is_foreign || !self.has_generation_of_log() {
            return RangeSet::new();
        }
        self.summary.borrow().held.clone()
    }
}

impl Departure<'_> {
    /// Waits until the members that stay have the messages, as long as that makes progress. The error says what they lack.
    ///
    /// It calls `on_wait` whenever it has decided to go on waiting.
    pub(crate) async fn finish(&self, mut on_wait: impl FnMut()) -> Result<(), String> {
        let owed = self.archive.owed().await;
        let mut fewest = u64::MAX;
        let mut progressed = Instant::now();
        let mut backoff = BACKOFF;

        while !owed.is_empty() {
            let survey = self.archive.survey(true).await;
            let lacked = self.lacked(&owed, &survey);
            let count: u64 = lacked.iter().map(|range| range.end - range.start).sum();
            self.archive.untaken.store(count, Ordering::Relaxed);
            let (Some(first), Some(last)) = (lacked.first(), lacked.last()) else { break };

            // One batch can take minutes, and a member may first fetch or verify other positions than these.
            let is_fetching = survey.answers.iter().any(|(_, it)| it.is_fetching && !it.is_leaving);
            if count < fewest || is_fetching {
                fewest = fewest.min(count);
                progressed = Instant::now();
            }

            if progressed.elapsed() > PATIENCE {
                return Err(format!(
                    "no remaining member has taken all ordered messages at positions {} to {}{}",
                    first.start,
                    last.end - 1,
                    self.obstacle(&survey)
                ));
            }

            on_wait();
            backoff.wait().await;
        }
        Ok(())
    }

    /// Lets the departure go on until the agent exits. Dropping it would end it.
    pub(crate) fn continue_until_exit(self) {
        std::mem::forget(self);
    }

    /// Names a cause that does not pass by itself, with its remedy.
    fn obstacle(&self, survey: &Survey) -> String {
        let cause = match &survey.silent {
            Some(name) => format!("{name} accepts no calls of this agent"),
            None if self.archive.node.observes() => {
                "only a member can pass them on: make this agent one with `roundelay resize`"
                    .to_owned()
            }
            None => return String::new(),
        };
        format!(" ({cause}; to give them up, restart this agent with --history-size=0)")
    }

    /// Returns the positions that no member which stays has, although one of them would keep them.
    fn lacked(&self, owed: &RangeSet<u64>, survey: &Survey) -> RangeSet<u64> {
        // The own limits may have dropped some since the beginning.
        let mut lacked = owed & &self.archive.summary.borrow().held;
        let staying = survey.answers.iter().map(|(_, list)| list).filter(|list| !list.is_leaving);

        // Without such a member, the group ends, or has no other archive.
        let mut floor = staying.clone().map(|list| list.floor).min().unwrap_or(u64::MAX);
        if survey.is_partial {
            // A silent member may keep all messages. It gets the newest ones from the order itself, which suffices where
            // no other member can verify a copy.
            let (run, _) = self.archive.log.newest_run();
            let first = run.start.max(run.end.saturating_sub(ordered_messages() as u64));
            let newest = first..run.end.min(floor);
            if !newest.is_empty() {
                lacked.remove(newest);
            }
            floor = 0;
        }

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
        self.archive.untaken.store(0, Ordering::Relaxed);
    }
}
