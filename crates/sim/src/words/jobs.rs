//! The wording of the commands and messages of jobs that only recordings of earlier versions contain.

use roundelay_core::jobs::{Command, Message};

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
