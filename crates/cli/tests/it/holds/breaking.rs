//! `roundelay unlock --break` stops the holder, wherever it runs.

use super::start_held;
use crate::harness::{Group, Process, assert_contains, is_alive};

#[test]
fn command_on_observer_is_stopped() {
    let mut group = Group::joined(2, "");
    group.observe(2);
    group.run(0, "unlock deploy --break").prints(0, "nobody holds the lock deploy");
    let (mut holder, command) = start_held(&group, 2, "deploy", "--note 'release 2.1'");

    let printed = Process::spawn(group.command(1, "unlock deploy --break").env("USER", "ann"));
    let printed = printed.pipe("").ok();
    assert!(!is_alive(&command), "the lock is free, but its command runs");
    for part in ["held by web3 for ", "\"release 2.1\"", "deploy is free"] {
        assert_contains(&printed, part);
    }

    holder.finish().reports(76, "ann on web2");
    group.ok(0, "lock deploy --try -- true");
}

#[test]
fn detached_hold_blocks_until_it_is_released() {
    let group = Group::joined(2, "");
    let id = group.ok(0, "lock deploy --ttl 1h --detach");
    let unlock = format!("unlock deploy {}", id.trim());

    let printed = Process::spawn(group.command(1, "unlock deploy --break").env("USER", "ann"));
    printed.pipe("").prints(0, "not free yet").prints(0, &unlock);
    group.run(0, "locks").prints(0, "broken by ann");
    group.run(0, &format!("lock deploy --renew {id}")).reports(76, "ann");
    group.run(0, "lock deploy --try -- true").reports(75, "");

    group.ok(1, &unlock);
    group.ok(0, "lock deploy --try -- true");
}
