//! The metrics of jobs. Their label `lock` has the name of the job, because Prometheus uses `job` itself.

use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use roundelay_client::api::v1::JobInfo;
use std::{sync::atomic::AtomicU64, time::Duration};

type Value = fn(&JobInfo) -> Option<f64>;

/// Only the first metric names the machine, so that the series of the others continue.
const METRICS: [(&str, &str, Value); 8] = [
    ("job_last_run_timestamp_seconds", "Time of the call that started the last run", |job| {
        Some(seconds(job.last.as_ref()?.called_ms))
    }),
    (
        "job_period_seconds",
        "Period of the job, or the distance to the next time of its schedule",
        |job| {
            // Alerts take a period without a success for a job that keeps failing.
            let is_made_up = job.success.is_none() && job.last.as_ref()?.exit_code == Some(0);
            (job.period_ms > 0 && !is_made_up).then(|| seconds(job.period_ms))
        },
    ),
    ("job_duration_seconds", "Duration of the last run, once it has ended", |job| {
        job.last.as_ref()?.duration_ms.map(seconds)
    }),
    ("job_exit_code", "Exit code of the last run, once it has ended", |job| {
        job.last.as_ref()?.exit_code.map(f64::from)
    }),
    ("job_last_success_timestamp_seconds", "Time of the last call that succeeded", |job| {
        Some(seconds(job.success.as_ref()?.called_ms))
    }),
    ("job_next_due_timestamp_seconds", "Time from which a call runs the job again", |job| {
        job.due_ms.map(seconds)
    }),
    (
        "job_overdue_timestamp_seconds",
        "Time from which the job is overdue, unless it is paused",
        |job| job.overdue_ms.map(seconds),
    ),
    ("job_paused", "1 while the job is paused, else 0", |job| Some(job.paused_ms.is_some().into())),
];

/// Counts a client while it waits for the lock of its job.
pub(crate) struct Waiter<'a>(&'a Gauge);

impl<'a> Waiter<'a> {
    pub(crate) fn new(waiters: &'a Gauge) -> Self {
        waiters.inc();
        Self(waiters)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

pub(crate) fn register(registry: &mut Registry, jobs: &[JobInfo]) {
    for (index, (name, help, value)) in METRICS.into_iter().enumerate() {
        let family = Family::<Vec<(&str, String)>, Gauge<f64, AtomicU64>>::default();
        for job in jobs {
            let Some(value) = value(job) else { continue };

            let mut labels = vec![("lock", job.name.clone())];
            let named = job.last.as_ref().filter(|_| index == 0);
            labels.extend(named.map(|run| ("machine", run.machine.clone())));
            family.get_or_create(&labels).set(value);
        }
        registry.register(name, help, family);
    }
}

fn seconds(ms: u64) -> f64 {
    Duration::from_millis(ms).as_secs_f64()
}
