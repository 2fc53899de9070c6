//! Drains the agent on SIGTERM, and reports the progress to the log and the service manager.

use super::{drain::Drain, systemd};
use crate::{
    output::{DrainLine, Output, Report},
    shutdown::Shutdown,
};
use futures_util::{StreamExt as _, future::OptionFuture};
use sd_notify::NotifyState;
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::sync::watch;

/// The time to leave the group after a drain, with a margin.
const LEAVE_MS: u64 = 10_000;

/// Never returns. With a `limit`, SIGTERM starts a drain instead of stopping the commands.
pub(super) async fn drain(
    drain: Arc<Drain>,
    limit: Option<Duration>,
    shutdown: Shutdown,
    output: Output,
) {
    let mut signals = limit.map(|_| shutdown.intercept_sigterm());
    let mut changes = pin!(Arc::clone(&drain).changes());
    loop {
        let status = tokio::select! {
            Some(_) = OptionFuture::from(signals.as_mut().map(watch::Receiver::changed)) => {
                if let Some(limit) = limit.filter(|_| !drain.is_active()) {
                    drain.start(limit);
                }
                drain.status().unwrap_or_default()
            }
            Some(status) = changes.next() => {
                // A drain that was requested in another way survives SIGTERM, too.
                signals.get_or_insert_with(|| shutdown.intercept_sigterm());
                let line = DrainLine::from(status.clone());
                systemd::set_status(&line.to_string());
                output.report(Report::Draining(line)).await;
                status
            }
        };
        // `NotifyState::ExtendTimeoutUsec` has only 32 bits, which are 71 minutes.
        let extension = format!("EXTEND_TIMEOUT_USEC={}", (status.left_ms + LEAVE_MS) * 1000);
        systemd::notify(&[NotifyState::Custom(&extension)]);
    }
}
