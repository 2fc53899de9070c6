//! Repair: a node requests the rumors that it has missed, and neighbours answer from their store.

use super::{Cx, Gossip, arm};
use crate::{
    gossip::{
        Content, Have, Message, RANGES_MAX, Range, Rumor, Strategy, Timer, Topic,
        sequences::SequenceSet,
    },
    id::{Name, NodeId},
    mutation::Mutation,
    time::Time,
};
use alloc::{string::ToString, vec::Vec};
use bytes::Bytes;

/// For how many comparisons with neighbours a node waits for a record, or for the next chunk of a
/// rumor. Records travel ahead of the rumors, so this happens only if several messages are lost.
const RECORD_COMPARISONS: u32 = 5;

/// A message with several rumors ends with the one that brings it to this size, in bytes.
const BATCH_BYTES: usize = 16 * 1024;

/// If more rumors than this are missing before a direct one, the two nodes were disconnected.
const LOST_MAX: u64 = 2;

impl Gossip {
    /// Requests everything that is due.
    pub(super) fn on_want_timer(&mut self, cx: &mut Cx<'_>) {
        self.want_at = None;
        let (now, random_below) = (cx.now(), |bound| cx.random_below(bound));
        let outcome = self.missing.request_due(&mut self.neighbors, now, random_below);
        for range in outcome.lost {
            self.store.give_up(range);
            self.note_stream(range.origin);
        }
        if self.has_tree() {
            for peer in outcome.grafts {
                // The link to the source joins the tree (Plumtree, algorithm 2).
                self.set_eager(peer, true);
                cx.send(peer, Message::Graft);
            }
        }
        for (peer, ranges) in self.missing.take_requests() {
            if !cx.has(Mutation::NeverAsks) {
                cx.send(peer, Message::Want { ranges, together: true });
            }
        }
        self.arm_want(cx);
    }

    /// Sets the timer for the next request.
    pub(super) fn arm_want(&mut self, cx: &mut Cx<'_>) {
        if let Some(due) = self.missing.next_due() {
            arm(Timer::Want, &mut self.want_at, due, cx);
        }
    }

    /// A neighbour no longer retains these rumors.
    pub(super) fn on_forgotten(&mut self, from: NodeId, ranges: &[Range], cx: &mut Cx<'_>) {
        for range in ranges.iter().take(RANGES_MAX) {
            let is_valid =
                range.first <= range.last && self.is_valid_number(range.origin, range.last);
            // Records are never dropped.
            if is_valid && range.first > 0 {
                self.missing.on_forgotten(from, *range, cx.now());
            } else {
                self.ignored.add();
            }
        }
        self.missing.resume(from, cx.now());
        self.arm_want(cx);
    }

    /// Answers a request. The neighbour asks again for what does not fit into one answer.
    pub(super) fn on_want(&mut self, from: NodeId, ranges: &[Range], cx: &mut Cx<'_>) {
        let (mut rumors, forgotten) = self.store.answer(ranges);
        if cx.has(Mutation::RecordsStayAtHome) {
            rumors.retain(|rumor| rumor.sequence > 0);
        }
        if let Some(neighbor) = self.neighbors.get_mut(from) {
            let records = rumors.iter().filter(|rumor| rumor.sequence == 0);
            neighbor.records_sent.extend(records.map(|record| record.origin));
        }
        send_rumors(from, &rumors, cx);
        if !forgotten.is_empty() {
            cx.send(from, Message::Forgotten(forgotten));
        }
    }

    /// Requests the missing rumors that precede a pushed one.
    pub(super) fn find_gaps(&mut self, from: NodeId, rumor: &Rumor, cx: &mut Cx<'_>) {
        let Rumor { origin, sequence, .. } = *rumor;
        match self.config.strategy {
            // In a joined network, all rumors of an origin take the same path, one after the other.
            Strategy::Tree if self.members.is_some() => {
                if self.store.known(origin).is_none_or(|known| known.up_to() >= sequence) {
                    return;
                }
                let before = SequenceSet::below(sequence);
                for range in self.store.missing(origin, &before) {
                    self.missing.add(origin, range, true, cx.now());
                }
                self.note_has_all(from, origin, &before);
                self.arm_want(cx);
            }
            // The origin has sent all earlier rumors to this node as well.
            Strategy::Direct if from == origin.node => {
                let was_complete = self.missing.total() == 0;
                let have = Have { origin, up_to: sequence + 1, beyond: Vec::new() };
                self.on_digest(from, alloc::vec![have], false, cx);
                if was_complete && self.missing.total() > LOST_MAX {
                    // Rumors of other nodes on its side are probably missing, too.
                    cx.send(from, Message::Hash(self.store.hash()));
                }
            }
            Strategy::Tree | Strategy::Rumor { .. } | Strategy::Direct => {}
        }
    }

    /// Stops waiting for lost records and chunks. Rumors without a record are delivered under a
    /// placeholder name: most likely, the origin is gone and no node has its record.
    pub(super) fn give_up_waiting(&mut self, now: Time, cx: &mut Cx<'_>) {
        let timeout = self.config.anti_entropy.saturating_mul(RECORD_COMPARISONS);
        self.store.give_up_chunks(timeout, now);
        for origin in self.store.unnamed_for(timeout, now) {
            let placeholder = Name::new(&origin.node.to_string()).expect("an id is a valid name");
            self.store.name_without_record(origin, placeholder);
            self.deliver_held(origin, cx);
        }
    }
}

/// Sends requested rumors. Small rumors with consecutive numbers share a message.
fn send_rumors(to: NodeId, rumors: &[&Rumor], cx: &mut Cx<'_>) {
    let mut bytes = 0;
    let share_message = |one: &&Rumor, next: &&Rumor| {
        bytes += one.payload_bytes();
        let is_next = one.origin == next.origin && one.sequence + 1 == next.sequence;
        let are_small = is_next && batch_entry(one).is_some() && batch_entry(next).is_some();
        let fits = are_small && bytes < BATCH_BYTES;
        bytes = if fits { bytes } else { 0 };
        fits
    };
    for batch in rumors.chunk_by(share_message) {
        let message = match batch {
            [first, _, ..] => Message::Rumors {
                origin: first.origin,
                first: first.sequence,
                said: batch.iter().filter_map(|rumor| batch_entry(rumor)).collect(),
            },
            _ => Message::Rumor(batch[0].forwarded()),
        };
        cx.send(to, message);
    }
}

/// The entry of a small rumor in [`Message::Rumors`].
fn batch_entry(rumor: &Rumor) -> Option<(u32, Topic, Bytes)> {
    match &rumor.content {
        Content::User { topic, payload } if payload.len() < BATCH_BYTES => {
            Some((rumor.hops.saturating_add(1), topic.clone(), payload.clone()))
        }
        _ => None,
    }
}
