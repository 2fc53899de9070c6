//! Groups with locks, total order and gossip.

use crate::{ports, sees, soon};
use roundelay::{
    Access, Delivered, Event, Gossip, Group, Guard, Limits, LockError, LockName, Loss, Node,
    PeerState, PublishError, RUMOR_BYTES_MAX, SendError, Topic, Trigger, core::bootstrap,
};
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, time::timeout};

/// The application may still rely on the lock, so it is reported as lost before another node can get it.
#[tokio::test]
async fn leaving_node_hands_over_dropped_lock() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let lock = LockName::default_lock;
    let guard = soon("lock", p1.lock(lock())).await.unwrap();
    let next = tokio::spawn(p2.lock(lock()));
    let leaver = p1.clone();
    let leaving = tokio::spawn(async move { leaver.leave().await });
    assert_eq!(soon("lost", guard.lost()).await, Loss::Stopped);
    assert!(!guard.is_valid() && !next.is_finished());
    drop(guard);
    drop(timeout(Duration::from_secs(2), next).await.expect("before the lease is over").unwrap());
    soon("left", leaving).await.unwrap();
    for node in [p2, p3] {
        node.leave().await;
    }
}

/// The application may still rely on a guard that it has not dropped.
#[tokio::test]
async fn leaving_node_keeps_held_lock_for_a_lease() {
    let lease = Duration::from_secs(2);
    let [p1, p2, p3] = group_with_lease(Limits::default(), lease).await;
    let lock = LockName::default_lock;
    let guard = soon("lock", p1.lock(lock())).await.unwrap();
    soon("left", p1.leave()).await;
    let left = std::time::Instant::now();
    sees(&p2, "p1", PeerState::Left).await;
    drop(soon("next", p2.lock(lock())).await.unwrap());
    assert!(left.elapsed() > lease / 2, "{:?}", left.elapsed());
    drop(guard);
    for node in [p2, p3] {
        node.leave().await;
    }
}

#[tokio::test]
async fn followers_learn_their_leader() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let mut changes = p3.watch_holders("leader").unwrap();
    assert_eq!(soon("no leader", changes.next()).await.unwrap().newest(), None);
    for node in [&p1, &p2] {
        let guard = soon("lock", node.lock("leader")).await.unwrap();
        let leader = loop {
            let holders = soon("a leader", changes.next()).await.unwrap();
            if let Some(leader) = holders.newest() {
                break (leader.member.clone(), leader.fence);
            }
        };
        assert_eq!(leader, (node.name().clone(), guard.fence()));
        guard.release().await;
    }
    p3.leave().await;
    assert_eq!(soon("the end", changes.next()).await, None);
}

#[tokio::test]
async fn two_nodes_link_and_leave() {
    let [a, b] = ports();
    let p1 = Node::builder("p1")
        .listen(format!("127.0.0.1:{a}"))
        .peer("p2", format!("127.0.0.1:{b}"))
        .gossip(Gossip::with_neighbors(["p2"]))
        .start()
        .await
        .unwrap();
    let p2 = Node::builder("p2")
        .listen(format!("127.0.0.1:{b}"))
        .peer("p1", format!("127.0.0.1:{a}"))
        .gossip(Gossip::with_neighbors(["p1"]))
        .start()
        .await
        .unwrap();
    sees(&p1, "p2", PeerState::Up).await;
    sees(&p2, "p1", PeerState::Up).await;
    p1.leave().await;
    sees(&p2, "p1", PeerState::Left).await;
    p2.leave().await;
}

/// Starts a group of three.
async fn group_of_three(limits: Limits) -> [Node; 3] {
    group_with_lease(limits, Duration::from_secs(5)).await
}

async fn group_with_lease(limits: Limits, lease: Duration) -> [Node; 3] {
    let ports: [u16; 3] = ports();
    let names = ["p1", "p2", "p3"];
    let mut nodes = Vec::new();
    for (name, port) in names.iter().zip(ports) {
        let mut builder = Node::builder(*name)
            .listen(format!("127.0.0.1:{port}"))
            .group(Group::of(names).lease(lease))
            .gossip(Gossip::all_links())
            .limits(limits.clone());
        for (peer, port) in names.iter().zip(ports) {
            builder = builder.peer(*peer, format!("127.0.0.1:{port}"));
        }
        nodes.push(builder.start().await.unwrap());
    }
    for node in &nodes {
        let view = soon("the view", node.wait_installed()).await;
        assert_eq!(view.number, 1);
        assert_eq!(view.members.iter().map(|m| m.name.as_str()).collect::<Vec<_>>(), names);
    }
    nodes.try_into().unwrap()
}

