//! Exponential back-off, for all crates of Roundelay.

use std::time::Duration;
use tokio::time::sleep;

/// A pause that doubles up to a maximum.
#[derive(Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    pause: Duration,
}

impl Backoff {
    /// Begins with the pause `first`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        assert!(!first.is_zero(), "a pause of zero would never grow");
        Self { first, max, pause: first }
    }

    /// Returns the current pause.
    pub fn pause(&self) -> Duration {
        self.pause
    }

    /// Sleeps for the current pause, and then doubles it. A cancelled wait changes nothing.
    pub async fn wait(&mut self) {
        sleep(self.pause).await;
        self.grow();
    }

    /// Doubles the pause, for a caller that waits by itself.
    pub fn grow(&mut self) {
        self.pause = self.max.min(2 * self.pause);
    }

    /// Returns to the first pause.
    pub fn reset(&mut self) {
        self.pause = self.first;
    }

    /// Changes the maximum of the pauses after the current one.
    pub fn set_max(&mut self, max: Duration) {
        self.max = max;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn pause_doubles_up_to_the_maximum() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));

        for seconds in [1, 2, 4, 5, 5] {
            let started = Instant::now();
            backoff.wait().await;
            assert_eq!(started.elapsed().as_secs(), seconds);
        }

        backoff.reset();
        assert_eq!(backoff.pause().as_secs(), 1);
    }
}
