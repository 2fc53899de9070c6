//! Jobs for clients and for Prometheus: their calls, their records and their errors.

use super::table::LockTable;
use crate::group::observer::{ANSWER_TIMEOUT, Upstream};
use futures_util::future::join_all;
use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use roundelay::{
    LockName, Name, Node,
    core::jobs::Jobs,
    jobs::{Call, JobError, Record, Run, longest_wait},
};
use roundelay_client::api::{PERIODS, invalid, refused, v1};
use std::{sync::atomic::AtomicU64, time::Duration};
use tokio::time::timeout;
use tonic::{Code, Status};

/// Checks the job of a request, fills in its machine and time, and limits its wait (J4).
pub(crate) fn complete(request: &mut v1::LockRequest, node: &Node) -> Result<(), Status> {
    let Some(job) = &mut request.job else { return Ok(()) };
    let period = Duration::from_millis(job.period_ms);
    if !PERIODS.contains(&period) {
        return Err(invalid("a period must be between 1 second and 366 days"));
    }
    let is_try = request.wait_ms == Some(0) && !request.relayed && request.resume.is_empty();
    if request.shared || request.permits > 0 || is_try {
        return Err(invalid("a job has to wait for its lock, and hold it exclusively"));
    }

    job.called_ms.get_or_insert(node.job_call(period).time_ms);
    if !request.relayed {
        job.machine = node.name().to_string();
    }

    let longest = longest_wait(period).as_millis() as u64;
    request.wait_ms = Some(request.wait_ms.map_or(longest, |wait| wait.min(longest)));
    Ok(())
}

/// Returns the call of a completed request, unless a member has to be upgraded first (J7).
pub(crate) fn call(job: &v1::Job, node: &Node) -> Result<Call, Status> {
    if let Some(old) = node.view().as_ref().and_then(Jobs::old_member) {
        return Err(explain(JobError::OldMember(old.name.clone())));
    }

    let machine = Name::new(&job.machine).map_err(invalid)?;
    Ok(Call { machine, time_ms: job.called_ms(), period_ms: job.period_ms })
}

/// Returns the record that this node has of a job.
pub(crate) async fn record(lock: &LockName, node: &Node) -> Option<Record> {
    node.jobs().await.into_iter().find(|record| record.lock == *lock)
}

/// Asks the member of an observer for the last run of a job that has succeeded.
pub(crate) async fn success_at(upstream: &Upstream, lock: &LockName) -> Option<v1::Run> {
    let mut calls = upstream.current()?.calls;
    let listed = timeout(ANSWER_TIMEOUT, calls.jobs(v1::JobsRequest {})).await.ok()?.ok()?;
    listed.into_inner().jobs.into_iter().find(|job| job.lock == lock.as_str())?.success
}

/// The error for a client whose job has not started.
pub(crate) fn explain(error: JobError) -> Status {
    let code = match error {
        JobError::Lost => Code::Unavailable,
        JobError::TooLate => Code::DeadlineExceeded,
        _ => Code::FailedPrecondition,
    };
    refused(code, error)
}

/// The answer to a skipped call. Its due time uses the period of that call, which may be new.
pub(crate) fn skipped(success: v1::Run, call: Call) -> v1::Run {
    let call = Call { time_ms: success.called_ms, ..call };
    v1::Run { period_ms: call.period_ms, next_due_ms: Some(call.next_due_ms()), ..success }
}

pub(crate) async fn list(table: &LockTable) -> v1::JobsResponse {
    let node = &table.node;
    let info = async |Record { lock, last, success, .. }| {
        let running = match last.as_ref().filter(|run| run.outcome.is_none()) {
            Some(run) => {
                let holders = table.holders(&lock).await.unwrap_or_default().holders;
                holders.iter().any(|holder| holder.fence == run.fence)
            }
            None => false,
        };

        let last = last.as_ref().map(to_api);
        let success = success.as_ref().map(to_api);
        v1::JobInfo { lock: lock.to_string(), last, success, running }
    };
    v1::JobsResponse { jobs: join_all(node.jobs().await.into_iter().map(info)).await }
}

/// Converts a run for a client.
pub(crate) fn to_api(Run { fence, call, outcome, .. }: &Run) -> v1::Run {
    let has_succeeded = outcome.is_some_and(|outcome| outcome.exit_code == 0);
    v1::Run {
        machine: call.machine.to_string(),
        called_ms: call.time_ms,
        period_ms: call.period_ms,
        fence: *fence,
        duration_ms: outcome.map(|outcome| outcome.duration_ms),
        exit_code: outcome.map(|outcome| outcome.exit_code),
        next_due_ms: has_succeeded.then(|| call.next_due_ms()),
    }
}

/// Adds the metrics of all jobs. Their label is `lock`, because Prometheus uses `job` itself.
pub(crate) fn register(registry: &mut Registry, records: &[Record]) {
    type Value = fn(&Record) -> Option<f64>;
    fn seconds(ms: u64) -> f64 {
        Duration::from_millis(ms).as_secs_f64()
    }
    let metrics: [(&str, &str, Value); 6] = [
        ("job_last_run_timestamp_seconds", "Time of the call that started the last run", |job| {
            Some(seconds(job.last.as_ref()?.call.time_ms))
        }),
        ("job_period_seconds", "Period of the job", |job| {
            Some(seconds(job.last.as_ref()?.call.period_ms))
        }),
        ("job_duration_seconds", "Duration of the last run, once it has ended", |job| {
            Some(seconds(job.last.as_ref()?.outcome?.duration_ms))
        }),
        ("job_exit_code", "Exit code of the last run, once it has ended", |job| {
            Some(job.last.as_ref()?.outcome?.exit_code.into())
        }),
        ("job_last_success_timestamp_seconds", "Time of the last call that succeeded", |job| {
            Some(seconds(job.success.as_ref()?.call.time_ms))
        }),
        ("job_next_due_timestamp_seconds", "Time from which a call runs the job again", |job| {
            Some(seconds(job.success.as_ref()?.call.next_due_ms()))
        }),
    ];

    for (index, (name, help, value)) in metrics.into_iter().enumerate() {
        let family = Family::<Vec<(&str, String)>, Gauge<f64, AtomicU64>>::default();
        for record in records {
            let Some(value) = value(record) else { continue };

            let mut labels = vec![("lock", record.lock.to_string())];
            // Only the first metric names the machine, so that the series of the others continue.
            if index == 0
                && let Some(run) = &record.last
            {
                labels.push(("machine", run.call.machine.to_string()));
            }
            family.get_or_create(&labels).set(value);
        }
        registry.register(name, help, family);
    }
}
