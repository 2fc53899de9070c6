//! Random walks through many views.
//!
//! Messages are lost, duplicated and reordered. Members pause, leave, restart and join, and their clocks run at
//! different rates. The walk itself decides each view, because agreement is tested elsewhere.

use super::*;
use crate::{protocol::Rng, tokenring::lock::Grant};
use rand_core::{Rng as _, SeedableRng as _};

const LEASE: Duration = Duration::from_secs(1);

/// The invariant that was violated.
type Violation = alloc::string::String;

/// A node. Restarts replace its machine and its instance.
struct Peer {
    machine: TokenRing,
    instance: InstanceId,
    /// The installed view.
    view: Option<u64>,
    leaving: bool,
    /// How many nanoseconds its clock advances in 1,000 ns.
    rate: u64,
    timers: BTreeMap<Timer, Time>,
    paused_until: u64,
    waiting: BTreeSet<Ticket>,
}

/// A guard whose node has ended. Its client may use the lock until the deadline.
struct Orphan {
    lock: LockName,
    grant: Grant,
    node: usize,
    deadline: Time,
}

/// A message in flight between two instances.
#[derive(Clone)]
struct Packet {
    from: (usize, InstanceId),
    to: (usize, InstanceId),
    message: Message,
}

/// Which instances know the current rules. The others run version 0.1.
#[derive(Clone, Copy)]
enum Rules {
    Nobody,
    Some,
    All,
}

impl Rules {
    fn instance(self, number: u128) -> InstanceId {
        let knows = match self {
            Self::Nobody => false,
            Self::Some => !number.is_multiple_of(4),
            Self::All => true,
        };
        if knows { rules::instance(InstanceId(number)) } else { InstanceId(number) }
    }
}

struct Walk {
    peers: Vec<Peer>,
    orphans: Vec<Orphan>,
    in_flight: Vec<Packet>,
    /// The decided views, beginning with view 1.
    views: Vec<(View, Placement)>,
    now: u64,
    rng: Rng,
    mutation: Option<Mutation>,
    fences: BTreeMap<LockName, u64>,
    grants: usize,
    instances: u128,
    rules: Rules,
    tickets: Ticket,
    violation: Option<Violation>,
}

/// Returns whether two guards of a lock exclude each other.
fn excludes(one: &Grant, other: &Grant) -> bool {
    match (one.access, other.access) {
        (Access::Shared, Access::Shared) => false,
        (Access::Counted(a), Access::Counted(b)) => a != b || one.slot == other.slot,
        _ => true,
    }
}

/// Returns the guards of a node's clients.
fn guards(machine: &TokenRing) -> impl Iterator<Item = (&LockName, &Grant)> {
    machine.locks.iter().flat_map(|(name, lock)| lock.guards().map(move |grant| (name, grant)))
}

impl Walk {
    fn new(seed: u64, mutation: Option<Mutation>) -> Self {
        let mut rng = Rng::seed_from_u64(seed);
        let n = 2 + (seed % 4) as usize;
        let mode = if seed % 5 == 4 { Mode::Circulate } else { Mode::Rest };
        let rules = [Rules::Nobody, Rules::Some, Rules::All, Rules::All][(seed / 4 % 4) as usize];
        let member = |i: usize| Member { life: rules.instance(i as u128), ..member(i) };
        let first = View { lease: LEASE, members: (0..n).map(member).collect(), ..view(n, mode) };
        let placement = Value::first(first.clone(), 0).lock;
        let idle = seed.is_multiple_of(3).then_some(Duration::from_millis(200));
        let peer = |i: usize| Peer {
            machine: TokenRing::new(Config { idle, ..config(i) }),
            instance: rules.instance(i as u128),
            view: None,
            leaving: false,
            rate: [900, 1_000, 1_100][(rng.next_u64() % 3) as usize],
            timers: BTreeMap::new(),
            paused_until: 0,
            waiting: BTreeSet::new(),
        };
        let peers = (0..n).map(peer).collect();
        let mut walk = Self {
            peers,
            orphans: Vec::new(),
            in_flight: Vec::new(),
            views: vec![(first, placement)],
            now: 1_000_000_000,
            rng,
            mutation,
            fences: BTreeMap::new(),
            grants: 0,
            instances: 100,
            rules,
            tickets: 0,
            violation: None,
        };
        (0..n).for_each(|i| walk.link(i));
        (0..n).for_each(|i| walk.install(i));
        walk
    }

    fn dice(&mut self, bound: usize) -> usize {
        (self.rng.next_u64() % bound.max(1) as u64) as usize
    }

    /// Returns the clock reading of a node.
    fn clock(&self, i: usize) -> Time {
        Time::from_nanos(self.now / 1_000 * self.peers[i].rate)
    }

