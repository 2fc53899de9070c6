//! Renews the holds of all clients of this agent, in one call.

use super::hold_calls::{HoldCalls, PATIENCE};
use crate::group::route::Timed;
use roundelay::{Time, holds::HoldId};
use roundelay_agent_core::{
    session::{Loss, Renewed},
    timing::{RENEWAL_PAUSE_MAX, renewal_pause},
};
use roundelay_client::api::v1;
use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

pub(crate) struct Renewer {
    calls: HoldCalls,
    holds: Mutex<BTreeMap<u64, Entry>>,
    /// The pause between renewals that the shortest hold needs. None without holds.
    pause: watch::Sender<Option<Duration>>,
}

struct Entry {
    ttl: Duration,
    is_renewed: bool,
    answers: watch::Sender<Option<Renewed>>,
}

/// A hold that is renewed until this is dropped.
pub(super) struct RenewedHold {
    pub(super) id: HoldId,
    pub(super) ttl: Duration,
    answers: watch::Receiver<Option<Renewed>>,
    renewer: Arc<Renewer>,
}

impl Renewer {
    pub(crate) fn new(calls: HoldCalls) -> Self {
        Self { calls, holds: Mutex::default(), pause: watch::Sender::new(None) }
    }

    /// Renews a hold from now on, unless another session does.
    pub(super) fn add(self: &Arc<Self>, hold: &v1::Hold) -> Option<RenewedHold> {
        let id: HoldId = hold.id.parse().ok()?;
        let ttl = Duration::from_millis(hold.ttl_ms);
        let (updates, answers) = watch::channel(None);

        let mut holds = self.holds();
        let btree_map::Entry::Vacant(place) = holds.entry(id.0) else { return None };
        place.insert(Entry { ttl, is_renewed: true, answers: updates });

        self.pause.send_if_modified(|pause| {
            let is_shorter = pause.is_none_or(|pause| renewal_pause(ttl) < pause);
            if is_shorter {
                *pause = Some(renewal_pause(ttl));
            }
            is_shorter
        });
        Some(RenewedHold { id, ttl, answers, renewer: self.clone() })
    }

    /// Renews the holds. Never returns.
    pub(crate) async fn run(&self) {
        let mut pauses = self.pause.subscribe();
        let mut last = Instant::now();

        loop {
            let pause = *pauses.borrow_and_update();
            tokio::select! {
                () = sleep_until(last + pause.unwrap_or_default()), if pause.is_some() => {}
                _ = pauses.changed() => continue,
            }

            last = Instant::now();
            let Some(pause) = self.update_pause() else { continue };
            let patience = PATIENCE.min(2 * pause);
            let renewed = tokio::select! {
                renewed = self.calls.renew_all(patience, || self.renewed_ids()) => renewed.ok(),
                () = self.all_ended() => None,
            };
            if let Some(renewed) = renewed {
                self.on_renewed(renewed);
            }
        }
    }

    /// Adjusts the pause to the holds that are left, and returns it.
    fn update_pause(&self) -> Option<Duration> {
        let holds = self.holds();
        let renewed = holds.values().filter(|entry| entry.is_renewed);

        let pause = renewed.map(|entry| renewal_pause(entry.ttl)).min();
        self.pause.send_replace(pause);
        pause
    }

    /// Waits until no hold needs renewals any more. Without a majority, no member would ever answer.
    async fn all_ended(&self) {
        loop {
            tokio::time::sleep(RENEWAL_PAUSE_MAX).await;
            if self.update_pause().is_none() {
                return;
            }
        }
    }

    fn renewed_ids(&self) -> Vec<u64> {
        self.holds().iter().filter(|(_, entry)| entry.is_renewed).map(|(id, _)| *id).collect()
    }

    fn on_renewed(
        &self,
        Timed { asked, answer: (ids, answer) }: Timed<(Vec<u64>, v1::RenewHoldsResponse)>,
    ) {
        let ended: BTreeSet<u64> = answer.ended.into_iter().collect();
        let undecided: BTreeSet<u64> = answer.undecided.into_iter().collect();

        let mut holds = self.holds();
        for id in ids {
            let Some(entry) = holds.get_mut(&id) else { continue };
            let is_extended = match answer.broken.get(&id) {
                Some(by) => Err(broken_by(by)),
                None if ended.contains(&id) => Err(Loss::Ended),
                None => Ok(!undecided.contains(&id)),
            };

            entry.is_renewed &= is_extended.is_ok();
            let renewed =
                Renewed { sent: Time::ZERO + asked, is_extended, must_return: answer.must_return };
            entry.answers.send_replace(Some(renewed));
        }
    }

    fn holds(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.holds.lock().expect("nothing panics with this lock")
    }
}

impl RenewedHold {
    /// Waits for the answer to the next renewal.
    pub(super) async fn next(&mut self) -> Renewed {
        self.answers.changed().await.expect("the entry lasts as long as `self`");
        self.answers.borrow_and_update().clone().expect("each change is an answer")
    }

    /// Ends the renewals before a release. The entry stays, so that no other session resumes the hold.
    pub(super) fn stop_renewing(&self) {
        if let Some(entry) = self.renewer.holds().get_mut(&self.id.0) {
            entry.is_renewed = false;
        }
    }
}

impl Drop for RenewedHold {
    fn drop(&mut self) {
        self.renewer.holds().remove(&self.id.0);
    }
}

/// The reason that the holder of a broken lock gets.
pub(crate) fn broken_by(by: &str) -> Loss {
    Loss::Broken(format!("it was broken by {by}"))
}
