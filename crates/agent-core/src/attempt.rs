//! The identity of a request for a lock, which its client chooses before it sends anything.
//!
//! An answer can be lost after the group has stored the hold. The id of that hold follows from the attempt, so the next
//! attempt can release it (L16). Each attempt has an id of its own, or a late release could end the hold of the next one.

use roundelay_core::holds::HoldId;

/// One attempt of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// A random number that all attempts share.
    pub request: u64,
    /// The number of earlier attempts.
    pub number: u32,
}

/// The ids from `first` to `first + further`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldIds {
    /// The first id.
    pub first: HoldId,
    /// The number of ids after it.
    pub further: u32,
}

impl Attempt {
    /// Returns the id for the first take of this attempt.
    pub fn hold(self) -> HoldId {
        HoldId(self.request.wrapping_add(self.number.into()))
    }

    /// Returns the holds that the earlier attempts may have left.
    pub fn abandoned(self) -> Option<HoldIds> {
        Some(HoldIds { first: HoldId(self.request), further: self.number.checked_sub(1)? })
    }
}

impl HoldIds {
    /// Returns whether an id is one of these.
    pub fn contains(self, id: HoldId) -> bool {
        id.0.wrapping_sub(self.first.0) <= self.further.into()
    }
}

impl From<HoldId> for HoldIds {
    fn from(first: HoldId) -> Self {
        Self { first, further: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_abandons_only_earlier_holds() {
        let attempt = |number| Attempt { request: u64::MAX, number };
        assert_eq!(attempt(0).abandoned(), None);

        let abandoned = attempt(2).abandoned().unwrap();
        assert_eq!(
            [0, 1, 2, 3].map(|it| abandoned.contains(attempt(it).hold())),
            [true, true, false, false]
        );
        assert!(!abandoned.contains(HoldId(u64::MAX - 1)));
    }
}
