//! The Rust client and its example, with a real agent.

#[path = "../../../client/examples/leader.rs"]
#[allow(dead_code, reason = "the test replaces its `main`")]
mod leader;

use crate::harness::{Group, secs, wait_until};
use roundelay_client::{Audience, Client, ErrorKind, Event, Schedule, Turn};
use std::{sync::mpsc, thread};

#[test]
fn example_leads_and_follows_through_a_restart() {
    let mut group = Group::joined(1, "");
    let address = group.address(0);
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let client = runtime.block_on(Client::connect_to(&address))?;
        runtime.block_on(leader::run(client, |line| drop(sender.send(line))))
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
    let client = Client::connect_to(&group.address(0)).await.unwrap();

    let guard = client.lock("a").await.unwrap();
    assert_eq!(client.with_timeout(secs(0)).lock("a").await.unwrap_err().kind(), ErrorKind::Busy);
    drop(guard);

    let job = || client.job("a", Schedule::Every(secs(3600)));
    let Turn::Due(guard) = job().await.unwrap() else { panic!("a new job is due") };
    guard.finish(0).await.unwrap();
    assert!(matches!(job().await, Ok(Turn::Skipped(_))));
    assert_eq!(client.history("a").await.unwrap()[0].exit_code, Some(0));
    client.pause("a").await.unwrap();
    assert!(client.jobs().await.unwrap()[0].paused);

    client.set("key", "1").wait(Audience::All).await.unwrap();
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
    assert!(matches!(changes.next().await, Ok(Some(Event::Warning(_)))));
    assert!(matches!(changes.next().await, Ok(Some(Event::Message(it))) if it.removed));
}
