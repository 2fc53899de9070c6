//! Tests of the bootstrap, on a simulated network and in single steps.

mod absent;
mod outsiders;

use super::*;
use crate::{
    id::hash64,
    protocol::{Effect, Input},
    testing::{Driver, Faults, Group, MS, id, instance_id, messages, name, view},
    view::INSTANCES_MAX,
};
use alloc::{boxed::Box, collections::BTreeSet, vec};

const LONG: Duration = Duration::from_secs(20);
/// p1 → p2 → p3 → p1
const RING: &[usize] = &[1, 2, 0];

pub(crate) fn config(i: usize, n: usize, next: usize) -> Config {
    Config {
        name: name(i),
        life: instance_id(i as u128 + 100),
        list: (0..n).map(name).collect(),
        next: Some(name(next)),
        trigger: Trigger::Command,
        mode: Mode::Circulate,
        lease: Duration::from_secs(5),
        first_view: 1,
        open: false,
    }
}

/// A group in which `next[i]` follows node i.
fn group(next: &[usize], seed: u64) -> Group<Bootstrap> {
    let n = next.len();
    let mut group = Group::new(n, seed, |i| Bootstrap::new(config(i, n, next[i])));
    group.start();
    group
}

/// Returns such a group, some time after node `leader` has started it.
fn started(next: &[usize], leader: usize, seed: u64) -> Group<Bootstrap> {
    let mut group = group(next, seed);
    group.command(leader, Command::Start);
    group.run(LONG);
    group
}

/// Returns another instance of node `i` in a ring of `n`.
fn instance(i: usize, n: usize, number: u128) -> Bootstrap {
    Bootstrap::new(Config { life: instance_id(number), ..config(i, n, (i + 1) % n) })
}

fn phase(group: &Group<Bootstrap>, i: usize) -> Phase {
    group.machines[&i].status().phase
}

/// Returns the walk of p1 in a ring of three, as it arrives at p3. `first` is the instance of p1.
fn walk_to_p3(walk_id: u64, first: u128) -> Message {
    let step = |p: u16| Step { position: p, life: instance_id(first + u128::from(p)), next: p + 1 };
    let start = Start { index: 0, run: walk_id };
    Message::Walk { start, digest: hash64(b"p1,p2,p3,"), path: vec![step(0), step(1)] }
}

/// Passes a message to a single node, and returns the messages that it sends.
fn receive(node: &mut Driver<Bootstrap>, from: usize, message: Message) -> Vec<Message> {
    let effects = node.handle(Input::Message { from: id(from), message });
    messages(effects).map(|(_, message)| message).collect()
}

/// Returns the view and the leader of each installation.
fn installed(group: &Group<Bootstrap>) -> Vec<(View, usize)> {
    let of = |(_, event): &(usize, Event)| match event {
        Event::Installed { value, .. } => {
            Some((value.view.clone(), value.lock.tokens[0].at.into()))
        }
        _ => None,
    };
    group.events.iter().filter_map(of).collect()
}

fn refusals(group: &Group<Bootstrap>, i: usize) -> Vec<StartError> {
    let error = |event: &Event| match event {
        Event::Refused(error) => Some(error.clone()),
        _ => None,
    };
    group.events_at(i).filter_map(error).collect()
}

#[test]
fn start_creates_same_view_everywhere() {
    // p1 → p3 → p2 → p1
    let installed = installed(&started(&[2, 0, 1], 1, 1));
    assert_eq!(installed.len(), 3);
    for (view, leader) in &installed {
        assert_eq!((view.number, *leader), (1, 1));
        assert_eq!(*view.ring, [0, 2, 1]);
        assert_eq!(view.members[2].life, instance_id(102));
        assert_eq!(view.mode, Mode::Circulate);
    }
}

