//! A small network of fixed neighbours with seeded faults, which checks every delivery.

use crate::{gossip::tests::*, testing::Faults, testing::instance_id};

const NANOSECOND: Duration = Duration::from_nanos(1);

/// Two nodes, the lower one first.
pub(super) type Edge = (usize, usize);

pub(super) struct Arrival {
    from: usize,
    to: usize,
    message: Message,
    epoch: u64,
}

/// The record of what one instance has published and delivered.
#[derive(Default)]
struct Log {
    delivered: BTreeSet<(Origin, u64)>,
    /// The last ordered delivery of each stream.
    ordered: BTreeMap<Origin, u64>,
    /// The number of rumors that were delivered in order, or came too late for that.
    ordered_or_late: usize,
    publish_calls: u64,
    last_sequence: u64,
    /// The payloads that have no sequence number yet.
    pending: VecDeque<Bytes>,
}

struct Instance {
    gossip: Gossip,
    origin: Origin,
    log: Log,
}

pub(super) struct Network {
    pub(super) scheduler: Scheduler<Timer, Arrival>,
    pub(super) sent: Counts,
    pub(super) faults: Faults,
    /// Whether messages overtake each other, and survive their connection.
    pub(super) reordering: bool,
    /// Whether an instance may have received messages that were sent to its predecessor.
    has_stale_messages: bool,
    config: Config,
    numbers: BTreeMap<NodeId, usize>,
    listed: Vec<BTreeSet<NodeId>>,
    instances: BTreeMap<usize, Instance>,
    /// How often each link has gone up or down. The number is odd while the link is up.
    pub(super) epochs: BTreeMap<Edge, u64>,
    last_arrival: BTreeMap<(usize, usize), Time>,
    published: BTreeMap<(Origin, u64), Bytes>,
    pub(super) deliveries: usize,
    /// The number of rumors that were delivered after a later one of their origin.
    pub(super) overtaken: u64,
    /// Whether hops are checked. That requires unique paths and no faults.
    pub(super) checks_hops: bool,
}

impl Network {
    pub(super) fn new(seed: u64, config: Config, nodes: usize, edges: &[Edge]) -> Self {
        let mut network = Self {
            scheduler: Scheduler::new(seed),
            sent: Counts::new(),
            faults: Faults::NONE,
            reordering: false,
            has_stale_messages: false,
            config,
            numbers: (0..nodes).map(|node| (peer(node), node)).collect(),
            listed: vec![BTreeSet::new(); nodes],
            instances: BTreeMap::new(),
            epochs: edges.iter().map(|edge| (*edge, 0)).collect(),
            last_arrival: BTreeMap::new(),
            published: BTreeMap::new(),
            deliveries: 0,
            overtaken: 0,
            checks_hops: false,
        };

        for &(a, b) in edges {
            // One end lists the other one, or both do.
            let ends = network.scheduler.dice(3);
            if ends != 1 {
                network.listed[a].insert(peer(b));
            }
            if ends != 0 {
                network.listed[b].insert(peer(a));
            }
        }

        (0..nodes).for_each(|node| network.start(node));
        network.set_links(edges, true);
        network
    }

    fn start(&mut self, node: usize) {
        let instance = instance_id(self.scheduler.rng.next_u64().into());
        let origin = Origin { node: peer(node), life: instance };
        let neighbors = Neighbors::Listed(self.listed[node].clone());
        let config = Config { name: name(node), life: instance, neighbors, ..self.config };
        let gossip = Gossip::new(config);
        self.instances.insert(node, Instance { gossip, origin, log: Log::default() });

        self.input(node, Input::Start(None));
        self.input(node, Input::Command(Command::InOrder(true)));
    }

    pub(super) fn nodes(&self) -> usize {
        self.instances.len()
    }

    pub(super) fn set_links(&mut self, edges: &[Edge], up: bool) {
        let input = if up { Input::LinkUp } else { Input::LinkDown };
        for &(a, b) in edges {
            let epoch = self.epochs.get_mut(&(a, b)).unwrap();
            if (*epoch % 2 == 1) != up {
                *epoch += 1;
                self.input(a, input(peer(b)));
                self.input(b, input(peer(a)));
            }
        }
    }

