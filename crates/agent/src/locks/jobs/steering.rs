//! The changes of a job that need no lock: pauses, and reports about a run. A member makes them.

use super::call::explain;
use crate::locks::{holds::MemberHolds, table::LockTable};
use roundelay::{
    Holder, LockName, Name,
    jobs::{JobError, Report},
};
use roundelay_client::api::{invalid, jobs::job_name, lock_name, unknown, v1};
use tonic::Status;

pub(crate) async fn pause(
    member: &MemberHolds,
    request: v1::PauseJobRequest,
) -> Result<v1::PauseJobResponse, Status> {
    let job = job_name(&request.name).map_err(invalid)?;
    let machine = Name::new(&request.machine).map_err(invalid)?;

    change(member, member.node.pause_job(job, request.paused, machine)).await?;
    Ok(v1::PauseJobResponse {})
}

pub(crate) async fn report_leftover(
    member: &MemberHolds,
    request: v1::LeftoverRequest,
) -> Result<v1::LeftoverResponse, Status> {
    let lock = lock_name(&request.lock).map_err(invalid)?;
    let report = Report::Leftover(request.process.parse().map_err(invalid)?);

    change(member, member.node.report_run(lock, request.fence, report)).await?;
    Ok(v1::LeftoverResponse {})
}

/// Records that the run under a lock is about to be stopped, so that no other machine repeats it (J12).
/// Returns whether there was such a run.
pub(crate) async fn report_break(
    lock: &LockName,
    holders: &[Holder],
    table: &LockTable,
    member: &MemberHolds,
) -> Result<bool, Status> {
    let jobs = member.node.job_histories().await;
    let runs = jobs.iter().filter(|job| job.lock() == lock).filter_map(|job| job.last());
    let open: Vec<u64> =
        runs.filter(|it| it.run.outcome.is_none()).map(|it| it.run.fence).collect();
    if open.is_empty() {
        return Ok(false);
    }

    let mut running = table.describe(lock, holders.to_vec()).await;
    running.retain(|holder| open.contains(&holder.fence));
    for holder in &running {
        change(member, member.node.report_run(lock.clone(), holder.fence, Report::Broken)).await?;
    }
    Ok(!running.is_empty())
}

/// Waits until all members have a change.
pub(super) async fn change<T>(
    member: &MemberHolds,
    change: impl Future<Output = Result<T, JobError>>,
) -> Result<T, Status> {
    match member.in_group(async { Ok(change.await) }).await? {
        Err(JobError::Lost) => Err(unknown("the agent has lost its group meanwhile")),
        changed => changed.map_err(explain),
    }
}