/// Idle nodes that are each other's contacts would otherwise wait forever.
#[test]
fn idle_node_asks_a_listed_node_beside_its_contact() {
    let config = Config { life: crate::rules::current(instance_id(100)), ..config(0, 3, 1) };
    let mut p1 = Driver::of(Bootstrap::keeping_id(config));
    p1.handle(Input::LinkUp(id(1)));
    p1.handle(Input::Command(Command::Follow(id(1))));

    let sent = receive(&mut p1, 2, Message::Active { run: 7, answer: true });
    assert!(matches!(sent[..], [Message::Ask { .. }]), "{sent:?}");
}

#[test]
fn start_names_absent_nodes() {
    let mut group = Group::new(2, 1, |i| Bootstrap::new(config(i, 2, 1 - i)));
    group.command(0, Command::Start);
    assert_eq!(group.events, [(0, Event::WaitingFor(vec![name(1)]))]);
    group.start();
    group.run(LONG);
    assert_eq!(installed(&group).len(), 2);
}

#[test]
fn open_rings_are_refused() {
    // p1 and p3 both name p2.
    let shared = started(&[1, 2, 1], 0, 1);
    let reason = StartError::SharedSuccessor(name(0), name(2), name(1));
    assert_eq!(refusals(&shared, 0), [reason]);

    // p1 → p2 → p1 leaves p3 and p4 out.
    let short = started(&[1, 0, 3, 2], 0, 1);
    assert_eq!(refusals(&short, 0), [StartError::LeftOut(vec![name(2), name(3)])]);
    assert!(installed(&shared).is_empty() && installed(&short).is_empty());

    // All nodes are free for another start.
    assert!(short.machines.values().all(|m| m.status().phase == Phase::Idle));
}

#[test]
fn two_starters_create_one_group() {
    for seed in 0..500 {
        let mut group = group(&[1, 2, 3, 4, 0], seed);
        group.faults = Faults { loss: 20, duplication: 20 };

        group.command(3, Command::Start);
        if seed % 2 == 0 {
            group.run(Duration::from_millis(seed));
        }
        group.command(1, Command::Start);
        group.run(LONG);

        let leaders: BTreeSet<usize> =
            installed(&group).iter().map(|(_, leader)| *leader).collect();
        assert_eq!(installed(&group).len(), 5, "seed {seed}");
        assert_eq!(leaders.len(), 1, "seed {seed}");

        let leader = *leaders.first().unwrap();
        let loser = if leader == 1 { 3 } else { 1 };
        let by = name(leader);
        let errors = refusals(&group, loser);
        let expected = [StartError::GaveWay(by.clone()), StartError::AlreadyStarted(by.clone())];
        assert!(errors.len() == 1 && expected.contains(&errors[0]), "seed {seed}: {errors:?}");

        group.command(4, Command::Start);
        assert_eq!(refusals(&group, 4), [StartError::AlreadyStarted(by)]);
    }
}

#[test]
fn different_list_is_refused() {
    let mut group = group(&[1, 0], 1);
    let other = Config { list: vec![name(1), name(0)], ..config(1, 2, 0) };
    group.start_instance(1, Bootstrap::new(other), None);

    group.command(0, Command::Start);
    group.run(LONG);
    assert_eq!(refusals(&group, 0), [StartError::OtherList]);
}

/// It takes part in a new bootstrap once the group is gone.
#[test]
fn restarted_member_is_outside() {
    let mut group = started(RING, 0, 1);
    group.start_instance(2, instance(2, 3, 999), None);
    group.run(LONG);
    assert!(matches!(group.events.last(), Some((2, Event::Outside { .. }))));

    group.command(2, Command::Start);
    assert_eq!(refusals(&group, 2), [StartError::AlreadyStarted(name(0))]);
    assert_eq!(phase(&group, 2), Phase::Outside);

    (0..2).for_each(|i| group.kill(i));
    (0..2).for_each(|i| group.start_instance(i, instance(i, 3, 555 + i as u128), None));
    group.events.clear();
    group.command(0, Command::Start);
    group.run(LONG);
    assert_eq!(installed(&group).len(), 3, "{:?}", group.events);
}

