//! Looks after the holds of the previous instance of the agent, until their clients resume them.
//!
//! A command whose `roundelay lock` was killed cannot resume its hold, and nobody stops it at its deadline. So the agent
//! renews that hold for as long as the command runs. This gives nobody a deadline, and only keeps others waiting.

use super::{
    hold_calls::PATIENCE,
    hold_file::{Record, State},
    releaser::Releaser,
};
use crate::group::route::GROUP_TIMEOUT;
use roundelay::holds::HoldId;
use roundelay_client::presence::Presence;
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// The pause between renewals, which is short enough for any time to live.
const PAUSE: Duration = Duration::from_millis(500);
/// After this many renewals without a client, the `roundelay lock` of a command counts as gone.
const RENEWALS_TO_RESUME: u32 = 4;

#[derive(Default)]
pub(crate) struct Orphans(watch::Sender<BTreeMap<HoldId, Orphan>>);

struct Orphan {
    lock: String,
    request: u64,
    fence: u64,
    renewals: u32,
}

impl Orphans {
    /// Finds the commands that still run, and continues the releases of the previous instance.
    pub(super) fn find(&self, releaser: &Releaser) {
        let mut orphans = BTreeMap::new();

        for (id, Record { lock, state }) in releaser.file.all() {
            match state {
                State::Held { request, fence } if Presence::exists(request).unwrap_or_default() => {
                    orphans.insert(id, Orphan { lock, request, fence, renewals: 0 });
                }
                // The client may run where this agent cannot see it. It resumes its hold, or that expires.
                State::Held { .. } => releaser.file.remove_if(id, |_| true),
                State::Releasing | State::Abandoned { .. } => releaser.abandon(&lock, id.into()),
            }
        }
        self.0.send_replace(orphans);
    }

    /// Leaves a hold to the session that has resumed it.
    pub(super) fn remove(&self, id: HoldId) {
        self.0.send_modify(|orphans| _ = orphans.remove(&id));
    }

    /// Returns the locks and the fencing tokens of the commands that nobody supervises.
    pub(super) fn unsupervised(&self) -> Vec<(String, u64)> {
        let orphans = self.0.borrow();
        let overdue = orphans.values().filter(|orphan| orphan.renewals >= RENEWALS_TO_RESUME);
        overdue.map(|orphan| (orphan.lock.clone(), orphan.fence)).collect()
    }

    pub(super) fn locks(&self) -> Vec<String> {
        self.0.borrow().values().map(|orphan| orphan.lock.clone()).collect()
    }

    /// Waits until each hold has ended or has a session again.
    pub(super) async fn none_left(&self) {
        let _ = self.0.subscribe().wait_for(BTreeMap::is_empty).await;
    }

    /// Renews the holds until none is left.
    pub(super) async fn run(&self, releaser: &Releaser) {
        while !self.0.borrow().is_empty() {
            let ids = || self.0.borrow().keys().map(|id| id.0).collect();
            let renewed = timeout(GROUP_TIMEOUT, releaser.calls.renew_all(PATIENCE, ids)).await;
            let answer = renewed.ok().and_then(Result::ok).map(|renewed| renewed.answer.1);

            self.0.send_modify(|orphans| {
                for id in answer.iter().flat_map(|answer| &answer.ended).copied().map(HoldId) {
                    releaser.file.remove_if(id, |_| orphans.remove(&id).is_some());
                }
                for orphan in orphans.values_mut() {
                    orphan.renewals = orphan.renewals.saturating_add(answer.is_some().into());
                }

                // The same processes had the connection to the agent, whose end also releases a lock.
                let has_ended =
                    |orphan: &Orphan| Presence::exists(orphan.request).is_ok_and(|exists| !exists);
                for (id, orphan) in orphans.extract_if(.., |_, orphan| has_ended(orphan)) {
                    releaser.abandon(&orphan.lock, id.into());
                }
            });
            sleep(PAUSE).await;
        }
    }
}
