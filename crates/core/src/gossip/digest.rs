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

/// Describes streams, in messages of limited size. With `answer`, the last one asks for an answer.
pub(super) fn send_digest<'a>(
    to: &[NodeId],
    streams: impl Iterator<Item = (Origin, &'a SequenceSet)>,
    answer: bool,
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

    if !part.is_empty() {
        send(to, Message::Digest { have: part, answer }, cx);
    }
}
