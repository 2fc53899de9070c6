//! Changes the key of a running group as described in SECURITY.md.

use crate::harness::{Group, assert_contains, end_all, ms};
use std::{thread, time::Duration};

/// Agents read the key file every ten seconds.
const RELOAD: Duration = ms(10_500);
const FLAGS: &str = "--data-dir $NAME --group-key group.key";

#[test]
fn key_rotation_interrupts_nobody() {
    let mut group = Group::new(2);
    group.dir.run("key generate old.key").ok();
    group.dir.run("key generate new.key").ok();
    group.dir.shell("cp old.key group.key");
    (0..2).for_each(|index| group.join(index, FLAGS));
    for (index, keys) in [(0, "old.key new.key"), (1, "new.key old.key"), (0, "new.key")] {
        group.dir.shell(&format!("umask 077; cat {keys} >next.key && mv next.key group.key"));
        thread::sleep(RELOAD);
        // Links are reestablished with the new key.
        end_all([&mut group[index]], "TERM");
        group.join(index, FLAGS);
        (0..2).for_each(|index| drop(group.ok(index, "lock nightly -- true")));
    }
    // An agent with only the old key can no longer join.
    let late = group.agent_line(2, &format!("--group-key old.key --join {}", group.address(0)));
    group.dir.start(&late).wait_text("it has a different key or authority than this node");
    group.stop();
}

#[test]
fn wrong_key_is_not_taken_for_death() {
    let mut group = Group::new(3);
    group.dir.run("key generate group.key").ok();
    group.dir.run("key generate other.key").ok();
    (0..3).for_each(|index| group.join(index, FLAGS));
    group.kill(&[2]);
    let flags = format!("--data-dir $NAME --group-key other.key --join {}", group.address(0));
    let mut agent = group.dir.start(&group.agent_line(2, &flags));
    agent.wait_text("They are running, but refuse the connection: see \"no link to …\" above");
    let refused = group.run(2, "force --dead web1,web2");
    assert_ne!(refused.code, Some(0));
    assert_contains(&refused.stderr, "something answers at");
    // The user can confirm that the answering machine is another one.
    group.ok(2, "force --dead web1,web2 --anyway");
}
