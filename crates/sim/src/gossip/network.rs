//! The network: one queue of events for all nodes, and a hash of everything that has happened.

mod tables;
mod turnover;

use super::{
    Links, Options, Progress, Report,
    peer::{Notice, Peer, Population, Request, TABLES_MAX, name},
    queue::Queue,
    report::Tally,
};
use crate::Dice;
use core::time::Duration;
use roundelay_core::{
    gossip::MemberState,
    id::{NodeId, mix64},
    protocol::{Context, Effect, EffectOf, Input, InputOf, Rng},
    time::Time,
};
use std::{collections::HashMap, sync::Arc};
use tables::Tables;
use turnover::Turnover;

const MS: u64 = 1_000_000;
/// The period of all starts, one after the other and before any connection. Until all nodes are
/// connected, messages take no time. So the effects of one node end before the next one starts,
/// which keeps the queue short.
const STARTING: u64 = 20 * MS;
/// The time between the last start and the first rumor.
const LINKING: u64 = 200 * MS;
/// The time before a lost link is dialled again, and between two dials of a node that does not
/// answer.
const REDIAL: (u64, u64) = (50 * MS, 500 * MS);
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
    Join { node: u32, by: usize },
    Meet { node: u32, by: usize },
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
    turnover: Turnover<P>,
    tables: Tables,
    queue: Queue<Due<P>>,
    now: u64,
    /// The time of the first rumor. Messages before it take no time, and are not counted.
    begin: u64,
    is_linking: bool,
    /// The end of the partition.
    healed: u64,
    /// The end of the pause of suspended nodes.
    resumed: u64,
    /// For each path, the arrival of the last resent message, which later ones must not overtake.
    late: HashMap<(u32, u32), u64>,
    dice: Dice,
    rng: Rng,
    effects: Vec<EffectOf<P>>,
    tally: Tally,
    events: u64,
    hash: u64,
}

impl<'a, P: Peer> Network<'a, P> {
    pub(super) fn new(options: &'a Options) -> Self {
        let mut dice = Dice::new(options.seed);
        let total_nodes = options.total_nodes();
        let mut ids: Vec<NodeId> = (0..total_nodes).map(|number| name(number).id()).collect();
        ids.sort_unstable();
        let ids: Arc<[NodeId]> = ids.into();
        let numbers = (0..).zip(ids.iter()).map(|(number, id)| (*id, number)).collect();
        let begin = STARTING + LINKING + nanos(P::SETTLING);
        let hosts = (0..total_nodes)
            .map(|_| Host { peer: None, timers: Vec::new(), links: Vec::new() })
            .collect();
        let turnover = Turnover::new(options, &dice);
        Self {
            tables: Tables::new(&ids, |node| !turnover.late.contains(&node)),
            turnover,
            options,
            ids,
            numbers,
            hosts,
            queue: Queue::new(),
            now: 0,
            begin,
            is_linking: true,
            healed: begin + nanos(options.partition),
            resumed: begin + nanos(options.standstill),
            late: HashMap::new(),
            rng: dice.rng(),
            dice,
            effects: Vec::new(),
            tally: Tally::new(options),
            events: 0,
            hash: 0,
        }
    }

