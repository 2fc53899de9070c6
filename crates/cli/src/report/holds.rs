//! The reports about holds: detached ones, their end, and how many the group stores.

use super::names;
use roundelay_client::api::v1;
use roundelay_program::output::{HolderLine, Printable, escape, fence_fields, lasting, shell_word};
use serde::Serialize;

/// A hold that the caller has acquired or renewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HoldLine {
    pub(crate) lock: String,
    /// The id, which renews and releases the hold.
    pub(crate) hold: String,
    #[serde(flatten, serialize_with = "fence_fields")]
    pub(crate) fence: u64,
    /// The number of the permit, if the lock is a semaphore.
    pub(crate) slot: Option<u32>,
    pub(crate) ttl_ms: u64,
    /// How long the hold was still valid when the agent answered.
    pub(crate) valid_ms: u64,
}

/// The number of locks that the group stores as holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct HoldsLine {
    pub(crate) count: u64,
}

/// A result of `roundelay unlock`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum UnlockReport {
    /// A detached hold has ended.
    Unlocked { lock: String, hold: String },
    /// The `holders` were asked to stop. The request has not reached the `unreachable` ones.
    Broken {
        lock: String,
        /// The fencing token of the only holder that was meant.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: Option<u64>,
        holders: Vec<HolderLine>,
        unreachable: Vec<HolderLine>,
    },
    /// The state of a broken lock after the wait for its commands.
    AfterBreak {
        lock: String,
        free: bool,
        /// The broken holders that still block the lock.
        remaining: Vec<HolderLine>,
        /// The holders that have got the lock since.
        next: Vec<HolderLine>,
        /// The members that did not answer.
        silent: Vec<String>,
        /// For how long a command may still run that the group has lost sight of.
        #[serde(skip_serializing_if = "Option::is_none")]
        unlisted_ms: Option<u64>,
    },
}

impl HoldLine {
    pub(super) fn describe(&self, verb: &str) -> String {
        let lock = escape(&self.lock);
        let slot = self.slot.map_or_default(|slot| format!("permit {slot}, "));
        let ttl = lasting(self.ttl_ms);
        format!("{verb} the lock {lock} for {ttl} ({slot}fencing token {})", self.fence)
    }
}

impl HoldsLine {
    pub(super) fn describe(&self) -> String {
        format!("the group stores {}", counted(self.count))
    }
}

impl Printable for UnlockReport {
    fn describe(&self) -> String {
        match self {
            Self::Unlocked { lock, .. } => format!("released the lock {}", escape(lock)),
            Self::Broken { lock, fence: Some(fence), holders, unreachable }
                if holders.is_empty() && unreachable.is_empty() =>
            {
                format!(
                    "no holder of {} has the fencing token {fence}, so there is nothing to break",
                    escape(lock)
                )
            }
            Self::Broken { lock, holders, unreachable, .. } => {
                describe_broken(&escape(lock), holders, unreachable)
            }
            Self::AfterBreak { lock, free: true, .. } => format!("{} is free", escape(lock)),
            Self::AfterBreak { lock, remaining, next, silent, unlisted_ms, .. } => {
                let mut lines: Vec<_> =
                    remaining.iter().map(|it| describe_wait(lock, it)).collect();
                let lock = escape(lock);
                lines.extend(next.iter().map(|holder| format!("{lock} is now held {holder}")));
                if !silent.is_empty() {
                    lines.push(format!(
                        "no answer from {}; {lock} may be held there",
                        names(silent)
                    ));
                }
                lines.extend(unlisted_ms.map(|ms| {
                    format!("the members have just changed; if one was lost, its command may hold {lock} for another {}", lasting(ms))
                }));
                lines.join("\n")
            }
        }
    }
}

impl From<v1::Hold> for HoldLine {
    fn from(v1::Hold { id, lock, fence, slot, ttl_ms, valid_ms, .. }: v1::Hold) -> Self {
        Self { lock, hold: id, fence, slot, ttl_ms, valid_ms }
    }
}

impl From<v1::HoldsStatus> for HoldsLine {
    fn from(v1::HoldsStatus { count, .. }: v1::HoldsStatus) -> Self {
        Self { count }
    }
}

/// The command that releases a detached hold, ready to be pasted into a shell.
pub(crate) fn unlock_command(lock: &str, id: &str) -> String {
    let separator = if lock.starts_with('-') { "-- " } else { "" };
    escape(&format!("roundelay unlock {separator}{} {id}", shell_word(lock)))
}

fn describe_broken(lock: &str, holders: &[HolderLine], unreachable: &[HolderLine]) -> String {
    if holders.is_empty() && unreachable.is_empty() {
        return format!("nobody holds the lock {lock}, so there is nothing to break");
    }

    let broken = holders.iter().map(|holder| format!("broke the lock {lock}, held {holder}"));
    let others = unreachable.iter().map(|holder| format!("{lock} is still held {holder}"));
    broken.chain(others).collect::<Vec<_>>().join("\n")
}

/// Says how long a broken holder still blocks its lock.
fn describe_wait(lock: &str, holder: &HolderLine) -> String {
    let name = escape(lock);
    let machine = escape(holder.machine());
    let when = holder.expires_ms.map_or_default(|ms| format!(" in {}", lasting(ms)));

    let state = if holder.detached {
        format!("the detached lock of {machine} cannot be renewed, and is free{when}")
    } else if holder.unrenewed {
        format!(
            "the command on {machine} has not reported its end. The lock is free when it does, or when it expires{when}"
        )
    } else {
        format!("the command on {machine} still runs, and keeps the lock until it ends")
    };

    match &holder.hold {
        Some(id) => {
            let unlock = unlock_command(lock, id);
            format!(
                "{name} is not free yet: {state}. Only if its work has ended, free the lock earlier with: {unlock}"
            )
        }
        None => format!("{name} is not free yet: {state}"),
    }
}

fn counted(count: u64) -> String {
    match count {
        0 => "no holds".into(),
        1 => "1 hold".into(),
        many => format!("{many} holds"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_command_is_quoted() {
        assert_eq!(unlock_command("deploy", "0f"), "roundelay unlock deploy 0f");
        assert_eq!(unlock_command("-a $b", "0f"), "roundelay unlock -- '-a $b' 0f");
    }
}
