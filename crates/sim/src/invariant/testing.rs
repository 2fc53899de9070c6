//! Short histories for the unit tests of the invariants. Nodes are numbered from 1.

use super::{Checked, End, Facts, Instance, Invariant, Seen};
use bytes::Bytes;
use core::time::Duration;
use roundelay_core::{
    bootstrap, change, detector, gossip,
    id::{InstanceId, Name, NodeId},
    multicast,
    protocol::{EffectOf, Input, InputOf, To},
    roles, rules, stack,
    time::Time,
    tokenring::{self, Access, Kind, LockName, Mode, Token},
    view::{Ballot, Member, Record, Value},
};
pub(super) use roundelay_core::{protocol::Effect, view::View};

/// The state of an invariant after a valid history. Each method continues a copy of it.
#[derive(Clone)]
pub(super) struct History<I> {
    invariant: I,
    facts: Facts,
}

impl<I: Invariant + Clone> History<I> {
    pub(super) fn of(invariant: I) -> Self {
        Self { invariant, facts: Facts::default() }
    }

    pub(super) fn with_gaps(mut self) -> Self {
        self.facts.has_gaps = true;
        self
    }

    pub(super) fn on_other_branch(mut self, is_elsewhere: bool) -> Self {
        self.facts.is_elsewhere = is_elsewhere;
        self
    }

    /// Asserts that the invariant holds after each line, and returns the longer history.
    #[track_caller]
    pub(super) fn allows(&self, lines: &[(u64, Line)]) -> Self {
        let mut history = self.clone();
        for (at, line) in lines.iter().enumerate() {
            assert_eq!(history.check(line), Ok(()), "line {at}");
        }
        history
    }

    /// Asserts that only the last line violates the invariant, with `words` in the error.
    #[track_caller]
    pub(super) fn rejects(&self, lines: &[(u64, Line)], words: &str) {
        let (last, valid) = lines.split_last().unwrap();
        let error = self.allows(valid).check(last).expect_err("the last line is a violation");
        assert!(error.contains(words), "{error}");
    }

    /// Lets nodes 1 to `size` install their first view.
    pub(super) fn in_group(&self, size: u64) -> Self {
        self.allows(&(1..=size).map(|n| (n, installs(size))).collect::<Vec<_>>())
    }

    /// Lets node 1 install a first view of three, and connects it to both other members.
    pub(super) fn connected(&self, mode: Mode) -> Self {
        let view = installs_view(View { mode, ..first_view(3) }, false, 0);
        let is_active =
            || stack::Message::Bootstrap(bootstrap::Message::Active { run: 1, answer: false });
        let reach = |n| [link_up(n), peer(n, detector::State::Up), receives(n, is_active())];
        let lines = [active(), view].into_iter().chain(reach(2)).chain(reach(3));
        self.allows(&lines.map(|line| (1, line)).collect::<Vec<_>>())
    }

    fn check(&mut self, (n, line): &(u64, Line)) -> Checked {
        let (end, names): (_, Vec<&LockName>);
        let seen = match *line {
            Line::Input(ref input) => Seen::Input(input),
            Line::Effect(ref effect) => Seen::of(effect).unwrap(),
            Line::End { ref tokens, time, lease_until, crashed } => {
                let (time, lease_until) = (Time::from_nanos(time), Time::from_nanos(lease_until));
                names = tokens.iter().collect();
                end = End { time, tokens: &names, known: &names, lease_until, crashed };
                Seen::End(&end)
            }
        };
        self.facts.see(who(*n), seen);
        self.invariant.check(who(*n), seen, &self.facts)
    }
}

/// An owned [`Seen`]. A history pairs each line with the number of its node.
#[derive(Clone, Debug)]
pub(super) enum Line {
    Input(InputOf<stack::Stack>),
    Effect(EffectOf<stack::Stack>),
    End { tokens: Vec<LockName>, time: u64, lease_until: u64, crashed: bool },
}

fn name(n: u64) -> Name {
    Name::new(&format!("p{n}")).unwrap()
}

pub(super) fn id(n: u64) -> NodeId {
    name(n).id()
}

/// Returns the first instance of node `n`. Nodes from 11 are automatic, and those from 21 have no data directory.
pub(crate) fn who(n: u64) -> Instance {
    let instance = match n {
        ..=10 => rules::current(InstanceId(1)),
        11..=20 => roles::automatic(InstanceId(1), roles::Storage::DataDir),
        21.. => roles::automatic(InstanceId(1), roles::Storage::Memory),
    };
    Instance { node: id(n), id: instance }
}

pub(super) fn origin(n: u64) -> gossip::Origin {
    who(n).origin()
}

pub(super) fn lock(name: &str) -> LockName {
    LockName::new(name).unwrap()
}

pub(super) fn command(command: stack::Command) -> Line {
    Line::Input(Input::Command(command))
}

pub(super) fn receives(from: u64, message: stack::Message) -> Line {
    Line::Input(Input::Message { from: id(from), message })
}

