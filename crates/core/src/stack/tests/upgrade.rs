//! The first view change after an upgrade ends a stored view, which lists the instances of an earlier release.

use super::{witness::trio, *};
use crate::{
    multicast::ahead_max,
    rules,
    view::{Ballot, MEMBERS_MAX},
};

/// The rules of the versions 0.1.0 to 0.1.7.
const RELEASES: [u8; 7] = [0, 3, 7, 8, 9, 10, 11];

impl Group<Stack> {
    /// Crashes all three nodes, and rewrites their records as a release with these rules would have left them.
    fn stop_as_release(&mut self, rules: u8) {
        let age = |value: &mut Value| {
            for member in Arc::make_mut(&mut value.view.members) {
                member.life = rules::earlier(member.life, rules);
            }
        };

        // Messages that are under way would still name the current instances.
        (0..3).for_each(|i| self.remove(i));
        self.run(1000 * MS);

        for record in self.records.values_mut() {
            age(&mut record.installed);
            record.accepted.iter_mut().for_each(|(_, value)| age(value));
            record.lives = record.lives.iter().map(|it| rules::earlier(*it, rules)).collect();
        }
    }

    fn accepted(&self) -> Option<(Ballot, Value)> {
        self.records.values().find_map(|record| record.accepted.clone())
    }

    fn start_upgraded(&mut self, nodes: &[usize]) {
        for &i in nodes {
            self.restart(config(i, 3, 100 + i as u128, false));
        }
    }
}

/// V3.1: the value may have been decided, so not even its instances may change.
#[test]
fn accepted_value_is_proposed_again_unchanged() {
    for rules in RELEASES {
        let mut group = group(3, 1);
        group.kill(2);
        group.run_until(|group| group.accepted().is_some());
        group.stop_as_release(rules);
        assert_eq!(group.records[&0].installed.view.number, 1);
        let (_, accepted) = group.accepted().unwrap();

        group.start_upgraded(&[0, 1]);
        group.run_until(|group| group.records[&1].installed.view.number > 1);
        assert_eq!(group.records[&1].installed, accepted, "rules {rules}");

        group.run(5000 * MS);
        assert!(group.grants(0) && group.members(1) == [0, 1], "rules {rules}");
    }
}

/// W2.
#[test]
fn member_that_would_have_left_in_silence_is_no_witness() {
    for (rules, is_witness) in [(9, false), (10, true)] {
        let (mut trio, [first, second, third]) = trio();
        trio.stop_as_release(rules);

        trio.boot(&[first, second]);
        let absent = Vec::from_iter(is_witness.then_some(third));
        assert_eq!(trio.absent(first), (absent, is_witness));
    }
}

/// V5: the third member may have delivered more than the other two know.
#[test]
fn two_of_three_continue_beyond_all_positions_of_the_third() {
    for rules in RELEASES {
        let mut group = group(3, 1);
        group.send(2, 1);
        assert!(group.grants(2));
        group.stop_as_release(rules);
        let ceiling = group.records[&0].ceiling;

        group.start_upgraded(&[0, 1]);
        group.run(10_000 * MS);
        group.send(0, 2);
        assert!(group.grants(0), "rules {rules}");

        assert!(group.positions()[&2] > ceiling + ahead_max(3), "rules {rules}");
        assert!(group.fences(0)[0] > group.fences(2)[0], "rules {rules}");
    }
}

/// H2: version 0.1.0 has chosen other homes, but no restarted member remembers a lock anyway.
#[test]
fn unknown_lock_waits_for_the_embargo() {
    for rules in RELEASES {
        let mut group = group(3, 1);
        group.stop_as_release(rules);

        group.start_upgraded(&[0, 1, 2]);
        group.run_until(|group| group.members(0).len() == 3);
        group.lock(0, 1);
        group.run(LEASE);
        assert_eq!(group.fences(0), [], "rules {rules}");

        group.run(LEASE);
        assert_eq!(group.fences(0).len(), 1, "rules {rules}");
    }
}

/// Versions 0.1.5 to 0.1.7 have marked the promise of a member that had left with a position outside of its view.
#[test]
fn promise_to_a_position_outside_the_view_still_counts() {
    let promised = Ballot { round: 7, by: MEMBERS_MAX as u16 - 1 };
    let mut group = group(3, 1);
    group.stop_as_release(rules::CURRENT);
    group.records.get_mut(&1).unwrap().promised = Some(promised);

    group.start_upgraded(&[0, 1]);
    group.run_until(|group| group.accepted().is_some());
    assert!(group.accepted().is_some_and(|(ballot, _)| ballot > promised));

    group.run(5000 * MS);
    assert!(group.grants(1));
}
