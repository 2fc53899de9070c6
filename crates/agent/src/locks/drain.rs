//! Draining: the agent grants no more locks, and leaves when its clients have released theirs.

use super::grants::Grants;
use crate::systemd;
use futures_util::{Stream, StreamExt as _, future::OptionFuture, stream};
use roundelay_client::api::v1;
use roundelay_program::{
    Shutdown,
    output::{DrainLine, Output, Report},
};
use sd_notify::NotifyState;
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

/// The most locks that a report names.
const NAMES_MAX: usize = 100;
/// The interval between checks for a change to report.
const POLL: Duration = Duration::from_millis(200);
/// Caps the time limit, so that the deadline cannot overflow.
const LIMIT_MAX: Duration = Duration::from_hours(365 * 24);
/// The time to leave the group after the commands have ended, with a margin.
const LEAVE_TIME: Duration = Duration::from_secs(10);

/// Whether the agent drains, and until when.
pub(crate) struct Drain {
    grants: Arc<Grants>,
    shutdown: Shutdown,
    deadline: watch::Sender<Option<Instant>>,
}

impl Drain {
    pub(crate) fn new(grants: Arc<Grants>, shutdown: Shutdown) -> Self {
        Self { grants, shutdown, deadline: watch::Sender::new(None) }
    }

    /// Starts to drain, or changes the time limit.
    pub(crate) fn start(self: &Arc<Self>, limit: Duration) {
        let deadline = Instant::now() + limit.min(LIMIT_MAX);
        let was_active = self.deadline.send_replace(Some(deadline)).is_some();
        if !was_active {
            tokio::spawn(Arc::clone(self).leave_when_done());
        }
    }

    pub(crate) fn is_active(&self) -> bool {
        self.deadline.borrow().is_some()
    }

    /// Waits until the agent drains.
    pub(crate) async fn started(&self) {
        let _ = self.deadline.subscribe().wait_for(Option::is_some).await;
    }

    /// The locks that the agent waits for, or None if it does not drain.
    pub(crate) fn status(&self) -> Option<v1::Draining> {
        let left = (*self.deadline.borrow())?.saturating_duration_since(Instant::now());
        let locks = self.grants.names().iter().take(NAMES_MAX).map(ToString::to_string).collect();
        Some(v1::Draining { locks, left_ms: left.as_millis() as u64 })
    }

    /// Yields the status when the held locks or the deadline change, and when the deadline passes.
    pub(crate) fn changes(self: Arc<Self>) -> impl Stream<Item = v1::Draining> {
        stream::unfold((self, None), |(drain, reported)| async move {
            drain.started().await;
            loop {
                let status = drain.status()?;
                let deadline = (*drain.deadline.borrow())?;
                let now = Some((status.locks.clone(), deadline, status.left_ms == 0));
                if now != reported && !status.locks.is_empty() {
                    return Some((status, (drain, now)));
                }

                match status.left_ms {
                    0 => sleep(POLL).await,
                    _ => sleep_until(deadline.min(Instant::now() + POLL)).await,
                }
            }
        })
    }

    /// Reports the progress of a drain to the log and the service manager. With a `limit`, SIGTERM
    /// starts a drain instead of stopping the commands. Never returns.
    pub(crate) async fn supervise(self: Arc<Self>, limit: Option<Duration>, output: Output) {
        let mut signals = limit.map(|_| self.shutdown.intercept_sigterm());
        let mut changes = pin!(Arc::clone(&self).changes());

        loop {
            let status = tokio::select! {
                            Some(_) = OptionFuture::from(signals.as_mut().map(watch::Receiver::changed)) => {
            if let Some(limit) = limit && !self.is_active() {
            self.start(limit);
            }
                                self.status().unwrap_or_default()
                            }
                            Some(status) = changes.next() => {
                                // A drain that was requested in another way survives SIGTERM, too.
                                signals.get_or_insert_with(|| self.shutdown.intercept_sigterm());

                                let line = DrainLine::from(status.clone());
                                systemd::set_status(&line.to_string());
                                output.report(Report::Draining(line)).await;
                                status
                            }
                        };
            extend_stop_timeout(Duration::from_millis(status.left_ms));
        }
    }

    async fn leave_when_done(self: Arc<Self>) {
        let mut deadline = self.deadline.subscribe();
        loop {
            let end = deadline.borrow_and_update().expect("a drain is never cancelled");
            tokio::select! {
                () = self.grants.all_released() => break,
                () = sleep_until(end) => break,
                _ = deadline.changed() => {}
            }
        }

        self.shutdown.request();
    }
}

/// Asks the service manager to let the agent wait this long for commands, and then leave its group.
pub(crate) fn extend_stop_timeout(wait: Duration) {
    // `NotifyState::ExtendTimeoutUsec` has only 32 bits, which are 71 minutes.
    let extension = format!("EXTEND_TIMEOUT_USEC={}", (wait + LEAVE_TIME).as_micros());
    systemd::notify(&[NotifyState::Custom(&extension)]);
}
