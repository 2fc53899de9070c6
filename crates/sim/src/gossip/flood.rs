//! Flooding: a node sends each new rumor to all neighbours except the one that sent it.

use super::{
    Options,
    peer::{Notice, Peer, Population, Weight},
};
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};

/// The number of neighbours that each node chooses. About as many others choose it.
const CHOSEN: usize = 3;

/// A node that sends everything to all neighbours.
pub(super) struct Flood {
    neighbors: Vec<NodeId>,
    known: Known,
}

/// One copy of a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Copy {
    pub(super) rumor: u32,
    pub(super) hops: u32,
}

/// The rumors that a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Known(Vec<Copy>);

impl Known {
    /// Adds a rumor. Returns false if it was known.
    pub(super) fn add(&mut self, copy: Copy) -> bool {
        let index = self.0.binary_search_by_key(&copy.rumor, |known| known.rumor);
        index.map_err(|index| self.0.insert(index, copy)).is_err()
    }

    pub(super) fn get(&self, rumor: u32) -> Option<Copy> {
        let index = self.0.binary_search_by_key(&rumor, |known| known.rumor).ok()?;
        Some(self.0[index])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Copy> {
        self.0.iter().copied()
    }
}

impl Copy {
    /// Returns the copy as it arrives over the next link.
    pub(super) fn further(self) -> Self {
        Self { hops: self.hops + 1, ..self }
    }

    /// Returns the size of a rumor with its number and its hops.
    pub(super) fn weight(options: &Options) -> Weight {
        Weight { copies: 1, bytes: 8 + options.payload }
    }
}

impl Protocol for Flood {
    type Message = Copy;
    type Timer = ();
    type Command = u32;
    type Event = Copy;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let (from, copy) = match input {
            Input::Command(rumor) => (None, Copy { rumor, hops: 0 }),
            Input::Message { from, message } => (Some(from), message),
            _ => return,
        };
        if self.known.add(copy) {
            cx.emit(copy);
            for peer in self.neighbors.iter().filter(|peer| Some(**peer) != from) {
                cx.send(*peer, copy.further());
            }
        }
    }
}

impl Peer for Flood {
    /// The neighbours of each node.
    type Shared = Vec<Vec<NodeId>>;

    fn share(population: &Population<'_>) -> Self::Shared {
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
        neighbors
    }

    fn new(node: u32, neighbors: &Self::Shared, _: &Population<'_>) -> Self {
        Self { neighbors: neighbors[node as usize].clone(), known: Known::default() }
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn notice(event: Copy) -> Notice {
        Notice::Heard { rumor: event.rumor, hops: event.hops }
    }

    fn weight(_: &Copy, options: &Options) -> Weight {
        Copy::weight(options)
    }
}
