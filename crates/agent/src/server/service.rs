//! The gRPC service. Each method passes its call to the responsible part of the agent.

use crate::{
    group::observer::{Upstream, relay_error, relayed_in_time},
    locks::{
        breaking,
        call::{ClosedByAgent, LockCall, LockEvents},
        drain::{Drain, Purpose},
        grants::Grants,
        holds::{GROUP_TIMEOUT, MemberHolds, check_in_use, name_of},
        jobs,
        sessions::LockSessions,
        table::LockTable,
    },
    messages::{
        Messages, message_log::MessageLog, publish_error, rumor_log::RumorLog, send_error,
        streaming, subscription, to_topic,
    },
    status::{StatusSource, examine::Examiner},
};
use futures_util::{
    StreamExt as _, TryStreamExt as _,
    stream::{self, BoxStream},
};
use roundelay::{FailedLink, ForgetError, Name, Node};
use roundelay_client::api::{FROM, Reply, invalid, lock_name, refused, unavailable, unknown, v1};
use roundelay_program::{Shutdown, node::refusing_link};
use std::{sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::timeout};
use tonic::{Code, Request, Response, Status, Streaming};

/// The parts of the agent that calls use.
pub(crate) struct Calls {
    pub(crate) node: Node,
    pub(crate) sessions: LockSessions,
    pub(crate) grants: Arc<Grants>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) holds: Arc<MemberHolds>,
    pub(crate) table: Arc<LockTable>,
    pub(crate) messages: Arc<Messages>,
    pub(crate) log: Arc<MessageLog>,
    pub(crate) rumors: RumorLog,
    pub(crate) status: Arc<StatusSource>,
    pub(crate) examiner: Examiner,
    /// The member that an observer passes calls on to.
    pub(crate) upstream: Option<Arc<Upstream>>,
    /// Signals that the agent has left its group.
    pub(crate) left: Shutdown,
}

/// The service for the client of one connection.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) calls: Arc<Calls>,
    pub(crate) closed_by_agent: ClosedByAgent,
}

impl Service {
    /// The holds of this agent, if it is a member of the group that its operator wants.
    async fn member(&self) -> Result<&MemberHolds, Status> {
        if self.calls.upstream.is_some() {
            return Err(unavailable("this agent is an observer"));
        }

        self.calls.messages.stray().pass().await?;
        Ok(&self.calls.holds)
    }
}

/// A response stream.
type Items<T> = BoxStream<'static, Result<T, Status>>;

#[tonic::async_trait]
impl v1::agent_server::Agent for Service {
    type DrainStream = Items<v1::Draining>;
    type LockStream = LockEvents;
    type SubscribeStream = Items<v1::Rumor>;
    type DeliveriesStream = Items<v1::Delivery>;
    type ListenStream = Items<v1::ListenEvent>;
    type PublishStreamStream = Items<v1::PublishedBatch>;
    type SendStreamStream = Items<v1::SentBatch>;

    async fn lock(&self, request: Request<v1::LockRequest>) -> Reply<LockEvents> {
        let Self { calls, closed_by_agent } = self.clone();
        let (call, events) = LockCall::new(request.into_inner(), &calls.node, closed_by_agent)?;
        tokio::spawn(async move { calls.sessions.serve(&call).await });
        Ok(Response::new(events))
    }

    async fn unlock(&self, request: Request<v1::UnlockRequest>) -> Reply<v1::UnlockResponse> {
        let v1::UnlockRequest { ticket, exit_code } = request.into_inner();
        let released = self.calls.grants.release(ticket, exit_code).await;
        released.ok_or_else(|| self.calls.sessions.unknown_ticket())??;
        Ok(Response::new(v1::UnlockResponse {}))
    }

    async fn detach(&self, request: Request<v1::LockRequest>) -> Reply<v1::Hold> {
        let request = v1::LockRequest { hold: true, ..request.into_inner() };
        if request.ttl_ms == 0
            || request.job.is_some()
            || request.relayed
            || !request.resume.is_empty()
        {
            return Err(invalid(
                "a detached hold needs a time to live, and can be neither a job nor resumed",
            ));
        }

        // The session outlives a cancelled call, to release what it has acquired.
        let Self { calls, closed_by_agent } = self.clone();
        let (call, _events) = LockCall::new(request, &calls.node, closed_by_agent)?;
        let (answer, answered) = oneshot::channel();
        tokio::spawn(async move {
            if let Err(Ok(Some(hold))) = answer.send(calls.sessions.detach(&call).await) {
                calls.sessions.abandon(&name_of(&hold)).await;
            }
        });

        let hold = answered.await.map_err(|_| unknown("the agent has stopped"))??;
        hold.map(Response::new).ok_or_else(|| unavailable("the call has ended"))
    }

    async fn renew(&self, request: Request<v1::HoldRequest>) -> Reply<v1::Hold> {
        if self.calls.upstream.is_none() {
            return self.member().await?.renew(request.into_inner()).await.map(Response::new);
        }

        check_in_use(&self.calls.sessions.acquirer.holds_status().await)?;
        let renewed =
            timeout(GROUP_TIMEOUT, self.calls.sessions.renewer.members.renew(request.get_ref()))
                .await;
        let renewed =
            renewed.map_err(|_| unavailable("no member of the group has answered in time"))?;
        Ok(Response::new(renewed?.into_hold()))
    }

