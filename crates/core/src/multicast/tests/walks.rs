//! Random runs across views: messages are lost, duplicated and reordered, members are removed,
//! crash and restart. An oracle replaces the agreement on views.

use super::*;
use alloc::collections::{BTreeMap, BTreeSet};
use core::mem::take;

const NODES: usize = 5;

/// A decided view.
#[derive(Clone)]
struct Decided {
    view: View,
    cut: Cut,
    /// The members that had the cut when it was decided.
    holders: Vec<Holder>,
}

/// The progress of a view change.
struct Change {
    /// The members that report.
    asked: BTreeSet<usize>,
    /// The proposal, once all have reported.
    proposed: Option<Decided>,
    proposer: usize,
}

struct Node {
    driver: Driver,
    instance: u64,
    /// The index of its view in the chain.
    installed: Option<usize>,
    wedged: bool,
    gathered: bool,
    learned: bool,
    next_ticket: Ticket,
    open: BTreeSet<Ticket>,
}

struct World {
    nodes: Vec<Node>,
    network: Vec<(usize, usize, Message)>,
    timers: BTreeSet<(usize, Timer)>,
    chain: Vec<Decided>,
    change: Option<Change>,
    /// The sender, incarnation and sequence at each position.
    order: BTreeMap<u64, (NodeId, u64, u64)>,
    payloads: BTreeMap<Bytes, u64>,
    rng: Rng,
    healed: bool,
}

impl Node {
    fn new(position: usize, instance: u64) -> Self {
        let near = if position.is_multiple_of(2) { Duration::MAX } else { Duration::ZERO };
        let config = Config { history_messages_max: 10_000, near, ..config(position) };
        Self {
            driver: Driver::outside(Config { history_bytes_max: 1 << 20, ..config }),
            instance,
            installed: None,
            wedged: false,
            gathered: false,
            learned: false,
            next_ticket: 1,
            open: BTreeSet::new(),
        }
    }
}

impl World {
    fn new(members: usize, seed: u64) -> Self {
        let first =
            Decided { view: view(1, members), cut: Cut::bootstrap(members), holders: Vec::new() };
        let mut world = Self {
            nodes: (0..NODES).map(|position| Node::new(position, 1)).collect(),
            network: Vec::new(),
            timers: BTreeSet::new(),
            chain: vec![first],
            change: None,
            order: BTreeMap::new(),
            payloads: BTreeMap::new(),
            rng: Rng::seed_from_u64(seed),
            healed: false,
        };
        (0..members).for_each(|node| world.install(node, 0));
        (members..NODES).for_each(|node| world.catch_up(node));
        world
    }

    fn dice(&mut self, bound: usize) -> usize {
        (rand_core::Rng::next_u64(&mut self.rng) % bound as u64) as usize
    }

    fn last(&self) -> &Decided {
        self.chain.last().unwrap()
    }

    fn input(&mut self, node: usize, input: InputOf<Multicast>) {
        self.nodes[node].driver.pass(Duration::from_millis(1));
        for effect in self.nodes[node].driver.handle(input) {
            match effect {
                Effect::Send { to, message } => {
                    for peer in to.peers() {
                        let to = (0..NODES).find(|p| id(*p) == *peer).unwrap();
                        self.network.push((node, to, message.clone()));
                    }
                }
                Effect::SetTimer { timer, .. } => drop(self.timers.insert((node, timer))),
                Effect::CancelTimer(timer) => drop(self.timers.remove(&(node, timer))),
                Effect::Emit(event) => self.check(node, event),
                Effect::Save(_) | Effect::Append(_) | Effect::Trim(_) => unreachable!(),
            }
        }
    }

    fn command(&mut self, node: usize, command: Command) {
        self.input(node, Input::Command(command));
    }

    fn gather(&mut self, node: usize, cut: &Cut, holders: Vec<Holder>) {
        self.command(node, Command::Gather { cut: cut.clone().into(), holders, insists: true });
    }

