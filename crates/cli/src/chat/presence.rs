//! The participants of a chat: who is there, and who has come or gone.

use crate::{report::MemberLine, screen::sanitize};
use roundelay_program::output::PeerState;
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Left,
    WentOffline,
    Joined,
}

/// The states by sanitized name. Empty until the agent has answered.
#[derive(Default)]
pub(super) struct Presence(BTreeMap<String, PeerState>);

impl Presence {
    pub(super) fn of(members: &[MemberLine]) -> Self {
        Self(members.iter().map(|line| (sanitize(&line.name), line.state)).collect())
    }

    pub(super) fn is_unknown(&self) -> bool {
        self.0.is_empty()
    }

    /// All participants: those that are there come first, and p2 precedes p10.
    pub(super) fn sorted(&self) -> Vec<(&str, PeerState)> {
        let mut all: Vec<_> = self.0.iter().map(|(name, state)| (name.as_str(), *state)).collect();
        all.sort_by_key(|(name, state)| (!is_there(*state), name.len()));
        all
    }

    /// The participants that have come or gone since `before`.
    pub(super) fn changes(&self, before: &Self) -> BTreeMap<Change, Vec<String>> {
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        if before.is_unknown() {
            return changes;
        }

        for name in self.0.keys().filter(|name| self.has(name) && !before.has(name)) {
            changes.entry(Change::Joined).or_default().push(name.clone());
        }
        for name in before.0.keys().filter(|name| before.has(name) && !self.has(name)) {
            let is_down = self.0.get(name) == Some(&PeerState::Down);
            let change = if is_down { Change::WentOffline } else { Change::Left };
            changes.entry(change).or_default().push(name.clone());
        }
        changes
    }

    fn has(&self, name: &str) -> bool {
        self.0.get(name).copied().is_some_and(is_there)
    }
}

/// A silent participant is still there: it usually answers again in a moment.
fn is_there(state: PeerState) -> bool {
    matches!(state, PeerState::Up | PeerState::Suspect)
}
