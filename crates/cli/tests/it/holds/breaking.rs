//! `roundelay unlock --break` stops the holder, wherever it runs.

use super::{holders, start_again, start_held};
use crate::harness::{Group, Process, assert_contains, is_alive, retry};
use roundelay_client::boot;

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
    for index in [1, 2] {
        group[index].wait_stderr("web3 lost the lock deploy (fencing token ");
        group[index].wait_stderr("it was broken by ann on web2");
    }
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
    group[0].wait_stderr("it was broken by ann on web2");
    group.run(0, &format!("lock deploy --renew {id}")).reports(76, "ann");
    group.run(0, "lock deploy --try -- true").reports(75, "");

    group.ok(1, &unlock);
    group.ok(0, "lock deploy --try -- true");
}

#[test]
fn break_during_a_restart_frees_the_lock() {
    let mut group = Group::joined(3, "");
    let (mut holder, _) = start_held(&group, 2, "deploy", "--ttl 1h");
    group.kill(&[2]);

    let _break = group.spawn(0, "unlock deploy --break");
    group.wait_output(0, "locks", "broken by");
    start_again(&mut group, 2);

    holder.finish().reports(76, "broken by");
    group.ok(0, "lock deploy -- true");
}

#[test]
fn operator_releases_the_broken_hold_of_a_dead_machine() {
    let mut group = Group::joined(3, "");
    let (mut holder, _) = start_held(&group, 2, "deploy", "--ttl 1h");
    assert!(holders(&group, 0, "deploy")[0]["hold"].is_null(), "a running command shows no id");
    group.kill(&[2]);
    holder.kill();

    let _break = group.spawn(0, "unlock deploy --break");
    let id = retry("a broken hold", || {
        Some(holders(&group, 1, "deploy")[0]["hold"].as_str()?.to_owned())
    });
    group.ok(1, &format!("unlock deploy {id}"));
    group.ok(0, "lock deploy -- true");
}

#[test]
fn second_break_of_one_holder_spares_the_next() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let (mut first, _) = start_held(&group, 0, "deploy", "--shared");
    let line =
        format!("unlock deploy --break --fence {}", holders(&group, 0, "deploy")[0]["fence"]);
    let (mut next, _) = start_held(&group, 1, "deploy", "--shared --ttl 1h");

    group.run(1, &line).prints(0, "broke the lock deploy, held by web1");
    first.expect_exit(76);
    group.run(1, &line).prints(0, "nothing to break").prints(0, "now held by web2");
    next.release();
}

#[test]
fn lock_of_a_lost_member_is_not_called_free() {
    let mut group = Group::joined(3, "");
    let holder = group.hold_ordinary(2, "deploy");

    group.kill(&[2]);
    group.run(0, "unlock deploy --break").prints(0, "nobody holds the lock");
    assert!(holder.release() <= boot::now(), "nobody holds the lock, but its client may run");
}
