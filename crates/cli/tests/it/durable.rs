//! `--durable`: five processes under load that are killed at once lose no delivered message.

use crate::harness::{Dir, Process, all_receive, cluster::NAMES, ms};
use serde_json::Value;
use std::{collections::BTreeMap, fs, path::PathBuf, thread};

/// The delivered messages by position.
type Order = BTreeMap<u64, Value>;

fn line(name: &str, flags: &str) -> String {
    format!("multicast {name} --durable --data-dir of/{name} {flags}")
}

/// The messages that a process has delivered, without the fields that depend on the process.
fn order(process: &Process) -> Order {
    let entries = process.all("delivered").into_iter().map(|message| {
        let fields = ["sender", "sequence", "time", "text"].map(|field| message[field].clone());
        (message["position"].as_u64().unwrap(), fields.into())
    });
    entries.collect()
}

/// Checks that a process has delivered all of these messages.
#[track_caller]
fn expect_kept(process: &Process, before: &Order) {
    let order = order(process);
    for (position, message) in before {
        assert_eq!(order.get(position), Some(message));
    }
}

/// Flips a bit in the first log file of a node, and returns the file.
fn damage_log(dir: &Dir, name: &str, offset: impl Fn(usize) -> usize) -> PathBuf {
    let log = dir.join(&format!("of/{name}/order-{:020}.log", 1));
    let mut bytes = fs::read(&log).unwrap();
    let offset = offset(bytes.len());
    bytes[offset] ^= 1;
    fs::write(&log, bytes).unwrap();
    log
}

#[test]
fn durable_messages_survive_power_loss() {
    let (dir, _) = Dir::listing(NAMES);
    let (mut before, mut last) = (Order::new(), 0);
    // In the second round, the log covers three instances, the last of which was short.
    for round in 0..2 {
        let mut all = dir.start_nodes(NAMES, |name| line(name, "--generate 100"));
        for process in &mut all {
            process.wait("200 new messages", |event| {
                event["event"] == "delivered" && event["position"].as_u64() > Some(last + 200)
            });
        }
        // All are killed within a few milliseconds, under full load.
        for process in &all {
            process.signal("KILL");
        }
        for process in &mut all {
            process.finish();
            expect_kept(process, &before);
            assert!(process.all("loss").is_empty());
        }
        before.extend(all.iter().flat_map(order));
        last = *before.keys().next_back().unwrap();
        println!("round {round}: {} messages, the last at {last}", before.len());
    }
    let mut all = dir.start_nodes(NAMES, |name| line(name, "--no-generate"));
    all[4].say("final");
    for process in &mut all {
        let position = process.find_message("final")["position"].as_u64().unwrap();
        expect_kept(process, &before);
        assert!(position < last + 1000, "{position} after {last}: positions were skipped");
    }
}

#[test]
fn damaged_log_is_refused() {
    let (dir, _) = Dir::listing(["p1"]);
    dir.run("multicast p1 --no-generate --durable").reports(2, "--data-dir");

    let durable = line("p1", "--no-generate");
    let mut node = dir.start_node(&durable);
    for text in ["one", "two"] {
        node.say(text);
        node.find_message(text);
        thread::sleep(ms(50));
    }
    node.kill();
    let reason = "contains durable messages, but this process is not durable";
    dir.run("multicast p1 --no-generate --data-dir of/p1").reports(2, reason);

    damage_log(&dir, "p1", |_| 20);
    let reason = "is damaged (a wrong checksum); move all files order-*.log out of";
    dir.run(&durable).reports(1, reason);
}

/// The remedy in the error works: a member without its log receives the messages from the others.
#[test]
fn member_recovers_from_damaged_log() {
    let names = ["p1", "p2", "p3"];
    let (dir, _) = Dir::listing(names);
    let mut all = dir.start_nodes(names, |name| line(name, "--no-generate"));
    for text in ["one", "two", "three"] {
        all[1].say(text);
        all_receive(&mut all, text);
    }
    let before = order(&all[0]);
    drop(all);
    let log = damage_log(&dir, "p3", |length| length - 1);
    let remedy = "move all files order-*.log out of the data directory";
    dir.run(&line("p3", "--no-generate")).reports(1, remedy);
    fs::rename(&log, dir.join("aside.log")).unwrap();

    let mut all = dir.start_nodes(names, |name| line(name, "--no-generate"));
    all_receive(&mut all, "three");
    all[2].say("four");
    for process in &mut all {
        process.find_message("four");
        expect_kept(process, &before);
        assert!(process.all("loss").is_empty());
    }
}
