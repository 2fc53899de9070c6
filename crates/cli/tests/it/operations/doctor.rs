//! `roundelay doctor` reports each problem.

use super::{Pair, is_there};
use crate::process::{Process, SOON, all_leave, cluster::is_quorum, free_ports, run};
use serde_json::Value;
use std::{fs, process::Command, time::Instant};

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

/// Runs the doctor at the first agent. Returns its exit code and findings.
fn examine(pair: &Pair) -> (Option<i32>, Vec<Value>) {
    let done = run(&pair.dir, &["doctor", "--output", "json", "--agent", &pair.at(0)], "");
    let lines = done.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    (done.code, lines)
}

/// The names and messages of failed checks.
fn wrong(findings: &[Value]) -> Vec<(&str, &str)> {
    let wrong = findings.iter().filter(|finding| finding["ok"] != true);
    wrong.map(|it| (it["check"].as_str().unwrap(), it["text"].as_str().unwrap())).collect()
}

#[test]
fn doctor_names_each_problem() {
    let mut pair = Pair::start();
    let (code, findings) = examine(&pair);
    assert_eq!((code, wrong(&findings)), (Some(0), Vec::new()));
    let checks: Vec<&str> = findings.iter().map(|it| it["check"].as_str().unwrap()).collect();
    assert_eq!(checks, ["group", "member", "versions", "clocks", "certificate", "disk"]);
    assert_eq!(findings[1]["of"], "web2");

    pair.agents[1].signal("KILL");
    pair.agents[1].wait_end(SOON);
    pair.agents[0].wait("a view without it", |event| {
        event["event"] == "view" && event["members"].as_array().unwrap().len() == 1
    });
    let (code, findings) = examine(&pair);
    let [("member", text)] = wrong(&findings)[..] else { panic!("{findings:?}") };
    assert!(code == Some(1) && text.contains("roundelay forget web2"), "{text}");
    let people = run(&pair.dir, &["doctor", "--agent", &pair.at(0)], "");
    assert!(people.stdout.contains("\nWRONG  web2: gone"), "{}", people.stdout);

    // The agent stops one or two seconds later, so a slow machine may show the error of the agent only.
    fs::rename(pair.dir.path().join("web1"), pair.dir.path().join("away")).unwrap();
    let (_, findings) = examine(&pair);
    let code = pair.agents[0].wait_end(SOON).0;
    let stderr = pair.agents[0].rest();
    let remedy = "its files were moved or deleted while the node was running; move them back";
    assert!(code == Some(1) && stderr.contains(&format!("web1: {remedy}")), "{stderr}");
    if let [("disk", text)] = wrong(&findings)[..] {
        assert!(text.contains(&format!("cannot write to web1: {remedy}")), "{text}");
    }
}

#[test]
fn doctor_names_wrong_clock() {
    if !is_there("a C compiler", "cc", &["--version"]) {
        return;
    }
    let (mut pair, [port]) = (Pair::start(), free_ports());
    let (source, fast) = (pair.dir.write("fast.c", FAST), pair.dir.path().join("fast.so"));
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).args([&fast, &source]);
    assert!(compiler.status().unwrap().success());

    let (listen, join) = (format!("127.0.0.1:{port}"), pair.at(0));
    let args = ["agent", "--name", "web3", "--listen", &listen, "--join", &join];
    let clock = [("LD_PRELOAD", fast.to_str().unwrap())];
    let mut web3 = Process::start_with(&pair.dir, &args, &clock);
    pair.agents[0].wait("a view with it", |event| {
        event["event"] == "view" && event["members"].as_array().unwrap().len() == 3
    });
    let (code, findings) = examine(&pair);
    let [("clocks", text)] = wrong(&findings)[..] else { panic!("{findings:?}") };
    assert!(
        code == Some(1) && text.contains("different from the clock of this machine: web3 by 3"),
        "{text}"
    );
    web3.signal("TERM");
    all_leave([&mut web3]);
    pair.leave();
}

/// A member that was declared dead must not get the advice to declare the others dead.
#[test]
fn running_member_cannot_be_forced_out() {
    let mut pair = Pair::start();
    pair.agents[0].signal("KILL");
    pair.agents[0].wait_end(SOON);
    pair.agents[1].wait("no majority", |event| is_quorum(event, "lost"));
    let forced = run(&pair.dir, &["force", "--dead", "web1", "--agent", &pair.at(1)], "");
    assert_eq!(forced.code, Some(0), "{}", forced.stderr);

    let at = pair.at(0);
    let args = ["agent", "--output", "json", "--name", "web1", "--listen", &at];
    pair.agents[0] = Process::start(&pair.dir, &[&args[..], &["--data-dir", "web1"]].concat());
    pair.agents[0].wait_for("ready");
    // The agent needs a moment to hear the other member.
    let deadline = Instant::now() + SOON;
    let (code, findings) = loop {
        let (code, findings) = examine(&pair);
        if wrong(&findings).len() > 1 || Instant::now() > deadline {
            break (code, findings);
        }
    };
    let [("group", group), ("member", member)] = wrong(&findings)[..] else {
        panic!("{findings:?}")
    };
    assert!(code == Some(1) && !group.contains("force"), "{group}");
    assert!(member.contains("in a group without web1"), "{member}");
    pair.leave();
}
