//! Liveness: the goals that a run must reach once the faults are over.

use crate::{
    invariant::{Seen, Who},
    scenario::Scenario,
};
use roundelay_core::{
    bootstrap, change,
    gossip::{self, Origin},
    id::{NodeId, mix64},
    multicast, node,
    protocol::{Effect, Input},
    rules,
    tokenring::{self, LockName, Mode},
    view::{self, Record, View},
};
use std::collections::{BTreeMap, BTreeSet};

/// Tracks what the applications still wait for. It observes a run like an invariant, and
/// [`open`](Self::open) lists the goals that are not reached yet.
#[derive(Debug, Default)]
pub struct Goals {
    /// The view of each instance.
    views: BTreeMap<Who, u64>,
    newest: Option<View>,
    /// All views that are known to be decided.
    decided: BTreeMap<u64, View>,
    /// The last position before each view.
    bases: BTreeMap<u64, u64>,
    /// Requested bootstraps without an answer.
    starting: BTreeMap<Who, u32>,
    waiting: BTreeMap<(Who, u64), LockName>,
    held: BTreeMap<(Who, u64), LockName>,
    unsent: BTreeSet<(Who, u64)>,
    /// Whether any member has sent a totally ordered message.
    spoken: bool,
    /// The last position that each instance has delivered.
    delivered: BTreeMap<Who, u64>,
    heard: BTreeMap<Who, BTreeMap<Origin, Heard>>,
    /// Instances that asked for rumors in order, and their progress with each origin.
    in_order: BTreeMap<Who, BTreeMap<Origin, Turns>>,
    unpublished: BTreeSet<(Who, u64)>,
    /// Rumors whose publishers wait until all nodes have them.
    followed: BTreeSet<(Who, u64)>,
    leaving: BTreeSet<Who>,
    left: BTreeSet<Who>,
    last_grant: Option<Who>,
    counts: Counts,
}

/// Something that must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    /// The name of the goal.
    pub name: &'static str,
    /// The document or file that promises it.
    pub source: &'static str,
}

/// A goal that is not reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Open {
    /// The goal.
    pub goal: Goal,
    /// The node concerned, and what it lacks.
    pub what: String,
}

impl Goal {
    pub(crate) fn open(self, what: String) -> Open {
        Open { goal: self, what }
    }
}

const fn goal(name: &'static str, source: &'static str) -> Goal {
    Goal { name, source }
}

/// After all work, buffers must be empty.
pub(crate) const EMPTIED: Goal = goal("buffers_emptied", "crates/core/src/protocol.rs, 6: bounded");
const ANSWERED_START: Goal = goal("start_answered", "docs/protocols/token-ring.md, founding");
const FOUNDED: Goal = goal("group_founded", "docs/protocols/token-ring.md, founding");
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
const TOLD: Goal = goal("rumors_told_in_order", "docs/protocols/gossip.md: in order");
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
struct Heard {
    count: u64,
    sum: u64,
}

/// The progress of ordered delivery for one origin: the last delivered rumor, and those that wait.
#[derive(Clone, Debug, Default)]
struct Turns {
    told: u64,
    waiting: BTreeSet<u64>,
}

impl Goals {
    /// Returns the counts of this run.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Observes one input or effect of an instance.
    pub fn see(&mut self, who: Who, seen: &Seen<'_>) {
        match seen {
            Seen::Effect(Effect::Send { message: node::Message::Change(message), .. }) => {
                if let change::Body::Decided { value } = &message.body {
                    self.on_decided(&value.view);
                }
            }
            Seen::Effect(Effect::Send { message: node::Message::Order(message), .. }) => {
                self.spoken |= matches!(message.body, multicast::Body::Data { .. });
            }
            Seen::Effect(Effect::Save(record)) if !record.is_blank() => {
                let view = &record.installed.view;
                self.decided.entry(view.number).or_insert_with(|| view.clone());
            }
            Seen::Input(Input::Command(command)) => self.on_command(who, command),
            Seen::Effect(Effect::Emit(event)) => match event {
                node::Event::View { view, joins, position, .. } => {
                    self.bases.insert(view.number, *position);
                    self.on_view(who, view, *joins);
                }
                node::Event::Out { slow, .. } => {
                    self.counts.evicted += u64::from(*slow);
                    self.views.remove(&who);
                }
                node::Event::Bootstrap(event) => self.on_bootstrap(who, event),
                node::Event::Lock(event) => self.on_lock(who, event),
                node::Event::Order(event) => self.on_order(who, event),
                node::Event::Gossip(event) => self.on_gossip(who, event),
                node::Event::LeaveDone => {
                    self.counts.leaves += 1;
                    self.leaving.remove(&who);
                    self.left.insert(who);
                }
                node::Event::Peer { .. }
                | node::Event::Change(_)
                | node::Event::Jobs(_)
                | node::Event::Holders(..) => {}
            },
            _ => {}
        }
    }

