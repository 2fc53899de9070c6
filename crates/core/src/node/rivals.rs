//! Decides which side gives way when two branches of a group meet (V12).
//!
//! The side that stays first raises its view, and with it its fences, above the other one. A node gives way only to
//! a larger view. So no fence of the other side is forgotten, and two nodes never give way to each other.

use crate::{
    branch::Branch,
    change::{Claim, Condition},
    id::NodeId,
};
use alloc::collections::BTreeMap;

/// A claim counts for this number of heartbeats.
const CLAIM_BEATS: u32 = 8;
/// A side that does not work has this number of heartbeats to recover, once it hears a rival that does.
const STALL_BEATS: u32 = 4;
/// A split is reported after it has lasted for this number of heartbeats.
const SPLIT_BEATS: u32 = 20;

/// The branch of this node, and the claims of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Rivals {
    /// The last view of this node. Outside of the group, it is the newest known view that follows.
    pub(super) branch: Option<Branch>,
    /// The position of this node when it entered its view. Catching up may have led it beyond the view.
    entered: u64,
    /// Whether the previous instance gave way, and this one has not joined yet.
    pub(super) gave_way: bool,
    claims: BTreeMap<NodeId, Heard>,
    /// The number of consecutive heartbeats at which a rival worked, and this side did not.
    stalled: u32,
    /// The number of consecutive heartbeats at which another branch was heard.
    split: u32,
}

/// The last claim of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Heard {
    /// The group of the peer, or 0 if it has none.
    cluster: u64,
    claim: Claim,
    /// The number of heartbeats since it arrived.
    age: u32,
}

/// The present state of this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Local {
    /// Its group, or 0 if it has none.
    pub(super) cluster: u64,
    /// Whether it or an earlier instance is a member of its view.
    pub(super) is_listed: bool,
    /// Whether it is a member with a quorum and a lease.
    pub(super) works: bool,
}

impl Rivals {
    /// The claim of this node, once it is on a branch.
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
        (self.branch, self.entered, self.gave_way) = (Some(branch), position, false);
    }

    /// Notes the position that this member has delivered.
    pub(super) fn deliver(&mut self, position: u64) {
        if let Some(branch) = self.branch.as_mut().filter(|_| position > self.entered) {
            branch.delivered = position;
        }
    }

    pub(super) fn hear(&mut self, peer: NodeId, cluster: u64, claim: Claim) {
        self.claims.insert(peer, Heard { cluster, claim, age: 0 });
    }

    /// Drops the claim of a peer that may be another instance by now.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.claims.remove(&peer);
    }

    /// Moves a node outside of the group to a later view. An instance never changes to another branch.
    pub(super) fn follow(&mut self, next: Branch) {
        let is_before = |own: &Branch| {
            own.leads_to(&next) && (own.view, own.delivered) < (next.view, next.delivered)
        };
        if self.branch.as_ref().is_none_or(|own| own.origin != next.origin || is_before(own)) {
            self.branch = Some(next);
        }
    }

    /// Moves a node outside of this group to the newest view that its members claim.
    pub(super) fn follow_members(&mut self, cluster: u64) {
        let claims = core::mem::take(&mut self.claims);
        for heard in claims.values().filter(|it| it.cluster == cluster && it.claim.is_listed) {
            self.follow(heard.claim.branch.clone());
        }
        self.claims = claims;
    }

    /// Returns a peer on another branch, once for each split that does not end by itself.
    pub(super) fn on_beat(&mut self, local: Local) -> Option<NodeId> {
        self.claims.retain(|_, heard| {
            heard.age += 1;
            heard.age <= CLAIM_BEATS
        });
        self.stalled = if self.is_replaced(local) { self.stalled.saturating_add(1) } else { 0 };
        let is_split =
            |it: &Heard| self.is_rival(it, local) || self.excludes(&it.claim.branch, local);
        let peer = self.claims.iter().find(|(_, heard)| is_split(heard)).map(|(peer, _)| *peer);
        self.split = peer.map_or(0, |_| self.split.saturating_add(1));
        peer.filter(|_| self.split == SPLIT_BEATS)
    }

    /// Whether this node must not follow this view. A view that still works cannot be a whole history behind.
    pub(super) fn excludes(&self, other: &Branch, local: Local) -> bool {
        let is_outrun = self.branch.as_ref().is_some_and(|own| other.has_outrun(own));
        self.diverges(other) || (local.works && is_outrun)
    }

    fn diverges(&self, other: &Branch) -> bool {
        self.branch.as_ref().is_some_and(|own| own.diverges_from(other))
    }

    /// Whether this peer is on another branch, although it may use the same numbers for group and view.
    #[inline]
    pub(super) fn is_apart(&self, peer: NodeId) -> bool {
        !self.claims.is_empty()
            && self.claims.get(&peer).is_some_and(|heard| self.diverges(&heard.claim.branch))
    }

    /// Whether this peer may still be on the branch that the previous instance has given up.
    pub(super) fn is_doubtful(&self, peer: NodeId) -> bool {
        self.gave_way && !self.claims.contains_key(&peer)
    }

    /// Whether a rival works, but no known member of this side. An old copy replaces no member, which may have the
    /// last copy of acknowledged messages.
    pub(super) fn is_replaced(&self, local: Local) -> bool {
        let origin = self.branch.as_ref().map(|own| own.origin);
        let related = self.claims.values().filter(|it| Some(it.claim.branch.origin) == origin);
        let mut working = related.filter(|it| it.claim.condition == Condition::Working).peekable();
        let is_copy =
            |it: &Heard| self.branch.as_ref().is_some_and(|own| own.outdates(&it.claim.branch));
        let replaces = |it: &Heard| self.is_rival(it, local) && !(local.is_listed && is_copy(it));
        !local.works && working.peek().is_some() && working.all(replaces)
    }

    /// The peers on another branch, or in a group that a recovery has separated from this one.
    pub(super) fn all(&self, local: Local) -> impl Iterator<Item = (NodeId, &Claim)> {
        let rivals = self.claims.iter().filter(move |(_, heard)| self.is_rival(heard, local));
        rivals.map(|(peer, heard)| (*peer, &heard.claim))
    }

    /// The largest view of a rival that gives way once this member has a larger one.
    pub(super) fn view_to_exceed(&self, local: Local) -> Option<u64> {
        let own = self.branch.as_ref().filter(|_| local.works)?;
        let loses =
            |it: &&Claim| it.condition == Condition::Stalled || own.prevails_over(&it.branch);
        let losers = self.all(local).map(|(_, claim)| claim).filter(loses);
        losers.map(|claim| claim.branch.view).max().filter(|view| *view >= own.view)
    }

    /// The branch of this peer, if it works and has precedence.
    pub(super) fn winner(&self, peer: NodeId, local: Local) -> Option<&Branch> {
        let (own, heard) = (self.branch.as_ref()?, self.claims.get(&peer)?);
        let Claim { branch, condition, .. } = &heard.claim;
        let wins = self.is_rival(heard, local)
            && *condition == Condition::Working
            && (branch.prevails_over(own) || self.is_stalled(local));
        wins.then_some(branch)
    }

    fn is_stalled(&self, local: Local) -> bool {
        self.stalled >= STALL_BEATS && self.is_replaced(local)
    }

    fn is_rival(&self, heard: &Heard, local: Local) -> bool {
        let (Some(own), its) = (&self.branch, &heard.claim.branch) else { return false };
        let is_elsewhere = local.cluster != 0 && ![0, local.cluster].contains(&heard.cluster);
        own.diverges_from(its) || (own.origin == its.origin && is_elsewhere)
    }
}
