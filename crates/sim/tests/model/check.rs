//! Runs the checker, and reports its results.

use super::adapter::{Action, INVARIANTS, Setup, SmallGroup, State};
use roundelay_core::Name;
use roundelay_sim::trace::{self, StepText};
use stateright::{Checker, HasDiscoveries, Model};
use std::{
    fmt::Write as _,
    sync::atomic::{AtomicUsize, Ordering},
    time::Instant,
};

/// More steps than any exploration needs.
const STEPS_MAX: usize = 1000;

/// The number of states in all explorations so far.
static STATES: AtomicUsize = AtomicUsize::new(0);

/// Explores all states of a group, and prints the counts.
#[track_caller]
pub(crate) fn exhaust(name: &str, setup: &Setup) {
    assert!(explore(name, setup, STEPS_MAX), "{name}: the exploration ended at its depth limit");
}

/// Explores all states within a number of steps, and prints the counts. Returns true if there are
/// no other states.
#[track_caller]
pub(crate) fn explore(name: &str, setup: &Setup, steps: usize) -> bool {
    let began = Instant::now();
    let checker = search(setup, steps);
    let seconds = began.elapsed().as_secs_f64();
    let (states, transitions) = (checker.unique_state_count(), checker.state_count());
    let total = STATES.fetch_add(states, Ordering::Relaxed) + states;
    let farthest = checker.max_depth() - 1;
    let (depth, is_exhausted) = (farthest.min(steps), farthest <= steps);
    let end = if is_exhausted { "exhausted" } else { "bound" };
    println!(
        "{name:<44} {states:>8} states, {transitions:>9} transitions, depth {depth:>2}, {end:<9}, \
         {seconds:>5.1} s, {total:>9} so far"
    );
    if let Some(Counterexample { text, .. }) = counterexample(&checker) {
        panic!("{name}: these steps violate an invariant:\n{text}");
    }
    let reached = checker.discoveries();
    for (goal, _) in &setup.goals {
        assert!(reached.contains_key(goal), "{name}: no state reaches the goal: {goal}");
    }
    is_exhausted
}

/// Finds and prints a shortest path to a violation, and returns the name of the invariant.
#[track_caller]
pub(crate) fn find_violation(name: &str, setup: &Setup) -> &'static str {
    let within = |steps| counterexample(&search(setup, steps));
    let mut shortest = within(STEPS_MAX).unwrap_or_else(|| panic!("{name}: not found"));
    // The first violation may not have the shortest path, since the checker does not stop at once.
    while let Some(shorter) = within(shortest.steps - 1) {
        shortest = shorter;
    }
    let Counterexample { invariant, steps, text } = shortest;
    println!("{name}: {invariant} is violated in {steps} steps:\n{text}");
    invariant
}

/// Explores all states within `steps` steps, breadth first, and stops soon after the first
/// violation.
fn search(setup: &Setup, steps: usize) -> impl Checker<SmallGroup> {
    // Several threads would not explore strictly breadth first. The tests run in parallel instead.
    SmallGroup::new(setup.clone())
        .checker()
        // The checker counts states instead of steps, and leaves out the last.
        .target_max_depth(steps + 2)
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join()
}

/// A violated invariant.
struct Counterexample {
    invariant: &'static str,
    steps: usize,
    /// A line for each step, and one for the violation.
    text: String,
}

/// Describes the steps to a violation, if the checker has found one.
fn counterexample(checker: &impl Checker<SmallGroup>) -> Option<Counterexample> {
    let (group, actions) = (checker.model(), checker.discovery(INVARIANTS)?.into_actions());
    let mut state = group.init_states().remove(0);
    let (steps, mut text) = (actions.len(), String::new());
    for (number, action) in (1..).zip(actions) {
        let _ = writeln!(text, "{number:>4}  {}", describe(group, &state, &action));
        state = group.apply(state, [action]);
    }
    let violation = state.violation.expect("these steps violate an invariant");
    // Ids are hashes, so names replace them.
    let with_name = |text: String, name: &Name| text.replace(&name.id().to_string(), name.as_str());
    let last = format!("      {}: {}", violation.node, violation.what);
    text += &group.names.iter().fold(last, with_name);
    Some(Counterexample { invariant: violation.invariant, steps, text })
}

/// Describes a step in the words of a trace.
fn describe(group: &SmallGroup, state: &State, action: &Action) -> String {
    if let Action::Restart(node) = action {
        return format!("{}  restarts", group.names[*node]);
    }
    if let Action::Force(node, _) = action {
        return format!("{}  recovers the group without the nodes before it", group.names[*node]);
    }
    let StepText { node, input, effects, .. } =
        trace::describe(&group.names, &group.outcome(state, action).step());
    format!("{node}  {input} → {}", effects.join(" · "))
}
