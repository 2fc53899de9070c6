//! `broadcast` and `g-set`: a set that only grows, spread by gossip.
//!
//! Each rumor costs a message to every other node, so batches combine values. A node sends its new
//! values to the collector (the first node), which publishes them. A value that does not return in
//! a rumor is sent once more and then published by its own node. A value may thus be published
//! twice, which does not change the set. A missing rumor is detected when the next one of its
//! origin arrives, so a few empty rumors follow the last one.

use super::{App, Caller, Code, Context, ROUND_TRIP, Reply, Request, not_supported};
use crate::args::maelstrom::{Maelstrom, Workload};
use roundelay::{
    Time,
    core::{
        gossip::{self, Refusal},
        stack::{Command, Event},
    },
};
use serde_json::Value;
use std::{collections::BTreeMap, time::Duration};

/// How often a value is sent to the collector before its own node publishes it.
const ATTEMPTS: u32 = 2;
/// The number of empty rumors that follow the last one, so that its loss is detected.
const TRAILERS: u32 = 2;

pub(super) struct Rumors {
    workload: Workload,
    /// The time for collecting values, or zero to publish them at once.
    batch: Duration,
    /// The node that collects values, unless it is this one.
    collector: Option<String>,
    /// All known values, by their JSON text.
    known: BTreeMap<String, Value>,
    /// Known values that have not arrived in a rumor.
    pending: BTreeMap<String, Pending>,
    /// Clients whose value is being published.
    publishing: BTreeMap<u64, Caller>,
    tickets: u64,
    /// The number of empty rumors that remain, and the time of the next one.
    trailers: Option<(u32, Time)>,
}

/// A value that has not been published yet.
struct Pending {
    /// How often it was sent to the collector.
    attempts: u32,
    /// The time of the next attempt.
    due: Time,
}

impl Rumors {
    pub(super) fn new(args: Maelstrom, name: &str, names: &[String]) -> Self {
        Self {
            workload: args.workload,
            batch: args.batch,
            collector: names.iter().min().filter(|collector| *collector != name).cloned(),
            known: BTreeMap::new(),
            pending: BTreeMap::new(),
            publishing: BTreeMap::new(),
            tickets: 0,
            trailers: None,
        }
    }

    /// Handles a new value of a client.
    fn add(&mut self, caller: Caller, value: Value, cx: &mut Context<'_>) {
        if self.batch.is_zero() {
            let ticket = self.publish(vec![value], cx);
            self.publishing.insert(ticket, caller);
        } else {
            self.collect(cx.now, value);
            cx.answer(caller, self.ack());
        }
    }

    /// Adds a value to the next batch if it is new.
    fn collect(&mut self, now: Time, value: Value) {
        let text = value.to_string();
        let due = if self.collector.is_none() { now + self.batch } else { now };
        if self.known.insert(text.clone(), value).is_none() {
            self.pending.insert(text, Pending { attempts: 0, due });
        }
    }

    /// Sends the values that are due to the collector, or publishes all pending values.
    fn forward(&mut self, cx: &mut Context<'_>) {
        let due = self.pending.values().filter(|pending| pending.due <= cx.now);
        let Some(attempts) = due.map(|pending| pending.attempts).max() else { return };
        let collector = self.collector.clone().filter(|_| attempts < ATTEMPTS);
        let (mut values, timeout) = (Vec::new(), self.batch + ROUND_TRIP);
        for (text, pending) in &mut self.pending {
            if collector.is_none() || pending.due <= cx.now {
                (pending.attempts, pending.due) = (pending.attempts + 1, cx.now + timeout);
                values.push(self.known[text].clone());
            }
        }
        match collector {
            Some(client) => cx.answer(Caller { client, message: None }, Reply::Collect { values }),
            None => _ = self.publish(values, cx),
        }
    }

    /// Publishes a rumor with these values and returns its ticket.
    fn publish(&mut self, values: Vec<Value>, cx: &mut Context<'_>) -> u64 {
        self.tickets += 1;
        let (ticket, topic) = (self.tickets, gossip::Topic::default());
        let left = if values.is_empty() {
            self.trailers.map_or(0, |(left, _)| left - 1)
        } else {
            TRAILERS
        };
        let is_followed = left > 0 && !self.batch.is_zero();
        // Under load, the next batch replaces the empty rumors.
        self.trailers = is_followed.then(|| (left, cx.now + 2 * self.batch));
        let payload = Value::Array(values).to_string().into();
        cx.command(Command::Gossip(gossip::Command::Publish { ticket, topic, payload }));
        ticket
    }

    /// All known values in the format of the workload.
    fn all(&self) -> Reply {
        let all = self.known.values().cloned().collect();
        match self.workload {
            Workload::GSet => Reply::Value { value: Value::Array(all) },
            _ => Reply::Messages { messages: all },
        }
    }

    fn ack(&self) -> Reply {
        if self.workload == Workload::GSet { Reply::AddOk } else { Reply::BroadcastOk }
    }
}

impl App for Rumors {
    fn on_request(&mut self, caller: Caller, request: Request, cx: &mut Context<'_>) {
        match (request, self.workload) {
            (Request::Broadcast { message: value }, Workload::Broadcast)
            | (Request::Add { element: value }, Workload::GSet) => self.add(caller, value, cx),
            (Request::Collect { values }, _) => {
                for value in values {
                    self.collect(cx.now, value);
                }
            }
            (Request::Read { .. }, _) => cx.answer(caller, self.all()),
            _ => cx.answer(caller, not_supported()),
        }
    }

    fn on_event(&mut self, event: Event, cx: &mut Context<'_>) -> anyhow::Result<()> {
        match event {
            Event::Gossip(gossip::Event::Heard(gossip::Heard { payload, .. })) => {
                let values: Vec<Value> = serde_json::from_slice(&payload)?;
                for value in values {
                    let text = value.to_string();
                    self.pending.remove(&text);
                    self.known.insert(text, value);
                }
            }
            Event::Gossip(gossip::Event::Published { ticket, .. }) => {
                let ack = self.ack();
                cx.answers.extend(self.publishing.remove(&ticket).map(|caller| (caller, ack)));
            }
            Event::Gossip(gossip::Event::Refused { ticket, reason }) => {
                let reply = match reason {
                    Refusal::TooLarge => Reply::error(Code::NotSupported, "the value is too large"),
                    Refusal::Full => {
                        let text = "no node is known to have the earlier rumors";
                        Reply::error(Code::TemporarilyUnavailable, text)
                    }
                };
                cx.answers.extend(self.publishing.remove(&ticket).map(|caller| (caller, reply)));
            }
            _ => {}
        }
        Ok(())
    }

    fn on_batch(&mut self, cx: &mut Context<'_>) {
        self.forward(cx);
        if self.trailers.is_some_and(|(_, due)| due <= cx.now) {
            self.publish(Vec::new(), cx);
        }
    }

    fn deadline(&self) -> Option<Time> {
        let due = self.pending.values().map(|pending| pending.due);
        due.chain(self.trailers.map(|(_, due)| due)).min()
    }
}
