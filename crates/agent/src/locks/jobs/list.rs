//! Describes jobs and their runs for clients.

use super::{
    call, dropped,
    health::{self, Health},
    run::{to_api, with_output},
    started_runs,
};
use crate::locks::{owner::note_text, table::LockTable};
use futures_util::future::join_all;
use roundelay::{LockName, host::clock::wall_ms, jobs::Job};
use roundelay_client::api::{
    invalid,
    jobs::job_name,
    lock_name,
    v1::{self, JobsRequest, JobsResponse},
};
use tonic::Status;

/// Answers a request at a member.
pub(crate) async fn answer(
    request: JobsRequest,
    table: &LockTable,
) -> Result<JobsResponse, Status> {
    let node = &table.node;
    let mut answer = JobsResponse::default();

    if let Some(mut call) = request.call {
        let lock = lock_name(&call.lock).map_err(invalid)?;
        if let Some(request) = call::complete(&mut call, &lock, node)? {
            let known = node.job(request.own.job.clone()).await;
            request.follow(known.as_deref());
            answer.skipped = call::success_in(known.as_deref(), &request.current(), &lock);
        }
    } else if request.name.is_empty() {
        answer.jobs = all(table).await;
    } else if let Some(job) = node.job(job_name(&request.name).map_err(invalid)?).await {
        let history = started_runs(&job).map(with_output).collect();
        let dropped = dropped::list(&job, wall_ms());
        answer.jobs.push(v1::JobInfo { history, dropped, ..describe(&job, table).await });
    }
    Ok(answer)
}

/// Describes the jobs that are not retired, without their histories.
pub(crate) async fn all(table: &LockTable) -> Vec<v1::JobInfo> {
    let mut jobs = table.node.job_histories().await;
    jobs.retain(|job| job.retired_ms().is_none());
    join_all(jobs.iter().map(|job| describe(job, table))).await
}

/// Says which process keeps a lock although the command of its job has ended.
pub(crate) async fn leftover_under(lock: &LockName, table: &LockTable) -> Option<String> {
    for job in table.node.job_histories().await.iter().filter(|job| job.lock() == lock) {
        if let Some(leftover) = health::leftover(job)
            && is_running(job, table).await
        {
            return Some(leftover.text);
        }
    }
    None
}

async fn describe(job: &Job, table: &LockTable) -> v1::JobInfo {
    let running = is_running(job, table).await;
    let health = Health::new(job, running, wall_ms());
    let schedule = health.schedule();

    v1::JobInfo {
        name: job.name.to_string(),
        lock: job.lock().to_string(),
        last: job.last().map(to_api),
        success: job.success().map(to_api),
        running,
        history: Vec::new(),
        dropped: Vec::new(),
        schedule: note_text(schedule.map(|schedule| &schedule.expression)),
        timezone: note_text(schedule.map(|schedule| &schedule.zone)),
        period_ms: health.period_ms().unwrap_or(0),
        since_ms: health.definition.as_ref().map(|definition| definition.from_ms),
        due_ms: health.due_ms(),
        next_ms: health.next_ms(),
        overdue_ms: health.overdue_ms(),
        paused_ms: job.paused().map(|pause| pause.time_ms),
        retired_ms: job.retired_ms(),
        due: health.due().into(),
        findings: health.findings(),
    }
}

/// Returns whether the last run of a job still holds the lock.
async fn is_running(job: &Job, table: &LockTable) -> bool {
    let Some(last) = job.last().filter(|last| last.run.outcome.is_none()) else { return false };

    let holders = table.holders(job.lock()).await.unwrap_or_default().holders;
    holders.iter().any(|holder| holder.fence == last.run.fence)
}
