//! Homes: the members that create tokens, and know which locks exist (H2).

use super::types::LockName;
use crate::{
    id::{NodeId, hash64, mix64},
    view::View,
    view::positions::{contains, each, set_of},
};
use alloc::vec::Vec;

/// The members of a view that are homes of locks.
///
/// Only the older half are homes. A member that restarts repeatedly is
/// then no home, so another member knows each lock that it may have held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Homes {
    /// One bit per position.
    pub(super) positions: u64,
}

impl Homes {
    pub(super) fn new(view: &View) -> Self {
        let mut by_age: Vec<usize> = (0..view.len()).collect();
        by_age.sort_by_key(|position| view.members[*position].incarnation);
        by_age.truncate(view.len().div_ceil(2));

        Self { positions: set_of(by_age) }
    }

    /// The home of a lock: the one with the largest hash of lock and member (rendezvous hashing, Thaler and
    /// Ravishankar 1998). A change of members therefore moves few homes.
    pub(super) fn home(self, view: &View, name: &LockName) -> usize {
        let lock = hash64(name.as_str().as_bytes());
        let weight = |position: &usize| mix64(lock ^ view.members[*position].id.raw());
        each(self.positions).max_by_key(weight).expect("a view has members")
    }
}

/// Returns the position of the home of a lock: the member that creates its token, and remembers that there is
/// one.
pub fn home(view: &View, name: &LockName) -> usize {
    Homes::new(view).home(view, name)
}

/// Returns whether this node is one of the members that create the tokens of locks that nobody knows.
pub fn is_home(view: &View, node: NodeId) -> bool {
    view.position(node).is_some_and(|position| contains(Homes::new(view).positions, position))
}
