//! Records real nodes and replays them: the behavior of a node depends only on its inputs.

use crate::{
    demo,
    harness::{Dir, Ended, SOON, end_all, json_lines, ms, secs, wait_until},
};
use roundelay::{Group, Node};
use roundelay_core::{
    protocol::Input,
    recording::{self, Entry},
};
use serde_json::Value;
use std::{collections::BTreeMap, fs, io::Read, thread};
use tokio::time::{sleep, timeout};

const THREE: [&str; 3] = ["p1", "p2", "p3"];
const FIVE: &str = "runs/n1.rec runs/n2.rec runs/n3.rec runs/n4.rec runs/n5.rec";

fn replay(dir: &Dir, files: &str) -> Ended {
    dir.run(&format!("sim replay --output json {files}"))
}

/// Replays these files, which must succeed. Returns the results of all nodes and of their history.
#[track_caller]
fn replays(dir: &Dir, files: &str) -> (Vec<Value>, Value) {
    let mut events = json_lines(&replay(dir, files).ok());
    let history = events.pop().unwrap();
    assert_eq!(history["event"], "history");
    assert_eq!(events.len(), files.split(' ').count());
    let sum: u64 = events.iter().map(|event| event["inputs"].as_u64().unwrap()).sum();
    assert_eq!(history["inputs"], sum);
    (events, history)
}

/// The entries of a recording, with their offsets.
pub(crate) fn entries(bytes: &[u8]) -> Vec<(usize, Entry)> {
    let (_, mut at) = recording::header(bytes).unwrap().unwrap();
    let mut entries = Vec::new();
    while let Some((entry, length)) = recording::read_entry(&bytes[at..], true).unwrap() {
        entries.push((at, entry));
        at += length;
    }
    entries
}

/// Exports the five recordings and parses the result like `ShiViz`.
fn check_export(dir: &Dir) {
    let output = dir.run(&format!("trace export {FIVE}")).ok();
    let (format, log) = output.split_once("\n\n").unwrap();
    let format = regex::Regex::new(format).unwrap();
    let (mut events, mut read, mut informed) = (BTreeMap::<String, u64>::new(), 0, 0);
    for event in format.captures_iter(log) {
        assert_eq!(event.get(0).unwrap().start(), read, "something is between two events");
        read = event.get(0).unwrap().end() + 1;
        let clock: BTreeMap<String, u64> = serde_json::from_str(&event["clock"]).unwrap();
        *events.entry(event["host"].to_owned()).or_default() += 1;
        assert_eq!(clock[&event["host"]], events[&event["host"]], "{}", &event[0]);
        assert!(clock.iter().all(|(host, count)| *count <= events[host]), "{}", &event[0]);
        informed += usize::from(clock.len() == 5);
    }
    assert_eq!((read, events.len()), (log.len(), 5));
    assert!(informed > 100, "few events depend on all nodes");
}

#[test]
fn recorded_run_replays() {
    let (dir, _) = demo::run_with_work("--record runs", secs(8));

    let (nodes, history) = replays(&dir, FIVE);
    assert!(nodes.iter().all(|node| node["torn"] == false), "{nodes:?}");
    assert!(nodes.iter().all(|node| node["inputs"].as_u64() > Some(100)), "{nodes:?}");
    assert_eq!([&history["nodes"], &history["unmatched"]], [5, 0]);
    assert_eq!(history["whole"], history["inputs"]);
    check_export(&dir);
    let checked = history["checked"].as_array().unwrap();
    for invariant in ["exclusion", "fences", "one_order", "no_duplicate_rumors"] {
        assert!(checked.contains(&invariant.into()), "{history}");
    }

    // The result does not depend on the order of the files, the output format or `--trace`.
    let ended = dir.run(&format!("sim replay {FIVE}")).prints(0, ": all guarantees held\n");
    assert_eq!(ended.stdout.matches(" matches\n").count(), 5, "{ended:?}");
    let ended = dir.run("sim replay --trace runs/n1.rec");
    ended.prints(0, "granted default").prints(0, "part of the recordings is missing");

    check_changes_are_detected(&dir);
}

