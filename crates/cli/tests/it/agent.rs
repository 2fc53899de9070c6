//! Agents and the commands that use them, as real processes.

use crate::process::{
    Dir, Ended, Process, SOON, all_leave, free_ports, lives, owned, run, signal, start_all,
};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::PermissionsExt,
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

const NAMES: [&str; 3] = ["web1", "web2", "web3"];

/// Three agents in one group, each with its own port for local programs.
struct Agents {
    dir: Dir,
    ports: [u16; 3],
    all: [Process; 3],
}

impl Agents {
    fn start(lease: &str) -> Self {
        let dir = Dir::new();
        let ports = free_ports();
        // Local programs can connect to 127.0.0.1 even if the agent listens on another address for
        // its peers.
        let hosts = ["127.0.0.1", "127.0.0.1", "127.0.0.2"];
        let lines = (0..3).map(|i| format!("{} {} {}\n", NAMES[i], hosts[i], ports[i]));
        dir.write("machines.txt", lines.collect::<String>());
        let args = |name: &str| {
            let args = ["agent", "--machines", "machines.txt", "--output", "json"];
            owned(&[&args[..], &["--name", name, "--lease", lease, "--data-dir", name]].concat())
        };
        let mut all = start_all(&dir, NAMES, args);
        for agent in &mut all {
            agent.first("view");
        }
        Self { dir, ports, all }
    }

    fn at(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.ports[index])
    }

    /// Starts `roundelay lock nightly --agent …` with further arguments.
    fn lock(&self, index: usize, args: &[&str]) -> Process {
        self.lock_named("nightly", index, args)
    }

    fn lock_named(&self, name: &str, index: usize, args: &[&str]) -> Process {
        let agent = self.at(index);
        Process::start(&self.dir, &[&["lock", name, "--agent", &agent], args].concat())
    }

    fn run(&self, index: usize, args: &[&str]) -> Ended {
        let agent = self.at(index);
        let (name, rest) = args.split_first().unwrap();
        run(&self.dir, &[&[*name, "--agent", &agent], rest].concat(), "")
    }

    fn leave(mut self) {
        let left = self.run(0, &["leave"]);
        assert_eq!(left.code, Some(0), "{}", left.stderr);
        self.all[1..].iter().for_each(|agent| agent.signal("TERM"));
        all_leave(&mut self.all);
    }
}

#[test]
fn commands_exclude_each_other() {
    let agents = Agents::start("5s");
    agents.dir.write("counter", "0\n");
    // Without the lock, some of these would read the same number.
    let script = "n=$(cat counter); sleep 0.02; echo $((n + 1)) > counter; echo $ROUNDELAY_FENCE";
    let mut commands: Vec<Process> =
        (0..10).map(|i| agents.lock(i % 3, &["--", "sh", "-c", script])).collect();
    let mut fences = Vec::new();
    for command in &mut commands {
        let (_, fence) = command.line(Instant::now() + SOON).expect("it says its fence");
        fences.push(fence.parse::<u64>().unwrap());
        assert_eq!(command.wait_end(SOON).0, Some(0), "{}", command.rest());
    }
    assert_eq!(fs::read_to_string(agents.dir.path().join("counter")).unwrap(), "10\n");
    fences.sort_unstable();
    fences.dedup();
    assert_eq!(fences.len(), 10, "a fence was given twice: {fences:?}");
    agents.leave();
}

