//! The lock between real processes, driven by scripts over pipes.

use crate::harness::{
    Dir, Process, SOON, all_exit, all_join, assert_within, end_all, fence, is_error, json_lines,
    listen_all, members, ms, say_all, secs,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

const FIVE: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];
const THREE: [&str; 3] = ["p1", "p2", "p3"];
/// The lease in tests that wait for its end.
const LEASE: Duration = secs(3);

/// The command line of the peer `name` on a ring of these names.
fn line(names: &[&str], name: &str, flags: &str) -> String {
    let index = names.iter().position(|other| *other == name).unwrap();
    format!("tokenring --name {name} --next {} {flags}", names[(index + 1) % names.len()])
}

/// Starts peers that have not formed their ring yet.
fn start<const N: usize>(names: [&str; N], flags: &str) -> (Dir, Vec<Process>) {
    let (dir, _) = Dir::listing(names);
    let peers = dir.start_nodes(names, |name| line(&names, name, flags));
    (dir, peers.into())
}

/// Starts peers, and forms their ring from the first one.
fn ring<const N: usize>(names: [&str; N], flags: &str) -> (Dir, Vec<Process>) {
    let (dir, mut peers) = start(names, flags);
    peers[0].say("start");
    all_join(&mut peers);
    (dir, peers)
}

/// Acquires the lock, and returns the fencing token.
fn lock(peer: &mut Process) -> u64 {
    peer.say("lock");
    fence(&peer.wait_for("acquired"))
}

/// Waits for a grant. Returns its fencing token, and the time from `since` until the grant.
fn wait_grant(peer: &mut Process, since: Instant) -> (u64, Duration) {
    let fence = fence(&peer.first("acquired"));
    let (at, _) = peer.seen.iter().find(|(_, event)| event["event"] == "acquired").unwrap();
    (fence, *at - since)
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

/// Lets every peer acquire the lock `rounds` times, with all of them waiting all the time.
///
/// The test regards a lock as held from reading `acquired` until writing `unlock`. That is a part
/// of the real interval, so an overlap here proves a real one.
fn contend(peers: &mut [Process], rounds: usize) -> Vec<u64> {
    let mut fences: Vec<u64> = Vec::new();
    let mut left = vec![rounds; peers.len()];
    let mut holder: Option<(usize, Instant)> = None;
    say_all(peers, "lock");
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
                    holder = Some((index, Instant::now() + ms(3)));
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
        thread::sleep(ms(1));
    }
    fences
}

#[test]
fn five_peers_take_turns() {
    let (_dir, mut peers) = start(FIVE, "--hold 5ms");
    // Two simultaneous starts create one token.
    peers[3].say("start");
    peers[1].say("start");
    for peer in &mut peers {
        let view = peer.first("view");
        assert!(view["number"] == 1 && members(&view) == FIVE, "{view}");
    }
    let fences = contend(&mut peers, 6);
    assert_eq!(fences.len(), 5 * 6);
    // A late start is refused, and creates no second token.
    peers[0].say("start");
    peers[0].wait_error("already started");
    listen_all(&mut peers, ms(500));
    let hops = check_hops(&peers);
    assert!(hops >= 30 - 5, "each peer has had the lock six times: {hops}");
    let refusals: usize = peers.iter().map(|peer| peer.all("error").len()).sum();
    assert!(refusals <= 2, "the late start, and at most one of the first two");
    end_all(&mut peers, "quit");
}

#[test]
fn idle_token_moves_on_request() {
    let (_dir, mut peers) = start(THREE, "--mode rest");
    peers[2].say("start");
    all_join(&mut peers);
    let fences = contend(&mut peers, 20);
    assert_eq!(fences, (1..=60).collect::<Vec<u64>>());
    assert_eq!(check_hops(&peers), 0, "an idle token is not shown");
    end_all(&mut peers, "EOF");
}

