//! Random walks, within one view or through many.
//!
//! Messages are lost, duplicated and reordered, links fail, and clocks run at different rates. With
//! many views, members also pause, leave, restart and join. The walk itself decides each view,
//! because agreement is tested elsewhere.

use super::*;
use crate::{
    id::mix64,
    testing::instance_id,
    tokenring::lock::Grant,
    view::positions::{all, select},
};
use alloc::string::String;

#[derive(Clone, Copy, PartialEq)]
enum Views {
    /// No view change helps a lock along. The lease never ends, and more messages are lost.
    One,
    Many,
}

/// A node. Restarts replace its machine and its instance.
struct Peer {
    id: NodeId,
    machine: TokenRing,
    instance: InstanceId,
    /// The installed view.
    view: Option<u64>,
    leaving: bool,
    /// How many nanoseconds its clock advances in 1,000 ns.
    rate: u64,
    timers: BTreeMap<Timer, Time>,
    paused_until: u64,
    /// The clients that wait and those that hold a lock, according to the events.
    waiting: BTreeMap<Ticket, LockName>,
    holding: BTreeSet<Ticket>,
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

struct Walk {
    seed: u64,
    kind: Views,
    peers: Vec<Peer>,
    orphans: Vec<Orphan>,
    in_flight: Vec<Packet>,
    /// The decided views, beginning with view 1.
    views: Vec<(View, Placement)>,
    now: u64,
    /// The state of `dice`. The lock draws nothing from `rng`, which is slow without optimization.
    random: u64,
    rng: Rng,
    mutation: Option<Mutation>,
    fences: BTreeMap<LockName, u64>,
    grants: usize,
    instances: u128,
    tickets: Ticket,
    violation: Option<String>,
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

/// Returns an instance. With a quarter of the seeds, some members run version 0.1.0.
fn instance(seed: u64, number: u128) -> InstanceId {
    let is_old = (seed / 4).is_multiple_of(4) && number.is_multiple_of(2);
    if is_old { InstanceId(number) } else { instance_id(number) }
}

impl Walk {
    fn new(seed: u64, kind: Views, mutation: Option<Mutation>) -> Self {
        let n = 2 + (seed % 4) as usize;
        let mode = if seed % 5 == 4 { Mode::Circulate } else { Mode::Rest };
        let lease = Duration::from_secs(if kind == Views::One { 3_600 } else { 1 });
        let member = |i: usize| Member { life: instance(seed, i as u128), ..member(i) };
        let first = View { mode, lease, ..view_of(1, (0..n).map(member)) };
        let forgets = kind == Views::Many && seed.is_multiple_of(3);
        let idle = forgets.then_some(Duration::from_millis(200));
        let peer = |i: usize| Peer {
            id: id(i),
            machine: TokenRing::new(Config { idle, ..config(i) }),
            instance: first.members[i].life,
            view: None,
            leaving: false,
            rate: 900 + 100 * (mix64(seed << 3 | i as u64) % 3),
            timers: BTreeMap::new(),
            paused_until: 0,
            waiting: BTreeMap::new(),
            holding: BTreeSet::new(),
        };
        let mut walk = Self {
            seed,
            kind,
            peers: (0..n).map(peer).collect(),
            orphans: Vec::new(),
            in_flight: Vec::new(),
            views: vec![(first.clone(), Value::first(first, 0).lock)],
            now: SECOND,
            random: mix64(seed),
            rng: Rng::seed_from_u64(0),
            mutation,
            fences: BTreeMap::new(),
            grants: 0,
            instances: 100,
            tickets: 0,
            violation: None,
        };
        (0..n).for_each(|i| walk.link(i));
        (0..n).for_each(|i| walk.install(i));
        walk
    }

    fn dice(&mut self, bound: usize) -> usize {
        self.random += 1;
        (mix64(self.random) % bound.max(1) as u64) as usize
    }

