//! The JSON that the commands print, seen in real runs.

use super::{
    shape::Shapes,
    trio::{Kind, Trio, field},
};
use crate::process::{Dir, Process, SOON, finish, free_ports};
use serde_json::Value;
use std::{panic::resume_unwind, path::Path, thread, time::Instant};

/// The JSON objects of a run, each with the command that printed it.
type Said = Vec<(String, Value)>;

/// What the commands of this program print.
pub(crate) fn of(program: &Path) -> Shapes {
    let runs: [fn(&Path) -> Said; 6] = [ring, gossip, order, agents, demo, figures];
    let said = thread::scope(|scope| {
        let runs = runs.map(|run| scope.spawn(move || run(program)));
        let said =
            runs.into_iter().map(|run| run.join().unwrap_or_else(|panic| resume_unwind(panic)));
        said.flatten().collect::<Said>()
    });
    let mut shapes = Shapes::default();
    for (source, mut object) in said {
        let event = object.as_object_mut().unwrap().remove("event");
        let event = event.map(|event| format!(" {}", event.as_str().unwrap()));
        shapes.add(&format!("{source}{}", event.unwrap_or_default()), &object);
    }
    shapes
}

/// Waits for what each try can bring.
fn until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + SOON;
    while !done() {
        assert!(Instant::now() < deadline, "there is no {what}");
    }
}

/// Waits until a process says this of a peer.
fn wait_peer(process: &mut Process, name: &str, state: &str) {
    process.wait(&format!("{name} {state}"), |event| {
        event["event"] == "peer" && field(event, "name") == name && field(event, "state") == state
    });
}

/// What a process has said until now.
fn said_by(source: &str, process: &Process) -> Said {
    process.seen.iter().map(|(_, event)| (source.to_owned(), event.clone())).collect()
}

/// Runs a command to its end: what it has printed, on stdout or stderr.
fn say(program: &Path, dir: &Dir, args: &str, variables: &[(&str, &str)]) -> Said {
    let words: Vec<&str> = args.split(' ').collect();
    let args = [&words[..], &["--output", "json"]].concat();
    let args = match words.iter().position(|word| *word == "--") {
        Some(at) => [&words[..at], &["--output", "json"], &words[at..]].concat(),
        None => args,
    };
    let ended = finish(Process::start_program(program, dir, &args, variables), "");
    let source = words.iter().take_while(|word| word.starts_with(|c: char| c.is_ascii_lowercase()));
    let is_group = |word: &&str| ["sim", "bench", "config"].contains(word);
    let source: Vec<&str> = source.copied().take(1 + usize::from(is_group(&words[0]))).collect();
    let lines = ended.stdout.lines().chain(ended.stderr.lines());
    let objects: Said = lines
        .filter_map(|line| Some((source.join(" "), serde_json::from_str(line).ok()?)))
        .filter(|(_, object): &(String, Value)| object.is_object())
        .collect();
    assert!(!objects.is_empty(), "{args:?}: {}{}", ended.stdout, ended.stderr);
    objects
}

/// A member loses the lock with the majority of its group.
fn ring(program: &Path) -> Said {
    let flags = ["--lease", "1s", "--hold", "50ms"].map(str::to_owned);
    let mut trio = Trio::new(Dir::new(), Kind::Tokenring, program, &flags);
    trio.start(0, None);
    trio.at(0).wait_for("ready");
    trio.at(0).say("start");
    trio.at(0).wait_for("waiting");
    (1..3).for_each(|member| trio.start(member, None));
    trio.wait_all();
    trio.lock(0, "default", &[]);
    trio.at(0).wait_for("token");
    trio.at(0).say("lock");
    trio.at(0).wait_for("acquired");
    for command in ["status", "ring", "nonsense"] {
        trio.at(0).say(command);
    }
    trio.at(0).wait_for("error");
    trio.end(&[1, 2], "KILL");
    trio.at(0).wait_for("lost");
    (1..3).for_each(|member| trio.start(member, None));
    trio.at(0).wait("the quorum", |event| {
        event["event"] == "quorum" && field(event, "state") == "regained"
    });
    trio.wait_all();
    trio.end(&[1], "TERM");
    wait_peer(trio.at(0), "web2", "left");
    said_by("tokenring", trio.at(0))
}

fn gossip(program: &Path) -> Said {
    let dir = Dir::new();
    let [a, b] = free_ports();
    dir.machines(&[("a", a), ("b", b)]);
    let [mut a, mut b] = ["a", "b"].map(|name| {
        let other = if name == "a" { "b" } else { "a" };
        let args = ["gossip", "--name", name, "--neighbors", other, "--output", "json"];
        Process::start_program(program, &dir, &args, &[])
    });
    wait_peer(&mut a, "b", "up");
    b.say("hello");
    a.wait_for("rumor");
    for command in ["/status", "/peers", "/rumors", "/nonsense"] {
        a.say(command);
    }
    a.wait_for("error");
    b.signal("KILL");
    wait_peer(&mut a, "b", "down");
    said_by("gossip", &a)
}

