//! If `roundelay lock` is killed, its command ends, and the next client gets the lock at once.

use crate::harness::{
    Group, PROGRAM, Process, SOON,
    calls::{Client, connect},
    is_alive, is_available, most_rounds, ms, signal, wait_until,
};
use rustix::process::{Pid, Signal, kill_process};
use std::{
    fs,
    time::{Duration, Instant},
};
use tokio::{runtime::Builder, time::timeout};

/// The time limit from the death of a client to the next grant, on a busy machine.
const PROMPT: Duration = ms(500);
/// The same for a round that no other process delays.
const UNDISTURBED: Duration = ms(20);

#[test]
fn killed_client_frees_its_lock() {
    let mut group = Group::joined(2, "");
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let calls = runtime.block_on(connect(group.ports[1]));
    let kill_holder = async || {
        let mut holder = group.spawn(0, "lock nightly -- sh -c echo $$; exec sleep 1000");
        let command = holder.line();
        let mut next = Client::new(calls.clone(), "nightly").await;

        let since = Instant::now();
        kill_process(Pid::from_raw(holder.id().cast_signed()).unwrap(), Signal::KILL).unwrap();
        timeout(SOON, next.granted()).await.expect("the lock becomes free");
        let took = since.elapsed();

        println!("{took:?} from the death of a client to the next grant");
        assert!(!is_alive(&command), "the command runs without the lock");
        next.release().await;
        took
    };

    most_rounds("a prompt grant", || runtime.block_on(kill_holder()) < PROMPT);
    // A short pause in every round would stay below that limit.
    wait_until("a grant without any pause", || runtime.block_on(kill_holder()) < UNDISTURBED);
    group.stop();
}

/// The command of a lost lock and all of its descendants end before the next grant, whichever of
/// the two processes is killed, and whatever the command does with its inherited files.
#[test]
fn orphans_end_before_next_grant() {
    let mut group = Group::joined(2, "");
    // This command closes all files, and its child has its own environment and session.
    let python = "python3 -c import subprocess as s; \
                  p = s.Popen(['/bin/sleep', '60'], env={}, start_new_session=True); \
                  print(p.pid, flush=True); p.wait()";
    for command in ["sh -c sleep 60 & echo $!; wait", python] {
        for victim in ["front", "keeper"] {
            let mut holder = group.spawn(0, &format!("lock nightly -- {command}"));
            let pid = holder.line();
            match victim {
                "front" => holder.signal("KILL"),
                _ => signal(&holder.child(), "KILL"),
            }
            let mut next = group.spawn(1, "lock nightly -- echo mine");
            assert_eq!(next.line(), "mine");
            assert!(!is_alive(&pid), "{pid} still runs without its {victim}");
            next.expect_exit(0);
            assert_eq!(holder.exit_code(), (victim == "keeper").then_some(76));
        }
    }
    group.stop();
}

