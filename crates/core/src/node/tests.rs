//! Properties that only the combination of the protocols can violate.

mod branches;
mod durable;
mod endings;
mod force;
mod impossible;
mod joining;
mod slow;

use super::*;
use crate::{
    mutation::Mutation,
    protocol::{Effect, Rng},
    testing::Group,
    time::Time,
    view::Record,
};
use alloc::{boxed::Box, format, vec};
use bytes::Bytes;
use core::time::Duration;
use rand_core::SeedableRng as _;

#[test]
fn a_suspect_that_says_goodbye_has_left_and_was_not_up() {
    let name = Name::new("a").expect("a name");
    let peer = Name::new("b").expect("a name").id();
    let second = Duration::from_secs(1);
    let detector = detector::Config { heartbeat: second, suspect_min: second };
    let life = InstanceId(1);
    let mut node = Node::new(Config { name, life, detector, group: None, gossip: None });
    let mut rng = Rng::seed_from_u64(0);
    let mut states = |seconds, input| {
        let mut effects = Vec::new();
        let now = Time::ZERO + Duration::from_secs(seconds);
        node.handle(input, &mut Context::new(now, &mut rng, &mut effects));
        let state = |effect| match effect {
            Effect::Emit(Event::Peer { state, .. }) => Some(state),
            _ => None,
        };
        effects.into_iter().filter_map(state).collect::<Vec<_>>()
    };
    assert_eq!(states(0, Input::Start(None)), []);
    assert_eq!(states(0, Input::LinkUp(peer)), [detector::State::Up]);
    let tick = || Input::Timer(Timer::Detector(detector::Timer::Tick));
    for second in 1..=3 {
        assert_eq!(states(second, tick()), []);
    }
    assert_eq!(states(4, tick()), [detector::State::Suspect]);
    let message = Message::Detector(detector::Message::Goodbye);
    let goodbye = Input::Message { from: peer, message };
    assert_eq!(states(9, goodbye), [detector::State::Left]);
}

// ---- A group of nodes ----

fn name(i: usize) -> Name {
    Name::new(&format!("p{}", i + 1)).unwrap()
}

fn id(i: usize) -> NodeId {
    name(i).id()
}

const MS: Duration = Duration::from_millis(1);

fn machine(i: usize, n: usize, life: u128) -> Node {
    machine_with(i, n, life, false)
}

/// With or without a durable log.
fn machine_with(i: usize, n: usize, life: u128, durable: bool) -> Node {
    Node::new(config(i, n, life, durable))
}

fn config(i: usize, n: usize, life: u128, durable: bool) -> Config {
    let (name, life) = (name(i), InstanceId(life));
    let bootstrap = bootstrap::Config {
        name: name.clone(),
        life,
        list: (0..n).map(self::name).collect(),
        next: None,
        trigger: bootstrap::Trigger::Command,
        mode: tokenring::Mode::Rest,
        lease: LEASE,
        first_view: 1,
        open: false,
    };
    let change = change::Config {
        name: name.clone(),
        life,
        next: None,
        grace: 100 * MS,
        patience: 1000 * MS,
        repeat: 200 * MS,
        evict_slow: None,
    };
    let lock = tokenring::Config {
        me: id(i),
        hold: 100 * MS,
        turn: 4,
        waiters_max: 100,
        locks_max: 100,
        repeat: 200 * MS,
        try_timeout: 1000 * MS,
        idle: None,
    };
    let order = multicast::Config {
        me: id(i),
        message_bytes_max: 100,
        fragment_bytes: 40,
        unstable_bytes_max: 3000,
        unread_bytes_max: 1 << 30,
        history_messages_max: 1000,
        history_bytes_max: 100_000,
        heartbeat: 200 * MS,
        repeat: 200 * MS,
        near: Duration::ZERO,
        durable,
        snapshots: false,
    };
    let detector = detector::Config { heartbeat: 500 * MS, suspect_min: 1500 * MS };
    let group = Some(GroupConfig { bootstrap, change, lock: Some(lock), order: Some(order) });
    Config { name, life, detector, group, gossip: None }
}

const LEASE: Duration = Duration::from_secs(2);

/// A group of nodes created by the first one.
fn group(n: usize, seed: u64) -> Group<Node> {
    let mut group = Group::new((0..n).map(|i| (id(i), machine(i, n, i as u128))), seed);
    group.start();
    group.input(id(0), Input::Command(Command::Start));
    group.run(3000 * MS);
    for i in 0..n {
        assert_eq!(group.machines[&id(i)].view().map(|view| view.number), Some(1), "p{}", i + 1);
    }
    group
}

