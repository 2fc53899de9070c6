//! Keeps the client of a lock informed, and notices when it has stopped.
//!
//! The agent sends a client a deadline for its lock, and keeps extending it. The client stops its
//! work by that deadline, even if the agent has died, is suspended or is cut off. So the agent
//! releases a lock before the deadline only if the client has asked for it or is gone (H11).

use super::{
    acquire::Grant,
    call::LockCall,
    grants::{Order, Release},
    renewer::{Kept, broken_by},
};
use crate::group::GroupState;
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    boot::{self, nanos},
};
use std::time::Duration;
use tokio::{sync::mpsc, time::interval};

const RENEWALS_PER_LEASE: u32 = 8;
/// A client with a grace period stops earlier before its deadline, so it needs a fresher one.
const RENEWALS_WITH_GRACE: u32 = 32;

/// The client of a lock.
pub(super) struct Client<'a> {
    pub(super) call: &'a LockCall,
    pub(super) group: &'a GroupState,
    pub(super) orders: mpsc::Receiver<Order>,
    /// The latest deadline that the client may know, on the boot clock.
    pub(super) deadline: Duration,
}

/// The reason why the agent no longer extends the deadline.
pub(super) enum End {
    Released(Release),
    /// The call has ended.
    Closed,
    Lost(String),
    /// The agent exits, and leaves the hold to its next instance.
    Spared,
}

/// What the agent knows about the work of the client at the end.
pub(super) enum Work {
    /// The work has stopped. The client may have asked for the release.
    Stopped(Option<Release>),
    /// The work may go on under its hold, which another call can resume.
    Continues,
}

impl Client<'_> {
    /// Extends the deadline by an ordinary lock, for as long as that lasts. No deadline is more than a lease away.
    pub(super) async fn follow_grant(&mut self, grant: &Grant, lease: Duration) -> End {
        let has_grace = self.call.request.grace_ms > 0;
        let per_lease = if has_grace { RENEWALS_WITH_GRACE } else { RENEWALS_PER_LEASE };
        let mut renewals = interval((lease / per_lease).max(Duration::from_millis(1)));

        loop {
            tokio::select! {
                end = self.interrupted() => return end,
                reason = grant.lost() => return End::Lost(reason),
                _ = renewals.tick() => self.extend(deadline_of(grant, lease)),
            }
        }
    }

    /// Extends the deadline by a hold, for as long as that lasts.
    pub(super) async fn follow_hold(&mut self, kept: &Kept) -> End {
        let mut validity = kept.validity.clone();

        loop {
            let deadline = validity.borrow_and_update().deadline;
            self.extend(deadline);

            tokio::select! {
                end = self.interrupted() => return end,
                reason = kept.lost() => return End::Lost(reason),
                _ = validity.changed() => {}
            }
        }
    }

    /// Tells the client the id of its hold, or with an empty one that its lock is ordinary again.
    pub(super) fn announce_hold(&self, id: &str) {
        self.call.try_send(Kind::Held(v1::Held { hold: id.into() }));
    }

    /// Waits until the work of the client has stopped, unless it has a hold and may go on.
    pub(super) async fn wind_down(&mut self, end: End, has_hold: bool) -> Work {
        match end {
            End::Released(release) => Work::Stopped(Some(release)),
            End::Spared => Work::Continues,
            End::Closed if has_hold && self.call.client_may_continue() => Work::Continues,
            End::Closed => {
                has_stopped(self.call, self.deadline).await;
                Work::Stopped(None)
            }
            End::Lost(reason) => Work::Stopped(self.report_loss(reason).await),
        }
    }

    /// Waits for an end that does not depend on the kind of the lock.
    async fn interrupted(&mut self) -> End {
        tokio::select! {
            () = self.call.closed() => End::Closed,
            problem = self.group.stray.closed() => End::Lost(problem),
            Some(order) = self.orders.recv() => match order {
                Order::Release(release) => End::Released(release),
                Order::Break { by } => End::Lost(broken_by(&by)),
            },
        }
    }

    fn extend(&mut self, deadline: Duration) {
        self.deadline = self.deadline.max(deadline);
        // A client that does not read misses renewals, and only stops earlier.
        self.call.try_send(Kind::Renewed(v1::Renewed { deadline_ns: nanos(self.deadline) }));
    }

    /// Tells the client to stop, and waits until it has. Returns its request for the release, if there is one.
    async fn report_loss(&mut self, reason: String) -> Option<Release> {
        let Self { call, deadline, ref mut orders, .. } = *self;
        let stop_by = deadline.min(boot::now() + call.stop_time());

        let report = async {
            call.send(Ok(Kind::Lost(v1::Lost { reason, deadline_ns: nanos(stop_by) }))).await;
            call.closed().await;
            has_stopped(call, deadline).await;
        };
        let release = async {
            loop {
                if let Order::Release(release) = orders.recv().await? {
                    return Some(release);
                }
            }
        };

        tokio::select! {
            biased; // The client learns of the loss in any case.
            () = report => None,
            release = release => release,
            () = boot::sleep_until(deadline) => None,
        }
    }
}

/// Returns the deadline that an ordinary lock allows now, on the boot clock. Zero if the lock is lost.
pub(super) fn deadline_of(grant: &Grant, lease: Duration) -> Duration {
    // The clock is read first, so that a delay between the two makes the deadline earlier.
    let now = boot::now();
    // Even in a group of one, a client must not wait longer than a lease for a silent agent.
    let left = grant.valid_for().min(lease);
    if left.is_zero() { Duration::ZERO } else { now + left }
}

/// Waits until the client of an ended call has certainly stopped its work.
async fn has_stopped(call: &LockCall, deadline: Duration) {
    if call.client_may_continue() {
        boot::sleep_until(deadline).await;
    }
}
