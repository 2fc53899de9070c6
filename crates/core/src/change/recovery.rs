//! The conditions for a recovery without a quorum (V9).
//!
//! The member that receives the command starts an ordinary ballot. It decides alone once every
//! member that was not declared dead has reported (V8). The value counts as a loss and has a new
//! group number, so messages of the old group have no effect in the new one.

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

impl MemberState {
    /// The positions of the members declared dead, unless there is a reason to refuse.
    pub(super) fn declared_dead(&self, names: &[Name], node: &Local) -> Result<u64, ForceError> {
        if self.ending.forcing.is_some() {
            return Err(ForceError::UnderWay);
        }
        let mut dead = 0;
        for name in names {
            let unknown = || ForceError::Unknown { name: name.clone(), members: self.names(!0) };
            dead |= 1 << self.view().position(name.id()).ok_or_else(unknown)?;
        }
        if node.quorum && !self.is_wedged() {
            return Err(ForceError::Majority);
        }
        self.next_epoch().ok_or(ForceError::UsedUp)?;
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
        let (present, me) = (self.present(node), self.me);
        let witnesses = (present & self.connectivity.recent()) | promised;
        let others = each(witnesses & !dead & !(1 << me));
        let others = others.map(|by| (by, self.connectivity.reported[by].unwrap_or(0)));
        let name = |p: usize| self.view().members[p].name.clone();
        for (by, heard) in [(me, present)].into_iter().chain(others).chain([(me, promised)]) {
            if let Some(alive) = each(heard & dead).next() {
                return Err(ForceError::Alive { name: name(alive), by: name(by) });
            }
        }
        Ok(())
    }

    /// The first view number of the next recovery epoch, if there is one.
    pub(super) fn next_epoch(&self) -> Option<u64> {
        let known = self.view().number.max(self.ending.highest_view);
        (known / EPOCH_VIEWS + 1).checked_mul(EPOCH_VIEWS).filter(|number| *number <= VIEWS_MAX)
    }

    pub(super) fn names(&self, members: u64) -> Vec<Name> {
        each(members & self.all()).map(|p| self.view().members[p].name.clone()).collect()
    }

    /// The members that are reachable at present, without a grace period.
    fn present(&self, node: &Local) -> u64 {
        select(self.heard(node), |p| p == self.me || node.links.trusted.contains(&self.id(p)))
    }
}
