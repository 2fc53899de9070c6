//! Recordings: all inputs of one instance of a node, to replay it.
//!
//! A recording begins with a line of text and a [`Header`], followed by one entry for each input. All
//! numbers are little-endian:
//!
//! | bytes | content |
//! | --- | --- |
//! | 22 | `roundelay recording 7` and a line feed |
//! | 4 | length of the header |
//! | … | the header, encoded by `postcard` |
//! | 8 | hash of the header's bytes |
//! | 4 | an entry: length of its time and input |
//! | … | its time and input, encoded by `postcard` |
//! | 8 | the trace hash with this time and input |
//! | 8 | the trace hash with their effects |
//!
//! The trace hash covers everything before. A changed or missing entry is therefore detected before the
//! node handles it, and any other difference is caused by the node.
//!
//! The last hash is written after the node has handled the input. If an input crashes the node, the
//! recording ends with that input.

use crate::{
    protocol::{EffectOf, InputOf},
    stack::{self, Stack},
    time::Time,
    trace::TraceHasher,
};
use alloc::{
    string::{String, ToString as _},
    vec::Vec,
};
use core::{
    fmt,
    hash::{Hash, Hasher},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The first line of a recording, with the version of the format.
const FIRST_LINE: &[u8] = b"roundelay recording 7\n";
/// The version of the format.
const VERSION: u8 = FIRST_LINE[PREFIX.len()] - b'0';
/// The common beginning of the first lines of all versions.
const PREFIX: &[u8] = b"roundelay recording ";
/// The longest first line that is searched for a version.
const FIRST_LINE_MAX: usize = 40;

/// The longest header, in bytes.
pub const HEADER_BYTES_MAX: usize = 4 << 20;
/// The longest time and input, in bytes.
pub const INPUT_BYTES_MAX: usize = 256 << 20;

/// The sizes of the fields around a part.
const LENGTH: usize = size_of::<u32>();
const HASH: usize = size_of::<u64>();

/// The initial state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the program that recorded.
    pub version: String,
    /// The settings of the node.
    pub config: stack::Config,
    /// The seed of its randomness.
    pub seed: [u8; 32],
    /// The time when the node's clock was at zero, in nanoseconds since 1970 UTC. It only serves to compare
    /// the recordings of several nodes.
    pub started: u64,
}

/// An input with its trace hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The time on the node's clock.
    pub time: Time,
    /// The input.
    pub input: InputOf<Stack>,
    /// The trace hash with this time and input.
    pub arrived: u64,
    /// The trace hash with the effects. None if the recording ends before them.
    pub handled: Option<u64>,
}

impl Stack {
    /// Creates the stack for the replay of a recording. It keeps the recorded id, which the
    /// recorded messages refer to.
    pub fn for_replay(header: &Header) -> Self {
        Self::keeping_id(header.config.clone())
    }
}

impl Entry {
    /// Whether this entry is unchanged, and follows the entry that ended with the trace hash
    /// `previous`. The hash before the first entry is 0.
    pub fn follows(&self, previous: u64) -> bool {
        let mut trace = TraceHasher::resume(previous);
        extend(&mut trace, &(self.time, &self.input)) == self.arrived
    }

    /// The trace hash after this input, if it has these effects.
    pub fn hash_after(&self, effects: &[EffectOf<Stack>]) -> u64 {
        extend(&mut TraceHasher::resume(self.arrived), effects)
    }
}

/// The reason why a recording cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The data is not a recording.
    NotARecording,
    /// The recording has another version of the format.
    Version(String),
    /// A part is too long.
    TooLong {
        /// The length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The header is damaged.
    Header,
    /// A part cannot be decoded, for this reason.
    Malformed(String),
}

/// Writes a recording.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    trace: TraceHasher,
}

impl Recorder {
    /// Writes the beginning of a recording. The id of the instance is written as a [`Stack`]
    /// marks it, because a replay uses the recorded id unchanged.
    pub fn new(header: &Header, out: &mut Vec<u8>) -> Result<Self, Error> {
        let header = Header { config: header.config.clone().marked(), ..header.clone() };

        out.extend_from_slice(FIRST_LINE);
        let body = write_part(&header, HEADER_BYTES_MAX, out)?;
        let hash = hash_of(&out[body..]);
        out.extend_from_slice(&hash.to_le_bytes());

        Ok(Self::default())
    }

    /// Writes an input, before the node handles it. After an error, nothing was written and the recording
    /// has ended.
    pub fn write_input(
        &mut self,
        time: Time,
        input: &InputOf<Stack>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        write_part(&(time, input), INPUT_BYTES_MAX, out)?;
        self.write_hash(&(time, input), out);
        Ok(())
    }

