//! Digests, which describe the rumors that a node has.

use super::{
    Message, Origin,
    effects::{Cx, send},
    sequences::SequenceSet,
};
use crate::{id::NodeId, mutation::Mutation};
use alloc::vec::Vec;

/// Maximum number of entries (streams and ranges) in a digest.
pub(super) const DIGEST_ENTRIES: usize = 1024;

/// The reason for a digest, which determines its last message.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    /// Describes some streams, and says nothing about the others.
    Announcement,
    /// Describes all streams, and asks what the receiver has beyond them.
    Question,
    /// Describes every stream that may be incomplete at the receiver.
    Answer,
}

/// Describes streams, in messages of limited size.
pub(super) fn send_digest<'a>(
    to: &[NodeId],
    streams: impl Iterator<Item = (Origin, &'a SequenceSet)>,
    purpose: Purpose,
    cx: &mut Cx<'_>,
) {
    let mut part = Vec::new();
    let mut entries = 0;

    for (origin, sequences) in streams {
        // A digest names the gaps. If B has rumors 1 and 3 and claimed everything up to 3, its
        // neighbours would see no reason to offer 2, and the origin would count 2 as confirmed.
        let mut have = sequences.to_have(origin);
        if cx.has(Mutation::DigestsHideGaps) {
            have.up_to = have.beyond.pop().map_or(have.up_to, |(_, last)| last + 1);
            have.beyond.clear();
        }

        let size = 1 + have.beyond.len();
        if entries > 0 && entries + size > DIGEST_ENTRIES {
            let have = core::mem::take(&mut part);
            send(to, Message::Digest { have, answer: false }, cx);
            entries = 0;
        }

        entries += size;
        part.push(have);
    }

    // A comparison needs even an empty digest. A node that has just started would otherwise ask
    // for nothing, and one whose neighbour has no news could not tell that it has caught up.
    let last = match purpose {
        Purpose::Announcement if part.is_empty() => return,
        Purpose::Announcement => Message::Digest { have: part, answer: false },
        Purpose::Question => Message::Digest { have: part, answer: true },
        Purpose::Answer => Message::Difference(part),
    };
    send(to, last, cx);
}
