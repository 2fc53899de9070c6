//! Detects messages that take long to arrive. A view change waits for them (V10), because members
//! cannot renew their leases while they fetch a cut. Safety does not depend on this file.

use super::stream::Stream;
use crate::time::Time;
use alloc::{vec, vec::Vec};
use core::time::Duration;

/// Less data is no transfer, and is quick to fetch.
pub(super) const TRANSFER_BYTES: usize = 16 << 10;
/// A transfer is slow if a message is still missing this long after its sender announced it.
const LAG: Duration = Duration::from_millis(300);
/// A transfer has failed if nothing has arrived for this long.
const SILENCE: Duration = Duration::from_secs(10);

/// The transfers from the other members to this one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfers {
    /// By the position of the sender.
    senders: Vec<Transfer>,
    /// Whether any transfer was slow at the last check.
    pub(super) are_slow: bool,
}

/// The period during which messages of one sender are missing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Transfer {
    /// The bytes that have arrived.
    bytes: usize,
    /// The last change of `bytes` that a check has seen.
    progress: (usize, Time),
    /// A sequence that was missing, and since when.
    awaited: (u64, Time),
    is_slow: bool,
}

impl Transfers {
    pub(super) fn new(members: usize) -> Self {
        Self { senders: vec![Transfer::default(); members], are_slow: false }
    }

    pub(super) fn on_data(&mut self, sender: usize, bytes: usize) {
        let transfer = &mut self.senders[sender];
        transfer.bytes = transfer.bytes.wrapping_add(bytes);
    }

    pub(super) fn on_link_down(&mut self, sender: usize) {
        self.senders[sender] = Transfer::default();
    }

    pub(super) fn check(&mut self, streams: &[Stream], now: Time) {
        for (transfer, stream) in self.senders.iter_mut().zip(streams) {
            if !transfer.continues(stream, now) {
                *transfer = Transfer::default();
            }
        }
        self.are_slow = self.senders.iter().any(|transfer| transfer.is_slow);
    }
}

impl Transfer {
    /// Notes the progress. Returns false if the transfer is complete or has failed.
    fn continues(&mut self, stream: &Stream, now: Time) -> bool {
        if self.bytes != self.progress.0 {
            self.progress = (self.bytes, now);
        }
        if !stream.is_incomplete() || self.bytes == 0 || now.since(self.progress.1) >= SILENCE {
            return false;
        }

        if stream.received() >= self.awaited.0 {
            self.awaited = (stream.last_known(), now);
        }
        self.is_slow |= self.bytes >= TRANSFER_BYTES && now.since(self.awaited.1) >= LAG;
        true
    }
}