/// Removes a node. The others notice.
fn kill(group: &mut Group<Node>, i: usize) {
    group.remove(id(i));
    let ids: Vec<NodeId> = group.machines.keys().copied().collect();
    for peer in ids {
        group.input(peer, Input::LinkDown(id(i)));
    }
}

/// Restarts a node without its disk and connects it to all others.
fn revive(group: &mut Group<Node>, i: usize, n: usize, life: u128) {
    restart(group, i, n, life, None);
}

/// Restarts a node with its disk.
fn restart(group: &mut Group<Node>, i: usize, n: usize, life: u128, record: Option<Record>) {
    let others: Vec<NodeId> = group.machines.keys().copied().collect();
    group.machines.insert(id(i), machine(i, n, life));
    group.input(id(i), Input::Start(record.map(|record| Box::new(record.into()))));
    for peer in others {
        group.input(id(i), Input::LinkUp(peer));
        group.input(peer, Input::LinkUp(id(i)));
    }
}

fn lock(ticket: u64) -> InputOf<Node> {
    let (lock, wait) = (tokenring::LockName::default_lock(), tokenring::Wait::Queue);
    let access = tokenring::Access::Exclusive;
    Input::Command(Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait }))
}

fn send(ticket: u64) -> InputOf<Node> {
    let payload = Bytes::from(format!("message {ticket}, which is long enough to be cut in two"));
    Input::Command(Command::Order(multicast::Command::Send { ticket, payload }))
}

fn fences(group: &Group<Node>, i: usize) -> Vec<u64> {
    let of = |(node, event): &(NodeId, Event)| match event {
        Event::Lock(tokenring::Event::Granted { fence, .. }) if *node == id(i) => Some(*fence),
        _ => None,
    };
    group.events.iter().filter_map(of).collect()
}

/// The first fence of a lock in the current view of this member.
fn first_fence(group: &Group<Node>, i: usize) -> u64 {
    tokenring::first_fence(group.machines[&id(i)].view().expect("a member"))
}

/// H10: fences exceed those of a former group, and continue after a restart.
#[test]
fn a_group_begins_above_the_fences_of_another() {
    for (mutation, above) in [(None, 5), (None, 3 << 40 | 7), (Some(Mutation::ViewNotInFence), 5)] {
        let mut config = config(0, 1, 0, false);
        let bootstrap = config.group.as_mut().map(|group| &mut group.bootstrap);
        bootstrap.unwrap().first_view = tokenring::first_view_above(above);
        let mut group = Group::new([(id(0), Node::new(config))], 1);
        group.mutation = mutation;
        group.start();
        group.input(id(0), Input::Command(Command::Start));
        group.input(id(0), lock(1));
        group.run(1000 * MS);
        let first = fences(&group, 0)[0];
        assert_eq!(first > above, mutation.is_none(), "{first} after {above}");
        let record = group.records.get(&id(0)).cloned();
        group.remove(id(0));
        restart(&mut group, 0, 1, 1, record);
        group.input(id(0), lock(2));
        group.run(20_000 * MS);
        assert_eq!(fences(&group, 0)[1] > first, mutation.is_none());
    }
}

/// The position, sender and text of each message delivered at a node.
fn delivered(group: &Group<Node>, i: usize) -> Vec<(u64, NodeId, Bytes)> {
    let of = |(node, event): &(NodeId, Event)| match event {
        Event::Order(multicast::Event::Delivered(d)) if *node == id(i) => {
            Some((d.position, d.sender, d.payload.clone()))
        }
        _ => None,
    };
    group.events.iter().filter_map(of).collect()
}

#[test]
fn a_lost_holders_token_is_made_anew_after_the_lease() {
    let mut group = group(3, 1);
    group.input(id(0), lock(1));
    group.run(1000 * MS);
    assert_eq!(fences(&group, 0), [1]);
    group.input(id(1), lock(2));
    group.run(1000 * MS);
    kill(&mut group, 0);
    group.run(LEASE);
    assert_eq!(fences(&group, 1), [], "the lost guard may still be valid");
    group.run(1000 * MS);
    assert_eq!(fences(&group, 1), [first_fence(&group, 1)]);
}

