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
    /// The received messages and the buffered bytes, and when they last changed.
    progress: ((u64, usize), Time),
    /// A sequence that was missing, and since when.
    awaited: (u64, Time),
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
        for (transfer, stream) in self.senders.iter_mut().zip(streams) {
            transfer.take_if(|transfer| !transfer.continues(stream, now));
            if transfer.is_none() && stream.incomplete_bytes() >= TRANSFER_BYTES {
                let (progress, awaited) = ((progress(stream), now), (stream.last_known(), now));
                *transfer = Some(Transfer { progress, awaited, is_slow: false });
            }
        }
        self.are_slow = self.senders.iter().flatten().any(|transfer| transfer.is_slow);
    }
}

impl Transfer {
    /// Notes the progress. Returns false if the transfer is complete or has failed.
    fn continues(&mut self, stream: &Stream, now: Time) -> bool {
        if stream.received() >= self.awaited.0 {
            self.awaited = (stream.last_known(), now);
        }

        // Only progress makes a transfer slow, so nobody waits for a sender that has failed.
        if progress(stream) != self.progress.0 {
            self.progress = (progress(stream), now);
            self.is_slow |= now.since(self.awaited.1) >= LAG;
        }
        stream.is_incomplete() && now.since(self.progress.1) < SILENCE
    }
}

fn progress(stream: &Stream) -> (u64, usize) {
    (stream.received(), stream.buffered_bytes())
}
