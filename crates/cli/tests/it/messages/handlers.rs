//! Handlers that work, fail, hang and flood.

use super::{agents, handle, numbers};
use crate::harness::{Group, assert_within, is_alive, secs, wait_until};
use serde_json::json;
use std::time::Instant;

/// Makes a handler wait until its subscriber has a second child.
const AWAIT_WITNESS: &str =
    "until [ $(wc -w </proc/$PPID/task/$PPID/children) -gt 1 ]; do sleep 0.05; done";

/// Starts a handler, and runs some commands while it is busy with its first message. Returns what it has got in all.
fn handled_while_busy(group: &Group, line: &str, commands: &[&str]) -> String {
    let script = r#"echo "$(cat)$ROUNDELAY_REMOVED" >>log; until [ -e go ]; do sleep 0.05; done"#;
    let subscriber = handle(group, line, script);
    wait_until("the first run", || !group.dir.read("log").is_empty());

    for command in commands {
        group.ok(0, command);
    }
    group.dir.write("go", "");
    subscriber.pipe("").ok();
    group.dir.read("log").trim().replace('\n', " ")
}

#[test]
fn busy_handler_skips_replaced_values_but_no_messages() {
    let group = agents(1, 0);
    group.ok(0, "set a first");

    let commands = ["set a old", "publish a plain", "publish a --remove", "set a current"];
    let line = "subscribe a --as app --count 3";
    assert_eq!(handled_while_busy(&group, line, &commands), "first plain current");
}

#[test]
fn busy_handler_gets_its_history_and_then_the_current_state() {
    let group = agents(1, 0);
    for text in ["x", "y", "z"] {
        group.ok(0, &format!("set a {text}"));
    }

    let commands = ["set a old", "publish a --remove"];
    assert_eq!(
        handled_while_busy(&group, "subscribe a --since 1h --count 4", &commands),
        "x y z 1"
    );
}

#[test]
fn once_applies_a_value_that_was_set_after_its_start() {
    let group = agents(1, 0);
    group.ok(0, "set a first");
    group.ok(0, "set b old");

    let line = "subscribe --as app --once";
    assert_eq!(handled_while_busy(&group, line, &["set b current"]), "first current");
    assert_eq!(group.ok(0, line), "");
}

#[test]
fn handlers_run_one_at_a_time() {
    let group = agents(1, 0);
    group.spawn(0, "publish $(id);x").pipe("`id`\n$HOME\n").ok();
    let script =
        r#"mkdir busy && echo "$ROUNDELAY_ORIGIN $ROUNDELAY_TOPIC $(cat)" >>log && rmdir busy"#;
    handle(&group, "subscribe --last 2 --count 2", script).expect_exit(0);
    assert_eq!(group.dir.read("log"), "web1 $(id);x `id`\nweb1 $(id);x $HOME\n");
    group.run(0, "subscribe --exec ./missing.sh").reports(2, "not an executable file");
    group.run(0, "subscribe --retries 2").reports(2, "--exec");
}

#[test]
fn command_after_the_separator_is_the_handler() {
    let group = agents(1, 0);
    group.ok(0, "publish news one");
    group.ok(0, "send two");
    group.dir.shell("printf '#!/bin/sh\\necho $(cat) \"$@\"\\n' >show; chmod +x show");

    assert_eq!(group.ok(0, "subscribe news --once -- ./show a --once"), "one a --once\n");
    assert_eq!(group.ok(0, "subscribe --once -- ./show"), "one\n");
    assert_eq!(group.ok(0, "deliveries --once -- cat"), "two\n");
    assert_eq!(group.ok(0, "subscribe --once --raw -- news"), "one\n");

    group.run(0, "subscribe news --once -- show").reports(2, "news --exec ./show`");
    group.run(0, "subscribe news --once -- other").prints(0, "one").reports(0, "as a topic");
    group.run(0, "deliveries --raw -- ./show").reports(2, "cannot be used with");
    group.run(0, "members -- ./show").reports(2, "--watch");

    for reader in ["deliveries --once", "members --watch"] {
        group.run(0, &format!("{reader} --arg --dry-run -- ./show")).reports(2, "--arg");
    }
    assert_eq!(group.ok(0, "subscribe news --once --exec-timeout 10m -- cat"), "one\n");
}