    fn link(&mut self, i: usize) {
        for j in (0..self.peers.len()).filter(|j| *j != i) {
            self.input(i, Input::LinkUp(id(j)));
            self.input(j, Input::LinkDown(id(i)));
            self.input(j, Input::LinkUp(id(i)));
        }
    }

    fn input(&mut self, i: usize, input: InputOf<TokenRing>) {
        let now = self.clock(i);
        for effect in mutated_effects_of(&mut self.peers[i].machine, now, input, self.mutation) {
            match effect {
                Effect::Send { to, message } => {
                    for j in to.peers().iter().copied().map(index) {
                        let (from, to) = ((i, self.peers[i].instance), (j, self.peers[j].instance));
                        self.in_flight.push(Packet { from, to, message: message.clone() });
                    }
                }
                Effect::SetTimer { timer, after } => {
                    self.peers[i].timers.insert(timer, now + after);
                }
                Effect::CancelTimer(timer) => _ = self.peers[i].timers.remove(&timer),
                Effect::Emit(event) => self.on_event(i, &event),
                Effect::Save(_) | Effect::Append(_) | Effect::Trim(_) => {}
            }
        }
        self.check();
    }

    fn on_event(&mut self, i: usize, event: &Event) {
        if let Event::Granted { lock, fence, .. } = event {
            self.grants += 1;
            let last = self.fences.insert(lock.clone(), *fence).unwrap_or(0);
            if last >= *fence {
                self.violation = Some(format!("the fence of {lock} goes back: {last}, {fence}"));
            }
        }
        if let Event::Granted { ticket, .. } | Event::Refused { ticket, .. } = event {
            self.peers[i].waiting.remove(ticket);
        }
    }

    /// Checks that each lock has one token per view, and that valid guards do not exclude each other.
    fn check(&mut self) {
        let mut tokens: BTreeSet<(&LockName, u64)> = BTreeSet::new();
        let mut valid: Vec<(&LockName, &Grant)> = Vec::new();
        for (i, peer) in self.peers.iter().enumerate() {
            for (name, _) in peer.machine.tokens() {
                if let Some(view) = peer.view.filter(|view| !tokens.insert((name, *view))) {
                    self.violation = Some(format!("two tokens of {name} in view {view}"));
                }
            }
            let now = self.clock(i);
            if now < peer.machine.lease_until(now) {
                valid.extend(guards(&peer.machine));
            }
        }
        let orphans =
            self.orphans.iter().filter(|orphan| self.clock(orphan.node) < orphan.deadline);
        valid.extend(orphans.map(|orphan| (&orphan.lock, &orphan.grant)));
        for (at, (name, one)) in valid.iter().enumerate() {
            let conflict =
                valid[..at].iter().find(|(lock, other)| lock == name && excludes(one, other));
            if let Some((_, other)) = conflict {
                self.violation = Some(format!("two valid guards of {name}: {one:?}, {other:?}"));
                return;
            }
        }
    }

    fn step(&mut self) {
        let i = self.dice(self.peers.len());
        match self.dice(100) {
            0..45 => (0..3).for_each(|_| self.deliver()),
            45..52 => self.pass_time(),
            52..83 | 86..95 if self.is_paused(i) => {}
            52..58 => self.input(i, Input::Command(Command::Beat)),
            58..68 => self.lock(i),
            68..77 => self.unlock(i),
            77..83 => self.wedge(i),
            83..86 => self.decide(),
            86..95 => self.install(i),
            95..97 => self.restart(i),
            97 if self.dice(8) == 0 => self.leave(i),
            98 if self.dice(2) == 0 => {
                let pause = self.dice(3_000_000_000) as u64;
                self.peers[i].paused_until = self.now + pause;
            }
            _ => {}
        }
    }

    fn deliver(&mut self) {
        if self.in_flight.is_empty() {
            return;
        }
        // Most messages are delivered in order.
        let k = if self.dice(3) == 0 { self.dice(self.in_flight.len()) } else { 0 };
        if self.is_paused(self.in_flight[k].to.0) {
            return;
        }
        match self.dice(20) {
            0 => self.receive(self.in_flight[k].clone()), // Duplicated.
            1 => _ = self.in_flight.remove(k),            // Lost.
            _ => {
                let packet = self.in_flight.remove(k);
                self.receive(packet);
            }
        }
    }

    /// Delivers a message if its receiver still runs, and is in a view with the sender.
    fn receive(&mut self, Packet { from, to, message }: Packet) {
        let peer = &self.peers[to.0];
        let view = peer.view.map(|view| &self.views[view as usize - 1].0);
        let knows_sender = view.is_some_and(|view| view.position_of(id(from.0), from.1).is_some());
        if peer.instance == to.1 && knows_sender {
            self.input(to.0, Input::Message { from: id(from.0), message });
        }
    }

