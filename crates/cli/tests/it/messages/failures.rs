//! A reader skips no message because its handler has failed, unless the user asks for that.

use super::{agents, handle};
use crate::harness::{Group, Process, quoted, secs, wait_until};
use serde_json::Value;

/// Logs each message that it accepts. It refuses `bad` until the file `repaired` exists.
const STORE: &str = r#"text=$(cat); [ "$text" != bad ] || [ -e repaired ] && echo "$text" >>log"#;

/// The commands that write and read each kind of message.
const KINDS: [(&str, &str); 2] =
    [("publish orders", "subscribe orders --since 1h"), ("send", "deliveries --from 1")];

fn with_orders(write: &str, lines: &str) -> Group {
    let group = agents(1, 0);
    group.spawn(0, write).pipe(lines).ok();
    group
}

fn stored(group: &Group) -> String {
    group.dir.read("log").trim().replace('\n', " ")
}

#[track_caller]
fn wait_stored(group: &Group, expected: &str) {
    wait_until(expected, || stored(group) == expected);
}

fn wait_failure(reader: &mut Process) -> Value {
    reader.wait("a failure", |run| run["ok"] == false)
}

fn skip(group: &Group, failure: &Value) {
    group.dir.shell(&format!("touch {}", quoted(failure["skip_file"].as_str().unwrap())));
}

#[test]
fn message_comes_again_until_its_handler_succeeds() {
    for (write, read) in KINDS {
        let group = with_orders(write, "a\nbad\nb\n");
        let mut reader = handle(&group, read, STORE);
        reader.wait("a second failure", |run| run["retry_ms"] == 2000);
        assert_eq!(stored(&group), "a");

        group.dir.write("repaired", "");
        wait_stored(&group, "a bad b");
    }
}

#[test]
fn reader_with_an_end_fails_and_leaves_the_message_unfinished() {
    for (write, read) in KINDS {
        let group = with_orders(write, "a\nbad\nb\n");
        let run = |end| handle(&group, &format!("{read} --as shop {end}"), STORE).finish();
        run("--once").reports(1, "the next start begins with it");
        run("--count 2").reports(1, "the next start begins with it");
        assert_eq!(stored(&group), "a");

        group.dir.write("repaired", "");
        run("--once").ok();
        assert_eq!(stored(&group), "a bad b");
    }
}

#[test]
fn stop_during_a_pause_leaves_the_message_unfinished() {
    for (write, read) in KINDS {
        let group = with_orders(write, "a\nbad\nb\n");
        let mut reader = handle(&group, &format!("{read} --as shop"), STORE);
        wait_failure(&mut reader);
        reader.stop();
        assert_eq!(group.ok(0, &format!("{read} --as shop --once --raw")), "badb\n");
    }
}

/// The reader has the state directory of a systemd service, and the operator has only its log.
#[test]
fn logged_command_skips_exactly_one_message() {
    for (write, read) in KINDS {
        let group = with_orders(write, "bad\na\nbad\nb\n");
        let mut command = group.command(0, &format!("{read} --as shop"));
        command.args(["--", "sh", "-c", STORE]).env_remove("ROUNDELAY_STATE_DIR");
        command.env("STATE_DIRECTORY", group.dir.join("var lib"));
        let mut reader = Process::spawn(&mut command);
        reader.wait_stderr("trying again in 1 s; to skip it, run: ");
        reader.signal("TERM");

        let log = reader.finish().stderr;
        let (_, advice) = log.lines().find_map(|line| line.split_once("run: ")).unwrap();
        let reader = Process::spawn(&mut command);
        reader.wait_stderr(advice);
        group.dir.shell(&format!("cd / && {advice}"));

        reader.wait_stderr("skipped on request");
        reader.wait_stderr("message 3");
        assert_eq!(stored(&group), "a");
        group.dir.write("repaired", "");
        wait_stored(&group, "a bad b");
    }
}

#[test]
fn skip_reaches_a_reader_without_a_name_and_the_next_run_of_once() {
    let group = with_orders("send", "bad\na\n");
    let mut follower = handle(&group, "deliveries --from 1", STORE);
    skip(&group, &wait_failure(&mut follower));
    wait_stored(&group, "a");

    let once = || handle(&group, "deliveries --as shop --once", STORE);
    let mut first = once();
    let failure = wait_failure(&mut first);
    first.expect_exit(1);

    skip(&group, &failure);
    once().expect_exit(0);
    assert_eq!(stored(&group), "a a");
}

#[test]
fn failing_value_holds_up_no_other_topic_and_stays_unfinished() {
    let group = agents(1, 0);
    group.ok(0, "set a bad");
    let mut reader = handle(&group, "subscribe --as app --fifo", STORE);
    wait_failure(&mut reader);

    group.ok(0, "set b value");
    group.ok(0, "publish c message");
    wait_stored(&group, "value message");
    reader.stop();

    group.ok(0, "set d later");
    let once = || handle(&group, "subscribe --as app --once", STORE).finish();
    once().reports(1, "failed for the value of a");
    assert_eq!(stored(&group), "value message later");

    group.dir.write("repaired", "");
    once().ok();
    assert_eq!(stored(&group), "value message later bad");
}

