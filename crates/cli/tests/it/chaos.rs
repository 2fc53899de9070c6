//! Five real processes with disks under random faults: they are killed and restarted, paused for
//! longer than the lease, disconnected in one or both directions, and all killed at once. In the
//! end, they must form one group again. A replay then checks all guarantees of the simulator in
//! their joint history.
//!
//! `CHAOS_SECONDS` sets the least duration and `CHAOS_SEED` the seed. The seed determines the faults
//! and their times, and whether each process runs in its own network namespace, where that is
//! possible. The timing of the processes depends on the machine.

use crate::harness::{
    SOON,
    cluster::{ALL, Cluster, NAMES},
    history::{Order, check_order},
    is_error,
    machines::Machines,
    ms, secs, setting, wait_until,
};
use roundelay_core::id::mix64;
use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::{Duration, Instant},
};

const LEASE: Duration = secs(1);
const TICK: Duration = ms(5);

/// A `SplitMix64` generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix64(self.0) % bound
    }

    fn millis(&mut self, from: u64, to: u64) -> Duration {
        ms(from + self.below(to - from))
    }

    /// Chooses `count` members.
    fn some(&mut self, count: usize) -> Vec<usize> {
        let mut rest = ALL.to_vec();
        (0..count).map(|_| rest.swap_remove(self.below(rest.len() as u64) as usize)).collect()
    }
}

/// The state of a member, with the time at which its fault ends.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Up,
    Stopped(Instant),
    Dead(Instant),
}

/// The processes and the current faults.
struct Chaos {
    cluster: Cluster,
    random: Random,
    begin: Instant,
    states: [State; 5],
    /// The blocked links, with the time at which they work again.
    cuts: BTreeMap<(usize, usize), Instant>,
    next_fault: Instant,
}

impl Chaos {
    /// Starts a group that runs `command`, and prints how to repeat the test.
    fn begin(command: &str, seed: u64, seconds: u64) -> Self {
        let machines = if seed / 2 % 2 == 1 { Machines::new(ALL.len()) } else { None };
        let place = if machines.is_some() { "on five machines" } else { "behind proxies" };
        println!("CHAOS_SEED={seed} CHAOS_SECONDS={seconds}, {place}: {command}");
        let cluster = match machines {
            Some(machines) => Cluster::on(Box::new(machines), ALL.len(), command),
            None => Cluster::new(ALL.len(), command),
        };
        let begin = Instant::now();
        let (states, cuts) = ([State::Up; 5], BTreeMap::new());
        Self { cluster, random: Random(seed), begin, states, cuts, next_fault: begin + ms(500) }
    }

    /// The members that are running and not paused.
    fn awake(&self) -> Vec<usize> {
        ALL.into_iter().filter(|index| self.states[*index] == State::Up).collect()
    }

    fn note(&self, what: &str) {
        println!("{:8.3} {what}", self.begin.elapsed().as_secs_f64());
    }

    /// Repeats `work` under faults for this time, and until `done` has counted more than `needed`
    /// results. The final checks would prove little without them.
    fn run(
        &mut self,
        span: Duration,
        mut work: impl FnMut(&mut Self),
        done: fn(&Cluster) -> usize,
        needed: u64,
    ) {
        while self.begin.elapsed() < span {
            // Events from before the next fault come first.
            work(self);
            self.repair(Instant::now());
            self.inject_due_fault();
        }

        // A slow machine may not recover between two faults, so each further one waits for a result.
        while done(&self.cluster) as u64 <= needed {
            let before = done(&self.cluster);
            self.inject_due_fault();
            wait_until("a result between two faults", || {
                work(self);
                self.repair(Instant::now());
                done(&self.cluster) > before
            });
        }
        self.note(&format!("{} results during the faults", done(&self.cluster)));
    }

    fn inject_due_fault(&mut self) {
        if Instant::now() >= self.next_fault {
            self.inject_fault();
            let pause = self.random.millis(300, 2000);
            self.next_fault = Instant::now() + pause;
        }
    }

    /// Ends faults that have lasted until `now`.
    fn repair(&mut self, now: Instant) {
        for index in ALL {
            match self.states[index] {
                State::Stopped(until) if until <= now => {
                    self.note(&format!("{} resumes", NAMES[index]));
                    self.cluster[index].signal("CONT");
                    self.states[index] = State::Up;
                }
                State::Dead(until) if until <= now => {
                    self.note(&format!("{} restarts", NAMES[index]));
                    self.cluster.start(&[index]);
                    self.states[index] = State::Up;
                }
                _ => {}
            }
        }
        let over: Vec<_> = self.cuts.extract_if(.., |_, until| *until <= now).collect();
        for ((from, to), _) in over {
            self.note(&format!("{} reaches {} again", NAMES[from], NAMES[to]));
            self.cluster.net.cut(from, to, false);
        }
    }

