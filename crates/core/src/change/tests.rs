//! Helpers for the tests of the view change: groups on a simulated network, and single steps.

mod branches;
mod completeness;
mod failures;
mod invariants;
mod joining;
mod late;
mod leaving;
mod pace;
mod paxos;
mod restart;

use super::*;
use crate::{
    id::NodeId,
    multicast::{self, Cut, Pace},
    mutation::Mutation,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol},
    testing::{Driver, Group, MS, id, instance_id, member, messages, name, view, view_of},
    tokenring::{self, Received},
    view::{Ballot, POSITIONS_AHEAD, Value, View},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec,
    vec::Vec,
};
use bytes::Bytes;
use core::time::Duration;

const GROUP_ID: u64 = 7;

type Effects = Vec<EffectOf<Idle>>;

/// A view change with an idle lock and total order.
#[derive(Clone, Debug)]
struct Idle {
    change: ViewChange,
    members: usize,
}

impl Protocol for Idle {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let mut inputs = VecDeque::from([match input {
            Input::LinkUp(peer) => Input::Command(Command::Trust(peer)),
            Input::LinkDown(peer) => Input::Command(Command::Suspect { peer, link: true }),
            other => other,
        }]);

        while let Some(input) = inputs.pop_front() {
            cx.drive(&mut self.change, input, &mut Vec::new(), |event| {
                inputs.push_back(Input::Command(match &event {
                    Event::Wedged => {
                        let Report { order, lock, .. } = idle_report(self.members, 0);
                        Command::Report { order, lock: lock.map(Into::into) }
                    }
                    Event::Gather { .. } => Command::Gathered,
                    Event::Installed { value, .. } => {
                        self.members = value.view.len();
                        Command::Pace(Pace::default())
                    }
                    Event::Out { left: false, .. } => Command::Ready,
                    _ => return Some(event),
                }));
                Some(event)
            });
        }
    }
}

/// The report of an instance that has received nothing from any of the members.
fn idle_report(members: usize, instance: usize) -> Report {
    let received = vec![Received::default(); members];
    Report {
        life: Some(instance_id(instance as u128)),
        flags: Flags::default(),
        order: Some(multicast::Report { received: vec![0; members], clock: 0 }),
        lock: Some(tokenring::Report { received, ..tokenring::Report::default() }),
        ceiling: POSITIONS_AHEAD,
    }
}

pub(crate) fn config(i: usize, instance: u128) -> Config {
    Config {
        name: name(i),
        life: instance_id(instance),
        next: None,
        grace: 100 * MS,
        patience: 3000 * MS,
        repeat: 200 * MS,
        evict_slow: None,
    }
}

fn machine(i: usize, instance: u128) -> Idle {
    Idle { change: ViewChange::new(config(i, instance)), members: 0 }
}

fn first(n: usize) -> Value {
    Value::first(view(1, n), 0)
}

/// The successor of `first(n)`, without p1. The value contains data of a later version.
fn second(n: usize) -> Value {
    let view = view_of(2, (1..n).map(member));
    let order = Cut { ends: vec![0; n], stable: vec![0; n], ..Cut::bootstrap(n - 1) };
    Value { view, order, later: Bytes::from_static(b"later"), ..first(n) }
}

fn bootstrap(n: usize) -> Command {
    Command::Found { cluster: GROUP_ID, value: first(n).into() }
}

// ---- Groups ----

/// `n` members of view 1 that can hear each other, before their first heartbeat.
fn new_group(n: usize, seed: u64) -> Group<Idle> {
    let mut group = Group::new(n, seed, |i| machine(i, i as u128));
    (0..n).for_each(|i| group.command(i, bootstrap(n)));
    group.start();
    group
}

/// `n` members of view 1 that have exchanged heartbeats.
fn group(n: usize) -> Group<Idle> {
    let mut group = new_group(n, 1);
    group.run_secs(1);
    group
}

impl Group<Idle> {
    /// Sends heartbeats, and runs until the next ones are due.
    fn beat(&mut self) {
        self.running().into_iter().for_each(|i| self.command(i, Command::Beat));
        self.run(500 * MS);
    }

    fn run_secs(&mut self, seconds: u64) {
        (0..2 * seconds).for_each(|_| self.beat());
    }

