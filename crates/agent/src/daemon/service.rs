//! The calls of clients.

use super::{
    acquire::Answer,
    drain::Drain,
    examine::{self, Examiner},
    grants::Grants,
    jobs,
    lock_sessions::{Cut, LockSessions},
    lock_table::LockTable,
    message_log::MessageLog,
    messages::{Messages, publish_error, send_error, to_topic},
    observer::{Upstream, relayed, soon},
    rumor_log::RumorLog,
    status::StatusSource,
    streaming, subscription,
};
use crate::{
    api::{
        FROM,
        cursor::instance_bytes,
        outcome::{refused, unknown},
        v1,
    },
    args::agent::topic,
    program::answering,
    shutdown::Shutdown,
};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use roundelay::{Access, FailedLink, ForgetError, LockName, Name, Node};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::mpsc;
use tonic::{Code, Request, Response, Status, Streaming};

/// The limit of unread answers per call. Further renewals are dropped.
const ANSWERS: usize = 8;

/// The parts of the agent that calls use.
#[derive(Debug)]
pub(super) struct Calls {
    pub(super) node: Node,
    pub(super) sessions: Arc<LockSessions>,
    pub(super) grants: Arc<Grants>,
    pub(super) drain: Arc<Drain>,
    pub(super) table: Arc<LockTable>,
    pub(super) messages: Arc<Messages>,
    pub(super) log: Arc<MessageLog>,
    pub(super) rumors: Arc<RumorLog>,
    pub(super) status: StatusSource,
    pub(super) examiner: Examiner,
    /// The member that an observer passes calls on to.
    pub(super) upstream: Option<Arc<Upstream>>,
    /// The wish to leave the group, and its fulfilment.
    pub(super) shutdown: Shutdown,
    pub(super) left: Shutdown,
}

/// The service for the client of one connection.
#[derive(Clone, Debug)]
pub(super) struct Service {
    pub(super) calls: Arc<Calls>,
    pub(super) cut: Cut,
}

