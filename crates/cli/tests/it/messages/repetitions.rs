//! Messages that are sent again, by a script with `--id` or by the command itself.

use super::{agents, numbers};
use crate::harness::{
    Group,
    calls::{connect, v1},
    wait_until,
};

const DATA: &str = "--data-dir $NAME";

#[test]
fn same_id_takes_effect_once_through_any_agent() {
    let group = agents(2, 1);
    for index in 0..3 {
        assert_eq!(group.ok(index, "send pay --id order-1"), "1\n");
        group.ok(index, "publish news hello --id order-1 --wait all");
        assert_eq!(group.spawn(index, "send --id batch").pipe("a\nb\n").ok(), "2\n3\n");
    }
    group.run(2, "send pay --id order-1").reports(0, "sent before");
    group.run(2, "send other --id order-1").reports(1, "another content");
    group.run(2, "publish news other --id order-1").reports(1, "another content");

    group.ok(0, "publish alerts hello --id order-1 --wait all");
    assert_eq!(group.spawn(2, "send --id batch").pipe("a\nb\nc\n").ok(), "2\n3\n4\n");
    group.wait_output(1, "deliveries --once --raw", "payabc");
    assert_eq!(group.ok(1, "subscribe --once --raw"), "hellohello\n");
}

#[test]
fn pipe_beyond_the_window_is_not_sent_again() {
    let group = agents(1, 0);
    group.spawn(0, "send --id long").pipe(&numbers(10_002)).reports(0, "cannot protect");
    group.spawn(0, "send --id long").pipe("1\n").reports(1, "no longer protects");

    assert_eq!(group.ok(0, "deliveries --from 1 --once").lines().count(), 10_002);
}

#[test]
fn repeated_value_reaches_a_subscriber_once_and_never_returns() {
    let group = agents(2, 0);
    group.ok(0, "publish config v0 --retain --wait all");
    let mut reader = group.spawn(1, "subscribe config --count 3");
    reader.wait_text("v0");

    let first = "publish config v1 --retain --id first --wait all";
    for line in [first, first, "publish config v2 --retain --wait all", first] {
        group.ok(0, line);
    }
    group.run(0, "publish config v1 --id first").reports(1, "another content");

    assert!(reader.line().ends_with("v1") && reader.line().ends_with("v2"));
    assert_eq!(group.ok(1, "get config").trim_end(), "v2");
}

#[tokio::test]
async fn lone_agent_cannot_tell_whether_a_rumor_has_arrived() {
    let group = agents(1, 0);
    let repetition = Some(v1::Repetition { count: 1, ..<_>::default() });
    let id = Some(v1::MessageId { series: "a".into(), number: 1, repetition, ..<_>::default() });

    let request = v1::PublishRequest { topic: "news".into(), id, ..<_>::default() };
    let error = connect(group.ports[0]).await.publish(request).await.unwrap_err();
    assert_eq!(error.code(), tonic::Code::OutOfRange);
}

#[tokio::test]
async fn readers_skip_the_second_of_two_simultaneous_attempts() {
    let group = agents(2, 1);
    let id =
        Some(v1::MessageId { series: "race".into(), number: 1, is_new: true, ..<_>::default() });
    for port in &group.ports[..2] {
        let request = v1::SendRequest { payload: "once".into(), id: id.clone(), ..<_>::default() };
        connect(*port).await.send(request).await.unwrap();
    }

    for index in 0..3 {
        wait_until("both positions", || group.json(index, "status")["position"] == 2);
        let ended = group.run(index, "deliveries --once --raw");
        assert_eq!((&*ended.stdout, &*ended.stderr), ("once\n", ""));
    }
}

#[test]
fn pipe_that_loses_the_race_for_its_id_does_not_deny_later_lines() {
    let group = agents(2, 0);
    let mut pipes = [0, 1].map(|_| group.spawn(1, "send --id race --unknown-exit-code 9"));
    group.ok(1, "send ready --id ready");

    group[0].signal("STOP");
    pipes[0].say("a\nafter a");
    pipes[1].say("b\nafter b\nlast");
    wait_until("a pending message", || {
        let status = group.json(1, "status");
        status["order_wait"].is_object() || status["quorum"] == false
    });
    group[0].signal("CONT");

    let [_, second] = pipes.map(|pipe| pipe.pipe(""));
    group.ok(1, "send end");
    let is_delivered = group.ok(1, "deliveries --once").contains("last");
    assert!(!is_delivered || matches!(second.code, Some(0 | 9)), "{}", second.stderr);
}

#[test]
fn message_under_way_is_repeated_after_a_crash() {
    let mut group = agents(3, 0);
    (0..2).for_each(|index| group[index].signal("STOP"));
    let sender = group.spawn(2, "send pay --timeout 2m");
    wait_until("the pending message", || group.json(2, "status")["order_wait"].is_object());

    group.kill(&[2]);
    (0..2).for_each(|index| group[index].signal("CONT"));
    group.start(2, DATA);

    assert_eq!(sender.pipe("").ok(), "1\n");
    assert_eq!(group.ok(0, "send last"), "2\n");
}

#[test]
fn publishing_pipe_names_the_lines_that_no_other_agent_has_confirmed() {
    let group = agents(1, 1);
    let mut pipe = group.spawn(1, "publish log --timeout 8s --unknown-exit-code 9");
    pipe.say("safe");
    pipe.line();

    group[0].signal("STOP");
    pipe.pipe("second\nthird\n").reports(9, "lines 2 to 3").reports(9, "keeps spreading");
    assert_eq!(
        group.spawn(1, "publish log --wait 1").pipe("a\nb\n").ok(),
        "published\npublished\n"
    );
}

#[test]
fn pipe_of_the_only_agent_survives_its_orderly_restart() {
    let mut group = agents(1, 0);
    let mut pipe = group.spawn(0, "publish log");
    pipe.say("before");
    pipe.line();

    group.remove(0).stop();
    group.join(0, DATA);
    pipe.pipe("after\n").ok();
}

#[test]
fn busy_pipe_of_a_member_survives_its_crash() {
    busy_pipe_survives(2, |_| 2);
}

#[test]
fn busy_pipe_of_an_observer_survives_the_crash_of_its_member() {
    busy_pipe_survives(3, |group| {
        let through = group.json(3, "status")["through"].clone();
        (0..3).find(|index| through == Group::name(*index)).unwrap()
    });
}

fn busy_pipe_survives(sender: usize, victim: fn(&Group) -> usize) {
    const LINES: usize = 8000;
    let mut group = agents(3, 1);
    let victim = victim(&group);
    let mut pipe = group.spawn(sender, "send --timeout 2m");

    pipe.say(numbers(LINES).trim_end());
    pipe.line();
    group.kill(&[victim]);
    group.start(victim, DATA);
    assert_eq!(pipe.pipe("").ok().lines().count(), LINES - 1);

    let received = group.ok(3, &format!("deliveries --from 1 --count {LINES} --raw"));
    assert!(received.trim_end() == numbers(LINES).replace('\n', ""));
    group.ok(sender, "send last");
    assert_eq!(group.ok(sender, "deliveries --once").lines().count(), LINES + 1);
}

#[test]
fn message_is_not_repeated_if_the_group_has_forgotten_it() {
    let mut group = agents(2, 0);
    group[0].signal("STOP");
    let sender = group.spawn(1, "send pay --timeout 2m --unknown-exit-code 9");
    wait_until("the pending message", || group.json(1, "status")["order_wait"].is_object());

    group.kill(&[0, 1]);
    group.start(1, "");
    sender.pipe("").reports(9, "the group was replaced");
}
