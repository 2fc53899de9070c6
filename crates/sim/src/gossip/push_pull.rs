//! Anti-entropy, push and pull: in each round, every node compares with another one, and both send
//! what the other lacks (Demers et al., *Epidemic Algorithms for Replicated Database Maintenance*,
//! PODC 1987, section 1.3, `ResolveDifference[push-pull]`).

use super::{
    Options,
    flood::{Copy, Known},
    peer::{Notice, Peer, Population, Weight},
};
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};
use std::sync::Arc;

/// The length of a round.
pub(super) const ROUND: Duration = Duration::from_millis(100);

/// A node that compares its rumors with others.
pub(super) struct PushPull {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    known: Known,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    /// The rumors that the sender has.
    Have(Vec<u32>),
    /// The rumors that the receiver lacks, and those that the sender requests.
    Answer(Vec<Copy>, Vec<u32>),
    /// The requested rumors.
    Rest(Vec<Copy>),
}

impl PushPull {
    fn numbers(&self) -> Vec<u32> {
        self.known.iter().map(|copy| copy.rumor).collect()
    }

    fn learn(&mut self, copies: Vec<Copy>, cx: &mut Context<'_, Self>) {
        for copy in copies {
            if self.known.add(copy) {
                cx.emit(copy);
            }
        }
    }
}

impl Protocol for PushPull {
    type Message = Message;
    type Timer = ();
    type Command = u32;
    type Event = Copy;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(_) => {
                // The rounds of different nodes begin at different times.
                let phase = cx.random_below(ROUND.as_nanos() as u64);
                cx.set_timer((), Duration::from_nanos(phase));
            }
            Input::Timer(()) => {
                cx.set_timer((), ROUND);
                let other = random_peer(&self.nodes, self.me, cx);
                cx.send(other, Message::Have(self.numbers()));
            }
            Input::Command(rumor) => self.learn(vec![Copy { rumor, hops: 0 }], cx),
            Input::Message { from, message: Message::Have(theirs) } => {
                let more = self.known.iter().filter(|copy| !theirs.contains(&copy.rumor));
                let more: Vec<Copy> = more.map(Copy::further).collect();
                let lacks = |rumor: &u32| self.known.get(*rumor).is_none();
                let missing: Vec<u32> = theirs.into_iter().filter(lacks).collect();
                if !more.is_empty() || !missing.is_empty() {
                    cx.send(from, Message::Answer(more, missing));
                }
            }
            Input::Message { from, message: Message::Answer(copies, missing) } => {
                let rest = missing.into_iter().filter_map(|rumor| self.known.get(rumor));
                let rest: Vec<Copy> = rest.map(Copy::further).collect();
                if !rest.is_empty() {
                    cx.send(from, Message::Rest(rest));
                }
                self.learn(copies, cx);
            }
            Input::Message { message: Message::Rest(copies), .. } => self.learn(copies, cx),
            Input::LinkUp(_) | Input::LinkDown(_) | Input::Appended(_) => {}
        }
    }
}

/// Returns a random node except this one.
pub(super) fn random_peer<P: Protocol>(
    nodes: &[NodeId],
    me: NodeId,
    cx: &mut Context<'_, P>,
) -> NodeId {
    loop {
        let other = nodes[cx.random_below(nodes.len() as u64) as usize];
        if other != me {
            return other;
        }
    }
}

impl Peer for PushPull {
    type Shared = ();

    fn share(_: &Population<'_>) {}

    fn new(node: u32, (): &(), population: &Population<'_>) -> Self {
        let nodes = population.ids.clone();
        Self { me: nodes[node as usize], nodes, known: Known::default() }
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn notice(event: Copy) -> Notice {
        Notice::Heard { rumor: event.rumor, hops: event.hops }
    }

    fn weight(message: &Message, options: &Options) -> Weight {
        let (copies, numbers) = match message {
            Message::Have(numbers) => (0, numbers.len()),
            Message::Answer(copies, missing) => (copies.len() as u32, missing.len()),
            Message::Rest(copies) => (copies.len() as u32, 0),
        };
        Weight { copies, bytes: copies * Copy::weight(options).bytes + 4 * numbers as u32 + 1 }
    }
}
