mod acks;
mod idle;
mod lease;
mod permits;
mod placement;
mod steps;
mod views;

use super::*;
use crate::{
    id::{InstanceId, Name, NodeId},
    mutation::Mutation,
    protocol::{Effect, EffectOf, Input, InputOf, To},
    rules,
    testing::{Faults, Group, mutated_effects_of},
    time::Time,
    view::{Member, Value, View},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    format, vec,
    vec::Vec,
};
use core::time::Duration;

fn id(i: usize) -> NodeId {
    NodeId::from_name(&format!("p{i}"))
}

fn index(node: NodeId) -> usize {
    (0..64).find(|i| id(*i) == node).unwrap()
}

fn name(text: &str) -> LockName {
    LockName::new(text).unwrap()
}

fn member(i: usize) -> Member {
    let name = Name::new(&format!("p{i}")).unwrap();
    Member { id: id(i), name, life: InstanceId(i as u128), incarnation: 1 }
}

/// Returns view 1, with members of version 0.1.
fn view(n: usize, mode: Mode) -> View {
    View {
        number: 1,
        members: (0..n).map(member).collect(),
        ring: (0..n as u16).collect(),
        mode,
        lease: Duration::from_hours(1),
    }
}

/// Returns the same view with instances that know the current rules.
fn with_current_rules(view: View) -> View {
    let member = |member: &Member| Member { life: rules::instance(member.life), ..member.clone() };
    View { members: view.members.iter().map(member).collect(), ..view }
}

/// Installs view 1, with the bootstrap leader at position 0.
fn install_first(view: &View) -> Command {
    let placement = Value::first(view.clone(), 0).lock;
    Command::Install { view: view.clone(), placement, joins: false }
}

/// Returns locks whose home is the member at `position` of `n`.
fn locks_with_home(n: usize, position: usize) -> impl Iterator<Item = LockName> {
    let view = view(n, Mode::Rest);
    (0..100_000).map(|k| name(&format!("l{k}"))).filter(move |lock| home(&view, lock) == position)
}

fn lock_with_home(n: usize, position: usize) -> LockName {
    locks_with_home(n, position).next().unwrap()
}

fn acquire(name: &LockName, ticket: Ticket, access: Access, wait: Wait) -> InputOf<TokenRing> {
    Input::Command(Command::Lock { lock: name.clone(), ticket, access, wait })
}

fn lock(name: &LockName, ticket: Ticket) -> InputOf<TokenRing> {
    acquire(name, ticket, Access::Exclusive, Wait::Queue)
}

fn unlock(name: &LockName, ticket: Ticket) -> InputOf<TokenRing> {
    Input::Command(Command::Unlock { lock: name.clone(), ticket })
}

fn message(from: usize, view: u64, body: Body) -> InputOf<TokenRing> {
    Input::Message { from: id(from), message: Message { view, body } }
}

fn config(i: usize) -> Config {
    Config {
        me: id(i),
        hold: Duration::from_millis(50),
        turn: 3,
        waiters_max: 100,
        locks_max: 100,
        repeat: Duration::from_millis(100),
        try_timeout: Duration::from_secs(1),
        idle: None,
    }
}

/// Clients of a group that check the invariants.
struct Clients {
    group: Group<TokenRing>,
    ticket: Ticket,
    holders: BTreeMap<LockName, (usize, Ticket)>,
    fences: BTreeMap<LockName, u64>,
    waiting: BTreeMap<Ticket, (usize, LockName)>,
    grants: Vec<(usize, u64)>,
    refused: Vec<(Ticket, Refusal)>,
}

impl Clients {
    fn new(n: usize, mode: Mode, seed: u64) -> Self {
        let machine = |i: usize| (id(i), TokenRing::new(config(i)));
        let mut group = Group::new((0..n).map(machine), seed);
        group.start();
        for i in 0..n {
            group.input(id(i), Input::Command(install_first(&view(n, mode))));
        }
        Self {
            group,
            ticket: 0,
            holders: BTreeMap::new(),
            fences: BTreeMap::new(),
            waiting: BTreeMap::new(),
            grants: Vec::new(),
            refused: Vec::new(),
        }
    }

    fn lock(&mut self, i: usize, lock: &str, wait: Wait) -> Ticket {
        self.ticket += 1;
        let (lock, ticket) = (name(lock), self.ticket);
        self.group.input(id(i), acquire(&lock, ticket, Access::Exclusive, wait));
        self.waiting.insert(ticket, (i, lock));
        self.check();
        ticket
    }

