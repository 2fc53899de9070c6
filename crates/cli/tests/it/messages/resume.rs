//! Subscribers continue where they stopped.

use super::{agents, numbers};
use crate::harness::{Group, Process, all_receive, ms, secs, setting, wait_until};
use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::Rng;
use std::{thread, time::Instant};

/// The texts of all messages that were read.
fn texts(process: &Process) -> Vec<&str> {
    process.events().filter_map(|event| event["text"].as_str()).collect()
}

#[test]
fn readers_survive_agent_restart() {
    let mut group = agents(1, 1);
    let write = |group: &Group, text| {
        ["publish news --wait 1", "send"].map(|line| group.spawn(0, line).pipe(text).ok())
    };
    let lines = ["subscribe news --fifo --since 1h", "deliveries --from 1"];
    let mut readers = lines.map(|line| group.spawn(1, &format!("{line} --output json")));
    write(&group, "one");
    all_receive(&mut readers, "one");
    group.kill(&[1]);
    write(&group, "two");
    group.observe(1);
    write(&group, "three");
    for reader in &mut readers {
        reader.find_message("three");
        assert_eq!(texts(reader), ["one", "two", "three"]);
    }
}

#[test]
fn name_continues_within_a_batch() {
    let group = agents(1, 0);
    for (write, read) in
        [("publish news", "subscribe news --as a --last 5"), ("send", "deliveries --as b --from 2")]
    {
        group.spawn(0, write).pipe(&numbers(6)).ok();
        for expected in ["23\n", "45\n"] {
            assert_eq!(group.ok(0, &format!("{read} --raw --count 2")), expected);
        }
    }
}

#[test]
fn name_follows_a_new_group() {
    let mut group = agents(1, 0);
    group.ok(0, "send old");
    assert_eq!(group.ok(0, "deliveries --as a --from 1 --count 1 --raw"), "old\n");
    group.kill(&[0]);
    std::fs::remove_dir_all(group.dir.join("web1")).unwrap();
    group.join(0, "--data-dir $NAME");
    group.ok(0, "send new");
    let ended = group.run(0, "deliveries --as a --count 1 --raw");
    assert_eq!(ended.reports(1, "a new group").stdout, "new\n");
}

#[test]
fn name_ignores_a_provisional_group() {
    let mut group = Group::new(3);
    (0..3).for_each(|index| group.join(index, ""));
    group.ok(0, "send old");
    assert_eq!(group.ok(0, "deliveries --as a --once --raw"), "old\n");

    // The first agent creates a group, until the others find it.
    group.remove(0).stop();
    (1..3).for_each(|index| group[index].signal("STOP"));
    group.start(0, "").wait_for("ready");
    let reader = group.spawn(0, "deliveries --as a --once --raw");
    thread::sleep(ms(300));

    (1..3).for_each(|index| group[index].signal("CONT"));
    assert_eq!(reader.pipe("").ok(), "");
}

#[test]
fn misuse_of_a_name_is_refused() {
    let group = agents(1, 0);
    let path = "state/subscriptions/web1/a.json";
    let mut first = group.spawn(0, "subscribe news --as a");
    wait_until("the saved position", || !group.dir.read(path).is_empty());
    group.run(0, "subscribe news --as a").reports(2, "another process uses");
    first.stop();
    group.run(0, "subscribe other --as a").reports(2, "belongs to `roundelay subscribe 'news'`");
    group.dir.write(path, "{");
    group.run(0, "subscribe news --as a").reports(2, "is damaged");
    assert_eq!(group.dir.read(path), "{");
}

/// Kills a fifth of the agents again and again, and half of the time stops their subscribers, too.
///
/// ```text
/// AGENTS=50 RESTART_SECONDS=60 cargo test --workspace --test it -- every_subscriber --nocapture
/// ```
#[test]
fn every_subscriber_gets_each_message_once() {
    let size = setting("AGENTS", 4_usize);
    let members = if size < 10 { 1 } else { 5 };
    let restarting = size.div_ceil(5);
    // The last members and the first observers restart. The others publish.
    let first = members / 2 + 1;
    let stable: Vec<usize> = (0..first).chain(first + restarting..size).collect();
    let mut group = agents(members, size - members);
    let subscribe =
        |group: &Group, index| group.spawn(index, "subscribe deploys --as deployer --output json");
    let mut subscribers: Vec<_> = (0..size).map(|index| subscribe(&group, index)).collect();
    for index in 0..size {
        let path = format!("state/subscriptions/{}/deployer.json", Group::name(index));
        wait_until("the saved position", || !group.dir.read(&path).is_empty());
    }
    let (mut rng, mut published, mut restarts) = (Rng::seed_from_u64(1), Vec::new(), 0);
    let deadline = Instant::now() + secs(setting("RESTART_SECONDS", 0));
    while restarts < 4 || Instant::now() < deadline {
        let index = first + rng.next_u32() as usize % restarting;
        let mut publish = |group: &Group| {
            let text = format!("{:05}", published.len());
            let publisher = stable[rng.next_u32() as usize % stable.len()];
            group.ok(publisher, &format!("publish deploys {text}"));
            published.push(text);
        };
        publish(&group);
        group.kill(&[index]);
        if restarts % 2 == 0 {
            subscribers[index].signal("TERM");
            subscribers[index].finish();
            let seen = std::mem::take(&mut subscribers[index].seen);
            subscribers[index] = subscribe(&group, index);
            subscribers[index].seen = seen;
        }
        publish(&group);
        let role = if index < members { "--data-dir $NAME" } else { "--observer" };
        group.start(index, &format!("{role} --join {}", group.address(0))).wait_for("ready");
        restarts += 1;
        thread::sleep(ms(rng.next_u64() % 400));
    }
    for subscriber in &mut subscribers {
        subscriber.read_until("all messages", |it| it.seen.len() >= published.len());
        subscriber.signal("TERM");
        subscriber.finish();
        let mut received = texts(subscriber);
        received.sort_unstable();
        assert_eq!(received, published, "{:?}", subscriber.all("error"));
    }
    println!("{size} agents, {restarts} restarts, {} messages", published.len());
}