/// A changed byte, a missing entry and two swapped entries are each detected at the first different
/// input.
fn check_changes_are_detected(dir: &Dir) {
    let bytes = fs::read(dir.join("runs/n1.rec")).unwrap();
    let entries = entries(&bytes);
    let links =
        entries.iter().enumerate().filter(|(_, (_, e))| matches!(e.input, Input::LinkUp(_)));
    let (link, (start, _)) = links.last().unwrap();
    let (start, end) = (*start, entries[link + 1].0);
    let third = entries[link + 2].0;
    let flipped = |offset: usize, bits: u8| {
        let mut changed = bytes.clone();
        changed[offset] ^= bits;
        changed
    };
    let dropped = [&bytes[..start], &bytes[end..]].concat();
    let swapped = [&bytes[..start], &bytes[end..third], &bytes[start..end], &bytes[third..]];
    // An entry ends with the id of the peer and two hashes, the last of which covers the effects.
    for (changed, others) in [
        (flipped(end - 17, 1), ""),
        (flipped(end - 17, 1), FIVE.split_once(' ').unwrap().1),
        (dropped, ""),
        (swapped.concat(), ""),
        (flipped(end - 1, 1), ""),
    ] {
        dir.write("changed.rec", changed);
        let ended = replay(dir, &format!("changed.rec {others}")).prints(1, "");
        let last = json_lines(&ended.stdout).pop().unwrap();
        assert_eq!([&last["event"], &last["file"]], ["diverged", "changed.rec"]);
        assert_eq!(last["input"], link + 1);
        assert_eq!(last["rules_changed"], false);
        dir.run(&format!("trace export changed.rec {others}"))
            .reports(1, "cannot replay changed.rec");
    }

    // The export says when its log is incomplete.
    dir.run("trace export runs/n1.rec").reports(0, "messages was not recorded");
    dir.write("torn.rec", &bytes[..end - 20]);
    dir.run("trace export torn.rec").reports(0, "torn.rec ends within an entry");

    // A length that exceeds the file must not count as a clean end.
    dir.write("length.rec", flipped(start + 3, 0x40));
    replay(dir, "length.rec").reports(2, "");
}

#[test]
fn token_ring_replays() {
    let (dir, _) = Dir::listing(THREE);
    let mut ring = dir.start_nodes(THREE, |name| {
        let next = THREE[(THREE.iter().position(|other| *other == name).unwrap() + 1) % 3];
        format!("tokenring --name {name} --next {next} --hold 10ms --record {name}.rec")
    });
    ring[0].say("start");
    for peer in &mut ring {
        peer.wait_for("view");
        peer.say("lock");
        peer.wait_for("acquired");
        peer.say("unlock");
        peer.wait_for("released");
    }
    end_all(&mut ring, "quit");
    let (nodes, history) = replays(&dir, "p1.rec p2.rec p3.rec");
    assert!(nodes.iter().all(|node| node["torn"] == false), "{nodes:?}");
    assert_eq!(history["unmatched"], 0);
}

#[test]
fn recording_of_killed_process_replays() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = dir
        .start_nodes(THREE, |name| format!("multicast {name} --generate 50 --record {name}.rec"));
    for peer in &mut peers {
        peer.wait_count("delivered", 300);
    }
    peers[1].kill();
    peers[0].wait_peer("p2", "down");
    peers[2].wait_peer("p2", "down");
    // The others may wait for the missing member, but not forever.
    end_all(peers.iter_mut().step_by(2), "TERM");
    let (nodes, history) = replays(&dir, "p1.rec p2.rec p3.rec");
    assert!(nodes[1]["inputs"].as_u64() > Some(100), "{nodes:?}");
    // The recording of the killed process contains everything that others received from it.
    assert!(history["whole"].as_u64() > Some(300), "{history}");
    assert_eq!(history["whole"], history["inputs"]);
    let checked = history["checked"].as_array().unwrap();
    assert!(checked.contains(&"one_order".into()), "{history}");

    // A recording replays however many of its last bytes are missing.
    let bytes = fs::read(dir.join("p2.rec")).unwrap();
    for cut in 1..60 {
        dir.write("torn.rec", &bytes[..bytes.len() - cut]);
        let (nodes, _) = replays(&dir, "torn.rec");
        assert!(nodes[0]["inputs"].as_u64() > Some(100), "{nodes:?}");
    }
}