    fn unlock(&mut self, i: usize, lock: &str, ticket: Ticket) {
        self.group.input(id(i), unlock(&name(lock), ticket));
        self.check();
    }

    fn beat(&mut self) {
        for i in 0..self.group.machines.len() {
            self.group.input(id(i), Input::Command(Command::Beat));
        }
    }

    fn run(&mut self, span: Duration) {
        let end = self.group.now + span;
        while self.group.now < end {
            self.group.run(Duration::from_millis(1));
            self.check();
        }
    }

    /// Checks that each lock has one token and one holder, and that its fences increase.
    fn check(&mut self) {
        let mut tokens = BTreeSet::new();
        for (name, _) in self.group.machines.values().flat_map(TokenRing::tokens) {
            assert!(tokens.insert(name), "{name} has two tokens");
        }
        for (node, event) in core::mem::take(&mut self.group.events) {
            let i = index(node);
            match event {
                Event::Granted { lock, ticket, fence, .. } => {
                    assert_eq!(self.waiting.remove(&ticket), Some((i, lock.clone())));
                    let holder = self.holders.insert(lock.clone(), (i, ticket));
                    assert_eq!(holder, None, "{lock} is granted twice");
                    let before = self.fences.insert(lock.clone(), fence).unwrap_or(0);
                    assert_eq!(before + 1, fence, "{lock}: the fences of view 1 are 1, 2, 3 …");
                    self.grants.push((i, fence));
                }
                Event::Released { lock, ticket, .. } => {
                    assert_eq!(self.holders.remove(&lock), Some((i, ticket)));
                }
                Event::Lost { .. } => panic!("{event:?}"),
                Event::Refused { ticket, reason, .. } if reason != Refusal::NotHeld => {
                    assert!(self.waiting.remove(&ticket).is_some(), "{reason:?}");
                    self.refused.push((ticket, reason));
                }
                _ => {}
            }
        }
    }

    /// Releases all locks until nobody waits.
    fn drain(&mut self) {
        for _ in 0..2_000 {
            for (lock, (i, ticket)) in self.holders.clone() {
                self.unlock(i, lock.as_str(), ticket);
            }
            if self.waiting.is_empty() && self.holders.is_empty() {
                return;
            }
            self.beat();
            self.run(Duration::from_millis(50));
        }
        panic!("still waiting: {:?}", self.waiting);
    }
}

#[test]
fn first_grants_follow_ring_order() {
    let mut clients = Clients::new(3, Mode::Rest, 1);
    for i in [2, 1, 0] {
        clients.lock(i, "default", Wait::Queue);
    }
    clients.drain();
    let mut nodes: Vec<usize> = clients.grants.iter().map(|(i, _)| *i).collect();
    assert_eq!(clients.grants.iter().map(|(_, f)| *f).collect::<Vec<_>>(), [1, 2, 3]);
    let first = nodes.iter().position(|i| *i == 0).unwrap();
    nodes.rotate_left(first);
    assert!(nodes == [0, 1, 2] || nodes == [0, 2, 1], "{nodes:?}");
}

#[test]
fn local_relock_sends_no_messages() {
    let mut clients = Clients::new(3, Mode::Rest, 1);
    clients.lock(1, "default", Wait::Queue);
    clients.drain();
    clients.run(Duration::from_secs(5));
    let sent = clients.group.sent;
    for _ in 0..10 {
        clients.lock(1, "default", Wait::Queue);
        clients.drain();
    }
    clients.run(Duration::from_secs(5));
    assert_eq!(clients.group.sent, sent);
    assert_eq!(clients.grants.len(), 11);
}

#[test]
fn member_passes_token_after_its_turn() {
    let mut clients = Clients::new(2, Mode::Rest, 1);
    for _ in 0..20 {
        clients.lock(0, "default", Wait::Queue);
    }
    clients.run(Duration::from_millis(300));
    clients.lock(1, "default", Wait::Queue);
    clients.run(Duration::from_millis(300));
    clients.drain();
    let waited = clients.grants.iter().position(|(i, _)| *i == 1).unwrap();
    assert!(waited <= 1 + 3, "{:?}", clients.grants);
}

#[test]
fn try_does_not_wait() {
    let mut clients = Clients::new(3, Mode::Rest, 1);
    let held = clients.lock(0, "default", Wait::Try);
    clients.run(Duration::from_millis(200));
    assert_eq!(clients.holders.len(), 1);
    let busy = clients.lock(1, "default", Wait::Try);
    clients.run(Duration::from_millis(200));
    assert_eq!(clients.refused, [(busy, Refusal::NotAvailable)]);
    clients.unlock(0, "default", held);
    clients.lock(1, "default", Wait::Try);
    clients.run(Duration::from_millis(200));
    assert_eq!(clients.grants, [(0, 1), (1, 2)]);
}

