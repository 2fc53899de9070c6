//! `lin-kv`: a replicated map whose operations, reads included, are totally ordered. So each
//! operation takes effect at one point between its request and its answer, which makes the map
//! linearizable.

use super::{App, Caller, Code, Context, Reply, Request, enqueue, not_supported};
use roundelay::{
    Delivery, NodeId, SNAPSHOT_BYTES_MAX,
    core::{
        multicast::{self, DELIVERY_OVERHEAD, Refusal},
        stack::{Command, Event},
    },
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};

pub(super) struct Map {
    me: NodeId,
    /// Keys are stored as JSON text.
    values: BTreeMap<String, Value>,
    /// Whether this node is in a view.
    is_member: bool,
    /// Operations that have not been sent yet.
    waiting: VecDeque<(Caller, Operation)>,
    /// Clients whose operations were sent and have no position yet.
    sent: BTreeMap<u64, Caller>,
    tickets: u64,
    /// The position and the result of the last operation that this node sent.
    last: Option<(u64, Reply)>,
}

#[derive(Serialize, Deserialize)]
enum Operation {
    Read { key: Value },
    Write { key: Value, value: Value },
    Cas { key: Value, from: Value, to: Value },
}

impl Map {
    pub(super) fn new(me: NodeId) -> Self {
        let (values, waiting, sent) = Default::default();
        Self { me, values, is_member: false, waiting, sent, tickets: 0, last: None }
    }

    /// Applies an operation. All nodes do so in the same order.
    fn apply(&mut self, operation: Operation) -> Reply {
        let missing = || Reply::error(Code::KeyDoesNotExist, "the key does not exist");
        match operation {
            Operation::Read { key } => match self.values.get(&key.to_string()) {
                Some(value) => Reply::Value { value: value.clone() },
                None => missing(),
            },
            Operation::Write { key, value } => {
                self.values.insert(key.to_string(), value);
                Reply::WriteOk
            }
            Operation::Cas { key, from, to } => match self.values.get_mut(&key.to_string()) {
                Some(value) if *value == from => {
                    *value = to;
                    Reply::CasOk
                }
                Some(value) => {
                    let text = format!("expected {from}, but the value is {value}");
                    Reply::error(Code::PreconditionFailed, text)
                }
                None => missing(),
            },
        }
    }

    fn on_delivery(&mut self, delivery: &Delivery, cx: &mut Context<'_>) -> anyhow::Result<()> {
        let outcome = self.apply(serde_json::from_slice(&delivery.payload)?);
        if delivery.sender == self.me {
            self.last = Some((delivery.position, outcome));
        }
        acknowledge(delivery.payload.len(), cx);
        Ok(())
    }

    /// Answers the client of an operation that was delivered at `position`.
    fn on_sent(&mut self, ticket: u64, position: u64, cx: &mut Context<'_>) {
        let outcome = self.last.take_if(|(at, _)| *at == position).map(|(_, outcome)| outcome);
        let outcome = outcome.unwrap_or_else(outcome_unknown);
        cx.answers.extend(self.sent.remove(&ticket).map(|caller| (caller, outcome)));
    }

    fn on_refused(&mut self, ticket: u64, reason: Refusal, cx: &mut Context<'_>) {
        let reply = match reason {
            Refusal::Unknown => outcome_unknown(),
            Refusal::TooLarge => Reply::error(Code::NotSupported, "the value is too large"),
            Refusal::NotStarted | Refusal::WindowFull | Refusal::Leaving => Reply::error(
                Code::TemporarilyUnavailable,
                "the group accepts no operations at the moment",
            ),
        };
        cx.answers.extend(self.sent.remove(&ticket).map(|caller| (caller, reply)));
    }
}

fn outcome_unknown() -> Reply {
    Reply::error(
        Code::Crash,
        "this node was removed from the group; the operation may or may not have been executed",
    )
}

/// Tells the node that a delivery was consumed, which frees its space in the window.
fn acknowledge(payload: usize, cx: &mut Context<'_>) {
    let bytes = payload + DELIVERY_OVERHEAD;
    cx.command(Command::Order(multicast::Command::Read { bytes }));
}

impl App for Map {
    fn on_request(&mut self, caller: Caller, request: Request, cx: &mut Context<'_>) {
        let operation = match request {
            Request::Read { key } => Operation::Read { key },
            Request::Write { key, value } => Operation::Write { key, value },
            Request::Cas { key, from, to } => Operation::Cas { key, from, to },
            _ => return cx.answer(caller, not_supported()),
        };
        enqueue(&mut self.waiting, caller, operation, cx);
        self.on_batch(cx);
    }

    fn on_event(&mut self, event: Event, cx: &mut Context<'_>) -> anyhow::Result<()> {
        use multicast::Event as Order;
        match event {
            Event::View { .. } => self.is_member = true,
            Event::Out { .. } => self.is_member = false,
            Event::Order(Order::Delivered(delivery)) => self.on_delivery(&delivery, cx)?,
            Event::Order(Order::Sent { ticket, position }) => self.on_sent(ticket, position, cx),
            Event::Order(Order::Refused { ticket, reason }) => self.on_refused(ticket, reason, cx),
            Event::Order(Order::SnapshotWanted { position }) => {
                let state = serde_json::to_vec(&self.values)?;
                let state = (state.len() <= SNAPSHOT_BYTES_MAX).then(|| state.into());
                let command = multicast::Command::Snapshot { position, state };
                cx.command(Command::Order(command));
            }
            Event::Order(Order::Restored { state, .. }) => {
                self.values = serde_json::from_slice(&state)?;
                acknowledge(state.len(), cx);
            }
            Event::Order(Order::Missed { from, to }) => {
                anyhow::bail!("the operations {from} to {to} are no longer available");
            }
            _ => {}
        }
        Ok(())
    }

    /// Sends waiting operations until the total order accepts no more.
    fn on_batch(&mut self, cx: &mut Context<'_>) {
        while self.is_member && cx.engine.stack().accepts_sends() {
            let Some((caller, operation)) = self.waiting.pop_front() else { break };
            self.tickets += 1;
            let ticket = self.tickets;
            self.sent.insert(ticket, caller);
            let payload = serde_json::to_vec(&operation).expect("plain data is JSON").into();
            cx.command(Command::Order(multicast::Command::Send { ticket, payload }));
        }
    }
}
