//! The calls that the agent of a holder makes at any member. They wait until one answers, so they need a time limit.

use super::holds::MemberHolds;
use crate::{
    group::route::{Callee, Route, Timed},
    peer,
};
use futures_util::Stream;
use roundelay_agent_core::{attempt::HoldIds, readiness::Need};
use roundelay_client::api::{unavailable, v1};
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// How long a call waits for one member before it asks another one, too.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);

/// The ids of some holds, and the answer to their renewal.
pub(super) type Renewal = Timed<(Vec<u64>, peer::RenewHoldsResponse)>;

#[derive(Clone)]
pub(crate) struct HoldCalls(pub(crate) Arc<MemberHolds>);

impl HoldCalls {
    pub(crate) async fn renew(&self, request: &v1::HoldRequest) -> Result<Timed<v1::Hold>, Status> {
        let renew = |callee| async move {
            match callee {
                Callee::Own => self.own()?.renew(request.clone()).await,
                Callee::Other { mut calls, .. } => {
                    Ok(calls.renew(request.clone()).await?.into_inner())
                }
            }
        };
        self.route().call_any(PATIENCE, renew).await
    }

    /// Renews the holds that `list` returns for each attempt. Returns the first answer, and those that will follow.
    pub(super) async fn renew_all(
        &self,
        patience: Duration,
        list: impl Fn() -> Vec<u64> + Copy,
    ) -> Result<(Renewal, impl Stream<Item = Renewal>), Status> {
        let renew = move |callee| {
            let ids = list();
            let request = peer::RenewHoldsRequest { holds: ids.clone() };
            async move {
                let answer = match callee {
                    Callee::Own => self.own()?.renew_all(request).await?,
                    Callee::Other { mut peer, .. } => peer.renew_holds(request).await?.into_inner(),
                };
                Ok((ids, answer))
            }
        };
        self.route().call_until_answer(patience, renew).await
    }

    /// Returns when the group has none of these holds.
    pub(super) async fn end(&self, lock: &str, HoldIds { first, further }: HoldIds) {
        let end = |callee| async move {
            let request = v1::HoldRequest { lock: lock.into(), hold: first.to_string(), further };
            match callee {
                Callee::Own => self.own()?.end(request).await,
                Callee::Other { mut peer, .. } => peer.end_hold(request).await.map(drop),
            }
        };
        // An error means that they have ended already.
        drop(self.route().call_any(PATIENCE, end).await);
    }

    pub(super) async fn finish_job(&self, request: &peer::FinishJobRequest) -> Result<(), Status> {
        let finish = |callee| async move {
            match callee {
                Callee::Own => self.own()?.finish_job(request.clone()).await,
                Callee::Other { mut peer, .. } => peer.finish_job(request.clone()).await.map(drop),
            }
        };
        self.route().call_any(PATIENCE, finish).await.map(drop)
    }

    pub(super) async fn withdraw_run(
        &self,
        request: &peer::WithdrawRunRequest,
    ) -> Result<(), Status> {
        let withdraw = |callee| async move {
            match callee {
                Callee::Own => self.own()?.withdraw_run(request.clone()).await,
                Callee::Other { mut peer, .. } => {
                    peer.withdraw_run(request.clone()).await.map(drop)
                }
            }
        };
        self.route().call_any(PATIENCE, withdraw).await.map(drop)
    }

    fn route(&self) -> &Route {
        &self.0.group.route
    }

    /// The own member, unless it would keep the call waiting.
    fn own(&self) -> Result<&MemberHolds, Status> {
        if self.0.group.has(Need::Decide) {
            Ok(&self.0)
        } else {
            Err(unavailable("the agent is not in its group"))
        }
    }
}
