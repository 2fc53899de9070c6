//! The safety properties that a walk checks after each input.

use super::*;

impl Walk {
    /// Checks that fences grow, and that each wait and each guard ends once.
    pub(super) fn on_event(&mut self, i: usize, event: Event) {
        let peer = &mut self.peers[i];
        match event {
            Event::Granted { lock, ticket, fence, .. } => {
                assert_eq!(peer.waiting.remove(&ticket).as_ref(), Some(&lock));
                peer.holding.insert(ticket);
                self.grants += 1;

                let last = self.fences.insert(lock.clone(), fence).unwrap_or(0);
                if fence <= last || self.kind == Views::One && fence > last + 1 {
                    self.violation = Some(format!("wrong fence of {lock}: {fence} after {last}"));
                }
            }
            Event::Refused { ticket, .. } => assert!(peer.waiting.remove(&ticket).is_some()),
            Event::Lost { .. } if self.kind == Views::One => panic!("{event:?}"),
            Event::Released { ticket, .. } | Event::Lost { ticket, .. } => {
                assert!(peer.holding.remove(&ticket));
            }
            _ => {}
        }
    }

    /// Looks for a token of node `i` that another node has in the same view.
    pub(super) fn second_token(&self, i: usize) -> Option<String> {
        let peer = &self.peers[i];
        let view = peer.view?;
        let shares_view = |other: &&Peer| other.id != peer.id && other.view == peer.view;

        for (name, _) in peer.machine.tokens() {
            for other in self.peers.iter().filter(shares_view) {
                if other.machine.locks.get(name).is_some_and(|lock| lock.token.is_some()) {
                    return Some(format!("two tokens of {name} in view {view}"));
                }
            }
        }

        None
    }

    /// Looks for valid guards that exclude each other. Time only ends guards, so a conflict begins
    /// with an input of a node that has one.
    pub(super) fn conflicting_guards(&self, i: usize) -> Option<String> {
        let peer = &self.peers[i];
        if guards(&peer.machine).count() != peer.holding.len() {
            return Some("the guards do not follow the events".into());
        }
        if peer.holding.is_empty() {
            return None;
        }

        let mut valid = self.valid_guards();
        while let Some((name, one)) = valid.pop() {
            let conflict = valid.iter().find(|(lock, other)| *lock == name && excludes(one, other));
            if let Some((_, other)) = conflict {
                return Some(format!("two valid guards of {name}: {one:?}, {other:?}"));
            }
        }

        None
    }

    /// Returns the guards that clients may use now, including those of nodes that have ended.
    fn valid_guards(&self) -> Vec<(&LockName, &Grant)> {
        let orphans =
            self.orphans.iter().filter(|orphan| self.clock(orphan.node) < orphan.deadline);
        let mut valid: Vec<_> = orphans.map(|orphan| (&orphan.lock, &orphan.grant)).collect();

        for (i, peer) in self.peers.iter().enumerate() {
            if peer.machine.has_lease(self.clock(i)) {
                valid.extend(guards(&peer.machine));
            }
        }

        valid
    }
}

/// Returns whether two guards of a lock exclude each other.
fn excludes(one: &Grant, other: &Grant) -> bool {
    match (one.access, other.access) {
        (Access::Shared, Access::Shared) => false,
        (Access::Counted(a), Access::Counted(b)) => a != b || one.slot == other.slot,
        _ => true,
    }
}
