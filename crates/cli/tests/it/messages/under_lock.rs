//! A lock carries the values that were set under it. `links::busy` has the test on slow links.

use super::agents;
use crate::harness::{Ended, Group, Process, secs};
use roundelay_client::Client;

fn under_lock(group: &Group, index: usize, line: &str) -> Ended {
    Process::spawn(group.command(index, line).env("ROUNDELAY_LOCK", "state")).pipe("")
}

#[test]
fn holder_needs_the_members_but_no_observer() {
    let group = agents(2, 2);
    group.nodes[&3].signal("STOP");

    under_lock(&group, 2, "set state/a 1").ok();
    under_lock(&group, 2, "set state/b 2").ok();
    assert_eq!(group.ok(1, "get state/b"), "2\n", "each member has a confirmed value");
    under_lock(&group, 0, "publish state/a --remove").ok();
    under_lock(&group, 2, "get state/a").reports(5, "no value");

    let listed = under_lock(&group, 2, "get state/* --output json").json();
    assert_eq!(listed["values"].as_array().unwrap().len(), 1);
    assert_eq!(listed["may_be_old"], false);

    // Of two members, only the first one can continue alone.
    group.nodes[&0].signal("STOP");
    assert_eq!(group.ok(1, "get state/b"), "2\n");
    let mut waiting =
        Process::spawn(group.command(1, "get state/b").env("ROUNDELAY_LOCK", "state"));
    waiting.wait_stderr("cannot reach a majority");

    for (index, line) in [(1, "set state/b 3 --timeout 3s"), (2, "get state/b --timeout 3s")] {
        let ended = under_lock(&group, index, line);
        assert!(ended.code != Some(0) && ended.stdout.is_empty(), "{ended:?}");
    }
    assert_eq!(group.json(1, "get state/b")["may_be_old"], true);
    group.nodes[&0].signal("CONT");
    assert_eq!(waiting.finish().ok(), "2\n");
}

#[tokio::test]
async fn guard_puts_the_calls_of_its_client_under_the_lock() {
    let group = agents(2, 0);
    let client = Client::connect_to(&group.address(1)).await.unwrap();
    let brief = client.with_timeout(secs(1));

    let guard = client.lock("state").await.unwrap();
    client.set("state", "1").await.unwrap();
    group.nodes[&0].signal("STOP");
    assert!(brief.get("other").await.is_err());

    drop(guard);
    assert_eq!(client.get("state").await.unwrap().unwrap().payload, "1");
}

#[test]
fn commands_under_a_lock_wait_for_an_absent_agent() {
    let mut group = agents(1, 0);
    group.ok(0, "set state/a 1");
    group.remove(0).stop();

    let [mut get, mut set] = ["get state/a", "set state/b 2"].map(|line| {
        let command = Process::spawn(group.command(0, line).env("ROUNDELAY_LOCK", "state"));
        command.wait_stderr("waiting");
        command
    });
    assert_eq!(under_lock(&group, 0, "publish news 1").code, Some(3));

    group.start(0, "--data-dir $NAME");
    assert_eq!(get.finish().ok(), "1\n");
    set.finish().ok();
}

#[test]
fn set_that_has_escaped_its_command_ends_with_the_lock() {
    let group = agents(2, 0);
    let mut holder =
        group.spawn(1, "lock state --ttl 20s -- sh -c echo $ROUNDELAY_FENCE; read line");
    let variables = [("ROUNDELAY_LOCK", "state".into()), ("ROUNDELAY_FENCE", holder.line())];
    let spawn = |line| Process::spawn(group.command(1, line).envs(variables.clone()));

    spawn("set state early").finish().ok();

    // The second of two members cannot renew a lock alone.
    group.nodes[&0].signal("STOP");
    spawn("set state late --timeout 2m").finish().reports(1, "the lock has expired");

    group.nodes[&0].signal("CONT");
    assert_eq!(holder.finish().code, Some(76));
    assert_eq!(under_lock(&group, 1, "get state").ok(), "early\n");
}

#[test]
fn values_work_under_a_lock_at_members_and_observers() {
    let mut group = Group::joined(2, "");
    group.observe(2);

    for index in 0..3 {
        under_lock(&group, index, &format!("set state/{index} {index} --timeout 30s")).ok();
        let read = under_lock(&group, index, &format!("get state/{index} --timeout 30s"));
        assert_eq!(read.ok(), format!("{index}\n"));
    }
}
