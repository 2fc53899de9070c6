//! A joined network with the links of the runtime: a dialled node dials back, and a link ends when
//! neither end wants it.

use crate::gossip::tests::*;

/// How long a message or a dial takes, in milliseconds.
pub(super) const LATENCY: u32 = 5;
/// The pause between two dials, in milliseconds.
pub(super) const REDIAL: u32 = 300;

pub(super) enum Traffic {
    Arrival { from: usize, to: usize, message: Message },
    Dial { from: usize, to: usize },
}

/// A node with the state of its driver.
#[derive(Default)]
pub(super) struct Host {
    /// None while the node is not running.
    gossip: Option<Gossip>,
    pub(super) delivered: BTreeSet<(Origin, u64)>,
    /// How often the node has asked for another contact.
    pub(super) contact_requests: u32,
    pub(super) wanted: BTreeSet<usize>,
    /// The peers that it can send to.
    pub(super) links: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct Faults {
    /// Whether even and odd nodes cannot connect to each other.
    is_split: bool,
    /// Two nodes that cannot connect to each other.
    pub(super) cut: Option<(usize, usize)>,
    /// Whether a cut refuses connections, as if the process had ended.
    pub(super) cut_refuses: bool,
    /// Nodes that cannot be dialled, except by the nodes that they have dialled.
    pub(super) behind_nat: BTreeSet<usize>,
    /// Nodes whose messages are lost in both directions, although their links stay up.
    pub(super) silent: BTreeSet<usize>,
    /// Messages from the first to the second node are lost.
    pub(super) lost: BTreeSet<(usize, usize)>,
}

impl Faults {
    fn is_cut(&self, from: usize, to: usize) -> bool {
        let is_pair = self.cut == Some((from, to)) || self.cut == Some((to, from));
        is_pair || self.is_split && from % 2 != to % 2
    }

    fn is_lost(&self, from: usize, to: usize) -> bool {
        self.lost.contains(&(from, to)) || self.silent.contains(&from) || self.silent.contains(&to)
    }
}

pub(super) struct Network {
    pub(super) scheduler: Scheduler<Timer, Traffic>,
    pub(super) sent: Counts,
    config: Config,
    numbers: BTreeMap<NodeId, usize>,
    pub(super) hosts: Vec<Host>,
    pub(super) faults: Faults,
    /// The number of requests for a link, and of sent member records.
    pub(super) link_requests: u64,
    pub(super) records_sent: usize,
    /// The rumors that any node has delivered.
    pub(super) published: BTreeSet<(Origin, u64)>,
}

impl Network {
    /// All nodes join through node 0 at about the same time.
    pub(super) fn joining(seed: u64, nodes: usize, config: Config) -> Self {
        let mut network = Self {
            scheduler: Scheduler::new(seed),
            sent: Counts::new(),
            config,
            numbers: (0..nodes).map(|node| (peer(node), node)).collect(),
            hosts: (0..nodes).map(|_| Host::default()).collect(),
            faults: Faults::default(),
            link_requests: 0,
            records_sent: 0,
            published: BTreeSet::new(),
        };

        for node in 0..nodes {
            network.restart(node, 0);
            let pause = network.scheduler.dice(20) as u32;
            network.run(pause);
        }
        network
    }

    /// A network in which all nodes have joined and have their links.
    pub(super) fn settled(seed: u64, nodes: usize) -> Self {
        let mut network = Self::joining(seed, nodes, tree());
        network.run(8_000);
        network
    }

    /// Starts a new instance of a node, which joins through `contact` unless that is itself.
    pub(super) fn restart(&mut self, node: usize, contact: usize) {
        self.stop(node);

        let instance = instance_id(self.scheduler.rng.next_u64().into());
        let Config { strategy, origins_max, .. } = self.config;
        let gossip =
            Gossip::new(Config { life: instance, strategy, origins_max, ..joined(name(node)) });
        self.hosts[node] = Host { gossip: Some(gossip), ..Host::default() };

        self.input(node, Input::Start(None));
        if node != contact {
            self.command(node, join(name(contact)));
        }
    }

    pub(super) fn stop(&mut self, node: usize) {
        self.hosts[node].gossip = None;
        self.scheduler.stop(node, |_| false);

        for peer in core::mem::take(&mut self.hosts[node].links) {
            self.close_if_unwanted(peer, node);
        }
        (0..self.hosts.len()).for_each(|peer| self.close(peer, node));
    }

    pub(super) fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(|node| self.hosts[*node].gossip.is_some())
    }

    pub(super) fn gossip(&self, node: usize) -> &Gossip {
        self.hosts[node].gossip.as_ref().unwrap()
    }

    /// The number of live members in the table of a node.
    pub(super) fn members(&self, node: usize) -> usize {
        self.gossip(node).status().members
    }

    pub(super) fn has_all_rumors(&self, node: usize) -> bool {
        self.published.is_subset(&self.hosts[node].delivered)
    }

    pub(super) fn command(&mut self, node: usize, command: Command) {
        self.input(node, Input::Command(command));
    }

    /// Publishes rumors at random running nodes, with a pause after each.
    pub(super) fn publish_many(&mut self, rumors: u32, pause_millis: u32) {
        let running: Vec<usize> = self.running().collect();
        for _ in 0..rumors {
            let node = running[self.scheduler.dice(running.len())];
            self.command(node, publish(HELLO));
            self.run(pause_millis);
        }
    }

