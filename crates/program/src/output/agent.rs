//! The texts that both an agent and its commands print: about other groups, drains and holders.

use crate::text::{escape, escape_lines, fence_fields, lasting};
use roundelay_client::{
    api::v1,
    description::{Description, observed},
};
use serde::Serialize;
use std::fmt;

/// The most holders that a message names.
const HOLDERS_MAX: usize = 3;

/// A node of another group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OtherGroup {
    pub name: Option<String>,
    pub address: String,
    /// Whether an agent has found the node in its own list.
    #[serde(skip)]
    pub listed: bool,
    /// Whether the group that would join has data, and the other one has none.
    #[serde(skip)]
    pub join_loses_data: bool,
}

impl OtherGroup {
    /// Explains why the agent `stray`, whose `--join` leads to this node, does not work.
    pub fn stops(&self, stray: &str) -> Description {
        let stray = escape(stray);
        let problem = observed(format!(
            "{stray} has a group of its own, but its --join leads to a different group ({self}), so it grants no \
             locks and sends no messages"
        ));

        problem.with_remedy(if self.join_loses_data {
            format!(
                "The other group is empty, so keep the data of {stray}: stop the agents of the other group, move their \
                 data directories away, and start them with --join and the address of {stray}"
            )
        } else {
            format!(
                "If the other group is the one to keep, and the data of {stray} can be set aside, run this on {stray}: \
                 roundelay join. Otherwise remove that address from --join, and restart the agent"
            )
        })
    }

    /// Explains that this node tries to join through an agent of the own group, or is in the list of one.
    pub fn calls(&self) -> Description {
        if self.listed {
            return observed(format!(
                "{self} is in a different group, although --join lists it, and both groups grant the same locks"
            ))
            .with_remedy(
                "Compare their `roundelay members`. On each machine of the group that you give up, let --join list the \
                 other group, and run: roundelay join",
            );
        }

        let name = self.name.as_deref().map_or_else(|| "that machine".into(), escape);
        let problem = observed(format!(
            "{self} is in a different group, although its --join leads to this one"
        ));

        problem.with_remedy(if self.join_loses_data {
            format!(
                "This group is empty, so keep the data of {name}: stop the agents of this group, move their data \
                 directories away, and start them with --join {}",
                escape(&self.address)
            )
        } else {
            format!(
                "If this group is the one to keep, and the data of {name} can be set aside, run this on {name}: roundelay join"
            )
        })
    }
}

impl fmt::Display for OtherGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_deref().map_or_else(|| "an agent".into(), escape);
        write!(f, "{name} at {}", escape(&self.address))
    }
}

impl From<v1::OtherGroup> for OtherGroup {
    fn from(v1::OtherGroup { name, address, listed, join_loses_data }: v1::OtherGroup) -> Self {
        Self { name: Some(name).filter(|name| !name.is_empty()), address, listed, join_loses_data }
    }
}

/// The locks that an agent waits for before it leaves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DrainLine {
    pub locks: Vec<String>,
    /// The time until the agent stops the commands.
    pub left_ms: Option<u64>,
}

impl fmt::Display for DrainLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let locks = escape(&self.locks.join(", "));
        match self.left_ms {
            _ if locks.is_empty() => write!(f, "draining: all locks are released"),
            None => write!(f, "draining: waiting for the commands that hold {locks}"),
            Some(0) => {
                write!(f, "draining: the time is over; stopping the commands that hold {locks}")
            }
            Some(ms) => {
                let left = lasting(ms.next_multiple_of(1000));
                write!(f, "draining: waiting up to {left} for the commands that hold {locks}")
            }
        }
    }
}

impl From<v1::Draining> for DrainLine {
    fn from(v1::Draining { locks, left_ms }: v1::Draining) -> Self {
        Self { locks, left_ms: Some(left_ms) }
    }
}

/// A holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HolderLine {
    /// The machine of the holder: a member or an observer.
    pub member: String,
    #[serde(flatten, serialize_with = "fence_fields")]
    pub fence: u64,
    /// The number of the permit, if the lock is a semaphore.
    pub slot: Option<u32>,
    /// How long the lock has been held, if that is known.
    pub held_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The time until a hold has expired, unless it is renewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// The holder of a detached lock has to stop this long before that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margin_ms: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub detached: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken_by: Option<String>,
    /// The id of a hold that `roundelay unlock` accepts: a detached or a broken one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<String>,
    /// Whether the hold of a command has missed several renewals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unrenewed: bool,
    /// Set if `member` has only granted the lock, and has not said where its client runs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub machine_unknown: bool,
}

impl HolderLine {
    /// Names the machine of the holder for people. The member that has granted a lock may have done so for an observer.
    pub fn machine(&self) -> &str {
        if self.machine_unknown { "an unknown machine" } else { &self.member }
    }