    /// Lists the goals that the running instances have not reached.
    pub fn open(&self, scenario: &Scenario, running: &[Who]) -> Vec<Open> {
        let mut open = Vec::new();
        for Who { node, .. } in self.starting.keys() {
            open.push(
                ANSWERED_START.open(format!(
                    "{} does not know what became of its start",
                    scenario.name(*node)
                )),
            );
        }
        if scenario.group_prospers() {
            self.open_group(scenario, running, &mut open);
        }
        if scenario.protocols.gossip {
            self.open_rumors(scenario, running, &mut open);
        }
        open
    }

    /// Whether the group can never continue. That is the case if the members that could decide the
    /// view after the newest one are gone, together with their memory (V5, V6). A group that never
    /// sent an ordered message had nothing to remember.
    pub fn is_stuck<'a>(
        &self,
        running: &[Who],
        record: impl Fn(NodeId) -> Option<&'a Record>,
    ) -> bool {
        let number = |who: &Who| record(who.node).map(|record| record.installed.view.number);
        let kept = running.iter().filter_map(number);
        let used = running.iter().filter_map(|who| self.views.get(who).copied());
        let newest = kept.chain(used).max().unwrap_or(0);
        let Some(view) = self.decided.get(&newest) else { return false };
        let stays = |who: Who| running.contains(&who) && !self.left.contains(&who);
        // A member with its disk can take part in decisions, even if it does not remember the
        // order.
        let restarted = |who: Who| {
            let now = running.iter().find(|now| now.node == who.node);
            now.is_some_and(|now| !self.left.contains(now))
                && record(who.node).is_some_and(|record| record.lives.contains(&who.life))
        };
        let whos = view.members.iter().map(|member| Who { node: member.id, life: member.life });
        let decides = |who: &Who| stays(*who) || restarted(*who);
        let all = whos.clone().filter(decides).count() == view.len();
        let deciding = whos.enumerate().filter(|(_, who)| decides(who));
        let quorum = deciding.fold(0, |all, (at, _)| all | 1 << at);
        let knows = |member: &view::Member| rules::known_to(member.life) >= 1;
        let is_silent = !self.spoken && view.members.iter().all(knows);
        !(view.is_quorum(quorum) && (all || is_silent || self.is_remembered(view, stays)))
    }

    /// Whether the remaining members remember every message that the view may have delivered (V5).
    /// A member that has not caught up has delivered nothing in the view (V4).
    fn is_remembered(&self, view: &View, stays: impl Fn(Who) -> bool) -> bool {
        let base = self.bases.get(&view.number).copied().unwrap_or(0);
        let whos = view.members.iter().map(|member| Who { node: member.id, life: member.life });
        let knows = |who: &Who| self.delivered.get(who).copied().unwrap_or(0) >= base;
        let (intact, mute): (Vec<Who>, Vec<Who>) = whos.filter(|who| stays(*who)).partition(knows);
        !intact.is_empty() && intact.len() + mute.len() >= view.len().div_ceil(2)
    }

    /// Whether these members can decide on the next view: they must be a quorum, and enough of them
    /// must remember the order. Recent joiners do not (V4).
    pub fn can_decide(&self, view: &View, stays: impl Fn(Who) -> bool) -> bool {
        let whos = view.members.iter().map(|member| Who { node: member.id, life: member.life });
        let staying: Vec<(usize, Who)> = whos.enumerate().filter(|(_, who)| stays(*who)).collect();
        let base = self.bases.get(&view.number).copied().unwrap_or(0);
        let knows = |who: &Who| self.delivered.get(who).copied().unwrap_or(0) >= base;
        let intact = staying.iter().filter(|(_, who)| knows(who)).count();
        let quorum = staying.iter().fold(0, |all, (at, _)| all | 1 << at);
        view.is_quorum(quorum) && intact >= view.len().div_ceil(2)
    }

    /// Whether all members of the newest view have left, while other nodes still run.
    pub fn is_abandoned(&self) -> bool {
        let has_left =
            |member: &view::Member| self.left.contains(&Who { node: member.id, life: member.life });
        self.newest.as_ref().is_some_and(|view| view.members.iter().all(has_left))
    }

    /// Counts a group that has stopped for good.
    pub(crate) fn count_stuck(&mut self) {
        self.counts.stuck += 1;
    }

    fn open_group(&self, scenario: &Scenario, running: &[Who], open: &mut Vec<Open>) {
        for Who { node, .. } in &self.leaving {
            open.push(LEFT.open(format!("{} has not left", scenario.name(*node))));
        }
        self.open_view(scenario, running, open);
        // These goals include nodes that have left: they had to answer before.
        for ((Who { node, .. }, ticket), lock) in &self.waiting {
            let name = scenario.name(*node);
            let what = format!("{name} waits for lock {lock} (ticket {ticket})");
            open.push(GRANTED.open(what));
        }
        for ((Who { node, .. }, ticket), lock) in &self.held {
            let name = scenario.name(*node);
            let what = format!("{name} has not released lock {lock} (ticket {ticket})");
            open.push(RELEASED.open(what));
        }
        for (Who { node, .. }, ticket) in &self.unsent {
            let name = scenario.name(*node);
            let what = format!("{name} does not know what became of message {ticket}");
            open.push(SENT.open(what));
        }
    }

    /// All running nodes must be in one view, and have delivered the same messages.
    fn open_view(&self, scenario: &Scenario, running: &[Who], open: &mut Vec<Open>) {
        let stay = |who: &&Who| !self.left.contains(who);
        if !running.iter().any(|who| stay(&who)) {
            return; // With the last member the group has ended.
        }
        let Some(newest) = self.newest.as_ref() else {
            if let Some(Who { node, .. }) = running.iter().find(stay) {
                open.push(FOUNDED.open(format!("{} is in no group", scenario.name(*node))));
            }
            return;
        };
        let delivered = |who: &Who| self.delivered.get(who).copied().unwrap_or(0);
        let most = running.iter().filter(stay).map(delivered).max().unwrap_or(0);
        for who in running.iter().filter(stay) {
            let (name, number) = (scenario.name(who.node), newest.number);
            match self.views.get(who) {
                Some(view) if *view == number => {}
                Some(view) => {
                    open.push(ONE_VIEW.open(format!("{name} is in view {view}, not {number}")));
                }
                None => open.push(ONE_VIEW.open(format!("{name} is in no view, not in {number}"))),
            }
            let all = delivered(who);
            if scenario.protocols.order && all < most {
                open.push(DELIVERED.open(format!("{name} has delivered {all} of {most} messages")));
            }
        }
        let whos = newest.members.iter().map(|member| Who { node: member.id, life: member.life });
        for who in whos.filter(|who| !running.contains(who) || self.left.contains(who)) {
            let name = scenario.name(who.node);
            let number = newest.number;
            open.push(ONE_VIEW.open(format!("{name} is gone, but is in view {number}")));
        }
    }

    fn open_rumors(&self, scenario: &Scenario, running: &[Who], open: &mut Vec<Open>) {
        for (who, ticket) in &self.unpublished {
            let name = scenario.name(who.node);
            let what = format!("{name} does not know what became of rumor {ticket}");
            open.push(PUBLISHED.open(what));
        }
        for (Who { node, .. }, streams) in &self.in_order {
            let waiting =
                |(origin, turns): (&Origin, &Turns)| Some((*origin, *turns.waiting.first()?));
            for (origin, first) in streams.iter().filter_map(waiting) {
                let (name, of) = (scenario.name(*node), scenario.name(origin.node));
                open.push(TOLD.open(format!("{name} waits for the turn of rumor {first} of {of}")));
            }
        }
        if !scenario.gossip_retains() {
            return;
        }
        // A node that is left alone may miss the others' goodbye, and goes on waiting for them.
        let has_company = |who: &Who| {
            running.iter().any(|other| other.node != who.node && !self.left.contains(other))
        };
        for (who, sequence) in self.followed.iter().filter(|(who, _)| has_company(who)) {
            let name = scenario.name(who.node);
            let what = format!("{name} has not been told that all have heard its rumor {sequence}");
            open.push(FOLLOWED.open(what));
        }
        // A rumor that one connected node has received must reach all of them.
        for part in scenario.connected(running) {
            let mut all: BTreeMap<Origin, Heard> = BTreeMap::new();
            for who in &part {
                for (origin, heard) in self.heard.get(who).into_iter().flatten() {
                    let most = all.entry(*origin).or_default();
                    if heard.count >= most.count {
                        *most = *heard;
                    }
                }
            }
            for who in &part {
                for (origin, most) in &all {
                    let heard = self.heard.get(who).and_then(|all| all.get(origin)).copied();
                    if heard != Some(*most) {
                        let (name, of) = (scenario.name(who.node), scenario.name(origin.node));
                        let count = heard.unwrap_or_default().count;
                        let all = most.count;
                        let what = format!("{name} has heard {count} of {all} rumors of {of}");
                        open.push(SPREAD.open(what));
                    }
                }
            }
        }
    }

    fn on_command(&mut self, who: Who, command: &node::Command) {
        match command {
            node::Command::Lock(
                tokenring::Command::Lock { lock, ticket, .. }
                | tokenring::Command::Relock { lock, next: ticket, .. },
            ) => {
                self.waiting.insert((who, *ticket), lock.clone());
            }
            node::Command::Order(multicast::Command::Send { ticket, .. }) => {
                self.unsent.insert((who, *ticket));
            }
            node::Command::Gossip(gossip::Command::Publish { ticket, .. }) => {
                self.unpublished.insert((who, *ticket));
            }
            node::Command::Gossip(gossip::Command::Follow { sequence }) => {
                self.followed.insert((who, *sequence));
            }
            node::Command::Gossip(gossip::Command::InOrder(true)) => {
                self.in_order.entry(who).or_default();
            }
            node::Command::Start => *self.starting.entry(who).or_default() += 1,
            node::Command::Leave => {
                self.leaving.insert(who);
            }
            _ => {}
        }
    }

    fn on_view(&mut self, who: Who, view: &View, joins: bool) {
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

    fn on_bootstrap(&mut self, who: Who, event: &bootstrap::Event) {
        if let bootstrap::Event::Refused(_) = event {
            self.counts.refused_starts += 1;
            if let Some(asked) = self.starting.get_mut(&who) {
                *asked -= 1;
                if *asked == 0 {
                    self.starting.remove(&who);
                }
            }
        }
    }

    fn on_lock(&mut self, who: Who, event: &tokenring::Event) {
        match event {
            tokenring::Event::Granted { lock, ticket, .. } => {
                self.counts.grants += 1;
                if self.last_grant.replace(who).is_some_and(|last| last != who) {
                    self.counts.hand_offs += 1;
                }
                self.waiting.remove(&(who, *ticket));
                self.held.insert((who, *ticket), lock.clone());
            }
            tokenring::Event::Released { ticket, .. } => {
                self.held.remove(&(who, *ticket));
            }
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

    fn on_order(&mut self, who: Who, event: &multicast::Event) {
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
            }
            _ => {}
        }
    }

    fn on_gossip(&mut self, who: Who, event: &gossip::Event) {
        match event {
            gossip::Event::Heard(gossip::Heard { origin, sequence, .. }) => {
                self.counts.rumors += 1;
                let heard = self.heard.entry(who).or_default().entry(*origin).or_default();
                heard.count += 1;
                heard.sum = heard.sum.wrapping_add(mix64(*sequence));
                if let Some(streams) = self.in_order.get_mut(&who) {
                    let turns = streams.entry(*origin).or_default();
                    // A rumor before the last delivered one comes too late, and is dropped.
                    if *sequence > turns.told {
                        turns.waiting.insert(*sequence);
                    }
                }
            }
            gossip::Event::InOrder { heard, .. } => {
                let streams = self.in_order.entry(who).or_default();
                let turns = streams.entry(heard.origin).or_default();
                turns.told = heard.sequence;
                turns.waiting = turns.waiting.split_off(&(heard.sequence + 1));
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
    pub fn on_end_of_life(&mut self, who: Who) {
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

/// Whether an idle group may send this message. Heartbeats, periodic comparisons and circulating
/// tokens are allowed. A group that cannot continue may also repeat its attempts.
pub fn is_background(message: &node::Message, scenario: &Scenario, stuck: bool) -> bool {
    let hopeless = scenario.group && (stuck || !scenario.group_prospers());
    match message {
        node::Message::Detector(_) => true,
        node::Message::Gossip(
            gossip::Message::Hash(_)
            | gossip::Message::Table { .. }
            | gossip::Message::Ping { .. }
            | gossip::Message::Ack { .. },
        ) => true,
        node::Message::Change(change::Message {
            body: change::Body::Beat { .. } | change::Body::Claim(_),
            ..
        }) => true,
        node::Message::Lock(message) => {
            let circulates = match &message.body {
                tokenring::Body::Stamp { .. } => return true,
                tokenring::Body::Pass { lock, .. } => *lock == LockName::default_lock(),
                tokenring::Body::PassAck(_) => true,
                _ => false,
            };
            hopeless || scenario.mode == Mode::Circulate && circulates
        }
        node::Message::Bootstrap(_)
        | node::Message::Change(_)
        | node::Message::Order(_)
        | node::Message::Jobs(_) => hopeless,
        // Where rumors may be dropped, a publisher may wait forever until all nodes have one.
        node::Message::Gossip(
            gossip::Message::WhoHeard { .. } | gossip::Message::Hearers { .. },
        ) => !scenario.gossip_retains(),
        node::Message::Gossip(_) | node::Message::Holders(_) => false,
    }
}
