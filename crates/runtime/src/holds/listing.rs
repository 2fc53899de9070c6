//! Reads the table of holds of this member. An excluded member may not know it yet, and then has an old table.

use super::{Hold, HoldError};
use crate::node::Node;
use roundelay_core::{Time, holds::Holds, tokenring::LockName};
use std::{ops::Bound, time::Duration};
use tokio::time::Instant;

/// A summary of the holds at one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HoldsStatus {
    /// The number of holds.
    pub count: usize,
    /// The reason why clients cannot take holds now.
    pub obstacle: Option<HoldError>,
}

/// A hold in the table of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// The hold.
    pub hold: Hold,
    /// The time until this member ends the hold, unless it is renewed. Zero if that time has run out. The timers of the
    /// members include a margin, so the holder must not rely on this.
    pub expires_in: Duration,
}

impl Node {
    /// Returns the number of holds, and whether clients can take further ones.
    pub async fn holds_status(&self) -> HoldsStatus {
        let without_holds = |obstacle| HoldsStatus { count: 0, obstacle: Some(obstacle) };

        let status = self.inspect(move |core| {
            let Some(holds) = core.holds() else { return Some(without_holds(HoldError::Outside)) };
            let obstacle = holds.obstacle().map(HoldError::from_refusal);
            Some(HoldsStatus { count: holds.count(), obstacle })
        });
        status.await.unwrap_or_else(|| without_holds(HoldError::Stopped))
    }

    /// Returns whether work should start only after its guard has become a hold. That is so while this member misses
    /// another one, because the group may then go on without this one. It is also so after a stall of this process,
    /// and while little of the lease is left.
    pub async fn advises_hold(&self) -> bool {
        let now = self.now();
        self.inspect(move |core| core.advises_hold(now)).await
    }

    /// Returns all holds of up to this number of locks, in the order of their names.
    pub async fn known_holds(&self, from: Bound<LockName>, locks: usize) -> Vec<Listed> {
        self.list_holds(move |holds| page(holds, from.as_ref(), locks)).await
    }

    /// Waits until this member knows a hold. It notices that within one heartbeat.
    #[doc(hidden)]
    pub async fn wait_any_hold(&self) {
        // The node keeps the sender.
        let _ = self.shared().has_holds.subscribe().wait_for(|has_holds| *has_holds).await;
    }

    /// Returns the holds that a filter accepts, which also gets their [time left](Listed::expires_in). Others are not copied.
    #[doc(hidden)]
    pub async fn holds_where(
        &self,
        accepts: impl Fn(&Hold, Duration) -> bool + Send + 'static,
    ) -> Vec<Listed> {
        let asked = self.now();
        let queued = Instant::now();

        self.list_holds(move |holds| {
            let now = asked + queued.elapsed();
            let left = |end: Option<Time>| end.unwrap_or(Time::ZERO).since(now);
            let accepted = holds.all_with_expiry().filter(|(hold, end)| accepts(hold, left(*end)));
            accepted.map(|(hold, _)| hold.clone()).collect()
        })
        .await
    }

    pub(crate) async fn holds_of(&self, lock: LockName) -> Vec<Listed> {
        self.list_holds(move |holds| holds.of_lock(&lock).cloned().collect()).await
    }

    async fn list_holds(
        &self,
        select: impl FnOnce(&Holds) -> Vec<Hold> + Send + 'static,
    ) -> Vec<Listed> {
        let found = self.inspect(move |core| {
            let holds = core.holds()?;
            let with_end = |hold: Hold| (holds.expiry(hold.id).unwrap_or(Time::ZERO), hold);
            Some(select(holds).into_iter().map(with_end).collect::<Vec<_>>())
        });
        let found = found.await.unwrap_or_default();

        let now = self.now();
        found.into_iter().map(|(end, hold)| Listed { hold, expires_in: end.since(now) }).collect()
    }
}

/// Returns the holds of up to this number of locks.
fn page(holds: &Holds, from: Bound<&LockName>, locks: usize) -> Vec<Hold> {
    let (first, excluded) = match from {
        Bound::Included(lock) => (Some(lock), None),
        Bound::Excluded(lock) => (Some(lock), Some(lock)),
        Bound::Unbounded => (None, None),
    };

    let mut page: Vec<Hold> = Vec::new();
    let mut locks_left = locks;
    for hold in holds.starting_at(first).skip_while(|hold| Some(&hold.lock) == excluded) {
        if page.last().is_none_or(|last| last.lock != hold.lock) {
            let Some(left) = locks_left.checked_sub(1) else { break };
            locks_left = left;
        }
        page.push(hold.clone());
    }

    page
}
