//! Places the tokens at the beginning of a view, from the reports about the end of the view before (H1, H2, H18).

use super::{
    homes::Homes,
    types::{Kind, Known, LockName, Mode, Permits, Placed, Placement, Received, Report, Taken},
};
use crate::{
    protocol::{Context, Protocol},
    view::{
        View,
        positions::{each, set_of},
    },
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

/// A token that was found in the reports.
#[derive(Clone, Copy)]
struct Found<'a> {
    token: &'a Known,
    /// The old position of the member that has the token, or will receive it.
    at: usize,
}

impl Placement {
    /// The former form of [`Self::next`], which needs no context.
    #[deprecated(note = "use `Placement::next`")]
    pub fn of<P: Protocol>(
        view: &View,
        old: &Self,
        reports: &[Option<(&Report, bool)>],
        next: &View,
        _: &Context<'_, P>,
    ) -> Self {
        Self::next(view, old, reports, next)
    }

    /// Returns where the tokens are in `next`, the view that follows `view`.
    ///
    /// `old` is how `view` began. `reports` has, for each position of `view`, the report of the member, and whether it
    /// leaves without a guard. It has none for a member that did not report, or does not remember its locks (H3, H18).
    pub fn next(view: &View, old: &Self, reports: &[Option<(&Report, bool)>], next: &View) -> Self {
        let (homes, next_homes) = (Homes::new(view), Homes::new(next));
        let merge = Merge { view, reports, next, homes, next_homes };
        let lost = set_of((0..view.len()).filter(|p| merge.is_lost(*p)));
        let unknown_fresh = match (homes.are_older_half, next_homes.are_older_half) {
            (true, true) => merge.has_lost_home(),
            // A member of version 0.1 does not remember when the last home was lost.
            (true, false) => true,
            (false, _) => lost != 0 || old.unknown_fresh,
        };
        let found = merge.found();
        let permits = merge.permits();
        let mut names: BTreeSet<&LockName> = found.keys().copied().collect();
        names.extend(merge.known());
        names.extend(permits.keys().copied());
        let default = LockName::default_lock();
        if next.mode == Mode::Circulate {
            names.insert(&default);
        }
        let tokens = names.into_iter().map(|name| {
            let placed = merge.place(name, found.get(name));
            let (kind, taken) = permits.get(name).cloned().unwrap_or((placed.kind, Vec::new()));
            // H8: a lost member may still have its permits.
            let listed: u64 = found.get(name).map_or(0, |found| found.token.taken);
            Placed { fresh: placed.fresh || listed & lost != 0, kind, taken, ..placed }
        });
        Self { tokens: tokens.collect(), lost: lost != 0, unknown_fresh }
    }
}

/// Returns the position in the next view of a member that continues as the same instance.
pub(super) fn position_in_next(view: &View, position: usize, next: &View) -> Option<usize> {
    let member = &view.members[position];
    let new = next.position_of(member.id, member.life)?;
    (next.members[new].incarnation == member.incarnation).then_some(new)
}

/// The arguments of [`Placement::next`], with the homes of both views.
struct Merge<'a> {
    view: &'a View,
    reports: &'a [Option<(&'a Report, bool)>],
    next: &'a View,
    homes: Homes,
    next_homes: Homes,
}

