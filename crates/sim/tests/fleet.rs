//! Large fleets, whose groups keep their own voters.

use roundelay_sim::fleet::{self, Unfinished};
use std::time::Duration;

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

/// Each machine needs one message with the news. The rest is between neighbours. The number of heartbeats varies, which adds or hides a hundred.
#[test]
fn change_of_an_observer_costs_few_links_and_messages() {
    let fleet::Costs { join, leave, death, .. } = fleet::costs(500, 1).unwrap();

    assert!(join.links <= 30 && (500..1000).contains(&join.messages), "{join:?}");
    assert!(leave.links <= 15 && (500..1300).contains(&leave.messages), "{leave:?}");
    assert!(death.links <= 10 && (500..3000).contains(&death.messages), "{death:?}");
}

#[test]
fn large_fleet_can_be_interrupted() {
    let result = fleet::run(fleet::MACHINES_MIN, 1, &mut |time| time < Duration::from_secs(1));
    assert_eq!(result, Err(Unfinished::Interrupted));
}
