//! `roundelay sim sweep`: simulates one run per seed, on all cores.

use super::{case::Case, counts, excuses, progress::Meter, stdout::Stdout};
use crate::{
    INTERRUPTED,
    args::sim::Sweep,
    json::Object,
    machine::{cores, cpu_time},
    page::Page,
};
use roundelay_core::id::mix64;
use roundelay_program::{Shutdown, output::grouped};
use roundelay_sim::{
    Scenario, Selection, attempt,
    excuse::Excuses,
    fault::Tally,
    goal::Counts,
    invariant::Invariants,
    run::{Failure, Report},
    shrink::shrink,
};
use std::{
    iter,
    ops::Range,
    process::ExitCode,
    sync::{
        atomic::{AtomicU64, Ordering},
        mpsc::channel,
    },
    thread,
    time::{Duration, Instant},
};

/// Maximum number of runs for shrinking a failing scenario.
const SHRINK_RUNS_MAX: usize = 400;

pub(super) fn run(args: &Sweep, stop: &Shutdown) -> anyhow::Result<ExitCode> {
    let selection = args.selection.selection();
    let jobs = args.jobs.map_or_else(cores, usize::from);
    let out = &mut Stdout::new(args.output.format);
    let (since, cpu) = (Instant::now(), cpu_time());
    let count = args.seeds.end - args.seeds.start;
    let template = "{bar:30} {human_pos} of {human_len} seeds, {msg} seeds/s, {eta} left";
    let meter = Meter::new(template, Duration::from_secs(10));
    meter.bar.set_length(count);
    let progress = |done| {
        let rate = per_second(done, since.elapsed());
        let left = (count - done) / rate.max(1);
        meter.bar.set_position(done);
        meter.bar.set_message(grouped(rate));
        meter.line(|| format!("{done} of {count} seeds, {rate} per second, {left} s left"));
    };
    let try_seed = |seed| attempt(&Scenario::of_sweep(seed, selection), &mut |_| ());
    let outcome = sweep(&args.seeds, jobs, args.keep_going, stop, progress, try_seed);
    drop(meter);
    for (seed, failure) in &outcome.failures {
        let case = Case::new(*seed, selection);
        out.line(case.describe_failure(failure, out.is_json));
        if args.keep_going {
            continue;
        }

        // Reducing the scenario takes a while, so the failure is printed first.
        out.flush();
        let stopped = || stop.is_requested();
        let shrunk = shrink(&case.whole, failure.clone(), SHRINK_RUNS_MAX, &stopped);
        if !shrunk.removed.is_empty() || shrunk.fault_time.is_some() {
            out.line(case.describe_shrunk(shrunk, out.is_json));
        }
    }
    let cpu = cpu_time().saturating_sub(cpu);
    print(&outcome, since.elapsed(), cpu, jobs, out);
    if let Some(path) = &args.html {
        page(&outcome, selection).write(path)?;
    }
    Ok(match outcome.failures.first() {
        Some(_) => ExitCode::FAILURE,
        None if outcome.seeds.end < args.seeds.end => ExitCode::from(INTERRUPTED),
        None => ExitCode::SUCCESS,
    })
}

struct Outcome {
    /// The seeds before the failure that has ended the sweep, or as many as there was time for.
    seeds: Range<u64>,
    totals: Totals,
    /// The seeds that failed, in ascending order.
    failures: Vec<(u64, Failure)>,
}

impl Outcome {
    /// Whether a failure has ended the sweep. The totals then include later seeds, and so depend on timing.
    fn is_cut_short(&self) -> bool {
        self.failures.iter().any(|(seed, _)| !self.seeds.contains(seed))
    }

    fn verdict(&self) -> String {
        if self.failures.is_empty() {
            return excuses::verdict(&self.totals.excuses);
        }

        let seeds: Vec<String> = self.failures.iter().map(|(seed, _)| seed.to_string()).collect();
        format!("{} failed: {}", seeds.len(), seeds.join(" "))
    }
}