async fn all_leave(nodes: impl IntoIterator<Item = Node>) {
    for node in nodes {
        let since = std::time::Instant::now();
        node.leave().await;
        assert!(since.elapsed() < Duration::from_secs(5), "{} took too long", node.name());
        assert_eq!(
            node.lock(LockName::default_lock()).await.map(|guard| guard.fence()),
            Err(LockError::Stopped)
        );
    }
}

#[tokio::test]
async fn lock_is_exclusive_and_fences_increase() {
    let nodes = group_of_three(Limits::default()).await;
    let held = Arc::new(Mutex::new(0_u64));
    let tasks = nodes.clone().map(|node| {
        let held = Arc::clone(&held);
        tokio::spawn(async move {
            for _ in 0..50 {
                let guard = node.lock(LockName::default_lock()).await.unwrap();
                {
                    // The lock excludes all other tasks, so this mutex is always free.
                    let mut last = held.try_lock().expect("the lock excludes");
                    assert!(guard.fence() > *last, "{} after {}", guard.fence(), *last);
                    *last = guard.fence();
                    tokio::task::yield_now().await;
                }
                guard.release().await;
            }
        })
    });
    for task in tasks {
        soon("150 grants", task).await.unwrap();
    }
    assert_eq!(*held.lock().await, 150);
    all_leave(nodes).await;
}

#[tokio::test]
async fn cancelled_wait_does_not_keep_the_lock() {
    let nodes = group_of_three(Limits::default()).await;
    let lock = LockName::new("given up").unwrap();
    let guard = soon("the lock", nodes[0].lock(lock.clone())).await.unwrap();
    assert_eq!(
        soon("the refusal", nodes[1].try_lock(lock.clone())).await.map(|guard| guard.fence()),
        Err(LockError::NotAvailable)
    );
    for node in &nodes {
        let wait = timeout(Duration::from_millis(50), node.lock(lock.clone()));
        assert!(wait.await.is_err(), "{} got a lock that is held", node.name());
    }
    drop(guard);
    let guard = soon("the lock again", nodes[2].lock(lock.clone())).await.unwrap();
    drop(guard);
    all_leave(nodes).await;
}

#[tokio::test]
async fn readers_share_and_permits_are_counted() {
    let nodes = group_of_three(Limits::default()).await;
    let lock = LockName::new("catalog").unwrap();
    let mut readers = Vec::new();
    for node in &nodes {
        let reader = node.lock_as(lock.clone(), Access::Shared);
        readers.push(soon("a reader", reader).await.unwrap());
    }
    assert!(readers.iter().all(Guard::is_valid));
    let refused = soon("the refusal", nodes[0].try_lock(lock.clone())).await;
    assert_eq!(refused.map(|guard| guard.fence()), Err(LockError::NotAvailable));
    let mut writer = tokio::spawn(nodes[1].lock(lock.clone()));
    let last = readers.pop().unwrap();
    drop(readers);
    assert!(timeout(Duration::from_millis(50), &mut writer).await.is_err(), "one still reads");
    let fence = last.fence();
    last.release().await;
    let writer = soon("the writer", writer).await.unwrap().unwrap();
    assert!(writer.fence() > fence);
    writer.release().await;

    // An unused lock can change from shared to counted. A lock in use cannot.
    let place = soon("a place", nodes[2].lock_as(lock.clone(), Access::Counted(2))).await.unwrap();
    let refused = soon("the refusal", nodes[0].lock(lock)).await;
    assert_eq!(
        refused.unwrap_err().to_string(),
        "others use this lock with 2 permits, not exclusively; use it in the same way, or choose another name"
    );
    place.release().await;
    let lock = LockName::new("places").unwrap();
    let [one, other, third] =
        nodes.clone().map(|node| node.lock_as(lock.clone(), Access::Counted(2)));
    let (one, other) = (soon("a place", one).await.unwrap(), soon("a place", other).await.unwrap());
    assert_eq!((one.slot(), other.slot()), (0, 1));
    let mut third = tokio::spawn(third);
    assert!(timeout(Duration::from_millis(50), &mut third).await.is_err(), "all are taken");
    drop(other);
    assert_eq!(soon("a place", third).await.unwrap().unwrap().slot(), 1);
    drop(one);
    all_leave(nodes).await;
}

