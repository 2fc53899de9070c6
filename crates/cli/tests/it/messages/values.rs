//! Retained values: `publish --retain`, `get`, and subscribers that begin with them.

use super::{agents, handle};
use crate::harness::{Group, PROGRAM, secs, wait_until};
use std::thread;

const DATA: &str = "--data-dir $NAME";

#[test]
fn value_reaches_a_later_machine_and_survives_a_restart_of_all() {
    let mut group = Group::new(3);
    (0..2).for_each(|index| group.join(index, DATA));
    group.run(1, "get config/nginx").reports(5, "no value on the topic");

    // This value travels in chunks.
    let content = "listen 80;\n".repeat(10_000) + "no line end";
    group.dir.write("nginx.conf", &content);
    group.ok(0, "publish config/nginx old --retain");
    group.ok(0, "publish config/nginx --retain --file nginx.conf --wait all");
    group.ok(1, "publish config/db primary --retain --wait all");

    group.stop();
    (0..2).for_each(|index| _ = group.start(index, DATA));
    group.observe(2);
    let get = format!("{PROGRAM} get config/nginx --timeout 1m --agent {}", group.address(2));
    group.dir.shell(&format!("{get} > copy.conf"));
    assert!(group.dir.read("copy.conf") == content);

    let listed = group.json(2, "get config/*");
    assert_eq!(listed["values"][0]["topic"], "config/db");
    assert_eq!(listed["values"][1]["bytes"], content.len());
    assert_eq!(group.json(2, "get config/db")["origin"], "web2");
    assert_eq!(group.ok(2, "subscribe config/db --once --raw"), "primary\n");
}

#[test]
fn removed_value_stays_removed_when_an_old_machine_returns() {
    let mut group = agents(3, 0);
    group.ok(0, "publish flag on --retain --wait all");
    group.remove(2).stop();
    group.ok(0, "publish flag --remove --wait all");

    // No agent has the rumors afterwards.
    group.stop();
    (0..3).for_each(|index| _ = group.start(index, DATA));
    for index in 0..3 {
        group.run(index, "get flag --timeout 1m").reports(5, "no value");
    }
    group.run(2, "get").reports(5, "no value on a topic that matches");
}

#[test]
fn handler_begins_with_the_current_values_and_gets_each_once() {
    let group = agents(1, 1);
    for (topic, text) in [("a", "old"), ("a", "current"), ("b", "other")] {
        group.ok(1, &format!("publish config/{topic} {text} --retain --wait all"));
    }

    let script = r#"echo "$ROUNDELAY_TOPIC $(cat) $ROUNDELAY_RETAINED$ROUNDELAY_REMOVED" >> log"#;
    let catch_up = || handle(&group, "subscribe config/* --as app --once", script).pipe("").ok();
    handle(&group, "subscribe config/* --as app --count 2", script).pipe("").ok();
    catch_up();
    assert_eq!(group.dir.read("log"), "config/a current 1\nconfig/b other 1\n");

    group.ok(1, "publish config/b --remove --wait all");
    catch_up();
    assert!(group.dir.read("log").ends_with("other 1\nconfig/b  11\n"));
}

#[test]
fn parallel_handlers_apply_the_values_of_a_topic_in_order() {
    let group = agents(1, 0);
    (1..=3).for_each(|number| _ = group.ok(0, &format!("publish delay 0.{} --retain", 4 - number)));

    let script = "delay=$(cat); sleep $delay; echo $delay >> log";
    handle(&group, "subscribe delay --last 3 --once --parallel 4", script).pipe("").ok();
    assert_eq!(group.dir.read("log"), "0.3\n0.2\n0.1\n");
    assert_eq!(group.ok(0, "subscribe delay --once --raw"), "0.1\n");
}

#[test]
fn agent_without_its_group_says_that_values_may_be_old() {
    let mut group = agents(2, 0);
    group.ok(0, "publish config old --retain --wait all");
    group.remove(1).stop();
    group.ok(0, "publish config new --retain");
    group.stop();

    group.start(1, DATA).wait_for("ready");
    let patient = group.spawn(1, "subscribe config --once --timeout 2m");
    group.run(1, "get config --local").prints(0, "old").reports(0, "has not caught up");
    group.run(1, "subscribe config --count 1 --output json").prints(0, r#""may_be_old":true"#);
    group.run(1, "get other --local").reports(1, "has not caught up");
    group.run(1, "subscribe other --once").reports(1, "has not caught up");
    group.run(1, "publish config older --retain --local --id a").reports(1, "has not caught up");

    group.start(0, DATA);
    patient.pipe("").prints(0, "new");
    wait_until("the new value", || {
        let ended = group.run(1, "get config --local");
        ended.stdout.contains("new") && ended.stderr.is_empty()
    });
}

#[test]
fn first_agent_answers_only_for_its_previous_group() {
    let mut group = Group::new(2);
    group.join(0, "");
    group.join(1, "");
    group.ok(1, "publish news kept --wait all");

    for _ in 0..2 {
        group.kill(&[0]);
        let reader = group.spawn(0, "subscribe news --once --timeout 2m");
        group.start(0, "");
        reader.pipe("").prints(0, "kept");
    }
}

#[test]
fn agent_catches_up_after_it_was_suspended() {
    let group = agents(1, 1);
    group.ok(1, "publish config old --retain --wait all");

    group[1].signal("STOP");
    group.ok(0, "publish config new --retain");
    let reader = group.spawn(1, "get config --local --timeout 2m");
    thread::sleep(secs(5));

    group[1].signal("CONT");
    reader.pipe("").prints(0, "new");
}

#[test]
fn failing_handler_moves_on_to_the_current_value() {
    let group = agents(1, 0);
    assert_eq!(group.spawn(0, "set config --output json").pipe("broken").json()["value"], "set");
    let handler =
        handle(&group, "subscribe config --count 1 --retries 9", "grep fixed || ! echo failed");
    handler.wait_stderr("failed");

    group.ok(0, "set config fixed");
    handler.pipe("").reports(0, "has been replaced");
    assert_eq!(group.json(0, "publish config other")["value"], "unchanged");
}

#[test]
fn unusable_values_are_refused() {
    let group = agents(1, 0);
    group.dir.write("large", vec![0; (1 << 20) + 1]);

    group.run(0, "publish config --retain --file large").reports(2, "larger than 1 MiB");
    group.spawn(0, "publish config --retain").pipe("a\nb\n").reports(2, "--file");
    group.run(0, "set config").reports(2, "empty");
    group.run(0, "publish config text --remove").reports(2, "--remove");
    group.run(0, "get config").reports(5, "no value");
}
