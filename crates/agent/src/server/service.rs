//! The gRPC service for clients. Each method passes its call to the responsible part of the agent.

mod facts;
mod membership;
mod peers;

use super::{
    answers::Items,
    confinement::{Confinement, LockUse},
    slot::Slot,
    uploads::Turn,
};
use crate::{
    archive::{Archive, Depth},
    group::{
        GroupState,
        observer::ANSWER_TIMEOUT,
        recovery,
        route::{GROUP_TIMEOUT, Policy, Route},
    },
    health::{self, doctor::Doctor},
    locks::{
        breaking,
        call::{ClosedByAgent, LockCall},
        drain::{Drain, Purpose},
        grants::{Grants, Work},
        holds::{MemberHolds, with_validity},
        jobs,
        sessions::LockSessions,
        stuck,
        table::LockTable,
    },
    message_log::MessageLog,
    messages::{Messages, streaming, subscription},
    status::{StatusSource, examine::Examiner},
    values::Values,
};
use futures_util::{StreamExt as _, stream};
use roundelay::{ForgetError, Name, Node};
use roundelay_agent_core::readiness::{Need, Reason};
use roundelay_client::{
    api::obstacle::way_in,
    api::{FROM, Reply, invalid, lock_name, refused, unavailable, unknown, v1},
    connection::Client,
};
use roundelay_program::Shutdown;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::timeout};
use tonic::{Code, Request, Response, Status, Streaming};

/// The parts of the agent that calls use.
pub(crate) struct Calls {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) sessions: LockSessions,
    pub(crate) grants: Arc<Grants>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) holds: Arc<MemberHolds>,
    pub(crate) table: Arc<LockTable>,
    pub(crate) messages: Arc<Messages>,
    pub(crate) values: Values,
    pub(crate) log: Arc<MessageLog>,
    pub(crate) archive: Arc<Archive>,
    pub(crate) status: Arc<StatusSource>,
    pub(crate) examiner: Examiner,
    pub(crate) doctor: Doctor,
    /// Signals that the agent has left its group.
    pub(crate) left: Shutdown,
}

/// The service for the client of one connection.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) calls: Arc<Calls>,
    /// None for the calls of the agent itself.
    pub(crate) admission: Option<Arc<Slot>>,
    pub(crate) closed_by_agent: ClosedByAgent,
}

impl Service {
    fn route(&self) -> &Route {
        &self.calls.group.route
    }

    async fn release_grant(&self, ticket: u64, work: Work) -> Reply<v1::UnlockResponse> {
        let released = self.calls.grants.release(ticket, work).await;
        released.ok_or_else(|| self.calls.sessions.unknown_ticket())??;
        Ok(Response::new(v1::UnlockResponse {}))
    }

    /// The holds of this agent, if it is a member of the group that its operator wants.
    async fn member(&self) -> Result<&MemberHolds, Status> {
        if self.calls.node.observes() {
            return Err(unavailable("this agent is an observer"));
        }
        self.granter().await
    }

    /// Like [`Self::member`], but also while the agent retires. It still answers for the locks that it has granted.
    async fn granter(&self) -> Result<&MemberHolds, Status> {
        self.calls.group.admit(Need::Write).await?;
        Ok(&self.calls.holds)
    }

    /// Changes holds or jobs at most once: here, or at the member of an observer.
    async fn change_at_member<'a, R: Clone, T, Own, Relayed>(
        &'a self,
        request: R,
        own: impl Fn(&'a MemberHolds, R) -> Own,
        relayed: impl Fn(Client, R) -> Relayed,
    ) -> Reply<T>
    where
        Own: Future<Output = Result<T, Status>>,
        Relayed: Future<Output = Reply<T>>,
    {
        let own = |request| async { own(self.member().await?, request).await };
        self.route().call(Policy::Write, request, own, relayed).await
    }

    /// Renews a hold for the client of an observer. A silent member must not use up its time to live.
    async fn renew_at_any_member(&self, request: &v1::HoldRequest) -> Reply<v1::Hold> {
        let sessions = &self.calls.sessions;
        let renewed = timeout(GROUP_TIMEOUT, sessions.acquirer.releaser.calls.renew(request));
        // The observer may find a member with a majority before the first check.
        let cut_off = self.calls.group.cut_off(ANSWER_TIMEOUT);
        let renewed = tokio::select! {
            renewed = renewed => renewed,
            () = cut_off => return Err(unavailable("the agent cannot reach a majority of the group")),
        };

        let renewed =
            renewed.map_err(|_| unavailable("no member of the group has answered in time"))?;
        Ok(Response::new(with_validity(renewed?)))
    }

