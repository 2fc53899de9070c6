//! Flooding: a node sends each new rumor to all neighbours except the one that sent it.

use super::{
    Options,
    classic::Known,
    peer::{Notice, Peer, Population, RumorCopy, Weight},
};
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};

/// The number of neighbours that each node chooses. About as many others choose it.
const CHOSEN: usize = 3;

pub(super) struct Flood {
    neighbors: Vec<NodeId>,
    known: Known,
}

impl Protocol for Flood {
    type Message = RumorCopy;
    type Timer = ();
    type Command = u32;
    type Event = Notice;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let (from, copy) = match input {
            Input::Command(rumor) => (None, RumorCopy { rumor, hops: 0 }),
            Input::Message { from, message } => (Some(from), message),
            _ => return,
        };
        if self.known.deliver(copy, cx) {
            for peer in self.neighbors.iter().filter(|peer| Some(**peer) != from) {
                cx.send(*peer, copy.forwarded());
            }
        }
    }
}

impl Peer for Flood {
    fn create(population: &Population<'_>) -> impl Iterator<Item = Self> {
        let ids = &population.ids;
        let mut dice = population.dice.clone();
        let mut neighbors = vec![Vec::new(); ids.len()];
        for node in 0..ids.len() {
            for _ in 0..CHOSEN {
                let other = dice.index(ids.len());
                if other != node && !neighbors[node].contains(&ids[other]) {
                    neighbors[node].push(ids[other]);
                    neighbors[other].push(ids[node]);
                }
            }
        }
        neighbors.into_iter().map(|neighbors| Self { neighbors, known: Known::default() })
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn weight(_: &RumorCopy, options: &Options) -> Weight {
        RumorCopy::weight(options)
    }
}
