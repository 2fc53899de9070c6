//! The HTML report of a run: work, faults, and a diagram of the events.

use crate::{
    output::grouped,
    page::{Page, command_line},
    sim::{Case, counts, diagram::diagram, export::message_key},
};
use roundelay_core::{
    id::Name,
    node::Node,
    protocol::{Effect, Input},
    time::Time,
};
use roundelay_sim::{
    Scenario, Step,
    goal::is_background,
    run::{Failure, Report},
    story::{Arrow, Told, clock},
    trace,
};
use std::collections::{HashMap, VecDeque};

/// The most lines of a diagram. Browsers can still scroll through them.
const LINES_MAX: usize = 1500;

/// The events of a run, without periodic traffic.
pub(super) struct Recorder<'a> {
    scenario: &'a Scenario,
    /// Faults that have not begun, in reverse order.
    faults: Vec<(Time, String)>,
    lines: Vec<String>,
    arrows: Vec<Arrow>,
    /// The arrows of messages under way, by a hash of sender, receiver and contents.
    flying: HashMap<u64, VecDeque<usize>>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(case: &Case, scenario: &'a Scenario) -> Self {
        let mut faults =
            trace::faults(&case.whole.clone().with_fault_time(case.storm), &case.left());
        faults.reverse();
        let (lines, arrows, flying) = (Vec::new(), Vec::new(), HashMap::new());
        Self { scenario, faults, lines, arrows, flying }
    }

    /// Records a step.
    pub(super) fn note(&mut self, step: &Step<'_, Node>) {
        while let Some((time, text)) = self.faults.pop_if(|(time, _)| *time <= step.time) {
            self.lines.push(format!("{} ~ {text}", clock(time)));
        }
        let line = self.lines.len();
        if let Input::Message { from, message } = &step.input {
            let flying = self.flying.get_mut(&message_key(*from, step.node, message));
            // An earlier identical message was probably lost.
            if let Some(arrow) = flying.and_then(VecDeque::pop_back) {
                self.arrows[arrow].arrived = Some(step.time);
            }
        }
        let mut is_told = matches!(step.input, Input::Command(_) | Input::Start(_));
        let mut has_event = false;
        for effect in step.effects {
            match effect {
                Effect::Send { to, message } if !is_background(message, self.scenario, false) => {
                    for peer in to.peers() {
                        let flying =
                            self.flying.entry(message_key(step.node, *peer, message)).or_default();
                        flying.push_back(self.arrows.len());
                        let (from, to) = (step.node, *peer);
                        self.arrows.push(Arrow { line, from, to, arrived: None });
                    }
                    is_told = true;
                }
                Effect::Emit(_) => has_event = true,
                _ => {}
            }
        }
        if is_told || has_event || step.ended.is_some() {
            let kind = match step.input {
                _ if has_event => '!',
                Input::Command(_) | Input::Start(_) => '?',
                _ => '>',
            };
            let told = trace::tell(self.scenario, step);
            let arrow = if told.effects.is_empty() { "" } else { " → " };
            let (time, node, effects) = (clock(step.time), told.node, told.effects.join(" · "));
            let line = format!("{time} {} {kind} {}{arrow}{effects}", node.trim_end(), told.input);
            self.lines.push(line);
        }
    }

    /// Creates the report.
    pub(super) fn page(self, case: &Case, ended: &Result<Report, Failure>) -> Page {
        let Self { scenario, mut lines, mut arrows, .. } = self;
        let title = format!("Simulated run with seed {}", case.seed);
        let about = "Work and faults are generated from the seed, and all guarantees are checked after each step. \
                     The same command gives the same run on every machine.";
        let mut page = Page::new(&title, about, &command_line());
        match ended {
            Ok(report) => {
                let text = format!("{} steps, hash {:016x}", grouped(report.steps), report.hash);
                page.table(false, &[], &[vec!["all guarantees held".into(), text]]);
                page.charts(&[
                    counts::chart("Work done", &counts::table(&report.counts)),
                    counts::chart("Injected faults", &counts::injected(&report.faults)),
                ]);
            }
            Err(failure) => page.alarm(&format!("Violates {}: {failure}", failure.promise())),
        }
        page.heading("Settings, faults and work");
        let whole = case.whole.clone().with_fault_time(case.storm);
        page.code(trace::heading(&whole, &case.left()).trim_end());
        // A failure is explained by the last lines, any other run by the first ones.
        let all = lines.len();
        let skipped = if ended.is_err() { all.saturating_sub(LINES_MAX) } else { 0 };
        lines.drain(..skipped);
        lines.truncate(LINES_MAX);
        arrows.retain(|arrow| (skipped..skipped + lines.len()).contains(&arrow.line));
        for arrow in &mut arrows {
            arrow.line -= skipped;
        }
        let shown = grouped(LINES_MAX as u64);
        let which = match (lines.len() < all, ended) {
            (false, _) => "Events".into(),
            (true, Ok(_)) => format!("The first {shown} of {} lines", grouped(all as u64)),
            (true, Err(_)) => format!("The last {shown} of {} lines", grouped(all as u64)),
        };
        page.heading(&which);
        let nodes: Vec<Name> = scenario.nodes.iter().map(|node| node.config.name.clone()).collect();
        page.charts(&[diagram(
            &nodes,
            &Told { transcript: lines.join("\n"), arrows, failure: None },
        )]);
        page
    }
}
