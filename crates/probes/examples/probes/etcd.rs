//! The calls of etcd's service `KV`, with only the fields of `rpc.proto` that the callers need.

use crate::{Result, callers::Store};
use http::uri::PathAndQuery;
use hyper::{body::Incoming, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use std::task::{Context, Poll};
use tokio::net::TcpStream;
use tonic::{
    body::Body,
    client::Grpc,
    codegen::{BoxFuture, Service},
};
use tonic_prost::ProstCodec;

/// The number of `Compare.CompareTarget.MOD`.
const TARGET_MOD: i32 = 2;

pub(crate) struct Etcd(Grpc<Connection>);

impl Etcd {
    async fn call<Q, A>(&self, path: &'static str, request: Q) -> Result<A>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut grpc = self.0.clone();
        grpc.ready().await?;

        let path = PathAndQuery::from_static(path);
        let answer = grpc.unary(tonic::Request::new(request), path, ProstCodec::default()).await?;
        Ok(answer.into_inner())
    }
}

impl Store for Etcd {
    type Version = i64;

    async fn connect(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, driver) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(driver);

        Ok(Self(Grpc::with_origin(Connection(sender), format!("http://{address}").parse()?)))
    }

    async fn set(&self, key: &str, payload: &'static [u8]) -> Result<()> {
        self.call("/etcdserverpb.KV/Put", Put { key: key.into(), value: payload.into() }).await
    }

    async fn get(&self, key: &str, is_local: bool) -> Result<(usize, i64)> {
        let request = Range { key: key.into(), serializable: is_local };
        let answer: RangeResponse = self.call("/etcdserverpb.KV/Range", request).await?;

        let found = answer.found.ok_or("a value is missing")?;
        Ok((found.value.len(), found.mod_revision))
    }

    async fn swap(&self, key: &str, payload: &'static [u8], version: i64) -> Result<i64> {
        let compare = Compare { target: TARGET_MOD, key: key.into(), mod_revision: version };
        let put = Put { key: key.into(), value: payload.into() };
        let request = Txn { compare: Some(compare), success: Some(Operation { put: Some(put) }) };

        match self.call("/etcdserverpb.KV/Txn", request).await? {
            TxnResponse { header: Some(header), succeeded: true } => Ok(header.revision),
            _ => Err("a swap has had a conflict".into()),
        }
    }
}

/// The workspace builds tonic without its own transport.
#[derive(Clone)]
struct Connection(http2::SendRequest<Body>);

impl Service<http::Request<Body>> for Connection {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

#[derive(Message)]
struct Put {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes, tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct Range {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(message, tag = "2")]
    found: Option<KeyValue>,
}

#[derive(Message)]
struct KeyValue {
    #[prost(int64, tag = "3")]
    mod_revision: i64,
    #[prost(bytes, tag = "5")]
    value: Vec<u8>,
}

#[derive(Message)]
struct Txn {
    #[prost(message, tag = "1")]
    compare: Option<Compare>,
    #[prost(message, tag = "2")]
    success: Option<Operation>,
}

#[derive(Message)]
struct Compare {
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(string, tag = "3")]
    key: String,
    #[prost(int64, tag = "6")]
    mod_revision: i64,
}

#[derive(Message)]
struct Operation {
    #[prost(message, tag = "2")]
    put: Option<Put>,
}

#[derive(Message)]
struct TxnResponse {
    #[prost(message, tag = "1")]
    header: Option<Header>,
    #[prost(bool, tag = "2")]
    succeeded: bool,
}

#[derive(Message)]
struct Header {
    #[prost(int64, tag = "3")]
    revision: i64,
}