/// The same rule as flock(1), including its `--close`.
#[test]
fn lock_covers_background_processes() {
    let agents = Agents::start("5s");
    let leaves = ["--", "sh", "-c", "(sleep 1; echo late) & echo ended"];
    for (args, is_free) in [(&[][..], false), (&["--close"], true)] {
        let mut command = agents.lock(0, &[args, &leaves].concat());
        assert_eq!(command.line(Instant::now() + SOON).unwrap().1, "ended");
        thread::sleep(Duration::from_millis(200));
        let other = agents.lock(1, &["--try", "--", "true"]).wait_end(SOON).0;
        assert_eq!(other == Some(0), is_free, "{args:?}: {other:?}");
        // This signal is meant for the command alone.
        command.signal("USR1");
        assert_eq!(command.line(Instant::now() + SOON).unwrap().1, "late");
        assert_eq!(command.wait_end(SOON).0, Some(0));
    }
    // A client that requests an exit does not wait for it, but the lock stays taken until the
    // command has exited.
    let slow = "trap 'sleep 1; echo gone; exit' TERM; while :; do sleep 0.1; done";
    let mut command = agents.lock(0, &["--", "sh", "-c", &format!("({slow}) & echo ended")]);
    assert_eq!(command.line(Instant::now() + SOON).unwrap().1, "ended");
    thread::sleep(Duration::from_millis(300));
    // The same signals as `timeout`.
    command.signal("TERM");
    command.signal("TERM");
    thread::sleep(Duration::from_millis(200));
    assert_eq!(agents.lock(1, &["--try", "--", "true"]).wait_end(SOON).0, Some(75));
    assert_eq!(command.line(Instant::now() + SOON).unwrap().1, "gone");
    assert_eq!(command.wait_end(SOON).0, Some(0));
    agents.leave();
}

#[test]
fn exit_code_is_passed_on() {
    let agents = Agents::start("5s");
    // A command that was terminated by a signal has no exit code, and shells then end their loops,
    // too. (The environment of the tests may ignore SIGINT, which children inherit.)
    let interrupted = "exec env --default-signal=INT sh -c 'kill -INT $$'";
    let ends = [("exit 7", Some(7)), ("kill -TERM $$", Some(143)), (interrupted, None)];
    for (script, code) in [("exit 0", Some(0))].into_iter().chain(ends) {
        let mut command = agents.lock(0, &["--", "sh", "-c", script]);
        assert_eq!(command.wait_end(SOON).0, code, "{script}");
    }
    assert_eq!(agents.lock(0, &["--", "no-such-command"]).wait_end(SOON).0, Some(127));

    // A lock that is held through one agent is taken at all of them.
    let mut holder = agents.lock(0, &["--", "sh", "-c", "echo $ROUNDELAY_LOCK; read line"]);
    assert_eq!(holder.line(Instant::now() + SOON).unwrap().1, "nightly");
    for index in 0..3 {
        for wait in [&["--try"][..], &["--timeout", "50ms"]] {
            let mut other = agents.lock(index, &[wait, &["--", "true"]].concat());
            assert_eq!(other.wait_end(SOON).0, Some(75), "{wait:?} at {index}");
            assert!(other.rest().contains("cannot acquire the lock nightly: held by web1 for "));
        }
    }
    let mut other = agents.lock(1, &["--try", "--conflict-exit-code", "9", "--", "true"]);
    assert_eq!(other.wait_end(SOON).0, Some(9));
    // Every member names the holder.
    for index in 0..3 {
        let locks = agents.run(index, &["locks", "--output", "json"]);
        let locks: Value = serde_json::from_str(&locks.stdout).unwrap();
        assert_eq!(locks["locks"][0]["at"], "web1", "{locks}");
        assert!(locks["locks"][0]["fence"].is_u64() && locks["silent"].is_null(), "{locks}");
    }
    // The command owns standard input.
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    // After the release, the lock is free at once at every agent.
    assert_eq!(agents.lock(0, &["--try", "--", "true"]).wait_end(SOON).0, Some(0));
    assert_eq!(agents.lock(1, &["--try", "--", "true"]).wait_end(SOON).0, Some(0));
    agents.leave();
}

/// The JSON events of roundelay itself among the output of its command.
fn told<const N: usize>(command: &mut Process) -> [Value; N] {
    let stderr = command.rest();
    let events = stderr.lines().filter(|line| line.starts_with('{'));
    let events = events.map(|line| serde_json::from_str(line).unwrap());
    events.collect::<Vec<Value>>().try_into().unwrap()
}

