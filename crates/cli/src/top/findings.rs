//! The problems and warnings in `top`: one line each, and the whole text of the selected one on request.

use super::snapshot::Snapshot;
use crate::screen::{line::fit, sanitize};
use crossterm::event::KeyCode;
use ratatui::{
    style::Stylize as _,
    text::{Line, Span},
};
use roundelay_agent::{FindingLine, Labels, health::sort_by_urgency};
use roundelay_client::{
    api::v1::{Finding, Severity},
    description::{Description, observed},
};
use roundelay_program::output::lasting;
use textwrap::{Options, WordSeparator, WordSplitter};
use unicode_width::UnicodeWidthStr as _;

const INDENT: &str = "    ";

#[derive(Default)]
pub(super) struct Findings {
    all: Vec<Finding>,
    lines: Vec<FindingLine>,
    selected: usize,
    is_unfolded: bool,
}

impl Findings {
    /// Takes the findings of a new snapshot. The selection follows its finding, and folds when that is gone.
    pub(super) fn update(&mut self, snapshot: &Snapshot, labels: &Labels) {
        let all = collect(snapshot);
        let mut lines = FindingLine::list(&all, labels);
        for line in
            lines.iter_mut().filter(|it| all[it.findings[0]].severity() == Severity::Unknown)
        {
            line.observation =
                format!("{} ago, {}", lasting(snapshot.diagnosis.age_ms), line.observation);
        }

        // Until the user chooses, the most urgent finding is selected.
        let chosen =
            self.lines.get(self.selected).filter(|_| self.selected > 0 || self.is_unfolded);
        let subject = chosen.map(|line| &self.all[line.findings[0]].subject);
        let has_subject = |line: &usize| {
            lines[*line].findings.iter().any(|it| Some(&all[*it].subject) == subject)
        };
        let same = (0..lines.len()).filter(has_subject).min_by_key(|it| it.abs_diff(self.selected));

        let is_unfolded = self.is_unfolded && same.is_some();
        *self = Self { all, lines, selected: same.unwrap_or(0), is_unfolded };
    }

    pub(super) fn on_key(&mut self, key: KeyCode) {
        match key {
            KeyCode::Up | KeyCode::Char('k') => self.selected = self.selected.saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') if self.selected + 1 < self.lines.len() => {
                self.selected += 1;
            }
            KeyCode::Enter | KeyCode::Char(' ') => self.is_unfolded = !self.is_unfolded,
            _ => {}
        }
    }

    /// Explains the keys that apply, as the end of a line.
    pub(super) fn keys(&self) -> String {
        let verb = if self.is_unfolded { "hide" } else { "show" };
        match self.lines.len() {
            0 => String::new(),
            1 => format!(", Enter to {verb} the remedy"),
            _ => format!(", Enter to {verb} the remedy, ↑ ↓ to select a finding"),
        }
    }

    /// Draws at most `height` rows. Without a remedy, the findings take a third of them.
    pub(super) fn draw(&self, width: usize, height: usize) -> Vec<Line<'static>> {
        let count = self.lines.len().min(height / 3);
        let first = (self.selected + 1).saturating_sub(count);
        let subjects = self.lines.iter().map(|line| sanitize(&line.subject).width());
        let subject_width = subjects.max().unwrap_or(0).min(width / 2);

        let mut rows = Vec::new();
        for (index, line) in self.lines.iter().enumerate().skip(first).take(count) {
            let mark = match (index == self.selected, self.is_unfolded) {
                (true, true) => '▾',
                (true, false) => '▸',
                (false, _) => ' ',
            };
            let subject = fit(&sanitize(&line.subject), subject_width);
            let text = fit(&format!("{mark} {subject}  {}", sanitize(&line.observation)), width);
            rows.push(colored(text, self.all[line.findings[0]].severity()).into());

            if index == self.selected && self.is_unfolded {
                rows.extend(self.remedies(line, width, height - count - 1));
            }
        }

        if count < self.lines.len() {
            rows.push(Line::from(format!("  … and {} more", self.lines.len() - count)).dim());
        }
        rows
    }

    /// A text is shown whole or not at all, because a part of it could be a command without its condition.
    fn remedies(&self, line: &FindingLine, width: usize, height: usize) -> Vec<Line<'static>> {
        // Host names and flags stay in one piece.
        let options = Options::new(width.max(20))
            .word_separator(WordSeparator::AsciiSpace)
            .word_splitter(WordSplitter::NoHyphenation)
            .initial_indent(INDENT)
            .subsequent_indent("      ");

        let mut rows = Vec::new();
        for Finding { subject, text, .. } in line.findings.iter().map(|index| &self.all[*index]) {
            let text = sanitize(&format!("{subject}: {text}"));
            let wrapped = textwrap::wrap(&text, &options);
            if rows.len() + wrapped.len() >= height {
                rows.push(
                    Line::from(format!("{INDENT}… `roundelay top --once` explains all")).dim(),
                );
                break;
            }
            rows.extend(wrapped.into_iter().map(|row| Line::from(row.into_owned())));
        }
        rows
    }
}

pub(super) fn colored(text: String, severity: Severity) -> Span<'static> {
    match severity {
        Severity::Unknown => text.into(),
        Severity::Good => text.green(),
        Severity::Warning => text.yellow(),
        Severity::Problem => text.red(),
    }
}

/// The problems and warnings of the checks, the most urgent first, and then the obstacles of locks.
fn collect(snapshot: &Snapshot) -> Vec<Finding> {
    let diagnosis = &snapshot.diagnosis;
    let mut findings = diagnosis.findings.clone();
    sort_by_urgency(&mut findings);
    findings.retain(|finding| finding.severity() > Severity::Good);

    if diagnosis.outdated {
        for finding in &mut findings {
            finding.set_severity(Severity::Unknown);
        }
    }

    let severity = Severity::Warning.into();
    let warning = |subject, description: Description| {
        description.applied_to(Finding { subject, severity, ..<_>::default() })
    };
    // Without a majority, all locks are blocked for the reason that the summary gives.
    let locks = if snapshot.status.quorum { snapshot.locks() } else { &[] };
    let blocked = locks.iter().filter(|lock| !lock.obstacle.is_empty());
    findings.extend(snapshot.embargo.clone().map(|text| warning("locks".into(), observed(text))));
    findings.extend(blocked.map(|lock| {
        let obstacle = observed(&lock.obstacle).with_headline(lock.obstacle_headline.clone());
        warning(format!("lock {}", lock.lock), obstacle)
    }));
    findings
}
