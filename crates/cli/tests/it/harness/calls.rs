//! Calls the API of an agent. Each client has its own HTTP/2 connection, without the limits of
//! `roundelay_client`, so that tests can send what a client in another language could.

use http::{Request, Response, Uri};
use hyper::{body::Incoming, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio::net::TcpStream;
use tonic::{Status, Streaming, body::Body};

pub(crate) use roundelay_client::api::v1;

pub(crate) type Calls = v1::agent_client::AgentClient<Connection>;

#[derive(Clone, Debug)]
pub(crate) struct Connection(http2::SendRequest<Body>);

impl tower::Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, hyper::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

pub(crate) async fn connect(port: u16) -> Calls {
    Calls::with_origin(open(port).await, Uri::from_static("http://agent"))
}

/// Returns a request as an observer sends it for its own client.
pub(crate) fn relayed(request: v1::LockRequest) -> tonic::Request<v1::LockRequest> {
    let mut request = tonic::Request::new(v1::LockRequest { relayed: true, ..request });
    request.metadata_mut().insert("roundelay-protocol", roundelay::PROTOCOL.into());
    request
}

/// Makes the call with this service and name without any message, and returns the error in the head of its answer.
pub(crate) async fn probe(port: u16, service: &str, name: &str) -> Option<Status> {
    let uri = format!("http://agent/{service}/{name}");
    let request = Request::post(uri).header("content-type", "application/grpc").body(Body::empty());

    let answer = open(port).await.0.send_request(request.unwrap()).await.unwrap();
    Status::from_header_map(answer.headers())
}

async fn open(port: u16) -> Connection {
    let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let (calls, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    Connection(calls)
}

/// A client that waits for a lock or holds it.
pub(crate) struct Client {
    pub(crate) calls: Calls,
    events: Streaming<v1::LockEvent>,
    /// The ticket of the grant.
    ticket: Option<u64>,
}

impl Client {
    /// Queues a request.
    pub(crate) async fn new(mut calls: Calls, lock: &str) -> Self {
        let request = v1::LockRequest { lock: lock.into(), ..<_>::default() };
        let events = calls.lock(request).await.unwrap().into_inner();
        Self { calls, events, ticket: None }
    }

    /// Waits for the grant and releases the lock.
    pub(crate) async fn release(&mut self) {
        let ticket = self.granted().await;
        self.calls.unlock(v1::UnlockRequest { ticket, ..<_>::default() }).await.unwrap();
    }

    /// Waits for the grant, and returns its ticket.
    pub(crate) async fn granted(&mut self) -> u64 {
        while self.ticket.is_none() {
            let event = self.events.message().await.unwrap().expect("the call is open");
            if let Some(v1::lock_event::Kind::Granted(granted)) = event.kind {
                self.ticket = Some(granted.ticket);
            }
        }
        self.ticket.unwrap()
    }
}

/// Calls the job `nightly` with this clock, and ends its run with this exit code. Returns whether it was due.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn call_job(port: u16, job: &v1::Job, called_ms: u64, exit_code: u32) -> bool {
    // An agent refuses its own calls if they are old, but cannot tell the age of those of an observer.
    let job =
        Some(v1::Job { called_ms: Some(called_ms), machine: "observer".into(), ..job.clone() });
    let mut calls = connect(port).await;
    let request = v1::LockRequest { lock: "nightly".into(), job, ..<_>::default() };

    let mut events = calls.lock(relayed(request)).await.unwrap().into_inner();
    loop {
        match events.message().await.unwrap().unwrap().kind.unwrap() {
            v1::lock_event::Kind::Skipped(_) => return false,
            v1::lock_event::Kind::Granted(v1::Granted { ticket, .. }) => {
                calls
                    .unlock(v1::UnlockRequest {
                        ticket,
                        exit_code: Some(exit_code),
                        ..<_>::default()
                    })
                    .await
                    .unwrap();
                return true;
            }
            _ => {}
        }
    }
}