/// Tries seeds in ascending order, several at a time. The first failure ends that, unless it `keeps_going`.
///
/// The result does not depend on the number of threads: a seed that was begun is finished, so all
/// seeds below the first failure are tried, and only those count.
fn sweep(
    seeds: &Range<u64>,
    jobs: usize,
    keeps_going: bool,
    stop: &Shutdown,
    progress: impl Fn(u64),
    try_seed: impl Fn(u64) -> Result<Report, Failure> + Sync,
) -> Outcome {
    let count = seeds.end - seeds.start;
    let (next, failed) = (AtomicU64::new(0), Shutdown::new());
    let (mut totals, mut failures) = (Totals::default(), Vec::new());
    let try_next = || {
        // Checked before taking a seed, because a seed that was taken must be finished.
        if stop.is_requested() || (failed.is_requested() && !keeps_going) {
            return None;
        }
        let index = next.fetch_add(1, Ordering::Relaxed);
        let seed = (index < count).then(|| seeds.start + index)?;
        Some((seed, try_seed(seed).inspect_err(|_| failed.request())))
    };
    thread::scope(|scope| {
        let (sender, results) = channel();
        for sender in iter::repeat_n(sender, jobs) {
            scope.spawn(move || iter::from_fn(try_next).all(|result| sender.send(result).is_ok()));
        }
        for (done, (seed, result)) in (1..).zip(results) {
            match result {
                Ok(report) => totals.add_run(seed, &report),
                Err(failure) => failures.push((seed, failure)),
            }
            progress(done);
        }
    });

    failures.sort_by_key(|(seed, _)| *seed);
    let mut end = seeds.start + next.into_inner().min(count);
    if !keeps_going {
        failures.truncate(1);
        end = failures.first().map_or(end, |(seed, _)| *seed);
    }
    Outcome { seeds: seeds.start..end, totals, failures }
}

/// The sum of many runs. It does not depend on their order.
#[derive(Debug, Default, PartialEq, Eq)]
struct Totals {
    seeds: u64,
    steps: u64,
    virtual_time: Duration,
    counts: Counts,
    faults: Tally,
    excuses: Excuses,
    hash: u64,
}

impl Totals {
    fn add_run(&mut self, seed: u64, report: &Report) {
        self.seeds += 1;
        self.steps += report.steps;
        self.virtual_time += report.time;
        self.counts.add(&report.counts);
        self.faults.add(&report.faults);
        self.excuses.add(&report.excuses);
        // Mixing in the seed makes the sum depend on which seed gave which run.
        self.hash = self.hash.wrapping_add(mix64(report.hash ^ mix64(seed.wrapping_add(1))));
    }
}

fn print(outcome: &Outcome, wall: Duration, cpu: Duration, jobs: usize, out: &mut Stdout) {
    let Outcome { seeds: Range { start, end }, totals, failures } = outcome;
    let (tried, hash) = (end - start, format!("{:016x}", totals.hash));
    let (work, faults) = (counts::work(&totals.counts), counts::faults(&totals.faults));
    if out.is_json {
        let event =
            Object::event("summary").with("from", start).with("to", end).with("seeds", tried);
        let failed: Vec<u64> = failures.iter().map(|(seed, _)| *seed).collect();
        let mut event = event.with("violations", failed.len()).with("failed_seeds", failed);
        if !outcome.is_cut_short() {
            event = event
                .with("hash", hash)
                .with("steps", totals.steps)
                .with("virtual_seconds", totals.virtual_time.as_secs_f64())
                .with("processor_seconds", cpu.as_secs_f64())
                .with("wall_seconds", wall.as_secs_f64())
                .with("seeds_per_second", per_second(totals.seeds, wall))
                .with("counts", work)
                .with("faults", faults)
                .with("excuses", excuses::by_kind(&totals.excuses));
        }
        return out.line(event);
    }
    if outcome.is_cut_short() {
        return out.line(format!("{} seeds before this one passed", grouped(tried)));
    }
    let (steps, seconds) = (grouped(totals.steps), totals.virtual_time.as_secs());
    let rate = grouped(per_second(totals.seeds, wall));
    let jobs = if jobs == 1 { "one".into() } else { jobs.to_string() };
    out.line(format!("{} seeds, {start}..{end}: {}", grouped(tried), outcome.verdict()));
    out.row("hash", hash);
    out.row("rate", format!("{rate} seeds/s, {jobs} at a time; {wall:.1?} in total"));
    out.row("simulated", format!("{steps} steps in {} s of virtual time,", grouped(seconds)));
    out.row("", format!("{} s per second of CPU time", grouped(per_second(seconds, cpu))));
    out.row("done", work.text());
    out.row("faults", faults.text());
    for [label, text] in excuses::rows(&totals.excuses) {
        out.row(&label, text);
    }
}