    fn inject_fault(&mut self) {
        match self.random.below(14) {
            0..3 => {
                let (which, pause) = (self.random.some(1), self.random.millis(0, 2000));
                self.kill(&which, pause);
            }
            3 => {
                let (which, pause) = (self.random.some(3), self.random.millis(0, 1000));
                self.kill(&which, pause);
            }
            4 => {
                let pause = self.random.millis(0, 500);
                self.kill(&ALL, pause);
            }
            5..8 => {
                let count = 1 + self.random.below(2) as usize;
                let (which, span) = (self.random.some(count), self.random.millis(1200, 3500));
                self.stop(&which, span);
            }
            8 => {
                // Paused processes cannot notice how much time passes.
                let span = self.random.millis(500, 2500);
                self.stop(&ALL, span);
            }
            9..11 => {
                let (ends, span) = (self.random.some(2), self.random.millis(300, 4000));
                let (both, closes) = (self.random.below(2) == 0, self.random.below(2) == 0);
                self.cut(ends[0], ends[1], span, closes);
                if both {
                    self.cut(ends[1], ends[0], span, closes);
                }
            }
            _ => {
                let count = 1 + self.random.below(2) as usize;
                let (few, span) = (self.random.some(count), self.random.millis(1000, 5000));
                let closes = self.random.below(3) > 0;
                let links = self.cluster.links();
                for (from, to) in links.filter(|(a, b)| few.contains(a) != few.contains(b)) {
                    self.cut(from, to, span, closes);
                }
            }
        }
    }

    fn kill(&mut self, which: &[usize], pause: Duration) {
        let alive = |index: &usize| !matches!(self.states[*index], State::Dead(_));
        let which: Vec<usize> = which.iter().copied().filter(alive).collect();
        let names: Vec<&str> = which.iter().map(|index| NAMES[*index]).collect();
        self.note(&format!("{} killed for {pause:?}", names.join(" ")));
        self.cluster.kill(&which);
        for index in which {
            self.states[index] = State::Dead(Instant::now() + pause);
        }
    }

    fn stop(&mut self, which: &[usize], span: Duration) {
        for index in which {
            if self.states[*index] == State::Up {
                self.note(&format!("{} is paused for {span:?}", NAMES[*index]));
                self.cluster[*index].signal("STOP");
                self.states[*index] = State::Stopped(Instant::now() + span);
            }
        }
    }

    fn cut(&mut self, from: usize, to: usize, span: Duration, closes: bool) {
        let how = if closes { ", closed" } else { "" };
        self.note(&format!("{} does not reach {} for {span:?}{how}", NAMES[from], NAMES[to]));
        self.cluster.net.cut(from, to, true);
        if closes {
            self.cluster.net.close(from, to);
        }
        self.cuts.insert((from, to), Instant::now() + span);
    }

    /// Ends all faults.
    fn heal(&mut self) {
        self.note("all faults end");
        self.repair(Instant::now() + Duration::from_hours(1));
    }
}

/// The number of different values that a field has in the events of this kind, in all instances.
fn count_distinct(cluster: &Cluster, kind: &str, field: &str) -> usize {
    let events = cluster.instances.iter().flatten().flat_map(|process| process.all(kind));
    events.map(|event| event[field].as_u64().unwrap()).collect::<BTreeSet<_>>().len()
}

#[test]
fn order_survives_all_faults() {
    let (seed, seconds) = (setting("CHAOS_SEED", 1), setting("CHAOS_SECONDS", 15));
    let mut chaos = Chaos::begin("multicast --lease 1s", seed, seconds);
    let (mut count, mut last) = (0, Instant::now());
    // The number of texts by member and instance.
    let mut sent = BTreeMap::new();
    let talk = |chaos: &mut Chaos| {
        if last.elapsed() >= ms(60) {
            (last, count) = (Instant::now(), count + 1);
            for index in chaos.awake() {
                let instance = chaos.cluster.instances[index].len();
                *sent.entry((index, instance)).or_default() += 1;
                chaos.cluster[index].say(&format!("{}.{instance}.{count}", NAMES[index]));
            }
        }
        chaos.cluster.listen(TICK);
    };
    let messages = |cluster: &Cluster| count_distinct(cluster, "delivered", "position");
    chaos.run(secs(seconds), talk, messages, seconds);

    chaos.heal();
    chaos.cluster.wait_view(&ALL);
    chaos.note("one group again");
    chaos.cluster.exchange("end");
    let order = check_order(&chaos.cluster);
    println!("{} messages, losses reported after {:?}", order.messages.len(), order.losses);
    check_sent(&chaos.cluster, &order, &sent);
    chaos.cluster.stop_and_check();
}

