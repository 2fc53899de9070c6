//! Agents and clients with different protocol numbers refuse each other.

use super::errors::fails;
use crate::{
    harness::{Dir, Group, PROGRAM, assert_contains, calls},
    released,
};
use http::Response;
use hyper::{server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use roundelay::PROTOCOL;
use roundelay_client::{
    Client, ErrorKind,
    api::{Failure, protocol::Mismatch, v1},
    connection::Agent,
};
use std::{convert::Infallible, future::ready};
use tokio::{net::TcpListener, task::spawn_blocking};
use tonic::{Code, Request, Status, body::Body, metadata::MetadataMap};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[tokio::test]
async fn agent_serves_a_call_without_a_number() {
    let group = Group::joined(1, "");
    let mut calls = calls::connect(group.ports[0]).await;

    let answer = calls.send(v1::SendRequest::default()).await.unwrap();
    assert_eq!(answer.get_ref().position, 1);
    assert_names_agent(answer.metadata());

    let unknown = calls::probe(group.ports[0], v1::agent_server::SERVICE_NAME, "Unknown").await;
    assert_names_agent(unknown.unwrap().metadata());
}

#[tokio::test]
async fn agent_refuses_another_number_without_effect() {
    let group = Group::joined(1, "");
    let mut calls = calls::connect(group.ports[0]).await;

    for number in ["3", "5", "four"] {
        let mut request = Request::new(v1::SendRequest::default());
        request.metadata_mut().insert("roundelay-protocol", number.parse().unwrap());
        let error = calls.send(request).await.unwrap_err();

        assert_eq!(Failure::of(&error), Failure::Refused(Code::FailedPrecondition));
        assert_contains(error.message(), &format!("the client speaks protocol {number}"));
        assert_contains(error.message(), &format!("{VERSION}) speaks protocol {PROTOCOL}"));
        assert_names_agent(error.metadata());
    }

    assert_eq!(group.json(0, "send first")["position"], 1);
}

#[tokio::test]
async fn client_changes_nothing_at_an_agent_of_the_release() {
    for program in released::programs() {
        let mut group = Group::new(1);
        group.program = program.clone().into();
        group.join(0, "--data-dir $NAME");

        // The time limit would be spent on an outage.
        group.program = PROGRAM.into();
        for line in
            ["status", "send a --timeout 1h", "set a b", "subscribe a", "lock a -- true", "leave"]
        {
            let errors = group.run(0, line).reports(3, "the agent runs version 0.2.0,").stderr;
            assert_contains(
                &errors,
                &format!("this client (version {VERSION}); restart the agent"),
            );
        }

        let mut calls = Agent::reach(&group.address(0), None).await.unwrap().calls;
        let error = calls.send(v1::SendRequest::default()).await.unwrap_err();
        assert_eq!(Mismatch::of(&error), Some(&Mismatch { protocol: 3, version: "0.2.0".into() }));

        group.program = program.into();
        assert_eq!(group.json(0, "send first")["position"], 1);
    }
}

#[test]
fn client_of_the_release_is_refused_with_both_versions() {
    for program in released::programs() {
        let mut group = Group::joined(1, "");

        group.program = program.into();
        let errors = group.run(0, "send a").reports(3, "this client (version 0.2.0)").stderr;
        assert_contains(&errors, &format!("the agent runs version {VERSION},"));

        group.program = PROGRAM.into();
        assert_eq!(group.json(0, "send first")["position"], 1);
    }
}

#[tokio::test]
async fn client_refuses_an_agent_with_another_number() {
    let address = serve(&[("roundelay-protocol", "99"), ("roundelay-version", "7.1.0")]).await;

    let members = async { Client::connect_to(&address).await?.members().await };
    let error = fails(members, ErrorKind::Invalid).await.to_string();
    assert_contains(&error, "the agent runs version 7.1.0,");
    assert_contains(&error, &format!("(version {VERSION}); use the client of version 7.1.0"));
}

#[tokio::test]
async fn another_server_is_not_taken_for_an_agent() {
    let line = format!("status --agent {}", serve(&[]).await);

    let ended = spawn_blocking(move || Dir::new().start(&line).pipe("")).await.unwrap();
    ended.reports(3, "is not an agent");
}

#[track_caller]
fn assert_names_agent(metadata: &MetadataMap) {
    assert_eq!(metadata.get("roundelay-protocol").unwrap(), &PROTOCOL.to_string());
    assert_eq!(metadata.get("roundelay-version").unwrap(), VERSION);
}

/// Starts a gRPC server that knows no call, and adds these headers to its answers. Returns its address.
async fn serve(headers: &'static [(&str, &str)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();

    let service = service_fn(move |_| {
        let mut answer: Response<Body> = Status::unimplemented("").into_http();
        for &(key, value) in headers {
            answer.headers_mut().insert(key, value.parse().unwrap());
        }
        ready(Ok::<_, Infallible>(answer))
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let builder = http2::Builder::new(TokioExecutor::new());
            tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
        }
    });
    address
}