#[test]
fn lock_events_go_to_stderr() {
    let agents = Agents::start("5s");
    let script = "echo $ROUNDELAY_FENCE; echo '(its own)' >&2; exit 7";
    let json = ["--output", "json"];
    let mut command = agents.lock(0, &[&json[..], &["--", "sh", "-c", script]].concat());
    assert_eq!(command.wait_end(SOON).0, Some(7));
    let fence: u64 = says(&mut command).parse().unwrap();
    let [acquired, released] = told(&mut command);
    assert!(acquired["event"] == "acquired" && acquired["waited_ms"].is_f64(), "{acquired}");
    assert_eq!(acquired["fence"], fence);
    let expected = serde_json::json!({"event": "released", "lock": "nightly", "fence": fence});
    assert_eq!(released, expected);

    let mut holder = agents.lock(0, &[&json[..], &["--", "sh", "-c", "echo; read line"]].concat());
    says(&mut holder);
    let mut other = agents.lock(1, &[&json[..], &["--try", "--", "true"]].concat());
    assert_eq!(other.wait_end(SOON).0, Some(75));
    let [error] = told(&mut other);
    let message = error["message"].as_str().unwrap();
    assert!(message.starts_with("cannot acquire the lock nightly: held by web1 for "), "{message}");
    let mut missing = agents.lock_named("other", 0, &[&json[..], &["--", "no-such"]].concat());
    assert_eq!(missing.wait_end(SOON).0, Some(127));
    let [_, error, _] = told(&mut missing);
    assert!(error["message"].as_str().unwrap().starts_with("cannot run no-such: "), "{error}");
    assert_eq!(agents.run(0, &["leave"]).code, Some(0));
    assert_eq!(holder.wait_end(SOON).0, Some(76));
    let [_, lost] = told(&mut holder);
    assert!(
        lost["event"] == "lost" && lost["reason"] == "the agent is leaving its group",
        "{lost}"
    );
}

/// The first output line of a command.
fn says(command: &mut Process) -> String {
    command.line(Instant::now() + SOON).expect("it says something").1
}

#[test]
fn shared_lock_excludes_writers() {
    let agents = Agents::start("5s");
    let read = ["--shared", "--", "sh", "-c", "echo ready; read line"];
    let mut readers = [0, 1, 1].map(|index| agents.lock(index, &read));
    for reader in &mut readers {
        assert_eq!(says(reader), "ready");
    }
    let mut writer = agents.lock(2, &["--", "echo", "alone"]);
    // The agent of the writer has the token and knows all requests.
    let since = Instant::now();
    let text = loop {
        let locks = agents.run(2, &["locks"]).stdout;
        if locks.contains("waiting") {
            break locks;
        }
        assert!(since.elapsed() < SOON, "{locks}");
    };
    for part in ["nightly: shared by ", "web1 (fence ", "web2 (fence "] {
        assert!(text.contains(part), "{text}");
    }
    // Later readers wait for the writer, and fail if they do not wait.
    let mut late = agents.lock(0, &["--shared", "--try", "--", "true"]);
    assert_eq!(late.wait_end(SOON).0, Some(75), "{}", late.rest());
    for reader in &mut readers {
        assert!(writer.is_running(), "a writer beside a reader");
        reader.say("go on");
        assert_eq!(reader.wait_end(SOON).0, Some(0));
    }
    assert_eq!(says(&mut writer), "alone");
    assert_eq!(writer.wait_end(SOON).0, Some(0));
    agents.leave();
}

#[test]
fn nested_request_is_reported() {
    let agents = Agents::start("5s");
    let script = "$0 lock nightly --agent $1 --timeout 2500ms -- true";
    let [program, agent] = [env!("CARGO_BIN_EXE_roundelay"), &agents.at(0)];
    let mut command = agents.lock(0, &["--", "sh", "-c", script, program, agent]);
    assert_eq!(command.wait_end(SOON).0, Some(75));
    let stderr = command.rest();
    assert!(stderr.contains("the command that started this one holds the same lock"), "{stderr}");
    agents.leave();
}

