//! Copies payloads before they are stored. A decoded payload would keep its whole buffer alive.

use bytes::{Bytes, BytesMut};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Smaller payloads share a block, because a separate allocation would add at least 50 %.
const SMALL_BYTES: usize = 128;
const BLOCK_BYTES: usize = 4096;
/// A payload of this size fills most of the buffer of its call, and needs no copy.
const LARGE_BYTES: usize = roundelay::RUMOR_BYTES_MAX / 2;

/// Copies payloads that are dropped in about the order of their arrival.
#[derive(Default)]
pub(crate) struct Payloads {
    block: Mutex<BytesMut>,
}

impl Payloads {
    pub(crate) fn detach(&self, payload: &Bytes) -> Bytes {
        copy(payload, &mut self.block())
    }

    pub(crate) fn detach_all(&self, payloads: &[Bytes]) -> Vec<Bytes> {
        let mut block = self.block();
        payloads.iter().map(|payload| copy(payload, &mut block)).collect()
    }

    fn block(&self) -> MutexGuard<'_, BytesMut> {
        self.block.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn copy(payload: &Bytes, block: &mut BytesMut) -> Bytes {
    match payload.len() {
        LARGE_BYTES.. => payload.clone(),
        SMALL_BYTES.. => Bytes::copy_from_slice(payload),
        length => {
            if block.capacity() < length {
                *block = BytesMut::with_capacity(BLOCK_BYTES);
            }
            block.extend_from_slice(payload);
            block.split().freeze()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_does_not_keep_the_buffer() {
        let payloads = Payloads::default();
        let buffer = Bytes::from(vec![7; 8192]);
        for length in [5, 100, 5000] {
            let copy = payloads.detach(&buffer.slice(..length));
            assert!(copy == buffer[..length] && buffer.is_unique());
        }
    }
}
