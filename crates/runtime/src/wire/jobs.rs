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
        Announcement, Attempt, Cause, Definition, Failure, Gap, HISTORY_MAX, Job, Message, Offer,
        Output, Pause, Schedule, Slot,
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
        offers: job.offers.iter().map(from_offer).collect(),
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
    details.offers = record.offers.into_iter().map(to_offer).collect::<Checked<_>>()?;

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
        lock: attempt.lock.as_ref().map_or_default(ToString::to_string),
        slot: attempt.slot.as_ref().map(from_slot),
        is_out_of_turn: attempt.is_out_of_turn,
        is_broken: attempt.is_broken,
        leftover: attempt.leftover.as_ref().map_or_default(ToString::to_string),
        waited_ms: attempt.waited_ms,
        failure: attempt.failure.as_ref().map(from_failure),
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
    attempt.failure = fields.failure.map(to_failure);
    Ok(attempt)
}

fn from_failure(failure: &Failure) -> v1::JobFailure {
    let Failure { ended_ms, is_stopped, .. } = *failure;
    let output = failure.output.as_ref().map(|output| output.as_str().to_owned());
    v1::JobFailure { ended_ms, is_stopped, output }
}

fn to_failure(fields: v1::JobFailure) -> Failure {
    let mut failure = Failure::new(fields.ended_ms);
    failure.is_stopped = fields.is_stopped;
    failure.output = fields.output.as_deref().map(Output::end_of);
    failure
}

fn from_offer(offer: &Offer) -> v1::JobOffer {
    let Offer { serial, withdrawn_ms, .. } = *offer;
    let machine = offer.machine.to_string();
    v1::JobOffer { serial, machine, crontab: offer.crontab.to_string(), withdrawn_ms }
}

fn to_offer(fields: v1::JobOffer) -> Checked<Offer> {
    let mut offer = Offer::new(to_name(&fields.machine)?, to_note(&fields.crontab)?);
    offer.serial = fields.serial;
    offer.withdrawn_ms = fields.withdrawn_ms;
    Ok(offer)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{elements, frame::MESSAGE_BYTES_MAX};
    use prost::Message as _;
    use roundelay_core::{
        Name,
        holds::NOTE_BYTES_MAX,
        scheduler::{DEFINITIONS_MAX, OFFERS_MAX, OUTPUT_BYTES_MAX},
        tokenring::LockName,
    };

    /// The number of records in one message of a hand-off.
    const CHUNK: usize = 50;

    /// A job with full lists, the longest texts, and a large number in most fields.
    fn largest_job() -> Job {
        const LARGE: u64 = 1 << 62;
        let lock = LockName::new(&"l".repeat(255)).unwrap();
        let machine = Name::new(&"m".repeat(64)).unwrap();
        let note: Note = "n".repeat(NOTE_BYTES_MAX).parse().unwrap();
        let schedule = Schedule::new(note.clone(), note.clone());

        let mut failure = Failure::new(LARGE);
        failure.output = Some(Output::end_of(&"o".repeat(2 * OUTPUT_BYTES_MAX)));
        let call = Call { machine: machine.clone(), time_ms: LARGE, period_ms: LARGE };
        let outcome = Some(Outcome { duration_ms: LARGE, exit_code: 1 });

        let mut details = Job::new(lock.clone());
        for index in 0..HISTORY_MAX.max(DEFINITIONS_MAX).max(OFFERS_MAX) {
            let number = LARGE + index as u64;
            let mut attempt =
                Attempt::new(Run { number, fence: number, call: call.clone(), outcome });
            attempt.lock = Some(lock.clone());
            attempt.slot = Some(Slot::new(number, 1, Some(schedule.clone())));
            attempt.leftover = Some(note.clone());
            attempt.failure = Some(failure.clone());
            details.attempts.push(attempt);

            let crontab = format!("{index:0>NOTE_BYTES_MAX$}").parse().unwrap();
            details.offers.push(Offer::new(machine.clone(), crontab));
            details.gaps.push(Gap::new(number, number, number, Cause::Late));
            details.definitions.push(Definition::new(
                lock.clone(),
                Some(schedule.clone()),
                LARGE,
                number,
            ));
        }

        let mut job = Job::new(lock);
        job.merge(details);
        job
    }

    #[test]
    fn chunk_of_the_largest_jobs_fits_into_a_message() {
        let job = Arc::new(largest_job());
        let chunk = Message::new(1, 1, false, vec![job; CHUNK]);
        let kind = Some(v1::message::Kind::Jobs(from_jobs(&chunk)));
        let bytes = v1::Message { kind }.encode_to_vec();

        assert!(bytes.len() <= MESSAGE_BYTES_MAX, "{}", bytes.len());
        assert_eq!(elements::check(&bytes), Ok(()));
        assert_eq!(to_jobs(from_jobs(&chunk)), Ok(chunk));
    }
}