#[test]
fn start_waits_for_absent_peers() {
    let (dir, _) = Dir::listing(THREE);
    let mut peers = Vec::from(dir.start_nodes(["p2", "p3"], |name| line(&THREE, name, "")));
    peers[0].wait_peer("p3", "up");
    peers[0].say("start\nlock");
    let waiting = peers[0].wait_for("waiting");
    assert_eq!(waiting["for"], json!(["p1"]));
    peers.push(dir.start_node(&line(&THREE, "p1", "")));
    peers[0].wait_for("acquired");
    all_join(&mut peers);
    end_all(&mut peers, "INT");
}

#[test]
fn broken_ring_is_explained() {
    for (nexts, starter, reason) in [
        // The starting node is on a ring that leaves p3 out.
        ([("p1", "p2"), ("p2", "p1"), ("p3", "p1")], 0, "leave out p3"),
        // The same ring, found by a node that is not on it.
        ([("p1", "p2"), ("p2", "p1"), ("p3", "p1")], 2, "both have p1 as their next peer"),
        ([("p1", "p1"), ("p2", "p3"), ("p3", "p1")], 0, "leave out p2, p3"),
        ([("p1", "p3"), ("p2", "p3"), ("p3", "p2")], 0, "both have p3 as their next peer"),
    ] {
        let (dir, _) = Dir::listing(THREE);
        let mut peers = dir.start_nodes(THREE, |name| {
            let next = nexts.iter().find(|(peer, _)| *peer == name).unwrap().1;
            format!("tokenring --name {name} --next {next}")
        });
        peers[starter].say("start");
        peers[starter].wait_error(reason);
        listen_all(&mut peers, ms(100));
        for peer in &peers {
            assert!(peer.all("view").is_empty() && peer.all("token").is_empty());
        }
        end_all(&mut peers, "quit");
    }
}

#[test]
fn different_lists_are_refused() {
    let (dir, (longer, ports)) = (Dir::new(), Dir::listing(["p1", "p2", "p3", "p4"]));
    dir.list(&THREE, &ports);
    let mut peers = [(&dir, "p1"), (&dir, "p2"), (&longer, "p3")]
        .map(|(dir, name)| dir.start_node(&line(&THREE, name, "")));
    peers[0].say("start");
    peers[0].wait_error("p3 has a different file: it also lists p4");
    peers[2].wait_error("a different file: it does not list p4");
    end_all(&mut peers, "quit");
}

#[test]
fn leaving_holder_passes_the_token() {
    for mode in ["circulate", "rest"] {
        let (_dir, mut peers) = start(FIVE, &format!("--mode {mode} --hold 5ms"));
        peers[0].say("start\nlock");
        let first = fence(&peers[0].wait_for("acquired"));
        peers[2].say("lock");
        thread::sleep(ms(50));
        peers[0].say("quit");
        // It reports the release before another peer gets the lock.
        let released = peers[0].wait_for("released");
        assert_eq!(released["fence"], first);
        let second = fence(&peers[2].wait_for("acquired"));
        assert!(second > first, "{mode}");
        all_exit(&mut peers[..1]);
        for peer in &mut peers[1..] {
            peer.wait_peer("p1", "left");
        }
        peers[2].wait_view(&["p2", "p3", "p4", "p5"]);
        peers[2].say("unlock\nring");
        let ring = peers[2].wait_for("ring");
        assert_eq!(ring["members"], json!(["p2", "p3", "p4", "p5"]));
        // The ring has closed around the one that left.
        contend(&mut peers[1..], 2);
        check_hops(&peers);
        end_all(&mut peers[1..], "TERM");
    }
}

#[test]
fn scripts_run_line_by_line() {
    let (dir, _) = Dir::listing(["p1"]);
    let script = "p1\np1\nstart\nlock\nstatus\nunlock\nunlock\ndance\nlock";
    let events = json_lines(&dir.start("tokenring --output json").pipe(script).ok());
    let kinds: Vec<&str> = events.iter().map(|event| event["event"].as_str().unwrap()).collect();
    assert_eq!(
        kinds.join(" "),
        "ready view acquired status released error error acquired released"
    );
    assert_eq!(events[3]["fence"], 1);
    assert!(is_error(&events[5], "you do not have the lock"));
    assert!(is_error(&events[6], "unknown command \"dance\""));
    assert_eq!(events[8]["fence"], 2);
}

