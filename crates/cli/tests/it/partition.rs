//! Real processes with relays between them that block messages in one or both directions, as if the
//! network lost them.

use crate::process::{
    Dir, Process, SOON,
    cluster::{Cluster, NAMES, is_quorum},
    history::check_order,
    run,
};
use serde_json::Value;
use std::{
    thread,
    time::{Duration, Instant},
};

const ALL: [usize; 5] = [0, 1, 2, 3, 4];

fn fence(acquired: &Value) -> u64 {
    acquired["fence"].as_u64().unwrap()
}

fn delivered(process: &mut Process) -> usize {
    process.drain();
    process.all("delivered").len()
}

/// Waits until a member has delivered this text.
fn wait_text(process: &mut Process, text: &str) {
    process.read_until(text, |process| {
        process.seen.iter().rev().any(|(_, event)| event["text"] == text)
    });
}

/// Lets every member send a text, until all have delivered one from each.
fn agree(cluster: &mut Cluster, word: &str) {
    for (index, name) in NAMES.iter().enumerate() {
        cluster.at(index).say(&format!("{name}.{word}.1"));
    }
    for reader in ALL {
        for name in NAMES {
            wait_text(cluster.at(reader), &format!("{name}.{word}.1"));
        }
    }
    let order = check_order(cluster);
    assert!(order.losses.is_empty(), "{:?}", order.losses);
    // All members ran all the time, so nobody may miss a message.
    for process in cluster.latest() {
        assert_eq!(process.all("missed"), Vec::<&Value>::new());
        assert_eq!(process.all("delivered").len(), order.messages.len());
    }
}

#[test]
fn minority_delivers_nothing() {
    let mut cluster = Cluster::new("multicast", 5, &[]);
    cluster.found();
    cluster.talk(&ALL, Duration::from_secs(1), 40);
    let cut = Instant::now();
    cluster.cut_off(&[3, 4], false);
    for index in [3, 4] {
        cluster.at(index).wait("no majority", |event| is_quorum(event, "lost"));
    }
    println!("two of five say after {:?} that they are too few", cut.elapsed());
    cluster.wait_view(&[0, 1, 2], SOON);
    println!("three of five go on after {:?}", cut.elapsed());
    let counts = ALL.map(|index| delivered(cluster.at(index)));
    cluster.talk(&ALL, Duration::from_secs(2), 20);
    for index in ALL {
        let now = delivered(cluster.at(index));
        if index < 3 {
            assert!(now > counts[index] + 60, "{} of three: {now} messages", NAMES[index]);
        } else {
            assert_eq!(now, counts[index], "{} has no majority", NAMES[index]);
            assert_eq!(cluster.at(index).all("view").len(), 1);
        }
    }
    // `status` names the missing majority, and the member that delays the messages.
    let listen = cluster.at(3).first("ready")["listen"].as_str().unwrap().to_owned();
    let status = run(&Dir::new(), &["status", "--agent", &listen, "--output", "json"], "");
    let status: Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status["quorum"], false, "{status}");
    let wait = &status["order_wait"];
    assert!(["p1", "p2", "p3"].contains(&wait["member"].as_str().unwrap()), "{status}");
    assert!(wait["waited_ms"].as_u64() > Some(1000), "{status}");
    cluster.at(3).say("/queue");
    let queue = cluster.at(3).wait_for("queue");
    assert!(["p1", "p2", "p3"].contains(&queue["waiting_for"].as_str().unwrap()), "{queue}");
    assert!(queue["waited_ms"].as_f64() > Some(1000.0), "{queue}");
    let healed = Instant::now();
    cluster.heal();
    cluster.wait_view(&ALL, SOON);
    println!("all five are one group again after {:?}", healed.elapsed());
    for index in [3, 4] {
        cluster.at(index).read_until("a majority", |process| {
            process.seen.iter().any(|(_, event)| is_quorum(event, "regained"))
        });
    }
    agree(&mut cluster, "end");
    // Messages that were sent without a majority were delivered later or reported as lost.
    let said = cluster.said;
    for index in [3, 4] {
        let process = cluster.at(index);
        let own = process.all("delivered").into_iter().filter(|m| m["sender"] == NAMES[index]);
        let refused = process.all("error").len();
        assert_eq!(
            (own.count() + refused) as u64,
            said + 1,
            "{refused} of {} refused",
            NAMES[index]
        );
    }
    cluster.leave();
}

