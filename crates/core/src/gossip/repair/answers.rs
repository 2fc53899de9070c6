//! Answers the requests of neighbours for rumors that they have missed.

use crate::{
    gossip::{Content, Message, Range, Rumor, Topic, effects::Cx, shared::Shared, store::Answer},
    id::NodeId,
    mutation::Mutation,
};
use bytes::Bytes;

/// A message with several rumors ends with the one that brings it to this size, in bytes.
const BATCH_BYTES: usize = 16 * 1024;

/// Answers a request. The neighbour asks again for what does not fit into one answer.
pub(crate) fn answer_request(from: NodeId, ranges: &[Range], shared: &mut Shared, cx: &mut Cx<'_>) {
    let Answer { mut rumors, forgotten, .. } = shared.store.answer(ranges, cx.now());

    // Records are repaired like other rumors. If B missed A's record and could not request it, B
    // would never learn A's name, and every comparison would find the same difference.
    if cx.has(Mutation::RecordsStayAtHome) {
        rumors.retain(|rumor| !rumor.is_record());
    }

    if let Some(neighbor) = shared.neighbors.get_mut(from) {
        for record in rumors.iter().filter(|rumor| rumor.is_record()) {
            neighbor.note_record_sent(record.origin);
        }
    }

    send_rumors(from, &rumors, cx);
    if !forgotten.is_empty() {
        cx.send(from, Message::Forgotten(forgotten));
    }
}

/// Sends requested rumors. Small rumors with consecutive numbers share a message.
fn send_rumors(to: NodeId, mut rumors: &[Rumor], cx: &mut Cx<'_>) {
    while let [first, ..] = rumors {
        let (batch, rest) = rumors.split_at(batch_len(rumors));
        rumors = rest;

        let message = if batch.len() == 1 {
            Message::Rumor(first.clone())
        } else {
            let entries = batch.iter().filter_map(batch_entry).collect();
            Message::Rumors { origin: first.origin, first: first.sequence, said: entries }
        };
        cx.send(to, message);
    }
}

/// How many of these rumors share the first message. It has at least one.
fn batch_len(rumors: &[Rumor]) -> usize {
    let mut len = 1;
    let mut bytes = 0;

    while let [last, next, ..] = &rumors[len - 1..] {
        bytes += last.payload_bytes();
        let is_next = last.origin == next.origin && last.sequence + 1 == next.sequence;
        if !is_next || !is_small(last) || !is_small(next) || bytes >= BATCH_BYTES {
            break;
        }
        len += 1;
    }

    len
}

/// Whether this rumor can share a message with others.
fn is_small(rumor: &Rumor) -> bool {
    rumor.count() == 1
        && matches!(&rumor.content, Content::User { payload, .. } if payload.len() < BATCH_BYTES)
}

/// The entry of a rumor of the application in [`Message::Rumors`].
fn batch_entry(rumor: &Rumor) -> Option<(u32, Topic, Bytes)> {
    let Content::User { topic, payload } = &rumor.content else { return None };
    Some((rumor.hops, topic.clone(), payload.clone()))
}
