//! Many messages in one call.

use super::{agents, numbers};
use crate::harness::{Dir, calls::connect, secs};
use futures_util::{StreamExt as _, stream};
use roundelay_client::api::{OUTCOME, REFUSED, v1};
use std::thread;

#[test]
fn observer_keeps_order_of_lines() {
    let group = agents(1, 1);
    let lines = numbers(5000);
    assert!(group.spawn(1, "send").pipe(&lines).ok() == lines);
    assert_eq!(group.spawn(1, "publish log").pipe(&lines).ok().lines().count(), 5000);
    for read in ["deliveries --from 1", "subscribe --fifo --since 1h"] {
        let received = group.ok(0, &format!("{read} --count 5000 --raw"));
        assert!(received.trim() == lines.replace('\n', ""), "{read}");
    }
}

#[test]
fn bad_line_ends_the_stream() {
    let group = agents(1, 0);
    let ended = group.spawn(0, "send").pipe(&format!("a\nb\n{}\nc\n", "x".repeat(1 << 20)));
    assert_eq!(ended.reports(2, "line 3").stdout, "1\n2\n");
    assert_eq!(group.ok(0, "send d"), "3\n");
}

#[test]
fn input_may_come_after_a_restart() {
    let mut group = agents(1, 0);
    let writers = ["publish a --file -", "publish b --wait 1"];
    let writers = writers.map(|line| group.spawn(0, &format!("{line} --timeout 1m")));
    thread::sleep(secs(1));

    group.remove(0).stop();
    group.join(0, "--data-dir $NAME");
    for writer in writers {
        writer.pipe("text\n").ok();
    }
}

#[test]
fn timeout_names_the_lines_under_way() {
    let mut group = agents(2, 0);
    group.kill(&[0]);
    group[1].find_quorum("lost");

    let ended = group.spawn(1, "send --timeout 2s --unknown-exit-code 9").pipe("a\nb\n");
    ended.reports(9, "lines 1 to 2");
    let line = "publish news x --wait 2 --timeout 1s --unknown-exit-code 9";
    group.run(1, line).reports(9, "confirmed the message in time; it keeps spreading");
}

#[test]
fn publish_warns_of_an_empty_input() {
    let group = agents(1, 0);
    group.run(0, "publish forgotten-topic").reports(0, "nothing was published");
    group.ok(0, "publish news first");
    assert_eq!(group.spawn(0, "publish news").pipe("text\n").reports(0, "").stderr, "");
}

#[test]
fn removal_reports_whether_there_was_a_value() {
    let group = agents(1, 0);
    group.ok(0, "set config v1");

    group.run(0, "publish confg --remove").reports(0, "had no value").prints(0, "removed");
    assert_eq!(group.json(0, "publish config --remove")["value"], "removed");
}

#[test]
fn subscription_covers_several_topics() {
    let group = agents(1, 0);
    for (topic, text) in [("log/a", 1), ("news", 2), ("other", 3), ("log/b", 4), ("other", 5)] {
        group.ok(0, &format!("publish {topic} {text}"));
    }

    assert_eq!(group.ok(0, "subscribe news log/* log/a --as a --last 3 --count 2 --raw"), "12\n");
    assert_eq!(group.ok(0, "subscribe log/a log/* news --as a --count 1 --raw"), "4\n");
    group.run(0, "subscribe news --as a").reports(2, "belongs to");
}

#[tokio::test]
async fn refusal_covers_unanswered_messages() {
    let group = agents(1, 0);
    let mut calls = connect(group.ports[0]).await;
    let batch = |topic: &str| v1::PublishBatch {
        topic: topic.into(),
        payloads: vec!["x".into()],
        ..<_>::default()
    };
    let call = calls.publish_stream(stream::iter(["good", "bad\n", "good"].map(batch))).await;
    let answers: Vec<_> = call.unwrap().into_inner().collect().await;
    let [Ok(first), Err(error)] = &answers[..] else { panic!("{answers:?}") };
    assert_eq!(first.sequences, [1]);
    assert_eq!(error.metadata().get(OUTCOME).unwrap(), REFUSED);
    assert_eq!(group.json(0, "publish good x")["sequence"], 2);
}

#[test]
fn small_rumors_take_little_memory() {
    let group = agents(1, 0);
    // With --wait all, each line is a call with a buffer of its own.
    group.spawn(0, "publish log --wait all").pipe(&numbers(10)).ok();
    let before = group[0].memory("RssAnon");
    group.spawn(0, "publish log --wait all").pipe(&numbers(1000)).ok();
    let grown = group[0].memory("RssAnon").saturating_sub(before);
    assert!(grown < 3000, "{grown} KiB");
}

#[test]
fn benchmark_verifies_the_streams() {
    let line =
        "bench agent --nodes 2 --count 2000 --calls 5 --assert send_rate>0 --assert lock_p50>0";
    Dir::new().run(line).ok();
}
