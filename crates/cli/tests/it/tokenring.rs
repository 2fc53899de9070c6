//! The lock between real processes, driven by scripts over pipes.

use crate::process::{
    Dir, Process, SOON, all_join, all_leave, owned, quit_all, run, start_all, stop_all,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

const FIVE: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];
const THREE: [&str; 3] = ["p1", "p2", "p3"];

/// Arguments for the peer `name`, whose next is the one that follows in `names`.
fn args(names: &[&str], name: &str, more: &[&str]) -> Vec<String> {
    let at = names.iter().position(|other| *other == name).unwrap();
    let next = names[(at + 1) % names.len()];
    let first = ["tokenring", "--output", "json", "--name", name, "--next", next];
    owned(&[&first[..], more].concat())
}

/// Whether an error event says this.
fn says(event: &Value, text: &str) -> bool {
    event["event"] == "error" && event["message"].as_str().unwrap().contains(text)
}

fn fence(acquired: &Value) -> u64 {
    acquired["fence"].as_u64().unwrap()
}

/// Checks that no hop of the token was shown by two peers, or twice.
fn check_hops(processes: &[Process]) -> usize {
    let mut hops = BTreeSet::new();
    for process in processes {
        for token in process.all("token") {
            let hop = (token["view"].as_u64().unwrap(), token["hop"].as_u64().unwrap());
            assert!(hops.insert(hop), "view and hop {hop:?} were seen twice");
        }
    }
    hops.len()
}

/// Lets every peer have the lock `rounds` times, all of them waiting all the time.
///
/// The intervals that are checked begin when the test reads `acquired` and end before it writes
/// `unlock`: so they are parts of the real ones, and what overlaps here overlaps there.
fn contend(peers: &mut [Process], rounds: usize) -> Vec<u64> {
    let mut fences: Vec<u64> = Vec::new();
    let mut left = vec![rounds; peers.len()];
    let mut holder: Option<(usize, Instant)> = None;
    for peer in peers.iter_mut() {
        peer.say("lock");
    }
    let deadline = Instant::now() + SOON;
    while left.iter().any(|rounds| *rounds > 0) {
        assert!(Instant::now() < deadline, "rounds left: {left:?}");
        for (index, peer) in peers.iter_mut().enumerate() {
            while let Some(event) = peer.poll() {
                assert_ne!(event["event"], "error", "{event}");
                if event["event"] == "acquired" {
                    assert_eq!(holder, None, "overlapping grants: {index} and this one");
                    assert!(fences.last().is_none_or(|last| *last < fence(&event)), "{fences:?}");
                    fences.push(fence(&event));
                    holder = Some((index, Instant::now() + Duration::from_millis(3)));
                }
            }
        }
        if let Some((index, until)) = holder
            && Instant::now() >= until
        {
            holder = None;
            left[index] -= 1;
            peers[index].say(if left[index] > 0 { "unlock\nlock" } else { "unlock" });
        }
        thread::sleep(Duration::from_millis(1));
    }
    fences
}

#[test]
fn five_peers_take_turns() {
    let (dir, _) = Dir::listing(FIVE);
    let mut peers = start_all(&dir, FIVE, |name| args(&FIVE, name, &["--hold", "5ms"]));
    // Two at once make one token.
    peers[3].say("start");
    peers[1].say("start");
    for peer in &mut peers {
        let view = peer.first("view");
        assert_eq!((&view["number"], &view["members"]), (&json!(1), &json!(FIVE)));
    }
    let fences = contend(&mut peers, 6);
    assert_eq!(fences.len(), 5 * 6);
    // A late start is refused, and makes no second token.
    peers[0].say("start");
    peers[0].wait("a refusal", |event| says(event, "already started"));
    for peer in &mut peers {
        peer.listen(Duration::from_millis(100));
    }
    let hops = check_hops(&peers);
    assert!(hops >= 30 - 5, "each peer has had the lock six times: {hops}");
    let refusals: usize = peers.iter().map(|peer| peer.all("error").len()).sum();
    assert!(refusals <= 2, "the late start, and at most one of the first two");
    quit_all(&mut peers, "quit");
}