/// Two of three peers restart without data directories. Every command leads to the same remedy.
#[test]
fn restarted_majority_is_led_to_force() {
    let (dir, _) = Dir::listing(THREE);
    let start = |name| dir.start(&line(&THREE, name, "--mode rest --lease 1s"));
    let mut peers = THREE.map(start);
    peers[0].say("start");
    for peer in &mut peers {
        peer.wait_text("the ring is");
    }
    peers[1..].iter_mut().for_each(Process::kill);
    peers[0].wait_text("no majority without p2, p3");
    (peers[1], peers[2]) = (start("p2"), start("p3"));
    let [survivor, restarted, _] = &mut peers;
    restarted.wait_text("still not in the group");
    for command in ["start", "status", "lock"] {
        restarted.say(command);
        restarted.wait_text("go to a peer that kept running");
    }
    survivor.say("status");
    survivor.wait_text("`force p2,p3`");
    survivor.say("force p2,p3");
    restarted.wait_text("you have the lock");
}

#[test]
fn output_is_in_sentences() {
    let (dir, _) = Dir::listing(["p1"]);
    let ended = dir.start("tokenring").pipe("p1\np1\nstart\nlock\nunlock\n");
    let ended = ended
        .prints(0, "the ring is p1 → p1")
        .prints(0, "you have the lock (fencing token 1, waited ");
    assert!(!ended.stdout.contains('\x1b') && !ended.stdout.contains("> "), "{}", ended.stdout);
}

#[test]
fn every_exit_is_clean() {
    let (dir, _) = Dir::listing(THREE);
    // While a question is open.
    for way in ["INT", "TERM"] {
        let mut peer = dir.start("tokenring --output json");
        peer.say("p1");
        peer.wait_handlers();
        end_all([&mut peer], way);
    }
    // While `start` waits for absent peers, and `lock` waits for `start`.
    for way in ["INT", "TERM", "quit"] {
        let mut peer = dir.start_node(&line(&THREE, "p1", ""));
        peer.say("start\nlock");
        peer.wait_for("waiting");
        thread::sleep(ms(200));
        end_all([&mut peer], way);
    }
    // When its output is closed.
    let mut peer = dir.start_node(&line(&THREE, "p1", ""));
    peer.close_output();

    peer.say_until_exit("status");
    all_exit([&mut peer]);
    // With `--stay`, the peer outlives its input.
    let mut peer = dir.start_node(&line(&THREE, "p1", "--stay"));
    peer.close_input();
    thread::sleep(ms(300));
    assert!(peer.is_running());
    end_all([&mut peer], "TERM");
}

#[test]
fn ring_survives_killed_holder() {
    for mode in ["circulate", "rest"] {
        let flags = format!("--mode {mode} --hold 5ms --lease {LEASE:?}");
        let (dir, mut peers) = ring(FIVE, &flags);
        let first = lock(&mut peers[2]);
        peers[3].say("lock");
        thread::sleep(ms(100));
        let killed = Instant::now();
        peers.remove(2).kill();
        for peer in &mut peers {
            let number = peer.wait_view(&["p1", "p2", "p4", "p5"]);
            assert!(number > 1, "{mode}");
            peer.wait_peer("p3", "down");
        }
        // The waiter gets the lock when the lease of the dead holder has expired, and not before.
        let (second, took) = wait_grant(&mut peers[2], killed);
        assert_within(&format!("{mode}: the grant after the kill"), took, 3 * LEASE);
        assert!(second > first, "{mode}: {second} after {first}");
        assert!(took > LEASE, "{mode}: {took:?}: the lease was running");
        peers[2].say("unlock");

        contend(&mut peers, 2);
        // A script sees that the token was lost: one node has replaced it.
        let tokens = peers.iter().flat_map(|peer| peer.all("token"));
        let replaced: Vec<&Value> = tokens.filter(|token| token["hop"] == 0).collect();
        assert_eq!(replaced.len(), 1, "{mode}: {replaced:?}");
        assert!(replaced[0]["view"].as_u64().unwrap() > 1, "{mode}: {replaced:?}");

        let restarted = Instant::now();
        let mut again = dir.start_node(&line(&FIVE, "p3", &flags));
        let number = again.wait_first_view(&["p1", "p2", "p4", "p5", "p3"], restarted);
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
        end_all(&mut peers, "TERM");
    }
}

