//! What a node knows of every stream, and the rumors that it retains for others.

mod incomplete;

use super::{
    Config, Content, Have, Neighbors, Origin, RANGES_MAX, Range, Rumor, WANT_BYTES, WANT_RUMORS,
    hash_tree::HashTree, missing::Overdue, sequences::SequenceSet,
};
use crate::{
    id::{InstanceId, Name, NodeId, hash_words},
    rules,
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

/// The memory that a retained rumor counts for beside its payload, so that empty rumors are limited too.
pub(super) const RUMOR_COST: usize = 64;

/// The further memory that a retained rumor takes in the structures of the store.
const INDEX_BYTES: usize = 320;
/// [`INDEX_BYTES`] counts beyond this number of rumors, so that a small limit still leaves room for repair.
const INDEXED_FREE: usize = 4096;

/// How much of a large rumor is sent before a neighbour confirms some of it.
const AHEAD_BYTES: usize = 8 << 20;

/// When a stream needs room, one in this many retired streams is forgotten.
const FORGOTTEN: usize = 64;

/// All streams. With fixed neighbours, what is known of a stream is never forgotten: otherwise a late
/// copy of a rumor would be delivered again. In a joined network, where instances come and go forever,
/// streams that ended long ago make room.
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
    retained: usize,
    bytes: usize,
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
    fn change(&mut self, origin: Origin, changed: &mut Vec<Origin>) {
        if !core::mem::replace(&mut self.has_changed, true) {
            changed.push(origin);
        }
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
    /// A rumor that no neighbour has sent.
    pub(super) fn own(rumor: Rumor, level: u8, arrived: Time) -> Self {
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
            bytes: 0,
            hashes: HashTree::default(),
            changed: Vec::new(),
        }
    }

    // ---- Streams ----

    pub(super) fn knows(&self, origin: Origin, sequence: u64) -> bool {
        self.streams.get(&origin).is_some_and(|stream| stream.known.contains(sequence))
    }

    /// Whether the application has received this rumor. The answer can be a wrong no for rumors that
    /// were dropped long ago.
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
        self.has_room() || self.streams.contains_key(&origin)
    }

    fn has_room(&self) -> bool {
        self.streams.len() < self.streams_max || !self.retired.is_empty()
    }

    /// Forgets some retired streams if there is no room for another one. It forgets several, because it
    /// has to search all droppable rumors.
    fn make_room(&mut self) {
        if self.streams.len() < self.streams_max || self.retired.is_empty() {
            return;
        }
        let several = self.retired.len().div_ceil(FORGOTTEN);
        let forgotten: BTreeSet<Origin> = self.retired.drain(..several).collect();
        for origin in &forgotten {
            let stream = self.streams.remove(origin).expect("retired streams are known");
            self.hashes.change(origin.node, stream.hash, 0);
            let is_held = self.unnamed.remove(origin).is_some();
            for (_, retained) in stream.retained.range(1..) {
                self.retained -= 1;
                self.bytes -= cost(&retained.rumor);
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

    /// Whether there is room for this unknown rumor. If not, it stays unknown and is repaired later.
    pub(super) fn admits(&self, rumor: &Rumor) -> bool {
        let stream = self.streams.get(&rumor.origin);
        if !stream.map_or(self.has_room(), |stream| stream.known.has_room_for(rumor.sequence)) {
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
        if !self.streams.contains_key(&origin) {
            self.make_room();
        }
        let stream = self.streams.entry(origin).or_default();
        let is_first = stream.known.end() == 0;
        let added = stream.known.insert(sequence, sequence);
        assert!(added, "the caller has checked that there is room");
        stream.change(origin, &mut self.changed);
        match &retained.rumor.content {
            Content::Record { name } => stream.name = Some(name.clone()),
            Content::User { .. } | Content::Piece { .. } => {
                self.retained += 1;
                self.bytes += bytes;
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
        if self.memory(self.retained, self.bytes) <= self.bytes_max && now < self.expires_at {
            return;
        }
        self.expires_at = Time::ZERO;
        while let Some((origin, sequence)) = self.droppable.front().copied() {
            let fits = self.memory(self.retained, self.bytes) <= self.bytes_max;
            let stream = self.streams.get_mut(&origin).expect("its stream is known");
            let retained = stream.retained.get(&sequence).expect("droppable rumors are retained");
            if fits && now.since(retained.arrived) < self.age_max {
                self.expires_at = retained.arrived + self.age_max;
                break;
            }
            self.bytes -= cost(&retained.rumor);
            self.retained -= 1;
            stream.retained.remove(&sequence);
            self.droppable.pop_front();
        }
    }

    /// The memory of this number of rumors, which cost `bytes` together.
    fn memory(&self, rumors: usize, bytes: usize) -> usize {
        // Version 0.1 did not count the index, and its recordings keep their results.
        let is_counted = rumors > INDEXED_FREE && rules::known_to(self.own.life) > 0;
        if is_counted { bytes + (rumors - INDEXED_FREE) * INDEX_BYTES } else { bytes }
    }

    /// Counts rumors as known that nobody retains, if there is room.
    pub(super) fn give_up(&mut self, Range { origin, first, last }: Range) {
        if !self.has_room_for(origin) {
            return;
        }
        if !self.streams.contains_key(&origin) {
            self.make_room();
        }
        let stream = self.streams.entry(origin).or_default();
        stream.change(origin, &mut self.changed);
        stream.known.insert(first, last);
        self.note_given_up(origin, first, last);
    }

    fn note_given_up(&mut self, origin: Origin, first: u64, last: u64) {
        let Some(stream) = self.streams.get_mut(&origin) else { return };
        let before = stream.given_up.unwrap_or((first, last));
        stream.given_up = Some((before.0.min(first), before.1.max(last)));
    }

    /// The complete rumor to which this chunk belongs, once all chunks are here. Returned once.
    pub(super) fn assemble(&mut self, chunk: &Rumor) -> Option<Rumor> {
        let (origin, (first, last)) = (chunk.origin, span(chunk)?);
        let stream = self.streams.get(&origin)?;
        let (is_known, end) = stream.known.span(first);
        if !is_known || end < last {
            return None;
        }
        let held = self.incomplete.remove(origin, first)?;
        let chunks = stream.retained.range(first..=last).map(|(_, retained)| &retained.rumor);
        let content = incomplete::join(&chunks.collect::<Vec<_>>());
        self.droppable.extend(held.into_iter().map(|sequence| (origin, sequence)));
        if content.is_none() {
            // Some chunks were given up, or dropped before the last ones arrived.
            self.note_given_up(origin, first, last);
        }
        if let Some(Content::User { payload, .. }) = &content {
            self.share_chunks(origin, first..=last, payload.clone());
        }
        Some(Rumor { sequence: last, content: content?, ..chunk.clone() })
    }

    /// Lets the chunks of a rumor refer to its whole payload, so that the memory holds it once.
    fn share_chunks(&mut self, origin: Origin, chunks: RangeInclusive<u64>, mut whole: Bytes) {
        let Some(stream) = self.streams.get_mut(&origin) else { return };
        for (_, retained) in stream.retained.range_mut(chunks) {
            if let Content::Piece { payload, .. } = &mut retained.rumor.content {
                *payload = whole.split_to(payload.len());
            }
        }
    }

    /// Stops holding the chunks of rumors for which no chunk has arrived for this long.
    pub(super) fn give_up_chunks(&mut self, timeout: Duration, now: Time) {
        for stalled in self.incomplete.take_stalled(timeout, self.age_max, now) {
            let held = stalled.held.into_iter().map(|sequence| (stalled.origin, sequence));
            self.droppable.extend(held);
            if let Some((first, last)) = stalled.lost {
                self.note_given_up(stalled.origin, first, last);
            }
        }
    }

    // ---- Own rumors ----

    /// A neighbour has these own rumors.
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

    /// A neighbour has this own rumor.
    pub(super) fn confirm_one(&mut self, sequence: u64) {
        if self.unconfirmed.remove(&sequence) {
            self.make_droppable(sequence);
        }
    }

    /// A neighbour has everything that this node has.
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

    /// Whether the next chunk of an own rumor can be sent. More unconfirmed chunks would only queue up on
    /// the links. A node without neighbours completes the rumor: no confirmation can come.
    pub(super) fn accepts_chunk(&self, is_alone: bool) -> bool {
        is_alone || self.accepts_own() && self.unconfirmed_bytes < AHEAD_BYTES
    }

    /// Whether this node should ask for confirmations, because the publisher has to wait soon.
    pub(super) fn needs_confirmation(&self, is_sending_chunks: bool) -> bool {
        let quarter = self.bytes_max / 4;
        let limit = if is_sending_chunks { quarter.min(AHEAD_BYTES / 2) } else { quarter };
        self.memory(self.unconfirmed.len(), self.unconfirmed_bytes) >= limit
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

    pub(super) fn get_mut(&mut self, origin: Origin, sequence: u64) -> Option<&mut Retained> {
        self.streams.get_mut(&origin)?.retained.get_mut(&sequence).map(|retained| &mut **retained)
    }

    /// The retained rumors of the application.
    pub(super) fn user_rumors(&self) -> impl Iterator<Item = &Retained> {
        let streams = self.streams.values();
        streams.flat_map(|stream| stream.retained.range(1..).map(|(_, retained)| &**retained))
    }

    /// The answer to a request: the retained rumors, up to a limit, and the ranges that are known but no
    /// longer retained.
    pub(super) fn answer(&self, ranges: &[Range]) -> (Vec<&Rumor>, Vec<Range>) {
        let (mut rumors, mut bytes, mut forgotten) = (Vec::new(), 0, Vec::new());
        for range in ranges.iter().take(RANGES_MAX) {
            for found in self.recall(*range) {
                if rumors.len() == WANT_RUMORS || bytes >= WANT_BYTES {
                    return (rumors, forgotten);
                }
                match found {
                    Ok(rumor) => {
                        bytes += rumor.payload_bytes();
                        rumors.push(rumor);
                    }
                    Err((first, last)) if forgotten.len() < RANGES_MAX => {
                        forgotten.push(Range { origin: range.origin, first, last });
                    }
                    Err(_) => {}
                }
            }
        }
        (rumors, forgotten)
    }

    /// The content of a range in order: retained rumors, and known ranges that are not retained (`Err`).
    fn recall(&self, range: Range) -> Vec<Result<&Rumor, (u64, u64)>> {
        let mut found = Vec::new();
        let Some(stream) = self.streams.get(&range.origin) else { return found };
        let last = range.last.min(stream.known.end().saturating_sub(1));
        let mut next = range.first;
        let gone = |found: &mut Vec<_>, first: u64, end: u64| {
            let mut n = first;
            while n < end {
                let (is_known, last) = stream.known.span(n);
                if is_known {
                    found.push(Err((n, last.min(end - 1))));
                }
                n = last.min(end - 1) + 1;
            }
        };
        if range.first > last {
            return found;
        }
        for (sequence, retained) in stream.retained.range(range.first..=last).take(WANT_RUMORS) {
            gone(&mut found, next, *sequence);
            found.push(Ok(&retained.rumor));
            next = sequence + 1;
        }
        if found.iter().filter(|found| found.is_ok()).count() < WANT_RUMORS {
            gone(&mut found, next, last + 1);
        }
        found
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

    /// What this node has of a stream, in a message.
    pub(super) fn have(&self, origin: Origin) -> Option<Have> {
        self.known(origin).map(|known| known.to_have(origin))
    }

    /// The ranges of `sequences` that this node lacks.
    pub(super) fn missing(&self, origin: Origin, sequences: &SequenceSet) -> Vec<(u64, u64)> {
        match self.streams.get(&origin) {
            Some(stream) => stream.known.missing(sequences),
            None => SequenceSet::default().missing(sequences),
        }
    }

    /// The hash of everything that this node has. Two nodes have the same hash if they have the same.
    /// A collision ends with the next rumor.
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

    pub(super) fn retained(&self) -> usize {
        self.retained
    }

    pub(super) fn retained_bytes(&self) -> usize {
        self.bytes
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
    RUMOR_COST
        + match &rumor.content {
            Content::Record { .. } => 0,
            Content::User { topic, payload } | Content::Piece { topic, payload, .. } => {
                payload.len() + if topic.is_default() { 0 } else { topic.as_str().len() }
            }
        }
}
