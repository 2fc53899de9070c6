//! The request to exit: after a signal, a call of `leave`, or the end of the output.

use futures_util::{Stream, StreamExt as _};
use roundelay::host::process::signals;
use tokio::{signal::unix::SignalKind, sync::watch};

/// A request to exit. Any part of the program can make it or wait for it.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    requested: watch::Sender<bool>,
    /// Set by a request, and by a SIGTERM that a drain intercepts.
    announced: watch::Sender<bool>,
    /// While this has a receiver, SIGTERM goes there.
    sigterm: watch::Sender<()>,
}

impl Shutdown {
    /// Creates a handle whose exit is not requested yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests the exit.
    pub fn request(&self) {
        self.requested.send_replace(true);
        self.announced.send_replace(true);
    }

    /// Whether the exit was requested.
    pub fn is_requested(&self) -> bool {
        *self.requested.borrow()
    }

    /// Waits for the request.
    pub async fn requested(&self) {
        let requested = self.requested.subscribe().wait_for(|is_set| *is_set).await.is_ok();
        assert!(requested, "`self` holds a sender");
    }

    /// Waits until the exit is certain. After an intercepted SIGTERM, the request comes later.
    pub async fn announced(&self) {
        let announced = self.announced.subscribe().wait_for(|is_set| *is_set).await.is_ok();
        assert!(announced, "`self` holds a sender");
    }

    /// Ends a stream when the exit is requested.
    pub fn end_stream<S: Stream>(&self, stream: S) -> impl Stream<Item = S::Item> + use<S> {
        let this = self.clone();
        stream.take_until(async move { this.requested().await })
    }

    /// Receives SIGTERM, which no longer requests the exit until the receiver is dropped.
    pub fn intercept_sigterm(&self) -> watch::Receiver<()> {
        self.sigterm.subscribe()
    }

    /// Creates a handle that requests the exit on SIGINT and SIGTERM, and with a `terminal` also on
    /// SIGHUP. Without one, SIGHUP may be ignored on purpose, as by `nohup`.
    pub fn on_signals(terminal: bool) -> std::io::Result<Self> {
        let this = Self::new();
        let hangup = terminal.then(SignalKind::hangup);

        for kind in [SignalKind::interrupt(), SignalKind::terminate()].into_iter().chain(hangup) {
            let mut signals = signals(kind)?;
            let shutdown = this.clone();
            tokio::spawn(async move {
                while signals.next().await.is_some() {
                    shutdown.announced.send_replace(true);

                    let is_intercepted =
                        kind == SignalKind::terminate() && shutdown.sigterm.send(()).is_ok();
                    if !is_intercepted {
                        shutdown.request();
                    }
                }
            });
        }
        Ok(this)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_is_remembered() {
        let shutdown = Shutdown::new();
        let clone = shutdown.clone();
        clone.request();
        shutdown.requested().await;
        clone.requested().await;
    }
}
