//! Reads the lines of a pipe in batches. No line waits for later ones.

use super::{InvalidLine, read_line, spawn};
use bytes::{Bytes, BytesMut};
use std::{
    io::{self, BufReader, Read},
    iter,
};
use tokio::sync::mpsc;

const BUFFER_BYTES: usize = 16 << 10;
/// How many batches are read ahead.
const AHEAD_MAX: usize = 2;

/// Lines that have arrived together.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) lines: Vec<Bytes>,
    /// Set if the line after these is invalid.
    pub(crate) invalid: Option<InvalidLine>,
}

/// Starts to read standard input, up to its first invalid line.
pub(crate) fn start() -> mpsc::Receiver<Batch> {
    spawn(AHEAD_MAX, |batches| {
        let mut input = BufReader::with_capacity(BUFFER_BYTES, io::stdin().lock());
        for batch in iter::from_fn(|| read_batch(&mut input)) {
            let is_last = batch.invalid.is_some();
            if batches.blocking_send(batch).is_err() || is_last {
                return;
            }
        }
    })
}

/// Waits for a line, and adds those that need no further wait. Input that cannot be read has ended.
fn read_batch(input: &mut BufReader<impl Read>) -> Option<Batch> {
    let mut batch = Batch::default();
    let mut line = Vec::new();
    let mut block = BytesMut::new();

    loop {
        match read_line(input, &mut line).ok()?? {
            Ok(text) => {
                // All lines of the batch share one allocation.
                block.reserve(text.len() + input.buffer().len());
                block.extend_from_slice(text.as_bytes());
                batch.lines.push(block.split().freeze());
            }
            Err(invalid) => batch.invalid = Some(invalid),
        }

        if batch.invalid.is_some() || !input.buffer().contains(&b'\n') {
            return Some(batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_does_not_wait_for_an_unfinished_line() {
        let mut input = BufReader::new((&b"a\r\n\nb"[..]).chain(&b"c\nd"[..]));

        assert_eq!(read_batch(&mut input).unwrap().lines, ["a", ""]);
        assert_eq!(read_batch(&mut input).unwrap().lines, ["bc"]);
        assert_eq!(read_batch(&mut input).unwrap().lines, ["d"]);
        assert!(read_batch(&mut input).is_none());
    }

    #[test]
    fn lines_before_an_invalid_one_are_kept() {
        let batch = read_batch(&mut BufReader::new(&b"a\n\xff\nb\n"[..])).unwrap();

        assert_eq!(batch.lines, ["a"]);
        assert_eq!(batch.invalid, Some(InvalidLine::NotUtf8));
    }
}
