//! The demo: it checks real processes, and stops them at the end.

use crate::harness::{
    Dir, Process, assert_within, children, is_alive, retry, secs, signal, wait_until, web,
};
use serde_json::Value;
use std::{
    env,
    time::{Duration, Instant},
};

/// Starts a long demo, and returns it with the ids of its processes.
fn start(dir: &Dir, nodes: usize) -> (Process, Vec<String>) {
    let mut demo = dir.start(&format!("demo --nodes {nodes} --for 1h --output json"));
    demo.wait_for("progress");
    let ids = children(&demo.id().to_string());
    assert_eq!(ids.len(), nodes);
    (demo, ids)
}

/// Waits for the exit of the demo, and returns its summary. Exit code 0 means no violations.
fn summary(demo: &mut Process, code: i32) -> Value {
    demo.finish().prints(code, "");
    let summary = demo.events().next_back().unwrap();
    assert_eq!(summary["event"], "summary");
    assert_eq!(summary["violations"].as_u64().unwrap() == 0, code == 0, "{summary}");
    summary.clone()
}

/// Runs a demo with these flags for this time, and returns its directory and its summary. A slow
/// machine repeats it for longer, until it has checked some grants, rumors and messages.
pub(crate) fn run_with_work(flags: &str, mut span: Duration) -> (Dir, Value) {
    retry("a demo with some work of each kind", || {
        let (dir, since) = (Dir::new(), Instant::now());
        let summary =
            summary(&mut dir.start(&format!("demo --for {span:?} {flags} --output json")), 0);
        assert!(since.elapsed() > span);

        println!("{summary}");
        span += secs(10);
        let has_work = |what| summary[what].as_u64() > Some(5);
        ["grants", "rumors", "messages"].into_iter().all(has_work).then_some((dir, summary))
    })
}

/// Presses Ctrl-C, and returns the time until the exit.
fn interrupt(demo: &mut Process) -> Duration {
    let since = Instant::now();
    demo.signal("INT");
    summary(demo, 0);
    since.elapsed()
}

fn expect_gone(ids: &[String]) {
    wait_until("the end of all processes", || !ids.iter().any(|id| is_alive(id)));
}

#[test]
fn demo_finds_no_violations() {
    let (_dir, summary) = run_with_work("", secs(10));
    assert_eq!(summary["nodes"], 5);
}

#[test]
fn dashboard_opens_on_request() {
    let dir = Dir::new();
    // A browser that only records the address.
    dir.write("xdg-open", "#!/bin/sh\necho \"$1\" >page\n");
    dir.shell("chmod +x xdg-open");
    let path = format!("{}:{}", dir.path().display(), env::var("PATH").unwrap());
    let mut demo =
        dir.start_with("demo --open --nodes 3 --for 1h --output json", &[("PATH", &path)]);
    wait_until("the browser", || dir.read("page").starts_with("http://127.0.0.1:"));
    interrupt(&mut demo);
}

#[test]
fn tour_continues_by_itself() {
    let dir = Dir::new();
    let mut demo = dir.start("demo --tour --nodes 4 --output json");
    demo.wait_count("chapter", 3);

    // The network is cut at this moment. After Ctrl-C, the demo waits up to 2 s for the last messages instead of 20 s.
    assert_within("the exit", interrupt(&mut demo), secs(20));
}

#[test]
fn unfinished_tour_fails() {
    let dir = Dir::new();
    let ended = dir.run("demo --tour --for 100ms --output json");
    let ended = ended.reports(1, "the time ran out at “The token passes”");
    assert!(!ended.stdout.contains("violation"), "{ended:?}");
    dir.start("demo --tour --nodes 3").expect_exit(2);
}

#[test]
fn interrupt_ends_all_processes() {
    let dir = Dir::new();
    let (mut demo, ids) = start(&dir, 3);
    interrupt(&mut demo);
    assert!(ids.iter().all(|id| !is_alive(id)));
}

#[test]
fn dead_process_is_a_violation() {
    let dir = Dir::new();
    let (mut demo, ids) = start(&dir, 3);
    signal(&ids[1], "KILL");
    assert_eq!(demo.wait_for("violation")["what"], "the process of n2 ended by itself");
    summary(&mut demo, 1);
    expect_gone(&ids);
}

#[test]
fn processes_end_with_the_demo() {
    let dir = Dir::new();
    let (mut demo, ids) = start(&dir, 2);
    demo.kill();
    expect_gone(&ids);
}

#[test]
fn text_output_explains_events() {
    let ended = Dir::new().run("demo --nodes 2 --for 500ms");
    let output = ended.prints(0, "\n2 agents: n1 127.0.0.1:").stdout;
    assert!(output.starts_with("open in a browser: http://127.0.0.1:"), "{output}");
    assert!(output.trim_end().ends_with("ordered messages, 0 violations"), "{output}");
}

#[test]
fn dashboard_messages_are_checked() {
    let dir = Dir::new();
    let mut demo = dir.start("demo --nodes 2 --for 1h");
    let port = web::port_of(demo.line().trim_end_matches("#ring"));
    assert_eq!(web::get(port, "/").status, 200);
    for request in ["POST /api/send", "POST /api/publish"] {
        assert_eq!(web::request(port, request, &[web::JSON], r#"{"text":"hello"}"#).status, 200);
    }
    // Client commands work with the demo, too.
    dir.run(&format!("lock nightly --agent 127.0.0.1:{port} -- true")).ok();
    let locks = format!("locks --agent 127.0.0.1:{port}");
    wait_until("the holder at another node", || {
        dir.run(&locks).ok().contains("default: held by n2")
    });
    demo.signal("INT");
    demo.expect_exit(0);
}
