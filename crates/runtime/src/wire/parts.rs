//! Splits large messages into parts, such as view changes with many locks, and catch-up chunks.

use super::{
    fields::{Checked, check},
    frame::append,
    v1,
};
use bytes::{Bytes, BytesMut};
use std::ops::Range;

/// The maximum size of a part, in bytes.
const PART_BYTES: usize = 60 << 10;
/// The maximum number of parts, for 64 MiB.
const PARTS_MAX: u32 = ((64 << 20) / PART_BYTES as u32) + 1;

/// Appends the parts of a message to `frame`, and returns their ranges: none if it is too large.
pub(super) fn split(message: &Bytes, frame: &mut BytesMut) -> Vec<Range<usize>> {
    let count = u32::try_from(message.len().div_ceil(PART_BYTES)).unwrap_or(u32::MAX);
    if count > PARTS_MAX {
        return Vec::new();
    }

    let mut ranges = Vec::with_capacity(count as usize);
    for index in 0..count {
        let from = index as usize * PART_BYTES;
        let bytes = message.slice(from..message.len().min(from + PART_BYTES));
        ranges.push(append(v1::message::Kind::Part(v1::Part { index, count, bytes }), frame));
    }

    ranges
}

/// A part that has been validated.
pub(crate) struct Part(v1::Part);

pub(super) fn to_part(part: v1::Part) -> Checked<Part> {
    let v1::Part { index, count, ref bytes } = part;
    check(index < count && count <= PARTS_MAX && bytes.len() <= PART_BYTES, "part")?;
    Ok(Part(part))
}

/// Joins the parts that arrive on a link.
#[derive(Debug, Default)]
pub(crate) struct Parts {
    bytes: BytesMut,
    count: u32,
    next: u32,
}

impl Parts {
    /// Adds a part, and returns the message if it is complete. If a part is missing, the message is dropped,
    /// and its receiver asks for it again.
    pub(crate) fn add(&mut self, Part(part): Part) -> Option<Bytes> {
        if part.index == 0 {
            *self = Self { count: part.count, ..Self::default() };
        }

        if part.index != self.next || part.count != self.count {
            *self = Self::default();
            return None;
        }

        self.bytes.extend_from_slice(&part.bytes);
        self.next += 1;
        if self.next != self.count {
            return None;
        }

        Some(std::mem::take(self).bytes.freeze())
    }
}
