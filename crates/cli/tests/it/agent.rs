//! Agents and the commands that use them, as real processes.

use crate::harness::{
    Dir, Group, PROGRAM, Process, all_exit, all_join, assert_contains, is_alive, json_lines, ms,
    retry, secs, signal, wait_until,
};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::PermissionsExt, path::Path, thread, time::Instant};

const HELD: &str = "cannot acquire the lock nightly: held by web1 for ";

/// Starts three agents with data directories.
fn agents(lease: &str) -> Group {
    let mut group = Group::new(3);
    group.list(3);
    // Local programs can connect to 127.0.0.1 even if the agent listens on another address for its
    // peers.
    let list = group.dir.read("machines.txt").replace("web3 127.0.0.1", "web3 127.0.0.2");
    group.dir.write("machines.txt", list);
    (0..3).for_each(|at| _ = group.start_listed(at, &format!("--lease {lease} --data-dir $NAME")));
    all_join(group.nodes.values_mut());
    group
}

/// Ends one agent with `leave` and the others with a signal.
fn leave(mut group: Group) {
    group.ok(0, "leave");
    let mut first = group.remove(0);
    group.stop();
    all_exit([&mut first]);
}

#[test]
fn commands_exclude_each_other() {
    // Ten commands that start at once can delay the renewals on a busy machine. With an even longer lease, the removal
    // of a stalled member would block the lock for the rest of the test.
    let group = agents("20s");
    group.dir.write("counter", "0\n");
    // Without the lock, some of these would read the same number.
    let script = "n=$(cat counter); sleep 0.02; echo $((n + 1)) > counter; echo $ROUNDELAY_FENCE";
    let line = format!("lock nightly -- sh -c {script}");
    let commands: Vec<Process> = (0..10).map(|number| group.spawn(number % 3, &line)).collect();
    let mut fences: Vec<String> = commands.into_iter().map(|it| it.pipe("").ok()).collect();
    assert_eq!(group.dir.read("counter"), "10\n");
    fences.sort();
    fences.dedup();
    assert_eq!(fences.len(), 10, "a fencing token was granted twice: {fences:?}");
    leave(group);
}

/// Reads the process id that a command prints, and waits until that process has been reaped.
fn wait_command_exit(lock: &mut Process) {
    let process = Path::new("/proc").join(lock.line());
    wait_until("the exit of the command", || !process.exists());
}

/// The same rule as flock(1), including its `--close`.
#[test]
fn lock_covers_background_processes() {
    let group = agents("5s");
    let wait_go = "while [ -e machines.txt ] && ! rm go 2>/dev/null; do sleep 0.02; done";
    let script = format!("({wait_go}; echo late) & echo $$");
    for (flag, other) in [("", "--try"), ("--close", "--timeout 1m")] {
        let mut command = group.spawn(0, &format!("lock nightly {flag} -- sh -c {script}"));
        wait_command_exit(&mut command);
        let code = if flag == "--close" { 0 } else { 75 };
        group.spawn(1, &format!("lock nightly {other} -- true")).expect_exit(code);
        // This signal is meant for the command alone.
        command.signal("USR1");
        group.dir.write("go", "");
        assert_eq!(command.finish().ok(), "late\n");
    }
    // A client that requests an exit does not wait for it, but the lock stays taken until the
    // command has exited.
    let slow =
        format!("trap '{wait_go}; echo gone; exit' TERM; echo $$; while :; do sleep 0.1; done");
    let mut command = group.spawn(0, &format!("lock nightly -- sh -c ({slow}) &"));
    wait_command_exit(&mut command);
    // The same signals as `timeout`.
    command.signal("TERM");
    command.signal("TERM");
    thread::sleep(ms(200));
    group.spawn(1, "lock nightly --try -- true").expect_exit(75);
    group.dir.write("go", "");
    assert_eq!(command.finish().ok(), "gone\n");
    leave(group);
}

