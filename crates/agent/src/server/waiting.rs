//! Serves clients while the agent waits for others (`--join dns:NAME`), and has no node yet.
//!
//! Questions about the agent get an answer at once. Locks and messages wait for the node.

use crate::{
    health::{self, Facts},
    http::{introduction, metrics, protected},
    status::examine,
    web::INTRODUCTION_PATH,
};
use axum::{Json, Router, body::to_bytes, http::StatusCode, routing::get};
use bytes::Bytes;
use http::{Request, Response};
use prost::Message;
use roundelay::{Credentials, Name, host::thread::spawn_blocking};
use roundelay_client::{
    api::{Codec, Reply, invalid, unavailable, v1},
    boot,
};
use roundelay_program::Shutdown;
use std::{
    future::{Ready, ready},
    net::SocketAddr,
    ops::ControlFlow,
    path::PathBuf,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};
use tonic::{
    Status,
    body::Body,
    server::{Grpc, UnaryService},
};

/// A gRPC message begins with a flag for compression, and its length.
const PREFIX_BYTES: usize = 5;
/// The size limit of a request that is read before the node runs.
const REQUEST_BYTES_MAX: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// An agent that waits for others.
pub(crate) struct Waiting {
    pub(crate) name: Name,
    pub(crate) listen: SocketAddr,
    /// The value of `--join`.
    pub(crate) join: String,
    pub(crate) knows_group: bool,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) shutdown: Shutdown,
    /// What the agent waits for.
    pub(crate) reason: watch::Receiver<String>,
}

impl Waiting {
    /// The probes, the metrics, and the introduction to other agents.
    pub(crate) fn pages(&self) -> Router {
        let introduction = introduction::before_start(&self.name, self.knows_group);
        let metrics = metrics::before_start(&self.name, self.knows_group);
        let not_ready = (StatusCode::SERVICE_UNAVAILABLE, format!("{}\n", self.explanation()));

        let pages = Router::new()
            .route("/livez", get(async || "alive\n"))
            .route("/metrics", get(async move |headers| metrics::page(&headers, metrics)))
            .route(INTRODUCTION_PATH, get(async move || Json(introduction)))
            .fallback(async move || not_ready);
        protected(pages)
    }

    /// Answers a gRPC call, or returns it if it is one for the node. `started` completes when the
    /// node runs.
    pub(crate) async fn answer(
        &self,
        request: Request<Body>,
        started: impl Future<Output = ()>,
    ) -> ControlFlow<Response<Body>, Request<Body>> {
        let method = request.uri().path().strip_prefix("/roundelay.client.v1.Agent/");
        ControlFlow::Break(match method.unwrap_or_default() {
            "Publish" | "PublishStream" | "Retain" | "Send" | "SendStream" | "Listen"
            | "Subscribe" | "Deliveries" => return ControlFlow::Continue(request),
            "Lock" | "Detach" => match self.hold_lock(request, started).await {
                Ok(request) => return ControlFlow::Continue(request),
                Err(error) => error.into_http(),
            },
            "Status" => reply(request, self.status()).await,
            "Members" => reply(request, self.members()).await,
            "Examine" => reply(request, self.examine().await).await,
            "Diagnose" => reply(request, self.diagnose().await).await,
            "Leave" => {
                self.shutdown.request();
                reply(request, v1::LeaveResponse::default()).await
            }
            // No command holds a lock, so the stream ends at once.
            "Drain" => {
                self.shutdown.request();
                Status::ok("").into_http()
            }
            _ => self.unavailable().into_http(),
        })
    }

