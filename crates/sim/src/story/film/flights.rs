//! Follows the visible messages from their sending to their arrival.

use super::{Flight, Kind, Process, State, millis, text};
use crate::{
    Step,
    story::{Script, Topic},
    words::{Wording, kind, protocol},
};
use roundelay_core::{
    gossip::{self, Content},
    id::NodeId,
    multicast,
    protocol::{Effect, Input},
    stack::{Message, Stack},
    time::Time,
    tokenring,
};
use std::collections::BTreeSet;

pub(super) struct Flights<'a> {
    script: &'a Script,
    latency: f64,
    all: Vec<Flight>,
    /// The messages that have not arrived yet, each with its index in `all`.
    open: Vec<(usize, Message)>,
    /// The end of each member's last pause.
    woke: Vec<f64>,
    sent: BTreeSet<Identity>,
    arrived: BTreeSet<Identity>,
}

/// The sender, the receiver, the kind, the view and the number of a pass or of an ordered message.
type Identity = (usize, usize, bool, u64, u64);

/// The visible messages of one step.
#[derive(Default)]
pub(super) struct Traffic {
    pub(super) arrived: Option<Transfer>,
    pub(super) sent: Vec<Transfer>,
}

pub(super) struct Transfer {
    pub(super) flight: Flight,
    /// Whether the same pass or ordered message was sent, or has arrived, before.
    pub(super) is_repeated: bool,
}

/// How a message appears in the picture.
struct Appearance {
    topic: Topic,
    kind: Kind,
    label: String,
    time: Option<u64>,
}

impl<'a> Flights<'a> {
    pub(super) fn new(script: &'a Script) -> Self {
        Self {
            script,
            // A message without latency would be invisible.
            latency: millis(Time::ZERO + script.latency).max(0.1),
            all: Vec::new(),
            open: Vec::new(),
            woke: vec![-1.0; script.nodes.len()],
            sent: BTreeSet::new(),
            arrived: BTreeSet::new(),
        }
    }

    /// Ends the flight of the step's input, and begins those of its effects.
    pub(super) fn record(
        &mut self,
        step: &Step<'_, Stack>,
        delivered: &[(NodeId, Message)],
        now: f64,
        states: &[State],
    ) -> Traffic {
        let me = self.script.position(step.node);
        let mut traffic = Traffic::default();

        if let Input::Message { from, message } = &step.input {
            traffic.arrived = self.land(self.script.position(*from), me, message, now);
        }

        for effect in step.effects {
            let Effect::Send { to, message } = effect else { continue };
            let Some(appearance) = self.appearance(step, message) else { continue };

            for peer in to.peers() {
                let to = self.script.position(*peer);
                let copies =
                    delivered.iter().filter(|(to, copy)| to == peer && copy == message).count();
                let copies = if states[to].process == Process::Stopped { 0 } else { copies };
                traffic.sent.push(self.start(
                    self.flight(me, to, &appearance, now),
                    message,
                    copies,
                ));
            }
        }
        traffic
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    pub(super) fn note_wake(&mut self, member: usize, at: f64) {
        self.woke[member] = at;
    }

    /// Ends the flights to a member that has stopped.
    pub(super) fn lose_all_to(&mut self, member: usize, now: f64) {
        let all = &mut self.all;
        self.open.retain(|(index, _)| {
            let flight = &mut all[*index];
            if flight.to == member {
                flight.ends = flight.due.max(now);
            }
            flight.to != member
        });
    }

    /// Returns the flights that are visible between these times.
    pub(super) fn finish(mut self, begin: f64, end: f64) -> Vec<Flight> {
        for (index, _) in self.open {
            let flight = &mut self.all[index];
            flight.ends = flight.due.max(end + self.latency);
            if flight.due < end {
                flight.due = flight.ends;
            }
        }

        self.all.retain(|flight| flight.ends > begin);
        self.all
    }

    fn flight(&self, from: usize, to: usize, appearance: &Appearance, sent: f64) -> Flight {
        let Appearance { topic, kind, time, .. } = *appearance;
        let due = sent + self.latency;
        Flight {
            from,
            to,
            topic,
            kind,
            label: appearance.label.clone(),
            time,
            sent,
            due,
            ends: due,
            is_lost: false,
        }
    }

    fn start(&mut self, mut flight: Flight, message: &Message, copies: usize) -> Transfer {
        let is_repeated = identity(&flight, message).is_some_and(|it| !self.sent.insert(it));

        if copies == 0 {
            flight.is_lost = true;
            self.all.push(flight.clone());
        }
        for _ in 0..copies {
            self.open.push((self.all.len(), message.clone()));
            self.all.push(flight.clone());
        }
        Transfer { flight, is_repeated }
    }

    fn land(&mut self, from: usize, to: usize, message: &Message, now: f64) -> Option<Transfer> {
        let is_same = |(index, sent): &(usize, Message)| {
            (self.all[*index].from, self.all[*index].to) == (from, to) && sent == message
        };
        let (index, _) = self.open.remove(self.open.iter().position(is_same)?);

        let flight = &mut self.all[index];
        let has_waited = now - self.woke[to] < 1.0;
        flight.due = if has_waited { flight.due.min(now) } else { now };
        flight.ends = now;

        let is_repeated = identity(flight, message).is_some_and(|it| !self.arrived.insert(it));
        Some(Transfer { flight: flight.clone(), is_repeated })
    }

    /// Returns `None` for a message that is not shown.
    fn appearance(&self, step: &Step<'_, Stack>, message: &Message) -> Option<Appearance> {
        let appearance = |topic, kind, label, time| Some(Appearance { topic, kind, label, time });
        let (topic, time) = match message {
            Message::Lock(tokenring::Message {
                body: tokenring::Body::Pass { number, .. },
                ..
            }) => {
                return appearance(Topic::Lock, Kind::Token, format!("pass {number}"), None);
            }
            Message::Order(multicast::Message {
                body: multicast::Body::Data { time, payload, .. },
                ..
            }) => {
                return appearance(Topic::Order, Kind::Data, text(payload), Some(*time));
            }
            Message::Gossip(gossip::Message::Rumor(rumor)) => {
                let Content::User { payload, .. } = &rumor.content else { return None };
                return appearance(Topic::Gossip, Kind::Rumor, text(payload), None);
            }
            Message::Order(multicast::Message {
                body: multicast::Body::Clock { time, .. },
                ..
            }) => (Topic::Order, Some(*time)),
            Message::Lock(_) => (Topic::Lock, None),
            Message::Order(_) => (Topic::Order, None),
            Message::Gossip(_) => (Topic::Gossip, None),
            _ => (Topic::Group, None),
        };

        let described =
            Wording { names: &self.script.nodes, view: step.machine.view() }.message(message);
        let keyword = kind(&described);
        if !self.script.shows(protocol(message), keyword) {
            return None;
        }

        let label = match keyword {
            "hash" => "checksum",
            "digest" => "list",
            "want" => "request",
            "prune" => "stop",
            other => other,
        };
        appearance(topic, Kind::Control, label.into(), time)
    }
}

fn identity(flight: &Flight, message: &Message) -> Option<Identity> {
    let (view, number) = match message {
        Message::Lock(tokenring::Message {
            view,
            body: tokenring::Body::Pass { number, .. },
            ..
        }) => (*view, *number),
        Message::Order(multicast::Message {
            view,
            body: multicast::Body::Data { sequence, .. },
            ..
        }) => (*view, *sequence),
        _ => return None,
    };
    Some((flight.from, flight.to, flight.kind == Kind::Token, view, number))
}