/// Checks that no message of a surviving instance disappeared: it was delivered, or its sender
/// reported that it may be lost.
fn check_sent(cluster: &Cluster, order: &Order, sent: &BTreeMap<(usize, usize), usize>) {
    for index in ALL.into_iter().filter(|index| cluster[*index].all("loss").is_empty()) {
        let instance = cluster.instances[index].len();
        let prefix = format!("{}.{instance}.", NAMES[index]);
        let texts = order.messages.values().filter_map(|message| message["text"].as_str());
        let found = texts.filter(|text| text.starts_with(&prefix)).count();
        let refused = cluster[index].all("error").len();
        let sent = sent.get(&(index, instance)).copied().unwrap_or(0);
        assert!(found + refused >= sent, "{prefix}: {found} of {sent}, and {refused} refused");
    }
}

/// A client that requests the lock again and again.
struct Client {
    /// The instance of the member, and the number of its events that were handled.
    instance: usize,
    read: usize,
    phase: Phase,
    /// A generator of its own, so that the faults do not depend on the timing of the output.
    random: Random,
    grants: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    IdleUntil(Instant),
    Waiting,
    HoldingUntil(Instant),
    Releasing,
}

impl Client {
    fn new(instance: usize) -> Self {
        let phase = Phase::IdleUntil(Instant::now());
        Self { instance, read: 0, phase, random: Random(instance as u64), grants: 0 }
    }

    /// Handles the events of the process.
    fn handle_events(&mut self, index: usize, chaos: &mut Chaos) {
        let span = self.random.millis(1, 40);
        // Sometimes the lock is held for longer than the lease.
        let span = if self.random.below(20) == 0 { LEASE * 3 / 2 } else { span };
        let process = &mut chaos.cluster.instances[index][self.instance - 1];
        process.drain();
        for (at, event) in &process.seen[self.read..] {
            self.phase = match (event["event"].as_str().unwrap(), self.phase) {
                ("acquired", Phase::Waiting) => {
                    self.grants += 1;
                    Phase::HoldingUntil(*at + span)
                }
                ("acquired", _) => panic!("{}: {event} without a request", NAMES[index]),
                ("released", Phase::Releasing)
                | ("lost", Phase::HoldingUntil(_) | Phase::Releasing) => {
                    Phase::IdleUntil(*at + span)
                }
                ("error", Phase::Waiting) if is_error(event, "cannot get the lock") => {
                    Phase::IdleUntil(*at + span)
                }
                (_, phase) => phase,
            };
        }
        self.read = process.seen.len();
    }

    /// Sends the next command.
    fn send_command(&mut self, index: usize, chaos: &mut Chaos) {
        let now = Instant::now();
        let (word, phase) = match self.phase {
            Phase::IdleUntil(until) if until <= now => ("lock", Phase::Waiting),
            Phase::HoldingUntil(until) if until <= now => ("unlock", Phase::Releasing),
            _ => return,
        };
        chaos.cluster[index].say(word);
        self.phase = phase;
    }
}

/// Lets all running members request, hold and release the lock.
fn work(chaos: &mut Chaos, clients: &mut [Client]) {
    for (index, client) in clients.iter_mut().enumerate() {
        client.handle_events(index, chaos);
        let instance = chaos.cluster.instances[index].len();
        if client.instance != instance {
            *client = Client::new(instance);
        }
        if chaos.states[index] == State::Up {
            client.send_command(index, chaos);
        }
    }
    thread::sleep(TICK);
}

#[test]
fn lock_survives_all_faults() {
    let (seed, seconds) = (setting("CHAOS_SEED", 2_u64), setting("CHAOS_SECONDS", 15));
    // The seed determines how the token moves, too.
    let mode = if seed.is_multiple_of(2) { "rest" } else { "circulate" };
    let command = format!("tokenring --mode {mode} --hold 20ms --lease 1s");
    let mut chaos = Chaos::begin(&command, seed, seconds);
    let mut clients = ALL.map(|_| Client::new(1));
    let grants = |cluster: &Cluster| count_distinct(cluster, "acquired", "fence");
    chaos.run(secs(seconds), |chaos| work(chaos, &mut clients), grants, seconds / 3);

    chaos.heal();
    for client in &mut clients {
        client.grants = 0;
    }
    let healed = Instant::now();
    while chaos.cluster.view_of(&ALL).is_none() || clients.iter().any(|client| client.grants < 2) {
        assert!(healed.elapsed() < SOON, "the group does not recover");
        work(&mut chaos, &mut clients);
    }
    chaos.note("all had the lock again");
    chaos.cluster.stop_and_check();
}
