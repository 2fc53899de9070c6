//! Peers that violate the protocol.

mod answering;
mod mismatch;
mod tls;

use super::{
    dialer::connect,
    framing::{PREFACE, Reader, framed, length},
    graceful::{GracefulStream, OpenSockets},
    outbox::ANSWER_BYTES_MAX,
};
use crate::{
    Builder, Node, PeerState,
    host::net::TcpListener,
    testing::{local, logs, name, rumor_arrives, sees, soon, with_neighbors},
    wire::{
        self, FRAME_BYTES_MAX, Hello, MESSAGE_BYTES_MAX,
        tests::encode,
        v1::{self, answer::Kind},
    },
};
use bytes::Bytes;
use prost::Message as _;
use roundelay_core::{InstanceId, detector, stack::Message};
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    sync::mpsc,
    time::timeout,
};

fn builder(name: &str, peers: &[&Node]) -> Builder {
    let peers: Vec<_> =
        peers.iter().map(|peer| (peer.name().as_str(), peer.listen_addr())).collect();
    with_neighbors(name, &peers)
}

async fn node(name: &str, peers: &[&Node]) -> Node {
    builder(name, peers).start().await.unwrap()
}

/// Returns both ends of a new connection.
pub(super) async fn socket_pair() -> (GracefulStream, GracefulStream) {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (open, _) = OpenSockets::new();
    let dialed = connect(listener.local_addr().unwrap(), open.clone()).await.unwrap();
    (dialed, GracefulStream::new(listener.accept().await.unwrap().0, &open, None))
}

/// A caller that the test controls.
struct Caller {
    io: GracefulStream,
    answers: Reader,
}

impl Caller {
    async fn call(node: &Node, first: &impl prost::Message) -> Self {
        let io = connect(node.listen_addr(), OpenSockets::new().0).await.unwrap();
        let mut caller = Self { io, answers: Reader::default() };

        caller.io.write_all(&PREFACE).await.unwrap();
        caller.write(first).await;
        caller
    }

    /// Introduces a peer properly.
    async fn begin(node: &Node, name: &str, instance: u128) -> Self {
        let mut caller = Self::call(node, &hello(node, name, instance)).await;
        assert!(matches!(caller.answer().await, Some(Kind::Welcome(_))));
        caller
    }

    async fn write(&mut self, message: &impl prost::Message) {
        self.io.write_all(&framed(message)).await.unwrap();
    }

    async fn send(&mut self, messages: Vec<Bytes>) {
        self.write(&v1::Frame { messages }).await;
    }

    /// Returns the next answer of the node, unless it has closed the link.
    async fn answer(&mut self) -> Option<Kind> {
        let answer = self.answers.frame(&mut self.io, ANSWER_BYTES_MAX);
        let answer = soon("an answer", answer).await.unwrap()?;
        v1::Answer::decode(answer).unwrap().kind
    }

    async fn refused(&mut self) -> String {
        match self.answer().await {
            Some(Kind::Refused(refused)) => refused.reason,
            other => panic!("not refused: {other:?}"),
        }
    }
}

fn hello(node: &Node, caller: &str, instance: u128) -> v1::Hello {
    let callee = Some(node.name().clone());
    wire::encode_hello(&Hello { callee, ..Hello::of(name(caller), InstanceId(instance)) })
}

fn heartbeat() -> Bytes {
    encode(&Message::Detector(detector::Message::Heartbeat(detector::Beat::default())))
}

/// Other links are not affected.
#[tokio::test]
async fn invalid_message_closes_only_its_link() {
    let good = node("good", &[]).await;
    let node = node("node", &[&good]).await;
    sees(&node, "good", PeerState::Up).await;
    let mut events = node.events();

    let position = Bytes::from_static(&[0x22, 4, 0x3a, 2, 0x08, 64]);
    let garbage = [
        vec![Bytes::from_static(b"\xff\xff\xff")],
        // A request that refers to position 64, which does not exist.
        vec![heartbeat(), position],
        vec![Bytes::from(vec![0; MESSAGE_BYTES_MAX + 1])],
        vec![Bytes::from(vec![0; MESSAGE_BYTES_MAX]); 3],
    ];

    for (instance, messages) in garbage.into_iter().enumerate() {
        let mut bad = Caller::begin(&node, "bad", instance as u128).await;
        bad.send(vec![heartbeat()]).await;
        bad.send(messages).await;
        logs(&mut events, "bad sent an invalid message").await;
        while bad.answer().await.is_some() {}
    }

    // A second introduction is not valid.
    let mut bad = Caller::begin(&node, "bad", 99).await;
    bad.write(&hello(&node, "bad", 99)).await;
    logs(&mut events, "bad sent an invalid message").await;
    assert!(bad.refused().await.contains("not a message"));

    // The node does not wait for the rest of a frame that is too large.
    let mut bad = Caller::begin(&node, "bad", 99).await;
    bad.io.write_all(&length(FRAME_BYTES_MAX + 1)).await.unwrap();
    logs(&mut events, "bad sent an invalid message").await;
    assert!(bad.refused().await.contains("a frame of"));

    rumor_arrives(&node, &good).await;
    node.leave().await;
    good.leave().await;
}