/// Receives the message that `sent` sends.
pub(super) fn arrives(from: u64, sent: Line) -> Line {
    let Line::Effect(Effect::Send { message, .. }) = sent else { panic!("{sent:?}") };
    receives(from, message)
}

pub(super) fn link_up(peer: u64) -> Line {
    Line::Input(Input::LinkUp(id(peer)))
}

pub(super) fn link_down(peer: u64) -> Line {
    Line::Input(Input::LinkDown(id(peer)))
}

pub(super) fn emits(event: stack::Event) -> Line {
    Line::Effect(Effect::Emit(event))
}

fn sends_to(to: u64, message: stack::Message) -> Line {
    Line::Effect(Effect::Send { to: To::One(id(to)), message })
}

/// Ends the step with these tokens.
pub(super) fn tokens(names: &[&str]) -> Line {
    let tokens = names.iter().map(|name| lock(name)).collect();
    Line::End { tokens, time: 0, lease_until: 0, crashed: false }
}

/// Ends the step at this time, with a lease until `lease_until`.
pub(super) fn end(time: u64, lease_until: u64) -> Line {
    Line::End { tokens: Vec::new(), time, lease_until, crashed: false }
}

// Groups and views.

/// Returns view `number`: the `old` members of the first view, followed by the `new` members.
pub(crate) fn view_of(number: u64, old: &[u64], new: &[u64]) -> View {
    let member =
        |&n: &u64, incarnation| Member { id: id(n), name: name(n), life: who(n).id, incarnation };
    let old = old.iter().map(|n| member(n, 1));
    let members: Vec<Member> = old.chain(new.iter().map(|n| member(n, number))).collect();
    let ring = (0..members.len() as u16).collect();
    View { number, members: members.into(), ring, mode: Mode::Rest, lease: Duration::from_secs(1) }
}

pub(super) fn first_view(size: u64) -> View {
    view_of(1, &(1..=size).collect::<Vec<_>>(), &[])
}

/// Installs this view, which begins after this position.
pub(super) fn installs_view(view: View, joins: bool, position: u64) -> Line {
    emits(stack::Event::View { view, joins, loss: false, position })
}

/// Installs the first view of nodes 1 to `size`.
pub(super) fn installs(size: u64) -> Line {
    installs_view(first_view(size), false, 0)
}

/// Continues in view 2, which begins after this position.
pub(super) fn installs_next(old: &[u64], new: &[u64], position: u64) -> Line {
    installs_view(view_of(2, old, new), false, position)
}

/// Installs view 2 as a new member.
pub(super) fn joins_next(old: &[u64], new: &[u64], position: u64) -> Line {
    installs_view(view_of(2, old, new), true, position)
}

pub(super) fn is_removed() -> Line {
    emits(stack::Event::Out { left: false, slow: false })
}

pub(super) fn value_of(view: View) -> Value {
    let (order, lock) = (multicast::Cut::default(), tokenring::Placement::default());
    Value { view, order, lock, loss: false, lineage: None, later: Bytes::new() }
}

/// Returns the record of a member of group 1, in a first view of three.
pub(crate) fn record() -> Record {
    Record::of(1, [rules::current(InstanceId(1))].into(), value_of(first_view(3)))
}

pub(super) fn saves(record: Record) -> Line {
    Line::Effect(Effect::Save(record.into()))
}

/// Becomes active in a view of nodes 1 to 3.
pub(super) fn active() -> Line {
    saves(record())
}

pub(super) fn sends_bootstrap(to: u64, message: bootstrap::Message) -> Line {
    sends_to(to, stack::Message::Bootstrap(message))
}

pub(super) fn sends_change(body: change::Body) -> Line {
    sends_to(9, stack::Message::Change(change::Message { cluster: 1, view: 1, body }))
}

/// Promises to end view 1.
pub(super) fn promises() -> Line {
    let (ballot, report) = (Ballot::default(), change::Report::default());
    sends_change(change::Body::Promise { ballot, accepted: None, report: report.into() })
}

/// Reports the state of node `peer`.
pub(super) fn peer(peer: u64, state: detector::State) -> Line {
    emits(stack::Event::Peer { peer: id(peer), state })
}

// Roles.

/// Learns the plan of this view, with three places.
pub(super) fn has_plan(view: &View) -> Line {
    let voters = view.members.iter().map(|it| roles::Voter::new(it.name.clone(), it.life, None));
    let plan = roles::Plan::new(1, 1, view.number, Some(3), voters.collect());
    emits(stack::Event::Roles(roles::Event::Plan(plan.into())))
}

pub(super) fn observes(observes: bool) -> Line {
    emits(stack::Event::Roles(roles::Event::Role { observes }))
}

// The lock.

pub(super) fn lock_event(event: tokenring::Event) -> Line {
    emits(stack::Event::Lock(event))
}

pub(super) fn granted(name: &str, ticket: u64, fence: u64) -> Line {
    granted_as(name, Access::Exclusive, 0, ticket, fence)
}

