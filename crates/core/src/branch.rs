//! Branches: the history of a group, as far as it can split (V12).
//!
//! A quorum that remembers its promises decides only one successor of a view. A second successor
//! needs a recovery without a quorum, or a restarted member whose disk is an old copy. No member
//! can tell such a copy from a current disk. So each decision that depends on restarted members, or
//! on an operator, adds a *fork* to the history. Two views are on different branches if one of them
//! has passed a fork of the other.

use crate::{id::InstanceId, time::Time, view::Value};
use alloc::vec::Vec;
use bytes::Bytes;
use core::cmp::Reverse;

/// The number of forks that a history keeps.
const FORKS_MAX: usize = 64;

/// A view, and the forks that lead to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Branch {
    /// The group with which the history began. A recovery without a quorum does not change it.
    pub origin: u64,
    /// The number of the view.
    pub view: u64,
    /// The last position that is known to be delivered in the view, or 0.
    pub(crate) delivered: u64,
    /// Forks before this view are unknown.
    since: u64,
    /// The known forks, the oldest first.
    forks: Vec<Fork>,
}

/// A decision that may not be the only successor of its view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Fork {
    mark: u64,
    /// The view that the decision ended.
    after: u64,
    /// The position at which it ended that view.
    position: u64,
}

/// Returns the mark of a fork that this instance proposes now: the time of day in milliseconds, 19
/// random bits, and whether it is forced.
///
/// An instance id begins with its start time. A wrong clock only changes which branch gives way.
pub(crate) fn mark(instance: InstanceId, now: Time, is_forced: bool) -> u64 {
    let millis = (instance.0 >> 80) as u64 + now.as_nanos() / 1_000_000;
    let random = instance.0 as u64 & 0xf_fffe;
    millis << 20 | random | u64::from(is_forced)
}

impl Branch {
    /// Returns the branch of a value of this group. A value of version 0.1.0 starts a new history.
    pub fn of(group_id: u64, value: &Value) -> Self {
        if let Some(branch) = Self::decode(&value.later) {
            return branch;
        }

        let view = value.view.number;
        let origin = value.lineage.map_or(group_id, |recovery| recovery.cluster);
        Self { origin, view, delivered: 0, since: view, forks: Vec::new() }
    }

    /// Returns the branch of the next view, which begins after `position`. A mark adds a fork.
    pub(crate) fn next(mut self, view: u64, position: u64, mark: Option<u64>) -> Self {
        if let Some(mark) = mark {
            self.forks.push(Fork { mark, after: self.view, position });
        }

        if self.forks.len() > FORKS_MAX {
            let oldest = self.forks.remove(0);
            self.since = oldest.after.saturating_add(1);
        }

        Self { view, delivered: 0, ..self }
    }

    /// Whether this view is the other one or leads to it, as far as both histories reach back.
    pub fn leads_to(&self, other: &Self) -> bool {
        let is_passed = |fork: &&Fork| (fork.after, fork.position) < (self.view, self.delivered);
        let passed = other.forks_since(self.since).filter(is_passed);

        self.origin == other.origin
            && self.view <= other.view
            && self.forks_since(other.since).eq(passed)
    }

    /// Whether both views have the same origin, but neither leads to the other.
    pub fn diverges_from(&self, other: &Self) -> bool {
        self.origin == other.origin && !self.leads_to(other) && !other.leads_to(self)
    }

    /// Whether this branch is the older one: it stayed longer on the common chain of views, or left
    /// it first at the same view. Neither is if the histories do not overlap.
    pub(crate) fn prevails_over(&self, other: &Self) -> bool {
        let overlap = self.view.min(other.view) >= self.since.max(other.since);
        let rank = |fork: &Fork| (Reverse(fork.after), fork.mark);
        let own_ranks = self.forks_since(other.since).map(rank);
        let other_ranks = other.forks_since(self.since).map(rank);

        overlap && own_ranks.lt(other_ranks)
    }

    /// Whether the other branch began with an outdated disk, not with an operator's decision.
    pub(crate) fn outdates(&self, other: &Self) -> bool {
        let first = other.forks_since(self.since).find(|fork| !self.forks.contains(fork));
        let is_unforced = first.is_some_and(|fork| !fork.is_forced());

        // A restart after this view is no sign of an old copy: this node has merely missed it.
        let is_copy = is_unforced && !self.leads_to(other) && self.prevails_over(other);
        other.view < self.since || is_copy
    }

