//! Two of five processes continue after three were lost for good (V9).

use crate::process::{
    SOON,
    cluster::{Cluster, is_quorum},
};
use serde_json::Value;
use std::{thread, time::Duration};

const ALL: [usize; 5] = [0, 1, 2, 3, 4];
/// The first view after a recovery without quorum.
const FORCED: u64 = 1 << 16;

/// Waits for an error with these words.
fn wait_error(cluster: &mut Cluster, index: usize, words: &str) {
    cluster.at(index).wait(words, |event| {
        event["event"] == "error" && event["message"].as_str().unwrap().contains(words)
    });
}

/// Kills three of five and waits until the others report the lost majority.
fn down_to_two(cluster: &mut Cluster) {
    cluster.kill(&[2, 3, 4]);
    for index in [0, 1] {
        cluster.at(index).wait("no quorum", |event| is_quorum(event, "lost"));
    }
}

/// Requests a view without the lost members and returns it, or the error. Until the next heartbeat,
/// a dead member may seem to be running, so the request is repeated.
fn force(cluster: &mut Cluster, index: usize, command: &str) -> Value {
    loop {
        cluster.at(index).say(command);
        let answer = cluster.at(index).wait("an answer", |event| {
            event["event"] == "error" || event["event"] == "view" && event["number"] == FORCED
        });
        if !answer["message"].as_str().is_some_and(|error| error.contains("can reach it")) {
            return answer;
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Sends a text from p1 and returns its position, which both members agree on.
fn say(cluster: &mut Cluster, text: &str) -> u64 {
    cluster.at(0).say(text);
    let [one, other] = [0, 1].map(|index| {
        let delivered = cluster.at(index).wait(text, |event| event["text"] == text);
        delivered["position"].as_u64().unwrap()
    });
    assert_eq!(one, other);
    one
}

#[test]
fn order_continues_after_force() {
    let mut cluster = Cluster::new("multicast", 5, &[]);
    cluster.found();
    cluster.talk(&ALL, Duration::from_secs(1), 40);
    let before = say(&mut cluster, "before");
    down_to_two(&mut cluster);
    let refused = force(&mut cluster, 0, "/force p3,p4");
    assert!(refused["message"].as_str().unwrap().contains("not reachable either: p5"), "{refused}");
    force(&mut cluster, 0, "/force p3,p4,p5");
    assert_eq!(cluster.wait_view(&[0, 1], SOON), FORCED);
    for index in [0, 1] {
        assert!(cluster.at(index).first("loss")["after"].as_u64().unwrap() >= before);
    }
    let after = say(&mut cluster, "after");
    assert!(after > before, "{after} after {before}");

    // A member that returns with its old disk gives way, and joins with its next start.
    cluster.start(3);
    wait_error(&mut cluster, 3, "After a restart, it joins as a new member");
    assert_eq!(cluster.at(3).wait_end(SOON).0, Some(1));
    cluster.start(3);
    cluster.wait_view(&[0, 1, 3], SOON);
    assert!(say(&mut cluster, "with p4") > after);

    // The whole new group is killed and restarted with its disks.
    cluster.kill(&[0, 1, 3]);
    cluster.start_all(&[0, 1, 3]);
    assert!(cluster.wait_view(&[0, 1, 3], SOON) > FORCED);
    assert!(say(&mut cluster, "again") > after);
}

#[test]
fn lock_continues_after_force() {
    let mut cluster = Cluster::new("tokenring", 5, &["--mode", "rest", "--lease", "1s"]);
    cluster.found();
    let lock = |cluster: &mut Cluster, index: usize| {
        cluster.at(index).say("lock");
        let acquired = cluster.at(index).wait_for("acquired");
        acquired["fence"].as_u64().unwrap()
    };
    let before = lock(&mut cluster, 4);
    down_to_two(&mut cluster);
    force(&mut cluster, 1, "force p3,p4,p5");
    assert_eq!(cluster.wait_view(&[0, 1], SOON), FORCED);
    let first = lock(&mut cluster, 0);
    assert!(first > before && first >> 40 == FORCED - 1, "{first} after {before}");
    cluster.at(0).say("unlock");
    assert_eq!(lock(&mut cluster, 1), first + 1);
}
