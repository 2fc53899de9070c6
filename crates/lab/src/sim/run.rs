//! `roundelay sim run`: simulates one run and prints its events.

mod page;

use super::{case::Case, counts, excuses, stdout::Stdout};
use crate::{args::sim::Run, json::Object};
use page::Recorder;
use roundelay_program::{Usage, output::grouped};
use roundelay_sim::{attempt, run::Report, story::Rule, trace};
use std::process::ExitCode;

/// Explains the lines of a run.
const LEGEND: &str = "
Each line is a step: virtual time, node, input, and after → what the node does.
  ← p2 …         a message from p2 arrives
  p2 p3: …       a message leaves for p2 and p3
  asked to …     a request of the node's program; #4 numbers it and its answer
  heartbeat      a sign of life, as are beat, claim and stamp
  members 101    one digit per member, the first on the right: 1 is reachable
  view           the numbered list of members
  prepare        begins the agreement on a view: promise, accept, decided
  walk           goes around the ring to create the group
  pass           moves the token of a lock; a fence numbers a grant
  data, clock    an ordered message; a promise that nothing earlier follows
  rumor          a published message; hash, digest and want fetch missed ones
  saves, appends the node writes to its disk
  ppm            millionths, by which a clock is slow";

/// Runs one scenario and prints its events.
pub(super) fn run(args: &Run) -> anyhow::Result<ExitCode> {
    let case = case(args)?;
    let (scenario, out) = (case.scenario(), &mut Stdout::new(args.output.format));
    if !args.quiet {
        print_heading(&case, out);
    }
    let mut recorder = args.html.is_some().then(|| Recorder::new(&case, &scenario));
    let ended = attempt(&scenario, &mut |step| {
        if !args.quiet {
            out.step(&scenario, step);
        }
        if let Some(recorder) = &mut recorder {
            recorder.record(step);
        }
    });
    if !args.quiet && !out.is_json {
        out.line(LEGEND);
    }
    match &ended {
        Ok(report) => print(report, out),
        Err(failure) => out.line(case.describe_failure(failure, out.is_json)),
    }
    if let (Some(path), Some(recorder)) = (&args.html, recorder) {
        recorder.page(&case, &ended).write(path)?;
    }
    Ok(super::exit_code(ended.is_ok()))
}

fn case(args: &Run) -> Result<Case, Usage> {
    let new = if args.joiners { Case::with_joiners } else { Case::new };
    let mut case = new(args.seed, args.selection.selection());
    if args.joiners && !case.whole.group {
        return Err(Usage(format!(
            "--joiners: the nodes of seed {} form no group; choose another --seed or --protocol",
            args.seed
        )));
    }

    case.fault_time = args.fault_time;
    if let Some(names) = &args.only {
        let kept = case.whole.find(names).map_err(|why| Usage(format!("--only: {why}")))?;
        case.removed = &case.remaining() - &kept;
    }
    for name in args.without.iter().flat_map(|names| names.split(',')) {
        leave_out(&mut case, name).map_err(|why| Usage(format!("--without: {why}")))?;
    }
    Ok(case)
}

/// Leaves out a rule, or the faults or tasks of this name.
fn leave_out(case: &mut Case, name: &str) -> Result<(), String> {
    let Ok(rule) = Rule::find(name) else {
        let parts = case.whole.find(name).map_err(|why| {
            let rules: Vec<&str> = Rule::all().map(|rule| rule.name).collect();
            format!("{why}; the rules are {}", rules.join(", "))
        })?;
        case.removed.extend(parts);
        return Ok(());
    };

    if let Some(other) = case.missing_rule() {
        return Err(format!(
            "a run can lack only one rule; choose {} or {}",
            other.name, rule.name
        ));
    }
    case.whole.settings.mutation = Some(rule.mutation);
    Ok(())
}

fn print_heading(case: &Case, out: &mut Stdout) {
    if !out.is_json {
        out.line(trace::heading(&case.unreduced(), &case.remaining()).trim_end());
        return out.line("The end of the output explains the words.\n");
    }
    let nodes: Vec<_> = case.whole.nodes.iter().map(|node| node.config.name.as_str()).collect();
    let parts: Vec<_> =
        case.remaining().iter().map(|it| case.whole.part_names(&[*it].into())).collect();
    let event = Object::event("run").with("seed", case.seed).with("nodes", nodes);
    out.line(event.with("ingredients", parts));
}

fn print(report: &Report, out: &mut Stdout) {
    let Report { hash, steps, time, healing, counts, faults, excuses } = report;
    let (hash, work, faults) =
        (format!("{hash:016x}"), counts::work(counts), counts::faults(faults));
    if out.is_json {
        let event = Object::event("result")
            .with("hash", hash)
            .with("steps", steps)
            .with("seconds", time.as_secs_f64())
            .with("healing_seconds", healing.as_secs_f64())
            .with("excuses", excuses::by_kind(excuses));
        return out.line(event.with("counts", work).with("faults", faults));
    }
    out.line(format!("\n{}", excuses::verdict(excuses)));
    out.row("hash", hash);
    out.row("simulated", format!("{} steps in {time:.1?}", grouped(*steps)));
    if counts.stuck == 0 {
        out.row("recovered", format!("{healing:.1?} after the last fault and all work"));
    }
    out.row("done", work.text());
    out.row("faults", faults.text());
    for [label, text] in excuses::rows(excuses) {
        out.row(&label, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_sim::{Selection, scenario::Protocols};
    use std::{collections::BTreeSet, time::Duration};

    /// Parses a printed command.
    fn parsed(line: &str) -> Case {
        case(&crate::args::parse(line.strip_prefix("roundelay sim run ").unwrap())).unwrap()
    }

    #[test]
    fn printed_command_reproduces_the_run() {
        let protocols = Protocols { gossip: false, ..Protocols::ALL };
        for selection in [Selection::ALL, Selection { protocols, nodes: Some(4) }] {
            for seed in 0..20 {
                let all = Case::new(seed, selection).whole.scenario_parts();
                let many: BTreeSet<_> = all.iter().copied().skip(2).collect();
                let few: BTreeSet<_> = all.iter().copied().take(2).collect();
                for removed in [BTreeSet::new(), all, many, few] {
                    let fault_time = (seed % 2 == 0).then(|| Duration::from_millis(200 + seed));
                    let case = Case { removed, fault_time, ..Case::new(seed, selection) };
                    let again = parsed(&case.reproduction());
                    let text = |case: &Case| format!("{:?}", case.scenario());
                    assert_eq!(text(&again), text(&case), "{}", case.reproduction());
                }
            }
        }
    }

    #[test]
    fn printed_command_keeps_the_rule_and_the_joiners() {
        let start = "roundelay sim run --seed 11 --protocol lock --nodes 3 --joiners";
        for rest in ["--without repeat-passes,loss", "--only loss --without repeat-passes"] {
            let line = format!("{start} {rest}");
            assert_eq!(parsed(&line).reproduction(), line);
        }
    }

    #[test]
    fn printed_command_is_short() {
        let case = |removed| Case { removed, ..Case::new(11, Selection::ALL) };
        let whole = case(BTreeSet::new()).whole;
        let mut others = whole.scenario_parts();
        let last = BTreeSet::from([others.pop_last().unwrap()]);
        let (start, name) = ("roundelay sim run --seed 11", whole.part_names(&last));
        assert_eq!(case(BTreeSet::new()).reproduction(), start);
        assert_eq!(case(others).reproduction(), format!("{start} --only {name}"));
        assert_eq!(case(last).reproduction(), format!("{start} --without {name}"));
    }
}
