//! Places the tokens at the beginning of a view, from the reports about the end of the view before (H1, H2, H18).

use super::{
    homes::Homes,
    types::{
        Kind, Known, LockName, Mode, Permits, Placed, Placement, Received, Report, Sent, Taken,
    },
};
use crate::view::{
    View,
    positions::{each, set_of},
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
    /// Returns where the tokens are in `next`, the view that follows `view`.
    ///
    /// `reports` has, for each position of `view`, the report of the member, and whether it
    /// leaves without a guard. It has none for a member that did not report, or does not remember its locks (H3, H18).
    pub fn next(view: &View, reports: &[Option<(&Report, bool)>], next: &View) -> Self {
        let merge =
            Merge { view, reports, next, homes: Homes::new(view), next_homes: Homes::new(next) };
        let lost = set_of((0..view.len()).filter(|position| merge.is_lost(*position)));

        // Suppose the home A creates a token, grants the lock to its own client, and is cut off. No
        // report mentions that lock, so the new home would create a token and grant it at once.
        // After the loss of a home, tokens that are created on demand therefore wait for the
        // embargo too (H2).
        let unknown_fresh = merge.has_lost_home();

        Self { tokens: merge.tokens(lost), lost: lost != 0, unknown_fresh }
    }
}

/// Returns the position in the next view of a member that continues as the same instance.
pub(super) fn position_in_next(view: &View, position: usize, next: &View) -> Option<usize> {
    let member = &view.members[position];
    let new = next.position_of(member.id, member.life)?;
    let continues = next.members[new].incarnation == member.incarnation;
    continues.then_some(new)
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
    /// Places the token of each lock that exists. `lost` has one bit for each lost member.
    fn tokens(&self, lost: u64) -> Vec<Placed> {
        let found = self.found();
        let permits = self.permits();

        let default = LockName::default_lock();
        let mut names: BTreeSet<&LockName> = found.keys().copied().collect();
        names.extend(self.known());
        names.extend(permits.keys().copied());
        if self.next.mode == Mode::Circulate {
            names.insert(&default);
        }

        let mut tokens = Vec::with_capacity(names.len());
        for name in names {
            let found = found.get(name);
            let mut placed = self.place(name, found);
            if let Some((kind, taken)) = permits.get(name) {
                placed.kind = *kind;
                placed.taken.clone_from(taken);
            }

            // H8: a lost member may still have its permits.
            let listed = found.map_or(0, |found| found.token.taken);
            placed.fresh |= listed & lost != 0;
            tokens.push(placed);
        }

        tokens
    }

    fn report(&self, position: usize) -> Option<&'a Report> {
        let (report, _) = self.reports.get(position).copied().flatten()?;
        Some(report)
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
        let mut found = BTreeMap::new();
        for from in 0..self.view.len() {
            let Some(report) = self.report(from) else { continue };

            for token in &report.held {
                keep_newer(&mut found, Found { token, at: from });
            }
            for pass in report.sent.iter().filter(|pass| self.is_in_flight(from, pass)) {
                keep_newer(&mut found, Found { token: &pass.token, at: pass.to.into() });
            }
        }

        found
    }

    /// Returns whether the receiver of a pass reports that it has not arrived (H1). A receiver
    /// without a report may have granted the token.
    fn is_in_flight(&self, from: usize, pass: &Sent) -> bool {
        // A missing acknowledgement proves nothing. Suppose A passes the token to B, B passes it to
        // C, and C grants the lock and is cut off. A may still report its pass as unacknowledged.
        // Placing that token at B would let B grant the lock without an embargo.
        let received = self.report(pass.to.into()).and_then(|report| report.received.get(from));
        received.is_some_and(|received| !received.has(pass.number))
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
        if let Some(found) = found
            && let Some(at) = self.next_holder(found.at)
        {
            let Known { hops, fresh, kind, .. } = *found.token;
            return Placed { hops, fresh, kind, ..Placed::new(name.clone(), at as u16) };
        }

        let home = self.next_homes.home(self.next, name);
        Placed { fresh: true, ..Placed::new(name.clone(), home as u16) }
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

        let around = core::iter::successors(Some(position), |at| Some(self.view.successor(*at)));
        let has_reported = |at: &usize| self.report(*at).is_some();
        around.take(self.view.len()).filter(has_reported).find_map(|at| self.new_position(at))
    }
}

/// Adds a token to those found. A lock should have only one. If it has two, the newer one wins (H1).
fn keep_newer<'a>(found: &mut BTreeMap<&'a LockName, Found<'a>>, new: Found<'a>) {
    let progress = |found: &Found<'_>| (found.token.sequence, found.token.hops);

    let kept = found.entry(&new.token.lock).or_insert(new);
    if progress(kept) < progress(&new) {
        *kept = new;
    }
}

impl Received {
    /// Returns whether the pass with this number has arrived.
    fn has(&self, number: u64) -> bool {
        number <= self.up_to || self.also.contains(&number)
    }
}
