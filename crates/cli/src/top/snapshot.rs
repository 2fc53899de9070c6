//! Snapshots of the group's state, and the rates that follow from their differences.

use crate::{
    commands::calls,
    report::{AgentStatus, Detail, LockLine, MemberList, Role},
};
use roundelay_client::{api::v1, connection::Agent};
use std::{collections::BTreeMap, time::Instant};

/// The number of bits below the view number in a fence.
const FENCE_SEQUENCE_BITS: u32 = 40;

/// The state of the group at one moment.
pub(super) struct Snapshot {
    pub(super) at: Instant,
    pub(super) status: AgentStatus,
    pub(super) list: MemberList,
    pub(super) locks: Vec<LockLine>,
}

impl Snapshot {
    /// Requests the state from an agent.
    pub(super) async fn take(agent: &Agent) -> anyhow::Result<Self> {
        let status: AgentStatus = calls::status(agent).await?.into();
        let list = MemberList::new(calls::members(agent).await?, Detail::All);
        let lacks_member = status.role == Role::Observer && status.through.is_none();
        let request = v1::LocksRequest::default();
        let locks = match calls::ask(agent, agent.calls.clone().locks(request)).await {
            // The status shows that the agent reaches no group, and so knows of no locks.
            Err(_) if status.view.is_none() || lacks_member => Vec::new(),
            answer => answer?.locks,
        };
        let locks = locks.into_iter().map(LockLine::from).collect();
        Ok(Self { at: Instant::now(), status, list, locks })
    }
}

#[derive(Default)]
pub(super) struct Rates {
    pub(super) deliveries: Rate,
    /// Grants of each lock by any member. Each grant has the next fence.
    pub(super) grants: BTreeMap<String, Rate>,
}

impl Rates {
    pub(super) fn add(&mut self, Snapshot { at, status, locks, .. }: &Snapshot) {
        self.deliveries.add(*at, status.position);
        // A lock that the agent has dropped needs no rate.
        self.grants.retain(|name, _| locks.iter().any(|lock| lock.lock == *name));
        for lock in locks {
            let Some(fence) = lock.fence else { continue };
            let rate = self.grants.entry(lock.lock.clone()).or_default();
            // Fences start again in a new view.
            rate.last
                .take_if(|(_, last)| *last >> FENCE_SEQUENCE_BITS != fence >> FENCE_SEQUENCE_BITS);
            rate.add(*at, fence);
        }
    }
}

/// The growth of a counter between its last two readings.
#[derive(Default)]
pub(super) struct Rate {
    last: Option<(Instant, u64)>,
    pub(super) per_second: Option<f64>,
}

impl Rate {
    #[expect(clippy::cast_precision_loss, reason = "the differences are small")]
    fn add(&mut self, now: Instant, count: u64) {
        self.per_second = self.last.replace((now, count)).and_then(|(then, last)| {
            Some(count.checked_sub(last)? as f64 / (now - then).as_secs_f64().max(0.001))
        });
    }
}
