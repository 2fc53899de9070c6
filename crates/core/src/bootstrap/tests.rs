//! Tests of the bootstrap, on a simulated network and in single steps.

mod absent;

use super::*;
use crate::{
    id::hash64,
    protocol::{Effect, Input, InputOf},
    testing::{Faults, Group, effects_of},
    time::Time,
    view::samples::{id, name, view},
};
use alloc::{boxed::Box, collections::BTreeSet, vec};

const LONG: Duration = Duration::from_secs(20);
/// p1 → p2 → p3 → p1
const RING: &[usize] = &[1, 2, 0];

fn config(i: usize, n: usize, next: usize) -> Config {
    Config {
        name: name(i),
        life: InstanceId(i as u128 + 100),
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
    let machine = |i: usize| (id(i), Bootstrap::new(config(i, n, next[i])));
    let mut group = Group::new((0..n).map(machine), seed);
    group.start();
    group
}

fn start(group: &mut Group<Bootstrap>, i: usize) {
    group.input(id(i), Input::Command(Command::Start));
}

/// Returns such a group, some time after node `leader` has started it.
fn started(next: &[usize], leader: usize, seed: u64) -> Group<Bootstrap> {
    let mut group = group(next, seed);
    start(&mut group, leader);
    group.run(LONG);
    group
}

/// Returns another instance of node `i` in a ring of `n`.
fn instance(i: usize, n: usize, number: u128) -> Bootstrap {
    Bootstrap::new(Config { life: InstanceId(number), ..config(i, n, (i + 1) % n) })
}

fn phase(group: &Group<Bootstrap>, i: usize) -> Phase {
    group.machines[&id(i)].status().phase
}

/// Returns the walk of p1 in a ring of three, as it arrives at p3. `first` is the instance of p1.
fn walk_to_p3(run: u64, first: u128) -> Message {
    let step = |p: u16| Step { position: p, life: InstanceId(first + u128::from(p)), next: p + 1 };
    let (start, digest) = (Start { index: 0, run }, hash64(b"p1,p2,p3,"));
    Message::Walk { start, digest, path: vec![step(0), step(1)] }
}

fn feed(node: &mut Bootstrap, inputs: impl IntoIterator<Item = InputOf<Bootstrap>>) {
    inputs.into_iter().for_each(|input| drop(effects_of(node, Time::ZERO, input)));
}

/// Passes a message to a single node, and returns the messages that it sends.
fn receive(node: &mut Bootstrap, from: usize, message: Message) -> Vec<Message> {
    let effects = effects_of(node, Time::ZERO, Input::Message { from: id(from), message });
    let sent =
        |effect| if let Effect::Send { message, .. } = effect { Some(message) } else { None };
    effects.into_iter().filter_map(sent).collect()
}

/// Returns the node, the view and the leader of each installation.
fn installed(group: &Group<Bootstrap>) -> Vec<(NodeId, View, usize)> {
    let of = |(id, event): &(NodeId, Event)| match event {
        Event::Installed { value, .. } => {
            Some((*id, value.view.clone(), value.lock.tokens[0].at.into()))
        }
        _ => None,
    };
    group.events.iter().filter_map(of).collect()
}

fn refusals(group: &Group<Bootstrap>, i: usize) -> Vec<StartError> {
    let error =
        |event: &Event| if let Event::Refused(it) = event { Some(it.clone()) } else { None };
    group.events_at(id(i)).filter_map(error).collect()
}

#[test]
fn start_creates_same_view_everywhere() {
    // p1 → p3 → p2 → p1
    let installed = installed(&started(&[2, 0, 1], 1, 1));
    assert_eq!(installed.len(), 3);
    for (_, view, leader) in &installed {
        assert_eq!((view.number, *leader), (1, 1));
        assert_eq!(*view.ring, [0, 2, 1]);
        assert_eq!(view.members[2].life, InstanceId(102));
        assert_eq!(view.mode, Mode::Circulate);
    }
}

#[test]
fn start_names_absent_nodes() {
    let machine = |i: usize| (id(i), Bootstrap::new(config(i, 2, 1 - i)));
    let mut group = Group::new((0..2).map(machine), 1);
    start(&mut group, 0);
    assert_eq!(group.events, [(id(0), Event::WaitingFor(vec![name(1)]))]);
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
        start(&mut group, 3);
        if seed % 2 == 0 {
            group.run(Duration::from_millis(seed));
        }
        start(&mut group, 1);
        group.run(LONG);
        let leaders: BTreeSet<usize> = installed(&group).iter().map(|(_, _, f)| *f).collect();
        assert_eq!(installed(&group).len(), 5, "seed {seed}");
        assert_eq!(leaders.len(), 1, "seed {seed}");
        let leader = *leaders.first().unwrap();
        let loser = if leader == 1 { 3 } else { 1 };
        let by = name(leader);
        let errors = refusals(&group, loser);
        let expected = [StartError::GaveWay(by.clone()), StartError::AlreadyStarted(by.clone())];
        assert!(errors.len() == 1 && expected.contains(&errors[0]), "seed {seed}: {errors:?}");
        start(&mut group, 4);
        assert_eq!(refusals(&group, 4), [StartError::AlreadyStarted(by)]);
    }
}

