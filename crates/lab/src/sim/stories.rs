//! `roundelay sim story`: plays a script. Some scripts are built in.

mod page;

use super::Stdout;
use crate::{
    args::{Format, sim::Story},
    failure::Usage,
};
use roundelay_sim::story::{self, KNOWN, Script, Told, play};
use serde::Serialize;
use std::{fs, process::ExitCode};

/// The built-in script of this name, or the script in this file.
pub(super) fn find(name: &str) -> Result<String, Usage> {
    if let Some(known) = story::find(name) {
        return Ok(known.script().to_owned());
    }
    let text = fs::read_to_string(name).map_err(|error| {
        Usage(format!(
            "{name:?} is neither a story nor a readable file ({error}); `roundelay sim story` lists the stories"
        ))
    })?;
    Ok(format!("{}\n", story::script_of(&text).trim_end()))
}

/// Plays a story and prints its events.
pub(super) fn run(args: &Story, out: &mut Stdout) -> anyhow::Result<ExitCode> {
    let Some(name) = &args.name else {
        list(args.output.format, out);
        return Ok(ExitCode::SUCCESS);
    };
    let text = find(name)?;
    let mut script = Script::parse(&text).map_err(Usage)?;
    if let Some(rule) = &args.without {
        script = script.without(rule).map_err(Usage)?;
    }
    let told = play(&script, &mut |_| ()).map_err(Usage)?;
    if args.output.format == Format::Json {
        print_json(&told, out);
    } else {
        out.line(&format!("{}\n\n{told}", story::comment_of(&text)));
    }
    if let Some(path) = &args.html {
        page::page(name, &text, script.nodes(), &told).write(path)?;
    }
    Ok(if told.failure.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Lists the built-in stories.
fn list(format: Format, out: &mut Stdout) {
    let mut subject = "";
    for known in KNOWN {
        let summary = known.summary();
        if format == Format::Json {
            let (name, subject) = (known.name, known.subject);
            out.object(&Listed { name, subject, summary });
            continue;
        }
        if subject != known.subject {
            subject = known.subject;
            out.line(&format!("{subject}:"));
        }
        out.line(&format!("  {:<22} {summary}", known.name));
    }
}

fn print_json(told: &Told, out: &mut Stdout) {
    for line in told.transcript.lines() {
        let (seconds, text) = line.split_once("s ").unwrap_or_default();
        out.object(&Line { seconds: seconds.parse().unwrap_or_default(), text });
    }
    if let Some(failure) = &told.failure {
        let (promise, source, what) = (failure.promise(), failure.source(), failure.to_string());
        out.object(&Violation { promise, source, what });
    }
    out.object(&Outcome { violations: told.failure.iter().count() });
}

/// A story in the list.
#[derive(Serialize)]
#[serde(tag = "event", rename = "story")]
struct Listed<'a> {
    name: &'a str,
    subject: &'a str,
    summary: String,
}

/// An event.
#[derive(Serialize)]
#[serde(tag = "event", rename = "line")]
struct Line<'a> {
    seconds: f64,
    text: &'a str,
}

/// A violated guarantee.
#[derive(Serialize)]
#[serde(tag = "event", rename = "violation")]
struct Violation<'a> {
    promise: &'a str,
    source: &'a str,
    what: String,
}

/// The end of the story.
#[derive(Serialize)]
#[serde(tag = "event", rename = "result")]
struct Outcome {
    violations: usize,
}