    fn index(&self, id: NodeId) -> usize {
        self.peers.iter().position(|peer| peer.id == id).unwrap()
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
        let (now, machine) = (self.clock(i), &mut self.peers[i].machine);
        for effect in effects_of(machine, input, now, &mut self.rng, self.mutation) {
            match effect {
                Effect::Send { to: To::One(to), message } => {
                    let j = self.index(to);
                    let (from, to) = ((i, self.peers[i].instance), (j, self.peers[j].instance));
                    self.in_flight.push(Packet { from, to, message });
                }
                Effect::SetTimer { timer, after } => {
                    self.peers[i].timers.insert(timer, now + after);
                }
                Effect::CancelTimer(timer) => _ = self.peers[i].timers.remove(&timer),
                Effect::Emit(event) => self.on_event(i, event),
                effect => panic!("unexpected effect: {effect:?}"),
            }
        }
        if let Some(violation) = self.second_token(i).or_else(|| self.conflicting_guards(i)) {
            self.violation = Some(violation);
        }
    }

    /// Checks that fences grow, and that each wait and each guard ends once.
    fn on_event(&mut self, i: usize, event: Event) {
        let peer = &mut self.peers[i];
        match event {
            Event::Granted { lock, ticket, fence, .. } => {
                assert_eq!(peer.waiting.remove(&ticket).as_ref(), Some(&lock));
                peer.holding.insert(ticket);
                self.grants += 1;
                let last = self.fences.insert(lock.clone(), fence).unwrap_or(0);
                if fence <= last || self.kind == Views::One && fence > last + 1 {
                    self.violation = Some(format!("wrong fence of {lock}: {fence} after {last}"));
                }
            }
            Event::Refused { ticket, .. } => assert!(peer.waiting.remove(&ticket).is_some()),
            Event::Lost { .. } if self.kind == Views::One => panic!("{event:?}"),
            Event::Released { ticket, .. } | Event::Lost { ticket, .. } => {
                assert!(peer.holding.remove(&ticket));
            }
            _ => {}
        }
    }

    /// Looks for a token of node `i` that another node has in the same view.
    fn second_token(&self, i: usize) -> Option<String> {
        let (peer, view) = (&self.peers[i], self.peers[i].view?);
        for (name, _) in peer.machine.tokens() {
            for other in self.peers.iter().filter(|it| it.id != peer.id && it.view == peer.view) {
                if other.machine.locks.get(name).is_some_and(|lock| lock.token.is_some()) {
                    return Some(format!("two tokens of {name} in view {view}"));
                }
            }
        }
        None
    }

    /// Looks for valid guards that exclude each other. Time only ends guards, so a conflict begins
    /// with an input of a node that has one.
    fn conflicting_guards(&self, i: usize) -> Option<String> {
        let peer = &self.peers[i];
        assert_eq!(guards(&peer.machine).count(), peer.holding.len(), "guards follow the events");
        if peer.holding.is_empty() {
            return None;
        }
        let leased =
            (0..self.peers.len()).filter(|j| self.peers[*j].machine.has_lease(self.clock(*j)));
        let orphans = self.orphans.iter().filter(|it| self.clock(it.node) < it.deadline);
        let mut valid: Vec<_> = orphans.map(|orphan| (&orphan.lock, &orphan.grant)).collect();
        valid.extend(leased.flat_map(|j| guards(&self.peers[j].machine)));
        while let Some((name, one)) = valid.pop() {
            if let Some((_, other)) = valid.iter().find(|it| it.0 == name && excludes(one, it.1)) {
                return Some(format!("two valid guards of {name}: {one:?}, {other:?}"));
            }
        }
        None
    }

    fn step(&mut self) {
        let i = self.dice(self.peers.len());
        match self.dice(100) {
            0..45 => (0..3).for_each(|_| self.deliver()),
            45..52 => self.pass_time(),
            52..83 | 86..95 if self.is_paused(i) => {}
            52..58 => self.input(i, Input::Command(Command::Beat)),
            58..68 => self.lock(i),
            68..75 => self.unlock(i),
            75 => self.cancel(i),
            76 => self.interrupt_link(i),
            _ if self.kind == Views::One => {}
            77..83 => self.wedge(i),
            83..86 => self.decide(),
            86..95 => self.install(i),
            95..97 => self.restart(i),
            97 if self.dice(8) == 0 => self.leave(i),
            98 if self.dice(2) == 0 => {
                self.peers[i].paused_until = self.now + self.dice(3_000_000_000) as u64;
            }
            _ => {}
        }
    }

