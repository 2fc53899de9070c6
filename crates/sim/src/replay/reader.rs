//! Reads a recording, entry by entry.

use core::fmt;
use roundelay_core::recording::{self, Entry, Header};
use std::io::{self, Read};

/// The number of bytes to read at once.
const READ_BYTES: usize = 64 << 10;

/// A recording that is being read. It needs no more memory than the longest entry.
#[derive(Debug)]
pub struct Reader<R> {
    source: R,
    header: Header,
    buffer: Buffer,
    torn: bool,
}

/// The reason why a recording cannot be read.
#[derive(Debug)]
pub enum ReadError {
    /// The system reports an error.
    Io(io::Error),
    /// The file is not a recording, or it is damaged.
    Recording(recording::Error),
    /// The file ends before the first input.
    TooShort,
}

impl<R: Read> Reader<R> {
    /// Reads the header.
    pub fn new(mut source: R) -> Result<Self, ReadError> {
        let mut buffer = Buffer::default();
        loop {
            if let Some((header, length)) = recording::header(buffer.bytes())? {
                buffer.start += length;
                return Ok(Self { source, header, buffer, torn: false });
            }
            if buffer.ended {
                return Err(ReadError::TooShort);
            }
            buffer.fill(&mut source)?;
        }
    }

    /// Returns the settings of the recorded node.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the next entry, or `None` at the end.
    pub fn next_entry(&mut self) -> Result<Option<Entry>, ReadError> {
        loop {
            let ended = self.buffer.ended;
            if let Some((entry, length)) = recording::read_entry(self.buffer.bytes(), ended)? {
                self.buffer.start += length;
                self.torn |= entry.handled.is_none();
                return Ok(Some(entry));
            }
            if ended {
                self.torn |= !self.buffer.bytes().is_empty();
                return Ok(None);
            }
            self.buffer.fill(&mut self.source)?;
        }
    }

    /// Whether the recording ends in the middle of an entry, because the recorder was killed. If it
    /// was killed between two entries, this is false.
    pub fn is_torn(&self) -> bool {
        self.torn
    }
}

#[derive(Debug, Default)]
struct Buffer {
    bytes: Vec<u8>,
    /// All bytes before this position have been used.
    start: usize,
    /// Whether the source has ended.
    ended: bool,
}

impl Buffer {
    fn bytes(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    fn fill(&mut self, source: &mut impl Read) -> Result<(), ReadError> {
        self.bytes.drain(..self.start);
        self.start = 0;
        // Doubling the buffer avoids looking at a long entry once for each part.
        let more = self.bytes.len().max(READ_BYTES) as u64;
        let read = source.take(more).read_to_end(&mut self.bytes).map_err(ReadError::Io)?;
        self.ended = read == 0;
        Ok(())
    }
}

impl From<recording::Error> for ReadError {
    fn from(error: recording::Error) -> Self {
        Self::Recording(error)
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) => error.fmt(f),
            Self::Recording(error) => error.fmt(f),
            Self::TooShort => f.write_str("the file ends before the first entry"),
        }
    }
}

impl std::error::Error for ReadError {}
