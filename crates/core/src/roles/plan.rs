//! The plan of a view: its members, and which ones are missing or surplus. All nodes draw the same conclusions from it.

use super::{
    absent::Absent,
    storage::{Storage, declared_storage, lacks_disk, storage_of},
};
use crate::{
    id::{InstanceId, Name},
    view::MEMBERS_MAX,
};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The number of members of a new group. It survives three failures at once.
pub const SIZE_DEFAULT: usize = 7;

/// The smallest size. A smaller group would survive no failure.
pub const SIZE_MIN: usize = 3;

/// The members of a view, and how many the group wants.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(remote = "Self"))]
#[non_exhaustive]
pub struct Plan {
    /// The id of the group.
    pub group_id: u64,
    /// The first group in its history, which a recovery without a quorum does not change.
    pub origin: u64,
    /// The number of the view.
    pub view: u64,
    /// The number of members that the group keeps. `None` if automatic nodes have not created the group, and nobody has
    /// resized it.
    pub size: Option<usize>,
    /// The members, in the order of the view.
    pub voters: Vec<Voter>,
    /// Always 0, and never read. Recordings have this field.
    pub(super) size_age: u64,
    /// The former members whose places are empty.
    #[cfg_attr(feature = "serde", serde(default))]
    #[doc(hidden)]
    pub absent: Absent,
}

/// A member of a view, or a node that may become one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Voter {
    /// Its name.
    pub name: Name,
    /// Its instance.
    pub instance: InstanceId,
    /// Its failure domain, if it has one and the view knows it.
    pub zone: Option<Name>,
}

/// The weaknesses of a set of members, the worse one first. Smaller is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Weakness {
    lacking_storage: usize,
    pairs_in_one_zone: usize,
}

impl Voter {
    /// Creates a voter.
    pub fn new(name: Name, instance: InstanceId, zone: Option<Name>) -> Self {
        Self { name, instance, zone }
    }

    pub(super) fn is_automatic(&self) -> bool {
        storage_of(self.instance).is_some()
    }
}

impl Plan {
    /// Creates a plan.
    pub fn new(
        group_id: u64,
        origin: u64,
        view: u64,
        size: Option<usize>,
        voters: Vec<Voter>,
    ) -> Self {
        Self { group_id, origin, view, size, voters, size_age: 0, absent: Absent::default() }
    }

    /// Returns the same plan with other members, and without absent ones.
    pub(crate) fn with_voters(&self, voters: Vec<Voter>) -> Self {
        Self { voters, absent: Absent::default(), ..*self }
    }

    /// Returns the number of members in a full view. Fixed members never take all places,
    /// because they may neither serve observers nor remember the size.
    pub fn places(&self) -> usize {
        let fixed = self.voters.iter().filter(|voter| !voter.is_automatic()).count();
        self.size.map_or(MEMBERS_MAX, |size| size.max(fixed + 1).min(MEMBERS_MAX))
    }

    /// Returns the number of free places.
    pub fn vacancies(&self) -> usize {
        self.places().saturating_sub(self.voters.len())
    }

    /// Returns the storage of the group: the best one that a majority of its members have, as far as they declare it.
    ///
    /// Absent members count, so that a failure does not raise it above that of the observers. The result is never
    /// below that of the weakest present member, nor above that of the strongest.
    pub fn storage(&self) -> Option<Storage> {
        let declared = |voter: &Voter| declared_storage(voter.instance);
        let present = self.voters.iter().filter_map(declared);
        let least = present.clone().min()?;
        let most = present.clone().max()?;

        let absent = self.absent.members.iter().filter_map(declared);
        let mut kinds: Vec<Storage> = present.chain(absent).collect();
        kinds.sort_unstable();
        Some(kinds[(kinds.len() - 1) / 2].clamp(least, most))
    }

    /// Returns the storage of the group, if this instance declares less.
    #[doc(hidden)]
    pub fn storage_lacked_by(&self, instance: InstanceId) -> Option<Storage> {
        let own = declared_storage(instance)?;
        self.storage().filter(|needed| own < *needed)
    }

    /// Returns whether this instance can be promoted: it is automatic, and has the storage of the group.
    pub fn accepts(&self, instance: InstanceId) -> bool {
        storage_of(instance).is_some() && self.storage_lacked_by(instance).is_none()
    }

    /// Returns whether this member has to retire for its storage. A majority of the view must remain (R7).
    pub(super) fn is_weakened_by(&self, member: &Voter) -> bool {
        let needed = self.storage();
        let weak = self.voters.iter().filter(|voter| lacks_storage(voter, needed)).count();
        lacks_storage(member, needed) && 2 * weak < self.voters.len()
    }