/// Kills `roundelay lock` and its keeper, so that neither notices the end of the other.
fn kill_both(holder: &mut Process) {
    let keeper = holder.child();
    holder.signal("STOP");
    signal(&keeper, "KILL");
    holder.kill();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux shows the processes to the agent")]
fn agent_stops_the_command_if_both_processes_are_killed() {
    let mut group = Group::joined(2, "");
    // This command closes the connection to the agent, and its child has its own environment and session.
    let python = "python3 -c import os, subprocess as s; os.closerange(3, 999); \
                  p = s.Popen(['/bin/sleep', '999'], env={}, start_new_session=True); \
                  print(p.pid, flush=True); p.wait()";
    let deaf = "sh -c trap '' TERM; sleep 999 & echo $!; wait";

    for (command, restarts) in [(python, false), (deaf, false), (deaf, true)] {
        let mut holder =
            group.spawn(0, &format!("lock nightly --ttl 1h --grace 100ms -- {command}"));
        let pid = holder.line();

        if restarts {
            let records = || fs::read_to_string(group.dir.join("web1/local-holds.json"));
            let fence = group.json(0, "locks nightly")["locks"][0]["fence"].to_string();
            wait_until("the record", || records().is_ok_and(|it| it.contains(&fence)));
            group.kill(&[0]);
        }
        kill_both(&mut holder);
        if restarts {
            group.start(0, "--data-dir $NAME");
        }

        group.spawn(1, "lock nightly --timeout 1m -- true").expect_exit(0);
        assert!(!is_alive(&pid), "{pid} still runs");
    }
    group.stop();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux shows the processes to the agent")]
fn lock_stays_taken_for_a_command_without_descriptors_and_environment() {
    let mut group = Group::joined(1, "");
    let python = "python3 -c import os; os.closerange(3, 999); print(flush=True); input()";
    let mut holder =
        group.spawn(0, &format!("lock nightly -- env -u _ROUNDELAY_COMMANDS {python}"));
    holder.line();

    // The agent has seen the command by then.
    group.spawn(0, "lock nightly --timeout 1500ms -- true").expect_exit(75);
    kill_both(&mut holder);
    group.spawn(0, "lock nightly --timeout 500ms -- true").expect_exit(75);

    holder.say("");
    group.ok(0, "lock nightly -- true");
    group.stop();
}

#[test]
fn broken_lock_stays_taken_for_a_command_that_the_agent_may_not_stop() {
    // Root without the right to send signals to other users.
    let (restricted, other_user) = ("--bounding-set -kill", "setpriv --reuid 65534");
    if !is_available("setpriv (for root)", &format!("setpriv {restricted} {other_user} true")) {
        return;
    }
    let group = Group::new(1);
    let line = group.agent_line(0, "--data-dir $NAME --output json");
    let mut agent = group.dir.start_other("setpriv", &format!("{restricted} '{PROGRAM}' {line}"));
    agent.wait_for("view");

    let line = format!("lock nightly --ttl 2s -- {other_user} sh -c echo $$; read line");
    let mut holder = group.spawn(0, &line);
    let command = holder.line();
    kill_both(&mut holder);

    let _break = group.spawn(0, "unlock nightly --break");
    group.wait_output(0, "locks", "broken by");
    group.wait_output(0, "locks", "its `roundelay lock` is gone");
    group.spawn(0, "lock nightly --timeout 4s -- true").expect_exit(75);
    assert!(is_alive(&command));

    holder.say("");
    group.ok(0, "lock nightly -- true");
    agent.stop();
}

/// The process has a message to print, but its stderr is a full pipe.
#[test]
fn full_stderr_does_not_delay_cleanup() {
    let mut group = Group::joined(2, "");
    let fill = "mkfifo full; exec 3<>full; dd if=/dev/zero of=full bs=4096 oflag=nonblock";
    let lock = format!("'{PROGRAM}' lock nightly --agent {}", group.address(0));
    let script =
        format!("{fill} 2>/dev/null; exec {lock} -- sh -c 'echo $$; exec sleep 1000' 2>&3");
    let mut holder = group.dir.start_other("sh", &format!(" -c {script}"));
    let command = holder.line();
    signal(&holder.child(), "KILL");
    holder.expect_exit(76);
    assert!(!is_alive(&command), "the command runs without the lock");
    group.stop();
}

#[test]
fn killed_waiter_exits_in_container() {
    let mut group = Group::joined(2, "");
    let mut holder = group.hold(0, "nightly");
    let mut waiter = group.enqueue(0, 1, "nightly -- true");
    signal(&waiter.child(), "KILL");
    assert_eq!(
        waiter.finish().reports(1, "").stderr,
        "error: the process that waited for the lock nightly was killed; the command was not run\n"
    );

    let as_init = "--pid --fork --kill-child";
    if is_available("unshare (for root)", &format!("unshare {as_init} true")) {
        wait_until("an empty queue", || !group.ok(0, "locks").contains("waiting"));
        let line =
            format!("{as_init} '{PROGRAM}' lock nightly --agent {} -- true", group.address(0));
        let mut waiter = group.dir.start_other("unshare", &line);
        group.wait_output(0, "locks", "1 waiting");
        signal(&waiter.child(), "TERM");
        waiter.expect_exit(143);
    }
    holder.release();
    group.stop();
}