    /// Tells a node that one of its links is down, for a few steps.
    fn interrupt_link(&mut self, i: usize) {
        let j = (i + 1 + self.dice(self.peers.len() - 1)) % self.peers.len();
        self.input(i, Input::LinkDown(self.peers[j].id));
        (0..10).for_each(|_| self.step());
        self.input(i, Input::LinkUp(self.peers[j].id));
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
        // This percentage of the messages is duplicated, and as many are lost.
        let faults = if self.kind == Views::One { self.seed as usize % 40 } else { 5 };
        let fate = self.dice(100);
        let packet =
            if fate < faults { self.in_flight[k].clone() } else { self.in_flight.remove(k) };
        if fate < 100 - faults {
            self.receive(packet);
        }
    }

    /// Delivers a message if its receiver still runs, and is in a view with the sender.
    fn receive(&mut self, Packet { from, to, message }: Packet) {
        let (peer, sender) = (&self.peers[to.0], self.peers[from.0].id);
        let view = peer.view.map(|view| &self.views[view as usize - 1].0);
        let knows_sender = view.is_some_and(|view| view.position_of(sender, from.1).is_some());
        if peer.instance == to.1 && knows_sender {
            self.input(to.0, Input::Message { from: sender, message });
        }
    }

    fn is_paused(&self, i: usize) -> bool {
        self.peers[i].paused_until > self.now
    }

