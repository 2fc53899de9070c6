//! The network: one queue of events for all nodes, and a hash of everything that has happened.

mod tables;
mod turnover;

use super::{
    Links, Options, Progress, Report,
    peer::{Notice, Peer, Population, TABLES_MAX, name},
    report::{MS, Tally},
};
use crate::{Dice, dice::nanos, queue::Queue};
use core::time::Duration;
use roundelay_core::{
    Name,
    gossip::{Command, MemberState},
    id::{NodeId, mix64},
    protocol::{Context, Effect, EffectOf, Input, InputOf, Rng},
    time::Time,
};
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};
use tables::Tables;

/// The time in which all nodes start, one after the other. Until the first rumor, messages take no
/// time, so the effects of one start end before the next one. This keeps the queue short.
const STARTING: u64 = 20 * MS;
/// The time between the last start and the first rumor.
const LINKING: u64 = 200 * MS;
/// The time before a lost link is dialled again.
const RECONNECT: u64 = 50 * MS;
/// The time between two dials of a node that does not answer.
const REDIAL: u64 = 500 * MS;
/// The delay of a resent message, in addition to a round trip.
const RESEND: u64 = 20 * MS;
/// A run continues for this long after all nodes know everything, because remaining messages count,
/// too.
const AFTERMATH: u64 = 1000 * MS;
/// The number of events between two calls of `watch`.
const WATCH_INTERVAL: u64 = 1 << 16;

enum Due<P: Peer> {
    Arrival { from: u32, to: u32, message: P::Message },
    Timer { node: u32, timer: P::Timer },
    Dial { from: u32, to: u32 },
    Broken { node: u32, peer: u32 },
    Publish { rumor: u32 },
    Join { node: u32, contact: usize },
    ContactNamed { node: u32, contact: usize },
    Leave { node: u32, graceful: bool },
}

/// A node with the state of its driver.
struct Host<P: Peer> {
    /// `None` before the start and after the death of the node.
    peer: Option<P>,
    timers: Vec<(P::Timer, u64)>,
    links: Vec<Link>,
}

/// One end of a link.
#[derive(Clone, Copy)]
struct Link {
    peer: u32,
    wanted: bool,
    up: bool,
    /// Whether the link has been up before.
    was_up: bool,
}

/// All nodes, and the messages between them.
pub(super) struct Network<'a, P: Peer> {
    options: &'a Options,
    ids: Arc<[NodeId]>,
    numbers: HashMap<NodeId, u32>,
    hosts: Vec<Host<P>>,
    /// The late nodes that have not started.
    waiting: BTreeMap<u32, P>,
    /// The nodes that run from before the first rumor until the end, with their names.
    contacts: Vec<(u32, Name)>,
    tables: Tables,
    queue: Queue<u64, Due<P>>,
    now: u64,
    /// The time of the first rumor. Messages before it take no time, and are not counted.
    begin: u64,
    is_linking: bool,
    /// The end of the partition.
    healed: u64,
    /// The end of the pause of suspended nodes.
    resumed: u64,
    /// For each path, the arrival of the last resent message, which later ones must not overtake.
    resent: HashMap<(u32, u32), u64>,
    dice: Dice,
    rng: Rng,
    effects: Vec<EffectOf<P>>,
    tally: Tally,
}

impl<'a, P: Peer> Network<'a, P> {
    /// Runs a simulation. Returns `None` if `watch` stops it.
    pub(super) fn run(
        options: &'a Options,
        watch: &mut dyn FnMut(Progress) -> bool,
    ) -> Option<Report> {
        let mut dice = Dice::new(options.seed);
        let mut ids: Vec<NodeId> = (0..options.total_nodes()).map(|node| name(node).id()).collect();
        ids.sort_unstable();
        let (late, rng) = (turnover::draw_late(options, &dice), dice.rng());
        let population = Population { options, ids: ids.into(), late, dice: dice.split() };
        let Population { ids, late, .. } = &population;
        let begin = STARTING + LINKING + nanos(P::SETTLING);
        let host = |_| Host { peer: None, timers: Vec::new(), links: Vec::new() };
        let mut network = Self {
            options,
            ids: ids.clone(),
            numbers: ids.iter().copied().zip(0..).collect(),
            hosts: ids.iter().map(host).collect(),
            waiting: BTreeMap::new(),
            contacts: Vec::new(),
            tables: Tables::new(ids, late),
            queue: Queue::new(),
            now: 0,
            begin,
            is_linking: true,
            healed: begin + nanos(options.partition),
            resumed: begin + nanos(options.standstill),
            resent: HashMap::new(),
            dice,
            rng,
            effects: Vec::new(),
            tally: Tally::new(options),
        };
        for (node, peer) in (0..).zip(P::create(&population)) {
            if late.contains(&node) {
                network.waiting.insert(node, peer);
                continue;
            }
            network.hosts[node as usize].peer = Some(peer);
            network.input(node, Input::Start(None));
            network.run_until(u64::from(node + 1) * STARTING / ids.len() as u64, watch)?;
        }
        network.run_until(begin, watch)?;
        network.spread_rumors(watch)
    }

