//! Fleets, whose groups keep their own voters.

use roundelay_core::{Effect, change::Body, rules, stack::Message};
use roundelay_sim::{
    Fault, Scenario, attempt,
    fault::Tally,
    fleet::{self, Unfinished},
    goal::Counts,
};
use std::time::Duration;

const FLEETS: u64 = 80;

#[test]
fn random_fleets_pass_and_change_their_roles() {
    let mut counts = Counts::default();
    let mut faults = Tally::default();
    let mut old_proposals = 0;

    for seed in (0..FLEETS).map(|number| number * 10 + 9) {
        let result = attempt(&Scenario::fleet(seed), &mut |step| {
            let proposes = step.effects.iter().any(|effect| {
                let Effect::Send { message: Message::Change(sent), .. } = effect else {
                    return false;
                };
                matches!(sent.body, Body::Accept { .. })
            });
            let is_old = rules::known_to(step.machine.instance()) < rules::ROLES;
            old_proposals += u64::from(proposes && is_old);
        });

        let report = result.unwrap_or_else(|it| panic!("roundelay sim run --seed {seed}: {it}"));
        counts.add(&report.counts);
        faults.add(&report.faults);
    }

    assert!(counts.stuck <= FLEETS / 10, "{} groups have lost a quorum for good", counts.stuck);
    for (count, least, what) in [
        (counts.promoted, 100, "promotions"),
        (counts.retired, 100, "retirements"),
        (counts.replaced, 30, "replaced machines"),
        (counts.outlasted, 10, "incidents that holders outlast"),
        (faults.of(Fault::Force), 3, "recoveries"),
        (old_proposals, 3, "proposals with older rules"),
    ] {
        assert!(count >= least, "only {count} {what} in {FLEETS} fleets");
    }
}

#[test]
fn few_of_many_observers_volunteer_for_a_dead_member() {
    let report = fleet::run(150, 1, &mut |_| true).unwrap();

    assert_eq!((report.members, report.replacements.len()), (7, 2));
    assert!(report.idle_member.links < 75, "a member has no link to most machines: {report:?}");
    assert!(report.idle_member.bytes_per_s > report.idle_observer.bytes_per_s, "{report:?}");
    for replacement in report.replacements {
        assert!(replacement.replaced < Duration::from_secs(10), "{replacement:?}");
        assert!((1..10).contains(&replacement.volunteers), "{replacement:?}");
    }
}

/// Each machine needs one message with the news. The rest is between neighbours.
#[test]
fn change_of_an_observer_costs_few_links_and_messages() {
    let fleet::Costs { join, leave, death, .. } = fleet::costs(500, 1).unwrap();

    assert!(join.links <= 30 && (500..850).contains(&join.messages), "{join:?}");
    assert!(leave.links <= 15 && (500..1300).contains(&leave.messages), "{leave:?}");
    assert!(death.links <= 10 && (500..3000).contains(&death.messages), "{death:?}");
}

#[test]
fn large_fleet_can_be_interrupted() {
    let result = fleet::run(fleet::MACHINES_MIN, 1, &mut |time| time < Duration::from_secs(1));
    assert_eq!(result, Err(Unfinished::Interrupted));
}
