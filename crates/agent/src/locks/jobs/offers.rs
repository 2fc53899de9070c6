//! Records which jobs a crontab has, so that those without a line anywhere are retired (J24). A member does that.
//!
//! A crontab repeats its offer for as long as it runs. A repetition writes only if something has changed.

use super::{describe_refusal, request::JobRequest, steering::change};
use crate::locks::holds::MemberHolds;
use futures_util::future::try_join_all;
use roundelay::{
    LockName, Name, Node,
    host::clock::wall_ms,
    jobs::{JOBS_MAX, Job, JobError, Notice, Offer},
};
use roundelay_client::api::{invalid, jobs::job_name, lock_name, v1};
use std::collections::BTreeSet;
use tonic::Status;

/// The number of jobs that change at the same time. They share the writes to the disks.
const BATCH: usize = 32;

/// One call of a crontab.
struct Crontab<'a> {
    node: &'a Node,
    own: Offer,
    /// The names of the machines that are not gone.
    machines: BTreeSet<String>,
    now_ms: u64,
}

/// A job of the crontab.
struct Line {
    lock: LockName,
    name: LockName,
    job: v1::Job,
}

/// `machines` are those that the group lists, including the ones that it expects back.
pub(crate) async fn offer(
    member: &MemberHolds,
    request: v1::OfferJobsRequest,
    machines: Vec<v1::Member>,
) -> Result<v1::OfferJobsResponse, Status> {
    if request.jobs.len() > JOBS_MAX {
        return Err(invalid(format!("a crontab can have at most {JOBS_MAX} jobs")));
    }
    let lines = request.jobs.into_iter().map(Line::new).collect::<Result<Vec<_>, _>>();
    let lines = lines.map_err(invalid)?;

    let machine = Name::new(&request.machine).map_err(invalid)?;
    let crontab = Crontab {
        node: &member.node,
        own: Offer::new(machine, request.crontab.parse().map_err(invalid)?),
        machines: machines.into_iter().map(|machine| machine.name).collect(),
        now_ms: wall_ms(),
    };

    let results = change(member, Box::pin(crontab.record(&lines))).await?;
    Ok(v1::OfferJobsResponse { results })
}

impl Line {
    fn new(offered: v1::OfferedJob) -> Result<Self, String> {
        let lock = lock_name(&offered.lock)?;
        let job = offered.job.filter(|job| !job.schedule.is_empty());
        let job = job.ok_or("a job of a crontab needs a schedule")?;

        let name = if job.name.is_empty() { lock.clone() } else { job_name(&job.name)? };
        Ok(Self { lock, name, job })
    }

    /// Answers an offer that records nothing. This parses no schedule, so that idle lines cost next to no time.
    fn result_of_repetition(&self, job: Option<&Job>) -> v1::OfferResult {
        let follows = self.job.timezone.is_empty() || self.job.timezone_origin().yields_to_job();
        let zone = job.filter(|_| follows).and_then(Job::zone);
        let timezone = zone.map_or_else(|| self.job.timezone.clone(), |zone| zone.to_string());

        let other_lock = job.filter(|job| !job.allows(&self.lock)).map(|job| job.lock().clone());
        let refusal =
            other_lock.map(|lock| describe_refusal(&JobError::OtherLock(lock), &self.name));
        v1::OfferResult { timezone, refusal: refusal.unwrap_or_default(), ..<_>::default() }
    }
}

impl Crontab<'_> {
    /// The withdrawals come first, because a full group needs the room.
    async fn record(&self, lines: &[Line]) -> Result<Vec<v1::OfferResult>, JobError> {
        let names: BTreeSet<LockName> = lines.iter().map(|line| line.name.clone()).collect();
        let mut others = self.node.job_histories().await;
        others.retain(|job| !names.contains(&job.name) && self.has_offered(job));
        for batch in others.chunks(BATCH) {
            try_join_all(batch.iter().map(|job| self.update(job, false))).await?;
        }

        let mut results = Vec::with_capacity(lines.len());
        for batch in lines.chunks(BATCH) {
            results.extend(try_join_all(batch.iter().map(|line| self.offer(line))).await?);
        }
        Ok(results)
    }

    /// Returns whether the offer of this crontab is in force. Once that has ended, the job belongs to other machines,
    /// and has to become overdue if they die.
    fn has_offered(&self, job: &Job) -> bool {
        let Offer { machine, crontab, .. } = &self.own;
        job.active_offers().any(|offer| offer.machine == *machine && offer.crontab == *crontab)
    }

    async fn offer(&self, line: &Line) -> Result<v1::OfferResult, JobError> {
        let mut known = self.node.job(line.name.clone()).await;

        // If each repetition announced the schedule, two crontabs that disagree would settle every time (J17).
        let is_in_use = known.as_ref().is_some_and(|job| job.retired_ms().is_none());
        let result = if is_in_use && !line.job.catch_up {
            line.result_of_repetition(known.as_deref())
        } else {
            let result = self.announce(line).await?;
            known = self.node.job(line.name.clone()).await;
            result
        };

        // A job that the group refuses for its lock still has a line, and so has to become overdue.
        if let Some(job) = known {
            self.update(&job, true).await?;
        }
        Ok(result)
    }

    /// Records the schedule as the first call of `--repeat` does, so that the job runs from its next time on.
    async fn announce(&self, line: &Line) -> Result<v1::OfferResult, JobError> {
        // The crontab may have waited for its agent, and a time that has come meanwhile needs its run.
        let read_ms = line.job.called_ms.map_or(self.now_ms, |read_ms| read_ms.min(self.now_ms));
        let mut job = v1::Job {
            machine: self.own.machine.to_string(),
            called_ms: Some(read_ms),
            catch_up: true,
            repeats: true,
            ..line.job.clone()
        };
        let request = match JobRequest::new(&mut job, &line.lock) {
            Ok(request) => request,
            Err(refusal) => return Ok(v1::OfferResult { refusal, ..<_>::default() }),
        };

        let known = self.node.read_job(line.name.clone()).await?;
        let warning = request.follow(known.as_deref()).unwrap_or_default();
        let current = request.current();
        let timezone = current.schedule().map_or_default(|it| it.zone.to_string());

        let notice = Notice::new(current, line.lock.clone(), self.now_ms);
        let (is_due, refusal) = match self.node.announce_job(notice).await {
            Ok(skip) => (skip.is_none(), String::new()),
            Err(JobError::Lost) => return Err(JobError::Lost),
            Err(error) => (false, describe_refusal(&error, &line.name)),
        };
        Ok(v1::OfferResult { timezone, is_due, refusal, warning })
    }

    async fn update(&self, job: &Job, has_line: bool) -> Result<(), JobError> {
        let is_gone = |machine: &Name| !self.machines.contains(machine.as_str());
        let offers = job.offer_changes(&self.own, has_line, is_gone, self.now_ms);
        if offers.is_empty() {
            return Ok(());
        }

        match self.node.change_offers(job.name.clone(), offers).await {
            // Somebody has just forgotten the job.
            Err(JobError::Unknown) => Ok(()),
            changed => changed,
        }
    }
}
