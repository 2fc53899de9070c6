//! The reports about locks: the events of a holder, and the list of all locks.

use super::{HoldLine, LIST_MAX, jobs::RunLine, names, tenths, waited};
use roundelay_agent::{health::lease_wait, job_text::zone};
use roundelay_client::api::v1;
use roundelay_program::output::{
    HolderLine, Printable, escape, fence_fields, first_names, lasting,
};
use serde::Serialize;

/// An event of a program that holds a lock or runs a job.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum LockReport {
    /// This node has the lock.
    Acquired {
        lock: String,
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: u64,
        #[serde(serialize_with = "tenths")]
        waited_ms: f64,
    },
    /// The agent is back, and renews the hold again.
    Resumed {
        lock: String,
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: u64,
    },
    /// The caller has a detached hold.
    Detached(HoldLine),
    /// A detached hold lasts for its time to live again.
    Renewed(HoldLine),
    /// This node released the lock.
    Released {
        lock: String,
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: u64,
    },
    /// This node lost the lock, which no longer protects anything.
    Lost {
        lock: String,
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: u64,
        reason: String,
    },
    /// The job is not due, because this run has succeeded.
    Skipped {
        lock: String,
        job: String,
        #[serde(flatten)]
        success: RunLine,
    },
    /// The job runs again, because this run did not report back.
    Unfinished {
        lock: String,
        job: String,
        #[serde(flatten)]
        run: RunLine,
    },
    /// The job does not run, although it has not succeeded.
    Withheld { lock: String, job: String, reason: &'static str, message: String },
    /// The job runs, and the run before it had another schedule.
    Mismatch { lock: String, job: String, message: String },
    /// The schedule probably means something else than intended.
    Warning { lock: String, job: String, message: String },
    /// `--repeat` has started.
    Repeating { lock: String, job: String, next_ms: u64, timezone: String },
    /// `--repeat` does not try this time again.
    Dropped { lock: String, job: String, scheduled_ms: u64, timezone: String },
    /// The command has ended, but this process keeps the lock.
    Leftover { lock: String, process: String },
}

/// The state of a lock, combined from the members that have answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct LockLine {
    pub(crate) lock: String,
    /// The machine that holds the lock, or the member that had it last. None if that is unknown.
    pub(crate) at: Option<String>,
    /// The fencing token, if the lock is held.
    #[serde(flatten, serialize_with = "fence_fields")]
    pub(crate) fence: Option<u64>,
    /// The number of waiting clients.
    pub(crate) waiting: u64,
    /// The other members that have requested the token, in order.
    pub(crate) wanted_by: Vec<String>,
    /// Whether the lock is held in shared mode.
    pub(crate) shared: bool,
    /// The number of permits, if the lock is a semaphore.
    pub(crate) permits: Option<u32>,
    pub(crate) holders: Vec<HolderLine>,
    /// The longest remaining wait for earlier leases after a change of the members, if there is such a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lease_ms: Option<u64>,
    /// The machines of the waiting clients, the next one first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) waiters: Vec<WaiterLine>,
    /// Why the lock is blocked, if it is.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) obstacle: String,
    #[serde(skip)]
    pub(crate) obstacle_headline: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct WaiterLine {
    pub(crate) machine: String,
    pub(crate) count: u64,
}

impl LockLine {
    pub(crate) fn is_idle(&self) -> bool {
        self.holders.is_empty() && self.fence.is_none() && self.waiting == 0
    }

    /// The machines that wait. If their members do not answer, the token still names those members.
    pub(crate) fn waiting_machines(&self) -> Vec<&str> {
        if self.waiters.is_empty() {
            return self.wanted_by.iter().map(String::as_str).collect();
        }
        self.waiters.iter().map(|waiter| waiter.machine.as_str()).collect()
    }
}

/// Names a fence in a sentence, such as the following ones.
pub(crate) fn fencing_token(fence: u64) -> String {
    format!("fencing token {fence}")
}

