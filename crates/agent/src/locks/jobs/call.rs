//! The call of a job: its validation, and the answers for a caller that does not run it.

use super::{
    describe_refusal, format_time, health::agree, jobs_command, request::JobRequest, run::to_api,
    timing_of,
};
use crate::group::{
    observer::{ANSWER_TIMEOUT, Upstream},
    route::RETRY_DELAY,
};
use roundelay::{
    LockName, Node,
    jobs::{Attempt, Cause, Job, JobError, Request, Skip, Timing},
};
use roundelay_client::{
    api::{UNKNOWN, invalid, jobs::Withheld, refused, v1, with_outcome},
    explanation::Explanation,
};
use roundelay_program::output::exactly;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

/// Checks the job of a request, fills in its machine, time and zone, and limits its wait (J4).
pub(crate) fn complete(
    call: &mut v1::LockRequest,
    lock: &LockName,
    node: &Node,
) -> Result<Option<Box<JobRequest>>, Status> {
    let Some(job) = &mut call.job else { return Ok(None) };

    let now_ms = node.job_call(Duration::ZERO).time_ms;
    let called_ms = *job.called_ms.get_or_insert(now_ms);
    if !call.relayed {
        job.machine = node.name().to_string();
        job.age_ms = now_ms.saturating_sub(called_ms);
        job.age_clock_ns = None;
    }
    let request = JobRequest::new(job, lock).map_err(invalid)?;

    let is_try = call.wait_ms == Some(0) && !call.relayed && call.resume.is_empty() && !job.now;
    if call.shared || call.permits > 0 || is_try {
        return Err(invalid("a job has to wait for its lock, and hold it exclusively"));
    }

    let longest = request.own.longest_wait().map(|longest| longest.as_millis() as u64);
    call.wait_ms = call.wait_ms.into_iter().chain(longest).min();
    Ok(Some(request.into()))
}

