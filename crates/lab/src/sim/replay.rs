//! `roundelay sim replay`: repeats recorded runs of real nodes.

use super::{INTERRUPTED, Stdout, Stop, step::print_step};
use crate::{
    args::{Format, sim::Replay},
    failure::Usage,
};
use roundelay_core::node::Node;
use roundelay_sim::{
    NodeNames as _, Step,
    invariant::Violation,
    replay::{Failure, History, Problem, Reader, RecordedInstance, RecordedNames},
    sim::Reading,
    trace,
};
use serde::Serialize;
use std::{
    fs::File,
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Replays recordings and checks their joint history.
pub(super) fn run(args: &Replay, out: &mut Stdout, stop: &Stop) -> anyhow::Result<ExitCode> {
    let (names, mut history) = open_all(&args.files)?;
    let printer = Printer { args, names: &names };
    loop {
        let taken = history.advance(&mut |step| {
            if args.trace {
                print_step(&names, step, args.output.format, out);
            }
        });
        match taken {
            Ok(true) if stop.is_requested() => return Ok(ExitCode::from(INTERRUPTED)),
            Ok(true) => {}
            Ok(false) => break,
            Err(failure) => return printer.failure(&history, *failure, out),
        }
    }
    for (instance, path) in history.lives().iter().zip(&args.files) {
        printer.instance(instance, path, out);
    }
    printer.history(&mut history, out);
    Ok(ExitCode::SUCCESS)
}

/// Opens recordings and returns their nodes and their joint history.
pub(super) fn open_all(files: &[PathBuf]) -> Result<(RecordedNames, History<Node, File>), Usage> {
    let readers = files.iter().map(|path| open(path)).collect::<Result<Vec<_>, _>>()?;
    let names = RecordedNames::of(readers.iter().map(Reader::header));
    let history = History::new(readers).map_err(|(first, second)| {
        let [first, second] = [first, second].map(|at| files[at].display());
        Usage(format!(
            "{first} and {second} record the same run of the same node; pass only one of them"
        ))
    })?;
    Ok((names, history))
}

fn open(path: &Path) -> Result<Reader<File>, Usage> {
    let file = File::open(path).map_err(|error| unreadable(path, &error))?;
    Reader::new(file).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &dyn std::error::Error) -> Usage {
    Usage(format!("cannot read {}: {error}", path.display()))
}

/// Prints the results of a replay.
struct Printer<'a> {
    args: &'a Replay,
    names: &'a RecordedNames,
}

/// A result as JSON.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum Line<'a> {
    /// The node produced the recorded effects.
    Replayed { file: String, node: String, inputs: u64, hash: String, torn: bool },
    /// The node produced other effects than recorded.
    Diverged { file: String, node: String, input: u64, what: String, lines: Vec<String> },
    /// A guarantee was violated.
    Violation {
        file: String,
        node: String,
        input: u64,
        promise: &'a str,
        source: &'a str,
        what: String,
        lines: Vec<String>,
    },
    /// The joint history.
    History { nodes: usize, inputs: u64, unmatched: u64, whole: u64, checked: Vec<&'a str> },
}

impl Printer<'_> {
    fn is_human(&self) -> bool {
        self.args.output.format == Format::Human
    }

    /// Reports an instance whose effects match the recording.
    fn instance(&self, instance: &RecordedInstance<Node, File>, path: &Path, out: &mut Stdout) {
        let (inputs, hash) =
            (instance.replay().inputs(), format!("{:016x}", instance.replay().hash()));
        let (file, torn) = (path.display().to_string(), instance.reader().is_torn());
        let node = instance.reader().header().config.name.to_string();
        if !self.is_human() {
            return out.object(&Line::Replayed { file, node, inputs, hash, torn });
        }
        let torn = if torn { "; the last entry is incomplete" } else { "" };
        out.line(&format!("{file}: replayed {inputs} inputs of {node}, hash {hash} matches{torn}"));
    }

    /// Reports a history without violations.
    fn history(&self, history: &mut History<Node, File>, out: &mut Stdout) {
        let (nodes, inputs, unmatched) =
            (history.lives().len(), history.inputs(), history.unmatched());
        let gap = history.gap();
        let whole = gap.map_or(inputs, |gap| gap.inputs);
        let checked = history.checked();
        if !self.is_human() {
            return out.object(&Line::History { nodes, inputs, unmatched, whole, checked });
        }
        let checked = checked.join(", ");
        let Some(gap) = gap else {
            out.line(&format!("{inputs} inputs in one history: all guarantees held"));
            return out.line(&format!("  checked    {checked}"));
        };
        let (to, from) = (self.names.name(gap.to), self.names.name(gap.from));
        out.line(&format!(
            "{inputs} inputs in one history: no violation found, but part of the recordings is missing"
        ));
        out.line(&format!("  checked until input {whole}: all guarantees"));
        out.line(&format!("  checked until the end: {checked}"));
        out.line(&format!(
            "  not recorded: the sending of {unmatched} messages, the first one from {from} to {to}"
        ));
    }

    /// Reports a failure.
    fn failure(
        &self,
        history: &History<Node, File>,
        failure: Failure,
        out: &mut Stdout,
    ) -> anyhow::Result<ExitCode> {
        let Failure { recording, number: input, step, problem } = failure;
        let (instance, path) = (&history.lives()[recording], &self.args.files[recording]);
        let (file, header) = (path.display().to_string(), instance.reader().header());
        let node = header.config.name.to_string();
        let lines = step.map_or_else(Vec::new, |(time, input, effects)| {
            let (node, machine) = (header.config.name.id(), instance.replay().machine());
            let clock = Reading { shows: time, slow_ppm: 0 };
            let step = Step { time, node, clock, input, effects: &effects, machine, ended: None };
            let told = trace::tell(self.names, &step).to_string();
            [told].into_iter().chain(effects.iter().map(|effect| format!("{effect:?}"))).collect()
        });
        match problem {
            Problem::Unreadable(error) => {
                let whole = input - 1;
                return Err(
                    Usage(format!("cannot read {file} after input {whole}: {error}")).into()
                );
            }
            Problem::Diverged(how) if self.is_human() => {
                out.line(&format!("{file}: input {input} of {node}: {how}"));
                if header.version != VERSION {
                    let then = &header.version;
                    out.line(&format!(
                        "  recorded by version {then}, replayed by version {VERSION}"
                    ));
                }
                indented(&lines, out);
            }
            Problem::Diverged(how) => {
                out.object(&Line::Diverged { file, node, input, what: how.to_string(), lines });
            }
            Problem::Violated(Violation { invariant: promise, source, what, .. }) => {
                if self.is_human() {
                    out.line(&format!(
                        "{file}: input {input} of {node} violates a guarantee: {promise}"
                    ));
                    out.line(&format!("  what       {what}"));
                    out.line(&format!("  defined    {source}"));
                    indented(&lines, out);
                } else {
                    out.object(&Line::Violation {
                        file,
                        node,
                        input,
                        promise,
                        source,
                        what,
                        lines,
                    });
                }
            }
        }
        Ok(ExitCode::FAILURE)
    }
}

fn indented(lines: &[String], out: &mut Stdout) {
    for line in lines {
        out.line(&format!("  {line}"));
    }
}
