//! The operations whose instructions are counted, and the workloads that produce their inputs.

use crate::network::{Arrival, Network, Part, configs};
use bytes::Bytes;
use rand_core::SeedableRng;
use roundelay_core::{
    detector,
    gossip::{self, Neighbors},
    id::{InstanceId, Name},
    multicast,
    protocol::{Context, Effect, Input, InputOf, Protocol as _},
    rules,
    stack::{Command, Event, Message, Stack, Timer},
    time::Time,
    tokenring::{self, Access, LockName, Ticket, Wait},
};
use std::time::Duration;

/// The number of rounds before the counting begins, so that all buffers have their final size.
const WARM_UP: usize = 200;

/// The number of rounds whose inputs are counted.
const ROUNDS: usize = 100;

/// How many messages each member sends in a round.
const BATCH: usize = 16;

/// The content of each message.
const PAYLOAD: Bytes = Bytes::from_static(&[7; 64]);

/// An operation that a node repeats.
pub(crate) struct Path {
    /// The name in the table and in `instructions.txt`.
    pub(crate) name: &'static str,
    /// The workload that contains the operation. It is deterministic.
    pub(crate) work: fn() -> Work,
    /// Selects the inputs that are one operation each. `None` counts all inputs, and divides by
    /// [`Work::operations`].
    pub(crate) filter: Option<Filter>,
}

type Filter = fn(&InputOf<Stack>) -> bool;

/// A warmed-up node, and its next inputs.
pub(crate) struct Work {
    pub(crate) node: Stack,
    pub(crate) inputs: Vec<Arrival>,
    /// The number of operations that all inputs together perform.
    pub(crate) operations: usize,
}

pub(crate) const PATHS: &[Path] = &[
    total("lock: hand-over, in total", lock),
    per_input("lock: receive a pass and grant", lock, is_pass),
    per_input("lock: relock and send a pass", lock, is_relock),
    total("order of 3: message, in total", order::<3>),
    per_input("order of 3: send a message", order::<3>, is_send),
    per_input("order of 3: receive a message", order::<3>, is_data),
    per_input("order of 3: receive a clock", order::<3>, is_clock),
    per_input("order of 3: send a clock", order::<3>, is_flush),
    total("order of 5: message, in total", order::<5>),
    per_input("order of 5: send a message", order::<5>, is_send),
    per_input("order of 5: receive a message", order::<5>, is_data),
    per_input("order of 5: receive a clock", order::<5>, is_clock),
    per_input("gossip: publish a rumor", gossip::<0>, is_publish),
    per_input("gossip: forward a rumor", gossip::<1>, is_rumor),
    per_input("gossip of 5,000: add a member", large_network, is_members),
    per_input("gossip of 5,000: forward a rumor", large_network, is_delegated),
    per_input("gossip of 5,000: compare a different table", large_network, is_table),
    per_input("node: receive a heartbeat", heartbeats, is_heartbeat),
];

const fn total(name: &'static str, work: fn() -> Work) -> Path {
    Path { name, work, filter: None }
}

const fn per_input(name: &'static str, work: fn() -> Work, filter: Filter) -> Path {
    Path { name, work, filter: Some(filter) }
}

/// Records the inputs of the first node. Each `round` performs this many `operations`.
fn record(network: &mut Network, operations: usize, mut round: impl FnMut(&mut Network)) -> Work {
    for _ in 0..WARM_UP {
        round(network);
    }

    let node = network.nodes[0].clone();
    network.recorded.clear();
    for _ in 0..ROUNDS {
        round(network);
    }

    Work { node, inputs: core::mem::take(&mut network.recorded), operations: operations * ROUNDS }
}