#[test]
fn missing_interpreter_is_told_from_a_missing_program() {
    let mut group = Group::joined(1, "");
    group.dir.shell(r"mkdir bin; printf '#!/bin/sh\r\n' >bin/backup; chmod +x bin/backup");
    let bin = group.dir.join("bin");

    for (program, path, is_there) in [
        ("bin/backup", None, true),
        ("backup", Some(&bin), true),
        ("bin/restore", None, false),
        ("restore", Some(&bin), false),
        ("backup", None, false),
    ] {
        let mut lock = group.command(0, &format!("lock nightly -- {program}"));
        lock.env_remove("PATH").envs(path.map(|path| ("PATH", path)));

        let ended = Process::spawn(&mut lock).pipe("").reports(127, "No such file or directory");
        assert_eq!(ended.stderr.contains("its #! line"), is_there, "{}", ended.stderr);
    }
    group.stop();
}

#[test]
fn exit_code_is_passed_on() {
    let group = agents("5s");
    for (command, code) in [
        ("sh -c exit 0", Some(0)),
        ("sh -c exit 7", Some(7)),
        ("sh -c kill -TERM $$", Some(143)),
        // An interrupted command has no exit code, so that shells end their loops, too. (The
        // environment of the tests may ignore SIGINT, which children inherit.)
        ("env --default-signal=INT sh -c kill -INT $$", None),
        ("no-such-command", Some(127)),
    ] {
        let mut lock = group.spawn(0, &format!("lock nightly -- {command}"));
        assert_eq!(lock.exit_code(), code, "{command}");
    }

    // A lock that is held through one agent is taken at all of them, and each names the holder.
    let mut holder = group.spawn(0, "lock nightly -- sh -c echo $ROUNDELAY_LOCK; read line");
    assert_eq!(holder.line(), "nightly");
    for index in 0..3 {
        for flag in ["--try", "--timeout 50ms"] {
            group.wait_report(index, &format!("lock nightly {flag} -- true"), 75, HELD);
        }
        let locks = retry("the answers of all members", || {
            Some(group.json(index, "locks")).filter(|locks| locks["silent"].is_null())
        });
        assert!(
            locks["locks"][0]["at"] == "web1" && locks["locks"][0]["fence"].is_u64(),
            "{locks}"
        );
    }
    group.spawn(1, "lock nightly --try --conflict-exit-code 9 -- true").expect_exit(9);
    // After the release, the lock is free at once at every agent.
    holder.release();
    group.ok(0, "lock nightly --try -- true");
    group.ok(1, "lock nightly --try -- true");
    leave(group);
}

/// Expects this exit code, and returns the JSON events among the errors of a command.
fn stderr_events<const N: usize>(mut command: Process, code: i32) -> [Value; N] {
    let stderr = command.finish().reports(code, "").stderr;
    json_lines(&stderr.replace("(its own)\n", "")).try_into().unwrap()
}

#[test]
fn lock_events_go_to_stderr() {
    let group = agents("5s");
    let script = "echo $ROUNDELAY_FENCE; echo '(its own)' >&2; exit 7";
    let mut command = group.spawn(0, &format!("lock nightly --output json -- sh -c {script}"));
    let fence: u64 = command.line().parse().unwrap();
    let [acquired, released] = stderr_events(command, 7);
    assert!(acquired["event"] == "acquired" && acquired["waited_ms"].is_f64(), "{acquired}");
    assert_eq!(acquired["fence"], fence);
    assert_eq!(
        released,
        json!({"event": "released", "lock": "nightly", "fence": fence, "fence_text": fence.to_string()})
    );

    let holder = group.hold(0, "nightly --output json");
    let errors = group.wait_report(1, "lock nightly --output json --try -- true", 75, HELD);
    let [error] = json_lines(&errors).try_into().unwrap();
    assert!(error["message"].as_str().unwrap().starts_with(HELD), "{error}");
    let [_, error, _] = stderr_events(group.spawn(0, "lock other --output json -- no-such"), 127);
    assert!(error["message"].as_str().unwrap().starts_with("cannot run no-such: "), "{error}");
    group.ok(0, "leave");
    let [_, lost] = stderr_events(holder, 76);
    assert_eq!([&lost["event"], &lost["reason"]], ["lost", "the agent is leaving its group"]);
}

