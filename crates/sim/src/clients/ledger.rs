//! Exclusion across holds and ordinary guards.
//!
//! Only a client knows how long it relies on its lock, so this check cannot be made from the steps of the nodes alone.

use crate::invariant::may_share;
use roundelay_core::{
    holds::HoldId,
    id::NodeId,
    time::Time,
    tokenring::{Access, LockName, Ticket},
};
use std::collections::BTreeMap;

/// No command relies on its lock at the same true time as a command or a guard that excludes it, nor after such a grant
/// with a larger fence. No hold ends before the deadline of its command, unless a guard covers that. No renewal
/// succeeds that was sent after a break or a release had succeeded.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    guards: Vec<Guard>,
    /// The claim of each client whose command works, and its deadline in true time.
    commands: BTreeMap<usize, (Claim, Time)>,
    /// For each client, the latest end of a lease under which it has had its last guard.
    guarded: BTreeMap<usize, Time>,
    /// All grants so far.
    grants: Vec<Claim>,
    /// When each hold was reported as broken or released.
    retired: BTreeMap<HoldId, Time>,
    /// Whether the group may have branches, which do not exclude each other (V12).
    pub(super) has_branches: bool,
}

/// The right to use a lock.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    /// The client, unless the claim belongs to the application of a node.
    pub(super) client: Option<usize>,
    pub(super) lock: LockName,
    pub(super) access: Access,
    pub(super) slot: u16,
    pub(super) fence: u64,
}

#[derive(Debug)]
struct Guard {
    /// The node, as long as the instance of the grant runs.
    node: Option<NodeId>,
    ticket: Ticket,
    claim: Claim,
    /// The end of the lease in true time.
    until: Time,
}

/// The result of a check. An error describes the violation.
pub(super) type Checked = Result<(), String>;

impl Claim {
    /// A client may have a guard beside its own hold.
    fn excludes(&self, other: &Self) -> bool {
        let is_own = self.client.is_some() && self.client == other.client;
        let shares = may_share((self.access, self.slot), (other.access, other.slot));
        self.lock == other.lock && !is_own && !shares
    }
}

impl Ledger {
    /// Notes a new guard that is valid from `now` to `until`.
    pub(super) fn grant(
        &mut self,
        (node, ticket): (NodeId, Ticket),
        claim: Claim,
        now: Time,
        until: Time,
    ) -> Checked {
        self.check_alone("guard", &claim, now)?;

        self.guarded.extend(claim.client.map(|client| (client, until)));
        self.grants.push(claim.clone());
        self.guards.push(Guard { node: Some(node), ticket, claim, until });
        Ok(())
    }

    pub(super) fn end_guard(&mut self, node: NodeId, ticket: Ticket) {
        self.guards.retain(|guard| (guard.node, guard.ticket) != (Some(node), ticket));
    }

    /// Sets the end of a node's guards.
    pub(super) fn set_lease(&mut self, node: NodeId, until: impl Fn() -> Time) {
        for guard in self.guards.iter_mut().filter(|guard| guard.node == Some(node)) {
            guard.until = until();
            if let Some(latest) =
                guard.claim.client.and_then(|client| self.guarded.get_mut(&client))
            {
                *latest = guard.until.max(*latest);
            }
        }
    }

    /// Notes the end of an instance. Its guards stay valid until the end of its lease.
    pub(super) fn end_instance(&mut self, node: NodeId) {
        for guard in &mut self.guards {
            guard.node.take_if(|own| *own == node);
        }
    }

    /// Returns the end of a client's guard, or zero if it has ended.
    pub(super) fn guard_until(&self, ticket: Ticket) -> Time {
        self.guards
            .iter()
            .find(|guard| guard.ticket == ticket)
            .map_or(Time::ZERO, |guard| guard.until)
    }

    /// Checks that a client can give up its hold, because its guard lasts until the deadline of its command.
    pub(super) fn check_guarded(&self, client: usize, now: Time) -> Checked {
        let Some((_, deadline)) = self.commands.get(&client) else { return Ok(()) };
        self.check_end(*deadline, self.guarded.get(&client).map_or(now, |until| now.max(*until)))
    }

    /// Notes that the command of a client relies on its lock from `now` to `until`.
    pub(super) fn rely(&mut self, client: usize, claim: &Claim, now: Time, until: Time) -> Checked {
        if until <= now || self.has_branches {
            return Ok(());
        }
        self.check_alone("command", claim, now)?;

        let is_later = |grant: &&Claim| grant.fence > claim.fence && grant.excludes(claim);
        if let Some(later) = self.grants.iter().find(is_later) {
            return Err(format!("the command {claim:?} works after the grant {later:?}"));
        }

        self.commands.insert(client, (claim.clone(), until));
        Ok(())
    }