    /// Lets the nodes connect, and then publishes the rumors.
    pub(super) fn run(mut self, watch: &mut dyn FnMut(Progress) -> bool) -> Option<Report> {
        let population = Population {
            options: self.options,
            ids: self.ids.clone(),
            late: self.turnover.late.clone(),
            dice: self.dice.split(),
        };
        let shared = P::share(&population);
        for node in 0..self.options.total_nodes() {
            let peer = P::new(node, &shared, &population);
            if population.late.contains(&node) {
                self.turnover.keep(node, peer);
                continue;
            }
            self.hosts[node as usize].peer = Some(peer);
            self.input(node, Input::Start(None));
            let next = u64::from(node + 1) * STARTING / u64::from(self.options.total_nodes());
            self.run_until(next, watch)?;
        }
        self.run_until(self.begin, watch)?;
        self.is_linking = false;
        self.inject_faults();
        self.plan_turnover();
        let last = self.plan_rumors();
        let end = last + nanos(self.options.patience);
        while self.now < end && !self.is_complete() {
            self.run_until(end.min(self.now + 10 * MS), watch)?;
        }
        // Messages that are still on their way are counted, too.
        self.run_until(self.now + AFTERMATH, watch)?;
        let time = Duration::from_nanos(self.now - self.begin);
        let settled = self.options.has_turnover().then(|| self.tables.settled());
        Some(Report { settled, ..self.tally.report(self.events, time, self.hash) })
    }

    /// Whether all nodes know all rumors and all members.
    fn is_complete(&self) -> bool {
        self.tally.is_complete() && (!self.options.has_turnover() || self.tables.are_right())
    }

