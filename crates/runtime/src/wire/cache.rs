//! Copies payloads out of their frames, with few allocations. A payload that referred to its frame would keep the
//! whole read buffer in memory for as long as it is stored.

use super::fields::{Checked, WireError, to_lock_name};
use bytes::{Bytes, BytesMut};
use roundelay_core::{
    gossip::{Stamp, Topic},
    tokenring::LockName,
};

/// Buffers for small payloads, and the last names of a lock and a topic.
#[derive(Debug, Default)]
pub(crate) struct DecodeCache {
    /// Ordered messages are dropped in the order of their arrival, so many can share a block.
    ordered: Block<{ 8 << 10 }>,
    /// A rumor may be kept much longer than its neighbors.
    rumors: Block<{ 1 << 10 }>,
    /// The next message probably refers to the same lock.
    lock: Option<LockName>,
    topic: Topic,
}

impl DecodeCache {
    pub(super) fn lock_name(&mut self, text: &str) -> Checked<LockName> {
        if let Some(last) = &self.lock
            && last.as_str() == text
        {
            return Ok(last.clone());
        }

        let name = to_lock_name(text)?;
        Ok(self.lock.insert(name).clone())
    }

    /// Returns the topic of a rumor, with its stamp. An empty text is the default topic.
    pub(super) fn topic(&mut self, text: &str, stamp: Stamp) -> Checked<Topic> {
        if text.is_empty() && !self.topic.is_default() {
            self.topic = Topic::default();
        } else if !text.is_empty() && self.topic.as_str() != text {
            self.topic = Topic::new(text).ok_or(WireError::Field("topic"))?;
        }

        if self.topic.stamp() != Some(&stamp) {
            self.topic = self.topic.with_stamp(stamp);
        }
        Ok(self.topic.clone())
    }

    /// Returns the payload of an ordered message that has `fragments`. It is a slice of `entry`.
    pub(super) fn fragment(&mut self, entry: &Bytes, payload: &[u8], fragments: u32) -> Bytes {
        // The core copies fragments when it joins them.
        if fragments > 1 { entry.slice_ref(payload) } else { self.ordered(payload) }
    }

    pub(super) fn ordered(&mut self, payload: &[u8]) -> Bytes {
        self.ordered.copy(payload)
    }

    pub(super) fn rumor(&mut self, payload: &[u8]) -> Bytes {
        self.rumors.copy(payload)
    }
}

/// The unused rest of a buffer that small payloads share. A single payload may keep all of it in memory.
#[derive(Debug, Default)]
struct Block<const BYTES: usize>(BytesMut);

impl<const BYTES: usize> Block<BYTES> {
    /// Larger payloads get their own memory, so at most an eighth of a block stays unused.
    const SHARED_BELOW: usize = BYTES / 8;

    fn copy(&mut self, payload: &[u8]) -> Bytes {
        if payload.len() >= Self::SHARED_BELOW {
            return Bytes::copy_from_slice(payload);
        }

        if self.0.capacity() < payload.len() {
            self.0 = BytesMut::with_capacity(BYTES);
        }

        self.0.extend_from_slice(payload);
        self.0.split().freeze()
    }
}