#[test]
fn paused_holder_loses_the_lock() {
    ["circulate", "rest"].into_iter().for_each(pause_holder);
}

fn pause_holder(mode: &str) {
    let (_dir, mut peers) = ring(FIVE, &format!("--mode {mode} --hold 5ms --lease {LEASE:?}"));
    let first = lock(&mut peers[1]);
    peers[2].say("lock");
    thread::sleep(ms(300));
    // The answer shows that all earlier output was written.
    peers[1].say("status");
    peers[1].wait_for("status");
    let stopped = Instant::now();
    peers[1].signal("STOP");
    let (second, took) = wait_grant(&mut peers[2], stopped);
    assert_within(&format!("{mode}: the grant after the stop"), took, 4 * LEASE);
    assert!(second > first);
    assert!(took > LEASE, "{took:?}: the lease was running");
    peers[1].drain();
    let before = peers[1].seen.len();
    peers[1].signal("CONT");
    let lost = peers[1].wait_for("lost");
    assert!(
        lost["lock"] == "default" && lost["fence"] == first && lost["reason"].is_string(),
        "{lost}"
    );
    // The loss is its first event after the pause.
    assert_eq!(peers[1].seen[before].1, lost);
    // It rejoins, and can request the lock again.
    peers[1].say("unlock\nlock");
    peers[1].wait_error("you do not have the lock");
    peers[1].wait_view(&["p1", "p3", "p4", "p5", "p2"]);
    peers[2].say("unlock");
    let third = fence(&peers[1].wait_for("acquired"));
    assert!(third > second);
    end_all(&mut peers, "TERM");
}

#[test]
fn minority_waits_for_quorum() {
    let (_dir, mut peers) = ring(THREE, "--mode rest --lease 1s");
    let first = lock(&mut peers[0]);
    // The holder still has a lease, but no majority.
    peers[1].signal("STOP");
    peers[2].signal("STOP");
    let lost = peers[0].wait_for("lost");
    assert_eq!(lost["fence"], first);
    assert_eq!(peers[0].first("quorum")["state"], "lost");
    peers[0].say("lock");
    peers[0].listen(secs(2));
    assert_eq!(peers[0].all("acquired").len(), 1, "granted without a majority");
    peers[1].signal("CONT");
    peers[2].signal("CONT");
    peers[0].find_quorum("regained");
    let second = peers[0].wait_for("acquired");
    assert!(fence(&second) > first);
    end_all(&mut peers, "TERM");
}

#[test]
fn large_ring_starts_without_absent_nodes() {
    let names: Vec<String> = (1..=30).map(|n| format!("p{n:02}")).collect();
    let names: [&str; 30] = std::array::from_fn(|at| names[at].as_str());
    let (dir, _) = Dir::listing(names);
    let start = |name| dir.start(&line(&names, name, "--mode rest --output json"));
    let present = names.into_iter().filter(|name| !["p07", "p20"].contains(name));
    let mut peers: Vec<Process> = present.map(start).collect();
    for peer in &mut peers {
        peer.wait_for("ready");
    }
    // Other peers are shown when all have had time to connect.
    peers[3].wait_count("peer", 27);
    let typed = Instant::now();
    peers[3].say("start without p07,p20");
    for peer in &mut peers {
        assert_eq!(members(&peer.first("view")).len(), 28);
    }
    println!("28 of 30 nodes started in {:?}", typed.elapsed());
    lock(&mut peers[20]);
    // A late node joins the ring.
    peers.push(start("p07"));
    assert_eq!(members(&peers[28].first("view")).len(), 29);
    peers[20].say("unlock");
    lock(&mut peers[28]);
    end_all(&mut peers, "quit");
}
