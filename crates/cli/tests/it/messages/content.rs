//! Files, binary content and topic patterns.

use super::agents;
use crate::harness::{PROGRAM, assert_contains, json_lines, setting};
use std::fs::{self, File};

/// ```text
/// FILE_MIB=64 cargo test --workspace --test it -- file_arrives --nocapture
/// ```
#[test]
fn file_arrives_unchanged_in_bounded_memory() {
    let group = agents(2, 1);
    let mib = setting("FILE_MIB", 1_usize);
    let content: Vec<u8> = (0..(mib as u32) << 18).flat_map(u32::to_le_bytes).collect();
    group.dir.write("file", &content);
    let before: Vec<usize> = group.nodes.values().map(|agent| agent.memory("VmHWM")).collect();
    group.ok(0, "publish config --file file");
    for (index, agent) in group.nodes.values().enumerate() {
        let path = group.ok(index, &format!("subscribe --last 1 --count 1 --save in{index}"));
        assert!(fs::read(group.dir.join(path.trim())).unwrap() == content);
        let grown = agent.memory("VmHWM").saturating_sub(before[index]) >> 10;
        println!("the peak memory of agent {index} has grown by {grown} MiB");
        assert!(grown < 3 * mib + 32);
    }
}

#[test]
fn json_has_base64_only_for_binary_content() {
    let group = agents(1, 0);
    group.dir.write("binary", b"a\xff\n");
    for (write, read) in [("publish config", "subscribe --last 2"), ("send", "deliveries --from 1")]
    {
        group.ok(0, &format!("{write} --file binary"));
        group.spawn(0, &format!("{write} --file -")).pipe("two\nlines").ok();
        let events = json_lines(&group.ok(0, &format!("{read} --count 2 --output json")));
        assert_eq!([&events[0]["text"], &events[0]["base64"]], ["a\u{fffd}\n", "Yf8K"]);
        assert_eq!(events[0]["event"], events[1]["event"]);
        assert!(events[1]["text"] == "two\nlines" && events[1].get("base64").is_none());
    }
    File::create(group.dir.join("huge")).unwrap().set_len((16 << 20) + 1).unwrap();
    group.run(0, "send --file huge").reports(2, "larger than 16 MiB");
    group.run(0, "publish config --file missing").reports(2, "cannot read missing");
}

#[test]
fn pattern_selects_topics() {
    let group = agents(1, 0);
    for topic in ["log/web2", "blog/web2", "log/*"] {
        group.ok(0, &format!("publish {topic} {topic}"));
    }
    let both = "web1 (here) on log/web2: log/web2\nweb1 (here) on log/*: log/*\n";
    assert_eq!(group.ok(0, "subscribe log/* --since 1h --count 2"), both);
    let exact = group.ok(0, "subscribe log/* --exact --since 1h --count 1");
    assert_eq!(exact, "web1 (here): log/*\n");
}

#[test]
fn endless_input_is_refused() {
    let group = agents(1, 0);
    let agent = format!("--agent {}", group.address(0));
    group.dir.write("alone.txt", format!("p1 127.0.0.1 {}\n", group.ports[1]));
    for (line, code, reason) in [
        (format!("publish log {agent}"), 2, "line 1: the line is longer than 1 MiB"),
        (format!("send {agent}"), 2, "line 1: the line is longer than 1 MiB"),
        (format!("send --file - {agent}"), 2, "larger than 16 MiB"),
        (format!("chat --plain {agent}"), 1, "the line has no end within 64 MiB"),
        (
            "multicast p1 --peers alone.txt --no-generate".into(),
            2,
            "the input was not read to its end",
        ),
        ("multicast p1 --peers /dev/zero".into(), 2, "the file is larger than"),
        ("sim story /dev/zero".into(), 2, "the file is larger than"),
    ] {
        let script = format!("-e -c exec '{PROGRAM}' {line} < /dev/zero");
        group.dir.start_other("sh", &script).finish().reports(code, reason);
    }
}

#[test]
fn single_agent_keeps_publishing() {
    let mut group = agents(1, 0);
    File::create(group.dir.join("large")).unwrap().set_len(64 << 20).unwrap();
    for _ in 0..3 {
        group.ok(0, "publish files --file large");
    }
    group.ok(0, "publish deploys small");
    assert_contains(&group.ok(0, "subscribe deploys --last 1 --count 1"), "small");
    group.stop();
}

#[test]
fn blocked_publisher_says_why() {
    let mut group = agents(2, 0);
    group.kill(&[1]);
    File::create(group.dir.join("large")).unwrap().set_len(64 << 20).unwrap();
    group.wait_output(0, "members", "down");
    group.ok(0, "publish files --file large --wait 1");

    let mut publisher = group.spawn(0, "publish deploys small");
    publisher.wait_stderr("the message is waiting: no other agent is connected");
    group.start(1, "--data-dir $NAME");
    publisher.expect_exit(0);
}
