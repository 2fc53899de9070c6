//! Two of five processes continue after three were lost for good (V9).

use crate::harness::{
    cluster::{ALL, Cluster},
    is_error, retry,
};
use serde_json::Value;

/// The first view after a recovery without quorum.
const FORCED: u64 = 1 << 16;

/// Kills three of five and waits until the others report the lost majority.
fn lose_majority(cluster: &mut Cluster) {
    cluster.kill(&[2, 3, 4]);
    (0..2).for_each(|index| cluster[index].find_quorum("lost"));
}

/// Requests a view without the lost members and returns it, or the error. Until the next heartbeat,
/// a dead member may seem to be running, so the request is repeated.
fn force(cluster: &mut Cluster, index: usize, command: &str) -> Value {
    retry("a final answer", || {
        cluster[index].say(command);
        let answer = cluster[index].wait("an answer", |event| {
            event["event"] == "error" || event["event"] == "view" && event["number"] == FORCED
        });
        (!is_error(&answer, "can reach it")).then_some(answer)
    })
}

/// Sends a text from p1 and returns its position, which both members agree on.
fn send(cluster: &mut Cluster, text: &str) -> u64 {
    cluster[0].say(text);
    let [one, other] = [0, 1].map(|index| cluster[index].find_message(text)["position"].as_u64());
    assert_eq!(one, other);
    one.unwrap()
}

#[test]
fn order_continues_after_force() {
    let mut cluster = Cluster::new(5, "multicast");
    cluster.talk(&ALL, 40);
    let before = send(&mut cluster, "before");
    lose_majority(&mut cluster);
    let refused = force(&mut cluster, 0, "/force p3,p4");
    assert!(is_error(&refused, "not reachable either: p5"), "{refused}");
    force(&mut cluster, 0, "/force p3,p4,p5");
    assert_eq!(cluster.wait_view(&[0, 1]), FORCED);
    for index in [0, 1] {
        assert!(cluster[index].first("loss")["after"].as_u64().unwrap() >= before);
    }
    let after = send(&mut cluster, "after");
    assert!(after > before, "{after} after {before}");

    // A member that returns with its old disk gives way, and joins with its next start.
    cluster.start(&[3]);
    cluster[3].wait_error("After a restart, it joins as a new member");
    cluster[3].expect_exit(1);
    cluster.start(&[3]);
    cluster.wait_view(&[0, 1, 3]);
    assert!(send(&mut cluster, "with p4") > after);

    // The whole new group is killed and restarted with its disks.
    cluster.kill(&[0, 1, 3]);
    cluster.start(&[0, 1, 3]);
    assert!(cluster.wait_view(&[0, 1, 3]) > FORCED);
    assert!(send(&mut cluster, "again") > after);
}

#[test]
fn lock_continues_after_force() {
    let mut cluster = Cluster::new(5, "tokenring --mode rest --lease 1s");
    let before = cluster.lock(4);
    lose_majority(&mut cluster);
    force(&mut cluster, 1, "force p3,p4,p5");
    assert_eq!(cluster.wait_view(&[0, 1]), FORCED);
    let first = cluster.lock(0);
    assert!(first > before && first >> 40 == FORCED - 1, "{first} after {before}");
    cluster[0].say("unlock");
    assert_eq!(cluster.lock(1), first + 1);
}
