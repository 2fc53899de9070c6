//! Subscribers continue where they stopped.

use super::{Fleet, end, numbers, size, texts, until};
use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::Rng;
use std::{
    thread,
    time::{Duration, Instant},
};

#[test]
fn commands_survive_a_restart_of_the_agent() {
    let mut fleet = Fleet::new(1, 1);
    let say = |fleet: &Fleet, text| ["publish news", "send"].map(|line| fleet.ok(0, line, text));
    let lines = ["subscribe news --fifo --since 1h", "deliveries --from 1"];
    let mut readers = lines.map(|line| fleet.listen(1, line));
    say(&fleet, "one");
    for reader in &mut readers {
        reader.read_until("one", |reader| texts(reader) == ["one"]);
    }
    end(&mut fleet.agents[1], "KILL");
    say(&fleet, "two");
    fleet.restart(1);
    say(&fleet, "three");
    for reader in &mut readers {
        reader.read_until("three", |reader| texts(reader).contains(&"three"));
        assert_eq!(texts(reader), ["one", "two", "three"]);
    }
}

#[test]
fn name_continues_within_a_batch() {
    let fleet = Fleet::new(1, 0);
    for (write, read) in
        [("publish news", "subscribe news --as a --last 5"), ("send", "deliveries --as b --from 2")]
    {
        fleet.ok(0, write, &numbers(6));
        for expected in ["23\n", "45\n"] {
            assert_eq!(fleet.ok(0, &format!("{read} --raw --count 2"), ""), expected);
        }
    }
}

#[test]
fn name_follows_the_order_of_a_new_group() {
    let mut fleet = Fleet::new(1, 0);
    fleet.ok(0, "send old", "");
    assert_eq!(fleet.ok(0, "deliveries --as a --from 1 --count 1 --raw", ""), "old\n");
    end(&mut fleet.agents[0], "KILL");
    std::fs::remove_dir_all(fleet.dir.path().join("web0")).unwrap();
    fleet.restart(0);
    fleet.ok(0, "send new", "");
    let ended = fleet.run(0, "deliveries --as a --count 1 --raw", "");
    assert!(ended.stdout == "new\n" && ended.stderr.contains("a new group"), "{}", ended.stderr);
}

#[test]
fn misuse_of_a_name_is_refused() {
    let fleet = Fleet::new(1, 0);
    let path = "state/subscriptions/web0/a.json";
    let mut first = fleet.listen(0, "subscribe news --as a");
    until("the place", || !fleet.read(path).is_empty());
    fleet.refuses("subscribe news --as a", "another process uses");
    assert_eq!(end(&mut first, "TERM"), Some(0));
    fleet.refuses("subscribe other --as a", "belongs to `roundelay subscribe 'news'`");
    fleet.dir.write(path, "{");
    fleet.refuses("subscribe news --as a", "is damaged");
    assert_eq!(fleet.read(path), "{");
}

/// A fifth of the agents is killed again and again, half of the time with their subscribers stopped, too.
///
/// ```text
/// AGENTS=50 RESTART_SECONDS=60 cargo test --workspace --test it -- every_subscriber --nocapture
/// ```
#[test]
fn every_subscriber_gets_each_message_once() {
    let agents = size("AGENTS", 4);
    let members = if agents < 10 { 1 } else { 5 };
    let restarting = agents.div_ceil(5);
    // The last members and the first observers restart. The others publish.
    let first = members / 2 + 1;
    let stable: Vec<usize> = (0..first).chain(first + restarting..agents).collect();
    let mut fleet = Fleet::new(members, agents - members);
    let subscribe = |fleet: &Fleet, index| fleet.listen(index, "subscribe deploys --as deployer");
    let mut subscribers: Vec<_> = (0..agents).map(|index| subscribe(&fleet, index)).collect();
    for index in 0..agents {
        let path = format!("state/subscriptions/web{index}/deployer.json");
        until("the place", || !fleet.read(&path).is_empty());
    }
    let (mut rng, mut published, mut restarts) = (Rng::seed_from_u64(1), Vec::new(), 0);
    let deadline = Instant::now() + Duration::from_secs(size("RESTART_SECONDS", 0) as u64);
    while restarts < 4 || Instant::now() < deadline {
        let index = first + rng.next_u32() as usize % restarting;
        let mut publish = |fleet: &Fleet| {
            let text = format!("{:05}", published.len());
            fleet.ok(stable[rng.next_u32() as usize % stable.len()], "publish deploys", &text);
            published.push(text);
        };
        publish(&fleet);
        end(&mut fleet.agents[index], "KILL");
        if restarts % 2 == 0 {
            end(&mut subscribers[index], "TERM");
            let seen = std::mem::take(&mut subscribers[index].seen);
            subscribers[index] = subscribe(&fleet, index);
            subscribers[index].seen = seen;
        }
        publish(&fleet);
        fleet.restart(index);
        restarts += 1;
        thread::sleep(Duration::from_millis(rng.next_u64() % 400));
    }
    for subscriber in &mut subscribers {
        subscriber.read_until("all messages", |it| it.seen.len() >= published.len());
        end(subscriber, "TERM");
        let mut received = texts(subscriber);
        received.sort_unstable();
        assert_eq!(received, published, "{:?}", subscriber.all("error"));
    }
    println!("{agents} agents, {restarts} restarts, {} messages", published.len());
}
