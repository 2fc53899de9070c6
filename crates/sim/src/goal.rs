//! Liveness: the goals that a run must reach once the faults are over.

use crate::{
    invariant::{Instance, Seen},
    scenario::Scenario,
};
use core::fmt::Display;
use roundelay_core::{
    bootstrap, change,
    gossip::{self, Origin},
    id::{NodeId, mix64},
    multicast,
    protocol::Input,
    stack,
    tokenring::{self, LockName, Mode},
    view::{Record, View},
};
use std::collections::{BTreeMap, BTreeSet};

/// Tracks what the applications still wait for. It observes a run like an invariant, and
/// [`unmet`](Self::unmet) lists the goals that are not reached yet.
#[derive(Debug, Default)]
pub(crate) struct Goals {
    /// The view of each instance.
    views: BTreeMap<Instance, u64>,
    /// The view of the last beat of each instance, even if it only votes or has left since.
    beats: BTreeMap<Instance, u64>,
    newest: Option<View>,
    /// All views that are known to be decided.
    decided: BTreeMap<u64, View>,
    /// The last position before each view.
    bases: BTreeMap<u64, u64>,
    /// Requested bootstraps without an answer.
    starting: BTreeMap<Instance, u32>,
    /// Lock requests without an answer, by ticket.
    waiting: BTreeMap<(Instance, u64), LockName>,
    held: BTreeMap<(Instance, u64), LockName>,
    unsent: BTreeSet<(Instance, u64)>,
    /// Whether any member has accepted a totally ordered message from its application.
    has_messages: bool,
    /// Whether the current step asks to send such a message, and has not refused it.
    is_sending: bool,
    /// The last position that each instance has delivered.
    delivered: BTreeMap<Instance, u64>,
    received: BTreeMap<Instance, BTreeMap<Origin, Received>>,
    /// Instances that asked for rumors in order, and their progress with each origin.
    in_order: BTreeMap<Instance, BTreeMap<Origin, Progress>>,
    unpublished: BTreeSet<(Instance, u64)>,
    /// Rumors whose publishers wait until all nodes have them.
    followed: BTreeSet<(Instance, u64)>,
    leaving: BTreeSet<Instance>,
    left: BTreeSet<Instance>,
    last_grant: Option<Instance>,
    pub(crate) counts: Counts,
}

/// A liveness property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    /// The name of the goal.
    pub name: &'static str,
    /// The document or file that promises it.
    pub source: &'static str,
}

/// A goal that a run has not reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unmet {
    /// The goal.
    pub goal: Goal,
    /// The node concerned, and what it waits for.
    pub what: String,
}

impl Goal {
    pub(crate) fn unmet(self, what: String) -> Unmet {
        Unmet { goal: self, what }
    }
}

/// A list of goals that are not reached.
struct UnmetList<'a> {
    scenario: &'a Scenario,
    all: Vec<Unmet>,
}

impl UnmetList<'_> {
    /// Adds a goal, with a sentence that begins with the name of the node.
    fn add(&mut self, goal: Goal, who: &Instance, what: impl Display) {
        self.all.push(goal.unmet(format!("{} {what}", self.scenario.name(who.node))));
    }
}

const fn goal(name: &'static str, source: &'static str) -> Goal {
    Goal { name, source }
}

/// After all work, buffers must be empty.
pub(crate) const EMPTIED: Goal = goal("buffers_emptied", "crates/core/src/protocol.rs, 6: bounded");
const ANSWERED_START: Goal = goal("start_answered", "docs/protocols/token-ring.md, bootstrap");
const BOOTSTRAPPED: Goal = goal("group_founded", "docs/protocols/token-ring.md, bootstrap");
const ONE_VIEW: Goal = goal("one_view", "crates/core/src/change.rs: liveness");
const LEFT: Goal = goal("leave_done", "docs/protocols/token-ring.md, leaving");
pub(crate) const REUNITED: Goal = goal("branches_reunite", "docs/protocols/views.md: branches");
pub(crate) const GRANTED: Goal =
    goal("lock_granted", "docs/protocols/token-ring.md: bounded waiting");
