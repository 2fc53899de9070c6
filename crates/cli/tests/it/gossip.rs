//! Rumors between real processes, driven by scripts over pipes.

use crate::process::{
    Dir, Process, SOON, all_leave, free_ports, owned, run, say_all, start_all, stop_all,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];
/// Only one of two neighbours names the other: links still work in both directions.
const LINE: [(&str, &str); 5] = [("a", "b"), ("b", "c"), ("c", "d"), ("d", "e"), ("e", "")];
const STAR: [(&str, &str); 5] = [("a", ""), ("b", "a"), ("c", "a"), ("d", "a"), ("e", "a")];

fn args(graph: &[(&str, &str)], name: &str, more: &[&str]) -> Vec<String> {
    let neighbors = graph.iter().find(|(node, _)| *node == name).unwrap().1;
    let first = ["gossip", "--output", "json", "--name", name, "--neighbors", neighbors];
    owned(&[&first[..], more].concat())
}

/// The rumors that a node has heard, per origin and number. Each must have been heard once, with
/// hops 0 at its origin and more elsewhere. `but` is left out: a node with two instances numbers
/// its rumors twice.
fn heard(name: &str, process: &Process, but: &str) -> BTreeMap<String, BTreeMap<u64, String>> {
    let mut heard: BTreeMap<String, BTreeMap<u64, String>> = BTreeMap::new();
    for rumor in process.all("rumor").into_iter().filter(|rumor| rumor["origin"] != but) {
        let origin = rumor["origin"].as_str().unwrap().to_owned();
        assert_eq!(rumor["hops"] == 0, origin == name, "{name} heard {rumor}");
        let text = rumor["text"].as_str().unwrap().to_owned();
        let number = rumor["sequence"].as_u64().unwrap();
        let before = heard.entry(origin).or_default().insert(number, text);
        assert_eq!(before, None, "{name} heard {rumor} twice");
    }
    heard
}

/// Reads on until a node has heard this text, and checks that it is the only time.
fn hears(node: &mut Process, text: &str) {
    let count = |node: &Process| node.all("rumor").iter().filter(|r| r["text"] == text).count();
    node.read_until(text, |node| count(node) > 0);
    node.listen(Duration::from_millis(50));
    assert_eq!(count(node), 1, "{text}");
}

/// Waits until a node says no more rumors of its own.
fn settle(node: &mut Process) {
    loop {
        node.say("/status");
        let status = node.wait_for("status");
        if status["waiting"] == 0 {
            let own = |node: &Process| node.all("rumor").iter().filter(|r| r["hops"] == 0).count();
            for _ in own(node) as u64..status["said"].as_u64().unwrap() {
                node.wait("an own rumor", |event| event["hops"] == 0);
            }
            return assert_eq!(status["said"], own(node));
        }
    }
}

/// Lets all five say 1,000 rumors and more, and checks that each reaches each node once.
fn a_thousand_rumors(graph: &[(&str, &str); 5], strategy: &[&str]) {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = start_all(&dir, FIVE, |name| args(graph, name, strategy));
    say_all(&mut nodes, "/generate 250");
    let enough = Instant::now() + SOON;
    let said = |nodes: &[Process; 5]| {
        let own = |node: &Process| node.all("rumor").iter().filter(|r| r["hops"] == 0).count();
        nodes.iter().map(own).sum::<usize>()
    };
    while said(&nodes) < 1000 {
        assert!(Instant::now() < enough, "only {} rumors", said(&nodes));
        nodes.iter_mut().for_each(Process::drain);
        thread::sleep(Duration::from_millis(20));
    }
    say_all(&mut nodes, "/stop");
    // What was generated before may still be on its way.
    nodes.iter_mut().for_each(settle);
    let total = said(&nodes);
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        node.wait_count("rumor", total);
        let heard = heard(name, node, "");
        assert_eq!(heard.values().map(BTreeMap::len).sum::<usize>(), total);
        assert_eq!(heard.len(), 5);
    }
    // Nothing comes a second time afterwards.
    for node in &mut nodes {
        node.say("/quit");
        node.rest();
        assert_eq!(node.all("rumor").len(), total);
        assert_eq!(node.all("error"), Vec::<&Value>::new());
    }
    all_leave(&mut nodes);
}

#[test]
fn tree_covers_a_line() {
    a_thousand_rumors(&LINE, &[]);
}

#[test]
fn tree_covers_a_star() {
    a_thousand_rumors(&STAR, &["--strategy", "tree"]);
}

#[test]
fn rumor_mongering_covers_a_line() {
    a_thousand_rumors(&LINE, &["--strategy", "rumor", "--k", "2"]);
}

#[test]
fn rumor_mongering_covers_a_star() {
    a_thousand_rumors(&STAR, &["--strategy", "rumor", "--k", "2"]);
}

#[test]
fn hops_and_texts_are_correct() {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = start_all(&dir, FIVE, |name| args(&LINE, name, &[]));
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
    // Only the neighbours, not all of the file.
    assert_eq!(peers["peers"].as_array().unwrap().len(), 1, "{peers}");
    assert_eq!(
        (&peers["peers"][0]["name"], &peers["peers"][0]["state"]),
        (&json!("d"), &json!("up"))
    );
    for _ in 0..4 {
        nodes[4].wait_for("error");
    }
    nodes.iter_mut().for_each(Process::end_input);
    all_leave(&mut nodes);
}

