//! The times of a lock's holder.

use core::time::Duration;
use roundelay_core::time::{Time, shortest_elsewhere};

/// How long a lock stays an ordinary one after its grant, so that a short command waits for no disk.
pub const HOLD_DELAY: Duration = Duration::from_millis(100);
/// How long an agent that exits waits for ordinary locks to become holds.
pub const HAND_OVER_TIME: Duration = Duration::from_secs(1);
/// Even a long hold is renewed this often, so that its holder soon learns of a break.
pub const RENEWAL_PAUSE_MAX: Duration = Duration::from_millis(1250);

const RENEWALS_PER_TTL: u32 = 8;

/// Returns the pause between two renewals of a hold.
pub fn renewal_pause(ttl: Duration) -> Duration {
    (ttl / RENEWALS_PER_TTL).min(RENEWAL_PAUSE_MAX)
}

/// Converts a deadline on the clock of a member to the clock of an observer. The result is never too late.
///
/// The observer has asked for the member's time at `asked`. The member has read its clock after that, so at least the
/// difference to the deadline was left at `asked`. The member's clock may run faster, which shortens that time.
pub fn local_deadline(asked: Time, member_now: Time, member_deadline: Time) -> Time {
    asked + shortest_elsewhere(member_deadline.since(member_now))
}
