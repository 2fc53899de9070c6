//! The log lines about the fitness of nodes (V15).

use roundelay_core::{Name, disk::SLOW, fitness::Cause};
use std::time::Duration;

pub(super) const RECOVERED: &str = "this machine is fit to vote again";
pub(super) const FULL: &str = "warning: the disk of the data directory is full; free some space. \
    The agent keeps its locks meanwhile, and needs no restart";
pub(super) const HAS_ROOM: &str = "the disk of the data directory has room again";

pub(super) fn full_members(names: &[Name]) -> String {
    if names.is_empty() {
        return "this machine no longer refuses ordered messages because of a full disk".into();
    }

    let names = names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
    format!(
        "warning: the group refuses ordered messages, because the disk is full on {names}; free some space there"
    )
}

pub(super) fn stalling() -> String {
    let symptom = symptom(Cause::Stalls, "this machine");
    format!("warning: {symptom}; check whether it swaps, or has reached a limit on processor time")
}

pub(super) fn resting(cause: Cause, probation: Duration) -> String {
    format!(
        "warning: {}; it lets better machines vote, until it has been fit for {} s",
        symptom(cause, "this machine"),
        probation.as_secs()
    )
}

pub(super) fn unfit_member(cause: Cause, name: &str) -> String {
    format!("warning: {}; if that lasts, the group continues without it", symptom(cause, name))
}

#[deny(clippy::wildcard_enum_match_arm, reason = "a new cause needs an arm")]
fn symptom(cause: Cause, machine: &str) -> String {
    let slow = SLOW.as_secs_f32();
    match cause {
        Cause::SlowDisk => {
            format!("the disk of {machine} needs more than {slow} s for a small write")
        }
        Cause::CannotSave => format!("{machine} cannot save to its data directory"),
        Cause::FullDisk => format!("the disk of {machine} is full"),
        Cause::Stalls => format!("{machine} stalls again and again for {slow} s or more"),
        _ => unreachable!("the core has the same version, so all its causes are listed"),
    }
}
