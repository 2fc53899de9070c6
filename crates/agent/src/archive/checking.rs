//! Reads the store back, so that damage shows while another member still has the messages.
//!
//! A damaged part becomes a hole, as in any other read. `fetching` then repairs it.

use super::{Archive, members::Member, store::Store};
use roundelay::{core::id::mix64, host::clock::wall_ms};
use std::{future::pending, io, mem::replace, time::Duration};
use tokio::time::Instant;

/// The background check reads at least this much in each interval.
const INTERVAL: Duration = Duration::from_mins(1);
const INTERVAL_BYTES: u64 = 1 << 20;
/// It reads a large store within this many intervals, which is a week.
const INTERVALS_PER_PASS: u64 = 7 * 24 * 60;

/// A member that leaves gets its answer after this time, and asks again for the rest.
const ANSWER_TIME: Duration = Duration::from_secs(2);
/// Requests that are further apart belong to different departures.
const DEPARTURE_PAUSE: Duration = Duration::from_mins(1);

/// A check of the whole store, which serves all members that leave at the same time.
#[derive(Default)]
pub(super) struct Audit {
    number: u64,
    members: Option<Vec<Member>>,
    requested: Option<Instant>,
}

impl Audit {
    /// Returns the number of the audit for a request. An earlier audit says nothing about later damage.
    fn number_for(&mut self, members: Option<Vec<Member>>) -> u64 {
        let previous = self.requested.replace(Instant::now());
        let is_recent = previous.is_some_and(|it| it.elapsed() < DEPARTURE_PAUSE);

        if !is_recent || members != self.members {
            self.number += 1;
            self.members = members;
        }
        self.number
    }
}

impl Archive {
    /// Continues the audit for a member that leaves. Returns whether this call has verified anything.
    pub(super) async fn audit(&self) -> io::Result<bool> {
        let members = self.members();
        let mut number = 0;
        self.audit.send_modify(|audit| number = audit.number_for(members));

        let began = Instant::now();
        let mut has_advanced = false;
        let mut position = 0;
        while began.elapsed() < ANSWER_TIME {
            let step = move |store: &mut Store| {
                let next = store.next_unverified(number, position);
                Ok(next.and_then(|next| store.check(next)))
            };
            let Some(checked) = self.with_store(step).await? else { break };

            // An unreadable part stays unverified, and the next request tries it again.
            has_advanced |= checked.bytes.is_ok();
            position = checked.end;
        }
        Ok(has_advanced)
    }

    /// Reads through the store again and again, a little in each interval. Never returns.
    pub(super) async fn keep_checking(&self) {
        // An agent that restarts often would otherwise check only its oldest messages.
        let mut position = self.any_position();
        let mut has_failed = false;

        loop {
            self.await_interval().await;
            let mut budget = INTERVAL_BYTES.max(self.summary.borrow().bytes / INTERVALS_PER_PASS);

            while budget > 0 && !self.summary.borrow().held.is_empty() {
                let step = self.with_store(move |store| Ok(store.check(position))).await;
                let Ok(Some(checked)) = step else {
                    position = 0;
                    break;
                };

                // Only a repeated error of the device counts as damage, so the next interval reads this part again.
                let is_repeated = replace(&mut has_failed, checked.bytes.is_err());
                match checked.bytes {
                    Ok(bytes) => budget = budget.saturating_sub(bytes),
                    Err(_) if !is_repeated => break,
                    Err(error) => {
                        tracing::warn!(
                            "cannot read the stored ordered messages before position {}: {error}; check the disk and \
                             the permissions of the data directory",
                            checked.end
                        );
                        has_failed = false;
                    }
                }
                position = checked.end;
            }
        }
    }

    fn any_position(&self) -> u64 {
        let summary = self.summary.borrow();
        let Some((first, last)) = summary.held.first().zip(summary.held.last()) else { return 0 };
        first.start + mix64(wall_ms()) % (last.end - first.start)
    }

    /// Sets no timer, because the reports of the node wake the agent anyway.
    async fn await_interval(&self) {
        let began = Instant::now();
        let mut reports = self.group.changes();

        while began.elapsed() < INTERVAL {
            if reports.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn audit_lasts_while_the_same_members_keep_asking() {
        let mut audit = Audit::default();
        for _ in 0..3 {
            assert_eq!(audit.number_for(None), 1);
            sleep(DEPARTURE_PAUSE / 2).await;
        }

        sleep(DEPARTURE_PAUSE / 2).await;
        assert_eq!(audit.number_for(None), 2);
        assert_eq!(audit.number_for(Some(Vec::new())), 3);
    }
}
