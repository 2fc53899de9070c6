//! A program written against the released library: the compiler names what it no longer finds.
//!
//! `api.rs` is generated, and uses every promised item of the newest release. `calls.rs` has calls whose types have to
//! be inferred.
//!
//! New functions and types may be added. A new field or variant breaks programs that list all of them, unless the
//! type is `#[non_exhaustive]`.

#![allow(dead_code, reason = "most of this only has to compile")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[rustfmt::skip]
mod api;
mod calls;

use bytes::Bytes;
use roundelay::{Delivered, Group, Node, Topic, Trigger};

#[tokio::test]
async fn program_of_the_release_runs() {
    let group = Group::of(["p1"]).trigger(Trigger::FirstOfList);
    let gossip = roundelay::Gossip::all_links();
    let builder = Node::builder("p1").listen("127.0.0.1:0").group(group).gossip(gossip);
    let node = builder.start().await.unwrap();
    assert_eq!(node.wait_installed().await.len(), 1);
    let guard = node.lock("nightly").await.unwrap();
    assert!(guard.is_valid() && guard.fence() > 0);
    guard.release().await;
    let (mut rumors, mut deliveries) = (node.subscribe(Topic::default()), node.deliveries());
    node.publish(Topic::default(), "hello").await.unwrap();
    assert_eq!(rumors.next().await.unwrap().unwrap().payload, Bytes::from("hello"));
    let position = node.multicast().send("hello").await.unwrap();
    let delivery = loop {
        if let Some(Delivered::Message(delivery)) = deliveries.next().await {
            break delivery;
        }
    };
    assert_eq!((delivery.position, delivery.payload), (position, Bytes::from("hello")));
    node.leave().await;
}
