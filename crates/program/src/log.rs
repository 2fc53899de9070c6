//! The level, format and destination of log lines.

mod json;

pub use json::is_json;
pub use roundelay_client::LOG_TARGET as TARGET;

use crate::{
    Usage,
    args::Format,
    text::{escape, escape_lines},
};
use clap::ValueEnum as _;
use json::Lines;
use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
};
use tracing::{Level as Severity, level_filters::LevelFilter};
use tracing_subscriber::{
    EnvFilter, Registry,
    filter::Directive,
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

/// Prints a warning on stderr, at any log level.
pub fn print_warning(text: &str) {
    let line = if is_json() {
        json::line(Severity::WARN, text)
    } else {
        format!("warning: {}", escape(text))
    };
    // A closed stderr is ignored.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints an error message on stderr.
pub fn print_error(text: &str) {
    // A closed stderr is ignored.
    let _ = writeln!(io::stderr(), "{}", error(text));
}

/// Makes a writer for each log line.
pub type Writers = Box<dyn Fn() -> Box<dyn io::Write> + Send + Sync>;

/// The log level, which can change while the program runs.
#[derive(Clone, Debug)]
pub struct Level(reload::Handle<EnvFilter, Registry>);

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

/// Parses a level or a filter that is meant for Roundelay.
pub fn parse_filter(value: &str) -> Result<EnvFilter, String> {
    let value = value.trim();

    // An unknown word would count as a module name, and nothing would be logged.
    if value.chars().all(char::is_alphanumeric) && value.parse::<LevelFilter>().is_err() {
        return Err(format!("{value:?} is not a log level; use error, warn, info, debug or trace"));
    }
    parse_directives(value)
}

fn variable(name: &str) -> Option<String> {
    Some(env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Parses the wanted level or filter, or else that of the environment.
fn filter(wanted: Option<&str>) -> Result<EnvFilter, Usage> {
    let set = |name: &'static str| Some((name, variable(name)?));
    let wanted = wanted.map(|value| ("--log", value.to_owned()));
    let wanted = wanted.or_else(|| set("ROUNDELAY_LOG")).or_else(|| set("RUST_LOG"));
    let Some((name, value)) = wanted else {
        return Ok(EnvFilter::default().add_directive(Severity::WARN.into()));
    };

    // Other programs may share `RUST_LOG`, and a single word may name one of their modules.
    let parsed = if name == "RUST_LOG" { parse_directives(&value) } else { parse_filter(&value) };
    parsed.map_err(|reason| Usage(format!("{name}: {reason}")))
}

/// Parses a list such as `info,roundelay::agent=debug,[{peer}]=trace`.
fn parse_directives(list: &str) -> Result<EnvFilter, String> {
    let texts = split_directives(list);
    let has_brackets = |text: &str| text.contains(['[', ']']);

    // Directives with brackets select only spans and fields, often those of another program.
    let mut filter = EnvFilter::default();
    if texts.iter().all(|text| has_brackets(text)) {
        filter = filter.add_directive(Severity::WARN.into());
    }

    for text in texts {
        match text.parse::<Directive>() {
            Ok(directive) => filter = filter.add_directive(directive),
            // Such a directive may be meant for another program, so a faulty one must not keep this one from starting.
            Err(_) if has_brackets(text) => {}
            Err(error) => {
                return Err(format!("{list:?} is not a log filter: {text}: {error}; try info"));
            }
        }
    }
    Ok(filter)
}

/// Splits a list at its commas, except for those between the fields in brackets.
fn split_directives(list: &str) -> Vec<&str> {
    let mut is_in_brackets = false;
    let is_separator = |character| {
        match character {
            '[' => is_in_brackets = true,
            ']' => is_in_brackets = false,
            _ => {}
        }
        character == ',' && !is_in_brackets
    };
    list.split(is_separator).map(str::trim).filter(|text| !text.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};
    use tracing::{Event, Subscriber, debug, warn};
    use tracing_subscriber::layer::{Context, Layer};

    /// Collects the targets of events.
    struct Seen(Arc<Mutex<Vec<&'static str>>>);

    impl<S: Subscriber> Layer<S> for Seen {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            self.0.lock().unwrap().push(event.metadata().target());
        }
    }

    /// The events that pass a filter, out of one warning and two debug lines.
    fn passed(filter: &str) -> Vec<&'static str> {
        let seen = Arc::default();
        let filter = parse_filter(filter).unwrap();
        let subscriber = Registry::default().with(filter).with(Seen(Arc::clone(&seen)));

        tracing::subscriber::with_default(subscriber, || {
            warn!(target: "roundelay::security", "a warning");
            debug!(target: "roundelay::agent", "a detail");
            debug!(target: "roundelay::transport", peer = "web2", "a detail about a peer");
        });
        seen.lock().unwrap().clone()
    }

    #[test]
    fn filters_select_levels_modules_and_fields() {
        let warning = "roundelay::security";
        let detail = "roundelay::agent";
        let about_peer = "roundelay::transport";

        assert!(passed("error").is_empty());
        assert_eq!(passed("warn, roundelay::agent=debug,"), [warning, detail]);
        assert_eq!(passed("error,roundelay="), [warning, detail, about_peer]);
        assert_eq!(passed("error,[{peer}]=debug"), [about_peer]);
        assert_eq!(passed("roundelay[{peer}]=debug"), [warning, about_peer]);

        // The spans of another program do not silence warnings.
        assert_eq!(passed("app[request{id=1}]=trace"), [warning]);
        assert_eq!(passed("app[request{a=1,b=2,c=3}]=trace"), [warning]);
    }

    #[test]
    fn invalid_filters_are_refused() {
        let reason = |text| parse_filter(text).unwrap_err();
        assert!(reason("loud").starts_with("\"loud\" is not a log level; use error, warn"));
        for invalid in ["roundelay=loud", "\"debug\"", "*"] {
            assert!(reason(invalid).contains("is not a log filter"), "{invalid}");
        }

        assert!(parse_directives("loud").is_ok(), "in RUST_LOG, a word may name a module");
    }
}