#[tokio::test]
async fn large_frame_of_small_messages_is_accepted() {
    let node = node("node", &[]).await;
    let mut caller = Caller::begin(&node, "peer", 1).await;
    let messages = vec![heartbeat(); (FRAME_BYTES_MAX - 100) / (heartbeat().len() + 2)];
    caller.send(messages).await;

    // A message of a newer version.
    caller.send(vec![Bytes::from_static(&[0xa2, 0x06, 0x02, 1, 2]), heartbeat()]).await;

    // The node answers a ping when it has read all earlier frames.
    caller.send(Vec::new()).await;
    assert_eq!(caller.answer().await, Some(Kind::Pings(1)));

    node.leave().await;
    assert!(caller.answer().await.is_none());
}

#[tokio::test]
async fn invalid_introductions_are_refused() {
    let node = node("node", &[]).await;
    let call = async |hello| Caller::call(&node, &hello).await;

    let mut caller = Caller::call(&node, &v1::Frame { messages: vec![heartbeat()] }).await;
    assert!(caller.refused().await.contains("decode"));

    let other_callee = v1::Hello { callee: "other".into(), ..hello(&node, "peer", 1) };
    let answer = call(other_callee).await.answer().await;
    assert!(
        matches!(answer, Some(Kind::Welcome(welcome)) if welcome.name == "node" && !welcome.stands)
    );

    let reason = call(hello(&node, "node", 1)).await.refused().await;
    assert!(reason.contains("the name node is already used"), "{reason}");

    let changes: [fn(&mut v1::Hello); 6] = [
        |hello| hello.release = "two\nlines".into(),
        |hello| hello.name = "two words".into(),
        |hello| hello.name.clear(),
        |hello| hello.life = Bytes::from_static(b"short"),
        |hello| hello.listen = "x".repeat(300),
        |hello| hello.listen = "a\nb:1".into(),
    ];
    for change in changes {
        let mut hello = hello(&node, "peer", 1);
        change(&mut hello);
        assert!(call(hello).await.refused().await.contains("impossible"));
    }

    node.leave().await;
}

#[tokio::test]
async fn newest_link_replaces_older_ones() {
    let node = node("node", &[]).await;
    let mut events = node.events();
    let mut one = Caller::begin(&node, "peer", 1).await;

    // The same instance calls again, because its first connection has failed.
    let mut two = Caller::begin(&node, "peer", 1).await;
    assert!(one.refused().await.contains("newer connection"));

    // Another instance is logged.
    let mut three = Caller::begin(&node, "peer", 2).await;
    assert!(two.refused().await.contains("newer connection"));
    logs(&mut events, "a new process named peer has connected").await;

    let quiet = timeout(Duration::from_millis(200), three.answer());
    assert!(quiet.await.is_err(), "the newest link stays open");

    // The first instance calls again, so both are running.
    let _four = Caller::begin(&node, "peer", 1).await;
    logs(&mut events, "two nodes use the name peer").await;
    node.leave().await;
}

/// A caller has `HANDSHAKE_TIMEOUT` to introduce itself.
#[tokio::test]
async fn silent_caller_is_disconnected() {
    let node = node("node", &[]).await;
    let (open, mut all_closed) = OpenSockets::new();
    let mut io = connect(node.listen_addr(), open).await.unwrap();

    io.write_all(&PREFACE).await.unwrap();
    assert!(soon("the node closes the connection", io.read_u8()).await.is_err());

    drop(io);
    soon("the connection ends", all_closed.recv()).await;
    assert_eq!(node.refused_calls().silent, 1);
    node.leave().await;
}

/// The node does not read anything from the connection.
#[tokio::test]
async fn client_is_handed_over() {
    let (guests, mut arrived) = mpsc::channel(1);
    let node = local("node").guests(guests).start().await.unwrap();
    let mut guest = TcpStream::connect(node.listen_addr()).await.unwrap();
    guest.write_all(b"GET /").await.unwrap();

    let served = soon("the guest", arrived.recv()).await.unwrap();
    assert!(!served.is_trusted());
    let mut served = served.open().await.unwrap();

    let mut asked = [0; 5];
    served.read_exact(&mut asked).await.unwrap();
    assert_eq!(&asked, b"GET /");

    served.write_all(b"!").await.unwrap();
    assert_eq!(guest.read_u8().await.unwrap(), b'!');

    // Peers can still connect.
    Caller::begin(&node, "peer", 1).await;
    node.leave().await;
}
