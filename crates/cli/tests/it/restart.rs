//! Processes that are killed at the same time and restarted with their disks.

use crate::process::{
    SOON,
    cluster::{Cluster, NAMES},
    history::{Order, check_order},
};
use serde_json::Value;
use std::{thread, time::Duration};

const ALL: [usize; 5] = [0, 1, 2, 3, 4];

fn fence(acquired: &Value) -> u64 {
    acquired["fence"].as_u64().unwrap()
}

/// Lets each member send a final text, waits until all have delivered all of them, and checks the
/// whole order.
fn agree(cluster: &mut Cluster, members: &[usize], word: &str) -> Order {
    for index in members {
        let text = format!("{}.{word}.1", NAMES[*index]);
        cluster.at(*index).say(&text);
    }
    for reader in members {
        for sender in members {
            let text = format!("{}.{word}.1", NAMES[*sender]);
            cluster.at(*reader).read_until(&text, |process| {
                process.seen.iter().any(|(_, event)| event["text"] == text)
            });
        }
    }
    check_order(cluster)
}

#[test]
fn positions_continue_after_power_loss() {
    let mut cluster = Cluster::new("multicast", 5, &[]);
    cluster.found();
    cluster.talk(&ALL, Duration::from_secs(2), 40);
    let mut last = 0;
    for round in 1..=2 {
        // They are killed under load.
        cluster.kill(&ALL);
        let before = check_order(&cluster);
        let reached = *before.messages.last_key_value().unwrap().0;
        assert!(reached > last, "round {round}: nothing was delivered after {last}");
        last = reached;
        cluster.start_all(&ALL);
        let view = cluster.wait_view(&ALL, SOON);
        let after = agree(&mut cluster, &ALL, &format!("round{round}"));
        let first_new = after.messages.range(last + 1..).next().unwrap();
        println!("round {round}: {last} before, {} after, in view {view}", first_new.0);
        // All members have lost the messages and have reported it.
        for index in ALL {
            let losses: Vec<&Value> = cluster.lives[index].last().unwrap().all("loss");
            println!("round {round}: {} has read {losses:?}", NAMES[index]);
        }
        assert!(!after.losses.is_empty(), "a loss that nobody announces");
        cluster.talk(&ALL, Duration::from_secs(1), 40);
    }
    agree(&mut cluster, &ALL, "end");
    cluster.leave();
}

#[test]
fn loss_of_majority_is_reported() {
    let mut cluster = Cluster::new("multicast", 5, &[]);
    cluster.found();
    cluster.talk(&ALL, Duration::from_secs(1), 40);
    cluster.kill(&[3, 4]);
    cluster.start_all(&[3, 4]);
    cluster.talk(&ALL, Duration::from_secs(1), 40);
    cluster.wait_view(&ALL, SOON);
    let order = agree(&mut cluster, &ALL, "two");
    assert!(order.losses.is_empty(), "{:?}", order.losses);
    // Everything, also at members that were killed.
    let all = order.messages.len();
    assert_eq!(*order.messages.last_key_value().unwrap().0, all as u64);
    cluster.latest().for_each(|process| assert_eq!(process.all("delivered").len(), all));

    cluster.talk(&ALL, Duration::from_secs(1), 40);
    cluster.kill(&[0, 1, 2]);
    cluster.start_all(&[0, 1, 2]);
    cluster.wait_view(&ALL, SOON);
    let order = agree(&mut cluster, &ALL, "three");
    // Two of five remember, so messages that only the others had are lost.
    for process in cluster.latest() {
        assert_eq!(process.all("loss").len(), 1);
    }
    let kept = cluster.at(3).all("loss")[0]["after"].as_u64().unwrap();
    assert!(kept > all as u64, "{kept} and {all}");
    println!("after {kept} messages may be lost, and {:?} are announced", order.losses);
    cluster.leave();
}

#[test]
fn fences_continue_after_power_loss() {
    for mode in ["rest", "circulate"] {
        let more = ["--mode", mode, "--hold", "5ms", "--lease", "1s"];
        let mut cluster = Cluster::new("tokenring", 5, &more);
        cluster.found();
        let mut last = 0;
        for round in 1..=3 {
            for index in ALL {
                let process = cluster.at(index);
                process.say("lock");
                let next = fence(&process.wait_for("acquired"));
                assert!(next > last, "{mode}, round {round}: {next} after {last}");
                last = next;
                // The last member holds the lock when it is killed.
                if index != 4 {
                    process.say("unlock");
                    process.wait_for("released");
                }
            }
            cluster.kill(&ALL);
            cluster.start_all(&ALL);
            let view = cluster.wait_view(&ALL, SOON);
            println!("{mode}, round {round}: fences up to {last}, then view {view}");
        }
        // `start` is refused because the ring exists.
        cluster.at(1).say("start");
        cluster.at(1).wait("a refusal", |event| {
            let message = event["message"].as_str().unwrap_or_default();
            event["event"] == "error" && message.contains("already started")
        });
        cluster.at(2).say("lock");
        assert!(fence(&cluster.at(2).wait_for("acquired")) > last);
        cluster.leave();
    }
}

#[test]
fn one_of_two_returns_with_disk() {
    for killed in [0, 1] {
        let mut cluster = Cluster::new("multicast", 2, &[]);
        cluster.found();
        cluster.talk(&[0, 1], Duration::from_millis(500), 40);
        cluster.kill(&[killed]);
        cluster.at(1 - killed).listen(Duration::from_millis(500));
        cluster.start(killed);
        cluster.wait_view(&[0, 1], SOON);
        let order = agree(&mut cluster, &[0, 1], "end");
        assert!(order.messages.len() > 20, "{}", order.messages.len());
        assert!(order.losses.is_empty(), "the other one remembers everything: {:?}", order.losses);
        cluster.leave();

        let mut cluster = Cluster::new("tokenring", 2, &["--mode", "rest", "--lease", "1s"]);
        cluster.found();
        cluster.at(killed).say("lock");
        let first = fence(&cluster.at(killed).wait_for("acquired"));
        cluster.at(1 - killed).say("lock");
        thread::sleep(Duration::from_millis(100));
        cluster.kill(&[killed]);
        cluster.start(killed);
        let second = fence(&cluster.at(1 - killed).wait_for("acquired"));
        assert!(second > first, "{second} after {first}");
        cluster.wait_view(&[0, 1], SOON);
        cluster.at(1 - killed).say("unlock");
        cluster.at(killed).say("lock");
        assert!(fence(&cluster.at(killed).wait_for("acquired")) > second);
        cluster.leave();
    }
}
