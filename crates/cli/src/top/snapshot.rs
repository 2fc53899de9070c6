//! Snapshots of the group's state, and the rates that follow from their differences.

use crate::{
    api::v1,
    client::Agent,
    failure::NoAgent,
    output::{AgentStatus, LockLine, MemberLine},
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::timeout;

/// The time within which a working agent answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of bits below the view number in a fence.
const FENCE_SEQUENCE_BITS: u32 = 40;

/// The state of the group at one moment.
#[derive(Clone, Debug)]
pub(super) struct Snapshot {
    pub(super) at: Instant,
    pub(super) status: AgentStatus,
    pub(super) members: Vec<MemberLine>,
    pub(super) locks: Vec<LockLine>,
}

impl Snapshot {
    /// Requests the state from an agent.
    pub(super) async fn take(agent: &Agent) -> anyhow::Result<Self> {
        let snapshot = async {
            let mut calls = agent.calls.clone();
            let status = calls.status(v1::StatusRequest {}).await?.into_inner();
            let members = calls.members(v1::MembersRequest {}).await?.into_inner().members;
            let locks = calls.locks(v1::LocksRequest::default()).await?.into_inner().locks;
            Ok::<_, tonic::Status>(Self {
                at: Instant::now(),
                status: status.into(),
                members: members.into_iter().map(MemberLine::from).collect(),
                locks: locks.into_iter().map(LockLine::from).collect(),
            })
        };
        let silent = || NoAgent(format!("the agent at {} does not respond", agent.address));
        let answer = timeout(ANSWER_TIMEOUT, snapshot).await.map_err(|_| silent())?;
        answer.map_err(|status| agent.explain(&status))
    }
}

/// Events per second.
#[derive(Debug, Default)]
pub(super) struct Rates {
    position: Option<(Instant, u64)>,
    /// The last fence of each lock, with its time.
    fences: BTreeMap<String, (Instant, u64)>,
    /// Delivered messages.
    pub(super) deliveries: Option<f64>,
    /// Grants of each lock by any member. Each grant has the next fence.
    pub(super) grants: BTreeMap<String, f64>,
}

impl Rates {
    pub(super) fn add(&mut self, snapshot: &Snapshot) {
        let position = snapshot.status.position;
        let before = self.position.replace((snapshot.at, position));
        self.deliveries = before.and_then(|(at, before)| {
            Some(per_second(position.checked_sub(before)?, snapshot.at.duration_since(at)))
        });
        // A lock that the agent has dropped needs no rate.
        let known = |name: &String| snapshot.locks.iter().any(|lock| lock.lock == *name);
        self.fences.retain(|name, _| known(name));
        self.grants.retain(|name, _| known(name));
        for lock in &snapshot.locks {
            let Some(fence) = lock.fence else { continue };
            let Some((at, before)) = self.fences.insert(lock.lock.clone(), (snapshot.at, fence))
            else {
                continue;
            };
            if fence >> FENCE_SEQUENCE_BITS == before >> FENCE_SEQUENCE_BITS && fence >= before {
                let rate = per_second(fence - before, snapshot.at.duration_since(at));
                self.grants.insert(lock.lock.clone(), rate);
            } else {
                // Fences start again in a new view.
                self.grants.remove(&lock.lock);
            }
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "the counts are small")]
fn per_second(count: u64, span: Duration) -> f64 {
    count as f64 / span.as_secs_f64().max(0.001)
}