/// Messages are lost and duplicated, links break, and several nodes start the group. At most one view is installed, and
/// after the faults one can always be.
#[test]
fn faults_never_create_two_groups() {
    for seed in 0..500 {
        let mut group = group(&[1, 2, 3, 0], seed);
        group.faults = Faults { loss: 30, duplication: 20 };

        for _ in 0..20 {
            let i = group.dice(4);
            let j = group.dice(4);
            match group.dice(3) {
                0 => group.command(i, Command::Start),
                _ if i != j => {
                    group.input(i, Input::LinkDown(id(j)));
                    group.input(i, Input::LinkUp(id(j)));
                }
                _ => {}
            }
            group.run_up_to(400 * MS);
        }

        group.faults = Faults::NONE;
        group.command(0, Command::Start);
        group.run(LONG);

        let installed = installed(&group);
        assert_eq!(installed.len(), 4, "seed {seed}: {:?}", group.events);
        assert!(installed.iter().all(|(view, _)| *view == installed[0].0), "seed {seed}");

        let sent = group.sent;
        group.run(LONG);
        assert_eq!(group.sent, sent, "seed {seed}: no message is repeated any more");
    }
}

#[test]
fn refused_starter_learns_of_group() {
    for seed in 0..200 {
        let mut group = started(RING, 0, seed);
        group.faults = Faults { loss: 50, duplication: 0 };
        group.machines.insert(0, instance(0, 3, 999));
        for i in [1, 2] {
            group.input(i, Input::LinkDown(id(0)));
            group.input(0, Input::LinkUp(id(i)));
        }

        group.command(0, Command::Start);
        group.run(LONG);
        assert_eq!(phase(&group, 0), Phase::Outside, "seed {seed}");
    }
}

#[test]
fn impossible_walks_are_ignored() {
    let mut group = group(RING, 1);
    let digest = hash64(b"p1,p2,p3,");
    let step = |position, next| Step { position, life: instance_id(1), next };

    for path in [vec![], vec![step(7, 1)], vec![step(0, 1), step(0, 1)], vec![step(0, 9)]] {
        let message = Message::Walk { start: Start { index: 0, run: 5 }, digest, path };
        group.input(1, Input::Message { from: id(0), message });
    }

    let reason = Refusal::LeftOut(vec![99]);
    let message = Message::Refuse { run: 5, reason };
    group.input(1, Input::Message { from: id(0), message });

    assert!(group.events.is_empty());
    assert_eq!(phase(&group, 1), Phase::Idle);
}

#[test]
fn late_answer_is_not_fresh() {
    let old_view = installed(&started(RING, 0, 1)).remove(0).0;
    let mut p3 = Driver::of(instance(2, 3, 102));
    p3.link_up(0..2);

    // The first instance of p1 is active in group 7, and p3 asks for the view.
    let sent = receive(&mut p3, 0, Message::Active { run: 7, answer: true });
    let [Message::Ask { nonce, .. }] = sent[..] else { panic!("{sent:?}") };

    // The answer is delayed. p1 and p2 restart, and p3 says yes to walk 8 of p1.
    p3.feed(&[0, 1].map(|i| [Input::LinkDown(id(i)), Input::LinkUp(id(i))]).concat());
    receive(&mut p3, 1, walk_to_p3(8, 200));
    assert_eq!(p3.machine.status().phase, Phase::Tentative);

    // Now the delayed messages of the first instance of p1 arrive.
    receive(&mut p3, 0, Message::Announce { nonce, run: 7, view: old_view, founder: 0 });
    receive(&mut p3, 0, Message::Active { run: 7, answer: false });
    assert_eq!(p3.machine.status().phase, Phase::Tentative);
}

/// The token of view 1 begins at the bootstrap leader. A restarted member must not name another
/// leader, which would create a second token (H3).
#[test]
fn restarted_member_knows_leader() {
    let saved = started(RING, 1, 1).saved(0).map(Box::new);
    let mut p1 = Driver::of(instance(0, 3, 200));
    p1.feed(&[Input::Start(saved), Input::LinkUp(id(2))]);
    let sent = receive(&mut p1, 2, Message::Ask { run: None, nonce: 5 });
    assert!(matches!(sent[..], [Message::Announce { founder: 1, .. }]), "{sent:?}");
}

