//! A client that pauses reading receives all messages later.

use crate::harness::{Dir, calls::v1, ms, wait_until};
use axum::body::{Body, Bytes};
use futures_util::{StreamExt, stream};
use http::{Response, header::CONTENT_TYPE};
use hyper::{server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use std::{
    convert::Infallible,
    net::{Ipv4Addr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};
use tokio::net::TcpStream;

/// Each message has its own frame, as if they had been sent one at a time.
const MESSAGES: u64 = 20_000;
/// The buffers are full when nothing was accepted for this time.
const STILL: Duration = ms(500);

/// An ordered message in its frame.
fn framed(position: u64) -> Bytes {
    let message = v1::Message { position, sender: "web1".into(), ..<_>::default() };
    let kind = Some(v1::delivery::Kind::Message(message));
    let delivery = v1::Delivery { kind, ..<_>::default() }.encode_to_vec();
    let length = u32::try_from(delivery.len()).unwrap().to_be_bytes();
    [&[0], &length[..], &delivery].concat().into()
}

/// Sends the messages to one client and records how many were accepted.
#[tokio::main(flavor = "current_thread")]
async fn serve(client: std::net::TcpStream, accepted: Arc<AtomicU64>) {
    client.set_nonblocking(true).unwrap();
    let client = TokioIo::new(TcpStream::from_std(client).unwrap());
    let order = service_fn(|_| {
        let accepted = Arc::clone(&accepted);
        let messages = stream::iter(1..=MESSAGES).map(move |position| {
            accepted.store(position, Ordering::Relaxed);
            Ok::<_, Infallible>(framed(position))
        });
        let answer = Response::builder().header(CONTENT_TYPE, "application/grpc");
        let body = Body::from_stream(messages.chain(stream::pending()));
        async { answer.body(body) }
    });
    // An error means that the client has exited.
    let _ = http2::Builder::new(TokioExecutor::new()).serve_connection(client, order).await;
}

#[test]
fn unread_deliveries_hold_back_order() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let (agent, dir) = (listener.local_addr().unwrap().to_string(), Dir::new());
    let mut client = dir.start(&format!("deliveries --from 1 --output json --agent {agent}"));
    client.pause_reading(true);
    let accepted = Arc::new(AtomicU64::new(0));
    let (connection, counter) = (listener.accept().unwrap().0, Arc::clone(&accepted));
    thread::spawn(|| serve(connection, counter));
    wait_until("full buffers", || {
        let before = accepted.load(Ordering::Relaxed);
        thread::sleep(STILL);
        before > 0 && before == accepted.load(Ordering::Relaxed)
    });
    println!("{} messages are buffered", accepted.load(Ordering::Relaxed));
    client.pause_reading(false);
    for position in 1..=MESSAGES {
        assert_eq!(client.wait_for("delivered")["position"], position);
    }
}