/// The agent has no `--record`, so this test runs nodes that take their roles as agents do.
#[tokio::test]
async fn changes_of_role_replay() {
    let dir = Dir::new();
    let mut nodes: Vec<Node> = Vec::new();
    for name in ["p1", "p2", "p3", "p4"] {
        let contact = nodes.first().map(|first| first.listen_addr().to_string());
        let group = contact.map_or_else(Group::create, |contact| Group::join([contact]));
        let builder = Node::builder(name).listen("127.0.0.1:0").group(group.automatic(true));
        nodes.push(builder.record(dir.join(&format!("{name}.rec"))).start().await.unwrap());
    }

    // A node retires, and is promoted again.
    let run = async {
        use_group(&nodes, 4).await;
        for size in [3, 4] {
            nodes[0].resize(size).await.unwrap();
            use_group(&nodes, size).await;
        }
        for node in &nodes {
            node.leave().await;
        }
    };
    timeout(SOON, run).await.unwrap();

    let (_, history) = replays(&dir, "p1.rec p2.rec p3.rec p4.rec");
    assert_eq!([&history["nodes"], &history["unmatched"]], [4, 0]);
    let checked = history["checked"].as_array().unwrap();
    for invariant in ["exclusion", "fences", "one_order"] {
        assert!(checked.contains(&invariant.into()), "{history}");
    }
}

/// Waits until this many nodes are members and the others observe. Each member then takes a lock and sends a message.
async fn use_group(nodes: &[Node], size: usize) {
    let is_member =
        |node: &&Node| !node.observes() && node.view().is_some_and(|it| it.len() == size);
    let is_observer = |node: &Node| node.observes() && node.view().is_none();
    while !nodes.iter().all(|node| is_member(&node) || is_observer(node))
        || nodes.iter().filter(is_member).count() != size
    {
        sleep(ms(20)).await;
    }

    for node in nodes.iter().filter(is_member) {
        drop(node.lock("a").await.unwrap());
        node.multicast().send("hello").await.unwrap();
    }
}

#[test]
fn node_survives_failed_recording() {
    let (dir, _) = Dir::listing(["a"]);
    dir.shell("mkfifo pipe");
    let pipe = dir.join("pipe");
    // The reader closes the pipe after the first line.
    let reader = thread::spawn(move || {
        let mut line = [0; 22];
        fs::File::open(pipe).unwrap().read_exact(&mut line).unwrap();
        line
    });
    let mut node = dir.start_node("gossip --name a --neighbors '' --record pipe");
    assert_eq!(reader.join().unwrap(), *b"roundelay recording 7\n");
    wait_until("an error", || {
        node.say("more input");
        node.listen(ms(200));
        !node.all("error").is_empty()
    });
    let error = node.first("error");
    let message = error["message"].as_str().unwrap();
    assert!(message.starts_with("the recording has stopped: cannot write pipe: "), "{message}");

    node.say("still here");
    node.find_message("still here");
    node.say("/quit");
    node.finish().ok();
    assert_eq!(node.all("error").len(), 1);
}

#[test]
fn unreadable_recordings_are_refused() {
    let (dir, _) = Dir::listing(["a"]);
    dir.write("garbage.rec", "MZ\0\0 garbage");
    dir.write("next.rec", "roundelay recording 8\nwho knows");
    dir.write("short.rec", "roundelay recording 7\n");
    for (file, why) in [
        ("missing.rec", "No such file"),
        ("garbage.rec", "this is not a recording"),
        ("next.rec", "a recording of format 8"),
        ("short.rec", "ends before"),
    ] {
        replay(&dir, file).reports(2, file).reports(2, why);
    }
    let gossip = "gossip --name a --neighbors '' --record";
    dir.run(&format!("{gossip} nowhere/a.rec")).reports(2, "--record: cannot write nowhere/a.rec");
    dir.start(&format!("{gossip} a.rec")).pipe("a rumor\n").ok();
    replays(&dir, "a.rec");
    replay(&dir, "a.rec a.rec").reports(2, "record the same run of the same node");
}