#[test]
fn permits_limit_concurrency() {
    let agents = Agents::start("5s");
    let place = |index, more: &[&str]| {
        let script = ["--", "sh", "-c", "echo $ROUNDELAY_SLOT; read line"];
        agents.lock_named("gpu", index, &[&["--permits", "2"], more, &script].concat())
    };
    let (mut one, mut other) = (place(0, &[]), place(1, &[]));
    let slots = [says(&mut one), says(&mut other)];
    assert!(slots == ["0", "1"] || slots == ["1", "0"], "{slots:?}");
    for index in 0..3 {
        assert_eq!(place(index, &["--try"]).wait_end(SOON).0, Some(75), "at {index}");
    }
    let mut next = place(2, &[]);
    other.say("go on");
    assert_eq!(says(&mut next), slots[1], "the place that is free");

    let locks = agents.run(2, &["locks", "--output", "json"]);
    let locks: Value = serde_json::from_str(&locks.stdout).unwrap();
    assert_eq!(locks["locks"][0]["permits"], 2, "{locks}");
    // Inconsistent requests fail, because they would wait forever.
    for (wrong, why) in
        [(&["--permits", "3"][..], "not with 3 permits"), (&[][..], "not exclusively")]
    {
        let mut wrong = agents.lock_named("gpu", 1, &[wrong, &["--", "true"]].concat());
        assert_eq!(wrong.wait_end(SOON).0, Some(2));
        let stderr = wrong.rest();
        assert!(
            stderr.contains("others use this lock with 2 permits") && stderr.contains(why),
            "{stderr}"
        );
    }
    for holder in [&mut one, &mut next] {
        holder.say("go on");
        assert_eq!(holder.wait_end(SOON).0, Some(0));
    }
    agents.leave();
}

#[test]
fn signal_reaches_command() {
    let agents = Agents::start("5s");
    let script = "trap 'exit 9' TERM; echo ready; while :; do sleep 0.01; done";
    let mut command = agents.lock(1, &["--", "sh", "-c", script]);
    command.line(Instant::now() + SOON).unwrap();
    command.signal("TERM");
    assert_eq!(command.wait_end(SOON).0, Some(9));

    // The signal reaches all descendants of the command as well.
    let mut command = agents.lock(1, &["--", "sh", "-c", "sleep 1000 & echo $!; wait"]);
    let left = says(&mut command);
    command.signal("TERM");
    assert_eq!(command.wait_end(SOON).0, Some(143));
    let since = Instant::now();
    while lives(&left) {
        assert!(since.elapsed() < SOON, "it goes on without the lock");
    }

    // A signal that is ignored on purpose, as with `nohup`, stays ignored.
    let script = "trap '' HUP; exec $0 lock other --agent $1 -- sh -c \
                  'kill -HUP $$; echo alive; read line'";
    let [program, agent] = [env!("CARGO_BIN_EXE_roundelay"), &agents.at(1)];
    let mut command = agents.lock(1, &["--", "sh", "-c", script, program, agent]);
    assert_eq!(says(&mut command), "alive");
    command.signal("HUP");
    command.say("go on");
    assert_eq!(command.wait_end(SOON).0, Some(0));
    agents.leave();
}

