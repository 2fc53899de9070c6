//! Single interleavings that a random network seldom produces.

use super::*;
use alloc::collections::VecDeque;

/// Members whose messages are delivered in order when a test says so.
pub(super) struct Stepper {
    pub(super) members: Vec<TokenRing>,
    /// The messages in flight, with sender and receiver.
    pub(super) queue: VecDeque<(usize, usize, Message)>,
    pub(super) events: Vec<(usize, Event)>,
    timers: BTreeSet<(usize, Timer)>,
    now: Time,
    mutation: Option<Mutation>,
}

impl Stepper {
    /// Creates `n` members of view 1 that have a lease.
    pub(super) fn new(n: usize, mode: Mode) -> Self {
        let config = |i| Config { locks_max: 100_000, waiters_max: 100_000, ..config(i) };
        let mut net = Self {
            members: (0..n).map(config).map(TokenRing::new).collect(),
            queue: VecDeque::new(),
            events: Vec::new(),
            timers: BTreeSet::new(),
            now: Time::from_nanos(1_000),
            mutation: None,
        };
        for i in 0..n {
            (0..n).filter(|j| *j != i).for_each(|j| net.input(i, Input::LinkUp(id(j))));
            net.input(i, Input::Command(install_first(&view(n, mode))));
        }
        net.deliver_except(|body| !matches!(body, Body::Stamp { .. }));
        net
    }

    pub(super) fn input(&mut self, i: usize, input: InputOf<TokenRing>) {
        for effect in mutated_effects_of(&mut self.members[i], self.now, input, self.mutation) {
            match effect {
                Effect::Send { to, message } => {
                    let copies = to.peers().iter().map(|peer| (i, index(*peer), message.clone()));
                    self.queue.extend(copies);
                }
                Effect::SetTimer { timer, .. } => _ = self.timers.insert((i, timer)),
                Effect::CancelTimer(timer) => _ = self.timers.remove(&(i, timer)),
                Effect::Emit(event) => self.events.push((i, event)),
                _ => {}
            }
        }
    }

    /// Delivers all messages and acknowledgements.
    pub(super) fn deliver(&mut self) {
        self.deliver_except(|_| false);
    }

    pub(super) fn deliver_except(&mut self, is_lost: impl Fn(&Body) -> bool) {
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
    pub(super) fn tick(&mut self, times: usize) {
        for _ in 0..times {
            self.now = self.now + Duration::from_millis(100);
            for (i, timer) in core::mem::take(&mut self.timers) {
                self.input(i, Input::Timer(timer));
            }
            self.deliver();
        }
    }

    /// Requests a lock exclusively, and delivers all messages.
    pub(super) fn lock(&mut self, i: usize, name: &LockName, ticket: Ticket) {
        self.input(i, lock(name, ticket));
        self.deliver();
    }

    /// Releases a lock, and delivers all messages.
    pub(super) fn unlock(&mut self, i: usize, name: &LockName, ticket: Ticket) {
        self.input(i, unlock(name, ticket));
        self.deliver();
    }

    /// Returns the members that have the token of a lock.
    pub(super) fn token_at(&self, name: &LockName) -> Vec<usize> {
        let has_token = |i: &usize| self.members[*i].tokens().any(|(lock, _)| lock == name);
        (0..self.members.len()).filter(has_token).collect()
    }

    /// Returns ticket, fence and slot of each grant so far.
    pub(super) fn grants(&self) -> Vec<(Ticket, u64, u16)> {
        let grant = |(_, event): &(usize, Event)| match event {
            Event::Granted { ticket, fence, slot, .. } => Some((*ticket, *fence, *slot)),
            _ => None,
        };
        self.events.iter().filter_map(grant).collect()
    }

    pub(super) fn refusals(&self) -> Vec<(Ticket, Refusal)> {
        let refusal = |(_, event): &(usize, Event)| match event {
            Event::Refused { ticket, reason, .. } => Some((*ticket, reason.clone())),
            _ => None,
        };
        self.events.iter().filter_map(refusal).collect()
    }
}

#[test]
fn full_window_opens_again() {
    let mut net = Stepper::new(2, Mode::Rest);
    let names: Vec<LockName> = locks_with_home(2, 0).take(5_000).collect();
    for (name, ticket) in names.iter().zip(0..) {
        net.lock(0, name, ticket);
        net.unlock(0, name, ticket);
    }
    net.events.clear();
    for (name, ticket) in names.iter().zip(0..) {
        net.input(1, lock(name, ticket));
    }
    net.deliver();
    net.tick(200);
    assert_eq!(net.grants().len(), names.len());
}

#[test]
fn holder_waits_for_no_member() {
    let mut net = Stepper::new(3, Mode::Rest);
    net.lock(0, &name("default"), 1);
    net.lock(0, &name("default"), 2);
    net.input(0, Input::LinkDown(id(2)));
    net.tick(30);
    assert_eq!(net.members[0].status().waiting_for, None, "{:?}", net.events);
}

#[test]
fn full_home_refuses_request() {
    let mut net = Stepper::new(2, Mode::Rest);
    net.members[0].config.locks_max = 1;
    net.lock(0, &name("full"), 1);
    net.lock(1, &lock_with_home(2, 0), 2);
    assert_eq!(net.refusals(), [(2, Refusal::TooMany)]);
}

/// While its successor is unreachable, the member serves one local waiter after the other.
#[test]
fn circulation_resumes_when_successor_returns() {
    let (mut net, name) = (Stepper::new(2, Mode::Circulate), name("default"));
    (1..=4).for_each(|ticket| net.input(0, lock(&name, ticket)));
    net.input(0, Input::LinkDown(id(1)));
    net.input(0, unlock(&name, 1));
    assert_eq!(net.token_at(&name), [0]);
    net.input(0, Input::LinkUp(id(1)));
    net.input(0, unlock(&name, 2));
    assert_eq!(net.grants().len(), 2);
    assert_eq!(net.token_at(&name), [], "the token is in flight");
}

/// The token carries the new request, so no other message is sent.
#[test]
fn relock_request_travels_in_token() {
    let tickets = |mutation| {
        let mut net = Stepper { mutation, ..Stepper::new(2, Mode::Rest) };
        net.lock(0, &name("default"), 1);
        net.lock(1, &name("default"), 2);
        let (lock, access) = (name("default"), Access::Exclusive);
        net.input(0, Input::Command(Command::Relock { lock, ticket: 1, next: 3, access }));
        assert!(net.queue.iter().all(|(.., message)| matches!(message.body, Body::Pass { .. })));
        net.deliver();
        net.unlock(1, &name("default"), 2);
        net.grants().iter().map(|(ticket, ..)| *ticket).collect::<Vec<_>>()
    };
    assert_eq!(tickets(None), [1, 2, 3]);
    assert_eq!(tickets(Some(Mutation::EndlessTurn)), [1, 3]);
}
