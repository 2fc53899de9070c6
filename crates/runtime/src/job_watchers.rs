//! Wakes the callers that wait for a change of a job, and no others.

use crate::sync::lock;
use roundelay_core::tokenring::LockName;
use std::{collections::BTreeMap, sync::Mutex};
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct JobWatchers {
    /// Dropping the sender of a job wakes its watchers.
    by_job: Mutex<BTreeMap<LockName, watch::Sender<()>>>,
    any: watch::Sender<()>,
}

impl JobWatchers {
    /// Returns a future that completes at the first change after this call.
    pub(crate) fn next_change(&self, job: &LockName) -> impl Future<Output = ()> + use<> {
        let mut senders = lock(&self.by_job);
        if !senders.contains_key(job) {
            senders.retain(|_, sender| !sender.is_closed());
        }

        let mut receiver = senders.entry(job.clone()).or_default().subscribe();
        async move { _ = receiver.changed().await }
    }

    /// Like [`Self::next_change`], for any job.
    pub(crate) fn next_change_of_any(&self) -> impl Future<Output = ()> + use<> {
        let mut receiver = self.any.subscribe();
        async move { _ = receiver.changed().await }
    }

    pub(crate) fn wake(&self, jobs: &[LockName]) {
        self.any.send_replace(());

        let mut senders = lock(&self.by_job);
        for job in jobs {
            senders.remove(job);
        }
    }
}
