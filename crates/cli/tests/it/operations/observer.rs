//! An observer can do everything that a member can, but is not part of the group.

use super::Pair;
use crate::process::{Process, SOON, all_leave, free_ports, run, web};
use serde_json::{Value, json};
use std::{
    thread,
    time::{Duration, Instant},
};

/// Runs a client command and parses its output.
fn ask(pair: &Pair, at: &str, args: &[&str]) -> Value {
    let (name, rest) = args.split_first().unwrap();
    let done = run(&pair.dir, &[&[*name, "--output", "json", "--agent", at], rest].concat(), "");
    assert_eq!(done.code, Some(0), "{args:?}: {}", done.stderr);
    serde_json::from_str(&done.stdout).unwrap()
}

/// Waits until the observer uses another member, and returns its name.
fn wait_for_other(pair: &Pair, at: &str, than: &str) -> String {
    let deadline = Instant::now() + SOON;
    loop {
        let status = ask(pair, at, &["status"]);
        match status["through"].as_str() {
            Some(member) if member != than => return member.to_owned(),
            _ => assert!(Instant::now() < deadline, "it reaches no other member: {status}"),
        }
        thread::sleep(Duration::from_millis(50));
    }
}

/// Starts an observer that joins through the first member.
fn observe(pair: &Pair) -> (Process, String) {
    let [port] = free_ports();
    let (at, join) = (format!("127.0.0.1:{port}"), pair.at(0));
    let args = ["agent", "--output", "json", "--name", "pi1", "--listen", &at, "--join", &join];
    let mut observer = Process::start(&pair.dir, &[&args[..], &["--observer"]].concat());
    observer.wait_for("ready");
    (observer, at)
}

#[test]
fn observer_switches_members() {
    let mut pair = Pair::start();
    assert_eq!(ask(&pair, &pair.at(0), &["send", "before"])["position"], 1);
    let (mut observer, at) = observe(&pair);
    // "All" includes the members, even right after the start.
    let all = ask(&pair, &at, &["publish", "news", "I am here", "--wait", "all"]);
    assert_eq!(all["heard"], 3, "{all}");
    let first = wait_for_other(&pair, &at, "");
    let port = at.rsplit(':').next().unwrap().parse().unwrap();
    assert_eq!(web::ask(port, "GET /readyz", &[], "").status, 200);

    // Members and observers exchange messages and share one order from its beginning.
    let follow = ["deliveries", "--from", "1", "--output", "json", "--agent", &at];
    let mut order = Process::start(&pair.dir, &follow);
    assert_eq!(ask(&pair, &at, &["send", "from outside"])["position"], 2);
    let mut hears = [at.as_str(), &pair.at(1)]
        .map(|at| Process::start(&pair.dir, &["subscribe", "--output", "json", "--agent", at]));
    while hears.iter_mut().any(|hears| hears.poll().is_none() && hears.seen.is_empty()) {
        for at in [&at, &pair.at(1)] {
            ask(&pair, at, &["publish", "news", "hello"]);
        }
    }

    // A lock that is held through the observer excludes clients of members, and vice versa.
    let lock = |at: &str, wait: &str, script: &str| {
        let args = ["lock", "nightly", "--agent", at, wait, "--", "sh", "-c", script];
        run(&pair.dir, &args, "")
    };
    let script = "echo $ROUNDELAY_FENCE; read line";
    let args = ["lock", "nightly", "--agent", &at, "--", "sh", "-c", script];
    let mut holder = Process::start(&pair.dir, &args);
    let (_, held) = holder.line(Instant::now() + SOON).expect("it says its fence");
    assert_eq!(lock(&pair.at(0), "--try", "true").code, Some(75));
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    let next = lock(&pair.at(1), "--try", "echo $ROUNDELAY_FENCE").stdout;
    assert!(next.trim().parse::<u64>().unwrap() > held.parse().unwrap(), "{held}, then {next}");
    let again = lock(&at, "--timeout=5s", "exit 7");
    assert_eq!(again.code, Some(7), "{}", again.stderr);

    // The observer does not appear in the view.
    let members = ask(&pair, &at, &["members"]);
    assert_eq!(members["view"], ask(&pair, &pair.at(0), &["members"])["view"]);
    let roles = members["members"].as_array().unwrap().iter();
    let roles: Vec<Value> = roles.map(|it| json!([it["name"], it["role"]])).collect();
    let expected = [["pi1", "observer"], ["web1", "member"], ["web2", "member"]];
    assert_eq!(roles, expected.map(|role| json!(role)));

    // After its member has left, the observer uses the other one without a gap.
    let left = usize::from(first == "web2");
    pair.agents[left].signal("TERM");
    assert_eq!(pair.agents[left].wait_end(SOON).0, Some(0));
    assert_ne!(wait_for_other(&pair, &at, &first), first);
    assert_eq!(ask(&pair, &at, &["send", "after"])["position"], 3);
    for (position, text) in [(1, "before"), (2, "from outside"), (3, "after")] {
        let delivered = order.wait_for("delivered");
        assert_eq!((&delivered["position"], &delivered["text"]), (&json!(position), &json!(text)));
    }
    for agent in [&mut observer, &mut pair.agents[1 - left]] {
        agent.signal("TERM");
        assert_eq!(agent.wait_end(SOON).0, Some(0));
    }
}

#[test]
fn waiting_observer_switches_members() {
    let pair = Pair::start();
    let [port] = free_ports();
    let (listen, join) = (format!("127.0.0.1:{port}"), pair.at(0));
    let args = ["agent", "--output", "json", "--name", "web3", "--data-dir", "web3"];
    let more = ["--listen", &listen, "--join", &join];
    let mut third = Process::start(&pair.dir, &[&args[..], &more].concat());
    third.wait_for("view");
    let (observer, at) = observe(&pair);
    let through = wait_for_other(&pair, &at, "");
    let members = [("web1", &pair.agents[0]), ("web2", &pair.agents[1]), ("web3", &third)];
    let still = members.iter().find(|(name, _)| *name == through).unwrap().1;
    let other = if through == "web1" { pair.at(1) } else { pair.at(0) };

    let args = ["lock", "x", "--agent", &other, "--", "sh", "-c", "echo has it; read line"];
    let mut holder = Process::start(&pair.dir, &args);
    holder.line(Instant::now() + SOON).expect("it is free");
    let args = ["lock", "x", "--agent", &at, "--", "echo", "its turn"];
    let mut waiter = Process::start(&pair.dir, &args);
    let deadline = Instant::now() + SOON;
    while ask(&pair, &other, &["locks"])["locks"][0]["waiting"] == 0 {
        assert!(Instant::now() < deadline, "it does not wait");
        thread::sleep(Duration::from_millis(50));
    }
    still.signal("STOP");
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    assert_eq!(waiter.wait_end(SOON).0, Some(0), "{}", waiter.rest());
    still.signal("CONT");
    for agent in [&third, &observer] {
        agent.signal("TERM");
    }
    all_leave(&mut [third, observer]);
    pair.leave();
}
