//! `roundelay sim replay`: repeats recorded runs of real nodes.

use super::stdout::Stdout;
use crate::{INTERRUPTED, args::sim::Replay, json::Object};
use roundelay_core::stack::Stack;
use roundelay_program::{Shutdown, Usage};
use roundelay_sim::{
    NodeNames as _, Step,
    invariant::Violation,
    replay::{Divergence, Failure, History, Problem, Reader, RecordedInstance, RecordedNames},
    sim::Reading,
    trace,
};
use std::{
    error::Error,
    fs::File,
    path::{Path, PathBuf},
    process::ExitCode,
};

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Replays recordings and checks their joint history.
pub(super) fn run(args: &Replay, stop: &Shutdown) -> anyhow::Result<ExitCode> {
    let (names, mut history) = open_all(&args.files)?;
    let out = &mut Stdout::new(args.output.format);
    let finished = run_to_end(&mut history, stop, &mut |step| {
        if args.trace {
            out.step(&names, step);
        }
    });
    match finished {
        Ok(true) => {}
        Ok(false) => return Ok(ExitCode::from(INTERRUPTED)),
        Err(failure) => {
            let instance = &history.instances()[failure.recording];
            let path = &args.files[failure.recording];
            print_failure(*failure, instance, path, &names, out)?;
            return Ok(ExitCode::FAILURE);
        }
    }
    for (instance, path) in history.instances().iter().zip(&args.files) {
        print_instance(instance, path, out);
    }
    print_history(&mut history, &names, out);
    Ok(ExitCode::SUCCESS)
}

/// Replays all inputs. Returns false after an interrupt.
fn run_to_end(
    history: &mut History<Stack, File>,
    stop: &Shutdown,
    on_step: &mut impl FnMut(&Step<'_, Stack>),
) -> Result<bool, Box<Failure>> {
    while history.advance(on_step)? {
        if stop.is_requested() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether changed rules explain a divergence.
fn has_other_rules(instance: &RecordedInstance<Stack, File>, divergence: Divergence) -> bool {
    match divergence {
        Divergence::Input => false,
        // The recording ends with this input, so the recorded node has probably panicked, too.
        Divergence::Panic if instance.reader().is_torn() => false,
        Divergence::Panic | Divergence::Effects => instance.reader().header().version != VERSION,
    }
}

/// Opens recordings and returns their nodes and their joint history.
pub(super) fn open_all(files: &[PathBuf]) -> Result<(RecordedNames, History<Stack, File>), Usage> {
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
    let unreadable = |error: &dyn Error| Usage(format!("cannot read {}: {error}", path.display()));
    let file = File::open(path).map_err(|error| unreadable(&error))?;
    Reader::new(file).map_err(|error| unreadable(&error))
}

/// Reports an instance whose effects match its recording.
fn print_instance(instance: &RecordedInstance<Stack, File>, path: &Path, out: &mut Stdout) {
    let file = path.display().to_string();
    let node = instance.reader().header().config.name.as_str();
    let inputs = instance.replay().inputs();
    let hash = format!("{:016x}", instance.replay().hash());
    let torn = instance.reader().is_torn();

    if out.is_json {
        let event = Object::event("replayed").with("file", file).with("node", node);
        return out.line(event.with("inputs", inputs).with("hash", hash).with("torn", torn));
    }
    let torn = if torn { "; the last entry is incomplete" } else { "" };
    out.line(format!("{file}: replayed {inputs} inputs of {node}, hash {hash} matches{torn}"));
}

/// Reports a history without violations.
fn print_history(history: &mut History<Stack, File>, names: &RecordedNames, out: &mut Stdout) {
    let nodes = history.instances().len();
    let inputs = history.inputs();
    let unmatched = history.unmatched();
    let gap = history.gap();
    let checked = history.checked();
    let whole = gap.map_or(inputs, |gap| gap.inputs);

    if out.is_json {
        let event = Object::event("history").with("nodes", nodes).with("inputs", inputs);
        let event = event.with("unmatched", unmatched).with("whole", whole);
        return out.line(event.with("checked", checked));
    }

    let history = format!("{inputs} inputs in one history");
    let checked = checked.join(", ");
    let Some(gap) = gap else {
        out.line(format!("{history}: all guarantees held"));
        return out.row("checked", checked);
    };
    let first = format!("the first one from {} to {}", names.name(gap.from), names.name(gap.to));
    out.line(format!("{history}: no violation found, but part of the recordings is missing"));
    out.line(format!("  checked until input {whole}: all guarantees"));
    out.line(format!("  checked until the end: {checked}"));
    out.line(format!("  not recorded: the sending of {unmatched} messages, {first}"));
}

/// Reports a divergence or a violation. An unreadable recording is an error instead.
fn print_failure(
    Failure { number: input, step, problem, .. }: Failure,
    instance: &RecordedInstance<Stack, File>,
    path: &Path,
    names: &RecordedNames,
    out: &mut Stdout,
) -> Result<(), Usage> {
    let file = path.display().to_string();
    let header = instance.reader().header();
    let node = header.config.name.as_str();
    let version = &header.version;

    let lines = step.map_or_else(Vec::new, |(time, input, effects)| {
        let node = header.config.name.id();
        let machine = instance.replay().machine();
        let clock = Reading { shows: time, slow_ppm: 0 };
        let step = Step { time, node, clock, input, effects: &effects, machine, ended: None };
        let text = trace::describe(names, &step).to_string();
        [text].into_iter().chain(effects.iter().map(|effect| format!("{effect:?}"))).collect()
    });
    let event =
        |kind| Object::event(kind).with("file", &file).with("node", node).with("input", input);

    match problem {
        Problem::Unreadable(error) => {
            return Err(Usage(format!("cannot read {file} after input {}: {error}", input - 1)));
        }
        Problem::Diverged(how) if out.is_json => {
            let event = event("diverged").with("what", how.to_string()).with("lines", &lines);
            out.line(
                event
                    .with("recorded_by", version)
                    .with("rules_changed", has_other_rules(instance, how)),
            );
        }
        Problem::Diverged(how) => {
            out.line(format!("{file}: input {input} of {node}: {how}"));
            if has_other_rules(instance, how) {
                out.line(format!(
                    "  the rules have changed since version {version} made this recording; replay \
                     it with that version, or read it with `roundelay trace export`"
                ));
            }
        }
        Problem::Violated(Violation { invariant, source, what, .. }) if out.is_json => {
            let event = event("violation").with("promise", invariant).with("source", source);
            out.line(event.with("what", what).with("lines", &lines));
        }
        Problem::Violated(Violation { invariant, source, what, .. }) => {
            out.line(format!("{file}: input {input} of {node} violates a guarantee: {invariant}"));
            out.row("what", what);
            out.row("defined", source);
        }
    }
    if !out.is_json {
        for line in lines {
            out.line(format!("  {line}"));
        }
    }
    Ok(())
}
