//! The sets of voters that can end a view, or renew a lease in it.

/// The position that stands for the witness in a set of voters. Only a view of two has a witness.
pub(crate) const WITNESS: usize = 2;

/// The voters of a view: its members, and its witness if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Quorum {
    voters: usize,
}

impl Quorum {
    pub(crate) fn new(members: usize, has_witness: bool) -> Self {
        Self { voters: members + usize::from(has_witness) }
    }

    pub(crate) fn voters(self) -> usize {
        self.voters
    }

    /// Whether the voters at these positions are more than half, or half including the first one. With a witness there
    /// are three voters, so there is no tie (W1).
    pub(crate) fn is_reached(self, positions: u64) -> bool {
        let twice = 2 * positions.count_ones() as usize;
        let has_first_member = positions & 1 == 1;
        twice > self.voters || (twice == self.voters && has_first_member)
    }
}
