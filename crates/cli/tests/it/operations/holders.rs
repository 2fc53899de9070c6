//! Messages and lists that say who holds a lock.

use super::trio;
use crate::harness::{
    Group, PROGRAM,
    calls::{Client, connect, v1},
    terminal::{Terminal, has_terminal},
    wait_until,
};
use futures_util::{StreamExt as _, stream};
use std::collections::BTreeSet;

#[test]
fn waits_and_refusals_name_the_holder() {
    let group = trio();
    let mut holder = group.hold(1, "x");
    let mut waiter = group.spawn(2, "lock x -- true");
    group.wait_output(0, "locks", "1 waiting");
    for flag in ["--try", "--timeout=0", "--timeout=100ms"] {
        let line = format!("lock x {flag} -- true");
        for part in ["held by web2 for ", "; 1 other client waits"] {
            group.wait_report(0, &line, 75, part);
        }
    }
    let _terminal = has_terminal().then(|| {
        let line = format!("lock x --agent {} -- true", group.address(1));
        let mut terminal = Terminal::open(&group.dir, &line);
        terminal.wait_text("waiting for the lock x: held by web2 for ");
        terminal
    });
    let nested = format!("lock y -- '{PROGRAM}' lock z -- '{PROGRAM}' lock y --try -- true");
    group.run(0, &nested).reports(75, "the command that started this one holds");
    holder.release();
    waiter.expect_exit(0);
}

/// A member grants and releases a lock a moment before it notes the client.
#[tokio::test]
async fn busy_lock_of_an_observer_is_not_listed_under_its_member() {
    let mut group = Group::new(2);
    group.join(0, "--data-dir $NAME");
    group.observe(1);
    group.wait_ok(1, "lock x -- true");
    let mut member = connect(group.ports[0]).await;
    let observer = connect(group.ports[1]).await;

    let use_lock = async |_| Client::new(observer.clone(), "x").await.release().await;
    let read = async {
        loop {
            let request = v1::HoldersRequest { lock: "x".into() };
            let mut holders = member.holders(request).await.unwrap().into_inner().holders;
            let locks = member.locks(v1::LocksRequest::default()).await.unwrap().into_inner().locks;

            holders.extend(locks.into_iter().flat_map(|lock| lock.holders));
            assert!(
                holders.iter().all(|it| it.member == "web2" || it.machine_unknown),
                "{holders:?}"
            );
        }
    };
    tokio::select! {
        () = stream::iter(0..300).for_each_concurrent(4, use_lock) => {}
        () = read => {}
    }
}

/// The locks fill more than a page, and the members know different ones.
#[tokio::test]
async fn pipe_gets_all_locks() {
    const LOCKS: usize = 3300;
    // The load must not cost a lease.
    let group = Group::listed(3, "--data-dir $NAME --lease 20s");
    let calls = [connect(group.ports[0]).await, connect(group.ports[1]).await];
    let use_lock = async |number: usize| {
        Client::new(calls[number % 2].clone(), &format!("lock{number}")).await.release().await;
    };
    stream::iter(0..LOCKS).for_each_concurrent(10, use_lock).await;
    let first =
        v1::LocksRequest { unrenewed: false, after: Some(String::new()), own: true, lock: None };
    assert!(calls[0].clone().locks(first).await.unwrap().into_inner().more);
    wait_until("each lock once", || {
        let listed = group.run(2, "locks").stdout;
        let names: BTreeSet<_> =
            listed.lines().filter_map(|line| Some(line.split_once(": free")?.0)).collect();
        (names.len(), listed.lines().count()) == (LOCKS, LOCKS)
    });
}
