//! Members that leave.

use super::*;
use crate::time::Time;

/// Runs the group, and then ends the processes that have left.
fn run_and_exit(group: &mut Group<Idle>, seconds: u64) {
    group.run_secs(seconds);
    for i in 0..4 {
        if group.has_left_group(i) {
            group.kill(i);
        }
    }
}

#[test]
fn members_leave_alone_or_together() {
    let mut one = new_group(3, 1);
    one.command(0, Command::Leave);
    one.run_secs(1);
    assert!(one.has_left_group(0));
    assert_eq!(names(one.chain()[&2]), ["p2", "p3"]);

    let mut all = new_group(3, 1);
    (0..3).for_each(|i| all.command(i, Command::Leave));
    all.run_secs(2);
    assert_eq!([0, 1, 2].map(|i| all.has_left_group(i)), [true; 3]);
}

/// The members that want to stay are cut off while the others leave.
#[test]
fn last_member_waits_for_removed_ones() {
    let mut group = group(4);
    group.split();
    (0..2).for_each(|i| group.command(i, Command::Leave));
    run_and_exit(&mut group, 4);

    for (a, b) in core::mem::take(&mut group.cut) {
        group.input(a, Input::LinkUp(id(b)));
    }
    run_and_exit(&mut group, 10);
    group.run_secs(2);

    assert_eq!((group.machines.len(), group.common_view().unwrap().len()), (2, 2));
}

#[test]
fn last_member_does_not_wait_for_one_that_has_left() {
    let mut group = group(2);
    group.machines.get_mut(&0).unwrap().change.node.await_return(id(1), Time::ZERO);

    for member in [1, 0] {
        group.command(member, Command::Leave);
        run_and_exit(&mut group, 1);
    }
    assert!(group.machines.is_empty());
}

/// One of two members leaves. The other one has promised, and then hears nothing for a while.
#[test]
fn leaver_waits_for_the_next_view() {
    // The shorter patience ends between two repetitions of the other member.
    for patience in [3000 * MS, 150 * MS] {
        let mut group = group(2);
        for machine in group.machines.values_mut() {
            machine.change.node.config.patience = patience;
        }
        group.command(0, Command::Leave);
        group.run_until(|group| group.machines[&1].change.status().wedged);

        group.cut.insert((0, 1));
        run_and_exit(&mut group, 30);
        group.cut.clear();
        run_and_exit(&mut group, 2);

        assert_eq!((group.machines.len(), group.common_view().unwrap().number), (1, 2));
    }
}
