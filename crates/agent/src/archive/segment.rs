//! One file of the archive: records with consecutive positions.
//!
//! An *open* segment can grow, and only its records show where it ends. The name of a *sealed* one has its last position
//! and its time, so that a start need not read it.

use super::blocks::{self, span};
use crate::peer;
use bytes::{Buf as _, BufMut as _, Bytes};
use prost::Message as _;
use roundelay::{file, host::disk};
use roundelay_client::api::v1;
use rustix::io::Errno;
use std::{
    fs::{self, File},
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
    iter::Peekable,
    mem::{replace, take},
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

/// A record begins with its checksum and length (4 bytes each), and its first position, last position and time (8 each).
const HEADER_BYTES: usize = 32;
/// A record ends with the block that reaches this size.
const RECORD_BYTES: usize = 64 << 10;
/// A read notes the place of a record after this many bytes, so that later reads can begin there.
const LANDMARK_BYTES: u64 = 128 << 10;

const OPEN: &str = "open";
const SEALED: &str = "sealed";

pub(super) struct Segment {
    path: PathBuf,
    pub(super) positions: Range<u64>,
    pub(super) bytes: u64,
    /// When the newest message was stored, in milliseconds since 1970.
    pub(super) time_ms: u64,
    /// The same for the oldest message, while the segment is open.
    pub(super) opened_ms: Option<u64>,
    /// The known places of records, in their order. The first record is one of them.
    landmarks: Vec<Place>,
    /// The place at which the last read has ended. The next one usually begins there.
    resume: Place,
    /// Whether the last read has ended with an error of the device.
    has_failed: bool,
}

/// Consecutive blocks under one checksum.
pub(super) struct Record {
    pub(super) positions: Range<u64>,
    pub(super) time_ms: u64,
    /// An encoded `LogBatch`.
    body: Bytes,
}

/// The reason why a read has failed.
pub(super) enum Unreadable {
    /// The segment is useless from this position on.
    Damaged(u64, io::Error),
    /// A later read may succeed, for example when more files can be open.
    ForNow(io::Error),
}

#[derive(Clone, Copy)]
struct Place {
    position: u64,
    offset: u64,
}

/// Reads and verifies the records of a file.
struct Records {
    file: BufReader<File>,
    next: Place,
    bytes: u64,
}

impl Segment {
    /// Returns an open segment for this record. The first append creates the file.
    pub(super) fn new(dir: &Path, prefix: &str, first: &Record) -> Self {
        let position = first.positions.start;
        let path = dir.join(format!("{prefix}{position:020}.{OPEN}"));
        Self { opened_ms: Some(first.time_ms), ..Self::empty(path, position) }
    }

    /// Returns the segment in this file, unless that has another kind of name. `name` lacks the prefix.
    pub(super) fn load(path: PathBuf, name: &str) -> io::Result<Option<Self>> {
        let Some((numbers, state)) = name.split_once('.') else { return Ok(None) };
        let numbers: Option<Vec<u64>> = numbers.split('-').map(|it| it.parse().ok()).collect();

        match (numbers.as_deref(), state) {
            (Some(&[first]), OPEN) => Self::empty(path, first).recover().map(Some),
            (Some(&[first, last, time_ms]), SEALED) => {
                let bytes = fs::metadata(&path)?.len();
                let positions = first..last.saturating_add(1);
                Ok(Some(Self { positions, bytes, time_ms, ..Self::empty(path, first) }))
            }
            _ => Ok(None),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes and syncs the next records that continue the segment, until it has this size.
    pub(super) fn append(
        &mut self,
        records: &mut Peekable<impl Iterator<Item = Record>>,
        bytes_max: u64,
    ) -> io::Result<()> {
        let mut bytes = Vec::new();
        let mut end = self.positions.end;
        let mut time_ms = self.time_ms;
        while self.bytes + (bytes.len() as u64) < bytes_max
            && let Some(record) = records.next_if(|record| record.positions.start == end)
        {
            record.encode(&mut bytes);
            end = record.positions.end;
            time_ms = time_ms.max(record.time_ms);
        }

        // This overwrites whatever a crash or a failed write has left after the last record.
        let is_new = self.bytes == 0;
        let length = self.bytes + bytes.len() as u64;
        let file = file::options().create(is_new).truncate(false).open(&self.path)?;
        file.write_all_at(&bytes, self.bytes)?;
        file.set_len(length)?;
        disk::sync_data(&file)?;
        if is_new {
            file::sync_name(&self.path)?;
        }

        self.positions.end = end;
        self.bytes = length;
        self.time_ms = time_ms;
        Ok(())
    }

    /// Ends the segment before this position, which must be after its first one.
    pub(super) fn seal(&mut self, prefix: &str, end: u64) -> io::Result<()> {
        self.positions.end = end;
        self.opened_ms = None;

        let first = self.positions.start;
        let name = format!("{prefix}{first:020}-{:020}-{}.{SEALED}", end - 1, self.time_ms);
        let sealed = self.path.with_file_name(name);
        fs::rename(&self.path, &sealed)?;

        self.path = sealed;
        file::sync_name(&self.path)
    }

    /// Reads about this many bytes from the first of these positions on, which the segment must have.
    pub(super) fn read(
        &mut self,
        positions: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<v1::Delivery>, Unreadable> {
        let read = self.read_records(positions, bytes_max);
        self.excuse_first_failure(read)
    }

    /// Takes an error of the device for damage only if the previous read has had one, too.
    fn excuse_first_failure<T>(&mut self, read: Result<T, Unreadable>) -> Result<T, Unreadable> {
        let has_failed = matches!(&read, Err(Unreadable::Damaged(_, it)) if is_device_error(it));
        let is_first_failure = !replace(&mut self.has_failed, has_failed) && has_failed;

        match read {
            // A network volume can fail once.
            Err(Unreadable::Damaged(_, error)) if is_first_failure => {
                Err(Unreadable::ForNow(error))
            }
            read => read,
        }
    }

    fn read_records(
        &mut self,
        positions: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<v1::Delivery>, Unreadable> {
        let wanted = positions.start..positions.end.min(self.positions.end);
        let index = self.landmarks.partition_point(|it| it.position <= wanted.start) - 1;
        let landmark = self.landmarks[index];
        let resumes = (landmark.position..=wanted.start).contains(&self.resume.position);
        let start = if resumes { self.resume } else { landmark };

        let mut records = Records::open(&self.path, start)
            .map_err(|error| Unreadable::at(self.positions.start, error))?;

        let mut found = Vec::new();
        let mut bytes = 0;
        while records.next.position < wanted.end && bytes < bytes_max.max(1) {
            let place = records.next;
            let record = records.read().map_err(|error| Unreadable::at(place.position, error))?;
            self.note_landmark(place);

            if record.positions.end > wanted.start {
                bytes += record.body.len();
                let batch = peer::LogBatch::decode(record.body)
                    .map_err(|error| Unreadable::Damaged(place.position, error.into()))?;
                found.extend(blocks::clip_all(batch.blocks, wanted.clone()));
            }
        }

        self.resume = records.next;
        Ok(found)
    }

    fn empty(path: PathBuf, position: u64) -> Self {
        Self {
            path,
            positions: position..position,
            bytes: 0,
            time_ms: 0,
            opened_ms: None,
            landmarks: vec![Place { position, offset: 0 }],
            resume: Place { position, offset: 0 },
            has_failed: false,
        }
    }

    /// Finds the end of an open segment: a crash may have left a part of a record.
    fn recover(mut self) -> io::Result<Self> {
        let mut records = Records::open(&self.path, self.landmarks[0])?;

        loop {
            let record = match records.read() {
                Ok(record) => record,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(self),
                Err(error) if is_damage(&error) => {
                    self.keep_damaged(&error);
                    return Ok(self);
                }
                Err(error) => return Err(error),
            };

            self.positions.end = record.positions.end;
            self.bytes = records.next.offset;
            self.time_ms = self.time_ms.max(record.time_ms);
            self.opened_ms.get_or_insert(record.time_ms);
        }
    }

    /// Copies an open segment, because the next append overwrites all after its last good record.
    fn keep_damaged(&self, error: &io::Error) {
        let copy = self.path.with_extension(file::DAMAGED);
        if !copy.exists() {
            tracing::warn!(
                "{} is damaged ({error}); fetching its ordered messages from position {} on from the other members, \
                 if they have them",
                self.path.display(),
                self.positions.end
            );
            drop(fs::copy(&self.path, copy));
        }
    }

    fn note_landmark(&mut self, place: Place) {
        if self.landmarks.last().is_some_and(|last| place.offset >= last.offset + LANDMARK_BYTES) {
            self.landmarks.push(place);
        }
    }
}

impl Record {
    /// Divides blocks into records. Their positions must rise.
    pub(super) fn pack(all: Vec<v1::Delivery>, time_ms: u64) -> Vec<Self> {
        let mut records = Vec::new();
        let mut blocks = Vec::new();
        let mut bytes = 0;

        let mut all = all.into_iter().peekable();
        while let Some(block) = all.next() {
            let end = span(&block).end;
            bytes += block.encoded_len();
            blocks.push(block);

            if bytes >= RECORD_BYTES || all.peek().is_none_or(|next| span(next).start != end) {
                let positions = span(&blocks[0]).start..end;
                let body = peer::LogBatch { blocks: take(&mut blocks) }.encode_to_vec().into();
                records.push(Self { positions, time_ms, body });
                bytes = 0;
            }
        }
        records
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.put_u32(self.body.len() as u32);
        header.put_u64(self.positions.start);
        header.put_u64(self.positions.end - 1);
        header.put_u64(self.time_ms);

        bytes.put_u32(checksum(&header, &self.body));
        bytes.extend_from_slice(&header);
        bytes.extend_from_slice(&self.body);
    }
}

impl Records {
    fn open(path: &Path, next: Place) -> io::Result<Self> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(next.offset))?;

        // The buffer is only for small records. Most of a full one bypasses it, which saves a copy.
        let bytes = file.metadata()?.len();
        Ok(Self { file: BufReader::new(file), next, bytes })
    }

    fn read(&mut self) -> io::Result<Record> {
        let mut header = [0; HEADER_BYTES];
        self.file.read_exact(&mut header)?;

        let mut fields = &header[..];
        let expected = fields.get_u32();
        let checked = fields;
        let length = fields.get_u32();
        let positions = fields.get_u64()..fields.get_u64().wrapping_add(1);
        let time_ms = fields.get_u64();

        // A damaged length must not allocate gigabytes.
        let end = self.next.offset + HEADER_BYTES as u64 + u64::from(length);
        if end > self.bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        let mut body = vec![0; length as usize];
        self.file.read_exact(&mut body)?;
        if checksum(checked, &body) != expected || positions.start != self.next.position {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a wrong checksum"));
        }

        self.next = Place { position: positions.end, offset: end };
        Ok(Record { positions, time_ms, body: body.into() })
    }
}

impl Unreadable {
    fn at(position: u64, error: io::Error) -> Self {
        if is_damage(&error) { Self::Damaged(position, error) } else { Self::ForNow(error) }
    }
}

fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};

    matches!(error.kind(), InvalidData | NotFound | UnexpectedEof) || is_device_error(error)
}

fn is_device_error(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

fn checksum(header: &[u8], body: &[u8]) -> u32 {
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(header);
    checksum.update(body);
    checksum.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repeated_error_of_the_device_is_damage() {
        let mut segment = Segment::empty(PathBuf::new(), 1);
        let failure = || Err::<(), _>(Unreadable::at(1, Errno::IO.into()));

        assert!(matches!(segment.excuse_first_failure(failure()), Err(Unreadable::ForNow(_))));
        assert!(segment.excuse_first_failure(Ok(())).is_ok());
        assert!(matches!(segment.excuse_first_failure(failure()), Err(Unreadable::ForNow(_))));
        assert!(matches!(segment.excuse_first_failure(failure()), Err(Unreadable::Damaged(1, _))));
    }
}