/// All are killed, and have forgotten messages when they come back.
fn order(program: &Path) -> Said {
    let mut trio = Trio::new(Dir::new(), Kind::Multicast, program, &[]);
    (0..3).for_each(|member| trio.start(member, None));
    trio.wait_all();
    trio.send(1, "hello");
    trio.at(0).wait_for("delivered");
    for command in ["/clock", "/queue", "/history", "/peers", "/nonsense"] {
        trio.at(0).say(command);
    }
    trio.at(0).wait_for("error");
    // The next message waits for one that is stopped.
    trio.at(2).signal("STOP");
    until("queue", || {
        trio.at(0).say("waits");
        trio.at(0).say("/queue");
        !field(&trio.at(0).wait_for("queue"), "head").is_null()
    });
    trio.at(2).signal("CONT");
    let mut said = said_by("multicast", trio.at(0));
    trio.kill();
    trio.start_again();
    trio.at(0).wait_for("loss");
    said.extend(said_by("multicast", trio.at(0)));
    said
}

/// Agents, and the commands that talk to them.
fn agents(program: &Path) -> Said {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, &[]);
    trio.start(0, None);
    trio.wait_all();
    trio.start(1, Some(0));
    trio.wait_all();
    trio.start_observer(2, 0);
    until("observer", || trio.get(0, &["members"]).contains("observer"));
    let address = trio.address(0);
    let at = [("ROUNDELAY_AGENT", address.as_str())];
    let dir = Dir::new();
    let mut holders = [&["lock", "nightly"][..], &["lock", "gpu", "--permits", "2"]].map(|lock| {
        let command = ["--", "sh", "-c", "echo; exec sleep 60"];
        let mut holder = trio.begin(0, &[lock, &command].concat());
        holder.line(Instant::now() + SOON).unwrap();
        holder
    });
    let mut hears = trio.begin(0, &["subscribe", "--output", "json"]);
    let mut said = Said::new();
    until("rumor", || {
        said.extend(say(program, &dir, "publish news hello --wait all", &at));
        hears.poll().is_some()
    });
    said.extend(said_by("subscribe", &hears));
    for command in [
        "send hello",
        "deliveries --once",
        "locks",
        "members",
        "status",
        "doctor",
        "top --once",
        "config show",
        "lock free -- true",
        "lock nightly --try -- true",
    ] {
        said.extend(say(program, &dir, command, &at));
    }
    let observer = trio.address(2);
    said.extend(say(program, &dir, "status", &[("ROUNDELAY_AGENT", &observer)]));
    for holder in &mut holders {
        holder.signal("TERM");
        holder.wait_end(SOON);
    }
    trio.at(0).drain();
    said.extend(said_by("agent", trio.at(0)));
    trio.kill();
    trio.correct_places();
    (0..2).for_each(|member| trio.start(member, None));
    trio.wait_all();
    trio.get(0, &["send", "later"]);
    let mut reader = trio.begin(0, &["deliveries", "--from", "1", "--output", "json"]);
    reader.wait_for("delivered");
    said.extend(said_by("deliveries", &reader));
    trio.at(0).first("loss");
    said.extend(said_by("agent", trio.at(0)));
    trio.end(&[1], "KILL");
    until("missing member outside of the group", || {
        let [status, members] =
            ["status", "members"].map(|command| say(program, &dir, command, &at));
        let is_missing = !field(&status[0].1, "missing").as_array().unwrap().is_empty();
        let is_outside = members[0].1.to_string().contains("outside");
        said.extend(status.into_iter().chain(members));
        is_missing && is_outside
    });
    said
}

/// A demo that is recorded, and what the simulator says of it.
fn demo(program: &Path) -> Said {
    let dir = Dir::new();
    let mut said = say(program, &dir, "demo --for 2s --nodes 2 --record runs", &[]);
    for command in [
        "sim replay --trace runs/n1.rec runs/n2.rec",
        "sim run --seed 7 --nodes 3",
        "sim sweep --seeds 0..3",
        "sim story",
        "sim story lost-holder",
        "sim gossip --nodes 20 --rumors 2",
    ] {
        said.extend(say(program, &dir, command, &[]));
    }
    let mut tour =
        Process::start_program(program, &dir, &["demo", "--tour", "--output", "json"], &[]);
    tour.wait_for("seen");
    said.extend(said_by("demo", &tour));
    tour.signal("TERM");
    tour.wait_end(SOON);
    said
}

fn figures(program: &Path) -> Said {
    let benches = [
        "bench multicast --nodes 2 --count 300 --quiet",
        "bench lock --nodes 2 --for 300ms --warmup 100ms --quiet",
        "bench gossip --nodes 4 --degree 2 --settle 100ms --idle 100ms --count 5 --for 200ms --burst 5 --quiet",
    ];
    benches.iter().flat_map(|bench| say(program, &Dir::new(), bench, &[])).collect()
}
