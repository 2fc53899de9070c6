//! Avoids allocations while messages are decoded.

use super::fields::{Checked, WireError, to_lock_name};
use bytes::{Bytes, BytesMut};
use roundelay_core::{gossip::Topic, tokenring::LockName};

/// Payloads with fewer bytes are copied out of their frame.
const COPIED_BELOW: usize = 1024;

/// The size of the buffer for copied payloads, in bytes. A single payload may keep all of it in memory.
const PACK_BYTES: usize = 4096;

/// A buffer for small payloads, and the last names of a lock and a topic.
///
/// A payload refers to its frame, and keeps all of it in memory. This is why small payloads are copied. The
/// shared buffer avoids an allocation for each of them.
#[derive(Debug, Default)]
pub(crate) struct DecodeCache {
    packed: BytesMut,
    /// The next message probably refers to the same lock.
    lock: Option<LockName>,
    topic: Topic,
}

impl DecodeCache {
    pub(super) fn lock_name(&mut self, text: &str) -> Checked<LockName> {
        if let Some(last) = self.lock.as_ref().filter(|last| last.as_str() == text) {
            return Ok(last.clone());
        }
        let name = to_lock_name(text)?;
        Ok(self.lock.insert(name).clone())
    }

    /// Returns the topic of a rumor. An empty text is the default topic.
    pub(super) fn topic(&mut self, text: &str) -> Checked<Topic> {
        if text.is_empty() {
            return Ok(Topic::default());
        }
        if self.topic.as_str() != text {
            self.topic = Topic::new(text).ok_or(WireError::Field("topic"))?;
        }
        Ok(self.topic.clone())
    }

    /// Returns a payload of the generated decoder, or a copy if it is small.
    pub(super) fn payload(&mut self, payload: &Bytes) -> Bytes {
        self.pack(payload, payload)
    }

    /// Returns a payload that is a slice of `whole`, or a copy if it is small.
    pub(super) fn pack(&mut self, whole: &Bytes, payload: &[u8]) -> Bytes {
        if payload.len() >= COPIED_BELOW {
            return whole.slice_ref(payload);
        }
        if self.packed.capacity() < payload.len() {
            self.packed = BytesMut::with_capacity(PACK_BYTES);
        }
        self.packed.extend_from_slice(payload);
        self.packed.split().freeze()
    }
}