    fn pass_time(&mut self) {
        let longest = [2_000_000, 2_000_000, 50_000_000, 300_000_000, 1_000_000_000][self.dice(5)];
        self.now += self.dice(longest) as u64;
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
        self.peers[i].waiting.insert(ticket, lock.clone());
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

    fn cancel(&mut self, i: usize) {
        let which = self.dice(self.peers[i].waiting.len());
        if let Some((ticket, lock)) = self.peers[i].waiting.iter().nth(which) {
            self.input(i, unlock(lock, *ticket));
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
        peer.instance = instance(self.seed, self.instances);
        peer.view = None;
        peer.leaving = false;
        peer.timers.clear();
        peer.waiting.clear();
        peer.holding.clear();
        self.link(i);
    }

    /// Returns whether the other members can still decide the next view.
    fn has_quorum_without(&self, i: usize) -> bool {
        let (last, _) = self.views.last().unwrap();
        let remembers = |p: usize| {
            let (member, node) = (&last.members[p], self.index(last.members[p].id));
            // A new member may not have installed the view yet.
            let follows = self.peers[node].view.is_some() || member.incarnation == last.number;
            node != i && follows && self.peers[node].instance == member.life
        };
        last.is_quorum(select(all(last.len()), remembers))
    }

    /// Decides the next view if a quorum is wedged.
    fn decide(&mut self) {
        let last = self.views.last().unwrap().0.clone();
        let wedged = |member: &Member| {
            let i = self.index(member.id);
            let peer = &self.peers[i];
            let is_member = peer.instance == member.life && peer.view == Some(last.number);
            (is_member && peer.machine.is_wedged()).then_some(i)
        };
        // By position: the node of each member that reports.
        let reporters: Vec<Option<usize>> = last.members.iter().map(wedged).collect();
        if !last.is_quorum(select(all(last.len()), |p| reporters[p].is_some())) {
            return;
        }
        let next = self.next_view(&last, reporters.iter().flatten().copied().collect());
        let report = |i: &Option<usize>| {
            let peer = &self.peers[(*i)?];
            Some((peer.machine.ring().wedged.as_ref()?, peer.leaving))
        };
        let reports: Vec<_> = reporters.iter().map(report).collect();
        let placement = Placement::next(&last, &self.views.last().unwrap().1, &reports, &next);
        self.views.push((next, placement));
    }

    /// Returns a view with most of the nodes that have reported, and some that wait to join.
    fn next_view(&mut self, last: &View, reporters: Vec<usize>) -> View {
        let mut survivors = reporters.clone();
        survivors.retain(|i| !self.peers[*i].leaving);
        if survivors.len() > 1 && self.dice(4) == 0 {
            survivors.remove(self.dice(survivors.len()));
        }
        if survivors.is_empty() {
            survivors = reporters;
        }
        let number = last.number + 1;
        let survivor = |i: &usize| last.members[last.position(self.peers[*i].id).unwrap()].clone();
        let joiners =
            self.peers.iter().enumerate().filter(|(_, it)| it.view.is_none() && !it.leaving);
        let joiners =
            joiners.map(|(i, it)| Member { life: it.instance, incarnation: number, ..member(i) });
        let members = survivors.iter().map(survivor).chain(joiners.take(survivors.len()));
        View { mode: last.mode, lease: last.lease, ..view_of(number, members) }
    }

    /// Installs the next view at a node, or the one that admits it.
    fn install(&mut self, i: usize) {
        let peer = &self.peers[i];
        let is_listed = |view: &View, incarnation: u64| {
            let position = view.position_of(peer.id, peer.instance);
            position.is_some_and(|p| view.members[p].incarnation == incarnation)
        };
        let (view, joins) = match peer.view {
            Some(view) if view == self.views.len() as u64 => return,
            Some(view) => {
                let (old, _) = &self.views[view as usize - 1];
                let p = old.position_of(peer.id, peer.instance).unwrap();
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

    /// Lets all running nodes into one view. Returns false if too many have restarted to decide it.
    fn reunite(&mut self) -> bool {
        for peer in &mut self.peers {
            peer.paused_until = 0;
        }
        for _ in 0..3 {
            self.install_all();
            (0..self.peers.len()).for_each(|i| self.wedge(i));
            let last = self.views.len();
            self.decide();
            if self.views.len() == last {
                return false;
            }
        }
        self.install_all();
        true
    }

    /// Checks that all waits end once there are no more faults.
    fn drain(&mut self) {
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
fn walk(seed: u64, kind: Views, mutation: Option<Mutation>) -> Walk {
    let mut walk = Walk::new(seed, kind, mutation);
    for _ in 0..600 {
        walk.step();
        if walk.violation.is_some() {
            return walk;
        }
    }
    if kind == Views::One || mutation.is_none() && walk.reunite() {
        walk.drain();
    }
    walk
}

/// Checks the walks of this many seeds, and returns how many grants and views they had.
fn check_walks(seeds: u64, kind: Views) -> (usize, usize) {
    (0..seeds).fold((0, 0), |(grants, views), seed| {
        let walk = walk(seed, kind, None);
        assert_eq!(walk.violation, None, "seed {seed}");
        (grants + walk.grants, views + walk.views.len())
    })
}

#[test]
fn random_walks_keep_guards_exclusive() {
    let (grants, views) = check_walks(2_000, Views::Many);
    assert!(grants > 20_000 && views > 10_000, "{grants} grants, {views} views");
}

#[test]
fn random_walks_end_all_waits_in_one_view() {
    let (grants, _) = check_walks(400, Views::One);
    assert!(grants > 10_000, "{grants} grants");
}

/// The walks detect these missing rules without a test of their own.
#[test]
fn random_walks_detect_missing_rules() {
    for (mutation, kind, what) in [
        (Mutation::DuplicatePass, Views::Many, "two tokens"),
        (Mutation::ViewNotInFence, Views::Many, "wrong fence"),
        (Mutation::NoEmbargo, Views::Many, "two valid guards"),
        (Mutation::GrantsWithoutLease, Views::Many, "wrong fence"),
        (Mutation::PassedWhileHeld, Views::One, "two valid guards"),
        (Mutation::PassSentOnce, Views::One, "does not end"),
    ] {
        let found =
            |seed| walk(seed, kind, Some(mutation)).violation.is_some_and(|it| it.contains(what));
        assert!((0..2_000).any(found), "{mutation:?}");
    }
}
