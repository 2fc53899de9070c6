//! Records failed runs. A member finds them in its table of jobs, and an observer knows those of its own clients.

use crate::event_log::EventLog;
use roundelay::{
    LockName, Node,
    host::clock::wall_ms,
    jobs::{Job, Run},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::sleep;

/// The pause after each reading, so that many changes cause few readings.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) async fn record(node: &Node, log: &EventLog) {
    loop {
        node.wait_role(false).await;
        let since_ms = wall_ms();
        let mut known = BTreeMap::<LockName, Arc<Job>>::new();

        while !node.observes() {
            let changed = node.next_job_change();
            let jobs = node.job_histories().await;
            for job in &jobs {
                let before = known.get(&job.name);
                if before.is_none_or(|before| !Arc::ptr_eq(before, job)) {
                    record_failures(job, before.map(Arc::as_ref), since_ms, log);
                }
            }

            known = jobs.into_iter().map(|job| (job.name.clone(), job)).collect();

            sleep(PAUSE).await;
            tokio::select! {
                () = changed => {}
                () = node.wait_role(true) => {}
            }
        }
    }
}

/// A new member also receives the runs that have ended before `since_ms`, which are no news.
fn record_failures(job: &Job, before: Option<&Job>, since_ms: u64, log: &EventLog) {
    let earlier = before.map_or(&[][..], Job::history);

    for Run { fence, call, outcome, .. } in job.history().iter().map(|attempt| &attempt.run) {
        let Some(outcome) = outcome.filter(|outcome| outcome.exit_code != 0) else { continue };
        let is_news = match earlier.iter().find(|attempt| attempt.run.fence == *fence) {
            Some(attempt) => attempt.run.outcome.is_none(),
            None => call.time_ms.saturating_add(outcome.duration_ms) >= since_ms,
        };

        if is_news {
            log.job_failed(job.name.as_str(), call.machine.as_str(), *fence, outcome.exit_code);
        }
    }
}