#[tokio::test]
async fn guard_is_lost_with_the_majority() {
    let [p1, p2, p3] = group_with_lease(Limits::default(), Duration::from_secs(1)).await;
    let guard = soon("the lock", p1.lock(LockName::default_lock())).await.unwrap();
    assert!(guard.is_valid());
    // Longer than the lease, which is renewed meanwhile.
    assert!(timeout(Duration::from_millis(1500), guard.lost()).await.is_err());
    assert!(guard.is_valid());
    let mut events = p1.events();
    // Stops both without leaving the group.
    drop((p2, p3));
    assert_eq!(soon("the loss", guard.lost()).await, Loss::LeaseEnded);
    let too_few = Event::Quorum { regained: false };
    let told = async { while events.next().await.unwrap() != too_few {} };
    soon("the word that there are too few", told).await;
    assert!(!guard.is_valid());
    drop(guard);
    all_leave([p1]).await;
}

#[tokio::test]
async fn views_are_part_of_the_total_order() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let mut deliveries = p1.deliveries();
    p3.multicast().send("before").await.unwrap();
    drop(p3);
    let view = async {
        while p1.view().is_none_or(|view| view.number == 1) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    soon("the next view", view).await;
    let position = soon("a place", p2.multicast().send("after")).await.unwrap();
    let mut story = Vec::new();
    while story.len() < 4 {
        story.push(match soon("what is next", deliveries.next()).await.unwrap() {
            Delivered::Message(delivery) => String::from_utf8(delivery.payload.to_vec()).unwrap(),
            Delivered::View(installed) => {
                let names = installed.view.members.iter().map(|member| member.name.to_string());
                names.collect::<Vec<_>>().join(" ")
            }
            other => panic!("{other:?}"),
        });
    }
    assert_eq!(story, ["p1 p2 p3", "before", "p1 p2", "after"]);
    assert_eq!(position, 2);
    // A later reader gets the last view at the right place, once.
    let mut late = p2.deliveries();
    let mut kinds = Vec::new();
    for _ in 0..3 {
        kinds.push(soon("what is next", late.next()).await.unwrap().message().is_some());
    }
    assert_eq!(kinds, [true, false, true]);
    all_leave([p1, p2]).await;
}

#[tokio::test]
async fn all_members_deliver_the_same_order() {
    const EACH: usize = 300;
    let nodes = group_of_three(Limits::default()).await;
    let readers = nodes.clone().map(|node| {
        let mut deliveries = node.deliveries();
        tokio::spawn(async move {
            let mut seen = Vec::new();
            while seen.len() < 3 * EACH {
                let delivery = deliveries.next_message().await.expect("the node runs");
                assert_eq!(delivery.position, seen.len() as u64 + 1);
                seen.push((delivery.sender, delivery.sequence, delivery.payload));
            }
            seen
        })
    });
    let senders = nodes.clone().map(|node| {
        tokio::spawn(async move {
            let multicast = node.multicast();
            let mut last = 0;
            for n in 0..EACH {
                // Some messages are split into fragments.
                let size = if n % 50 == 7 { 200_000 } else { n };
                let text = vec![b'a' + (n % 26) as u8; size];
                if n % 10 == 0 {
                    let position = multicast.send(text).await.unwrap();
                    assert!(position > last);
                    last = position;
                } else {
                    multicast.submit(text).await.unwrap();
                }
            }
        })
    });
    for sender in senders {
        soon("everything is sent", sender).await.unwrap();
    }
    let mut orders = Vec::new();
    for reader in readers {
        orders.push(soon("everything is delivered", reader).await.unwrap());
    }
    assert!(orders[0] == orders[1] && orders[1] == orders[2], "the orders differ");
    let history = nodes[0].history().await;
    assert_eq!(history.len(), 3 * EACH);
    all_leave(nodes).await;
}

#[tokio::test]
async fn every_node_gets_each_rumor_once() {
    const EACH: u64 = 100;
    let nodes = group_of_three(Limits::default()).await;
    let in_order = nodes.clone().map(|node| {
        let mut rumors = node.subscribe_fifo(None);
        tokio::spawn(async move {
            let mut last = std::collections::BTreeMap::new();
            for _ in 0..3 * EACH {
                let rumor =
                    rumors.next().await.expect("the node runs").expect("nothing is missing");
                let before = last.insert(rumor.origin, rumor.sequence).unwrap_or(0);
                assert_eq!(rumor.sequence, before + 1);
            }
        })
    });
    let listeners = nodes.clone().map(|node| {
        let mut rumors = node.subscribe_all();
        tokio::spawn(async move {
            let mut heard = std::collections::BTreeSet::new();
            while heard.len() < 3 * EACH as usize {
                let rumor = rumors.next().await.expect("the node runs").expect("it keeps up");
                assert_eq!(rumor.payload, format!("{} {}", rumor.origin, rumor.sequence));
                assert_eq!(rumor.hops == 0, rumor.origin == node.name().as_str());
                assert!(heard.insert((rumor.origin, rumor.sequence)), "heard twice");
            }
        })
    });
    for n in 1..=EACH {
        for node in &nodes {
            let sequence =
                node.publish(Topic::default(), format!("{} {n}", node.name())).await.unwrap();
            assert_eq!(sequence, n);
        }
    }
    for listener in listeners.into_iter().chain(in_order) {
        soon("all rumors", listener).await.unwrap();
    }
    all_leave(nodes).await;
}

