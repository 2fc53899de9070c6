//! Routes the requests of one connection to gRPC (over HTTP/2) or to the HTTP pages.

use super::{
    answers::{self, one},
    budget::Budgets,
    confinement::{Confinement, SERVICE_PATH},
    needs,
    service::{Calls, Service},
    slot::Slot,
    uploads::{self, Requests, Turn},
    waiting::Waiting,
};
use crate::{
    admission::{Caller, Origin},
    locks::call::ClosedByAgent,
    peer::peer_server::{Peer as _, PeerServer},
};
use axum::Router;
use futures_util::future::{BoxFuture, FutureExt as _};
use http::{Request, Response, Version, header};
use hyper::body::Incoming;
use roundelay_agent_core::readiness::Reaction;
use roundelay_client::api::{
    ANSWER_BYTES_MAX, Failure, MESSAGE_BYTES_MAX, protocol, refused, unavailable,
    v1::agent_server::{Agent as _, AgentServer},
};
use std::{
    convert::Infallible,
    future::{pending, ready},
    ops::ControlFlow,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::sync::watch;
use tonic::{Code, Status, body::Body};
use tower::Service as _;

const PEER_PATH: &str = "/roundelay.peer.v1.Peer/";

/// The part of the agent that answers requests. Connections stay open when it changes.
#[derive(Clone)]
pub(crate) enum Stage {
    /// Requests wait for the next stage.
    Starting,
    /// The agent waits for others before it starts its node.
    Waiting(Arc<Waiting>),
    Running(Services),
}

/// The services of an agent whose node runs.
#[derive(Clone)]
pub(crate) struct Services {
    pub(crate) calls: Arc<Calls>,
    /// The HTTP routes.
    pub(crate) pages: Router,
    /// The gRPC services for health checks and reflection.
    pub(crate) tools: Router,
}

#[derive(Clone)]
pub(crate) struct ConnectionRouter {
    pub(crate) stage: watch::Receiver<Stage>,
    pub(super) slot: Arc<Slot>,
    pub(crate) origin: Origin,
    pub(crate) closed_by_agent: ClosedByAgent,
    pub(super) confinement: Confinement,
    pub(super) budgets: Arc<Budgets>,
}

impl tower::Service<Request<Incoming>> for ConnectionRouter {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        let router = self.clone();
        let mut request = request.map(Body::new);
        if let Err(refusal) = self.confinement.admit(&mut request) {
            return ready(Ok(with_protocol(refusal.into_http()))).boxed();
        }

        if is_grpc(&request) {
            router.answer_call(request).map(with_protocol).map(Ok).boxed()
        } else {
            router.answer_page(request).map(Ok).boxed()
        }
    }
}

impl ConnectionRouter {
    async fn answer_page(mut self, mut request: Request<Body>) -> Response<Body> {
        let mut pages = self.wait_for(Stage::pages).await;
        request.extensions_mut().insert(self.origin.clone());
        let Ok(answer) = pages.call(request).await;
        answer.map(Body::new)
    }

    async fn answer_call(mut self, mut request: Request<Body>) -> Response<Body> {
        if let Some(reason) = &self.origin.surplus {
            return unavailable(reason).into_http();
        }

        if self.origin.caller < Caller::Member {
            let refusal = self.slot.admission.refusal(&self.origin);
            return refusal.into_status(|text| refused(Code::PermissionDenied, text)).into_http();
        }

        if let Err(refusal) = protocol::check_call(request.headers()) {
            return refusal.into_http();
        }

        if let Stage::Waiting(waiting) = self.wait_for(Stage::after_start).await {
            let started = self.wait_for(Stage::services).map(drop);
            match Box::pin(waiting.answer(request, started)).await {
                ControlFlow::Break(answer) => return answer,
                ControlFlow::Continue(held) => request = held,
            }
        }

        let Services { calls, mut tools, .. } = self.wait_for(Stage::services).await;
        if request.uri().path().starts_with("/grpc.") {
            let Ok(answer) = tools.call(request).await;
            return answer.map(Body::new);
        }

        if let Err(refusal) = check(&calls, &self.slot, &request) {
            return refusal.into_http();
        }

        let service =
            Service { calls, admission: Some(self.slot), closed_by_agent: self.closed_by_agent };
        with_outcome(dispatch(service, &self.budgets, request).await)
    }

