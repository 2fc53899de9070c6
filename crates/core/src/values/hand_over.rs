//! Tracks which values of a leaving node another node has promised to keep (K8).

/// The state of a node that is about to leave.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct HandOver {
    /// The changes up to this number need another node. Later ones are the duty of their sources.
    pub(super) end: u64,
    /// A peer has saved the changes up to this number, and was not leaving then. It hands them over in turn.
    pub(super) kept: u64,
    /// Whether a peer has promised anything, which shows that this node is not cut off from those that stay.
    pub(super) has_promise: bool,
    /// Whether this node stores rumors. It then needs a promise even without values.
    pub(super) has_rumors: bool,
    /// The number of requests for values that this node has answered.
    pub(super) served: u64,
}

impl HandOver {
    pub(super) fn is_kept(&self) -> bool {
        self.kept >= self.end && (self.has_promise || !self.has_rumors)
    }
}
