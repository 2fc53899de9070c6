//! A Maelstrom node as a state machine over JSON messages. It reads no clock and no file.

use super::{
    message::{Body, Caller, Code, Incoming, Outgoing, Reply, Request},
    workload::{self, App, Context},
};
use crate::args::maelstrom::Maelstrom;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use roundelay::{Engine, NodeId, Time, core::Input};
use std::collections::BTreeMap;

/// One node of the test bench.
pub(super) struct Server {
    args: Maelstrom,
    /// Set by the first message.
    member: Option<Member>,
    answers: Vec<(Caller, Reply)>,
    name: String,
}

/// The state after initialization.
struct Member {
    engine: Engine,
    app: Box<dyn App>,
    peers: BTreeMap<NodeId, String>,
}

impl Server {
    pub(super) fn new(args: Maelstrom) -> Self {
        Self { args, member: None, answers: Vec::new(), name: String::new() }
    }

    /// The deadline for the next call of [`Self::end_batch`].
    pub(super) fn deadline(&self) -> Option<Time> {
        let member = self.member.as_ref()?;
        member.engine.deadline().into_iter().chain(member.app.deadline()).min()
    }

    /// Handles a line. The node must stop after an error.
    pub(super) fn receive(&mut self, now: Time, line: &[u8]) -> anyhow::Result<()> {
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        let Incoming { src, dest, body } = match serde_json::from_slice(line) {
            Ok(message) => message,
            Err(error) => {
                tracing::warn!(target: "roundelay::maelstrom", "ignored a line that is not a Maelstrom message: {error}");
                return Ok(());
            }
        };
        if self.member.is_none() {
            self.name = dest;
        }
        let caller = Caller { client: src, message: body["msg_id"].as_u64() };
        match serde_json::from_value(body) {
            Ok(request) => return self.on_request(now, caller, request),
            Err(error) => self.refuse(caller, Code::MalformedRequest, error.to_string()),
        }
        Ok(())
    }

    fn on_request(&mut self, now: Time, caller: Caller, request: Request) -> anyhow::Result<()> {
        match request {
            Request::Init { node_id, node_ids } => self.on_init(now, caller, node_id, &node_ids),
            Request::Topology => self.answer(caller, Reply::TopologyOk),
            Request::Echo { echo } => self.answer(caller, Reply::EchoOk { echo }),
            Request::Frame { frame } => {
                // A node ignores frames before it is initialized. Senders repeat what needs an
                // answer.
                if let Some(member) = &mut self.member
                    && let Err(error) = member.on_frame(now, &caller.client, &frame)
                {
                    tracing::warn!(target: "roundelay::maelstrom", "{} sent an invalid message: {error}", caller.client);
                }
            }
            Request::Unknown => {
                let text = "this workload does not support the request";
                self.refuse(caller, Code::NotSupported, text);
            }
            request if let Some(Member { engine, app, .. }) = &mut self.member => {
                let answers = &mut self.answers;
                app.on_request(caller, request, &mut Context { now, engine, answers });
            }
            _ => {
                let text = "this node has not received an init message";
                self.refuse(caller, Code::TemporarilyUnavailable, text);
            }
        }
        self.handle_events(now)?;
        Ok(())
    }

    fn on_init(&mut self, now: Time, caller: Caller, name: String, names: &[String]) {
        if self.member.is_some() {
            let text = "this node has already been initialized";
            return self.refuse(caller, Code::MalformedRequest, text);
        }
        let mut engine = match workload::node(self.args, &name, names).engine() {
            Ok(engine) => engine,
            Err(error) => return self.refuse(caller, Code::NotSupported, error.to_string()),
        };
        let others = names.iter().filter(|other| **other != name);
        let peers: BTreeMap<NodeId, String> =
            others.map(|other| (NodeId::from_name(other), other.clone())).collect();
        engine.input(now, Input::Start(None));
        // Maelstrom does not report connections, so all nodes count as connected.
        for peer in peers.keys() {
            engine.input(now, Input::LinkUp(*peer));
        }
        let app = workload::app(self.args, &name, names);
        self.name = name;
        self.member = Some(Member { engine, app, peers });
        self.answer(caller, Reply::InitOk);
    }

    /// Advances the time and returns the messages to send.
    pub(super) fn end_batch(&mut self, now: Time) -> anyhow::Result<Vec<Outgoing>> {
        let mut messages = Vec::new();
        if let Some(Member { engine, app, .. }) = &mut self.member {
            engine.fire(now);
            app.on_batch(&mut Context { now, engine, answers: &mut self.answers });
        }
        self.handle_events(now)?;
        while let Some(Member { engine, peers, .. }) = &mut self.member {
            for (peer, frame) in engine.end_batch(now) {
                let Some(dest) = peers.get(&peer).cloned() else { continue };
                let reply = Reply::Frame { frame: BASE64_STANDARD.encode(frame) };
                let body = Body { in_reply_to: None, reply };
                messages.push(Outgoing { src: self.name.clone(), dest, body });
            }
            // The reaction of the workload begins another batch.
            if !self.handle_events(now)? {
                break;
            }
        }
        let is_wanted = |(caller, reply): &(Caller, Reply)| {
            caller.message.is_some() || matches!(reply, Reply::Collect { .. })
        };
        let answers = self.answers.drain(..).filter(is_wanted);
        messages.extend(answers.map(|(caller, reply)| Outgoing {
            src: self.name.clone(),
            dest: caller.client,
            body: Body { in_reply_to: caller.message, reply },
        }));
        Ok(messages)
    }

    /// Passes the events of the node to the workload. Returns whether there were any.
    fn handle_events(&mut self, now: Time) -> anyhow::Result<bool> {
        let Some(Member { engine, app, .. }) = &mut self.member else { return Ok(false) };
        let cx = &mut Context { now, engine, answers: &mut self.answers };
        let mut any = false;
        loop {
            let events = cx.engine.events();
            if events.is_empty() {
                return Ok(any);
            }
            any = true;
            for event in events {
                app.on_event(event, cx)?;
            }
            app.on_batch(cx);
        }
    }

    fn answer(&mut self, caller: Caller, reply: Reply) {
        self.answers.push((caller, reply));
    }

    fn refuse(&mut self, caller: Caller, code: Code, text: impl Into<String>) {
        self.answer(caller, Reply::error(code, text));
    }
}

impl Member {
    fn on_frame(&mut self, now: Time, from: &str, frame: &str) -> anyhow::Result<()> {
        let from = NodeId::from_name(from);
        anyhow::ensure!(self.peers.contains_key(&from), "not a node");
        Ok(self.engine.receive(now, from, BASE64_STANDARD.decode(frame)?.into())?)
    }
}
