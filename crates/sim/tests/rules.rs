//! Every kind of check runs the rules of a real node, and sees peers that know them.

use roundelay_core::{
    rules,
    stack::{Event, Stack},
};
use roundelay_sim::{
    Scenario, Step, attempt,
    story::{KNOWN, Moment, Script, play},
};

/// Checks a node, and the members of its view.
pub(crate) fn assert_current(node: &Stack) {
    let members = node.view().into_iter().flat_map(|view| view.members.iter());
    for instance in members.map(|member| member.life).chain([node.instance()]) {
        assert_eq!(rules::known_to(instance), rules::CURRENT, "{instance:?}");
    }
}

/// Checks a step, and counts the views that begin in it.
fn watch(step: &Step<'_, Stack>, views: &mut usize) {
    assert_current(step.machine);
    *views += step.events().filter(|event| matches!(event, Event::View { .. })).count();
}

#[test]
fn stories_run_the_current_rules() {
    let mut views = 0;
    for known in KNOWN {
        let script = Script::parse(known.script()).unwrap();
        let mut watch_steps = |moment: Moment<'_>| {
            if let Moment::Step(step) = moment {
                watch(step, &mut views);
            }
        };
        play(&script, &mut watch_steps).unwrap();
    }
    assert!(views > KNOWN.len());
}

#[test]
fn simulated_runs_use_the_current_rules() {
    let mut views = 0;
    for seed in 0..20 {
        attempt(&Scenario::new(seed), &mut |step| watch(step, &mut views)).unwrap();
    }
    assert!(views > 20);
}
