//! Random walks, within one view or through many.
//!
//! Messages are lost, duplicated and reordered, links fail, and clocks run at different rates. With
//! many views, members also pause, leave, restart and join. The walk itself decides each view,
//! because agreement is tested elsewhere.

mod checks;
mod membership;

use super::*;
use crate::{id::mix64, testing::instance_id, tokenring::lock::Grant};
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

/// Returns the guards of a node's clients.
fn guards(machine: &TokenRing) -> impl Iterator<Item = (&LockName, &Grant)> {
    machine.locks.iter().flat_map(|(name, lock)| lock.guards().map(move |grant| (name, grant)))
}

impl Walk {
    fn new(seed: u64, kind: Views, mutation: Option<Mutation>) -> Self {
        let n = 2 + (seed % 4) as usize;
        let mode = if seed % 5 == 4 { Mode::Circulate } else { Mode::Rest };
        let lease = Duration::from_secs(if kind == Views::One { 3_600 } else { 1 });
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
        let now = self.clock(i);
        let machine = &mut self.peers[i].machine;
        for effect in effects_of(machine, input, now, &mut self.rng, self.mutation) {
            match effect {
                Effect::Send { to: To::One(to), message } => {
                    let j = self.index(to);
                    let from = (i, self.peers[i].instance);
                    let to = (j, self.peers[j].instance);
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
        let peer = &self.peers[to.0];
        let sender = self.peers[from.0].id;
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
        let ticket = self.tickets;
        let lock = name(["default", "a", "b"][self.dice(3)]);
        let wait = if self.dice(6) == 0 { Wait::Try } else { Wait::Queue };
        let access = match lock.as_str() {
            "b" => Access::Counted(2),
            _ if self.dice(2) == 0 => Access::Shared,
            _ => Access::Exclusive,
        };

        self.peers[i].waiting.insert(ticket, lock.clone());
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
    let mut grants = 0;
    let mut views = 0;
    for seed in 0..seeds {
        let walk = walk(seed, kind, None);
        assert_eq!(walk.violation, None, "seed {seed}");
        grants += walk.grants;
        views += walk.views.len();
    }

    (grants, views)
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
        let mut violations =
            (0..2_000).filter_map(|seed| walk(seed, kind, Some(mutation)).violation);
        assert!(violations.any(|violation| violation.contains(what)), "{mutation:?}");
    }
}