pub(super) fn granted_as(name: &str, access: Access, slot: u16, ticket: u64, fence: u64) -> Line {
    lock_event(tokenring::Event::Granted { lock: lock(name), ticket, fence, access, slot })
}

pub(super) fn released(name: &str, ticket: u64, fence: u64) -> Line {
    lock_event(tokenring::Event::Released { lock: lock(name), ticket, fence })
}

pub(super) fn lost(name: &str, ticket: u64, fence: u64) -> Line {
    let reason = tokenring::Loss::LeaseEnded;
    lock_event(tokenring::Event::Lost { lock: lock(name), ticket, fence, reason })
}

pub(super) fn sends_lock(to: u64, body: tokenring::Body) -> Line {
    sends_to(to, stack::Message::Lock(tokenring::Message { view: 1, body }))
}

pub(super) fn requests_lock(to: u64) -> Line {
    sends_lock(to, tokenring::Body::Request { lock: lock("a"), requester: 0, number: 1, hops: 0 })
}

/// Sends the token of lock `name` to node `to`, with these vectors for nodes 1 to 3.
pub(super) fn sends_token(to: u64, name: &str, wanted: [u64; 3], served: [u64; 3]) -> Line {
    let (wanted, served, kind, taken) = (wanted.into(), served.into(), Kind::Plain, Vec::new());
    let token = Token { sequence: 1, hops: 0, wanted, served, fresh: false, kind, taken };
    sends_lock(to, tokenring::Body::Pass { number: 1, lock: lock(name), token })
}

// The total order.

pub(super) fn order_event(event: multicast::Event) -> Line {
    emits(stack::Event::Order(event))
}

/// Changes the view of an ordered message.
pub(super) fn in_view(view: u64, mut line: Line) -> Line {
    if let Line::Effect(Effect::Send { message: stack::Message::Order(message), .. }) = &mut line {
        message.view = view;
    }
    line
}

/// Requests to send an ordered message.
pub(super) fn sends(ticket: u64, text: &'static str) -> Line {
    command(stack::Command::Order(multicast::Command::Send { ticket, payload: text.into() }))
}

fn sends_order(body: multicast::Body) -> Line {
    sends_to(9, stack::Message::Order(multicast::Message { view: 1, body }))
}

/// Sends a message that fits into one chunk.
pub(super) fn sends_data(sequence: u64, time: u64, text: &'static str) -> Line {
    let (index, count, payload) = (0, 1, text.into());
    sends_order(multicast::Body::Data { sequence, time, index, count, payload, collects: false })
}

/// Sends one of the two chunks of a message.
pub(super) fn sends_chunk(sequence: u64, time: u64, index: u32) -> Line {
    let (count, payload) = (2, "x".into());
    sends_order(multicast::Body::Data { sequence, time, index, count, payload, collects: false })
}

/// Announces its clock and, for each position, the received messages.
pub(super) fn sends_clock(time: u64, after: u64, received: &[u64]) -> Line {
    let received = received.to_vec();
    sends_order(multicast::Body::Clock { time, after, received, heeds: true })
}

/// Passes on the clocks of all others, and their received messages.
pub(super) fn sends_clocks(time: u64, after: &[u64], received: &[u64]) -> Line {
    let (after, received) = (after.to_vec(), received.to_vec());
    sends_order(multicast::Body::Clocks { time, after, received })
}

pub(super) fn delivers(
    position: u64,
    time: u64,
    sender: u64,
    sequence: u64,
    text: &'static str,
) -> Line {
    let (sender, incarnation, payload) = (id(sender), 1, text.into());
    let delivery = multicast::Delivery { position, time, sender, incarnation, sequence, payload };
    order_event(multicast::Event::Delivered(delivery))
}

// Gossip.

pub(super) fn gossip_event(event: gossip::Event) -> Line {
    emits(stack::Event::Gossip(event))
}

pub(super) fn publishes(ticket: u64, text: &'static str) -> Line {
    let (topic, payload) = (gossip::Topic::default(), text.into());
    command(stack::Command::Gossip(gossip::Command::Publish { ticket, topic, payload }))
}

pub(super) fn heard(of: u64, sequence: u64, hops: u32, payload: Bytes) -> gossip::Heard {
    let topic = gossip::Topic::default();
    gossip::Heard { origin: origin(of), name: name(of), sequence, hops, topic, payload }
}

/// Returns a rumor of node `of`; number 0 is its record.
pub(super) fn rumor(of: u64, sequence: u64, hops: u32) -> gossip::Message {
    let content = match sequence {
        0 => gossip::Content::Record { name: name(of) },
        _ => gossip::Content::User { topic: gossip::Topic::default(), payload: "x".into() },
    };
    gossip::Message::Rumor(gossip::Rumor { origin: origin(of), sequence, hops, content })
}

pub(super) fn sends_gossip(to: u64, message: gossip::Message) -> Line {
    sends_to(to, stack::Message::Gossip(message))
}

pub(super) fn receives_gossip(from: u64, message: gossip::Message) -> Line {
    receives(from, stack::Message::Gossip(message))
}