    /// Waits for a stage that has the wanted part.
    async fn wait_for<T>(&mut self, part: fn(&Stage) -> Option<T>) -> T {
        loop {
            let found = part(&self.stage.borrow_and_update());
            if let Some(found) = found {
                return found;
            }
            if self.stage.changed().await.is_err() {
                // The agent exits, which ends the connection.
                return pending().await;
            }
        }
    }
}

impl Stage {
    fn pages(&self) -> Option<Router> {
        match self {
            Self::Starting => None,
            Self::Waiting(waiting) => Some(waiting.pages()),
            Self::Running(services) => Some(services.pages.clone()),
        }
    }

    fn services(&self) -> Option<Services> {
        if let Self::Running(services) = self { Some(services.clone()) } else { None }
    }

    fn after_start(&self) -> Option<Self> {
        match self {
            Self::Starting => None,
            started => Some(started.clone()),
        }
    }
}

/// Makes a call. Its large requests and answers wait for their turn.
async fn dispatch(service: Service, budgets: &Budgets, request: Request<Body>) -> Response<Body> {
    let Budgets { publish, send, set, get, readers, .. } = budgets;
    let path = request.uri().path();
    if let Some(call) = path.strip_prefix(PEER_PATH).map(str::to_owned) {
        return dispatch_for_peer(service, budgets, &call, request).await;
    }

    let (request, _turn) = match path.strip_prefix(SERVICE_PATH).unwrap_or_default() {
        "Listen" => return answers::serve(request, readers, |it| service.listen(it)).await,
        "Subscribe" => return answers::serve(request, readers, |it| service.subscribe(it)).await,
        "Deliveries" => return answers::serve(request, readers, |it| service.deliveries(it)).await,
        "Values" => return answers::serve(request, get, |it| one(service.values(it))).await,

        "Publish" => uploads::in_turn(request, publish, Requests::One),
        "PublishStream" => uploads::in_turn(request, publish, Requests::Many),
        "Send" => uploads::in_turn(request, send, Requests::One),
        "SendStream" => uploads::in_turn(request, send, Requests::Many),
        "Retain" => uploads::in_turn(request, set, Requests::One),
        _ => (request, Turn::default()),
    };

    let mut agent = AgentServer::new(service.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let Ok(answer) = agent.call(request).await;
    answer
}

/// Like [`dispatch`], for the call of another agent.
async fn dispatch_for_peer(
    service: Service,
    Budgets { set, agents, .. }: &Budgets,
    call: &str,
    request: Request<Body>,
) -> Response<Body> {
    let (request, _turn) = match call {
        "FollowLog" => return answers::serve(request, agents, |it| service.follow_log(it)).await,
        "ReadLog" => return answers::serve(request, agents, |it| one(service.read_log(it))).await,
        "ChangeValue" => uploads::in_turn(request, set, Requests::One),
        _ => (request, Turn::default()),
    };

    let mut peer = PeerServer::new(service.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(ANSWER_BYTES_MAX);
    let Ok(answer) = peer.call(request).await;
    answer
}

/// Refuses a call that its caller may not make, that has no room, or whose need the agent cannot meet.
fn check(calls: &Calls, slot: &Slot, request: &Request<Body>) -> Result<(), Status> {
    let name = request.uri().path().rsplit('/').next().unwrap_or_default();
    let need = needs::of(name)
        .ok_or_else(|| refused(Code::Unimplemented, "the agent does not know this call"))?;
    if needs::is_reader(name) {
        slot.admit_waiter(calls)?;
    }

    match calls.group.check(need) {
        Err(doubt) if need.reaction(doubt) == Reaction::Refuse => Err(calls.group.refusal(doubt)),
        _ => Ok(()),
    }
}

fn is_grpc(request: &Request<Body>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

fn with_protocol(mut answer: Response<Body>) -> Response<Body> {
    protocol::mark_answer(answer.headers_mut());
    answer
}

/// Marks errors of the gRPC library as refused. Such requests were too large, invalid or unknown,
/// and never reached the agent.
fn with_outcome(answer: Response<Body>) -> Response<Body> {
    match Status::from_header_map(answer.headers()) {
        Some(error)
            if error.code() != Code::Ok
                && matches!(Failure::of(&error), Failure::Disconnected | Failure::Unsupported) =>
        {
            refused(error.code(), error.message()).into_http()
        }
        _ => answer,
    }
}
