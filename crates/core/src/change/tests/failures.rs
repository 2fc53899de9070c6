//! Crashes, lost links and partitions (V10), and the recovery without a quorum (V9).

use super::*;
use crate::testing::Faults;

#[test]
fn crashed_member_is_removed_and_readmitted() {
    let mut group = group(3);
    group.run_secs(1);
    assert_eq!(group.chain().len(), 1, "a healthy view does not end");

    group.kill(0);
    group.run_secs(1);
    assert_eq!(names(group.chain()[&2]), ["p2", "p3"]);

    group.join(0, machine(0, 100));
    group.run_secs(1);

    let view = group.common_view().unwrap();
    assert_eq!((view.number, group.chain().len()), (3, 3));
    assert_eq!(names(group.chain()[&3]), ["p2", "p3", "p1"], "V4: survivors come first");
    assert_eq!(view.members[2].life, instance_id(100));
    assert_eq!((view.members[0].incarnation, view.members[2].incarnation), (1, 3));
}

#[test]
fn minority_reports_lost_quorum() {
    let mut group = group(5);
    (0..3).for_each(|i| group.kill(i));
    group.run_secs(30);
    assert_eq!(group.chain().len(), 1);
    assert!((3..5).all(|i| group.has_event(i, Event::Quorum { regained: false })));
}

#[test]
fn only_first_of_two_continues_alone() {
    for (killed, views, members) in [(1, 2, Some(2)), (0, 1, None)] {
        let mut group = group(2);
        group.kill(killed);
        group.run_secs(10);
        assert_eq!(group.chain().len(), views);

        group.join(killed, machine(killed, 100));
        group.run_secs(2);
        assert_eq!(group.common_view().map(View::len), members);
    }
}

#[test]
fn falsely_suspected_member_rejoins() {
    let mut group = group(3);
    let links = [(0, 2), (1, 2), (2, 0), (2, 1)];

    for (a, b) in links {
        group.input(a, Input::LinkDown(id(b)));
    }
    group.run(150 * MS);
    for (a, b) in links {
        group.input(a, Input::LinkUp(id(b)));
    }
    group.run_secs(3);

    assert!(group.has_event(2, Event::Out { left: false, slow: false }));
    let quorum = group.events_at(2).filter_map(|event| match event {
        Event::Quorum { regained } => Some(*regained),
        _ => None,
    });
    assert_eq!(quorum.collect::<Vec<_>>(), [false, true]);

    let view = group.common_view().unwrap();
    assert_eq!((view.number, view.len()), (3, 3));
    assert_eq!(view.members[2].incarnation, 3, "V7: a new incarnation");
}

#[test]
fn one_way_link_removes_one_member() {
    let mut group = group(4);
    group.input(1, Input::LinkDown(id(3)));
    group.run_secs(2);
    assert_eq!(names(group.chain()[&2]), ["p1", "p2", "p3"]);
}

/// Neither half is a majority, and only one has the first member.
#[test]
fn only_one_half_continues() {
    let second_views = |mutation| {
        let mut group = group(4);
        group.mutation = mutation;
        group.split();
        group.run_secs(10);
        let values = group.installed().filter(|value| value.view.number == 2);
        values.map(|value| names(value).join(" ")).collect::<BTreeSet<_>>()
    };

    assert_eq!(second_views(None), ["p1 p2".into()].into());
    assert_eq!(second_views(Some(Mutation::HalfDecides)), ["p1 p2".into(), "p3 p4".into()].into());
}

/// Two of four crash at once, before or after they have reported their connections.
#[test]
fn half_with_first_member_continues() {
    for mut group in [new_group(4, 1), group(4)] {
        (1..3).for_each(|i| group.kill(i));
        group.run_secs(5);
        assert_eq!(names(group.chain()[&2]), ["p1", "p4"]);
    }
}

/// The group may have continued with other members.
#[test]
fn beats_go_to_all_peers_without_quorum() {
    let mut inputs: Vec<_> = (1..5).chain([7]).map(|i| Input::LinkUp(id(i))).collect();
    inputs.extend((2..5).map(suspect).chain([Input::Command(Command::Beat)]));

    let beats = sent(effects(None, &inputs)).filter(|(_, body)| matches!(body, Body::Beat { .. }));
    let receivers: BTreeSet<NodeId> = beats.flat_map(|(to, _)| to).collect();
    assert_eq!(receivers, [1, 2, 3, 4, 7].map(id).into());
}

/// The sender needs a beat within the patience, and heartbeats may be rare.
#[test]
fn only_first_beat_is_answered() {
    for (beats, answers) in [(1, 1), (2, 0)] {
        let sent = sent(effects(None, &vec![beat(1, 0b11111); beats]));
        assert_eq!(sent.filter(|(to, _)| *to == [id(1)]).count(), answers);
    }
}