#[test]
fn restarted_neighbor_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let mut nodes = Vec::from(start_all(&dir, FIVE, |name| args(&LINE, name, &[])));
    nodes[4].say("its first instance speaks");
    say_all(&mut nodes[..4], "/generate 100");
    hears(&mut nodes[0], "its first instance speaks");
    nodes[4].signal("KILL");
    nodes[3].wait_peer("e", "down");
    // Said while it is away.
    nodes[3].listen(Duration::from_millis(500));
    let [mut again] = start_all(&dir, ["e"], |name| args(&LINE, name, &[]));
    again.say("its second instance speaks");
    nodes[3].wait_peer("e", "up");
    let about: Vec<&Value> =
        nodes[3].all("peer").into_iter().filter(|event| event["name"] == "e").collect();
    assert_eq!(about.len(), 3, "up, down, up: {about:?}");
    say_all(&mut nodes[..4], "/stop");
    nodes[..4].iter_mut().for_each(settle);
    // It has the same as the others, and so have they.
    nodes.remove(4);
    nodes.push(again);
    let said: BTreeMap<_, _> = FIVE[..4]
        .iter()
        .zip(&nodes)
        .map(|(name, node)| ((*name).to_owned(), heard(name, node, "e")[*name].clone()))
        .collect();
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        node.read_until("everything", |node| heard(name, node, "e") == said);
        hears(node, "its first instance speaks");
        hears(node, "its second instance speaks");
    }
    stop_all(&mut nodes, "TERM");
}

#[test]
fn end_of_input_waits_for_delivery() {
    let (dir, _) = Dir::listing(["a", "b"]);
    let mut a = Process::start(&dir, &["gossip", "--output", "json"]);
    a.say("a\n1\nb\nis anybody there?");
    a.end_input();
    a.wait_for("waiting");
    assert!(a.is_running());
    let [mut b] = start_all(&dir, ["b"], |_| {
        owned(&["gossip", "--output", "json", "--name", "b", "--neighbors", ""])
    });
    assert_eq!(b.wait_for("rumor")["text"], "is anybody there?");
    all_leave([&mut a]);
    b.wait_peer("a", "left");
    b.signal("INT");
    all_leave([&mut b]);
    // Without neighbours there is nothing to wait for.
    let ended = run(&dir, &["gossip", "--name", "a", "--neighbors", ""], "hello\n/peers\n");
    assert_eq!(ended.code, Some(0));
    assert!(ended.stdout.contains("a (this node): hello"), "{}", ended.stdout);
}

#[test]
fn slow_reader_delays_nobody() {
    let (dir, _) = Dir::listing(["a", "b"]);
    let graph = [("a", "b"), ("b", "a")];
    let mut nodes = start_all(&dir, ["a", "b"], |name| args(&graph, name, &["--generate", "2000"]));
    nodes[0].wait_peer("b", "up");
    nodes[0].leave_unread(true);
    // Long enough to fill the pipe and all that comes before it; the other one hears on.
    let enough = nodes[1].all("rumor").len() + 3000;
    nodes[1].wait_count("rumor", enough);
    nodes[0].signal("TERM");
    let (code, _) = nodes[0].wait_end(Duration::from_secs(5));
    assert_eq!(code, Some(0));
    nodes[0].leave_unread(false);
    nodes[1].signal("TERM");
    all_leave(&mut nodes[1..]);
}

#[test]
fn network_survives_its_first_node() {
    let (dir, ports) = (Dir::new(), free_ports::<5>());
    dir.machines(&[("a", ports[0]), ("b", ports[1]), ("c", ports[2])]);
    let at = |port: u16| format!("127.0.0.1:{port}");
    let first = at(ports[0]);
    let args = |name: &str, more: &[&str]| {
        owned(&[&["gossip", "--output", "json", "--name", name], more].concat())
    };
    // Two of them are in no file.
    let mut nodes = Vec::from(start_all(&dir, FIVE, |name| match name {
        "d" => args(name, &["--join", &first, "--listen", &at(ports[3])]),
        "e" => args(name, &["--join", &first, "--listen", &at(ports[4])]),
        name => args(name, &["--join", "a"]),
    }));
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        FIVE.iter().filter(|other| *other != name).for_each(|other| node.wait_peer(other, "up"));
    }
    nodes[1].say("b is here");
    for node in &mut nodes {
        hears(node, "b is here");
    }
    nodes[0].signal("KILL");
    nodes.remove(0);
    nodes[3].say("e goes on");
    for node in &mut nodes {
        hears(node, "e goes on");
        node.wait_peer("a", "down");
    }
    nodes[0].say("/quit");
    for node in &mut nodes[1..] {
        node.wait_peer("b", "left");
        node.signal("TERM");
    }
    all_leave(&mut nodes);
}

