//! A holder that has lost its lock cannot change a value. `links::busy` counts under a lock on slow links.

use super::agents;
use crate::harness::{Group, PROGRAM, Process, is_alive, secs, signal, wait_until};
use futures_util::FutureExt as _;
use roundelay_client::{Client, ErrorKind};

const DATA: &str = "--data-dir $NAME";

/// A running `roundelay lock`, and the variables that its command has got.
struct Holder {
    process: Process,
    grants: String,
}

impl Holder {
    fn start(group: &Group, index: usize, flags: &str) -> Self {
        Self::run(group, index, flags, "")
    }

    /// Runs a script before the command waits for its input.
    fn run(group: &Group, index: usize, flags: &str, script: &str) -> Self {
        let line =
            format!("lock state {flags} -- sh -c {script} echo $ROUNDELAY_GRANTS; read line");
        let mut process = group.spawn(index, &line);
        Self { grants: process.line(), process }
    }

    /// Starts a command with those variables, which the end of the lock does not stop.
    fn spawn(&self, group: &Group, index: usize, line: &str) -> Process {
        let variables = [("ROUNDELAY_LOCK", "state"), ("ROUNDELAY_GRANTS", &self.grants)];
        Process::spawn(group.command(index, line).envs(variables))
    }

    /// Kills `roundelay lock` and its keeper, which leaves the command running.
    fn kill(&mut self) {
        let keeper = self.process.child();
        self.process.signal("STOP");
        signal(&keeper, "KILL");
        self.process.signal("KILL");
        wait_until("the end of the keeper", || !is_alive(&keeper));
    }
}

/// Starts a `set` that has begun, and waits for the end of its input. It reads more than a pipe can hold.
fn start_slow_set(group: &Group, index: usize, holder: &Holder) -> Process {
    let mut set = holder.spawn(group, index, "set state");
    set.say(&"x".repeat(200_000));
    set
}

#[test]
fn damaged_grants_prevent_a_change() {
    let group = agents(1, 0);
    let variables = [("ROUNDELAY_LOCK", "state"), ("ROUNDELAY_GRANTS", "state")];

    let mut set = Process::spawn(group.command(0, "set state stale").envs(variables));
    set.finish().reports(2, "$ROUNDELAY_GRANTS is damaged");
    group.spawn(0, "get state").finish().reports(5, "there is no value");
}

#[test]
fn command_cannot_write_after_its_lock_was_broken() {
    let group = agents(2, 1);

    for index in [1, 2] {
        let mut holder = Holder::start(&group, index, "--ttl 4s");
        holder.spawn(&group, index, "set state first").finish().ok();
        let slow = start_slow_set(&group, index, &holder);

        holder.kill();
        group.ok(0, "unlock state --break");
        group.ok(0, &format!("lock state -- {PROGRAM} set state next"));

        slow.pipe("").reports(1, "the lock state was lost");
        for line in ["set state stale", "set state stale --local", "publish state --remove"] {
            holder.spawn(&group, index, line).finish().reports(1, "the lock state was lost");
        }
        assert_eq!(group.ok(index, "get state"), "next\n");

        let again = format!("lock state -- {PROGRAM} set state again");
        holder.spawn(&group, index, &again).finish().ok();
        let other = format!("lock other -- {PROGRAM} set state stale");
        holder.spawn(&group, index, &other).finish().reports(1, "the lock state was lost");
    }
}

#[test]
fn command_can_write_in_its_grace_time() {
    let group = agents(2, 0);
    let script = format!("trap '{PROGRAM} set state saved' TERM;");
    let mut holder = Holder::run(&group, 1, "--grace 1m", &script);

    group.ok(0, "unlock state --break");
    holder.process.finish().prints(76, "the value is set");
    assert_eq!(group.ok(0, "get state"), "saved\n");
}

#[test]
fn release_refuses_only_the_changes_that_have_begun_before_it() {
    let group = agents(2, 0);
    let mut holder = Holder::start(&group, 1, "--close");
    let slow = start_slow_set(&group, 1, &holder);

    holder.process.release();
    group.ok(0, &format!("lock state -- {PROGRAM} set state next"));

    slow.pipe("").reports(1, "was released after this change began");
    assert_eq!(group.ok(0, "get state"), "next\n");
    holder.spawn(&group, 1, "set state later").finish().ok();
}

