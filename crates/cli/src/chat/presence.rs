//! The participants of a chat, and their comings and goings. `presence.js` of the dashboard has the
//! same rules.

use crate::{
    report::{MemberLine, Role},
    screen::sanitize,
};
use roundelay_program::output::PeerState;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Online,
    Silent,
    /// The participant may be running, but the group works without it.
    Outside,
    Offline,
    Left,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Left,
    WentOffline,
    /// From here on, two ticks do not include this former member.
    Removed,
    Back,
    Joined,
}

#[derive(Clone, Copy)]
struct Participant {
    standing: Standing,
    is_member: bool,
}

/// A participant that the agent does not list.
const UNLISTED: Participant = Participant { standing: Standing::Left, is_member: false };

/// All names are sanitized.
#[derive(Default)]
pub(super) struct Presence {
    /// Empty until the agent has answered.
    now: BTreeMap<String, Participant>,
    /// The last list whose changes were reported.
    reported: BTreeMap<String, Participant>,
    /// The participants that were reported as offline or removed, and have not come back.
    missed: BTreeSet<String>,
}

impl Presence {
    pub(super) fn is_unknown(&self) -> bool {
        self.now.is_empty()
    }

    /// All participants: those that are there come first, and p2 precedes p10.
    pub(super) fn sorted(&self) -> Vec<(&str, Standing)> {
        let mut all: Vec<_> = self.now.iter().map(|(name, it)| (&**name, it.standing)).collect();
        all.sort_by_key(|(name, standing)| (!standing.is_there(), name.len()));
        all
    }

    /// Takes a new list, and returns the participants that have come or gone.
    pub(super) fn update(
        &mut self,
        members: &[MemberLine],
        unheard: &[String],
    ) -> BTreeMap<Change, Vec<String>> {
        let participant = |line: &MemberLine| Participant::of(line, unheard.contains(&line.name));
        self.now = members.iter().map(|line| (sanitize(&line.name), participant(line))).collect();
        if self.reported.is_empty() {
            self.reported = self.now.clone();
        }

        // An agent without a group cannot tell who has left it.
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        if !self.now.values().any(|it| it.standing.is_there()) {
            return changes;
        }

        for name in self.now.keys().chain(self.reported.keys()).collect::<BTreeSet<_>>() {
            let before = self.reported.get(name).unwrap_or(&UNLISTED);
            for mut change in self.now.get(name).unwrap_or(&UNLISTED).changes_since(*before) {
                match change {
                    Change::Joined if self.missed.remove(name) => change = Change::Back,
                    Change::WentOffline | Change::Removed => _ = self.missed.insert(name.clone()),
                    _ => {}
                }
                changes.entry(change).or_default().push(name.clone());
            }
        }

        self.reported = self.now.clone();
        self.missed.retain(|name| self.now.contains_key(name));
        changes
    }
}

impl Standing {
    /// A silent participant is still there: it usually answers again in a moment.
    fn is_there(self) -> bool {
        matches!(self, Self::Online | Self::Silent)
    }
}

impl Participant {
    fn of(line: &MemberLine, is_unheard: bool) -> Self {
        let standing = match line.state {
            PeerState::Left => Standing::Left,
            PeerState::Down => Standing::Offline,
            _ if line.role == Role::Outside => Standing::Outside,
            PeerState::Suspect => Standing::Silent,
            // A member that was restarted without its data is connected, but does not know the group.
            PeerState::Up if is_unheard => Standing::Outside,
            PeerState::Up => Standing::Online,
        };
        Self { standing, is_member: line.role == Role::Member }
    }

    fn changes_since(self, before: Self) -> impl Iterator<Item = Change> {
        let was_there = before.standing.is_there();
        let has_left = was_there && self.standing == Standing::Left;
        // A member that becomes an observer stays in the chat.
        let is_out = !self.is_member && self.standing != Standing::Online;
        let was_in = before.is_member && before.standing != Standing::Left;

        let changes = [
            (Change::Left, has_left),
            (Change::WentOffline, was_there && self.standing == Standing::Offline),
            (Change::Removed, was_in && is_out && !has_left),
            (Change::Joined, !was_there && self.standing.is_there()),
        ];
        changes.into_iter().filter_map(|(change, applies)| applies.then_some(change))
    }
}