/// A client that was stopped while it waited, and continues after the lock is lost, starts nothing.
#[test]
fn lost_lock_prevents_start() {
    let agents = Agents::start("1s");
    let mut holder = agents.lock(0, &["--", "sh", "-c", "echo ready; read line"]);
    assert_eq!(says(&mut holder), "ready");
    let mut next = agents.lock(0, &["--timeout", "10s", "--", "echo", "started"]);
    let here = |what: fn(&Value) -> bool| {
        let since = Instant::now();
        loop {
            let locks = agents.run(0, &["locks", "--output", "json"]).stdout;
            let locks: Value = serde_json::from_str(&locks).unwrap();
            if what(&locks["locks"][0]) {
                return;
            }
            assert!(since.elapsed() < SOON, "{locks}");
        }
    };
    here(|lock| lock["waiting"] == 1);
    next.signal("STOP");
    // A running client would release the lock for others.
    signal(&next.children()[0], "STOP");
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    here(|lock| lock["waiting"] == 0 && !lock["fence"].is_null());
    agents.all[0].signal("KILL");
    // The others get the lock only when the client can no longer hold it.
    assert_eq!(agents.lock(1, &["--", "true"]).wait_end(SOON).0, Some(0));
    next.signal("CONT");
    // If it noticed the exit of the agent before its grant, it waited for another agent in vain.
    let code = next.wait_end(SOON).0;
    assert!([Some(76), Some(3)].contains(&code), "{code:?}");
    assert!(next.line(Instant::now() + SOON).is_none(), "it was started");
    assert!(next.rest().contains("the command was not run"));
}

#[test]
fn killed_client_ends_its_command() {
    let agents = Agents::start("30s");
    let mut holder = agents.lock(0, &["--", "sh", "-c", "echo $$; exec sleep 1000"]);
    let (_, pid) = holder.line(Instant::now() + SOON).unwrap();
    let mut next = agents.lock(1, &["--", "sh", "-c", "echo mine"]);
    thread::sleep(Duration::from_millis(200));
    assert!(lives(&pid) && next.is_running());

    let killed = Instant::now();
    holder.signal("KILL");
    // Long before the lease expires.
    let (granted, _) = next.line(killed + Duration::from_secs(10)).unwrap();
    assert!(!lives(&pid), "the command goes on without a lock");
    println!("{:?} from the death of one client to the command of the next", granted - killed);
    assert_eq!(next.wait_end(SOON).0, Some(0));

    // Background processes of the command keep the lock while they run.
    let script = "sleep 2 & echo $!; wait";
    let mut holder = agents.lock(0, &["--", "sh", "-c", script]);
    let (_, left) = holder.line(Instant::now() + SOON).unwrap();
    holder.signal("KILL");
    let mut next = agents.lock(2, &["--", "echo", "mine"]);
    next.line(Instant::now() + SOON).unwrap();
    assert!(!lives(&left), "two have the lock");
    agents.leave();
}

#[test]
fn command_ends_when_agent_dies() {
    // One agent is killed, another one is stopped.
    for (signal, reason) in [("KILL", "the agent has stopped"), ("STOP", "did not renew it")] {
        let agents = Agents::start("2s");
        // Neither the command nor its children exit after SIGTERM.
        let beat = "while :; do date +%s%N >> beat; sleep 0.005; done";
        let script = format!(
            "echo $ROUNDELAY_FENCE; (trap '' TERM; {beat}) & trap 'date +%s%N > term' TERM; {beat}"
        );
        let mut holder = agents.lock(0, &["--", "sh", "-c", &script]);
        let (_, fence) = holder.line(Instant::now() + SOON).unwrap();
        let mut next = agents
            .lock(1, &["--", "sh", "-c", "date +%s%N; tail -n 1 beat; echo $ROUNDELAY_FENCE"]);
        thread::sleep(Duration::from_millis(300));
        agents.all[0].signal(signal);
        let silent = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();

        assert_eq!(holder.wait_end(SOON).0, Some(76), "{signal}");
        let stderr = holder.rest();
        assert!(stderr.contains("lost the lock nightly") && stderr.contains(reason), "{stderr}");
        let mut number = || -> u64 {
            let (_, line) = next.line(Instant::now() + SOON).expect("the next one gets the lock");
            line.parse().unwrap()
        };
        let (begun, last, larger) = (number(), number(), number());
        assert!(last < begun, "{signal}: the first command was there until {last}, past {begun}");
        assert!(larger > fence.parse().unwrap(), "{signal}: {larger} after {fence}");
        let told = fs::read_to_string(agents.dir.path().join("term")).expect("it got SIGTERM");
        let grace = Duration::from_nanos(last - told.trim().parse::<u64>().unwrap());
        assert!(grace > Duration::from_millis(200), "{signal}: {grace:?} to end in order");
        // The command may continue until the end of its lease, not only for the grace period of 400 ms.
        let lasted = Duration::from_nanos(last).saturating_sub(silent);
        println!("{signal}: it went on for {lasted:?}, of which {grace:?} after SIGTERM");
        assert!(lasted > Duration::from_millis(600), "{signal}: ended after {lasted:?}");
        println!("{signal}: {} ms between the two", (begun - last) / 1_000_000);
        if signal == "STOP" {
            agents.all[0].signal("CONT");
        }
    }
}

