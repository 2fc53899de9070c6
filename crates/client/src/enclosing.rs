//! The locks around a caller. `roundelay lock` names them in the environment of its command.

use crate::{api::v1, boot};
use std::{env, sync::Arc, time::Duration};

/// The environment variable that tells a command which lock it runs under.
pub const LOCK: &str = "ROUNDELAY_LOCK";
/// The environment variable with the locks of all enclosing commands, one per line.
pub const LOCKS: &str = "ROUNDELAY_LOCKS";
/// The environment variable with the fencing token of the innermost lock.
pub const FENCE: &str = "ROUNDELAY_FENCE";
/// The environment variable with the grants of all enclosing commands, one per line, outermost first.
pub const GRANTS: &str = "ROUNDELAY_GRANTS";

tokio::task_local! {
    /// Replaces the environment for the calls of a binding. Its language may change that at any time, and has locks of
    /// its own.
    pub static ENCLOSING: Arc<Enclosing>;
}

/// The locks that a caller holds without a guard.
#[derive(Debug)]
pub struct Enclosing {
    /// Their names.
    pub locks: Vec<String>,
    /// The lines of [`GRANTS`].
    grants: String,
    /// When the caller was within them, on the boot clock. Its call may wait in a queue until they have ended.
    pub(crate) time: Duration,
}

impl Enclosing {
    /// Reads the locks of the commands that have started this process, directly or not.
    pub fn of_process() -> Self {
        let variable = |name| env::var_os(name).unwrap_or_default().to_string_lossy().into_owned();

        let time = boot::now();
        let innermost = variable(LOCK);
        if innermost.is_empty() {
            return Self { locks: Vec::new(), grants: String::new(), time };
        }

        let locks = variable(LOCKS).lines().map(Into::into).chain([innermost]).collect();
        Self { locks, grants: variable(GRANTS), time }
    }

    pub fn add_grant(&mut self, v1::Grant { agent, lock, fence }: v1::Grant) {
        let own = format!("{agent:016x} {fence} {lock}");
        let lines = self.grants.lines().chain([own.as_str()]);
        self.grants = lines.flat_map(|line| [line, "\n"]).collect();
    }

    /// Returns the grants, or None if one of them is unreadable.
    pub(crate) fn grants(&self) -> Option<Vec<v1::Grant>> {
        self.grants.lines().filter(|it| !it.is_empty()).map(parse).collect()
    }

    pub(crate) fn current() -> Arc<Self> {
        ENCLOSING.try_get().unwrap_or_else(|_| Arc::new(Self::of_process()))
    }
}

/// Whether the caller runs under any such lock.
pub fn runs_under_lock() -> bool {
    !Enclosing::current().locks.is_empty()
}

/// Whether the caller runs under this lock.
pub fn is_enclosing_lock(name: &str) -> bool {
    Enclosing::current().locks.iter().any(|it| it == name)
}

/// Returns the value of [`GRANTS`] for a command that this process runs under a further grant.
pub fn grants_with(grant: v1::Grant) -> String {
    let mut enclosing = Enclosing::of_process();
    enclosing.add_grant(grant);
    enclosing.grants
}

fn parse(line: &str) -> Option<v1::Grant> {
    let (agent, rest) = line.split_once(' ')?;
    let (fence, lock) = rest.split_once(' ')?;

    let agent = u64::from_str_radix(agent, 16).ok()?;
    Some(v1::Grant { agent, lock: lock.into(), fence: fence.parse().ok()? })
}
