//! Plumtree over `HyParView`, as published (Leitão, Pereira, Rodrigues, *Epidemic Broadcast Trees*,
//! SRDS 2007, algorithms 1 and 2). It omits the optimization of section 3.8, which replaces long
//! paths. The links are those of the active view: see [`super::hyparview`].

use super::{
    Options,
    classic::{Known, random_phase},
    hyparview::{self, Broadcast, SHUFFLE, Views},
    peer::{Notice, Peer, Population, RumorCopy, Weight},
};
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};

/// The time to wait for an announced rumor, and for a requested one. The paper leaves both open;
/// these are the values of iroh-gossip.
const FIRST_WAIT: Duration = Duration::from_millis(80);
const NEXT_WAIT: Duration = Duration::from_millis(40);

/// A node that runs Plumtree and `HyParView`.
pub(super) struct Plumtree {
    contact: Option<NodeId>,
    views: Views,
    known: Known,
    /// Announced rumors that have not arrived, and the nodes that announced them.
    missing: Vec<(u32, NodeId)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    Membership(hyparview::Message),
    Gossip(RumorCopy),
    IHave(u32),
    Graft(u32),
    Prune,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Timer {
    Shuffle,
    /// An announced rumor has not arrived.
    Missing(u32),
}

impl From<hyparview::Message> for Message {
    fn from(message: hyparview::Message) -> Self {
        Self::Membership(message)
    }
}

impl Broadcast for Plumtree {}

impl Protocol for Plumtree {
    type Message = Message;
    type Timer = Timer;
    type Command = u32;
    type Event = Notice;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(_) => {
                if let Some(contact) = self.contact {
                    cx.send(contact, hyparview::Message::Join);
                }
                let phase = random_phase(SHUFFLE, cx);
                cx.set_timer(Timer::Shuffle, phase);
            }
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Shuffle) => {
                cx.set_timer(Timer::Shuffle, SHUFFLE);
                self.views.shuffle(cx);
            }
            Input::Timer(Timer::Missing(rumor)) => self.on_missing(rumor, cx),
            Input::Command(rumor) => self.on_gossip(None, RumorCopy { rumor, hops: 0 }, cx),
            Input::LinkDown(peer) => self.views.on_failed(peer, cx),
            Input::LinkUp(_) | Input::Appended(_) => {}
        }
    }
}

impl Plumtree {
    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        match message {
            Message::Membership(message) => self.views.on_message(from, message, cx),
            Message::Gossip(copy) => self.on_gossip(Some(from), copy, cx),
            Message::IHave(rumor) => self.on_i_have(from, rumor, cx),
            Message::Graft(rumor) => {
                self.make_eager(from);
                if let Some(copy) = self.known.get(rumor) {
                    cx.send(from, Message::Gossip(copy.forwarded()));
                }
            }
            Message::Prune => self.views.eager.retain(|peer| *peer != from),
        }
    }

    /// Algorithm 1: forwards the first copy. A later copy removes its link from the tree.
    fn on_gossip(&mut self, from: Option<NodeId>, copy: RumorCopy, cx: &mut Context<'_, Self>) {
        if !self.known.deliver(copy, cx) {
            if let Some(from) = from {
                self.views.eager.retain(|peer| *peer != from);
                cx.send(from, Message::Prune);
            }
            return;
        }
        if let Some(from) = from {
            self.make_eager(from);
        }
        self.missing.retain(|(rumor, _)| *rumor != copy.rumor);
        cx.cancel_timer(Timer::Missing(copy.rumor));
        for peer in self.views.active.iter().filter(|peer| Some(**peer) != from) {
            if self.views.eager.contains(peer) {
                cx.send(*peer, Message::Gossip(copy.forwarded()));
            } else {
                cx.send(*peer, Message::IHave(copy.rumor));
            }
        }
    }

    /// Algorithm 2: requests an announced rumor that does not arrive, from one neighbour after the
    /// other.
    fn on_i_have(&mut self, from: NodeId, rumor: u32, cx: &mut Context<'_, Self>) {
        if self.known.get(rumor).is_some() {
            return;
        }
        if self.missing.iter().all(|(missing, _)| *missing != rumor) {
            cx.set_timer(Timer::Missing(rumor), FIRST_WAIT);
        }
        self.missing.push((rumor, from));
    }

    fn on_missing(&mut self, rumor: u32, cx: &mut Context<'_, Self>) {
        let first = self.missing.iter().position(|(missing, _)| *missing == rumor);
        let Some((_, peer)) = first.map(|first| self.missing.remove(first)) else { return };
        cx.set_timer(Timer::Missing(rumor), NEXT_WAIT);
        self.make_eager(peer);
        cx.send(peer, Message::Graft(rumor));
    }

    fn make_eager(&mut self, peer: NodeId) {
        if self.views.active.contains(&peer) && !self.views.eager.contains(&peer) {
            self.views.eager.push(peer);
        }
    }
}

impl Peer for Plumtree {
    const SETTLING: Duration = Duration::from_secs(10);

    /// Each node joins through a random earlier one.
    fn create(Population { ids, dice, .. }: &Population<'_>) -> impl Iterator<Item = Self> {
        ids.iter().enumerate().map(|(node, me)| {
            let contact = (node > 0).then(|| ids[dice.named(node as u64).index(node)]);
            Self { contact, views: Views::new(*me), known: Known::default(), missing: Vec::new() }
        })
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn weight(message: &Message, options: &Options) -> Weight {
        let bytes = match message {
            Message::Gossip(_) => return RumorCopy::weight(options),
            Message::Membership(message) => message.bytes(),
            Message::Prune => 1,
            Message::IHave(_) | Message::Graft(_) => 5,
        };
        Weight { copies: 0, bytes }
    }
}
