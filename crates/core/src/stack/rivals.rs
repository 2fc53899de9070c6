//! Decides which side gives way when two branches of a group meet (V12).
//!
//! Each node sends *claims*, which describe its branch. A side *works* if it has a quorum and a
//! lease. The winning side first raises its view, and with it its fences, above the other side's. A
//! node gives way only to a larger view. Fences therefore keep growing, and two nodes never give
//! way to each other.

use crate::{
    branch::Branch,
    change::{Claim, Condition},
    id::NodeId,
};
use alloc::collections::BTreeMap;

/// A claim expires after this number of heartbeats.
const CLAIM_BEATS: u32 = 8;
/// A side that does not work has this number of heartbeats to recover, once it hears a rival that does.
const STALL_BEATS: u32 = 4;
/// A split is reported after it has lasted for this number of heartbeats.
const SPLIT_BEATS: u32 = 20;

/// The branch of this node, and the claims of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rivals {
    /// The branch of this node's last view. Outside of the group, the newest known view after it.
    pub(super) branch: Option<Branch>,
    /// The delivered position when this node entered its view. After a catch-up, it may lie beyond
    /// the start of the view.
    entered: u64,
    /// Whether the previous instance gave way, and this one has not joined yet.
    pub(super) gave_way: bool,
    claims: BTreeMap<NodeId, PeerClaim>,
    /// The number of consecutive heartbeats at which a rival worked, and this side did not.
    stalled: u32,
    /// The number of consecutive heartbeats at which another branch was heard.
    split: u32,
}

/// The last claim of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PeerClaim {
    /// The group id of the peer, or 0 if it has none.
    group_id: u64,
    claim: Claim,
    /// The number of heartbeats since it arrived.
    age: u32,
}

/// The present state of this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Local {
    /// Its group id, or 0 if it has none.
    pub(super) group_id: u64,
    /// Whether it or an earlier instance is a member of its view.
    pub(super) is_listed: bool,
    /// Whether it is a member with a quorum and a lease.
    pub(super) works: bool,
}

impl Rivals {
    /// Returns the claim of this node, if it is on a branch.
    pub(super) fn claim(&self, local: Local) -> Option<Claim> {
        let condition = if local.works {
            Condition::Working
        } else if self.is_stalled(local) {
            Condition::Stalled
        } else {
            Condition::Waiting
        };

        Some(Claim { branch: self.branch.clone()?, is_listed: local.is_listed, condition })
    }

    /// Puts this node on a branch whose view lists it.
    pub(super) fn enter(&mut self, branch: Branch, position: u64) {
        self.branch = Some(branch);
        self.entered = position;
        self.gave_way = false;
    }

    /// Notes the position that this member has delivered.
    pub(super) fn deliver(&mut self, position: u64) {
        if let Some(branch) = &mut self.branch
            && position > self.entered
        {
            branch.delivered = position;
        }
    }

    pub(super) fn on_claim(&mut self, peer: NodeId, group_id: u64, claim: Claim) {
        self.claims.insert(peer, PeerClaim { group_id, claim, age: 0 });
    }

    /// Whether a peer says that it is a member of this view or a later one.
    pub(super) fn is_listed_since(&self, peer: NodeId, view: u64) -> bool {
        self.claims.get(&peer).is_some_and(|it| it.claim.is_listed && it.claim.branch.view >= view)
    }

    /// The peers that say that they have a quorum and a lease.
    pub(super) fn working(&self) -> impl Iterator<Item = NodeId> {
        let working = self.claims.iter().filter(|(_, it)| it.claim.condition == Condition::Working);
        working.map(|(peer, _)| *peer)
    }