#[test]
fn circulating_token_visits_all_members() {
    let mut clients = Clients::new(4, Mode::Circulate, 1);
    clients.group.faults = Faults { loss: 20, duplication: 20 };
    let mut hops: Vec<(u64, NodeId)> = Vec::new();
    let end = clients.group.now + Duration::from_secs(20);
    while clients.group.now < end {
        clients.group.step();
        for (_, event) in &clients.group.events {
            if let Event::Token { view: 1, hop, from } = event {
                hops.push((*hop, *from));
            }
        }
        clients.check();
    }
    assert!(hops.len() > 40, "{}", hops.len());
    for (i, (hop, from)) in hops.iter().enumerate() {
        assert_eq!((*hop, *from), (i as u64 + 1, id(i % 4)));
    }
}

#[test]
fn circulating_token_serves_one_waiter_per_visit() {
    let mut clients = Clients::new(3, Mode::Circulate, 1);
    for i in 0..3 {
        clients.lock(i, "default", Wait::Queue);
        clients.lock(i, "default", Wait::Queue);
    }
    clients.drain();
    let nodes: Vec<usize> = clients.grants.iter().map(|(i, _)| *i).collect();
    assert_eq!(nodes, [0, 1, 2, 0, 1, 2]);
}

#[test]
fn unreachable_successor_is_reported() {
    let mut clients = Clients::new(2, Mode::Circulate, 1);
    clients.group.input(id(0), Input::LinkDown(id(1)));
    for _ in 0..100 {
        clients.group.step();
    }
    assert!(clients.group.events.contains(&(id(0), Event::WaitingFor(id(1)))));
    assert_eq!(clients.group.machines[&id(0)].status().waiting_for, Some(id(1)));
}

#[test]
fn invalid_messages_are_ignored() {
    let mut clients = Clients::new(2, Mode::Rest, 1);
    let lock = LockName::default_lock();
    let pass = |number, token| Body::Pass { number, lock: lock.clone(), token };
    for body in [
        pass(1, Token::new(5, 0, false)),
        pass(u64::MAX, Token::new(2, 0, false)),
        pass(1, Token::new(2, u64::MAX, false)),
        pass(1, Token { sequence: u64::MAX, ..Token::new(2, 0, false) }),
        Body::Request { lock: lock.clone(), requester: 9, number: 1, hops: 0 },
        Body::Stamp { stamp: 1, echo: u64::MAX, answer: false, shares: true },
    ] {
        clients.group.input(id(0), message(1, 1, body));
    }
    assert_eq!(clients.group.machines[&id(0)].status().ignored, 6);
    assert_eq!(clients.group.machines[&id(0)].tokens().count(), 0);
}

/// Clients lock and unlock at random, while links fail. Afterwards, every wait ends.
#[test]
fn random_runs_keep_one_token_and_end_all_waits() {
    for seed in 0..400 {
        let n = 2 + seed as usize % 5;
        let mode = if seed % 3 == 0 { Mode::Circulate } else { Mode::Rest };
        let mut clients = Clients::new(n, mode, seed);
        clients.group.faults = Faults { loss: seed % 40, duplication: seed % 30 };
        let mut held: Vec<(usize, &str, Ticket)> = Vec::new();
        for _ in 0..60 {
            let i = clients.group.dice(n as u64) as usize;
            let name = ["default", "a", "b"][clients.group.dice(3) as usize];
            match clients.group.dice(12) {
                0..5 => held.push((i, name, clients.lock(i, name, Wait::Queue))),
                5 => held.push((i, name, clients.lock(i, name, Wait::Try))),
                6..9 if !held.is_empty() => {
                    let which = clients.group.dice(held.len() as u64) as usize;
                    let (i, name, ticket) = held.swap_remove(which);
                    clients.unlock(i, name, ticket);
                }
                9 => clients.beat(),
                10 => {
                    let j = clients.group.dice(n as u64) as usize;
                    if i != j {
                        clients.group.input(id(i), Input::LinkDown(id(j)));
                        clients.run(Duration::from_millis(30));
                        clients.group.input(id(i), Input::LinkUp(id(j)));
                    }
                }
                _ => {}
            }
            let pause = clients.group.dice(200);
            clients.run(Duration::from_millis(pause));
        }
        clients.group.faults = Faults::NONE;
        clients.drain();
    }
}
