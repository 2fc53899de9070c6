//! Names the grants under which a change of a value begins, so that the agent can refuse it after their end (K12).

use crate::{
    api::v1,
    boot,
    fault::{CallError, CallResult},
};
use std::{
    collections::BTreeMap,
    env,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// The environment variable that tells a command which lock it runs under.
pub const LOCK: &str = "ROUNDELAY_LOCK";
/// The environment variable with the fencing token of that lock.
pub const FENCE: &str = "ROUNDELAY_FENCE";
/// The environment variable with the grants of all enclosing commands, one per line, outermost first.
pub const GRANTS: &str = "ROUNDELAY_GRANTS";

const DAMAGED: &str = "$ROUNDELAY_GRANTS is damaged, so the agent cannot check the lock; pass that variable on \
                       unchanged, or unset $ROUNDELAY_LOCK if this process needs no lock";

/// The grants under which one change has begun.
#[derive(Debug)]
pub(crate) struct UnderLock {
    pub(crate) began_ns: u64,
    grants: Vec<Arc<Grant>>,
    /// Whether an inherited grant is unreadable.
    is_damaged: bool,
}

/// A grant of this process or of an enclosing command.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) id: v1::Grant,
    is_released: AtomicBool,
}

impl UnderLock {
    /// Describes a change that begins now, under the inherited grants and these ones, which are sorted by age.
    pub(crate) fn begin(own: impl IntoIterator<Item = Arc<Grant>>) -> Self {
        let began_ns = boot::nanos(boot::now());
        let inherited: Option<Vec<_>> =
            inherited().lines().filter(|it| !it.is_empty()).map(parse).collect();
        let is_damaged = inherited.is_none();
        let inherited = inherited.into_iter().flatten().map(Grant::new);

        // A new grant of a lock replaces a lost one.
        let by_lock = |grant: Arc<Grant>| ((grant.id.agent, grant.id.lock.clone()), grant);
        let newest: BTreeMap<_, _> = inherited.chain(own).map(by_lock).collect();
        Self { began_ns, grants: newest.into_values().collect(), is_damaged }
    }

    pub(crate) fn grants(&self) -> CallResult<Vec<v1::Grant>> {
        if self.is_damaged {
            return Err(CallError::misconfigured(DAMAGED));
        }
        Ok(self.grants.iter().map(|grant| grant.id.clone()).collect())
    }

    /// Leaves out the guards that the program has released in order. Returns whether there were any.
    ///
    /// The client cannot tell which future a guard belongs to. But a change that still has a caller after the release
    /// was not part of the work under that guard, and must not fail.
    pub(crate) fn forget_released(&mut self) -> bool {
        let before = self.grants.len();
        self.grants.retain(|grant| !grant.is_released.load(Ordering::Acquire));
        self.grants.len() < before
    }
}

impl Grant {
    pub(crate) fn new(id: v1::Grant) -> Arc<Self> {
        Arc::new(Self { id, is_released: AtomicBool::new(false) })
    }

    /// Notes an orderly release, before the agent learns of it.
    pub(crate) fn note_release(&self) {
        self.is_released.store(true, Ordering::Release);
    }
}

/// Whether this process was started by `roundelay lock`, directly or not.
pub fn runs_under_lock() -> bool {
    env::var_os(LOCK).is_some_and(|lock| !lock.is_empty())
}

/// Returns the value of [`GRANTS`] for a command that this process runs under a further grant.
pub fn grants_with(grant: v1::Grant) -> String {
    let v1::Grant { agent, lock, fence } = grant;
    let own = format!("{agent:016x} {fence} {lock}");
    inherited().lines().chain([own.as_str()]).flat_map(|line| [line, "\n"]).collect()
}

fn inherited() -> String {
    let lines = env::var_os(GRANTS).filter(|_| runs_under_lock());
    lines.unwrap_or_default().to_string_lossy().into_owned()
}

fn parse(line: &str) -> Option<v1::Grant> {
    let (agent, rest) = line.split_once(' ')?;
    let (fence, lock) = rest.split_once(' ')?;

    let agent = u64::from_str_radix(agent, 16).ok()?;
    Some(v1::Grant { agent, lock: lock.into(), fence: fence.parse().ok()? })
}
