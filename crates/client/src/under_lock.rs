//! Applies the locks of a caller to the values that it reads and changes (K12, K13).

use crate::{
    api::{Failure, v1},
    boot,
    connection::Agent,
    explanation::Postponed,
};
use std::{
    collections::BTreeMap,
    env,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// The environment variable that tells a command which lock it runs under.
pub const LOCK: &str = "ROUNDELAY_LOCK";
/// The environment variable with the fencing token of that lock.
pub const FENCE: &str = "ROUNDELAY_FENCE";

pub(crate) const CONFIRMED_LATE: &str = "the outcome is unknown: the lock has expired before the change was confirmed, so \
                                         the next holder may have missed it";

/// A client remembers this many exchanges, and then begins again.
const EXCHANGES_MAX: usize = 10_000;

/// The locks under which one call has begun.
#[derive(Debug)]
pub(crate) struct UnderLock {
    began_ns: u64,
    /// The deadlines of the locks that the calling task holds.
    own: Vec<SharedDeadline>,
    /// The lock of the enclosing command, and its last known deadline.
    inherited: Option<v1::DeadlineRequest>,
    inherited_deadline_ns: u64,
    pub(crate) exchanges: Arc<Exchanges>,
}

/// The deadline of a lock in nanoseconds of the boot clock. Renewals move it.
pub(crate) type SharedDeadline = Arc<AtomicU64>;

/// For each topic or pattern, the run of the agent that has made an exchange for it.
#[derive(Debug, Default)]
pub(crate) struct Exchanges(Mutex<BTreeMap<(String, bool), u64>>);

/// The agent has refused a change, because its deadline had passed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the lock has expired while the change was waiting; take the lock again, and read the value first"
)]
pub(crate) struct Expired;

impl UnderLock {
    /// Describes the lock of the enclosing command, if there is one.
    pub(crate) fn inherited() -> Option<Self> {
        runs_under_lock().then(|| Self::new(Vec::new(), Arc::default()))
    }

    /// Describes that lock and those of a client, for a call that begins now.
    pub(crate) fn new(own: Vec<SharedDeadline>, exchanges: Arc<Exchanges>) -> Self {
        let began_ns = boot::nanos(boot::now());

        // An inherited lock may be shared or lost. After a pause, an own one may have expired unnoticed.
        let has_expired = own.iter().any(|deadline| deadline.load(Ordering::Relaxed) <= began_ns);
        let exchanges = if runs_under_lock() || has_expired { Arc::default() } else { exchanges };

        Self { began_ns, own, inherited: inherited_lock(), inherited_deadline_ns: 0, exchanges }
    }

    /// Returns when the first of the locks expires, as far as that is known by now.
    pub(crate) async fn deadline_ns(&mut self, agent: &Agent) -> anyhow::Result<Option<u64>> {
        if let Some(request) = self.inherited.clone() {
            let reported = ask_deadline(agent, request).await?;
            self.inherited_deadline_ns = self.inherited_deadline_ns.max(reported);
        }

        // A call that begins after the end of a lock is not under that lock.
        let own = self.own.iter().map(|deadline| deadline.load(Ordering::Relaxed));
        Ok(own.chain([self.inherited_deadline_ns]).filter(|end| *end >= self.began_ns).min())
    }
}

impl Exchanges {
    /// Returns the run that has made an exchange for a topic or pattern, or 0.
    pub(crate) fn made_by(&self, topic: &str, is_pattern: bool) -> u64 {
        self.table().get(&(topic.into(), is_pattern)).copied().unwrap_or_default()
    }

    /// Notes the `exchanged_by` of an answer.
    pub(crate) fn note(&self, topic: &str, is_pattern: bool, exchanged_by: u64) {
        if exchanged_by == 0 {
            return;
        }

        let mut table = self.table();
        if table.len() >= EXCHANGES_MAX {
            table.clear();
        }
        table.insert((topic.into(), is_pattern), exchanged_by);
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<(String, bool), u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether this process was started by `roundelay lock`, directly or not.
pub fn runs_under_lock() -> bool {
    env::var_os(LOCK).is_some_and(|lock| !lock.is_empty())
}

fn inherited_lock() -> Option<v1::DeadlineRequest> {
    let fence = env::var(FENCE).ok()?.parse().ok()?;
    Some(v1::DeadlineRequest { lock: env::var(LOCK).ok()?, fence })
}

/// Returns the deadline of a lock, or 0 if the agent does not know the lock.
async fn ask_deadline(agent: &Agent, request: v1::DeadlineRequest) -> anyhow::Result<u64> {
    let status = match agent.promptly(agent.calls.clone().deadline(request)).await? {
        Ok(answer) => return Ok(answer.get_ref().deadline_ns),
        Err(status) => status,
    };

    match Failure::of(&status) {
        Failure::Refused(_) => Ok(0),
        Failure::Unsupported => Err(agent.explain(&status)),
        Failure::RefusedForNow | Failure::Unknown(_) => Err(Postponed((&status).into()).into()),
        Failure::Disconnected => Err(agent.stopped().into()),
    }
}