    async fn listed(&self) -> v1::MembersResponse {
        let status = &self.calls.status;
        let own = |_| async { Ok(status.members().await) };
        let relayed = |mut member: Client, request| async move { member.members(request).await };

        match self.route().call(Policy::Read, v1::MembersRequest {}, own, relayed).await {
            Ok(listed) => listed.into_inner(),
            Err(_) => self.listed_without_member().await,
        }
    }

    /// Like any agent outside of its group, an observer without a member lists the nodes that it knows. View 0 tells
    /// clients that the list may be out of date.
    async fn listed_without_member(&self) -> v1::MembersResponse {
        v1::MembersResponse { view: 0, ..self.calls.status.members().await }
    }

    /// Waits briefly for the tables of the group. Without them, all locks would look free, and no job would exist.
    async fn require_tables(&self, need: Need, what: &str) -> Result<(), Status> {
        let group = &self.calls.group;
        group.refresh().await;
        if group.check(need).is_err_and(|doubt| doubt.reason == Reason::Behind) {
            let _ = timeout(ANSWER_TIMEOUT, Box::pin(group.settle(need))).await;
        }

        match group.check(need) {
            Err(doubt) if doubt.reason == Reason::Behind => Err(group.refusal(doubt)),
            Err(doubt) if doubt.reason == Reason::Outside => {
                let remedy = way_in(&self.calls.status.known_here().await);
                Err(unavailable(format!(
                    "the agent is not in a group yet, so it does not know {what}; {remedy}"
                )))
            }
            // The last known state helps the operator, and the status has the doubt.
            _ => Ok(()),
        }
    }

    async fn jobs_here(&self, request: v1::JobsRequest) -> Result<v1::JobsResponse, Status> {
        self.require_tables(Need::Jobs, "the jobs").await?;

        let mut answer = jobs::list::answer(request, &self.calls.table).await?;
        self.explain_jobs(&mut answer.jobs).await;
        Ok(answer)
    }

    async fn offer_jobs_here(
        &self,
        request: v1::OfferJobsRequest,
    ) -> Result<v1::OfferJobsResponse, Status> {
        let member = self.member().await?;
        let machines = self.calls.status.roster.list().await.members;
        jobs::offers::offer(member, request, machines).await
    }

    async fn locks_here(&self, request: v1::LocksRequest) -> Result<v1::LocksResponse, Status> {
        let Calls { group, table, .. } = &*self.calls;
        if request.own {
            return Ok(table.own(&request).await);
        }
        self.require_tables(Need::Group, "who holds locks").await?;

        let mut answer = if request.unrenewed {
            table.unrenewed().await
        } else {
            table.of_group(&request).await
        };
        let mut absent: BTreeSet<String> = answer.silent.iter().cloned().collect();
        if answer.locks.iter().any(|lock| !lock.holders.is_empty()) {
            absent.extend(self.calls.status.roster.dead().await.iter().map(Name::to_string));
        }

        for lock in &mut answer.locks {
            if let Some(reason) = stuck::in_group(lock, &absent, group.has(Need::Vote)) {
                lock.add_obstacle(reason);
            }
        }
        Ok(answer)
    }
}

#[tonic::async_trait]
impl v1::agent_server::Agent for Service {
    type DrainStream = Items<v1::Draining>;
    type LockStream = Items<v1::LockEvent>;
    type SubscribeStream = Items<v1::Rumor>;
    type DeliveriesStream = Items<v1::Delivery>;
    type ListenStream = Items<v1::ListenEvent>;
    type PublishStreamStream = Items<v1::PublishedBatch>;
    type SendStreamStream = Items<v1::SentBatch>;

