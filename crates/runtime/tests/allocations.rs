//! Counts memory allocations. An ordered message needs none of its own.
//!
//! Three nodes share one thread. Each test first fills all buffers, then counts the allocations of all nodes
//! and their applications. The limits are slightly above the measured values, and their comments explain the
//! remaining allocations.

#![allow(clippy::disallowed_methods, reason = "these tests use the real machine")]
#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

#[path = "it/ports.rs"]
mod ports;

use bytes::Bytes;
use futures_util::future::select_all;
use rand_core::SeedableRng as _;
use roundelay::{
    Gossip, Group, InstanceId, Limits, LockName, Name, Node, Strategy, Time, Topic,
    core::{Context, Input, Protocol as _, Rng, gossip},
};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use std::{
    alloc::System,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const TIMEOUT: Duration = Duration::from_mins(1);
const PAYLOAD: Bytes = Bytes::from_static(&[7; 64]);

/// Allocations per ordered message, for all three nodes. Measured: 0.12. The rest is per batch: frames, clocks,
/// and a block for the small payloads.
const ORDER_MAX: f64 = 0.3;
/// Allocations per grant of a contended lock. Measured: 6.0. The sender and the receiver of the token copy its
/// two lists, and the request and the release need a channel each.
const GRANT_MAX: f64 = 7.5;
/// Allocations per rumor and node, for the name of the origin, the entry in the store, the origin's instance in the
/// message, and lists of recipients. Measured: 4.9, and 5.2 on an overloaded machine. One more allocation exceeds the limit.
const RUMOR_MAX: f64 = 5.7;
/// Allocations per grant of a lock whose token is local. Measured: 2, for the channels of the request and the
/// release.
const PAIR_MAX: f64 = 2.1;
/// How many bytes a node needs per member of a network, and how many more if the member has published rumors.
/// Measured: 208 and 1,082.
const MEMBER_MAX: usize = 250;
const ORIGIN_MAX: usize = 1_300;

/// The counters cover the whole process, so only one test may run at a time.
fn alone() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work` on one thread, while no other test runs.
fn run_alone<T>(work: impl Future<Output = T>) -> T {
    let _alone = alone();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Returns the number of allocations since the process started.
fn allocations() -> u64 {
    let stats = ALLOCATOR.stats();
    (stats.allocations + stats.reallocations) as u64
}

/// Returns how much memory is allocated, in bytes.
fn live_bytes() -> usize {
    let stats = ALLOCATOR.stats();
    stats.bytes_allocated - stats.bytes_deallocated
}

/// Checks the allocations per operation. `work` returns the number of allocations that it counted.
#[expect(clippy::print_stdout, reason = "shown with --nocapture")]
fn assert_allocations(what: &str, operations: u64, max: f64, work: impl Future<Output = u64>) {
    let allocated = run_alone(async { timeout(TIMEOUT, work).await.expect(what) });
    #[expect(clippy::cast_precision_loss, reason = "counts far below 2^52")]
    let each = allocated as f64 / operations as f64;

    let report = format!("{what}: {each:.4} allocations each, of {max} at most");
    println!("{report}");
    assert!(each <= max, "{report}");
}

/// Starts a group of three as tasks of this runtime.
async fn group_of_three() -> [Node; 3] {
    group_with(Limits::default()).await
}

async fn group_with(limits: Limits) -> [Node; 3] {
    let ports = ports::free_ports::<3>();
    let names = ["p1", "p2", "p3"];

    let mut nodes = Vec::new();
    for (name, port) in names.iter().zip(ports) {
        let mut builder = Node::builder(*name)
            .listen(format!("127.0.0.1:{port}"))
            .group(Group::of(names))
            .limits(limits.clone())
            .gossip(Gossip::all_links());
        for (peer, port) in names.iter().zip(ports) {
            builder = builder.peer(*peer, format!("127.0.0.1:{port}"));
        }
        nodes.push(builder.spawn().await.unwrap());
    }

    for node in &nodes {
        node.wait_installed().await;
    }

    nodes.try_into().unwrap()
}

#[test]
fn ordered_message_allocates_nothing() {
    const WARM_UP: u64 = 30_000;
    const COUNTED: u64 = 60_000;

    assert_allocations("order: a message", COUNTED, ORDER_MAX, async {
        let nodes = group_of_three().await;
        let [first, ..] = nodes.map(|node| {
            let window = Arc::new(Semaphore::new(256));
            let multicast = node.multicast();
            let room = Arc::clone(&window);
            tokio::spawn(async move {
                loop {
                    room.acquire().await.unwrap().forget();
                    multicast.submit(PAYLOAD).await.unwrap();
                }
            });

            tokio::spawn(async move {
                let mut deliveries = node.deliveries();
                let mut counted_from = 0;

                for position in 1..=WARM_UP + COUNTED {
                    let delivery = deliveries.next_message().await.unwrap();
                    assert_eq!(delivery.position, position);

                    if delivery.sender == node.name().id() {
                        window.add_permits(1);
                    }
                    if position == WARM_UP {
                        counted_from = allocations();
                    }
                }

                allocations() - counted_from
            })
        });

        first.await.unwrap()
    });
}

#[test]
fn contended_lock_allocates_little() {
    const WARM_UP: u64 = 2_000;
    const COUNTED: u64 = 6_000;

    assert_allocations("lock: a grant", COUNTED, GRANT_MAX, async {
        let grants = Arc::new(AtomicU64::new(0));
        let started = Arc::new(AtomicU64::new(0));

        let clients = group_of_three().await.map(|node| {
            let grants = Arc::clone(&grants);
            let started = Arc::clone(&started);
            let lock = LockName::default_lock();
            tokio::spawn(async move {
                loop {
                    let guard = node.lock(lock.clone()).await.unwrap();
                    let grant = grants.fetch_add(1, Ordering::Relaxed) + 1;

                    if grant == WARM_UP {
                        started.store(allocations(), Ordering::Relaxed);
                    }
                    if grant == WARM_UP + COUNTED {
                        return allocations() - started.load(Ordering::Relaxed);
                    }

                    guard.release().await;
                }
            })
        });

        let (allocated, ..) = select_all(clients).await;
        allocated.unwrap()
    });
}

#[test]
fn rumor_allocates_little() {
    const WARM_UP: u64 = 6_000;
    const COUNTED: u64 = 9_000;

    // All three nodes get each rumor.
    assert_allocations("gossip: a delivery", 3 * COUNTED, RUMOR_MAX, async {
        let nodes = group_of_three().await;
        let windows = [(); 3].map(|()| Arc::new(Semaphore::new(64)));
        for (node, window) in nodes.iter().cloned().zip(windows.clone()) {
            tokio::spawn(async move {
                loop {
                    window.acquire().await.unwrap().forget();
                    node.publish(Topic::default(), PAYLOAD).await.unwrap();
                }
            });
        }

        let [first, ..] = [0, 1, 2].map(|me| {
            // The node before this one may publish its next rumor when this one has arrived.
            let before = (me + 2) % 3;
            let origin = nodes[before].name().to_string();
            let window = windows[before].clone();
            let mut rumors = nodes[me].subscribe_all();
            tokio::spawn(async move {
                let mut counted_from = 0;

                for received in 1..=WARM_UP + COUNTED {
                    let rumor = rumors.next().await.unwrap().unwrap();

                    if rumor.origin == origin {
                        window.add_permits(1);
                    }
                    if received == WARM_UP {
                        counted_from = allocations();
                    }
                }

                allocations() - counted_from
            })
        });

        first.await.unwrap()
    });
}

/// Messages that arrive one at a time must not keep the buffers that they were read into.
#[test]
fn stored_payloads_take_their_own_size() {
    const COUNT: usize = 300;
    /// The memory per message for its entry in a store, and a part of the buffers of the links.
    const ENTRY: usize = 1_000;

    run_alone(async {
        for size in [100, 600, 1_100, 3_000, 9_000, 33_000, 70_000] {
            let nodes = group_of_three().await;
            let mut rumors = nodes[2].subscribe_all();
            let payload = Bytes::from(vec![7; size]);
            let before = live_bytes();

            for _ in 0..COUNT {
                nodes[0].publish(Topic::default(), payload.clone()).await.unwrap();
                rumors.next().await.unwrap().unwrap();
                nodes[0].multicast().send(payload.clone()).await.unwrap();
            }

            // Two nodes store each rumor and each ordered message. The sender shares its payload.
            let each = live_bytes().saturating_sub(before) / (4 * COUNT);
            println!("a payload of {size} bytes takes {each}");
            assert!(each < size + size / 8 + ENTRY, "a payload of {size} bytes takes {each}");
            for node in nodes {
                node.leave().await;
            }
        }
    });
}

#[test]
fn local_lock_allocates_little() {
    const WARM_UP: u64 = 1_000;
    const COUNTED: u64 = 10_000;

    assert_allocations("lock: a local grant", COUNTED, PAIR_MAX, async {
        let nodes = group_of_three().await;
        let node = nodes[1].clone();
        let lock = LockName::default_lock();

        let client = tokio::spawn(async move {
            for _ in 0..WARM_UP {
                node.lock(lock.clone()).await.unwrap().release().await;
            }

            // Waits until the token's arrival is acknowledged.
            sleep(Duration::from_millis(500)).await;
            let sent = || nodes.iter().map(|node| node.traffic().lock).sum::<u64>();
            let before = allocations();
            let sent_before = sent();
            for _ in 0..COUNTED {
                node.lock(lock.clone()).await.unwrap().release().await;
            }

            assert_eq!(sent(), sent_before, "a local token needs no messages");
            allocations() - before
        });

        client.await.unwrap()
    });
}

/// Uses each lock once, like the locks of numbered jobs. `LOCKS=1000000` uses a million.
#[test]
fn unused_locks_take_no_memory() {
    // Idle tokens return to their homes together. A short time keeps these bursts small, and with
    // them the buffers of the links, which do not shrink.
    const IDLE: Duration = Duration::from_millis(20);
    // Measured: up to 0.4 MiB for all three nodes.
    const BUFFERS: usize = 2 << 20;
    let count = std::env::var("LOCKS").map_or(50_000, |count| count.parse().unwrap());

    run_alone(async {
        let nodes = group_with(Limits { lock_idle: IDLE, ..Limits::default() }).await;
        use_once(&nodes, "first", 5_000).await;
        let before = bytes_when_forgotten(&nodes).await;

        use_once(&nodes, "job", count).await;
        let after = bytes_when_forgotten(&nodes).await;

        println!("{count} locks: {before} bytes before, {after} after");
        assert!(after < before + BUFFERS, "{before} bytes before {count} locks, {after} after");
    });
}

/// Acquires and releases `count` locks, several at a time, each on another node.
async fn use_once(nodes: &[Node; 3], what: &'static str, count: usize) {
    const AT_ONCE: usize = 60;
    let clients = (0..AT_ONCE).map(|client| {
        let node = nodes[client % nodes.len()].clone();
        tokio::spawn(async move {
            for number in (client..count).step_by(AT_ONCE) {
                let lock = LockName::new(&format!("{what} {number}")).unwrap();
                node.lock(lock).await.unwrap().release().await;
            }
        })
    });

    for client in clients.collect::<Vec<_>>() {
        client.await.unwrap();
    }
}

/// Returns the allocated memory after all nodes have forgotten the locks.
async fn bytes_when_forgotten(nodes: &[Node; 3]) -> usize {
    for node in nodes {
        while !node.status().await.lock.unwrap().locks.is_empty() {
            sleep(Duration::from_millis(100)).await;
        }
    }

    // The queue of idle locks keeps their names a little longer.
    sleep(Duration::from_secs(1)).await;
    live_bytes()
}

/// A node of a large network knows all members. `MEMBERS=100000` is the maximum.
#[test]
fn network_member_takes_little_memory() {
    let count = std::env::var("MEMBERS").map_or(20_000, |count| count.parse().unwrap());
    let _alone = alone();
    let before = live_bytes();

    let mut node = gossip::Gossip::new(joined());
    let mut rng = Rng::seed_from_u64(1);
    let from = member(0).name.id();
    let mut receive = |message| {
        let input = Input::Message { from, message };
        let mut effects = Vec::new();
        node.handle(input, &mut Context::new(Time::ZERO, &mut rng, &mut effects));
    };

    for number in 0..count {
        receive(gossip::Message::Members { level: 32, members: vec![member(number)] });
    }
    let known = live_bytes() - before;

    for number in 0..count {
        let gossip::Member { name, life: instance, .. } = member(number);
        let origin = gossip::Origin { node: name.id(), life: instance };
        let content = gossip::Content::User { topic: Topic::default(), payload: PAYLOAD };
        receive(gossip::Message::Rumor(gossip::Rumor { origin, sequence: 1, hops: 1, content }));
    }
    let origins = live_bytes() - before - known;
    assert_eq!(node.status().origins, count);

    let member = known / count;
    let origin = origins / count;
    println!("{member} bytes for each of {count} members, {origin} more for each origin");
    assert!(member <= MEMBER_MAX && origin <= ORIGIN_MAX, "{member} and {origin} bytes");
}

/// The configuration of a node that has joined a network.
fn joined() -> gossip::Config {
    let limits = Limits::default();
    let address = "10.0.0.1:7464".into();

    gossip::Config {
        name: Name::new("p1").unwrap(),
        life: InstanceId(1),
        neighbors: gossip::Neighbors::Joined { address, in_group: false, known: Vec::new() },
        strategy: Strategy::Tree,
        rumor_bytes_max: limits.rumor_bytes_max,
        piece_bytes: 60 << 10,
        retention_age: limits.retention_age,
        retention_bytes: limits.retention_bytes,
        round: limits.round,
        anti_entropy: limits.anti_entropy,
        origins_max: limits.origins_max,
    }
}

fn member(number: usize) -> gossip::Member {
    gossip::Member {
        name: Name::new(&format!("machine-{number}")).unwrap(),
        life: InstanceId(1),
        address: format!("10.1.{}.{}:7464", number >> 8, number & 255),
        incarnation: 0,
        state: gossip::MemberState::Alive,
        in_group: false,
    }
}
