//! Properties that only the combination of the protocols can violate.

mod branches;
mod departures;
mod durable;
mod endings;
mod force;
mod holds;
mod impossible;
mod invariants;
mod joiners;
mod joining;
mod order;
mod roles;
mod slow;
mod upgrade;
mod witness;

use super::*;
use crate::{
    mutation::Mutation,
    protocol::Effect,
    testing::{Driver, Faults, Group, MS, id, instance_id, name, seconds},
    view::{EPOCH_VIEWS, Record, Value},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    format, vec,
};
use bytes::Bytes;
use core::ops::Range;

const LEASE: Duration = Duration::from_secs(2);

/// Returns the settings of an instance of node `i` of `n`, with or without a durable log.
pub(crate) fn config(i: usize, n: usize, instance: u128, durable: bool) -> Config {
    let bootstrap = bootstrap::Config {
        life: instance_id(instance),
        next: None,
        mode: tokenring::Mode::Rest,
        lease: LEASE,
        ..bootstrap::tests::config(i, n, 0)
    };
    let change = change::Config { patience: 1000 * MS, ..change::tests::config(i, instance) };
    let lock = tokenring::Config { repeat: 200 * MS, ..tokenring::tests::config(i) };
    let order = multicast::Config {
        message_bytes_max: 100,
        fragment_bytes: 40,
        unread_bytes_max: 1 << 30,
        history_messages_max: 1000,
        history_bytes_max: 100_000,
        heartbeat: 200 * MS,
        repeat: 200 * MS,
        durable,
        ..multicast::tests::config(i)
    };

    let detector = detector::Config { heartbeat: 500 * MS, suspect_min: 1500 * MS };
    let group =
        Some(GroupConfig { founding: bootstrap, change, lock: Some(lock), order: Some(order) });
    Config { name: name(i), life: instance_id(instance), detector, group, gossip: None }
}

/// Returns `n` linked nodes, the first of which has just started the bootstrap.
fn starting(n: usize, seed: u64, config: impl Fn(usize) -> Config) -> Group<Stack> {
    let mut group = Group::new(n, seed, |i| Stack::new(config(i)));
    group.start();
    group.command(0, Command::Start);
    group
}

/// Returns a group in view 1.
fn group_of(n: usize, seed: u64, config: impl Fn(usize) -> Config) -> Group<Stack> {
    let mut group = starting(n, seed, config);
    group.run(3000 * MS);
    assert!((0..n).all(|i| group.view_number(i) == Some(1)), "seed {seed}");
    group
}

fn group_with(n: usize, seed: u64, durable: bool) -> Group<Stack> {
    group_of(n, seed, |i| config(i, n, i as u128, durable))
}

fn group(n: usize, seed: u64) -> Group<Stack> {
    group_with(n, seed, false)
}

fn payload(ticket: u64) -> Bytes {
    format!("message {ticket}, which is long enough to be cut in two").into()
}

/// Returns the seeds for a random test. The environment variables `FROM` and `TO` select others.
fn seeds() -> Range<u64> {
    extern crate std;
    let variable = |name| std::env::var(name).ok()?.parse().ok();
    variable("FROM").unwrap_or(0)..variable("TO").unwrap_or(60)
}

