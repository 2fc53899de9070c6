//! Links, seen through a proxy that detects resets, and connections with other protocols.

use crate::{
    proxy::Proxy,
    testing::{local, logs, rumor_arrives, sees, soon, until, with_neighbors},
    trio::NAMES,
};
use roundelay::{Gossip, Group, Limits, LinkStatus, Node, PeerState, Topic};
use std::{net::SocketAddr, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::{sleep, timeout},
};

/// Starts a node that gossips with these peers.
async fn node(name: &str, peers: &[(&str, SocketAddr)]) -> Node {
    with_neighbors(name, peers).start().await.unwrap()
}

/// Starts two nodes with a proxy in each direction.
async fn pair() -> ([Node; 2], [Proxy; 2]) {
    let proxies = [Proxy::start(), Proxy::start()];
    let p1 = node("p1", &[("p2", proxies[1].address())]).await;
    let p2 = node("p2", &[("p1", proxies[0].address())]).await;

    proxies[0].forward_to(p1.listen_addr().port());
    proxies[1].forward_to(p2.listen_addr().port());

    sees(&p1, "p2", PeerState::Up).await;
    sees(&p2, "p1", PeerState::Up).await;
    ([p1, p2], proxies)
}

async fn leave(nodes: impl IntoIterator<Item = Node>) {
    for node in nodes {
        soon("the node leaves", node.leave()).await;
    }
}

async fn no_resets(proxies: impl IntoIterator<Item = Proxy>) {
    for proxy in proxies {
        until("all connections end", || proxy.open() == 0).await;
        assert_eq!(proxy.resets(), 0);
        assert!(proxy.forwarded() > 0);
    }
}

#[tokio::test]
async fn proxy_notices_a_reset() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = Proxy::to(listener.local_addr().unwrap().port());

    let mut caller = TcpStream::connect(proxy.address()).await.unwrap();
    caller.write_all(b"nobody reads this").await.unwrap();
    let (reached, _) = listener.accept().await.unwrap();
    reached.peek(&mut [0]).await.unwrap();

    drop(reached);
    drop(caller);
    until("a reset", || proxy.resets() > 0).await;
}

#[tokio::test]
async fn leaving_resets_no_connection() {
    let ([p1, p2], proxies) = pair().await;
    p1.leave().await;
    sees(&p2, "p1", PeerState::Left).await;
    p2.leave().await;
    no_resets(proxies).await;
}

#[tokio::test]
async fn leaving_under_load_resets_no_connection() {
    let proxies = [Proxy::start(), Proxy::start(), Proxy::start()];

    let mut nodes = Vec::new();
    for (name, own) in NAMES.iter().zip(&proxies) {
        let mut builder = local(name).group(Group::of(NAMES)).gossip(Gossip::all_links());
        for (peer, proxy) in NAMES.iter().zip(&proxies) {
            builder = builder.peer(*peer, proxy.address().to_string());
        }
        let node = builder.start().await.unwrap();
        own.forward_to(node.listen_addr().port());
        nodes.push(node);
    }

    let mut load = Vec::new();
    for node in &nodes {
        soon("the view", node.wait_installed()).await;
        let multicast = node.multicast();
        let rumors = node.clone();
        let sends = async move { while multicast.submit(vec![1; 5_000]).await.is_ok() {} };
        load.push(tokio::spawn(sends));
        load.push(tokio::spawn(async move {
            while rumors.publish(Topic::default(), vec![2; 5_000]).await.is_ok() {}
        }));
    }

    sleep(Duration::from_millis(300)).await;
    leave(nodes).await;
    for task in load {
        soon("the load ends", task).await.unwrap();
    }
    no_resets(proxies).await;
}

#[tokio::test]
async fn reset_connection_is_logged_and_replaced() {
    let ([p1, p2], proxies) = pair().await;
    let mut events = p1.events();

    proxies[1].reset();
    logs(&mut events, "p2 reset the connection").await;

    sees(&p1, "p2", PeerState::Up).await;
    rumor_arrives(&p1, &p2).await;
    leave([p1, p2]).await;
}

