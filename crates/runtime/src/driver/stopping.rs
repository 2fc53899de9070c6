//! Leaves the group, and shuts the node down.

use super::{Driver, Phase, Shutdown, Wakeup};
use crate::{
    error::Failure,
    transport::{LinkEvent, inbound::FromPeer},
};
use roundelay_core::{Input, stack::Command, tokenring};
use std::{future::poll_fn, time::Duration};
use tokio::time::timeout;

/// How long a leaving node waits for earlier requests of the application.
const FINISH_TIMEOUT: Duration = Duration::from_millis(800);
/// How long leaving may take altogether.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the links may take to send what is queued.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// How long all connections may take to close after that.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

impl Driver {
    /// Stops without leaving, unless the node is leaving already.
    pub(super) fn on_stop(&mut self) {
        if self.phase == Phase::Running {
            self.phase = Phase::Stopped;
        }
    }

    pub(super) fn on_leave(&mut self) {
        if self.phase != Phase::Running {
            return;
        }
        self.incoming.sends.close();
        self.incoming.publications.close();
        // All guards become invalid before any of their locks can be granted elsewhere.
        self.shared.lease.stop();
        self.phase = Phase::Finishing(self.now);
    }

    /// Stops the node immediately, because of this failure.
    pub(super) fn stop_now(&mut self, why: Failure) {
        self.phase = Phase::Stopped;
        // Only the first failure is kept.
        let _ = self.shared.failure.set(why);
    }

    /// Fires the timers that are due, and advances the phase.
    pub(super) fn fire_due(&mut self) {
        let now = self.now;
        while let Some(timer) = self.timers.take_due(now) {
            self.check_for_pause();
            self.input(Input::Timer(timer));
        }
        if let Err(error) = self.data_dir.check(now) {
            self.on_storage_error(error);
        }
        match self.phase {
            Phase::Finishing(since)
                if since + FINISH_TIMEOUT <= now || self.has_finished_requests() =>
            {
                if self.has_guards() {
                    // The application may still rely on them, so their locks stay taken until the lease expires.
                    self.command(Command::Lock(tokenring::Command::Abandon));
                }
                self.phase = Phase::Leaving(since);
                self.command(Command::Leave);
            }
            // The time limit begins when the view can change.
            Phase::Leaving(_) if self.node.has_slow_transfers() => self.phase = Phase::Leaving(now),
            Phase::Leaving(since) if since + LEAVE_TIMEOUT <= now => self.phase = Phase::Stopped,
            _ => {}
        }
    }

    /// Returns whether all earlier requests of the application are complete, as far as they can be.
    fn has_finished_requests(&self) -> bool {
        (self.incoming.sends.is_empty() || !self.is_member())
            && self.incoming.publications.is_empty()
            && !self.has_guards()
    }

    /// Returns whether the application has any guards, valid or not.
    fn has_guards(&self) -> bool {
        self.node.lock().is_some_and(|lock| lock.guards().next().is_some())
    }

    /// Sets the alarm for the next deadline.
    pub(super) fn set_alarm(&mut self) {
        let leaving = match self.phase {
            Phase::Finishing(since) => Some(since + FINISH_TIMEOUT),
            Phase::Leaving(since) => Some(since + LEAVE_TIMEOUT),
            Phase::Running | Phase::Stopped => None,
        };
        let others = leaving.into_iter().chain(self.data_dir.deadline());
        if let Some(next) = self.timers.next().into_iter().chain(others).min() {
            self.alarm.set(next);
        }
    }

    /// Sends what is queued, then closes the links, and then all connections.
    pub(super) async fn close(mut self, shutdown: Shutdown) {
        self.flush_recording();
        self.recording = None;
        let Shutdown { listen, listener, connect, mut all_closed } = shutdown;
        // The listener closes first, while no peer has a reason to connect. The kernel resets connections that are not
        // accepted by then.
        drop(listen);
        // If the task has panicked, the listener is closed as well.
        let _ = listener.await;
        self.links.close_outgoing();
        if timeout(DRAIN_TIMEOUT, self.drain()).await.is_err() {
            tracing::debug!(target: "roundelay::driver", "some connections to peers did not close in time");
        }
        // Completes the log while the directory is still locked.
        if let Err(error) = self.data_dir.finish(self.now).await {
            self.on_storage_error(error);
        }
        self.shared.strays.stop();
        self.data_dir.close();
        let (dropped, unknown) = (self.links.dropped, self.unknown);
        tracing::debug!(target: "roundelay::driver", dropped, unknown, "the node stops");
        // Dropping the driver closes the incoming links. Then the remaining connections end.
        drop(self);
        drop(connect);
        if timeout(CLOSE_TIMEOUT, all_closed.recv()).await.is_err() {
            tracing::debug!(target: "roundelay::driver", "some incoming connections did not close in time");
        }
    }

    /// Waits until the outgoing links have ended.
    async fn drain(&mut self) {
        while self.links.has_outgoing() {
            match poll_fn(|cx| self.poll_wakeup(cx)).await {
                Wakeup::Link(LinkEvent::Down { peer, outbox }) => {
                    self.links.on_down(peer, &outbox);
                }
                // Two nodes that stop together wait for the end of each other's streams.
                Wakeup::Peer(FromPeer { peer, link, frame: Ok(None) }) => {
                    self.links.on_end(peer, link);
                }
                Wakeup::Appended(Err(error)) => self.on_storage_error(error),
                _ => {}
            }
        }
    }
}
