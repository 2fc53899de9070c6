//! Real processes with proxies between them that block messages in one or both directions, as if
//! the network lost them.

use crate::harness::{
    Dir, assert_within,
    cluster::{ALL, Cluster, NAMES},
    fence,
    history::check_order,
    ms, retry, secs,
};
use serde_json::Value;
use std::time::{Duration, Instant};

/// The time limit for the reaction to a partition, which takes three to six seconds on an idle machine.
const REACTION_MAX: Duration = secs(15);

fn delivered(cluster: &mut Cluster, index: usize) -> usize {
    cluster[index].drain();
    cluster[index].all("delivered").len()
}

/// Lets every member send a text, and checks that all have delivered the whole order.
fn agree(cluster: &mut Cluster, label: &str) {
    cluster.exchange(label);
    let order = check_order(cluster);
    assert!(order.losses.is_empty(), "{:?}", order.losses);
    // All members ran all the time, so nobody may miss a message.
    for process in cluster.current() {
        assert_eq!(process.all("missed"), Vec::<&Value>::new());
        assert_eq!(process.all("delivered").len(), order.messages.len());
    }
}

#[test]
fn minority_delivers_nothing() {
    let mut cluster = Cluster::new(5, "multicast");
    cluster.talk(&ALL, 40);
    let cut = Instant::now();
    cluster.cut_off(&[3, 4], false);
    (3..5).for_each(|index| cluster[index].find_quorum("lost"));
    println!("the minority reports the lost quorum after {:?}", cut.elapsed());
    cluster.wait_view(&[0, 1, 2]);
    assert_within("the new view of the majority", cut.elapsed(), REACTION_MAX);
    let counts = ALL.map(|index| delivered(&mut cluster, index));
    cluster.talk(&ALL, 80);
    (0..3).for_each(|index| cluster[index].wait_count("delivered", counts[index] + 3 * 80));
    for index in [3, 4] {
        assert_eq!(delivered(&mut cluster, index), counts[index], "{index} has no majority");
        assert_eq!(cluster[index].all("view").len(), 1);
    }
    // `status` names the missing majority, and the member that delays the messages.
    let listen = cluster[3].first("ready")["listen"].as_str().unwrap().to_owned();
    let status = Dir::new().run(&format!("status --agent {listen} --output json")).json();
    assert_eq!(status["quorum"], false, "{status}");
    let wait = &status["order_wait"];
    assert!(["p1", "p2", "p3"].contains(&wait["member"].as_str().unwrap()), "{status}");
    assert!(wait["waited_ms"].as_u64() > Some(1000), "{status}");
    cluster[3].say("/queue");
    let queue = cluster[3].wait_for("queue");
    assert!(["p1", "p2", "p3"].contains(&queue["waiting_for"].as_str().unwrap()), "{queue}");
    assert!(queue["waited_ms"].as_f64() > Some(1000.0), "{queue}");
    let healed = Instant::now();
    cluster.heal();
    cluster.wait_view(&ALL);
    println!("all five are one group again after {:?}", healed.elapsed());
    (3..5).for_each(|index| cluster[index].find_quorum("regained"));
    agree(&mut cluster, "end");
    // Messages that were sent without a majority were delivered later or reported as lost.
    for index in [3, 4] {
        let process = &cluster[index];
        let own = process.all("delivered").into_iter().filter(|m| m["sender"] == NAMES[index]);
        let refused = process.all("error").len();
        assert_eq!((own.count() + refused) as u64, cluster.sent + 1, "{refused} were refused");
    }
    cluster.stop_and_check();
}

#[test]
fn minority_grants_nothing() {
    cut_off_holder(false);
}

/// With closed connections, the members notice the partition long before the lease expires.
#[test]
fn minority_grants_nothing_after_close() {
    cut_off_holder(true);
}

fn cut_off_holder(closes: bool) {
    let mut cluster = Cluster::new(5, "tokenring --mode rest --lease 3s");
    let first = cluster.lock(3);
    cluster[0].say("lock");
    cluster.listen(ms(300));
    let cut = Instant::now();
    cluster.cut_off(&[3, 4], closes);
    assert_eq!(fence(&cluster[3].wait_for("lost")), first);
    println!("the holder knows after {:?}", cut.elapsed());
    let second = fence(&cluster[0].wait_for("acquired"));
    let took = cluster[0].seen.last().unwrap().0 - cut;
    assert_within("the grant on the other side", took, REACTION_MAX);
    assert!(second > first, "{second} after {first}");
    assert!(took > secs(3), "{took:?}: the lease was running");
    // No lease remains on this side.
    for index in [4, 3] {
        cluster[index].say("lock");
    }
    (3..5).for_each(|index| cluster[index].find_quorum("lost"));
    cluster[0].say("unlock\nlock\nunlock");
    cluster.listen(secs(2));
    assert_eq!(cluster[3].all("acquired").len(), 1, "granted without a majority");
    assert_eq!(cluster[4].all("acquired").len(), 0, "granted without a majority");
    cluster.heal();
    // Both still wait, and get the lock one after the other.
    let new_grant = |cluster: &mut Cluster, index: usize| {
        cluster[index].drain();
        cluster[index].all("acquired").pop().map(fence).filter(|fence| *fence != first)
    };
    let (holder, third) = retry("a grant", || {
        [3, 4].into_iter().find_map(|index| Some((index, new_grant(&mut cluster, index)?)))
    });
    let waiter = if holder == 3 { 4 } else { 3 };
    // Long enough for the other member to acquire the lock if exclusion failed.
    cluster.listen(ms(200));
    assert_eq!(new_grant(&mut cluster, waiter), None);
    cluster[holder].say("unlock");
    let fourth = fence(&cluster[waiter].wait_for("acquired"));
    assert!(second < third && third < fourth, "{second}, {third}, {fourth}");
    cluster.wait_view(&ALL);
    cluster.stop_and_check();
}

#[test]
fn mute_member_is_left_out() {
    let mut cluster = Cluster::new(5, "multicast");
    cluster.talk(&ALL, 20);
    // Nothing that p5 sends arrives.
    (0..4).for_each(|other| cluster.net.cut(4, other, true));
    cluster.wait_view(&[0, 1, 2, 3]);
    cluster.listen(secs(1));
    let before = delivered(&mut cluster, 4);
    cluster.talk(&ALL, 40);
    assert_eq!(delivered(&mut cluster, 4), before, "p5 is not in the group");
    cluster.heal();
    cluster.wait_view(&ALL);
    agree(&mut cluster, "one");

    // One direction of one link fails: one of its two members must leave the view.
    let cut = Instant::now();
    cluster.net.cut(0, 1, true);
    cluster.wait_view(&[0, 2, 3, 4]);
    assert_within("the view without the failed link", cut.elapsed(), secs(30));
    cluster.talk(&[0, 2, 3, 4], 40);
    cluster.heal();
    cluster.wait_view(&ALL);
    agree(&mut cluster, "two");
    cluster.stop_and_check();
}