const RELEASED: Goal = goal("lock_released", "docs/protocols/token-ring.md: bounded waiting");
const SENT: Goal = goal("send_answered", "docs/protocols/multicast.md: validity");
const DELIVERED: Goal = goal("all_delivered", "docs/protocols/multicast.md: uniform agreement");
const PUBLISHED: Goal = goal("publish_answered", "docs/protocols/gossip.md: everybody");
const FOLLOWED: Goal = goal("followed_to_all", "docs/protocols/gossip.md: followed rumors");
const IN_ORDER: Goal = goal("rumors_told_in_order", "docs/protocols/gossip.md: in order");
const SPREAD: Goal = goal("rumors_spread", "docs/protocols/gossip.md: everybody");
/// All nodes must agree on the member list.
pub(crate) const JOINED: Goal = goal("members_agree", "docs/protocols/gossip.md: members");
/// In a stable network, prefix delegation must send one copy to each node.
pub(crate) const ONE_COPY: Goal = goal("one_copy", "docs/protocols/gossip.md: prefix delegation");

/// Counts of what happened in a run. A run without activity proves nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Granted locks.
    pub grants: u64,
    /// Grants to another node than the previous grant.
    pub hand_offs: u64,
    /// Refused attempts to get a lock at once.
    pub busy: u64,
    /// Cancelled lock requests.
    pub cancelled: u64,
    /// Hops of circulating tokens.
    pub hops: u64,
    /// Delivered messages, over all members.
    pub deliveries: u64,
    /// Received rumors, over all nodes.
    pub rumors: u64,
    /// Members that left gracefully.
    pub leaves: u64,
    /// Refused bootstraps.
    pub refused_starts: u64,
    /// Installed views after the first one, over all members.
    pub views: u64,
    /// Instances that joined an existing group.
    pub joins: u64,
    /// Members that were removed because they were too slow.
    pub evicted: u64,
    /// Lost guards.
    pub lost: u64,
    /// Regenerated tokens.
    pub regenerated: u64,
    /// Groups that lost the memory of a quorum, and stopped as specified.
    pub stuck: u64,
}

impl Counts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.grants += other.grants;
        self.hand_offs += other.hand_offs;
        self.busy += other.busy;
        self.cancelled += other.cancelled;
        self.hops += other.hops;
        self.deliveries += other.deliveries;
        self.rumors += other.rumors;
        self.leaves += other.leaves;
        self.refused_starts += other.refused_starts;
        self.views += other.views;
        self.joins += other.joins;
        self.evicted += other.evicted;
        self.lost += other.lost;
        self.regenerated += other.regenerated;
        self.stuck += other.stuck;
    }
}

/// The rumors of one origin that a node has received: their number, and a sum of their hashes,
/// which does not depend on the order of arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Received {
    count: u64,
    sum: u64,
}

/// The progress of ordered delivery for one origin: the last delivered rumor, and those that wait.
#[derive(Clone, Debug, Default)]
struct Progress {
    delivered: u64,
    waiting: BTreeSet<u64>,
}

