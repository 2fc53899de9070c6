//! Encodes and validates records of jobs, and questions about the holders of a lock.

use super::{
    fields::{Checked, check, to_lock_name, to_name},
    v1,
};
use roundelay_core::{
    holders::{self, Clients, HOLDERS_MAX},
    jobs::{Call, JOBS_MAX, Message, Outcome, Record, Run},
};

pub(crate) fn from_jobs(message: &Message) -> v1::Jobs {
    let Message { view, exchange, is_reply, .. } = *message;
    let records = message.records.iter().map(from_record).collect();
    v1::Jobs { view, exchange, is_reply, records }
}

pub(crate) fn to_jobs(jobs: v1::Jobs) -> Checked<Message> {
    let v1::Jobs { view, exchange, is_reply, records } = jobs;
    check(records.len() <= JOBS_MAX, "number of jobs")?;

    let records = records.into_iter().map(to_record).collect::<Checked<_>>()?;
    Ok(Message { view, exchange, is_reply, records })
}

fn from_record(record: &Record) -> v1::JobRecord {
    v1::JobRecord {
        lock: record.lock.to_string(),
        last: record.last.as_ref().map(from_run),
        success: record.success.as_ref().map(from_run),
        forgotten: record.forgotten,
    }
}

fn to_record(record: v1::JobRecord) -> Checked<Record> {
    Ok(Record {
        lock: to_lock_name(&record.lock)?,
        last: record.last.map(to_run).transpose()?,
        success: record.success.map(to_run).transpose()?,
        forgotten: record.forgotten,
    })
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