impl Group<Stack> {
    fn lock(&mut self, i: usize, ticket: u64) {
        let lock = tokenring::LockName::default_lock();
        let wait = tokenring::Wait::Queue;
        let access = tokenring::Access::Exclusive;
        self.command(i, Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait }));
    }

    fn unlock(&mut self, i: usize, ticket: u64) {
        let lock = tokenring::LockName::default_lock();
        self.command(i, Command::Lock(tokenring::Command::Unlock { lock, ticket }));
    }

    fn send(&mut self, i: usize, ticket: u64) {
        let payload = payload(ticket);
        self.command(i, Command::Order(multicast::Command::Send { ticket, payload }));
    }

    /// Lets the application read all delivered messages.
    fn read(&mut self, i: usize) {
        self.command(i, Command::Order(multicast::Command::Read { bytes: usize::MAX }));
    }

    /// Recovers without a quorum.
    fn force(&mut self, i: usize, dead: &[usize]) {
        self.command(i, Command::Force(dead.iter().copied().map(name).collect()));
    }

    /// Tells node `to` that `value` was decided as the successor of the view before it.
    fn announce(&mut self, from: usize, to: usize, value: Value) {
        let group_id = self.records[&from].cluster;
        let view = value.view.number.wrapping_sub(1);
        let body = change::Body::Decided { value: value.into() };
        let message = Message::Change(change::Message { cluster: group_id, view, body });
        self.input(to, Input::Message { from: id(from), message });
    }

    /// Starts a new instance with the record and the log of the previous one.
    fn restart(&mut self, config: Config) {
        let i = self.index(config.name.id());
        self.start_instance(i, Stack::new(config), self.saved(i));
    }

    /// Starts a new instance without a disk.
    fn replace(&mut self, config: Config) {
        self.start_instance(self.index(config.name.id()), Stack::new(config), None);
    }

    /// Crashes all `n` nodes at once, and restarts the first `returning` ones with their disks.
    fn power_cut(&mut self, n: usize, returning: usize, durable: bool) {
        (0..n).for_each(|i| self.remove(i));
        (0..returning).for_each(|i| self.restart(config(i, n, 100 + i as u128, durable)));
    }

    /// Lets a random time of up to three seconds pass.
    fn pause(&mut self) {
        let longest = [1, 10, 100, 3000][self.dice(4)];
        self.run_up_to(longest * MS);
    }

    fn node(&self, i: usize) -> &Stack {
        &self.machines[&i]
    }

    fn change(&self, i: usize) -> change::Status {
        self.node(i).status().change.unwrap()
    }

    /// Returns whether a node is active, but does not use the first view yet.
    fn waits_for_majority(&self, i: usize) -> bool {
        let bootstrap = self.node(i).status().founding;
        bootstrap.is_some_and(|status| status.phase == bootstrap::Phase::Active)
    }

    fn view_number(&self, i: usize) -> Option<u64> {
        self.node(i).view().map(|view| view.number)
    }

    /// Returns the members of a node's view, or none if it is outside.
    fn members(&self, i: usize) -> Vec<usize> {
        let members = self.node(i).view().into_iter().flat_map(|view| view.members.iter());
        members.map(|member| self.index(member.id)).collect()
    }

    /// Returns the number and the size of a node's view.
    fn view_size(&self, i: usize) -> Option<(u64, usize)> {
        self.node(i).view().map(|view| (view.number, view.len()))
    }

    fn fences(&self, i: usize) -> Vec<u64> {
        let fence = |event: &Event| match event {
            Event::Lock(tokenring::Event::Granted { fence, .. }) => Some(*fence),
            _ => None,
        };
        self.events_at(i).filter_map(fence).collect()
    }

    /// Returns the first fence of a lock in the view of a member.
    fn first_fence(&self, i: usize) -> u64 {
        tokenring::first_fence(self.node(i).view().unwrap())
    }

    /// Returns position, sender and payload of each message delivered at a node.
    fn delivered(&self, i: usize) -> Vec<(u64, NodeId, Bytes)> {
        let message = |event: &Event| match event {
            Event::Order(multicast::Event::Delivered(delivery)) => {
                Some((delivery.position, delivery.sender, delivery.payload.clone()))
            }
            _ => None,
        };
        self.events_at(i).filter_map(message).collect()
    }

    /// Returns the messages of `n` nodes by position, and checks that each has a single position.
    fn total_order(&self, n: usize, seed: u64) -> BTreeMap<u64, Bytes> {
        let mut order: BTreeMap<u64, Bytes> = BTreeMap::new();
        for (position, _, payload) in (0..n).flat_map(|i| self.delivered(i)) {
            let first = order.entry(position).or_insert_with(|| payload.clone());
            assert_eq!(*first, payload, "seed {seed}: position {position}");
        }

        let payloads: BTreeSet<&Bytes> = order.values().collect();
        assert_eq!(payloads.len(), order.len(), "seed {seed}: a message has two positions");
        order
    }

    /// Returns the position of each successful send, by ticket.
    fn positions(&self) -> BTreeMap<u64, u64> {
        let sent = |(_, event): &(usize, Event)| match event {
            Event::Order(multicast::Event::Sent { ticket, position }) => Some((*ticket, *position)),
            _ => None,
        };
        self.events.iter().filter_map(sent).collect()
    }

    /// Checks that `n` nodes share a view and have delivered the whole order without a loss, and
    /// that each send was answered with its position.
    fn check_settled(&self, n: usize, seed: u64) {
        assert_eq!(self.losses(), 0, "seed {seed}");

        let order = self.total_order(n, seed);
        for (ticket, position) in self.positions() {
            assert_eq!(order.get(&position), Some(&payload(ticket)), "seed {seed}: at {position}");
        }

        for i in 0..n {
            assert_eq!(self.members(i).len(), n, "seed {seed}: p{} {:?}", i + 1, self.change(i));
            let status = self.node(i).order().unwrap().status();
            assert_eq!(status.position, order.len() as u64, "seed {seed}: p{}", i + 1);
            assert!(status.queue.is_empty(), "seed {seed}: p{}", i + 1);
        }
    }

    /// Returns how often a node has reported that messages may be lost.
    fn losses(&self) -> usize {
        self.events.iter().filter(|(_, it)| matches!(it, Event::View { loss: true, .. })).count()
    }
}

