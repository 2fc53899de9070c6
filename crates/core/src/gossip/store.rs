//! What a node knows of every stream, and the rumors that it retains for others.
//!
//! Each index has one entry per [block](super::Block), under its first number.

mod expiry;
mod incomplete;
mod invariants;
mod reserve;
mod stream;

use super::{
    Config, Content, Neighbors, Origin, RANGES_MAX, Range, Rumor, hash_tree::HashTree,
    sequences::SequenceSet,
};
use crate::{
    id::{InstanceId, Name, NodeId},
    time::Time,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use bytes::Bytes;
use core::{ops::RangeInclusive, time::Duration};
use incomplete::{IncompleteRumors, span};
use reserve::Reserve;
pub(super) use stream::{Answer, Overdue, RUMOR_COST, Retained};
use stream::{Stream, cost};

/// The additional memory that a retained block takes in the structures of the store.
const INDEX_BYTES: usize = 320;
/// This many blocks are exempt from [`INDEX_BYTES`], so that a small limit leaves room for repair.
const INDEXED_FREE: usize = 4096;

/// How much of a large rumor is sent before a neighbour confirms some of it.
const AHEAD_BYTES: usize = 8 << 20;

/// When a stream needs room, one in this many retired streams is forgotten.
const FORGET_ONE_IN: usize = 64;

/// All streams. With fixed neighbours, what is known of a stream is never forgotten: otherwise a
/// late copy of a rumor would be delivered again. In a joined network, where instances come and go
/// forever, streams that ended long ago make room.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Store {
    own: Origin,
    age_max: Duration,
    bytes_max: usize,
    streams_max: usize,
    /// Whether streams that consist of a record are compared. In a joined network, the member table
    /// has the names.
    lists_records: bool,
    streams: BTreeMap<Origin, Stream>,
    /// The latest instances that have ended. Their order is the same on all nodes.
    ended: BTreeSet<(InstanceId, NodeId)>,
    /// The streams of earlier instances, which are no longer compared. The first is forgotten next.
    retired: VecDeque<Origin>,
    /// Retained rumors that may be dropped, oldest first.
    droppable: VecDeque<(Origin, u64)>,
    reserve: Reserve,
    /// No rumor expires before this time.
    expires_at: Time,
    /// Own rumors that no neighbour has confirmed. They are never dropped.
    unconfirmed: BTreeSet<u64>,
    unconfirmed_messages: usize,
    unconfirmed_bytes: usize,
    /// Streams that have rumors but no record, and since when. These rumors are held back, and not
    /// dropped.
    unnamed: BTreeMap<Origin, Time>,
    held_bytes: usize,
    incomplete: IncompleteRumors,
    /// The messages, the blocks and the cost of all retained rumors, without records.
    retained: usize,
    retained_blocks: usize,
    retained_bytes: usize,
    /// The hashes of all streams that are compared, except for the changes since the last call of
    /// [`Self::hashes`].
    hashes: HashTree,
    changed: Vec<Origin>,
}

impl Store {
    pub(super) fn new(config: &Config, own: Origin) -> Self {
        Self {
            own,
            age_max: config.retention_age,
            bytes_max: config.retention_bytes,
            streams_max: config.origins_max.max(1),
            lists_records: !matches!(config.neighbors, Neighbors::Joined { .. }),
            streams: BTreeMap::new(),
            ended: BTreeSet::new(),
            retired: VecDeque::new(),
            droppable: VecDeque::new(),
            reserve: Reserve::new(config),
            expires_at: Time::ZERO,
            unconfirmed: BTreeSet::new(),
            unconfirmed_messages: 0,
            unconfirmed_bytes: 0,
            unnamed: BTreeMap::new(),
            held_bytes: 0,
            incomplete: IncompleteRumors::new(config.piece_bytes),
            retained: 0,
            retained_blocks: 0,
            retained_bytes: 0,
            hashes: HashTree::default(),
            changed: Vec::new(),
        }
    }

    // ---- Streams ----

    pub(super) fn knows(&self, origin: Origin, sequence: u64) -> bool {
        self.streams.get(&origin).is_some_and(|stream| stream.known.contains(sequence))
    }

    /// The last number that is in the same retained block as this one, or else equally known or unknown.
    pub(super) fn last_like(&self, origin: Origin, sequence: u64) -> u64 {
        let Some(stream) = self.streams.get(&origin) else { return u64::MAX };
        stream.get(sequence).map_or_else(|| stream.known.span(sequence).1, |it| it.rumor.last())
    }

