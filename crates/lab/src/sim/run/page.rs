//! The HTML report of a run: work, faults, and a diagram of the events.

use crate::{
    page::Page,
    sim::{
        case::Case,
        counts,
        diagram::diagram,
        excuses,
        export::{describe, message_key},
    },
};
use roundelay_core::{
    id::Name,
    protocol::{Effect, Input},
    stack::Stack,
    time::Time,
};
use roundelay_program::output::grouped;
use roundelay_sim::{
    Scenario, Step,
    goal::is_background,
    run::{Failure, Report},
    story::{Arrow, Played, clock},
    trace,
};
use std::collections::{HashMap, VecDeque};

/// Maximum number of lines in a diagram, so that browsers can still scroll smoothly.
const LINES_MAX: usize = 1500;

/// The events of a run, without periodic traffic.
pub(super) struct Recorder<'a> {
    scenario: &'a Scenario,
    /// Faults that have not begun, in reverse order.
    faults: Vec<(Time, String)>,
    lines: Vec<String>,
    arrows: Vec<Arrow>,
    /// The arrows of messages in flight, by a hash of sender, receiver and contents.
    in_flight: HashMap<u64, VecDeque<usize>>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(case: &Case, scenario: &'a Scenario) -> Self {
        let mut faults = trace::faults(&case.unreduced(), &case.remaining());
        faults.reverse();
        let (lines, arrows, in_flight) = (Vec::new(), Vec::new(), HashMap::new());
        Self { scenario, faults, lines, arrows, in_flight }
    }

    pub(super) fn record(&mut self, step: &Step<'_, Stack>) {
        while let Some((time, text)) = self.faults.pop_if(|(time, _)| *time <= step.time) {
            self.lines.push(format!("{} ~ {text}", clock(time)));
        }
        let line = self.lines.len();
        if let Input::Message { from, message } = &step.input {
            let in_flight = self.in_flight.get_mut(&message_key(*from, step.node, message));
            // An earlier identical message was probably lost.
            if let Some(arrow) = in_flight.and_then(VecDeque::pop_back) {
                self.arrows[arrow].arrived = Some(step.time);
            }
        }
        let mut is_shown = matches!(step.input, Input::Command(_) | Input::Start(_));
        let has_event = step.events().next().is_some();
        for effect in step.effects {
            if let Effect::Send { to, message } = effect
                && !is_background(message, self.scenario, false)
            {
                for peer in to.peers() {
                    let (from, to) = (step.node, *peer);
                    let in_flight = self.in_flight.entry(message_key(from, to, message));
                    in_flight.or_default().push_back(self.arrows.len());
                    self.arrows.push(Arrow { line, from, to, arrived: None });
                }
                is_shown = true;
            }
        }
        if is_shown || has_event || step.ended.is_some() {
            let kind = match step.input {
                _ if has_event => '!',
                Input::Command(_) | Input::Start(_) => '?',
                _ => '>',
            };
            let (time, node) = (clock(step.time), self.scenario.name(step.node));
            self.lines.push(format!("{time} {node} {kind} {}", describe(self.scenario, step)));
        }
    }

    pub(super) fn page(self, case: &Case, ended: &Result<Report, Failure>) -> Page {
        let Self { scenario, mut lines, mut arrows, .. } = self;
        let title = format!("Simulated run with seed {}", case.seed);
        let about = "Work and faults are generated from the seed, and all guarantees are checked after each step. \
                     The same command gives the same run on every machine.";
        let mut page = Page::new(&title, about);
        match ended {
            Ok(report) => {
                let text = format!("{} steps, hash {:016x}", grouped(report.steps), report.hash);
                let verdict = [excuses::verdict(&report.excuses), text];
                page.table(false, &[], [verdict].into_iter().chain(excuses::rows(&report.excuses)));
                page.charts(&counts::charts(&report.counts, &report.faults));
            }
            Err(failure) => page.alarm(&format!("Violates {}: {failure}", failure.property())),
        }
        page.heading("Settings, faults and work");
        page.code(trace::heading(&case.unreduced(), &case.remaining()).trim_end());
        // A failure is explained by the last lines, any other run by the first ones.
        let all = lines.len();
        let skipped = if ended.is_err() { all.saturating_sub(LINES_MAX) } else { 0 };
        lines.drain(..skipped);
        lines.truncate(LINES_MAX);
        arrows.retain(|arrow| (skipped..skipped + lines.len()).contains(&arrow.line));
        for arrow in &mut arrows {
            arrow.line -= skipped;
        }
        let which = if ended.is_ok() { "first" } else { "last" };
        let part =
            format!("The {which} {} of {} lines", grouped(LINES_MAX as u64), grouped(all as u64));
        page.heading(if lines.len() < all { &part } else { "Events" });
        let nodes: Vec<Name> = scenario.nodes.iter().map(|node| node.config.name.clone()).collect();
        let run = Played { transcript: lines.join("\n"), arrows, failure: None };
        page.charts(&[diagram(&nodes, &run)]);
        page
    }
}
