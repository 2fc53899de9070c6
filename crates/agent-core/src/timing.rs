//! The times of a lock's holder.

use core::time::Duration;
use roundelay_core::time::{Time, longest_elsewhere, shortest_elsewhere};

/// How long a lock stays an ordinary one after its grant, so that a short command waits for no disk.
pub const HOLD_DELAY: Duration = Duration::from_millis(100);
/// How long an agent that exits waits for ordinary locks to become holds.
pub const CONVERSION_TIME: Duration = Duration::from_secs(1);
/// Even a long hold is renewed this often, so that its holder soon learns of a break.
const RENEWAL_PAUSE_MAX: Duration = Duration::from_millis(1250);
/// An abandoned hold is released again after this time, because the first release may have overtaken its take.
pub const SECOND_RELEASE_DELAY: Duration = Duration::from_secs(3);

/// The pause before a failed renewal or release is repeated grows by this much each time.
pub const RETRY_STEP: Duration = Duration::from_millis(50);

const RENEWALS_PER_TTL: u32 = 8;
/// A hold counts as no longer renewed when it has missed this many renewals.
const MISSED_RENEWALS_MAX: u32 = 3;
/// The heartbeat of agents, which extends their leases.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Returns the pause between two renewals of a hold.
pub fn renewal_pause(ttl: Duration) -> Duration {
    (ttl / RENEWALS_PER_TTL).min(RENEWAL_PAUSE_MAX)
}

/// Returns whether the timer of a member shows that nobody renews a hold.
pub fn is_unrenewed(ttl: Duration, expires_in: Duration) -> bool {
    longest_elsewhere(ttl).saturating_sub(expires_in) > MISSED_RENEWALS_MAX * renewal_pause(ttl)
}

/// Returns the longest grace period that a lease or a time to live allows.
///
/// The period has to begin that long before the deadline. A healthy lock may be two heartbeats short of its whole time.
/// Half of the rest is left for delays, so that they do not stop the command.
pub fn longest_grace(span: Duration) -> Duration {
    (span / 2).saturating_sub(HEARTBEAT).max(span / 4)
}

/// Returns the time to live for a grace period that is too long for the lease. The command then outlasts at least the
/// same outages as one without a grace period.
pub fn ttl_for_grace(grace: Duration, lease: Duration) -> Option<Duration> {
    (grace > longest_grace(lease)).then(|| 2 * (grace + lease.max(HEARTBEAT)))
}

/// Converts a deadline on the clock of a member to the clock of an observer. The result is never too late.
///
/// The observer has asked for the member's time at `asked`. The member has read its clock after that, so at least the
/// difference to the deadline was left at `asked`. The member's clock may run faster, which shortens that time.
pub fn local_deadline(asked: Time, member_now: Time, member_deadline: Time) -> Time {
    asked + shortest_elsewhere(member_deadline.since(member_now))
}

/// How long ago a job was called (J4). The wall clocks of two machines cannot tell that, because they differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallAge {
    /// A reading of the clock of the agent that has the call.
    pub reading: Time,
    /// The call was at most this old then.
    pub age: Duration,
}

impl CallAge {
    /// Returns the age at this time.
    pub fn at(self, now: Time) -> Duration {
        self.age.saturating_add(now.since(self.reading))
    }

    /// Converts the age to the clock of a member.
    ///
    /// The member has read its clock before `now`, when the call was younger. It counts on from that reading, so the time
    /// counts that the call spends in the network, or in the socket of a suspended member.
    #[must_use]
    pub fn for_member(self, now: Time, reading: Time) -> Self {
        Self { reading, age: self.at(now) }
    }
}