#[test]
fn idle_token_moves_on_request() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = start_all(&dir, THREE, |name| args(&THREE, name, &["--mode", "rest"]));
    peers[2].say("start");
    all_join(&mut peers);
    let fences = contend(&mut peers, 20);
    assert_eq!(fences, (1..=60).collect::<Vec<u64>>());
    assert_eq!(check_hops(&peers), 0, "a resting token is not shown");
    peers.iter_mut().for_each(Process::end_input);
    all_leave(&mut peers);
}

#[test]
fn start_waits_for_absent_peers() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = Vec::new();
    for name in ["p2", "p3"] {
        let args = args(&THREE, name, &[]);
        peers.push(Process::start(&dir, &args.iter().map(String::as_str).collect::<Vec<_>>()));
    }
    peers[0].wait_peer("p3", "up");
    peers[0].say("start\nlock");
    let waiting = peers[0].wait_for("waiting");
    assert_eq!(waiting["for"], json!(["p1"]));
    let [p1] = start_all(&dir, ["p1"], |name| args(&THREE, name, &[]));
    peers.push(p1);
    peers[0].wait_for("acquired");
    for peer in &mut peers {
        peer.first("view");
        peer.signal("INT");
    }
    all_leave(&mut peers);
}

#[test]
fn broken_ring_is_explained() {
    for (nexts, starter, reason) in [
        // The starting node is on a ring that leaves p3 out.
        ([("p1", "p2"), ("p2", "p1"), ("p3", "p1")], 0, "leave out p3"),
        // The same ring, found from outside of the circle.
        ([("p1", "p2"), ("p2", "p1"), ("p3", "p1")], 2, "both have p1 as their next node"),
        ([("p1", "p1"), ("p2", "p3"), ("p3", "p1")], 0, "leave out p2, p3"),
        ([("p1", "p3"), ("p2", "p3"), ("p3", "p2")], 0, "both have p3 as their next node"),
    ] {
        let (dir, _) = Dir::listing(THREE);
        let mut peers = start_all(&dir, THREE, |name| {
            let next = nexts.iter().find(|(peer, _)| *peer == name).unwrap().1;
            owned(&["tokenring", "--output", "json", "--name", name, "--next", next])
        });
        peers[starter].say("start");
        peers[starter].wait(reason, |event| says(event, reason));
        for peer in &mut peers {
            peer.listen(Duration::from_millis(30));
            assert!(peer.all("view").is_empty() && peer.all("token").is_empty());
            peer.say("quit");
        }
        all_leave(&mut peers);
    }
}

#[test]
fn different_lists_are_refused() {
    let (dir, _) = Dir::listing(THREE);
    let (other, [port]) = Dir::listing(["p4"]);
    let text = std::fs::read_to_string(dir.path().join("machines.txt")).unwrap();
    other.write("machines.txt", format!("{text}p4 127.0.0.1 {port}\n"));
    let mut peers = Vec::from(start_all(&dir, ["p1", "p2"], |name| args(&THREE, name, &[])));
    peers.extend(start_all(&other, ["p3"], |name| args(&THREE, name, &[])));
    peers[0].say("start");
    peers[0].wait("a refusal", |event| says(event, "have different machines.txt files"));
    quit_all(&mut peers, "quit");
}