    pub(super) fn restart(&mut self, node: usize) {
        let edges = self.epochs.keys().copied();
        let edges: Vec<Edge> = edges.filter(|(a, b)| *a == node || *b == node).collect();

        self.set_links(&edges, false);
        self.has_stale_messages |= self.reordering;
        self.scheduler.stop(node, |_| false);

        self.start(node);
        self.set_links(&edges, true);
    }

    /// Publishes a unique payload. If chunks are small, every fourth rumor has several.
    pub(super) fn publish(&mut self, node: usize) {
        let is_large = self.config.piece_bytes == PIECE_BYTES_MIN && self.scheduler.dice(4) == 0;
        let Instance { origin, log, .. } = self.instances.get_mut(&node).unwrap();
        log.publish_calls += 1;

        let text = format!("{node} {:?} says {}", origin.life, log.publish_calls);
        let bytes = if is_large { 2 * PIECE_BYTES_MIN + text.len() } else { text.len() };
        let payload: Bytes = text.bytes().cycle().take(bytes).collect();

        log.pending.push_back(payload.clone());
        self.input(node, Input::Command(publish(payload)));
    }

    /// Publishes rumors at random ones of the first `senders` nodes, with random pauses.
    pub(super) fn publish_many(&mut self, rumors: u32, senders: usize, pause_millis_max: usize) {
        for _ in 0..rumors {
            let node = self.scheduler.dice(senders);
            let pause = self.scheduler.dice(pause_millis_max);
            self.publish(node);
            self.run(pause as u32);
        }
    }

    pub(super) fn run(&mut self, millis: u32) {
        let end = self.scheduler.now + millis * MS;
        while let Some(due) = self.scheduler.next_until(end) {
            match due {
                Due::Timer(node, timer) => self.input(node, Input::Timer(timer)),
                Due::Event(Arrival { from, to, message, epoch }) => {
                    let current = self.epochs[&(from.min(to), from.max(to))];
                    if current % 2 == 1 && (current == epoch || self.reordering) {
                        let from = self.instances[&from].origin.node;
                        self.input(to, Input::Message { from, message });
                    }
                }
            }
        }
    }

