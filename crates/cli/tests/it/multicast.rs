//! One order between real processes, driven by scripts over pipes.

use crate::process::{
    Dir, Process, SOON, all_join, all_leave, free_ports, listen_all, owned, proxy::Proxy, quit_all,
    run, say_all, start_all, stop_all,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

const FOUR: [&str; 4] = ["p1", "p2", "p3", "p4"];
const FIVE: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];
const THREE: [&str; 3] = ["p1", "p2", "p3"];

fn args(name: &str, more: &[&str]) -> Vec<String> {
    owned(&[&["multicast", name, "--output", "json"], more].concat())
}

fn quiet(name: &str) -> Vec<String> {
    args(name, &["--no-generate"])
}

/// The messages that a process has delivered.
fn order(process: &Process) -> Vec<Value> {
    process.all("delivered").into_iter().cloned().collect()
}

/// Checks that positions have no gaps, that stamps increase, and that the messages of one sender
/// are in their order; returns how many each sent. A member that is slow on a busy machine may
/// have been removed and have rejoined: then its messages count from 1 again, once for each of
/// these `views`.
fn check_order(order: &[Value], views: usize) -> BTreeMap<String, u64> {
    let mut again = 0;
    let mut sent: BTreeMap<String, u64> = BTreeMap::new();
    let mut stamp = (0, String::new());
    for (index, message) in order.iter().enumerate() {
        assert_eq!(message["position"], index + 1, "{message}");
        let sender = message["sender"].as_str().unwrap();
        let time = message["time"].as_u64().unwrap();
        assert!(time >= stamp.0, "{message} after {stamp:?}");
        stamp = (time, sender.to_owned());
        let count = sent.entry(sender.to_owned()).or_default();
        if message["sequence"] == 1 && *count > 0 {
            (again, *count) = (again + 1, 0);
        }
        *count += 1;
        assert_eq!(message["sequence"], *count, "{message}");
    }
    assert!(again < views, "{again} incarnations in {views} views");
    sent
}

