//! The format of the log files.
//!
//! A *batch* has a header and entries. The header contains the length, a checksum of the header, and a checksum of the
//! entries. A crash may leave a batch incomplete, or with sectors that were never written and so are zero. To make these
//! visible, *guards* are inserted between the entries, so that no sector of a batch is zero.

/// The first bytes of a batch.
pub(super) const MARK: [u8; 7] = *b"rndlog\0";
/// The version of the format.
pub(super) const FORMAT: u8 = b'1';
/// The size of the header without its checksums: mark, version and length.
pub(super) const PREFIX: usize = MARK.len() + 1 + 4;
/// The size of the header, with both checksums.
pub(super) const HEADER: usize = PREFIX + 4 + 4;
/// A disk writes this many bytes atomically.
pub(super) const SECTOR: usize = 512;
/// The number of bytes between two guards. The last byte of a batch is a guard, too.
pub(super) const STRIDE: usize = SECTOR / 2 - 1;
/// The value of a guard. Any byte other than zero would do.
pub(super) const GUARD: u8 = b'|';

/// Creates the header for entries with guards.
pub(super) fn header(entries: &[u8]) -> [u8; HEADER] {
    let length = (entries.len() as u32).to_be_bytes();

    let mut header = [0; HEADER];
    header[..MARK.len()].copy_from_slice(&MARK);
    header[MARK.len()] = FORMAT;
    header[MARK.len() + 1..PREFIX].copy_from_slice(&length);

    let header_sum = checksum(&[&header[..PREFIX]]);
    let entries_sum = checksum(&[&length, entries]);
    header[PREFIX..PREFIX + 4].copy_from_slice(&header_sum.to_be_bytes());
    header[PREFIX + 4..].copy_from_slice(&entries_sum.to_be_bytes());

    header
}

pub(super) fn checksum(parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize()
}

/// Reads the version and the length from a header. All versions have this part in common.
pub(super) fn length(bytes: &[u8]) -> Option<(u8, usize)> {
    let header = bytes.get(..HEADER)?;
    let is_valid = header.starts_with(&MARK)
        && checksum(&[&header[..PREFIX]]).to_be_bytes() == header[PREFIX..PREFIX + 4];
    if !is_valid {
        return None;
    }

    let length = header[MARK.len() + 1..PREFIX].try_into().expect("it has four bytes");
    Some((header[MARK.len()], u32::from_be_bytes(length) as usize))
}

/// Returns the entries of the batch at this offset and its end, unless it is incomplete or damaged.
pub(super) fn read_batch(bytes: &[u8], at: usize) -> Option<(&[u8], usize)> {
    let rest = &bytes[at..];
    let (_, length) = length(rest)?;
    let end = HEADER + length;
    let entries = rest.get(HEADER..end)?;

    let is_valid = header(entries) == rest[..HEADER];
    is_valid.then_some((entries, at + end))
}

/// Removes the guards. Returns `None` if one is wrong.
pub(super) fn unguarded(entries: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(entries.len());
    for chunk in entries.chunks(STRIDE + 1) {
        let (guard, chunk) = chunk.split_last()?;
        bytes.extend_from_slice(chunk);
        if *guard != GUARD {
            return None;
        }
    }

    Some(bytes)
}
