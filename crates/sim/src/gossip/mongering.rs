//! Rumor mongering as published: in each round, a node sends its recent rumors to a random node. It
//! stops sending a rumor once enough of the others knew it already (Demers et al., *Epidemic
//! Algorithms for Replicated Database Maintenance*, PODC 1987, section 1.4, with feedback).

use super::{
    Options, Strategy,
    classic::{Known, ROUND, random_peer, random_phase},
    peer::{Notice, Peer, Population, RumorCopy, Weight},
};
use roundelay_core::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
};
use std::sync::Arc;

pub(super) struct Mongering {
    me: NodeId,
    nodes: Arc<[NodeId]>,
    strategy: Strategy,
    known: Known,
    /// The recent rumors, and how many receivers already knew each of them.
    hot: Vec<(RumorCopy, u32)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Message {
    Push(RumorCopy),
    /// The answer that the rumor was known.
    Known(u32),
}

impl Mongering {
    fn learn(&mut self, copy: RumorCopy, cx: &mut Context<'_, Self>) -> bool {
        let is_new = self.known.deliver(copy, cx);
        if is_new {
            if self.hot.is_empty() {
                let phase = random_phase(ROUND, cx);
                cx.set_timer((), phase);
            }
            self.hot.push((copy, 0));
        }
        is_new
    }

    fn on_known(&mut self, rumor: u32, cx: &mut Context<'_, Self>) {
        let Some(index) = self.hot.iter().position(|(copy, _)| copy.rumor == rumor) else { return };
        self.hot[index].1 += 1;
        let is_over = match self.strategy {
            Strategy::Coin { k } => cx.random_below(k.max(1).into()) == 0,
            Strategy::Counter { k } => self.hot[index].1 >= k,
            other => unreachable!("{other:?} is not textbook rumor mongering"),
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
    type Event = Notice;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Command(rumor) => _ = self.learn(RumorCopy { rumor, hops: 0 }, cx),
            Input::Message { from, message: Message::Push(copy) } => {
                let is_new = self.learn(copy, cx);
                if !is_new {
                    cx.send(from, Message::Known(copy.rumor));
                }
            }
            Input::Message { message: Message::Known(rumor), .. } => self.on_known(rumor, cx),
            Input::Timer(()) if !self.hot.is_empty() => {
                cx.set_timer((), ROUND);
                let other = random_peer(&self.nodes, self.me, cx);
                for (copy, _) in &self.hot {
                    cx.send(other, Message::Push(copy.forwarded()));
                }
            }
            _ => {}
        }
    }
}

impl Peer for Mongering {
    fn create(Population { options, ids, .. }: &Population<'_>) -> impl Iterator<Item = Self> {
        ids.iter().map(|&me| {
            let (nodes, strategy) = (ids.clone(), options.strategy);
            Self { me, nodes, strategy, known: Known::default(), hot: Vec::new() }
        })
    }

    fn publish(rumor: u32, _: &Options) -> u32 {
        rumor
    }

    fn weight(message: &Message, options: &Options) -> Weight {
        match message {
            Message::Push(_) => RumorCopy::weight(options),
            Message::Known(_) => Weight { copies: 0, bytes: 5 },
        }
    }
}
