//! The arrival times of the last messages, to the minute. A time for each message would cost too much memory.

use std::collections::VecDeque;

const MINUTE_MS: u64 = 60_000;
/// The most minutes with messages. A new page gets fewer messages than this.
const MINUTES_MAX: usize = 256;

/// The first position of each minute, and the beginning of that minute in milliseconds since 1970.
#[derive(Default)]
pub(super) struct Arrivals(VecDeque<(u64, u64)>);

impl Arrivals {
    /// Notes that the messages from this position on arrive now.
    pub(super) fn note(&mut self, position: u64, now_ms: u64) {
        // A new group uses the positions again.
        self.0.truncate(self.0.partition_point(|(first, _)| *first < position));

        let minute_ms = now_ms - now_ms % MINUTE_MS;
        if self.0.back().is_none_or(|(_, last_ms)| *last_ms != minute_ms) {
            self.0.push_back((position, minute_ms));
        }
        if self.0.len() > MINUTES_MAX {
            self.0.pop_front();
        }
    }

    pub(super) fn minute_ms(&self, position: u64) -> Option<u64> {
        self.0.iter().rfind(|(first, _)| *first <= position).map(|(_, minute_ms)| *minute_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_keeps_the_minute_of_its_arrival() {
        let mut arrivals = Arrivals::default();
        for (position, now_ms) in [(2, 61_000), (3, 62_000), (5, 185_000)] {
            arrivals.note(position, now_ms);
        }
        assert_eq!([1, 4, 5].map(|it| arrivals.minute_ms(it)), [None, Some(60_000), Some(180_000)]);

        arrivals.note(1, 240_000);
        assert_eq!(arrivals.minute_ms(5), Some(240_000));
    }
}
