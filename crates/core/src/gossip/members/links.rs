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
pub(crate) struct Links {
    pub(crate) wanted: BTreeSet<NodeId>,
    down: BTreeMap<NodeId, DownLink>,
    /// The members that this node has reported dead, until it reaches them.
    pub(super) accused: BTreeSet<NodeId>,
    /// The former members that are dialled, to find out whether they are back.
    pub(super) probes: Vec<NodeId>,
    /// Whether the timer for the next change is set.
    is_scheduled: bool,
    /// The neighbour that is sending its member table. The links wait for the rest of it.
    sender: Option<NodeId>,
    changed_at: Time,
    /// How often the delay before the next change has doubled.
    doublings: u32,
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
pub(crate) struct Change {
    pub(crate) removed: Vec<NodeId>,
    pub(crate) added: Vec<NodeId>,
    /// Whether others have to take the place of unreachable members, which needs another change.
    pub(crate) needs_replacements: bool,
}

impl Links {
    pub(super) fn are_all_up(&self) -> bool {
        self.down.is_empty()
    }

    /// Whether another member takes the place of this one, which this node cannot reach.
    pub(crate) fn is_replaced(&self, id: NodeId) -> bool {
        self.down.get(&id).is_some_and(|link| link.is_replaced)
    }

    /// Whether others can reach this member, and this node cannot.
    pub(super) fn is_reachable_by_others(&self, id: NodeId) -> bool {
        self.down.get(&id).is_some_and(|link| link.answer == Answer::Reachable)
    }

    // ---- Changes ----

    /// Returns how long the next change of the links waits, if the timer has to be set.
    pub(crate) fn schedule(&mut self, now: Time) -> Option<Duration> {
        let is_calm = now.since(self.changed_at) >= SETTLED;
        let delay = if is_calm { SETTLE } else { SETTLE * (1 << self.doublings) };
        (!core::mem::replace(&mut self.is_scheduled, true)).then_some(delay)
    }

    /// Delays a scheduled change while a member table arrives, and returns the new delay. The table
    /// comes in the order of the ids, so most links would be wrong before its last part.
    pub(crate) fn await_table(&mut self, from: NodeId, has_more: bool) -> Option<Duration> {
        if !self.is_scheduled {
            return None;
        }
        if has_more {
            self.sender = Some(from);
            return Some(NEXT_PART); // The sender may fail before the next part.
        }
        self.sender.take_if(|sender| *sender == from).map(|_| SETTLE)
    }

    /// Performs the scheduled change: these links are wanted from now on.
    pub(super) fn change(
        &mut self,
        links: BTreeSet<NodeId>,
        is_linked: impl Fn(NodeId) -> bool,
        now: Time,
    ) -> Change {
        (self.is_scheduled, self.sender) = (false, None);
        if links != self.wanted {
            let is_calm = now.since(self.changed_at) >= SETTLED;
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
            let (until, is_replaced) = (now + self.dial_timeout(*id), self.accused.contains(id));
            let link = DownLink { until, is_replaced, answer: Answer::NotAsked };
            self.down.entry(*id).or_insert(link);
            needs_replacements |= is_replaced;
        }
        self.wanted = links;
        Change { removed, added, needs_replacements }
    }

    fn dial_timeout(&self, id: NodeId) -> Duration {
        if self.accused.contains(&id) { UNREACHABLE } else { FIRST_DIAL }
    }

    // ---- Links that go up and down ----

    pub(crate) fn on_up(&mut self, peer: NodeId) {
        self.down.remove(&peer);
        self.accused.remove(&peer);
    }

    /// Returns whether the link is wanted.
    pub(crate) fn on_down(&mut self, peer: NodeId, now: Time) -> bool {
        let is_wanted = self.wanted.contains(&peer);
        if is_wanted {
            let link = DownLink { until: now + DOWN, is_replaced: true, answer: Answer::NotAsked };
            self.down.insert(peer, link);
        }
        is_wanted
    }

    /// A member whose link is down has announced itself, so it gets more time.
    pub(crate) fn on_announced(&mut self, id: NodeId, now: Time) {
        let until = now + self.dial_timeout(id);
        if let Some(link) = self.down.get_mut(&id) {
            (link.until, link.answer) = (until, Answer::NotAsked);
        }
    }

    /// The machine of a live member has refused a connection. If the member had a link, its process
    /// has ended. This does not apply if it has refuted its death before: a firewall may refuse
    /// connections in its place. Returns whether the member counts as dead.
    pub(crate) fn on_refused(&mut self, peer: NodeId) -> bool {
        let is_accused = self.accused.contains(&peer);
        let link = self.down.get_mut(&peer).filter(|link| link.is_replaced && !is_accused);
        let Some(link) = link else { return false };
        (link.until, link.answer) = (Time::ZERO, Answer::Awaited);
        true
    }

    // ---- Members that are unreachable ----

    /// Extends all deadlines by this node's own delay, and forgets links that are no longer wanted.
    pub(crate) fn expire(&mut self, late: Duration, now: Time) {
        self.down.values_mut().for_each(|link| link.until = link.until + late);
        self.down.retain(|id, link| link.until > now || self.wanted.contains(id));
    }

    /// The members whose links have been down for too long: first those that no neighbour can
    /// reach, which are dead, then those about which the neighbours have to be asked.
    pub(crate) fn overdue(
        &mut self,
        live: &BTreeSet<NodeId>,
        now: Time,
    ) -> (Vec<NodeId>, Vec<NodeId>) {
        let (mut dead, mut to_ask) = (Vec::new(), Vec::new());
        for (id, link) in &self.down {
            if link.until <= now && live.contains(id) {
                if link.answer == Answer::Awaited { dead.push(*id) } else { to_ask.push(*id) }
            }
        }
        self.accused.extend(&dead);
        (dead, to_ask)
    }

    /// The neighbours are asked about these members, and may answer until this time.
    pub(crate) fn await_answers(&mut self, ids: &[NodeId], until: Time) {
        for id in ids {
            if let Some(link) = self.down.get_mut(id) {
                (link.until, link.answer) = (until, Answer::Awaited);
            }
        }
    }

    /// How long the next answer may take.
    pub(crate) fn next_answer(&self, now: Time) -> Option<Duration> {
        let awaited = self.down.values().filter(|link| link.answer == Answer::Awaited);
        let open = awaited.filter(|link| link.until > now);
        open.map(|link| link.until.since(now)).min()
    }

    /// A neighbour can reach this member. Returns whether it was asked: then another member takes
    /// the place of the unreachable one.
    pub(crate) fn on_reachable(&mut self, id: NodeId, now: Time) -> bool {
        let is_awaited = |link: &&mut DownLink| link.answer == Answer::Awaited && link.until > now;
        let Some(link) = self.down.get_mut(&id).filter(is_awaited) else { return false };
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
