//! The lease of a node, on which all of its guards depend.

use crate::{clock::Clock, error::Loss, sync::lock};
use roundelay_core::Time;
use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::pin,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};
use tokio::sync::watch;

/// A lock that the core has granted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    pub(crate) fence: u64,
    pub(crate) slot: u16,
}

/// The lease of a node, and the guards that are lost. Guards are identified by the ticket of their request.
pub(crate) struct Lease {
    clock: Clock,
    /// The end of the lease, in nanoseconds on the clock of the node.
    until: AtomicU64,
    /// Guards that are lost and have not been released.
    lost: Mutex<BTreeMap<u64, Loss>>,
    /// The size of `lost`, so that readers can skip the mutex. It changes before a renewal.
    lost_count: AtomicUsize,
    changed: watch::Sender<()>,
    stopped: AtomicBool,
}

impl Lease {
    pub(crate) fn new(clock: Clock) -> Self {
        Self {
            clock,
            until: AtomicU64::new(0),
            lost: Mutex::default(),
            lost_count: AtomicUsize::new(0),
            changed: watch::Sender::new(()),
            stopped: AtomicBool::new(false),
        }
    }

    /// Reads the clock of the node.
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// Renews the lease. Report lost guards before this call, and hand out new guards after it.
    pub(crate) fn set(&self, until: Time) {
        self.until.store(until.as_nanos(), Ordering::Release);
    }

    pub(crate) fn lose(&self, ticket: u64, why: Loss) {
        let mut lost = lock(&self.lost);
        lost.insert(ticket, why);
        self.lost_count.store(lost.len(), Ordering::Release);
        drop(lost);

        self.changed.send_replace(());
    }

    /// Forgets a guard that was dropped.
    pub(crate) fn forget(&self, ticket: u64) {
        if self.lost_count.load(Ordering::Acquire) > 0 {
            let mut lost = lock(&self.lost);
            lost.remove(&ticket);
            self.lost_count.store(lost.len(), Ordering::Release);
        }
    }

    /// Ends the lease for good.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
        self.until.store(0, Ordering::Release);
        self.changed.send_replace(());
    }

    pub(crate) fn left(&self) -> Duration {
        self.until().since(self.now())
    }

    /// Returns whether a guard is valid.
    pub(crate) fn holds(&self, ticket: u64) -> bool {
        // The lease is read first, so a renewal is never seen without the losses before it.
        let until = self.until();
        let has_losses = self.lost_count.load(Ordering::Acquire) > 0;
        let has_stopped = self.stopped.load(Ordering::Acquire);
        if has_stopped || self.now() >= until {
            return false;
        }

        let is_lost = has_losses && lock(&self.lost).contains_key(&ticket);
        !is_lost
    }

    /// Waits until a guard is lost. `is_lost` says whether the guard has reported that already.
    ///
    /// The lease may have expired while this process was stopped, and the driver may not have noticed yet (§4).
    /// So each poll compares the lease with the clock.
    pub(crate) async fn lost_by(&self, ticket: u64, is_lost: &AtomicBool) -> Loss {
        let mut reported = pin!(self.reported(ticket));
        poll_fn(|cx| match reported.as_mut().poll(cx) {
            Poll::Pending if is_lost.load(Ordering::Acquire) || !self.holds(ticket) => {
                Poll::Ready(Loss::LeaseEnded)
            }
            reported => reported,
        })
        .await
    }

    fn until(&self) -> Time {
        Time::from_nanos(self.until.load(Ordering::Acquire))
    }

    /// Waits until the driver reports the loss of a guard, or stops.
    async fn reported(&self, ticket: u64) -> Loss {
        let mut changed = self.changed.subscribe();
        loop {
            if let Some(why) = lock(&self.lost).get(&ticket) {
                return *why;
            }
            if self.stopped.load(Ordering::Acquire) {
                return Loss::Stopped;
            }

            changed.changed().await.expect("this keeps the sender");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn guard_is_valid_until_it_is_lost() {
        let clock = Clock::new();
        let lease = Lease::new(clock);
        let not_lost = AtomicBool::new(false);
        assert!(!lease.holds(1), "no lease yet");

        lease.set(clock.now() + Duration::from_mins(1));
        assert!(lease.holds(1) && lease.holds(2));
        assert!((Duration::from_secs(50)..=Duration::from_mins(1)).contains(&lease.left()));
        assert_eq!(lease.lost_by(1, &not_lost).now_or_never(), None);

        let reported = AtomicBool::new(true);
        let lost = lease.lost_by(1, &reported).now_or_never();
        assert_eq!(lost, Some(Loss::LeaseEnded), "the guard has been invalid once");

        lease.lose(1, Loss::LeaseEnded);
        // A renewed lease makes only new guards valid.
        lease.set(clock.now() + Duration::from_mins(2));
        assert!(!lease.holds(1) && lease.holds(2));
        assert_eq!(lease.lost_by(1, &not_lost).now_or_never(), Some(Loss::LeaseEnded));
        assert_eq!(lease.lost_by(2, &not_lost).now_or_never(), None);

        lease.forget(1);
        assert!(lock(&lease.lost).is_empty());

        lease.set(clock.now());
        assert!(!lease.holds(2), "the lease has just expired");
        let lost = lease.lost_by(2, &not_lost).now_or_never();
        assert_eq!(lost, Some(Loss::LeaseEnded), "no event has reported that");

        lease.set(Time::MAX);
        lease.stop();
        assert!(!lease.holds(2) && lease.left().is_zero());
        assert_eq!(lease.lost_by(2, &not_lost).now_or_never(), Some(Loss::Stopped));
    }
}