#[test]
fn shared_lock_excludes_writers() {
    let group = agents("5s");
    let readers = [0, 1, 1].map(|index| group.hold(index, "nightly --shared"));
    let mut writer = group.enqueue(2, 1, "nightly -- echo alone");
    // The agent of the writer has the token and knows all requests.
    for part in ["nightly: shared by ", "web1 (fencing token ", "web2 (fencing token "] {
        group.wait_output(2, "locks", part);
    }
    // Later readers wait for the writer, and fail if they do not wait.
    group.spawn(0, "lock nightly --shared --try -- true").expect_exit(75);
    for mut reader in readers {
        assert!(writer.is_running(), "the writer ran beside a reader");
        reader.release();
    }
    assert_eq!(writer.finish().ok(), "alone\n");
    leave(group);
}

#[test]
fn nested_request_is_reported() {
    let group = agents("5s");
    let line = format!("lock nightly -- '{PROGRAM}' lock nightly --timeout 2500ms -- true");
    group.run(0, &line).reports(75, "the command that started this one holds the same lock");
    leave(group);
}

#[test]
fn permits_limit_concurrency() {
    let group = agents("5s");
    let lock = "lock gpu --permits 2 -- sh -c echo $ROUNDELAY_SLOT; read line";
    let (mut one, mut other) = (group.spawn(0, lock), group.spawn(1, lock));
    let slots = [one.line(), other.line()];
    assert!(slots == ["0", "1"] || slots == ["1", "0"], "{slots:?}");
    (0..3).for_each(|at| group.spawn(at, "lock gpu --permits 2 --try -- true").expect_exit(75));
    let mut next = group.spawn(2, lock);
    other.release();
    assert_eq!(next.line(), slots[1]);

    assert_eq!(group.json(2, "locks")["locks"][0]["permits"], 2);
    // Inconsistent requests fail, because they would wait forever.
    for (flags, reason) in [("--permits 3", "not with 3 permits"), ("", "not exclusively")] {
        let ended = group.run(1, &format!("lock gpu {flags} -- true"));
        ended.reports(2, "others use this lock with 2 permits").reports(2, reason);
    }
    one.release();
    next.release();
    leave(group);
}

#[test]
fn signal_reaches_command() {
    let group = agents("5s");
    let start = |script: &str| group.spawn(1, &format!("lock nightly -- sh -c {script}"));
    let mut command = start("trap 'exit 9' TERM; echo; while :; do sleep 0.01; done");
    command.line();
    command.signal("TERM");
    command.expect_exit(9);

    // The signal reaches all descendants of the command as well.
    let mut command = start("sleep 1000 & echo $!; wait");
    let descendant = command.line();
    command.signal("TERM");
    command.expect_exit(143);
    wait_until("the end of the descendant", || !is_alive(&descendant));

    // A signal that is ignored on purpose, as with `nohup`, stays ignored.
    let inner = "sh -c 'kill -HUP $$; echo alive; read line'";
    let mut command = start(&format!("trap '' HUP; exec '{PROGRAM}' lock other -- {inner}"));
    assert_eq!(command.line(), "alive");
    command.signal("HUP");
    command.release();
    leave(group);
}