#[tokio::test]
async fn links_report_round_trip_and_queue() {
    let ([p1, p2], proxies) = pair().await;
    let link = async || p1.links().await.pop().expect("there is a link to p2");
    let wait = async |what, done: fn(&LinkStatus) -> bool| {
        let waited = async {
            while !done(&link().await) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        soon(what, waited).await;
    };

    wait("a round trip", |link| link.round_trip.is_some()).await;
    wait("an empty queue", |link| link.waiting_bytes == 0).await;

    for proxy in &proxies {
        proxy.block_both(true);
    }

    // The kernel buffers some of this, and gossip retains a limited amount.
    let publisher = p1.clone();
    tokio::spawn(async move {
        while publisher.publish(Topic::default(), vec![7; 1 << 20]).await.is_ok() {}
    });
    wait("a long queue", |link| link.waiting_bytes > 1 << 20).await;

    leave([p1, p2]).await;
}

/// After a power failure, a machine does not close its connections.
#[tokio::test]
async fn vanished_peer_is_suspected_then_down() {
    let ([p1, p2], proxies) = pair().await;

    for proxy in &proxies {
        proxy.block_both(true);
    }

    sees(&p1, "p2", PeerState::Suspect).await;
    sees(&p1, "p2", PeerState::Down).await;
    sees(&p2, "p1", PeerState::Down).await;
    leave([p1, p2]).await;
}

#[tokio::test]
async fn returning_peer_is_dialed_again() {
    let proxies = [Proxy::start(), Proxy::start()];
    let p1 = node("p1", &[("p2", proxies[1].address())]).await;
    proxies[0].forward_to(p1.listen_addr().port());

    for _ in 0..4 {
        let p2 = node("p2", &[("p1", proxies[0].address())]).await;
        proxies[1].forward_to(p2.listen_addr().port());
        sees(&p1, "p2", PeerState::Up).await;

        let mut rumors = p2.subscribe_all();
        sees(&p2, "p1", PeerState::Up).await;
        p1.publish(Topic::default(), "hello").await.unwrap();
        soon("a rumor", rumors.next()).await.unwrap().unwrap();

        drop(p2);
        sees(&p1, "p2", PeerState::Down).await;
    }
    p1.leave().await;

    no_resets(proxies).await;
}

#[tokio::test]
async fn unknown_caller_is_dialed_back() {
    let p1 = node("p1", &[]).await;
    let p2 = node("p2", &[("p1", p1.listen_addr())]).await;
    sees(&p1, "p2", PeerState::Up).await;
    sees(&p2, "p1", PeerState::Up).await;

    rumor_arrives(&p1, &p2).await;

    p2.leave().await;
    sees(&p1, "p2", PeerState::Left).await;
    p1.leave().await;
}

#[tokio::test]
async fn other_protocols_are_refused() {
    let ([p1, p2], proxies) = pair().await;
    let mut events = p1.events();

    let tls_hello = [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
    let greetings: [&[u8]; 5] = [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        &tls_hello,
        b"SSH-2.0-OpenSSH_9.2\r\n",
        &[0; 5_000],
        // A preface of another protocol, followed by an invalid frame.
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff",
    ];

    for greeting in greetings {
        let expected = match greeting[0] {
            0x16 => "the caller uses TLS, but the called node has no key",
            _ => "does not speak the Roundelay protocol",
        };

        let mut client = TcpStream::connect(p1.listen_addr()).await.unwrap();
        client.write_all(greeting).await.unwrap();

        // The node closes the connection properly, and logs a line.
        soon("the end", client.read_to_end(&mut Vec::new())).await.unwrap();
        drop(client);
        logs(&mut events, expected).await;
    }

    rumor_arrives(&p1, &p2).await;
    assert_eq!([proxies[0].forwarded(), proxies[1].forwarded()], [1, 1], "no link was lost");

    leave([p1, p2]).await;
    no_resets(proxies).await;
}

#[tokio::test]
async fn silent_connections_make_room_for_peers() {
    let limits = Limits { connections_max: 5, ..Limits::default() };
    let p1 = local("p1").gossip(Gossip::all_links()).limits(limits).start().await.unwrap();
    let mut flood = Vec::new();
    for _ in 0..100 {
        flood.push(TcpStream::connect(p1.listen_addr()).await.unwrap());
    }

    // The oldest silent connections make room, so the peer does not have to wait. Otherwise it
    // would wait for twenty rounds of handshakes that time out after five seconds each.
    let p2 = node("p2", &[("p1", p1.listen_addr())]).await;
    sees(&p2, "p1", PeerState::Up).await;
    sees(&p1, "p2", PeerState::Up).await;

    drop(flood);
    leave([p2, p1]).await;
}

#[tokio::test]
async fn own_address_is_not_dialed_again() {
    let proxy = Proxy::start();
    let p1 = node("p1", &[("p2", proxy.address())]).await;
    let mut events = p1.events();
    proxy.forward_to(p1.listen_addr().port());

    logs(&mut events, "that is the address of this node itself").await;

    let forwarded = proxy.forwarded();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(proxy.forwarded(), forwarded);

    p1.leave().await;
    no_resets([proxy]).await;
}

#[tokio::test]
async fn wrong_address_is_logged_once() {
    let p3 = node("p3", &[]).await;
    let proxy = Proxy::start();
    let p1 = node("p1", &[("p2", proxy.address())]).await;
    let mut events = p1.events();
    proxy.forward_to(p3.listen_addr().port());

    let line = logs(&mut events, "no link to p2").await;
    assert!(line.contains("the node there is called p3"), "{line}");

    let before = proxy.forwarded();
    until("two more attempts", || proxy.forwarded() >= before + 2).await;
    let more = timeout(Duration::from_millis(100), logs(&mut events, "no link to p2"));
    assert!(more.await.is_err(), "the line is logged once");

    leave([p1, p3]).await;
}

#[tokio::test]
async fn second_node_of_same_name_is_refused() {
    let p1 = node("p1", &[]).await;
    let mut events = p1.events();
    let one = node("p2", &[("p1", p1.listen_addr())]).await;
    sees(&p1, "p2", PeerState::Up).await;

    let other = node("p2", &[("p1", p1.listen_addr())]).await;
    let line = logs(&mut events, "the name p2 is already used").await;
    assert!(line.contains(&one.listen_addr().to_string()), "{line}");

    // The first node keeps its links.
    sees(&one, "p1", PeerState::Up).await;
    sees(&p1, "p2", PeerState::Up).await;

    // A node with the same name as this one is refused.
    let myself = node("p1", &[("p3", p1.listen_addr())]).await;
    logs(&mut events, "another node named p1 called").await;

    leave([one, other, myself, p1]).await;
}