    /// Whether this history has dropped the forks that followed the other view.
    pub(crate) fn has_outrun(&self, other: &Self) -> bool {
        self.origin == other.origin && self.forks.len() == FORKS_MAX && other.view < self.since
    }

    fn forks_since(&self, view: u64) -> impl Iterator<Item = &Fork> {
        self.forks.iter().filter(move |fork| fork.after >= view)
    }

    /// Encodes the branch as little-endian words of 64 bits: origin, view, delivered position,
    /// first known view, number of forks, and then mark, view and position of each fork.
    pub fn encode(&self) -> Bytes {
        let head = [self.origin, self.view, self.delivered, self.since, self.forks.len() as u64];
        let forks = self.forks.iter().flat_map(|fork| [fork.mark, fork.after, fork.position]);

        head.into_iter().chain(forks).flat_map(u64::to_le_bytes).collect()
    }

    /// Decodes a branch. Later versions may append further data.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut words = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        let mut word = || words.next();

        let origin = word()?;
        let view = word()?;
        let delivered = word()?;
        let since = word()?;
        let count = word()?;
        if count > FORKS_MAX as u64 {
            return None;
        }

        let mut forks = Vec::new();
        for _ in 0..count {
            forks.push(Fork { mark: word()?, after: word()?, position: word()? });
        }

        Some(Self { origin, view, delivered, since, forks })
    }

    /// Returns the data after an encoded branch.
    pub(crate) fn additions(bytes: &[u8]) -> &[u8] {
        Self::decode(bytes).map_or(&[], |branch| &bytes[branch.encode().len()..])
    }
}

impl Fork {
    /// Whether an operator has made the decision: see [`mark`].
    fn is_forced(&self) -> bool {
        self.mark & 1 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trunk(view: u64) -> Branch {
        Branch { origin: 7, view, delivered: 0, since: 1, forks: Vec::new() }
    }

    #[test]
    fn view_diverges_after_passing_a_fork() {
        let forked = trunk(5).next(6, 0, Some(100)).next(7, 0, None);

        assert!(trunk(4).leads_to(&forked) && trunk(5).leads_to(&forked));
        assert!([6, 7, 8].iter().all(|view| trunk(*view).diverges_from(&forked)));
        assert!(!Branch { origin: 8, ..trunk(6) }.diverges_from(&forked));
    }

    #[test]
    fn view_diverges_after_delivering_past_a_fork() {
        let forked = trunk(5).next(6, 20, Some(100));
        assert!(Branch { delivered: 20, ..trunk(5) }.leads_to(&forked));
        assert!(Branch { delivered: 21, ..trunk(5) }.diverges_from(&forked));
    }

    #[test]
    fn older_branch_prevails_also_after_restarts() {
        let fork = |after, mark| trunk(after).next(after + 1, 0, Some(mark));
        let early = fork(5, 100);
        let late = fork(5, 200);
        let restarted = early.clone().next(7, 0, Some(300));

        assert!(trunk(6).outdates(&early) && !trunk(6).outdates(&fork(5, 101)));
        for (older, younger) in [(&trunk(6), &early), (&fork(9, 400), &early), (&restarted, &late)]
        {
            assert!(older.prevails_over(younger) && !younger.prevails_over(older));
        }
    }

    #[test]
    fn later_restart_is_no_old_copy() {
        let forced = trunk(5).next(6, 0, Some(100)).next(7, 0, Some(201));
        assert!(!trunk(4).outdates(&forced) && trunk(6).outdates(&forced));
    }

    #[test]
    fn dropped_forks_cause_no_split() {
        let after =
            |last: u64| (2..=last).fold(trunk(1), |branch, view| branch.next(view, 0, Some(view)));
        let long = after(200);

        assert_eq!(long.forks.len(), FORKS_MAX);
        assert!((1..=200).all(|last| after(last).leads_to(&long)));
        assert!(after(150).next(151, 0, Some(999)).diverges_from(&long));
        assert!(long.has_outrun(&trunk(3)) && !long.has_outrun(&after(150)));
        assert!(!long.prevails_over(&trunk(3)) && !trunk(3).prevails_over(&long));
    }

    #[test]
    fn encoding_allows_additions_but_no_gaps() {
        let branch = trunk(5).next(6, 0, Some(100));
        let bytes = branch.encode();

        let extended = [&bytes[..], b"more"].concat();
        assert_eq!(Branch::decode(&extended), Some(branch));
        assert_eq!(Branch::additions(&extended), b"more");
        assert!((0..bytes.len()).all(|end| Branch::decode(&bytes[..end]).is_none()));
    }
}