    /// Whether this stream has rumors, but not its record.
    pub(super) fn lacks_record(&self, origin: Origin) -> bool {
        self.known(origin).is_some_and(|known| !known.contains(0))
    }

    /// Whether this node has neither published nor received a rumor, apart from its own record.
    pub(super) fn has_only_own_record(&self) -> bool {
        self.origins() == 1 && self.own_end() == 1
    }

    /// Whether the application has received this rumor. The answer can be a wrong no for rumors
    /// that were dropped long ago.
    pub(super) fn was_delivered(&self, origin: Origin, sequence: u64) -> bool {
        let Some(stream) = self.streams.get(&origin) else { return false };

        stream.name.is_some()
            && stream.known.contains(sequence)
            && !stream.may_be_given_up(sequence)
            && !self.incomplete.contains(origin, sequence)
    }

    /// Whether rumors of this stream can be remembered.
    pub(super) fn has_room_for(&self, origin: Origin) -> bool {
        let has_room = self.streams.len() < self.streams_max || !self.retired.is_empty();
        has_room || self.streams.contains_key(&origin)
    }

    /// Forgets retired streams if a new one does not fit. It forgets several, because it has to
    /// search all droppable rumors.
    fn make_room_for(&mut self, origin: Origin) {
        let is_full = self.streams.len() >= self.streams_max;
        if !is_full || self.retired.is_empty() || self.streams.contains_key(&origin) {
            return;
        }

        let several = self.retired.len().div_ceil(FORGET_ONE_IN);
        let forgotten: BTreeSet<Origin> = self.retired.drain(..several).collect();
        for origin in &forgotten {
            let stream = self.streams.remove(origin).expect("retired streams are known");
            self.hashes.change(origin.node, stream.hash, 0);

            let is_held = self.unnamed.remove(origin).is_some();
            for retained in stream.user_rumors() {
                self.note_dropped(&retained.rumor);
                if is_held {
                    self.held_bytes -= cost(&retained.rumor);
                }
            }
        }

        self.droppable.retain(|(origin, _)| !forgotten.contains(origin));
        self.reserve.forget(|origin| forgotten.contains(origin));
        self.incomplete.forget(&forgotten);
    }

    /// Notes that an instance has ended. The streams of the latest ended instances are still
    /// compared, up to a quarter of all streams. Earlier ones are retired.
    pub(super) fn note_ended(&mut self, origin: Origin) {
        if self.streams.get(&origin).is_none_or(|stream| stream.is_retired) {
            return;
        }

        self.ended.insert((origin.life, origin.node));
        if self.ended.len() > self.streams_max / 4 {
            let (instance, node) = self.ended.pop_first().expect("one was just added");
            self.retire(Origin { node, life: instance });
        }
    }

    /// Notes that an instance is running, although it may have been reported dead before.
    pub(super) fn note_running(&mut self, origin: Origin) {
        let Some(stream) = self.streams.get(&origin) else { return };

        if stream.is_retired {
            self.unretire(origin);
        } else if self.ended.remove(&(origin.life, origin.node)) {
            // The latest retired stream takes its place.
            let latest = self.retired.iter().max_by_key(|other| (other.life, other.node));
            if let Some(&latest) = latest {
                self.unretire(latest);
                self.ended.insert((latest.life, latest.node));
            }
        }
    }

    fn retire(&mut self, origin: Origin) {
        self.retired.push_back(origin);

        let stream = self.streams.get_mut(&origin).expect("ended streams are known");
        stream.is_retired = true;
        stream.change(origin, &mut self.changed);
    }

    fn unretire(&mut self, origin: Origin) {
        self.retired.retain(|other| *other != origin);

        let stream = self.streams.get_mut(&origin).expect("retired streams are known");
        stream.is_retired = false;
        stream.change(origin, &mut self.changed);
    }

    // ---- Rumors ----

    /// Whether there is room for this unknown rumor. If not, it is repaired later.
    pub(super) fn admits(&self, rumor: &Rumor) -> bool {
        let stream = self.streams.get(&rumor.origin);
        let has_room = match stream {
            Some(stream) => stream.known.has_room_for(rumor.sequence),
            None => self.has_room_for(rumor.origin),
        };
        if !has_room {
            return false;
        }

        let is_held = !rumor.is_record() && stream.is_none_or(|stream| stream.name.is_none());
        if is_held {
            self.held_bytes == 0 || self.held_bytes + cost(rumor) <= self.bytes_max / 4
        } else {
            self.incomplete.has_room_for(rumor, self.bytes_max / 2)
        }
    }

