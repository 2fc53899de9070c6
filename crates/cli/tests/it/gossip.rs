//! Rumors between real processes, driven by scripts over pipes.

use crate::harness::{
    Dir, Process, all_exit, assert_contains, assert_within, end_all, free_ports, ms, retry,
    say_all, secs, wait_until,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Instant};

const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];
/// Only one of two neighbors names the other: links still work in both directions.
const LINE: [(&str, &str); 5] = [("a", "b"), ("b", "c"), ("c", "d"), ("d", "e"), ("e", "")];
const STAR: [(&str, &str); 5] = [("a", ""), ("b", "a"), ("c", "a"), ("d", "a"), ("e", "a")];

/// The command line of a node in this graph.
fn line(graph: &[(&str, &str)], name: &str, flags: &str) -> String {
    let neighbors = graph.iter().find(|(node, _)| *node == name).unwrap().1;
    format!("gossip --name {name} --neighbors '{neighbors}' {flags}")
}

/// Waits until each of five nodes knows all others.
fn wait_all_peers(nodes: &mut [Process]) {
    for (name, node) in FIVE.iter().zip(nodes) {
        FIVE.iter().filter(|other| *other != name).for_each(|other| node.wait_peer(other, "up"));
    }
}

/// The rumors that a node has received, by origin and number. Each must have arrived once, with 0
/// hops only at its origin. The origin `skip` is ignored: each of its instances counts from 1.
fn received(name: &str, process: &Process, skip: &str) -> BTreeMap<String, BTreeMap<u64, String>> {
    let mut received: BTreeMap<String, BTreeMap<u64, String>> = BTreeMap::new();
    for rumor in process.all("rumor").into_iter().filter(|rumor| rumor["origin"] != skip) {
        let origin = rumor["origin"].as_str().unwrap().to_owned();
        assert_eq!(rumor["hops"] == 0, origin == name, "{name} received {rumor}");
        let text = rumor["text"].as_str().unwrap().to_owned();
        let number = rumor["sequence"].as_u64().unwrap();
        let before = received.entry(origin).or_default().insert(number, text);
        assert_eq!(before, None, "{name} received {rumor} twice");
    }
    received
}

/// Waits until a node has received this text, and checks that it does not arrive again.
fn expect_once(node: &mut Process, text: &str) {
    node.find_message(text);
    node.listen(ms(50));
    assert_eq!(node.events().filter(|event| event["text"] == text).count(), 1, "{text}");
}

/// The number of its own rumors that a node has printed.
fn published(node: &Process) -> usize {
    node.events().filter(|event| event["event"] == "rumor" && event["hops"] == 0).count()
}

/// Waits until a node has published and printed all rumors that it has generated.
fn wait_published(node: &mut Process) {
    let status = retry("an empty outbox", || {
        node.say("/status");
        Some(node.wait_for("status")).filter(|status| status["waiting"] == 0)
    });
    for _ in published(node) as u64..status["said"].as_u64().unwrap() {
        node.wait("an own rumor", |event| event["hops"] == 0);
    }
    assert_eq!(status["said"], published(node));
}

/// Lets five nodes publish 1,000 rumors, and checks that each reaches each node once.
fn spread_1000_rumors(graph: &[(&str, &str); 5], flags: &str) {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = dir.start_nodes(FIVE, |name| line(graph, name, flags));

    // A generator would outrun a slow machine, so each burst waits for the one before it.
    let burst = ["news"; 20].join("\n");
    let mut total = 0;
    while total < 1000 {
        say_all(&mut nodes, &burst);
        total += FIVE.len() * burst.lines().count();
        for node in &mut nodes {
            node.wait_count("rumor", total);
        }
    }

    nodes.iter_mut().for_each(wait_published);
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        let received = received(name, node, "");
        assert_eq!(received.values().map(BTreeMap::len).sum::<usize>(), total);
        assert_eq!(received.len(), 5);
    }
    // No duplicate arrives later.
    for node in &mut nodes {
        end_all([&mut *node], "/quit");
        node.finish();
        assert_eq!(node.all("rumor").len(), total);
        assert_eq!(node.all("error"), Vec::<&Value>::new());
    }
}

#[test]
fn tree_covers_a_line() {
    spread_1000_rumors(&LINE, "");
}

#[test]
fn tree_covers_a_star() {
    spread_1000_rumors(&STAR, "--strategy tree");
}

#[test]
fn rumor_mongering_covers_a_line() {
    spread_1000_rumors(&LINE, "--strategy rumor --k 2");
}

#[test]
fn rumor_mongering_covers_a_star() {
    spread_1000_rumors(&STAR, "--strategy rumor --k 2");
}

