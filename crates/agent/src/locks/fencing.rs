//! Finds out whether a grant of this agent is still in force, for the changes of values that name it (K12).

use super::{endings::Endings, table::LockTable};
use crate::group::route::Policy;
use roundelay::{LockName, Node, Time, core::id::hash64};
use roundelay_agent_core::readiness::Need;
use roundelay_client::{
    api::{invalid, lock_name, unavailable, v1},
    boot,
    connection::Client,
};
use std::sync::Arc;
use tonic::Status;

pub(crate) struct Fencing {
    pub(crate) table: Arc<LockTable>,
    pub(crate) endings: Arc<Endings>,
}

/// The state of a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Another agent has made it, perhaps in another group.
    Foreign,
    /// No other client can get the lock before this time of the boot clock.
    InForce {
        until_ns: u64,
    },
    /// Its client has released it in order, at this time of the boot clock.
    Released {
        at_ns: u64,
    },
    Lost,
    /// It has ended, and the agent does not know how.
    Forgotten,
}

/// Tells this agent from others on its machine, which may have the same name.
pub(super) fn agent_id(node: &Node) -> u64 {
    hash64(format!("{} {}", node.name(), node.listen_addr().port()).as_bytes())
}

impl Fencing {
    /// Fails for now if the client of the grant may still resume it.
    pub(crate) async fn standing(&self, grant: &v1::Grant) -> Result<Standing, Status> {
        if grant.agent != agent_id(&self.table.node) {
            return Ok(Standing::Foreign);
        }

        let lock = lock_name(&grant.lock).map_err(invalid)?;
        if let Some(standing) = self.known(&lock, grant.fence) {
            return Ok(standing);
        }

        let is_stored = Box::pin(self.is_stored(&lock, grant.fence)).await?;
        match self.known(&lock, grant.fence) {
            Some(standing) => Ok(standing),
            None if is_stored => Err(unavailable(format!(
                "the agent has restarted, and the holder of the lock {lock} has not reconnected; check that it still runs"
            ))),
            None => Ok(Standing::Forgotten),
        }
    }

    fn known(&self, lock: &LockName, fence: u64) -> Option<Standing> {
        // A session covers each deadline that it has given, until it sets that to zero and notes the ending.
        let deadline = self.table.grants.deadline(lock, fence).unwrap_or_default();
        if Time::ZERO + boot::now() < deadline {
            return Some(Standing::InForce { until_ns: deadline.as_nanos() });
        }

        match self.endings.find(lock.as_str(), fence).map(|ending| ending.released_ns) {
            Some(Some(at_ns)) => Some(Standing::Released { at_ns }),
            None if deadline == Time::ZERO => None,
            Some(None) | None => Some(Standing::Lost),
        }
    }

    /// Whether the group has a hold with this token that a client of this agent could resume.
    async fn is_stored(&self, lock: &LockName, fence: u64) -> Result<bool, Status> {
        let LockTable { node, group, .. } = &*self.table;

        let own = |_| async {
            group.check(Need::Group).map_err(|doubt| group.refusal(doubt))?;
            self.table.holders(lock).await.map_err(unavailable)
        };
        let relayed = |mut member: Client, request| async move { member.holders(request).await };
        let request = v1::HoldersRequest { lock: lock.to_string() };
        let answer = group.route.call(Policy::Read, request, own, relayed).await;

        // The change itself has not begun, whatever has become of this question.
        let holders = answer.map_err(|error| unavailable(error.message()))?.into_inner().holders;
        Ok(holders.iter().any(|holder| {
            let is_hold = holder.expires_ms.is_some() && holder.broken_by.is_empty();
            is_hold && holder.fence == fence && holder.member == node.name().as_str()
        }))
    }
}