    fn check(&mut self, node: usize, event: Event) {
        match event {
            Event::Delivered(d) => {
                let what = (d.sender, d.incarnation, d.sequence);
                let before = *self.order.entry(d.position).or_insert(what);
                assert_eq!(before, what, "total order");
                let position = *self.payloads.entry(d.payload).or_insert(d.position);
                assert_eq!(position, d.position, "integrity");
                assert!(d.position <= self.nodes[node].driver.status().position);
            }
            Event::Sent { ticket, position } => {
                assert!(self.nodes[node].open.remove(&ticket));
                let name = self.payload(node, ticket);
                assert_eq!(self.payloads.get(&name), Some(&position), "the reported position");
            }
            Event::Refused { ticket, reason } => {
                assert_eq!(reason, Refusal::NotStarted);
                self.nodes[node].open.remove(&ticket);
            }
            Event::Gathered => self.nodes[node].gathered = true,
            // Missing messages will arrive, because no member loses its memory.
            Event::Lacking | Event::CaughtUp | Event::Advanced { .. } => {}
            Event::Learned => self.nodes[node].learned = true,
            Event::Missed { .. } => panic!("the history keeps all messages"),
            Event::SnapshotWanted { .. } | Event::Restored { .. } => panic!("snapshots are off"),
            Event::Drained => panic!("nobody leaves"),
        }
    }

    fn payload(&self, node: usize, ticket: Ticket) -> Bytes {
        format!("{node}.{}.{ticket}", self.nodes[node].instance).into_bytes().into()
    }

    fn step(&mut self) {
        // Messages arrive before too many timers expire.
        let dice = if self.network.len() > 100 { 0 } else { self.dice(100) };
        match dice {
            0..60 if !self.network.is_empty() => {
                let at = self.dice(self.network.len());
                let (from, to, message) = self.network.swap_remove(at);
                // Catch-up is slow, so that newcomers are mute for a while.
                let chunk = matches!(message.body, Body::Lesson { .. });
                match self.dice(20) {
                    1.. if chunk && !self.healed && self.dice(10) > 0 => return,
                    0 if !self.healed => return,
                    1 => self.network.push((from, to, message.clone())),
                    _ => {}
                }
                self.input(to, Input::Message { from: id(from), message });
            }
            60..75 if !self.timers.is_empty() => {
                let at = self.dice(self.timers.len());
                let (node, timer) = *self.timers.iter().nth(at).unwrap();
                self.timers.remove(&(node, timer));
                self.nodes[node].driver.pass(REPEAT);
                self.input(node, Input::Timer(timer));
            }
            75..85 if !self.healed => self.send(),
            85..90 => {
                let node = self.dice(NODES);
                let bytes = self.nodes[node].driver.status().unread_bytes;
                self.command(node, Command::Read { bytes });
            }
            90..98 => self.advance(),
            98 if !self.healed && self.dice(6) == 0 => self.crash(),
            _ => {}
        }
    }

    fn send(&mut self) {
        let node = self.dice(NODES);
        if self.nodes[node].driver.machine.accepts_sends() {
            let ticket = self.nodes[node].next_ticket;
            let payload = self.payload(node, ticket);
            self.nodes[node].next_ticket += 1;
            self.nodes[node].open.insert(ticket);
            self.command(node, Command::Send { ticket, payload });
        }
    }

    // ---- Views ----

    /// Whether the last view lists the incarnation with which this node has installed its view.
    fn is_member(&self, node: usize) -> bool {
        let incarnation = |view: &View| Some(view.members[view.position(id(node))?].incarnation);
        let own = self.nodes[node].installed.map(|at| incarnation(&self.chain[at].view));
        own == Some(incarnation(&self.last().view))
    }

    fn is_current(&self, node: usize) -> bool {
        self.nodes[node].installed == Some(self.chain.len() - 1)
    }