    /// The note and the state of the holder, as parts of a sentence.
    pub fn remarks(&self) -> Vec<String> {
        let remarks = [
            self.machine_unknown.then(|| format!("granted by {}", self.member)),
            self.note.as_ref().map(|note| format!("\"{note}\"")),
            self.broken_by.as_ref().map(|name| format!("broken by {name}")),
            self.detached.then(|| "detached".into()),
            self.unrenewed.then(|| "no longer renewed".into()),
            self.expiry(),
            self.hold.as_ref().map(|id| format!("id {id}")),
        ];
        remarks.iter().flatten().map(|remark| escape(remark)).collect()
    }

    /// Says when the holder of a detached lock has to stop, or when a hold that nobody renews is free.
    fn expiry(&self) -> Option<String> {
        // The agent of a running command renews its hold, so that time would mislead.
        let free_ms = self.expires_ms.filter(|_| self.detached || self.unrenewed)?;

        Some(match free_ms.checked_sub(self.margin_ms.unwrap_or_default()) {
            Some(valid_ms) => format!("expires in {}", lasting(valid_ms)),
            None => format!("expired, free in {}", lasting(free_ms)),
        })
    }
}

/// Continues the word "held": "by web2 for 3 min".
impl fmt::Display for HolderLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "by {}", escape(self.machine()))?;
        if let Some(ms) = self.held_ms {
            write!(f, " for {}", lasting(ms))?;
        }

        let remarks = self.remarks();
        if remarks.is_empty() { Ok(()) } else { write!(f, " ({})", remarks.join(", ")) }
    }
}

impl From<v1::LockHolder> for HolderLine {
    fn from(holder: v1::LockHolder) -> Self {
        let unless_empty = |text: String| Some(text).filter(|text| !text.is_empty());
        Self {
            member: holder.member,
            fence: holder.fence,
            slot: holder.slot,
            held_ms: holder.held_ms,
            note: unless_empty(holder.note),
            expires_ms: holder.expires_ms,
            margin_ms: Some(holder.margin_ms).filter(|ms| *ms > 0),
            detached: holder.detached,
            broken_by: unless_empty(holder.broken_by),
            hold: unless_empty(holder.hold),
            unrenewed: holder.unrenewed,
            machine_unknown: holder.machine_unknown,
        }
    }
}

/// Says how a run of a job has ended.
pub fn run_result(run: &v1::Run, is_running: bool) -> String {
    match run.exit_code {
        Some(code) => format!("exit code {code}"),
        None if is_running && !run.leftover.is_empty() => "held by a leftover process".into(),
        None if is_running => "running".into(),
        None if run.broken => "stopped by unlock --break".into(),
        None => "did not report back".into(),
    }
}

/// Prepares the output of a run for people. It keeps its line breaks, and other control characters are escaped.
pub fn run_output(output: &str) -> String {
    if output.is_empty() {
        "(no output)".into()
    } else {
        escape_lines(&output.replace('\t', "    "))
    }
}

/// Says where to find the output of the last failed run in a history, if the group does not have it.
pub fn output_elsewhere(history: &[v1::Run]) -> Option<String> {
    let failed = history.iter().rfind(|run| run.exit_code.is_some_and(|code| code != 0))?;
    let machine = escape(&failed.machine);

    failed.output.is_none().then(|| {
        format!(
            "The output of the last failed run is only on {machine}: see the log of `roundelay cron` there, or the \
             output of `roundelay lock`. With --keep-output, it appears here."
        )
    })
}

/// Describes the holders, if there are any: "held by web2 for 3 min; 1 other client waits".
pub fn describe_holders(answer: &v1::HoldersResponse) -> Option<String> {
    let v1::HoldersResponse { holders, waiting, .. } = answer;
    if holders.is_empty() {
        return None;
    }

    let describe = |holder: &v1::LockHolder| HolderLine::from(holder.clone()).to_string();
    let mut parts: Vec<String> = holders.iter().take(HOLDERS_MAX).map(describe).collect();
    if holders.len() > HOLDERS_MAX {
        parts.push(format!("and by {} more", holders.len() - HOLDERS_MAX));
    }

    let waiting = match waiting {
        0 => String::new(),
        1 => "; 1 other client waits".into(),
        many => format!("; {many} other clients wait"),
    };
    Some(format!("held {}{waiting}", parts.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holders_are_described_with_their_state() {
        let describe = |holder| {
            describe_holders(&v1::HoldersResponse { holders: vec![holder], ..<_>::default() })
                .unwrap()
        };
        let running = v1::LockHolder {
            member: "web2".into(),
            held_ms: Some(180_000),
            expires_ms: Some(9000),
            ..<_>::default()
        };
        assert_eq!(describe(running.clone()), "held by web2 for 3 min");

        let note = "v2\u{202e}".into();
        let broken = v1::LockHolder {
            note,
            detached: true,
            hold: "0f".into(),
            broken_by: "ann".into(),
            ..running
        };
        let text = r#"held by web2 for 3 min ("v2\u{202e}", broken by ann, detached, expires in 9 s, id 0f)"#;
        assert_eq!(describe(broken.clone()), text);

        let with_margin = |margin_ms| describe(v1::LockHolder { margin_ms, ..broken.clone() });
        assert!(with_margin(2000).contains("detached, expires in 7 s,"));
        assert!(with_margin(10_000).contains("detached, expired, free in 9 s,"));
    }
}