    fn is_paused(&self, i: usize) -> bool {
        self.peers[i].paused_until > self.now
    }

    fn pass_time(&mut self) {
        let longest = [2_000_000, 2_000_000, 50_000_000, 300_000_000, 1_000_000_000][self.dice(5)];
        self.now += self.dice(longest) as u64;
        self.check();
        for i in 0..self.peers.len() {
            if !self.is_paused(i) {
                self.fire(i);
            }
        }
    }

    fn fire(&mut self, i: usize) {
        let now = self.clock(i);
        let due: Vec<_> = self.peers[i].timers.extract_if(.., |_, at| *at <= now).collect();
        for (timer, _) in due {
            self.input(i, Input::Timer(timer));
        }
    }

    fn lock(&mut self, i: usize) {
        self.tickets += 1;
        let (ticket, lock) = (self.tickets, name(["default", "a", "b"][self.dice(3)]));
        let wait = if self.dice(6) == 0 { Wait::Try } else { Wait::Queue };
        self.peers[i].waiting.insert(ticket);
        let access = match lock.as_str() {
            "b" => Access::Counted(2),
            _ if self.dice(2) == 0 => Access::Shared,
            _ => Access::Exclusive,
        };
        self.input(i, acquire(&lock, ticket, access, wait));
    }

    /// Returns a command to release each guard of a node.
    fn unlocks(&self, i: usize) -> Vec<InputOf<TokenRing>> {
        self.peers[i].machine.guards().map(|(lock, ticket, _)| unlock(lock, ticket)).collect()
    }

    fn unlock(&mut self, i: usize) {
        let mut unlocks = self.unlocks(i);
        if !unlocks.is_empty() {
            let unlock = unlocks.swap_remove(self.dice(unlocks.len()));
            self.input(i, unlock);
        }
    }

    fn wedge(&mut self, i: usize) {
        if self.peers[i].view == Some(self.views.len() as u64) {
            self.input(i, Input::Command(Command::Wedge));
        }
    }

    fn leave(&mut self, i: usize) {
        self.peers[i].leaving = true;
        self.input(i, Input::Command(Command::Leave));
    }

    /// Replaces a member with a new instance, which waits to join. The clients of the old one continue.
    fn restart(&mut self, i: usize) {
        if !self.has_quorum_without(i) {
            return;
        }
        let deadline = self.peers[i].machine.lease_until(self.clock(i));
        for (lock, grant) in guards(&self.peers[i].machine) {
            self.orphans.push(Orphan { lock: lock.clone(), grant: *grant, node: i, deadline });
        }
        self.instances += 1;
        let peer = &mut self.peers[i];
        peer.machine = TokenRing::new(config(i));
        peer.instance = self.rules.instance(self.instances);
        peer.view = None;
        peer.leaving = false;
        peer.timers.clear();
        peer.waiting.clear();
        self.link(i);
    }

    /// Returns whether the other members can still decide the next view.
    fn has_quorum_without(&self, i: usize) -> bool {
        let (last, _) = self.views.last().unwrap();
        let remembers = |p: &usize| {
            let (member, node) = (&last.members[*p], index(last.members[*p].id));
            // A new member may not have installed the view yet.
            let follows = self.peers[node].view.is_some() || member.incarnation == last.number;
            node != i && follows && self.peers[node].instance == member.life
        };
        last.is_quorum((0..last.len()).filter(remembers).fold(0, |all, p| all | 1 << p))
    }

    /// Decides the next view if a quorum is wedged.
    fn decide(&mut self) {
        let (last, old) = self.views.last().unwrap().clone();
        let node = |p: usize| index(last.members[p].id);
        let reporter = |p: &usize| {
            let peer = &self.peers[node(*p)];
            let is_member =
                peer.instance == last.members[*p].life && peer.view == Some(last.number);
            is_member && peer.machine.is_wedged()
        };
        let merged: Vec<usize> = (0..last.len()).filter(reporter).collect();
        if !last.is_quorum(merged.iter().fold(0, |all, p| all | 1 << p)) {
            return;
        }
        let report = |peer: &Peer| (peer.machine.report(), peer.leaving);
        let report = |p: usize| merged.contains(&p).then(|| report(&self.peers[node(p)]));
        let reports: Vec<Option<(Report, bool)>> = (0..last.len()).map(report).collect();
        let nodes: Vec<usize> = merged.iter().map(|p| node(*p)).collect();
        let stays = |i: &&usize| !self.peers[**i].leaving;
        let mut survivors: Vec<usize> = nodes.iter().filter(stays).copied().collect();
        if survivors.len() > 1 && self.dice(4) == 0 {
            survivors.remove(self.dice(survivors.len()));
        }
        if survivors.is_empty() {
            survivors = nodes;
        }
        let number = last.number + 1;
        let survivor = |i: &usize| last.members[last.position(id(*i)).unwrap()].clone();
        let mut members: Vec<Member> = survivors.iter().map(survivor).collect();
        let joiners = (0..self.peers.len()).filter(|i| {
            let peer = &self.peers[*i];
            !survivors.contains(i) && peer.view.is_none() && !peer.leaving
        });
        let joiner =
            |i: usize| Member { life: self.peers[i].instance, incarnation: number, ..member(i) };
        members.extend(joiners.take(survivors.len()).map(joiner));
        let ring = (0..members.len() as u16).collect();
        let next = View { number, members: members.into(), ring, ..last.clone() };
        let reports: Vec<Option<(&Report, bool)>> =
            reports.iter().map(|r| r.as_ref().map(|(report, leaves)| (report, *leaves))).collect();
        let placement = Placement::of(&last, &old, &reports, &next);
        self.views.push((next, placement));
    }

