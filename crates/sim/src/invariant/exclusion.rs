//! Mutual exclusion: two valid guards of a lock never exclude each other.

use super::{Checked, End, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    stack,
    time::Time,
    tokenring::{Access, Event, LockName, Ticket},
};

/// At no true time do two valid guards of one lock exclude each other. Only readers may share a
/// lock, and holders of different permits.
///
/// A guard is valid from its grant until it is released or lost, and while the node's clock shows
/// less than the end of the lease that the node knew after its last step. A suspended node cannot
/// notice that the lease has ended, nor can the client of a crashed node. A guard must be valid
/// when it is granted. After an excluded grant, it must never become valid again (H7).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Exclusion {
    guards: Vec<Guard>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Guard {
    lock: LockName,
    who: Instance,
    ticket: Ticket,
    fence: u64,
    access: Access,
    slot: u16,
    /// The true time until which the guard is valid; `None` in the step of the grant.
    until: Option<Time>,
    /// The fence of a later grant that excludes this guard.
    superseded_by: Option<u64>,
}

impl Guard {
    /// Whether the two guards must not be valid together.
    fn excludes(&self, other: &Self) -> bool {
        self.lock == other.lock && !may_share((self.access, self.slot), (other.access, other.slot))
    }
}

/// Whether two clients may have one lock at the same time, each with its access and its permit.
pub(crate) fn may_share(one: (Access, u16), other: (Access, u16)) -> bool {
    match (one.0, other.0) {
        (Access::Shared, Access::Shared) => true,
        (Access::Counted(a), Access::Counted(b)) => a == b && one.1 != other.1,
        _ => false,
    }
}

impl Invariant for Exclusion {
    const NAME: &str = "exclusion";
    const SOURCE: &str = "docs/internals/token-ring.md: exclusion (H5, H6, H7; the lease rule)";
    const PAPER: &str = "Dijkstra 1965: mutual exclusion; Gray and Cheriton 1989: leases";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Emitted(stack::Event::Lock(event)) => self.on_event(who, event),
            Seen::End(end) => self.on_end(who, end),
            _ => Ok(()),
        }
    }
}

impl Exclusion {
    fn on_event(&mut self, who: Instance, event: &Event) -> Checked {
        match event {
            &Event::Granted { ref lock, ticket, fence, access, slot } => {
                let (lock, until, superseded_by) = (lock.clone(), None, None);
                let guard = Guard { lock, who, ticket, fence, access, slot, until, superseded_by };
                let exists = !matches!(access, Access::Counted(permits) if slot >= permits);
                ensure!(exists, "grants a permit that does not exist: {guard:?}");
                // Two guards of the same instance exclude each other even without a lease.
                let held = self.guards.iter().find(|g| g.who == who && g.excludes(&guard));
                if let Some(holder) = held {
                    return Err(format!("grants {guard:?} while {holder:?} is held"));
                }
                self.guards.push(guard);
            }
            Event::Released { lock, ticket, fence } | Event::Lost { lock, ticket, fence, .. } => {
                let is_it = |g: &Guard| {
                    g.lock == *lock && (g.who, g.ticket, g.fence) == (who, *ticket, *fence)
                };
                let at = self.guards.iter().position(is_it);
                let at = at.ok_or_else(|| format!("{event:?}, but this guard does not exist"))?;
                self.guards.swap_remove(at);
            }
            _ => {}
        }
        Ok(())
    }

