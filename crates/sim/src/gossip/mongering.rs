//! Rumor mongering as published: in each round, a node sends its recent rumors to a random node. It
//! stops sending a rumor once enough of the others knew it already (Demers et al., *Epidemic
//! Algorithms for Replicated Database Maintenance*, PODC 1987, section 1.4, with feedback).

use super::{
    Options, Strategy,
    flood::{Copy, Known},
    peer::{Notice, Peer, Population, Weight},
    push_pull::{ROUND, random_peer},
};
use core::time::Duration;
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};
use std::sync::Arc;

/// A node that sends recent rumors.
pub(super) struct Mongering {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    interest: Interest,
    known: Known,
    /// The recent rumors, and how many receivers already knew each of them.
    hot: Vec<(Copy, u32)>,
}

/// When a node stops sending a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interest {
    /// With probability 1/k for each receiver that knew it.
    Coin(u32),
    /// After k receivers that knew it.
    Counter(u32),
}

/// A message between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    /// A rumor.
    Push(Copy),
    /// The answer that the rumor was known.
    Known(u32),
}

impl Mongering {
    fn learn(&mut self, copy: Copy, cx: &mut Context<'_, Self>) -> bool {
        let is_new = self.known.add(copy);
        if is_new {
            cx.emit(copy);
            if self.hot.is_empty() {
                let phase = cx.random_below(ROUND.as_nanos() as u64);
                cx.set_timer((), Duration::from_nanos(phase));
            }
            self.hot.push((copy, 0));
        }
        is_new
    }

    fn on_push(&mut self, from: NodeId, copy: Copy, cx: &mut Context<'_, Self>) {
        if !self.learn(copy, cx) {
            cx.send(from, Message::Known(copy.rumor));
        }
    }

    fn on_known(&mut self, rumor: u32, cx: &mut Context<'_, Self>) {
        let Some(index) = self.hot.iter().position(|(copy, _)| copy.rumor == rumor) else { return };
        self.hot[index].1 += 1;
        let is_over = match self.interest {
            Interest::Coin(k) => cx.random_below(k.max(1).into()) == 0,
            Interest::Counter(k) => self.hot[index].1 >= k,
        };
        if is_over {
            self.hot.swap_remove(index);
        }
    }
}

impl Protocol for Mongering {
    type Message = Message;
    type Timer = ();
    type Command = u32;
    type Event = Copy;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Command(rumor) => {
                self.learn(Copy { rumor, hops: 0 }, cx);
            }
            Input::Message { from, message: Message::Push(copy) } => self.on_push(from, copy, cx),
            Input::Message { message: Message::Known(rumor), .. } => self.on_known(rumor, cx),
            Input::Timer(()) if !self.hot.is_empty() => {
                cx.set_timer((), ROUND);
                let other = random_peer(&self.nodes, self.me, cx);
                for (copy, _) in &self.hot {
                    cx.send(other, Message::Push(copy.further()));
                }
            }
            _ => {}
        }
    }
}

impl Peer for Mongering {
    type Shared = ();

    fn share(_: &Population<'_>) {}

    fn new(node: u32, (): &(), population: &Population<'_>) -> Self {
        let nodes = population.ids.clone();
        let interest = match population.options.strategy {
            Strategy::Coin { k } => Interest::Coin(k),
            Strategy::Counter { k } => Interest::Counter(k),
            other => unreachable!("{other:?} is no textbook mongering"),
        };
        let me = nodes[node as usize];
        Self { me, nodes, interest, known: Known::default(), hot: Vec::new() }
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn notice(event: Copy) -> Notice {
        Notice::Heard { rumor: event.rumor, hops: event.hops }
    }

    fn weight(message: &Message, options: &Options) -> Weight {
        match message {
            Message::Push(_) => Copy::weight(options),
            Message::Known(_) => Weight { copies: 0, bytes: 5 },
        }
    }
}