#[test]
fn leaving_holder_passes_the_token() {
    for mode in ["circulate", "rest"] {
        let (dir, _) = Dir::listing(FIVE);
        let mut peers =
            start_all(&dir, FIVE, |name| args(&FIVE, name, &["--mode", mode, "--hold", "5ms"]));
        peers[0].say("start\nlock");
        let first = fence(&peers[0].wait_for("acquired"));
        peers[2].say("lock");
        thread::sleep(Duration::from_millis(50));
        peers[0].say("quit");
        // It says so before anybody else has the lock.
        let released = peers[0].wait_for("released");
        assert_eq!(released["fence"], first);
        let second = fence(&peers[2].wait_for("acquired"));
        assert!(second > first, "{mode}");
        all_leave(&mut peers[..1]);
        for peer in &mut peers[1..] {
            peer.wait_peer("p1", "left");
        }
        peers[2].say("unlock\nring");
        let ring = peers[2].wait_for("ring");
        assert_eq!(ring["members"], json!(["p2", "p3", "p4", "p5"]));
        // The ring has closed around the one that left.
        contend(&mut peers[1..], 2);
        check_hops(&peers);
        stop_all(&mut peers[1..], "TERM");
    }
}

#[test]
fn scripts_run_line_by_line() {
    let (dir, _) = Dir::listing(["p1"]);
    let args = ["tokenring", "--output", "json"];
    let ended = run(&dir, &args, "p1\np1\nstart\nlock\nstatus\nunlock\nunlock\ndance\nlock");
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    let events: Vec<Value> =
        ended.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let kinds: Vec<&str> = events.iter().map(|event| event["event"].as_str().unwrap()).collect();
    assert_eq!(
        kinds,
        [
            "ready", "view", "acquired", "status", "released", "error", "error", "acquired",
            "released"
        ]
    );
    assert_eq!(events[3]["fence"], 1);
    assert!(says(&events[5], "you do not have the lock"));
    assert!(says(&events[6], "unknown command \"dance\""));
    assert_eq!(events[8]["fence"], 2);
}

#[test]
fn output_is_in_sentences() {
    let (dir, _) = Dir::listing(["p1"]);
    let ended = run(&dir, &["tokenring"], "p1\np1\nstart\nlock\nunlock\n");
    assert_eq!(ended.code, Some(0));
    assert!(ended.stdout.contains("the ring is p1 → p1"), "{}", ended.stdout);
    assert!(ended.stdout.contains("you have the lock (fence 1, waited "), "{}", ended.stdout);
    assert!(!ended.stdout.contains('\x1b') && !ended.stdout.contains("> "), "{}", ended.stdout);
}

#[test]
fn every_exit_is_clean() {
    let (dir, _) = Dir::listing(THREE);
    // While a question is open.
    for way in ["INT", "TERM"] {
        let mut peer = Process::start(&dir, &["tokenring", "--output", "json"]);
        peer.say("p1");
        peer.wait_handlers();
        peer.signal(way);
        all_leave([&mut peer]);
    }
    // While a start waits for peers that never come, and a lock for the start.
    for way in ["INT", "TERM", "quit"] {
        let [mut peer] = start_all(&dir, ["p1"], |name| args(&THREE, name, &[]));
        peer.say("start\nlock");
        peer.wait_for("waiting");
        thread::sleep(Duration::from_millis(200));
        if way == "quit" {
            peer.say("quit");
        } else {
            peer.signal(way);
        }
        all_leave([&mut peer]);
    }
    // When nobody reads any more.
    let [mut peer] = start_all(&dir, ["p1"], |name| args(&THREE, name, &[]));
    peer.close_output();
    // The reader goes when it sees the first line; the next ones find nobody.
    peer.say_until_exit("status");
    all_leave([&mut peer]);
    // With --stay the end of the input is not the end.
    let [mut peer] = start_all(&dir, ["p1"], |name| args(&THREE, name, &["--stay"]));
    peer.end_input();
    thread::sleep(Duration::from_millis(300));
    assert!(peer.is_running());
    peer.signal("TERM");
    all_leave([&mut peer]);
}

/// When it said the first event of this kind that `wanted` accepts.
fn when(peer: &Process, kind: &str, wanted: impl Fn(&Value) -> bool) -> Instant {
    let found = peer.seen.iter().find(|(_, event)| event["event"] == kind && wanted(event));
    found.unwrap_or_else(|| panic!("no {kind}")).0
}

