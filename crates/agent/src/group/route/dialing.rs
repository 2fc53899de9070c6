//! Opens further connections to members. Any agent may listen at the address of a former member, and that of another
//! group would grant the same locks and deny the holds. So each connection begins with a check of the group.

use super::{Route, Timed};
use crate::{
    group::observer::{ANSWER_TIMEOUT, UpstreamMember},
    peer,
};
use roundelay_client::{
    api::v1,
    boot,
    connection::{Agent, Client, MemberTarget},
};
use tokio::time::timeout;
use tonic::Status;

/// A new connection to a member of the own group.
pub(crate) struct Dialed {
    pub(crate) calls: Client,
    pub(crate) peer: peer::Client,
    pub(crate) status: Timed<v1::StatusResponse>,
}

impl Route {
    /// Connects to the member at this address. The caller sets the time limit.
    pub(crate) async fn dial(&self, address: String) -> anyhow::Result<Box<Dialed>> {
        let address = self.relays.get(&address).cloned().unwrap_or(address);
        let target = MemberTarget::new(&self.node, address);
        let agent = Box::pin(Agent::reach_member(&target)).await?;
        let peer = peer::client(&agent);
        let mut calls = agent.calls;

        let asked = boot::now();
        let answer = calls.status(v1::StatusRequest { local: true }).await?.into_inner();
        Box::pin(self.check_group(&answer, &target)).await?;
        Ok(Box::new(Dialed { calls, peer, status: Timed { asked, answer } }))
    }

    /// Connects an observer to a member for one lock: to its usual one, or to the others in turn while that drains.
    /// A shared connection would run out of streams.
    pub(crate) async fn dial_for_lock(
        &self,
        usual: &UpstreamMember,
        turn: usize,
    ) -> Result<Box<Dialed>, Status> {
        let is_draining = usual.status.draining.is_some();
        let others = if is_draining { self.upstream.other_members().await } else { Vec::new() };

        let address =
            turn.checked_rem(others.len()).map_or(&usual.target.address, |index| &others[index]);
        let dialed = timeout(ANSWER_TIMEOUT, self.dial(address.clone())).await;
        let dialed = dialed.map_err(|_| Status::unavailable("no answer"))?;
        dialed.map_err(|error| Status::unavailable(error.to_string()))
    }

    async fn check_group(
        &self,
        member: &v1::StatusResponse,
        target: &MemberTarget,
    ) -> anyhow::Result<()> {
        let (group, has_majority) = self.own_group().await;
        if group == Some(member.group) {
            return Ok(());
        }

        // This agent may just have started, or its group may have been recovered under a new id.
        let origin = self.upstream.last_origin().unwrap_or_else(|| self.node.origin());
        let is_related = origin == 0 || origin == member.origin;
        anyhow::ensure!(!has_majority && member.quorum && is_related, "it is in another group");
        self.upstream.check_group(member, target).await
    }

    /// Returns the group of this agent if it knows one, and whether it reaches a majority there.
    async fn own_group(&self) -> (Option<u64>, bool) {
        if let Some(member) = self.upstream.current() {
            return (Some(member.status.group), member.status.quorum);
        }

        let status = self.node.brief_status().await;
        let group = status.founding.and_then(|bootstrap| bootstrap.run);
        (group, status.change.is_some_and(|change| change.member && change.quorum))
    }
}
