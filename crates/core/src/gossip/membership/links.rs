//! The links that a node asks its driver for, and those that are down.

use crate::{id::NodeId, time::Time};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

/// How long changes of the member table are collected before the links follow. The delay doubles
/// while changes continue: while hundreds of nodes join, most links would be needed only briefly.
const SETTLE: Duration = Duration::from_millis(20);
const DOUBLINGS_MAX: u32 = 5;
/// The delay while many nodes join a large network. Each new link costs two TLS handshakes.
const SETTLE_IN_RUSH: Duration = Duration::from_secs(3);
/// After this long without changes, the delay is [`SETTLE`] again.
const SETTLED: Duration = Duration::from_secs(2);
/// How long the next part of a member table may take.
const NEXT_PART: Duration = Duration::from_secs(2);
/// How long a lost link may be down before the neighbours are asked about the member.
const DOWN: Duration = Duration::from_secs(2);
/// The timeout of a link that has never been up: many may be dialled at the same time.
const FIRST_DIAL: Duration = Duration::from_secs(5);
/// The timeout of a link to a member that others can reach, or that has refuted its death.
const UNREACHABLE: Duration = Duration::from_mins(1);

/// The wanted links, and the state of those that are down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Links {
    wanted: BTreeSet<NodeId>,
    down: BTreeMap<NodeId, DownLink>,
    /// The members that this node has reported dead, until it reaches them.
    accused: BTreeSet<NodeId>,
    /// Whether the timer for the next change is set.
    is_scheduled: bool,
    /// The neighbour that is sending its member table. The links wait for the rest of it.
    sender: Option<NodeId>,
    changed_at: Time,
    /// How often the delay before the next change has doubled.
    doublings: u32,
    /// Whether the last change has left out links, because too many were being dialled.
    has_deferred: bool,
}

/// A wanted link that is down.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct DownLink {
    /// When the neighbours are asked about the member. If they were asked, when it counts as dead.
    until: Time,
    /// Whether another member takes its place until the link is up.
    is_replaced: bool,
    answer: Answer,
}

/// What the neighbours say about a member that this node cannot reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Answer {
    NotAsked,
    /// No neighbour has reached it. It is dead at the deadline.
    Awaited,
    /// A neighbour can reach it.
    Reachable,
}

/// The difference between the former links and the new ones.
pub(super) struct Change {
    pub(super) removed: Vec<NodeId>,
    pub(super) added: Vec<NodeId>,
    /// Whether others have to take the place of unreachable members, which needs another change.
    pub(super) needs_replacements: bool,
}

/// The live members whose links have been down for too long.
#[derive(Default)]
pub(super) struct Overdue {
    /// No neighbour has reached these members either.
    pub(super) dead: Vec<NodeId>,
    /// The neighbours have to be asked about these members.
    pub(super) unreachable: Vec<NodeId>,
}

impl Links {
    pub(super) fn wanted(&self) -> impl Iterator<Item = NodeId> {
        self.wanted.iter().copied()
    }

    pub(super) fn is_wanted(&self, id: NodeId) -> bool {
        self.wanted.contains(&id)
    }

    pub(super) fn are_all_up(&self) -> bool {
        self.down.is_empty()
    }

    /// Whether another member takes the place of this one, which this node cannot reach.
    pub(super) fn is_replaced(&self, id: NodeId) -> bool {
        self.down.get(&id).is_some_and(|link| link.is_replaced)
    }