#[test]
fn leaving_agent_waits_for_commands() {
    let mut agents = Agents::start("30s");
    let script = "trap 'echo over; exit 0' TERM; echo ready; while :; do sleep 0.01; done";
    let mut holder = agents.lock(0, &["--", "sh", "-c", script]);
    holder.line(Instant::now() + SOON).unwrap();
    let left = agents.run(0, &["leave"]);
    assert_eq!(left.code, Some(0), "{}", left.stderr);
    assert_eq!(holder.line(Instant::now() + SOON).unwrap().1, "over");
    assert_eq!(holder.wait_end(SOON).0, Some(76));
    assert_eq!(agents.all[0].wait_end(Duration::from_secs(5)).0, Some(0));
    // No lease has to expire first.
    let since = Instant::now();
    assert_eq!(agents.lock(1, &["--", "true"]).wait_end(SOON).0, Some(0));
    assert!(since.elapsed() < Duration::from_secs(15), "{:?}", since.elapsed());
}

#[test]
fn stopped_client_keeps_its_lock() {
    let mut agents = Agents::start("5s");
    let mut holder = agents.lock(0, &["--", "sh", "-c", "echo ready; exec sleep 1000"]);
    holder.line(Instant::now() + SOON).unwrap();
    let mut next = agents.lock(1, &["--", "echo", "mine"]);
    thread::sleep(Duration::from_millis(300));
    // A running front would continue its keeper.
    holder.signal("STOP");
    signal(&holder.children()[0], "STOP");
    let since = Instant::now();
    agents.all[0].signal("TERM");
    assert_eq!(agents.all[0].wait_end(Duration::from_secs(5)).0, Some(1));
    let (granted, _) = next.line(Instant::now() + SOON).unwrap();
    // The last deadline of the client is about one lease away.
    assert!(granted - since > Duration::from_secs(3), "freed after {:?}", granted - since);
    holder.signal("CONT");
    assert_eq!(holder.wait_end(SOON).0, Some(76));
}

#[test]
fn force_recovers_the_group() {
    let mut agents = Agents::start("1s");
    let refused = agents.run(0, &["force", "--dead", "web2,web3"]);
    assert_eq!(refused.code, Some(1), "{}", refused.stderr);
    agents.all[1..].iter().for_each(|agent| agent.signal("KILL"));
    let lost = agents.all[0].first("quorum");
    assert_eq!(lost["state"], "lost");
    let status = agents.run(0, &["status"]).stdout;
    let missing = status.lines().find(|line| line.starts_with("unreachable: web2 (for "));
    assert!(
        missing.is_some_and(|it| it.contains("s), web3 (") && it.contains("no majority")),
        "{status}"
    );
    let forced = agents.run(0, &["force", "--dead", "web2,web3"]);
    assert_eq!(forced.code, Some(0), "{}", forced.stderr);
    let script = "echo $ROUNDELAY_FENCE";
    let mut command = agents.lock(0, &["--", "sh", "-c", script]);
    let (_, fence) = command.line(Instant::now() + SOON).expect("it says its fence");
    assert!(fence.parse::<u64>().unwrap() > 1 << 40, "{fence}");
    let left = agents.run(0, &["leave"]);
    assert_eq!(left.code, Some(0), "{}", left.stderr);
}

