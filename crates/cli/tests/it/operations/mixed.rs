//! Holds beside the programs of 0.1.0 and 0.1.1, which know none.

use crate::{
    harness::{Group, PROGRAM, Process, wait_until},
    released::older_programs,
};

const FLAGS: &str = "--data-dir $NAME --lease 3s";

fn wait_holds(group: &Group, count: usize) {
    let line = format!("\nroundelay_holds {count}\n");
    wait_until(&line, || group.get(0, "/metrics").contains(&line));
}

/// Starts an agent of another version. The commands stay those of this version.
fn join_with(group: &mut Group, index: usize, program: &str) {
    group.program = program.into();
    group.join(index, FLAGS);
    group.program = PROGRAM.into();
}

/// Checks that a command runs, and that the agent at this index does not grant its lock.
fn assert_guarded(group: &Group, index: usize, command: &mut Process) {
    assert_eq!(group.run(index, "lock leader --timeout 1s -- echo granted").stdout, "");
    assert!(command.is_running(), "{:?}", command.finish());
}

#[test]
#[ignore = "needs the programs of 0.1.0 and 0.1.1 (make ci-full)"]
fn older_release_delays_holds() {
    for released in older_programs() {
        println!("{released}");
        let mut group = Group::new(3);
        (0..2).for_each(|index| group.join(index, FLAGS));
        let mut command = group.hold(1, "leader");
        wait_holds(&group, 1);

        // The command returns to an ordinary lock, so that the earlier version can join.
        join_with(&mut group, 2, &released);
        wait_holds(&group, 0);
        assert_guarded(&group, 2, &mut command);

        for line in
            ["lock x --ttl 1m --detach", "lock x --note hello -- true", "unlock leader --break"]
        {
            group.run(0, line).reports(2, "web3");
            group.run(2, line).reports(2, "web3");
        }

        // After the upgrade, the same command outlives its agent.
        group.remove(2).stop();
        group.join(2, FLAGS);
        wait_holds(&group, 1);
        group.remove(1).stop();
        group.join(1, FLAGS);
        assert_guarded(&group, 2, &mut command);
        command.release();
    }
}

#[test]
#[ignore = "needs the programs of 0.1.0 and 0.1.1 (make ci-full)"]
fn older_release_needs_holds_off() {
    for released in older_programs() {
        println!("{released}");
        let mut group = Group::new(3);
        (0..3).for_each(|index| group.join(index, FLAGS));
        let mut command = group.hold(1, "leader");
        let detached = group.ok(0, "lock deploy --ttl 1h --detach");
        wait_holds(&group, 2);

        // The earlier version would ignore the holds in this directory.
        group.remove(2).stop();
        let refused = group.dir.start_other(&released, &group.agent_line(2, FLAGS)).pipe("");
        assert!(
            refused.code != Some(0) && refused.stderr.contains("was written by version"),
            "{refused:?}"
        );
        group.join(2, FLAGS);

        group.run(0, "holds off").reports(2, "deploy");
        group.ok(0, &format!("unlock deploy {}", detached.trim()));
        group.ok(0, "holds off");

        for index in [2, 0] {
            group.remove(index).stop();
            join_with(&mut group, index, &released);
            assert_guarded(&group, index, &mut command);
        }
        command.release();
    }
}
