//! One command acquires a lock, and others renew and release it.

use super::holders;
use crate::harness::{Group, PROGRAM, assert_contains, fence};

const UNKNOWN: &str = "0123456789abcdef";

#[test]
fn any_machine_renews_and_releases() {
    let mut group = Group::joined(2, "");
    group.observe(2);
    let printed = group.ok(2, "lock deploy --ttl 30m --detach --note 'release 2.1'");
    let id = printed.strip_suffix('\n').unwrap();
    group.kill(&[2]);

    let refusal = group.wait_report(0, "lock deploy --ttl 1m --detach --try", 75, "held by web3");
    for text in [refusal, group.ok(1, "locks")] {
        for part in ["held by web3", "\"release 2.1\"", "detached, expires in ", id] {
            assert_contains(&text, part);
        }
        // This is the deadline of the holder, without the margin for clocks.
        assert!(text.contains("expires in 2") || text.contains("expires in 30 min"), "{text}");
    }

    // A wrong id, and the id of another lock, change nothing.
    for (lock, id) in [("deploy", UNKNOWN), ("other", id)] {
        group.run(0, &format!("lock {lock} --renew {id}")).reports(76, "cannot renew");
        group.run(1, &format!("unlock {lock} {id}")).reports(1, "cannot release");
    }
    group.run(0, "lock deploy --renew ''").is_refused("16 hexadecimal digits");
    group.run(0, "unlock deploy ''").is_refused("16 hexadecimal digits");

    assert_eq!(group.ok(0, &format!("lock deploy --renew {id}")), "");
    let renewed = group.json(1, &format!("lock deploy --renew {id}"));
    assert_eq!(fence(&renewed), fence(&holders(&group, 0, "deploy")[0]));

    group.ok(1, &format!("unlock deploy {id}"));
    assert!(group.fence(0, "deploy --try") > fence(&renewed));
    group.run(0, &format!("lock deploy --renew {id}")).reports(76, "cannot renew");
    group.run(0, &format!("unlock deploy {id}")).reports(1, "cannot release");
}

#[test]
fn permits_expire_and_unprinted_id_is_released() {
    let group = Group::joined(1, "");
    let long = group.json(0, "lock gpu --permits 2 --ttl 1h --detach");
    let short = group.json(0, "lock gpu --permits 2 --ttl 2s --detach");
    assert_ne!(long["slot"], short["slot"]);

    let next = group.json(0, "lock gpu --permits 2 --ttl 1h --detach");
    assert_eq!(next["slot"], short["slot"]);
    let expired = short["hold"].as_str().unwrap();
    group.run(0, &format!("lock gpu --renew {expired}")).reports(76, "cannot renew");

    let line = format!("'{PROGRAM}' lock deploy --ttl 1h --detach --agent {}", group.address(0));
    let unprinted = group.dir.start_other("sh", &format!(" -c {line} > /dev/full")).pipe("");
    unprinted.reports(1, "the lock is released again");
    group.ok(0, "lock deploy --try -- true");
}

#[test]
fn long_holds_need_data_directories() {
    let mut group = Group::new(2);
    group.join(0, "--in-memory");
    group.join(1, "--data-dir $NAME");
    group.run(1, "lock deploy --ttl 5s --detach").is_refused("web1");
    group.run(1, "lock deploy --ttl 1h -- echo ran").is_refused("web1");
    group.wait_ok(1, "lock deploy --ttl 10s -- true");
}

#[test]
fn request_waits_across_a_restart() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let mut holder = group.hold(0, "deploy");
    let mut waiter = group.spawn(1, "lock deploy --ttl 1h --detach");
    group.wait_output(0, "locks", "1 waiting");

    group[1].stop();
    waiter.wait_stderr("trying again");
    group.observe(1);
    holder.release();

    let id = waiter.finish().ok();
    assert_eq!(holders(&group, 0, "deploy")[0]["hold"], id.trim());
}

#[test]
fn renewal_and_unlock_keep_their_timeouts() {
    let group = Group::joined(3, "");
    let id = group.ok(0, "lock deploy --ttl 1h --detach").trim().to_owned();

    // The agent still has its majority when the call arrives, and so accepts it.
    group[1].signal("STOP");
    group[2].signal("STOP");
    let renewal = group.run(0, &format!("lock deploy --renew {id} --timeout 1s"));
    renewal.reports(3, "cannot renew the lock deploy");

    group[0].signal("STOP");
    group.run(0, &format!("unlock deploy {id} --timeout 1s")).reports(4, "no answer within 1s");
}

#[test]
fn failed_unlock_says_that_it_may_take_effect() {
    let group = Group::joined(3, "");
    let id = group.ok(0, "lock deploy --ttl 1h --detach").trim().to_owned();

    group[1].signal("STOP");
    group[2].signal("STOP");
    let errors = group.run(0, &format!("unlock deploy {id}")).reports(3, "cannot release").stderr;

    // On a busy machine, the agent may have noticed the loss first, and refused the call.
    assert!(errors.contains("may still take effect") || errors.contains("majority"), "{errors}");
}
