//! The segments of one group, within the limits of size, age and free space. All methods may wait for the disk.

use super::{
    blocks,
    segment::{Record, Segment, Unreadable},
};
use crate::{options::Retention, peer};
use prost::Message as _;
use rangemap::RangeSet;
use roundelay::{
    file,
    host::disk::{self, Space},
};
use roundelay_client::api::v1;
use roundelay_program::output::bytes_text;
use std::{
    collections::BTreeMap,
    fs, io,
    mem::{replace, take},
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

/// The default limit, unless the file system is smaller than twice this.
const DEFAULT_BYTES: u64 = 1 << 30;
/// The limit of size has room for this many segments, so that dropping one takes little.
const SEGMENTS: u64 = 128;
const SEGMENT_BYTES_MIN: u64 = 4 << 10;
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// The same for the limit of age.
const SEGMENTS_PER_AGE: u64 = 16;
/// The archive leaves a quarter of the file system free, within these bounds. The other files of the agent need that room.
const SPARE_BYTES_MIN: u64 = 80 << 20;
const SPARE_BYTES_MAX: u64 = 256 << 20;
/// One write has less than this size.
const WRITE_BYTES_MAX: u64 = 32 << 20;
/// One step of a check reads this much, so that no write waits long for it.
const CHECK_BYTES: usize = 1 << 20;
/// The time between two checks of the free space without a write, because other programs use the disk, too.
const SPACE_INTERVAL: Duration = Duration::from_mins(1);
/// The same while the disk lacks room.
const LOW_SPACE_INTERVAL: Duration = Duration::from_secs(10);

/// This empty file says that no member had a message for any hole.
const COMPLETE: &str = "complete";

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Store {
    data_dir: PathBuf,
    retention: Retention,
    /// The beginning of all file names, which identifies the group. Empty until the files are loaded.
    prefix: String,
    /// The segments by their first positions. None is empty, and none overlaps another.
    segments: BTreeMap<u64, Segment>,
    bytes_max: u64,
    /// The limits of size and age exclude the positions before this one.
    floor: u64,
    /// New messages begin at this position, or later.
    next: u64,
    is_complete: bool,
    has_new_hole: bool,
    /// Whether the last search has covered all holes.
    is_searched: bool,
    lacks_room: bool,
    /// Whether the group has confirmed the positions that an earlier instance has stored.
    is_confirmed: bool,
    /// Whether the directory is missing. The first view creates it.
    is_new: bool,
    /// The number of the last audit, and the positions that it has yet to read. Later writes need no audit.
    audit: u64,
    unverified: RangeSet<u64>,
}

/// One step of a check.
pub(super) struct Checked {
    /// The next step begins here.
    pub(super) end: u64,
    /// The amount that it has read. Damage is no error, but a hole.
    pub(super) bytes: io::Result<u64>,
}

#[derive(Clone, Default)]
pub(super) struct Summary {
    pub(super) held: RangeSet<u64>,
    pub(super) bytes: u64,
    pub(super) lacks_room: bool,
    /// Whether the agent has never been a member with an archive.
    pub(super) is_new: bool,
    /// Whether no member had a message for any hole from `floor` on.
    pub(super) is_complete: bool,
    pub(super) floor: u64,
    /// The oldest segment exceeds the limit of age after this time, in milliseconds since 1970.
    expiry_ms: Option<u64>,
}

impl Summary {
    /// Whether [`Store::trim`] may have work, although nothing was written for this time.
    pub(super) fn needs_check(&self, idle: Duration, is_disk_full: bool, now_ms: u64) -> bool {
        let is_expired = self.expiry_ms.is_some_and(|expiry_ms| now_ms > expiry_ms);
        let may_have_other_room = if self.lacks_room {
            idle >= LOW_SPACE_INTERVAL
        } else {
            !self.held.is_empty() && (is_disk_full || idle >= SPACE_INTERVAL)
        };
        is_expired || may_have_other_room
    }
}

impl Store {
    pub(super) fn new(data_dir: &Path, retention: Retention) -> Self {
        Self {
            data_dir: data_dir.to_owned(),
            retention,
            prefix: String::new(),
            segments: BTreeMap::new(),
            bytes_max: retention.bytes.unwrap_or(DEFAULT_BYTES),
            floor: 1,
            next: 1,
            is_complete: false,
            has_new_hole: false,
            is_searched: false,
            lacks_room: false,
            is_confirmed: false,
            is_new: false,
            audit: 0,
            unverified: RangeSet::new(),
        }
    }

    /// Finds the files of the group with this origin, unless it has done so.
    pub(super) fn load(&mut self, origin: u64) -> io::Result<()> {
        let prefix = format!("{origin:016x}-");
        if self.prefix == prefix {
            return Ok(());
        }

        *self = Self::new(&self.data_dir, self.retention);
        for (name, path) in self.files()? {
            let Some(name) = name.strip_prefix(&prefix) else { continue };
            self.is_complete |= name == COMPLETE;

            let segment = Segment::load(path, name)?;
            if let Some(segment) = segment.filter(|it| self.lacks(&it.positions)) {
                self.next = self.next.max(segment.positions.end);
                self.segments.insert(segment.positions.start, segment);
            }
        }

        self.prefix = prefix;
        self.is_new = !self.dir().exists();
        Ok(())
    }

    /// Returns the last position on disk, or 0, before the group is known.
    pub(super) fn last_on_disk(&self) -> io::Result<u64> {
        for (name, path) in self.files()?.into_iter().rev() {
            if let Some((_, name)) = name.split_once('-')
                && let Some(segment) = Segment::load(path, name)?
            {
                return Ok(segment.positions.end.saturating_sub(1));
            }
        }
        Ok(0)
    }

    /// Prepares for new messages. The order of the group was at `next` when this instance joined it.
    pub(super) fn confirm(&mut self, next: u64) -> io::Result<()> {
        // An earlier instance can have delivered later positions only if the group was restored from an old copy. It
        // will give them to other messages.
        if !self.is_confirmed {
            self.truncate(next)?;
            self.remove_unused()?;
            self.is_confirmed = true;
            self.is_new = false;

            // The first write reports a failure.
            drop(self.create_dir());
        }
        Ok(())
    }

    /// Drops the messages from this position on.
    pub(super) fn truncate(&mut self, end: u64) -> io::Result<()> {
        while let Some((&first, _)) =
            self.segments.last_key_value().filter(|(_, last)| last.positions.end > end)
        {
            self.cut(first, end)?;
        }

        self.next = self.next.min(end);
        self.floor = self.floor.min(end);
        Ok(())
    }

    /// Reads about this many bytes from the first of these positions on. A damaged part of a file becomes a hole.
    pub(super) fn read(
        &mut self,
        positions: Range<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<v1::Delivery>> {
        let before = self.segments.range_mut(..=positions.start).next_back();
        let Some((&first, segment)) =
            before.filter(|(_, segment)| segment.positions.contains(&positions.start))
        else {
            let next = self.segments.range(positions.clone()).next().map(|(first, _)| *first);
            return Ok(blocks::gap(positions.start..next.unwrap_or(positions.end)));
        };

        match segment.read(positions.clone(), bytes_max) {
            Ok(found) => Ok(found),
            Err(Unreadable::ForNow(error)) => Err(error),
            Err(Unreadable::Damaged(from, error)) => {
                let path = segment.path().display();
                let to = segment.positions.end - 1;
                tracing::warn!(
                    "{path} is damaged ({error}); fetching the ordered messages {from} to {to} from the other members, \
                     if they have them"
                );

                if from == first {
                    drop(fs::rename(segment.path(), segment.path().with_extension(file::DAMAGED)));
                }

                // The hole exists even if the disk refuses the change.
                drop(self.cut(first, from));
                self.note_hole();
                self.read(positions, bytes_max)
            }
        }
    }

    /// Reads the next stored messages back from the disk, unless there are none from this position on.
    pub(super) fn check(&mut self, position: u64) -> Option<Checked> {
        let segment = self.segments.values().find(|segment| segment.positions.end > position)?;
        let positions = position.max(segment.positions.start)..segment.positions.end;

        disk::drop_cache(segment.path());
        Some(match self.read(positions.clone(), CHECK_BYTES) {
            Ok(found) => {
                let end = blocks::end(&found);
                self.unverified.remove(position..end);
                Checked { end, bytes: Ok(found.iter().map(|it| it.encoded_len() as u64).sum()) }
            }
            Err(error) => Checked { end: positions.end, bytes: Err(error) },
        })
    }

    /// Returns the next position that the audit with this number has to read. A new audit has to read all.
    pub(super) fn next_unverified(&mut self, audit: u64, position: u64) -> Option<u64> {
        if audit > self.audit {
            self.audit = audit;
            self.unverified = self.held();
        }

        let unverified = self.unverified.iter().find(|range| range.end > position)?;
        Some(unverified.start.max(position))
    }

    /// Stores new messages. Any that they lack before `end` are a hole.
    pub(super) fn extend(
        &mut self,
        blocks: Vec<v1::Delivery>,
        end: u64,
        now_ms: u64,
    ) -> io::Result<()> {
        let has_last_hole = blocks::end(&blocks) < end;
        self.insert(blocks, now_ms)?;

        self.next = self.next.max(end);
        if has_last_hole {
            self.note_hole();
        }
        Ok(())
    }

    /// Stores and syncs messages that the store lacks.
    pub(super) fn insert(&mut self, blocks: Vec<v1::Delivery>, time_ms: u64) -> io::Result<()> {
        let mut records = Record::pack(blocks, time_ms);
        records.retain(|record| self.lacks(&record.positions));

        let bytes_max = self.segment_bytes();
        let mut records = records.into_iter().peekable();
        while let Some(record) = records.peek() {
            let first = self.segment_for(record)?;
            let segment = self.segments.get_mut(&first).expect("the store has just named it");

            let appended = segment.append(&mut records, bytes_max);
            self.next = self.next.max(segment.positions.end);
            if let Err(error) = appended {
                // The next attempt begins another file, because this one may be gone or have a bad block.
                let end = segment.positions.end;
                drop(self.cut(first, end));
                return Err(error);
            }
        }
        Ok(())
    }

    /// Drops the oldest messages beyond the limits. Returns the next position to write, unless the disk lacks room.
    pub(super) fn trim(&mut self, space: Space, now_ms: u64) -> io::Result<Option<u64>> {
        self.bytes_max = self.retention.bytes.unwrap_or(DEFAULT_BYTES.min(space.total / 2));
        let spare = (space.total / 4).clamp(SPARE_BYTES_MIN, SPARE_BYTES_MAX);
        let mut bytes = self.bytes_from(0);
        let mut free = space.free;

        while let Some((&first, oldest)) = self.segments.first_key_value() {
            if bytes > self.bytes_max || self.is_expired(oldest.time_ms, now_ms) {
                self.floor = self.floor.max(oldest.positions.end);
            } else if free >= spare {
                break;
            }

            bytes -= oldest.bytes;
            free = free.saturating_add(oldest.bytes);
            let is_wanted = oldest.positions.end > self.floor;
            self.cut(first, first)?;
            if is_wanted {
                self.note_hole();
            }
        }

        // Without this margin, the store would fetch the messages that it has just dropped.
        self.note_room(free, spare + self.segment_bytes() + WRITE_BYTES_MAX);
        if self.lacks_room && self.segments.is_empty() {
            // The messages that are still in memory come first when there is room again.
            self.next = self.floor;
            return Ok(None);
        }
        Ok(Some(self.next))
    }

    /// Returns the holes that the limits do not exclude, oldest first.
    pub(super) fn holes(&self) -> Vec<Range<u64>> {
        self.held().gaps(&(self.floor..self.next.max(self.floor))).collect()
    }

    /// Returns whether the limits have room for these messages. If not, they exclude all older ones, too.
    pub(super) fn admit(&mut self, part: &peer::LogSegment, now_ms: u64) -> bool {
        let bytes = self.bytes_from(part.end).saturating_add(part.bytes);
        let fits = bytes <= self.bytes_max && !self.is_expired(part.time_ms, now_ms);
        if fits {
            self.set_complete(false);
        } else {
            self.floor = self.floor.max(part.end);
        }
        fits
    }

    /// Notes that no member has a message for the holes that the store had at the last [`Self::begin_search`].
    pub(super) fn end_search(&mut self) {
        if self.is_searched && !self.segments.is_empty() {
            self.set_complete(true);
        }
    }

    /// Returns whether there are holes to search for.
    pub(super) fn begin_search(&mut self) -> bool {
        self.is_searched = true;
        !self.holes().is_empty()
    }

    pub(super) fn list(&self) -> peer::ListLogResponse {
        let describe = |segment: &Segment| peer::LogSegment {
            first: segment.positions.start,
            end: segment.positions.end,
            bytes: segment.bytes,
            time_ms: segment.time_ms,
        };
        let segments = self.segments.values().map(describe).collect();
        peer::ListLogResponse { segments, floor: self.known_floor(), ..<_>::default() }
    }

    /// Like [`Self::list`], without the positions that the last audit has yet to read.
    pub(super) fn list_verified(&self) -> peer::ListLogResponse {
        let mut list = self.list();
        for segment in take(&mut list.segments) {
            let positions = segment.first..segment.end;
            for Range { start: first, end } in self.unverified.gaps(&positions) {
                list.segments.push(peer::LogSegment { first, end, ..segment });
            }
        }
        list
    }

    /// The floor is not saved, so after a start, a full store counts as having dropped all before its first segment.
    fn known_floor(&self) -> u64 {
        let is_full = self.bytes_from(0) > self.bytes_max - self.bytes_max / 32;
        let first = self.segments.keys().next().filter(|_| is_full);
        first.map_or(self.floor, |first| self.floor.max(*first))
    }

    pub(super) fn summary(&self) -> Summary {
        let oldest = self.segments.values().next();

        Summary {
            held: self.held(),
            bytes: self.bytes_from(0),
            lacks_room: self.lacks_room,
            is_new: self.is_new,
            is_complete: self.is_complete,
            floor: match self.segments.keys().next() {
                Some(first) if self.retention.age.is_some() => *first,
                _ => self.known_floor(),
            },
            expiry_ms: oldest.map(|segment| segment.time_ms.saturating_add(self.age_ms())),
        }
    }

    /// Returns whether a hole has appeared since the last call.
    pub(super) fn take_new_hole(&mut self) -> bool {
        take(&mut self.has_new_hole)
    }

    pub(super) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The first position of new messages.
    pub(super) fn next(&self) -> u64 {
        self.next
    }

    pub(super) fn lacks_room(&self) -> bool {
        self.lacks_room
    }

    /// The size of a full segment.
    pub(super) fn segment_bytes(&self) -> u64 {
        (self.bytes_max / SEGMENTS).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
    }

    /// Returns the first position of an open segment that this record continues. That may be a new one.
    fn segment_for(&mut self, record: &Record) -> io::Result<u64> {
        let position = record.positions.start;
        let before = self.segments.range(..position).next_back().map(|(_, segment)| segment);

        match before.filter(|segment| segment.positions.end == position) {
            Some(segment) if self.has_room_for(segment, record) => {
                return Ok(segment.positions.start);
            }
            None if position > self.floor => self.note_hole(),
            _ => {}
        }

        self.create_dir()?;

        // A start reads the open segments, so only the newest one stays open beside the new one.
        let newest = self.segments.last_key_value().map_or(0, |(first, _)| *first).max(position);
        for (_, segment) in self.segments.range_mut(..newest) {
            if segment.opened_ms.is_some() {
                segment.seal(&self.prefix, segment.positions.end)?;
            }
        }

        self.segments.insert(position, Segment::new(&self.dir(), &self.prefix, record));
        Ok(position)
    }

    fn has_room_for(&self, segment: &Segment, record: &Record) -> bool {
        let Some(opened_ms) = segment.opened_ms else { return false };
        let span_ms = self.age_ms() / SEGMENTS_PER_AGE;
        segment.bytes < self.segment_bytes() && record.time_ms.abs_diff(opened_ms) <= span_ms
    }

    /// Ends the segment that begins at `first` before `end`, or removes it if nothing remains.
    fn cut(&mut self, first: u64, end: u64) -> io::Result<()> {
        if let Some(segment) = self.segments.get_mut(&first).filter(|_| end > first) {
            return segment.seal(&self.prefix, end);
        }
        self.segments.remove(&first).map_or(Ok(()), |segment| remove(segment.path()))
    }

    /// Removes the segments of other groups, and those without a record.
    fn remove_unused(&self) -> io::Result<()> {
        let marker = format!("{}{COMPLETE}", self.prefix);
        for (name, path) in self.files()? {
            let is_used = name == marker || self.segments.values().any(|it| it.path() == path);
            let is_damaged = path.extension().is_some_and(|it| it == file::DAMAGED);
            if file::is_archive_name(&name) && !is_used && !is_damaged {
                remove(&path)?;
            }
        }
        Ok(())
    }

    fn note_hole(&mut self) {
        self.has_new_hole = true;
        self.is_searched = false;
        self.set_complete(false);
    }

    fn set_complete(&mut self, is_complete: bool) {
        if replace(&mut self.is_complete, is_complete) == is_complete {
            return;
        }

        // The file only spares readers a wait after a restart without the group, so it needs no sync.
        let path = self.dir().join(format!("{}{COMPLETE}", self.prefix));
        drop(if is_complete { file::create(&path).map(drop) } else { fs::remove_file(&path) });
    }

    fn note_room(&mut self, free: u64, needed: u64) {
        if free < needed && !self.lacks_room {
            tracing::warn!(
                "the disk of {} has only {} free, so the agent drops its oldest ordered messages as needed; free some \
                 space, or set a smaller --history-size",
                self.data_dir.display(),
                bytes_text(free)
            );
        }

        // Free space that hovers around the limit causes only one warning.
        self.lacks_room = free < if self.lacks_room { needed + WRITE_BYTES_MAX } else { needed };
    }

    /// Whether there are such positions, and the store has none of them.
    fn lacks(&self, positions: &Range<u64>) -> bool {
        let before = self.segments.range(..positions.end).next_back();
        !positions.is_empty() && before.is_none_or(|(_, it)| it.positions.end <= positions.start)
    }

    fn held(&self) -> RangeSet<u64> {
        self.segments.values().map(|segment| segment.positions.clone()).collect()
    }

    /// The size of the segments from this position on.
    fn bytes_from(&self, position: u64) -> u64 {
        self.segments.range(position..).map(|(_, segment)| segment.bytes).sum()
    }

    fn is_expired(&self, time_ms: u64, now_ms: u64) -> bool {
        now_ms.saturating_sub(time_ms) > self.age_ms()
    }

    fn age_ms(&self) -> u64 {
        self.retention.age.map_or(u64::MAX, |age| age.as_millis() as u64)
    }

    /// Returns the files by their names, which sorts the segments by position.
    fn files(&self) -> io::Result<BTreeMap<String, PathBuf>> {
        let entries = match fs::read_dir(self.dir()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
            entries => entries?,
        };

        let named =
            |entry: fs::DirEntry| (entry.file_name().to_string_lossy().into(), entry.path());
        entries.map(|entry| entry.map(named)).collect()
    }

    fn create_dir(&self) -> io::Result<()> {
        // A data directory that was moved away must not appear again.
        fs::metadata(&self.data_dir)?;
        file::create_dir(&self.dir())
    }

    fn dir(&self) -> PathBuf {
        self.data_dir.join(file::ARCHIVE)
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| file::sync_name(path)),
    }
}

#[cfg(test)]
mod tests;
