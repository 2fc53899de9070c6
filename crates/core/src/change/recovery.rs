//! The conditions for a recovery without a quorum (V9).
//!
//! The member that receives the command starts an ordinary ballot. It decides alone once every
//! member that was not declared dead has reported (V8). The value counts as a loss and has a new
//! group id, so messages of the old group have no effect in the new one.

use super::{
    state::{Local, MemberState},
    types::ForceError,
};
use crate::{
    id::Name,
    view::positions::{each, select},
    view::{EPOCH_VIEWS, VIEWS_MAX},
};
use alloc::vec::Vec;

/// The views after that of a former member may have used any number of positions. This gap makes it unlikely that one
/// is used again (V14).
pub(super) const POSITIONS_SKIPPED: u64 = 1 << 32;

/// Returns the first view of an epoch that follows the view `known`, and is at least `least`.
pub(super) fn first_view_after(known: u64, least: u64) -> Option<u64> {
    let number = known.checked_add(1)?.max(least).checked_next_multiple_of(EPOCH_VIEWS)?;
    (number <= VIEWS_MAX).then_some(number)
}

impl MemberState {
    /// The positions of the members declared dead, unless there is a reason to refuse.
    pub(super) fn declared_dead(
        &self,
        names: &[Name],
        least: u64,
        node: &Local,
    ) -> Result<u64, ForceError> {
        if self.ending.forcing.is_some() {
            return Err(ForceError::UnderWay);
        }

        let mut dead = 0;
        // A witness decides nothing without a member, so it need not be named.
        for name in names.iter().filter(|name| self.witness() != Some(name.id())) {
            let unknown = || ForceError::Unknown { name: name.clone(), members: self.names(!0) };
            dead |= 1 << self.view().position(name.id()).ok_or_else(unknown)?;
        }

        if node.quorum && !self.is_wedged() {
            return Err(ForceError::Majority);
        }
        if self.next_epoch(least).is_none() {
            return Err(ForceError::UsedUp);
        }
        self.check_dead(dead, 0, node)?;

        let missing = self.names(!self.present(node) & !dead);
        if missing.is_empty() { Ok(dead) } else { Err(ForceError::Missing(missing)) }
    }

    /// Fails if a remaining member hears a dead one, or if a dead one has promised. An old beat
    /// counts only if its sender has promised: a member whose disk was restored from a backup is
    /// reachable, but sends no more beats in this view.
    pub(super) fn check_dead(
        &self,
        dead: u64,
        promised: u64,
        node: &Local,
    ) -> Result<(), ForceError> {
        let present = self.present(node);
        self.check_none_heard(present & dead, self.me)?;

        let remaining = (present & self.connectivity.recent()) | promised;
        for member in each(remaining & !dead & !(1 << self.me)) {
            let heard = self.connectivity.reported[member].unwrap_or(0);
            self.check_none_heard(heard & dead, member)?;
        }

        self.check_none_heard(promised & dead, self.me)
    }

    /// The first view number of the next recovery epoch that is at least `least`, if there is one.
    pub(super) fn next_epoch(&self, least: u64) -> Option<u64> {
        let known = self.view().number.max(self.ending.highest_view);
        let unknown = if self.has_agreed_to_go() { EPOCH_VIEWS } else { 0 };
        first_view_after(known.saturating_add(unknown), least)
    }

    /// Whether this member has accepted a view without it, so that it is probably a former member (V14).
    pub(super) fn has_agreed_to_go(&self) -> bool {
        let accepted = self.paxos.accepted.as_ref();
        accepted.is_some_and(|(_, value)| value.view.position(self.id(self.me)).is_none())
    }

    pub(super) fn names(&self, members: u64) -> Vec<Name> {
        each(members & self.all()).map(|p| self.view().members[p].name.clone()).collect()
    }

    /// Fails with the first member in `heard`, which holds the dead members that the member `by` hears.
    fn check_none_heard(&self, heard: u64, by: usize) -> Result<(), ForceError> {
        let name = |position: usize| self.view().members[position].name.clone();
        match each(heard).next() {
            Some(alive) => Err(ForceError::Alive { name: name(alive), by: name(by) }),
            None => Ok(()),
        }
    }

    /// The members that are reachable at present, without a grace period.
    fn present(&self, node: &Local) -> u64 {
        select(self.heard(node), |p| p == self.me || node.links.trusted.contains(&self.id(p)))
    }
}