    fn on_end(&mut self, who: Instance, end: &End<'_>) -> Checked {
        let is_valid = |guard: &Guard| guard.until.is_none_or(|until| end.time < until);
        for at in 0..self.guards.len() {
            let (before, rest) = self.guards.split_at_mut(at);
            let (guard, after) = rest.split_first_mut().expect("the index is in range");
            if guard.who != who {
                continue;
            }
            let is_new = guard.until.is_none();
            // An instance that crashes within a step tells its clients nothing new.
            if is_new || !end.crashed {
                guard.until = Some(end.lease_until);
            }
            if !is_valid(guard) {
                ensure!(!is_new, "grants a lock without a lease: {guard:?}");
                continue;
            }
            if let Some(fence) = guard.superseded_by {
                return Err(format!("{guard:?} is valid again after grant {fence} to another"));
            }
            for other in before.iter_mut().chain(after).filter(|other| other.excludes(guard)) {
                ensure!(!is_valid(other), "{guard:?} and {other:?} are valid at the same time");
                if is_new {
                    other.superseded_by = Some(guard.fence);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Node 1 has got lock "a" at time 10, with a lease until 100.
    fn held(access: Access, slot: u16) -> History<Exclusion> {
        let grant = granted_as("a", access, slot, 1, 1);
        History::of(Exclusion::default()).allows(&[(1, grant), (1, end(10, 100))])
    }

    #[test]
    fn lock_has_one_holder_at_a_time() {
        let held = held(Access::Exclusive, 0);
        held.rejects(&[(2, granted("a", 1, 2)), (2, end(99, 200))], "valid at the same time");
        held.rejects(&[(1, granted("a", 2, 2))], "is held");
        held.rejects(&[(2, released("a", 1, 1))], "this guard does not exist");
        let other_lock = held.allows(&[(2, granted("b", 1, 1)), (2, end(11, 100))]);
        let free = other_lock.allows(&[(1, released("a", 1, 1)), (1, end(12, 100))]);
        free.allows(&[(2, granted("a", 2, 2)), (2, end(13, 100))]);
    }

    #[test]
    fn only_readers_and_permits_share() {
        use Access::{Counted, Exclusive, Shared};
        let grant = |n, (access, slot)| (n, granted_as("a", access, slot, 1, 2));
        held(Shared, 0).allows(&[grant(2, (Shared, 0)), (2, end(20, 200))]);
        held(Counted(2), 0).allows(&[grant(2, (Counted(2), 1)), (2, end(20, 200))]);
        for ((access, slot), second) in [
            ((Shared, 0), (Exclusive, 0)),
            ((Exclusive, 0), (Shared, 0)),
            ((Counted(2), 1), (Counted(2), 1)),
            ((Counted(2), 0), (Counted(3), 1)),
            ((Counted(2), 0), (Shared, 0)),
        ] {
            let held = held(access, slot);
            held.rejects(&[grant(2, second), (2, end(20, 200))], "valid at the same time");
            held.rejects(&[grant(1, second)], "is held");
        }
        History::of(Exclusion::default()).rejects(&[grant(1, (Counted(2), 2))], "does not exist");
    }

    #[test]
    fn guard_ends_with_its_lease() {
        let renewed = held(Access::Exclusive, 0).allows(&[(1, end(20, 120))]);
        let expired = renewed.allows(&[(2, granted("a", 1, 2)), (2, end(120, 200))]);
        expired.allows(&[(1, lost("a", 1, 1)), (1, end(300, 400)), (2, released("a", 1, 2))]);
        // The first holder need not notice the loss, but must not renew its lease.
        expired.allows(&[(1, end(150, 120))]);
        expired.rejects(&[(2, released("a", 1, 2)), (1, end(150, 250))], "valid again");
    }

    #[test]
    fn grant_needs_a_lease() {
        let history = [(1, granted("a", 1, 1)), (1, end(10, 10))];
        History::of(Exclusion::default()).rejects(&history, "without a lease");
    }

    #[test]
    fn guard_outlives_a_crash() {
        let crash = Line::End { tokens: Vec::new(), time: 30, lease_until: 500, crashed: true };
        let next = held(Access::Exclusive, 0).allows(&[(1, crash), (2, granted("a", 1, 2))]);
        next.allows(&[(2, end(100, 200))]);
        next.rejects(&[(2, end(99, 200))], "valid at the same time");
    }
}
