//! Space-time diagrams: a vertical line for each node, time runs downwards, and messages are
//! arrows.

#![expect(clippy::cast_precision_loss, reason = "coordinates in a drawing")]

use crate::page::{color, escape};
use roundelay_core::{id::Name, time::Time};
use roundelay_sim::story::Played;
use std::{collections::BTreeMap, fmt::Write as _};

/// The position of the first node, and the distance between two nodes.
const LEFT: f64 = 90.0;
const COLUMN_WIDTH: f64 = 120.0;
/// The height of a line of text, and of a moment without text.
const LINE_HEIGHT: f64 = 19.0;
const GAP_HEIGHT: f64 = 9.0;
/// Longer texts are cut off.
const CHARS_MAX: usize = 100;
const CHAR_WIDTH: f64 = 6.7;

/// A line of the transcript.
struct Row<'a> {
    /// In milliseconds.
    time: u64,
    text: &'a str,
    y: f64,
}

/// Draws a transcript, with its lines beside the diagram.
pub(super) fn diagram(nodes: &[Name], run: &Played) -> String {
    let mut rows: Vec<Row<'_>> = run.transcript.lines().map(row).collect();
    let (moments, height) = lay_out(&mut rows, run);
    let text_x = node_x(nodes.len()) - COLUMN_WIDTH / 2.0;
    let width = text_x + CHAR_WIDTH * (CHARS_MAX + 2) as f64;
    let mut svg = format!(
        "<figure><svg width=\"{width:.0}\" height=\"{height:.0}\" viewBox=\"0 0 {width:.0} {height:.0}\" \
         role=\"img\" aria-label=\"Diagram of the messages between the nodes; the text beside it lists the same events\">\n"
    );
    for (at, name) in nodes.iter().enumerate() {
        let (x, color) = (node_x(at), color(at));
        let _ = writeln!(
            svg,
            "<path d=\"M{x} 24V{height:.0}\" stroke=\"{color}\" stroke-width=\"2\" opacity=\".35\"/>\
             <text x=\"{x}\" y=\"15\" text-anchor=\"middle\" style=\"font-weight:600;fill:{color}\">{}</text>",
            escape(name.as_str())
        );
    }
    let column = |id| nodes.iter().position(|name| name.id() == id).unwrap_or(0);
    for arrow in &run.arrows {
        let from = (node_x(column(arrow.from)), rows[arrow.line].y);
        let to = node_x(column(arrow.to));
        let end = arrow.arrived.map(|at| (to, moments[&millis(at)]));
        svg.push_str(&draw_arrow(from, to, end, color(column(arrow.from))));
    }
    let mut before = None;
    for row in &rows {
        write_row(row, before.replace(row.time) != Some(row.time), nodes, text_x, &mut svg);
    }
    svg + "</svg></figure>\n"
}

fn node_x(index: usize) -> f64 {
    LEFT + COLUMN_WIDTH * index as f64
}

/// Parses a line like `1.010s p1 ! granted default, fence 1`.
fn row(line: &str) -> Row<'_> {
    let (time, text) = line.split_once("s ").unwrap_or_default();
    let (seconds, thousandths) = time.split_once('.').unwrap_or_default();
    let number = |text: &str| text.parse::<u64>().unwrap_or_default();
    Row { time: number(seconds) * 1000 + number(thousandths), text, y: 0.0 }
}

fn millis(time: Time) -> u64 {
    time.as_nanos() / 1_000_000
}