#[tokio::test]
async fn delivery_of_a_rumor_can_be_tracked() {
    let nodes = group_of_three(Limits::default()).await;
    let number = nodes[0].publish(Topic::default(), "hello").await.unwrap();
    let mut spread = nodes[0].spread(number).await.expect("it was said");
    let reach = soon("all have heard it", spread.until(|reach| reach.lacking == 0)).await.unwrap();
    assert_eq!((reach.heard, reach.missing.len()), (3, 0));
    assert!(nodes[0].spread(number + 1).await.is_none(), "nothing has that number");
    // The group has only three members, so this waits until the node stops.
    let all_leave = all_leave(nodes.clone());
    let (more, ()) = tokio::join!(spread.until(|reach| reach.heard > 3), all_leave);
    assert_eq!(more, Err(PublishError::Stopped));
    assert!(nodes[0].spread(number).await.is_none(), "it has stopped");
}

#[tokio::test]
async fn largest_rumor_arrives_complete() {
    let nodes = group_of_three(Limits::default()).await;
    let mut large = vec![0; RUMOR_BYTES_MAX + 1];
    large.chunks_mut(1000).enumerate().for_each(|(at, part)| part.fill(at as u8));
    let large = bytes::Bytes::from(large);
    let refused = nodes[0].publish(Topic::default(), large.clone()).await;
    assert_eq!(refused, Err(PublishError::TooLarge { limit: RUMOR_BYTES_MAX }));
    let large = large.slice(1..);
    let ears = [1, 2].map(|node: usize| {
        let (mut rumors, large) = (nodes[node].subscribe_all(), large.clone());
        tokio::spawn(async move {
            let mut numbers = Vec::new();
            while numbers.len() < 3 {
                let rumor = rumors.next().await.expect("the node runs").expect("it keeps up");
                assert!(rumor.payload == large || rumor.payload == "small");
                numbers.push(rumor.sequence);
            }
            numbers.sort_unstable();
            numbers
        })
    });
    let mut said = Vec::new();
    for text in [large, "small".into(), "small".into()] {
        said.push(soon("it is said", nodes[0].publish(Topic::default(), text)).await.unwrap());
    }
    // Each fragment of 60 KiB has a number.
    assert_eq!(said, [1093, 1094, 1095]);
    for ears in ears {
        assert_eq!(soon("it is heard", ears).await.unwrap(), said);
    }
    all_leave(nodes).await;
}

#[tokio::test]
async fn slow_reader_holds_back_senders() {
    let limits =
        Limits { unread_bytes_max: 64 << 10, unstable_bytes_max: 256 << 10, ..Limits::default() };
    let nodes = group_of_three(limits).await;
    let mut deliveries = nodes[1].deliveries();
    let first = nodes[0].multicast();
    first.send(&b"first"[..]).await.unwrap();
    let sender = tokio::spawn(async move {
        for n in 0..2_000_u32 {
            first.submit(vec![(n % 251) as u8; 1_000]).await.unwrap();
        }
    });
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(!sender.is_finished(), "two megabytes fit into a window of 256 KiB");
    for position in 1..=2_001 {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(delivery.position, position);
    }
    soon("the sender", sender).await.unwrap();
    // Without a reader, all messages count as read.
    drop(deliveries);
    for _ in 0..500 {
        soon("a send that nobody reads", nodes[0].multicast().submit(vec![0; 1_000]))
            .await
            .unwrap();
    }
    // A new reader continues where the last one stopped.
    let mut deliveries = nodes[1].deliveries();
    for position in 2_002..=2_501 {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(delivery.position, position);
    }
    all_leave(nodes).await;
}

#[tokio::test]
async fn leaving_node_delivers_its_messages() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let mut deliveries = p2.deliveries();
    for n in 0..800_u32 {
        p1.multicast().submit(n.to_be_bytes().to_vec()).await.unwrap();
    }
    all_leave([p1]).await;
    for n in 0..800_u32 {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(delivery.payload[..], n.to_be_bytes());
    }
    all_leave([p2, p3]).await;
}

