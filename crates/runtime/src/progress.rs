//! Publishes the progress of a node to the tasks that wait for it.

use roundelay_core::stack::{Progress, Stack};
use std::mem::replace;
use tokio::sync::watch;

/// The progress after the last batch of inputs. It is kept up to date only while somebody waits.
#[derive(Clone, Default)]
pub(crate) struct ProgressWatch(watch::Sender<Progress>);

impl ProgressWatch {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Progress> {
        self.0.subscribe()
    }

    pub(crate) fn publish(&self, stack: &Stack) {
        if !self.0.is_closed() {
            let progress = stack.progress();
            self.0.send_if_modified(|known| replace(known, progress) != progress);
        }
    }
}