#[test]
fn rumors_and_ordered_messages() {
    let agents = Agents::start("5s");
    let agent = agents.at(1);
    let listen = |args: &[&str]| {
        let more = ["--agent", &agent, "--output", "json"];
        Process::start(&agents.dir, &[args, &more].concat())
    };
    let mut order = listen(&["deliveries", "--from", "1"]);
    let mut deploys = listen(&["subscribe", "deploys"]);
    let mut all = listen(&["subscribe"]);
    let mut in_order = listen(&["subscribe", "--fifo"]);
    for rumors in [&mut deploys, &mut all, &mut in_order] {
        // A subscription receives only later messages.
        while rumors.poll().is_none() {
            assert_eq!(agents.run(0, &["publish", "deploys", "hello"]).code, Some(0));
            thread::sleep(Duration::from_millis(50));
        }
    }
    let address = agents.at(2);
    let lines = run(&agents.dir, &["publish", "weather", "--agent", &address], "sun\n\nrain\n");
    assert_eq!((lines.code, lines.stdout.lines().count()), (Some(0), 3), "{}", lines.stderr);
    assert_eq!(agents.run(2, &["publish", "deploys", "over"]).code, Some(0));
    let texts = |rumors: &Process, topic: &str| -> BTreeSet<String> {
        let about = rumors.all("rumor").into_iter().filter(|rumor| rumor["topic"] == topic);
        about.map(|rumor| rumor["text"].as_str().unwrap().to_owned()).collect()
    };
    let expected = ["", "rain", "sun"].map(String::from).into();
    all.read_until("the weather", |all| texts(all, "weather") == expected);
    deploys.read_until("the last one", |heard| texts(heard, "deploys").contains("over"));
    assert!(texts(&deploys, "weather").is_empty());
    in_order.read_until("the weather, in order", |rumors| {
        let rumors = rumors.all("rumor").into_iter().filter(|rumor| rumor["topic"] == "weather");
        rumors.map(|rumor| rumor["text"].clone()).eq(["sun", "", "rain"])
    });
    let refused = agents.run(0, &["publish", "two\nlines", "x"]);
    assert_eq!(refused.code, Some(2));
    assert!(refused.stderr.contains("a topic must have 1 to 255 bytes"), "{}", refused.stderr);

    for (index, text) in ["a", "b", "c"].iter().enumerate() {
        let sent = agents.run(index, &["send", text]);
        assert_eq!((sent.code, sent.stdout), (Some(0), format!("{}\n", index + 1)));
        let delivered = order.wait_for("delivered");
        assert_eq!(
            (&delivered["text"], &delivered["sender"]),
            (&(*text).into(), &NAMES[index].into())
        );
    }
    let mut late = listen(&["deliveries", "--from", "3"]);
    assert_eq!(late.wait_for("delivered")["text"], "c");

    // The complete history, for comparison.
    let log = agents.run(1, &["deliveries", "--once", "--output", "json"]);
    let texts = log.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    assert!(texts.map(|line| line["text"].clone()).eq(["a", "b", "c"]), "{}", log.stdout);
    assert_eq!(log.code, Some(0), "{}", log.stderr);
    let rest = agents.run(1, &["deliveries", "--once", "--from", "4"]);
    assert_eq!((rest.code, rest.stdout.as_str()), (Some(0), ""), "{}", rest.stderr);

    let members = agents.run(2, &["members"]);
    assert!(
        members.stdout.starts_with("view 1\nweb1 is up, member, at 127.0.0.1:"),
        "{}",
        members.stdout
    );
    let status = agents.run(2, &["status", "--output", "json"]);
    let status: Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!((&status["node"], &status["position"]), (&"web3".into(), &3.into()));
    agents.leave();
}

