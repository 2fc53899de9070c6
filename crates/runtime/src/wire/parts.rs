//! Splits large messages into parts. Examples are view changes with many locks, and catch-up chunks with a
//! large message.

use super::{fields::WireError, v1};
use bytes::{Bytes, BytesMut};
use std::ops::Range;

/// The maximum size of a part, in bytes. Urgent messages may have to wait for one.
pub(crate) const PART_BYTES: usize = 60 << 10;
/// The maximum number of parts, for 64 MiB.
const PARTS_MAX: u32 = ((64 << 20) / PART_BYTES as u32) + 1;

/// Splits an encoded message, and adds the parts to `frame`. Returns their ranges, or nothing if the message is
/// too large.
pub(super) fn split(message: &Bytes, frame: &mut BytesMut) -> Vec<Range<usize>> {
    let count = message.len().div_ceil(PART_BYTES);
    let Some(count) = u32::try_from(count).ok().filter(|count| *count <= PARTS_MAX) else {
        return Vec::new();
    };
    let ranges = (0..count).map(|index| {
        let from = index as usize * PART_BYTES;
        let bytes = message.slice(from..message.len().min(from + PART_BYTES));
        let part = v1::message::Kind::Part(v1::Part { index, count, bytes });
        let start = frame.len();
        prost::encoding::message::encode(1, &v1::Message { kind: Some(part) }, frame);
        start..frame.len()
    });
    ranges.collect()
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Part {
    index: u32,
    count: u32,
    bytes: Bytes,
}

impl TryFrom<v1::Part> for Part {
    type Error = WireError;

    fn try_from(part: v1::Part) -> Result<Self, WireError> {
        let v1::Part { index, count, bytes } = part;
        let is_valid = index < count && count <= PARTS_MAX && bytes.len() <= PART_BYTES;
        if is_valid { Ok(Self { index, count, bytes }) } else { Err(WireError::Field("part")) }
    }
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
    pub(crate) fn add(&mut self, part: Part) -> Option<Bytes> {
        if part.index == 0 {
            *self = Self { count: part.count, ..Self::default() };
        }
        if part.index != self.next || part.count != self.count {
            *self = Self::default();
            return None;
        }
        self.bytes.extend_from_slice(&part.bytes);
        self.next += 1;
        (self.next == self.count).then(|| std::mem::take(self).bytes.freeze())
    }
}
