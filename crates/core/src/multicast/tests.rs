//! Helpers for the tests of the total order, which compare the exact effects of single machines.

mod collector;
mod cut;
mod durable;
mod invariants;
mod joining;
mod lead;
mod losses;
mod slow;
mod snapshot;
mod steps;
mod unavailable;
mod views;

use super::*;
use crate::{
    protocol::{Effect, EffectOf, Input, To},
    testing::{self, id, messages, name, view, view_with},
    time::Time,
    view::View,
};
use alloc::{boxed::Box, format, vec, vec::Vec};
use bytes::Bytes;
use core::{ops::RangeInclusive, time::Duration};

type Driver = testing::Driver<Multicast>;
type Out = EffectOf<Multicast>;

const HEARTBEAT: Duration = Duration::from_millis(50);
const REPEAT: Duration = Duration::from_millis(100);

/// The end of a first view whose members all continue. No message is stable.
fn cut(ends: &[u64], clock: u64) -> Cut {
    let stable = vec![0; ends.len()];
    let position = ends.iter().sum();
    Cut { ends: ends.to_vec(), stable, begins: ends.to_vec(), clock, position, lost: false }
}

fn report(received: &[u64], clock: u64) -> Report {
    Report { received: received.to_vec(), clock }
}

fn holder(node: usize, received: &[u64]) -> Holder {
    Holder { node: id(node), received: received.to_vec() }
}

pub(crate) fn config(position: usize) -> Config {
    Config {
        me: id(position),
        message_bytes_max: 1000,
        fragment_bytes: 100,
        unstable_bytes_max: 3000,
        unread_bytes_max: 10_000,
        history_messages_max: 10,
        history_bytes_max: 2000,
        heartbeat: HEARTBEAT,
        repeat: REPEAT,
        near: Duration::ZERO,
        durable: false,
        snapshots: false,
    }
}

impl Driver {
    /// The member at `position` of a view with this many members.
    fn new(position: usize, members: usize) -> Self {
        Self::with(config(position), members)
    }

    fn with(config: Config, members: usize) -> Self {
        let mut driver = Self::outside(config);
        assert_eq!(driver.bootstrap(members), []);
        driver
    }

    /// A node without a view.
    fn outside(config: Config) -> Self {
        Self::of(Multicast::new(config))
    }

    /// Begins view 1 with this many members.
    fn bootstrap(&mut self, members: usize) -> Vec<Out> {
        self.install(view(1, members), &Cut::bootstrap(members))
    }

    fn install(&mut self, view: View, cut: &Cut) -> Vec<Out> {
        self.command(Command::Install { view, cut: cut.clone().into() })
    }

    fn gather(&mut self, cut: &Cut, holders: &[Holder]) -> Vec<Out> {
        let cut = cut.clone().into();
        let holders = holders.to_vec();
        self.command(Command::Gather { cut, holders, insists: true })
    }

    fn close(&mut self, cut: &Cut) -> Vec<Out> {
        self.command(Command::Close { cut: cut.clone().into() })
    }

    fn catch_up(&mut self, sources: &[usize]) -> Vec<Out> {
        self.command(Command::Learn { teachers: sources.iter().copied().map(id).collect() })
    }

    fn send(&mut self, ticket: Ticket, payload: impl Into<Bytes>) -> Vec<Out> {
        self.command(Command::Send { ticket, payload: payload.into() })
    }

    /// Sends a message of one byte for each ticket.
    fn send_all(&mut self, tickets: RangeInclusive<Ticket>) {
        for ticket in tickets {
            self.send(ticket, "x");
        }
    }

    /// Receives a message of view 1.
    fn receive(&mut self, from: usize, body: Body) -> Vec<Out> {
        self.receive_in(1, from, body)
    }

    fn receive_in(&mut self, view: u64, from: usize, body: Body) -> Vec<Out> {
        self.handle(Input::Message { from: id(from), message: Message { view, body } })
    }

    fn status(&self) -> Status {
        self.machine.status()
    }
}

// ---- Messages ----