#[test]
fn handler_that_cannot_run_is_no_topic() {
    let group = agents(1, 0);
    group.dir.shell("mkdir bin; touch reload.sh bin/reload.sh");

    for (words, handler) in [
        ("reload.sh", "./reload.sh"),
        ("bin/reload.sh", "bin/reload.sh"),
        ("missing-server -s reload", "missing-server --arg -s --arg reload"),
    ] {
        let line = format!("subscribe config --once -- {words}");
        group.run(0, &line).reports(2, &format!("config --exec {handler}`"));
    }
}

#[test]
fn failing_handler_is_retried() {
    let group = agents(1, 0);
    group.spawn(0, "publish codes").pipe("7\n0\n").ok();
    let mut subscriber = handle(&group, "subscribe --last 2 --count 2 --retries 1", "exit $(cat)");
    for expected in [json!([1, 7, 1000]), json!([2, 7, null]), json!([1, 0, null])] {
        let run = subscriber.wait_for("handled");
        assert_eq!(json!([run["attempt"], run["code"], run["retry_ms"]]), expected);
    }
    subscriber.expect_exit(1);
}

#[test]
fn new_value_ends_the_pause_of_the_one_that_it_replaces() {
    let group = agents(1, 0);
    group.ok(0, "set config 7");
    let mut subscriber = handle(&group, "subscribe config --count 1 --retries 9", "exit $(cat)");
    subscriber.wait("a long pause", |run| run["retry_ms"] == 8000);

    let began = Instant::now();
    group.ok(0, "set config 0");
    assert_eq!(subscriber.wait_for("handled")["ok"], true);
    assert_within("the correction", began.elapsed(), secs(7));
}

#[test]
fn hanging_handler_is_killed() {
    let group = agents(1, 0);
    group.ok(0, "publish news x");
    let script = "trap '' TERM; sleep 100 & echo $! >child; wait";
    // On a busy machine, the time may be over before the child has started.
    wait_until("a child", || {
        let mut subscriber = handle(&group, "subscribe --last 1 --exec-timeout 300ms", script);
        assert_eq!(subscriber.wait_for("handled")["timed_out"], true);
        !group.dir.read("child").is_empty()
    });
    wait_until("the end of the child", || !is_alive(&group.dir.read("child")));
}

#[test]
fn child_of_a_hanging_handler_gets_time_to_end() {
    let group = agents(1, 0);
    group.ok(0, "publish news x");
    let script =
        "(trap 'sleep 0.1; echo yes >cleaned; exit' TERM; while :; do sleep 0.05; done) & wait";
    // On a busy machine, the time may be over before the child has started.
    wait_until("the cleanup", || {
        handle(&group, "subscribe --last 1 --exec-timeout 300ms", script).wait_for("handled");
        !group.dir.read("cleaned").is_empty()
    });
}

#[test]
fn orphaned_handler_gets_whole_message() {
    let group = agents(1, 0);
    group.spawn(0, "publish large --file -").pipe(&"x".repeat(200_000)).ok();
    let _subscriber = handle(&group, "subscribe --last 1", "kill -9 $PPID; wc -c >size");
    wait_until("the handler", || group.dir.read("size").ends_with('\n'));
    assert_eq!(group.dir.read("size").trim(), "200000");
}