/// Reads until nobody delivers anything any more.
fn settle(processes: &mut [Process]) {
    let mut last = (usize::MAX, Instant::now());
    while last.1.elapsed() < Duration::from_secs(1) {
        processes.iter_mut().for_each(Process::drain);
        let count = processes.iter().map(|process| process.seen.len()).sum();
        if count != last.0 {
            last = (count, Instant::now());
        }
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn generated_messages_are_ordered() {
    let dir = Dir::new();
    let ports = free_ports::<4>();
    let list: Vec<(&str, u16)> = FOUR.into_iter().zip(ports).collect();
    dir.peers(&list);
    // What p1 says to p2 goes through a proxy.
    let proxy = Proxy::start(ports[1]);
    let other = Dir::new();
    let mut through = list.clone();
    through[1].1 = proxy.port;
    other.peers(&through);
    let mut peers = Vec::from(start_all(&other, ["p1"], |name| args(name, &["--generate", "60"])));
    peers.extend(start_all(&dir, ["p2", "p3", "p4"], |name| args(name, &["--generate", "60"])));
    all_join(&mut peers);
    let begin = Instant::now();
    for second in 1..=10 {
        let until = begin + Duration::from_secs(second);
        listen_all(&mut peers, until.saturating_duration_since(Instant::now()));
        if matches!(second, 3 | 6) {
            assert_eq!(proxy.cut(), 1, "the link from p1 to p2");
        }
    }
    say_all(&mut peers, "/stop");
    settle(&mut peers);
    assert_eq!(proxy.passed(), 3, "the first link, and one after each cut");
    let first = order(&peers[0]);
    let sent = check_order(&first, peers[0].all("view").len());
    assert!(first.len() > 1000, "{sent:?}");
    for peer in &mut peers {
        assert!(order(peer) == first, "{:?} and {:?}", order(peer).last(), first.last());
        assert_eq!(peer.all("error"), Vec::<&Value>::new());
        peer.say("/quit");
    }
    assert_eq!(sent.len(), 4);
    all_leave(&mut peers);
}

#[test]
fn end_of_input_waits_for_order() {
    let (dir, _) = Dir::listing(THREE);
    // The answers come from the first lines.
    let mut first = Process::start(&dir, &["multicast", "--output", "json"]);
    first.say("p1\nn\nGrüße 🎵 \u{7}");
    first.end_input();
    first.wait_for("ready");
    let waiting = first.wait_for("waiting");
    assert_eq!(waiting["for"], json!(["p2", "p3"]));
    let mut rest = start_all(&dir, ["p2", "p3"], quiet);
    for peer in rest.iter_mut().chain([&mut first]) {
        let delivered = peer.wait_for("delivered");
        let expected = json!({
            "event": "delivered", "position": 1, "time": delivered["time"], "sender": "p1",
            "sequence": 1, "text": "Grüße 🎵 \u{7}",
        });
        assert_eq!(delivered, expected);
    }
    all_leave([&mut first]);
    rest[0].wait_peer("p1", "left");
    // Two are a majority of three, and the one that left is not waited for.
    rest[0].say("after\n/clock\n/queue\n/history\n/peers\n/dance");
    for peer in &mut rest {
        assert_eq!(peer.wait_for("delivered")["position"], 2);
    }
    assert!(rest[0].first("clock")["time"].as_u64() >= Some(1));
    assert!(rest[0].first("queue")["messages"].is_array());
    assert_eq!(rest[0].first("history")["messages"][0]["sender"], "p1");
    assert_eq!(rest[0].first("peers")["peers"][0]["state"], "left");
    assert!(rest[0].first("error")["message"].as_str().unwrap().contains("/dance"));
    stop_all(&mut rest, "INT");
}

#[test]
fn single_script_forms_a_group() {
    let (dir, _) = Dir::listing(["p1"]);
    let ended = run(&dir, &["multicast", "p1", "--no-generate"], "a\nquit\nexit\nhelp\n?\n/quit\n");
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let lines: Vec<&str> = ended.stdout.lines().map(str::trim).collect();
    assert_eq!(lines[1], "all nodes are connected: p1");
    // A script can send the words that are commands at a terminal.
    for (at, text) in ["a", "quit", "exit", "help", "?"].iter().enumerate() {
        let start = format!("{}  p1: {text}", at + 1);
        assert!(lines[2 + at].starts_with(&start), "{lines:?}");
    }
}

/// The longest time without a delivery, from `since` on.
fn longest_gap(process: &Process, since: Instant) -> Duration {
    let delivered = process.seen.iter().filter(|(_, event)| event["event"] == "delivered");
    let times: Vec<Instant> = delivered.map(|(at, _)| *at).filter(|at| *at >= since).collect();
    let gaps = times.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.chain(times.first().map(|first| *first - since)).max().expect("something was delivered")
}

/// The messages of two incarnations of one name count from 1 each: positions alone have no gaps.
fn check_positions(order: &[Value]) {
    for (index, message) in order.iter().enumerate() {
        assert_eq!(message["position"], index + 1, "{message}");
    }
}

#[test]
fn killed_member_returns_and_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let generate = |name: &str| args(name, &["--generate", "40"]);
    let mut peers = Vec::from(start_all(&dir, FIVE, generate));
    all_join(&mut peers);
    listen_all(&mut peers, Duration::from_secs(2));
    let killed = Instant::now();
    peers[2].signal("KILL");
    drop(peers.remove(2));
    listen_all(&mut peers, Duration::from_secs(3));
    for peer in &mut peers {
        assert!(peer.wait_view(&["p1", "p2", "p4", "p5"]) > 1);
        let gap = longest_gap(peer, killed);
        println!("the longest time without a delivery: {gap:?}");
        assert!(gap <= Duration::from_secs(1), "{gap:?} without a delivery");
    }

    let [mut again] = start_all(&dir, ["p3"], generate);
    let number = again.wait_view(&["p1", "p2", "p4", "p5", "p3"]);
    // The view is shown before the earlier messages.
    let ready = again.seen[0].0;
    let joined = again.seen.last().unwrap().0 - ready;
    println!("{joined:?} from ready to the view");
    let said: Vec<&Value> = again.seen.iter().map(|(_, event)| &event["event"]).collect();
    assert_eq!(said, ["ready", "view"]);
    peers.push(again);
    listen_all(&mut peers, Duration::from_secs(2));
    for peer in &mut peers {
        assert_eq!(peer.wait_view(&["p1", "p2", "p4", "p5", "p3"]), number);
        peer.say("/stop");
    }
    settle(&mut peers);
    // All members have the whole order, including the one that was killed.
    let first = order(&peers[0]);
    check_positions(&first);
    assert!(first.len() > 500, "{}", first.len());
    for peer in &mut peers {
        assert!(order(peer) == first, "{:?} and {:?}", order(peer).last(), first.last());
        assert_eq!(peer.all("error"), Vec::<&Value>::new());
        assert_eq!(peer.all("loss"), Vec::<&Value>::new());
        peer.say("/quit");
    }
    all_leave(&mut peers);
}

/// Most of a group has lost its memory: nobody can be taken in any more, and each window says something about it.
#[test]
fn rejected_peer_explains_why() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let start = |name| Process::start(&dir, &["multicast", name, "--no-generate"]);
    let mut all = ["p1", "p2", "p3"].map(start);
    for peer in &mut all {
        peer.wait_text("all nodes are connected");
    }
    for peer in &mut all[1..] {
        peer.signal("KILL");
        peer.wait_end(SOON);
    }
    all[0].wait_text("no majority without p2, p3");
    all[1] = start("p2");
    all[1].wait_text("still not in the group");
}

