//! Files, binary content and topic patterns.

use super::{Fleet, size};
use std::fs::{self, File};

/// ```text
/// FILE_MIB=64 cargo test --workspace --test it -- file_arrives --nocapture
/// ```
#[test]
fn file_arrives_unchanged_in_bounded_memory() {
    let fleet = Fleet::new(2, 1);
    let mib = size("FILE_MIB", 1);
    let content: Vec<u8> = (0..(mib as u32) << 18).flat_map(u32::to_le_bytes).collect();
    fleet.dir.write("file", &content);
    let before: Vec<usize> = fleet.agents.iter().map(|agent| agent.memory("VmHWM")).collect();
    fleet.ok(0, "publish config --file file", "");
    for (index, agent) in fleet.agents.iter().enumerate() {
        let path = fleet.ok(index, &format!("subscribe --last 1 --count 1 --save in{index}"), "");
        assert!(fs::read(fleet.dir.path().join(path.trim())).unwrap() == content);
        let grown = agent.memory("VmHWM").saturating_sub(before[index]) >> 10;
        println!("the peak memory of web{index} has grown by {grown} MiB");
        assert!(grown < 3 * mib + 32);
    }
}

#[test]
fn json_has_base64_only_for_binary_content() {
    let fleet = Fleet::new(1, 0);
    fleet.dir.write("binary", b"a\xff\n");
    for (write, read) in [("publish config", "subscribe --last 2"), ("send", "deliveries --from 1")]
    {
        fleet.ok(0, &format!("{write} --file binary"), "");
        fleet.ok(0, &format!("{write} --file -"), "two\nlines");
        let events = fleet.events(0, &format!("{read} --count 2"));
        assert_eq!([&events[0]["text"], &events[0]["base64"]], ["a\u{fffd}\n", "Yf8K"]);
        assert_eq!(events[0]["event"], events[1]["event"]);
        assert!(events[1]["text"] == "two\nlines" && events[1].get("base64").is_none());
    }
    File::create(fleet.dir.path().join("huge")).unwrap().set_len((16 << 20) + 1).unwrap();
    fleet.refuses("send --file huge", "larger than 16 MiB");
    fleet.refuses("publish config --file missing", "cannot read missing");
}

#[test]
fn pattern_selects_topics() {
    let fleet = Fleet::new(1, 0);
    for topic in ["log/web1", "blog/web1", "log/*"] {
        fleet.ok(0, &format!("publish {topic} {topic}"), "");
    }
    let both = "web0 (this node) on log/web1: log/web1\nweb0 (this node) on log/*: log/*\n";
    assert_eq!(fleet.ok(0, "subscribe log/* --since 1h --count 2", ""), both);
    let exact = fleet.ok(0, "subscribe log/* --exact --since 1h --count 1", "");
    assert_eq!(exact, "web0 (this node): log/*\n");
}