#[tokio::test]
async fn leaving_is_fast_without_the_others() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let lock = LockName::default_lock();
    drop(soon("the lock", p3.lock(lock.clone())).await.unwrap());
    // Stops both without leaving, so that no node can take over the token.
    drop(p2);
    drop(p3);
    sees(&p1, "p2", PeerState::Down).await;
    sees(&p1, "p3", PeerState::Down).await;
    let waiter = tokio::spawn(p1.lock(lock));
    all_leave([p1]).await;
    let refused = soon("the waiter", waiter).await.unwrap().map(|guard| guard.fence());
    assert!(matches!(refused, Err(LockError::Leaving | LockError::Stopped)), "{refused:?}");
}

#[tokio::test]
async fn all_streams_end_with_the_node() {
    let [p1, p2, p3] = group_of_three(Limits::default()).await;
    let mut deliveries = p1.deliveries();
    let mut rumors = p1.subscribe_all();
    let mut events = p1.events();
    let (one, other) = tokio::join!(p1.leave(), p1.leave());
    assert_eq!((one, other), ((), ()));
    assert_eq!(soon("the end", deliveries.next_message()).await, None);
    assert_eq!(soon("the end", rumors.next()).await, None);
    while soon("the end", events.next()).await.is_some() {}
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
    let ports: [u16; 3] = ports();
    let names = ["p1", "p2", "p3"];
    let start = |n: usize| {
        let mut builder = Node::builder(names[n])
            .listen(format!("127.0.0.1:{}", ports[n]))
            .group(Group::of(names).trigger(Trigger::Command).next(names[(n + 2) % 3]));
        for (peer, port) in names.iter().zip(ports) {
            builder = builder.peer(*peer, format!("127.0.0.1:{port}"));
        }
        async move { builder.start().await.unwrap() }
    };
    let p1 = start(0).await;
    let p2 = start(1).await;
    let refused = p1.try_lock(LockName::default_lock()).await.map(|guard| guard.fence());
    assert_eq!(refused, Err(LockError::NotStarted));
    let early = tokio::spawn(p1.lock(LockName::default_lock()));
    let mut events = p2.events();
    let starting = tokio::spawn({
        let p2 = p2.clone();
        async move { p2.start_group().await }
    });
    let waiting = async {
        loop {
            if let Some(Event::Founding(bootstrap::Event::WaitingFor(names))) = events.next().await
            {
                return names;
            }
        }
    };
    let absent = soon("whom it waits for", waiting).await;
    assert_eq!(absent.last().map(ToString::to_string), Some("p3".into()));
    assert!(!starting.is_finished());
    let p3 = start(2).await;
    let view = soon("the start", starting).await.unwrap().unwrap();
    assert_eq!(*view.ring, [0, 2, 1]);
    soon("the view", p3.wait_installed()).await;
    let again = soon("the answer", p3.start_group()).await;
    let founder = roundelay::Name::new("p2").unwrap();
    assert_eq!(again, Err(bootstrap::StartError::AlreadyStarted(founder)));
    let guard = soon("the lock", early).await.unwrap().unwrap();
    assert_eq!(guard.fence(), 1);
    drop(guard);
    all_leave([p1, p2, p3]).await;
}

#[tokio::test]
async fn invalid_configurations_are_refused() {
    let group = |members: &[&str]| {
        Node::builder("p1").listen("127.0.0.1:0").group(Group::of(members.to_vec()))
    };
    let taken = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let large = Limits { fragment_bytes: 10_000_000, ..Limits::default() };
    let short = Group::of(["p1"]).lease(Duration::from_millis(900));
    let short = Node::builder("p1").group(short);
    let many: Vec<String> = (0..65).map(|n| format!("p{n}")).collect();
    for (builder, text) in [
        (Node::builder("a b"), "is not a valid name"),
        (group(&["p2", "p3"]), "missing from the list of its group"),
        (group(&["p1", "p2", "p1"]), "listed twice"),
        (group(&many.iter().map(String::as_str).collect::<Vec<_>>()), "at most 64"),
        (Node::builder("p1").group(Group::of(["p1"]).next("p9")), "p9 is not in the group"),
        (Node::builder("p1").peer("p2", "a:1").peer("p2", "b:1"), "listed twice"),
        (
            Node::builder("p1").gossip(Gossip::with_neighbors(["p9"])),
            "the address of the neighbor p9 is missing",
        ),
        (Node::builder("p1").limits(large), "fragment_bytes is 10000000"),
        (short, "the lease is 900ms"),
        (Node::builder("p1").listen("nowhere"), "cannot resolve"),
        (Node::builder("p1").listen("0.0.0.0:0"), "without a key anybody"),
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
