//! Links that this node needs only because a peer calls.

use super::*;
use crate::{Gossip, wire::Welcome};
use roundelay_core::gossip::{self, Member, MemberState};

const PEER: &str = "peer";
const INSTANCE: u128 = 1;

/// Accepts the next call of a node.
async fn accept(listener: &TcpListener, is_link: bool) -> (Caller, v1::Hello) {
    let (io, _) = soon("a call", listener.accept()).await.unwrap();
    let mut io = GracefulStream::new(io, &OpenSockets::new().0, None);
    let mut preface = PREFACE;
    io.read_exact(&mut preface).await.unwrap();

    let mut answers = Reader::default();
    let hello = answers.frame(&mut io, ANSWER_BYTES_MAX).await.unwrap().unwrap();
    let hello = v1::Hello::decode(hello).unwrap();

    let mut caller = Caller { io, answers };
    let me = Welcome {
        used_origin: 0,
        profile: String::new(),
        name: name(PEER),
        instance: InstanceId(INSTANCE),
        is_link,
        stance: <_>::default(),
    };
    let me = Kind::Welcome(wire::encode_welcome(&me));
    caller.write(&v1::Answer { kind: Some(me) }).await;

    (caller, hello)
}

/// Accepts calls of a node until it wants a link to this peer.
async fn accept_link(listener: &TcpListener) -> Caller {
    loop {
        let (caller, hello) = accept(listener, false).await;
        if hello.callee == PEER {
            return caller;
        }
    }
}

/// Announces that this peer has left, so that nodes do not need a link to it.
fn farewell(address: String) -> Bytes {
    let member = Member {
        name: name(PEER),
        life: InstanceId(INSTANCE),
        address,
        incarnation: 0,
        state: MemberState::Left,
        in_group: false,
    };

    let members = gossip::Message::Members { level: 32, members: vec![member] };
    encode(&Message::Gossip(members))
}

/// The connection to a join address becomes the first link of a node.
#[tokio::test]
async fn join_connection_becomes_a_link() {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let gossip = Gossip::join([listener.local_addr().unwrap().to_string()]);
    let _node = local("node").gossip(gossip).spawn().await.unwrap();

    let (Caller { mut io, mut answers }, hello) = accept(&listener, true).await;
    assert!(hello.callee.is_empty() && hello.stays);

    let ping = soon("a ping", answers.frame(&mut io, FRAME_BYTES_MAX)).await.unwrap();
    assert_eq!(ping.unwrap(), "");

    let frame = soon("a message", answers.frame(&mut io, FRAME_BYTES_MAX)).await.unwrap();
    assert!(!v1::Frame::decode(frame.unwrap()).unwrap().messages.is_empty());
}

/// A node closes links that it does not need. If the peer continues to call, the node has to dial it, because
/// the peer waits for answers.
#[tokio::test]
async fn peer_that_keeps_calling_is_dialed() {
    let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let gossip = Gossip::join([address.clone()]);
    let node = local("node").gossip(gossip).spawn().await.unwrap();
    let mut link = accept_link(&listener).await;

    let hello = v1::Hello { listen: address.clone(), ..hello(&node, PEER, INSTANCE) };
    let mut caller = Caller::call(&node, &hello).await;
    assert!(matches!(caller.answer().await, Some(Kind::Welcome(_))));

    caller.send(vec![farewell(address)]).await;
    let ended = async { while link.io.read_u8().await.is_ok() {} };
    soon("the node closes the unneeded link", ended).await;
    drop(link);

    accept_link(&listener).await;
    drop(caller);
    node.leave().await;
}
