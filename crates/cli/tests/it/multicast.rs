//! The total order between real processes, driven by scripts over pipes.

use crate::harness::{
    Dir, Process, all_exit, all_join, all_receive, assert_within, end_all, is_error, proxy::Proxy,
    say_all, secs, wait_until,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Instant};

const FOUR: [&str; 4] = ["p1", "p2", "p3", "p4"];
const FIVE: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];
const THREE: [&str; 3] = ["p1", "p2", "p3"];

/// Starts peers that generate `rate` messages per second each.
fn start<const N: usize>(dir: &Dir, names: [&str; N], rate: u32) -> [Process; N] {
    let flag = if rate == 0 { "--no-generate".into() } else { format!("--generate {rate}") };
    dir.start_nodes(names, |name| format!("multicast {name} {flag}"))
}

/// The messages that a process has delivered.
fn order(process: &Process) -> Vec<&Value> {
    process.all("delivered")
}

/// Checks that all peers have delivered the same messages without a gap or an error. Returns them.
fn common_order(peers: &[Process]) -> Vec<&Value> {
    let first = order(&peers[0]);
    for (position, message) in (1..).zip(&first) {
        assert_eq!(message["position"], position, "{message}");
    }
    for peer in peers {
        assert!(order(peer) == first, "{:?} and {:?}", order(peer).last(), first.last());
        assert_eq!([peer.all("error"), peer.all("loss")].concat(), Vec::<&Value>::new());
    }
    first
}

/// Checks that Lamport times never decrease, and that the messages of each sender keep their order.
/// Returns the number of senders. A member that is slow on a busy machine may have been removed and
/// have rejoined: then its messages count from 1 again, at most once for each of the later `views`.
fn check_senders(order: &[&Value], views: usize) -> usize {
    assert!(order.is_sorted_by_key(|message| message["time"].as_u64().unwrap()));
    let (mut sent, mut rejoins) = (BTreeMap::<&str, u64>::new(), 0);
    for message in order {
        let count = sent.entry(message["sender"].as_str().unwrap()).or_default();
        if message["sequence"] == 1 && *count > 0 {
            (rejoins, *count) = (rejoins + 1, 0);
        }
        *count += 1;
        assert_eq!(message["sequence"], *count, "{message}");
    }
    assert!(rejoins < views, "{rejoins} rejoins in {views} views");
    sent.len()
}

/// Waits until each peer has delivered this number of messages.
fn all_deliver(peers: &mut [Process], count: usize) {
    for peer in peers {
        peer.wait_count("delivered", count);
    }
}

/// Stops the generators, and waits until all peers have delivered a last message of each.
fn settle(peers: &mut [Process]) {
    say_all(peers, "/stop");
    for index in 0..peers.len() {
        let text = format!("the last message of peer {index}");
        peers[index].say(&text);
        all_receive(&mut *peers, &text);
    }
}

/// A link is reset twice under load.
#[test]
fn generated_messages_are_ordered() {
    let (dir, mut ports) = Dir::listing(FOUR);
    // p1 dials p2 through a proxy.
    let (proxy, other) = (Proxy::to(ports[1]), Dir::new());
    ports[1] = proxy.port;
    other.list(&FOUR, &ports);
    let mut peers = Vec::from(start(&other, ["p1"], 60));
    peers.extend(start(&dir, ["p2", "p3", "p4"], 60));
    all_join(&mut peers);
    let began = Instant::now();
    for round in 1..=2 {
        // More than a second of messages. A link that fails sooner is not dialed again at once.
        all_deliver(&mut peers, round * 400);
        wait_until("the link from p1 to p2", || proxy.forwarded() >= round);
        proxy.reset();
    }
    all_deliver(&mut peers, 1200);
    let gap = peers[0].longest_gap("delivered", began);
    assert_within("the slowest delivery", gap, secs(10));
    settle(&mut peers);
    assert_eq!(proxy.forwarded(), 3, "the first link, and one after each reset");
    assert_eq!(check_senders(&common_order(&peers), peers[0].all("view").len()), 4);
    end_all(&mut peers, "/quit");
}

#[test]
fn end_of_input_waits_for_order() {
    let (dir, _) = Dir::listing(THREE);
    // The answers come from the first lines.
    let mut first = dir.start("multicast --output json");
    first.say("p1\nn\nGrüße 🎵 \u{7}");
    first.close_input();
    first.wait_for("ready");
    let waiting = first.wait_for("waiting");
    assert_eq!(waiting["for"], json!(["p2", "p3"]));
    let mut rest = start(&dir, ["p2", "p3"], 0);
    for peer in rest.iter_mut().chain([&mut first]) {
        let delivered = peer.wait_for("delivered");
        let expected = json!({
            "event": "delivered", "position": 1, "time": delivered["time"], "sender": "p1",
            "sequence": 1, "text": "Grüße 🎵 \u{7}",
        });
        assert_eq!(delivered, expected);
    }
    all_exit([&mut first]);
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
    assert!(is_error(&rest[0].first("error"), "/dance"));
    end_all(&mut rest, "INT");
}

