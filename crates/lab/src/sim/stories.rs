//! `roundelay sim story`: plays a script. Some scripts are built in.

use super::{diagram::diagram, stdout::Stdout};
use crate::{args::sim::Story, json::Object, page::Page};
use roundelay_core::id::Name;
use roundelay_lecture::lesson::Lesson;
use roundelay_program::{Usage, files};
use roundelay_sim::story::{
    self, KNOWN, Played, Script,
    film::{Ending, Film},
    play,
};
use std::{path::Path, process::ExitCode};

/// The built-in script of this name, the script in this file, or that of this lesson.
pub(super) fn find(name: &str) -> Result<String, Usage> {
    if let Some(known) = story::find(name) {
        return Ok(known.script().to_owned());
    }
    if let Some(lesson) = Lesson::find(name).filter(|_| !Path::new(name).is_file()) {
        return Ok(lesson.script.to_owned());
    }

    let text = files::read_text(name.as_ref()).map_err(|error| {
        Usage(format!(
            "{name:?} is neither a story nor a readable file ({error}); `roundelay sim story` lists the stories"
        ))
    })?;
    Ok(format!("{}\n", story::script_of(&text).trim_end()))
}

/// Plays a story and prints its events.
pub(super) fn run(args: &Story) -> anyhow::Result<ExitCode> {
    let out = &mut Stdout::new(args.output.format);
    let Some(name) = &args.name else {
        list(out);
        return Ok(ExitCode::SUCCESS);
    };
    let text = find(name)?;
    let mut script = Script::parse(&text).map_err(Usage)?;
    if let Some(rule) = &args.without {
        script = script.without(rule).map_err(Usage)?;
    }
    let outcome = play(&script, &mut |_| ()).map_err(Usage)?;

    // The comment of a story describes its run with all rules.
    let comment = match script.missing_rule().filter(|_| args.without.is_some()) {
        Some(rule) => format!("# Left out: {}", rule.statement),
        None => story::comment_of(&text),
    };
    let harm = script.missing_rule().and_then(|_| harm(&script));

    if out.is_json {
        print_json(&outcome, out);
    } else {
        out.line(format!("{comment}\n\n{outcome}"));
        if let Some(harm) = &harm {
            out.line(format!("  result   {harm}"));
        }
    }
    if let Some(path) = &args.html {
        page(name, &comment, &text, script.nodes(), &outcome, harm).write(path)?;
    }
    Ok(super::exit_code(outcome.failure.is_none()))
}

/// Says in plain words what a missing rule leads to.
fn harm(script: &Script) -> Option<String> {
    Some(Film::of(script, Ending::AtHarm).ok()?.harm?.text)
}

fn list(out: &mut Stdout) {
    let mut subject = "";
    for known in KNOWN {
        let summary = known.summary();
        if out.is_json {
            let event =
                Object::event("story").with("name", known.name).with("subject", known.subject);
            out.line(event.with("summary", summary));
            continue;
        }
        if subject != known.subject {
            subject = known.subject;
            out.line(format!("{subject}:"));
        }
        out.line(format!("  {:<22} {summary}", known.name));
    }
}

fn print_json(outcome: &Played, out: &mut Stdout) {
    for line in outcome.transcript.lines() {
        let (seconds, text) = line.split_once("s ").unwrap_or_default();
        let seconds: f64 = seconds.parse().unwrap_or_default();
        out.line(Object::event("line").with("seconds", seconds).with("text", text));
    }
    if let Some(failure) = &outcome.failure {
        let event = Object::event("violation").with("promise", failure.property());
        out.line(event.with("source", failure.source()).with("what", failure.to_string()));
    }
    out.line(Object::event("result").with("violations", outcome.failure.iter().count()));
}

/// Creates a page with the description, the diagram and the script of a story.
fn page(
    name: &str,
    comment: &str,
    script: &str,
    nodes: &[Name],
    outcome: &Played,
    harm: Option<String>,
) -> Page {
    let lines = comment.lines().map(|line| line.trim_start_matches('#').trim());
    let mut page = Page::new(name, &lines.collect::<Vec<_>>().join(" "));
    if let Some(failure) = &outcome.failure {
        page.alarm(&format!(
            "A guarantee is violated: {}",
            harm.unwrap_or_else(|| failure.to_string())
        ));
    }

    page.charts(&[diagram(nodes, outcome)]);
    page.heading("Script");
    let instructions = script.lines().skip_while(|line| line.starts_with('#'));
    let code: Vec<&str> = comment.lines().chain(instructions).collect();
    page.code(code.join("\n").trim_end());
    page
}