    /// Injects deaths and partitions right before the first rumor.
    fn inject_faults(&mut self) {
        let share = u64::from(self.options.nodes) * u64::from(self.options.kill) / 1_000_000;
        let there: Vec<u32> =
            (0..self.options.total_nodes()).filter(|node| self.is_alive(*node)).collect();
        let count = (share as u32).min(there.len() as u32 - 1);
        let dead = draw(&mut self.dice, there, count);
        for node in &dead {
            self.hosts[*node as usize].peer = None;
            self.tally.exempt(*node);
        }
        self.tables.leave(&dead, &self.ids, self.now);
        for node in dead {
            self.end(node, self.options.silence);
        }
        for node in 0..self.options.total_nodes() {
            let links = self.hosts[node as usize].links.clone();
            for link in links {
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
        let stays = |node: &u32| {
            self.is_alive(*node) && !self.tally.is_exempt(*node) && !self.is_paused(*node)
        };
        let living: Vec<u32> = (0..self.options.total_nodes()).filter(stays).collect();
        let any = |dice: &mut Dice| living[dice.below(living.len() as u64) as usize];
        let count = self.options.senders.min(self.options.rumors);
        let senders: Vec<u32> = (0..count).map(|_| any(&mut self.dice)).collect();
        let mut at = self.now;
        for rumor in 0..self.options.rumors {
            at = self.now + u64::from(rumor) * nanos(self.options.every);
            self.tally.plan(rumor, senders[(rumor % count) as usize], at);
            self.queue.push(at, Due::Publish { rumor });
        }
        at
    }

    /// Runs until `end`. Returns `None` if `watch` stops the run.
    fn run_until(&mut self, end: u64, watch: &mut dyn FnMut(Progress) -> bool) -> Option<()> {
        while let Some((at, due)) = self.queue.pop(end) {
            self.now = at;
            self.events += 1;
            if self.events.is_multiple_of(WATCH_INTERVAL) && !watch(self.progress()) {
                return None;
            }
            match due {
                Due::Arrival { to: node, .. }
                | Due::Broken { node, .. }
                | Due::Timer { node, .. }
                    if self.is_paused(node) =>
                {
                    self.hold(at, due);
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
                Due::Join { node, by } => self.join(node, by),
                Due::Meet { node, by } => self.meet(node, by),
                Due::Leave { node, graceful } => self.leave(node, graceful),
            }
        }
        self.now = end;
        Some(())
    }

    /// Delays an event of a suspended node until it resumes.
    fn hold(&mut self, at: u64, due: Due<P>) {
        if let Due::Timer { node, timer } = due {
            let timers = &mut self.hosts[node as usize].timers;
            let Some(set) = timers.iter_mut().find(|set| **set == (timer, at)) else { return };
            set.1 = self.resumed;
        }
        self.queue.push(self.resumed, due);
    }

    fn progress(&self) -> Progress {
        if !self.is_linking {
            return self.tally.progress();
        }
        // The nodes connect in the order of their starts, and need as long for that.
        let (all, since) =
            (self.options.total_nodes(), self.now.saturating_sub(STARTING).min(STARTING));
        Progress::Linking { done: (u64::from(all) * since / STARTING) as u32, all }
    }

    fn input(&mut self, node: u32, input: InputOf<P>) {
        let Some(peer) = &mut self.hosts[node as usize].peer else { return };
        self.hash = mix64(self.hash ^ self.now ^ u64::from(node) << 40);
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
                    let to = self.numbers[peer];
                    self.send(node, to, message.clone());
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
            Effect::Emit(event) => match P::notice(event) {
                Notice::Heard { rumor, hops } => self.tally.hear(node, rumor, hops, self.now),
                Notice::LinkWanted(peer) => self.want(node, self.numbers[&peer], true),
                Notice::LinkUnwanted(peer) => self.want(node, self.numbers[&peer], false),
                Notice::Member { peer, state } => {
                    let is_alive = state == MemberState::Alive;
                    self.tables.note(node, peer, is_alive, self.now);
                    let is_mistaken =
                        state == MemberState::Dead && self.is_alive(self.numbers[&peer]);
                    self.tally.mistaken += u64::from(is_mistaken);
                }
                Notice::ContactWanted => self.retry_contact(node),
                Notice::Nothing => {}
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
        self.tally.count(from, P::weight(&message, self.options));
        let latency = self.latency(from, to);
        if self.is_deaf(from, to) {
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
            self.late.insert((from, to), at);
        }
        if let Some(late) = self.late.get(&(from, to)) {
            at = at.max(*late);
        }
        self.queue.push(at, Due::Arrival { from, to, message });
    }

    fn is_lost(&mut self) -> bool {
        self.options.loss > 0 && self.dice.below(1_000_000) < self.options.loss.into()
    }

    fn want(&mut self, node: u32, peer: u32, wanted: bool) {
        let links = &mut self.hosts[node as usize].links;
        let known = links.iter_mut().find(|link| link.peer == peer);
        let is_up = known.as_ref().is_some_and(|link| link.up);
        match known {
            Some(link) => link.wanted = wanted,
            None => links.push(Link { peer, wanted, up: false, was_up: false }),
        }
        if wanted && !is_up {
            let after = if self.is_linking { 0 } else { 2 * self.latency(node, peer) };
            self.queue.push(self.now + after, Due::Dial { from: node, to: peer });
        } else if !wanted && !self.link(peer, node).is_some_and(|link| link.wanted) {
            if !P::LINKED {
                // They have said goodbye to each other, so no link has failed.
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
                let links = &mut self.hosts[node as usize].links;
                match links.iter_mut().find(|link| link.peer == peer) {
                    Some(link) => (link.up, link.was_up) = (true, true),
                    None => links.push(Link { peer, wanted: false, up: true, was_up: true }),
                }
            }
            self.input(from, Input::LinkUp(self.ids[to as usize]));
            self.input(to, Input::LinkUp(self.ids[from as usize]));
        } else if !P::LINKED {
            self.on_broken(from, to);
        } else if !self.is_linking {
            self.queue.push(self.now + REDIAL.1, Due::Dial { from, to });
            // Only nodes with their own member list can use this information.
            let is_refused = !self.is_alive(to) && self.options.silence.is_zero();
            if link.was_up && is_refused && self.options.total_nodes() <= TABLES_MAX {
                self.request(from, Request::Absent(self.ids[to as usize]));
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
                let after = REDIAL.0 + 2 * self.latency(node, peer);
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
    fn is_deaf(&self, from: u32, to: u32) -> bool {
        let way = u64::from(from) << 32 | u64::from(to);
        mix64(self.options.seed.rotate_left(29) ^ way) % 1_000_000 < self.options.deaf.into()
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

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).expect("runs are shorter than centuries")
}
