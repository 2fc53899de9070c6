//! The request to exit: after a signal, Ctrl-C, `quit`, the end of the input, or a closed output.

use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
};

/// A request to exit. Any part of the program can make it or wait for it.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    requested: watch::Sender<bool>,
    /// While this has a receiver, SIGTERM goes there.
    sigterm: watch::Sender<()>,
}

impl Shutdown {
    /// Creates one that is not requested yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Requests the exit.
    pub fn request(&self) {
        self.requested.send_replace(true);
    }

    /// Whether the exit was requested.
    pub fn is_requested(&self) -> bool {
        *self.requested.borrow()
    }

    /// Waits for the request.
    pub async fn requested(&self) {
        let wished = self.requested.subscribe().wait_for(|wished| *wished).await.is_ok();
        assert!(wished, "this holds a sender itself");
    }

    /// Receives SIGTERM, which no longer requests the exit until the receiver is dropped.
    pub(crate) fn intercept_sigterm(&self) -> watch::Receiver<()> {
        self.sigterm.subscribe()
    }

    /// Requests the exit on SIGINT and SIGTERM, and with a `terminal` also on SIGHUP. Without one,
    /// SIGHUP may be ignored on purpose, as by `nohup`.
    pub fn on_signals(&self, terminal: bool) -> std::io::Result<()> {
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        if terminal {
            kinds.push(SignalKind::hangup());
        }
        for kind in kinds {
            let mut signals = signal(kind)?;
            let shutdown = self.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    if kind != SignalKind::terminate() || shutdown.sigterm.send(()).is_err() {
                        shutdown.request();
                    }
                }
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_wish_is_remembered() {
        let shutdown = Shutdown::new();
        let clone = shutdown.clone();
        clone.request();
        shutdown.requested().await;
        clone.requested().await;
    }
}
