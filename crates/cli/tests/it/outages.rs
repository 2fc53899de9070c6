//! Walks the table "When the agent is away" of `docs/scripts.md`, on a member and on an observer.

use crate::harness::{Dir, Group, Process, SOON, children, is_available, secs, signal, wait_until};
use std::{fs, io::Read, net::TcpListener, thread};

const MEMBER: usize = 2;
const OBSERVER: usize = 3;
const FLAGS: &str = "--data-dir $NAME --durable";

/// One call of each kind, with a part of its output.
const CALLS: [(&str, &str); 9] = [
    ("lock free $LIMIT -- echo mine", "mine"),
    ("send text $LIMIT", ""),
    ("publish other text $LIMIT", ""),
    ("deliveries --from 1 --count 1 $LIMIT", "first"),
    ("subscribe news --last 1 --count 1 $LIMIT", "first"),
    ("deliveries --once $LIMIT", "first"),
    ("subscribe news --once $LIMIT", "first"),
    ("get config $LIMIT", "first"),
    ("locks taken $LIMIT", "held by web1"),
];

/// The other commands that are safe to repeat.
const REPEATED: [(&str, &str); 3] =
    [("top --once", "web"), ("resize", "members"), ("holds", "the group stores")];

/// An agent, and the group around it.
struct Walk {
    group: Group,
    index: usize,
}

#[test]
fn table_holds_on_a_member() {
    Walk::new(MEMBER).run();
}

#[test]
fn table_holds_on_an_observer() {
    Walk::new(OBSERVER).run();
}

