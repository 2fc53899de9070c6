//! The same commands have the same results on a member and on an observer.

use super::{DATA, wait_through};
use crate::harness::{Group, assert_within, secs, wait_until, web};
use std::time::Instant;

const MEMBER: usize = 0;
const OBSERVER: usize = 3;

/// Runs a command on both agents at once, and expects this exit code and this text from each.
#[track_caller]
fn on_both(group: &Group, line: &str, code: i32, text: &str) {
    let commands = [MEMBER, OBSERVER].map(|index| (index, group.spawn(index, line)));

    for (index, command) in commands {
        let ended = command.pipe("");
        let has_text = ended.stdout.contains(text) || ended.stderr.contains(text);
        assert!(ended.code == Some(code) && has_text, "on {}: {ended:?}", Group::name(index));
    }
}

fn start() -> Group {
    let mut group = Group::new(4);
    let flags = format!("{DATA} --durable");
    (0..3).for_each(|index| group.join(index, &flags));
    group.ok(MEMBER, "resize 3");

    group.start(OBSERVER, &format!("{flags} --join {}", group.address(1))).wait_for("ready");
    wait_through(&group, OBSERVER);
    group
}

#[test]
fn results_are_the_same_with_a_majority() {
    let mut group = start();
    on_both(&group, "lock free -- sh -c exit 7", 7, "");
    on_both(&group, "lock report --every 1h -- true", 0, "");
    on_both(&group, "lock report --every 1h --skipped-exit-code 9 -- true", 9, "");
    on_both(&group, "jobs", 0, "report");

    let id = group.ok(OBSERVER, "lock taken --ttl 1h --detach");
    on_both(&group, "lock taken --try -- true", 75, "");
    on_both(&group, "lock taken --timeout 300ms -- true", 75, "");
    on_both(&group, "locks taken", 0, "held by web4");
    on_both(&group, &format!("lock taken --renew {}", id.trim()), 0, "");
    on_both(&group, "lock taken --renew 00000000000000ff", 76, "");
    on_both(&group, "unlock taken 00000000000000ff", 1, "no lock has this id");
    on_both(&group, "unlock free --break", 0, "");
    on_both(&group, "forget nobody", 1, "");

    // A message of an observer is as durable as one of a member.
    on_both(&group, "send kept", 0, "");
    group.kill(&[0, 1, 2, OBSERVER]);
    for index in 0..4 {
        let other = group.address((index + 1) % 3);
        group.start(index, &format!("{DATA} --durable --join {other}"));
    }
    (0..4).for_each(|index| _ = group[index].wait_for("ready"));
    on_both(&group, "deliveries --from 2 --count 1", 0, "kept");
}

#[test]
fn results_are_the_same_without_a_majority() {
    let mut group = start();
    let id = group.ok(MEMBER, "lock taken --ttl 1h --detach");

    group.kill(&[1, 2]);
    wait_until("the state of the last member", || {
        let status = group.json(OBSERVER, "status");
        status["through"] == "web1" && status["quorum"] == false
    });

    on_both(&group, "status", 0, "unreachable: web2");
    on_both(&group, "members", 0, "web3");
    on_both(&group, "locks", 1, "taken: held by web1");
    on_both(&group, "jobs", 1, "may be out of date");
    on_both(&group, "deliveries --once", 0, "may be out of date");
    on_both(&group, "doctor", 1, "roundelay force --dead web2,web3");
    for index in [MEMBER, OBSERVER] {
        let ready = web::get(group.ports[index], "/readyz");
        assert!(ready.status == 503 && ready.text().contains("cannot reach a majority"));
    }

    let started = Instant::now();
    on_both(&group, "lock free --timeout 1s -- true", 3, "cannot reach a majority");
    assert_within("the end of --timeout", started.elapsed(), secs(8));
    on_both(&group, "lock free --try -- true", 3, "cannot reach a majority");
    on_both(&group, &format!("lock taken --renew {}", id.trim()), 3, "cannot reach a majority");

    // Messages wait until the majority is back.
    let senders = [MEMBER, OBSERVER].map(|index| group.spawn(index, "send late"));
    for sender in &senders {
        sender.wait_stderr("cannot reach a majority");
    }
    for index in 1..3 {
        group.start(index, &format!("{DATA} --durable"));
    }
    let mut positions = senders.map(|sender| sender.pipe("").ok());
    positions.sort();
    assert_eq!(positions, ["1\n", "2\n"]);
}