/// Three members compete for one lock.
fn lock() -> Work {
    let mut network = Network::new(configs(3, Part::Lock), relock);
    for node in 0..3 {
        let command = tokenring::Command::Lock {
            lock: LockName::default_lock(),
            ticket: 1,
            access: Access::Exclusive,
            wait: Wait::Queue,
        };
        network.command(node, Command::Lock(command));
    }

    record(&mut network, 1, |network| {
        // A round ends with the next grant at the first node.
        let before = grants(network);
        while grants(network) == before {
            assert!(network.step(), "the token keeps moving");
        }
    })
}

/// Counts the recorded grants of the first node. It answers each with a relock.
fn grants(network: &Network) -> usize {
    network.recorded.iter().filter(|(_, input)| is_relock(input)).count()
}

/// Answers each grant by releasing the lock and requesting it again.
fn relock(event: &Event) -> Option<Command> {
    let Event::Lock(tokenring::Event::Granted { lock, ticket, .. }) = event else { return None };

    Some(Command::Lock(tokenring::Command::Relock {
        lock: lock.clone(),
        ticket: *ticket,
        next: ticket + 1,
        access: Access::Exclusive,
    }))
}

/// All `N` members send ordered messages, and read their deliveries.
fn order<const N: usize>() -> Work {
    let mut network = Network::new(configs(N, Part::Order), |_| None);
    record(&mut network, BATCH * N, |network| {
        for ticket in 0..BATCH as Ticket {
            let send = || Command::Order(multicast::Command::Send { ticket, payload: PAYLOAD });
            (0..N).for_each(|node| network.command(node, send()));
        }
        network.settle();

        let bytes = (PAYLOAD.len() + multicast::DELIVERY_OVERHEAD) * BATCH * N;
        let read = || Command::Order(multicast::Command::Read { bytes });
        (0..N).for_each(|node| network.command(node, read()));
        network.settle();
    })
}

/// The node at index `AT` of a chain publishes rumors.
fn gossip<const AT: usize>() -> Work {
    let mut network = Network::new(configs(3, Part::Gossip), |_| None);
    record(&mut network, 1, |network| {
        let topic = gossip::Topic::default();
        let publish = gossip::Command::Publish { ticket: 1, topic, payload: PAYLOAD };
        network.command(AT, Command::Gossip(publish));
        network.settle();
    })
}

/// The number of members in the large network. Each has published a rumor.
const MEMBERS: usize = 5_000;

/// Gossip in a large network. These counts must not grow with the number of members.
fn large_network() -> Work {
    let mut config = configs(3, Part::Gossip).swap_remove(0);
    let gossip = config.gossip.as_mut().expect("gossip is enabled");
    gossip.neighbors =
        Neighbors::Joined { address: String::new(), in_group: false, known: Vec::new() };

    let mut node = Stack::new(config);
    let mut rng = SeedableRng::seed_from_u64(1);
    let mut now = Time::ZERO;
    let mut handle = |node: &mut Stack, input: InputOf<Stack>| {
        now = now + Duration::from_millis(1);
        let mut effects = Vec::new();
        node.handle(input, &mut Context::new(now, &mut rng, &mut effects));
        effects
    };

    let from = member(0).name.id();
    let receive = |message| Input::Message { from, message: Message::Gossip(message) };
    handle(&mut node, Input::Start(None));
    handle(&mut node, Input::LinkUp(from));
    let neighbor = gossip::Message::Neighbor { hash: 0, answer: false, by_parts: true };
    handle(&mut node, receive(neighbor));

    for n in 0..MEMBERS {
        let members = vec![member(n)];
        handle(&mut node, receive(gossip::Message::Members { level: LAST_LEVEL, members }));
    }

    for effect in handle(&mut node, Input::Timer(Timer::Gossip(gossip::Timer::Relink))) {
        if let Effect::Emit(Event::Gossip(gossip::Event::LinkWanted { name, .. })) = effect {
            handle(&mut node, Input::LinkUp(name.id()));
        }
    }

    for n in 0..MEMBERS {
        handle(&mut node, receive(gossip::Message::Rumor(rumor(n, 1))));
    }

    let inputs = (0..ROUNDS).flat_map(|n| {
        [
            gossip::Message::Members { level: 1, members: vec![member(MEMBERS + n)] },
            gossip::Message::Delegated { level: 1, rumor: rumor(n, 2) },
            gossip::Message::Table {
                hash: 1,
                rumors: Some(1),
                whole: false,
                watch_me: Some(false),
            },
        ]
    });
    let inputs = inputs.map(|message| (now, receive(message))).collect();
    Work { node, inputs, operations: ROUNDS }
}