#[test]
fn hops_and_texts_are_correct() {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = dir.start_nodes(FIVE, |name| line(&LINE, name, ""));
    nodes.iter_mut().zip(["b", "c", "d", "e", "d"]).for_each(|(node, next)| {
        node.wait_peer(next, "up");
    });
    let text = "Grüße 🎵 \"quoted\" \\ \u{7} <b>";
    nodes[0].say(text);
    for (hops, node) in nodes.iter_mut().enumerate() {
        let rumor = node.wait_for("rumor");
        let expected = json!({
            "event": "rumor", "origin": "a", "sequence": 1, "hops": hops, "text": text,
        });
        assert_eq!(rumor, expected);
    }
    nodes[4].say("/send /quit\n/rumors\n/peers\n/send\n/dance\n/generate x\n/stop");
    assert_eq!(nodes[0].wait_for("rumor")["text"], "/quit");
    assert_eq!(nodes[4].wait_for("rumors")["rumors"][0]["text"], text);
    let peers = nodes[4].wait_for("peers");
    // The list shows only the neighbors, not all nodes in the file.
    assert_eq!(peers["peers"].as_array().unwrap().len(), 1, "{peers}");
    assert_eq!([&peers["peers"][0]["name"], &peers["peers"][0]["state"]], ["d", "up"]);
    for _ in 0..4 {
        nodes[4].wait_for("error");
    }
    end_all(&mut nodes, "EOF");
}

#[test]
fn restarted_neighbor_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = dir.start_nodes(FIVE, |name| line(&LINE, name, ""));
    nodes[4].say("its first instance speaks");
    say_all(&mut nodes[..4], "/generate 100");
    expect_once(&mut nodes[0], "its first instance speaks");
    nodes[4].signal("KILL");
    nodes[3].wait_peer("e", "down");
    // The others publish while it is down.
    nodes[3].listen(ms(500));
    let mut again = dir.start_node(&line(&LINE, "e", ""));
    again.say("its second instance speaks");
    nodes[3].wait_peer("e", "up");
    let about: Vec<&Value> =
        nodes[3].all("peer").into_iter().filter(|event| event["name"] == "e").collect();
    assert_eq!(about.len(), 3, "up, down, up: {about:?}");
    say_all(&mut nodes[..4], "/stop");
    nodes[..4].iter_mut().for_each(wait_published);
    // In the end, all nodes have the same rumors.
    nodes[4] = again;
    let expected: BTreeMap<_, _> = FIVE[..4]
        .iter()
        .zip(&nodes)
        .map(|(name, node)| ((*name).to_owned(), received(name, node, "e")[*name].clone()))
        .collect();
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        wait_until("all rumors", || {
            node.drain();
            received(name, node, "e") == expected
        });
        expect_once(node, "its first instance speaks");
        expect_once(node, "its second instance speaks");
    }
    end_all(&mut nodes, "TERM");
}

#[test]
fn end_of_input_waits_for_delivery() {
    let (dir, _) = Dir::listing(["a", "b"]);
    let mut a = dir.start("gossip --output json");
    a.say("a\n1\nb\nis anybody there?");
    a.close_input();
    a.wait_for("waiting");
    assert!(a.is_running());
    let mut b = dir.start_node("gossip --name b --neighbors ''");
    assert_eq!(b.wait_for("rumor")["text"], "is anybody there?");
    all_exit([&mut a]);
    b.wait_peer("a", "left");
    end_all([&mut b], "INT");
    // Without neighbors there is nothing to wait for.
    dir.start("gossip --name a --neighbors ''")
        .pipe("hello\n/peers\n")
        .prints(0, "a (here): hello");
}

#[test]
fn slow_reader_delays_nobody() {
    let (dir, _) = Dir::listing(["a", "b"]);
    let graph = [("a", "b"), ("b", "a")];
    let mut nodes = dir.start_nodes(["a", "b"], |name| line(&graph, name, "--generate 2000"));
    nodes[0].wait_peer("b", "up");
    nodes[0].pause_reading(true);
    // Enough to fill the pipe and all buffers before it. The other node must keep receiving.
    let enough = nodes[1].all("rumor").len() + 3000;
    nodes[1].wait_count("rumor", enough);
    end_all(&mut nodes[..1], "TERM");
    nodes[0].pause_reading(false);
    end_all(&mut nodes[1..], "TERM");
}

