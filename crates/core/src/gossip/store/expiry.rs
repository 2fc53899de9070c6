//! Drops the rumors that are too old, or for which there is no room.

use super::{INDEX_BYTES, Origin, Rumor, Store, cost};
use crate::time::Time;
use core::time::Duration;

impl Store {
    /// Drops rumors that are too old or exceed the size limit, oldest first.
    pub(crate) fn expire(&mut self, now: Time) {
        if self.is_within_limit() && now < self.expires_at {
            return;
        }

        let left = self.expire_droppable(now);
        let left_in_reserve = self.expire_reserve(now).unwrap_or(Duration::MAX);
        self.expires_at = left.map_or(Time::ZERO, |left| now + left.min(left_in_reserve));
    }

    /// Returns the time until the oldest remaining rumor expires.
    fn expire_droppable(&mut self, now: Time) -> Option<Duration> {
        loop {
            let (origin, sequence) = *self.droppable.front()?;
            let retained = &self.streams[&origin].retained[&sequence];
            let left = self.age_max.saturating_sub(retained.age(now));
            if !left.is_zero() && self.is_within_limit() {
                return Some(left);
            }

            self.droppable.pop_front();
            if left.is_zero() || !self.reserve.admit(&retained.rumor) {
                self.drop_rumor(origin, sequence);
            }
        }
    }

    /// Like [`Self::expire_droppable`], for the reserve.
    fn expire_reserve(&mut self, now: Time) -> Option<Duration> {
        loop {
            let (origin, sequence) = self.reserve.oldest()?;
            let retained = &self.streams[&origin].retained[&sequence];
            let left = self.age_max.saturating_sub(retained.age(now));
            let memory = self.reserve.bytes + self.reserve.len() * INDEX_BYTES;
            if !left.is_zero() && memory <= self.reserve.bytes_max {
                return Some(left);
            }

            self.reserve.remove_oldest();
            self.drop_rumor(origin, sequence);
        }
    }

    fn drop_rumor(&mut self, origin: Origin, sequence: u64) {
        let stream = self.streams.get_mut(&origin).expect("its stream is known");
        let retained = stream.retained.remove(&sequence).expect("listed rumors are retained");
        self.note_dropped(&retained.rumor);
    }

    pub(super) fn note_dropped(&mut self, rumor: &Rumor) {
        self.retained -= rumor.count() as usize;
        self.retained_blocks -= 1;
        self.retained_bytes -= cost(rumor);
        self.reserve.note_dropped(rumor);
    }

    fn is_within_limit(&self) -> bool {
        let blocks = self.retained_blocks - self.reserve.len();
        Self::memory(blocks, self.retained_bytes - self.reserve.bytes) <= self.bytes_max
    }
}