fn data(sequence: u64, time: u64, payload: &'static str) -> Body {
    fragment(sequence, time, 0, 1, payload)
}

fn fragment(sequence: u64, time: u64, index: u32, count: u32, payload: &'static str) -> Body {
    Body::Data { sequence, time, index, count, payload: payload.into(), collects: false }
}

fn clock(time: u64, after: u64, received: &[u64]) -> Body {
    Body::Clock { time, after, received: received.to_vec(), heeds: true }
}

/// The clock of a member that accepts no collector (T11), such as one with a durable log.
fn plain_clock(time: u64, after: u64, received: &[u64]) -> Body {
    Body::Clock { time, after, received: received.to_vec(), heeds: false }
}

fn fetch(sender: u16, from: u64, to: u64) -> Body {
    Body::Fetch { sender, from, to }
}

fn fetched(sender: u16, sequence: u64, time: u64, payload: &'static str) -> Body {
    Body::Fetched { sender, sequence, time, index: 0, count: 1, payload: payload.into() }
}

/// The message at `position` of an order in which only p1 sends.
fn delivery(position: u64) -> Delivery {
    Delivery {
        position,
        time: position,
        sender: id(0),
        incarnation: 1,
        sequence: position,
        payload: "x".into(),
    }
}

/// A catch-up chunk for a request from position `from` on.
fn chunk(from: u64, positions: RangeInclusive<u64>, position: u64) -> Body {
    Body::Lesson { from, deliveries: positions.map(delivery).collect(), position }
}

fn empty_chunk(from: u64, position: u64) -> Body {
    Body::Lesson { from, deliveries: vec![], position }
}

// ---- Effects ----

fn one(peer: usize, body: Body) -> Out {
    one_in(1, peer, body)
}

fn one_in(view: u64, peer: usize, body: Body) -> Out {
    Effect::Send { to: To::One(id(peer)), message: Message { view, body } }
}

fn all(peers: &[usize], body: Body) -> Out {
    all_in(1, peers, body)
}

fn all_in(view: u64, peers: &[usize], body: Body) -> Out {
    let to = To::Many(peers.iter().copied().map(id).collect());
    Effect::Send { to, message: Message { view, body } }
}

/// A catch-up request.
fn request(source: usize, from: u64) -> Out {
    one_in(0, source, Body::Learn { from })
}

/// The messages that these effects send.
fn bodies(effects: &[Out]) -> Vec<Body> {
    messages(effects.to_vec()).map(|(_, message)| message.body).collect()
}

const FLUSH: Out = Effect::SetTimer { timer: Timer::Flush, after: Duration::ZERO };
const BEAT_TIMER: Out = Effect::SetTimer { timer: Timer::Heartbeat, after: HEARTBEAT };
const FETCH_TIMER: Out = Effect::SetTimer { timer: Timer::Fetch, after: REPEAT };
const CATCH_UP_TIMER: Out = Effect::SetTimer { timer: Timer::Learn, after: REPEAT };
const CANCEL_CATCH_UP: Out = Effect::CancelTimer(Timer::Learn);
const CAUGHT_UP: Out = Effect::Emit(Event::CaughtUp);
const NEAR_END: Out = Effect::Emit(Event::Learned);
const DRAINED: Out = Effect::Emit(Event::Drained);
const GATHERED: [Out; 2] = [Effect::CancelTimer(Timer::Fetch), Effect::Emit(Event::Gathered)];

fn delivered(position: u64, time: u64, sender: usize, sequence: u64, payload: &'static str) -> Out {
    let sender = id(sender);
    let payload = payload.into();
    let delivery = Delivery { position, time, sender, incarnation: 1, sequence, payload };
    Effect::Emit(Event::Delivered(delivery))
}

fn sent(ticket: Ticket, position: u64) -> Out {
    Effect::Emit(Event::Sent { ticket, position })
}

fn refused(ticket: Ticket, reason: Refusal) -> Out {
    Effect::Emit(Event::Refused { ticket, reason })
}

fn missed(from: u64, to: u64) -> Out {
    Effect::Emit(Event::Missed { from, to })
}