#[test]
fn the_order_goes_on_without_a_dead_member_and_with_its_next_life() {
    let mut group = group(3, 1);
    for ticket in 1..=5 {
        for i in 0..3 {
            group.input(id(i), send(ticket));
        }
        group.run(3 * MS);
    }
    kill(&mut group, 2);
    for ticket in 6..=8 {
        for i in 0..2 {
            group.input(id(i), send(ticket));
        }
        group.run(50 * MS);
    }
    group.run(2000 * MS);
    revive(&mut group, 2, 3, 100);
    group.run(3000 * MS);
    for i in 0..3 {
        assert_eq!(group.machines[&id(i)].view().map(View::len), Some(3), "p{}", i + 1);
        group.input(id(i), send(100));
    }
    group.run(1000 * MS);
    let order = delivered(&group, 0);
    assert!(order.len() >= 2 * 8 + 3, "{}", order.len());
    assert_eq!(order.iter().map(|(p, ..)| *p).max(), Some(order.len() as u64));
    assert_eq!(delivered(&group, 1), order);
    let both_lives = delivered(&group, 2);
    let second = both_lives.iter().rposition(|(position, ..)| *position == 1).expect("history");
    assert_eq!(both_lives[second..], order, "the new life has it all");
    assert!(order.starts_with(&both_lives[..second]), "the first had a prefix");
}

/// All members are restarted at once with their disks. Messages that some members had not delivered
/// may be lost, which is reported. No position and no fence is used twice.
#[test]
fn a_full_restart_goes_on_behind_an_announced_loss() {
    for n in [1, 2, 3, 5] {
        let mut group = group(n, 1);
        group.input(id(0), lock(1));
        group.input(id(0), send(1));
        group.run(1000 * MS);
        let records = group.records.clone();
        for i in 0..n {
            group.remove(id(i));
        }
        for i in 0..n {
            restart(&mut group, i, n, 100 + i as u128, records.get(&id(i)).cloned());
        }
        group.run(2000 * MS);
        for i in 0..n {
            let view = group.machines[&id(i)].view().expect("a member again");
            assert_eq!((view.number, view.len()), (2, n), "p{} of {n}", i + 1);
        }
        let loss = |(_, event): &(NodeId, Event)| matches!(event, Event::View { loss: true, .. });
        assert_eq!(group.events.iter().filter(|event| loss(event)).count(), n);
        group.input(id(n - 1), send(2));
        group.input(id(n - 1), lock(2));
        group.run(LEASE + 1000 * MS);
        assert_eq!(delivered(&group, n - 1).last().expect("one").0, (1 << 20) + 1);
        let first = first_fence(&group, n - 1);
        assert_eq!(fences(&group, n - 1).last(), Some(&first), "of {n}");
    }
}

/// A group of two survives the restart of either member with its disk: the record of the first one
/// gives the quorum, and the memory of the second one the cut.
#[test]
fn a_group_of_two_survives_the_restart_of_its_first_member() {
    let mut group = group(2, 1);
    group.input(id(1), send(1));
    group.run(1000 * MS);
    let record = group.records.get(&id(0)).cloned();
    kill(&mut group, 0);
    group.run(3000 * MS);
    assert_eq!(group.machines[&id(1)].view().map(|view| view.number), Some(1), "no quorum");
    restart(&mut group, 0, 2, 100, record);
    group.run(3000 * MS);
    group.input(id(0), send(2));
    group.run(1000 * MS);
    assert_eq!(delivered(&group, 0).len(), 1 + 2, "before, and as a new life from the beginning");
    assert_eq!(delivered(&group, 1).len(), 2);
    let lost = |(_, event): &(NodeId, Event)| matches!(event, Event::View { loss: true, .. });
    assert!(!group.events.iter().any(lost));
}

#[test]
fn members_leave_and_the_last_one_stops() {
    let mut group = group(3, 1);
    group.input(id(1), lock(1));
    group.run(1000 * MS);
    for i in [1, 0, 2] {
        group.input(id(i), send(7));
        group.input(id(i), Input::Command(Command::Leave));
        group.run(500 * MS);
        assert!(group.events.contains(&(id(i), Event::LeaveDone)), "p{}", i + 1);
        kill(&mut group, i);
    }
}