    /// Installs the next view at a node, or the one that admits it.
    fn install(&mut self, i: usize) {
        let peer = &self.peers[i];
        let is_listed = |view: &View, incarnation: u64| {
            let position = view.position_of(id(i), peer.instance);
            position.is_some_and(|p| view.members[p].incarnation == incarnation)
        };
        let (view, joins) = match peer.view {
            Some(view) if view == self.views.len() as u64 => return,
            Some(view) => {
                let (old, _) = &self.views[view as usize - 1];
                let p = old.position_of(id(i), peer.instance).unwrap();
                if !is_listed(&self.views[view as usize].0, old.members[p].incarnation) {
                    self.peers[i].view = None;
                    return self.input(i, Input::Command(Command::Out));
                }
                (view as usize, false)
            }
            None => {
                let last = self.views.len();
                if !is_listed(&self.views[last - 1].0, last as u64) {
                    return;
                }
                (last - 1, last > 1)
            }
        };
        let (view, placement) = self.views[view].clone();
        self.peers[i].view = Some(view.number);
        self.input(i, Input::Command(Command::Install { view, placement, joins }));
    }

    fn install_all(&mut self) {
        for i in 0..self.peers.len() {
            (0..self.views.len()).for_each(|_| self.install(i));
        }
    }

    /// Ends all faults, installs the last view everywhere, and checks that all waits end. After too many restarts, no
    /// further view can be decided.
    fn heal(&mut self) {
        for peer in &mut self.peers {
            peer.paused_until = 0;
        }
        for _ in 0..3 {
            self.install_all();
            (0..self.peers.len()).for_each(|i| self.wedge(i));
            let last = self.views.len();
            self.decide();
            if self.views.len() == last {
                return;
            }
        }
        self.install_all();
        for _ in 0..2_000 {
            for i in 0..self.peers.len() {
                self.input(i, Input::Command(Command::Beat));
                self.unlocks(i).into_iter().for_each(|unlock| self.input(i, unlock));
            }
            for packet in core::mem::take(&mut self.in_flight) {
                self.receive(packet);
            }
            self.now += 20_000_000;
            (0..self.peers.len()).for_each(|i| self.fire(i));
            let last = Some(self.views.len() as u64);
            if self.peers.iter().all(|peer| peer.view != last || peer.waiting.is_empty()) {
                return;
            }
        }
        self.violation = Some("a wait does not end".into());
    }
}

/// Walks with this seed until an invariant is violated.
fn walk(seed: u64, mutation: Option<Mutation>) -> Walk {
    let mut walk = Walk::new(seed, mutation);
    for _ in 0..600 {
        walk.step();
        if walk.violation.is_some() {
            return walk;
        }
    }
    if mutation.is_none() {
        walk.heal();
    }
    walk
}

#[test]
fn random_walks_keep_guards_exclusive() {
    let (mut grants, mut views) = (0, 0);
    for seed in 0..2_000 {
        let walk = walk(seed, None);
        assert_eq!(walk.violation, None, "seed {seed}");
        grants += walk.grants;
        views += walk.views.len();
    }
    assert!(grants > 20_000 && views > 10_000, "{grants} grants, {views} views");
}

/// The walks detect these missing rules without a test of their own.
#[test]
fn random_walks_detect_missing_rules() {
    for (mutation, what) in [
        (Mutation::DuplicatePass, "two tokens"),
        (Mutation::ViewNotInFence, "goes back"),
        (Mutation::NoEmbargo, "two valid guards"),
        (Mutation::GrantsWithoutLease, "goes back"),
    ] {
        let found = |seed| {
            walk(seed, Some(mutation)).violation.is_some_and(|violation| violation.contains(what))
        };
        assert!((0..2_000).any(found), "{mutation:?}");
    }
}
