//! Turns what arrives from the network into inputs of the core: the events of the links, and the frames of the peers.

use super::{executor::Executor, links::LinkChange, log_limiter::LogLimiter};
use crate::{
    event::Event,
    ready_flag::ReadyFlag,
    shared::Shared,
    transport::{LinkEvent, dialer::OpenLink, framing::FrameError, inbound::FromPeer},
    wire::{self, DecodeCache, Decoded, WireError},
};
use bytes::Bytes;
use roundelay_core::{
    Input, Name, NodeId, detector, gossip, roles,
    stack::{Command, Message},
};
use std::{io, sync::Arc, task::Poll};
use tokio::sync::mpsc;

pub(super) struct Peers {
    link_events: mpsc::Receiver<LinkEvent>,
    has_link_events: ReadyFlag,
    cache: DecodeCache,
    /// The number of skipped messages, which only a newer version understands.
    unknown_messages: u64,
    /// Whether any peer has connected to this node. None until the first incoming link.
    accepts_connections: Option<bool>,
    log_limiter: LogLimiter,
    shared: Arc<Shared>,
}

impl Peers {
    pub(super) fn new(link_events: mpsc::Receiver<LinkEvent>, shared: Arc<Shared>) -> Self {
        Self {
            link_events,
            has_link_events: ReadyFlag::new(&shared.driver),
            cache: DecodeCache::default(),
            unknown_messages: 0,
            accepts_connections: None,
            log_limiter: LogLimiter::default(),
            shared,
        }
    }

    pub(super) fn unknown_messages(&self) -> u64 {
        self.unknown_messages
    }

    /// A node that has had to dial all of its incoming links itself is behind a firewall (R4).
    fn note_arrival(&mut self, is_reverse: bool, executor: &mut Executor) {
        let accepts = !is_reverse || self.accepts_connections == Some(true);
        if self.accepts_connections.replace(accepts).unwrap_or(true) != accepts {
            executor.command(Command::Roles(roles::Command::AcceptsConnections(accepts)));
        }
    }

    pub(super) fn poll_link_event(&mut self) -> Poll<Option<LinkEvent>> {
        self.has_link_events.poll(|cx| self.link_events.poll_recv(cx))
    }

    pub(super) fn on_link_event(&mut self, event: LinkEvent, executor: &mut Executor) {
        // A change of the links may send the messages of this batch.
        executor.flush_recording();

        match event {
            LinkEvent::Up { peer, instance, outbox } => {
                let change = executor.links().on_up(peer, instance, outbox);
                report_link(peer, change, executor);
            }
            LinkEvent::Reverse(reverse) => {
                let peer = reverse.peer;
                let change = executor.links().on_reverse(*reverse);
                report_link(peer, change, executor);
            }
            LinkEvent::Down { peer, outbox } => {
                if executor.links().on_down(peer, &outbox) {
                    executor.input(Input::LinkDown(peer));
                }
            }
            LinkEvent::Absent(peer) => {
                executor.command(Command::Gossip(gossip::Command::Absent(peer)));
            }
            LinkEvent::MayDial { peer, answer } => {
                _ = answer.send(self.shared.retired.may_dial(peer, executor.stack()));
            }
            LinkEvent::Inbound(arrival) => {
                self.shared.learn(&arrival.name);
                self.note_arrival(arrival.is_reverse(), executor);
                if let Some(line) = executor.links().on_arrival(*arrival) {
                    self.log(line, executor);
                }
            }
            LinkEvent::Found { name, address, link } => join_through(name, address, link, executor),
            LinkEvent::MistakenForMember { name, address } => {
                executor.application().emit(&Event::MissedBy { name: name.to_string(), address });
            }
            LinkEvent::Log(line) => self.log(line, executor),
        }
    }