#[test]
fn leaving_suspect_is_never_up() {
    let detector = detector::Config { heartbeat: 1000 * MS, suspect_min: 1000 * MS };
    let config = Config { detector, group: None, ..config(0, 2, 1, false) };
    let mut node = Driver::of(Stack::new(config));
    let mut states = |second, input| {
        node.now = seconds(second);
        let state = |effect| match effect {
            Effect::Emit(Event::Peer { state, .. }) => Some(state),
            _ => None,
        };
        node.handle(input).into_iter().filter_map(state).collect::<Vec<_>>()
    };

    assert_eq!(states(0, Input::Start(None)), []);
    assert_eq!(states(0, Input::LinkUp(id(1))), [detector::State::Up]);

    let tick = || Input::Timer(Timer::Detector(detector::Timer::Tick));
    for second in 1..=3 {
        assert_eq!(states(second, tick()), []);
    }
    assert_eq!(states(4, tick()), [detector::State::Suspect]);

    let message = Message::Detector(detector::Message::Goodbye);
    assert_eq!(states(9, Input::Message { from: id(1), message }), [detector::State::Left]);
}

/// H10: fences exceed those of a former group, and continue after a restart.
#[test]
fn fences_exceed_those_of_former_group() {
    for (mutation, above) in [(None, 5), (None, 3 << 40 | 7), (Some(Mutation::ViewNotInFence), 5)] {
        let mut settings = config(0, 1, 0, false);
        settings.group.as_mut().unwrap().founding.first_view = tokenring::first_view_above(above);
        let mut group = starting(1, 1, |_| settings.clone());
        group.mutation = mutation;

        group.lock(0, 1);
        group.run(1000 * MS);
        let first = group.fences(0)[0];
        assert_eq!(first > above, mutation.is_none(), "{first} after {above}");

        group.power_cut(1, 1, false);
        group.lock(0, 2);
        group.run(20_000 * MS);
        assert_eq!(group.fences(0)[1] > first, mutation.is_none());
    }
}

#[test]
fn lost_token_is_replaced_after_lease() {
    let mut group = group(3, 1);
    group.lock(0, 1);
    group.run(1000 * MS);
    assert_eq!(group.fences(0), [1]);

    group.lock(1, 2);
    group.run(1000 * MS);
    group.kill(0);
    group.run(LEASE);
    assert_eq!(group.fences(1), [], "the lost guard may still be valid");

    group.run(1000 * MS);
    assert_eq!(group.fences(1), [group.first_fence(1)]);
}