/// A client that was stopped while it waited, and continues after the lock is lost, starts nothing.
#[test]
fn lost_lock_prevents_start() {
    let mut group = agents("3s");
    let mut holder = group.hold(0, "nightly");
    let mut next = group.enqueue(0, 1, "nightly --timeout 10s -- echo started");
    next.signal("STOP");
    // A running client would release the lock for others.
    signal(&next.child(), "STOP");
    holder.release();
    wait_until("the grant", || {
        let lock = &group.json(0, "locks")["locks"][0];
        lock["waiting"] == 0 && !lock["fence"].is_null()
    });
    group.kill(&[0]);
    // The others get the lock only when the client can no longer hold it.
    group.ok(1, "lock nightly -- true");
    next.signal("CONT");
    // The code is 3 if the client noticed the exit of the agent before it read the grant.
    let ended = next.finish();
    assert!(matches!(ended.code, Some(76 | 3)) && ended.stdout.is_empty(), "{ended:?}");
    assert_contains(&ended.stderr, "the command was not run");
}

#[test]
fn killed_client_ends_its_command() {
    // The next client must not wait for the lease.
    let group = agents("1h");
    let mut holder = group.spawn(0, "lock nightly -- sh -c echo $$; exec sleep 1000");
    let command = holder.line();
    let mut next = group.enqueue(1, 1, "nightly -- echo mine");
    assert!(is_alive(&command) && next.is_running());

    holder.kill();
    next.line();
    assert!(!is_alive(&command), "the command runs without the lock");
    next.expect_exit(0);

    // Background processes of the command keep the lock while they run.
    let mut holder = group.spawn(0, "lock nightly -- sh -c sleep 2 & echo $!; wait");
    let background = holder.line();
    holder.kill();
    group.spawn(2, "lock nightly -- echo mine").line();
    assert!(!is_alive(&background), "two commands have the lock");
    leave(group);
}

#[test]
fn command_ends_when_agent_dies() {
    end_agent_of_holder("KILL", "the agent has stopped");
    end_agent_of_holder("STOP", "did not renew it");
}

/// Sends a signal to the agent of a command, and checks that the command ends before the next one starts.
fn end_agent_of_holder(signal: &str, reason: &str) {
    let group = agents("3s");
    // Neither the command nor its children exit after SIGTERM.
    let beat = "while :; do date +%s%N >> beat; sleep 0.005; done";
    let script =
        format!("trap '' TERM; date +%s%N > beat; ({beat}) & echo $ROUNDELAY_FENCE; {beat}");
    let mut holder = group.spawn(0, &format!("lock nightly -- sh -c {script}"));
    let fence: u64 = holder.line().parse().unwrap();
    let mut next = group.enqueue(1, 1, "nightly -- sh -c date +%s%N; echo $ROUNDELAY_FENCE");
    group[0].signal(signal);

    holder.finish().reports(76, "lost the lock nightly").reports(76, reason);
    let [next_start, next_fence]: [u64; 2] = [(); 2].map(|()| next.line().parse().unwrap());
    assert!(next_fence > fence, "{signal}: {next_fence} after {fence}");
    let last_beat: u64 = group.dir.read("beat").lines().last().unwrap().parse().unwrap();
    assert!(last_beat < next_start, "{signal}: the commands overlap");
}

#[test]
fn leaving_agent_waits_for_commands() {
    let mut group = agents("1h");
    let script = "trap 'echo over; exit 0' TERM; echo; while :; do sleep 0.01; done";
    let mut holder = group.spawn(0, &format!("lock nightly -- sh -c {script}"));
    holder.line();
    group.ok(0, "leave");
    holder.finish().prints(76, "over");
    all_exit([&mut group[0]]);
    // No lease has to expire first.
    group.ok(1, "lock nightly -- true");
}

#[test]
fn stopped_client_keeps_its_lock() {
    let mut group = agents("5s");
    let mut holder = group.hold(0, "nightly");
    let mut next = group.enqueue(1, 1, "nightly -- echo mine");
    // A running front would continue its keeper.
    holder.signal("STOP");
    signal(&holder.child(), "STOP");
    let since = Instant::now();
    group[0].stop();
    // The client cannot resume its hold, whose last deadline is more than a lease away.
    let took = next.timed_line().0 - since;
    assert!(took > secs(3), "the lock was free after {took:?}");
    holder.signal("CONT");
    holder.expect_exit(76);
}