    /// Holds a request for a lock until the node runs, and deducts that time from its limit.
    async fn hold_lock(
        &self,
        request: Request<Body>,
        started: impl Future<Output = ()>,
    ) -> Result<Request<Body>, Status> {
        let since = Instant::now();
        let (head, body) = request.into_parts();
        let body = read(body).await?;
        let message = body.get(PREFIX_BYTES..).unwrap_or_default();
        let mut lock = v1::LockRequest::decode(message).map_err(invalid)?;

        let limit = lock.wait_ms.map_or(Duration::MAX, Duration::from_millis);
        timeout(limit, started).await.map_err(|_| self.unavailable())?;

        // Without any time left, the request would turn into a try.
        let waited_ms = since.elapsed().as_millis() as u64;
        lock.wait_ms = lock.wait_ms.map(|limit| limit.saturating_sub(waited_ms).max(limit.min(1)));
        Ok(Request::from_parts(head, encoded(&lock)))
    }

    fn status(&self) -> v1::StatusResponse {
        let outside = Some(v1::Doubt { reason: v1::Reason::Outside.into(), wait_ms: None });
        let readiness = v1::Readiness {
            service: outside,
            retain: outside,
            values: outside,
            group: outside,
            ..<_>::default()
        };

        v1::StatusResponse {
            node: self.name.to_string(),
            listen: self.listen.to_string(),
            version: env!("CARGO_PKG_VERSION").into(),
            clock_ns: boot::nanos(boot::now()),
            holds: Some(v1::HoldsStatus::default()),
            features: Some(v1::Features::default()),
            readiness: Some(readiness),
            ..<_>::default()
        }
    }

    fn members(&self) -> v1::MembersResponse {
        let own = v1::Member {
            name: self.name.to_string(),
            state: v1::member::State::Up.into(),
            address: self.listen.to_string(),
            ..<_>::default()
        };
        v1::MembersResponse { view: 0, members: vec![own], size: None }
    }

    async fn diagnose(&self) -> v1::Diagnosis {
        let examined = self.examine().await;
        let facts = Facts::new(self.status(), self.members(), examined);
        health::diagnose(&facts, true).await
    }

    async fn examine(&self) -> v1::ExamineResponse {
        let address = self.join.clone();
        let reason = self.reason.borrow().clone();
        let failed_links = vec![v1::FailedLink { address, reason, ..<_>::default() }];

        let name = self.name.clone();
        let dir = self.data_dir.clone();
        let credentials = self.credentials.clone();
        let examined = spawn_blocking(move || v1::ExamineResponse {
            disk: dir.map(|dir| examine::unused_disk(&dir)),
            certificate: credentials.map(|files| examine::certificate(&files, &name)),
            failed_links,
            ..<_>::default()
        });
        examined.await.unwrap_or_default()
    }

    fn explanation(&self) -> String {
        format!("not in a group yet: {}", *self.reason.borrow())
    }

    fn unavailable(&self) -> Status {
        unavailable(format!("the agent is {}", self.explanation()))
    }
}

/// Answers a call with one message, whatever its request contains.
async fn reply<T: Message + Clone + Default + 'static>(
    request: Request<Body>,
    answer: T,
) -> Response<Body> {
    // The data of held calls may fill the connection, so that the request never ends.
    let (head, body) = request.into_parts();
    let _ = timeout(REQUEST_TIMEOUT, read(body)).await;

    let request = Request::from_parts(head, encoded(&()));
    Grpc::new(Codec::<T, ()>::default()).unary(Fixed(answer), request).await
}

async fn read(body: Body) -> Result<Bytes, Status> {
    to_bytes(axum::body::Body::new(body), REQUEST_BYTES_MAX).await.map_err(invalid)
}

/// The body of a call with one message.
fn encoded(message: &impl Message) -> Body {
    let length = (message.encoded_len() as u32).to_be_bytes();
    let bytes = [&[0], &length[..], &message.encode_to_vec()].concat();
    Body::new(axum::body::Body::from(bytes))
}

struct Fixed<T>(T);

impl<T: Clone> UnaryService<()> for Fixed<T> {
    type Response = T;
    type Future = Ready<Reply<T>>;

    fn call(&mut self, _: tonic::Request<()>) -> Self::Future {
        ready(Ok(tonic::Response::new(self.0.clone())))
    }
}