/// The answers of a stream.
type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl v1::agent_server::Agent for Service {
    type DrainStream = Answers<v1::Draining>;
    type LockStream = LockAnswers;
    type SubscribeStream = Answers<v1::Rumor>;
    type DeliveriesStream = Answers<v1::Delivery>;
    type ListenStream = Answers<v1::ListenEvent>;
    type PublishStreamStream = Answers<v1::PublishedBatch>;
    type SendStreamStream = Answers<v1::SentBatch>;

    async fn lock(
        &self,
        request: Request<v1::LockRequest>,
    ) -> Result<Response<LockAnswers>, Status> {
        let mut request = request.into_inner();
        let lock = to_lock(&request.lock)?;
        jobs::complete(&mut request, &self.calls.node)?;
        let access = access(&request)?;
        let (answers, stream) = mpsc::channel(ANSWERS);
        let Self { calls, cut } = self.clone();
        tokio::spawn(async move {
            calls.sessions.serve(&request, (&lock, access), &answers, &cut).await;
        });
        Ok(Response::new(LockAnswers(stream)))
    }

    async fn unlock(
        &self,
        request: Request<v1::UnlockRequest>,
    ) -> Result<Response<v1::UnlockResponse>, Status> {
        let v1::UnlockRequest { ticket, exit_code } = request.into_inner();
        let released = self.calls.grants.release(ticket, exit_code).await;
        released.ok_or_else(|| refused(Code::NotFound, "the lock is no longer held"))??;
        Ok(Response::new(v1::UnlockResponse {}))
    }

    async fn locks(
        &self,
        request: Request<v1::LocksRequest>,
    ) -> Result<Response<v1::LocksResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(soon(upstream.member()?.locks(request)).await);
        }
        let (request, table) = (request.get_ref(), &self.calls.table);
        Ok(Response::new(if request.own {
            table.own(request).await
        } else {
            table.of_group(request).await
        }))
    }

    async fn holders(
        &self,
        request: Request<v1::HoldersRequest>,
    ) -> Result<Response<v1::HoldersResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(soon(upstream.member()?.holders(request)).await);
        }
        let holders = self.calls.table.holders(&to_lock(&request.get_ref().lock)?).await;
        holders.map(Response::new).map_err(|error| refused(Code::Unavailable, error))
    }

    async fn jobs(
        &self,
        request: Request<v1::JobsRequest>,
    ) -> Result<Response<v1::JobsResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(soon(upstream.member()?.jobs(request)).await);
        }
        Ok(Response::new(jobs::list(&self.calls.node).await))
    }

    async fn forget_job(
        &self,
        request: Request<v1::ForgetJobRequest>,
    ) -> Result<Response<v1::ForgetJobResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(upstream.member()?.forget_job(request).await);
        }
        self.calls.sessions.acquirer.forget_job(&to_lock(&request.get_ref().lock)?).await?;
        Ok(Response::new(v1::ForgetJobResponse {}))
    }

    async fn drain(
        &self,
        request: Request<v1::DrainRequest>,
    ) -> Result<Response<Self::DrainStream>, Status> {
        let (drain, left) = (Arc::clone(&self.calls.drain), self.calls.left.clone());
        drain.start(Duration::from_millis(request.get_ref().limit_ms));
        let changes = drain.changes().take_until(async move { left.requested().await });
        Ok(Response::new(Box::pin(changes.map(Ok))))
    }

    async fn members(
        &self,
        request: Request<v1::MembersRequest>,
    ) -> Result<Response<v1::MembersResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(soon(upstream.member()?.members(request)).await);
        }
        Ok(Response::new(self.calls.status.members().await))
    }

    async fn status(
        &self,
        _: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        Ok(Response::new(self.calls.status.agent().await))
    }

    async fn examine(
        &self,
        _: Request<v1::ExamineRequest>,
    ) -> Result<Response<v1::ExamineResponse>, Status> {
        Ok(Response::new(examine::examine(&self.calls.examiner).await))
    }

    async fn publish(
        &self,
        request: Request<v1::PublishRequest>,
    ) -> Result<Response<v1::PublishResponse>, Status> {
        let v1::PublishRequest { topic, payload, audience } = request.into_inner();
        let messages = &self.calls.messages;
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
    ) -> Result<Response<Self::PublishStreamStream>, Status> {
        let answers = streaming::publish(Arc::clone(&self.calls.messages), request.into_inner());
        Ok(Response::new(answers.map_ok(|sequences| v1::PublishedBatch { sequences }).boxed()))
    }

    async fn listen(
        &self,
        request: Request<v1::ListenRequest>,
    ) -> Result<Response<Self::ListenStream>, Status> {
        let events = subscription::listen(&self.calls.rumors, request.into_inner()).await?;
        Ok(Response::new(events.map(Ok).boxed()))
    }

    async fn subscribe(
        &self,
        request: Request<v1::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let v1::SubscribeRequest { topic: text, fifo } = request.into_inner();
        let topic = text.as_deref().map(topic).transpose();
        let topic = topic.map_err(|reason| refused(Code::InvalidArgument, reason))?;
        let rumors = match topic {
            topic if fifo => self.calls.node.subscribe_fifo(topic),
            Some(topic) => self.calls.node.subscribe(topic),
            None => self.calls.node.subscribe_all(),
        };
        let heard = stream::unfold(rumors, |mut rumors| async {
            let mut missed = 0;
            loop {
                match rumors.next().await? {
                    Err(lagged) => missed += lagged.0,
                    Ok(rumor) => {
                        let rumor = v1::Rumor {
                            origin: rumor.origin,
                            sequence: rumor.sequence,
                            hops: rumor.hops,
                            payload: rumor.payload,
                            missed,
                            topic: rumor.topic.to_string(),
                            instance: instance_bytes(rumor.life),
                        };
                        return Some((Ok(rumor), rumors));
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(heard)))
    }

    async fn send(
        &self,
        request: Request<v1::SendRequest>,
    ) -> Result<Response<v1::SendResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(upstream.member()?.send(request).await);
        }
        let sent = self.calls.messages.send(request.into_inner().payload).await;
        Ok(Response::new(v1::SendResponse { position: sent.map_err(send_error)? }))
    }

    async fn send_stream(
        &self,
        request: Request<Streaming<v1::SendBatch>>,
    ) -> Result<Response<Self::SendStreamStream>, Status> {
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
    ) -> Result<Response<Self::DeliveriesStream>, Status> {
        let calls = Arc::clone(&self.calls);
        // If possible at once, so that the client receives everything sent after the answer to this
        // call.
        let from = match request.into_inner().from {
            0 => calls.log.next(),
            from => Some(calls.log.cursor(from)),
        };
        let first = from.map_or(0, |from| from.position);
        let bookmark = calls.log.bookmark(first);
        let order = stream::unfold(Some((calls, from, bookmark)), |state| async move {
            let (calls, from, bookmark) = state?;
            let cursor = match from {
                Some(cursor) => cursor,
                None => calls.log.begin().await?,
            };
            let name = |delivery: &roundelay::Delivery| calls.node.name_of(delivery.sender);
            match calls.log.read(cursor, name).await {
                Some((kind, next)) => {
                    bookmark.set(next.position);
                    let delivery = v1::Delivery { kind: Some(kind) };
                    Some((Ok(delivery), Some((calls, Some(next), bookmark))))
                }
                None if calls.log.is_past(cursor) => {
                    let reason =
                        "a new group has replaced the old one, and its positions start at 1 again";
                    Some((Err(refused(Code::Aborted, reason)), None))
                }
                None => None,
            }
        });
        let mut response = Response::new(order.boxed());
        response.metadata_mut().insert(FROM, first.into());
        Ok(response)
    }

    async fn force(
        &self,
        request: Request<v1::ForceRequest>,
    ) -> Result<Response<v1::ForceResponse>, Status> {
        let v1::ForceRequest { dead, anyway } = request.into_inner();
        let dead = dead.iter().map(|name| Name::new(name)).collect::<Result<Vec<_>, _>>();
        let dead = dead.map_err(|error| refused(Code::InvalidArgument, error))?;
        if let Some(FailedLink { address, reason, .. }) =
            answering(&self.calls.node, &dead).filter(|_| !anyway)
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

    async fn forget(
        &self,
        request: Request<v1::ForgetRequest>,
    ) -> Result<Response<v1::ForgetResponse>, Status> {
        if let Some(upstream) = &self.calls.upstream {
            return relayed(soon(upstream.member()?.forget(request)).await);
        }
        let member = Name::new(&request.into_inner().member);
        let member = member.map_err(|error| refused(Code::InvalidArgument, error))?;
        match self.calls.node.forget(member).await {
            Ok(()) => Ok(Response::new(v1::ForgetResponse {})),
            Err(error @ ForgetError::Unknown) => Err(refused(Code::NotFound, error)),
            Err(error @ ForgetError::Stopped) => Err(unknown(error)),
            Err(error) => Err(refused(Code::FailedPrecondition, error)),
        }
    }

    async fn leave(
        &self,
        _: Request<v1::LeaveRequest>,
    ) -> Result<Response<v1::LeaveResponse>, Status> {
        self.calls.shutdown.request();
        self.calls.left.requested().await;
        Ok(Response::new(v1::LeaveResponse {}))
    }
}

/// The answers to a lock request. They are dropped when the client disconnects.
#[derive(Debug)]
pub(super) struct LockAnswers(mpsc::Receiver<Answer>);

impl Stream for LockAnswers {
    type Item = Result<v1::LockEvent, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|answer| answer.map(|answer| *answer))
    }
}

fn to_lock(text: &str) -> Result<LockName, Status> {
    let reason = "a lock name must have 1 to 255 bytes and no control characters";
    LockName::new(text).ok_or_else(|| refused(Code::InvalidArgument, reason))
}

/// The kind of access that a client requests.
fn access(request: &v1::LockRequest) -> Result<Access, Status> {
    match (request.shared, u16::try_from(request.permits)) {
        (false, Ok(0)) => Ok(Access::Exclusive),
        (true, Ok(0)) => Ok(Access::Shared),
        // The node refuses too many permits.
        (false, permits) => Ok(Access::Counted(permits.unwrap_or(u16::MAX))),
        (true, _) => Err(refused(
            Code::InvalidArgument,
            "a lock cannot be shared and have permits at the same time",
        )),
    }
}
