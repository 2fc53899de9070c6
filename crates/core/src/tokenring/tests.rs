//! Tests of the lock, and their shared helpers.
//!
//! [`Single`] checks the effects of one member, and [`Stepper`] one interleaving of several
//! members. `walks` runs groups under random faults.

mod acks;
mod idle;
mod invariants;
mod lease;
mod permits;
mod placement;
mod steps;
mod views;
mod walks;

use super::*;
use crate::{
    id::{InstanceId, NodeId},
    mutation::Mutation,
    protocol::{Effect, EffectOf, Input, InputOf, Rng, To},
    testing::{Driver, effects_of, id, member, seconds, view_of},
    time::Time,
    view::{Member, Value, View},
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    format, vec,
    vec::Vec,
};
use core::time::Duration;
use rand_core::SeedableRng as _;

type Out = EffectOf<TokenRing>;

const SECOND: u64 = 1_000_000_000;

fn index(node: NodeId) -> usize {
    (0..64).find(|i| id(*i) == node).unwrap()
}

fn name(text: &str) -> LockName {
    LockName::new(text).unwrap()
}

/// Returns view 1.
fn view(n: usize, mode: Mode) -> View {
    View { mode, ..view_of(1, (0..n).map(member)) }
}

/// Installs view 1 with a lease that does not end. The bootstrap leader is at position 0.
fn install_first(n: usize, mode: Mode) -> Command {
    let view = View { lease: Duration::from_hours(1), ..view(n, mode) };
    Command::Install { placement: Value::first(view.clone(), 0).lock, view, joins: false }
}

/// Returns locks whose home is the member at `position` of `n`.
fn locks_with_home(n: usize, position: usize) -> impl Iterator<Item = LockName> {
    let view = view(n, Mode::Rest);
    (0..100_000).map(|k| name(&format!("l{k}"))).filter(move |lock| home(&view, lock) == position)
}

fn lock_with_home(n: usize, position: usize) -> LockName {
    locks_with_home(n, position).next().unwrap()
}

fn acquire(name: &LockName, ticket: Ticket, access: Access, wait: Wait) -> InputOf<TokenRing> {
    Input::Command(Command::Lock { lock: name.clone(), ticket, access, wait })
}

fn lock(name: &LockName, ticket: Ticket) -> InputOf<TokenRing> {
    acquire(name, ticket, Access::Exclusive, Wait::Queue)
}

fn unlock(name: &LockName, ticket: Ticket) -> InputOf<TokenRing> {
    Input::Command(Command::Unlock { lock: name.clone(), ticket })
}

fn message(from: usize, view: u64, body: Body) -> InputOf<TokenRing> {
    Input::Message { from: id(from), message: Message { view, body } }
}

fn stamp(stamp: u64, echo: u64, answer: bool) -> Body {
    Body::Stamp { stamp, echo, answer, shares: true }
}

fn send(to: usize, body: Body) -> Out {
    Effect::Send { to: To::One(id(to)), message: Message { view: 1, body } }
}

fn timer(timer: Timer, after: Duration) -> Out {
    Effect::SetTimer { timer, after }
}

fn released(ticket: Ticket, fence: u64) -> Out {
    Effect::Emit(Event::Released { lock: name("a"), ticket, fence })
}

pub(crate) fn config(i: usize) -> Config {
    Config {
        me: id(i),
        hold: Duration::from_millis(50),
        turn: 3,
        waiters_max: 100,
        locks_max: 100,
        repeat: Duration::from_millis(100),
        try_timeout: Duration::from_secs(1),
        idle: None,
    }
}

/// One member. Its clock begins at 10 s, and the lease is 5 s. Its clients use lock "a".
type Single = Driver<TokenRing>;

impl Single {
    /// Creates member `me` of `n`, which is in no view yet.
    fn new(me: usize, n: usize) -> Self {
        let mut node = Self { now: seconds(10), ..Self::of(TokenRing::new(config(me))) };
        node.link_up((0..n).filter(|peer| *peer != me));
        node
    }

    /// Creates member `me` of `n` in view 1, without a lease.
    fn installed(me: usize, n: usize) -> Self {
        let mut node = Self::new(me, n);
        node.install_view(view(n, Mode::Rest), Placement::default());
        node
    }

    /// Creates member `me` of three in view 1, with a lease until 15 s.
    fn leased(me: usize) -> Self {
        let mut node = Self::installed(me, 3);
        node.renew();
        node
    }

    fn view(&self) -> &View {
        &self.machine.ring().view
    }

    /// Installs a view as a member of the previous one.
    fn install_view(&mut self, view: View, placement: Placement) -> Vec<Out> {
        self.command(Command::Install { view, placement, joins: false })
    }

    fn receive(&mut self, from: usize, body: Body) -> Vec<Out> {
        self.handle(message(from, self.view().number, body))
    }

    /// Lets another member return the clock reading of second `at`.
    fn echo(&mut self, from: usize, at: u64) -> Vec<Out> {
        self.receive(from, stamp(1, at * SECOND, false))
    }

