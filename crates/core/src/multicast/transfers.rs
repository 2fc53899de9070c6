//! Detects messages that take long to arrive. A view change waits for them (V10), because members
//! cannot renew their leases while they fetch a cut. Safety does not depend on this file.

use super::stream::Stream;
use crate::time::Time;
use alloc::{vec, vec::Vec};
use core::time::Duration;

/// Less data is no transfer, and is quick to fetch.
pub(super) const TRANSFER_BYTES: usize = 16 << 10;
/// A transfer is slow if a message is still arriving after this time.
const LAG: Duration = Duration::from_millis(200);
/// A transfer has failed if nothing has arrived for this long.
const SILENCE: Duration = Duration::from_secs(10);

/// The transfers from the other members to this one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfers {
    /// By the position of the sender.
    senders: Vec<Option<Transfer>>,
    /// Whether any transfer was slow at the last check.
    pub(super) are_slow: bool,
}

/// A period during which much data of one sender is missing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Transfer {
    /// The last received sequence and the buffered bytes.
    progress: (u64, usize),
    /// The time when `progress` last changed.
    progressed: Time,
    /// A sequence that was missing.
    awaited: u64,
    awaited_since: Time,
    is_slow: bool,
}

impl Transfers {
    pub(super) fn new(members: usize) -> Self {
        Self { senders: vec![None; members], are_slow: false }
    }

    pub(super) fn on_link_down(&mut self, sender: usize) {
        self.senders[sender] = None;
    }

    pub(super) fn check(&mut self, streams: &[Stream], now: Time) {
        for (slot, stream) in self.senders.iter_mut().zip(streams) {
            if let Some(transfer) = slot {
                transfer.note_progress(stream, now);
                if transfer.has_ended(stream, now) {
                    *slot = None;
                }
            }

            if slot.is_none() && stream.incomplete_bytes() >= TRANSFER_BYTES {
                *slot = Some(Transfer::new(stream, now));
            }
        }

        self.are_slow = self.senders.iter().flatten().any(|transfer| transfer.is_slow);
    }
}

impl Transfer {
    fn new(stream: &Stream, now: Time) -> Self {
        Self {
            progress: progress(stream),
            progressed: now,
            awaited: stream.last_known(),
            awaited_since: now,
            is_slow: false,
        }
    }

    fn note_progress(&mut self, stream: &Stream, now: Time) {
        if stream.received() >= self.awaited {
            self.awaited = stream.last_known();
            self.awaited_since = now;
        }

        // Only progress makes a transfer slow, so nobody waits for a sender that has failed.
        if progress(stream) != self.progress {
            self.progress = progress(stream);
            self.progressed = now;
            self.is_slow |= now.since(self.awaited_since) >= LAG;
        }
    }

    /// Whether the transfer is complete or has failed.
    fn has_ended(&self, stream: &Stream, now: Time) -> bool {
        !stream.is_incomplete() || now.since(self.progressed) >= SILENCE
    }
}

fn progress(stream: &Stream) -> (u64, usize) {
    (stream.received(), stream.buffered_bytes())
}
