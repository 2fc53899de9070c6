//! The wording of the commands, messages and events of holds.

use super::{access_text, list, lower};
use roundelay_core::holds::{Answer, Body, Change, Command, Event, Hold, HoldId, Message};

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Load(saved) => format!("load {} holds", saved.holds.len()),
        Command::Saved(number) => format!("note that save {number} of the holds is durable"),
        Command::Take { ticket, lock, fence, access, terms, .. } => {
            let access = access_text(*access);
            format!("hold {lock}{access} #{ticket}, fence {fence}, for {:?}", terms.ttl)
        }
        Command::TakeAs { ticket, hold: taken } => {
            let Hold { id, lock, fence, access, terms, .. } = &**taken;
            let access = access_text(*access);
            format!(
                "hold {lock}{access} as {} #{ticket}, fence {fence}, for {:?}",
                hold(*id),
                terms.ttl
            )
        }
        Command::Renew { ticket, ids } => format!("renew {} #{ticket}", holds(ids)),
        Command::Release { ticket, lock, id, .. } => {
            format!("release {} of {lock} #{ticket}", hold(*id))
        }
        Command::Break { ticket, lock, .. } | Command::BreakOnly { ticket, lock, .. } => {
            format!("break {lock} #{ticket}")
        }
        Command::Switch { ticket, is_on } => {
            format!("turn holds {} #{ticket}", if *is_on { "on" } else { "off" })
        }
        Command::Return { ticket, lock, id } => {
            format!("lock {lock} in place of {} #{ticket}", hold(*id))
        }
        Command::Cancel(ticket) => format!("cancel #{ticket}"),
        other => lower(other),
    }
}

pub(super) fn message(message: &Message) -> String {
    match &message.body {
        Body::Changes { number, changes } if changes.is_empty() => {
            format!("hold-changes #{number}")
        }
        Body::Changes { number, changes } => {
            format!("hold-changes #{number}: {}", list(changes.iter().map(change), ", "))
        }
        Body::Changed { number, refused, .. } => format!("hold-changed #{number}{}", but(refused)),
        Body::Renew { number, ids } => format!("hold-renew #{number}: {}", holds(ids)),
        Body::Renewed { number, refused } => format!("hold-renewed #{number}{}", but(refused)),
        Body::RenewAhead { number, ids } => {
            format!("hold-renew-ahead #{number}: {}", holds(ids))
        }
        Body::RenewedAhead { number, refused, .. } => {
            format!("hold-renewed-ahead #{number}{}", but(refused))
        }
        Body::AskTimers { number } => format!("ask-timers #{number}"),
        Body::Timers { number, left } => {
            let timers = left.iter().map(|(id, span)| format!("{} {span:?}", hold(*id)));
            format!("hold-timers #{number}: {}", list(timers, ", "))
        }
        Body::AskTable => "ask-holds".into(),
        Body::Table { is_complete: true, .. } => "holds, complete".into(),
        Body::Table { is_complete: false, .. } => "holds, from the disk".into(),
        other => lower(other),
    }
}

pub(super) fn event(event: &Event) -> String {
    match event {
        Event::Answered { ticket, answer } => format!("{} (#{ticket})", self::answer(answer)),
        Event::Save(save) => format!("begins save {} of the holds", save.number),
        other => lower(other),
    }
}

fn answer(answer: &Answer) -> String {
    match answer {
        Answer::Taken(taken) => format!("took {} of {}", hold(taken.id), taken.lock),
        Answer::Renewed(results) => format!("renewal: {}", list(results.iter().map(lower), ", ")),
        Answer::Released => "released the hold".into(),
        Answer::Broken(broken) => format!("broke {} holds", broken.len()),
        Answer::Refused(reason) => format!("refused: {}", lower(reason)),
        other => lower(other),
    }
}

fn change(change: &Change) -> String {
    match change {
        Change::Take(taken) => format!("take {} of {}", hold(taken.id), taken.lock),
        Change::Break { ids, .. } => format!("break {}", holds(ids)),
        Change::Close(id) => format!("close {}", hold(*id)),
        Change::End(id) => format!("end {}", hold(*id)),
        other => lower(other),
    }
}

fn but(refused: &[HoldId]) -> String {
    if refused.is_empty() { String::new() } else { format!(", except {}", holds(refused)) }
}

fn holds(ids: &[HoldId]) -> String {
    if ids.is_empty() { "nothing".into() } else { list(ids.iter().copied().map(hold), " ") }
}

/// Names a hold by the first digits of its id.
fn hold(id: HoldId) -> String {
    format!("hold {:.6}", id.to_string())
}