    pub(super) fn run(&mut self, millis: u32) {
        let end = self.scheduler.now + millis * MS;
        while let Some(due) = self.scheduler.next_until(end) {
            match due {
                Due::Timer(node, timer) => self.input(node, Input::Timer(timer)),
                Due::Event(Traffic::Dial { from, to }) => self.dial(from, to),
                Due::Event(Traffic::Arrival { from, to, message }) => {
                    if !self.faults.is_lost(from, to) {
                        self.input(to, Input::Message { from: peer(from), message });
                    }
                }
            }
        }
    }

    fn dial(&mut self, from: usize, to: usize) {
        let host = &self.hosts[from];
        let target = &self.hosts[to];
        let dials_back = target.links.contains(&from);
        let is_needed = host.wanted.contains(&to) || dials_back;
        if host.gossip.is_none() || host.links.contains(&to) || !is_needed {
            return;
        }

        let is_hidden = self.faults.behind_nat.contains(&to) && !dials_back;
        if target.gossip.is_none() || is_hidden || self.faults.is_cut(from, to) {
            self.scheduler.push(REDIAL * MS, Traffic::Dial { from, to });
            if self.faults.cut_refuses || target.gossip.is_none() {
                self.command(from, Command::Absent(peer(to)));
            }
            return;
        }

        self.hosts[from].links.insert(to);
        self.scheduler.push(LATENCY * MS, Traffic::Dial { from: to, to: from });
        self.input(from, Input::LinkUp(peer(to)));
    }

    /// Ends one direction of a link. It is dialled again if it is still needed.
    pub(super) fn close(&mut self, from: usize, to: usize) {
        if self.hosts[from].links.remove(&to) {
            self.scheduler.push(REDIAL * MS, Traffic::Dial { from, to });
            self.input(from, Input::LinkDown(peer(to)));
            self.close_if_unwanted(to, from);
        }
    }

    fn close_if_unwanted(&mut self, from: usize, to: usize) {
        if !self.hosts[from].wanted.contains(&to) {
            self.close(from, to);
        }
    }

    pub(super) fn set_split(&mut self, is_split: bool) {
        self.faults.is_split = is_split;
        for (from, to) in (0..self.hosts.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
            if self.faults.is_cut(from, to) {
                self.close(from, to);
                self.close(to, from);
            }
        }
    }

    pub(super) fn input(&mut self, node: usize, input: InputOf<Gossip>) {
        let Some(gossip) = &mut self.hosts[node].gossip else { return };
        for effect in effects_of(gossip, input, self.scheduler.now, &mut self.scheduler.rng, None) {
            match effect {
                Effect::Send { to, message } => {
                    to.peers().iter().for_each(|to| self.send(node, self.numbers[to], &message));
                }
                Effect::SetTimer { timer, after } => {
                    self.scheduler.set_timer(node, timer, after.max(MS / 1000));
                }
                Effect::Emit(event) => self.on_event(node, event),
                effect => panic!("unexpected effect: {effect:?}"),
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: &Message) {
        if self.hosts[from].links.contains(&to) {
            *self.sent.entry(kind(message)).or_default() += 1;
            self.records_sent += record_count(message);
            let message = message.clone();
            self.scheduler.push(LATENCY * MS, Traffic::Arrival { from, to, message });
        }
    }

    fn on_event(&mut self, node: usize, event: Event) {
        let host = &mut self.hosts[node];
        match event {
            Event::Heard(Heard { origin, sequence, .. }) => {
                assert!(host.delivered.insert((origin, sequence)), "delivered twice");
                self.published.insert((origin, sequence));
            }
            Event::LinkWanted { name, address } => {
                assert_eq!(address, name.to_string());
                let to = self.numbers[&name.id()];
                host.wanted.insert(to);
                self.link_requests += 1;
                self.scheduler.push(LATENCY * MS, Traffic::Dial { from: node, to });
            }
            Event::LinkUnwanted(peer) => {
                assert!(host.wanted.remove(&self.numbers[&peer]));
                self.close(node, self.numbers[&peer]);
            }
            Event::ContactWanted => host.contact_requests += 1,
            _ => {}
        }
    }

    /// Checks that each running node knows the running members, and has only the links it needs.
    #[track_caller]
    pub(super) fn assert_settled(&self) {
        let running: BTreeSet<NodeId> = self.running().map(peer).collect();
        for node in self.running() {
            let members: BTreeSet<NodeId> = self.gossip(node).members().map(Member::id).collect();
            assert_eq!(members, running, "node {node}");

            let links = prefix::links(&running, peer(node), |_| true, prefix::WIDTH_MIN);
            let links: BTreeSet<usize> = links.iter().map(|id| self.numbers[id]).collect();
            assert_eq!(self.hosts[node].links, links, "node {node}");
        }
    }

    /// Checks that each running node has delivered all rumors.
    #[track_caller]
    pub(super) fn assert_complete(&self) {
        for node in self.running() {
            let missing: Vec<_> = self.published.difference(&self.hosts[node].delivered).collect();
            assert!(missing.is_empty(), "node {node} has not delivered {missing:?}");
        }
    }
}