#[test]
fn correction_replaces_a_failing_value_also_among_earlier_ones() {
    let group = agents(1, 0);
    group.ok(0, "set a bad");
    group.ok(0, "set a first");
    let mut reader = handle(&group, "subscribe a --since 1h", STORE);
    reader.wait("a success", |run| run["ok"] == true);

    group.ok(0, "set a bad");
    wait_failure(&mut reader);
    group.ok(0, "set a second");
    wait_stored(&group, "first second");

    group.dir.write("repaired", "");
    group.ok(0, "publish a end");
    wait_stored(&group, "first second end");
}

#[test]
fn earlier_value_is_not_dropped_if_its_text_returns() {
    let group = agents(1, 0);
    for text in ["on", "off", "on"] {
        group.ok(0, &format!("set a {text}"));
    }

    let script = "echo $(cat) >>log; [ -e repaired ] || { touch repaired; exit 1; }";
    let run = |flags| handle(&group, &format!("subscribe a --since 1h {flags}"), script).finish();
    run("--once").reports(1, "failed for the value of a");

    group.dir.shell("rm log repaired");
    run("--once --retries 3 --on-failure stop").ok();
    assert_eq!(stored(&group), "on on off on");
}

#[test]
fn new_messages_get_as_much_time_as_a_slow_retry() {
    let group = agents(1, 0);
    group.ok(0, "set a bad");
    group.ok(0, "set b bad");
    let script = r"text=$(cat); [ $text$ROUNDELAY_ATTEMPT != bad1 ] || exit 1; echo $text >>log
        [ $text != bad ] || { until [ -e go ]; do sleep 0.05; done; sleep 3; exit 1; }";
    let mut reader = handle(&group, "subscribe", script);
    wait_stored(&group, "bad");

    for number in 1..=3 {
        group.ok(0, &format!("publish c {number}"));
    }
    group.dir.write("go", "");
    wait_until("the next retry", || stored(&group).matches("bad").count() > 1);
    assert!(stored(&group).starts_with("bad 1 2 3 bad"), "{}", stored(&group));
    reader.stop();
}

#[test]
fn failing_handler_does_not_hide_the_loss_of_the_agent() {
    let mut group = with_orders("publish orders", "bad\na\n");
    group.ok(0, "set a bad");
    let readers = [
        ("subscribe a", "the value of a"),
        ("subscribe orders --since 1h", "on orders"),
        ("subscribe orders --since 1h --parallel 2", "on orders"),
    ];
    let readers = readers.map(|(line, subject)| {
        let mut reader = handle(&group, line, STORE);
        wait_failure(&mut reader);
        (reader, subject)
    });

    group.kill(&[0]);
    for (mut reader, subject) in readers {
        reader.expect_exit_within(3, secs(120));
        reader.wait_stderr(&format!("{subject}: unfinished"));
    }
}

#[test]
fn only_a_file_of_the_user_or_of_root_skips() {
    let group = with_orders("send", "bad\n");
    let once = || handle(&group, "deliveries --as shop --once", STORE);
    let mut first = once();
    let failure = wait_failure(&mut first);
    first.expect_exit(1);

    let file = failure["skip_file"].as_str().unwrap();
    let word = quoted(file);
    group.dir.shell(&format!("touch own; ln -s \"$PWD/own\" {word}"));
    once().expect_exit(1);

    // Only root can give a file to another user.
    group.dir.shell(&format!("rm {word}; [ $(id -u) != 0 ] || install -o 65534 own {word}"));
    once().expect_exit(1);
}

#[test]
fn skip_file_is_for_one_agent_and_one_change() {
    let group = agents(1, 1);
    group.ok(0, "send bad");
    let file = |at, line| {
        let mut command = group.command(at, line);
        command
            .args(["--output=json", "--", "false"])
            .env("ROUNDELAY_STATE_DIR", group.dir.join("home"));
        wait_failure(&mut Process::spawn(&mut command))["skip_file"].as_str().unwrap().to_owned()
    };

    assert_ne!(file(0, "deliveries --from 1"), file(1, "deliveries --from 1"));
    assert_ne!(file(0, "members --watch"), file(0, "members --watch"));
}

#[test]
fn change_of_a_machine_comes_again_and_holds_up_no_other() {
    let group = agents(1, 1);
    let script = "[ $ROUNDELAY_MEMBER != web1 ] || [ -e repaired ] && echo $ROUNDELAY_MEMBER >>log";
    let _watcher =
        Process::spawn(group.command(0, "members --watch").args(["--", "sh", "-c", script]));
    wait_stored(&group, "web2");

    group.dir.write("repaired", "");
    wait_stored(&group, "web2 web1");
}
