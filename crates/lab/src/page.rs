//! Reports as HTML pages. Each page is one file that contains its charts, needs no server and can
//! be printed.

#![expect(clippy::cast_precision_loss, reason = "coordinates in a drawing")]

use roundelay_program::{Usage, output};
use std::{fmt::Write as _, fs, path::Path};

/// Colors that are easy to tell apart in light and dark mode. Red, amber and green are missing,
/// because they mean states.
const COLORS: [&str; 7] =
    ["#3564b8", "#a23b8f", "#0b8a9e", "#767676", "#7a52cc", "#5aa0e0", "#d07fc4"];
/// The inner size of a chart.
const WIDTH: f64 = 450.0;
const HEIGHT: f64 = 220.0;
/// The start of bars and spans, to the right of their names.
const LEFT: f64 = 130.0;

const STYLE: &str = "
/* The look of the dashboard. */
:root{color-scheme:light dark;--paper:light-dark(#f6f4ef,#0f1118);--card:light-dark(#fffefb,#181b25);
--line:light-dark(#e3dfd5,#2a2f3d);--ink:light-dark(#24222b,#eceaf2);--soft:light-dark(#6b6775,#9c9bb0)}
body{font:15px/1.5 ui-sans-serif,system-ui,\"Segoe UI\",\"Helvetica Neue\",\"DejaVu Sans\",sans-serif;
max-width:73.5rem;box-sizing:border-box;margin:2.4rem auto;padding:0 1.2rem;background:var(--paper);color:var(--ink)}
h1{margin:0;font-size:1.7rem;letter-spacing:-.02em}h1+p{margin:.4rem 0 1rem;max-width:60rem;color:var(--soft)}
h2{margin:2rem 0 .7rem;font-size:1.15rem}
pre,table,figure{background:var(--card);border:1px solid var(--line);border-radius:14px}
pre{margin:0 0 1rem;padding:.7rem 1.1rem;font:13px/1.6 ui-monospace,monospace;white-space:pre-wrap;overflow-wrap:anywhere}
table{display:block;width:fit-content;max-width:100%;overflow-x:auto;border-collapse:collapse;padding:.5rem 1.1rem}
td,th{padding:.35rem 1.6rem .35rem 0;text-align:right;border-bottom:1px solid var(--line);font-variant-numeric:tabular-nums}
th{font-weight:500;font-size:.85rem;color:var(--soft)}tr:last-child td{border:0}td:last-child,th:last-child{padding-right:0}
td:first-child,th:first-child,.text td,.text th{text-align:left}td:first-child{font-weight:600}
table:not(.text) td{white-space:nowrap}
.charts{display:flex;flex-wrap:wrap;gap:1rem;margin:1rem 0}
figure{margin:0;padding:1rem 1.2rem;break-inside:avoid;max-width:100%;box-sizing:border-box;overflow-x:auto}
figcaption{margin-bottom:.6rem}svg{max-width:100%;height:auto}svg text{fill:currentColor;font-size:11px}
.bad{color:light-dark(#c4314b,#ff7d90);font-weight:600}
@media (max-width:700px){svg{max-width:none}}
@media screen and (prefers-color-scheme:dark){svg{filter:brightness(1.4)}}
@media print{body{margin:0;font-size:11px;background:none}*{print-color-adjust:exact}}
";

/// A page under construction.
pub(crate) struct Page(String);

impl Page {
    /// Starts a page with a title, a description and the command line of this process.
    pub(crate) fn new(title: &str, about: &str) -> Self {
        let title = escape(title);
        let about = escape(about);
        let mut page = Self(format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
             <style>{STYLE}</style>\n<h1>{title}</h1>\n<p>{about}</p>\n"
        ));
        page.code(&command_line());
        page
    }

    pub(crate) fn heading(&mut self, text: &str) {
        let _ = writeln!(self.0, "<h2>{}</h2>", escape(text));
    }

    /// Adds a paragraph that reports a problem.
    pub(crate) fn alarm(&mut self, text: &str) {
        let _ = writeln!(self.0, "<p class=\"bad\">{}</p>", escape(text));
    }

    /// Adds preformatted text.
    pub(crate) fn code(&mut self, text: &str) {
        let _ = writeln!(self.0, "<pre>{}</pre>", escape(text));
    }

    /// Adds a table. With `numbers`, all columns but the first are aligned to the right.
    pub(crate) fn table(
        &mut self,
        numbers: bool,
        head: &[&str],
        rows: impl IntoIterator<Item = impl IntoIterator<Item = impl AsRef<str>>>,
    ) {
        self.0.push_str(if numbers { "<table>" } else { "<table class=\"text\">" });
        for (at, cell) in head.iter().enumerate() {
            let _ = write!(self.0, "{}<th>{}", if at == 0 { "<tr>" } else { "" }, escape(cell));
        }
        for row in rows {
            self.0.push_str("\n<tr>");
            for cell in row {
                let _ = write!(self.0, "<td>{}", escape(cell.as_ref()));
            }
        }
        self.0.push_str("\n</table>\n");
    }

    /// Adds charts, side by side if there is room.
    pub(crate) fn charts(&mut self, charts: &[String]) {
        let _ = writeln!(self.0, "<div class=\"charts\">\n{}</div>", charts.concat());
    }

    pub(crate) fn write(self, path: &Path) -> Result<(), Usage> {
        fs::write(path, self.0 + "</html>\n")
            .map_err(|error| Usage(format!("cannot write {}: {error}", path.display())))
    }
}

/// The command line of this process, as typed in a shell.
fn command_line() -> String {
    let arguments = std::env::args_os().skip(1);
    arguments.fold("roundelay".into(), |line, word| {
        line + " " + &output::shell_word(&word.to_string_lossy())
    })
}

/// A line of a chart.
pub(crate) struct Line<'a> {
    pub(crate) name: &'a str,
    pub(crate) points: Vec<(f64, f64)>,
}

/// Draws lines over a common axis from 0 to the largest value.
pub(crate) fn curves(title: &str, x_unit: &str, y_unit: &str, lines: &[Line<'_>]) -> String {
    let points = || lines.iter().flat_map(|line| &line.points);
    let x_max = round_end(points().map(|point| point.0).fold(1.0, f64::max));
    let y_max = round_end(points().map(|point| point.1).fold(1.0, f64::max));
    let mut svg = frame(title, HEIGHT + 60.0 + 16.0 * lines.len().div_ceil(4) as f64);
    for quarter in 0..=4 {
        let part = f64::from(quarter) / 4.0;
        let x = 50.0 + part * WIDTH;
        let y = 20.0 + HEIGHT * (1.0 - part);
        let _ = writeln!(svg, "<path d=\"M50 {y:.0}h{WIDTH}\" stroke=\"#8884\"/>");
        svg += &label(44.0, y + 4.0, "end", &format!("{:.0}", part * y_max));
        svg += &label(x, 36.0 + HEIGHT, "middle", &format!("{:.0}", part * x_max));
    }
    svg += &label(50.0, 12.0, "start", y_unit);
    svg += &label(50.0 + WIDTH, 50.0 + HEIGHT, "end", x_unit);
    for (at, line) in lines.iter().enumerate() {
        let mut path = String::new();
        for (x, y) in &line.points {
            let x = 50.0 + x / x_max * WIDTH;
            let y = 20.0 + HEIGHT * (1.0 - y / y_max);
            let _ = write!(path, "{}{x:.1} {y:.1}", if path.is_empty() { 'M' } else { 'L' });
        }
        let color = color(at);
        let _ = writeln!(
            svg,
            "<path d=\"{path}\" fill=\"none\" stroke=\"{color}\" stroke-width=\"2\"/>"
        );
        svg.push_str(&legend(at, line.name));
    }
    svg + "</svg></figure>\n"
}

/// Returns an end of an axis that covers `largest` and whose quarters are round numbers.
fn round_end(largest: f64) -> f64 {
    let quarter = (largest / 4.0).max(1.0);
    let power = 10_f64.powf(quarter.log10().floor());
    let round = [1.0, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0].map(|digit| digit * power);
    let fits = |end: &f64| *end >= quarter * 0.999_999 && end.fract() == 0.0;
    4.0 * round.into_iter().find(fits).unwrap_or(quarter)
}

fn legend(at: usize, name: &str) -> String {
    let x = 50.0 + 130.0 * (at % 4) as f64;
    let y = 57.0 + HEIGHT + 16.0 * (at / 4) as f64;
    let color = color(at);
    format!("<rect x=\"{x}\" y=\"{y}\" width=\"10\" height=\"10\" fill=\"{color}\"/>")
        + &label(x + 14.0, y + 9.0, "start", name)
}

/// A text in a chart. `anchor` is its part at `x`: `start`, `middle` or `end`.
fn label(x: f64, y: f64, anchor: &str, text: &str) -> String {
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{}</text>\n", escape(text))
}

/// A bar of a chart.
pub(crate) struct Bar {
    pub(crate) name: String,
    /// The lengths of its parts. All but the first are pale.
    pub(crate) parts: Vec<f64>,
    /// The text to the right of the bar.
    pub(crate) text: String,
}

/// Draws bars from 0, one below the other.
pub(crate) fn bars(title: &str, bars: &[Bar]) -> String {
    let longest = bars.iter().map(|bar| bar.parts.iter().sum()).fold(f64::MIN_POSITIVE, f64::max);
    let scale = (WIDTH - LEFT - 30.0) / longest;
    let mut svg = frame(title, 24.0 + 26.0 * bars.len() as f64);
    for (at, bar) in bars.iter().enumerate() {
        let mut x = LEFT;
        let y = 14.0 + 26.0 * at as f64;
        let color = color(at);
        svg += &label(0.0, y + 13.0, "start", &bar.name);
        for (index, part) in bar.parts.iter().enumerate() {
            let width = part * scale;
            let opacity = if index == 0 { "1" } else { ".4" };
            let _ = write!(
                svg,
                "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"18\" fill=\"{color}\" \
                 opacity=\"{opacity}\"/>"
            );
            x += width;
        }
        svg += &label(x + 6.0, y + 13.0, "start", &bar.text);
    }
    svg + "</svg></figure>\n"
}

/// Points from the first to the last, joined by a line.
pub(crate) struct Span<'a> {
    pub(crate) name: &'a str,
    /// Positive values in ascending order, each with its label.
    pub(crate) points: Vec<(f64, String)>,
}

/// Draws spans over a logarithmic axis. `unit` formats a power of ten.
pub(crate) fn spans(title: &str, spans: &[Span<'_>], unit: impl Fn(i32) -> String) -> String {
    let values = || spans.iter().flat_map(|span| &span.points).map(|(value, _)| value.log10());
    let first = values().fold(f64::INFINITY, f64::min).floor();
    let last = values().fold(first + 1.0, f64::max).ceil();
    let to_x = |log: f64| LEFT + (log - first) / (last - first) * (WIDTH - LEFT + 30.0);
    let height = 10.0 + 50.0 * spans.len() as f64;
    let mut svg = frame(title, height + 20.0);
    for power in first as i32..=last as i32 {
        let x = to_x(power.into());
        let _ = write!(svg, "<path d=\"M{x:.0} 6V{height:.0}\" stroke=\"#8884\"/>");
        svg += &label(x, height + 14.0, "middle", &unit(power));
    }
    for (at, span) in spans.iter().enumerate() {
        let y = 34.0 + 50.0 * at as f64;
        let color = color(at);
        svg += &label(0.0, y + 4.0, "start", span.name);
        if let (Some(first), Some(last)) = (span.points.first(), span.points.last()) {
            let (from, to) = (to_x(first.0.log10()), to_x(last.0.log10()));
            let _ = write!(
                svg,
                "<path d=\"M{from:.1} {y}H{to:.1}\" stroke=\"{color}\" stroke-width=\"3\" opacity=\".4\"/>"
            );
        }
        for (index, (value, text)) in span.points.iter().enumerate() {
            // Labels alternate between above and below, since points may be close together.
            let x = to_x(value.log10());
            let offset = if index % 2 == 0 { -10.0 } else { 18.0 };
            let _ = write!(svg, "<circle cx=\"{x:.1}\" cy=\"{y}\" r=\"5\" fill=\"{color}\"/>");
            svg += &label(x, y + offset, "middle", text);
        }
    }
    svg + "</svg></figure>\n"
}

fn frame(title: &str, height: f64) -> String {
    let title = escape(title);
    let width = WIDTH + 70.0;
    format!(
        "<figure><figcaption><b>{title}</b></figcaption>\
         <svg width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" role=\"img\" \
         aria-label=\"{title}\">\n"
    )
}

/// The color of a line, bar or node.
pub(crate) fn color(index: usize) -> &'static str {
    COLORS[index % COLORS.len()]
}

/// Escapes text for HTML, including attribute values. As on a terminal, no character of it can
/// reverse the words after it.
pub(crate) fn escape(text: &str) -> String {
    let lines: Vec<String> = text.lines().map(output::escape).collect();
    let text = lines.join("\n").replace('&', "&amp;").replace('<', "&lt;");
    text.replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_end_at_round_numbers() {
        let cases = [(1.0, 4.0), (5.0, 8.0), (14.0, 16.0), (100.0, 100.0), (3922.0, 4000.0)];
        for (largest, end) in cases {
            assert!((round_end(largest) - end).abs() < 1e-6, "{largest}: {}", round_end(largest));
        }
    }

    #[test]
    fn texts_are_escaped() {
        let hostile = "<script>\"&\u{202e}";
        let mut page = Page::new(hostile, hostile);
        page.code(hostile);
        page.heading(hostile);
        page.alarm(hostile);
        page.table(true, &[hostile], [[hostile]]);
        let name = hostile;
        let text = hostile.to_owned();
        page.charts(&[
            curves(hostile, "ms", "%", &[Line { name, points: vec![(0.0, 0.0), (2.0, 5.0)] }]),
            bars(hostile, &[Bar { name: text.clone(), parts: vec![1.0, 2.0], text: text.clone() }]),
            spans(hostile, &[Span { name, points: vec![(3.0, text)] }], |power| power.to_string()),
        ]);
        let html = page.0.replace(&escape(&command_line()), "");
        for forbidden in ["<script", "http", "src=", "url(", "NaN", "inf", "\u{202e}"] {
            assert!(!html.contains(forbidden), "{forbidden} in {html}");
        }
    }
}