    async fn lock(&self, request: Request<v1::LockRequest>) -> Reply<Self::LockStream> {
        let confinement = Confinement::of(&request);
        let usage = confinement.admit_lock(&request)?;
        if usage == LockUse::Announcement {
            return Ok(Response::new(stream::empty().boxed()));
        }

        let Self { calls, admission, closed_by_agent } = self.clone();
        let room = admission.map(|slot| slot.admit_lock(request.get_ref(), &calls)).transpose()?;

        let (call, events) = LockCall::new(request.into_inner(), &calls.node, closed_by_agent)?;
        let events = if usage == LockUse::Confining {
            confinement.watch(call.request.lock.clone(), events).boxed()
        } else {
            events.boxed()
        };

        tokio::spawn(async move {
            calls.sessions.serve(&call).await;
            drop(room);
        });
        Ok(Response::new(events))
    }

    async fn unlock(&self, request: Request<v1::UnlockRequest>) -> Reply<v1::UnlockResponse> {
        let ticket = request.get_ref().ticket;
        Confinement::of(&request).check_ticket(ticket)?;
        self.release_grant(ticket, Work::of(request.into_inner())).await
    }

    async fn decline(&self, request: Request<v1::DeclineRequest>) -> Reply<v1::UnlockResponse> {
        let ticket = request.get_ref().ticket;
        Confinement::of(&request).check_ticket(ticket)?;
        self.release_grant(ticket, Work::Declined).await
    }

    async fn report_stopping(
        &self,
        request: Request<v1::StoppingRequest>,
    ) -> Reply<v1::StoppingResponse> {
        let ticket = request.get_ref().ticket;
        Confinement::of(&request).check_ticket(ticket)?;
        self.calls.grants.note_stopping(ticket);
        Ok(Response::new(v1::StoppingResponse {}))
    }

    async fn deadline(&self, request: Request<v1::DeadlineRequest>) -> Reply<v1::DeadlineResponse> {
        let lock = lock_name(&request.get_ref().lock).map_err(invalid)?;
        let deadline = self.calls.sessions.deadline(&lock, request.get_ref().fence)?;
        Ok(Response::new(v1::DeadlineResponse {
            deadline_ns: deadline.unwrap_or_default().as_nanos(),
        }))
    }

    async fn detach(&self, request: Request<v1::LockRequest>) -> Reply<v1::Hold> {
        let request = v1::LockRequest { hold: true, ..request.into_inner() };
        if request.ttl_ms == 0
            || request.job.is_some()
            || request.relayed
            || !request.resume.is_empty()
        {
            return Err(invalid(
                "a detached lock needs a time to live, and can be neither a job nor resumed",
            ));
        }

        let Self { calls, admission, closed_by_agent } = self.clone();
        let _room = admission.map(|slot| slot.admit_lock(&request, &calls)).transpose()?;

        // The session outlives a cancelled call, to release what it has acquired.
        let (mut call, _events) = LockCall::new(request, &calls.node, closed_by_agent)?;
        call.is_detached = true;
        let (answer, answered) = oneshot::channel();
        tokio::spawn(async move { calls.sessions.detach(&call, answer).await });

        let hold = answered.await.map_err(|_| unknown("the agent has stopped"))??;
        hold.map(Response::new).ok_or_else(|| unavailable("the call has ended"))
    }

    async fn renew(&self, request: Request<v1::HoldRequest>) -> Reply<v1::Hold> {
        let request = request.into_inner();
        let renewed = async { self.member().await?.renew(request.clone()).await };

        match renewed.await {
            Err(error) if self.route().has_moved(&error) => {
                self.renew_at_any_member(&request).await
            }
            renewed => renewed.map(Response::new),
        }
    }

    async fn release(&self, request: Request<v1::HoldRequest>) -> Reply<v1::ReleaseResponse> {
        let relayed = |mut member: Client, request| async move { member.release(request).await };
        self.change_at_member(request.into_inner(), MemberHolds::release, relayed).await
    }

    async fn r#break(&self, request: Request<v1::BreakRequest>) -> Reply<v1::BreakResponse> {
        let request = breaking::complete(request.into_inner(), &self.calls.node)?;
        let table = &self.calls.table;
        if !request.fences.is_empty() {
            // A member asks for the clients of this agent, which may be retiring.
            return breaking::break_lock(request, table, self.granter().await?)
                .await
                .map(Response::new);
        }

