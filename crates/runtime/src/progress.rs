//! Publishes the progress of a node to the tasks that wait for it.

use roundelay_core::stack::{Progress, Stack};
use std::{mem::replace, time::Duration};
use tokio::{sync::watch, time::Instant};

/// The shortest time between two reports. It is a little below the usual heartbeat, so that each one brings a report.
const REPORT_PAUSE: Duration = Duration::from_millis(900);

/// The progress of a node. It is kept up to date only while somebody waits.
#[derive(Clone, Default)]
pub(crate) struct ProgressWatch {
    /// The progress after the last batch of inputs.
    current: watch::Sender<Progress>,
    /// The last report, and its time.
    report: watch::Sender<Option<(Progress, Instant)>>,
}

impl ProgressWatch {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Progress> {
        self.current.subscribe()
    }

    pub(crate) async fn next_report(&self) -> Progress {
        self.report.subscribe().changed().await.expect("`self` holds the sender");
        self.report.borrow().expect("each change is a report").0
    }

    pub(crate) fn publish(&self, stack: &Stack) {
        if !self.current.is_closed() {
            let progress = stack.progress();
            self.current.send_if_modified(|known| replace(known, progress) != progress);
        }

        let is_due = || self.report.borrow().is_none_or(|(_, at)| at.elapsed() >= REPORT_PAUSE);
        if !self.report.is_closed() && is_due() {
            self.report.send_replace(Some((stack.progress(), Instant::now())));
        }
    }
}