#[test]
fn minority_grants_nothing() {
    // The others notice the partition when the lease expires, or much earlier if connections are
    // closed.
    [false, true].into_iter().for_each(a_holder_is_cut_off);
}

fn a_holder_is_cut_off(closes: bool) {
    let more = ["--mode", "rest", "--lease", "1s"];
    let mut cluster = Cluster::new("tokenring", 5, &more);
    cluster.found();
    cluster.at(3).say("lock");
    let first = fence(&cluster.at(3).wait_for("acquired"));
    cluster.at(0).say("lock");
    cluster.listen(Duration::from_millis(300));
    let cut = Instant::now();
    cluster.cut_off(&[3, 4], closes);
    assert_eq!(fence(&cluster.at(3).wait_for("lost")), first);
    println!("the holder knows after {:?}", cut.elapsed());
    let second = fence(&cluster.at(0).wait_for("acquired"));
    let took = cluster.at(0).seen.last().unwrap().0 - cut;
    println!("the lock is granted on the other side after {took:?}");
    assert!(second > first, "{second} after {first}");
    assert!(took > Duration::from_secs(1), "{took:?}: the lease was running");
    // No lease remains on this side.
    for index in [4, 3] {
        cluster.at(index).say("lock");
    }
    for index in [3, 4] {
        cluster.at(index).read_until("no majority", |process| {
            process.seen.iter().any(|(_, event)| is_quorum(event, "lost"))
        });
    }
    cluster.at(0).say("unlock\nlock\nunlock");
    cluster.listen(Duration::from_secs(2));
    assert_eq!(cluster.at(3).all("acquired").len(), 1, "granted without a majority");
    assert_eq!(cluster.at(4).all("acquired").len(), 0, "granted without a majority");
    cluster.heal();
    // Both still wait and get the lock one after the other. The first one releases it at the end.
    let mut holders: Vec<(u64, usize)> = Vec::new();
    let (mut until, mut gives_back) = (None, false);
    let deadline = Instant::now() + SOON;
    while holders.len() < 2 {
        assert!(Instant::now() < deadline, "only {holders:?} have had the lock");
        for index in [3, 4] {
            let process = cluster.at(index);
            while let Some(event) = process.poll() {
                if event["event"] == "acquired" {
                    assert!(holders.is_empty() || gives_back, "{event} with {holders:?}");
                    holders.push((fence(&event), index));
                }
            }
        }
        if let [(_, only)] = holders[..]
            && !gives_back
        {
            // Long enough for the other member to acquire the lock if exclusion failed.
            until.get_or_insert(Instant::now() + Duration::from_millis(200));
            if until < Some(Instant::now()) {
                gives_back = true;
                cluster.at(only).say("unlock");
            }
        }
        thread::sleep(Duration::from_millis(1));
    }
    assert!(second < holders[0].0 && holders[0].0 < holders[1].0, "{second}, {holders:?}");
    cluster.wait_view(&ALL, SOON);
    cluster.leave();
}

#[test]
fn mute_member_is_left_out() {
    let mut cluster = Cluster::new("multicast", 5, &[]);
    cluster.found();
    cluster.talk(&ALL, Duration::from_millis(500), 40);
    // Nothing that p5 sends arrives.
    (0..4).for_each(|other| cluster.net.cut(4, other, true));
    cluster.wait_view(&[0, 1, 2, 3], SOON);
    cluster.listen(Duration::from_secs(1));
    let before = delivered(cluster.at(4));
    cluster.talk(&ALL, Duration::from_secs(1), 20);
    assert_eq!(delivered(cluster.at(4)), before, "p5 is not in the group");
    cluster.heal();
    cluster.wait_view(&ALL, SOON);
    agree(&mut cluster, "one");

    // One direction of one link fails: one of its two members must leave the view.
    cluster.net.cut(0, 1, true);
    let limit = Duration::from_secs(30);
    cluster.wait_view(&[0, 2, 3, 4], limit);
    cluster.talk(&[0, 2, 3, 4], Duration::from_secs(1), 20);
    cluster.heal();
    cluster.wait_view(&ALL, SOON);
    agree(&mut cluster, "two");
    cluster.leave();
}