    fn spread_rumors(mut self, watch: &mut dyn FnMut(Progress) -> bool) -> Option<Report> {
        self.is_linking = false;
        self.inject_faults();
        self.plan_turnover();
        let last = self.plan_rumors();
        let end = last + nanos(self.options.patience);
        while self.now < end && !self.is_complete() {
            self.run_until(end.min(self.now + 10 * MS), watch)?;
        }
        self.run_until(self.now + AFTERMATH, watch)?;
        let time = Duration::from_nanos(self.now - self.begin);
        let settled = self.options.has_turnover().then(|| self.tables.settled());
        Some(Report { settled, time, ..self.tally.finish() })
    }

    /// Whether all nodes know all rumors and all members.
    fn is_complete(&self) -> bool {
        let are_tables_right = !self.options.has_turnover() || self.tables.settled().is_some();
        self.tally.is_complete() && are_tables_right
    }

    /// Injects deaths and partitions right before the first rumor.
    fn inject_faults(&mut self) {
        let share = u64::from(self.options.nodes) * u64::from(self.options.kill) / 1_000_000;
        let running: Vec<u32> = self.running().collect();
        let count = (share as u32).min(running.len() as u32 - 1);
        let dead = draw(&mut self.dice, running, count);
        self.tables.leave(&dead, &self.ids, self.now);
        for node in dead {
            self.tally.exempt(node);
            self.end(node, self.options.silence);
        }
        for node in 0..self.options.total_nodes() {
            for link in &self.hosts[node as usize].links {
                if self.is_cut(node, link.peer) {
                    let after = self.latency(node, link.peer);
                    self.queue.push(self.now + after, Due::Broken { node, peer: link.peer });
                }
            }
        }
    }

    /// Ends a node. The others notice after `silence`.
    fn end(&mut self, node: u32, silence: Duration) {
        self.hosts[node as usize].peer = None;
        for link in std::mem::take(&mut self.hosts[node as usize].links) {
            let after = self.latency(node, link.peer) + nanos(silence);
            self.queue.push(self.now + after, Due::Broken { node: link.peer, peer: node });
        }
    }

    /// Plans the rumors and their publishers. Returns the time of the last one.
    fn plan_rumors(&mut self) -> u64 {
        let can_publish = |node: &u32| !self.tally.is_exempt(*node) && !self.is_paused(*node);
        let candidates: Vec<u32> = self.running().filter(can_publish).collect();
        let count = self.options.senders.min(self.options.rumors);
        let senders: Vec<u32> = (0..count).map(|_| self.dice.pick(&candidates)).collect();
        let mut at = self.now;
        for rumor in 0..self.options.rumors {
            at = self.now + u64::from(rumor) * nanos(self.options.every);
            self.tally.plan(senders[(rumor % count) as usize], at);
            self.queue.push(at, Due::Publish { rumor });
        }
        at
    }