        let own = |holds, request| breaking::break_lock(request, table, holds);
        let relayed = |mut member: Client, request| async move { member.r#break(request).await };
        let answer = self.change_at_member(request.clone(), own, relayed).await?;

        for holder in &answer.get_ref().broken {
            self.calls.group.events.lock_broken(
                &request.lock,
                &holder.member,
                holder.fence,
                &request.by,
            );
        }
        Ok(answer)
    }

    async fn break_holder(&self, request: Request<v1::BreakRequest>) -> Reply<v1::BreakResponse> {
        request.get_ref().holder.ok_or_else(|| invalid("the request names no holder"))?;
        self.r#break(request).await
    }

    async fn locks(&self, request: Request<v1::LocksRequest>) -> Reply<v1::LocksResponse> {
        let request = request.into_inner();
        if request.own && self.calls.node.view().is_some() {
            // A member asks for the locks that this agent has granted, which may be retiring.
            return self.locks_here(request).await.map(Response::new);
        }

        let own = |request| self.locks_here(request);
        let relayed = |mut member: Client, request| async move { member.locks(request).await };
        let mut answer = self.route().call(Policy::Read, request, own, relayed).await?;
        self.calls.sessions.remove_ended(&mut answer.get_mut().locks);

        let mut stuck = self.calls.sessions.stuck_here().await;
        for lock in &mut answer.get_mut().locks {
            if let Some(reason) = stuck.remove(&lock.lock) {
                lock.add_obstacle(reason);
            }
        }
        Ok(answer)
    }

    async fn holders(&self, request: Request<v1::HoldersRequest>) -> Reply<v1::HoldersResponse> {
        let lock = &lock_name(&request.get_ref().lock).map_err(invalid)?;

        let own = |_| async {
            self.require_tables(Need::Group, "who holds locks").await?;
            let listed = self.calls.table.holders(lock).await.map_err(unavailable)?;
            let unlisted_ms = self.calls.table.unlisted_ms(lock).await.map_err(unavailable)?;
            Ok(v1::HoldersResponse { unlisted_ms, ..listed })
        };
        let relayed = |mut member: Client, request| async move { member.holders(request).await };
        self.route().call(Policy::Read, request.into_inner(), own, relayed).await
    }

    async fn jobs(&self, request: Request<v1::JobsRequest>) -> Reply<v1::JobsResponse> {
        let own = |request| self.jobs_here(request);
        let relayed = |mut member: Client, request| async move { member.jobs(request).await };
        self.route().call(Policy::Read, request.into_inner(), own, relayed).await
    }

    async fn forget_job(
        &self,
        request: Request<v1::ForgetJobRequest>,
    ) -> Reply<v1::ForgetJobResponse> {
        let own = |request: v1::ForgetJobRequest| async move {
            self.calls.group.admit(Need::Write).await?;
            self.calls.sessions.acquirer.forget_job(&request.lock).await?;
            Ok(v1::ForgetJobResponse {})
        };
        let relayed = |mut member: Client, request| async move { member.forget_job(request).await };
        self.route().call(Policy::Write, request.into_inner(), own, relayed).await
    }

    async fn pause_job(
        &self,
        request: Request<v1::PauseJobRequest>,
    ) -> Reply<v1::PauseJobResponse> {
        let mut request = request.into_inner();
        if request.machine.is_empty() {
            request.machine = self.calls.node.name().to_string();
        }

        let relayed = |mut member: Client, request| async move { member.pause_job(request).await };
        self.change_at_member(request, jobs::steering::pause, relayed).await
    }

    async fn offer_jobs(
        &self,
        request: Request<v1::OfferJobsRequest>,
    ) -> Reply<v1::OfferJobsResponse> {
        let mut request = request.into_inner();
        if request.machine.is_empty() {
            request.machine = self.calls.node.name().to_string();
        }

        let own = |request| self.offer_jobs_here(request);
        let relayed = |mut member: Client, request| async move { member.offer_jobs(request).await };
        self.route().call(Policy::Write, request, own, relayed).await
    }

