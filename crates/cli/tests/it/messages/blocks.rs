//! Readers print the lines of a pipe, and save their progress, in blocks.

use super::{agents, numbers};
use crate::harness::{calls::connect, wait_until};
use futures_util::stream;
use roundelay_client::{api::v1, streams::BATCH_MAX};
use serde_json::Value;
use std::{
    fs::File,
    io::{BufRead as _, BufReader},
    process::Stdio,
};

/// Enough lines for several batches.
const LINES: usize = 5000;
/// Commands that write, and named readers of all that they have written.
const PIPES: [(&str, &str); 2] =
    [("publish log", "subscribe log --as a --since 1h"), ("send", "deliveries --as b --from 1")];

#[tokio::test]
async fn each_line_of_a_block_has_its_own_content() {
    let group = agents(1, 0);
    let payloads = [&b"one"[..], b"\xff", b"\x1b[2J", b"four"].map(Into::into).into();
    let batch = v1::PublishBatch { topic: "log".into(), payloads, ..<_>::default() };
    let call = connect(group.ports[0]).await.publish_stream(stream::iter([batch])).await;
    call.unwrap().into_inner().message().await.unwrap();
    group.wait_output(0, "subscribe log --once", "four");

    let texts = ["one", "\u{fffd}", "\\u{1b}[2J", "four"];
    let expected = texts.map(|text| format!("web1 (here): {text}\n")).concat();
    assert_eq!(group.ok(0, "subscribe log --once"), expected);

    let json = group.ok(0, "subscribe log --once --output json");
    let events: Vec<Value> = json.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    let found: Vec<_> =
        events.iter().map(|it| (it["sequence"].as_u64().unwrap(), it["base64"].as_str())).collect();
    assert_eq!(found, [(1, None), (2, Some("/w==")), (3, None), (4, None)]);
}

#[test]
fn name_continues_within_a_burst() {
    let group = agents(1, 0);
    let lines = numbers(LINES);

    for (write, read) in PIPES {
        group.spawn(0, write).pipe(&lines).ok();

        let ends = ["--count 2048", "--count 1500", "--once", "--once"];
        let parts = ends.map(|end| group.ok(0, &format!("{read} --raw {end}")));
        assert!(parts.concat().replace('\n', "") == lines.replace('\n', ""), "{read}");
    }
}

#[test]
fn end_of_a_burst_is_saved_without_another_message() {
    let group = agents(1, 0);
    let count = 4 * 1024;
    group.spawn(0, "send").pipe(&numbers(count)).ok();

    let file = File::create(group.dir.join("lines")).unwrap();
    let mut reader = group.command(0, "deliveries --as a --from 1").stdout(file).spawn().unwrap();
    let saved = format!("\"next\":{}", count + 1);
    wait_until("the saved position", || {
        group.dir.read("state/subscriptions/web1/a.json").contains(&saved)
    });

    reader.kill().unwrap();
    reader.wait().unwrap();
}

#[test]
fn name_continues_after_its_pipe_has_ended() {
    let group = agents(1, 0);
    let count = 4 * LINES;
    group.spawn(0, "publish log").pipe(&numbers(count)).ok();

    let read = "subscribe log --as a --since 1h --once";
    let mut reader = group.command(0, read).stdout(Stdio::piped()).spawn().unwrap();
    let head = BufReader::new(reader.stdout.take().unwrap()).lines().take(LINES).count();
    reader.wait().unwrap();

    // The batch in which the pipe has ended comes again.
    let rest = group.ok(0, read).lines().count();
    assert!(head == LINES && rest <= count - head + BATCH_MAX as usize, "{rest} lines follow");
}

#[test]
#[cfg(target_os = "linux")]
fn unwritten_lines_come_again() {
    let group = agents(1, 0);

    for (write, read) in PIPES {
        group.spawn(0, write).pipe(&numbers(LINES)).ok();

        let read = format!("{read} --once");
        let full = File::options().write(true).open("/dev/full").unwrap();
        assert!(!group.command(0, &read).stdout(full).output().unwrap().status.success());
        assert_eq!(group.ok(0, &read).lines().count(), LINES, "{read}");
    }
}