    fn input(&mut self, node: usize, input: InputOf<Gossip>) {
        let gossip = &mut self.instances.get_mut(&node).unwrap().gossip;
        for effect in effects_of(gossip, input, self.scheduler.now, &mut self.scheduler.rng, None) {
            match effect {
                Effect::Send { to, message } => {
                    to.peers().iter().for_each(|to| self.send(node, self.numbers[to], &message));
                }
                Effect::SetTimer { timer, after } => {
                    // A timer fires at the end of the current batch of inputs at the earliest.
                    let batch_end = self.scheduler.span(MS / 5) + NANOSECOND;
                    self.scheduler.set_timer(node, timer, batch_end.max(after));
                }
                Effect::Emit(event) => self.check(node, event),
                effect => panic!("unexpected effect: {effect:?}"),
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: &Message) {
        let edge = (from.min(to), from.max(to));
        let epoch = *self.epochs.get(&edge).expect("only neighbours exchange messages");
        *self.sent.entry(kind(message)).or_default() += 1;

        for _ in 0..self.faults.copies(self.scheduler.dice(100)) {
            let scheduler = &mut self.scheduler;
            let last = self.last_arrival.entry((from, to)).or_default();
            *last = if self.reordering {
                scheduler.now + MS / 2 + scheduler.span(20 * MS)
            } else {
                // Each link has its own latency, and keeps the order of messages.
                let latency = MS + 2 * MS * ((edge.0 * 7 + edge.1 * 3) % 5) as u32;
                (scheduler.now + latency + scheduler.span(MS / 10)).max(*last + NANOSECOND)
            };

            let message = message.clone();
            scheduler.push(last.since(scheduler.now), Arrival { from, to, message, epoch });
        }
    }

    fn check(&mut self, node: usize, event: Event) {
        let Instance { origin: own, log, .. } = self.instances.get_mut(&node).unwrap();
        let chunks = |payload: &Bytes| payload.len().div_ceil(self.config.piece_bytes) as u64;

        match event {
            Event::Heard(Heard { origin, name, sequence, hops, payload, .. }) => {
                let mut later = log.delivered.range((origin, sequence)..=(origin, u64::MAX));
                self.overtaken += u64::from(later.next().is_some());
                log.ordered_or_late += usize::from(log.ordered.get(&origin) > Some(&sequence));

                assert!(log.delivered.insert((origin, sequence)), "delivered twice");
                assert_eq!(payload, self.published[&(origin, sequence)]);
                let is_placeholder = name.as_str() == origin.node.to_string();
                assert!(name.id() == origin.node || is_placeholder, "{origin:?} is not {name}");
                assert_eq!(hops == 0, origin == *own);

                self.deliveries += usize::from(origin != *own);
                if self.checks_hops {
                    assert_eq!(hops, self.distance(self.numbers[&origin.node], node));
                }
            }
            Event::InOrder { missed, heard: Heard { origin, sequence, payload, .. } } => {
                let before = log.ordered.insert(origin, sequence).unwrap_or(0);
                assert_eq!(before + missed + chunks(&payload), sequence, "{origin:?}");
                assert!(log.delivered.contains(&(origin, sequence)));
                log.ordered_or_late += 1;
            }
            Event::Published { sequence, .. } => {
                let payload = log.pending.pop_front().unwrap();
                log.last_sequence += chunks(&payload);
                assert_eq!(sequence, log.last_sequence);
                self.published.insert((*own, sequence), payload);
            }
            Event::Refused { .. } => drop(log.pending.pop_back()),
            Event::NeighborUp(peer) => assert_ne!(peer, own.node),
            event => panic!("unexpected event with fixed neighbours: {event:?}"),
        }
    }

    /// The number of links on the shortest path between two nodes.
    fn distance(&self, from: usize, to: usize) -> u32 {
        let mut reached = BTreeSet::from([from]);
        let mut distance = 0;

        while !reached.contains(&to) {
            let edges = self.epochs.keys();
            let edges = edges.filter(|(a, b)| reached.contains(a) || reached.contains(b));
            reached = edges.flat_map(|(a, b)| [*a, *b]).collect();
            distance += 1;
        }

        distance
    }

    /// Checks that all instances have delivered the same rumors, including all of their own.
    pub(super) fn assert_complete(&self) {
        let all = self.instances.values().flat_map(|instance| &instance.log.delivered);
        let all: BTreeSet<(Origin, u64)> = all.copied().collect();

        for (node, Instance { origin, log, .. }) in &self.instances {
            let mut own = self.published.range((*origin, 0)..=(*origin, u64::MAX));
            assert!(own.all(|(rumor, _)| log.delivered.contains(rumor)));
            let missing: Vec<_> = all.difference(&log.delivered).collect();
            assert!(missing.is_empty(), "node {node} has not delivered {missing:?}");
        }
    }

    /// Checks that each rumor was also delivered in order, unless it came too late for that.
    pub(super) fn assert_in_order(&self) {
        for Instance { log, .. } in self.instances.values() {
            assert_eq!(log.ordered_or_late, log.delivered.len());
        }
    }

    /// Checks that all nodes have the same rumors, wait for nothing, and only compare hashes.
    pub(super) fn assert_quiet(&mut self) {
        self.sent.clear();
        self.run(10_000);
        assert_sent_only(&self.sent, &["hash"]);
        assert!(self.sent["hash"] <= 6 * self.nodes());

        let mut hashes = BTreeSet::new();
        for Instance { gossip, .. } in self.instances.values_mut() {
            hashes.insert(gossip.shared.store.hash());
            let status = gossip.status();
            assert!(status.missing == 0 && gossip.accepts_rumors(), "{status:?}");
            assert!(status.ignored == 0 || self.has_stale_messages, "{status:?}");
        }
        assert_eq!(hashes.len(), 1);
    }
}
