//! Thousands of clients at one agent. `CROWD=10000` sets their number.

use super::allow_files;
use crate::harness::{
    Group, Process, SOON,
    calls::{Calls, Client, connect},
    most_rounds, setting,
};
use futures_util::{StreamExt, stream};
use std::{
    collections::VecDeque,
    ops::Range,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};
use tokio::{runtime::Builder, sync::OnceCell, time::timeout};

/// The default number of clients.
const CROWD: usize = 1000;
/// The number of clients per lock. One holds it, the others wait.
const QUEUE: usize = 10;
/// The number of waiting calls on one connection, which exceeds common limits.
const CALLS: usize = 2000;
/// The number of clients in each program.
const CLIENTS_PER_PROGRAM: usize = 100;
/// The most memory that the agent may use per waiting call, including its share of the connection,
/// in bytes.
const CALL_BYTES: usize = 10 << 10;
/// The same for a call with a connection of its own.
const CONNECTION_BYTES: usize = 29 << 10;
/// The number of measured hand-overs.
const TURNS: usize = 300;
/// The number of connections that are opened concurrently.
const AT_ONCE: usize = 32;
/// File descriptors that this process and the agent need besides those for clients.
const OTHER_FILES: usize = 200;

/// The holder and the waiters of each lock.
type Queues = Vec<VecDeque<Client>>;

/// Releases one lock after the other and measures the time until the next client has it. Returns
/// the time without other load.
async fn hand_over(locks: &mut Queues, turns: Range<usize>) -> Duration {
    let count = locks.len();
    let mut took = Vec::new();
    for turn in turns {
        let lock = turn % count;
        let mut first = locks[lock].pop_front().unwrap();
        first.granted().await;
        let next = locks[lock].front_mut().unwrap();
        let since = Instant::now();
        let granted = async {
            next.granted().await;
            since.elapsed()
        };
        let ((), elapsed) = tokio::join!(first.release(), granted);
        took.push(elapsed);
        locks[lock].push_back(Client::new(first.calls, &name(lock)).await);
    }
    undisturbed(&format!("a hand-over with {count} locks"), took)
}

fn name(lock: usize) -> String {
    format!("lock {lock}")
}

/// Prints the median of these times, and returns the tenth percentile, which other load on the
/// machine changes less.
fn undisturbed(what: &str, mut took: Vec<Duration>) -> Duration {
    took.sort_unstable();
    println!("{what} takes {:?}", took[took.len() / 2]);
    took[took.len() / 10]
}

/// Starts a single agent, and returns its port.
fn agent() -> (Group, u16) {
    // The clients do not read renewals, and their HTTP/2 library gives up if too many pile up.
    let group = Group::joined(1, "--lease 10m");
    let port = group.ports[0];
    (group, port)
}

/// Starts this number of waiting clients. Returns the agent's memory per client in bytes, and the clients.
async fn enqueue(agent: &Process, crowd: usize, calls: impl AsyncFn() -> Calls) -> (usize, Queues) {
    // This leaves out the agent's code, because the kernel loads a varying part of it.
    let memory = || agent.memory("RssAnon");
    let before = memory();

    let mut locks: Queues = (0..crowd / QUEUE).map(|_| VecDeque::new()).collect();
    for _ in 0..QUEUE {
        let clients =
            (0..locks.len()).map(async |lock| Client::new(calls().await, &name(lock)).await);
        let clients: Vec<Client> = stream::iter(clients).buffered(AT_ONCE).collect().await;
        locks.iter_mut().zip(clients).for_each(|(queue, client)| queue.push_back(client));
    }
    (1024 * (memory() - before) / crowd, locks)
}

#[test]
fn one_agent_serves_many_waiters() {
    let crowd = setting("CROWD", CROWD);
    let files = crowd + OTHER_FILES;
    assert!(allow_files(files) >= files, "this needs {files} open files");

    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let [(idle, idle_port), (busy, busy_port)] = [agent(), agent()];
    let (_, mut few) =
        runtime.block_on(enqueue(&idle[0], QUEUE, async || connect(idle_port).await));
    let (each, mut many) =
        runtime.block_on(enqueue(&busy[0], crowd, async || connect(busy_port).await));
    println!("{each} bytes for each connection");
    assert!(each <= CONNECTION_BYTES, "{each} bytes for each connection");

    // The agents take turns, because the load of the machine changes.
    let mut turns = 0..0;
    most_rounds("a hand-over that the crowd hardly slows down", || {
        turns = turns.end..turns.end + TURNS / 10;
        let alone = runtime.block_on(hand_over(&mut few, turns.clone()));
        let crowded = runtime.block_on(hand_over(&mut many, turns.clone()));
        crowded < 5 * alone
    });
}

/// As in a program that embeds a client: all of its calls share a connection.
#[tokio::test]
async fn few_programs_wait_for_many_locks() {
    let (group, port) = agent();
    let crowd = setting("CROWD", CROWD);
    let programs: Vec<OnceCell<Calls>> =
        (0..crowd.div_ceil(CLIENTS_PER_PROGRAM)).map(|_| <_>::default()).collect();
    let clients = AtomicUsize::new(0);
    let calls = async || {
        let program = &programs[clients.fetch_add(1, Ordering::Relaxed) / CLIENTS_PER_PROGRAM];
        program.get_or_init(|| connect(port)).await.clone()
    };
    let (each, mut locks) = enqueue(&group[0], crowd, calls).await;
    hand_over(&mut locks, 0..TURNS).await;
    println!("{each} bytes for each of {crowd} calls");
    assert!(each <= CALL_BYTES, "{each} bytes for each call");
}

#[tokio::test]
async fn one_connection_waits_for_many_locks() {
    let (group, port) = agent();
    let calls = connect(port).await;
    let measured = enqueue(&group[0], CALLS, async || calls.clone());
    let (each, mut locks) = timeout(SOON, measured).await.expect("each call gets through");
    timeout(SOON, hand_over(&mut locks, 0..TURNS)).await.expect("each release gets through");
    println!("{each} bytes for each call");
    assert!(each <= CALL_BYTES, "{each} bytes for each call");
}

/// A free lock takes little longer than any other call.
#[tokio::test]
async fn free_lock_takes_one_call() {
    let (_group, port) = agent();
    let calls = connect(port).await;
    let (mut lock, mut call) = (Vec::new(), Vec::new());
    for _ in 0..TURNS {
        let since = Instant::now();
        let mut client = Client::new(calls.clone(), &name(0)).await;
        client.granted().await;
        lock.push(since.elapsed());
        // A call that does almost nothing.
        let since = Instant::now();
        client.release().await;
        call.push(since.elapsed());
    }
    let (lock, call) = (undisturbed("a free lock", lock), undisturbed("its release", call));
    assert!(lock < 3 * call, "a free lock takes {lock:?}, its release {call:?}");
}
