//! `roundelay sim sweep`: simulates one run per seed, on all cores, until a guarantee is violated.

mod page;
mod totals;

use super::{
    Case, INTERRUPTED, Stdout, Stop,
    counts::{self, Numbers},
    failure,
    progress::Meter,
};
use crate::{
    args::{Format, sim::Sweep},
    output::grouped,
};
use roundelay_sim::{
    Scenario, attempt,
    run::{Failure, Report},
    shrink::shrink,
};
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;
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
use totals::Totals;

/// The most runs for reducing a failing scenario.
const SHRINK_RUNS_MAX: usize = 400;

/// Runs one scenario per seed.
pub(super) fn run(args: &Sweep, out: &mut Stdout, stop: &Stop) -> anyhow::Result<ExitCode> {
    let selection = args.selection.selection();
    let jobs = match args.jobs {
        Some(jobs) => usize::from(jobs),
        None => thread::available_parallelism()?.get(),
    };
    let format = args.output.format;
    let (since, processor) = (Instant::now(), processor_time());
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
    let try_seed = |seed| attempt(&Scenario::with(seed, selection), &mut |_| ());
    let swept = sweep(&args.seeds, jobs, stop, progress, try_seed);
    meter.finish();
    if let Some((seed, broken)) = &swept.failure {
        let case = Case::new(*seed, selection);
        failure::print(&case, broken, format, out);
        // Reducing the scenario takes a while, so the failure is printed first.
        out.flush();
        let stopped = || stop.is_requested();
        let shrunk = shrink(&case.whole, broken.clone(), SHRINK_RUNS_MAX, &stopped);
        if !shrunk.removed.is_empty() || shrunk.fault_time.is_some() {
            failure::print_shrunk(case, shrunk, format, out);
        }
    }
    let processor = processor_time().saturating_sub(processor);
    print(&swept, since.elapsed(), processor, jobs, format, out);
    if let Some(path) = &args.html {
        page::page(&swept, selection).write(path)?;
    }
    Ok(match swept.failure {
        Some(_) => ExitCode::FAILURE,
        None if swept.seeds.end < args.seeds.end => ExitCode::from(INTERRUPTED),
        None => ExitCode::SUCCESS,
    })
}

/// The result of a sweep.
#[derive(Debug)]
struct Swept {
    /// The seeds up to the first failure, or as many as there was time for.
    seeds: Range<u64>,
    totals: Totals,
    /// The first seed that failed, and its failure.
    failure: Option<(u64, Failure)>,
}

