//! Joins the ordered messages that one input sends into blocks.

use super::{Command, Cx, Message, Stack};
use crate::{
    gossip::Rumor,
    multicast::{self, Block, Ticket},
    protocol::{Effect, EffectOf},
};
use alloc::vec::Vec;
use bytes::Bytes;

impl Stack {
    pub(super) fn on_sends(&mut self, sends: Vec<(Ticket, Bytes)>, cx: &mut Cx<'_>) {
        self.sends_blocks = true;

        for (ticket, payload) in sends {
            self.on_command(Command::Order(multicast::Command::Send { ticket, payload }), cx);
        }
    }
}

impl Message {
    /// The number of messages that it stands for: more than one in a block of rumors or of ordered messages.
    pub fn count(&self) -> usize {
        match self {
            Self::Gossip(message) => message.block().map_or(1, Rumor::count) as usize,
            Self::OrderBlock(block) => block.payloads().len(),
            _ => 1,
        }
    }
}

/// Moves the message of an effect into the effect before it, if they form a block. Returns whether it has.
///
/// Only neighbors are joined, so no message overtakes the save of a record.
pub(super) fn join(earlier: &mut EffectOf<Stack>, later: &mut EffectOf<Stack>) -> bool {
    let Effect::Send { to: next_to, message: Message::Order(next) } = later else { return false };
    let Effect::Send { to, message } = earlier else { return false };
    if to != next_to {
        return false;
    }

    match message {
        Message::OrderBlock(block) => block.absorb(next),
        Message::Order(first) => {
            let Some(block) = Block::of_pair(first, next) else { return false };
            *message = Message::OrderBlock(block);
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{multicast::Body, protocol::To, testing::id};
    use alloc::vec;

    fn data(to: usize, sequence: u64, time: u64, bytes: usize) -> EffectOf<Stack> {
        let payload = vec![sequence as u8; bytes].into();
        let body = Body::Data { sequence, time, index: 0, count: 1, payload, collects: false };
        Effect::Send { to: To::One(id(to)), message: multicast::Message { view: 1, body }.into() }
    }

    fn split(effect: EffectOf<Stack>) -> Vec<EffectOf<Stack>> {
        let Effect::Send { to, message: Message::OrderBlock(block) } = effect else {
            return vec![effect];
        };
        block
            .into_messages()
            .map(|it| Effect::Send { to: to.clone(), message: it.into() })
            .collect()
    }

    /// Returns the lengths of the blocks, which have to mean the same as these effects.
    fn lengths(effects: &[EffectOf<Stack>]) -> Vec<usize> {
        let mut joined = effects.to_vec();
        joined.dedup_by(|later, earlier| join(earlier, later));

        let blocks: Vec<_> = joined.into_iter().map(split).collect();
        assert_eq!(blocks.concat(), effects);
        blocks.iter().map(Vec::len).collect()
    }

    #[test]
    fn blocks_end_at_their_limits() {
        let run = |count, bytes| (1..=count).map(|it| data(1, it, it, bytes)).collect::<Vec<_>>();

        assert_eq!(lengths(&run(513, 0)), [256, 256, 1]);
        assert_eq!(lengths(&run(3, Block::BYTES_MAX / 2)), [2, 1]);
        assert_eq!(lengths(&run(2, Block::BYTES_MAX + 1)), [1, 1]);
    }

    #[test]
    fn only_the_next_message_to_the_same_peers_is_joined() {
        for other in [data(2, 3, 7, 1), data(1, 4, 7, 1), data(1, 3, 8, 1), Effect::Trim(1)] {
            let effects = [data(1, 1, 5, 1), data(1, 2, 6, 1), other, data(1, 3, 7, 1)];
            assert_eq!(lengths(&effects), [2, 1, 1]);
        }
    }
}
