//! Encodes and validates records of jobs, and questions about the holders of a lock.

use super::{
    fields::{Checked, WireError, check, required, to_lock_name, to_name},
    v1,
};
use roundelay_core::{
    holders::{self, Clients, HOLDERS_MAX},
    holds::Note,
    jobs::{Call, JOBS_MAX, Outcome, Record, Run},
    scheduler::{
        Announcement, Attempt, Cause, Definition, Gap, HISTORY_MAX, Job, Message, Pause, Schedule,
        Slot,
    },
};
use std::sync::Arc;

/// The causes of gaps, in the order of their numbers.
const CAUSES: [Cause; 6] =
    [Cause::Missed, Cause::Late, Cause::Busy, Cause::Paused, Cause::MadeUp, Cause::Changed];

pub(crate) fn from_jobs(message: &Message) -> v1::Jobs {
    let Message { view, exchange, is_reply, .. } = *message;
    let records = message.jobs.iter().map(|job| from_job(job)).collect();
    v1::Jobs { view, exchange, is_reply, records }
}

pub(crate) fn to_jobs(jobs: v1::Jobs) -> Checked<Message> {
    let v1::Jobs { view, exchange, is_reply, records } = jobs;
    check(records.len() <= JOBS_MAX, "number of jobs")?;

    let jobs = records.into_iter().map(|record| to_job(record).map(Arc::new));
    Ok(Message::new(view, exchange, is_reply, jobs.collect::<Checked<_>>()?))
}

fn from_job(job: &Job) -> v1::JobRecord {
    v1::JobRecord {
        lock: job.name.to_string(),
        last: None,
        success: None,
        forgotten: job.forgotten,
        attempts: job.attempts.iter().map(from_attempt).collect(),
        pause: job.pause.as_ref().map(from_pause),
        announcement: job.announcement.as_ref().map(from_announcement),
        definitions: job.definitions.iter().map(from_definition).collect(),
        gaps: job.gaps.iter().map(from_gap).collect(),
        called_ms: job.called_ms,
    }
}

fn to_job(record: v1::JobRecord) -> Checked<Job> {
    check(record.attempts.len() <= HISTORY_MAX + 1, "number of runs")?;
    let name = to_lock_name(&record.lock)?;

    let mut details = Job::new(name.clone());
    details.attempts = record.attempts.into_iter().map(to_attempt).collect::<Checked<_>>()?;
    details.pause = record.pause.map(to_pause).transpose()?;
    details.announcement = record.announcement.map(to_announcement).transpose()?;
    details.forgotten = record.forgotten;
    details.definitions =
        record.definitions.into_iter().map(to_definition).collect::<Checked<_>>()?;
    details.gaps = record.gaps.into_iter().map(to_gap).collect();
    details.called_ms = record.called_ms;

    // The merge also puts the history in order.
    let mut job = Job::from(Record {
        lock: name,
        last: record.last.map(to_run).transpose()?,
        success: record.success.map(to_run).transpose()?,
        forgotten: record.forgotten,
    });
    job.merge(details);
    Ok(job)
}

fn from_attempt(attempt: &Attempt) -> v1::JobAttempt {
    let from_slot = |slot: &Slot| v1::JobSlot {
        time_ms: slot.time_ms,
        attempt: slot.attempt,
        schedule: slot.schedule.as_ref().map(from_schedule),
    };

    v1::JobAttempt {
        run: Some(from_run(&attempt.run)),
        lock: attempt.lock.as_ref().map(ToString::to_string).unwrap_or_default(),
        slot: attempt.slot.as_ref().map(from_slot),
        is_out_of_turn: attempt.is_out_of_turn,
        is_broken: attempt.is_broken,
        leftover: attempt.leftover.as_ref().map(ToString::to_string).unwrap_or_default(),
        waited_ms: attempt.waited_ms,
    }
}

fn to_attempt(fields: v1::JobAttempt) -> Checked<Attempt> {
    let to_slot = |v1::JobSlot { time_ms, attempt, schedule }| -> Checked<Slot> {
        Ok(Slot::new(time_ms, attempt, schedule.map(to_schedule).transpose()?))
    };

    let mut attempt = Attempt::new(to_run(required(fields.run, "run")?)?);
    attempt.lock = unless_empty(&fields.lock).map(to_lock_name).transpose()?;
    attempt.slot = fields.slot.map(to_slot).transpose()?;
    attempt.is_out_of_turn = fields.is_out_of_turn;
    attempt.is_broken = fields.is_broken;
    attempt.leftover = unless_empty(&fields.leftover).map(to_note).transpose()?;
    attempt.waited_ms = fields.waited_ms;
    Ok(attempt)
}

fn from_pause(pause: &Pause) -> v1::JobPause {
    let Pause { number, is_paused, time_ms, .. } = *pause;
    v1::JobPause { number, is_paused, time_ms, machine: pause.machine.to_string() }
}