/// Waits until a caller no longer needs the lock, and returns the reason.
pub(crate) async fn until_skipped(request: &Request, lock: &LockName, node: &Node) -> Skip {
    let skips = |job: &Job| early_skip(job, request, lock);

    loop {
        let skip = node.wait_for_job(&request.job, skips).await;
        if let Skip::Done(_) = skip {
            return skip;
        }

        // Only a success stays true. This member may have missed the end of a pause.
        match node.read_job(request.job.clone()).await.map(|job| skips(job.as_deref()?)) {
            Ok(Some(skip)) => return skip,
            Ok(None) => {}
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

fn early_skip(job: &Job, request: &Request, lock: &LockName) -> Option<Skip> {
    // The scheduler has to record a time that is dropped.
    job.skip_without_lock(request).filter(|skip| job.allows(lock) && *skip != Skip::Late)
}

/// Returns the success that makes a call unnecessary, if the job has one.
pub(crate) fn success_in(job: Option<&Job>, request: &Request, lock: &LockName) -> Option<v1::Run> {
    let Skip::Done(success) = early_skip(job?, request, lock)? else { return None };
    Some(skipped(&success, request))
}

/// Like [`success_in`], at the member of an observer.
pub(crate) async fn success_at(upstream: &Upstream, call: &v1::LockRequest) -> Option<v1::Run> {
    let call = Some(v1::LockRequest { relayed: true, ..call.clone() });
    let mut calls = upstream.current()?.calls;

    let asked = calls.jobs(v1::JobsRequest { call, ..Default::default() });
    timeout(ANSWER_TIMEOUT, asked).await.ok()?.ok()?.into_inner().skipped
}

/// The error for a client whose job has not started.
pub(crate) fn explain(error: JobError) -> Status {
    let code = match error {
        JobError::Lost => Code::Unavailable,
        JobError::TooLate => Code::DeadlineExceeded,
        JobError::Unsaved(_) => return with_outcome(Code::DataLoss, error, UNKNOWN),
        JobError::Unknown => {
            return refused(Code::NotFound, format!("{error}; `roundelay jobs` lists them"));
        }
        _ => Code::FailedPrecondition,
    };
    refused(code, error)
}

/// Like [`explain`], for a call of this job.
pub(crate) fn explain_call(error: JobError, job: &JobRequest) -> Status {
    match error {
        JobError::OtherLock(_) => {
            refused(Code::FailedPrecondition, describe_refusal(&error, &job.own.job))
        }
        _ => explain(error),
    }
}

/// Returns the last event of a skipped call, which is the success, or else its error.
pub(crate) fn answer(skip: Skip, job: &JobRequest) -> Result<v1::Run, Status> {
    let request = &job.current();
    let command = |flag| jobs_command(request.job.as_str(), flag);
    let time = |time_ms| format_time(time_ms, request.schedule());
    let own_time = || time(request.scheduled_ms().unwrap_or(request.call.time_ms));
    let once_more = |cause: String| {
        let history = command("");
        now().map(|now| format!("{cause}; {history} lists the runs, and {now} runs it once more"))
    };

    let (reason, text) = match skip {
        Skip::Done(success) => return Ok(skipped(&success, request)),
        Skip::Paused(pause) => {
            let cause = format!("it was paused on {} at {}", pause.machine, time(pause.time_ms));
            let resume = Explanation::either(command("--resume"), "`Client::resume`");
            (Withheld::Paused, resume.map(|resume| format!("{cause}; {resume} ends that")))
        }
        Skip::New(announcement) => {
            let first = time(announcement.first_ms);
            (Withheld::New, format!("it is new, and runs for the first time at {first}").into())
        }
        Skip::Exhausted(last) => (Withheld::Exhausted, once_more(exhausted(&last, request))),
        Skip::Early(until_ms) => {
            let next = time(until_ms);
            let cause =
                format!("the next attempt may start at {next}, and this call cannot wait so long");
            (Withheld::Exhausted, once_more(cause))
        }
        Skip::Tried(_) => {
            let cause = format!("this machine has already tried the run for {}", own_time());
            (Withheld::Tried, once_more(cause))
        }
        Skip::Broken(broken) => {
            let run =
                format!("the run for {} on {}", time(broken.slot_ms()), broken.run.call.machine);
            let end = Explanation::either(
                "with `unlock --break`; --now",
                "by breaking its lock; `Schedule::Now`",
            );
            (Withheld::Broken, end.map(|end| format!("{run} was stopped {end} runs it once more")))
        }
        Skip::Settled(cause) => {
            // Only a caller that stays tells a settled time from one before the first.
            let reason = if request.repeats { Withheld::Settled } else { Withheld::New };
            (
                reason,
                settled(cause).map(|cause| format!("{} needs no run, because {cause}", own_time())),
            )
        }
        Skip::Late => (Withheld::Late, late(job, &own_time())),
        other => return Err(refused(Code::Aborted, format!("the job is not due: {other:?}"))),
    };
    Err(text.into_status(|text| reason.error(text)))
}

/// Says why no attempt follows this one.
fn exhausted(last: &Attempt, request: &Request) -> String {
    let time = format_time(last.slot_ms(), request.schedule());
    let machine = &last.run.call.machine;

    let number = last.slot.as_ref().map_or(u32::MAX, |slot| slot.attempt);
    if request.attempts.is_some_and(|limit| number >= limit.get()) {
        format!("all attempts for {time} have failed, the last one on {machine}")
    } else {
        format!(
            "the run for {time} has failed on {machine}, and no time is left for the pause before another attempt"
        )
    }
}

/// Says why a call is too late for its time. A punctual caller is late if it has expected another time zone.
fn late(job: &JobRequest, time: &str) -> Explanation {
    let delay = exactly(job.own.max_delay_ms.unwrap_or(0));
    let sentence = |option: &str, zone: &str, now: &str| {
        format!(
            "{time} was more than {delay} ago ({option}); the schedule has {zone}; {now} runs it anyway"
        )
    };

    Explanation::either(
        sentence("--max-delay", &job.describe_zone("--timezone"), "--now"),
        sentence("`max_delay`", &job.describe_zone("`timezone`"), "`Schedule::Now`"),
    )
}

/// Names a run out of turn.
fn now() -> Explanation {
    Explanation::either("--now", "`Schedule::Now`")
}

fn settled(cause: Cause) -> Explanation {
    match cause {
        Cause::Changed => "the job got this schedule later".into(),
        Cause::Paused => "the job was paused".into(),
        Cause::MadeUp => now().map(|now| format!("a run with {now} has made up for it")),
        _ => "a later time has succeeded".into(),
    }
}

/// Describes the run before the one that a call starts. Only another schedule is worth a warning then.
pub(crate) fn previous(attempt: &Attempt, request: Option<&Request>) -> v1::Run {
    let request = request.filter(|it| it.schedule().is_some() || attempt.schedule().is_some());
    let mismatch = request.and_then(|request| mismatch(attempt, request)).unwrap_or_default();
    v1::Run { mismatch, ..to_api(attempt) }
}

/// Describes a success to a skipped call. The due time uses the period of that call, which may be new.
fn skipped(success: &Attempt, request: &Request) -> v1::Run {
    v1::Run {
        period_ms: request.call.period_ms,
        next_due_ms: Some(request.next_due_ms(success.slot_ms())),
        mismatch: mismatch(success, request).unwrap_or_default(),
        ..to_api(success)
    }
}

/// Says so if a run had another period, schedule or time zone than a call.
fn mismatch(attempt: &Attempt, request: &Request) -> Option<String> {
    let is_same = match (attempt.schedule(), request.schedule()) {
        _ if attempt.is_out_of_turn || request.timing == Timing::OutOfTurn => true,
        (Some(its), Some(own)) => agree(its, own, request.call.time_ms),
        (None, None) => attempt.run.call.period_ms == request.call.period_ms,
        _ => false,
    };
    (!is_same)
        .then(|| format!("the run on {} had {}", attempt.run.call.machine, timing_of(attempt)))
}