    /// Starts a node that knows its group, hears all others, and asks to join.
    fn join(&mut self, i: usize, machine: Idle) {
        let others = self.running();
        self.machines.insert(i, machine);
        self.command(i, Command::Join { cluster: GROUP_ID });

        for peer in others {
            self.input(i, Input::LinkUp(id(peer)));
        }
        self.command(i, Command::Ready);
    }

    /// Separates the first two of four members from the others.
    fn split(&mut self) {
        for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
            self.set_link(a, b, false);
        }
    }

    fn has_event(&self, i: usize, event: Event) -> bool {
        self.events.contains(&(i, event))
    }

    fn has_left_group(&self, i: usize) -> bool {
        self.has_event(i, Event::Out { left: true, slow: false })
    }

    /// The values that any member has installed.
    fn installed(&self) -> impl Iterator<Item = &Value> {
        self.events.iter().filter_map(|(_, event)| match event {
            Event::Installed { value, .. } => Some(&**value),
            _ => None,
        })
    }

    /// The installed values by number. Panics if two members disagree.
    fn chain(&self) -> BTreeMap<u64, &Value> {
        let chain: BTreeMap<_, _> =
            self.installed().map(|value| (value.view.number, value)).collect();

        for value in self.installed() {
            assert_eq!(chain[&value.view.number], value, "one chain of views");
        }
        chain
    }

    fn view_at(&self, i: usize) -> &View {
        self.machines[&i].change.view().expect("the node is a member")
    }

    /// The view that all nodes share, if there is one.
    fn common_view(&self) -> Option<&View> {
        let mut views = self.machines.values().map(|machine| machine.change.view());
        views.next()?.filter(|first| views.all(|view| view == Some(first)))
    }
}

fn names(value: &Value) -> Vec<&str> {
    value.view.members.iter().map(|member| member.name.as_str()).collect()
}

// ---- Single steps ----

/// The sent messages with their receivers.
fn sent(effects: Effects) -> impl Iterator<Item = (Vec<NodeId>, Body)> {
    messages(effects).map(|(to, message)| (to.peers().to_vec(), message.body))
}

/// The effects of the last of these inputs at p1 of five.
fn effects(mutation: Option<Mutation>, inputs: &[InputOf<Idle>]) -> Effects {
    let mut p1 = Driver { mutation, ..Driver::of(machine(0, 0)) };
    p1.command(bootstrap(5));
    p1.feed(inputs)
}

/// The messages that p1 of five sends after the last of these inputs.
fn answers(inputs: &[InputOf<Idle>]) -> Vec<Body> {
    sent(effects(None, inputs)).map(|(_, body)| body).collect()
}

/// The value that p1 of five proposes after the last of these inputs.
fn proposal(mutation: Option<Mutation>, inputs: &[InputOf<Idle>]) -> Option<Value> {
    sent(effects(mutation, inputs)).find_map(|(_, body)| match body {
        Body::Accept { value, .. } => Some(*value),
        _ => None,
    })
}

fn message(from: usize, body: Body) -> InputOf<Idle> {
    Input::Message { from: id(from), message: Message { cluster: GROUP_ID, view: 1, body } }
}

fn suspect(i: usize) -> InputOf<Idle> {
    Input::Command(Command::Suspect { peer: id(i), link: false })
}

fn beat(from: usize, hears: u64) -> InputOf<Idle> {
    message(from, Body::Beat { hears, joiners: Vec::new(), wedged: None, pace: Pace::default() })
}

const fn ballot(round: u32, by: u16) -> Ballot {
    Ballot { round, by }
}

fn prepare(round: u32, by: u16) -> InputOf<Idle> {
    message(by.into(), Body::Prepare { ballot: ballot(round, by) })
}

/// A promise for a ballot of p1, without an accepted value.
fn promise_with(from: usize, round: u32, report: Report) -> InputOf<Idle> {
    message(from, Body::Promise { ballot: ballot(round, 0), accepted: None, report: report.into() })
}

/// The promise of an idle member of five for the first ballot of p1.
fn promise(from: usize) -> InputOf<Idle> {
    promise_with(from, 1, idle_report(5, from))
}