#[test]
fn order_survives_crash_and_rejoin() {
    let mut group = group(3, 1);
    for ticket in 1..=5 {
        (0..3).for_each(|i| group.send(i, ticket));
        group.run(3 * MS);
    }

    group.kill(2);
    for ticket in 6..=8 {
        (0..2).for_each(|i| group.send(i, ticket));
        group.run(50 * MS);
    }
    group.run(2000 * MS);

    group.replace(config(2, 3, 100, false));
    group.run(3000 * MS);
    for i in 0..3 {
        assert_eq!(group.members(i).len(), 3, "p{}", i + 1);
        group.send(i, 100);
    }
    group.run(1000 * MS);

    let order = group.delivered(0);
    assert!(order.len() >= 2 * 8 + 3, "{}", order.len());
    assert_eq!(order.iter().map(|(p, ..)| *p).max(), Some(order.len() as u64));
    assert_eq!(group.delivered(1), order);

    let both_instances = group.delivered(2);
    let second = both_instances.iter().rposition(|(position, ..)| *position == 1).unwrap();
    assert_eq!(both_instances[second..], order, "the second instance has all");
    assert!(order.starts_with(&both_instances[..second]), "the first instance had a prefix");
}

/// All members are restarted at once with their disks. Messages that some members had not delivered
/// may be lost, which is reported. No position and no fence is used twice.
#[test]
fn full_restart_reports_a_loss() {
    for n in [1, 2, 3, 5] {
        let mut group = group(n, 1);
        group.lock(0, 1);
        group.send(0, 1);
        group.run(1000 * MS);

        group.power_cut(n, n, false);
        group.run(2000 * MS);
        for i in 0..n {
            assert_eq!(group.view_size(i), Some((2, n)), "p{} of {n}", i + 1);
        }
        assert_eq!(group.losses(), n);

        group.send(n - 1, 2);
        group.lock(n - 1, 2);
        group.run(LEASE + 1000 * MS);
        assert_eq!(group.delivered(n - 1).last().unwrap().0, (1 << 20) + 1);
        let first = group.first_fence(n - 1);
        assert_eq!(group.fences(n - 1).last(), Some(&first), "of {n}");
    }
}

/// The first of two members restarts with its disk. Its record provides the quorum, and the memory
/// of the second member provides the cut.
#[test]
fn pair_survives_restart_of_first_member() {
    let mut group = group(2, 1);
    group.send(1, 1);
    group.run(1000 * MS);

    group.kill(0);
    group.run(3000 * MS);
    assert_eq!(group.view_number(1), Some(1), "no quorum");

    group.restart(config(0, 2, 100, false));
    group.run(3000 * MS);
    group.send(0, 2);
    group.run(1000 * MS);

    assert_eq!(group.delivered(0).len(), 1 + 2, "the second instance delivers from the start");
    assert_eq!(group.delivered(1).len(), 2);
    assert_eq!(group.losses(), 0);
}

#[test]
fn members_leave_and_the_last_one_stops() {
    let mut group = group(3, 1);
    group.lock(1, 1);
    group.run(1000 * MS);

    for i in [1, 0, 2] {
        group.send(i, 7);
        group.command(i, Command::Leave);
        group.run(500 * MS);
        assert!(group.events.contains(&(i, Event::LeaveDone)), "p{}", i + 1);
        group.kill(i);
    }
}

/// One of seven members becomes active in view 1, and is then cut off until all others but one have
/// left.
#[test]
fn member_that_missed_view_1_rejoins() {
    let n = 7;
    let late = 6;
    let last = 5;
    let cut_off = |seed| {
        let mut group = starting(n, seed, |i| config(i, n, i as u128, false));
        group.cut.extend((1..last).map(|i| (i, late)));
        group.run_until(|group| group.waits_for_majority(late));
        group.cut.extend([0, last].map(|i| (i, late)));
        group.run(100 * MS);
        group
    };
    // With some seeds, a beat is still underway, and lets the member begin view 1.
    let mut group = seeds().map(cut_off).find(|group| group.waits_for_majority(late)).unwrap();

    for i in 0..last {
        group.run(2000 * MS);
        group.command(i, Command::Leave);
        group.run(2000 * MS);
        assert!(group.events.contains(&(i, Event::LeaveDone)), "p{}", i + 1);
        group.kill(i);
    }
    assert!(group.waits_for_majority(late));

    group.cut.clear();
    group.run(10_000 * MS);
    assert_eq!([late, last].map(|i| group.members(i).len()), [2, 2]);
}

