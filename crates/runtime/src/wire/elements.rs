//! Limits the number of list elements in a message before the message is decoded.
//!
//! An empty element takes two bytes on the wire and up to a hundred in memory. Without a limit, a message
//! of 60 MiB could take several gigabytes.

use super::fields::WireError;
use bytes::Buf as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The maximum number of elements in a message. The largest digest has a few thousand.
pub(super) const ELEMENTS_MAX: usize = 1 << 16;

/// The maximum for view changes, which acknowledge up to 4096 tokens per member.
const CHANGE_ELEMENTS_MAX: usize = 1 << 19;
/// A view change also lists all locks, so it may have one more element for this many bytes. Almost
/// every lock needs more bytes than that.
const LOCK_BYTES: usize = 8;

/// The fields of a message that are lists or contain lists, by their numbers in `roundelay.proto`.
type Lists = &'static [(u32, Content)];

#[derive(Clone, Copy)]
pub(super) enum Content {
    /// Messages, strings or byte strings. Each occurrence counts, even if the field is not a list, because the
    /// decoder merges them.
    Items(Lists),
    /// Numbers of variable length.
    Numbers,
    /// Permits. Many locks may have many of these small numbers.
    Slots,
}

use Content::{Items, Numbers, Slots};

const LEAF: Content = Items(&[]);
const VIEW: Content = Items(&[(2, LEAF), (3, Numbers)]);
const TAKEN: Content = Items(&[(3, Slots)]);
const RECEIVED: Content = Items(&[(2, Numbers)]);
const CUT: Content = Items(&[(1, Numbers), (2, Numbers), (3, Numbers)]);
const PLACEMENT: Content = Items(&[(1, Items(&[(6, TAKEN)]))]);
const VALUE: Content = Items(&[(1, VIEW), (2, CUT), (3, PLACEMENT)]);
const PROPOSAL: Content = Items(&[(2, VALUE)]);
const LOCK_REPORT: Content =
    Items(&[(1, LEAF), (2, LEAF), (3, RECEIVED), (4, LEAF), (5, LEAF), (6, Items(&[(4, Slots)]))]);
const REPORT: Content = Items(&[(3, Items(&[(1, Numbers)])), (4, LOCK_REPORT)]);
const RANGES: Content = Items(&[(1, LEAF)]);

const BOOTSTRAP: Content = Items(&[
    (1, Items(&[(4, LEAF)])),
    (2, Items(&[(6, Items(&[(1, Numbers)]))])),
    (5, Items(&[(2, VIEW)])),
]);
const LOCK: Content = Items(&[
    (2, Items(&[(3, Items(&[(3, Numbers), (4, Numbers), (7, TAKEN)]))])),
    (3, RECEIVED),
    (16, TAKEN),
]);
const ORDER: Content = Items(&[
    (3, Items(&[(3, Numbers)])),
    (10, Items(&[(1, LEAF)])),
    (13, Items(&[(2, Numbers), (3, Numbers)])),
    (14, LEAF),
]);
const GOSSIP: Content = Items(&[
    (7, Items(&[(1, Items(&[(3, Numbers)]))])),
    (8, RANGES),
    (9, RANGES),
    (11, Items(&[(2, LEAF)])),
    (13, Items(&[(3, Numbers)])),
    (18, Items(&[(3, Numbers), (4, LEAF), (5, LEAF), (6, LEAF)])),
    (19, Items(&[(3, Numbers)])),
    (20, Items(&[(3, Numbers)])),
    (21, Items(&[(1, Items(&[(3, Numbers)]))])),
]);
const CHANGE: Content = Items(&[
    (3, Items(&[(3, LEAF)])),
    (5, Items(&[(2, PROPOSAL), (3, REPORT)])),
    (7, PROPOSAL),
    (9, VALUE),
]);

