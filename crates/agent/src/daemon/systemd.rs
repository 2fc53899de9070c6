//! Notifies the service manager (`sd_notify(3)`), if one has started the agent.

use super::health::Health;
use crate::log::TARGET;
use sd_notify::NotifyState;
use std::{future::pending, sync::Arc, time::Duration};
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
/// agent. `health` is None while the agent has no node yet.
pub(super) async fn watchdog(health: Option<Arc<Health>>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return pending().await };
    // sd_watchdog_enabled(3) recommends half of the limit.
    let mut ticks = interval((limit / 2).max(Duration::from_millis(1)));
    loop {
        ticks.tick().await;
        let alive = match &health {
            Some(health) => health.is_alive().await,
            None => Ok(()),
        };
        match alive {
            Ok(()) => notify(&[NotifyState::Watchdog]),
            Err(why) => {
                tracing::warn!(target: TARGET, "no watchdog signal for the service manager: {why}");
            }
        }
    }
}