/// Two of four members lose their disks after p2 has begun view 1, and before p1 knows of an active
/// majority. p1 and p2 are a quorum only if p1 begins the view too (V8, rule 4).
#[test]
fn beat_lets_active_member_begin_view_1() {
    for restarts in [false, true] {
        let settings = |i: usize, instance: u128| config(i, 4, instance, false);
        let mut group = starting(4, 1, |i| settings(i, i as u128));
        group.run_until(|group| group.waits_for_majority(0));
        group.cut.extend((1..4).map(|i| (i, 0)));
        group.run_until(|group| group.view_number(1) == Some(1));

        (2..4).for_each(|i| group.kill(i));
        if restarts {
            group.kill(1);
            group.restart(settings(1, 101));
        }
        assert!(group.waits_for_majority(0));

        group.cut.clear();
        (2..4).for_each(|i| group.replace(settings(i, 100 + i as u128)));
        group.run(20_000 * MS);
        assert_eq!([0, 1, 2, 3].map(|i| group.members(i).len()), [4; 4], "restarts: {restarts}");
    }
}

/// No member has begun view 1 when the second of two loses its disk. The first one continues only
/// after a restart, as `docs/group-rules.md` advises.
#[test]
fn restart_ends_wait_for_active_majority() {
    let mut group = starting(2, 1, |i| config(i, 2, i as u128, false));
    group.run_until(|group| group.waits_for_majority(0));

    group.kill(1);
    group.replace(config(1, 2, 101, false));
    group.run(20_000 * MS);
    assert!(group.waits_for_majority(0));

    group.kill(0);
    group.restart(config(0, 2, 100, false));
    group.run(20_000 * MS);
    assert_eq!([0, 1].map(|i| group.members(i).len()), [2, 2]);
}

/// The successor of view 1 was decided, and the members with all messages of its cut restarted
/// without them. The others do not wait for lost messages (V5).
#[test]
fn unavailable_cut_ends_with_a_loss() {
    let mut group = group(3, 1);
    let installed = group.records[&0].installed.clone();
    let order = multicast::Cut {
        ends: vec![1, 0, 0],
        stable: vec![0; 3],
        begins: vec![1, 0, 0],
        clock: 1,
        position: 1,
        lost: false,
    };
    let view = View { number: 2, ..installed.view.clone() };
    let value = Value { view, order, ..installed };

    (0..3).for_each(|i| group.announce((i + 1) % 3, i, value.clone()));
    group.run(20_000 * MS);
    group.send(0, 1);
    group.run(1000 * MS);

    assert_eq!(group.losses(), 3);
    assert!((0..3).all(|i| !group.delivered(i).is_empty()));
}

/// A group that does not use the total order has nothing to forget.
#[test]
fn quorum_restarts_without_total_order() {
    let without_order = |i: usize, instance: u128| {
        let mut config = config(i, 3, instance, false);
        config.group.as_mut().unwrap().order = None;
        config
    };
    let mut group = group_of(3, 1, |i| without_order(i, i as u128));

    (0..3).for_each(|i| group.remove(i));
    (0..2).for_each(|i| group.restart(without_order(i, 100 + i as u128)));
    group.run(5000 * MS);

    assert_eq!([0, 1].map(|i| group.members(i).len()), [2, 2]);
}

#[test]
fn earlier_view_is_stable_once_confirmed() {
    let mut group = group(4, 1);
    group.send(0, 1);
    group.run(1000 * MS);
    let stable = |group: &Group<Stack>| group.node(0).status().order.unwrap().stable;
    assert_eq!(stable(&group), 1);

    group.kill(3);
    group.run_until(|group| group.view_number(0) == Some(2));
    let is_installed = |group: &Group<Stack>| (1..3).all(|i| group.view_number(i) == Some(2));
    assert!(!is_installed(&group), "p1 must not install the view last; choose another seed");

    group.run_until(|group| {
        assert_eq!(stable(group), 0, "another member may still fetch the message");
        is_installed(group)
    });
    group.run(1000 * MS);
    assert_eq!(stable(&group), 1);
}
