//! The wording of the commands, messages and events of jobs.

use roundelay_core::jobs::{Answer, Command, Event, Message};

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Begin { ticket, lock, call, .. } => {
            format!("run {lock} #{ticket} if it is due at {} ms", call.time_ms)
        }
        Command::Finish { ticket, lock, run } => {
            let code = run.outcome.map_or(0, |outcome| outcome.exit_code);
            format!("finish {lock} #{ticket} with exit code {code}")
        }
        Command::Forget { ticket, lock, .. } => format!("forget the runs of {lock} #{ticket}"),
        Command::Cancel(ticket) => format!("cancel #{ticket}"),
        Command::Restore(records) => format!("restore {} job records", records.len()),
        Command::Install(_) | Command::Out => format!("{command:?}"),
    }
}

pub(super) fn message(Message { exchange, is_reply, records, .. }: &Message) -> String {
    let kind = if *is_reply { "job-reply" } else { "job-records" };
    format!("{kind} #{exchange}, {} records", records.len())
}

pub(super) fn event(event: &Event) -> String {
    let Event::Answered { ticket, answer } = event else { return "updated its job records".into() };
    match answer {
        Answer::Started { .. } => format!("started job #{ticket}"),
        Answer::Skipped(run) => format!("skipped job #{ticket}: {} ran it", run.call.machine),
        Answer::Recorded => format!("recorded job #{ticket}"),
        Answer::Refused(reason) => format!("refused job #{ticket}: {reason:?}"),
    }
}
