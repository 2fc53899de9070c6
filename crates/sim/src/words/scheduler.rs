//! The wording of the commands, messages and events of the scheduler.

use roundelay_core::scheduler::{Answer, Command, Event, Message, Report, Skip, Timing};

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Begin { ticket, request, .. } => {
            let when = match request.timing {
                Timing::OutOfTurn => "out of turn".into(),
                Timing::Schedule { time_ms, .. } => format!("for {time_ms} ms, if it is due"),
                _ => format!("if it is due at {} ms", request.call.time_ms),
            };
            format!("run {} #{ticket} {when}", request.job)
        }
        Command::Report { ticket, lock, report: Report::Ended(outcome), .. } => {
            format!("finish {lock} #{ticket} with exit code {}", outcome.exit_code)
        }
        Command::Report { ticket, lock, report: Report::Broken, .. } => {
            format!("break the run under {lock} #{ticket}")
        }
        Command::Pause { ticket, job, is_paused: true, .. } => format!("pause {job} #{ticket}"),
        Command::Pause { ticket, job, .. } => format!("resume {job} #{ticket}"),
        Command::Forget { ticket, job, .. } => format!("forget the runs of {job} #{ticket}"),
        Command::Cancel(ticket) => format!("cancel #{ticket}"),
        Command::Restore(jobs) => format!("restore {} job records", jobs.len()),
        other => format!("{other:?}"),
    }
}

pub(super) fn message(Message { exchange, is_reply, jobs, .. }: &Message) -> String {
    let kind = if *is_reply { "job-reply" } else { "job-records" };
    format!("{kind} #{exchange}, {} records", jobs.len())
}

pub(super) fn event(event: &Event) -> String {
    let Event::Answered { ticket, answer } = event else { return "updated its job records".into() };

    match answer {
        Answer::Started { .. } => format!("started job #{ticket}"),
        Answer::Skipped(skip) => format!("skipped job #{ticket}: {}", reason(skip)),
        Answer::Recorded => format!("recorded job #{ticket}"),
        Answer::Refused(reason) => format!("refused job #{ticket}: {reason:?}"),
        other => format!("{other:?}"),
    }
}

fn reason(skip: &Skip) -> String {
    match skip {
        Skip::Done(success) => format!("{} ran it", success.run.call.machine),
        Skip::Paused(pause) => format!("{} paused it", pause.machine),
        Skip::Exhausted(_) => "all attempts have failed".into(),
        Skip::Broken(_) => "its run was stopped".into(),
        other => format!("{other:?}"),
    }
}
