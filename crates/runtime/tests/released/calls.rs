//! Functions that take several types, or are asynchronous.

use bytes::Bytes;
use roundelay::{
    Access, Builder, Credentials, Delivered, Deliveries, Delivery, Event, Events, ForceError,
    ForgetError, Gossip, Group, Guard, Guest, Lagged, LinkStatus, LockError, LockName, Loss,
    Multicast, Name, Node, PublishError, Reach, Rumor, Rumors, SendError, SnapshotError,
    SnapshotRequest, Spread, StartError, Topic, View,
};
use std::{
    io,
    path::{Path, PathBuf},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

/// Requires that a value can move to another thread.
fn is_send<T: Send>(value: T) -> T {
    value
}

fn is_stream<T: AsyncRead + AsyncWrite + Send + Unpin + 'static>(_: T) {}

fn build(builder: Builder) -> Builder {
    let builder = builder.listen("a").listen(String::new()).advertise("a").advertise(String::new());
    let builder = builder.peer("a", "b").peer(String::new(), String::new());
    let builder = builder.data_dir("a").data_dir(PathBuf::new()).record("a").record(PathBuf::new());
    let _: [Builder; 2] = [Node::builder("a"), Node::builder(String::new())];
    let _: [Group; 2] =
        [Group::of(["a"]).next("a"), Group::of(vec![String::new()]).next(String::new())];
    let _: [Gossip; 2] =
        [Gossip::with_neighbors(["a"]), Gossip::with_neighbors(vec![String::new()])];
    let _: [Gossip; 2] = [Gossip::join(["a"]), Gossip::join(vec![String::new()])];
    let _: [Credentials; 2] = [Credentials::group_key("a"), Credentials::group_key(Path::new("a"))];
    let _: Credentials = Credentials::certificates("a", Path::new("a"), PathBuf::new());
    builder
}

async fn start(builder: Builder) {
    let _: Result<Node, StartError> = is_send(builder.clone().start()).await;
    let _: Result<Node, StartError> = builder.spawn().await;
}

async fn lock(node: &Node, name: &LockName, access: Access) {
    let _: Result<Guard, LockError> = is_send(node.lock("a")).await;
    let _: Result<Guard, LockError> = is_send(node.lock(name.clone())).await;
    let _: Result<Guard, LockError> = is_send(node.try_lock("a")).await;
    let _: Result<Guard, LockError> = is_send(node.lock_as("a", access)).await;
    let _: Result<Guard, LockError> = is_send(node.try_lock_as("a", access)).await;
}

async fn hold(guard: Guard) {
    let _: Loss = is_send(guard.lost()).await;
    is_send(guard.release()).await;
}

async fn group(node: &Node, name: Name) {
    let _: Result<View, _> = is_send(node.start_group()).await;
    let _: Result<View, ForceError> = is_send(node.force([name.clone()])).await;
    let _: Result<(), ForgetError> = is_send(node.forget(name)).await;
    let _: View = is_send(node.wait_installed()).await;
    let _ = is_send(node.status()).await;
    let _: Vec<_> = is_send(node.members()).await;
    let _: Vec<LinkStatus> = is_send(node.links()).await;
    is_send(node.leave()).await;
}

async fn rumors(node: &Node, mut rumors: Rumors, mut spread: Spread, topic: Topic) {
    let _: Result<u64, PublishError> = is_send(node.publish(topic.clone(), "a")).await;
    let _: Result<u64, PublishError> = is_send(node.publish(topic, Bytes::new())).await;
    let _: Option<Spread> = is_send(node.spread(1)).await;
    let _: usize = is_send(node.unconfirmed()).await;
    let heard: Option<Result<Rumor, Lagged>> = is_send(rumors.next()).await;
    let heard: Vec<Rumor> = heard.into_iter().flatten().collect();
    let _: Vec<Option<String>> = is_send(node.brought_by(&heard)).await;
    let _: Result<Reach, PublishError> = is_send(spread.until(|reach| reach.heard > 1)).await;
}

/// The type of a topic is inferred from the call.
async fn inferred_topics(node: &Node) {
    let _ = node.publish(String::new().try_into().unwrap(), "a").await;
    let _: Rumors = node.subscribe(String::new().try_into().unwrap());
}

async fn order(node: &Node, order: Multicast, mut deliveries: Deliveries, mut events: Events) {
    let _: Result<u64, SendError> = is_send(order.send("a")).await;
    let _: Result<u64, SendError> = is_send(order.send(vec![0])).await;
    let _: Result<(), SendError> = is_send(order.submit(Bytes::new())).await;
    let _: Vec<Delivery> = is_send(node.history()).await;
    let _: Option<Delivered> = is_send(deliveries.next()).await;
    let _: Option<Delivery> = is_send(deliveries.next_message()).await;
    let _: Option<Event> = is_send(events.next()).await;
}

fn snapshot(request: SnapshotRequest) -> Result<(), SnapshotError> {
    request.answer(vec![0])
}

async fn connections(credentials: &Credentials, stream: TcpStream, guest: Guest) -> io::Result<()> {
    is_stream(is_send(credentials.call(stream, b"h2")).await?);
    is_stream(is_send(guest.open()).await?);
    Ok(())
}