    async fn report_leftover(
        &self,
        request: Request<v1::LeftoverRequest>,
    ) -> Reply<v1::LeftoverResponse> {
        Confinement::of(&request).check_leftover(request.get_ref())?;

        let v1::LeftoverRequest { lock, fence, process } = request.get_ref();
        let lock = lock_name(lock).map_err(invalid)?;
        if self.calls.grants.note_leftover(&lock, *fence, process.parse().map_err(invalid)?) {
            return Ok(Response::new(v1::LeftoverResponse {}));
        }

        let relayed =
            |mut member: Client, request| async move { member.report_leftover(request).await };
        self.change_at_member(request.into_inner(), jobs::steering::report_leftover, relayed).await
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Reply<Self::DrainStream> {
        let Calls { drain, left, .. } = &*self.calls;
        let v1::DrainRequest { limit_ms, keeps_vote } = request.into_inner();
        let purpose = if keeps_vote { Purpose::Stop } else { Purpose::Leave };
        drain.start(purpose, Duration::from_millis(limit_ms));

        let changes = left.end_stream(Arc::clone(drain).changes().map(Ok));
        let calls = Arc::clone(&self.calls);
        let failure = stream::once(async move {
            let Calls { drain, left, .. } = &*calls;
            let failure =
                if left.is_requested() { drain.result(purpose).err() } else { drain.ending() };
            stream::iter(failure.map(Err))
        });
        Ok(Response::new(changes.chain(failure.flatten()).boxed()))
    }

    async fn cancel_drain(
        &self,
        _: Request<v1::CancelDrainRequest>,
    ) -> Reply<v1::CancelDrainResponse> {
        self.calls.drain.cancel().map_err(|reason| refused(Code::FailedPrecondition, reason))?;
        Ok(Response::new(v1::CancelDrainResponse {}))
    }

    async fn members(&self, _: Request<v1::MembersRequest>) -> Reply<v1::MembersResponse> {
        Ok(Response::new(self.listed().await))
    }

    async fn diagnose(&self, request: Request<v1::DiagnoseRequest>) -> Reply<v1::Diagnosis> {
        let v1::DiagnoseRequest { brief, recent } = request.into_inner();

        // A test of the disks costs each member a sync, which is too much for callers that poll.
        let depth = if recent { health::Depth::Fitness } else { health::Depth::Disks };
        let inspector = Some(self.inspector(depth));
        let facts = Box::pin(self.clone().facts());
        let facts = async { health::Facts { inspector, ..facts.await } };

        if recent {
            let status = self.calls.status.agent().await;
            let facts = async { Some(facts.await) };
            return Ok(Response::new(self.calls.doctor.recent(&status, facts).await));
        }

        // A fleet may have hundreds of observers, so a brief check leaves them out.
        let mut facts = facts.await;
        if !brief {
            facts.observer_keys =
                self.inspector(depth).keys_of_observers(&facts.list.members).await;
        }
        Ok(Response::new(health::diagnose(&facts, brief).await))
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Reply<v1::StatusResponse> {
        let source = &self.calls.status;
        let is_local = request.get_ref().local;
        Ok(Response::new(if is_local { source.known_here().await } else { source.agent().await }))
    }

    async fn examine(&self, _: Request<v1::ExamineRequest>) -> Reply<v1::ExamineResponse> {
        Ok(Response::new(self.calls.examiner.examine().await))
    }

    async fn publish(&self, request: Request<v1::PublishRequest>) -> Reply<v1::PublishResponse> {
        let turn = Turn::of(&request);
        self.calls
            .messages
            .publish_one(request.into_inner(), || turn.end())
            .await
            .map(Response::new)
    }

    async fn retain(&self, request: Request<v1::RetainRequest>) -> Reply<v1::PublishResponse> {
        let turn = Turn::of(&request);
        self.calls.values.change(request.into_inner(), || turn.end()).await.map(Response::new)
    }

    async fn values(&self, request: Request<v1::ValuesRequest>) -> Reply<v1::ValuesResponse> {
        self.calls.values.read(request.into_inner()).await.map(Response::new)
    }

    async fn report_progress(&self, request: Request<v1::Progress>) -> Reply<v1::ProgressResponse> {
        self.calls.messages.subscribers.note(request.into_inner(), self.calls.log.reached())?;
        Ok(Response::new(v1::ProgressResponse {}))
    }

    async fn publish_stream(
        &self,
        request: Request<Streaming<v1::PublishBatch>>,
    ) -> Reply<Self::PublishStreamStream> {
        let answers = streaming::publish(Arc::clone(&self.calls.messages), request.into_inner());
        Ok(Response::new(answers.boxed()))
    }

    async fn listen(&self, request: Request<v1::ListenRequest>) -> Reply<Self::ListenStream> {
        let events =
            subscription::listen(&self.calls.messages.rumors, request.into_inner()).await?;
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
        let sent = self.calls.messages.send(request.into_inner()).await?;
        Ok(Response::new(v1::SendResponse {
            position: sent.number,
            is_repetition: sent.is_repetition,
        }))
    }

    async fn send_stream(
        &self,
        request: Request<Streaming<v1::SendBatch>>,
    ) -> Reply<Self::SendStreamStream> {
        let answers = streaming::send(Arc::clone(&self.calls.messages), request.into_inner());
        Ok(Response::new(answers.boxed()))
    }

    async fn deliveries(
        &self,
        request: Request<v1::DeliveriesRequest>,
    ) -> Reply<Self::DeliveriesStream> {
        let archive = Arc::clone(&self.calls.archive);
        let (first, deliveries) = archive.follow(request.into_inner(), Depth::Group);

        let mut response = Response::new(deliveries.boxed());
        response.metadata_mut().insert(FROM, first.into());
        Ok(response)
    }

    async fn force(&self, request: Request<v1::ForceRequest>) -> Reply<v1::ForceResponse> {
        let request = request.into_inner();
        let addresses = self.calls.status.roster.locate(&request.dead).await;
        recovery::force(&self.calls.node, request, addresses).await.map(Response::new)
    }

    async fn last_view(&self, _: Request<v1::LastViewRequest>) -> Reply<v1::LastViewResponse> {
        Ok(Response::new(recovery::describe(&self.calls.node).await))
    }

    async fn forget(&self, request: Request<v1::ForgetRequest>) -> Reply<v1::ForgetResponse> {
        let own = |request: v1::ForgetRequest| async move {
            let member = Name::new(&request.member).map_err(invalid)?;
            match self.calls.node.forget(member).await {
                Ok(()) => Ok(v1::ForgetResponse {}),
                Err(error @ ForgetError::Unknown) => Err(refused(Code::NotFound, error)),
                Err(error @ ForgetError::Stopped) => Err(unknown(error)),
                Err(error) => Err(refused(Code::FailedPrecondition, error)),
            }
        };
        let relayed = |mut member: Client, request| async move { member.forget(request).await };
        self.route().call(Policy::Write, request.into_inner(), own, relayed).await
    }

    async fn forget_dead(
        &self,
        request: Request<v1::ForgetDeadRequest>,
    ) -> Reply<v1::ForgetDeadResponse> {
        let own = |_| membership::forget_dead(&self.calls.node, &self.calls.status.roster);
        let relayed =
            |mut member: Client, request| async move { member.forget_dead(request).await };
        self.route().call(Policy::Write, request.into_inner(), own, relayed).await
    }

    async fn resize(&self, request: Request<v1::ResizeRequest>) -> Reply<v1::ResizeResponse> {
        let own = |request: v1::ResizeRequest| async move {
            self.calls.group.admit(Need::Write).await?;
            membership::resize(&self.calls.node, request.size).await
        };
        let relayed = |mut member: Client, request| async move { member.resize(request).await };
        self.route().call(Policy::Write, request.into_inner(), own, relayed).await
    }

    async fn init(&self, request: Request<v1::InitRequest>) -> Reply<v1::InitResponse> {
        self.calls.group.init.create(request.get_ref().fence_above).await.map(Response::new)
    }

    async fn join(&self, _: Request<v1::JoinRequest>) -> Reply<v1::JoinResponse> {
        self.calls.group.stray.request_join().await?;
        self.calls.left.requested().await;
        Ok(Response::new(v1::JoinResponse {}))
    }

    async fn leave(&self, _: Request<v1::LeaveRequest>) -> Reply<v1::LeaveResponse> {
        self.calls.drain.leave().await?;
        self.calls.left.requested().await;
        self.calls.drain.result(Purpose::Leave)?;
        Ok(Response::new(v1::LeaveResponse { unsupervised: self.calls.sessions.unsupervised() }))
    }
}
