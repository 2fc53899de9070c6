//! Removes from the group what no client uses: the holds of ended commands, and the holds and runs of failed starts.
//!
//! A hold can last a year, so its release is never given up. It waits for the group, and outlasts a restart of the agent.

use super::{
    command::Command,
    hold_calls::HoldCalls,
    hold_file::HoldFile,
    local_holds::{LocalHolds, ORPHAN_PAUSE, Orphan, State},
};
use crate::{group::route::GROUP_TIMEOUT, peer};
use futures_util::{StreamExt as _, stream};
use roundelay::holds::HoldId;
use roundelay_agent_core::{attempt::HoldIds, timing::SECOND_RELEASE_DELAY};
use roundelay_client::{api::v1, presence::Presence};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep, timeout, timeout_at},
};

/// The most abandoned holds that are released at once. Without a majority, each such call dials all members.
const CALLS_MAX: usize = 16;
/// How long the agent tries to withdraw a run. That blocks nothing, and a repetition of its call withdraws it, too.
const WITHDRAW_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a lock waits for the withdrawal of its run, so that the next client does not count that as a failure.
const WITHDRAW_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct Releaser {
    pub(crate) calls: HoldCalls,
    pub(super) holds: Arc<LocalHolds>,
    pub(super) file: HoldFile,
    has_work: Notify,
}

impl Releaser {
    pub(crate) fn new(calls: HoldCalls, file: HoldFile) -> Self {
        Self { calls, holds: file.holds.clone(), file, has_work: Notify::new() }
    }

    /// Releases a hold whose client has stopped. If the group does not answer in time, that goes on in the background.
    pub(super) async fn release(&self, lock: &str, id: HoldId) {
        self.holds.advance(id, lock, State::Releasing);

        match timeout(GROUP_TIMEOUT, self.calls.end(lock, id.into())).await {
            Ok(()) => self.holds.forget(id, State::Releasing),
            Err(_) => self.abandon(lock, id.into()),
        }
    }

    /// Releases holds in the background, in case the group has them or is about to store them (L16).
    pub(crate) fn abandon(&self, lock: &str, HoldIds { first, further }: HoldIds) {
        self.holds.advance(first, lock, State::Abandoned { further });
        self.has_work.notify_one();
    }

    /// Withdraws the run that a call may have begun with this fencing token, because its client has not started (J13).
    pub(super) async fn withdraw_run(&self, call: &v1::LockRequest, fence: u64) {
        drop(timeout(WITHDRAW_WAIT, self.begin_withdrawal(call, fence)).await);
    }

    /// Like [`Self::withdraw_run`], without waiting.
    pub(super) fn begin_withdrawal(&self, call: &v1::LockRequest, fence: u64) -> JoinHandle<()> {
        let request =
            peer::WithdrawRunRequest { lock: call.lock.clone(), job: call.job.clone(), fence };
        let calls = self.calls.clone();
        tokio::spawn(
            async move { drop(timeout(WITHDRAW_TIMEOUT, calls.withdraw_run(&request)).await) },
        )
    }

    /// Releases the abandoned holds. Never returns.
    pub(super) async fn run(&self) {
        // The holds that were released once, and when their second release is due.
        let mut again: BTreeMap<HoldIds, Instant> = BTreeMap::new();

        loop {
            let now = Instant::now();
            let second: BTreeMap<_, _> = again.extract_if(.., |_, due| *due <= now).collect();
            let mut due = self.holds.abandoned();
            due.retain(|(_, ids)| !again.contains_key(ids));
            self.end_all(due.clone()).await;

            let next = Instant::now() + SECOND_RELEASE_DELAY;
            for (_, ids) in due {
                if second.contains_key(&ids) {
                    self.holds.forget(ids.first, State::Abandoned { further: ids.further });
                } else {
                    again.insert(ids, next);
                }
            }

            match again.values().min() {
                Some(next) => drop(timeout_at(*next, self.has_work.notified()).await),
                None => self.has_work.notified().await,
            }
        }
    }

    /// Releases each orphan when its command has ended. Returns when none is left.
    pub(super) async fn watch_orphans(&self) {
        let orphans = stream::iter(self.holds.orphans());
        orphans.for_each_concurrent(None, |orphan| self.watch_orphan(orphan)).await;
    }

    async fn watch_orphan(&self, Orphan { id, lock, request, fence, command, .. }: Orphan) {
        // The same processes had the connection to the agent, whose end also releases a lock.
        let closed = poll_until(|| Presence::exists(request).is_ok_and(|exists| !exists));
        let ended = async {
            match command {
                Some(terms) => Command { request, fence, terms }.ended(&lock, closed).await,
                None => closed.await,
            }
        };

        tokio::select! {
            biased;
            () = poll_until(|| !self.holds.is_orphan(id)) => {}
            () = ended => if self.holds.is_orphan(id) { self.abandon(&lock, id.into()) },
        }
    }

    async fn end_all(&self, holds: Vec<(String, HoldIds)>) {
        let end = |(lock, ids): (String, HoldIds)| async move { self.calls.end(&lock, ids).await };
        stream::iter(holds).for_each_concurrent(CALLS_MAX, end).await;
    }
}

async fn poll_until(is_done: impl Fn() -> bool) {
    loop {
        sleep(ORPHAN_PAUSE).await;
        if is_done() {
            return;
        }
    }
}
