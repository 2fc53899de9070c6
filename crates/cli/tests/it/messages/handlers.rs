//! Handlers that work, fail, hang and flood.

use super::{Fleet, end, numbers, until};
use crate::process::{SOON, finish, lives};
use serde_json::json;

#[test]
fn handlers_get_the_message_one_at_a_time() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish $(id);x", "`id`\n$HOME\n");
    let script =
        r#"mkdir busy && echo "$ROUNDELAY_ORIGIN $ROUNDELAY_TOPIC $(cat)" >>log && rmdir busy"#;
    assert_eq!(finish(fleet.handle(0, "subscribe --last 2 --count 2", script), "").code, Some(0));
    assert_eq!(fleet.read("log"), "web0 $(id);x `id`\nweb0 $(id);x $HOME\n");
    fleet.refuses("subscribe --exec ./missing.sh", "not an executable file");
    fleet.refuses("subscribe --retries 2", "--exec");
}

#[test]
fn failing_handler_is_repeated_and_then_skipped() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish codes", "7\n0\n");
    let mut subscriber = fleet.handle(0, "subscribe --last 2 --count 2 --retries 1", "exit $(cat)");
    for expected in [json!([1, 7, 1000]), json!([2, 7, null]), json!([1, 0, null])] {
        let run = subscriber.wait_for("handled");
        assert_eq!(json!([run["attempt"], run["code"], run["retry_ms"]]), expected);
    }
    assert_eq!(subscriber.wait_end(SOON).0, Some(1));
}

#[test]
fn hanging_handler_is_killed_with_its_children() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish news x", "");
    let script = "trap '' TERM; sleep 100 & echo $! >child; wait";
    // On a busy machine, the time may be over before the child has started.
    until("a child", || {
        let mut subscriber = fleet.handle(0, "subscribe --last 1 --exec-timeout 300ms", script);
        assert_eq!(subscriber.wait_for("handled")["timed_out"], true);
        !fleet.read("child").is_empty()
    });
    until("the end of the child", || !lives(&fleet.read("child")));
}

#[test]
fn handler_of_a_killed_subscriber_gets_the_whole_message() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish large --file -", &"x".repeat(200_000));
    let _subscriber = fleet.handle(0, "subscribe --last 1", "kill -9 $PPID; wc -c >size");
    until("the handler", || fleet.read("size").ends_with('\n'));
    assert_eq!(fleet.read("size").trim(), "200000");
}

#[test]
fn flood_of_output_leaves_the_events_intact() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish news", &numbers(20));
    let line = "subscribe --last 20 --count 20 --parallel 4";
    let ended = finish(fleet.handle(0, line, "head -c 200000 /dev/zero"), "");
    assert!(ended.stdout.lines().map(|line| line.contains(r#""ok":true"#)).eq([true; 20]));
    assert_eq!(ended.stderr.len(), 4_000_000);
}

#[test]
fn only_unfinished_messages_come_again() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish codes", "1\n0\n0\n");
    let line = "subscribe --as a --last 3 --parallel 2 --retries 100";
    let mut subscriber = fleet.handle(0, line, "exit $(cat)");
    subscriber.read_until("two successes", |it| {
        it.all("handled").iter().filter(|run| run["ok"] == true).count() == 2
    });
    assert_eq!(end(&mut subscriber, "TERM"), Some(0));
    fleet.ok(0, "publish codes 9", "");
    assert_eq!(fleet.ok(0, "subscribe --as a --count 2 --raw", ""), "19\n");
}

#[test]
fn signal_lets_the_running_handler_finish() {
    let fleet = Fleet::new(1, 0);
    fleet.ok(0, "publish news one", "");
    let script = "kill $PPID; sleep 0.2; cat >log";
    assert_eq!(fleet.handle(0, "subscribe --as a --last 1", script).wait_end(SOON).0, Some(0));
    assert_eq!(fleet.read("log"), "one");
    fleet.ok(0, "publish news two", "");
    assert_eq!(fleet.ok(0, "subscribe --as a --count 1 --raw", ""), "two\n");
}