#[test]
fn views_are_ordered_like_messages() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = Vec::from(start_all(&dir, THREE, |name| args(name, &["--generate", "30"])));
    all_join(&mut peers);
    thread::sleep(Duration::from_millis(500));
    peers[0].signal("KILL");
    drop(peers.remove(0));
    for peer in &mut peers {
        peer.wait_view(&["p2", "p3"]);
        peer.listen(Duration::from_millis(500));
        peer.say("/stop");
    }
    settle(&mut peers);
    let story = |peer: &Process| {
        let events = peer.seen.iter().map(|(_, event)| event);
        let order =
            events.filter(|event| event["event"] == "delivered" || event["event"] == "view");
        order.cloned().collect::<Vec<Value>>()
    };
    assert_eq!(story(&peers[0]), story(&peers[1]));
    quit_all(&mut peers, "/quit");
}

#[test]
fn every_exit_is_clean() {
    let (dir, _) = Dir::listing(THREE);
    for way in ["INT", "TERM"] {
        // While the question is open.
        let mut peer = Process::start(&dir, &["multicast", "p1", "--output", "json"]);
        peer.wait_handlers();
        peer.signal(way);
        all_leave([&mut peer]);
    }
    for way in ["INT", "TERM", "/quit"] {
        // While a message waits for absent peers.
        let [mut peer] = start_all(&dir, ["p1"], quiet);
        peer.say("is anybody there?");
        peer.wait_for("waiting");
        if way == "/quit" {
            peer.say(way);
        } else {
            peer.signal(way);
        }
        all_leave([&mut peer]);
        peer.rest();
        let error = &peer.all("error")[0]["message"];
        assert!(error.as_str().unwrap().contains("ended before 1 of your messages"), "{error}");
    }
}

/// Terminals and browsers at any peer take part in the same order.
#[test]
fn chat_connects_to_a_peer() {
    let (dir, _) = Dir::listing(THREE);
    let mut all = start_all(&dir, THREE, quiet);
    let listens = all.each_mut().map(|peer| {
        let ready = peer.first("ready")["listen"].as_str().unwrap().to_owned();
        drop(peer.first("view"));
        ready
    });
    let chat = run(&dir, &["chat", "--agent", &listens[1]], "hello from the chat\n");
    assert_eq!(chat.code, Some(0), "{}", chat.stderr);
    all[2].say("hello from a peer");
    for peer in &mut all {
        peer.wait("both", |line| line["text"] == "hello from a peer");
        let said = |position: usize| order(peer)[position]["text"].clone();
        assert_eq!([said(0), said(1)], ["hello from the chat", "hello from a peer"]);
    }
    let args = ["deliveries", "--from", "2", "--agent", &listens[0], "--output", "json"];
    let told = Process::start(&dir, &args).wait_for("delivered");
    assert_eq!((&told["sender"], &told["text"]), (&json!("p3"), &json!("hello from a peer")));
    quit_all(&mut all, "/quit");
}

#[test]
fn different_files_are_reported_at_both_ends() {
    let (class, other) = (Dir::new(), Dir::new());
    let [a, b, c] = free_ports();
    class.peers(&[("a", a), ("b", b)]);
    other.peers(&[("a", a), ("b", b), ("c", c)]);
    let start = |dir, name| Process::start(dir, &["multicast", name, "--no-generate"]);
    let (mut one, mut two) = (start(&class, "a"), start(&other, "b"));
    one.wait_text("b has a different file: it also lists c");
    two.wait_text("a has a different file: it does not list c");
}