    /// Whether others can reach this member, and this node cannot.
    pub(super) fn is_reachable_by_others(&self, id: NodeId) -> bool {
        self.down.get(&id).is_some_and(|link| link.answer == Answer::Reachable)
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.sender.is_none() || self.is_scheduled, "only a scheduled change is delayed");
        assert!(self.doublings <= DOUBLINGS_MAX, "the delay of a change is limited");
    }

    // ---- Changes ----

    /// Lets the next change request this link again, because its address has changed.
    pub(super) fn request_again(&mut self, id: NodeId) {
        self.wanted.remove(&id);
    }

    /// A former member is no longer in the table.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.accused.remove(&id);
    }

    /// Returns how long the next change of the links waits, if the timer has to be set.
    pub(super) fn schedule(&mut self, is_rush: bool, now: Time) -> Option<Duration> {
        if self.is_scheduled {
            return None;
        }

        self.is_scheduled = true;
        if is_rush {
            return Some(SETTLE_IN_RUSH);
        }
        Some(if self.is_calm(now) { SETTLE } else { SETTLE * (1 << self.doublings) })
    }

    /// Schedules a change that must not wait for the end of a rush, and returns its delay.
    pub(super) fn schedule_urgent(&mut self) -> Duration {
        self.is_scheduled = true;
        SETTLE
    }

    /// Delays a scheduled change while a member table arrives, and returns the new delay. The table
    /// comes in the order of the ids, so most links would be wrong before its last part.
    pub(super) fn await_table(&mut self, from: NodeId, has_more: bool) -> Option<Duration> {
        if !self.is_scheduled {
            return None;
        }

        if has_more {
            self.sender = Some(from);
            Some(NEXT_PART) // The sender may fail before the next part.
        } else if self.sender == Some(from) {
            self.sender = None;
            Some(SETTLE)
        } else {
            None
        }
    }

    /// Removes new links that `may_wait` from the needed ones, beyond what `further_dials` allows beside the pending ones.
    /// Until all are up, the working links stay, so that this node remains connected.
    pub(super) fn defer(
        &mut self,
        needed: &mut BTreeSet<NodeId>,
        me: NodeId,
        further_dials: impl Fn(usize) -> usize,
        may_wait: impl Fn(NodeId) -> bool,
        is_linked: impl Fn(NodeId) -> bool,
    ) {
        let missing = needed.iter().copied().filter(|id| may_wait(*id));
        let (dialled, new): (Vec<NodeId>, Vec<NodeId>) =
            missing.partition(|id| self.is_wanted(*id));
        let dialled = dialled.into_iter().filter(|id| !self.is_replaced(*id)).count();

        // Each node begins after its own id, so that they do not all dial the same members.
        let start = new.partition_point(|id| *id < me);
        let in_turn = new[start..].iter().chain(&new[..start]);

        self.has_deferred = false;
        for id in in_turn.skip(further_dials(dialled)) {
            needed.remove(id);
            self.has_deferred = true;
        }

        if self.has_deferred {
            needed.extend(self.wanted().filter(|id| is_linked(*id)));
        }
    }

    pub(super) fn has_deferred(&self) -> bool {
        self.has_deferred
    }

    /// Performs the scheduled change: these links are wanted from now on. `patience` multiplies the time for a dial.
    pub(super) fn change(
        &mut self,
        links: BTreeSet<NodeId>,
        is_linked: impl Fn(NodeId) -> bool,
        patience: u32,
        now: Time,
    ) -> Change {
        self.is_scheduled = false;
        self.sender = None;

        if links != self.wanted {
            let is_calm = self.is_calm(now);
            self.doublings = if is_calm { 0 } else { (self.doublings + 1).min(DOUBLINGS_MAX) };
            self.changed_at = now;
        }

        let removed: Vec<NodeId> = self.wanted.difference(&links).copied().collect();
        let added: Vec<NodeId> = links.difference(&self.wanted).copied().collect();

        for id in &removed {
            // A member that only others can reach is not tried again soon.
            let is_reachable =
                |link: &DownLink| link.answer == Answer::Reachable && link.until > now;
            if !self.down.get(id).is_some_and(is_reachable) {
                self.down.remove(id);
            }
        }

        let mut needs_replacements = false;
        for id in added.iter().filter(|id| !is_linked(**id)) {
            let until = now + self.dial_timeout(*id, patience);
            let is_replaced = self.accused.contains(id);
            let link = DownLink { until, is_replaced, answer: Answer::NotAsked };
            self.down.entry(*id).or_insert(link);
            needs_replacements |= is_replaced;
        }

        self.wanted = links;
        Change { removed, added, needs_replacements }
    }

    fn is_calm(&self, now: Time) -> bool {
        now.since(self.changed_at) >= SETTLED
    }

    fn dial_timeout(&self, id: NodeId, patience: u32) -> Duration {
        if self.accused.contains(&id) { UNREACHABLE } else { FIRST_DIAL * patience }
    }

    // ---- Links that go up and down ----

    pub(super) fn on_up(&mut self, peer: NodeId) {
        self.down.remove(&peer);
        self.accused.remove(&peer);
    }

    /// A wanted link is lost. `patience` multiplies the time for dialling it again.
    pub(super) fn on_down(&mut self, peer: NodeId, patience: u32, now: Time) {
        debug_assert!(self.is_wanted(peer), "only wanted links are tracked");

        let until = now + DOWN * patience;
        let link = DownLink { until, is_replaced: true, answer: Answer::NotAsked };
        self.down.insert(peer, link);
    }

    /// A member whose link is down has announced itself, so it gets more time.
    pub(super) fn on_announced(&mut self, id: NodeId, patience: u32, now: Time) {
        let until = now + self.dial_timeout(id, patience);
        if let Some(link) = self.down.get_mut(&id) {
            link.until = until;
            link.answer = Answer::NotAsked;
        }
    }

    /// The machine of a live member has refused a connection. If the member had a link, its process
    /// has ended. This does not apply if it has refuted its death before: a firewall may refuse
    /// connections in its place. Returns whether the member counts as dead.
    pub(super) fn on_refused(&mut self, peer: NodeId) -> bool {
        let Some(link) = self.down.get_mut(&peer) else { return false };
        if !link.is_replaced || self.accused.contains(&peer) {
            return false;
        }

        link.until = Time::ZERO;
        link.answer = Answer::Awaited;
        true
    }

    // ---- Members that are unreachable ----

    /// Extends all deadlines by this node's own delay, and forgets links that are no longer wanted.
    pub(super) fn expire(&mut self, late: Duration, now: Time) {
        for link in self.down.values_mut() {
            link.until = link.until + late;
        }

        self.down.retain(|id, link| link.until > now || self.wanted.contains(id));
    }

    /// Finds the members whose links have been down for too long, and accuses the dead ones.
    pub(super) fn overdue(&mut self, live: &BTreeSet<NodeId>, now: Time) -> Overdue {
        let mut overdue = Overdue::default();

        for (id, link) in &self.down {
            if link.until > now || !live.contains(id) {
                continue;
            }

            match link.answer {
                Answer::Awaited => overdue.dead.push(*id),
                Answer::NotAsked | Answer::Reachable => overdue.unreachable.push(*id),
            }
        }

        self.accused.extend(&overdue.dead);
        overdue
    }

    /// The neighbours are asked about these members, and may answer until this time.
    pub(super) fn await_answers(&mut self, ids: &[NodeId], until: Time) {
        for id in ids {
            if let Some(link) = self.down.get_mut(id) {
                link.until = until;
                link.answer = Answer::Awaited;
            }
        }
    }

    /// How long the next answer may take.
    pub(super) fn next_answer(&self, now: Time) -> Option<Duration> {
        let awaited = self.down.values().filter(|link| link.answer == Answer::Awaited);
        let open = awaited.filter(|link| link.until > now);
        open.map(|link| link.until.since(now)).min()
    }

    /// A neighbour can reach this member. Returns whether it was asked: then another member takes
    /// the place of the unreachable one.
    pub(super) fn on_reachable(&mut self, id: NodeId, now: Time) -> bool {
        let Some(link) = self.down.get_mut(&id) else { return false };
        if link.answer != Answer::Awaited || link.until <= now {
            return false;
        }

        let until = now + UNREACHABLE;
        *link = DownLink { until, is_replaced: true, answer: Answer::Reachable };
        true
    }

    /// Whether the link to this member has been down for too long.
    pub(super) fn is_overdue(&self, id: NodeId, now: Time) -> bool {
        self.down.get(&id).is_some_and(|link| link.until <= now)
    }

    /// Whether some live members are wanted, and none of them can be reached any more.
    pub(super) fn is_cut_off(&self, live: &BTreeSet<NodeId>, now: Time) -> bool {
        let mut live_links = self.down.iter().filter(|(id, _)| live.contains(id)).peekable();
        let is_over = |link: &DownLink| link.until <= now || link.answer == Answer::Reachable;
        live_links.peek().is_some() && live_links.all(|(_, link)| is_over(link))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_links_are_dialled_at_once_and_old_ones_stay_meanwhile() {
        let mut links = Links::default();
        let mut relink = |needed: &[u64], up: &[u64]| -> Vec<u64> {
            let is_linked = |id: NodeId| up.contains(&id.raw());
            let mut needed = needed.iter().copied().map(NodeId::from_raw).collect();

            links.defer(
                &mut needed,
                NodeId::from_raw(5),
                |pending| 2 - pending,
                |id| !is_linked(id),
                is_linked,
            );
            links.change(needed, is_linked, 1, Time::ZERO);
            links.wanted().map(NodeId::raw).collect()
        };

        assert_eq!(relink(&[9], &[9]), [9]);
        assert_eq!(relink(&[1, 2, 6, 7], &[9]), [6, 7, 9]);
        assert_eq!(relink(&[1, 2, 6, 7], &[9]), [6, 7, 9]);
        assert_eq!(relink(&[1, 2, 6, 7], &[6, 9]), [1, 6, 7, 9]);
        assert_eq!(relink(&[1, 2, 6, 7], &[1, 6, 7, 9]), [1, 2, 6, 7]);
    }
}
