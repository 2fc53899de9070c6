//! Random messages at random times: a Poisson process.

mod words;

pub use words::Texts;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng};
use roundelay::host::random;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The generator catches up on at most this much delay.
const LAG_MAX: Duration = Duration::from_secs(1);

/// Creates texts at random times.
#[derive(Debug)]
pub struct Generator {
    rng: ChaCha8Rng,
    texts: Texts,
    /// The rate in texts per second and the time of the next text, or `None` while stopped.
    running: Option<(f64, Instant)>,
}

impl Generator {
    /// Creates a generator that starts with this rate, or is stopped.
    pub fn new(rate: Option<f64>, texts: Texts) -> Self {
        Self::seeded(random::number(), rate, texts)
    }

    fn seeded(seed: u64, rate: Option<f64>, texts: Texts) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        let mut generator = Self { rng, texts, running: None };
        if let Some(rate) = rate {
            generator.start(rate);
        }
        generator
    }

    /// Starts, or changes the rate, in texts per second.
    pub fn start(&mut self, rate: f64) {
        let due = Instant::now() + self.gap(rate);
        self.running = Some((rate, due));
    }

    /// Stops the generator. Returns whether it was running.
    pub fn stop(&mut self) -> bool {
        self.running.take().is_some()
    }

    /// Waits for the next text, forever while stopped. Cancel safe.
    pub async fn next(&mut self) -> String {
        let Some((rate, due)) = self.running else {
            return std::future::pending().await;
        };
        sleep_until(due).await;

        // Counts from the due time, not from now: otherwise every delay would lower the rate.
        let earliest = Instant::now().checked_sub(LAG_MAX).unwrap_or(due);
        self.running = Some((rate, due.max(earliest) + self.gap(rate)));

        self.texts.choose(|bound| ((u64::from(self.rng.next_u32()) * bound as u64) >> 32) as usize)
    }

    /// The time between two events of a Poisson process is exponentially distributed.
    fn gap(&mut self, rate: f64) -> Duration {
        let uniform = f64::from(self.rng.next_u32()) / (f64::from(u32::MAX) + 1.0);
        let gap = Duration::try_from_secs_f64(-(1.0 - uniform).ln() / rate);
        gap.unwrap_or(Duration::MAX).min(Duration::from_hours(24))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_exponential() {
        let mut generator = Generator::seeded(7, None, Texts::Plain);
        let count = 20_000;
        let gaps: Vec<f64> = (0..count).map(|_| generator.gap(50.0).as_secs_f64()).collect();

        let count = f64::from(count);
        let mean = gaps.iter().sum::<f64>() / count;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / count;
        assert!((mean * 50.0 - 1.0).abs() < 0.03, "{mean}");
        // Mean and deviation of an exponential distribution are the same.
        assert!((variance.sqrt() / mean - 1.0).abs() < 0.05, "{}", variance.sqrt() / mean);
    }

    #[tokio::test]
    async fn late_timers_keep_the_rate() {
        tokio::time::pause();
        let mut generator = Generator::seeded(1, Some(5000.0), Texts::Plain);
        let until = Instant::now() + Duration::from_secs(2);
        let mut count = 0;
        while Instant::now() < until {
            assert_eq!(generator.next().await.split(' ').count(), 3);
            count += 1;
        }

        assert!((9_500..10_500).contains(&count), "{count}");

        assert!(generator.stop());
        assert!(!generator.stop());
        let wait = Duration::from_mins(1);
        assert!(tokio::time::timeout(wait, generator.next()).await.is_err());
    }
}