    async fn release(&self, request: Request<v1::HoldRequest>) -> Reply<v1::ReleaseResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return upstream
                .relay_for_holds(|mut calls| async move { calls.release(request).await })
                .await;
        }

        self.member().await?.release(request.into_inner()).await?;
        Ok(Response::new(v1::ReleaseResponse {}))
    }

    async fn r#break(&self, request: Request<v1::BreakRequest>) -> Reply<v1::BreakResponse> {
        let request = breaking::complete(request.into_inner(), &self.calls.node)?;
        if let Some(upstream) = &self.calls.upstream {
            return upstream
                .relay_for_holds(|mut calls| async move { calls.r#break(request).await })
                .await;
        }

        breaking::break_lock(request, &self.calls.table, self.member().await?)
            .await
            .map(Response::new)
    }

    async fn switch_holds(
        &self,
        request: Request<v1::SwitchHoldsRequest>,
    ) -> Reply<v1::SwitchHoldsResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return upstream
                .relay_for_holds(|mut calls| async move { calls.switch_holds(request).await })
                .await;
        }

        self.member().await?.switch(request.get_ref().on).await.map(Response::new)
    }

    async fn take_hold(&self, request: Request<v1::TakeHoldRequest>) -> Reply<v1::Hold> {
        self.member().await?.take_for_observer(request.into_inner()).await.map(Response::new)
    }

    async fn renew_holds(
        &self,
        request: Request<v1::RenewHoldsRequest>,
    ) -> Reply<v1::RenewHoldsResponse> {
        self.member().await?.renew_all(request.into_inner()).await.map(Response::new)
    }

    async fn end_hold(&self, request: Request<v1::HoldRequest>) -> Reply<v1::ReleaseResponse> {
        self.member().await?.end(request.into_inner()).await?;
        Ok(Response::new(v1::ReleaseResponse {}))
    }

    async fn finish_job(
        &self,
        request: Request<v1::FinishJobRequest>,
    ) -> Reply<v1::FinishJobResponse> {
        self.member().await?.finish_job(request.into_inner()).await?;
        Ok(Response::new(v1::FinishJobResponse {}))
    }

    async fn locks(&self, request: Request<v1::LocksRequest>) -> Reply<v1::LocksResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed_in_time(upstream.member()?.locks(request)).await;
        }

        // An agent outside of its group knows no holds, so all locks would look free. A stray answers for its own group.
        let request = request.get_ref();
        let is_outside = !request.own && self.calls.node.view().is_none();
        if is_outside && self.calls.messages.stray().problem().is_none() {
            return Err(unavailable(
                "the agent is not in a group yet, so it does not know who holds locks",
            ));
        }

        let table = &self.calls.table;
        let locks =
            if request.own { table.own(request).await } else { table.of_group(request).await };
        Ok(Response::new(locks))
    }

    async fn holders(&self, request: Request<v1::HoldersRequest>) -> Reply<v1::HoldersResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed_in_time(upstream.member()?.holders(request)).await;
        }

        let lock = lock_name(&request.get_ref().lock).map_err(invalid)?;
        self.calls.table.holders(&lock).await.map(Response::new).map_err(unavailable)
    }

    async fn jobs(&self, request: Request<v1::JobsRequest>) -> Reply<v1::JobsResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed_in_time(upstream.member()?.jobs(request)).await;
        }
        Ok(Response::new(jobs::list(&self.calls.table).await))
    }

    async fn forget_job(
        &self,
        request: Request<v1::ForgetJobRequest>,
    ) -> Reply<v1::ForgetJobResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return upstream.member()?.forget_job(request).await.map_err(relay_error);
        }

        self.calls.messages.stray().pass().await?;
        self.calls.sessions.acquirer.forget_job(request.into_inner().lock).await?;
        Ok(Response::new(v1::ForgetJobResponse {}))
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Reply<Self::DrainStream> {
        let Calls { drain, left, .. } = &*self.calls;
        drain.start(Purpose::Leave, Duration::from_millis(request.get_ref().limit_ms));

        let cancelled = stream::iter([Err(refused(Code::Aborted, "the drain was cancelled"))]);
        let changes = Arc::clone(drain).changes().map(Ok).chain(cancelled);
        Ok(Response::new(left.end_stream(changes).boxed()))
    }

    async fn cancel_drain(
        &self,
        _: Request<v1::CancelDrainRequest>,
    ) -> Reply<v1::CancelDrainResponse> {
        self.calls.drain.cancel().map_err(|reason| refused(Code::FailedPrecondition, reason))?;
        Ok(Response::new(v1::CancelDrainResponse {}))
    }

    async fn members(&self, request: Request<v1::MembersRequest>) -> Reply<v1::MembersResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed_in_time(upstream.member()?.members(request)).await;
        }
        Ok(Response::new(self.calls.status.members().await))
    }

    async fn status(&self, _: Request<v1::StatusRequest>) -> Reply<v1::StatusResponse> {
        Ok(Response::new(self.calls.status.agent().await))
    }

    async fn examine(&self, _: Request<v1::ExamineRequest>) -> Reply<v1::ExamineResponse> {
        Ok(Response::new(self.calls.examiner.examine().await))
    }

    async fn publish(&self, request: Request<v1::PublishRequest>) -> Reply<v1::PublishResponse> {
        let v1::PublishRequest { topic, payload, audience } = request.into_inner();
        let messages = &self.calls.messages;
        messages.stray().pass().await?;

        let sequence = messages.publish(to_topic(&topic)?, payload).await.map_err(publish_error)?;
        let reach = match audience {
            Some(audience) => Some(messages.wait_delivered(sequence, audience).await?),
            None => None,
        };
        Ok(Response::new(v1::PublishResponse { sequence, reach }))
    }

    async fn publish_stream(
        &self,
        request: Request<Streaming<v1::PublishBatch>>,
    ) -> Reply<Self::PublishStreamStream> {
        let answers = streaming::publish(Arc::clone(&self.calls.messages), request.into_inner());
        Ok(Response::new(answers.map_ok(|sequences| v1::PublishedBatch { sequences }).boxed()))
    }

    async fn listen(&self, request: Request<v1::ListenRequest>) -> Reply<Self::ListenStream> {
        let events = subscription::listen(&self.calls.rumors, request.into_inner()).await?;
        Ok(Response::new(events.map(Ok).boxed()))
    }

    async fn subscribe(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Reply<Self::SubscribeStream> {
        let rumors = subscription::subscribe(&self.calls.node, request.into_inner())?;
        Ok(Response::new(rumors.map(Ok).boxed()))
    }

    async fn send(&self, request: Request<v1::SendRequest>) -> Reply<v1::SendResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return upstream.member_for_messages()?.send(request).await.map_err(relay_error);
        }

        self.calls.messages.stray().pass().await?;
        let sent = self.calls.messages.send(request.into_inner().payload).await;
        Ok(Response::new(v1::SendResponse { position: sent.map_err(send_error)? }))
    }

    async fn send_stream(
        &self,
        request: Request<Streaming<v1::SendBatch>>,
    ) -> Reply<Self::SendStreamStream> {
        let batches = request.into_inner();
        let answers = match &self.calls.upstream {
            Some(upstream) => streaming::relay(Arc::clone(upstream), batches).boxed(),
            None => streaming::send(Arc::clone(&self.calls.messages), batches).boxed(),
        };
        Ok(Response::new(answers.map_ok(|positions| v1::SentBatch { positions }).boxed()))
    }

    async fn deliveries(
        &self,
        request: Request<v1::DeliveriesRequest>,
    ) -> Reply<Self::DeliveriesStream> {
        let Calls { log, node, .. } = &*self.calls;
        let (first, deliveries) = Arc::clone(log).follow(request.into_inner().from, node.clone());

        let mut response = Response::new(deliveries.boxed());
        response.metadata_mut().insert(FROM, first.into());
        Ok(response)
    }

    async fn force(&self, request: Request<v1::ForceRequest>) -> Reply<v1::ForceResponse> {
        let v1::ForceRequest { dead, anyway } = request.into_inner();
        let dead: Result<Vec<_>, _> = dead.iter().map(|name| Name::new(name)).collect();
        let dead = dead.map_err(invalid)?;

        if !anyway
            && let Some(FailedLink { address, reason, .. }) = refusing_link(&self.calls.node, &dead)
        {
            let reason = format!(
                "a member to be declared dead may be alive: something answers at {address}, but {reason}; fix that \
                 link, or add --anyway only if another machine has that address now"
            );
            return Err(refused(Code::FailedPrecondition, reason));
        }

        let forced = self.calls.node.force(dead).await;
        let view = forced.map_err(|error| refused(Code::FailedPrecondition, error))?;
        Ok(Response::new(v1::ForceResponse { view: view.number }))
    }

    async fn forget(&self, request: Request<v1::ForgetRequest>) -> Reply<v1::ForgetResponse> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed_in_time(upstream.member()?.forget(request)).await;
        }

        let member = Name::new(&request.into_inner().member).map_err(invalid)?;
        match self.calls.node.forget(member).await {
            Ok(()) => Ok(Response::new(v1::ForgetResponse {})),
            Err(error @ ForgetError::Unknown) => Err(refused(Code::NotFound, error)),
            Err(error @ ForgetError::Stopped) => Err(unknown(error)),
            Err(error) => Err(refused(Code::FailedPrecondition, error)),
        }
    }

    async fn join(&self, _: Request<v1::JoinRequest>) -> Reply<v1::JoinResponse> {
        self.calls.messages.stray().request_join().await?;
        self.calls.left.requested().await;
        Ok(Response::new(v1::JoinResponse {}))
    }

    async fn leave(&self, _: Request<v1::LeaveRequest>) -> Reply<v1::LeaveResponse> {
        self.calls.drain.leave();
        self.calls.left.requested().await;
        Ok(Response::new(v1::LeaveResponse {}))
    }
}