#[test]
fn ring_survives_killed_holder() {
    for mode in ["circulate", "rest"] {
        let (dir, _) = Dir::listing(FIVE);
        let more = ["--mode", mode, "--hold", "5ms", "--lease", "2s"];
        let mut peers = Vec::from(start_all(&dir, FIVE, |name| args(&FIVE, name, &more)));
        peers[0].say("start");
        all_join(&mut peers);
        peers[2].say("lock");
        let first = fence(&peers[2].wait_for("acquired"));
        peers[3].say("lock");
        thread::sleep(Duration::from_millis(100));
        let killed = Instant::now();
        peers[2].signal("KILL");
        drop(peers.remove(2));
        for peer in &mut peers {
            let number = peer.wait_view(&["p1", "p2", "p4", "p5"]);
            assert!(number > 1, "{mode}");
            peer.wait_peer("p3", "down");
        }
        // The one that waits gets it when the lease of the dead one is over, and not before.
        let second = fence(&peers[2].wait_for("acquired"));
        let took = when(&peers[2], "acquired", |_| true) - killed;
        println!("{mode}: the next grant came {took:?} after the holder was killed");
        assert!(second > first, "{mode}: {second} after {first}");
        assert!(took > Duration::from_secs(2), "{mode}: {took:?}: the lease was running");
        assert!(took < Duration::from_secs(6), "{mode}: {took:?}");
        peers[2].say("unlock");
        // The others go on.
        contend(&mut peers, 2);
        // A script sees that the token was lost: one node has replaced it.
        let tokens = peers.iter().flat_map(|peer| peer.all("token"));
        let replaced: Vec<&Value> = tokens.filter(|token| token["hop"] == 0).collect();
        assert_eq!(replaced.len(), 1, "{mode}: {replaced:?}");
        assert!(replaced[0]["view"].as_u64().unwrap() > 1, "{mode}: {replaced:?}");

        let [mut again] = start_all(&dir, ["p3"], |name| args(&FIVE, name, &more));
        let number = again.wait_view(&["p1", "p2", "p4", "p5", "p3"]);
        let about: Vec<&Value> = again.seen.iter().map(|(_, event)| event).collect();
        assert_eq!((&about[0]["event"], &about[1]["event"]), (&json!("ready"), &json!("view")));
        let views: Vec<&Value> = again.all("view");
        assert_eq!((views.len(), &views[0]["number"]), (1, &json!(number)));
        for peer in &mut peers {
            assert_eq!(peer.wait_view(&["p1", "p2", "p4", "p5", "p3"]), number);
        }
        peers.insert(2, again);
        // It has its old place on the ring.
        peers[0].say("ring");
        let ring = peers[0].wait_for("ring");
        assert_eq!(ring["members"], json!(FIVE), "{mode}");
        contend(&mut peers, 2);
        check_hops(&peers);
        stop_all(&mut peers, "TERM");
    }
}

#[test]
fn sleeping_holder_loses_the_lock() {
    ["circulate", "rest"].into_iter().for_each(a_holder_sleeps);
}