/// Suspicions, crashes, restarts, lost and duplicated messages, and concurrent proposers.
#[test]
fn random_faults_keep_one_chain() {
    for seed in 0..300 {
        let n = 3 + (seed % 3) as usize;
        let mut group = new_group(n, seed);
        group.faults = Faults { loss: 20, duplication: 20 };

        for instance in 100..112 {
            let a = group.dice(n);
            let b = group.dice(n);
            match group.dice(4) {
                0 | 1 if a != b => group.input(a, Input::LinkDown(id(b))),
                2 if a != b && group.is_audible(b) => group.input(a, Input::LinkUp(id(b))),
                3 => {
                    // Without a pause, too many members could lose their memory in one view.
                    group.heal(20);
                    group.kill(a);
                    group.run_up_to(5_000 * MS);
                    group.join(a, machine(a, instance));
                }
                _ => {}
            }
            group.run_up_to(1_500 * MS);
        }

        group.faults = Faults::NONE;
        group.heal(60);
        group.run_secs(5); // Longer than the patience, so that a needless ballot would show.

        group.chain();
        assert_eq!(group.common_view().map(View::len), Some(n), "seed {seed}");
    }
}

impl Group<Idle> {
    /// Whether others can hear this node. A node that was never admitted is not active.
    fn is_audible(&self, node: usize) -> bool {
        !self.machines[&node].change.is_outside() || self.machines[&node].members > 0
    }

    /// Whether all nodes are members of one view that has no reason to end.
    fn is_healthy(&self) -> bool {
        let mut statuses = self.machines.values().map(|machine| machine.change.status());
        self.common_view().is_some()
            && statuses.all(|status| status.complete && !status.wedged && status.unheard.is_empty())
    }

    /// Runs without faults until the group is healthy, and connects all nodes once per second.
    pub(super) fn heal(&mut self, seconds_max: u64) {
        let faults = core::mem::replace(&mut self.faults, Faults::NONE);
        for _ in 0..seconds_max {
            let was_healthy = self.is_healthy();
            for node in self.running() {
                if self.is_audible(node) {
                    self.tell_others(node, Input::LinkUp);
                }
            }
            self.run_secs(1);
            // A newcomer looks healthy for a while even before the others have links to it.
            if was_healthy && self.is_healthy() {
                break;
            }
        }
        self.faults = faults;
    }
}

/// p1 of five can hear only p2, and an operator declares the others dead.
#[test]
fn recovery_needs_all_remaining_members() {
    let force = Input::Command(Command::Force([2, 3, 4].map(name).into()));
    let mut inputs = vec![Input::LinkUp(id(1)), suspect(2), suspect(3), suspect(4), force];
    let is_alone = |body: &Body| matches!(body, Body::Beat { hears: 1, .. });
    let is_decided = |body: &Body| matches!(body, Body::Decided { .. });
    assert!(!answers(&inputs).iter().any(is_alone));

    // This is the second ballot, because a suspicion has caused the first.
    inputs.push(promise_with(1, 2, idle_report(5, 1)));
    assert!(answers(&inputs).iter().any(is_decided));

    // p4 is running after all. It is not invited, because it may have continued with others.
    inputs.push(beat(3, 0b11100));
    assert!(!answers(&inputs).iter().any(is_decided));
}

/// The last beat of p2 names p3, which is declared dead.
#[test]
fn recovery_ignores_old_beat_until_its_sender_promises() {
    let refusals = |parts: &[&[InputOf<Idle>]]| {
        let refusal = |effect| match effect {
            Effect::Emit(Event::ForceRefused(error)) => Some(error),
            _ => None,
        };
        effects(None, &parts.concat()).into_iter().filter_map(refusal).collect::<Vec<_>>()
    };

    let alive = [ForceError::Alive { name: name(2), by: name(1) }];
    let start = [Input::LinkUp(id(1)), suspect(2), suspect(3), suspect(4), beat(1, 0b111)];
    let force = [Input::Command(Command::Force([2, 3, 4].map(name).into()))];
    let interval = [Input::Command(Command::Beat)];

    assert_eq!(refusals(&[&start, &interval, &force]), alive, "no ballot wedges p2");

    let late = [&start[..], &interval, &interval, &force].concat();
    assert_eq!(refusals(&[&late]), []);

    let promise = [promise_with(1, 2, idle_report(5, 1))];
    assert_eq!(refusals(&[&late, &promise]), alive);
    assert_eq!(refusals(&[&late, &[suspect(1)], &promise]), alive, "even without a link to p2");
}