    /// Drops the claim of a peer that may be another instance by now.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.claims.remove(&peer);
    }

    /// Moves a node outside of the group to a later view. An instance never changes to another branch.
    pub(super) fn follow(&mut self, next: Branch) {
        let is_before = |own: &Branch| {
            own.leads_to(&next)
                && !next.has_outrun(own)
                && (own.view, own.delivered) < (next.view, next.delivered)
        };

        if self.branch.as_ref().is_none_or(|own| own.origin != next.origin || is_before(own)) {
            self.branch = Some(next);
        }
    }

    /// Moves a node outside of this group to the newest view that its members claim.
    pub(super) fn follow_members(&mut self, group_id: u64) {
        let claims = core::mem::take(&mut self.claims);
        for heard in claims.values() {
            if heard.group_id == group_id && heard.claim.is_listed {
                self.follow(heard.claim.branch.clone());
            }
        }
        self.claims = claims;
    }

    /// Moves a node outside of the group to the branch of a peer whose messages it takes. That peer
    /// may be outside as well, and have messages that the members have forgotten.
    pub(super) fn follow_source(&mut self, peer: NodeId) {
        if let Some(heard) = self.claims.get(&peer) {
            self.follow(heard.claim.branch.clone());
        }
    }

    /// Returns a peer on another branch, once for each split that does not end by itself.
    pub(super) fn on_beat(&mut self, local: Local) -> Option<NodeId> {
        self.claims.retain(|_, heard| {
            heard.age += 1;
            heard.age <= CLAIM_BEATS
        });
        self.stalled = if self.is_replaced(local) { self.stalled.saturating_add(1) } else { 0 };

        let Some((peer, _)) = self.all(local).next() else {
            self.split = 0;
            return None;
        };
        self.split = self.split.saturating_add(1);
        (self.split == SPLIT_BEATS).then_some(peer)
    }

    /// Returns whether this node must not follow a branch.
    ///
    /// A branch that is a whole history ahead may or may not descend from this one. It counts as a rival, so that a node
    /// that follows it gives way, and keeps its former data.
    pub(super) fn diverges(&self, other: &Branch) -> bool {
        self.branch.as_ref().is_some_and(|own| own.diverges_from(other) || other.has_outrun(own))
    }

    /// Whether this peer is on another branch, although it may use the same numbers for group and view.
    #[inline]
    pub(super) fn has_diverged(&self, peer: NodeId) -> bool {
        !self.claims.is_empty()
            && self.claims.get(&peer).is_some_and(|heard| self.diverges(&heard.claim.branch))
    }

    /// Whether this peer may still be on the branch that the previous instance has given up.
    pub(super) fn is_unverified(&self, peer: NodeId) -> bool {
        self.gave_way && !self.claims.contains_key(&peer)
    }

    /// Returns whether a rival works while no known member of this side does. A rival that started
    /// from an outdated disk never replaces a member, which may have the last copy of acknowledged
    /// messages.
    pub(super) fn is_replaced(&self, local: Local) -> bool {
        let Some(own) = &self.branch else { return false };
        if local.works {
            return false;
        }

        let related = self.claims.values().filter(|heard| heard.claim.branch.origin == own.origin);
        let mut working =
            related.filter(|heard| heard.claim.condition == Condition::Working).peekable();

        let is_old_copy = |heard: &PeerClaim| local.is_listed && own.outdates(&heard.claim.branch);
        working.peek().is_some()
            && working.all(|heard| self.is_rival(heard, local) && !is_old_copy(heard))
    }

    /// The peers on another branch, or in a group that a recovery has separated from this one.
    pub(super) fn all(&self, local: Local) -> impl Iterator<Item = (NodeId, &Claim)> {
        let rivals = self.claims.iter().filter(move |(_, heard)| self.is_rival(heard, local));
        rivals.map(|(peer, heard)| (*peer, &heard.claim))
    }

    /// Returns the largest view of a losing rival, if this member has yet to exceed it.
    pub(super) fn view_to_exceed(&self, local: Local) -> Option<u64> {
        if !local.works {
            return None;
        }

        let own = self.branch.as_ref()?;
        let loses = |claim: &&Claim| {
            claim.condition == Condition::Stalled || own.prevails_over(&claim.branch)
        };
        let losers = self.all(local).map(|(_, claim)| claim).filter(loses);

        let largest = losers.map(|claim| claim.branch.view).max()?;
        (largest >= own.view).then_some(largest)
    }

    /// The branch of this peer, if it works and has precedence.
    pub(super) fn winner(&self, peer: NodeId, local: Local) -> Option<&Branch> {
        let own = self.branch.as_ref()?;
        let heard = self.claims.get(&peer)?;
        let Claim { branch, condition, .. } = &heard.claim;

        let wins = self.is_rival(heard, local)
            && *condition == Condition::Working
            && (branch.prevails_over(own) || self.is_stalled(local));
        wins.then_some(branch)
    }

    fn is_stalled(&self, local: Local) -> bool {
        self.stalled >= STALL_BEATS && self.is_replaced(local)
    }

    fn is_rival(&self, heard: &PeerClaim, local: Local) -> bool {
        let Some(own) = &self.branch else { return false };
        let theirs = &heard.claim.branch;

        let have_groups = local.group_id != 0 && heard.group_id != 0;
        let is_elsewhere = have_groups && local.group_id != heard.group_id;
        self.diverges(theirs) || (own.origin == theirs.origin && is_elsewhere)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joiner_diverges_with_the_source_of_its_messages() {
        let source = crate::Name::new("p5").unwrap().id();
        let words = [7_u64, 5, 0, 1, 0].into_iter().flat_map(u64::to_le_bytes);
        let view_5 = Branch::decode(&words.collect::<alloc::vec::Vec<u8>>()).unwrap();
        let restored = view_5.clone().next(6, 1, Some(100));
        let mut ahead = view_5.clone();
        ahead.delivered = 4;

        let mut rivals = Rivals { branch: Some(view_5), ..Rivals::default() };
        let claim = Claim { branch: ahead, is_listed: false, condition: Condition::Waiting };
        rivals.on_claim(source, 7, claim);

        rivals.follow_members(7);
        assert!(!rivals.diverges(&restored));

        rivals.follow_source(source);
        assert!(rivals.diverges(&restored));
    }
}
