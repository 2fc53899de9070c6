//! Helpers for the unit tests. The integration tests include this file, too.

use crate::{Builder, Event, Events, Gossip, Name, Node, PeerState};
use std::{net::SocketAddr, time::Duration};
use tokio::time::{sleep, timeout};

/// Waits for up to a minute, because the machine may be busy.
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    let waited = timeout(Duration::from_mins(1), future).await;
    waited.unwrap_or_else(|_| panic!("timed out waiting for: {what}"))
}

/// Polls a condition until it is true.
pub(crate) async fn until(what: &str, condition: impl Fn() -> bool) {
    let polled = async {
        while !condition() {
            sleep(Duration::from_millis(5)).await;
        }
    };

    soon(what, polled).await;
}

pub(crate) fn name(name: &str) -> Name {
    Name::new(name).unwrap()
}

/// Configures a node on any free port of the loopback interface.
pub(crate) fn local(name: &str) -> Builder {
    Node::builder(name).listen("127.0.0.1:0")
}

/// Configures a node that gossips with these peers.
pub(crate) fn with_neighbors(name: &str, peers: &[(&str, SocketAddr)]) -> Builder {
    let neighbors = peers.iter().map(|(peer, _)| *peer);
    let mut builder = local(name).gossip(Gossip::with_neighbors(neighbors));
    for (peer, address) in peers {
        builder = builder.peer(*peer, address.to_string());
    }

    builder
}

/// Waits until `node` sees `peer` in this state.
pub(crate) async fn sees(node: &Node, peer: &str, state: PeerState) {
    let mut events = node.events();
    let seen = async {
        while !node.brief_status().await.peers.contains(&(name(peer).id(), state)) {
            events.next().await;
        }
    };

    soon(&format!("{} sees {peer} {state:?}", node.name()), seen).await;
}

/// Skips events until one matches, and returns it.
pub(crate) async fn event(
    events: &mut Events,
    what: &str,
    matches: impl Fn(&Event) -> bool,
) -> Event {
    let found = async {
        loop {
            let event = events.next().await.expect("the node is running");
            if matches(&event) {
                return event;
            }
        }
    };

    soon(what, found).await
}

/// Waits for a log line about a link that contains `text`.
pub(crate) async fn logs(events: &mut Events, text: &str) -> String {
    let matches = |event: &Event| matches!(event, Event::Link(line) if line.contains(text));
    let Event::Link(line) = event(events, text, matches).await else { unreachable!() };
    line
}

/// Checks that a rumor of one node reaches another one.
pub(crate) async fn rumor_arrives(from: &Node, to: &Node) {
    let mut rumors = to.subscribe_all();
    let sequence = from.publish_to("test", "hello").await.unwrap();
    let rumor = soon("the rumor", rumors.next()).await.unwrap().unwrap();
    assert_eq!((rumor.sequence, &rumor.payload[..]), (sequence, &b"hello"[..]));
}