pub(crate) fn got_lock(fence: &str, waited_ms: f64) -> String {
    format!("you have the lock ({fence}, waited {})", waited(waited_ms))
}

pub(crate) fn released_lock(fence: &str) -> String {
    format!("you released the lock ({fence})")
}

pub(crate) fn lost_lock(fence: &str, reason: &str) -> String {
    format!("you have lost the lock ({fence}): {}", escape(reason))
}

impl Printable for LockReport {
    fn describe(&self) -> String {
        match self {
            Self::Acquired { fence, waited_ms, .. } => got_lock(&fencing_token(*fence), *waited_ms),
            Self::Resumed { fence, .. } => {
                format!("you still have the lock (fencing token {fence})")
            }
            Self::Detached(hold) => hold.describe("acquired"),
            Self::Renewed(hold) => hold.describe("renewed"),
            Self::Released { fence, .. } => released_lock(&fencing_token(*fence)),
            Self::Lost { fence, reason, .. } => lost_lock(&fencing_token(*fence), reason),
            Self::Skipped { job, success, .. } => success.skipped(job),
            Self::Unfinished { job, run, .. } => run.unfinished(job),
            Self::Withheld { job, message, .. } => escape(&format!("skipped {job}: {message}")),
            Self::Mismatch { job, message, .. } => escape(&format!(
                "running {job}, but {message}; unless you have just changed that, give all machines the same \
                 --schedule and --timezone"
            )),
            Self::Warning { message, .. } => escape(&format!("warning: {message}")),
            Self::Repeating { job, next_ms, timezone, .. } => {
                let next = zone(Some(timezone)).format(*next_ms);
                escape(&format!(
                    "repeating {job}: its next scheduled time is {next} (time zone {timezone})"
                ))
            }
            Self::Dropped { job, scheduled_ms, timezone, .. } => {
                let time = zone(Some(timezone)).format(*scheduled_ms);
                escape(&format!("dropped {job} for {time} on this machine"))
            }
            Self::Leftover { lock, process } => escape(&format!(
                "the command has ended, but {process} still holds the lock {lock}; end that process, or add --close \
                 if it does not need the lock"
            )),
        }
    }
}

impl From<v1::LockInfo> for LockLine {
    fn from(lock: v1::LockInfo) -> Self {
        let waiter = |v1::LockWaiter { machine, count }| WaiterLine { machine, count };
        let is_guess =
            lock.holders.iter().any(|it| it.machine_unknown && Some(it.fence) == lock.fence);

        Self {
            lock: lock.lock,
            at: Some(lock.at).filter(|at| !at.is_empty() && !is_guess),
            fence: lock.fence,
            waiting: lock.waiting,
            wanted_by: lock.wanted_by,
            shared: lock.shared,
            permits: Some(lock.permits).filter(|permits| *permits > 0),
            holders: lock.holders.into_iter().map(HolderLine::from).collect(),
            lease_ms: lock.lease_ms,
            waiters: lock.waiters.into_iter().map(waiter).collect(),
            obstacle: lock.obstacle,
            obstacle_headline: lock.obstacle_headline,
        }
    }
}

pub(super) fn describe_locks(locks: &[LockLine], silent: &[String], draining: &[String]) -> String {
    // A terminal shows the end of a long list, so the locks in use come last.
    let mut sorted: Vec<&LockLine> = locks.iter().collect();
    if locks.len() > LIST_MAX {
        sorted.sort_by_key(|lock| !lock.is_idle());
    }

    let mut lines: Vec<String> =
        sorted.into_iter().map(|lock| describe_lock(lock, silent)).collect();
    if lines.is_empty() && silent.is_empty() {
        lines.push("no locks are in use".into());
    }

    let drains = |name: &String| {
        format!("{} is draining: it exits when its locks are released", escape(name))
    };
    lines.extend(draining.iter().map(drains));
    if !silent.is_empty() {
        let silent = names(silent);
        lines.push(format!(
            "no answer from {silent}; locks held there may be missing from the list"
        ));
    }
    lines.join("\n")
}

