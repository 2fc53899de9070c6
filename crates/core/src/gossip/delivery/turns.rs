//! Decides when an origin may ask for the receivers of a rumor, so that its questions fit into the tables of the others.
//!
//! A question takes a place only for a moment. Otherwise rumors whose receivers never answer would keep all places.

use crate::time::Time;
use alloc::collections::BTreeSet;
use core::time::Duration;

/// Maximum number of open questions. Repeated ones get only half of the places, so a new one need not wait for them.
const OPEN_MAX: usize = 1024;

/// How long a question is open, unless its rumor is no longer followed.
const OPEN_TIME: Duration = Duration::from_secs(1);

/// The followed rumors, by their sequence numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Turns {
    /// The open questions, and when they were asked.
    open: BTreeSet<(Time, u64)>,
    /// The rumors that wait for their first question.
    unasked: BTreeSet<u64>,
    /// The newest and the oldest of them alternate, so a burst holds up no later rumor, and none waits for ever.
    took_newest: bool,
    /// All other rumors, and when their next question is due.
    asked: BTreeSet<(Time, u64)>,
}

/// The times of the last question about a rumor, and of the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Turn {
    pub(super) began: Time,
    pub(super) next: Time,
}

impl Turns {
    /// Returns whether the first question about a rumor may leave now. If not, [`Self::take_due`] returns it later.
    pub(super) fn admit(&mut self, sequence: u64, now: Time) -> bool {
        self.close_old(now);

        let has_room = self.unasked.is_empty() && self.open.len() < OPEN_MAX;
        if !has_room {
            self.unasked.insert(sequence);
        }
        has_room
    }

    /// Returns a rumor whose question may leave now.
    pub(super) fn take_due(&mut self, now: Time) -> Option<u64> {
        self.close_old(now);
        if !self.unasked.is_empty() && self.open.len() < OPEN_MAX {
            self.took_newest = !self.took_newest;
            let unasked = &mut self.unasked;
            return if self.took_newest { unasked.pop_last() } else { unasked.pop_first() };
        }

        let is_due = self.has_room_to_repeat() && self.asked.first()?.0 <= now;
        if is_due { self.asked.pop_first().map(|(_, sequence)| sequence) } else { None }
    }

    pub(super) fn note_asked(&mut self, sequence: u64, turn: Turn) {
        self.open.insert((turn.began, sequence));
        self.asked.insert((turn.next, sequence));
    }

    /// Forgets a rumor, whose last turn was this one.
    pub(super) fn remove(&mut self, sequence: u64, turn: Option<Turn>) {
        if let Some(turn) = turn {
            self.open.remove(&(turn.began, sequence));
            self.asked.remove(&(turn.next, sequence));
        } else {
            self.unasked.remove(&sequence);
        }
    }

    /// When [`Self::take_due`] may return the next rumor.
    pub(super) fn next_due(&self) -> Option<Time> {
        let free_at = self.open.first().map(|(began, _)| *began + OPEN_TIME);
        let has_to_wait = !self.unasked.is_empty() || !self.has_room_to_repeat();

        if has_to_wait { free_at } else { self.asked.first().map(|(next, _)| *next) }
    }

    /// The number of rumors.
    pub(super) fn len(&self) -> usize {
        self.unasked.len() + self.asked.len()
    }

    fn has_room_to_repeat(&self) -> bool {
        self.open.len() < OPEN_MAX / 2
    }

    fn close_old(&mut self, now: Time) {
        while self.open.first().is_some_and(|(began, _)| *began + OPEN_TIME <= now) {
            self.open.pop_first();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rumor_behind_a_burst_gets_the_next_turn() {
        let mut turns = Turns::default();
        let later = Time::ZERO + OPEN_TIME;
        for sequence in 1..=8193 {
            if turns.admit(sequence, Time::ZERO) {
                turns.note_asked(sequence, Turn { began: Time::ZERO, next: later });
            }
        }

        assert_eq!(turns.take_due(Time::ZERO), None);
        assert_eq!(turns.take_due(later), Some(8193));
        assert_eq!(turns.take_due(later), Some(1025));
    }
}
