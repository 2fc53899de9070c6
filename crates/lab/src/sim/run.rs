//! `roundelay sim run`: simulates one run and prints its events.

mod page;

use super::{
    Case, Stdout,
    counts::{self, Numbers},
    failure,
    step::print_step,
};
use crate::{
    args::{Format, sim::Run},
    failure::Usage,
};
use page::Recorder;
use roundelay_sim::{attempt, run::Report, trace};
use serde::Serialize;
use std::{collections::BTreeSet, process::ExitCode};

/// Runs one scenario and prints its events.
pub(super) fn run(args: &Run, out: &mut Stdout) -> anyhow::Result<ExitCode> {
    let case = case(args)?;
    let scenario = case.scenario();
    let format = args.output.format;
    let told = !args.quiet;
    if told {
        print_heading(&case, format, out);
    }
    let mut recorder = args.html.is_some().then(|| Recorder::new(&case, &scenario));
    let ended = attempt(&scenario, &mut |step| {
        if told {
            print_step(&scenario, step, format, out);
        }
        if let Some(recorder) = &mut recorder {
            recorder.note(step);
        }
    });
    match &ended {
        Ok(report) => print(report, format, out),
        Err(broken) => failure::print(&case, broken, format, out),
    }
    if let (Some(path), Some(recorder)) = (&args.html, recorder) {
        recorder.page(&case, &ended).write(path)?;
    }
    Ok(if ended.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The requested scenario.
fn case(args: &Run) -> Result<Case, Usage> {
    let whole = Case::new(args.seed, args.selection.selection());
    let find = |flag, names: &String| {
        whole.whole.find(names).map_err(|unknown| Usage(format!("{flag}: {unknown}")))
    };
    let removed = match (&args.without, &args.only) {
        (Some(names), _) => find("--without", names)?,
        (None, Some(names)) => {
            let left = find("--only", names)?;
            whole.whole.scenario_parts().difference(&left).copied().collect()
        }
        (None, None) => BTreeSet::new(),
    };
    Ok(Case { removed, storm: args.storm, ..whole })
}

fn print_heading(case: &Case, format: Format, out: &mut Stdout) {
    if format == Format::Human {
        return out
            .line(&trace::heading(&case.whole.clone().with_fault_time(case.storm), &case.left()));
    }
    out.object(&Begin {
        seed: case.seed,
        nodes: case.whole.nodes.iter().map(|node| node.config.name.as_str()).collect(),
        ingredients: case.left().iter().map(|one| case.whole.spell(&[*one].into())).collect(),
    });
}

fn print(report: &Report, format: Format, out: &mut Stdout) {
    let Report { hash, steps, time, healing, counts, faults } = report;
    if format == Format::Json {
        return out.object(&Outcome {
            hash: format!("{hash:016x}"),
            steps: *steps,
            seconds: time.as_secs_f64(),
            healing_seconds: healing.as_secs_f64(),
            counts: Numbers(&counts::table(counts)),
            faults: Numbers(&counts::injected(faults)),
        });
    }
    out.line("");
    out.line("all guarantees held");
    out.line(&format!("  hash       {hash:016x}"));
    out.line(&format!("  simulated  {} steps in {time:.1?}", crate::output::grouped(*steps)));
    out.line(&format!("  recovered  {healing:.1?} after the last fault and all work"));
    out.line(&format!("  done       {}", counts::text(&counts::table(counts))));
    out.line(&format!("  faults     {}", counts::text(&counts::injected(faults))));
}

/// The result of a run without violations.
#[derive(Serialize)]
#[serde(tag = "event", rename = "result")]
struct Outcome<'a> {
    hash: String,
    steps: u64,
    seconds: f64,
    healing_seconds: f64,
    counts: Numbers<'a>,
    faults: Numbers<'a>,
}

/// The description of a run.
#[derive(Serialize)]
#[serde(tag = "event", rename = "run")]
struct Begin<'a> {
    seed: u64,
    nodes: Vec<&'a str>,
    ingredients: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Line, sim::SimCommand};
    use clap::Parser;
    use roundelay_sim::{Selection, scenario::Protocols};
    use std::time::Duration;

    /// Parses a printed command.
    fn parsed(line: &str) -> Case {
        match Line::try_parse_from(line.split(' ')).unwrap() {
            Line::Sim(sim) => match sim.command {
                SimCommand::Run(args) => case(&args).unwrap(),
                other => panic!("{other:?}"),
            },
            Line::Bench(bench) => panic!("{bench:?}"),
        }
    }

    #[test]
    fn printed_command_reproduces_the_run() {
        let protocols = Protocols { gossip: false, ..Protocols::ALL };
        for selection in [Selection::ALL, Selection { protocols, nodes: Some(4) }] {
            for seed in 0..20 {
                let whole = Case::new(seed, selection);
                let all = whole.whole.scenario_parts();
                let many: BTreeSet<_> = all.iter().copied().skip(2).collect();
                let few: BTreeSet<_> = all.iter().copied().take(2).collect();
                for removed in [BTreeSet::new(), all, many, few] {
                    let storm = (seed % 2 == 0).then(|| Duration::from_millis(200 + seed));
                    let case = Case { removed, storm, ..Case::new(seed, selection) };
                    let again = parsed(&case.reproduction());
                    let text = |case: &Case| format!("{:?}", case.scenario());
                    assert_eq!(text(&again), text(&case), "{}", case.reproduction());
                }
            }
        }
    }

    #[test]
    fn printed_command_is_short() {
        let whole = Case::new(11, Selection::ALL);
        assert_eq!(whole.reproduction(), "roundelay sim run --seed 11");
        let mut removed = whole.whole.scenario_parts();
        let last = removed.pop_last().unwrap();
        let name = whole.whole.spell(&[last].into());
        let one_left = Case { removed, ..Case::new(11, Selection::ALL) };
        let line = one_left.reproduction();
        assert!(line.ends_with(&format!(" --only {name}")), "{line}");
        let one_gone = Case { removed: [last].into(), ..whole };
        let line = one_gone.reproduction();
        assert!(line.ends_with(&format!(" --without {name}")), "{line}");
    }
}