    /// Writes the hash of the effects.
    pub fn write_effects(&mut self, effects: &[EffectOf<Stack>], out: &mut Vec<u8>) {
        self.write_hash(effects, out);
    }

    /// The trace hash so far.
    pub fn hash(&self) -> u64 {
        self.trace.finish()
    }

    fn write_hash(&mut self, value: &(impl Hash + ?Sized), out: &mut Vec<u8>) {
        out.extend_from_slice(&extend(&mut self.trace, value).to_le_bytes());
    }
}

/// Reads the beginning of a recording. Returns the header and its length, or None if more bytes are needed.
pub fn header(bytes: &[u8]) -> Result<Option<(Header, usize)>, Error> {
    let Some(bytes) = bytes.strip_prefix(FIRST_LINE) else {
        return if FIRST_LINE.starts_with(bytes) { Ok(None) } else { Err(wrong_first_line(bytes)) };
    };

    let Some(body) = read_part(bytes, HEADER_BYTES_MAX)? else { return Ok(None) };
    let end = LENGTH + body.len();
    let Some(hash) = read_hash(&bytes[end..]) else { return Ok(None) };
    if hash != hash_of(body) {
        return Err(Error::Header);
    }

    Ok(Some((decode(body)?, FIRST_LINE.len() + end + HASH)))
}

/// Reads an entry. Returns the entry and its length, or None if more bytes are needed. If these are the
/// `last` bytes, the final hash of the entry may be missing.
pub fn read_entry(bytes: &[u8], last: bool) -> Result<Option<(Entry, usize)>, Error> {
    let Some(body) = read_part(bytes, INPUT_BYTES_MAX)? else { return Ok(None) };
    let body_end = LENGTH + body.len();
    let Some(arrived) = read_hash(&bytes[body_end..]) else { return Ok(None) };

    let handled = read_hash(&bytes[body_end + HASH..]);
    let end = match handled {
        Some(_) => body_end + 2 * HASH,
        None if last => bytes.len(),
        None => return Ok(None),
    };

    let (time, input) = decode(body)?;
    Ok(Some((Entry { time, input, arrived, handled }, end)))
}

/// Tells a recording of another version from other data.
fn wrong_first_line(bytes: &[u8]) -> Error {
    let Some(version) = bytes.strip_prefix(PREFIX) else { return Error::NotARecording };

    let version = &version[..version.len().min(FIRST_LINE_MAX)];
    let line = version.split(|byte| *byte == b'\n').next().unwrap_or_default();
    Error::Version(String::from_utf8_lossy(line).escape_debug().collect())
}

/// The part at the beginning of `bytes`, after its length. None if more bytes are needed.
fn read_part(bytes: &[u8], max: usize) -> Result<Option<&[u8]>, Error> {
    let Some((prefix, rest)) = bytes.split_first_chunk::<LENGTH>() else { return Ok(None) };

    let length = usize::try_from(u32::from_le_bytes(*prefix)).unwrap_or(usize::MAX);
    if length > max {
        return Err(Error::TooLong { bytes: length, max });
    }

    Ok(rest.get(..length))
}

fn read_hash(bytes: &[u8]) -> Option<u64> {
    bytes.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
}

/// Adds a value to a trace, and returns the new hash.
fn extend(trace: &mut TraceHasher, value: &(impl Hash + ?Sized)) -> u64 {
    value.hash(trace);
    trace.finish()
}

fn hash_of(bytes: &[u8]) -> u64 {
    let mut hasher = TraceHasher::default();
    hasher.write(bytes);
    hasher.finish()
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    postcard::from_bytes_exact(body).map_err(|error| Error::Malformed(error.to_string()))
}

/// Appends `value` with a length prefix, and returns the offset of `value`.
fn write_part<T: Serialize>(value: &T, max: usize, out: &mut Vec<u8>) -> Result<usize, Error> {
    let prefix = out.len();
    let start = prefix + LENGTH;
    out.resize(start, 0);
    postcard::to_extend(value, out).expect("derived encoders do not fail");

    let length = out.len() - start;
    if length > max {
        out.truncate(prefix);
        return Err(Error::TooLong { bytes: length, max });
    }

    out[prefix..start].copy_from_slice(&(length as u32).to_le_bytes());
    Ok(start)
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotARecording => f.write_str("this is not a recording"),
            Self::Version(version) => {
                write!(f, "this is a recording of format {version}, and only {VERSION} can be read")
            }
            Self::TooLong { bytes, max } => {
                write!(f, "a part has {bytes} bytes, but at most {max} are possible")
            }
            Self::Header => f.write_str("the header is damaged"),
            Self::Malformed(error) => write!(f, "a part cannot be decoded: {error}"),
        }
    }
}

impl core::error::Error for Error {}

#[cfg(test)]
mod tests;
