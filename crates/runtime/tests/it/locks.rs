//! Locks in a group of three.

use crate::{
    testing::{event, sees, soon},
    trio::{all_leave, group_of_three, group_with_lease},
};
use roundelay::{Access, Event, Guard, LockError, Loss, PeerState};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::Mutex, time::timeout};

const LOCK: &str = "lock";

/// Returns whether a request is still waiting after a moment.
async fn waits(request: impl Future) -> bool {
    timeout(Duration::from_millis(50), request).await.is_err()
}

/// The application may still rely on the lock, so it is reported as lost before another node can get it.
#[tokio::test]
async fn leaving_node_hands_over_dropped_lock() {
    let [p1, p2, p3] = group_with_lease(Duration::from_hours(1)).await;
    let guard = soon("lock", p1.lock(LOCK)).await.unwrap();

    let next = tokio::spawn(p2.lock(LOCK));
    let leaver = p1.clone();
    let leaving = tokio::spawn(async move { leaver.leave().await });
    assert_eq!(soon("lost", guard.lost()).await, Loss::Stopped);
    assert!(!guard.is_valid() && !next.is_finished());

    drop(guard);
    drop(soon("the lock moves before the lease ends", next).await.unwrap());
    soon("p1 has left", leaving).await.unwrap();

    all_leave([p2, p3]).await;
}

/// The application may still rely on a guard that it has not dropped.
#[tokio::test]
async fn leaving_node_keeps_held_lock_for_a_lease() {
    let lease = Duration::from_secs(2);
    let [p1, p2, p3] = group_with_lease(lease).await;
    let guard = soon("lock", p1.lock(LOCK)).await.unwrap();

    let since = Instant::now();
    soon("left", p1.leave()).await;
    sees(&p2, "p1", PeerState::Left).await;

    drop(soon("next", p2.lock(LOCK)).await.unwrap());
    assert!(since.elapsed() > lease, "{:?}", since.elapsed());

    drop(guard);
    all_leave([p2, p3]).await;
}

#[tokio::test]
async fn followers_learn_their_leader() {
    let [p1, p2, p3] = group_of_three().await;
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
async fn lock_is_exclusive_and_fences_increase() {
    let nodes = group_of_three().await;
    let held = Arc::new(Mutex::new(0_u64));

    let tasks = nodes.clone().map(|node| {
        let held = Arc::clone(&held);
        tokio::spawn(async move {
            for _ in 0..50 {
                let guard = node.lock(LOCK).await.unwrap();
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
    let nodes = group_of_three().await;
    let guard = soon("the lock", nodes[0].lock(LOCK)).await.unwrap();

    let refused = soon("the refusal", nodes[1].try_lock(LOCK)).await;
    assert_eq!(refused.unwrap_err(), LockError::NotAvailable);

    for node in &nodes {
        assert!(waits(node.lock(LOCK)).await, "{} got a lock that is held", node.name());
    }

    drop(guard);
    drop(soon("the lock again", nodes[2].lock(LOCK)).await.unwrap());
    all_leave(nodes).await;
}

#[tokio::test]
async fn readers_share_and_permits_are_counted() {
    let nodes = group_of_three().await;

    let mut readers = Vec::new();
    for node in &nodes {
        readers.push(soon("a reader", node.lock_as(LOCK, Access::Shared)).await.unwrap());
    }
    assert!(readers.iter().all(Guard::is_valid));

    let refused = soon("the refusal", nodes[0].try_lock(LOCK)).await;
    assert_eq!(refused.unwrap_err(), LockError::NotAvailable);

    let mut writer = tokio::spawn(nodes[1].lock(LOCK));
    let last = readers.pop().unwrap();
    drop(readers);
    assert!(waits(&mut writer).await, "one reader is left");

    let fence = last.fence();
    last.release().await;
    let writer = soon("the writer", writer).await.unwrap().unwrap();
    assert!(writer.fence() > fence);
    writer.release().await;

    // An unused lock can change from shared to counted. A lock in use cannot.
    let permit = soon("a permit", nodes[2].lock_as(LOCK, Access::Counted(2))).await.unwrap();
    let refused = soon("the refusal", nodes[0].lock(LOCK)).await;
    assert_eq!(
        refused.unwrap_err().to_string(),
        "others use this lock with 2 permits, not exclusively; use it in the same way, or choose another name"
    );
    permit.release().await;

    let [one, other, third] = nodes.clone().map(|node| node.lock_as("gpu", Access::Counted(2)));
    let one = soon("a permit", one).await.unwrap();
    let other = soon("a permit", other).await.unwrap();
    assert_eq!((one.slot(), other.slot()), (0, 1));

    let mut third = tokio::spawn(third);
    assert!(waits(&mut third).await, "both permits are taken");
    drop(other);
    assert_eq!(soon("a permit", third).await.unwrap().unwrap().slot(), 1);

    drop(one);
    all_leave(nodes).await;
}

#[tokio::test]
async fn guard_is_lost_with_the_majority() {
    // A stall of the machine must not end it.
    let lease = Duration::from_secs(4);
    let [p1, p2, p3] = group_with_lease(lease).await;
    let guard = soon("the lock", p1.lock(LOCK)).await.unwrap();
    assert!(guard.is_valid());

    // Longer than the lease, which is renewed meanwhile.
    assert!(timeout(lease * 5 / 4, guard.lost()).await.is_err());
    assert!(guard.is_valid());

    let mut events = p1.events();
    // Stops both without leaving the group.
    drop((p2, p3));

    assert_eq!(soon("the loss", guard.lost()).await, Loss::LeaseEnded);
    event(&mut events, "quorum loss", |event| *event == Event::Quorum { regained: false }).await;
    assert!(!guard.is_valid());

    drop(guard);
    all_leave([p1]).await;
}