    /// Adds an unknown rumor that [`Self::admits`]. Returns whether it is the first of its stream.
    pub(super) fn insert(&mut self, retained: Retained) -> bool {
        let Rumor { origin, sequence, .. } = retained.rumor;
        let messages = retained.rumor.count() as usize;
        let bytes = cost(&retained.rumor);
        self.make_room_for(origin);

        let stream = self.streams.entry(origin).or_default();
        let is_first = stream.known.end() == 0;
        let added = stream.known.insert(sequence, retained.rumor.last());
        assert!(added, "the caller has checked that there is room");
        stream.change(origin, &mut self.changed);

        match &retained.rumor.content {
            Content::Record { name } => stream.name = Some(name.clone()),
            Content::User { .. } | Content::Piece { .. } => {
                self.retained += messages;
                self.retained_blocks += 1;
                self.retained_bytes += bytes;
                self.reserve.note_stored(&retained.rumor);

                if origin == self.own {
                    self.unconfirmed.insert(sequence);
                    self.unconfirmed_messages += messages;
                    self.unconfirmed_bytes += bytes;
                } else if stream.name.is_none() {
                    self.unnamed.entry(origin).or_insert(retained.arrived);
                    self.held_bytes += bytes;
                } else if let Content::Piece { .. } = retained.rumor.content {
                    self.incomplete.hold(&retained.rumor, retained.arrived);
                } else {
                    self.droppable.push_back((origin, sequence));
                }
            }
        }

        stream.retained.insert(sequence, Box::new(retained));
        is_first
    }

    /// The name of the stream's node, or a placeholder. None while the record may still arrive.
    pub(super) fn name(&self, origin: Origin) -> Option<&Name> {
        self.streams.get(&origin)?.name.as_ref()
    }

    /// The streams that have waited for their record for this long.
    pub(super) fn unnamed_for(&self, timeout: Duration, now: Time) -> Vec<Origin> {
        let waited = self.unnamed.iter().filter(|(_, since)| now.since(**since) >= timeout);
        waited.map(|(origin, _)| *origin).collect()
    }

    /// Names a stream whose record did not arrive.
    pub(super) fn name_without_record(&mut self, origin: Origin, placeholder: Name) {
        let stream = self.streams.get_mut(&origin).expect("unnamed streams have rumors");
        assert!(stream.name.is_none(), "named streams wait for nothing");
        stream.name = Some(placeholder);
    }

    /// The rumors that were held back until their stream got a name. Empty after the first call.
    pub(super) fn release(&mut self, origin: Origin) -> Vec<Rumor> {
        if self.unnamed.remove(&origin).is_none() {
            return Vec::new();
        }

        let stream = self.streams.get(&origin).expect("unnamed streams have rumors");
        let mut rumors = Vec::new();
        for (sequence, retained) in stream.retained.range(1..) {
            self.held_bytes -= cost(&retained.rumor);
            if let Content::Piece { .. } = retained.rumor.content {
                self.incomplete.hold(&retained.rumor, retained.arrived);
            } else {
                self.droppable.push_back((origin, *sequence));
            }

            rumors.push(retained.rumor.clone());
        }
        rumors
    }

    /// The memory of this number of blocks, which cost `bytes` together.
    fn memory(blocks: usize, bytes: usize) -> usize {
        bytes + blocks.saturating_sub(INDEXED_FREE) * INDEX_BYTES
    }

    /// Marks rumors that no neighbour retains as known, if there is room. If they are the last missing chunks of a large
    /// rumor, that is given up as a whole.
    pub(super) fn give_up(&mut self, Range { origin, first, last }: Range) {
        if !self.has_room_for(origin) {
            return;
        }

        self.make_room_for(origin);
        let stream = self.streams.entry(origin).or_default();
        stream.change(origin, &mut self.changed);
        stream.known.insert(first, last);
        stream.give_up(first, last);

        // No further chunk would end the wait for such a rumor, and no later one would be settled meanwhile.
        let spans = self.incomplete.spans(origin);
        let lost: Vec<_> = spans.filter(|(first, last)| stream.knows_all(*first, *last)).collect();
        for (first, last) in lost {
            let held = self.incomplete.remove(origin, first).expect("it was just listed");
            self.droppable.extend(held.into_iter().map(|sequence| (origin, sequence)));
            stream.give_up(first, last);
        }
    }