impl Goals {
    pub(crate) fn see(&mut self, who: Instance, seen: Seen<'_>) {
        match seen {
            Seen::Sent(_, stack::Message::Change(message)) => match &message.body {
                change::Body::Decided { value } => self.on_decided(&value.view),
                change::Body::Beat { .. } => _ = self.beats.insert(who, message.view),
                _ => {}
            },
            Seen::Saved(record) => {
                let view = &record.installed.view;
                self.decided.entry(view.number).or_insert_with(|| view.clone());
            }
            Seen::Input(input) => {
                self.has_messages |= core::mem::take(&mut self.is_sending);
                if let Input::Command(command) = input {
                    self.on_command(who, command);
                }
            }
            Seen::Emitted(event) => match event {
                stack::Event::View { view, joins, position, .. } => {
                    self.bases.insert(view.number, *position);
                    self.on_view(who, view, *joins);
                }
                stack::Event::Out { slow, .. } => {
                    self.counts.evicted += u64::from(*slow);
                    self.views.remove(&who);
                }
                stack::Event::Bootstrap(bootstrap::Event::Refused(_)) => self.on_start_refused(who),
                stack::Event::Lock(event) => self.on_lock(who, event),
                stack::Event::Order(event) => self.on_order(who, event),
                stack::Event::Gossip(event) => self.on_gossip(who, event),
                stack::Event::LeaveDone => {
                    self.counts.leaves += 1;
                    self.leaving.remove(&who);
                    self.left.insert(who);
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// Lists the goals that the running instances have not reached.
    pub(crate) fn unmet(&self, scenario: &Scenario, running: &[Instance]) -> Vec<Unmet> {
        let mut unmet = UnmetList { scenario, all: Vec::new() };
        for who in self.starting.keys() {
            unmet.add(ANSWERED_START, who, "does not know what became of its start");
        }
        if scenario.group_can_start() {
            self.check_group(running, &mut unmet);
        }
        if scenario.protocols.gossip {
            self.check_rumors(running, &mut unmet);
        }
        unmet.all
    }

    /// Whether the group can never continue. That is the case if the members that could decide the
    /// view after the newest one are gone, together with their memory (V5, V6). A group that never
    /// sent an ordered message had nothing to remember.
    pub(crate) fn is_stuck<'a>(
        &self,
        running: &[Instance],
        record: impl Fn(NodeId) -> Option<&'a Record>,
    ) -> bool {
        let number = |who: &Instance| record(who.node).map(|record| record.installed.view.number);
        let saved = running.iter().filter_map(number);
        let installed = running.iter().filter_map(|who| self.views.get(who).copied());
        let newest = saved.chain(installed).max().unwrap_or(0);
        // A later view may be decided although none of its members has saved it.
        let later = self.newest.as_ref().filter(|view| view.number > newest);
        let mut views = self.decided.get(&newest).into_iter().chain(later);
        views.any(|view| self.is_stuck_in(view, running, &record))
    }

    fn is_stuck_in<'a>(
        &self,
        view: &View,
        running: &[Instance],
        record: impl Fn(NodeId) -> Option<&'a Record>,
    ) -> bool {
        let stays = |who: Instance| running.contains(&who) && !self.left.contains(&who);
        // A member with its disk can take part in decisions, even if it does not remember the
        // order.
        let restarted = |who: Instance| {
            let now = running.iter().find(|now| now.node == who.node);
            now.is_some_and(|now| !self.left.contains(now))
                && record(who.node).is_some_and(|record| record.lives.contains(&who.id))
        };
        let members = || view.members.iter().map(Instance::of);
        let decides = |who: Instance| stays(who) || restarted(who);
        // The remaining members must remember every message that the view may have delivered (V5).
        // A member that has not caught up has delivered nothing in the view (V4).
        let is_remembered = self.count_caught_up(view, stays) > 0
            && members().filter(|who| stays(*who)).count() >= view.len().div_ceil(2);
        // The first view is used only once a strict majority is active, without the tie rule (V8).
        // But once a member sends beats, the others follow.
        let is_member = |now: &&Instance| members().any(|it| it.node == now.node && decides(it));
        let is_beating = running.iter().filter(is_member).any(|now| self.beats.contains_key(now));
        let can_begin = self.newest.as_ref().is_some_and(|newest| newest.number > 1)
            || is_beating
            || members().filter(|who| decides(*who)).count() >= view.majority();
        let remembers = members().all(decides) || !self.has_messages || is_remembered;
        !(can_begin && is_quorum(view, decides) && remembers)
    }

    /// Whether these members can decide on the next view: they must be a quorum, and enough of them
    /// must remember the order. Recent joiners do not (V4).
    pub(crate) fn can_decide(&self, view: &View, stays: impl Fn(Instance) -> bool) -> bool {
        is_quorum(view, &stays) && self.count_caught_up(view, &stays) >= view.len().div_ceil(2)
    }

    /// Counts the remaining members that have delivered all messages from before the view.
    fn count_caught_up(&self, view: &View, stays: impl Fn(Instance) -> bool) -> usize {
        let base = self.bases.get(&view.number).copied().unwrap_or(0);
        let members = view.members.iter().map(Instance::of);
        members.filter(|who| stays(*who) && self.delivered(*who) >= base).count()
    }

    fn delivered(&self, who: Instance) -> u64 {
        self.delivered.get(&who).copied().unwrap_or(0)
    }

    /// Whether all members of the newest view have left, while other nodes still run.
    pub(crate) fn is_abandoned(&self) -> bool {
        let has_left = |member| self.left.contains(&Instance::of(member));
        self.newest.as_ref().is_some_and(|view| view.members.iter().all(has_left))
    }

    /// Whether the newest view admits a joiner that left before it could learn that. To the other
    /// members, it has crashed for good.
    pub(crate) fn lists_departed_joiner(&self) -> bool {
        let Some(view) = &self.newest else { return false };
        let has_begun = |who: Instance| self.beats.get(&who) == Some(&view.number);
        let mut members = view.members.iter().filter(|it| it.is_new(view.number)).map(Instance::of);
        members.any(|who| self.left.contains(&who) && !has_begun(who))
    }

    fn check_group(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        for who in &self.leaving {
            unmet.add(LEFT, who, "has not left");
        }
        self.check_view(running, unmet);
        // These goals include nodes that have left: they had to answer before.
        for ((who, ticket), lock) in &self.waiting {
            unmet.add(GRANTED, who, format!("waits for lock {lock} (ticket {ticket})"));
        }
        for ((who, ticket), lock) in &self.held {
            unmet.add(RELEASED, who, format!("has not released lock {lock} (ticket {ticket})"));
        }
        for (who, ticket) in &self.unsent {
            unmet.add(SENT, who, format!("does not know what became of message {ticket}"));
        }
    }

    /// All running nodes must be in one view, and have delivered the same messages.
    fn check_view(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        let staying = running.iter().filter(|who| !self.left.contains(who));
        // The group ends with its last member.
        let Some(first) = staying.clone().next() else { return };
        let Some(View { number, members, .. }) = &self.newest else {
            return unmet.add(BOOTSTRAPPED, first, "is in no group");
        };
        let most = staying.clone().map(|who| self.delivered(*who)).max().unwrap_or(0);
        for who in staying {
            match self.views.get(who) {
                Some(own) if own == number => {}
                Some(own) => unmet.add(ONE_VIEW, who, format!("is in view {own}, not {number}")),
                None => unmet.add(ONE_VIEW, who, format!("is in no view, not in {number}")),
            }
            let count = self.delivered(*who);
            if unmet.scenario.protocols.order && count < most {
                unmet.add(DELIVERED, who, format!("has delivered {count} of {most} messages"));
            }
        }
        for who in members.iter().map(Instance::of) {
            if !running.contains(&who) || self.left.contains(&who) {
                unmet.add(ONE_VIEW, &who, format!("is gone, but is in view {number}"));
            }
        }
    }

    fn check_rumors(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        let scenario = unmet.scenario;
        for (who, ticket) in &self.unpublished {
            unmet.add(PUBLISHED, who, format!("does not know what became of rumor {ticket}"));
        }
        for (who, streams) in &self.in_order {
            for (origin, progress) in streams {
                let Some(next) = progress.waiting.first() else { continue };
                let of = scenario.name(origin.node);
                unmet.add(IN_ORDER, who, format!("waits for the turn of rumor {next} of {of}"));
            }
        }
        if !scenario.gossip_retains() {
            return;
        }
        // A node that is left alone may miss the others' goodbye, and goes on waiting for them.
        let has_peers = |who: &Instance| {
            running.iter().any(|other| other.node != who.node && !self.left.contains(other))
        };
        for (who, sequence) in self.followed.iter().filter(|(who, _)| has_peers(who)) {
            let what = format!("has not been told that all have heard its rumor {sequence}");
            unmet.add(FOLLOWED, who, what);
        }
        for part in scenario.connected(running) {
            self.check_spread(&part, unmet);
        }
    }

    /// A rumor that one of these connected instances has received must reach all of them.
    fn check_spread(&self, connected: &[Instance], unmet: &mut UnmetList<'_>) {
        let mut all: BTreeMap<Origin, Received> = BTreeMap::new();
        for (origin, heard) in connected.iter().filter_map(|who| self.received.get(who)).flatten() {
            let most = all.entry(*origin).or_default();
            if heard.count >= most.count {
                *most = *heard;
            }
        }
        for who in connected {
            let received = self.received.get(who);
            for (origin, most) in &all {
                let heard = received.and_then(|all| all.get(origin)).copied().unwrap_or_default();
                if heard != *most {
                    let (count, all, of) =
                        (heard.count, most.count, unmet.scenario.name(origin.node));
                    unmet.add(SPREAD, who, format!("has heard {count} of {all} rumors of {of}"));
                }
            }
        }
    }

    fn on_command(&mut self, who: Instance, command: &stack::Command) {
        match command {
            stack::Command::Lock(
                tokenring::Command::Lock { lock, ticket, .. }
                | tokenring::Command::Relock { lock, next: ticket, .. },
            ) => _ = self.waiting.insert((who, *ticket), lock.clone()),
            stack::Command::Order(multicast::Command::Send { ticket, .. }) => {
                self.unsent.insert((who, *ticket));
                self.is_sending = true;
            }
            stack::Command::Gossip(gossip::Command::Publish { ticket, .. }) => {
                self.unpublished.insert((who, *ticket));
            }
            stack::Command::Gossip(gossip::Command::Follow { sequence }) => {
                self.followed.insert((who, *sequence));
            }
            stack::Command::Gossip(gossip::Command::InOrder(true)) => {
                self.in_order.entry(who).or_default();
            }
            stack::Command::Start => *self.starting.entry(who).or_default() += 1,
            stack::Command::Leave => _ = self.leaving.insert(who),
            _ => {}
        }
    }

    fn on_view(&mut self, who: Instance, view: &View, joins: bool) {
        self.starting.remove(&who);
        self.views.insert(who, view.number);
        self.on_decided(view);
        self.counts.views += u64::from(view.number > 1);
        self.counts.joins += u64::from(joins && view.number > 1);
    }

    fn on_decided(&mut self, view: &View) {
        if self.newest.as_ref().is_none_or(|newest| newest.number < view.number) {
            self.newest = Some(view.clone());
        }
    }

    fn on_start_refused(&mut self, who: Instance) {
        self.counts.refused_starts += 1;
        match self.starting.get_mut(&who) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.starting.remove(&who),
        }
    }

    fn on_lock(&mut self, who: Instance, event: &tokenring::Event) {
        match event {
            tokenring::Event::Granted { lock, ticket, .. } => {
                self.counts.grants += 1;
                if self.last_grant.replace(who).is_some_and(|last| last != who) {
                    self.counts.hand_offs += 1;
                }
                self.waiting.remove(&(who, *ticket));
                self.held.insert((who, *ticket), lock.clone());
            }
            tokenring::Event::Released { ticket, .. } => _ = self.held.remove(&(who, *ticket)),
            tokenring::Event::Lost { ticket, .. } => {
                self.counts.lost += 1;
                self.held.remove(&(who, *ticket));
            }
            tokenring::Event::Refused { ticket, reason, .. } => {
                match reason {
                    tokenring::Refusal::NotHeld => return,
                    tokenring::Refusal::NotAvailable => self.counts.busy += 1,
                    tokenring::Refusal::Cancelled => self.counts.cancelled += 1,
                    _ => {}
                }
                self.waiting.remove(&(who, *ticket));
            }
            tokenring::Event::Token { .. } => self.counts.hops += 1,
            tokenring::Event::Regenerated { .. } => self.counts.regenerated += 1,
            tokenring::Event::WaitingFor(_) | tokenring::Event::FencesUsedUp => {}
        }
    }

    fn on_order(&mut self, who: Instance, event: &multicast::Event) {
        match event {
            multicast::Event::Delivered(delivery) => {
                self.counts.deliveries += 1;
                self.delivered.insert(who, delivery.position);
            }
            multicast::Event::Missed { to, .. }
            | multicast::Event::Restored { position: to, .. } => {
                self.delivered.insert(who, *to);
            }
            multicast::Event::Sent { ticket, .. } | multicast::Event::Refused { ticket, .. } => {
                self.unsent.remove(&(who, *ticket));
                self.is_sending &= matches!(event, multicast::Event::Sent { .. });
            }
            _ => {}
        }
    }

    fn on_gossip(&mut self, who: Instance, event: &gossip::Event) {
        match event {
            gossip::Event::Heard(gossip::Heard { origin, sequence, .. }) => {
                self.counts.rumors += 1;
                let heard = self.received.entry(who).or_default().entry(*origin).or_default();
                heard.count += 1;
                heard.sum = heard.sum.wrapping_add(mix64(*sequence));
                if let Some(streams) = self.in_order.get_mut(&who) {
                    let progress = streams.entry(*origin).or_default();
                    // A rumor before the last delivered one comes too late, and is dropped.
                    if *sequence > progress.delivered {
                        progress.waiting.insert(*sequence);
                    }
                }
            }
            gossip::Event::InOrder { heard, .. } => {
                let streams = self.in_order.entry(who).or_default();
                let progress = streams.entry(heard.origin).or_default();
                progress.delivered = heard.sequence;
                progress.waiting = progress.waiting.split_off(&(heard.sequence + 1));
            }
            gossip::Event::Published { ticket, .. } | gossip::Event::Refused { ticket, .. } => {
                self.unpublished.remove(&(who, *ticket));
            }
            gossip::Event::HeardBy { sequence, lacking: 0, .. } => {
                self.followed.remove(&(who, *sequence));
            }
            // The simulated driver handles events about members and links.
            _ => {}
        }
    }

    /// Drops the requests of an instance that has ended.
    pub(crate) fn on_end(&mut self, who: Instance) {
        self.unpublished.retain(|(asked, _)| *asked != who);
        self.in_order.remove(&who);
        self.followed.retain(|(asked, _)| *asked != who);
        self.unsent.retain(|(asked, _)| *asked != who);
        self.waiting.retain(|(asked, _), _| *asked != who);
        self.held.retain(|(asked, _), _| *asked != who);
        self.starting.remove(&who);
        self.leaving.remove(&who);
        self.views.remove(&who);
    }
}

/// Whether the members of a view that `takes_part` selects are a quorum.
fn is_quorum(view: &View, takes_part: impl Fn(Instance) -> bool) -> bool {
    let positions = (0..view.len()).filter(|at| takes_part(Instance::of(&view.members[*at])));
    view.is_quorum(positions.fold(0, |all, at| all | 1 << at))
}

/// Whether an idle group may send this message. Heartbeats, periodic comparisons and circulating
/// tokens are allowed. A group that cannot continue may also repeat its attempts.
pub fn is_background(message: &stack::Message, scenario: &Scenario, stuck: bool) -> bool {
    use gossip::Message as G;
    let cannot_continue = scenario.group && (stuck || !scenario.group_can_start());
    match message {
        stack::Message::Detector(_) => true,
        stack::Message::Gossip(G::Hash(_) | G::Table { .. } | G::Ping { .. } | G::Ack { .. }) => {
            true
        }
        stack::Message::Change(message) => {
            cannot_continue
                || matches!(message.body, change::Body::Beat { .. } | change::Body::Claim(_))
        }
        stack::Message::Lock(message) => {
            let circulates = match &message.body {
                tokenring::Body::Stamp { .. } => return true,
                tokenring::Body::Pass { lock, .. } => lock.is_default(),
                tokenring::Body::PassAck(_) => true,
                _ => false,
            };
            cannot_continue || scenario.mode == Mode::Circulate && circulates
        }
        stack::Message::Bootstrap(_) | stack::Message::Order(_) | stack::Message::Jobs(_) => {
            cannot_continue
        }
        // Where rumors may be dropped, a publisher may wait forever until all nodes have one.
        stack::Message::Gossip(G::WhoHeard { .. } | G::Hearers { .. }) => {
            !scenario.gossip_retains()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::{view_of, who};

    #[test]
    fn only_unaware_joiner_counts_as_departed() {
        let view = view_of(2, &[1, 2], &[3]);
        let after_leave = |installers: &[u64], leaver: u64| {
            let mut goals = Goals::default();
            for node in installers {
                goals.on_view(who(*node), &view, false);
                goals.beats.insert(who(*node), view.number);
            }
            goals.see(who(leaver), Seen::Emitted(&stack::Event::LeaveDone));
            goals.on_end(who(leaver));
            goals.lists_departed_joiner()
        };
        assert!(after_leave(&[1, 2], 3));
        assert!(!after_leave(&[1, 2, 3], 3), "a member must wait for a view without it");
        assert!(!after_leave(&[1, 3], 2), "so must one that has missed the view");
    }
}
