//! The ids of the last ordered messages, by which an agent recognizes a repetition.

use foldhash::fast::RandomState;
use roundelay::{MessageId, host::limits::ordered_messages};
use std::collections::{HashMap, VecDeque, hash_map::Entry};

const WINDOW_BYTES: u64 = 64 << 20;

/// A message repeats another one only within this many positions, and [`WINDOW_BYTES`] of payload. A member that joins
/// gets as many earlier messages, so all members come to the same result.
pub(crate) fn window() -> u64 {
    ordered_messages() as u64
}

/// The ids that the own node has delivered.
#[derive(Default)]
pub(super) struct Ids {
    /// The positions of the first and the last message with each id.
    positions: HashMap<MessageId, (u64, u64), RandomState>,
    by_age: VecDeque<Seen>,
    /// The size of all payloads so far.
    bytes: u64,
    /// The ids of all messages after this position are known, up to `last`.
    known_after: u64,
    /// The last position that the node has missed, or 0.
    missed: u64,
    pub(super) last: u64,
    /// The position before the current view. The node delivers up to there after it has joined.
    pub(super) view_position: u64,
}

struct Seen {
    id: MessageId,
    position: u64,
    bytes_before: u64,
}

impl Ids {
    pub(super) fn position_of(&self, id: MessageId) -> Option<u64> {
        self.positions.get(&id).map(|(first, _)| *first)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = MessageId> {
        self.positions.keys().copied()
    }

    /// Whether a message within the window is missing.
    pub(super) fn has_gap(&self) -> bool {
        self.missed > self.last.saturating_sub(window())
    }

    /// Whether this knows the id of each message after this position.
    pub(super) fn is_complete_after(&self, position: u64) -> bool {
        (self.known_after..=self.last).contains(&position)
    }

    /// Notes the next message. If it is a repetition, returns the position of the first one.
    pub(super) fn add(
        &mut self,
        position: u64,
        id: Option<MessageId>,
        bytes: usize,
    ) -> Option<u64> {
        if position != self.last + 1 {
            self.skip_to(position - 1);
        }

        // A copy renews its id, because a member that has joined may know only the copy.
        let first = id.map(|id| {
            self.by_age.push_back(Seen { id, position, bytes_before: self.bytes });
            let (first, last) = self.positions.entry(id).or_insert((position, position));
            *last = position;
            *first
        });

        self.last = position;
        self.bytes += bytes as u64;
        self.expire();
        first.filter(|first| *first != position)
    }

    /// Continues after a position, although messages up to there are missing.
    pub(super) fn skip_to(&mut self, position: u64) {
        self.known_after = self.known_after.max(position);
        self.missed = position;
        self.last = position;
        self.expire();
    }

    /// Notes that messages up to this position may be lost. Later positions may be used again.
    pub(super) fn note_loss(&mut self, position: u64) {
        while let Some(lost) = self.by_age.pop_back_if(|seen| seen.position > position) {
            self.positions.remove(&lost.id);
        }

        self.known_after = position;
        self.last = self.last.min(position);
    }

    /// Forgets the ids that the next message cannot repeat.
    fn expire(&mut self) {
        let is_old = |seen: &mut Seen| {
            seen.position + window() <= self.last || seen.bytes_before + WINDOW_BYTES < self.bytes
        };

        while let Some(old) = self.by_age.pop_front_if(is_old) {
            self.known_after = self.known_after.max(old.position);
            if let Entry::Occupied(known) = self.positions.entry(old.id)
                && known.get().1 == old.position
            {
                known.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> MessageId {
        MessageId::new("payments", number)
    }

    #[test]
    fn repetition_counts_within_the_window() {
        let mut ids = Ids::default();
        assert_eq!([ids.add(1, Some(id(1)), 0), ids.add(2, Some(id(2)), 0)], [None, None]);
        (3..=window()).for_each(|position| _ = ids.add(position, None, 0));
        assert!(ids.is_complete_after(0));

        assert_eq!(ids.add(window() + 1, Some(id(1)), 0), Some(1));
        assert_eq!(ids.add(window() + 2, Some(id(1)), 0), Some(1));
        assert_eq!(ids.add(window() + 3, Some(id(2)), 0), None);
        assert!(!ids.is_complete_after(1) && ids.is_complete_after(2));
    }

    #[test]
    fn id_ends_with_the_history_of_its_message() {
        let limits = roundelay::Limits::default();
        assert_eq!(window(), limits.history_messages_max as u64);

        let mut ids = Ids::default();
        ids.add(1, Some(id(1)), 1);
        ids.add(2, None, limits.history_bytes_max - 1);
        assert_eq!(ids.position_of(id(1)), Some(1));

        ids.add(3, None, 1);
        assert_eq!(ids.position_of(id(1)), None);
    }

    #[test]
    fn gap_may_hide_an_id() {
        let mut ids = Ids::default();
        ids.add(1, Some(id(1)), 0);
        ids.add(5, Some(id(5)), 0);
        assert_eq!([3, 4, 5, 6].map(|it| ids.is_complete_after(it)), [false, true, true, false]);

        ids.note_loss(4);
        assert_eq!([ids.position_of(id(1)), ids.position_of(id(5))], [Some(1), None]);
    }
}
