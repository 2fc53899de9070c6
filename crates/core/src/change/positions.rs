//! Sets of members, with one bit for each position of a view.

/// All positions of a view with `n` members.
pub(super) fn all(n: usize) -> u64 {
    u64::MAX >> (64 - n)
}

pub(super) fn contains(set: u64, position: usize) -> bool {
    set >> position & 1 == 1
}

/// The positions of a set in ascending order.
pub(super) fn each(set: u64) -> impl Iterator<Item = usize> {
    (0..64 - set.leading_zeros() as usize).filter(move |position| contains(set, *position))
}

/// The positions of a set that meet a condition.
pub(super) fn select(set: u64, condition: impl Fn(usize) -> bool) -> u64 {
    each(set).filter(|position| condition(*position)).map(|position| 1 << position).sum()
}
