//! Tests the example `replicated_map`: a restarted node restores messages that are no longer retained.

use super::{Process, example, free_addresses};
use std::{thread, time::Duration};

/// Waits until the process shows this map.
fn shows(process: &mut Process, map: &str) {
    loop {
        process.input("show");
        if process.next() == map {
            return;
        }
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn restarted_node_restores_the_map() {
    let program = example("replicated_map");
    let peers = free_addresses();
    let start = |name: &str| Process::start(&program, &[&[name.to_owned()], &peers[..]].concat());
    let [mut p1, mut p2, mut p3] = ["p1", "p2", "p3"].map(start);

    p1.input("set town Ulm");
    for process in [&mut p1, &mut p2, &mut p3] {
        shows(process, r#"{"town": "Ulm"}"#);
    }

    drop(p3);
    // More messages than are retained.
    for depth in 0..30 {
        p1.input(&format!("set Danube {depth}"));
    }
    p1.input("remove town");
    shows(&mut p2, r#"{"Danube": "29"}"#);

    let mut p3 = start("p3");
    let line = p3.next();
    assert!(line.starts_with("restored at "), "{line}");

    p2.input("set Iller 3");
    for process in [&mut p1, &mut p2, &mut p3] {
        shows(process, r#"{"Danube": "29", "Iller": "3"}"#);
    }
}

#[test]
fn large_values_do_not_stall_the_group() {
    let program = example("replicated_map");
    let peers = free_addresses();
    let start = |name: &str| Process::start(&program, &[&[name.to_owned()], &peers[..]].concat());
    let [mut p1, _p2, _p3] = ["p1", "p2", "p3"].map(start);

    // The key is long, and not the value, so that `show` stays short.
    let change = format!("remove {}", "x".repeat(1 << 20));
    for _ in 0..40 {
        p1.input(&change);
    }

    p1.input("set town Ulm");
    shows(&mut p1, r#"{"town": "Ulm"}"#);
}