    /// Reassembles the rumor of this chunk if no chunk is missing. Returns each rumor once.
    pub(super) fn assemble(&mut self, chunk: &Rumor) -> Option<Rumor> {
        let origin = chunk.origin;
        let (first, last) = span(chunk)?;
        let stream = self.streams.get_mut(&origin)?;
        if !stream.knows_all(first, last) {
            return None;
        }

        let held = self.incomplete.remove(origin, first)?;
        let chunks = stream.retained.range(first..=last).map(|(_, retained)| &retained.rumor);
        let joined = incomplete::join(&chunks.collect::<Vec<_>>());
        self.droppable.extend(held.into_iter().map(|sequence| (origin, sequence)));

        let Some((topic, payload)) = joined else {
            // Some chunks were given up, or dropped before the last ones arrived.
            stream.give_up(first, last);
            return None;
        };

        self.share_payload(origin, last, payload.clone());
        Some(Rumor { sequence: last, content: Content::User { topic, payload }, ..*chunk })
    }

    /// Turns a retained rumor, or its chunks up to `last`, into slices of a copy of its payload. That is then in memory
    /// only once.
    pub(super) fn share_payload(&mut self, origin: Origin, last: u64, mut copy: Bytes) {
        let Some(stream) = self.streams.get_mut(&origin) else { return };

        for (_, retained) in stream.retained.range_mut(..=last).rev() {
            match &mut retained.rumor.content {
                Content::User { payload, .. } | Content::Piece { payload, .. }
                    if !copy.is_empty() && copy.ends_with(payload) =>
                {
                    *payload = copy.split_off(copy.len() - payload.len());
                }
                _ => return,
            }
        }
    }

    /// Makes the chunks of stalled rumors droppable.
    pub(super) fn give_up_chunks(&mut self, timeout: Duration, now: Time) {
        self.incomplete.release_stalled(timeout, self.age_max, now, |origin, held, lost| {
            self.droppable.extend(held.into_iter().map(|sequence| (origin, sequence)));

            if let Some((first, last)) = lost
                && let Some(stream) = self.streams.get_mut(&origin)
            {
                stream.give_up(first, last);
            }
        });
    }

    // ---- Own rumors ----

    /// Notes that a neighbour has these own rumors.
    pub(super) fn confirm(&mut self, sequences: &SequenceSet) {
        for (first, last) in sequences.ranges() {
            self.confirm_range(first, last);
        }
    }

    /// Notes that a neighbour has all own rumors.
    pub(super) fn confirm_all(&mut self) {
        self.confirm_range(0, u64::MAX);
    }

    /// Notes that a neighbour has a range of own rumors. A block is dropped as a whole, so it stays unconfirmed
    /// unless the range has all its messages.
    pub(super) fn confirm_range(&mut self, first: u64, last: u64) {
        while let Some(&sequence) = self.unconfirmed.range(first..=last).next() {
            let rumor = &self.streams[&self.own].retained[&sequence].rumor;
            if rumor.last() > last {
                break;
            }

            self.unconfirmed.remove(&sequence);
            self.unconfirmed_messages -= rumor.count() as usize;
            self.unconfirmed_bytes -= cost(rumor);
            self.droppable.push_back((self.own, sequence));
        }
    }

    pub(super) fn unconfirmed(&self) -> usize {
        self.unconfirmed_messages
    }

    pub(super) fn first_unconfirmed(&self) -> Option<u64> {
        self.unconfirmed.first().copied()
    }

    /// Whether another own rumor is accepted. Half of the memory is for the rumors of others.
    pub(super) fn accepts_own(&self) -> bool {
        self.unconfirmed.is_empty() || self.unconfirmed_bytes < self.bytes_max / 2
    }

    /// Whether the next chunk of an own rumor can be sent. More unconfirmed chunks would only queue
    /// up on the links. A node without neighbours completes the rumor: no confirmation can come.
    pub(super) fn accepts_chunk(&self, is_alone: bool) -> bool {
        is_alone || self.accepts_own() && self.unconfirmed_bytes < AHEAD_BYTES
    }

    /// Whether this node should ask for confirmations, because the publisher has to wait soon.
    pub(super) fn needs_confirmation(&self, is_sending_chunks: bool) -> bool {
        let quarter = self.bytes_max / 4;
        let limit = if is_sending_chunks { quarter.min(AHEAD_BYTES / 2) } else { quarter };

        let memory = Self::memory(self.unconfirmed.len(), self.unconfirmed_bytes);
        memory >= limit && !self.unconfirmed.is_empty()
    }

    /// The number after the last own rumor.
    pub(super) fn own_end(&self) -> u64 {
        self.known(self.own).map_or(0, SequenceSet::end)
    }

    // ---- Look-ups ----

    pub(super) fn get(&self, origin: Origin, sequence: u64) -> Option<&Retained> {
        self.streams.get(&origin)?.get(sequence)
    }

