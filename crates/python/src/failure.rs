//! Chooses the exception for the error of a call.

use crate::answers::{self, Run};
use pyo3::IntoPyObject;
use roundelay_client::{
    explanation::MAY_TAKE_EFFECT,
    fault::{CallError, Fault},
};

/// The name of an exception, its text, and the fact that it carries.
pub(crate) type Failure = (&'static str, String, Option<Fact>);

#[derive(IntoPyObject)]
pub(crate) enum Fact {
    Text(String),
    Run(Run),
    Reach(u64, Vec<String>),
}

pub(crate) fn describe(error: &CallError) -> Failure {
    let fact = match error.kind() {
        Fault::TooFewNodes(reach) => Some(Fact::Reach(reach.heard, reach.missing.clone())),
        Fault::Conflict(version) => version.as_ref().map(|it| Fact::Text(it.to_string())),
        Fault::NotDue(success) => Some(Fact::Run(answers::run(*success.clone()))),
        Fault::Withheld(reason) => Some(Fact::Text(reason.word().into())),
        _ => None,
    };

    let mut text = error.reason().for_program.clone();
    if !error.may_take_effect() {
        text = text.replace(&format!("; {MAY_TAKE_EFFECT}"), "");
    }
    (exception(error), text, fact)
}

fn exception(error: &CallError) -> &'static str {
    match error.kind() {
        Fault::TooFewNodes(_) => "TooFewNodes",
        Fault::NoAgent if error.may_take_effect() => "NoAgent",
        _ if error.may_take_effect() => "OutcomeUnknown",

        Fault::NoAgent | Fault::TimedOut if !error.has_answered() => "NotSent",
        Fault::NoAgent
        | Fault::TimedOut
        | Fault::Postponed
        | Fault::Doubt(_)
        | Fault::Undecided => "Unavailable",
        Fault::Misconfigured
        | Fault::NeedsKey
        | Fault::Unsupported
        | Fault::Refused(_)
        | Fault::LockRefused(_) => "Refused",

        Fault::Conflict(_) => "Conflict",
        Fault::LockBusy => "LockBusy",
        Fault::LockLost => "LockLost",
        Fault::NotHeld => "NotHeld",
        Fault::Broken => "LockBroken",
        Fault::NotDue(_) => "NotDue",
        Fault::Withheld(_) => "JobWithheld",
        Fault::Other => "Error",
    }
}
