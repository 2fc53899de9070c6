//! Notifies the service manager (`sd_notify(3)`), if one has started the agent.

use crate::log::TARGET;
use sd_notify::NotifyState;
use std::{future::pending, time::Duration};
use tokio::time::interval;

pub(super) fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(target: TARGET, %error, "cannot notify the service manager");
    }
}

/// Sets the text that `systemctl status` shows.
pub(super) fn set_status(text: &str) {
    notify(&[NotifyState::Status(text)]);
}

/// Sends the watchdog signal while the agent is alive. Without it, the service manager restarts the
/// agent.
pub(super) async fn watchdog(is_alive: impl AsyncFn() -> Result<(), &'static str>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return pending().await };
    // sd_watchdog_enabled(3) recommends half of the limit.
    let mut ticks = interval((limit / 2).max(Duration::from_millis(1)));
    loop {
        ticks.tick().await;
        match is_alive().await {
            Ok(()) => notify(&[NotifyState::Watchdog]),
            Err(why) => {
                tracing::warn!(target: TARGET, "no watchdog signal for the service manager: {why}");
            }
        }
    }
}