#[test]
fn different_list_is_refused() {
    let mut other = config(1, 2, 0);
    other.list.reverse();
    let mut group = Group::new([(id(0), instance(0, 2, 100)), (id(1), Bootstrap::new(other))], 1);
    group.start();
    start(&mut group, 0);
    group.run(LONG);
    assert_eq!(refusals(&group, 0), [StartError::OtherList]);
}

/// It takes part in a new bootstrap once the group is gone.
#[test]
fn restarted_member_is_outside() {
    let mut group = started(RING, 0, 1);
    group.start_instance(id(2), instance(2, 3, 999), None);
    group.run(LONG);
    let last = group.events.last();
    assert!(matches!(last, Some((node, Event::Outside { .. })) if *node == id(2)));
    start(&mut group, 2);
    assert_eq!(refusals(&group, 2), [StartError::AlreadyStarted(name(0))]);
    assert_eq!(phase(&group, 2), Phase::Outside);
    (0..2).for_each(|i| group.kill_node(id(i)));
    (0..2).for_each(|i| group.start_instance(id(i), instance(i, 3, 555 + i as u128), None));
    group.events.clear();
    start(&mut group, 0);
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
            let (i, j) = (group.dice(4) as usize, group.dice(4) as usize);
            match group.dice(3) {
                0 => start(&mut group, i),
                _ if i != j => {
                    group.input(id(i), Input::LinkDown(id(j)));
                    group.input(id(i), Input::LinkUp(id(j)));
                }
                _ => {}
            }
            let pause = group.dice(400);
            group.run(Duration::from_millis(pause));
        }
        group.faults = Faults::NONE;
        start(&mut group, 0);
        group.run(LONG);
        let installed = installed(&group);
        assert_eq!(installed.len(), 4, "seed {seed}: {:?}", group.events);
        assert!(installed.iter().all(|(_, view, _)| *view == installed[0].1), "seed {seed}");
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
        group.machines.insert(id(0), instance(0, 3, 999));
        for i in [1, 2] {
            group.input(id(i), Input::LinkDown(id(0)));
            group.input(id(0), Input::LinkUp(id(i)));
        }
        start(&mut group, 0);
        group.run(LONG);
        assert_eq!(phase(&group, 0), Phase::Outside, "seed {seed}");
    }
}

#[test]
fn impossible_walks_are_ignored() {
    let mut group = group(RING, 1);
    let digest = hash64(b"p1,p2,p3,");
    let step = |position, next| Step { position, life: InstanceId(1), next };
    for path in [vec![], vec![step(7, 1)], vec![step(0, 1), step(0, 1)], vec![step(0, 9)]] {
        let message = Message::Walk { start: Start { index: 0, run: 5 }, digest, path };
        group.input(id(1), Input::Message { from: id(0), message });
    }
    let reason = Refusal::LeftOut(vec![99]);
    let message = Message::Refuse { run: 5, reason };
    group.input(id(1), Input::Message { from: id(0), message });
    assert!(group.events.is_empty());
    assert_eq!(phase(&group, 1), Phase::Idle);
}

