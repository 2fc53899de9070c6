//! A command that loses its lock gets SIGTERM, and time to end before SIGKILL.

use crate::harness::{Group, PROGRAM, Process, is_alive, secs, wait_until};
use std::time::Instant;

/// Starts a command that needs this many seconds after SIGTERM, and then creates the file `cleaned`.
fn slow_to_end(group: &Group, index: usize, flags: &str, seconds: f32) -> Process {
    let script = format!(
        "trap 'sleep {seconds}; echo yes > cleaned; exit' TERM; echo; while :; do sleep 0.05; done"
    );
    let mut holder = group.spawn(index, &format!("lock nightly {flags} -- sh -c {script}"));
    holder.line();
    holder
}

/// Starts a group with a frozen member. Until web1 has removed that, the lock `nightly` cannot become a hold.
fn group_without_holds() -> Group {
    let group = Group::joined(2, "--lease 10s");
    group.ok(0, "lock nightly -- true");
    group[1].signal("STOP");
    group
}

#[track_caller]
fn expect_cleanup(group: &Group, mut holder: Process) {
    holder.finish().reports(76, "lost the lock nightly");
    assert_eq!(group.dir.read("cleaned"), "yes\n");
}

#[test]
fn long_lease_leaves_time_to_end() {
    let group = Group::joined(1, "--lease 1h");
    let holder = slow_to_end(&group, 0, "", 0.1);
    group.ok(0, "leave");
    expect_cleanup(&group, holder);
}

#[test]
fn leaving_agent_waits_for_the_grace_period() {
    let group = Group::joined(1, "--lease 1m");
    let holder = slow_to_end(&group, 0, "--grace 20s", 3.0);
    group.ok(0, "leave");
    expect_cleanup(&group, holder);
}

/// This lease leaves the command 1.6 s after SIGTERM.
#[test]
fn command_has_time_to_end_if_its_agent_freezes() {
    let group = group_without_holds();
    let holder = slow_to_end(&group, 0, "", 0.2);

    let since = Instant::now();
    group[0].signal("STOP");
    expect_cleanup(&group, holder);
    assert!(since.elapsed() > secs(3), "the command has ended long before its lease");
}

/// SIGTERM comes at once, so the command has more than the usual 1.6 s.
#[test]
fn command_has_the_rest_of_its_lease_if_its_agent_dies() {
    let mut group = group_without_holds();
    let holder = slow_to_end(&group, 0, "", 2.5);

    group.kill(&[0]);
    expect_cleanup(&group, holder);
}

/// Without `--grace`, this lease leaves the command 1.6 s.
#[test]
fn grace_period_ends_before_the_lease_without_a_majority() {
    let mut group = Group::joined(2, "--lease 10s");
    let holder = slow_to_end(&group, 1, "--grace 4s", 2.0);
    group.kill(&[0]);
    expect_cleanup(&group, holder);
    group[1].wait_stderr("web2 lost the lock nightly");
}

#[test]
fn command_is_killed_after_the_grace_period() {
    let group = Group::joined(2, "--lease 1h");
    let mut holder =
        group.spawn(0, "lock nightly --grace 3s -- sh -c trap '' TERM; echo $$; exec sleep 1000");
    let command = holder.line();
    let mut next = group.enqueue(1, 1, "nightly -- echo mine");

    let since = Instant::now();
    let _leave = group.spawn(0, "leave");
    let took = next.timed_line().0 - since;
    assert!(!is_alive(&command), "the command runs without the lock");
    assert!(took >= secs(3), "{took:?}");
    holder.expect_exit(76);
}

/// The command needs longer than the lease, and the default time to live would not allow its grace period.
#[test]
fn long_grace_period_implies_a_time_to_live() {
    let mut group = Group::joined(1, "--lease 2s");
    group.observe(1);
    let holder = slow_to_end(&group, 1, "--grace 6s", 3.0);
    group.kill(&[1]);

    assert_eq!(group.ok(0, "lock nightly -- cat cleaned"), "yes\n");
    expect_cleanup(&group, holder);
}

#[test]
fn long_grace_period_is_refused_without_waiting() {
    let group = Group::joined(1, "");
    let _holder = group.hold(0, "nightly");
    group.run(0, "lock nightly --grace 30s --ttl 20s -- true").reports(2, "use at most 9s");
    group.run(0, "lock nightly --grace 0 -- true").reports(2, "longer than 0");
}

#[test]
fn command_of_a_killed_client_ends_under_its_lock() {
    let group = Group::joined(1, "");
    slow_to_end(&group, 0, "", 0.1).kill();
    assert_eq!(group.ok(0, "lock nightly -- cat cleaned"), "yes\n");
}

#[test]
fn earlier_reload_does_not_cost_the_grace_period() {
    let group = Group::joined(1, "");
    let script = "trap 'echo reloaded' HUP; trap 'echo yes > cleaned; exit' TERM; echo; while :; do sleep 0.05; done";

    // Under `nohup`, the tests ignore SIGHUP, which children inherit.
    let agent = group.address(0);
    let line =
        format!("--default-signal=HUP {PROGRAM} lock nightly --agent {agent} -- sh -c {script}");
    let mut holder = Process::spawn(&mut group.dir.command("env", &line));
    holder.line();
    holder.signal("HUP");
    holder.wait_text("reloaded");

    holder.kill();
    assert_eq!(group.ok(0, "lock nightly -- cat cleaned"), "yes\n");
}

#[test]
fn process_without_its_main_thread_is_stopped() {
    let group = Group::joined(1, "");
    let program = "import ctypes, os, threading, time\n\
                   threading.Thread(target=time.sleep, args=[100]).start()\n\
                   print(os.getpid(), flush=True)\n\
                   ctypes.CDLL(None).pthread_exit(None)\n";
    group.dir.write("threads.py", program);
    let mut holder = group.spawn(0, "lock nightly -- sh -c python3 threads.py & wait");
    let process = holder.line();
    wait_until("the exit of the main thread", || !is_alive(&process));

    group.ok(0, "leave");
    holder.expect_exit(76);
}