    /// Returns the member with this name.
    pub fn voter(&self, name: &Name) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.name == *name)
    }

    /// Returns whether this instance of a node is a member.
    pub fn lists(&self, name: &Name, instance: InstanceId) -> bool {
        self.voter(name).is_some_and(|voter| voter.instance == instance)
    }

    /// Returns whether the witness of this view has this name.
    pub(super) fn has_witness(&self, name: &Name) -> bool {
        self.absent.witness().is_some_and(|witness| witness.name == *name)
    }

    /// Returns the members that remain when the surplus ones have retired (R7).
    #[must_use]
    pub fn without_surplus(&self) -> Self {
        let mut plan = self.clone();
        while plan.voters.len() > plan.places()
            && let Some(position) = plan.least_needed()
        {
            plan.voters.remove(position);
        }
        plan
    }

    /// Returns whether a full view would be better with this node in place of a member (R6).
    pub fn gains_from(&self, candidate: &Voter) -> bool {
        let is_full = self.voters.len() == self.places() && self.voters.len() < MEMBERS_MAX;
        if !is_full || self.size.is_none() || !self.accepts(candidate.instance) {
            return false;
        }

        let mut with_candidate = self.clone();
        with_candidate.voters.push(candidate.clone());

        let storage = self.storage();
        let after = with_candidate.without_surplus();
        after.weakness(storage) < self.weakness(storage)
    }

    /// Returns the joiners that the next view admits beside these members, the best first (R5).
    pub(super) fn admit(mut self, joiners: Vec<Voter>) -> Vec<Voter> {
        let staying = self.voters.len();
        let (mut automatic, fixed): (Vec<_>, Vec<_>) =
            joiners.into_iter().partition(Voter::is_automatic);

        // Fixed members cannot observe, so the size does not keep them out.
        self.voters.extend(fixed.into_iter().take(MEMBERS_MAX - staying));
        while self.vacancies() > 0
            && let Some(position) = self.most_useful(&automatic)
        {
            self.voters.push(automatic.remove(position));
        }

        if self.voters.len() == staying {
            let replacement = automatic.into_iter().find(|joiner| self.gains_from(joiner));
            self.voters.extend(replacement);
        }
        self.voters.split_off(staying)
    }

    /// Returns whether no member is known to lack a data directory.
    pub(super) fn survives_restart(&self) -> bool {
        self.voters.iter().all(|voter| !lacks_disk(voter.instance))
    }

    /// Returns whether another zone has fewer members than this one.
    pub(super) fn is_crowded(&self, zone: Option<&Name>) -> bool {
        let own = self.members_in(zone);
        self.voters.iter().any(|voter| self.members_in(voter.zone.as_ref()) < own)
    }

    fn weakness(&self, storage: Option<Storage>) -> Weakness {
        let voters = self.voters.iter();

        Weakness {
            lacking_storage: voters.clone().filter(|voter| lacks_storage(voter, storage)).count(),
            pairs_in_one_zone: voters.map(|voter| self.members_in(voter.zone.as_ref())).sum(),
        }
    }

    fn members_in(&self, zone: Option<&Name>) -> usize {
        self.voters.iter().filter(|voter| voter.zone.as_ref() == zone).count()
    }

    /// Returns the position of the candidate that is best for the view. Among equals, it is the first one.
    fn most_useful(&self, candidates: &[Voter]) -> Option<usize> {
        let rank =
            |voter: &Voter| (!self.accepts(voter.instance), self.members_in(voter.zone.as_ref()));
        (0..candidates.len()).min_by_key(|position| rank(&candidates[*position]))
    }

    /// Returns the position of the automatic member that the view misses least. Among equals, it is the last one.
    fn least_needed(&self) -> Option<usize> {
        let storage = self.storage();
        let rank = |voter: &Voter| {
            // Storage beyond that of the group does not count.
            let useful_storage = storage_of(voter.instance).min(storage);
            (Reverse(useful_storage), self.members_in(voter.zone.as_ref()))
        };

        let automatic = self.voters.iter().enumerate().filter(|(_, voter)| voter.is_automatic());
        automatic.max_by_key(|(_, voter)| rank(voter)).map(|(position, _)| position)
    }
}

fn lacks_storage(voter: &Voter, needed: Option<Storage>) -> bool {
    voter.is_automatic() && storage_of(voter.instance) < needed
}
