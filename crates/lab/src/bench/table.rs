//! The result of a benchmark for people: a table in the terminal, or a page.

use crate::page::{Page, Span, spans};
use roundelay_program::output::{Columns, grouped};
use serde_json::{Map, Value};
use std::iter;

/// Rows with a label and times, aligned by column.
pub(super) struct Table {
    title: String,
    head: &'static [&'static str],
    rows: Vec<(&'static str, Vec<f64>)>,
    notes: Vec<(&'static str, String)>,
}

impl Table {
    pub(super) fn new(title: String, head: &'static [&'static str]) -> Self {
        Self { title, head, rows: Vec::new(), notes: Vec::new() }
    }

    /// Adds a row of times in microseconds.
    pub(super) fn times(mut self, label: &'static str, times: &[f64]) -> Self {
        self.rows.push((label, times.to_vec()));
        self
    }

    /// Adds a line of text below the columns.
    pub(super) fn note(mut self, label: &'static str, text: impl Into<String>) -> Self {
        self.notes.push((label, text.into()));
        self
    }

    /// The whole table, without a final line break.
    pub(super) fn text(&self) -> String {
        let head = self.head.iter().map(|&title| title.to_owned());
        let mut rows = vec![row("", head)];
        for (label, times) in &self.rows {
            rows.push(row(label, times.iter().copied().map(format_time)));
        }

        // Only the label of a note is in a column.
        let labels: Vec<_> = self.notes.iter().map(|&(label, _)| vec![label.to_owned()]).collect();
        let columns = Columns::of(&[rows.as_slice(), &labels].concat()).right_aligned_from(1);

        let mut lines = vec![self.title.clone()];
        for row in &rows {
            lines.push(format!("  {}", columns.line(row)));
        }
        for (label, (_, text)) in labels.iter().zip(&self.notes) {
            lines.push(format!("  {}  {text}", columns.line(label)));
        }
        lines.join("\n")
    }

    /// The same figures as a page, with all fields of the result and the violations.
    pub(super) fn page(&self, fields: &Map<String, Value>, violations: &[String]) -> Page {
        let about = "Measured on one machine. The guarantees were checked in the same run.";
        let mut page = Page::new(&self.title, about);
        for what in violations {
            page.alarm(what);
        }

        let mut latencies = Vec::new();
        for (name, times) in &self.rows {
            // A time of zero was not measured.
            let times = times.iter().zip(self.head).filter(|(time, _)| **time > 0.0);
            let points = times.map(|(&time, head)| (time, format!("{head} {}", format_time(time))));
            latencies.push(Span { name, points: points.collect() });
        }
        latencies.retain(|span| !span.points.is_empty());
        if !latencies.is_empty() {
            page.charts(&[spans("Latency", &latencies, |power| format_time(10_f64.powi(power)))]);
        }

        page.table(false, &[], self.notes.iter().map(|(label, text)| [*label, text]));
        page.heading("All figures (the help of the benchmark defines the fields)");
        let text = |value: &Value| match value.as_f64() {
            Some(number) if value.is_f64() => format!("{number:.3}"),
            _ => value.to_string(),
        };
        let rows = fields.iter().map(|(name, value)| [name.clone(), text(value)]);
        page.table(false, &["field", "value"], rows);
        page
    }
}

fn row(label: &str, cells: impl Iterator<Item = String>) -> Vec<String> {
    iter::once(label.to_owned()).chain(cells).collect()
}

/// Formats a time in microseconds with a suitable unit.
fn format_time(time: f64) -> String {
    match time {
        time if time < 1000.0 => format!("{time:.1} us"),
        time if time < 1e6 => format!("{:.2} ms", time / 1e3),
        time => format!("{:.2} s", time / 1e6),
    }
}

/// Formats a number with thousands separators and without insignificant digits.
pub(super) fn number(value: f64) -> String {
    if value < 100.0 { format!("{value:.2}") } else { grouped(value.round() as u64) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let table = Table::new("lock: 3 nodes".into(), &["p50", "p99"])
            .times("hand-off", &[9.26, 1234.0])
            .times("wait", &[100.0, 2.5e6])
            .note("rate", format!("{} a second", number(1_234_567.8)));
        let expected = "\
lock: 3 nodes
                 p50      p99
  hand-off    9.3 us  1.23 ms
  wait      100.0 us   2.50 s
  rate      1,234,568 a second";
        assert_eq!(table.text(), expected);
    }

    #[test]
    fn numbers_are_readable() {
        assert_eq!([0.5, 99.0, 100.0, 1000.0].map(number), ["0.50", "99.00", "100", "1,000"]);
    }
}
