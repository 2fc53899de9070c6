//! Nodes of other versions.

use super::{Caller, hello, node};
use crate::{
    ForceError, ForgetError, Gossip, PROTOCOL,
    testing::{local, logs, name},
    transport::framing::{PREFACE, Reader, framed},
    wire::v1::{self, answer::Kind},
};
use roundelay_core::change;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

const OWN: &str = concat!("node runs version ", env!("CARGO_PKG_VERSION"), " (protocol 4)");

#[tokio::test]
async fn only_the_protocol_number_decides() {
    let node = node("node", &[]).await;
    let mut events = node.events();
    let call = async |protocol, release: &str| {
        let hello = v1::Hello { protocol, release: release.into(), ..hello(&node, "peer", 1) };
        Caller::call(&node, &hello).await.answer().await
    };

    for (protocol, release, shown) in [(3, "0.2.0", "0.2.0"), (PROTOCOL + 1, "", "unknown")] {
        let Some(Kind::Refused(refused)) = call(protocol, release).await else { panic!() };
        let text = format!("{OWN} and peer runs version {shown} (protocol {protocol})");

        assert!(refused.reason.starts_with(&text), "{}", refused.reason);
        assert_eq!((refused.name.as_str(), refused.protocol), ("node", PROTOCOL));
        logs(&mut events, &text).await;
        assert_eq!(node.mismatches()[0].version(), shown);
    }

    assert!(matches!(call(PROTOCOL, "0.99.0").await, Some(Kind::Welcome(_))));
    assert_eq!(node.mismatches(), []);
}

#[tokio::test]
async fn node_that_refuses_the_protocol_counts_as_running() {
    for (protocol, shown) in [(3, "0.2.0"), (PROTOCOL + 1, "7.0.0")] {
        let refused = v1::Refused {
            reason: "any text".into(),
            name: "peer".into(),
            protocol,
            release: shown.into(),
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = local("node").gossip(Gossip::join([address])).start().await.unwrap();
        let mut events = node.events();

        let (mut io, _) = listener.accept().await.unwrap();
        io.read_exact(&mut [0; PREFACE.len()]).await.unwrap();
        Reader::default().frame(&mut io, 1024).await.unwrap();
        io.write_all(&framed(&v1::Answer { kind: Some(Kind::Refused(refused)) })).await.unwrap();
        logs(&mut events, &format!("{OWN} and peer runs version {shown}")).await;

        let alive = change::ForceError::Alive { name: name("peer"), by: name("node") };
        assert_eq!(node.force([name("other")]).await, Err(ForceError::Refused(alive)));
        assert_eq!(node.forget(name("peer")).await, Err(ForgetError::Alive));
    }
}