#[test]
fn late_answer_is_not_fresh() {
    let old_view = installed(&started(RING, 0, 1)).remove(0).1;
    let mut p3 = instance(2, 3, 102);
    feed(&mut p3, [0, 1].map(|i| Input::LinkUp(id(i))));
    // The first instance of p1 is active in group 7, and p3 asks for the view.
    let sent = receive(&mut p3, 0, Message::Active { run: 7, answer: true });
    let [Message::Ask { nonce, .. }] = sent[..] else { panic!("{sent:?}") };
    // The answer is delayed. p1 and p2 restart, and p3 says yes to walk 8 of p1.
    feed(&mut p3, [0, 1].map(|i| [Input::LinkDown(id(i)), Input::LinkUp(id(i))]).concat());
    receive(&mut p3, 1, walk_to_p3(8, 200));
    assert_eq!(p3.status().phase, Phase::Tentative);
    // Now the delayed messages of the first instance of p1 arrive.
    receive(&mut p3, 0, Message::Announce { nonce, run: 7, view: old_view, founder: 0 });
    receive(&mut p3, 0, Message::Active { run: 7, answer: false });
    assert_eq!(p3.status().phase, Phase::Tentative);
}

/// The token of view 1 begins at the bootstrap leader. A restarted member must not name another
/// leader, which would create a second token (H3).
#[test]
fn restarted_member_knows_leader() {
    let record = started(RING, 1, 1).records[&id(0)].clone();
    let mut p1 = instance(0, 3, 200);
    feed(&mut p1, [Input::Start(Some(Box::new(record.into()))), Input::LinkUp(id(2))]);
    let sent = receive(&mut p1, 2, Message::Ask { run: None, nonce: 5 });
    assert!(matches!(sent[..], [Message::Announce { founder: 1, .. }]), "{sent:?}");
}

/// Another instance of p3 waits to join, and p1 has forgotten the group.
#[test]
fn joining_node_starts_no_other_group() {
    let mut group = started(RING, 0, 1);
    let view = installed(&group).remove(0).1;
    for i in [2, 0] {
        group.start_instance(id(i), instance(i, 3, 999), None);
        group.run(LONG);
    }
    assert_eq!(phase(&group, 2), Phase::Outside);
    group.input(id(2), Input::Message { from: id(1), message: walk_to_p3(5, 999) });
    assert_eq!(phase(&group, 2), Phase::Outside);
    let run = group.machines[&id(1)].run().unwrap();
    group.input(id(2), Input::Command(Command::Adopt { run, view }));
    assert_eq!(phase(&group, 2), Phase::Installed);
}

/// After a recovery without quorum, the view may be too small for the position of the leader. Other
/// nodes would reject an announcement with that position as malformed.
#[test]
fn small_group_names_own_leader() {
    let mut group = started(RING, 2, 1);
    group.input(id(0), Input::Command(Command::Change { run: 7, view: view(1 << 16, 1) }));
    let p1 = group.machines.get_mut(&id(0)).unwrap();
    let sent = receive(p1, 1, Message::Ask { run: None, nonce: 5 });
    assert!(matches!(sent[..], [Message::Announce { founder: 0, run: 7, .. }]), "{sent:?}");
}

/// A member that became active before this node counts without repeating that (rule 6).
#[test]
fn earlier_active_nodes_count() {
    let view = installed(&started(RING, 0, 1)).remove(0).1;
    let mut p3 = instance(2, 3, 102);
    feed(&mut p3, [0, 1].map(|i| Input::LinkUp(id(i))));
    receive(&mut p3, 1, walk_to_p3(9, 100));
    receive(&mut p3, 1, Message::Active { run: 9, answer: true });
    receive(&mut p3, 0, Message::Announce { nonce: 0, run: 9, view, founder: 0 });
    assert!(p3.is_active_with(id(0)) && p3.is_active_with(id(1)));
}

/// Only the starter knows whether its walk is still under way.
#[test]
fn starter_is_asked_for_its_walk() {
    let mut p3 = instance(2, 3, 102);
    receive(&mut p3, 1, walk_to_p3(9, 100));
    for (from, asked) in [(0, Some(9)), (1, None)] {
        let sent = receive(&mut p3, from, Message::Active { run: 7, answer: true });
        assert!(matches!(sent[..], [Message::Ask { run, .. }] if run == asked), "{sent:?}");
    }
}
