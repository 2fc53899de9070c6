//! Detached locks, and the connections that locks and other calls share.

use super::{connect, errors::fails};
use crate::harness::{Group, ms, secs};
use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use roundelay_client::{
    Client, ErrorKind,
    api::v1::{self, lock_event::Kind},
    connection::Agent,
};
use std::io;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy},
    net::{TcpListener, TcpStream},
    runtime::Builder,
    sync::mpsc,
    task::JoinHandle,
    time::{sleep, timeout},
};

#[tokio::test]
async fn detached_lock_is_renewed_broken_and_released() {
    let mut group = Group::joined(1, "");
    let client = connect(&group, 0).await;
    let hold = client.acquire("a", secs(600)).note("deploy").await.unwrap();
    fails(client.with_timeout(secs(0)).acquire("a", secs(600)), ErrorKind::Busy).await;

    group.remove(0).stop();
    group.start(0, "--data-dir $NAME");
    let renewed = client.renew("a", &hold.id).await.unwrap();
    assert_eq!((renewed.fence, renewed.ttl), (hold.fence, secs(600)));

    let holder = client.break_lock("a").by("the test").await.unwrap().remove(0);
    assert_eq!((holder.fence, holder.note.as_deref()), (hold.fence, Some("deploy")));
    let broken = fails(client.renew("a", &hold.id), ErrorKind::Lost).await;
    assert!(broken.to_string().contains("the test"), "{broken}");

    client.release("a", &hold.id).await.unwrap();
    fails(client.release("a", &hold.id), ErrorKind::Lost).await;
}

#[tokio::test]
async fn locks_share_a_connection_without_messages() {
    let group = Group::joined(1, "--lease 1h");
    let (address, mut connections) = proxy(group.address(0)).await.unwrap();
    // Without a timeout, the client replaces a connection on which an answer takes more than 5 s.
    let client = Client::connect_to(&address).await.unwrap().with_timeout(secs(60));
    client.lock("first").await.unwrap().release().await.unwrap();

    let locks = (0..100).map(|number| client.lock(&number.to_string()).into_future());
    let guards = try_join_all(locks).await.unwrap();
    client.publish("large", Bytes::from(vec![0; 1 << 20])).await.unwrap();
    for guard in guards {
        guard.release().await.unwrap();
    }
    assert_eq!(connections.len(), 2);

    drop(client);
    let calls = connections.recv().await.unwrap();
    assert!(timeout(secs(60), calls).await.unwrap().unwrap() > 1 << 20);
    let locks = connections.recv().await.unwrap();
    assert!(timeout(secs(60), locks).await.unwrap().unwrap() < 1 << 20);
}

#[tokio::test]
async fn cancelled_requests_leave_the_other_locks_alone() {
    let group = Group::joined(1, "");
    let calls = Agent::reach(&group.address(0), None).await.unwrap().calls;

    // An ordinary lock cannot move to another connection.
    let lock = async |name: &str| {
        let request = v1::LockRequest { lock: name.into(), ..<_>::default() };
        let mut events = calls.clone().lock(request).await.unwrap().into_inner();
        loop {
            if let Some(Kind::Granted(granted)) = events.message().await.unwrap().unwrap().kind {
                return (granted.ticket, events);
            }
        }
    };
    let (ticket, _events) = lock("a").await;
    let cancel_many = || join_all((0..100).map(|_| timeout(ms(300), lock("a"))));

    cancel_many().await;
    group[0].signal("STOP");
    cancel_many().await;
    sleep(ms(100)).await;
    group[0].signal("CONT");

    drop(lock("b").await);
    calls.clone().unlock(v1::UnlockRequest { ticket, ..<_>::default() }).await.unwrap();
    drop(timeout(secs(30), lock("a")).await.unwrap());
}

