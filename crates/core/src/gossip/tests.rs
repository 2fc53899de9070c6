//! Tests of the gossip protocol, and their shared helpers.
//!
//! `fixed` and `joined` run whole networks under seeded faults. The other modules check the exact
//! effects of single steps of one [`TestNode`]. Tests refer to nodes by number.

mod blocks;
mod catch_up;
mod chunks;
mod comparison;
mod fifo;
mod fixed;
mod forwarding;
mod invariants;
mod joined;
mod membership;
mod receipts;
mod repair;
mod retention;
mod settling;
mod tracking;

use super::{prefix::LEVELS, *};
use crate::{
    id::{Name, NodeId},
    protocol::{Effect, EffectOf, Input, InputOf, Rng, To},
    testing::{Due, MS, Scheduler, effects_of, id as peer, instance_id, messages, name},
    time::Time,
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    format,
    string::ToString,
    vec,
    vec::Vec,
};
use bytes::Bytes;
use core::time::Duration;
use rand_core::{Rng as _, SeedableRng};

type Effects = Vec<EffectOf<Gossip>>;

const HELLO: Bytes = Bytes::from_static(b"hello");

/// A started node whose inputs come from the test. Its timers fire only when the test says so.
struct TestNode {
    gossip: Gossip,
    rng: Rng,
    now: Time,
    timers: BTreeMap<Timer, Time>,
    /// The links that the node has asked its driver for.
    wanted: BTreeSet<NodeId>,
}

impl TestNode {
    /// A node with links to these neighbours, which have only its record.
    fn new(config: Config, neighbors: &[usize]) -> Self {
        let mut node = Self {
            gossip: Gossip::new(config),
            rng: Rng::seed_from_u64(1),
            now: Time::ZERO,
            timers: BTreeMap::new(),
            wanted: BTreeSet::new(),
        };

        let effects = node.input(Input::Start(None));
        assert!(matches!(effects[0], Effect::SetTimer { timer: Timer::AntiEntropy, .. }));

        for &n in neighbors {
            node.link_up(n);
            node.receive(n, Message::greeting(0, false));
            assert_eq!(node.receive(n, digest(0, 1)), []);
        }
        node
    }

    /// A node that has received the record of node 9 from neighbour 1.
    fn with_record(config: Config, neighbors: &[usize]) -> Self {
        let mut node = Self::new(config, neighbors);
        node.receive(1, record(9, 1));
        node
    }

    fn input(&mut self, input: InputOf<Gossip>) -> Effects {
        let effects = effects_of(&mut self.gossip, input, self.now, &mut self.rng, None);

        for effect in &effects {
            match effect {
                Effect::SetTimer { timer, after } => {
                    self.timers.insert(*timer, self.now + *after);
                }
                Effect::Emit(Event::LinkWanted { name, .. }) => _ = self.wanted.insert(name.id()),
                Effect::Emit(Event::LinkUnwanted(peer)) => _ = self.wanted.remove(peer),
                _ => {}
            }
        }

        effects
    }

    fn receive(&mut self, from: usize, message: Message) -> Effects {
        self.input(Input::Message { from: peer(from), message })
    }

    /// Receives a member table in as many messages as a real node sends.
    fn receive_table(&mut self, from: usize, members: impl Iterator<Item = Member>) -> Effects {
        let members: Vec<Member> = members.collect();
        members.chunks(512).flat_map(|part| self.receive(from, records(part))).collect()
    }

    fn command(&mut self, command: Command) -> Effects {
        self.input(Input::Command(command))
    }

    fn publish(&mut self, payload: Bytes) -> Effects {
        self.command(publish(payload))
    }

    fn link_up(&mut self, n: usize) -> Effects {
        self.input(Input::LinkUp(peer(n)))
    }

    fn link_down(&mut self, n: usize) -> Effects {
        self.input(Input::LinkDown(peer(n)))
    }

    fn wait(&mut self, millis: u64) {
        self.now = self.now + Duration::from_millis(millis);
    }

    fn timer(&mut self, timer: Timer, after_millis: u64) -> Effects {
        self.wait(after_millis);
        self.input(Input::Timer(timer))
    }

    /// Lets time pass, and fires this timer whenever it is due. Returns the effects of each firing.
    fn run(&mut self, timer: Timer, span: Duration) -> Vec<Effects> {
        let end = self.now + span;
        let mut steps = Vec::new();

        while let Some(&due) = self.timers.get(&timer).filter(|due| **due <= end) {
            self.timers.remove(&timer);
            self.now = self.now.max(due);
            steps.push(self.input(Input::Timer(timer)));
        }

        self.now = end;
        steps
    }

    fn status(&self) -> Status {
        self.gossip.status()
    }

    fn hash(&mut self) -> u64 {
        self.gossip.shared.store.hash()
    }
}

// ---- Settings and nodes ----

