//! The gRPC service for other agents.

use super::Service;
use crate::{archive::Depth, peer, server::answers::Items};
use futures_util::StreamExt as _;
use roundelay_client::api::{Reply, v1};
use std::sync::Arc;
use tonic::{Request, Response};

#[tonic::async_trait]
impl peer::peer_server::Peer for Service {
    type FollowLogStream = Items<v1::Delivery>;

    async fn take_hold(&self, request: Request<peer::TakeHoldRequest>) -> Reply<v1::Hold> {
        self.granter().await?.take_for_observer(request.into_inner()).await.map(Response::new)
    }

    async fn renew_holds(
        &self,
        request: Request<peer::RenewHoldsRequest>,
    ) -> Reply<peer::RenewHoldsResponse> {
        self.member().await?.renew_all(request.into_inner()).await.map(Response::new)
    }

    async fn end_hold(&self, request: Request<v1::HoldRequest>) -> Reply<v1::ReleaseResponse> {
        self.member().await?.end(request.into_inner()).await?;
        Ok(Response::new(v1::ReleaseResponse {}))
    }

    async fn finish_job(
        &self,
        request: Request<peer::FinishJobRequest>,
    ) -> Reply<peer::FinishJobResponse> {
        self.member().await?.finish_job(request.into_inner()).await?;
        Ok(Response::new(peer::FinishJobResponse {}))
    }

    async fn withdraw_run(
        &self,
        request: Request<peer::WithdrawRunRequest>,
    ) -> Reply<peer::FinishJobResponse> {
        self.member().await?.withdraw_run(request.into_inner()).await?;
        Ok(Response::new(peer::FinishJobResponse {}))
    }

    async fn change_value(
        &self,
        request: Request<peer::ChangeValueRequest>,
    ) -> Reply<peer::ChangeValueResponse> {
        self.calls.values.change_for_observer(request.into_inner()).await.map(Response::new)
    }

    async fn follow_log(
        &self,
        request: Request<v1::DeliveriesRequest>,
    ) -> Reply<Self::FollowLogStream> {
        let archive = Arc::clone(&self.calls.archive);
        let (_, deliveries) = archive.follow(request.into_inner(), Depth::Memory);
        Ok(Response::new(deliveries.boxed()))
    }

    async fn list_log(
        &self,
        request: Request<peer::ListLogRequest>,
    ) -> Reply<peer::ListLogResponse> {
        self.calls.archive.list_for_agent(request.into_inner()).await.map(Response::new)
    }

    async fn read_log(&self, request: Request<peer::ReadLogRequest>) -> Reply<peer::LogBatch> {
        self.calls.archive.read_for_agent(request.into_inner()).await.map(Response::new)
    }

    async fn sent_ids(&self, _: Request<peer::SentIdsRequest>) -> Reply<peer::SentIdsResponse> {
        let ids = &self.calls.messages.earlier_ids;
        ids.note_group().await;
        Ok(Response::new(ids.all()))
    }

    async fn summary(&self, _: Request<peer::SummaryRequest>) -> Reply<peer::SummaryResponse> {
        Ok(Response::new(self.calls.messages.rumors.summary().await))
    }
}