#[test]
fn handler_output_keeps_events_intact() {
    let group = agents(1, 0);
    group.spawn(0, "publish news").pipe(&numbers(20)).ok();
    let line = "subscribe --last 20 --count 20 --parallel 4";
    let ended = handle(&group, line, "head -c 200000 /dev/zero").finish();
    assert!(ended.stdout.lines().map(|line| line.contains(r#""ok":true"#)).eq([true; 20]));
    assert_eq!(ended.stderr.len(), 4_000_000);
}

#[test]
fn only_unfinished_messages_come_again() {
    let group = agents(1, 0);
    group.spawn(0, "publish codes").pipe("1\n0\n0\n").ok();
    let line = "subscribe --as a --last 3 --parallel 2 --retries 100";
    let mut subscriber = handle(&group, line, "exit $(cat)");
    subscriber.read_until("two successes", |it| {
        it.all("handled").iter().filter(|run| run["ok"] == true).count() == 2
    });
    subscriber.stop();
    group.ok(0, "publish codes 9");
    assert_eq!(group.ok(0, "subscribe --as a --count 2 --raw"), "19\n");
}

#[test]
fn signal_lets_handler_finish() {
    let group = agents(1, 0);
    group.ok(0, "publish news one");
    let script = "kill $PPID; sleep 0.2; cat >log";
    handle(&group, "subscribe --as a --last 1", script).expect_exit(0);
    assert_eq!(group.dir.read("log"), "one");
    group.ok(0, "publish news two");
    assert_eq!(group.ok(0, "subscribe --as a --count 1 --raw"), "two\n");
}

#[test]
fn interrupted_handler_has_not_finished() {
    let group = agents(1, 0);
    group.ok(0, "publish news one");

    // A service manager signals all processes.
    let script = format!("trap 'exit 0' TERM; {AWAIT_WITNESS}; kill $PPID; sleep 0.5; kill 0");
    let ended = handle(&group, "subscribe --as a --last 1", &script).finish();
    ended.prints(0, r#""ok":false"#).reports(0, "comes again");

    // A handler may signal its own group while the subscriber goes on.
    handle(&group, "subscribe --as a --count 1", "trap '' TERM; kill 0; cat >log").expect_exit(0);
    assert_eq!(group.dir.read("log"), "one");
}

#[test]
fn next_subscriber_waits_for_orphaned_handlers() {
    let group = agents(1, 0);
    group.ok(0, "publish news one");

    let work = "until [ -e go ]; do sleep 0.05; done; echo old >>log";
    let script = format!("{AWAIT_WITNESS}; kill -9 $PPID; {work}");
    let mut killed = handle(&group, "subscribe --as a --last 1 --exec-timeout 1m", &script);
    assert_eq!(killed.exit_code(), None);

    // A service that a handler has started blocks nothing.
    let mut next = handle(&group, "subscribe --as a --count 1", "echo new >>log; sleep 5 &");
    next.wait_stderr("waiting for the handlers");
    group.dir.write("go", "");
    next.expect_exit(0);
    assert_eq!(group.dir.read("log"), "old\nnew\n");

    group.ok(0, "publish news two");
    let ended = handle(&group, "subscribe --as a --count 1", "true").finish();
    assert!(ended.code == Some(0) && !ended.stderr.contains("waiting"), "{ended:?}");
}

#[test]
fn orphaned_handler_keeps_its_time_limit() {
    let group = agents(1, 0);
    group.ok(0, "publish news one");

    let line = "subscribe --as a --last 1 --count 1 --exec-timeout 2s";
    let script = format!("trap '' TERM; {AWAIT_WITNESS}; kill -9 $PPID; sleep 100");
    handle(&group, line, &script).exit_code();
    handle(&group, line, "true").expect_exit(0);
}

#[test]
fn failed_message_can_stop_the_subscriber() {
    let group = agents(1, 0);
    group.spawn(0, "send").pipe("0\n7\n0\n").ok();

    let line = "deliveries --as a --from 1 --on-failure stop";
    handle(&group, line, "exit $(cat)").finish().reports(1, "failed for message 2");
    assert_eq!(group.ok(0, "deliveries --as a --once --raw"), "70\n");
}
