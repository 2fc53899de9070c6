//! A command outlives its agent, but not its deadline.

use super::{start_again, start_held};
use crate::harness::{
    Group, PROGRAM, Process, assert_contains, is_alive, json_lines, signal, wait_until,
};

const RESUMED: &str = r#""event":"resumed""#;

#[test]
fn command_and_job_survive_sigterm() {
    // The default time to live grows with the lease, and has to outlast a busy machine.
    let mut group = Group::joined(3, "--lease 15s");
    let (mut quiet, _) = start_held(&group, 2, "backup", "");
    let (mut job, _) = start_held(&group, 2, "nightly", "--every 1h --output json");

    group[2].stop();
    group.run(0, "lock backup --try -- true").reports(75, "");
    start_again(&mut group, 2);
    job.wait_stderr(RESUMED);
    group.wait_report(0, "lock backup --try -- true", 75, "held by web3");

    quiet.release();
    assert_eq!(quiet.finish().stderr, "");
    group.ok(0, "lock backup --timeout 15s -- true");

    job.release();
    let events = json_lines(&job.finish().stderr);
    let kinds: Vec<_> = events.iter().map(|event| &event["event"]).collect();
    assert_eq!(kinds, ["acquired", "resumed", "released"]);
    group.run(0, "lock nightly --every 1h -- false").reports(0, "web3 ran it");
}

#[test]
fn shutdown_frees_the_lock_after_the_last_process() {
    let mut group = Group::joined(2, "");
    let (_spared, spared_command) = start_held(&group, 1, "backup", "--ttl 10m");

    // The command exits on SIGTERM, but its child goes on for three seconds.
    let script = "(trap '' TERM; echo; until [ -e go ]; do sleep 0.05; done; sleep 3; echo yes > cleaned) & \
                  trap 'echo stopping; exit 0' TERM; echo; wait";
    let mut service =
        group.spawn(1, &format!("lock service --ttl 10m --grace 1m -- sh -c {script}"));
    service.line();
    service.line();

    service.signal("TERM");
    service.wait_text("stopping");
    group[1].signal("TERM");
    group.dir.write("go", "");

    assert_eq!(group.ok(0, "lock service -- cat cleaned"), "yes\n");
    service.expect_exit(0);
    group[1].expect_exit(0);

    group.wait_report(0, "lock backup --try -- true", 75, "held by web2");
    assert!(is_alive(&spared_command));
}

#[test]
fn job_that_ends_without_agent_is_recorded() {
    let mut group = Group::joined(3, "");
    let (mut server, _) = start_held(&group, 2, "server", "--ttl 10m --output json");
    let (mut job, command) = start_held(&group, 2, "nightly", "--ttl 10m --every 1h");

    group.kill(&[2]);
    job.say("");
    wait_until("the end of the command", || !is_alive(&command));
    start_again(&mut group, 2);
    job.expect_exit(0);
    group.run(0, "lock nightly --every 1h -- false").reports(0, "web3 ran it");

    server.wait_stderr(RESUMED);
    group.wait_report(0, "lock server --try -- true", 75, "held by web3");
    server.release();
    group.ok(0, "lock server -- true");
}

#[test]
fn command_ends_before_next_holder_if_agent_stays_away() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    // Only SIGKILL ends this command.
    let mut holder =
        group.spawn(1, "lock backup --ttl 5s -- sh -c trap '' TERM; echo $$; read line");
    let command = holder.line();
    holder.wait_stderr("warning: with this --ttl, the command can be stopped");
    let mut next = group.spawn(0, "lock backup -- echo mine");

    group.kill(&[1]);
    assert_eq!(next.line(), "mine");
    assert!(!is_alive(&command), "the command runs without the lock");
    holder.finish().reports(76, "the agent has stopped, and did not return in time");
}

#[test]
fn command_keeps_resumed_lock_without_front_and_keeper() {
    let mut group = Group::joined(1, "");
    group.observe(1);

    // Without its mark, the agent cannot stop the command.
    let script = "env -u _ROUNDELAY_COMMANDS sh -c echo $$; read line";
    let mut holder = group.spawn(1, &format!("lock backup --ttl 10m --output json -- {script}"));
    let command = holder.line();
    group[1].stop();
    group.observe(1);
    holder.wait_stderr(RESUMED);

    // Each of the two would end the command if it noticed the death of the other.
    holder.signal("STOP");
    signal(&holder.child(), "KILL");
    holder.kill();
    group.run(0, "lock backup --timeout 1s -- true").reports(75, "");
    assert!(is_alive(&command));

    holder.say("");
    group.ok(0, "lock backup -- true");
}

#[test]
fn leave_ends_commands_unless_drain_is_cancelled() {
    let mut group = Group::joined(2, "");
    let (mut holder, command) = start_held(&group, 1, "backup", "--ttl 10m");
    group.run(1, "leave --cancel").reports(1, "cannot cancel the drain");

    // The environment of the tests may ignore SIGINT, which children inherit.
    let line =
        format!("--default-signal=INT {PROGRAM} leave --drain 1h --agent {}", group.address(1));
    let mut interrupted = Process::spawn(&mut group.dir.command("env", &line));
    let mut waiting = group.spawn(1, "leave --drain 1h");
    interrupted.wait_text("backup");
    waiting.wait_text("backup");
    interrupted.signal("INT");
    assert_contains(&interrupted.finish().stderr, "roundelay leave --cancel");

    group.run(1, "leave --cancel").prints(0, "the agent stays");
    waiting.finish().reports(1, "the drain was cancelled");
    group.ok(1, "lock other -- true");
    assert!(is_alive(&command));

    group.ok(1, "leave");
    holder.finish().reports(76, "the agent is leaving");
    group[1].expect_exit(0);
    group.ok(0, "lock backup -- true");
}