fn to_pause(v1::JobPause { number, is_paused, time_ms, machine }: v1::JobPause) -> Checked<Pause> {
    Ok(Pause::new(number, is_paused, time_ms, to_name(&machine)?))
}

fn from_announcement(announcement: &Announcement) -> v1::JobAnnouncement {
    let Announcement { number, after_ms, first_ms, .. } = *announcement;
    let lock = announcement.lock.to_string();
    let schedule = Some(from_schedule(&announcement.schedule));
    v1::JobAnnouncement { number, lock, schedule, after_ms, first_ms }
}

fn to_announcement(announcement: v1::JobAnnouncement) -> Checked<Announcement> {
    let v1::JobAnnouncement { number, lock, schedule, after_ms, first_ms } = announcement;
    let schedule = to_schedule(required(schedule, "schedule")?)?;
    Ok(Announcement::new(number, to_lock_name(&lock)?, schedule, after_ms, first_ms))
}

fn from_definition(definition: &Definition) -> v1::JobDefinition {
    let Definition { serial, follows, period_ms, announced_ms, from_ms, owed_ms, .. } = *definition;
    let lock = definition.lock.to_string();
    let schedule = definition.schedule.as_ref().map(from_schedule);
    v1::JobDefinition { serial, follows, lock, schedule, period_ms, announced_ms, from_ms, owed_ms }
}

fn to_definition(fields: v1::JobDefinition) -> Checked<Definition> {
    let lock = to_lock_name(&fields.lock)?;
    let schedule = fields.schedule.map(to_schedule).transpose()?;

    let mut definition = Definition::new(lock, schedule, fields.period_ms, fields.from_ms);
    definition.serial = fields.serial;
    definition.follows = fields.follows;
    definition.announced_ms = fields.announced_ms;
    definition.owed_ms = fields.owed_ms;
    Ok(definition)
}

fn from_gap(&Gap { serial, from_ms, until_ms, cause, .. }: &Gap) -> v1::JobGap {
    let cause = CAUSES.iter().position(|known| *known == cause).unwrap_or(0) as u32;
    v1::JobGap { serial, from_ms, until_ms, cause }
}

/// A later version may know further causes.
fn to_gap(v1::JobGap { serial, from_ms, until_ms, cause }: v1::JobGap) -> Gap {
    Gap::new(serial, from_ms, until_ms, *CAUSES.get(cause as usize).unwrap_or(&Cause::Missed))
}

fn from_schedule(schedule: &Schedule) -> v1::JobSchedule {
    v1::JobSchedule { expression: schedule.expression.to_string(), zone: schedule.zone.to_string() }
}

fn to_schedule(schedule: v1::JobSchedule) -> Checked<Schedule> {
    Ok(Schedule::new(to_note(&schedule.expression)?, to_note(&schedule.zone)?))
}

fn to_note(text: &str) -> Checked<Note> {
    text.parse().map_err(|_| WireError::Field("text of a job"))
}

fn unless_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn from_run(run: &Run) -> v1::JobRun {
    v1::JobRun {
        number: run.number,
        fence: run.fence,
        machine: run.call.machine.to_string(),
        time_ms: run.call.time_ms,
        period_ms: run.call.period_ms,
        duration_ms: run.outcome.map_or(0, |outcome| outcome.duration_ms),
        exit_code: run.outcome.map(|outcome| outcome.exit_code),
    }
}

fn to_run(run: v1::JobRun) -> Checked<Run> {
    let v1::JobRun { number, fence, machine, time_ms, period_ms, duration_ms, exit_code } = run;
    let call = Call { machine: to_name(&machine)?, time_ms, period_ms };
    let outcome = exit_code.map(|exit_code| Outcome { duration_ms, exit_code });
    Ok(Run { number, fence, call, outcome })
}

pub(super) fn from_holders(message: &holders::Message) -> v1::message::Kind {
    match *message {
        holders::Message::Ask { ticket, ref lock } => {
            v1::message::Kind::WhoHolds(v1::WhoHolds { ticket, lock: lock.to_string() })
        }
        holders::Message::Answer(Clients { ticket, ref holders, waiting }) => {
            let holders = holders.iter().map(|&(fence, held_ms)| v1::Holder { fence, held_ms });
            v1::message::Kind::Clients(v1::Clients { ticket, holders: holders.collect(), waiting })
        }
    }
}

pub(super) fn to_question(question: v1::WhoHolds) -> Checked<holders::Message> {
    Ok(holders::Message::Ask { ticket: question.ticket, lock: to_lock_name(&question.lock)? })
}

pub(super) fn to_clients(clients: v1::Clients) -> Checked<holders::Message> {
    let v1::Clients { ticket, holders, waiting } = clients;
    check(holders.len() <= HOLDERS_MAX, "number of holders")?;

    let holders = holders.iter().map(|holder| (holder.fence, holder.held_ms)).collect();
    Ok(holders::Message::Answer(Clients { ticket, holders, waiting }))
}