#[test]
fn each_runtime_keeps_only_its_own_locks() {
    let group = Group::joined(1, "");
    let [first, second] =
        [(); 2].map(|()| Builder::new_current_thread().enable_all().build().unwrap());
    let client = first.block_on(connect(&group, 0)).with_timeout(secs(30));

    let _ended = first.block_on(client.lock("a").into_future()).unwrap();
    let kept = second.block_on(client.lock("b").into_future()).unwrap();
    drop(first);

    drop(second.block_on(client.lock("a").into_future()).unwrap());
    second.block_on(kept.release()).unwrap();
}

#[test]
fn calls_do_not_depend_on_another_runtime() {
    let group = Group::joined(1, "");
    let [first, second] =
        [(); 2].map(|()| Builder::new_current_thread().enable_all().build().unwrap());
    let client = first.block_on(connect(&group, 0)).with_timeout(secs(30));

    second.block_on(client.set("key", "1").into_future()).unwrap();
    assert_eq!(first.block_on(client.get("key")).unwrap().unwrap().payload, "1");

    drop(first);
    assert_eq!(second.block_on(client.members()).unwrap().len(), 1);
}

#[tokio::test]
async fn locks_share_a_connection_to_a_slow_agent() {
    let group = Group::joined(1, "");
    let (address, connections) = proxy(group.address(0)).await.unwrap();
    let client = Client::connect_to(&address).await.unwrap().with_timeout(secs(60));

    group[0].signal("STOP");
    let locks = (0..50).map(|number| client.lock(&number.to_string()).into_future());
    let mut locks = try_join_all(locks);
    timeout(secs(2), &mut locks).await.unwrap_err();
    group[0].signal("CONT");

    locks.await.unwrap();
    assert_eq!(connections.len(), 2);
}

#[tokio::test]
async fn calls_share_a_connection_after_a_restart() {
    let mut group = Group::joined(1, "");
    let (address, mut connections) = proxy(group.address(0)).await.unwrap();
    let client = Client::connect_to(&address).await.unwrap().with_timeout(secs(60));

    connections.recv().await.unwrap();
    group.kill(&[0]);
    group.join(0, "--data-dir $NAME");

    try_join_all((0..50).map(|_| client.members())).await.unwrap();
    assert_eq!(connections.len(), 1);
}

#[tokio::test]
async fn interrupted_acquire_has_an_unknown_outcome() {
    let mut group = Group::joined(3, "");
    let client = connect(&group, 0).await;
    client.acquire("a", secs(600)).await.unwrap();

    let mut waiter = client.with_timeout(secs(10)).acquire("a", secs(600)).into_future();
    while !group.ok(0, "locks").contains("1 waiting") {
        timeout(ms(100), &mut waiter).await.unwrap_err();
    }

    // Without a majority, the agent cannot tell what has become of the first attempt.
    group.kill(&[0, 1, 2]);
    group.start(0, "--data-dir $NAME");
    fails(waiter, ErrorKind::UnknownOutcome).await;
}

/// Forwards connections to an agent. The task of each one returns the number of bytes that its client has sent.
async fn proxy(agent: String) -> io::Result<(String, mpsc::UnboundedReceiver<JoinHandle<usize>>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let (sender, connections) = mpsc::unbounded_channel();

    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let agent = TcpStream::connect(&agent).await.expect("the agent is running");
            drop(sender.send(tokio::spawn(forward(client, agent))));
        }
    });
    Ok((address, connections))
}

async fn forward(client: TcpStream, agent: TcpStream) -> usize {
    client.set_nodelay(true).and(agent.set_nodelay(true)).expect("the sockets are open");
    let (mut requests, mut to_client) = client.into_split();
    let (mut answers, mut to_agent) = agent.into_split();
    tokio::spawn(async move { copy(&mut answers, &mut to_client).await });

    let mut buffer = vec![0; 1 << 16];
    let mut sent = 0;
    while let Ok(size @ 1..) = requests.read(&mut buffer).await
        && to_agent.write_all(&buffer[..size]).await.is_ok()
    {
        sent += size;
    }
    sent
}
