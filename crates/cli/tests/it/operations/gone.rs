//! Agents that never return, that are refused, or that return with their history.

use crate::harness::{Group, assert_contains, wait_until, web};

#[test]
fn dead_member_is_listed_until_forgotten() {
    let mut group = Group::joined(3, "");
    group.run(0, "forget web3").reports(1, "the member is running");
    group.kill(&[2]);
    group.wait_view();
    group.run(0, "doctor").prints(1, "roundelay forget web3");
    group.run(0, "status").prints(0, "\ndown: web3 (for ");
    group.follow_doctor(1, "forget");
    for index in [0, 1] {
        group.wait_ok(index, "doctor");
        let status = group.ok(index, "status");
        assert!(!status.contains("web3"), "{status}");
    }
    assert_contains(&group.run(0, "forget web9").stderr, "no member of that name is known");
    group.join(2, "--data-dir $NAME");
    group.stop();
}

#[test]
fn rejected_agent_reports_the_reason() {
    let mut group = Group::new(2);
    (0..2).for_each(|index| group.start(index, "--data-dir $NAME").wait_view_size(1));
    group[1].stop();
    group.dir.run("key generate").ok();
    let other = group.address(0);
    let flags = format!("--data-dir $NAME --join {other} --group-key group.key");
    group.start(1, &flags).wait_view_size(1);
    group.wait_ok(0, "doctor");

    wait_until("the reason", || {
        let ready = web::get(group.ports[1], "/readyz");
        ready.status == 503 && ready.text().contains("alone in a group, because it cannot join")
    });
    let finding = format!("WRONG  {other}: web2 cannot join a group through this address");
    group.run(1, "doctor").prints(1, &finding);
    group.stop();
}

#[test]
fn durable_agent_keeps_its_history() {
    let mut group = Group::joined(1, "--durable");
    group.ok(0, "send one");
    group.ok(0, "send two");
    group.kill(&[0]);
    group.join(0, "--data-dir $NAME --durable");
    assert_eq!(group.ok(0, "send three"), "3\n");
    let order = group.ok(0, "deliveries --from 1 --once");
    let lines: Vec<&str> = order.lines().collect();
    assert!(lines.len() == 3 && lines[0].contains("one") && lines[2].contains("three"), "{order}");
    group.stop();
}

#[test]
fn new_group_starts_new_order() {
    let (mut group, flags) = (Group::new(3), "--join machines.txt");
    group.list(3);
    (0..3).for_each(|index| _ = group.start(index, flags));
    group.wait_view();
    assert_eq!(group.ok(1, "send old"), "1\n");

    // Two members return without data and receive the history from the third one. They do not count
    // as a majority.
    group.kill(&[1, 2]);
    group.start(2, flags);
    group.start(1, flags).wait_for("ready");
    let read = "deliveries --output json --from 1";
    let mut reader = group.spawn(1, read);
    assert_eq!(reader.wait_for("delivered")["text"], "old");

    // Without any remaining member, all three create another group.
    group.kill(&[0]);
    group.start(0, flags);
    group.wait_view();
    reader.finish().reports(1, "a new group has replaced the old one");
    assert_eq!(group.ok(0, "send new"), "1\n");
    assert_eq!(group.spawn(1, read).wait_for("delivered")["text"], "new");
    group.stop();
}
