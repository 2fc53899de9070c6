//! Optional timers and futures, for use as branches of `select!`.

use std::{future::pending, time::Duration};
use tokio::time::{Instant, sleep_until};

/// A timer that expires once. By default it is stopped.
#[derive(Clone, Debug, Default)]
pub struct Timer(Option<Instant>);

impl Timer {
    pub fn after(delay: Duration) -> Self {
        Self(Some(Instant::now() + delay))
    }

    pub fn stop(&mut self) {
        self.0 = None;
    }

    /// Whether the timer has been started, and has not stopped since.
    pub fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Waits until the timer expires, and stops it. A stopped timer waits forever. Cancel safe.
    pub async fn expired(&mut self) {
        let Some(due) = self.0 else { return pending().await };
        sleep_until(due).await;
        self.stop();
    }
}

/// Waits for a future and then clears its slot. An empty slot waits forever. Cancel safe.
pub async fn maybe<F: Future + Unpin>(slot: &mut Option<F>) -> F::Output {
    let Some(future) = slot else { return pending().await };
    let output = future.await;
    *slot = None;
    output
}
