//! What a node knows of every stream, and the rumors that it retains for others.

mod incomplete;

use super::{
    Config, Content, Neighbors, Origin, RANGES_MAX, Range, Rumor, WANT_BYTES, WANT_RUMORS,
    hash_tree::HashTree, missing::Overdue, sequences::SequenceSet,
};
use crate::{
    id::{InstanceId, Name, NodeId, hash_words},
    time::Time,
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{ops::RangeInclusive, time::Duration};
use incomplete::{IncompleteRumors, span};

/// The overhead that each retained rumor counts for, so that empty rumors are limited too.
pub(super) const RUMOR_COST: usize = 64;

/// The additional memory that a retained rumor takes in the structures of the store.
const INDEX_BYTES: usize = 320;
/// This many rumors are exempt from [`INDEX_BYTES`], so that a small limit leaves room for repair.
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
    /// No rumor expires before this time.
    expires_at: Time,
    /// Own rumors that no neighbour has confirmed. They are never dropped.
    unconfirmed: BTreeSet<u64>,
    unconfirmed_bytes: usize,
    /// Streams that have rumors but no record, and since when. These rumors are held back, and not
    /// dropped.
    unnamed: BTreeMap<Origin, Time>,
    held_bytes: usize,
    incomplete: IncompleteRumors,
    pub(super) retained: usize,
    pub(super) retained_bytes: usize,
    /// The hashes of all streams that are compared, except for the changes since the last call of
    /// [`Self::hashes`].
    hashes: HashTree,
    changed: Vec<Origin>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Stream {
    known: SequenceSet,
    /// From the record, or a placeholder.
    name: Option<Name>,
    /// Boxed, because most look-ups only need the numbers.
    retained: BTreeMap<u64, Box<Retained>>,
    /// All rumors that count as known but have never arrived are in this range.
    given_up: Option<(u64, u64)>,
    is_retired: bool,
    /// The hash in the hash tree, and whether it is out of date.
    hash: u64,
    has_changed: bool,
}

impl Stream {
    /// Marks the hash as out of date.
    fn change(&mut self, origin: Origin, changed: &mut Vec<Origin>) {
        if !core::mem::replace(&mut self.has_changed, true) {
            changed.push(origin);
        }
    }

    fn give_up(&mut self, first: u64, last: u64) {
        let before = self.given_up.unwrap_or((first, last));
        self.given_up = Some((before.0.min(first), before.1.max(last)));
    }

    /// Whether neighbours compare this stream.
    fn is_listed(&self, lists_records: bool) -> bool {
        !self.is_retired && (lists_records || self.known.end() > 1)
    }
}

/// A retained rumor, and how it arrived.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Retained {
    pub(super) rumor: Rumor,
    pub(super) arrived: Time,
    /// The neighbour that sent it. None for own rumors.
    pub(super) from: Option<NodeId>,
    /// The neighbours that were asked for it.
    pub(super) asked: Vec<NodeId>,
    /// Set if it was requested because the tree had not delivered it, and still has not.
    pub(super) overdue: Option<Overdue>,
    /// Whether rumor mongering still pushes it.
    pub(super) is_hot: bool,
    /// Prefix delegation: this node has forwarded it to the members that share this many digits.
    pub(super) level: u8,
}

