//! Log lines as JSON objects.

use crate::text::to_json;
use serde::Serialize;
use serde_json::{Map, Value};
use std::{
    fmt,
    sync::atomic::{AtomicBool, Ordering},
};
use tracing::{
    Event, Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    fmt::{
        FmtContext, FormatEvent, FormatFields,
        format::Writer,
        time::{FormatTime as _, SystemTime},
    },
    registry::LookupSpan,
};

/// The target of lines that do not come from the log.
const PROGRAM: &str = "roundelay";

/// Whether each line on stderr is a JSON object.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Chooses whether each line is a JSON object from now on.
pub(super) fn choose(is_json: bool) {
    IS_JSON.store(is_json, Ordering::Relaxed);
}

/// Whether each line on stderr has to be a JSON object.
pub fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// Writes JSON if chosen, or else the format of `F`.
pub(super) struct Lines<F>(pub(super) F);

impl<S, N, F> FormatEvent<S, N> for Lines<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if !is_json() {
            return self.0.format_event(context, writer, event);
        }

        let mut parts = Parts::default();
        event.record(&mut parts);
        let metadata = event.metadata();
        let target = parts.target.as_deref().unwrap_or(metadata.target());
        writeln!(writer, "{}", object(*metadata.level(), target, &parts.message, &parts.fields))
    }
}

/// A line that does not come from the log.
pub(super) fn line(level: Level, message: &str) -> String {
    object(level, PROGRAM, message, &Map::new())
}

fn object(level: Level, target: &str, message: &str, fields: &Map<String, Value>) -> String {
    #[derive(Serialize)]
    struct Line<'a> {
        time: String,
        level: String,
        target: &'a str,
        message: &'a str,
        #[serde(skip_serializing_if = "Map::is_empty")]
        fields: &'a Map<String, Value>,
    }

    let mut time = String::new();
    // Writing to a string cannot fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    to_json(&Line { time, level: level.as_str().to_lowercase(), target, message, fields })
}

/// The parts of an event.
#[derive(Default)]
struct Parts {
    message: String,
    fields: Map<String, Value>,
    /// The target of events from the `log` crate.
    target: Option<String>,
}

impl Parts {
    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            ("log.target", Value::String(target)) => self.target = Some(target),
            (name, _) if name.starts_with("log.") => {}
            (name, value) => drop(self.fields.insert(name.to_owned(), value)),
        }
    }
}

impl Visit for Parts {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        let text = "a\x1b[2Jb\r\n\u{9b}31m\u{202e}\"x";
        let mut fields = Map::new();
        fields.insert("peer".into(), text.into());

        let line = object(Level::WARN, "roundelay::transport", text, &fields);
        assert!(line.is_ascii() && !line.contains(char::is_control), "{line:?}");

        let line: Value = serde_json::from_str(&line).unwrap();
        assert_eq!((&line["message"], &line["fields"]["peer"]), (&text.into(), &text.into()));
        assert_eq!([&line["level"], &line["target"]], ["warn", "roundelay::transport"]);
        let time = line["time"].as_str().unwrap();
        assert!(time.starts_with("20") && time.ends_with('Z'), "{time}");
    }
}