fn describe_lock(lock: &LockLine, silent: &[String]) -> String {
    let machines = lock.waiting_machines();
    let LockLine { lock, at, fence, waiting, shared, permits, holders, lease_ms, obstacle, .. } =
        lock;
    let holder = |holder: &HolderLine| {
        let slot = holder.slot.map_or_else(String::new, |slot| format!("permit {slot}, "));
        format!(
            "{} ({slot}fencing token {}{})",
            escape(holder.machine()),
            holder.fence,
            details(holder)
        )
    };
    let holders = holders.iter().map(holder).collect::<Vec<_>>().join(", ");

    let place = match (permits, at, fence) {
        _ if let Some(ms) = lease_ms => lease_wait(*ms),
        _ if *shared => format!("shared by {holders}"),
        (Some(permits), ..) if holders.is_empty() => format!("{permits} permits, none in use"),
        (Some(permits), ..) => format!("{permits} permits, held by {holders}"),
        _ if !holders.is_empty() => format!("held by {holders}"),
        (None, _, Some(fence)) => format!("held (fencing token {fence})"),
        (None, Some(at), None) if silent.contains(at) => {
            format!("its token was last at {}", escape(at))
        }
        _ if !obstacle.is_empty() => "blocked".into(),
        _ if !silent.is_empty() => "no holder is known".into(),
        _ => "free".into(),
    };

    let mut parts = vec![format!("{}: {place}", escape(lock))];
    if *waiting > 0 {
        parts.push(format!("{waiting} waiting"));
    }
    if !machines.is_empty() {
        parts.push(format!("wanted by {}", escape(&first_names(&machines))));
    }
    if !obstacle.is_empty() && lease_ms.is_none() {
        parts.push(escape(obstacle));
    }
    parts.join("; ")
}

fn details(holder: &HolderLine) -> String {
    let held = holder.held_ms.map(|ms| format!("for {}", lasting(ms)));
    held.into_iter().chain(holder.remarks()).flat_map(|detail| [", ".into(), detail]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::output::to_json;

    #[test]
    fn granting_member_is_not_taken_for_the_holder() {
        let holder = v1::LockHolder {
            member: "web1".into(),
            fence: 7,
            machine_unknown: true,
            ..<_>::default()
        };
        let lock = LockLine::from(v1::LockInfo {
            lock: "x".into(),
            at: "web1".into(),
            fence: Some(7),
            holders: vec![holder],
            ..<_>::default()
        });

        assert_eq!(lock.at, None);
        assert_eq!(
            describe_lock(&lock, &[]),
            "x: held by an unknown machine (fencing token 7, granted by web1)"
        );
        assert_eq!(lock.holders[0].to_string(), "by an unknown machine (granted by web1)");
    }

    #[test]
    fn events_have_a_stable_format_and_a_sentence() {
        let lock = || "default".to_owned();

        let acquired = LockReport::Acquired { lock: lock(), fence: 4, waited_ms: 12.345 };
        let json =
            r#"{"event":"acquired","lock":"default","fence":4,"fence_text":"4","waited_ms":12.3}"#;
        assert_eq!(to_json(&acquired), json);
        assert_eq!(acquired.describe(), "you have the lock (fencing token 4, waited 12 ms)");

        let released = LockReport::Released { lock: lock(), fence: 4 };
        assert_eq!(
            to_json(&released),
            r#"{"event":"released","lock":"default","fence":4,"fence_text":"4"}"#
        );

        let lost = LockReport::Lost { lock: lock(), fence: 4, reason: "why".into() };
        let json = r#"{"event":"lost","lock":"default","fence":4,"fence_text":"4","reason":"why"}"#;
        assert_eq!(to_json(&lost), json);
        assert_eq!(lost.describe(), "you have lost the lock (fencing token 4): why");
    }
}
