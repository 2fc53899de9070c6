//! Leaves the group: first completes the earlier requests of the application, then lets the core hand over.

use super::executor::Executor;
use crate::{lease::Lease, request::Incoming};
use roundelay_core::{
    Time,
    roles::LEAVE_PATIENCE,
    stack::{Command, Stack},
    tokenring,
};
use std::time::Duration;

/// How long a leaving node waits for earlier requests of the application.
const FINISH_TIMEOUT: Duration = Duration::from_millis(800);

/// How far a node has got with leaving.
#[derive(Default)]
pub(super) struct Departure {
    phase: Phase,
    /// Whether the application has a time limit of its own, so that the node may stay as long as it makes progress.
    pub(super) is_patient: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// The node was not asked to leave.
    #[default]
    Staying,
    /// The node completes earlier requests of the application. It was asked to leave at this time.
    Finishing(Time),
    /// The node hands over its tokens. Its time limit counts from this time.
    HandingOver(Time),
}

impl Departure {
    pub(super) fn has_begun(&self) -> bool {
        self.phase != Phase::Staying
    }

    pub(super) fn is_handing_over(&self) -> bool {
        matches!(self.phase, Phase::HandingOver(_))
    }

    /// Begins to leave, unless the node is leaving already.
    pub(super) fn begin(&mut self, now: Time, incoming: &Incoming, lease: &Lease) {
        if self.has_begun() {
            return;
        }

        incoming.sends.close();
        incoming.publications.close();
        // All guards become invalid before any of their locks can be granted elsewhere.
        lease.stop();
        self.phase = Phase::Finishing(now);
    }

    /// Returns when the current phase ends at the latest.
    pub(super) fn deadline(&self) -> Option<Time> {
        match self.phase {
            Phase::Staying => None,
            Phase::Finishing(since) => Some(since + FINISH_TIMEOUT),
            Phase::HandingOver(since) => Some(since + LEAVE_PATIENCE),
        }
    }

    /// Takes the next step, if it is due. The node stops when the core has left, or when the time is up.
    pub(super) fn advance(&mut self, incoming: &Incoming, executor: &mut Executor) {
        if executor.has_stopped() {
            return;
        }

        let now = executor.now();
        let is_overdue = self.deadline().is_some_and(|deadline| deadline <= now);
        match self.phase {
            Phase::Finishing(since) if is_overdue || has_finished_requests(incoming, executor) => {
                self.hand_over(since, executor);
            }
            Phase::HandingOver(_) if self.may_wait(executor.stack()) => {
                self.phase = Phase::HandingOver(now);
            }
            Phase::HandingOver(_) if is_overdue => executor.halt(),
            _ => {}
        }
    }

    fn may_wait(&self, stack: &Stack) -> bool {
        if self.is_patient { stack.is_leave_advancing() } else { stack.has_slow_transfers() }
    }

    fn hand_over(&mut self, since: Time, executor: &mut Executor) {
        if has_guards(executor.stack()) {
            // The application may still rely on them, so their locks stay taken until the lease expires.
            executor.command(Command::Lock(tokenring::Command::Abandon));
        }

        self.phase = Phase::HandingOver(since);
        executor.command(Command::Leave);
    }
}

/// Returns whether all earlier requests of the application are complete, as far as they can be.
fn has_finished_requests(incoming: &Incoming, executor: &Executor) -> bool {
    let has_sends = !incoming.sends.is_empty() && executor.is_member();
    !has_sends && incoming.publications.is_empty() && !has_guards(executor.stack())
}

/// Returns whether the application has any guards, valid or not.
fn has_guards(stack: &Stack) -> bool {
    stack.lock().is_some_and(|lock| lock.guards().next().is_some())
}
