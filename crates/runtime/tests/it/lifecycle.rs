//! Starting and stopping nodes.

use crate::{
    testing::{event, local, name, sees, soon},
    trio::{NAMES, all_leave, builders, group_of_three, stopped},
};
use roundelay::{
    Event, Gossip, Group, Limits, LockError, Node, PeerState, PublishError, SendError, Topic,
    Trigger, core::bootstrap,
};
use std::time::Duration;

const LOCK: &str = "lock";

#[tokio::test]
async fn leaving_is_fast_without_the_others() {
    let [p1, p2, p3] = group_of_three().await;
    drop(soon("the lock", p3.lock(LOCK)).await.unwrap());

    // Stops both without leaving, so that no node can take over the token.
    drop((p2, p3));
    sees(&p1, "p2", PeerState::Down).await;
    sees(&p1, "p3", PeerState::Down).await;

    let waiter = tokio::spawn(p1.lock(LOCK));
    all_leave([p1]).await;
    let refused = soon("the waiter", waiter).await.unwrap().map(|guard| guard.fence());
    assert!(matches!(refused, Err(LockError::Leaving | LockError::Stopped)), "{refused:?}");
}

#[tokio::test]
async fn all_streams_end_with_the_node() {
    let [p1, p2, p3] = group_of_three().await;
    let mut deliveries = p1.deliveries();
    let mut rumors = p1.subscribe_all();
    let events = p1.events();

    tokio::join!(p1.leave(), p1.leave());

    assert_eq!(soon("the end", deliveries.next_message()).await, None);
    assert_eq!(soon("the end", rumors.next()).await, None);
    stopped(events).await;

    assert_eq!(p1.multicast().send("x").await, Err(SendError::Stopped));
    assert_eq!(p1.publish(Topic::default(), "x").await, Err(PublishError::Stopped));
    assert_eq!(p1.history().await, []);
    assert_eq!(p1.status().await.peers, []);
    assert!(p1.start_group().await.is_err());
    assert_eq!(p1.view(), None);

    all_leave([p2, p3]).await;
}

#[tokio::test]
async fn start_by_command_returns_the_view() {
    let group = |next| Group::of(NAMES).trigger(Trigger::Command).next(next);
    let [p1, p2, p3] = builders(&Group::of(NAMES));
    let p1 = p1.group(group("p3")).start().await.unwrap();
    let p2 = p2.group(group("p1")).start().await.unwrap();

    assert_eq!(p1.try_lock(LOCK).await.unwrap_err(), LockError::NotStarted);
    let early = tokio::spawn(p1.lock(LOCK));

    let mut events = p2.events();
    let starting = tokio::spawn({
        let p2 = p2.clone();
        async move { p2.start_group().await }
    });

    let waits_for_p3 = |event: &Event| match event {
        Event::Founding(bootstrap::Event::WaitingFor(names)) => names.last() == Some(&name("p3")),
        _ => false,
    };
    event(&mut events, "p2 waits for p3", waits_for_p3).await;
    assert!(!starting.is_finished());

    let p3 = p3.group(group("p2")).start().await.unwrap();
    let view = soon("the start", starting).await.unwrap().unwrap();
    assert_eq!(*view.ring, [0, 2, 1]);

    soon("the view", p3.wait_installed()).await;
    let again = soon("the answer", p3.start_group()).await;
    assert_eq!(again, Err(bootstrap::StartError::AlreadyStarted(name("p2"))));

    assert_eq!(soon("the lock", early).await.unwrap().unwrap().fence(), 1);
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn invalid_configurations_are_refused() {
    let group = |members: &[&str]| local("p1").group(Group::of(members.to_vec()));
    let taken = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let large = Limits { fragment_bytes: 10_000_000, ..Limits::default() };
    let short = Group::of(["p1"]).lease(Duration::from_millis(900));
    let short = Node::builder("p1").group(short);
    let joiner = Node::builder("p1").gossip(Gossip::join::<&str>([]));
    let fence_max = Group::FENCES_ABOVE_MAX;
    let many: Vec<String> = (0..65).map(|n| format!("p{n}")).collect();

    for (builder, text) in [
        (Node::builder("a b"), "is not a valid name"),
        (group(&["p2", "p3"]), "missing from the list of its group"),
        (group(&["p1", "p2", "p1"]), "listed twice"),
        (group(&many.iter().map(String::as_str).collect::<Vec<_>>()), "at most 64"),
        (Node::builder("p1").group(Group::of(["p1"]).next("p9")), "p9 is not in the group"),
        (Node::builder("p1").peer("p2", "a:1").peer("p2", "b:1"), "listed twice"),
        (local("p1").gossip(Gossip::with_neighbors(["p9"])), "the neighbor p9 is missing"),
        (Node::builder("p1").limits(large), "fragment_bytes is 10000000"),
        (short, "the lease is 900ms"),
        (group(&["p1"]).evict_slow(Duration::from_millis(1)), "evict_slow is 1ms"),
        (local("p1").group(Group::join::<&str>([])), "Group::join"),
        (local("p1").group(Group::of(["p1", "p2"]).fences_above(1)), "cannot choose its first"),
        (local("p1").group(Group::create().fences_above(fence_max + 1)), "cannot start above"),
        (Node::builder("p1").listen("nowhere"), "cannot resolve"),
        (Node::builder("p1").listen("0.0.0.0:0"), "without a key anybody"),
        (joiner.listen("0.0.0.0:0").insecure(true), "other nodes cannot dial 0.0.0.0:0"),
        (Node::builder("p1").listen(taken), "cannot listen"),
    ] {
        let error = soon("the error", builder.start()).await.unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }

    let node = Node::builder("p1").listen("0.0.0.0:0").insecure(true).start().await.unwrap();
    assert_eq!(node.publish(Topic::default(), "x").await, Err(PublishError::NoGossip));
    assert_eq!(node.multicast().send("x").await, Err(SendError::NoOrder));
    assert_eq!(node.start_group().await, Err(bootstrap::StartError::NoGroup));
    node.leave().await;
}
