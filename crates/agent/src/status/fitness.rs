//! Says why this machine is unfit to vote.

use roundelay::{
    Node,
    core::{disk::SLOW, fitness::Cause},
};
use roundelay_client::api::v1;

/// The name of [`Cause::Stalls`] in the API.
pub(crate) const STALLS: &str = "stalls";
/// The name of [`Cause::FullDisk`] in the API.
pub(crate) const FULL_DISK: &str = "full_disk";

#[deny(clippy::wildcard_enum_match_arm, reason = "a new cause needs an arm")]
pub(crate) fn unfitness(node: &Node) -> Option<v1::Unfitness> {
    let unfitness = node.unfitness()?;
    let slow = SLOW.as_secs_f32();

    let (cause, noun, symptom) = match unfitness.cause {
        Cause::SlowDisk => {
            ("slow_disk", "a slow disk", format!("a small write takes more than {slow} s"))
        }
        Cause::CannotSave => {
            ("cannot_save", "failed writes", "the agent cannot save to its data directory".into())
        }
        Cause::FullDisk => {
            (FULL_DISK, "a full disk", "the disk of the data directory is full".into())
        }
        Cause::Stalls => {
            (STALLS, "stalls", format!("the agent stalls again and again for {slow} s or more"))
        }
        _ => unreachable!("the core has the same version, so all its causes are listed"),
    };

    let text = if unfitness.is_past {
        format!("the agent has recovered from {noun}, and can vote again if that lasts")
    } else {
        format!("{symptom}, so the machine is unfit to vote")
    };
    Some(v1::Unfitness { cause: cause.into(), past: unfitness.is_past, text })
}
