//! Waits for a peer, and waits longer while this node is overloaded (Lifeguard, Dadgar, Phillips and Currey 2018).
//!
//! A node whose timers are late also sends and reads late. If it blamed its peers, it would dial them again, and the
//! handshakes would add to its load.

use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A timer that is this late shows an overload.
const LATE: Duration = Duration::from_millis(100);
/// A wait lasts at most this many times as long as planned.
const ROUNDS_MAX: u32 = 6;

/// Sleeps for this time, and again whenever the timer was late.
pub(super) async fn sleep(time: Duration) {
    for _ in 0..ROUNDS_MAX {
        let due = Instant::now() + time;
        sleep_until(due).await;

        if due.elapsed() < LATE {
            return;
        }
    }
}

/// Returns the output of `work`, or `None` if a [`sleep`] ends first.
pub(super) async fn timeout<F: Future>(time: Duration, work: F) -> Option<F::Output> {
    tokio::select! {
        biased;
        output = work => Some(output),
        () = sleep(time) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use std::pin::pin;
    use tokio::time::advance;

    const TIME: Duration = Duration::from_secs(5);

    #[tokio::test(start_paused = true)]
    async fn only_late_timers_prolong_a_wait() {
        for (late_rounds, expected) in [(0, 1), (2, 3), (100, ROUNDS_MAX)] {
            let mut wait = pin!(sleep(TIME));
            let mut rounds = 0;
            while wait.as_mut().now_or_never().is_none() {
                advance(TIME + if rounds < late_rounds { LATE } else { LATE / 2 }).await;
                rounds += 1;
            }
            assert_eq!(rounds, expected);
        }
    }
}