#[test]
fn paused_node_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let args = |name: &str| owned(&["gossip", "--output", "json", "--name", name, "--join", "a"]);
    let mut nodes = start_all(&dir, FIVE, args);
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        FIVE.iter().filter(|other| *other != name).for_each(|other| node.wait_peer(other, "up"));
    }
    // Until it has its links.
    thread::sleep(Duration::from_secs(1));
    nodes[4].signal("STOP");
    let begun = Instant::now();
    nodes[1].say("/generate 500");
    // Its connections stay open, and would for 15 seconds.
    for node in &mut nodes[..4] {
        node.wait_peer("e", "down");
    }
    println!("all know that it is silent after {:?}", begun.elapsed());
    assert!(begun.elapsed() < Duration::from_secs(6));
    // More than fits into what is between two processes, and for ten seconds.
    nodes[2].wait_count("rumor", 5000);
    let took = begun.elapsed();
    println!("5000 rumors, 500 a second, have come to the others after {took:?}");
    assert!(took < Duration::from_secs(20), "{took:?}: it slows the others down");
    nodes[1].say("/stop");
    settle(&mut nodes[1]);
    let total = nodes[1].all("rumor").len();
    for node in &mut nodes[..4] {
        node.wait_count("rumor", total);
    }
    nodes[4].signal("CONT");
    for (name, node) in FIVE.iter().zip(&mut nodes) {
        node.wait_count("rumor", total);
        assert_eq!(heard(name, node, "")["b"].len(), total);
    }
    stop_all(&mut nodes, "TERM");
}

#[test]
fn missing_join_arguments_are_named() {
    let (dir, _) = Dir::listing(["a", "b"]);
    for (args, reason) in [
        (&["--name", "a", "--join", "x"][..], "--join: \"x\" is not in machines.txt"),
        (&["--name", "x", "--join", "a"][..], "add --listen HOST:PORT"),
        (&["--name", "a", "--join", "a", "--neighbors", "b"][..], "cannot be used with"),
        (&["--name", "a", "--join", "h:0"][..], "--join: \"0\" is not a port"),
    ] {
        let ended = run(&dir, &[&["gossip"], args].concat(), "");
        assert_eq!(ended.code, Some(2));
        assert!(ended.stderr.contains(reason), "{}", ended.stderr);
    }
    // The first node of a network waits for nobody.
    let texts = ["quit", "exit", "help", "?", "hello"];
    let ended = run(&dir, &["gossip", "--name", "a", "--join", "a"], &texts.join("\n"));
    assert_eq!(ended.code, Some(0));
    for text in texts {
        // A script can send the words that are commands at a terminal.
        assert!(ended.stdout.contains(&format!("a (this node): {text}")), "{}", ended.stdout);
    }
}

#[test]
fn count_reaches_distant_nodes() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3", "p4"]);
    let start = |name: &str, neighbor: &str| {
        let mut node = Process::start(&dir, &["gossip", name, "--neighbors", neighbor]);
        node.line(Instant::now() + SOON);
        node
    };
    let mut line = [start("p1", ""), start("p2", "p1"), start("p3", "p2"), start("p4", "p3")];
    let count = |node: &mut Process, text: &str| {
        let deadline = Instant::now() + SOON;
        loop {
            node.say("/nodes");
            loop {
                let (_, said) = node.line(deadline).unwrap();
                if said == text {
                    return;
                }
                if said.contains("answered: ") {
                    break;
                }
            }
        }
    };
    count(&mut line[0], "4 nodes answered: p1, p2, p3, p4");
    line[3].signal("KILL");
    count(&mut line[0], "3 nodes answered: p1, p2, p3");
}

#[test]
fn a_node_takes_new_neighbors() {
    let (class, other) = (Dir::new(), Dir::new());
    let [a, b, c] = free_ports();
    class.machines(&[("a", a), ("b", b)]);
    other.machines(&[("a", a), ("b", b), ("c", c)]);
    let mut nodes = [(&class, "a"), (&class, "b"), (&other, "c")]
        .map(|(dir, name)| Process::start(dir, &["gossip", name, "--neighbors", "", "--k", "1.5"]));
    nodes[0].say(&format!("/register b\n/register c\n/register c 127.0.0.1:{c}\n/register b"));
    nodes[0].wait_text(&format!("b (127.0.0.1:{b}) is a neighbor now"));
    nodes[0].wait_text(&format!("c (127.0.0.1:{c}) is a neighbor now"));
    nodes[0].say("hello");
    for node in &mut nodes[1..] {
        node.wait_text(": hello");
    }
    nodes[2].say("it works both ways");
    nodes[1].wait_text("c (2 hops): it works both ways");
}

#[test]
fn different_files_are_reported_at_both_ends() {
    let (class, other) = (Dir::new(), Dir::new());
    let [a, b, c] = free_ports();
    class.machines(&[("a", a), ("b", b)]);
    other.machines(&[("a", a), ("b", b), ("c", c)]);
    let mut one = Process::start(&class, &["gossip", "a", "--neighbors", "b"]);
    let mut two = Process::start(&other, &["gossip", "b", "--neighbors", "a"]);
    one.wait_text("b has a different file: it also lists c");
    two.wait_text("a has a different file: it does not list c");
}