    /// Lets the successor return the reading of the current second, which renews the lease.
    fn renew(&mut self) -> Vec<Out> {
        self.echo(self.machine.ring().order[0], self.now.as_nanos() / SECOND)
    }

    fn lock(&mut self, ticket: Ticket, wait: Wait) -> Vec<Out> {
        self.handle(acquire(&name("a"), ticket, Access::Exclusive, wait))
    }

    fn unlock(&mut self, ticket: Ticket) -> Vec<Out> {
        self.handle(unlock(&name("a"), ticket))
    }
}

/// Members whose messages are delivered in order when a test says so.
struct Stepper {
    members: Vec<TokenRing>,
    /// The messages in flight, with sender and receiver.
    queue: VecDeque<(usize, usize, Message)>,
    events: Vec<(usize, Event)>,
    /// The number of sent messages.
    sent: usize,
    timers: BTreeSet<(usize, Timer)>,
    now: Time,
    rng: Rng,
    mutation: Option<Mutation>,
}

impl Stepper {
    /// Creates `n` members of view 1 that have a lease.
    fn new(n: usize, mode: Mode) -> Self {
        let config = |i| Config { locks_max: 100_000, waiters_max: 100_000, ..config(i) };
        let mut net = Self {
            members: (0..n).map(config).map(TokenRing::new).collect(),
            queue: VecDeque::new(),
            events: Vec::new(),
            sent: 0,
            timers: BTreeSet::new(),
            now: Time::from_nanos(1_000),
            rng: Rng::seed_from_u64(1),
            mutation: None,
        };

        for i in 0..n {
            for peer in (0..n).filter(|peer| *peer != i) {
                net.input(i, Input::LinkUp(id(peer)));
            }
            net.input(i, Input::Command(install_first(n, mode)));
        }

        net.deliver_except(|body| !matches!(body, Body::Stamp { .. }));
        net
    }

    fn input(&mut self, i: usize, input: InputOf<TokenRing>) {
        let effects =
            effects_of(&mut self.members[i], input, self.now, &mut self.rng, self.mutation);
        for effect in effects {
            match effect {
                Effect::Send { to: To::One(to), message } => {
                    self.sent += 1;
                    self.queue.push_back((i, index(to), message));
                }
                Effect::SetTimer { timer, .. } => _ = self.timers.insert((i, timer)),
                Effect::CancelTimer(timer) => _ = self.timers.remove(&(i, timer)),
                Effect::Emit(event) => self.events.push((i, event)),
                effect => panic!("unexpected effect: {effect:?}"),
            }
        }
    }

    /// Delivers all messages and acknowledgements.
    fn deliver(&mut self) {
        self.deliver_except(|_| false);
    }

    fn deliver_except(&mut self, is_lost: impl Fn(&Body) -> bool) {
        loop {
            while let Some((from, to, message)) = self.queue.pop_front() {
                if !is_lost(&message.body) {
                    self.input(to, Input::Message { from: id(from), message });
                }
            }

            let ack = self.timers.extract_if(.., |(_, timer)| *timer == Timer::Acknowledge).next();
            let Some((i, timer)) = ack else { return };
            self.input(i, Input::Timer(timer));
        }
    }

    /// Lets 100 ms pass, fires all timers and delivers all messages, this many times.
    fn tick(&mut self, times: usize) {
        for _ in 0..times {
            self.now = self.now + Duration::from_millis(100);
            for (i, timer) in core::mem::take(&mut self.timers) {
                self.input(i, Input::Timer(timer));
            }
            self.deliver();
        }
    }

    /// Requests a lock exclusively, and delivers all messages.
    fn lock(&mut self, i: usize, name: &LockName, ticket: Ticket) {
        self.input(i, lock(name, ticket));
        self.deliver();
    }

    /// Releases a lock, and delivers all messages.
    fn unlock(&mut self, i: usize, name: &LockName, ticket: Ticket) {
        self.input(i, unlock(name, ticket));
        self.deliver();
    }

    /// Returns the members that have the token of a lock.
    fn token_at(&self, name: &LockName) -> Vec<usize> {
        let has_token = |i: &usize| self.members[*i].tokens().any(|(lock, _)| lock == name);
        (0..self.members.len()).filter(has_token).collect()
    }

    /// Returns ticket, fence and slot of each grant so far.
    fn grants(&self) -> Vec<(Ticket, u64, u16)> {
        let grant = |(_, event): &(usize, Event)| match event {
            Event::Granted { ticket, fence, slot, .. } => Some((*ticket, *fence, *slot)),
            _ => None,
        };
        self.events.iter().filter_map(grant).collect()
    }

    /// Returns the ticket of each grant so far.
    fn tickets(&self) -> Vec<Ticket> {
        self.grants().iter().map(|(ticket, ..)| *ticket).collect()
    }

    fn refusals(&self) -> Vec<(Ticket, Refusal)> {
        let refusal = |(_, event): &(usize, Event)| match event {
            Event::Refused { ticket, reason, .. } => Some((*ticket, reason.clone())),
            _ => None,
        };
        self.events.iter().filter_map(refusal).collect()
    }
}