#[test]
fn single_script_forms_a_group() {
    let (dir, _) = Dir::listing(["p1"]);
    let output =
        dir.start("multicast p1 --no-generate").pipe("a\nquit\nexit\nhelp\n?\n/quit\n").ok();
    let lines: Vec<&str> = output.lines().map(str::trim).collect();
    assert_eq!(lines[1], "all peers are connected: p1");
    // A script can send the words that are commands at a terminal.
    for (at, text) in ["a", "quit", "exit", "help", "?"].iter().enumerate() {
        let start = format!("{}  p1: {text}", at + 1);
        assert!(lines[2 + at].starts_with(&start), "{lines:?}");
    }
}

#[test]
fn killed_member_returns_and_catches_up() {
    let (dir, _) = Dir::listing(FIVE);
    let mut peers = Vec::from(start(&dir, FIVE, 40));
    all_deliver(&mut peers, 300);
    peers.remove(2).kill();
    for peer in &mut peers {
        assert!(peer.wait_view(&["p1", "p2", "p4", "p5"]) > 1);
        peer.wait_count("delivered", order(peer).len() + 100);
    }

    let restarted = Instant::now();
    let [mut again] = start(&dir, ["p3"], 40);
    let number = again.wait_first_view(&["p1", "p2", "p4", "p5", "p3"], restarted);
    assert!(order(&again).is_empty(), "the view must be shown before the earlier messages");
    peers.push(again);
    for peer in &mut peers {
        assert_eq!(peer.wait_view(&["p1", "p2", "p4", "p5", "p3"]), number);
    }
    all_deliver(&mut peers, 700);
    settle(&mut peers);
    // All members have the whole order, including the one that was killed.
    assert!(common_order(&peers).len() > 500);
    end_all(&mut peers, "/quit");
}

/// After most members have lost their memory, nobody can join, and each peer says why.
#[test]
fn rejected_peer_explains_why() {
    let (dir, _) = Dir::listing(["p1", "p2", "p3"]);
    let start = |name| dir.start(&format!("multicast {name} --no-generate"));
    let mut all = ["p1", "p2", "p3"].map(start);
    for peer in &mut all {
        peer.wait_text("all peers are connected");
    }
    all[1..].iter_mut().for_each(Process::kill);
    all[0].wait_text("no majority without p2, p3");
    all[1] = start("p2");
    all[1].wait_text("still not in the group");
    all[0].say("/queue");
    all[0].wait_text("`/force p2,p3`");
}

#[test]
fn views_are_ordered_like_messages() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = Vec::from(start(&dir, THREE, 30));
    all_deliver(&mut peers, 40);
    peers.remove(0).kill();
    for peer in &mut peers {
        peer.wait_view(&["p2", "p3"]);
        peer.wait_count("delivered", order(peer).len() + 30);
    }
    settle(&mut peers);
    let is_ordered = |event: &&Value| event["event"] == "delivered" || event["event"] == "view";
    let [one, other] = [0, 1].map(|at| peers[at].events().filter(is_ordered).collect::<Vec<_>>());
    assert_eq!(one, other);
    end_all(&mut peers, "/quit");
}

#[test]
fn every_exit_is_clean() {
    let (dir, _) = Dir::listing(THREE);
    for way in ["INT", "TERM"] {
        // While the question is open.
        let mut peer = dir.start("multicast p1 --output json");
        peer.wait_handlers();
        end_all([&mut peer], way);
    }
    for way in ["INT", "TERM", "/quit"] {
        // While a message waits for absent peers.
        let [mut peer] = start(&dir, ["p1"], 0);
        peer.say("is anybody there?");
        peer.wait_for("waiting");
        end_all([&mut peer], way);
        let error = peer.first("error");
        assert!(is_error(&error, "ended before 1 of your messages"), "{error}");
    }
}

/// Terminals and browsers at any peer take part in the same order.
#[test]
fn chat_connects_to_a_peer() {
    let (dir, ports) = Dir::listing(THREE);
    let mut peers = start(&dir, THREE, 0);
    all_join(&mut peers);
    dir.start(&format!("chat --agent 127.0.0.1:{}", ports[1])).pipe("from the chat\n").ok();
    peers[2].say("from a peer");
    for peer in &mut peers {
        peer.find_message("from a peer");
        assert!(order(peer).iter().map(|it| &it["text"]).eq(["from the chat", "from a peer"]));
    }
    let read = format!("deliveries --from 2 --agent 127.0.0.1:{} --output json", ports[0]);
    let message = dir.start(&read).wait_for("delivered");
    assert_eq!([&message["sender"], &message["text"]], ["p3", "from a peer"]);
    end_all(&mut peers, "/quit");
}