fn a_holder_sleeps(mode: &str) {
    const LEASE: Duration = Duration::from_secs(1);
    let (dir, _) = Dir::listing(FIVE);
    let more = ["--mode", mode, "--hold", "5ms", "--lease", "1s"];
    let mut peers = start_all(&dir, FIVE, |name| args(&FIVE, name, &more));
    peers[0].say("start");
    all_join(&mut peers);
    peers[1].say("lock");
    let first = fence(&peers[1].wait_for("acquired"));
    peers[2].say("lock");
    thread::sleep(Duration::from_millis(300));
    peers[1].drain();
    let before = peers[1].seen.len();
    let stopped = Instant::now();
    peers[1].signal("STOP");
    let second = fence(&peers[2].wait_for("acquired"));
    let took = when(&peers[2], "acquired", |_| true) - stopped;
    println!("the next grant came {took:?} after the holder was stopped");
    assert!(second > first);
    assert!(took > LEASE, "{took:?}: the lease was running");
    thread::sleep((3 * LEASE).saturating_sub(stopped.elapsed()));
    peers[1].signal("CONT");
    let lost = peers[1].wait_for("lost");
    assert_eq!((&lost["lock"], &lost["fence"]), (&json!("default"), &json!(first)));
    assert!(lost["reason"].is_string(), "{lost}");
    // Before anything else.
    assert_eq!(peers[1].seen[before].1, lost);
    // It comes back, and may want the lock again.
    peers[1].say("unlock\nlock");
    peers[1].wait("a refusal", |event| says(event, "you do not have the lock"));
    peers[1].wait_view(&["p1", "p3", "p4", "p5", "p2"]);
    peers[2].say("unlock");
    let third = fence(&peers[1].wait_for("acquired"));
    assert!(third > second);
    stop_all(&mut peers, "TERM");
}

#[test]
fn minority_waits_for_quorum() {
    let (dir, _) = Dir::listing(THREE);
    let more = ["--mode", "rest", "--lease", "1s"];
    let mut peers = Vec::from(start_all(&dir, THREE, |name| args(&THREE, name, &more)));
    peers[0].say("start");
    all_join(&mut peers);
    peers[0].say("lock");
    let first = fence(&peers[0].wait_for("acquired"));
    // Two of three sleep: the third has a lease, but no majority.
    peers[1].signal("STOP");
    peers[2].signal("STOP");
    let lost = peers[0].wait_for("lost");
    assert_eq!(lost["fence"], first);
    assert_eq!(peers[0].first("quorum")["state"], "lost");
    peers[0].say("lock");
    peers[0].listen(Duration::from_secs(2));
    assert_eq!(peers[0].all("acquired").len(), 1, "granted without a majority");
    peers[1].signal("CONT");
    peers[2].signal("CONT");
    peers[0].wait("the majority is back", |event| {
        event["event"] == "quorum" && event["state"] == "regained"
    });
    let second = peers[0].wait_for("acquired");
    assert!(fence(&second) > first);
    stop_all(&mut peers, "TERM");
}

#[test]
fn a_class_starts_without_two_absent_nodes() {
    let names: Vec<String> = (1..=30).map(|n| format!("p{n:02}")).collect();
    let names: [&str; 30] = std::array::from_fn(|at| names[at].as_str());
    let (dir, _) = Dir::listing(names);
    let start = |name: &str| {
        let args = args(&names, name, &["--mode", "rest"]);
        Process::start(&dir, &args.iter().map(String::as_str).collect::<Vec<_>>())
    };
    let present = names.into_iter().filter(|name| !["p07", "p20"].contains(name));
    let mut peers: Vec<Process> = present.map(start).collect();
    for peer in &mut peers {
        peer.wait_for("ready");
    }
    // Other peers are shown when all have had time to connect.
    peers[3].read_until("all others", |peer| peer.all("peer").len() >= 27);
    let typed = Instant::now();
    peers[3].say("start without p07,p20");
    for peer in &mut peers {
        let view = peer.first("view");
        assert_eq!(view["members"].as_array().unwrap().len(), 28, "{view}");
    }
    println!("28 of 30 nodes started in {:?}", typed.elapsed());
    peers[20].say("lock");
    peers[20].wait_for("acquired");
    // A late student joins the ring.
    peers.push(start("p07"));
    let view = peers[28].first("view");
    assert_eq!(view["members"].as_array().unwrap().len(), 29, "{view}");
    peers[20].say("unlock");
    peers[28].say("lock");
    peers[28].wait_for("acquired");
    quit_all(&mut peers, "quit");
}
