//! Five real processes with disks under random faults: they are killed and restarted, paused for
//! longer than the lease, disconnected in one or both directions, and all killed at once. In the
//! end, they must form one group again. A replay then checks all guarantees of the simulator in
//! their joint history.
//!
//! `CHAOS_SECONDS` sets the duration and `CHAOS_SEED` the seed. The seed determines the faults and
//! their times, and whether each process runs in its own network namespace, where that is possible.
//! The timing of the processes depends on the machine.

use crate::process::{
    SOON,
    cluster::{Cluster, NAMES, view_members},
    history::{Order, check_order},
    machines::Machines,
};
use std::{
    collections::BTreeMap,
    env, panic,
    str::FromStr,
    thread,
    time::{Duration, Instant},
};

const ALL: [usize; 5] = [0, 1, 2, 3, 4];
const LEASE: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(5);

fn setting<T: FromStr>(name: &str, default: T) -> T {
    env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// `SplitMix64`.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ z >> 31) % bound
    }

    fn millis(&mut self, from: u64, to: u64) -> Duration {
        millis(from + self.below(to - from))
    }

    /// Chooses `count` members.
    fn some(&mut self, count: usize) -> Vec<usize> {
        let mut rest = ALL.to_vec();
        (0..count).map(|_| rest.swap_remove(self.below(rest.len() as u64) as usize)).collect()
    }
}

/// The state of a member.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Up,
    Stopped(Instant),
    Dead(Instant),
}

/// The processes and the current faults.
struct Chaos {
    cluster: Cluster,
    dice: Dice,
    begin: Instant,
    states: [State; 5],
    cuts: BTreeMap<(usize, usize), Instant>,
    next: Instant,
}

impl Chaos {
    /// Starts a group that runs `program`, and prints how to repeat the test.
    fn begin(program: &'static str, args: &[&str], seed: u64, seconds: u64) -> Self {
        let machines = if seed / 2 % 2 == 1 { Machines::new(ALL.len()) } else { None };
        let place = if machines.is_some() { "on five machines" } else { "behind relays" };
        println!(
            "CHAOS_SEED={seed} CHAOS_SECONDS={seconds}, {place}: {program} {}",
            args.join(" ")
        );
        let mut cluster = match machines {
            Some(machines) => Cluster::within(Box::new(machines), program, ALL.len(), args),
            None => Cluster::new(program, ALL.len(), args),
        };
        cluster.found();
        let begin = Instant::now();
        let (states, cuts) = ([State::Up; 5], BTreeMap::new());
        Self { cluster, dice: Dice(seed), begin, states, cuts, next: begin + millis(500) }
    }

    /// The members that are running and not paused.
    fn awake(&self) -> Vec<usize> {
        ALL.into_iter().filter(|index| self.states[*index] == State::Up).collect()
    }

    fn note(&self, what: &str) {
        println!("{:8.3} {what}", self.begin.elapsed().as_secs_f64());
    }

    /// Starts and ends faults that are due.
    fn step(&mut self) {
        self.repair(Instant::now());
        if Instant::now() >= self.next {
            self.harm();
            let pause = self.dice.millis(300, 2000);
            self.next = Instant::now() + pause;
        }
    }