/// The agent needs about three seconds to notice that the others are silent.
#[test]
fn answer_right_after_a_partition_may_be_old() {
    let group = Group::listed(3, FLAGS);
    for line in ["locks", "jobs"] {
        group.wait_output(MEMBER, &format!("{line} --output json"), r#""may_be_old":false"#);
    }

    (0..MEMBER).for_each(|index| group[index].signal("STOP"));
    let reads = ["locks", "jobs", "top --once"];
    for mut read in reads.map(|line| group.spawn(MEMBER, &format!("{line} --output json"))) {
        read.wait("an old list", |list| list["may_be_old"] == true);
    }
}

#[test]
fn agent_that_dies_before_its_first_answer_counts_as_absent() {
    let dir = Dir::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let agent = thread::spawn(move || {
        let (mut connection, _) = listener.accept().unwrap();
        drop(listener);

        // The preface, the settings and the first call arrive in quick succession.
        connection.set_read_timeout(Some(secs(1))).unwrap();
        connection.read_to_end(&mut Vec::new()).unwrap_err();
    });

    dir.run(&format!("lock free --agent {address} -- true")).reports(3, "no agent at");
    agent.join().unwrap();
}

impl Walk {
    fn new(index: usize) -> Self {
        let mut group = Group::joined(3, "--durable");
        group.observe(OBSERVER);
        for line in [
            "send first",
            "publish news first",
            "publish config first --retain",
            "lock taken --ttl 1h --detach",
        ] {
            group.ok(0, line);
        }
        Self { group, index }
    }

    fn run(mut self) {
        self.starting();
        self.restarting();
        self.frozen();
        self.killed_during_calls();
        self.without_majority();
        self.gone();
    }

    fn starting(&mut self) {
        self.group.kill(&[self.index]);
        for limit in ["", "--timeout 500ms"] {
            for call in self.start_calls(limit) {
                call.pipe("").reports(3, "no agent at");
            }
        }

        let calls = self.start_calls("--timeout 2m");
        for call in &calls {
            call.wait_stderr("waiting");
        }
        self.start_agent();

        for (call, (_, text)) in calls.into_iter().zip(CALLS) {
            call.pipe("").prints(0, text);
        }
    }

    fn restarting(&mut self) {
        let mut pipes = ["send", "publish log"].map(|line| self.spawn(line));
        let mut readers =
            ["deliveries --from 1", "subscribe log --since 1h"].map(|it| self.spawn(it));
        let mut watcher = self.spawn("locks --watch");
        let mut exchange = |text: &str| {
            for (pipe, reader) in pipes.iter_mut().zip(&mut readers) {
                pipe.say(text);
                pipe.line();
                reader.wait_text(text);
            }
        };
        exchange("before");
        watcher.wait_text("held by web1");

        self.group.remove(self.index).stop();
        self.start_agent();
        exchange("after");
        self.group.ok(0, "lock later --ttl 1h --detach");
        watcher.wait_text("later: held by web1");

        for pipe in pipes {
            pipe.pipe("").ok();
        }
    }

    fn frozen(&mut self) {
        self.group[self.index].signal("STOP");
        let mut calls = self.start_calls("--timeout 2m");
        let impatient = ["send text", "send text --timeout 1s"];
        let [plain, limited] =
            impatient.map(|it| self.spawn(&format!("{it} --unknown-exit-code 9")));

        plain.pipe("").reports(3, "does not respond");
        limited.pipe("").reports(4, "no answer");
        thread::sleep(secs(1));
        assert!(calls.iter_mut().all(Process::is_running));

        self.group[self.index].signal("CONT");
        for (call, (_, text)) in calls.into_iter().zip(CALLS) {
            call.pipe("").prints(0, text);
        }
    }

    fn killed_during_calls(&mut self) {
        let id = self.group.ok(0, "lock reboot --ttl 1h --detach");
        let unlock = format!("unlock reboot {}", id.trim());

        self.group[self.index].signal("STOP");
        let lines = REPEATED.into_iter().chain([(unlock.as_str(), "reboot")]);
        let calls: Vec<_> =
            lines.map(|(line, text)| (self.spawn(&format!("{line} --timeout 2m")), text)).collect();
        thread::sleep(secs(1));

        self.group.kill(&[self.index]);
        for (call, _) in &calls {
            call.wait_stderr("waiting");
        }
        self.start_agent();

        for (call, text) in calls {
            call.pipe("").prints(0, text);
        }
        self.group.ok(0, "lock reboot --timeout 1m -- true");
    }

    fn without_majority(&mut self) {
        let id = self.group.wait_ok(MEMBER, "lock kept --ttl 1h --detach");
        let unlock = format!("unlock kept {}", id.trim());
        self.group.wait_ok(MEMBER, "send ready");
        let mut followers = ["deliveries --from 1", "locks --watch"].map(|line| self.spawn(line));
        for follower in &mut followers {
            follower.line();
        }

        let mut script = self.spawn("locks --watch --output json");
        script.wait("a current list", |list| list["may_be_old"] == false);

        self.group.kill(&[0, 1]);
        script.wait("an old list", |list| list["may_be_old"] == true);
        for follower in &followers {
            follower.wait_stderr("cannot reach a majority");
        }

        self.spawn("locks taken").pipe("").prints(1, "held by web1").reports(1, "out of date");
        self.spawn("deliveries --once").pipe("").prints(0, "first").reports(0, "out of date");
        self.spawn("lock free --timeout 1s -- true").pipe("").reports(3, "majority");
        self.spawn("publish config still --retain --local").pipe("").ok();
        self.spawn("get config --local").pipe("").prints(0, "still").reports(0, "out of date");
        self.spawn("get unknown --local").pipe("").reports(1, "out of date");

        for line in ["get config", "set config never"] {
            self.spawn(&format!("{line} --timeout 1s")).pipe("").reports(4, "no answer");
        }

        self.spawn(&format!("{unlock} --timeout 1s")).pipe("").reports(3, "majority");

        let releaser = self.spawn(&format!("{unlock} --timeout 2m"));
        releaser.wait_stderr("trying again");
        let sender = self.spawn("send late");
        let mut stopped = self.spawn("send stopped --unknown-exit-code 9");
        stopped.wait_stderr("majority");
        stopped.signal("TERM");
        stopped.expect_exit(9);

        sender.wait_stderr("majority");
        (0..2).for_each(|index| _ = self.group.start(index, FLAGS));
        sender.pipe("").ok();
        releaser.pipe("").ok();
        for follower in &followers {
            follower.wait_stderr("up to date");
        }
    }

    fn gone(&mut self) {
        let mut follower = self.spawn("deliveries --from 1");
        let mut named = self.spawn("deliveries --from 1 --as patient");
        let mut pipe = self.spawn("send --unknown-exit-code 9");
        pipe.say("sent");
        for call in [&mut follower, &mut named, &mut pipe] {
            call.line();
        }

        self.group.kill(&[self.index]);
        follower.wait_stderr("lost the agent");
        thread::sleep(secs(1));
        pipe.say("not sent");

        // It allows the agent 30 s for a restart.
        follower.expect_exit_within(3, secs(30) + SOON);
        pipe.finish().reports(3, "line 2");
        assert!(named.is_running());
    }

    fn start_agent(&mut self) {
        if self.index == OBSERVER {
            self.group.observe(OBSERVER);
        } else {
            self.group.start(MEMBER, FLAGS).wait_for("ready");
        }
    }

    fn start_calls(&self, limit: &str) -> Vec<Process> {
        CALLS
            .iter()
            .map(|(line, _)| self.spawn(&line.replace(" $LIMIT", format!(" {limit}").trim_end())))
            .collect()
    }

    fn spawn(&self, line: &str) -> Process {
        self.group.spawn(self.index, line)
    }
}

#[test]
fn reader_notices_a_restored_group_on_a_member() {
    notice_a_restored_group(0);
}

#[test]
fn reader_notices_a_restored_group_on_an_observer() {
    notice_a_restored_group(1);
}

fn notice_a_restored_group(index: usize) {
    let mut group = Group::new(2);
    group.join(0, FLAGS);
    group.observe(1);
    let restart = |group: &mut Group, script: &str| {
        group.remove(0).stop();
        group.dir.shell(script);
        group.start(0, FLAGS).wait_for("view");
    };

    group.ok(0, "send kept");
    restart(&mut group, "cp -a web1 backup");
    group.spawn(0, "send").pipe("lost\nlost\n").ok();
    assert_eq!(group.ok(index, "deliveries --as app --from 1 --count 3").lines().count(), 3);

    restart(&mut group, "rm -r web1 && cp -a backup web1");
    wait_until("the restored order", || {
        let history = group.run(index, "deliveries --once").stdout;
        history.contains("kept") && !history.contains("lost")
    });
    group.run(index, "deliveries --as app --once").reports(1, "the agent has only 1 messages");

    // The new order grows beyond the place of the reader.
    let mut follower = group.spawn(index, "deliveries --as app");
    follower.wait_stderr("restored from a backup");
    group.spawn(0, "send").pipe("new\nnew\nnew\n").ok();
    assert_eq!(follower.finish().reports(1, "position 3 is not the one").stdout, "");

    let place = format!("state/subscriptions/{}/app.json", Group::name(index));
    fs::remove_file(group.dir.join(&place)).unwrap();
    assert_eq!(group.ok(index, "deliveries --as app --from 2 --count 3").matches("new").count(), 3);
}

#[test]
fn observer_does_not_splice_a_restored_order() {
    let mut group = Group::new(2);
    group.join(0, FLAGS);
    group.observe(1);
    group.ok(0, "send kept");
    group.remove(0).stop();
    group.dir.shell("cp -a web1 backup");

    group.start(0, FLAGS).wait_for("view");
    group.ok(0, "send lost");
    group.wait_output(1, "deliveries --once", "lost");

    group[1].signal("STOP");
    group.remove(0).stop();
    group.dir.shell("rm -r web1 && cp -a backup web1");
    group.start(0, FLAGS).wait_for("view");
    group.spawn(0, "send").pipe("a\nb\n").ok();

    group[1].signal("CONT");
    group.wait_output(1, "deliveries --once --raw", "keptab");
}

#[test]
fn interrupted_reader_with_an_end_fails() {
    let group = Group::new(1);
    let mut reader = group.spawn(0, "subscribe news --as a --count 1");
    reader.wait_stderr("waiting");

    reader.signal("TERM");
    reader.finish().reports(1, "stopped before its last message");
}

#[test]
fn first_process_reaps_orphans_and_ends_on_sigterm() {
    const UNSHARE: &str = "unshare --map-root-user --pid --kill-child";
    if !is_available("process namespaces", &format!("{UNSHARE} true")) {
        return;
    }

    let group = Group::joined(1, "");
    group.ok(0, "publish news x");
    let start = |line: &str, arguments: &[&str]| {
        let mut command = group.dir.command("sh", "");
        let script = format!(r#"exec {UNSHARE} "$0" {line} --agent {} "$@""#, group.address(0));
        Process::spawn(command.args(["-c", &script]).arg(&group.program).args(arguments))
    };

    let script = "(sleep 0.2; echo orphan) &";
    let mut handling = start("subscribe --last 1 --exec sh --arg -c", &["--arg", script]);
    handling.wait_text("orphan");
    let first = handling.child();
    wait_until("the end of the orphan", || children(&first).len() == 1);
    signal(&first, "TERM");
    handling.expect_exit(0);

    for line in ["subscribe --last 1", "members --watch"] {
        let mut command = start(line, &[]);
        command.line();
        signal(&command.child(), "TERM");
        command.expect_exit(128 + 15);
    }
}