/// Tries seeds in ascending order, several at a time, until one fails.
///
/// The result does not depend on the number of threads: a seed that was begun is finished, so all
/// seeds below the first failure are tried, and only those count.
fn sweep(
    seeds: &Range<u64>,
    jobs: usize,
    stop: &Stop,
    progress: impl Fn(u64),
    try_seed: impl Fn(u64) -> Result<Report, Failure> + Sync,
) -> Swept {
    let count = seeds.end - seeds.start;
    let (next, failed) = (AtomicU64::new(0), Stop::default());
    let (mut totals, mut failures) = (Totals::default(), Vec::new());
    let try_next = || {
        // Checked before taking a seed, because a seed that was taken must be finished.
        if stop.is_requested() || failed.is_requested() {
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
    let failure = failures.into_iter().min_by_key(|(seed, _)| *seed);
    let tried = seeds.start + next.into_inner().min(count);
    let end = failure.as_ref().map_or(tried, |(seed, _)| *seed);
    Swept { seeds: seeds.start..end, totals, failure }
}

/// The processor time of all threads of this process.
fn processor_time() -> Duration {
    let spent = clock_gettime(ClockId::ProcessCPUTime);
    spent.try_into().unwrap_or_default()
}

/// Prints the result.
fn print(
    swept: &Swept,
    wall: Duration,
    processor: Duration,
    jobs: usize,
    format: Format,
    out: &mut Stdout,
) {
    let Swept { seeds, totals, failure } = swept;
    let tried = seeds.end - seeds.start;
    let (done, injected) = (counts::table(&totals.counts), counts::injected(&totals.faults));
    if format == Format::Json {
        // The runs above a failed seed depend on timing, so they do not count.
        let held = failure.is_none().then(|| Held {
            hash: totals.hash(),
            steps: totals.steps,
            virtual_seconds: totals.time.as_secs_f64(),
            processor_seconds: processor.as_secs_f64(),
            wall_seconds: wall.as_secs_f64(),
            seeds_per_second: per_second(totals.seeds, wall),
            counts: Numbers(&done),
            faults: Numbers(&injected),
        });
        let violations = u8::from(failure.is_some());
        let (from, to) = (seeds.start, seeds.end);
        return out.object(&Summary { from, to, seeds: tried, violations, held });
    }
    if failure.is_some() {
        return out.line(&format!("{} seeds before this one passed", grouped(tried)));
    }
    let (steps, time) = (grouped(totals.steps), grouped(totals.time.as_secs()));
    let seeds_rate = grouped(per_second(totals.seeds, wall));
    let time_rate = grouped(per_second(totals.time.as_secs(), processor));
    let jobs = if jobs == 1 { "one at a time".into() } else { format!("{jobs} at a time") };
    out.line(&format!(
        "{} seeds, {}..{}: all guarantees held",
        grouped(tried),
        seeds.start,
        seeds.end
    ));
    out.line(&format!("  hash       {}", totals.hash()));
    out.line(&format!("  rate       {seeds_rate} seeds/s, {jobs}; {wall:.1?} in total"));
    out.line(&format!("  simulated  {steps} steps in {time} s of virtual time,"));
    out.line(&format!("             {time_rate} s per second of CPU time"));
    out.line(&format!("  done       {}", counts::text(&done)));
    out.line(&format!("  faults     {}", counts::text(&injected)));
}

/// The result as JSON.
#[derive(Serialize)]
#[serde(tag = "event", rename = "summary")]
struct Summary<'a> {
    from: u64,
    to: u64,
    seeds: u64,
    violations: u8,
    #[serde(flatten)]
    held: Option<Held<'a>>,
}

/// The totals of a sweep without violations.
#[derive(Serialize)]
struct Held<'a> {
    hash: String,
    steps: u64,
    virtual_seconds: f64,
    processor_seconds: f64,
    wall_seconds: f64,
    seeds_per_second: u64,
    counts: Numbers<'a>,
    faults: Numbers<'a>,
}

fn per_second(count: u64, span: Duration) -> u64 {
    let rate = u128::from(count) * 1_000_000_000 / span.as_nanos().max(1);
    u64::try_from(rate).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_sim::{fault::Tally, goal::Counts};

    fn report(seed: u64) -> Report {
        let counts = Counts { grants: seed, ..Counts::default() };
        let time = Duration::from_secs(1);
        let (healing, faults) = (Duration::ZERO, Tally::default());
        Report { hash: seed * 7, steps: 2, time, healing, counts, faults }
    }

    fn swept(jobs: usize, fails: &[u64]) -> Swept {
        sweep(&(10..500), jobs, &Stop::default(), drop, |seed| {
            // The first failures are the slowest, so that later seeds finish earlier.
            thread::sleep(Duration::from_micros(if seed % 50 == 0 { 3000 } else { 10 }));
            if fails.contains(&seed) { Err(Failure::Busy) } else { Ok(report(seed)) }
        })
    }

    #[test]
    fn result_is_independent_of_jobs() {
        let [one, three] = [1, 3].map(|jobs| swept(jobs, &[]));
        assert_eq!(one.totals, three.totals);
        assert_eq!(one.seeds, 10..500);
        assert_eq!(one.totals.seeds, 490);
        assert_eq!(one.totals.counts.grants, (10..500).sum::<u64>());
    }

    #[test]
    fn the_smallest_failing_seed_is_found() {
        for jobs in [1, 2, 8] {
            let swept = swept(jobs, &[150, 151, 152, 300]);
            assert_eq!(swept.failure, Some((150, Failure::Busy)), "{jobs}");
            assert_eq!(swept.seeds, 10..150);
        }
    }

    #[test]
    fn started_seeds_are_finished() {
        let stop = Stop::default();
        let swept = sweep(&(0..1_000_000), 2, &stop, drop, |seed| {
            if seed == 100 {
                stop.request();
            }
            Ok(report(seed))
        });
        assert!((101..1_000_000).contains(&swept.seeds.end));
        assert_eq!(swept.totals.seeds, swept.seeds.end);
        assert_eq!(swept.totals.counts.grants, swept.seeds.sum::<u64>());
    }
}
