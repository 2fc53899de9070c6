//! Renews the holds of all clients of this agent, in one call.

use super::any_member::{AnyMember, PATIENCE, Timed};
use roundelay::holds::HoldId;
use roundelay_client::{api::v1, boot};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

const RENEWALS_PER_TTL: u32 = 8;
/// Even a long hold is renewed this often, so that its holder soon learns of a break.
const PAUSE_MAX: Duration = Duration::from_millis(1250);

/// The reason that a running client gets if its hold is unknown.
pub(super) const ENDED: &str = "the group no longer has it, because it has expired, or because all agents have restarted without data directories";

pub(crate) struct Renewer {
    pub(crate) members: AnyMember,
    holds: Mutex<BTreeMap<u64, Entry>>,
    /// The pause between renewals that the shortest hold needs. None without holds.
    pause: watch::Sender<Option<Duration>>,
}

struct Entry {
    ttl: Duration,
    is_renewed: bool,
    validity: watch::Sender<Validity>,
}

/// What the renewals have shown about a hold.
#[derive(Clone)]
pub(super) struct Validity {
    /// When the hold expires, on the boot clock.
    pub(super) deadline: Duration,
    /// The reason if the hold cannot be renewed any more.
    pub(super) lost: Option<String>,
    /// Whether the group wants an ordinary lock in place of the hold.
    pub(super) must_return: bool,
}

/// A hold that is renewed until this is dropped.
pub(super) struct Kept {
    pub(super) hold: v1::Hold,
    pub(super) validity: watch::Receiver<Validity>,
    id: HoldId,
    renewer: Arc<Renewer>,
}

impl Renewer {
    pub(crate) fn new(members: AnyMember) -> Self {
        Self { members, holds: Mutex::default(), pause: watch::Sender::new(None) }
    }

    /// Renews a hold from now on, unless another session does.
    pub(super) fn keep(
        self: &Arc<Self>,
        Timed { asked, answer: hold }: Timed<v1::Hold>,
    ) -> Option<Kept> {
        let id: HoldId = hold.id.parse().ok()?;
        let ttl = Duration::from_millis(hold.ttl_ms);
        let first = Validity { deadline: asked + ttl, lost: None, must_return: false };
        let (updates, validity) = watch::channel(first);

        let mut holds = self.holds();
        let btree_map::Entry::Vacant(place) = holds.entry(id.0) else { return None };
        place.insert(Entry { ttl, is_renewed: true, validity: updates });

        self.pause.send_if_modified(|pause| {
            let is_shorter = pause.is_none_or(|pause| pause_for(ttl) < pause);
            if is_shorter {
                *pause = Some(pause_for(ttl));
            }
            is_shorter
        });
        Some(Kept { hold, validity, id, renewer: self.clone() })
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
                renewed = self.members.renew_all(patience, || self.renewed_ids()) => renewed.ok(),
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

        let pause = renewed.map(|entry| pause_for(entry.ttl)).min();
        self.pause.send_replace(pause);
        pause
    }

    /// Waits until no hold needs renewals any more. Without a majority, no member would ever answer.
    async fn all_ended(&self) {
        loop {
            tokio::time::sleep(PAUSE_MAX).await;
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
            let lost = match answer.broken.get(&id) {
                Some(by) => Some(broken_by(by)),
                None => ended.contains(&id).then(|| ENDED.into()),
            };

            entry.is_renewed &= lost.is_none();
            entry.validity.send_modify(|validity| {
                validity.must_return = answer.must_return;
                if lost.is_some() {
                    validity.lost = lost;
                } else if !undecided.contains(&id) {
                    validity.deadline = validity.deadline.max(asked + entry.ttl);
                }
            });
        }
    }

    fn holds(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.holds.lock().expect("nothing panics with this lock")
    }
}

impl Kept {
    /// Lets the hold expire, unless it is released before.
    pub(super) fn stop_renewing(&self) {
        if let Some(entry) = self.renewer.holds().get_mut(&self.id.0) {
            entry.is_renewed = false;
        }
    }

    /// Whether the hold can be renewed, and the group does not want an ordinary lock in its place.
    pub(super) fn is_wanted(&self) -> bool {
        let validity = self.validity.borrow();
        validity.lost.is_none() && !validity.must_return
    }

    /// Waits until the hold is lost, and returns the reason.
    pub(super) async fn lost(&self) -> String {
        let mut validity = self.validity.clone();
        loop {
            let Validity { deadline, lost, .. } = validity.borrow_and_update().clone();
            let left = deadline.saturating_sub(boot::now());
            match lost {
                Some(reason) => return reason,
                None if left.is_zero() => return "the group did not renew it in time".into(),
                // The client watches its deadline itself, also while the machine sleeps.
                None => drop(tokio::time::timeout(left, validity.changed()).await),
            }
        }
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.renewer.holds().remove(&self.id.0);
    }
}

/// The reason that the holder of a broken lock gets.
pub(super) fn broken_by(by: &str) -> String {
    format!("it was broken by {by}")
}

fn pause_for(ttl: Duration) -> Duration {
    (ttl / RENEWALS_PER_TTL).min(PAUSE_MAX)
}
