//! A group splits while one agent is suspended, and becomes one again (V12).

use crate::harness::{Group, assert_contains, wait_until};
use std::fs;

/// Takes a lock in the younger branch and resumes the older one. Returns the event in which the
/// younger one reports that it gave way.
fn reunite(group: &mut Group, older: usize, younger: usize) -> String {
    let mut holder = group.spawn(younger, "lock l -- sh -c echo $ROUNDELAY_FENCE; exec sleep 100");
    let before: u64 = holder.line().parse().unwrap();
    group[older].signal("CONT");
    assert_ne!(holder.exit_code(), Some(0));
    let report = group[younger].wait_text("gave way");
    group[younger].wait_view_size(2);
    assert!(group.fence(younger, "l") > before);
    report
}

#[test]
fn mistaken_force_is_undone() {
    let mut group = Group::new(2);
    group.list(2);
    (0..2).for_each(|index| _ = group.start(index, "--lease 1s --join machines.txt"));
    group.wait_view();
    group[0].signal("STOP");
    group[1].wait_for("quorum");
    wait_until("the recovery", || group.run(1, "force --dead web1 --anyway").code == Some(0));
    group[1].drain();
    reunite(&mut group, 0, 1);
}

#[test]
fn old_copy_gives_way_and_keeps_its_data() {
    let flags = "--lease 1s --data-dir $NAME --durable=false";
    let mut group = Group::new(2);
    let (record, backup) = (group.dir.join("web1/view.redb"), group.dir.join("backup"));
    group.join(0, flags);
    group.stop();
    fs::copy(&record, &backup).unwrap();
    (0..2).for_each(|index| group.join(index, flags));
    group.ok(1, "send kept");
    group.remove(0).stop();
    group.wait_view();

    group[1].signal("STOP");
    fs::copy(&backup, &record).unwrap();
    // This file would reveal that the record is old. In a copy of the whole directory, it is just as old.
    fs::remove_file(group.dir.join("web1/writes")).unwrap();
    let durable = format!("--lease 1s --data-dir $NAME --join {}", group.address(1));
    group.start(0, &durable).wait_view_size(1);
    group.ok(0, "send void");
    assert_contains(&reunite(&mut group, 1, 0), "web1/set-aside-1");
    let order = |group: &Group| {
        group.ok(0, "send later");
        group.run(0, "deliveries --from 1 --once").stdout
    };
    let merged = order(&group);
    assert!(merged.contains("kept") && !merged.contains("void"), "{merged}");

    group.kill(&[0, 1]);
    group.join(0, "--lease 1s --durable --data-dir web1/set-aside-1");
    assert_contains(&order(&group), "void");
}