/// Assigns a position to each line and moment. Times without events take no space. Returns the
/// positions of the moments and the end of the diagram.
fn lay_out(rows: &mut [Row<'_>], run: &Played) -> (BTreeMap<u64, f64>, f64) {
    let arrivals = run.arrows.iter().filter_map(|arrow| arrow.arrived).map(millis);
    let mut moments: BTreeMap<u64, f64> = arrivals.map(|at| (at, 0.0)).collect();
    moments.extend(rows.iter().map(|row| (row.time, 0.0)));
    let (mut y, mut rows) = (40.0, rows.iter_mut().peekable());
    for (time, height) in &mut moments {
        *height = y;
        let mut lines = 0;
        while let Some(row) = rows.next_if(|row| row.time == *time) {
            (row.y, lines) = (y + LINE_HEIGHT * f64::from(lines), lines + 1);
        }
        y += if lines == 0 { GAP_HEIGHT } else { LINE_HEIGHT * f64::from(lines) };
    }
    (moments, y + 6.0)
}

/// Draws an arrow to the arrival of a message, or half of it if the message is lost.
fn draw_arrow(from: (f64, f64), to: f64, end: Option<(f64, f64)>, color: &str) -> String {
    let ((x1, y1), lost) = (from, end.is_none());
    let (x2, y2) = end.unwrap_or((f64::midpoint(x1, to), y1 + LINE_HEIGHT / 2.0));
    let length = (x2 - x1).hypot(y2 - y1).max(1.0);
    let (dx, dy) = ((x2 - x1) / length, (y2 - y1) / length);
    let head = if lost {
        format!("M{:.1} {:.1}l8 8m0 -8l-8 8", x2 - 4.0, y2 - 4.0)
    } else {
        let (x, y) = (x2 - 9.0 * dx, y2 - 9.0 * dy);
        let (sx, sy) = (-4.0 * dy, 4.0 * dx);
        format!("M{:.1} {:.1}L{x2:.1} {y2:.1}L{:.1} {:.1}", x + sx, y + sy, x - sx, y - sy)
    };
    let dashes = if lost { " stroke-dasharray=\"4 3\"" } else { "" };
    format!(
        "<path d=\"M{x1:.1} {y1:.1}L{x2:.1} {y2:.1}\" stroke=\"{color}\" stroke-width=\"1.6\"{dashes}/>\
         <path d=\"{head}\" stroke=\"{color}\" stroke-width=\"1.6\" fill=\"none\"/>\n"
    )
}

/// Writes a line of the transcript and marks its node, or all nodes that a fault names.
fn write_row(row: &Row<'_>, with_time: bool, nodes: &[Name], text_x: f64, svg: &mut String) {
    let y = row.y + 4.0;
    if with_time {
        let time = format!("{}.{:03}", row.time / 1000, row.time % 1000);
        let _ = write!(
            svg,
            "<text x=\"56\" y=\"{y:.1}\" text-anchor=\"end\" opacity=\".65\">{time}</text>"
        );
    }
    let is_fault = row.text.starts_with('~');
    let mut words = row.text.split(' ');
    let (first, kind) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    for (at, name) in nodes.iter().enumerate() {
        let (x, color, name) = (node_x(at), color(at), name.as_str());
        let is_named = row.text.split([' ', ',']).any(|word| word == name);
        let y = row.y;
        let _ = match kind {
            _ if first != name && !(is_fault && is_named) => Ok(()),
            _ if is_fault => write!(
                svg,
                "<path d=\"M{:.1} {:.1}l10 10m0 -10l-10 10\" stroke=\"#c0392b\" stroke-width=\"2.5\"/>",
                x - 5.0,
                y - 5.0
            ),
            "?" => write!(
                svg,
                "<circle cx=\"{x}\" cy=\"{y:.1}\" r=\"4.5\" stroke=\"{color}\" stroke-width=\"2\" fill=\"Canvas\"/>"
            ),
            "!" => write!(svg, "<circle cx=\"{x}\" cy=\"{y:.1}\" r=\"5\" fill=\"{color}\"/>"),
            _ => write!(svg, "<circle cx=\"{x}\" cy=\"{y:.1}\" r=\"2.5\" fill=\"{color}\"/>"),
        };
    }
    let mut text: String = row.text.chars().take(CHARS_MAX).collect();
    let mut tooltip = String::new();
    if text.len() < row.text.len() {
        text.push('…');
        tooltip = format!("<title>{}</title>", escape(row.text));
    }
    let weight = if kind == "!" || is_fault { "600" } else { "400" };
    let _ = writeln!(
        svg,
        "<text x=\"{text_x:.1}\" y=\"{y:.1}\" style=\"font:{weight} 11px ui-monospace,monospace\">{}{tooltip}</text>",
        escape(&text)
    );
}
