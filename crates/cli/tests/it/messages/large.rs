//! Many clients with large messages share the memory of their agent.

use super::agents;
use crate::harness::{Group, Process};

const FILE_BYTES: usize = 16 << 20;

/// Starts subscribers that end with the next message.
fn subscribers(group: &Group, count: usize) -> Vec<Process> {
    group.ok(0, "publish files first");

    let start = |index| {
        let mut subscriber =
            group.spawn(0, &format!("subscribe files --last 1 --count 2 --save inbox{index}"));
        subscriber.line();
        subscriber
    };
    (0..count).map(start).collect()
}

fn publish_file(group: &Group) {
    group.spawn(0, "publish files --file -").pipe(&"x".repeat(FILE_BYTES)).ok();
}

#[test]
fn subscribers_keep_no_copy_each_in_their_agent() {
    let group = agents(1, 0);
    let subscribers = subscribers(&group, 20);

    publish_file(&group);
    for mut subscriber in subscribers {
        subscriber.finish().ok();
    }

    let peak = group[0].memory("VmHWM");
    assert!(peak < 256 << 10, "{peak} KiB");
}

#[test]
fn suspended_subscribers_give_way_and_miss_nothing() {
    let group = agents(1, 0);
    let mut subscribers = subscribers(&group, 5);
    for subscriber in &mut subscribers {
        subscriber.signal("STOP");
    }

    publish_file(&group);
    group.ok(0, "subscribe files --last 1 --count 1 --save late");

    for mut subscriber in subscribers {
        subscriber.signal("CONT");
        subscriber.finish().ok();
    }
}
