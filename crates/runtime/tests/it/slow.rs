//! Members that do not read their deliveries.

use crate::{
    testing::{event, soon},
    trio::{NAMES, builders, start},
};
use roundelay::{Deliveries, Event, Group, Limits};
use std::time::Duration;

/// How long a member may delay the total order.
const ALLOWED: Duration = Duration::from_secs(2);

async fn read_until(deliveries: &mut Deliveries, position: u64) {
    while deliveries.next_message().await.unwrap().position < position {}
}

#[tokio::test]
async fn slow_member_is_removed_until_it_reads() {
    // A few messages fill these windows.
    let limits = Limits {
        unstable_bytes_max: 30_000,
        unread_bytes_max: 10_000,
        heartbeat: Duration::from_millis(200),
        ..Limits::default()
    };
    let [p1, p2, mut p3] =
        builders(&Group::of(NAMES).lock(false)).map(|builder| builder.limits(limits.clone()));
    let mut events = p3.events();

    // A majority suffices, so p3 does not set `evict_slow` itself.
    let [p1, p2, p3] = start([p1.evict_slow(ALLOWED), p2.evict_slow(ALLOWED), p3]).await;
    let mut reader = p2.deliveries();
    let mut unread = p3.deliveries();

    // More than all windows can hold, so these sends wait for p3.
    let mut last = 0;
    for _ in 0..200 {
        last = soon("the position", p1.multicast().send(vec![7; 500])).await.unwrap();
        read_until(&mut reader, last).await;
    }

    let out = event(&mut events, "the removal", |event| matches!(event, Event::Out { .. })).await;
    assert_eq!(out, Event::Out { left: false, slow: true });
    assert_eq!(p1.wait_installed().await.members.len(), 2);

    // When p3 reads again, it gets all messages, and rejoins.
    soon("the missed messages", read_until(&mut unread, last)).await;
    let has_all =
        |event: &Event| matches!(event, Event::View(installed) if installed.view.len() == 3);
    event(&mut events, "the return", has_all).await;

    let position = soon("the position", p3.multicast().send("here I am again")).await.unwrap();
    soon("the message at p2", read_until(&mut reader, position)).await;
    soon("the message at p3", read_until(&mut unread, position)).await;
}
