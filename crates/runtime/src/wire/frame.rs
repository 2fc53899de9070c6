//! Frames: lists of encoded messages.

use super::{elements, fast_path, fields::WireError, v1};
use bytes::{Bytes, BytesMut};
use prost::Message as _;
use std::{iter, mem, ops::Range};

pub(crate) const FRAME_BYTES_MAX: usize = 4 << 20;

/// The maximum size of an entry of a frame, in bytes. It has room for the largest fragment and for
/// digests. Larger messages are split into parts.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 << 20;

/// The field number of `messages` in a `Frame`.
const MESSAGES_TAG: u32 = 1;

/// Appends a message to a frame, and returns its place there.
pub(super) fn append(kind: v1::message::Kind, frame: &mut BytesMut) -> Range<usize> {
    let start = frame.len();
    prost::encoding::message::encode(MESSAGES_TAG, &v1::Message { kind: Some(kind) }, frame);
    start..frame.len()
}

/// Splits a frame into its messages.
pub(crate) fn messages(mut frame: Bytes) -> impl Iterator<Item = Result<Bytes, WireError>> {
    // The remaining messages, once the fast path cannot split the frame any further.
    let mut rest = Vec::new().into_iter();

    iter::from_fn(move || {
        if !frame.is_empty() {
            if let Some(message) = fast_path::first(&mut frame) {
                return Some(Ok(message));
            }

            match parse(mem::take(&mut frame)) {
                Ok(messages) => rest = messages.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }

        rest.next().map(Ok)
    })
}

fn parse(frame: Bytes) -> Result<Vec<Bytes>, WireError> {
    elements::check_frame(&frame)?;
    Ok(v1::Frame::decode(frame)?.messages)
}
