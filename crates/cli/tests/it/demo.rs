//! The demo: it checks real processes, and stops them at the end.

use crate::process::{Dir, Process, SOON, lives, run, signal, wait_until, web::ask};
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    thread,
    time::{Duration, Instant},
};

/// Starts a long demo, and returns it with the ids of its processes.
fn start(dir: &Dir, nodes: usize) -> (Process, Vec<String>) {
    let args = ["demo", "--nodes", &nodes.to_string(), "--for", "1h", "--output", "json"];
    let mut demo = Process::start(dir, &args);
    demo.wait_for("progress");
    let ids = demo.children();
    assert_eq!(ids.len(), nodes);
    (demo, ids)
}

fn all_gone(ids: &[String]) {
    let deadline = Instant::now() + Duration::from_secs(6);
    while ids.iter().any(|id| lives(id)) {
        assert!(Instant::now() < deadline, "{ids:?} still run");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn demo_finds_no_violations() {
    let dir = Dir::new();
    let mut demo = Process::start(&dir, &["demo", "--for", "3s", "--output", "json"]);
    let (code, took) = demo.wait_end(SOON);
    demo.rest();
    let events: Vec<_> = demo.seen.iter().map(|(_, event)| event).collect();
    assert_eq!(code, Some(0), "{events:?}");
    assert!(took > Duration::from_secs(3), "{took:?}");
    let summary = events.last().unwrap();
    assert_eq!(summary["event"], "summary");
    assert_eq!((&summary["nodes"], &summary["violations"]), (&5.into(), &0.into()));
    for what in ["grants", "rumors", "messages"] {
        assert!(summary[what].as_u64() > Some(5), "{summary}");
    }
}

#[test]
fn dashboard_opens_on_request() {
    let dir = Dir::new();
    // A browser that only records the address.
    dir.write("xdg-open", "#!/bin/sh\necho \"$1\" >page\n");
    let program = dir.path().join("xdg-open");
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());
    let mut demo = Process::start_with(
        &dir,
        &["demo", "--open", "--nodes", "3", "--for", "1h", "--output", "json"],
        &[("PATH", &path)],
    );
    let read = || fs::read_to_string(dir.path().join("page")).unwrap_or_default();
    wait_until("the browser", || read().starts_with("http://127.0.0.1:"));
    demo.signal("INT");
    assert_eq!(demo.wait_end(Duration::from_secs(10)).0, Some(0));
}

#[test]
fn tour_shows_each_step() {
    let dir = Dir::new();
    let mut demo = Process::start(&dir, &["demo", "--tour", "--for", "60s", "--output", "json"]);
    let (code, _) = demo.wait_end(Duration::from_mins(3));
    demo.rest();
    let events: Vec<_> = demo.seen.iter().map(|(_, event)| event).collect();
    assert_eq!(code, Some(0), "{events:?}");
    let titles: Vec<_> = demo.all("chapter").iter().map(|chapter| &chapter["title"]).collect();
    let all = ["The group", "The holder dies", "The network is cut", "The network is whole again"];
    assert_eq!(titles, all);
    assert!(demo.all("seen").len() >= 10, "{events:?}");
    let summary = events.last().unwrap();
    assert_eq!((&summary["event"], &summary["violations"]), (&"summary".into(), &0.into()));
}

#[test]
fn unfinished_tour_fails() {
    let dir = Dir::new();
    let ended = run(&dir, &["demo", "--tour", "--for", "100ms", "--output", "json"], "");
    assert_eq!(ended.code, Some(1), "{}", ended.stdout);
    assert!(ended.stderr.contains("the time ran out at “The group”"), "{}", ended.stderr);
    assert!(!ended.stdout.contains("violation"), "{}", ended.stdout);
    assert_eq!(run(&dir, &["demo", "--tour", "--nodes", "3"], "").code, Some(2));
}

#[test]
fn interrupt_ends_all_processes() {
    let dir = Dir::new();
    let (mut demo, ids) = start(&dir, 3);
    demo.signal("INT");
    let (code, _) = demo.wait_end(Duration::from_secs(5));
    assert_eq!(code, Some(0));
    assert!(ids.iter().all(|id| !lives(id)));
    demo.rest();
    let (_, summary) = demo.seen.last().unwrap();
    assert_eq!((&summary["event"], &summary["violations"]), (&"summary".into(), &0.into()));
}

#[test]
fn dead_process_is_a_violation() {
    let dir = Dir::new();
    let (mut demo, ids) = start(&dir, 3);
    signal(&ids[1], "KILL");
    let violation = demo.wait_for("violation");
    assert_eq!(violation["what"], "the process of n2 ended by itself");
    let (code, _) = demo.wait_end(Duration::from_mins(1));
    assert_eq!(code, Some(1));
    demo.rest();
    let (_, summary) = demo.seen.last().unwrap();
    assert_eq!(summary["event"], "summary");
    assert!(summary["violations"].as_u64() >= Some(1));
    all_gone(&ids);
}

#[test]
fn processes_end_with_the_demo() {
    let dir = Dir::new();
    let (demo, ids) = start(&dir, 2);
    demo.signal("KILL");
    all_gone(&ids);
}

#[test]
fn text_output_explains_events() {
    let dir = Dir::new();
    let ended = run(&dir, &["demo", "--nodes", "2", "--for", "500ms"], "");
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
    assert!(ended.stdout.starts_with("open in a browser: http://127.0.0.1:"), "{}", ended.stdout);
    assert!(ended.stdout.contains("\n2 processes: n1 127.0.0.1:"), "{}", ended.stdout);
    assert!(
        ended.stdout.trim_end().ends_with("ordered messages, 0 violations"),
        "{}",
        ended.stdout
    );
}

#[test]
fn dashboard_messages_are_checked() {
    let dir = Dir::new();
    let mut demo = Process::start(&dir, &["demo", "--nodes", "2", "--for", "1h"]);
    let (_, page) = demo.line(Instant::now() + SOON).unwrap();
    let port = page.trim_end_matches('/').rsplit(':').next().unwrap().parse().unwrap();
    assert_eq!(ask(port, "GET /", &[], "").status, 200);
    for path in ["send", "publish"] {
        let json = ["Content-Type: application/json"];
        let said = ask(port, &format!("POST /api/{path}"), &json, r#"{"text":"hello"}"#);
        assert_eq!(said.status, 200);
    }
    // Client commands work with the demo, too.
    let agent = format!("127.0.0.1:{port}");
    assert_eq!(run(&dir, &["lock", "nightly", "--agent", &agent, "--", "true"], "").code, Some(0));
    demo.signal("INT");
    assert_eq!(demo.wait_end(SOON).0, Some(0), "something was violated");
}
