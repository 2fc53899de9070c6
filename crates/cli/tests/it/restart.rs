//! Processes that are killed at the same time and restarted with their disks.

use crate::harness::{
    cluster::{ALL, Cluster, NAMES},
    fence,
    history::{Order, check_order},
    ms,
};

/// Lets every member send a text, and checks the whole order.
fn agree(cluster: &mut Cluster, label: &str) -> Order {
    cluster.exchange(label);
    check_order(cluster)
}

/// Checks that all members report the gap of one loss. Those in the view that began with it also
/// announce the loss. That view lacks any member whose links were not up in time.
fn check_loss(cluster: &mut Cluster) {
    let witness = cluster.current().find(|process| !process.all("loss").is_empty());
    let witness = witness.expect("a member announces the loss");
    let before = witness.events().take_while(|event| event["event"] != "loss");
    let view = before.filter(|event| event["event"] == "view").last().unwrap().clone();
    let end = witness.all("missed").last().unwrap()["to"].clone();

    for (name, process) in NAMES.into_iter().zip(cluster.current()) {
        let is_listed = view["members"].as_array().unwrap().contains(&name.into());
        let gap = *process.all("missed").last().expect("each member reports the gap");
        let losses = process.all("loss");

        assert_eq!(gap["to"], end, "{name}");
        assert_eq!(losses.len(), usize::from(is_listed), "{name} and {view}");
        for loss in losses {
            assert_eq!(gap["from"], loss["after"].as_u64().unwrap() + 1, "{name}");
        }
    }
}

#[test]
fn positions_continue_after_power_loss() {
    let mut cluster = Cluster::new(5, "multicast");
    cluster.talk(&ALL, 80);
    cluster[0].first("delivered");
    let mut last = 0;
    for round in 1..=2 {
        // They are killed under load.
        cluster.kill(&ALL);
        let before = check_order(&cluster);
        let reached = *before.messages.last_key_value().unwrap().0;
        assert!(reached > last, "round {round}: nothing was delivered after {last}");
        last = reached;
        cluster.start(&ALL);
        let view = cluster.wait_view(&ALL);
        let after = agree(&mut cluster, &format!("round{round}"));
        let first_new = after.messages.range(last + 1..).next().unwrap();
        println!("round {round}: {last} before, {} after, in view {view}", first_new.0);
        assert!(!after.losses.is_empty(), "the loss of messages was not reported");
        cluster.talk(&ALL, 40);
    }
    agree(&mut cluster, "end");
    cluster.stop_and_check();
}

#[test]
fn loss_of_majority_is_reported() {
    let mut cluster = Cluster::new(5, "multicast");
    cluster.talk(&ALL, 40);
    cluster.kill(&[3, 4]);
    cluster.start(&[3, 4]);
    cluster.talk(&ALL, 40);
    cluster.wait_view(&ALL);
    let order = agree(&mut cluster, "two");
    assert!(order.losses.is_empty(), "{:?}", order.losses);
    // Every member has all messages, including the members that were killed.
    let all = order.messages.len();
    assert_eq!(*order.messages.last_key_value().unwrap().0, all as u64);
    cluster.current().for_each(|process| assert_eq!(process.all("delivered").len(), all));

    cluster.talk(&ALL, 40);
    cluster[3].wait_count("delivered", all + 1);
    cluster.kill(&[0, 1, 2]);
    cluster.start(&[0, 1, 2]);
    cluster.wait_view(&ALL);
    agree(&mut cluster, "three");
    // Two of five remember, so messages that only the others had are lost.
    check_loss(&mut cluster);
    let kept = cluster[3].first("missed")["from"].as_u64().unwrap() - 1;
    assert!(kept > all as u64, "{kept} and {all}");

    cluster.stop_and_check();
}

#[test]
fn absent_member_reports_the_gap_of_a_loss() {
    let mut cluster = Cluster::new(5, "multicast");
    let sent = agree(&mut cluster, "before").messages.len();

    cluster.kill(&[0, 1, 2]);
    cluster.cut_off(&[3], true);
    cluster.start(&[0, 1, 2]);
    cluster.wait_view(&[0, 1, 2, 4]);

    cluster.heal();
    cluster.wait_view(&ALL);
    agree(&mut cluster, "after");

    check_loss(&mut cluster);
    assert!(cluster[3].all("loss").is_empty());
    for survivor in [3, 4] {
        assert_eq!(cluster[survivor].first("missed")["from"], sent + 1);
    }

    cluster.stop_and_check();
}

#[test]
fn fences_continue_after_power_loss() {
    for mode in ["rest", "circulate"] {
        let mut cluster =
            Cluster::new(5, &format!("tokenring --mode {mode} --hold 5ms --lease 1s"));
        let mut last = 0;
        for round in 1..=3 {
            for index in ALL {
                let next = cluster.lock(index);
                assert!(next > last, "{mode}, round {round}: {next} after {last}");
                last = next;
                // The last member holds the lock when it is killed.
                if index != 4 {
                    cluster[index].say("unlock");
                    cluster[index].wait_for("released");
                }
            }
            cluster.kill(&ALL);
            cluster.start(&ALL);
            let view = cluster.wait_view(&ALL);
            println!("{mode}, round {round}: fences up to {last}, then view {view}");
        }
        // `start` is refused because the ring exists.
        cluster[1].say("start");
        cluster[1].wait_error("already started");
        assert!(cluster.lock(2) > last);
        cluster.stop_and_check();
    }
}

#[test]
fn one_of_two_returns_with_disk() {
    for killed in [0, 1] {
        let mut cluster = Cluster::new(2, "multicast");
        cluster.talk(&[0, 1], 20);
        cluster.kill(&[killed]);
        cluster[1 - killed].listen(ms(500));
        cluster.start(&[killed]);
        cluster.wait_view(&[0, 1]);
        let order = agree(&mut cluster, "end");
        assert!(order.messages.len() > 20, "{}", order.messages.len());
        assert!(order.losses.is_empty(), "the other one remembers everything: {:?}", order.losses);
        cluster.stop_and_check();

        let mut cluster = Cluster::new(2, "tokenring --mode rest --lease 1s");
        let first = cluster.lock(killed);
        cluster[1 - killed].say("lock");
        cluster[killed].listen(ms(100));
        cluster.kill(&[killed]);
        cluster.start(&[killed]);
        let second = fence(&cluster[1 - killed].wait_for("acquired"));
        assert!(second > first, "{second} after {first}");
        cluster.wait_view(&[0, 1]);
        cluster[1 - killed].say("unlock");
        assert!(cluster.lock(killed) > second);
        cluster.stop_and_check();
    }
}
