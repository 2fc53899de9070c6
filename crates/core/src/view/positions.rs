//! Sets of members, with one bit for each position of a view or of the bootstrap list.

/// The set of all `n` members.
pub(crate) fn all(n: usize) -> u64 {
    u64::MAX >> (64 - n)
}

/// The set of these positions.
pub(crate) fn set_of(positions: impl IntoIterator<Item = usize>) -> u64 {
    positions.into_iter().fold(0, |set, position| set | 1 << position)
}

pub(crate) fn contains(set: u64, position: usize) -> bool {
    set >> position & 1 == 1
}

/// The positions of a set in ascending order.
pub(crate) fn each(set: u64) -> impl Iterator<Item = usize> {
    (0..64 - set.leading_zeros() as usize).filter(move |position| contains(set, *position))
}

/// The positions of a set that meet a condition.
pub(crate) fn select(set: u64, condition: impl Fn(usize) -> bool) -> u64 {
    set_of(each(set).filter(|position| condition(*position)))
}