#[test]
fn force_recovers_the_group() {
    let mut group = agents("3s");
    group.spawn(0, "force --dead web2,web3").expect_exit(1);
    group.kill(&[1, 2]);
    assert_eq!(group[0].first("quorum")["state"], "lost");
    let status = group.run(0, "status").stdout;
    let line = status.lines().find(|line| line.starts_with("unreachable: web2 (for "));
    let line = line.unwrap_or_default();
    assert!(line.contains("s), web3 (") && line.contains("no majority"), "{status}");
    group.ok(0, "force --dead web2,web3");
    let forced = group.fence(0, "nightly");
    assert!(forced > 1 << 40);
    group.join(1, "--lease 3s --data-dir empty");
    assert!(group.fence(1, "nightly") > forced);
    group.ok(0, "leave");
}

/// The texts of the rumors about a topic that a subscriber has printed.
fn texts<'a>(subscriber: &'a Process, topic: &str) -> Vec<&'a str> {
    let rumors = subscriber.all("rumor").into_iter().filter(|rumor| rumor["topic"] == topic);
    rumors.map(|rumor| rumor["text"].as_str().unwrap()).collect()
}

#[test]
fn rumors_and_ordered_messages() {
    let group = agents("5s");
    let listen = |line: &str| group.spawn(1, &format!("{line} --output json"));
    let mut order = listen("deliveries --from 1");
    let [mut news, mut all, mut fifo] = ["news", "", "--fifo"].map(|it| group.subscribe(1, it, 0));
    assert_eq!(group.spawn(2, "publish weather").pipe("sun\n\nrain\n").ok().lines().count(), 3);
    group.ok(2, "publish news over");
    all.read_until("the weather", |all| {
        ["sun", "", "rain"].iter().all(|text| texts(all, "weather").contains(text))
    });
    assert_eq!(texts(&all, "weather").len(), 3);
    news.find_message("over");
    assert!(texts(&news, "weather").is_empty());
    fifo.read_until("the weather in order", |fifo| texts(fifo, "weather") == ["sun", "", "rain"]);
    group.run(0, "publish 'two\nlines' x").reports(2, "a topic must have 1 to 255 bytes");

    for (index, text) in ["a", "b", "c"].into_iter().enumerate() {
        assert_eq!(group.ok(index, &format!("send {text}")), format!("{}\n", index + 1));
        let delivered = order.wait_for("delivered");
        assert_eq!([&delivered["text"], &delivered["sender"]], [text, &Group::name(index)]);
    }
    assert_eq!(listen("deliveries --from 3").wait_for("delivered")["text"], "c");
    let history = json_lines(&group.ok(1, "deliveries --once --output json"));
    assert!(history.iter().map(|message| &message["text"]).eq(["a", "b", "c"]), "{history:?}");
    assert_eq!(group.ok(1, "deliveries --once --from 4"), "");

    let members = group.ok(2, "members");
    assert!(members.starts_with("view 1\nweb1 is up, member, at 127.0.0.1:"), "{members}");
    let status = group.json(2, "status");
    assert!(status["node"] == "web3" && status["position"] == 3, "{status}");
    leave(group);
}

/// On request, the publisher learns how many nodes have the message, and which ones lack it.
#[test]
fn publish_waits_for_receivers() {
    let group = agents("5s");
    let publish = |flags: &str, code: i32| {
        let ended = group.run(0, &format!("publish deploys x {flags} --output json"));
        let coverage = json_lines(&ended.reports(code, "").stdout).into_iter().next();
        let coverage = coverage.unwrap_or_default();
        json!([coverage["heard"], coverage["missing"]])
    };
    assert_eq!(publish("--wait all --timeout 1m", 0), json!([3, []]));
    publish("--wait 4 --timeout 100ms", 4);
    group[2].signal("STOP");
    // On a busy machine, the confirmation of web2 can arrive after this short time limit.
    let coverage = publish("--wait all --timeout 500ms", 4);
    assert!([json!([2, ["web3"]]), json!([1, ["web2", "web3"]])].contains(&coverage), "{coverage}");
    group[2].signal("CONT");
    assert_eq!(publish("--wait 3 --timeout 1m", 0), json!([3, []]));
    leave(group);
}

