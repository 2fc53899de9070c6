//! Runs seeds. `AGENT_SEEDS=0..100` selects a range, and `AGENT_SEEDS=7` prints the log of one run.
//! `PLANT=LocalRead` or `PLANT=EarlyCommit` adds a fault, so that seeds have to fail.

use crate::{
    fleet::Plant,
    judge::{Excuse, Outcome},
    scenario, trace,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env, iter,
    ops::Range,
    panic::catch_unwind,
    sync::Mutex,
    thread,
    time::Duration,
};

const DEFAULT_SEEDS: Range<u64> = 0..12;
/// The kinds of answers that the workload checks.
const CHECKS: usize = 21;
/// Each budget has room for this many more runs, because a small sweep varies by chance.
const SPARE_RUNS: usize = 2;

#[derive(Default)]
struct Summary {
    runs: usize,
    simulated: Duration,
    failed: BTreeSet<u64>,
    excused: BTreeMap<Excuse, BTreeSet<u64>>,
    counts: BTreeMap<String, usize>,
}

#[test]
fn seeds_keep_the_promises() {
    let seeds = env::var("AGENT_SEEDS").map_or(DEFAULT_SEEDS, |text| {
        parse(&text).unwrap_or_else(|| panic!("{text:?} names no seed; write 7 or 0..100"))
    });

    let summary = sweep(seeds);
    summary.print();

    let checks = summary.counts.keys().filter(|what| what.starts_with("checked: ")).count();
    assert!(summary.runs < 10 || checks == CHECKS, "one kind of call has never succeeded");
    assert!(
        summary.failed.is_empty(),
        "repeat these with `make sim-agents SEEDS=N`: {:?}",
        summary.failed
    );
    assert_eq!(summary.over_budget(), [], "these excuses are over their budgets");
}

#[test]
fn a_seed_gives_the_same_trace_twice() {
    for seed in 1..3 {
        let [first, second] = [(); 2].map(|()| {
            scenario::run(seed, None);
            trace::lines()
        });

        let difference = first.iter().zip(&second).find(|(one, other)| one != other);
        assert_eq!(difference, None, "seed {seed}");
        assert_eq!(first.len(), second.len(), "seed {seed}");
    }
}

#[test]
fn an_excuse_in_every_run_is_over_its_budget() {
    let mut summary = Summary::default();
    for seed in DEFAULT_SEEDS {
        summary.add(seed, Outcome { excuses: [Excuse::NeedsForce].into(), ..Outcome::default() });
    }
    assert_eq!(summary.over_budget(), [Excuse::NeedsForce]);
}

fn parse(text: &str) -> Option<Range<u64>> {
    let seeds = if let Some((start, end)) = text.split_once("..") {
        start.parse().ok()?..end.parse().ok()?
    } else {
        let seed: u64 = text.parse().ok()?;
        seed..seed.checked_add(1)?
    };
    Some(seeds).filter(|seeds| !seeds.is_empty())
}

fn plant() -> Option<Plant> {
    let name = env::var("PLANT").ok()?;
    let mut plants = [Plant::LocalRead, Plant::EarlyCommit].into_iter();
    Some(plants.find(|it| format!("{it:?}") == name).expect("PLANT is LocalRead or EarlyCommit"))
}

/// Runs the seeds on all cores. Each run stays in one thread.
fn sweep(seeds: Range<u64>) -> Summary {
    let prints_log = seeds.end - seeds.start == 1;
    let seeds = Mutex::new(seeds);
    let next = || seeds.lock().unwrap().next();

    let summary = Mutex::new(Summary::default());
    let work = || {
        for seed in iter::from_fn(next) {
            let outcome = run(seed);
            if prints_log {
                println!("{}", trace::lines().join("\n"));
            }
            summary.lock().unwrap().add(seed, outcome);
        }
    };

    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(work);
        }
    });
    summary.into_inner().unwrap()
}

fn run(seed: u64) -> Outcome {
    let plant = plant();
    catch_unwind(|| scenario::run(seed, plant)).unwrap_or_else(|_| Outcome {
        violations: vec![trace::note("VIOLATION: a panic")],
        ..Outcome::default()
    })
}

impl Summary {
    fn add(&mut self, seed: u64, outcome: Outcome) {
        self.runs += 1;
        self.simulated += trace::now();

        if let Some(violation) = outcome.violations.first() {
            println!("seed {seed} fails: {violation}");
            self.failed.insert(seed);
        }
        for excuse in outcome.excuses {
            self.excused.entry(excuse).or_default().insert(seed);
        }
        for (what, count) in outcome.counts {
            *self.counts.entry(what).or_default() += count;
        }
    }

    fn budget(&self, excuse: Excuse) -> usize {
        (self.runs * excuse.budget()).div_ceil(100) + SPARE_RUNS
    }

    fn over_budget(&self) -> Vec<Excuse> {
        let over =
            self.excused.iter().filter(|(excuse, seeds)| seeds.len() > self.budget(**excuse));
        over.map(|(excuse, _)| *excuse).collect()
    }

    fn print(&self) {
        println!();
        for (what, count) in &self.counts {
            println!("{what:44} {count:7}");
        }

        println!("\n{:40} {:>7} {:>7}  first seeds", "excuse", "runs", "budget");
        for (excuse, seeds) in &self.excused {
            let name = format!("{excuse:?}");
            let first: Vec<_> = seeds.iter().take(5).collect();
            println!("{name:40} {:7} {:7}  {first:?}", seeds.len(), self.budget(*excuse));
        }

        let Self { runs, simulated, failed, .. } = self;
        println!(
            "\n{} of {runs} runs have failed, in {simulated:.0?} of virtual time",
            failed.len()
        );
    }
}
