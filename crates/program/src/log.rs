//! The level, format and destination of log lines.

mod json;

use crate::{
    Usage,
    args::Format,
    text::{escape, escape_lines},
};
use clap::ValueEnum as _;
use json::{Lines, is_json};
use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
};
use tracing::{Level as Severity, level_filters::LevelFilter};
use tracing_subscriber::{
    Registry,
    filter::Targets,
    fmt::{self, writer::BoxMakeWriter},
    prelude::*,
    reload,
};

/// Sets the format of the lines on stderr. The flag overrides the environment.
pub fn set_format(flag: Option<Format>) -> Result<(), Usage> {
    const NAME: &str = "ROUNDELAY_LOG_FORMAT";
    let format = match (flag, variable(NAME)) {
        (Some(format), _) => format,
        (None, Some(value)) => Format::from_str(&value, true)
            .map_err(|_| Usage(format!("{NAME}={value} is invalid; use human or json")))?,
        (None, None) => Format::Human,
    };
    json::choose(format == Format::Json);
    Ok(())
}

/// An error message for stderr, at any log level.
pub fn error(text: &str) -> String {
    if is_json() { json::line(Severity::ERROR, text) } else { format!("error: {}", escape(text)) }
}

/// A note for stderr, at any log level.
pub fn note(text: &str) -> String {
    if is_json() { json::line(Severity::INFO, text) } else { escape_lines(text) }
}

/// Prints an error message on stderr.
pub fn print_error(text: &str) {
    // A closed stderr is ignored.
    let _ = writeln!(io::stderr(), "{}", error(text));
}

/// The target of the agent's log lines, which filters such as `roundelay::agent=debug` name.
pub const TARGET: &str = "roundelay::agent";

/// Makes a writer for each log line.
pub type Writers = Box<dyn Fn() -> Box<dyn io::Write> + Send + Sync>;

/// The log level, which can change while the program runs.
#[derive(Debug)]
pub struct Level(reload::Handle<Targets, Registry>);

impl Level {
    /// Sets the level like `--log`. None restores the default.
    pub fn set(&self, wanted: Option<&str>) -> Result<(), Usage> {
        let reloaded = self.0.reload(filter(wanted)?);
        reloaded.map_err(|error| Usage(format!("cannot change the log level: {error}")))
    }
}

/// Starts logging to stderr, or to the writers `above` an input line. `wanted` overrides the filter
/// in the environment.
pub fn start(wanted: Option<&str>, above: Option<Writers>) -> Result<Level, Usage> {
    let (filter, handle) = reload::Layer::new(filter(wanted)?);
    let is_colored = above.is_none() && io::stderr().is_terminal();
    let writer = above.map_or_else(|| BoxMakeWriter::new(io::stderr), BoxMakeWriter::new);
    let lines = fmt::layer().with_target(false).with_ansi(is_colored).with_writer(writer);
    let lines = lines.log_internal_errors(true).map_event_format(Lines);
    Registry::default().with(filter).with(lines).init();
    Ok(Level(handle))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Parses the wanted level or filter, or else that of the environment.
fn filter(wanted: Option<&str>) -> Result<Targets, Usage> {
    let set = |name: &'static str| Some((name, variable(name)?));
    let wanted = wanted.map(|value| ("--log", value.to_owned()));
    let wanted = wanted.or_else(|| set("ROUNDELAY_LOG")).or_else(|| set("RUST_LOG"));
    let Some((name, value)) = wanted else {
        return Ok(Targets::new().with_default(Severity::WARN));
    };
    // Other programs may share `RUST_LOG`, and a single word may name one of their modules.
    let parsed = if name == "RUST_LOG" { parse_targets(&value) } else { parse_filter(&value) };
    parsed.map_err(|reason| Usage(format!("{name}: {reason}")))
}

/// Parses a level or a filter that is meant for Roundelay.
pub fn parse_filter(value: &str) -> Result<Targets, String> {
    // An unknown word would count as a module name, and nothing would be logged.
    if value.chars().all(char::is_alphanumeric) && value.parse::<LevelFilter>().is_err() {
        return Err(format!("{value:?} is not a log level; use error, warn, info, debug or trace"));
    }
    parse_targets(value)
}

/// Parses a list such as `info,roundelay::agent=debug`.
fn parse_targets(list: &str) -> Result<Targets, String> {
    // Other programs may share `RUST_LOG` and select spans in brackets. Roundelay has no spans.
    let is_relevant = |it: &&str| !it.is_empty() && !it.contains(['[', ']']);
    // A module without a level means all levels.
    let directives = list.split(',').map(|it| it.trim().trim_end_matches('=')).filter(is_relevant);
    let directives: Vec<_> = directives.collect();
    let is_start = |c: char| c.is_alphanumeric() || "-:_".contains(c);
    let parsed = match directives.iter().find(|it| !it.starts_with(is_start)) {
        Some(invalid) => Err(format!("{invalid} is neither a level nor a module")),
        None => directives.join(",").parse::<Targets>().map_err(|error| error.to_string()),
    };
    parsed.map_err(|reason| format!("{list:?} is not a log filter: {reason}; try info"))
}

#[test]
fn filter_accepts_levels_and_modules() {
    let parsed = filter(Some("info, roundelay=,app[request{a=1,b=2}]=trace,")).unwrap();
    assert_eq!(parsed.to_string(), "roundelay=trace,info");
    for invalid in ["roundelay=loud", "loud", "\"debug\"", "*"] {
        assert!(filter(Some(invalid)).is_err(), "{invalid}");
    }
}
