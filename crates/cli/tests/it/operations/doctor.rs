//! `roundelay doctor` reports each problem.

use crate::harness::{
    Group, assert_contains, end_all, is_available, json_lines, retry, wait_until,
};
use std::fs;

/// A library that makes the clock of a process one hour fast when it is preloaded.
const FAST: &str = r"
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    if (clock == CLOCK_REALTIME) now->tv_sec += 3600;
    return failed;
}
";

/// Runs the doctor at the first agent. Returns its exit code, and the names and messages of the
/// failed checks.
fn examine(group: &Group) -> (Option<i32>, Vec<[String; 2]>) {
    let ended = group.run(0, "doctor --output json");
    let failed = json_lines(&ended.stdout).into_iter().filter(|finding| finding["ok"] != true);
    let parts = failed.map(|it| ["check", "text"].map(|part| it[part].as_str().unwrap().into()));
    (ended.code, parts.collect())
}

/// Waits until the metrics of an agent count one such finding.
fn wait_finding(group: &Group, index: usize, check: &str, severity: &str) {
    let line = format!(r#"roundelay_findings{{check="{check}",severity="{severity}"}} 1"#);
    wait_until(&line, || group.get(index, "/metrics").contains(&line));
}

/// Expects that only this check fails, with this text. A busy disk can fail its check for a moment.
#[track_caller]
fn expect_problem(group: &Group, check: &str, text: &str) {
    let (code, failed) = retry("one problem", || Some(examine(group)).filter(|it| it.1.len() < 2));
    assert!(code == Some(1) && failed.len() == 1 && failed[0][0] == check, "{code:?}: {failed:?}");
    assert_contains(&failed[0][1], text);
}

#[test]
fn doctor_names_each_problem() {
    let mut group = Group::joined(2, "");
    let findings = json_lines(&group.wait_ok(0, "doctor --output json"));
    assert!(findings.iter().all(|finding| finding["ok"] == true), "{findings:?}");
    let checks: Vec<_> = findings.iter().map(|finding| &finding["check"]).collect();
    assert_eq!(checks, ["group", "member", "versions", "clocks", "certificate", "disk"]);
    assert_eq!(findings[1]["of"], "web2");

    group.kill(&[1]);
    group.wait_view();
    expect_problem(&group, "member", "roundelay forget web2");
    group.run(0, "doctor").prints(1, "\nWRONG  web2: gone");

    // The agent stops one or two seconds later, so on a slow machine the doctor may come too late.
    fs::rename(group.dir.join("web1"), group.dir.join("away")).unwrap();
    let (_, failed) = examine(&group);
    let error = "web1: its files were moved or deleted while in use (view.redb); move them back";
    group[0].finish().reports(1, error);
    if let Some([_, text]) = failed.iter().find(|[check, _]| check == "disk") {
        assert_contains(text, &format!("cannot write to {error}"));
    }
}

#[test]
fn failures_of_clients_reach_the_log_and_the_metrics() {
    let mut group = Group::joined(2, "");
    group.observe(2);

    // An agent logs only the values that change after its start.
    group.wait_ok(2, "lock started -- true");
    group.ok(1, "set config v7");
    let _subscriber = group.spawn(2, "subscribe config --as loader --state-dir state --exec false");
    group.wait_output(2, "doctor", "warn   subscriber loader: its handler fails");
    group.wait_ok(2, "doctor");
    wait_finding(&group, 2, "subscriber", "warning");

    group.run(2, "lock report --every 1h -- false").reports(1, "");
    wait_finding(&group, 0, "job", "problem");
    for index in 0..3 {
        group[index].wait_stderr("web2 set the value of config (2 bytes)");
        group[index].wait_stderr("web3 ran the job report, which failed with exit code 1");
    }

    group.wait_ok(0, "lock sync --every 1s -- true");
    group.ok(1, "lock sync --ttl 1h --detach");
    group.wait_output(0, "jobs", "Its lock is held on web2");
}

#[test]
#[ignore = "34 members would slow down the other tests (make test-many-members)"]
fn doctor_shrinks_a_group_of_too_many_members() {
    let mut group = Group::new(34);
    group.list(34);
    for index in 0..34 {
        group.start_listed(index, "--data-dir $NAME");
    }
    group.wait_ok(0, "resize 34");

    group.follow_doctor(0, "resize");
    group.wait_output(0, "doctor", "3 of its 7 members may still fail");
}

#[test]
fn doctor_accepts_every_name() {
    let mut group = Group::new(3);
    let names = [r#"a"b\c"#, "version=", r#"-é}"$x"#];
    for (index, name) in names.iter().enumerate() {
        let join = if index == 0 { String::new() } else { format!("--join {}", group.address(0)) };
        let line = format!("agent --name={name} --listen {} {join}", group.address(index));
        group.start_line(index, &line).wait_for("view");
    }
    group.wait_view();
    for index in 0..3 {
        group.wait_ok(index, "doctor");
    }

    group.kill(&[2]);
    group.wait_view();
    expect_problem(&group, "member", r#"roundelay forget -- '-é}"$x'"#);
    group.stop();
}

#[test]
fn doctor_names_wrong_clock() {
    if !is_available("a C compiler", "cc --version") {
        return;
    }
    let mut group = Group::joined(2, "");
    group.dir.write("fast.c", FAST);
    group.dir.shell("cc -shared -fPIC -o fast.so fast.c");
    let line = group.agent_line(2, &format!("--data-dir $NAME --join {}", group.address(0)));
    let mut web3 = group.dir.start_with(&line, &[("LD_PRELOAD", "./fast.so")]);
    group[0].wait_view_size(3);
    expect_problem(&group, "clocks", "different from the clock of this machine: web3 by 3");
    end_all([&mut web3], "TERM");

    // No member checks an observer, so its own metrics have to count the problem.
    let line = format!("{line} --observer --output json");
    let mut observer = group.dir.start_with(&line, &[("LD_PRELOAD", "./fast.so")]);
    observer.wait_for("ready");
    wait_finding(&group, 2, "clocks", "problem");
    end_all([&mut observer], "TERM");
    group.stop();
}

/// A majority runs, but too few of it remember the ordered messages (V5).
#[test]
fn stalled_group_is_reported() {
    let mut group = Group::joined(3, "--lease 1s --durable=false");
    group.ok(0, "send hello");
    group.kill(&[1, 2]);
    group[0].find_quorum("lost");
    group.run(0, "doctor").prints(1, "switched off for good: roundelay force --dead web2,web3");
    group.start(1, "--lease 1s --durable=false --data-dir $NAME");
    assert_eq!(group[1].wait_for("waiting")["for"][0], "web3");
    group.wait_output(0, "status", "wait until the group has removed them");
    let lock = group.run(0, "lock nightly --timeout 1s -- true");
    lock.reports(3, "whether the lock is free; if this lasts, run `roundelay doctor`");
    group.run(0, "doctor").prints(1, "switched off for good: roundelay force --dead web3");
    let report = group.run(1, "doctor").prints(1, "ok     web1: reachable");
    report.prints(1, "force --dead web3");
    group.follow_doctor(1, "force");
    group.ok(1, "lock nightly -- true");
    group.stop();
}

/// A member that was declared dead must not get the advice to declare the others dead.
#[test]
fn running_member_cannot_be_forced_out() {
    let mut group = Group::joined(2, "");
    group.kill(&[0]);
    group[1].find_quorum("lost");
    group.ok(1, "force --dead web1");

    group.start(0, "--data-dir $NAME").wait_for("ready");
    // The agent needs a moment to hear the other member.
    let (code, failed) =
        retry("two problems", || Some(examine(&group)).filter(|it| it.1.len() > 1));
    assert_eq!(failed.iter().map(|[check, _]| check).collect::<Vec<_>>(), ["group", "member"]);
    assert!(code == Some(1) && !failed[0][1].contains("force"), "{failed:?}");
    assert_contains(&failed[1][1], "in a group without web1");
    // The agent gives way and joins again.
    group.wait_view();
    group.stop();
}
