//! Anti-entropy, push and pull: in each round, every node compares with another one, and both send
//! what the other is missing (Demers et al., *Epidemic Algorithms for Replicated Database
//! Maintenance*, PODC 1987, section 1.3, `ResolveDifference[push-pull]`).

use super::{
    Options,
    classic::{Known, ROUND, random_peer, random_phase},
    peer::{Notice, Peer, Population, RumorCopy, Weight},
};
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};
use std::sync::Arc;

pub(super) struct PushPull {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    known: Known,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    /// The rumors that the sender has.
    Have(Vec<u32>),
    /// The rumors that the receiver is missing, and those that the sender requests.
    Answer(Vec<RumorCopy>, Vec<u32>),
}

impl Protocol for PushPull {
    type Message = Message;
    type Timer = ();
    type Command = u32;
    type Event = Notice;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(_) => {
                let phase = random_phase(ROUND, cx);
                cx.set_timer((), phase);
            }
            Input::Timer(()) => {
                cx.set_timer((), ROUND);
                let other = random_peer(&self.nodes, self.me, cx);
                cx.send(other, Message::Have(self.known.iter().map(|copy| copy.rumor).collect()));
            }
            Input::Command(rumor) => _ = self.known.deliver(RumorCopy { rumor, hops: 0 }, cx),
            Input::Message { from, message: Message::Have(theirs) } => {
                let more = self.known.iter().filter(|copy| !theirs.contains(&copy.rumor));
                let more: Vec<RumorCopy> = more.map(RumorCopy::forwarded).collect();
                let is_missing = |rumor: &u32| self.known.get(*rumor).is_none();
                let missing: Vec<u32> = theirs.into_iter().filter(is_missing).collect();
                if !more.is_empty() || !missing.is_empty() {
                    cx.send(from, Message::Answer(more, missing));
                }
            }
            Input::Message { from, message: Message::Answer(copies, missing) } => {
                let rest = missing.into_iter().filter_map(|rumor| self.known.get(rumor));
                let rest: Vec<RumorCopy> = rest.map(RumorCopy::forwarded).collect();
                if !rest.is_empty() {
                    cx.send(from, Message::Answer(rest, Vec::new()));
                }
                for copy in copies {
                    self.known.deliver(copy, cx);
                }
            }
            Input::LinkUp(_) | Input::LinkDown(_) | Input::Appended(_) => {}
        }
    }
}

impl Peer for PushPull {
    fn create(Population { ids, .. }: &Population<'_>) -> impl Iterator<Item = Self> {
        ids.iter().map(|me| Self { me: *me, nodes: ids.clone(), known: Known::default() })
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn weight(message: &Message, options: &Options) -> Weight {
        let (copies, numbers) = match message {
            Message::Have(numbers) => (0, numbers.len()),
            Message::Answer(copies, missing) => (copies.len() as u32, missing.len()),
        };
        Weight { copies, bytes: copies * RumorCopy::weight(options).bytes + 4 * numbers as u32 + 1 }
    }
}
