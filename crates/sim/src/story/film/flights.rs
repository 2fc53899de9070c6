//! Follows the visible messages from their sending to their arrival.

use super::{Flight, Kind, Loss, Process, State, millis, text};
use crate::{
    Step,
    story::{
        Script, Topic,
        script::MessageName,
        wire::{Fate, Parcel},
    },
    words::{Wording, kind, protocol},
};
use roundelay_core::{
    gossip::{self, Content},
    multicast,
    protocol::Input,
    stack::{Message, Stack},
    time::Time,
    tokenring,
};
use std::collections::BTreeSet;

/// A new wall stands this long before it stops a message, so that its own sentence comes first.
const WALL_LEAD: f64 = 0.5;

pub(super) struct Flights<'a> {
    script: &'a Script,
    latency: f64,
    all: Vec<Flight>,
    /// The messages that have not arrived yet, each with its index in `all`.
    open: Vec<(usize, Message)>,
    /// The messages that a later line drops, each with its index in `all`.
    to_drop: Vec<(usize, MessageName)>,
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
            to_drop: Vec::new(),
            sent: BTreeSet::new(),
            arrived: BTreeSet::new(),
        }
    }

    /// Ends the flight of the step's input, and begins those of its effects.
    pub(super) fn record(
        &mut self,
        step: &Step<'_, Stack>,
        parcels: &[Parcel],
        now: f64,
        states: &[State],
    ) -> Traffic {
        let me = self.script.position(step.node);
        let mut traffic = Traffic::default();

        if let Input::Message { from, message } = &step.input {
            traffic.arrived = self.land(self.script.position(*from), me, message, now);
        }

        for parcel in parcels {
            let Some(appearance) = self.appearance(step, &parcel.message) else { continue };

            let mut flight = self.flight(parcel, appearance, now);
            let is_receiver_stopped = states[flight.to].process == Process::Stopped;
            match parcel.fate {
                _ if is_receiver_stopped => self.lose_halfway(&mut flight),
                Fate::Blocked { since, .. } if since == step.time => self.lose_halfway(&mut flight),
                Fate::Blocked { since, until } => {
                    let halfway = flight.sent.midpoint(flight.due);
                    let at = halfway.min(millis(until)).max(millis(since) + WALL_LEAD);
                    self.lose(&mut flight, Loss { since: millis(since), at, is_dropped: false });
                }
                Fate::Dropped => self.to_drop.push((self.all.len(), parcel.name.clone())),
                Fate::Arrives => self.open.push((self.all.len(), parcel.message.clone())),
            }
            traffic.sent.push(self.start(flight, &parcel.message));
        }
        traffic
    }

    /// Ends the flight that a line drops, and returns it if it is visible.
    pub(super) fn drop_message(&mut self, name: &MessageName, now: f64) -> Option<Flight> {
        let (index, _) = self.to_drop.extract_if(.., |(_, other)| other == name).next()?;

        let mut flight = self.all[index].clone();
        self.lose(&mut flight, Loss { since: now, at: now, is_dropped: true });
        self.all[index] = flight.clone();
        Some(flight)
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// Ends the flights that can no longer arrive, because a process has stopped or restarted.
    pub(super) fn abandon(&mut self, now: f64, is_affected: impl Fn(&Flight) -> bool) {
        let all = &mut self.all;
        self.open.retain(|(index, _)| {
            let flight = &mut all[*index];
            if is_affected(flight) {
                flight.ends = flight.due.max(now);
            }
            !is_affected(flight)
        });
    }

    /// Returns the flights that are visible between these times.
    pub(super) fn finish(mut self, begin: f64, end: f64) -> Vec<Flight> {
        for (index, _) in self.open {
            let flight = &mut self.all[index];
            flight.ends = flight.due.max(end + self.latency);
        }

        self.all.retain(|flight| flight.ends > begin);
        self.all
    }

    fn flight(&self, parcel: &Parcel, appearance: Appearance, sent: f64) -> Flight {
        let Appearance { topic, kind, label, time } = appearance;
        let due = millis(parcel.due).max(sent + self.latency);
        Flight {
            from: self.script.position(parcel.name.from),
            to: self.script.position(parcel.name.to),
            topic,
            kind,
            label,
            time,
            sent,
            due,
            ends: due,
            is_lost: false,
            loss: None,
            name: parcel.name.words(self.script),
        }
    }

    fn lose_halfway(&self, flight: &mut Flight) {
        let since = flight.sent;
        self.lose(flight, Loss { since, at: since + self.latency / 2.0, is_dropped: false });
    }

    /// A lost message stays in the picture for a moment.
    fn lose(&self, flight: &mut Flight, loss: Loss) {
        flight.is_lost = true;
        flight.loss = Some(loss);
        flight.ends = loss.at + self.latency / 2.0;
    }

    fn start(&mut self, flight: Flight, message: &Message) -> Transfer {
        let is_repeated = identity(&flight, message).is_some_and(|it| !self.sent.insert(it));
        self.all.push(flight.clone());
        Transfer { flight, is_repeated }
    }

    fn land(&mut self, from: usize, to: usize, message: &Message, now: f64) -> Option<Transfer> {
        let is_same = |(index, sent): &(usize, Message)| {
            (self.all[*index].from, self.all[*index].to) == (from, to) && sent == message
        };
        // A repetition can overtake its original.
        let equal = self.open.iter().enumerate().filter(|(_, open)| is_same(open));
        let due = equal.map(|(place, (index, _))| (place, self.all[*index].due));
        let (place, _) = due.min_by(|a, b| a.1.total_cmp(&b.1))?;
        let (index, _) = self.open.remove(place);

        let flight = &mut self.all[index];
        flight.due = flight.due.min(now);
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