    /// Ends faults that have lasted until `now`.
    fn repair(&mut self, now: Instant) {
        for index in ALL {
            match self.states[index] {
                State::Stopped(until) if until <= now => {
                    self.note(&format!("{} wakes", NAMES[index]));
                    self.cluster.at(index).signal("CONT");
                    self.states[index] = State::Up;
                }
                State::Dead(until) if until <= now => {
                    self.note(&format!("{} comes back", NAMES[index]));
                    self.cluster.start(index);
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

    fn harm(&mut self) {
        match self.dice.below(14) {
            0..3 => {
                let (which, pause) = (self.dice.some(1), self.dice.millis(0, 2000));
                self.kill(&which, pause);
            }
            3 => {
                let (which, pause) = (self.dice.some(3), self.dice.millis(0, 1000));
                self.kill(&which, pause);
            }
            4 => {
                let pause = self.dice.millis(0, 500);
                self.kill(&ALL, pause);
            }
            5..8 => {
                let count = 1 + self.dice.below(2) as usize;
                let (which, span) = (self.dice.some(count), self.dice.millis(1200, 3500));
                self.stop(&which, span);
            }
            8 => {
                // Paused processes cannot notice how much time passes.
                let span = self.dice.millis(500, 2500);
                self.stop(&ALL, span);
            }
            9..11 => {
                let (ends, span) = (self.dice.some(2), self.dice.millis(300, 4000));
                let (both, closes) = (self.dice.below(2) == 0, self.dice.below(2) == 0);
                self.cut(ends[0], ends[1], span, closes);
                if both {
                    self.cut(ends[1], ends[0], span, closes);
                }
            }
            _ => {
                let count = 1 + self.dice.below(2) as usize;
                let (few, span) = (self.dice.some(count), self.dice.millis(1000, 5000));
                let closes = self.dice.below(3) > 0;
                let pairs = ALL.into_iter().flat_map(|from| ALL.map(|to| (from, to)));
                for (from, to) in pairs.filter(|(a, b)| few.contains(a) != few.contains(b)) {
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
                self.note(&format!("{} sleeps for {span:?}", NAMES[*index]));
                self.cluster.at(*index).signal("STOP");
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
        self.note("all is well");
        self.repair(Instant::now() + Duration::from_hours(1));
    }

    /// Whether all members share a view that contains all of them.
    fn is_whole(&mut self) -> bool {
        let views: Vec<_> = self
            .cluster
            .lives
            .iter()
            .map(|lives| lives.last().and_then(|process| process.all("view").pop().cloned()))
            .collect();
        views[0].as_ref().is_some_and(|view| view_members(view).len() == ALL.len())
            && views.iter().all(|view| *view == views[0])
    }
}

/// Saves the output of all processes if `check` fails.
fn checked(chaos: &mut Chaos, check: impl FnOnce(&mut Chaos)) {
    let check = panic::AssertUnwindSafe(|| check(chaos));
    if let Err(why) = panic::catch_unwind(check) {
        chaos.cluster.keep_story("chaos");
        panic::resume_unwind(why);
    }
}

#[test]
fn order_survives_all_faults() {
    let (seed, seconds) = (setting("CHAOS_SEED", 1), setting("CHAOS_SECONDS", 15));
    let mut chaos = Chaos::begin("multicast", &["--lease", "1s"], seed, seconds);
    checked(&mut chaos, |chaos| {
        let mut count = 0;
        let mut last = Instant::now();
        let mut said = BTreeMap::new();
        let end = chaos.begin + Duration::from_secs(seconds);
        while Instant::now() < end {
            chaos.step();
            if last.elapsed() >= millis(60) {
                (last, count) = (Instant::now(), count + 1);
                for index in chaos.awake() {
                    let life = chaos.cluster.lives[index].len();
                    *said.entry((index, life)).or_default() += 1;
                    chaos.cluster.at(index).say(&format!("{}.{life}.{count}", NAMES[index]));
                }
            }
            chaos.cluster.listen(TICK);
        }
        chaos.heal();
        agree(chaos);
        let order = check_order(&chaos.cluster);
        let lives: usize = chaos.cluster.lives.iter().map(Vec::len).sum();
        println!(
            "{} messages, {lives} lives, losses announced after {:?}",
            order.messages.len(),
            order.losses
        );
        assert!(order.messages.len() as u64 > seconds, "{}", order.messages.len());
        check_said(chaos, &order, &said);
        chaos.cluster.leave();
    });
}

/// Checks that no message of a surviving instance disappeared: it was delivered, or its sender
/// reported that it may be lost.
fn check_said(chaos: &mut Chaos, order: &Order, said: &BTreeMap<(usize, usize), usize>) {
    for (index, name) in NAMES.iter().enumerate() {
        let life = chaos.cluster.lives[index].len();
        let process = chaos.cluster.at(index);
        if !process.all("loss").is_empty() {
            continue;
        }
        let prefix = format!("{name}.{life}.");
        let texts = order.messages.values().filter_map(|message| message["text"].as_str());
        let found = texts.filter(|text| text.starts_with(&prefix)).count();
        let refused = process.all("error").len();
        let said = said.get(&(index, life)).copied().unwrap_or(0);
        assert!(found + refused >= said, "{name}: {found} of {said}, and {refused} refused");
    }
}

/// Waits until all members form one group and have delivered a final message of each.
fn agree(chaos: &mut Chaos) {
    let healed = Instant::now();
    while !chaos.is_whole() {
        assert!(healed.elapsed() < SOON, "they do not come together again");
        chaos.cluster.listen(millis(20));
    }
    println!("one group again after {:?}", healed.elapsed());
    for (index, name) in NAMES.iter().enumerate() {
        chaos.cluster.at(index).say(&format!("{name}.end.1"));
    }
    let last = |event: &serde_json::Value| {
        event["event"] == "delivered"
            && event["text"].as_str().is_some_and(|text| text.ends_with(".end.1"))
    };
    for index in ALL {
        chaos.cluster.at(index).read_until("the last words of all", |process| {
            process.seen.iter().rev().filter(|(_, event)| last(event)).count() == ALL.len()
        });
    }
}

/// A client that requests the lock again and again.
struct Client {
    /// The instance of the member, and the number of its events that were handled.
    life: usize,
    read: usize,
    wish: Wish,
    /// A generator of its own, so that the faults do not depend on the timing of the output.
    dice: Dice,
    grants: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Wish {
    Nothing(Instant),
    Waits,
    Holds(Instant),
    /// The client releases the lock.
    Gives,
}

impl Client {
    fn new(life: usize) -> Self {
        let wish = Wish::Nothing(Instant::now());
        Self { life, read: 0, wish, dice: Dice(life as u64), grants: 0 }
    }

    /// Handles the events of the process.
    fn hear(&mut self, index: usize, chaos: &mut Chaos) {
        let span = self.dice.millis(1, 40);
        // Sometimes the lock is held for longer than the lease.
        let span = if self.dice.below(20) == 0 { LEASE * 3 / 2 } else { span };
        let process = &mut chaos.cluster.lives[index][self.life - 1];
        process.drain();
        for (at, event) in &process.seen[self.read..] {
            self.wish = match (event["event"].as_str().unwrap(), self.wish) {
                ("acquired", Wish::Waits) => {
                    self.grants += 1;
                    Wish::Holds(*at + span)
                }
                ("acquired", _) => panic!("{}: {event} without a request", NAMES[index]),
                ("released", Wish::Gives) | ("lost", Wish::Holds(_) | Wish::Gives) => {
                    Wish::Nothing(*at + span)
                }
                ("error", Wish::Waits) if said(event, "cannot get the lock") => {
                    Wish::Nothing(*at + span)
                }
                (_, wish) => wish,
            };
        }
        self.read = process.seen.len();
    }

    /// Sends the next command.
    fn speak(&mut self, index: usize, chaos: &mut Chaos) {
        let now = Instant::now();
        let (word, wish) = match self.wish {
            Wish::Nothing(until) if until <= now => ("lock", Wish::Waits),
            Wish::Holds(until) if until <= now => ("unlock", Wish::Gives),
            _ => return,
        };
        chaos.cluster.at(index).say(word);
        self.wish = wish;
    }
}

fn said(event: &serde_json::Value, text: &str) -> bool {
    event["message"].as_str().is_some_and(|message| message.contains(text))
}

/// Lets all running members request, hold and release the lock. Returns the number of grants.
fn work(chaos: &mut Chaos, clients: &mut [Client]) -> usize {
    let mut grants = 0;
    for (index, client) in clients.iter_mut().enumerate() {
        let before = client.grants;
        client.hear(index, chaos);
        grants += client.grants - before;
        let life = chaos.cluster.lives[index].len();
        if client.life != life {
            *client = Client::new(life);
        }
        if chaos.states[index] == State::Up {
            client.speak(index, chaos);
        }
    }
    thread::sleep(TICK);
    grants
}

#[test]
fn lock_survives_all_faults() {
    let (seed, seconds) = (setting("CHAOS_SEED", 2_u64), setting("CHAOS_SECONDS", 15));
    // The seed determines how the token moves, too.
    let mode = if seed.is_multiple_of(2) { "rest" } else { "circulate" };
    let args = ["--mode", mode, "--hold", "20ms", "--lease", "1s"];
    let mut chaos = Chaos::begin("tokenring", &args, seed, seconds);
    checked(&mut chaos, |chaos| {
        let (mut clients, mut stormy) = (ALL.map(|_| Client::new(1)), 0);
        let end = chaos.begin + Duration::from_secs(seconds);
        while Instant::now() < end {
            // Events from before the next fault come first.
            stormy += work(chaos, &mut clients);
            chaos.step();
        }
        chaos.heal();
        for client in &mut clients {
            client.grants = 0;
        }
        let healed = Instant::now();
        while !chaos.is_whole() || clients.iter().any(|client| client.grants < 2) {
            assert!(healed.elapsed() < SOON, "they do not come together again");
            work(chaos, &mut clients);
        }
        println!("one group again, and all had the lock, after {:?}", healed.elapsed());
        let lives: usize = chaos.cluster.lives.iter().map(Vec::len).sum();
        println!("{stormy} grants in the storm, {lives} lives");
        assert!(stormy as u64 > seconds / 3, "{stormy} grants in {seconds} s");
        chaos.cluster.leave();
    });
}