    fn is_quorum<'a>(&self, nodes: impl IntoIterator<Item = &'a usize>) -> bool {
        let view = &self.last().view;
        view.is_quorum(nodes.into_iter().map(|p| 1 << view.position(id(*p)).unwrap()).sum())
    }

    fn install(&mut self, node: usize, at: usize) {
        let Decided { view, cut, .. } = self.chain[at].clone();
        self.nodes[node].installed = Some(at);
        self.nodes[node].wedged = false;
        self.command(node, Command::Install { view, cut: Box::new(cut) });
    }

    fn catch_up(&mut self, node: usize) {
        let members = self.last().view.members.iter().map(|member| member.id);
        let teachers = members.filter(|peer| *peer != id(node)).collect();
        self.command(node, Command::Learn { teachers });
    }

    fn crash(&mut self) {
        let node = self.dice(NODES);
        // A majority of the members must keep their memory (V5).
        let is_intact = |p: &usize| {
            let member = self.nodes[*p].driver.machine.membership.as_ref();
            *p != node && self.is_current(*p) && member.is_some_and(|it| !it.role.is_mute)
        };
        let intact = (0..NODES).filter(is_intact).count();
        if self.change.is_some() || intact < self.last().view.majority() {
            return;
        }
        self.nodes[node] = Node::new(node, self.nodes[node].instance + 1);
        self.timers.retain(|(of, _)| *of != node);
        self.catch_up(node);
    }

    /// The next step of a view change, or of a member that lags behind.
    fn advance(&mut self) {
        let node = self.dice(NODES);
        if !self.is_current(node) {
            return self.follow(node);
        }
        match self.change.take() {
            Some(change) => self.continue_change(change),
            None if self.healed || self.dice(20) == 0 => self.begin_change(),
            None => {}
        }
    }

    /// A member that lags behind learns the next view.
    fn follow(&mut self, node: usize) {
        match self.nodes[node].installed {
            None => {
                let (view, instance) = (&self.last().view, self.nodes[node].instance);
                let position = view.position_of(id(node), InstanceId(instance.into()));
                if position.is_some_and(|p| view.members[p].is_new(view.number)) {
                    self.install(node, self.chain.len() - 1);
                }
            }
            Some(_) if !self.is_member(node) => {
                self.nodes[node].installed = None;
                self.nodes[node].learned = false;
                self.command(node, Command::Out);
                self.catch_up(node);
            }
            Some(at) => {
                let Decided { cut, holders, .. } = self.chain[at + 1].clone();
                if !self.nodes[node].wedged {
                    self.nodes[node].wedged = true;
                    self.nodes[node].gathered = false;
                    self.gather(node, &cut, holders);
                } else if take(&mut self.nodes[node].gathered) {
                    self.command(node, Command::Close { cut: Box::new(cut) });
                    self.install(node, at + 1);
                }
            }
        }
    }

    fn begin_change(&mut self) {
        let mut asked: BTreeSet<usize> = (0..NODES).filter(|p| self.is_current(*p)).collect();
        asked.retain(|_| self.healed || self.dice(8) > 0);
        if !self.is_quorum(&asked) || (self.healed && !self.is_change_due()) {
            return;
        }
        // Slow nodes get some time.
        let may_join = |node: &Node| node.installed.is_none() && node.learned;
        let are_ready = (0..NODES).all(|p| self.is_current(p) || may_join(&self.nodes[p]));
        if !self.healed || are_ready || self.dice(500) == 0 {
            self.change = Some(Change { asked, proposed: None, proposer: 0 });
        }
    }

    fn is_change_due(&self) -> bool {
        (0..NODES).any(|p| !self.is_current(p) || self.nodes[p].wedged)
    }

    fn continue_change(&mut self, mut change: Change) {
        let asked: Vec<_> = change.asked.iter().copied().collect();
        if let Some(node) = asked.iter().find(|p| !self.nodes[**p].wedged) {
            self.nodes[*node].wedged = true;
            self.command(*node, Command::Wedge);
            self.change = Some(change);
            return;
        }
        let Some(decided) = change.proposed.clone() else {
            self.propose(&mut change);
            // Too few have their memory, so others are asked.
            self.change = change.proposed.is_some().then_some(change);
            return;
        };
        if !self.nodes[change.proposer].gathered {
            self.change = Some(change);
            return;
        }
        let ready: Vec<usize> = asked.iter().copied().filter(|p| self.nodes[*p].gathered).collect();
        if self.is_quorum(&ready) && self.dice(3) == 0 {
            // The others gather the cut again, from all of these.
            let holders = ready.iter().map(|p| holder(*p, &decided.cut.ends)).collect();
            for p in asked.iter().filter(|p| !ready.contains(p)) {
                self.nodes[*p].wedged = false;
            }
            self.chain.push(Decided { holders, ..decided });
        } else {
            let node = asked[self.dice(asked.len())];
            if !self.nodes[node].gathered {
                self.gather(node, &decided.cut, vec![holder(change.proposer, &decided.cut.ends)]);
            }
            self.change = Some(change);
        }
    }

    fn propose(&mut self, change: &mut Change) {
        let old = self.last().clone();
        let report = |p: &usize| Some((*p, self.nodes[*p].driver.machine.report()?));
        let reports: Vec<_> = change.asked.iter().filter_map(report).collect();
        if reports.len() < old.view.len().div_ceil(2) {
            return;
        }
        let number = old.view.number + 1;
        let listed = |p: &usize| old.view.members[old.view.position(id(*p)).unwrap()].clone();
        let has_reported = |p: &&usize| reports.iter().any(|(of, _)| of == *p);
        let mut members: Vec<_> = change.asked.iter().filter(has_reported).map(listed).collect();
        let survivors = members.len();
        let others = change.asked.iter().filter(|p| !has_reported(p)).map(listed);
        let newcomer = |p: usize| Member {
            life: InstanceId(self.nodes[p].instance.into()),
            ..member(p, number)
        };
        let joins = |p: &usize| {
            self.nodes[*p].installed.is_none()
                && (self.nodes[*p].learned || number.is_multiple_of(2))
        };
        let new = (0..NODES).filter(joins).map(newcomer);
        members.extend(others.chain(new).take(survivors));
        let view = View { members: members.into(), ..view(number, 0) };
        let at = |p: usize| old.view.position(id(p)).unwrap();
        let merged: Vec<_> = reports.iter().map(|(p, report)| (at(*p), report)).collect();
        let cut = cut_of((&old.view, &old.cut), &merged, &view, None);
        let holders = reports.iter().map(|(p, report)| holder(*p, &report.received)).collect();
        change.asked.iter().for_each(|p| self.nodes[*p].gathered = false);
        change.proposer = reports[0].0;
        self.gather(change.proposer, &cut, holders);
        change.proposed = Some(Decided { view, cut, holders: Vec::new() });
    }

    /// Whether all nodes are in one view, with the same deliveries and without pending sends.
    fn is_settled(&self) -> bool {
        let end = self.order.last_key_value().map_or(0, |(position, _)| *position);
        let is_idle = |node: &Node| {
            let status = node.driver.status();
            status.position == end && status.queue.is_empty() && node.open.is_empty()
        };
        !self.is_change_due() && self.nodes.iter().all(is_idle)
    }
}

fn walk(seed: u64) {
    let mut world = World::new(3 + (seed % 3) as usize, seed);
    for _ in 0..3_000 {
        world.step();
    }
    world.healed = true;
    for _ in 0..60_000 {
        world.step();
        if world.is_settled() {
            return;
        }
    }
    panic!("the group does not settle, seed {seed}");
}

#[test]
fn order_holds_across_random_views() {
    (0..100).for_each(walk);
}