/// One of seven members hears that the group was created, and nothing more until all but one have
/// left.
#[test]
fn who_has_missed_that_view_1_was_used_is_taken_in() {
    let (n, late, last) = (7, 6, 5);
    let mut group = Group::new((0..n).map(|i| (id(i), machine(i, n, i as u128))), 1);
    group.cut.extend((1..last).map(|i| (id(i), id(late))));
    group.start();
    group.input(id(0), Input::Command(Command::Start));
    let is_active = |group: &Group<Node>| {
        let bootstrap = group.machines[&id(late)].status().founding;
        bootstrap.is_some_and(|bootstrap| bootstrap.phase == bootstrap::Phase::Active)
    };
    while !is_active(&group) {
        assert!(group.step());
    }
    group.cut.extend([0, last].map(|i| (id(i), id(late))));
    for i in 0..last {
        group.run(2000 * MS);
        group.input(id(i), Input::Command(Command::Leave));
        group.run(2000 * MS);
        assert!(group.events.contains(&(id(i), Event::LeaveDone)), "p{}", i + 1);
        kill(&mut group, i);
    }
    assert!(is_active(&group), "it waits");
    group.cut.clear();
    group.run(10_000 * MS);
    for i in [late, last] {
        assert_eq!(group.machines[&id(i)].view().map(View::len), Some(2), "p{}", i + 1);
    }
}

/// The successor of view 1 was decided, and the members with all messages of its cut restarted
/// without them. The others do not wait for lost messages (V5).
#[test]
fn a_cut_that_nobody_has_any_more_ends_with_a_loss() {
    let mut group = group(3, 1);
    let Record { cluster, installed, .. } = group.records[&id(0)].clone();
    let order = multicast::Cut {
        ends: vec![1, 0, 0],
        stable: vec![0; 3],
        begins: vec![1, 0, 0],
        clock: 1,
        position: 1,
        lost: false,
    };
    let view = View { number: 2, ..installed.view.clone() };
    let value = crate::view::Value { view, order, ..installed };
    let body = change::Body::Decided { value: value.into() };
    let message = Message::Change(change::Message { cluster, view: 1, body });
    for i in 0..3 {
        let (from, message) = (id((i + 1) % 3), message.clone());
        group.input(id(i), Input::Message { from, message });
    }
    group.run(20_000 * MS);
    group.input(id(0), send(1));
    group.run(1000 * MS);
    let lost = |(_, event): &(NodeId, Event)| matches!(event, Event::View { loss: true, .. });
    let count = group.events.iter().filter(|event| lost(event)).count();
    let goes_on = (count, (0..3).filter(|i| !delivered(&group, *i).is_empty()).count());
    assert_eq!(goes_on, (3, 3));
}

/// A group that does not use the total order has nothing to forget.
#[test]
fn a_quorum_is_enough_after_a_full_restart_without_an_order() {
    let with_lock = |i: usize, life: u128| {
        let mut config = config(i, 3, life, false);
        config.group.as_mut().expect("it is in one").order = None;
        Node::new(config)
    };
    let mut group = Group::new((0..3).map(|i| (id(i), with_lock(i, i as u128))), 1);
    group.start();
    group.input(id(0), Input::Command(Command::Start));
    group.run(3000 * MS);
    (0..3).for_each(|i| group.remove(id(i)));
    for i in [0, 1] {
        let record = group.records[&id(i)].clone();
        group.machines.insert(id(i), with_lock(i, 100 + i as u128));
        group.input(id(i), Input::Start(Some(Box::new(record.into()))));
    }
    group.input(id(0), Input::LinkUp(id(1)));
    group.input(id(1), Input::LinkUp(id(0)));
    group.run(5000 * MS);
    for i in [0, 1] {
        assert_eq!(group.machines[&id(i)].view().map(View::len), Some(2), "p{}", i + 1);
    }
}

#[test]
fn what_comes_before_a_view_is_stable_once_all_have_said_that_they_have_it() {
    let mut group = group(4, 1);
    group.input(id(0), send(1));
    group.run(1000 * MS);
    let stable = |group: &Group<Node>| group.machines[&id(0)].status().order.unwrap().stable;
    let view = |group: &Group<Node>, i| group.machines[&id(i)].view().map(|view| view.number);
    assert_eq!(stable(&group), 1);
    kill(&mut group, 3);
    let mut is_first = false;
    while (1..3).any(|i| view(&group, i) == Some(1)) {
        assert!(group.step());
        if view(&group, 0) == Some(2) {
            is_first = true;
            assert_eq!(stable(&group), 0, "somebody may still fetch it");
        }
    }
    assert!(is_first, "another seed has to let p1 be in the view before the others");
    group.run(1000 * MS);
    assert_eq!(stable(&group), 1);
}
