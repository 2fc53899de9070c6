//! `roundelay holds off` prepares a downgrade.

use super::{holders, start_held};
use crate::harness::{Group, is_alive, wait_until};

#[test]
fn running_command_returns_to_an_ordinary_lock() {
    let group = Group::joined(2, "");
    let (mut holder, command) = start_held(&group, 1, "backup", "");
    let mut waiter = group.enqueue(0, 1, "backup -- touch next");
    group.run(0, "holds").prints(0, "holds are on\nthe group stores 1 hold\n");

    let id = group.ok(0, "lock deploy --ttl 1h --detach");
    group.run(0, "holds off").reports(2, "deploy");
    group.ok(0, &format!("unlock deploy {id}"));

    group.run(0, "holds off").prints(0, "can now be downgraded");
    let state = group.json(1, "holds");
    assert!(state["on"] == false && state["count"] == 0, "{state}");
    group.run(1, "status").prints(0, "holds are off");
    group.run(1, "doctor").prints(1, "roundelay holds on");
    group.run(0, "lock deploy --ttl 1h --detach").is_refused("off");
    assert!(is_alive(&command) && !group.dir.join("next").exists());

    holder.release();
    waiter.expect_exit(0);

    group.follow_doctor(1, "holds on");
    group.wait_ok(0, "lock deploy --ttl 1h --detach");
}

#[test]
fn holder_keeps_its_name_and_fence() {
    let mut group = Group::joined(2, "--lease 3s");
    group.observe(2);
    let (mut holder, _) = start_held(&group, 2, "backup", "--every 1h");
    let fence = holders(&group, 0, "backup")[0]["fence"].clone();

    for switch in ["holds off", "holds on"] {
        group.ok(0, switch);
        let is_hold = switch == "holds on";
        wait_until(switch, || holders(&group, 0, "backup")[0]["expires_ms"].is_u64() == is_hold);

        for index in 0..2 {
            let listed = holders(&group, index, "backup");
            assert!(listed[1].is_null() && listed[0]["fence"] == fence, "{switch}: {listed}");
            assert_eq!(listed[0]["member"], "web3");
            group.wait_output(index, "jobs", "running");
        }
    }

    holder.release();
    group.run(0, "lock backup --every 1h -- false").reports(0, "web3 ran it");
}
