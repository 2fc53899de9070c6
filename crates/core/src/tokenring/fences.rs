//! Fencing tokens: numbers that grow with every grant of a lock (H10).

use crate::{id::mix64, view::View};

/// The low bits of a fence count the grants of a view. The high bits are the number of the view.
pub(super) const SEQUENCE_BITS: u32 = 40;

/// Returns the first view whose fences are all larger than this one (H10).
pub const fn first_view_above(fence: u64) -> u64 {
    fence.div_ceil(1 << SEQUENCE_BITS) + 1
}

/// Returns the fence of the grant with this sequence in a view.
pub(super) const fn fence_of(view: u64, sequence: u64) -> u64 {
    (view - 1) << SEQUENCE_BITS | sequence
}

/// Returns the sequence before the first grant of a view.
///
/// View 1 begins with fence 1. Each later view begins at a number that depends on its members. After a
/// recovery without a quorum, or from an old copy of a disk, two groups may have views of the same number. Their
/// instances differ, so a resource that checks fences can tell their grants apart.
pub(super) fn first_sequence(view: &View) -> u64 {
    if view.number == 1 {
        return 0;
    }

    let instances = view.members.iter().map(|member| member.life.0);
    let hash = instances.fold(mix64(view.number), |hash, instance| {
        mix64(mix64(hash ^ instance as u64) ^ (instance >> 64) as u64)
    });

    // Half of the sequences of a view are left for its grants.
    hash >> (u64::BITS - SEQUENCE_BITS + 1)
}

/// Returns which grant of a lock in `view` got this fence, counted from 1. None if another view gave it.
pub fn grant_number(view: &View, fence: u64) -> Option<u64> {
    let granted_in = (fence >> SEQUENCE_BITS) + 1;
    if granted_in != view.number {
        return None;
    }

    let sequence = fence & ((1 << SEQUENCE_BITS) - 1);
    sequence.checked_sub(first_sequence(view))
}

/// Returns the first fence that a lock has in a view.
#[cfg(test)]
pub(crate) fn first_fence(view: &View) -> u64 {
    fence_of(view.number, first_sequence(view) + 1)
}