impl Retained {
    /// Creates the entry of a rumor that no neighbour has sent.
    pub(super) fn new(rumor: Rumor, level: u8, arrived: Time) -> Self {
        let (from, asked, overdue) = (None, Vec::new(), None);
        Self { rumor, arrived, from, asked, overdue, is_hot: false, level }
    }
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
            expires_at: Time::ZERO,
            unconfirmed: BTreeSet::new(),
            unconfirmed_bytes: 0,
            unnamed: BTreeMap::new(),
            held_bytes: 0,
            incomplete: IncompleteRumors::new(config.piece_bytes),
            retained: 0,
            retained_bytes: 0,
            hashes: HashTree::default(),
            changed: Vec::new(),
        }
    }

    // ---- Streams ----

    pub(super) fn knows(&self, origin: Origin, sequence: u64) -> bool {
        self.streams.get(&origin).is_some_and(|stream| stream.known.contains(sequence))
    }

    /// Whether the application has received this rumor. The answer can be a wrong no for rumors
    /// that were dropped long ago.
    pub(super) fn was_delivered(&self, origin: Origin, sequence: u64) -> bool {
        let Some(stream) = self.streams.get(&origin) else { return false };
        let retained = stream.retained.get(&sequence).map(|retained| &retained.rumor.content);
        let is_given_up = !matches!(retained, Some(Content::User { .. }))
            && stream.given_up.is_some_and(|(first, last)| (first..=last).contains(&sequence));
        let is_known = stream.name.is_some() && stream.known.contains(sequence);
        is_known && !is_given_up && !self.incomplete.contains(origin, sequence)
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
            for (_, retained) in stream.retained.range(1..) {
                self.retained -= 1;
                self.retained_bytes -= cost(&retained.rumor);
                self.held_bytes -= if is_held { cost(&retained.rumor) } else { 0 };
            }
        }
        self.droppable.retain(|(origin, _)| !forgotten.contains(origin));
        self.incomplete.forget(&forgotten);
    }

    /// Notes whether an instance is running. The streams of the latest ended instances are still
    /// compared, up to a quarter of all streams. Earlier ones are retired.
    pub(super) fn note_instance(&mut self, origin: Origin, is_running: bool) {
        let Some(stream) = self.streams.get_mut(&origin) else { return };
        let key = (origin.life, origin.node);
        if is_running {
            if core::mem::take(&mut stream.is_retired) {
                self.unretire(origin);
            } else if self.ended.remove(&key) {
                // The latest retired stream takes its place.
                let latest = self.retired.iter().copied().max_by_key(|o| (o.life, o.node));
                if let Some(latest) = latest {
                    self.unretire(latest);
                    self.ended.insert((latest.life, latest.node));
                }
            }
        } else if !stream.is_retired
            && self.ended.insert(key)
            && self.ended.len() > self.streams_max / 4
        {
            let (life, node) = self.ended.pop_first().expect("one was just added");
            let earliest = Origin { node, life };
            let stream = self.streams.get_mut(&earliest).expect("ended streams are known");
            stream.is_retired = true;
            stream.change(earliest, &mut self.changed);
            self.retired.push_back(earliest);
        }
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
        let has_room = |stream: &Stream| stream.known.has_room_for(rumor.sequence);
        if !stream.map_or_else(|| self.has_room_for(rumor.origin), has_room) {
            return false;
        }
        let is_held = rumor.sequence > 0 && stream.is_none_or(|stream| stream.name.is_none());
        if is_held {
            return self.held_bytes == 0 || self.held_bytes + cost(rumor) <= self.bytes_max / 4;
        }
        self.incomplete.has_room_for(rumor, self.bytes_max / 2)
    }

    /// Adds an unknown rumor that [`Self::admits`]. Returns whether it is the first of its stream.
    pub(super) fn insert(&mut self, retained: Retained) -> bool {
        let Rumor { origin, sequence, .. } = retained.rumor;
        let bytes = cost(&retained.rumor);
        self.make_room_for(origin);
        let stream = self.streams.entry(origin).or_default();
        let is_first = stream.known.end() == 0;
        let added = stream.known.insert(sequence, sequence);
        assert!(added, "the caller has checked that there is room");
        stream.change(origin, &mut self.changed);
        match &retained.rumor.content {
            Content::Record { name } => stream.name = Some(name.clone()),
            Content::User { .. } | Content::Piece { .. } => {
                self.retained += 1;
                self.retained_bytes += bytes;
                if origin == self.own {
                    self.unconfirmed.insert(sequence);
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

    /// Drops rumors that are too old or exceed the size limit, oldest first.
    pub(super) fn expire(&mut self, now: Time) {
        if Self::memory(self.retained, self.retained_bytes) <= self.bytes_max
            && now < self.expires_at
        {
            return;
        }
        self.expires_at = Time::ZERO;
        while let Some((origin, sequence)) = self.droppable.front().copied() {
            let fits = Self::memory(self.retained, self.retained_bytes) <= self.bytes_max;
            let stream = self.streams.get_mut(&origin).expect("its stream is known");
            let retained = stream.retained.get(&sequence).expect("droppable rumors are retained");
            if fits && now.since(retained.arrived) < self.age_max {
                self.expires_at = retained.arrived + self.age_max;
                break;
            }
            self.retained_bytes -= cost(&retained.rumor);
            self.retained -= 1;
            stream.retained.remove(&sequence);
            self.droppable.pop_front();
        }
    }

    /// The memory of this number of rumors, which cost `bytes` together.
    fn memory(rumors: usize, bytes: usize) -> usize {
        bytes + rumors.saturating_sub(INDEXED_FREE) * INDEX_BYTES
    }

    /// Marks rumors that no neighbour retains as known, if there is room.
    pub(super) fn give_up(&mut self, Range { origin, first, last }: Range) {
        if !self.has_room_for(origin) {
            return;
        }
        self.make_room_for(origin);
        let stream = self.streams.entry(origin).or_default();
        stream.change(origin, &mut self.changed);
        stream.known.insert(first, last);
        stream.give_up(first, last);
    }

    /// Reassembles the rumor of this chunk if all its chunks are here. Returns each rumor once.
    pub(super) fn assemble(&mut self, chunk: &Rumor) -> Option<Rumor> {
        let (origin, (first, last)) = (chunk.origin, span(chunk)?);
        let stream = self.streams.get_mut(&origin)?;
        let (is_known, end) = stream.known.span(first);
        if !is_known || end < last {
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
        // The chunks become slices of the whole payload, so that it is in memory only once.
        let mut rest = payload.clone();
        for (_, retained) in stream.retained.range_mut(first..=last) {
            if let Content::Piece { payload, .. } = &mut retained.rumor.content {
                *payload = rest.split_to(payload.len());
            }
        }
        Some(Rumor { sequence: last, content: Content::User { topic, payload }, ..*chunk })
    }

    /// Makes the chunks of stalled rumors droppable.
    pub(super) fn give_up_chunks(&mut self, timeout: Duration, now: Time) {
        self.incomplete.release_stalled(timeout, self.age_max, now, |origin, held, lost| {
            self.droppable.extend(held.into_iter().map(|sequence| (origin, sequence)));
            if let Some(((first, last), stream)) = lost.zip(self.streams.get_mut(&origin)) {
                stream.give_up(first, last);
            }
        });
    }

    // ---- Own rumors ----

    /// Notes that a neighbour has these own rumors.
    pub(super) fn confirm(&mut self, sequences: &SequenceSet) {
        let rest = self.unconfirmed.split_off(&sequences.up_to());
        let mut confirmed = core::mem::replace(&mut self.unconfirmed, rest);
        for (first, last) in sequences.beyond() {
            confirmed.extend(self.unconfirmed.range(first..=last));
        }
        for sequence in confirmed {
            self.unconfirmed.remove(&sequence);
            self.make_droppable(sequence);
        }
    }

    /// Notes that a neighbour has this own rumor.
    pub(super) fn confirm_one(&mut self, sequence: u64) {
        if self.unconfirmed.remove(&sequence) {
            self.make_droppable(sequence);
        }
    }

    /// Notes that a neighbour has all own rumors.
    pub(super) fn confirm_all(&mut self) {
        for sequence in core::mem::take(&mut self.unconfirmed) {
            self.make_droppable(sequence);
        }
    }

    fn make_droppable(&mut self, sequence: u64) {
        let retained = self.get(self.own, sequence).expect("unconfirmed rumors are retained");
        self.unconfirmed_bytes -= cost(&retained.rumor);
        self.droppable.push_back((self.own, sequence));
    }

    pub(super) fn unconfirmed(&self) -> usize {
        self.unconfirmed.len()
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
        Self::memory(self.unconfirmed.len(), self.unconfirmed_bytes) >= limit
            && !self.unconfirmed.is_empty()
    }

    /// The number after the last own rumor.
    pub(super) fn own_end(&self) -> u64 {
        self.known(self.own).map_or(0, SequenceSet::end)
    }

    // ---- Look-ups ----

    pub(super) fn get(&self, origin: Origin, sequence: u64) -> Option<&Retained> {
        self.streams.get(&origin)?.retained.get(&sequence).map(|retained| &**retained)
    }

    /// Stops rumor mongering from pushing a rumor.
    pub(super) fn cool_off(&mut self, origin: Origin, sequence: u64) {
        if let Some(retained) = self.get_mut(origin, sequence) {
            retained.is_hot = false;
        }
    }

    pub(super) fn get_mut(&mut self, origin: Origin, sequence: u64) -> Option<&mut Retained> {
        self.streams.get_mut(&origin)?.retained.get_mut(&sequence).map(|retained| &mut **retained)
    }

    /// The retained rumors of the application.
    pub(super) fn user_rumors(&self) -> impl Iterator<Item = &Retained> {
        let streams = self.streams.values();
        streams.flat_map(|stream| stream.retained.range(1..).map(|(_, retained)| &**retained))
    }

    /// The answer to a request: the retained rumors, up to a limit, and the ranges that are known
    /// but no longer retained.
    pub(super) fn answer(&self, ranges: &[Range]) -> (Vec<&Rumor>, Vec<Range>) {
        let (mut rumors, mut bytes, mut forgotten) = (Vec::new(), 0, Vec::new());
        for &Range { origin, first: mut next, last } in ranges.iter().take(RANGES_MAX) {
            let Some(stream) = self.streams.get(&origin) else { continue };
            let end = last.saturating_add(1).min(stream.known.end());
            let mut retained = stream.retained.range(next.min(end)..end).peekable();
            while next < end && rumors.len() < WANT_RUMORS && bytes < WANT_BYTES {
                if let Some((_, found)) = retained.next_if(|(sequence, _)| **sequence == next) {
                    bytes += found.rumor.payload_bytes();
                    rumors.push(&found.rumor);
                    next += 1;
                    continue;
                }
                let gap_end = retained.peek().map_or(end, |(sequence, _)| **sequence);
                let (is_known, last) = stream.known.span(next);
                let last = last.min(gap_end - 1);
                if is_known && forgotten.len() < RANGES_MAX {
                    forgotten.push(Range { origin, first: next, last });
                }
                next = last + 1;
            }
        }
        (rumors, forgotten)
    }

    /// The numbers of one stream that this node has.
    pub(super) fn known(&self, origin: Origin) -> Option<&SequenceSet> {
        self.streams.get(&origin).map(|stream| &stream.known)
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
            let incomplete = self.incomplete.first(*origin).unwrap_or(u64::MAX);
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
            stream.has_changed = false;
            let is_listed = stream.is_listed(self.lists_records);
            let hash = if is_listed { hash(origin, &stream.known) } else { 0 };
            let before = core::mem::replace(&mut stream.hash, hash);
            self.hashes.change(origin.node, before, hash);
        }
        &self.hashes
    }

    pub(super) fn origins(&self) -> usize {
        self.streams.len()
    }
}

fn hash(Origin { node, life }: Origin, known: &SequenceSet) -> u64 {
    let head = [node.raw(), life.0 as u64, (life.0 >> 64) as u64, known.up_to()];
    let beyond = known.beyond().iter().flat_map(|(first, last)| [*first, *last]);
    hash_words(head.into_iter().chain(beyond))
}

fn cost(rumor: &Rumor) -> usize {
    match &rumor.content {
        Content::Record { .. } => RUMOR_COST,
        Content::User { topic, payload } | Content::Piece { topic, payload, .. } => {
            RUMOR_COST + payload.len() + if topic.is_default() { 0 } else { topic.as_str().len() }
        }
    }
}
