//! The Rust client and its examples, with a real agent.

#[path = "../../../client/examples/leader.rs"]
#[allow(dead_code, reason = "the test replaces its `main`")]
mod leader;
#[path = "../../../client/examples/standby.rs"]
#[allow(dead_code, reason = "the test replaces its `main`")]
mod standby;

mod dev_agent;
mod errors;
mod finding;
mod inherited;
mod locks;
mod protocol;
mod waits;

use crate::harness::{Group, secs, wait_until};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use roundelay_client::{Audience, Client, ErrorKind, Event, MemberState, Role, Schedule, Turn};
use std::{cell::Cell, sync::mpsc, thread};
use tokio::{sync::Notify, time::timeout};

#[test]
fn example_leads_and_follows_through_a_restart() {
    let mut group = Group::joined(1, "");
    let address = group.address(0);
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let client = runtime.block_on(Client::connect_to(&address))?;
        runtime.block_on(leader::run(
            client,
            |line| drop(sender.send(line)),
            std::future::pending::<()>(),
        ))
    });
    let expect = |text| {
        let line = lines.recv_timeout(secs(60)).unwrap();
        assert!(line.contains(text), "{line}");
    };

    expect("leading");
    group.ok(0, "set config/workers 4");
    expect("config/workers is 4");

    wait_until("the hold", || group.json(0, "holds")["count"] == 1);
    group.remove(0).stop();
    group.join(0, "--data-dir $NAME");
    group.ok(0, "set config/workers 8");
    expect("config/workers is 8");

    group.ok(0, "unlock leader --break");
    expect("broken");
    expect("leading");

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let guard =
        runtime.block_on(async { Client::connect_to(&group.address(0)).await?.lock("a").await });
    drop(runtime);
    assert_eq!(guard.unwrap().check().unwrap_err().kind(), ErrorKind::Lost);
}

#[tokio::test]
async fn calls_work_through_an_agent() {
    let mut group = Group::joined(1, "");
    let client = connect(&group, 0).await;

    let guard = client.lock("a").await.unwrap();
    assert_eq!(client.with_timeout(secs(0)).lock("a").await.unwrap_err().kind(), ErrorKind::Busy);
    drop(guard);

    let job = || client.job("a", Schedule::Every(secs(3600)));
    let Turn::Due(guard) = job().await.unwrap() else { panic!("a new job is due") };
    guard.finish(0).await.unwrap();
    assert!(matches!(job().await, Ok(Turn::Skipped(_))));
    assert_eq!(client.history("a").await.unwrap()[0].exit_code, Some(0));
    let Ok(Turn::Due(guard)) = client.job("a", Schedule::Now).await else {
        panic!("it is always due")
    };
    assert_eq!(guard.previous().unwrap().exit_code, Some(0));
    guard.finish(0).await.unwrap();
    client.pause("a").await.unwrap();
    assert!(client.jobs().await.unwrap()[0].paused);

    let member = client.members().await.unwrap().remove(0);
    assert_eq!((&*member.name, member.role, member.state), ("web1", Role::Member, MemberState::Up));

    assert_eq!(client.set("key", "1").wait(Audience::All).await.unwrap().reached, Some(1));
    // The hint comes from the agent's copy for subscribers, which follows a change by a moment.
    client.subscribe("key").await.unwrap().next().await.unwrap();
    assert!(client.publish("key", "2").await.unwrap().keeps_value);
    assert_eq!(client.get("key").await.unwrap().unwrap().payload, "1");
    for repeated in [false, true] {
        assert_eq!(client.send("old").id("x").await.unwrap().repeated, repeated);
    }

    let state = group.dir.join("state");
    let order = || client.deliveries().name("order").state_dir(&state).start(1);
    let values = || client.subscribe("key").name("values").state_dir(&state);
    let first = order().await.unwrap().next().await.unwrap();
    let mut again = order().await.unwrap();
    assert_eq!(again.next().await.unwrap(), first, "it was not finished");

    let mut changes = values().await.unwrap();
    changes.next().await.unwrap();
    changes.close().await.unwrap();

    group.kill(&[0]);
    group.join(0, "--data-dir new");
    client.with_timeout(secs(60)).send("new").await.unwrap();
    while let Some(event) = again.next().await.unwrap().filter(|it| *it != Event::Reset) {
        assert!(matches!(event, Event::Warning(_)), "{event:?}");
    }

    let mut changes = values().await.unwrap();
    // The only agent has crashed, so the subscriber also hears of a gap.
    let mut events = Vec::new();
    while events.len() < 2 {
        let event = changes.next().await.unwrap();
        events.extend(event.filter(|it| !matches!(it, Event::Missed(_))));
    }
    assert!(matches!(&events[..], [Event::Warning(_), Event::Message(it)] if it.removed));
}

#[tokio::test]
async fn standby_takes_over_after_a_failed_check_a_break_and_a_stop() {
    let group = Group::joined(3, "");
    let unhealthy = Cell::new(&[1, 2][..]);
    let stops: [Notify; 3] = <_>::default();
    let service = async |index: usize| {
        let client = connect(&group, index).await;
        let is_healthy = || !unhealthy.get().contains(&index);
        standby::run(&client, &Group::name(index), is_healthy, stops[index].notified())
            .await
            .unwrap();
    };

    let client = connect(&group, 0).await;
    let mut leaders = client.subscribe("web/leader").await.unwrap();
    let mut next_leader = async || loop {
        if let Event::Message(leader) = leaders.next().await.unwrap().unwrap() {
            return leader.payload;
        }
    };

    let operator = async {
        assert_eq!(next_leader().await, "web1");
        unhealthy.set(&[0, 2]);
        assert_eq!(next_leader().await, "web2");

        client.break_lock("web").await.unwrap();
        assert_eq!(next_leader().await, "web2");

        unhealthy.set(&[0]);
        stops[1].notify_one();
        assert_eq!(next_leader().await, "web3");
        stops.iter().for_each(Notify::notify_one);
    };
    let all = async { tokio::join!(service(0), service(1), service(2), operator) };
    timeout(secs(60), Box::pin(all)).await.unwrap();
}

#[tokio::test]
async fn streams_work_with_adapters() {
    let group = Group::joined(1, "");
    let client = connect(&group, 0).await;
    let named = || client.deliveries().name("order").state_dir(group.dir.join("state")).start(1);
    for text in ["a", "b", "c"] {
        client.send(text).await.unwrap();
    }

    let all: Vec<_> = client.deliveries().once().await.unwrap().try_collect().await.unwrap();
    assert_eq!(all.len(), 3);

    // The last message of a dropped stream is not finished.
    assert_eq!(named().await.unwrap().take(2).count().await, 2);
    let mut rest = named().await.unwrap();
    assert_eq!(rest.by_ref().take(2).try_collect::<Vec<_>>().await.unwrap(), all[1..]);

    assert!(rest.try_next().now_or_never().is_none());
    rest.close().await.unwrap();
    assert_eq!(named().once().await.unwrap().count().await, 0);
}

async fn connect(group: &Group, index: usize) -> Client {
    Client::connect_to(&group.address(index)).await.expect("the agent is running")
}
