//! Names the grants under which a change of a value begins, so that the agent can refuse it after their end (K12).

use crate::{
    api::v1,
    boot,
    enclosing::Enclosing,
    fault::{CallError, CallResult},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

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
    /// Describes the change of the caller, under the inherited grants and these ones, which are sorted by age.
    pub(crate) fn begin(own: impl IntoIterator<Item = Arc<Grant>>) -> Self {
        let enclosing = Enclosing::current();
        let began_ns = boot::nanos(enclosing.time);
        let inherited = enclosing.grants();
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