impl<'a> Merge<'a> {
    fn report(&self, position: usize) -> Option<&'a Report> {
        Some(self.reports.get(position).copied().flatten()?.0)
    }

    fn new_position(&self, position: usize) -> Option<usize> {
        position_in_next(self.view, position, self.next)
    }

    fn leaves_without_guard(&self, position: usize) -> bool {
        let report = self.reports.get(position).copied().flatten();
        report.is_some_and(|(report, leaves)| leaves && report.guards.is_empty())
    }

    /// Returns whether a member may have guards or tokens that nobody knows of (§4, rule 4).
    fn is_lost(&self, position: usize) -> bool {
        let survives = self.report(position).is_some() && self.new_position(position).is_some();
        !survives && !self.leaves_without_guard(position)
    }

    /// Returns all tokens whose place is certain (H1).
    fn found(&self) -> BTreeMap<&'a LockName, Found<'a>> {
        let mut found: BTreeMap<&LockName, Found<'_>> = BTreeMap::new();
        let mut add = |token: &'a Known, at: usize| {
            let new = Found { token, at };
            let newest = found.entry(&token.lock).or_insert(new);
            let count = |found: &Found<'_>| (found.token.sequence, found.token.hops);
            // There should be at most one token. If there are two, the newer one wins (H1).
            if count(newest) < count(&new) {
                *newest = new;
            }
        };
        for from in 0..self.view.len() {
            let Some(report) = self.report(from) else { continue };
            report.held.iter().for_each(|token| add(token, from));
            for pass in &report.sent {
                let to = usize::from(pass.to);
                let received = self.report(to).and_then(|report| report.received.get(from));
                // H1: a pass is in flight only if its receiver reports that it has not arrived. A receiver without a
                // report may have granted the token.
                if received.is_some_and(|received| !received.has(pass.number)) {
                    add(&pass.token, to);
                }
            }
        }
        found
    }

    /// Returns the permits of the surviving members, and the kinds of their locks. The holders are
    /// the authority on permits, not the list in the token (H8).
    fn permits(&self) -> BTreeMap<&'a LockName, (Kind, Vec<Taken>)> {
        let mut all: BTreeMap<&LockName, (Kind, Vec<Taken>)> = BTreeMap::new();
        for position in 0..self.view.len() {
            let Some(report) = self.report(position) else { continue };
            let Some(at) = self.new_position(position) else { continue };
            for Permits { lock, kind, fence, slots } in &report.permits {
                let (_, taken) = all.entry(lock).or_insert((*kind, Vec::new()));
                taken.push(Taken { at: at as u16, fence: *fence, slots: slots.clone() });
            }
        }
        all
    }

    /// Returns the locks that exist according to the reports (H2).
    fn known(&self) -> impl Iterator<Item = &'a LockName> {
        let reports = (0..self.view.len()).filter_map(|position| self.report(position));
        reports.flat_map(|report| {
            let sent = report.sent.iter().map(|pass| &pass.token.lock);
            // If the home has reported, it may have received this token, and forgotten the lock.
            report.home.iter().chain(sent.filter(|lock| self.home_is_lost(lock)))
        })
    }

    /// Returns whether the home of a lock has not reported which locks it knows.
    fn home_is_lost(&self, name: &LockName) -> bool {
        self.report(self.homes.home(self.view, name)).is_none()
    }

    /// Returns whether some home has not reported which locks it knows.
    fn has_lost_home(&self) -> bool {
        each(self.homes.positions).any(|home| self.report(home).is_none())
    }

    /// Places the token where it was found, or a new one at the home of the lock.
    fn place(&self, name: &LockName, found: Option<&Found<'_>>) -> Placed {
        let kept = found.and_then(|found| Some((self.next_holder(found.at)?, found.token)));
        let Some((at, Known { hops, fresh, kind, .. })) = kept else {
            let home = self.next_homes.home(self.next, name);
            return Placed { fresh: true, ..Placed::new(name.clone(), home as u16) };
        };
        let placed = Placed::new(name.clone(), at as u16);
        Placed { hops: *hops, fresh: *fresh, kind: *kind, ..placed }
    }

    /// Returns which member of the next view gets the tokens of the member at the old position: the same member, or
    /// the next one on the ring if it leaves without a guard. Tokens of a lost member are lost.
    fn next_holder(&self, position: usize) -> Option<usize> {
        if let Some(new) = self.new_position(position) {
            return Some(new);
        }
        if !self.leaves_without_guard(position) {
            return None;
        }
        let after = core::iter::successors(Some(position), |p| Some(self.view.successor(*p)));
        let remembers = |p: &usize| self.report(*p).is_some();
        after.take(self.view.len()).filter(remembers).find_map(|p| self.new_position(p))
    }
}

impl Received {
    /// Returns whether the pass with this number has arrived.
    fn has(&self, number: u64) -> bool {
        number <= self.up_to || self.also.contains(&number)
    }
}
