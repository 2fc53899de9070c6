//! Messages at the end of a program reach the others, or their loss is reported.

use super::{Pair, read_until};
use crate::process::{Dir, Process, SOON, all_leave, cluster::is_quorum, free_ports, run};
use std::{thread, time::Duration};

/// Lines typed within a shorter time count as one paste, and `/quit` then waits.
const PAUSE: Duration = Duration::from_millis(500);

/// Types a text and then `/quit`. Returns the final output.
fn type_and_quit(program: &mut Process) -> String {
    program.say("important text");
    thread::sleep(PAUSE);
    program.say("/quit");
    program.wait_end(SOON);
    let errors = program.rest();
    format!("{errors}{:?}", program.all("error"))
}

#[test]
fn publish_before_leave_is_delivered() {
    let dir = Dir::new();
    let at = free_ports::<2>().map(|port| format!("127.0.0.1:{port}"));
    let start = |name: &str, at: &str, more: &[&str]| {
        let args = ["agent", "--output", "json", "--name", name, "--listen", at];
        let mut agent = Process::start(&dir, &[&args[..], more].concat());
        agent.wait_for("ready");
        agent
    };
    let mut web1 = start("web1", &at[0], &[]);
    web1.wait_for("view");
    let mut heard =
        Process::start(&dir, &["subscribe", "news", "--output", "json", "--agent", &at[0]]);
    let publish = |text: &str, at: &str| {
        let done = run(&dir, &["publish", "news", text, "--agent", at], "");
        assert_eq!(done.code, Some(0), "{}", done.stderr);
    };
    // The subscription works when one of these arrives.
    let mut probes = 0;
    while heard.poll().is_none() {
        publish(&format!("probe {probes}"), &at[0]);
        probes += 1;
    }
    // The new agent must publish and leave before anyone answers.
    web1.signal("STOP");
    let mut web2 = start("web2", &at[1], &["--join", &at[0]]);
    publish("farewell", &at[1]);
    web2.signal("TERM");
    thread::sleep(Duration::from_millis(50));
    web1.signal("CONT");
    assert_eq!(web2.wait_end(SOON).0, Some(0));
    read_until(&mut heard, "farewell");
    web1.signal("TERM");
    all_leave([&mut web1]);
}

#[test]
fn deliveries_end_after_lone_restart() {
    let dir = Dir::new();
    let [port] = free_ports();
    let at = format!("127.0.0.1:{port}");
    let start = || {
        let args = ["agent", "--output", "json", "--name", "web1", "--listen", &at];
        let mut agent = Process::start(&dir, &[&args[..], &["--data-dir", "web1"]].concat());
        agent.wait_for("view");
        agent
    };
    let mut web1 = start();
    for text in ["a", "b", "c"] {
        assert_eq!(run(&dir, &["send", text, "--agent", &at], "").code, Some(0));
    }
    web1.signal("TERM");
    all_leave([&mut web1]);

    let mut web1 = start();
    let args = ["deliveries", "--once", "--timeout", "20s", "--output", "json", "--agent", &at];
    let read = run(&dir, &args, "");
    assert_eq!(read.code, Some(0), "{}", read.stderr);
    let missed: serde_json::Value = serde_json::from_str(&read.stdout).unwrap();
    assert_eq!((&missed["from"], &missed["to"]), (&1.into(), &3.into()), "{missed}");
    web1.signal("TERM");
    all_leave([&mut web1]);
}

#[test]
fn lost_text_is_reported_on_leave() {
    let dir = Dir::new();
    let [one, two, three] = free_ports();
    dir.peers(&[("p1", one), ("p2", two), ("p3", three)]);
    let mut peers = ["p1", "p2", "p3"].map(|name| {
        let args = ["multicast", name, "--no-generate", "--stay", "--output", "json"];
        Process::start(&dir, &args)
    });
    for peer in &mut peers {
        peer.wait_for("view");
    }
    let [mut p1, p2, p3] = peers;
    p2.signal("KILL");
    p3.signal("KILL");
    p1.wait("no majority", |event| is_quorum(event, "lost"));
    let said = type_and_quit(&mut p1);
    assert!(said.contains("1 of your messages were not delivered"), "{said}");
}

#[test]
fn lost_rumor_is_reported_on_leave() {
    let dir = Dir::new();
    let [one, two] = free_ports();
    dir.machines(&[("p1", one), ("p2", two)]);
    let args = ["gossip", "--name", "p1", "--neighbors", "p2", "--stay"];
    let mut p1 = Process::start(&dir, &args);
    let said = type_and_quit(&mut p1);
    assert!(said.contains("no other node has confirmed 1 of your rumors"), "{said}");
}

#[test]
fn lost_text_is_reported_by_chat() {
    // Without its first member, a group of two has no majority.
    let Pair { dir, agents: [web1, mut web2], ports } = Pair::start();
    web1.signal("KILL");
    web2.wait("no majority", |event| is_quorum(event, "lost"));
    let at = format!("127.0.0.1:{}", ports[1]);
    let mut chat = Process::start(&dir, &["chat", "--plain", "--agent", &at]);
    let said = type_and_quit(&mut chat);
    assert!(said.contains("1 of your messages were not delivered yet"), "{said}");
    web2.signal("KILL");
}
