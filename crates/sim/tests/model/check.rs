//! Runs the checker, and reports its results.

use super::adapter::{Action, INVARIANTS, Setup, SmallGroup, State};
use roundelay_core::{Name, protocol::Effect};
use stateright::{Checker, HasDiscoveries, Model};
use std::{
    fmt::{self, Write as _},
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

/// More steps than any exploration needs.
const STEPS_MAX: usize = 1000;

/// The longest description of a step.
const TEXT_MAX: usize = 300;

/// The number of states in all explorations so far.
static STATES: AtomicUsize = AtomicUsize::new(0);

/// Explores all states of a group, and prints the counts.
#[track_caller]
pub(crate) fn exhaust(name: &str, setup: &Setup) {
    let explored = explore(name, setup, STEPS_MAX);
    assert!(explored.is_exhausted(), "{name}: the exploration ended at its depth limit");
}

/// Explores all states within a number of steps, and prints the counts.
#[track_caller]
pub(crate) fn explore(name: &str, setup: &Setup, steps: usize) -> Explored {
    let explored = Explored::new(setup, steps);
    let total = STATES.fetch_add(explored.states, Ordering::Relaxed) + explored.states;
    println!("{name:<44} {explored}, {total:>9} so far");
    if let Some(counterexample) = &explored.counterexample {
        panic!("{name}: these steps violate an invariant:\n{counterexample}");
    }
    assert_eq!(explored.unreached, [""; 0], "{name}: no state reaches these goals");
    explored
}

/// Finds and prints a shortest path to a violation, and returns the name of the invariant.
#[track_caller]
pub(crate) fn find_violation(name: &str, setup: &Setup) -> &'static str {
    let explore = |steps| Explored::new(setup, steps).counterexample;
    let mut counterexample = explore(STEPS_MAX).unwrap_or_else(|| panic!("{name}: not found"));
    // The first violation may not have the shortest path, since the checker does not stop at once.
    while let Some(sooner) = explore(counterexample.steps.len() - 1) {
        counterexample = sooner;
    }
    println!(
        "{name}: {} is broken in {} steps:\n{counterexample}",
        counterexample.invariant,
        counterexample.steps.len()
    );
    counterexample.invariant
}

/// The result of an exploration.
pub(crate) struct Explored {
    /// The number of different states.
    states: usize,
    /// The number of steps between them, without those that change nothing.
    transitions: usize,
    /// The distance of the farthest state.
    depth: usize,
    /// The limit of the exploration.
    depth_max: usize,
    time: Duration,
    /// Goals that no state has reached.
    unreached: Vec<&'static str>,
    counterexample: Option<Counterexample>,
}

/// A violated invariant.
struct Counterexample {
    invariant: &'static str,
    /// A description of each step.
    steps: Vec<String>,
    violation: String,
}

impl Explored {
    /// Explores all states within `steps` steps, breadth first, and stops soon after the first
    /// violation.
    fn new(setup: &Setup, steps: usize) -> Self {
        let began = Instant::now();
        // Several threads would not explore strictly breadth first. The tests run in parallel
        // instead.
        let checker = SmallGroup::new(setup.clone())
            .checker()
            // The checker counts states instead of steps, and leaves out the last.
            .target_max_depth(steps + 2)
            .finish_when(HasDiscoveries::AnyFailures)
            .spawn_bfs()
            .join();
        let mut discoveries = checker.discoveries();
        let group = checker.model();
        let counterexample = discoveries.remove(INVARIANTS);
        let goals = setup.goals.iter().map(|(goal, _)| *goal);
        Self {
            states: checker.unique_state_count(),
            transitions: checker.state_count(),
            depth: checker.max_depth() - 1,
            depth_max: steps,
            time: began.elapsed(),
            unreached: goals.filter(|goal| !discoveries.contains_key(goal)).collect(),
            counterexample: counterexample.map(|path| group.counterexample(&path.into_actions())),
        }
    }

    fn is_exhausted(&self) -> bool {
        self.depth <= self.depth_max
    }
}

impl fmt::Display for Explored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { states, transitions, depth, depth_max, time, .. } = self;
        let depth = depth.min(depth_max);
        let end = if self.is_exhausted() { "exhausted" } else { "bound    " };
        let seconds = time.as_secs_f64();
        write!(f, "{states:>8} states, {transitions:>9} transitions, depth {depth:>2}, {end}")?;
        write!(f, ", {seconds:>5.1} s")
    }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, step) in (1..).zip(&self.steps) {
            writeln!(f, "{number:>4}  {step}")?;
        }
        write!(f, "      {}", self.violation)
    }
}

impl SmallGroup {
    /// Describes the steps to a violation.
    fn counterexample(&self, actions: &[Action]) -> Counterexample {
        let mut state = self.init_states().remove(0);
        let mut steps = Vec::new();
        for action in actions {
            steps.push(self.line(&state, action));
            state = self.apply(state, [action.clone()]);
        }
        let violation = state.violation.expect("these steps violate an invariant");
        let text = self.named(format!("{}: {}", violation.node, violation.what));
        Counterexample { invariant: violation.invariant, steps, violation: text }
    }

    /// Describes a step: the node, its input and the resulting events.
    fn line(&self, state: &State, action: &Action) -> String {
        let mut line = format!("{} ", self.names[action.node()]);
        let _ = match action {
            Action::Arrive(packet) => {
                write!(line, "< {} {:?}", self.names[packet.from], packet.message)
            }
            Action::Fire(_, timer) => write!(line, "* {timer:?}"),
            Action::Request(node, at) => write!(line, "? {:?}", self.setup.scripts[*node][*at]),
            Action::Suspect(node, at) => {
                let peer = self.setup.suspects[*node][*at];
                write!(line, "~ does not reach {}", self.names[peer])
            }
            Action::Unlock(_, lock, ticket) => write!(line, "? Unlock {lock}, {ticket}"),
            Action::Restart(_) => return line + "= ends, and starts with its disk",
            Action::Prepare(_, input) => write!(line, "= {input:?}"),
        };
        for effect in &self.outcome(state, action).effects {
            if let Effect::Emit(event) = effect {
                let _ = write!(line, " ! {event:?}");
            }
        }
        let line = self.named(line);
        let cut = line.char_indices().nth(TEXT_MAX);
        cut.map_or(line.clone(), |(at, _)| format!("{}…", &line[..at]))
    }

    /// Replaces ids, which are hashes, by names.
    fn named(&self, text: String) -> String {
        let replace =
            |text: String, name: &Name| text.replace(&name.id().to_string(), name.as_str());
        self.names.iter().fold(text, replace)
    }
}
