//! Commands keep their locks through a rolling restart, without a drain.

use crate::harness::{Group, Process, wait_until};
use serde_json::Value;
use std::collections::BTreeSet;

/// The default time to live grows with the lease, and has to outlast a restart on a busy machine.
const FLAGS: &str = "--data-dir $NAME --lease 15s --zone $NAME";
const MEMBER: usize = 1;
const OBSERVER: usize = 3;

/// A command under a lock.
struct Holder {
    agent: usize,
    lock: String,
    command: Process,
}

#[test]
fn commands_keep_their_locks() {
    let mut group = Group::new(4);
    (0..3).for_each(|index| group.join(index, FLAGS));
    start(&mut group, OBSERVER);

    let mut holders = [MEMBER, OBSERVER].map(|agent| hold(&group, agent));
    let detached = group.ok(OBSERVER, "lock deploy --ttl 1h --detach");

    for index in [0, OBSERVER, MEMBER, 2] {
        group.remove(index).stop();
        start(&mut group, index);
        assert_same_zones(&group);
        for holder in &mut holders {
            assert_held(&group, index, holder);
        }
    }

    group.ok(0, &format!("lock deploy --renew {detached}"));
    group.ok(0, &format!("unlock deploy {detached}"));

    // A hold that its new agent had not continued would block its lock for over half a minute.
    for Holder { lock, mut command, .. } in holders {
        command.release();
        assert_eq!(command.finish().stderr, "");
        group.ok(0, &format!("lock {lock} --timeout 10s -- true"));
    }
    group.stop();
}

/// Starts an agent, and waits until it works.
fn start(group: &mut Group, index: usize) {
    if index == OBSERVER {
        group.start(index, &format!("{FLAGS} --observer --join {}", group.address(0)));
    } else {
        group.start(index, FLAGS).wait_view_size(3);
    }
    group.wait_ok(index, "lock probe -- true");
}

fn hold(group: &Group, agent: usize) -> Holder {
    let lock = format!("service-{agent}");
    let command = group.hold(agent, &lock);

    wait_until("a hold", || {
        group.json(0, &format!("locks {lock}"))["locks"][0]["holders"][0]["expires_ms"].is_u64()
    });
    Holder { agent, lock, command }
}

/// Checks that a command runs, and that the agent at this index does not grant its lock.
fn assert_held(group: &Group, index: usize, Holder { agent, lock, command }: &mut Holder) {
    let refusal = format!("held by {}", Group::name(*agent));
    group.wait_report(index, &format!("lock {lock} --try -- true"), 75, &refusal);
    assert!(command.is_running(), "{:?}", command.finish());
}

/// Checks that the members read the same zones in their view.
fn assert_same_zones(group: &Group) {
    let zones = |index| {
        let listed = group.json(index, "members");
        let zone = |it: &Value| Some(it["zone"].as_str()?.to_owned());
        listed["members"].as_array().unwrap().iter().filter_map(zone).collect::<BTreeSet<_>>()
    };

    wait_until("the same zones", || {
        let first = zones(0);
        !first.is_empty() && zones(1) == first && zones(2) == first
    });
}