    pub(super) fn end_work(&mut self, client: usize) {
        self.commands.remove(&client);
    }

    /// Notes that a break or a release of this hold has succeeded.
    pub(super) fn retire(&mut self, id: HoldId, now: Time) {
        self.retired.entry(id).or_insert(now);
    }

    /// Checks a renewal that has succeeded.
    pub(super) fn check_renewal(&self, id: HoldId, sent: Time) -> Checked {
        match self.retired.get(&id) {
            Some(end) if *end < sent && !self.has_branches => {
                Err(format!("hold {id} is renewed after its break or release at {end:?}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks the end of a hold. Its client might not have learned of it.
    pub(super) fn check_end(&self, deadline: Time, end: Time) -> Checked {
        if end < deadline && !self.has_branches {
            return Err(format!("its hold ends at {end:?}, before its deadline at {deadline:?}"));
        }
        Ok(())
    }

    /// Checks that no valid claim excludes this one. Of two claims that overlap, one begins while the other is valid.
    fn check_alone(&self, kind: &str, claim: &Claim, now: Time) -> Checked {
        let guards = self.guards.iter().map(|guard| ("guard", &guard.claim, guard.until));
        let commands = self.commands.values().map(|(claim, until)| ("command", claim, *until));

        match guards.chain(commands).find(|(_, other, until)| now < *until && other.excludes(claim))
        {
            Some((other_kind, other, until)) if !self.has_branches => Err(format!(
                "the {kind} {claim:?} begins while the {other_kind} {other:?} is valid until {until:?}"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::tests::{at, id};

    fn claim(client: usize, fence: u64) -> Claim {
        let lock = LockName::default_lock();
        Claim { client: Some(client), lock, access: Access::Exclusive, slot: 0, fence }
    }

    /// Client 1 has a hold from 10 ms to 100 ms.
    fn held() -> Ledger {
        let mut ledger = Ledger::default();
        ledger.rely(1, &claim(1, 1), at(10), at(100)).unwrap();
        ledger
    }

    #[test]
    fn hold_excludes_others_until_its_deadline() {
        assert!(held().grant((id(1), 1), claim(2, 2), at(99), at(200)).is_err());
        assert!(held().rely(2, &claim(2, 2), at(99), at(200)).is_err());

        assert_eq!(held().grant((id(1), 1), claim(2, 2), at(100), at(200)), Ok(()));
        assert_eq!(held().grant((id(1), 1), claim(1, 2), at(50), at(200)), Ok(()));
    }

    #[test]
    fn hold_stays_invalid_after_a_later_grant() {
        let mut ledger = held();
        ledger.grant((id(1), 1), claim(2, 2), at(100), at(200)).unwrap();
        ledger.end_guard(id(1), 1);

        let error = ledger.rely(1, &claim(1, 1), at(300), at(400)).unwrap_err();
        assert!(error.contains("after the grant"), "{error}");
    }

    #[test]
    fn hold_does_not_end_before_its_deadline() {
        assert!(held().check_end(at(100), at(99)).is_err());
        assert_eq!(held().check_end(at(100), at(100)), Ok(()));
    }

    #[test]
    fn guard_replaces_a_hold_once_it_covers_the_deadline() {
        let mut ledger = held();
        ledger.grant((id(1), 1), claim(1, 2), at(20), at(99)).unwrap();
        assert!(ledger.check_guarded(1, at(30)).is_err());

        ledger.set_lease(id(1), || at(100));
        assert_eq!(ledger.check_guarded(1, at(30)), Ok(()));
    }

    #[test]
    fn guard_outlives_its_instance() {
        let mut ledger = Ledger::default();
        ledger.grant((id(1), 1), claim(1, 1), at(10), at(100)).unwrap();
        ledger.end_instance(id(1));
        ledger.set_lease(id(1), || Time::ZERO);

        assert!(ledger.rely(2, &claim(2, 2), at(99), at(200)).is_err());
    }

    #[test]
    fn only_an_earlier_renewal_succeeds_after_a_break() {
        let mut ledger = held();
        ledger.retire(HoldId(1), at(50));

        assert_eq!(ledger.check_renewal(HoldId(1), at(49)), Ok(()));
        assert!(ledger.check_renewal(HoldId(1), at(51)).is_err());
    }
}