    /// Stops rumor mongering from pushing a rumor.
    pub(super) fn cool_off(&mut self, origin: Origin, sequence: u64) {
        if let Some(retained) = self.get_mut(origin, sequence) {
            retained.is_hot = false;
        }
    }

    pub(super) fn get_mut(&mut self, origin: Origin, sequence: u64) -> Option<&mut Retained> {
        self.streams.get_mut(&origin)?.get_mut(sequence)
    }

    /// The retained rumors of the application.
    pub(super) fn user_rumors(&self) -> impl Iterator<Item = &Retained> {
        self.streams.values().flat_map(Stream::user_rumors)
    }

    /// The answer to a request for these ranges.
    pub(super) fn answer(&self, ranges: &[Range], now: Time) -> Answer {
        let mut answer = Answer::default();
        for range in ranges.iter().take(RANGES_MAX) {
            if let Some(stream) = self.streams.get(&range.origin) {
                stream.answer(*range, self.age_max, now, &mut answer);
            }
        }
        answer
    }

    /// The numbers of one stream that this node has.
    pub(super) fn known(&self, origin: Origin) -> Option<&SequenceSet> {
        self.streams.get(&origin).map(|stream| &stream.known)
    }

    /// The numbers of one stream whose messages have arrived with all their chunks, if there are any.
    pub(super) fn whole(&self, origin: Origin) -> Option<SequenceSet> {
        // Chunks are joined only when their stream has a name.
        let stream = self.streams.get(&origin).filter(|stream| stream.name.is_some())?;
        let whole = stream.arrived_without(self.incomplete.spans(origin));
        (whole.end() > 0).then_some(whole)
    }

    /// The first rumor of a stream, from this one on, that is neither known nor given up.
    pub(super) fn first_missing(&self, origin: Origin, from: u64) -> u64 {
        match self.known(origin).map(|known| known.span(from)) {
            Some((true, last)) => last + 1,
            Some((false, _)) => from,
            None => u64::MAX, // The stream was retired and forgotten.
        }
    }

    /// For each stream, the last number before a rumor that is missing, incomplete or held back.
    pub(super) fn settled(&self) -> impl Iterator<Item = (Origin, u64)> {
        let origins = self.streams.keys().filter(|origin| !self.unnamed.contains_key(origin));
        origins.map(|origin| {
            let incomplete = self.incomplete.spans(*origin).next().map_or(u64::MAX, |span| span.0);
            (*origin, self.first_missing(*origin, 1).min(incomplete) - 1)
        })
    }

    /// The streams whose rumors are delivered on arrival.
    pub(super) fn named(&self) -> impl Iterator<Item = Origin> {
        let named = self.streams.iter().filter(|(_, stream)| stream.name.is_some());
        named.map(|(origin, _)| *origin)
    }

    /// All streams that are compared.
    pub(super) fn listed(&self) -> impl Iterator<Item = (Origin, &SequenceSet)> {
        self.listed_among(NodeId::from_raw(0)..=NodeId::from_raw(u64::MAX))
    }

    /// The streams of these nodes that are compared.
    pub(super) fn listed_among(
        &self,
        nodes: RangeInclusive<NodeId>,
    ) -> impl Iterator<Item = (Origin, &SequenceSet)> {
        let (first, last) = nodes.into_inner();
        let first = Origin { node: first, life: InstanceId(0) };
        let last = Origin { node: last, life: InstanceId(u128::MAX) };

        let streams = self.streams.range(first..=last);
        let listed = streams.filter(|(_, stream)| stream.is_listed(self.lists_records));
        listed.map(|(origin, stream)| (*origin, &stream.known))
    }

    /// The ranges of `sequences` that are missing here.
    pub(super) fn missing(&self, origin: Origin, sequences: &SequenceSet) -> Vec<(u64, u64)> {
        self.known(origin).unwrap_or(&SequenceSet::default()).missing(sequences)
    }

    /// The hash of all compared streams. A collision hides a difference only until the next rumor.
    pub(super) fn hash(&mut self) -> u64 {
        self.hashes().total()
    }

    /// The hashes of the parts of everything that this node has.
    pub(super) fn hashes(&mut self) -> &HashTree {
        while let Some(origin) = self.changed.pop() {
            let Some(stream) = self.streams.get_mut(&origin) else { continue };
            let before = stream.hash;
            stream.rehash(origin, self.lists_records);
            self.hashes.change(origin.node, before, stream.hash);
        }

        &self.hashes
    }

    pub(super) fn origins(&self) -> usize {
        self.streams.len()
    }

    pub(super) fn retained(&self) -> usize {
        self.retained
    }

    pub(super) fn retained_bytes(&self) -> usize {
        self.retained_bytes
    }
}