#[test]
fn network_survives_its_first_node() {
    let ((dir, [first, ..]), [d, e]) = (Dir::listing(["a", "b", "c"]), free_ports());
    // Two nodes are not in the file.
    let mut nodes = Vec::from(dir.start_nodes(FIVE, |name| match name {
        "d" => format!("gossip --name d --join 127.0.0.1:{first} --listen 127.0.0.1:{d}"),
        "e" => format!("gossip --name e --join 127.0.0.1:{first} --listen 127.0.0.1:{e}"),
        _ => format!("gossip --name {name} --join a"),
    }));
    wait_all_peers(&mut nodes);
    nodes[1].say("b is here");
    for node in &mut nodes {
        expect_once(node, "b is here");
    }
    nodes.remove(0).kill();
    nodes[3].say("e goes on");
    for node in &mut nodes {
        expect_once(node, "e goes on");
        node.wait_peer("a", "down");
    }
    nodes[0].say("/quit");
    for node in &mut nodes[1..] {
        node.wait_peer("b", "left");
        node.signal("TERM");
    }
    all_exit(&mut nodes);
}

#[test]
fn paused_node_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = dir.start_nodes(FIVE, |name| format!("gossip --name {name} --join a"));
    wait_all_peers(&mut nodes);
    wait_until("the links of the last node", || {
        nodes[4].say("/status");
        nodes[4].wait_for("status")["neighbors"].as_array().unwrap().len() == 4
    });
    nodes[4].signal("STOP");
    let begun = Instant::now();
    nodes[1].say("/generate 500");
    for node in &mut nodes[..4] {
        node.wait_peer("e", "down");
    }
    // These rumors exceed the buffers between two processes.
    nodes[2].wait_count("rumor", 5000);
    // The others must not wait until its connections time out after 15 seconds.
    assert_within("the slowest rumor", nodes[2].longest_gap("rumor", begun), secs(10));
    nodes[1].say("/stop");
    wait_published(&mut nodes[1]);
    let total = nodes[1].all("rumor").len();
    for node in &mut nodes[..4] {
        node.wait_count("rumor", total);
    }
    nodes[4].signal("CONT");
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        node.wait_count("rumor", total);
        assert_eq!(received(name, node, "")["b"].len(), total);
    }
    end_all(&mut nodes, "TERM");
}

#[test]
fn missing_join_arguments_are_named() {
    let (dir, _) = Dir::listing(["a", "b"]);
    for (args, reason) in [
        ("--name a --join x", "--join: \"x\" is not in machines.txt"),
        ("--name x --join a", "add --listen HOST:PORT"),
        ("--name a --join h:0", "--join: \"0\" is not a port"),
    ] {
        dir.run(&format!("gossip {args}")).is_refused(reason);
    }
    // The first node of a network waits for nobody.
    let texts = ["quit", "exit", "help", "?", "hello"];
    let output = dir.start("gossip --name a --join a").pipe(&texts.join("\n")).ok();
    // A script can send the words that are commands at a terminal.
    for text in texts {
        assert_contains(&output, &format!("a (here): {text}"));
    }
}

#[test]
fn count_reaches_distant_nodes() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3", "p4"]);
    let start = |name: &str, neighbor: &str| {
        let mut node = dir.start(&format!("gossip {name} --neighbors '{neighbor}'"));
        node.line();
        node
    };
    let mut line = [start("p1", ""), start("p2", "p1"), start("p3", "p2"), start("p4", "p3")];
    let count = |node: &mut Process, text: &str| {
        wait_until(text, || {
            node.say("/nodes");
            node.wait_text("answered: ") == text
        });
    };
    count(&mut line[0], "4 peers answered: p1, p2, p3, p4");
    line[3].signal("KILL");
    count(&mut line[0], "3 peers answered: p1, p2, p3");
}

#[test]
fn node_accepts_new_neighbors() {
    let (short, (full, [a, b, c])) = (Dir::new(), Dir::listing(["a", "b", "c"]));
    short.list(&["a", "b"], &[a, b]);
    let mut nodes = [(&short, "a"), (&short, "b"), (&full, "c")]
        .map(|(dir, name)| dir.start(&format!("gossip {name} --neighbors '' --k 1.5")));
    nodes[0].say(&format!("/register b\n/register c\n/register c 127.0.0.1:{c}\n/register b"));
    nodes[0].wait_text(&format!("b (127.0.0.1:{b}) is a neighbor now"));
    nodes[0].wait_text(&format!("c (127.0.0.1:{c}) is a neighbor now"));
    nodes[0].wait_text("c is up");
    nodes[0].say("hello");
    for node in &mut nodes[1..] {
        node.wait_text(": hello");
    }
    nodes[2].say("it works both ways");
    nodes[1].wait_text("c (2 hops): it works both ways");
}