/// An isolated agent grants locks until its lease expires. A command that would have to end at once
/// is not started, and the error names the network.
#[test]
fn isolated_machine_is_reported() {
    let group = agents("2s");
    group.ok(0, "lock a -- true");
    (1..3).for_each(|index| group[index].signal("STOP"));
    let attempt = || group.run(0, "lock a --try -- true");
    let mut ended =
        retry("the end of the lease", || Some(attempt()).filter(|it| it.code != Some(0)));
    // One command may have started just in time, and lost the lock before it was done.
    if ended.code == Some(76) {
        ended = attempt();
    }
    // While its lease lasts, the agent only knows that some members do not answer.
    if ended.stderr.contains("not all members have stored the lock") {
        ended.reports(3, "");
        ended = attempt();
    }
    // The text says "cannot" or "could not".
    ended.reports(3, "not reach a majority");
    (1..3).for_each(|index| group[index].signal("CONT"));
    leave(group);
}

/// Three agents with a key form a group. A fourth one without the key is refused, and both sides
/// say why.
#[test]
fn group_key_is_required() {
    let mut group = Group::new(3);
    group.dir.run("key generate").ok();
    let key = fs::metadata(group.dir.join("group.key")).unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
    group.dir.run("key generate").reports(2, "already exists");

    group.list(3);
    (0..3).for_each(|index| _ = group.start_listed(index, "--group-key group.key --lease 2s"));
    group.wait_view();
    // Local programs need no key.
    group.ok(1, "lock nightly -- true");

    let other = Dir::new();
    other.list(&["web1", "web4"], &[group.ports[0], group.ports[3]]);
    let mut keyless = other.start("agent --machines machines.txt --name web4");
    keyless.wait_text("it refused the connection: the caller uses no key");
    group.stop();
    let stderr = group[0].finish().stderr;
    let refusals = stderr.matches("127.0.0.1 was refused: the caller uses no key");
    assert_eq!(refusals.count(), 1, "{stderr}");
}

#[test]
fn agent_with_a_key_advises_it_for_one_without() {
    let mut group = Group::new(2);
    group.dir.run("key generate").ok();
    group.start(0, "");
    group.wait_view();

    let line = format!(
        "agent --name web2 --group-key group.key --listen {} --join {}",
        group.address(1),
        group.address(0)
    );
    let advice = group.dir.start(&line).wait_text("does not speak TLS");
    assert!(advice.contains("give both the same key"), "{advice}");
}

#[test]
fn agent_that_joins_itself_says_so() {
    let group = Group::new(1);
    let port = group.ports[0];

    for (listen, join) in [("127.0.0.1", "localhost"), ("localhost", "127.0.0.1")] {
        let line = format!("agent --name web1 --listen {listen}:{port} --join {join}:{port}");
        group.dir.run(&line).is_refused(&format!("{join}:{port} is this agent itself"));
    }

    // Only a connection shows where this address leads.
    let line = format!("agent --name web1 --listen 127.0.0.1:{port} --join 127.0.0.1:{port}");
    let mut agent = group.dir.start(&format!("{line} --advertise 127.0.0.2:{port}"));
    agent.wait_text("the address of this node itself; to join a group, name one of its members");
}

#[test]
fn missing_agent_is_explained() {
    let remedy = "start one with `roundelay agent --name NAME`";
    for line in ["lock a -- true", "members"] {
        let ended = Group::new(1).run(0, line).reports(3, remedy);
        assert!(ended.stdout.is_empty() && ended.stderr.lines().count() == 1, "{ended:?}");
    }
}