/// p3 has agreed to a view. It then restarts again and again, and tries to start the group each time.
#[test]
fn own_starts_do_not_displace_a_saved_yes() {
    let save = |effect| match effect {
        Effect::Save(record) => Some(*record),
        _ => None,
    };
    let walk = Input::Message { from: id(1), message: walk_to_p3(9, 100) };
    let mut record =
        Driver::of(instance(2, 3, 102)).handle(walk).into_iter().find_map(save).unwrap();
    let agreed = record.lives[0];

    for number in (200..).take(INSTANCES_MAX) {
        let mut p3 = Driver::of(instance(2, 3, number));
        p3.handle(Input::Start(Some(Box::new(record.clone().into()))));
        p3.link_up(0..2);

        record = p3.command(Command::Start).into_iter().find_map(save).unwrap_or(record);
        assert_eq!(p3.machine.status().phase, Phase::Tentative);
    }

    assert!(record.lives.contains(&agreed));
}

/// Another instance of p3 waits to join, and p1 has forgotten the group.
#[test]
fn joining_node_starts_no_other_group() {
    let mut group = started(RING, 0, 1);
    let view = installed(&group).remove(0).0;
    for i in [2, 0] {
        group.start_instance(i, instance(i, 3, 999), None);
        group.run(LONG);
    }
    assert_eq!(phase(&group, 2), Phase::Outside);

    group.input(2, Input::Message { from: id(1), message: walk_to_p3(5, 999) });
    assert_eq!(phase(&group, 2), Phase::Outside);

    let group_id = group.machines[&1].group_id().unwrap();
    group.command(2, Command::Adopt { run: group_id, view });
    assert_eq!(phase(&group, 2), Phase::Installed);
}

/// After a recovery without quorum, the view may be too small for the position of the leader. Other
/// nodes would reject an announcement with that position as malformed.
#[test]
fn small_group_names_own_leader() {
    let mut p1 = Driver::of(started(RING, 2, 1).machines[&0].clone());
    p1.command(Command::Change { run: 7, view: view(1 << 16, 1) });
    let sent = receive(&mut p1, 1, Message::Ask { run: None, nonce: 5 });
    assert!(matches!(sent[..], [Message::Announce { founder: 0, run: 7, .. }]), "{sent:?}");
}

/// A member that became active before this node counts without repeating that (rule 6).
#[test]
fn earlier_active_nodes_count() {
    let view = installed(&started(RING, 0, 1)).remove(0).0;
    let mut p3 = Driver::of(instance(2, 3, 102));
    p3.link_up(0..2);

    receive(&mut p3, 1, walk_to_p3(9, 100));
    receive(&mut p3, 1, Message::Active { run: 9, answer: true });
    receive(&mut p3, 0, Message::Announce { nonce: 0, run: 9, view, founder: 0 });

    assert!(p3.machine.is_active_with(id(0)) && p3.machine.is_active_with(id(1)));
}

/// Only the starter knows whether its walk is still under way.
#[test]
fn starter_is_asked_for_its_walk() {
    let mut p3 = Driver::of(instance(2, 3, 102));
    receive(&mut p3, 1, walk_to_p3(9, 100));
    for (from, asked) in [(0, Some(9)), (1, None)] {
        let sent = receive(&mut p3, from, Message::Active { run: 7, answer: true });
        assert!(matches!(sent[..], [Message::Ask { run, .. }] if run == asked), "{sent:?}");
    }
}

#[test]
#[should_panic(expected = "a yes is saved before it is sent")]
fn unsaved_yes_violates_an_invariant() {
    let mut p3 = Driver::of(instance(2, 3, 102));
    receive(&mut p3, 1, walk_to_p3(9, 100));

    p3.machine.has_saved_yes = false;
    p3.machine.check_invariants();
}
