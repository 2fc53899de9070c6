//! Splits frames into encoded messages.

use super::{elements, fast_path, fields::WireError, v1};
use bytes::Bytes;
use prost::Message as _;

pub(crate) const FRAME_BYTES_MAX: usize = 4 << 20;

/// The maximum size of an entry of a frame, in bytes. It has room for the largest fragment and for
/// digests. Larger messages are split into parts.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 << 20;

pub(crate) fn messages(frame: Bytes) -> Messages {
    Messages { frame, rest: Vec::new().into_iter() }
}

pub(crate) struct Messages {
    frame: Bytes,
    /// The remaining messages, if the fast path could not split the frame.
    rest: std::vec::IntoIter<Bytes>,
}

impl Iterator for Messages {
    type Item = Result<Bytes, WireError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(message) = self.rest.next() {
            return Some(Ok(message));
        }
        if self.frame.is_empty() {
            return None;
        }
        if let Some(message) = fast_path::first(&mut self.frame) {
            return Some(Ok(message));
        }
        let frame = std::mem::take(&mut self.frame);
        if let Err(error) = elements::check_frame(&frame) {
            return Some(Err(error));
        }
        match v1::Frame::decode(frame) {
            Ok(frame) => self.rest = frame.messages.into_iter(),
            Err(error) => return Some(Err(error.into())),
        }
        self.rest.next().map(Ok)
    }
}