const NAMES: Content = Items(&[(1, LEAF)]);
const JOBS: Content = Items(&[(4, Items(&[(5, LEAF), (8, LEAF), (9, LEAF), (11, LEAF)]))]);
const CLIENTS: Content = Items(&[(2, LEAF)]);
const HOLDS: Content = Items(&[(2, Items(&[(2, LEAF)]))]);
const LEAVERS: Content = Items(&[(1, LEAF)]);
const ROLES: Content = Items(&[(1, Items(&[(5, LEAF), (7, LEAF)])), (3, LEAVERS), (6, LEAVERS)]);
const VALUE_STEP: Content = Items(&[
    (3, Items(&[(1, LEAF)])),
    (6, Items(&[(1, Items(&[(4, LEAF)]))])),
    (7, Items(&[(2, LEAF), (4, LEAF)])),
]);
const VALUES: Content = Items(&[
    (5, Items(&[(2, LEAF)])),
    (6, Items(&[(1, LEAF)])),
    (7, Items(&[(2, LEAF)])),
    (12, VALUE_STEP),
]);

/// The field of `Message` for view changes.
const CHANGE_FIELD: u32 = 6;

/// The lists in a `Message`, by protocol.
pub(super) const MESSAGE: Lists = &[
    (2, BOOTSTRAP),
    (3, LOCK),
    (4, ORDER),
    (5, GOSSIP),
    (CHANGE_FIELD, CHANGE),
    (8, NAMES),
    (12, JOBS),
    (14, CLIENTS),
    (15, HOLDS),
    (16, ROLES),
    (17, VALUES),
];

/// Rejects an encoded message with too many elements.
pub(super) fn check(message: &[u8]) -> Result<(), WireError> {
    if message.len() <= ELEMENTS_MAX {
        return Ok(()); // Each element takes a byte at least.
    }

    let (of_change, others): (Vec<_>, Vec<_>) =
        MESSAGE.iter().partition(|(number, _)| *number == CHANGE_FIELD);
    let for_locks = message.len() / LOCK_BYTES;

    let is_valid = fits(message, &of_change, CHANGE_ELEMENTS_MAX + for_locks)
        && fits(message, &others, ELEMENTS_MAX);
    if is_valid { Ok(()) } else { Err(WireError::Field("number of elements")) }
}

/// Rejects a frame with too many messages.
pub(super) fn check_frame(frame: &[u8]) -> Result<(), WireError> {
    let is_valid = fits(frame, &[(1, LEAF)], ELEMENTS_MAX + frame.len() / LOCK_BYTES);
    if is_valid { Ok(()) } else { Err(WireError::Field("number of messages")) }
}

fn fits(message: &[u8], lists: &[(u32, Content)], max: usize) -> bool {
    let mut left = max;
    count(message, lists, &mut left).is_some()
}

/// Subtracts the number of elements from `left`. Returns `None` if there are too many. Stops at malformed data,
/// as the decoder does.
fn count(mut bytes: &[u8], lists: &[(u32, Content)], left: &mut usize) -> Option<()> {
    while !bytes.is_empty() {
        let Ok((number, wire_type)) = decode_key(&mut bytes) else { return Some(()) };
        let content = content_of(lists, number);

        let (Some(content), WireType::LengthDelimited) = (content, wire_type) else {
            // A field without a length is one element at most.
            *left = left.checked_sub(usize::from(content.is_some()))?;
            let skipped = skip_field(wire_type, number, &mut bytes, DecodeContext::default());
            if skipped.is_err() {
                return Some(());
            }
            continue;
        };

        let Ok(length) = decode_varint(&mut bytes) else { return Some(()) };
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let Some(inner) = bytes.get(..length) else { return Some(()) };

        match content {
            Items(lists) => {
                *left = left.checked_sub(1)?;
                if !lists.is_empty() {
                    count(inner, lists, left)?;
                }
            }
            Numbers => *left = left.checked_sub(numbers(inner))?,
            Slots => *left = left.checked_sub(numbers(inner) / 8)?,
        }

        bytes.advance(length);
    }

    Some(())
}

fn content_of(lists: &[(u32, Content)], number: u32) -> Option<Content> {
    lists.iter().find(|(listed, _)| *listed == number).map(|(_, content)| *content)
}

/// Counts packed varints. Only the last byte of each one is below 0x80.
fn numbers(packed: &[u8]) -> usize {
    packed.iter().filter(|byte| **byte < 0x80).count()
}
