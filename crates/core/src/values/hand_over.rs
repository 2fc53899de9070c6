//! Tracks which values of a leaving node another node has promised to keep (K8).

/// The state of a node that is about to leave.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct HandOver {
    /// The changes up to this number need another node. Later ones are the duty of their sources.
    pub(super) end: u64,
    /// A peer has saved the changes up to this number, and was not leaving then. It hands them over in turn.
    pub(super) kept: u64,
}

impl HandOver {
    pub(super) fn is_kept(&self) -> bool {
        self.kept >= self.end
    }
}