/// On request, the publisher learns how many nodes have the message, and which ones lack it.
#[test]
fn publish_waits_for_receivers() {
    let agents = Agents::start("5s");
    let publish = |audience: &str, patience: &str| {
        let more = ["--wait", audience, "--timeout", patience, "--output", "json"];
        let said = agents.run(0, &[&["publish", "deploys", "x"], &more[..]].concat());
        let reach = said.stdout.lines().next().unwrap_or_else(|| panic!("{}", said.stderr));
        let reach: Value = serde_json::from_str(reach).unwrap();
        (said.code.unwrap(), reach["heard"].as_u64().unwrap(), reach["missing"].to_string())
    };
    assert_eq!(publish("all", "20s"), (0, 3, "[]".into()));
    assert_eq!(publish("4", "100ms"), (4, 3, "[]".into()));
    agents.all[2].signal("STOP");
    assert_eq!(publish("all", "500ms"), (4, 2, r#"["web3"]"#.into()));
    agents.all[2].signal("CONT");
    assert_eq!(publish("3", "20s"), (0, 3, "[]".into()));
    agents.leave();
}

/// An isolated agent grants locks until its lease expires. A command that would have to end at once
/// is not started, and the error names the network.
#[test]
fn isolated_machine_is_reported() {
    let agents = Agents::start("2s");
    assert_eq!(agents.run(0, &["lock", "a", "--", "true"]).code, Some(0));
    agents.all[1].signal("STOP");
    agents.all[2].signal("STOP");
    let begun = Instant::now();
    loop {
        let ended = agents.run(0, &["lock", "a", "--try", "--", "true"]);
        match ended.code {
            Some(0) => assert!(begun.elapsed() < SOON, "the lease does not expire"),
            Some(3) if ended.stderr.contains("could not reach a majority") => break,
            Some(3) if ended.stderr.contains("cannot reach a majority") => break,
            code => panic!("{code:?}: {}", ended.stderr),
        }
    }
    agents.all[1].signal("CONT");
    agents.all[2].signal("CONT");
    agents.leave();
}

/// Three agents with a key form a group. A fourth one without the key is refused, and both sides
/// say why.
#[test]
fn group_key_is_required() {
    let dir = Dir::new();
    let generate = || run(&dir, &["key", "generate"], "");
    assert_eq!(generate().code, Some(0));
    let key = fs::metadata(dir.path().join("group.key")).unwrap();
    assert_eq!(key.permissions().mode() & 0o777, 0o600);
    let again = generate();
    assert!(again.code == Some(2) && again.stderr.contains("already exists"), "{}", again.stderr);

    let [a, b, c, d] = free_ports();
    dir.machines(&[(NAMES[0], a), (NAMES[1], b), (NAMES[2], c)]);
    let args =
        ["agent", "--machines", "machines.txt", "--output", "json", "--group-key", "group.key"];
    let mut all = start_all(&dir, NAMES, |name| owned(&[&args[..], &["--name", name]].concat()));
    for agent in &mut all {
        agent.first("view");
    }
    // Local programs need no key.
    let agent = format!("127.0.0.1:{b}");
    let locked = run(&dir, &["lock", "nightly", "--agent", &agent, "--", "true"], "");
    assert_eq!(locked.code, Some(0), "{}", locked.stderr);

    dir.machines(&[(NAMES[0], a), ("web4", d)]);
    let mut stranger =
        Process::start(&dir, &["agent", "--machines", "machines.txt", "--name", "web4"]);
    let told = "it refused the connection: the caller uses no key";
    while !stranger.line(Instant::now() + SOON).expect("it is told").1.contains(told) {}
    for agent in &all {
        agent.signal("TERM");
    }
    all_leave(&mut all);
    let said = all[0].rest();
    assert_eq!(said.matches("127.0.0.1 was refused: the caller uses no key").count(), 1, "{said}");
}

#[test]
fn missing_agent_is_explained() {
    let dir = Dir::new();
    let [port] = free_ports();
    let agent = format!("127.0.0.1:{port}");
    for args in
        [&["lock", "a", "--agent", &agent, "--", "true"][..], &["members", "--agent", &agent]]
    {
        let Ended { code, stdout, stderr } = run(&dir, args, "");
        assert_eq!((code, stdout.as_str()), (Some(3), ""), "{stderr}");
        assert!(stderr.contains("start one with `roundelay agent --name NAME`"), "{stderr}");
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
    }
}