/// A message of this level is not forwarded.
const LAST_LEVEL: u8 = 32;

fn member(n: usize) -> gossip::Member {
    gossip::Member {
        name: Name::new(&format!("machine-{n}")).expect("the name is valid"),
        life: rules::current(InstanceId(1)),
        address: format!("10.0.{}.{}:7464", n >> 8, n & 255),
        incarnation: 0,
        state: gossip::MemberState::Alive,
        in_group: false,
    }
}

fn rumor(n: usize, sequence: u64) -> gossip::Rumor {
    let publisher = member(n);
    let origin = gossip::Origin { node: publisher.name.id(), life: publisher.life };
    let content = gossip::Content::User { topic: gossip::Topic::default(), payload: PAYLOAD };
    gossip::Rumor { origin, sequence, hops: 1, content }
}

/// An idle group exchanges heartbeats.
fn heartbeats() -> Work {
    let mut network = Network::new(configs(3, Part::Order), |_| None);
    record(&mut network, 2, |network| network.advance(Duration::from_secs(1)))
}

// ---- Filters ----

fn is_relock(input: &InputOf<Stack>) -> bool {
    matches!(input, Input::Command(Command::Lock(tokenring::Command::Relock { .. })))
}

fn is_pass(input: &InputOf<Stack>) -> bool {
    let Input::Message { message: Message::Lock(message), .. } = input else { return false };
    matches!(message.body, tokenring::Body::Pass { .. })
}

fn is_send(input: &InputOf<Stack>) -> bool {
    matches!(input, Input::Command(Command::Order(multicast::Command::Send { .. })))
}

fn is_data(input: &InputOf<Stack>) -> bool {
    let Input::Message { message: Message::Order(message), .. } = input else { return false };
    matches!(message.body, multicast::Body::Data { .. })
}

fn is_clock(input: &InputOf<Stack>) -> bool {
    let Input::Message { message: Message::Order(message), .. } = input else { return false };
    matches!(message.body, multicast::Body::Clock { .. })
}

fn is_flush(input: &InputOf<Stack>) -> bool {
    matches!(input, Input::Timer(Timer::Order(multicast::Timer::Flush)))
}

fn is_publish(input: &InputOf<Stack>) -> bool {
    matches!(input, Input::Command(Command::Gossip(gossip::Command::Publish { .. })))
}

fn gossip_message(input: &InputOf<Stack>) -> Option<&gossip::Message> {
    let Input::Message { message: Message::Gossip(message), .. } = input else { return None };
    Some(message)
}

fn is_rumor(input: &InputOf<Stack>) -> bool {
    matches!(gossip_message(input), Some(gossip::Message::Rumor(_)))
}

fn is_members(input: &InputOf<Stack>) -> bool {
    matches!(gossip_message(input), Some(gossip::Message::Members { .. }))
}

fn is_delegated(input: &InputOf<Stack>) -> bool {
    matches!(gossip_message(input), Some(gossip::Message::Delegated { .. }))
}

fn is_table(input: &InputOf<Stack>) -> bool {
    matches!(gossip_message(input), Some(gossip::Message::Table { .. }))
}

fn is_heartbeat(input: &InputOf<Stack>) -> bool {
    let Input::Message { message, .. } = input else { return false };
    matches!(message, Message::Detector(detector::Message::Heartbeat(_)))
}