    /// Runs until `end`. Returns `None` if `watch` stops the run.
    fn run_until(&mut self, end: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Option<()> {
        while let Some((at, _, due)) = self.queue.pop(end) {
            self.now = at;
            self.tally.report.events += 1;
            if self.tally.report.events.is_multiple_of(WATCH_INTERVAL) && !watch(self.progress()) {
                return None;
            }
            match due {
                Due::Arrival { to: node, .. }
                | Due::Broken { node, .. }
                | Due::Timer { node, .. }
                    if self.is_paused(node) =>
                {
                    self.postpone(at, due);
                }
                Due::Arrival { from, to, message } => {
                    let from = self.ids[from as usize];
                    self.input(to, Input::Message { from, message });
                }
                Due::Timer { node, timer } => {
                    let timers = &mut self.hosts[node as usize].timers;
                    if let Some(set) = timers.iter().position(|set| *set == (timer, at)) {
                        timers.swap_remove(set);
                        self.input(node, Input::Timer(timer));
                    }
                }
                Due::Dial { from, to } => self.dial(from, to),
                Due::Broken { node, peer } => self.on_broken(node, peer),
                Due::Publish { rumor } => {
                    let node = self.tally.sender(rumor);
                    self.input(node, Input::Command(P::publish(rumor, self.options)));
                }
                Due::Join { node, contact } => self.join(node, contact),
                Due::ContactNamed { node, contact } => self.on_contact_named(node, contact),
                Due::Leave { node, graceful } => self.leave(node, graceful),
            }
        }
        self.now = end;
        Some(())
    }

    /// Delays an event of a suspended node until it resumes.
    fn postpone(&mut self, at: u64, due: Due<P>) {
        if let Due::Timer { node, timer } = due {
            let timers = &mut self.hosts[node as usize].timers;
            let Some(set) = timers.iter_mut().find(|set| **set == (timer, at)) else { return };
            set.1 = self.resumed;
        }
        self.queue.push(self.resumed, due);
    }

    fn progress(&self) -> Progress {
        if !self.is_linking {
            let Report { deliveries, expected, .. } = self.tally.report;
            return Progress::Spreading { deliveries, expected };
        }
        // The nodes connect in the order of their starts, and need as long for that.
        let (all, since) =
            (self.options.total_nodes(), self.now.saturating_sub(STARTING).min(STARTING));
        Progress::Linking { done: (u64::from(all) * since / STARTING) as u32, all }
    }

    fn input(&mut self, node: u32, input: InputOf<P>) {
        let Some(peer) = &mut self.hosts[node as usize].peer else { return };
        self.tally.report.hash = mix64(self.tally.report.hash ^ self.now ^ u64::from(node) << 40);
        let mut effects = std::mem::take(&mut self.effects);
        let cx = Context::new(Time::from_nanos(self.now), &mut self.rng, &mut effects);
        #[expect(clippy::disallowed_methods, reason = "simulated nodes can leave out a rule")]
        peer.handle(input, &mut cx.with_mutation(self.options.mutation));
        for effect in effects.drain(..) {
            self.perform(node, effect);
        }
        self.effects = effects;
    }

    fn perform(&mut self, node: u32, effect: EffectOf<P>) {
        match effect {
            Effect::Send { to, message } => {
                for peer in to.peers() {
                    self.send(node, self.numbers[peer], message.clone());
                }
            }
            Effect::SetTimer { timer, after } => {
                let at = self.now + nanos(after);
                let timers = &mut self.hosts[node as usize].timers;
                timers.retain(|(set, _)| *set != timer);
                timers.push((timer, at));
                self.queue.push(at, Due::Timer { node, timer });
            }
            Effect::CancelTimer(timer) => {
                self.hosts[node as usize].timers.retain(|(set, _)| *set != timer);
            }
            Effect::Emit(event) => match event.into() {
                Notice::Heard(copy) => self.tally.count_delivery(node, copy, self.now),
                Notice::LinkWanted(peer) => self.want(node, self.numbers[&peer], true),
                Notice::LinkUnwanted(peer) => self.want(node, self.numbers[&peer], false),
                Notice::Member(peer, state) => {
                    self.tables.note(node, peer, state == MemberState::Alive, self.now);
                    if state == MemberState::Dead && self.is_alive(self.numbers[&peer]) {
                        self.tally.report.mistaken += 1;
                    }
                }
                Notice::ContactWanted => self.retry_contact(node),
                Notice::Other => {}
            },
            Effect::Save(_) | Effect::Append(_) | Effect::Trim(_) => {
                unreachable!("rumors are not kept on disk")
            }
        }
    }

    fn send(&mut self, from: u32, to: u32, message: P::Message) {
        if P::LINKED && !self.link(from, to).is_some_and(|link| link.up) {
            return;
        }
        if self.is_linking {
            return self.queue.push(self.now, Due::Arrival { from, to, message });
        }
        self.tally.count_message(from, P::weight(&message, self.options));
        let latency = self.latency(from, to);
        if self.is_black_hole(from, to) {
            return;
        }
        if !self.is_alive(to) || self.is_cut(from, to) {
            if !P::LINKED {
                // The connection is refused, or there is no answer.
                let after = 2 * latency + nanos(self.options.silence);
                self.queue.push(self.now + after, Due::Broken { node: from, peer: to });
            }
            return;
        }
        let mut at = self.now + latency;
        let mut wait = 2 * latency + RESEND;
        while self.is_lost() {
            if self.options.links == Links::Datagrams {
                return;
            }
            (at, wait) = (at + wait, 2 * wait);
            self.resent.insert((from, to), at);
        }
        if let Some(resent) = self.resent.get(&(from, to)) {
            at = at.max(*resent);
        }
        self.queue.push(at, Due::Arrival { from, to, message });
    }

    fn is_lost(&mut self) -> bool {
        self.options.loss > 0 && self.dice.below(1_000_000) < self.options.loss.into()
    }

    fn want(&mut self, node: u32, peer: u32, wanted: bool) {
        let link = self.link_entry(node, peer);
        link.wanted = wanted;
        if wanted && !link.up {
            let after = if self.is_linking { 0 } else { 2 * self.latency(node, peer) };
            self.queue.push(self.now + after, Due::Dial { from: node, to: peer });
        } else if !wanted && !self.link(peer, node).is_some_and(|link| link.wanted) {
            if !P::LINKED {
                // Both ends close the link on purpose, so neither sees a failure.
                self.hosts[node as usize].links.retain(|link| link.peer != peer);
                return self.hosts[peer as usize].links.retain(|link| link.peer != node);
            }
            // A node that did not need the link closes its own end, too.
            self.on_broken(node, peer);
            let after = if self.is_linking { 0 } else { self.latency(node, peer) };
            self.queue.push(self.now + after, Due::Broken { node: peer, peer: node });
        }
    }

    fn dial(&mut self, from: u32, to: u32) {
        let Some(link) = self.link(from, to).filter(|link| link.wanted && !link.up).copied() else {
            return;
        };
        let answers = self.is_alive(to) && !self.is_cut(from, to) && !self.is_paused(to);
        if answers && !self.is_paused(from) {
            for (node, peer) in [(from, to), (to, from)] {
                let link = self.link_entry(node, peer);
                (link.up, link.was_up) = (true, true);
            }
            self.input(from, Input::LinkUp(self.ids[to as usize]));
            self.input(to, Input::LinkUp(self.ids[from as usize]));
        } else if !P::LINKED {
            self.on_broken(from, to);
        } else if !self.is_linking {
            self.queue.push(self.now + REDIAL, Due::Dial { from, to });
            // Only nodes with their own member list can use this information.
            let is_refused = !self.is_alive(to) && self.options.silence.is_zero();
            if link.was_up && is_refused && self.options.total_nodes() <= TABLES_MAX {
                self.request(from, Command::Absent(self.ids[to as usize]));
            }
        }
        // A node that has not started yet will dial itself.
    }

    /// Reacts to a broken link, or to a node that cannot be reached.
    fn on_broken(&mut self, node: u32, peer: u32) {
        let links = &mut self.hosts[node as usize].links;
        if let Some(index) = links.iter().position(|link| link.peer == peer) {
            let link = &mut links[index];
            link.up = false;
            if !link.wanted || !P::LINKED {
                links.swap_remove(index);
            } else {
                let after = RECONNECT + 2 * self.latency(node, peer);
                self.queue.push(self.now + after, Due::Dial { from: node, to: peer });
            }
        } else if P::LINKED {
            return;
        }
        self.input(node, Input::LinkDown(self.ids[peer as usize]));
    }

    fn link(&self, node: u32, peer: u32) -> Option<&Link> {
        self.hosts[node as usize].links.iter().find(|link| link.peer == peer)
    }

    /// Returns one end of a link, which is added if necessary.
    fn link_entry(&mut self, node: u32, peer: u32) -> &mut Link {
        let links = &mut self.hosts[node as usize].links;
        match links.iter().position(|link| link.peer == peer) {
            Some(index) => &mut links[index],
            None => links.push_mut(Link { peer, wanted: false, up: false, was_up: false }),
        }
    }

    fn running(&self) -> impl Iterator<Item = u32> {
        (0..self.hosts.len() as u32).filter(|node| self.is_alive(*node))
    }

    fn is_alive(&self, node: u32) -> bool {
        self.hosts[node as usize].peer.is_some()
    }

    /// Whether two nodes are in different halves of the network.
    fn is_cut(&self, a: u32, b: u32) -> bool {
        let half = |node: u32| mix64(self.options.seed ^ u64::from(node)) & 1;
        !self.is_linking && self.now < self.healed && half(a) != half(b)
    }

    /// Whether a node is suspended.
    fn is_paused(&self, node: u32) -> bool {
        let is_time = !self.is_linking && self.now < self.resumed;
        is_time && mix64(self.options.seed.rotate_left(9) ^ u64::from(node)).is_multiple_of(10)
    }

    /// Whether a path delivers nothing.
    fn is_black_hole(&self, from: u32, to: u32) -> bool {
        let path = u64::from(from) << 32 | u64::from(to);
        mix64(self.options.seed.rotate_left(29) ^ path) % 1_000_000 < self.options.deaf.into()
    }

    /// Returns the latency of a link in nanoseconds. It is the same in both directions, and never
    /// changes.
    fn latency(&self, a: u32, b: u32) -> u64 {
        let pair = u64::from(a.min(b)) << 32 | u64::from(a.max(b));
        let (low, high) = (self.options.latency.start(), self.options.latency.end());
        let (low, high) = (nanos(*low), nanos(*high));
        low + mix64(pair ^ self.options.seed.rotate_left(17)) % (high - low + 1)
    }
}

/// Returns `count` random nodes.
fn draw(dice: &mut Dice, mut nodes: Vec<u32>, count: u32) -> Vec<u32> {
    for index in 0..count {
        let other = dice.between(index.into(), nodes.len() as u64 - 1);
        nodes.swap(index as usize, other as usize);
    }
    nodes.truncate(count as usize);
    nodes
}