    /// Handles a frame of an incoming link, or the end of that link.
    pub(super) fn on_received(&mut self, received: FromPeer, executor: &mut Executor) {
        let FromPeer { peer, link, frame } = received;
        let has_ended = !matches!(frame, Ok(Some(_)));
        if has_ended {
            // The end of a link may send the messages of this batch.
            executor.flush_recording();
        }

        match frame {
            Ok(Some(frame)) => {
                if let Err(error) = self.on_frame(peer, link, frame, executor) {
                    self.on_invalid_message(peer, link, error.to_string(), executor);
                }
            }
            Ok(None) => executor.links().on_end(peer, link),
            Err(FrameError::Broken(kind)) => {
                executor.links().on_end(peer, link);
                if kind == io::ErrorKind::ConnectionReset {
                    let name = self.shared.name_of(peer);
                    self.log(format!("{name} reset the connection"), executor);
                }
            }
            Err(error @ FrameError::TooLarge(_)) => {
                self.on_invalid_message(peer, link, error.to_string(), executor);
            }
        }
    }

    fn on_frame(
        &mut self,
        from: NodeId,
        link: u64,
        frame: Bytes,
        executor: &mut Executor,
    ) -> Result<(), WireError> {
        for bytes in wire::messages(frame) {
            let join = |part| executor.links().add_part(from, link, part);
            match wire::decode(bytes?, &mut self.cache, join)? {
                // The core takes a goodbye for the end of the outgoing link. Suppose that the peer has restarted during a
                // partition, and that link already leads to its new instance. No new link would ever correct the core.
                Decoded::Message(Message::Detector(detector::Message::Goodbye))
                    if executor.links().has_two_instances(from) => {}
                Decoded::Message(message) => {
                    self.learn_departed(&message);
                    self.shared.retired.on_message(&message, executor.stack());
                    executor.input(Input::Message { from, message });
                }
                Decoded::Labeled(message, labels) => {
                    executor.labels().extend(labels);
                    executor.input(Input::Message { from, message });
                }
                Decoded::Names(names) => self.on_names(names, executor),
                Decoded::Incomplete => {}
                Decoded::Unknown => self.unknown_messages += 1,
            }

            if executor.is_batch_full() {
                executor.end_batch();
            }
        }
        Ok(())
    }

    /// Learns the names of nodes that were gone before this one joined. Gossip emits no event for them.
    fn learn_departed(&self, message: &Message) {
        let Message::Gossip(gossip::Message::Members { members, .. }) = message else { return };

        for member in members.iter().filter(|member| member.state != gossip::MemberState::Alive) {
            self.shared.learn(&member.name);
        }
    }

    /// Learns the names of the senders in the next catch-up chunk.
    fn on_names(&self, names: Vec<Name>, executor: &mut Executor) {
        for name in &names {
            self.shared.learn(name);
        }
        executor.save_members(names);
    }

    /// Closes the link of a peer that sent an invalid message. The peer may connect again.
    fn on_invalid_message(
        &mut self,
        peer: NodeId,
        link: u64,
        reason: String,
        executor: &mut Executor,
    ) {
        self.shared.refusals.counts().garbage += 1;

        let name = self.shared.name_of(peer);
        self.log(format!("{name} sent an invalid message: {reason}"), executor);

        executor.links().close_incoming(peer, link, reason);
    }

    /// Emits a log line about a link, unless there are too many.
    fn log(&mut self, line: String, executor: &mut Executor) {
        if let Some(line) = self.log_limiter.admit(line, executor.now()) {
            executor.application().emit(&Event::Link(line));
        }
    }
}

/// Tells the core about a new link, unless it only replaces one to the same instance.
fn report_link(peer: NodeId, change: LinkChange, executor: &mut Executor) {
    match change {
        LinkChange::Connected => executor.input(Input::LinkUp(peer)),
        LinkChange::Restarted => {
            executor.input(Input::LinkDown(peer));
            executor.input(Input::LinkUp(peer));
        }
        LinkChange::Unchanged => {}
    }
}

/// Lets gossip join the network of a node that has answered at a join address.
fn join_through(name: Name, address: String, link: Option<OpenLink>, executor: &mut Executor) {
    // Gossip may choose the node while it handles the command, and then uses the link.
    if let Some(link) = link {
        executor.links().offer(name.id(), link);
    }

    executor.command(Command::Gossip(gossip::Command::Join { name, address }));
    executor.links().withdraw_offer();
}
