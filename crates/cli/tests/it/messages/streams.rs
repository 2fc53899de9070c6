//! Many messages in one call.

use super::{Fleet, numbers};
use crate::process::{Dir, run};
use futures_util::{StreamExt as _, stream};
use roundelay_agent::{
    api::{OUTCOME, REFUSED, v1},
    args::{agent::AgentTarget, security::Keys},
    connection::Agent,
};

#[test]
fn lines_keep_their_order_through_an_observer() {
    let fleet = Fleet::new(1, 1);
    let lines = numbers(5000);
    assert!(fleet.ok(1, "send", &lines) == lines);
    assert_eq!(fleet.ok(1, "publish log", &lines).lines().count(), 5000);
    for read in ["deliveries --from 1", "subscribe --fifo --since 1h"] {
        let received = fleet.ok(0, &format!("{read} --count 5000 --raw"), "");
        assert!(received.trim() == lines.replace('\n', ""), "{read}");
    }
}

#[test]
fn bad_line_ends_the_stream_after_earlier_answers() {
    let fleet = Fleet::new(1, 0);
    let ended = fleet.run(0, "send", &format!("a\nb\n{}\nc\n", "x".repeat(1 << 20)));
    assert_eq!((ended.code, &*ended.stdout), (Some(2), "1\n2\n"));
    assert!(ended.stderr.contains("line 3"), "{}", ended.stderr);
    assert_eq!(fleet.ok(0, "send d", ""), "3\n");
}

#[tokio::test]
async fn refusal_applies_to_all_unanswered_messages() {
    let fleet = Fleet::new(1, 0);
    let whom = AgentTarget { address: fleet.at(0), keys: Keys::default() };
    let mut calls = Agent::reach(&whom).await.unwrap().calls;
    let batch = |topic: &str| v1::PublishBatch { topic: topic.into(), payloads: vec!["x".into()] };
    let call = calls.publish_stream(stream::iter(["good", "bad\n", "good"].map(batch))).await;
    let answers: Vec<_> = call.unwrap().into_inner().collect().await;
    let [Ok(first), Err(error)] = &answers[..] else { panic!("{answers:?}") };
    assert_eq!(first.sequences, [1]);
    assert_eq!(error.metadata().get(OUTCOME).unwrap(), REFUSED);
    assert_eq!(fleet.events(0, "publish good x")[0]["sequence"], 2);
}

#[test]
fn small_rumors_take_little_memory() {
    let fleet = Fleet::new(1, 0);
    // With --wait, each line is a call with a buffer of its own.
    fleet.ok(0, "publish log --wait 1", &numbers(10));
    let before = fleet.agents[0].memory("RssAnon");
    fleet.ok(0, "publish log --wait 1", &numbers(1000));
    let grown = fleet.agents[0].memory("RssAnon").saturating_sub(before);
    assert!(grown < 3000, "{grown} KiB");
}

#[test]
fn benchmark_verifies_the_streams() {
    let line =
        "bench agent --nodes 2 --count 2000 --calls 5 --assert send_rate>0 --assert lock_p50>0";
    let ended = run(&Dir::new(), &line.split(' ').collect::<Vec<_>>(), "");
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
}