#[test]
fn restarted_agent_tells_a_close_from_a_loss() {
    let mut group = agents(3, 0);

    // The process that stays behind ends with the directory of the test.
    let daemon = "(while [ -d $PWD ]; do sleep 1; done) > /dev/null 2>&1 &";
    let mut closed = Holder::run(&group, 1, "--close", daemon);
    closed.process.release();

    let mut broken = Holder::start(&group, 1, "");
    group.ok(0, "unlock state --break");
    broken.process.expect_exit(76);

    group.remove(1).stop();
    group.start(1, DATA).wait_for("view");

    closed.spawn(&group, 1, "set state daemon --timeout 2m").finish().ok();
    broken.spawn(&group, 1, "set state stale --timeout 2m").finish().reports(1, "has ended");
    assert_eq!(group.ok(0, "get state"), "daemon\n");
}

#[test]
fn change_waits_until_a_restarted_agent_has_the_lock_again() {
    for flags in [DATA, ""] {
        let mut group = agents(3, 0);
        let flags = format!("{flags} --observer --join {}", group.address(0));
        group.start(3, &flags).wait_for("ready");

        let mut holder = Holder::start(&group, 3, "--ttl 10m");
        let keeper = holder.process.child();
        holder.process.signal("STOP");
        signal(&keeper, "STOP");
        group.kill(&[3]);
        group.start(3, &flags).wait_for("ready");
        wait_until("the observer", || group.json(3, "status")["quorum"] == true);

        let set = holder.spawn(&group, 3, "set state kept --timeout 2m");
        set.wait_stderr("trying again");
        signal(&keeper, "CONT");
        holder.process.signal("CONT");

        set.pipe("").ok();
        holder.process.release();
    }
}

#[test]
fn waiting_change_ends_with_its_lock() {
    let group = agents(2, 0);
    let mut holder = Holder::start(&group, 1, "--ttl 20s");
    holder.spawn(&group, 1, "set state early").finish().ok();

    // The second of two members cannot renew a lock alone.
    group[0].signal("STOP");
    group.wait_output(1, "status", "no majority");
    let late = holder.spawn(&group, 1, "set state late --timeout 2m");
    late.pipe("").reports(1, "the lock state was lost");

    group[0].signal("CONT");
    assert_eq!(holder.process.finish().code, Some(76));
    assert_eq!(group.ok(1, "get state --timeout 2m"), "early\n");
}

#[test]
fn commands_under_a_lock_wait_for_an_absent_agent() {
    let mut group = agents(1, 0);
    group.ok(0, "set state/a 1");
    group.remove(0).stop();

    let spawn = |line| Process::spawn(group.command(0, line).env("ROUNDELAY_LOCK", "state"));
    let [mut get, mut set] = ["get state/a", "set state/b 2"].map(|line| {
        let command = spawn(line);
        command.wait_stderr("waiting");
        command
    });
    assert_eq!(spawn("publish news 1").pipe("").code, Some(3));

    group.start(0, DATA);
    assert_eq!(get.finish().ok(), "1\n");
    set.finish().ok();
}

#[tokio::test]
async fn lost_guard_stops_the_changes_of_its_client() {
    let group = agents(1, 0);
    let client = Client::connect_to(&group.address(0)).await.unwrap();
    let guard = client.lock("state").ttl(secs(4)).await.unwrap();
    client.set("state", "first").await.unwrap();

    group.ok(0, "unlock state --break");
    guard.lost().await;
    group.ok(0, &format!("lock state -- {PROGRAM} set state next"));

    let in_other_task = tokio::spawn(client.set("state", "stale").into_future());
    for answer in [client.set("state", "stale").await, in_other_task.await.unwrap()] {
        assert_eq!(answer.unwrap_err().kind(), ErrorKind::Lost);
    }
    assert_eq!(client.get("state").await.unwrap().unwrap().payload, "next");

    let renewed = client.lock("state").await.unwrap();
    client.set("state", "again").await.unwrap();
    drop((guard, renewed));
    client.set("state", "afterwards").await.unwrap();
}

#[tokio::test]
async fn release_of_a_guard_fails_no_change_of_another_future() {
    let group = agents(1, 0);
    let client = Client::connect_to(&group.address(0)).await.unwrap();
    let guard = client.lock("state").await.unwrap();

    // The first poll begins the change, and does not yet send it.
    let mut change = client.set("other", "1").into_future();
    assert!((&mut change).now_or_never().is_none());
    guard.release().await.unwrap();

    change.await.unwrap();
}
