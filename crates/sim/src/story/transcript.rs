//! Writes the transcript of a story.

use super::{Arrow, script::Script};
use crate::{
    Step,
    words::{NodeNames, Wording, kind, protocol, quoted},
};
use core::fmt::{self, Write as _};
use roundelay_core::{
    gossip::Origin,
    id::{Name, NodeId},
    node::{self, Node},
    protocol::Effect,
    time::Time,
    view::View,
};

/// The text so far.
#[derive(Debug, Default)]
pub(super) struct Transcript {
    pub(super) text: String,
    lines: usize,
    pub(super) arrows: Vec<Arrow>,
    /// Messages that have not arrived yet, with the indices of their arrows.
    in_flight: Vec<(usize, node::Message)>,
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
    pub(super) fn arrive(&mut self, from: NodeId, to: NodeId, message: &node::Message, at: Time) {
        let arrows = &mut self.arrows;
        let is_same = |(arrow, sent): &(usize, node::Message)| {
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
        origin.life.0 > self.len() as u128
    }

    fn width(&self) -> usize {
        self.iter().map(|name| name.as_str().len()).max().unwrap_or(0)
    }
}

/// Writes down one step.
pub(super) struct TranscriptWriter<'a> {
    pub(super) script: &'a Script,
    /// The copies of messages that were not lost.
    pub(super) delivered: Vec<(NodeId, node::Message)>,
}

impl TranscriptWriter<'_> {
    pub(super) fn write(mut self, step: &Step<'_, Node>, transcript: &mut Transcript) {
        let wording = wording(self.script, step.machine.view());
        let (now, name) = (clock(step.time), wording.names.name(step.node));
        let mut sent = Vec::new();
        for effect in step.effects {
            match effect {
                Effect::Send { to, message } => {
                    self.on_send(to.peers(), message, wording, &mut sent);
                }
                // The reports of the failure detector are left out.
                Effect::Emit(node::Event::Peer { .. }) => {}
                Effect::Emit(event) => {
                    write_sent(step, wording, &mut sent, transcript);
                    let _ = writeln!(transcript, "{now} {name} ! {}", wording.event(event));
                }
                _ => {}
            }
        }
        write_sent(step, wording, &mut sent, transcript);
    }

    /// Messages to several peers with the same text become one line.
    fn on_send(
        &mut self,
        peers: &[NodeId],
        message: &node::Message,
        wording: Wording<'_>,
        sent: &mut Vec<Sent>,
    ) {
        for peer in peers {
            let copies = take_copies(&mut self.delivered, *peer, message);
            let text = wording.message(message);
            if !self.is_shown(protocol(message), kind(&text)) {
                continue;
            }
            let text = match copies {
                0 => text + " (lost)",
                1 => text,
                _ => text + " (doubled)",
            };
            if let Some(same) = sent.iter_mut().find(|same| same.text == text) {
                same.peers.push(*peer);
            } else {
                let (message, is_lost, peers) = (message.clone(), copies == 0, vec![*peer]);
                sent.push(Sent { text, message, is_lost, peers });
            }
        }
    }

    fn is_shown(&self, protocol: &str, kind: &str) -> bool {
        // Messages that accompany heartbeats are shown only by their kind.
        let is_routine = matches!(kind, "stamp" | "beat" | "claim");
        !is_routine && self.script.show.contains(protocol) || self.script.show.contains(kind)
    }
}

/// Messages of one step with the same text.
struct Sent {
    text: String,
    message: node::Message,
    is_lost: bool,
    peers: Vec<NodeId>,
}

fn write_sent(
    step: &Step<'_, Node>,
    wording: Wording<'_>,
    sent: &mut Vec<Sent>,
    transcript: &mut Transcript,
) {
    let (now, name) = (clock(step.time), wording.names.name(step.node));
    for Sent { text, message, is_lost, peers } in sent.drain(..) {
        for to in &peers {
            if !is_lost {
                transcript.in_flight.push((transcript.arrows.len(), message.clone()));
            }
            let (line, from, to) = (transcript.lines, step.node, *to);
            transcript.arrows.push(Arrow { line, from, to, arrived: None });
        }
        let _ = writeln!(transcript, "{now} {name} > {}: {text}", wording.nodes(peers));
    }
}

/// Removes the copies of a message to `peer` that were not lost, and returns their number.
fn take_copies(
    delivered: &mut Vec<(NodeId, node::Message)>,
    peer: NodeId,
    message: &node::Message,
) -> usize {
    let before = delivered.len();
    delivered.retain(|(to, copy)| (*to, copy) != (peer, message));
    before - delivered.len()
}

fn wording<'a>(script: &'a Script, view: Option<&'a View>) -> Wording<'a> {
    Wording { names: &script.nodes, view }
}

/// Describes the locks and the message queue of a node.
pub(super) fn status(script: &Script, status: &node::Status) -> Vec<String> {
    let wording = wording(script, None);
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
