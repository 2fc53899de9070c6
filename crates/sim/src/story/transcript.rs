//! Writes the transcript of a story.

use super::{
    Arrow,
    script::Script,
    wire::{Fate, Parcel},
};
use crate::{
    Step,
    words::{NodeNames, Wording, kind, protocol, quoted},
};
use core::fmt::{self, Write as _};
use roundelay_core::{
    InstanceId,
    gossip::Origin,
    id::{Name, NodeId},
    protocol::Effect,
    rules,
    stack::{self, Stack},
    time::Time,
};

/// The text so far.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    pub(super) text: String,
    lines: usize,
    pub(super) arrows: Vec<Arrow>,
    /// Messages that have not arrived yet, with the indices of their arrows.
    in_flight: Vec<(usize, stack::Message)>,
}

impl fmt::Write for Transcript {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.lines += text.matches('\n').count();
        self.text.push_str(text);
        Ok(())
    }
}

impl Transcript {
    /// Notes the arrival of a message, which ends its arrow.
    pub(super) fn arrive(&mut self, from: NodeId, to: NodeId, message: &stack::Message, at: Time) {
        let arrows = &mut self.arrows;
        let is_same = |(arrow, sent): &(usize, stack::Message)| {
            (arrows[*arrow].from, arrows[*arrow].to) == (from, to) && sent == message
        };
        if let Some(index) = self.in_flight.iter().position(is_same) {
            let (arrow, _) = self.in_flight.remove(index);
            arrows[arrow].arrived = Some(at);
        }
    }
}

/// The names in a script. The first instances of its nodes are numbered from 1.
impl NodeNames for Vec<Name> {
    fn name(&self, node: NodeId) -> String {
        let name = self.iter().find(|name| name.id() == node);
        name.map_or_else(|| "nobody".into(), Name::to_string)
    }

    fn position(&self, position: u16) -> String {
        self.get(usize::from(position)).map_or_else(|| "nobody".into(), Name::to_string)
    }

    fn is_later_instance(&self, origin: Origin) -> bool {
        origin.life > rules::current(InstanceId(self.len() as u128))
    }

    fn width(&self) -> usize {
        self.iter().map(|name| name.as_str().len()).max().unwrap_or(0)
    }
}

/// Writes down one step.
pub(super) struct TranscriptWriter<'a> {
    script: &'a Script,
    step: &'a Step<'a, Stack>,
    wording: Wording<'a>,
    /// The copies of the step's messages.
    parcels: Vec<Parcel>,
    /// The messages that are not written yet.
    sent: Vec<Sent>,
}

/// Messages of one step with the same text.
struct Sent {
    text: String,
    message: stack::Message,
    is_lost: bool,
    peers: Vec<NodeId>,
}

impl<'a> TranscriptWriter<'a> {
    pub(super) fn new(script: &'a Script, step: &'a Step<'a, Stack>, parcels: Vec<Parcel>) -> Self {
        let wording = Wording { names: &script.nodes, view: step.machine.view() };
        Self { script, step, wording, parcels, sent: Vec::new() }
    }

    pub(super) fn write(mut self, transcript: &mut Transcript) {
        let prefix =
            format!("{} {}", clock(self.step.time), self.script.nodes.name(self.step.node));
        for effect in self.step.effects {
            match effect {
                Effect::Send { to, message } => {
                    for peer in to.peers() {
                        self.on_send(*peer, message);
                    }
                }
                // The reports of the failure detector are left out.
                Effect::Emit(stack::Event::Peer { .. }) => {}
                Effect::Emit(event) => {
                    self.write_sent(&prefix, transcript);
                    let _ = writeln!(transcript, "{prefix} ! {}", self.wording.event(event));
                }
                _ => {}
            }
        }
        self.write_sent(&prefix, transcript);
    }

    /// Messages to several peers with the same text become one line.
    fn on_send(&mut self, peer: NodeId, message: &stack::Message) {
        let is_copy = |it: &mut Parcel| it.name.to == peer && it.message == *message;
        let copies =
            self.parcels.extract_if(.., is_copy).filter(|it| it.fate == Fate::Arrives).count();
        let text = self.wording.message(message);
        if !self.script.shows(protocol(message), kind(&text)) {
            return;
        }
        let text = match copies {
            0 => text + " (lost)",
            1 => text,
            _ => text + " (doubled)",
        };
        if let Some(same) = self.sent.iter_mut().find(|same| same.text == text) {
            same.peers.push(peer);
        } else {
            let (message, is_lost, peers) = (message.clone(), copies == 0, vec![peer]);
            self.sent.push(Sent { text, message, is_lost, peers });
        }
    }

    fn write_sent(&mut self, prefix: &str, transcript: &mut Transcript) {
        for Sent { text, message, is_lost, peers } in self.sent.drain(..) {
            for to in &peers {
                if !is_lost {
                    transcript.in_flight.push((transcript.arrows.len(), message.clone()));
                }
                let (line, from, to) = (transcript.lines, self.step.node, *to);
                transcript.arrows.push(Arrow { line, from, to, arrived: None });
            }
            let _ = writeln!(transcript, "{prefix} > {}: {text}", self.wording.nodes(peers));
        }
    }
}

/// Describes the locks and the message queue of a node.
pub(super) fn status(script: &Script, status: &stack::Status) -> Vec<String> {
    let wording = Wording { names: &script.nodes, view: None };
    let mut lines = Vec::new();
    for known in status.lock.iter().flat_map(|lock| &lock.locks) {
        let token = if known.token { "at this node" } else { "elsewhere" };
        let wanted = wording.nodes(known.wanted_by.iter().copied());
        lines.push(format!("{}: token {token}, wanted by [{wanted}]", known.lock));
    }
    if let Some(order) = &status.order {
        let queue = order.queue.iter();
        let queue =
            queue.map(|waiting| format!("{} (time {})", quoted(&waiting.payload), waiting.time));
        let clocks = order.clocks.iter();
        let clocks = clocks.map(|(node, clock)| format!("{} {clock}", wording.names.name(*node)));
        let (queue, clocks): (Vec<String>, Vec<String>) = (queue.collect(), clocks.collect());
        let mut line = format!("queue [{}], clocks: {}", queue.join(", "), clocks.join(", "));
        if let Some((member, _)) = order.waiting_for {
            let member = wording.names.name(member);
            let _ = write!(line, "; the first message waits for {member}");
        }
        lines.push(line);
    }
    lines
}

/// Formats the virtual time at the beginning of a line.
pub fn clock(time: Time) -> String {
    let millis = time.as_nanos() / 1_000_000;
    format!("{}.{:03}s", millis / 1000, millis % 1000)
}