/// The settings of node 0, for which every linked peer is a neighbour.
pub(crate) fn tree() -> Config {
    Config {
        name: name(0),
        life: instance_id(1),
        neighbors: Neighbors::AllLinks,
        strategy: Strategy::Tree,
        rumor_bytes_max: 1 << 16,
        piece_bytes: 1 << 16,
        retention_age: Duration::from_hours(1),
        retention_bytes: 1 << 24,
        round: Duration::from_millis(20),
        anti_entropy: Duration::from_secs(2),
        origins_max: 256,
    }
}

/// The settings of a node in a joined network.
pub(crate) fn joined(name: Name) -> Config {
    let neighbors = Neighbors::Joined { address: name.to_string(), in_group: false, known: vec![] };
    Config { name, neighbors, ..tree() }
}

fn origin(n: usize) -> Origin {
    Origin { node: peer(n), life: instance_id(1) }
}

fn member(n: usize) -> Member {
    Member::alive(name(n), instance_id(1), name(n).to_string())
}

// ---- Commands and messages ----

fn publish(payload: Bytes) -> Command {
    Command::Publish { ticket: 7, topic: Topic::default(), payload }
}

fn join(name: Name) -> Command {
    Command::Join { address: name.to_string(), name }
}

fn rumor_with(origin: Origin, sequence: u64, hops: u32, content: Content) -> Message {
    Message::Rumor(Rumor { origin, sequence, hops, content })
}

fn user(payload: Bytes) -> Content {
    Content::User { topic: Topic::default(), payload }
}

fn rumor(n: usize, sequence: u64, hops: u32) -> Message {
    rumor_with(origin(n), sequence, hops, user(HELLO))
}

fn record(n: usize, hops: u32) -> Message {
    rumor_with(origin(n), 0, hops, Content::Record { name: name(n) })
}

fn digest(n: usize, up_to: u64) -> Message {
    digest_with_gaps(n, up_to, &[])
}

fn digest_with_gaps(n: usize, up_to: u64, beyond: &[(u64, u64)]) -> Message {
    let have = vec![Have { origin: origin(n), up_to, beyond: beyond.to_vec() }];
    Message::Digest { have, answer: false }
}

fn want(n: usize, first: u64, last: u64) -> Message {
    Message::Want { ranges: vec![Range { origin: origin(n), first, last }], together: true }
}

fn forgotten(n: usize, first: u64, last: u64) -> Message {
    Message::Forgotten(vec![Range { origin: origin(n), first, last }])
}

/// A part of a member table.
fn records(members: &[Member]) -> Message {
    Message::Members { level: LEVELS, members: members.to_vec() }
}

fn record_count(message: &Message) -> usize {
    if let Message::Members { members, .. } = message { members.len() } else { 0 }
}

// ---- Effects ----

fn heard(n: usize, sequence: u64, hops: u32) -> EffectOf<Gossip> {
    let topic = Topic::default();
    let heard = Heard { origin: origin(n), name: name(n), sequence, hops, topic, payload: HELLO };
    Effect::Emit(Event::Heard(heard))
}

fn send(to: usize, message: Message) -> EffectOf<Gossip> {
    Effect::Send { to: To::One(peer(to)), message }
}

fn send_many(to: [usize; 2], message: Message) -> EffectOf<Gossip> {
    let mut to = to.map(peer);
    to.sort();
    Effect::Send { to: To::Many(to.into()), message }
}

fn set(timer: Timer, millis: u64) -> EffectOf<Gossip> {
    Effect::SetTimer { timer, after: Duration::from_millis(millis) }
}

/// The rumors that are delivered to the application.
fn deliveries(effects: &Effects) -> impl Iterator<Item = &Heard> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Emit(Event::Heard(heard)) => Some(heard),
        _ => None,
    })
}

/// The messages that are sent to this peer.
fn sent_to(n: usize, effects: Effects) -> impl Iterator<Item = Message> {
    let to_peer = messages(effects).filter(move |(to, _)| to.peers().contains(&peer(n)));
    to_peer.map(|(_, message)| message)
}

// ---- Networks ----

/// The number of sent messages by their [`kind`].
type Counts = BTreeMap<&'static str, usize>;

#[track_caller]
fn assert_sent_only(sent: &Counts, kinds: &[&str]) {
    assert!(sent.keys().all(|kind| kinds.contains(kind)), "{sent:?}");
}

/// Names the kinds of messages that tests count.
fn kind(message: &Message) -> &'static str {
    match message {
        Message::Rumor(rumor) if rumor.sequence > 0 => "rumor",
        Message::Prune => "prune",
        Message::Hash(_) => "hash",
        Message::Digest { .. } | Message::Difference(_) => "digest",
        Message::Want { .. } => "want",
        Message::Forgotten(_) => "forgotten",
        Message::Delegated { .. } => "delegated",
        Message::Members { .. } => "members",
        Message::Table { .. } => "table",
        _ => "other",
    }
}