fn page(outcome: &Outcome, selection: Selection) -> Page {
    let Outcome { seeds, totals, failures } = outcome;
    let [passed, steps, seconds] =
        [seeds.end - seeds.start, totals.steps, totals.virtual_time.as_secs()].map(grouped);
    let about = format!(
        "{passed} groups, each with its own work and faults, generated from the seeds {seeds:?}. \
         The guarantees were checked after each of {steps} steps, in {seconds} s of virtual time. \
         The same command gives the same result on every machine."
    );
    let mut page = Page::new("Simulator sweep", &about);
    for (seed, failure) in failures {
        page.alarm(&format!("Seed {seed} violates {}: {failure}", failure.property()));
        page.table(false, &[], [["reproduce", &Case::new(*seed, selection).reproduction()]]);
    }
    if !outcome.is_cut_short() {
        let verdict = [outcome.verdict(), format!("hash {:016x}", totals.hash)];
        page.table(false, &[], iter::once(verdict).chain(excuses::rows(&totals.excuses)));
    }
    page.charts(&counts::charts(&totals.counts, &totals.faults));
    page.heading("Checked guarantees");
    page.table(false, &["guarantee", "defined in", "paper"], Invariants::properties());
    page
}

fn per_second(count: u64, span: Duration) -> u64 {
    let rate = u128::from(count) * 1_000_000_000 / span.as_nanos().max(1);
    u64::try_from(rate).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(seed: u64) -> Report {
        let counts = Counts { grants: seed, ..Counts::default() };
        let time = Duration::from_secs(1);
        let (healing, faults) = (Duration::ZERO, Tally::default());
        Report {
            hash: seed * 7,
            steps: 2,
            time,
            healing,
            counts,
            faults,
            excuses: Excuses::default(),
        }
    }

    fn outcome(jobs: usize, keeps_going: bool, fails: &[u64]) -> Outcome {
        sweep(&(10..500), jobs, keeps_going, &Shutdown::new(), drop, |seed| {
            // The first failures are the slowest, so that later seeds finish earlier.
            thread::sleep(Duration::from_micros(if seed % 50 == 0 { 3000 } else { 10 }));
            if fails.contains(&seed) { Err(Failure::Busy) } else { Ok(report(seed)) }
        })
    }

    #[test]
    fn result_is_independent_of_jobs() {
        let [one, three] = [1, 3].map(|jobs| outcome(jobs, false, &[]));
        assert_eq!(one.totals, three.totals);
        assert_eq!(one.seeds, 10..500);
        assert_eq!(one.totals.seeds, 490);
        assert_eq!(one.totals.counts.grants, (10..500).sum::<u64>());
    }

    #[test]
    fn first_failing_seed_is_found() {
        for jobs in [1, 2, 8] {
            let outcome = outcome(jobs, false, &[150, 151, 152, 300]);
            assert_eq!(outcome.failures, [(150, Failure::Busy)], "{jobs}");
            assert_eq!(outcome.seeds, 10..150);
        }
    }

    #[test]
    fn all_failing_seeds_are_listed() {
        let outcome = outcome(3, true, &[150, 151, 300]);

        assert_eq!(outcome.verdict(), "3 failed: 150 151 300");
        assert_eq!(outcome.totals.seeds, 487);
        assert!(!outcome.is_cut_short());
    }

    #[test]
    fn started_seeds_are_finished() {
        let stop = Shutdown::new();
        let outcome = sweep(&(0..1_000_000), 2, false, &stop, drop, |seed| {
            if seed == 100 {
                stop.request();
            }
            Ok(report(seed))
        });
        assert!((101..1_000_000).contains(&outcome.seeds.end));
        assert_eq!(outcome.totals.seeds, outcome.seeds.end);
        assert_eq!(outcome.totals.counts.grants, outcome.seeds.sum::<u64>());
    }
}
