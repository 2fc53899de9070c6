//! Distinguishes an incomplete batch at the end of a log file from damage, in linear time.
//!
//! Messages may contain anything, even bytes that look like a batch. So this never searches in the entries, and only looks
//! at bytes in known places:
//!
//! - The header contains the length of its batch. If more data follows, the batch was complete once.
//! - If the header was never written, the guards show how far the batch extends, because they have fixed distances. A later
//!   batch breaks this pattern, since its header has another byte in the place of a guard (see `Batch::finish`).

use super::format::{FORMAT, GUARD, HEADER, SECTOR, STRIDE, length};

/// What follows the last complete batch of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tail {
    /// Nothing, or an incomplete batch.
    Torn,
    /// A batch in an unknown format.
    OtherFormat,
    /// A batch that was written completely, and has changed since.
    Damaged,
}

/// Inspects the bytes after the last complete batch, which begin at `at`.
pub(super) fn inspect(bytes: &[u8], at: usize) -> Tail {
    let file = File { bytes, at };
    let is_torn = match length(&bytes[at..]) {
        Some((format, _)) if format != FORMAT => return Tail::OtherFormat,
        Some((_, length)) => file.is_torn_to(at + HEADER + length),
        None => file.is_torn_from_header(),
    };

    if is_torn { Tail::Torn } else { Tail::Damaged }
}

/// A file, and the offset of the batch in question.
#[derive(Clone, Copy)]
struct File<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl File<'_> {
    /// Returns whether a batch with a valid header, which ends here, is incomplete.
    fn is_torn_to(self, end: usize) -> bool {
        if end > self.bytes.len() {
            return true;
        }

        // If more data follows, the batch was complete once.
        let mut sectors = self.at / SECTOR..end.div_ceil(SECTOR);
        end == self.bytes.len() && sectors.any(|sector| self.is_unwritten(sector))
    }

    /// Returns whether a batch without a valid header is incomplete.
    fn is_torn_from_header(self) -> bool {
        let begin = self.at;
        let end = self.bytes.len();
        if end - begin < HEADER {
            return true;
        }

        let header_is_unwritten =
            self.is_unwritten(begin / SECTOR) || self.is_unwritten((begin + HEADER - 1) / SECTOR);
        if !header_is_unwritten {
            return false;
        }

        let mut guards = (begin + HEADER + STRIDE..end).step_by(STRIDE + 1);
        guards.all(|at| self.bytes[at] == GUARD || self.is_unwritten(at / SECTOR))
    }

    /// Returns whether this sector was never written. It is zero then, and no sector of a batch is.
    fn is_unwritten(self, sector: usize) -> bool {
        let start = (sector * SECTOR).max(self.at);
        let end = ((sector + 1) * SECTOR).min(self.bytes.len());
        self.bytes[start..end].iter().all(|byte| *byte == 0)
    }
}
