//! Collects the JSON that the commands print in real runs.

use super::{
    shape::Shapes,
    trio::{Kind, NOT_DURABLE, Trio, field},
    witness::pair_with_witness,
};
use crate::harness::{Dir, Group, Process, Starvation, json_lines, retry, wait_until};
use serde_json::Value;
use std::{path::Path, thread};

/// The JSON objects of a run, each with the command that printed it.
type Output = Vec<(String, Value)>;

/// The shapes of everything that the commands of this program print.
pub(crate) fn of(program: &Path) -> Shapes {
    let runs: [fn(&Path) -> Output; 15] = [
        ring, gossip, order, agents, jobs, schedules, crontab, holds, values, readers, faults,
        witness, starved, demo, benchmarks,
    ];
    let outputs = thread::scope(|scope| {
        runs.map(|run| scope.spawn(move || run(program))).map(|run| run.join().unwrap())
    });
    let mut shapes = Shapes::default();
    for (source, mut object) in outputs.into_iter().flatten() {
        let event = object.as_object_mut().unwrap().remove("event");
        let event = event.map(|event| format!(" {}", event.as_str().unwrap()));
        shapes.add(&format!("{source}{}", event.unwrap_or_default()), &object);
    }
    shapes
}

/// The events of a process that were read so far.
fn events(source: &str, process: &Process) -> Output {
    process.events().map(|event| (source.to_owned(), event.clone())).collect()
}

/// Runs a command to its end, and returns the objects on stdout and stderr.
fn run(group: &Group, agent: usize, line: &str) -> Output {
    let (flags, command) = line.split_at(line.find(" -- ").unwrap_or(line.len()));
    let ended = group.run(agent, &format!("{flags} --output json{command}"));
    let words: Vec<&str> = line.split(' ').collect();
    let has_subcommand = ["sim", "bench", "config"].contains(&words[0]);
    let source = words[..=usize::from(has_subcommand)].join(" ");
    let lines = ended.stdout.lines().chain(ended.stderr.lines());
    let objects = lines.filter_map(|line| serde_json::from_str(line).ok()).filter(Value::is_object);
    let output: Output = objects.map(|object| (source.clone(), object)).collect();
    assert!(!output.is_empty(), "{ended:?}");
    output
}

/// Runs a command at the first agent. Its objects get a name of their own, so that their additional fields are required.
fn run_as(group: &Group, case: &str, line: &str) -> Output {
    let objects = run(group, 0, line).into_iter();
    objects.map(|(source, object)| (format!("{source} ({case})"), object)).collect()
}

/// Repeats [`run_as`] until an object contains this text, and returns only that one.
fn wait_as(group: &Group, case: &str, line: &str, text: &str) -> (String, Value) {
    retry(text, || {
        run_as(group, case, line).into_iter().find(|(_, it)| it.to_string().contains(text))
    })
}

/// Starts `lock` at an agent, and stops it after an event of this kind. Returns the events of that kind.
fn run_until(group: &Group, agent: usize, line: &str, kind: &str) -> Output {
    let mut lock = group.spawn(agent, &format!("lock --output json {line}"));
    lock.wait_stderr(&format!(r#""event":"{kind}""#));
    lock.signal("TERM");
    lock.close_input();

    let events = json_lines(&lock.finish().stderr).into_iter();
    events.filter(|it| it["event"] == kind).map(|it| ("lock".into(), it)).collect()
}

/// Runs commands that need no agent, in one directory.
fn run_all(program: &Path, lines: &[&str]) -> Output {
    let group = Group { program: program.into(), ..Group::new(1) };
    lines.iter().flat_map(|line| run(&group, 0, line)).collect()
}

/// A member loses the lock together with the majority of its group.
fn ring(program: &Path) -> Output {
    let mut trio = Trio::new(Dir::new(), Kind::Tokenring, program, "--lease 1s --hold 50ms");
    trio.start(&[0]);
    trio.group[0].wait_for("ready");
    trio.group[0].say("start");
    trio.group[0].wait_for("waiting");
    trio.start(&[1, 2]);
    trio.group.wait_view();
    trio.lock(0, "default");
    let first = &mut trio.group[0];
    first.wait_for("token");
    first.say("lock");
    first.wait_for("acquired");
    first.say("status\nring\nnonsense");
    first.wait_for("error");
    trio.group.kill(&[1, 2]);
    trio.group[0].wait_for("lost");
    trio.start(&[1, 2]);
    trio.group[0].find_quorum("regained");
    trio.group.wait_view();
    trio.group[1].stop();
    trio.group[0].wait_peer("web2", "left");
    events("tokenring", &trio.group[0])
}

fn gossip(program: &Path) -> Output {
    let (dir, _) = Dir::listing(["a", "b"]);
    let [mut a, mut b] = ["--name a --neighbors b", "--name b --neighbors a"]
        .map(|flags| dir.start_other(program, &format!("gossip {flags} --output json")));
    a.wait_peer("b", "up");
    b.say("hello");
    a.wait_for("rumor");
    a.say("/status\n/peers\n/rumors\n/nonsense");
    a.wait_for("error");
    b.kill();
    a.wait_peer("b", "down");
    events("gossip", &a)
}

/// All members are killed, and report lost messages after their restart.
fn order(program: &Path) -> Output {
    let mut trio = Trio::new(Dir::new(), Kind::Multicast, program, "");
    trio.start(&[0]);
    trio.group[0].wait_for("waiting");
    trio.start(&[1, 2]);
    trio.group.wait_view();
    trio.send(1, "hello");
    let group = &mut trio.group;
    group[0].wait_for("delivered");
    group[0].say("/clock\n/queue\n/history\n/peers\n/nonsense");
    group[0].wait_for("error");
    // The next message waits for a stopped member.
    group[2].signal("STOP");
    wait_until("a queued message", || {
        group[0].say("waits\n/queue");
        !field(&group[0].wait_for("queue"), "head").is_null()
    });
    group[2].signal("CONT");
    let before = events("multicast", &group[0]);
    group.kill(&[0, 1, 2]);
    trio.start(&[0, 1, 2]);
    trio.group[0].wait_for("loss");
    [before, events("multicast", &trio.group[0])].concat()
}

/// Agents and their client commands.
fn agents(program: &Path) -> Output {
    let mut trio = Trio::pair(program, NOT_DURABLE);
    let group = &mut trio.group;
    group.start(2, &format!("--data-dir $NAME --observer --join {}", group.address(0)));
    group.wait_output(0, "members", "observer");
    let mut holders = ["nightly", "gpu --permits 2"].map(|lock| group.hold(0, lock));
    // Holds, and an observer that has reached a member, have further fields.
    group.wait_output(2, "status --output json", r#""count":2"#);
    let mut subscriber = group.spawn(0, "subscribe --output json");
    let mut output = Output::new();
    wait_until("a rumor", || {
        output.extend(run(group, 0, "publish news hello --wait all"));
        subscriber.poll().is_some()
    });
    output.extend(events("subscribe", &subscriber));
    for line in [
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
        output.extend(run(group, 0, line));
    }
    output.extend(run(group, 2, "status"));
    holders.iter_mut().for_each(Process::release);
    group[0].drain();
    output.extend(events("agent", &group[0]));

    group.kill(&[0, 1, 2]);
    trio.start(&[0, 1]);
    let group = &mut trio.group;
    group.wait_view();
    group.ok(0, "send later");
    let mut reader = group.spawn(0, "deliveries --from 1 --output json");
    reader.wait_for("delivered");
    output.extend(events("deliveries", &reader));
    group[0].first("loss");
    output.extend(events("agent", &group[0]));
    group.kill(&[1]);
    wait_until("a missing member outside of the group", || {
        let [status, members] = ["status", "members"].map(|line| run(group, 0, line));
        let is_missing = !field(&status[0].1, "missing").as_array().unwrap().is_empty();
        let is_outside = members[0].1.to_string().contains("outside");
        output.extend(status.into_iter().chain(members));
        is_missing && is_outside
    });
    output
}

/// Jobs in each state, and an agent that drains.
fn jobs(program: &Path) -> Output {
    let mut group = Trio::pair(program, "--drain 1h").group;
    // The command kills the process that would report its result.
    let mut killed = group.spawn(0, "lock reports --every 1h -- sh -c kill -9 $PPID");
    killed.exit_code();
    let mut output = Output::new();
    for line in ["lock reports --every 1h -- true", "lock reports --every 1h -- true"] {
        output.extend(run(&group, 0, line));
    }

    let mut holder = group.hold(0, "nightly --every 1h");
    output.extend(run(&group, 0, "jobs"));

    let mut leave = group.spawn(0, "leave --drain 1h --output json");
    leave.wait_for("draining");
    output.extend(events("leave", &leave));
    output.push(("agent".into(), group[0].wait_for("draining")));
    for line in ["status", "locks"] {
        output.extend(run_as(&group, "draining", line));
    }
    holder.release();
    output
}

/// A job with a schedule, which runs, is skipped, fails and is paused, and one that is too late.
fn schedules(program: &Path) -> Output {
    const JOB: &str = "lock billing --job invoices --schedule @yearly --timezone UTC -- true";
    let group = Trio::pair(program, "").group;

    let lines = [JOB, JOB, "lock billing --job invoices --now -- false"];
    let mut output = lines.map(|line| run_as(&group, "schedule", line)).concat();

    group.ok(0, "jobs invoices --pause");
    output.extend([JOB, "jobs invoices"].map(|line| run_as(&group, "paused", line)).concat());
    output.extend(run_until(
        &group,
        0,
        "billing --job invoices --schedule @yearly --repeat -- true",
        "repeating",
    ));

    let late = ["lock late --schedule '0 0 29 2 *' --max-delay 1s -- true", "jobs late"];
    output.extend(late.map(|line| run_as(&group, "late", line)).concat());
    output.extend(run_as(&group, "odd", "lock odd --schedule '*/90 * * * *' -- true"));
    output
}

/// A job that a crontab has dropped, and one whose failed run has left its output.
fn crontab(program: &Path) -> Output {
    let group = Trio::pair(program, "").group;
    group.dir.write("crontab", "# @roundelay --job dropped\n0 0 29 2 * true\n");
    let _cron = group.spawn(0, "cron crontab");
    group.wait_output(0, "jobs", "dropped");
    group.dir.write("crontab", "# none\n");

    let upload =
        "lock upload --every 1h --retry-delay 1h --keep-output -- sh -c echo denied; exit 3";
    let mut output = vec![wait_as(&group, "retired", "jobs dropped", "retired_ms")];
    output.extend([upload, upload, "jobs upload"].map(|it| run_as(&group, "retry", it)).concat());
    output
}

/// A detached hold from its start to its end, in a fleet with zones.
fn holds(program: &Path) -> Output {
    let group = Trio::pair(program, "--zone north").group;
    let mut output = run_as(&group, "hold", "lock deploy --ttl 1h --detach --note why");
    let id = field(&output[0].1, "hold").as_str().unwrap().to_owned();

    for line in [
        &format!("lock deploy --renew {id}"),
        "locks",
        "holds",
        "unlock deploy --break",
        &format!("unlock deploy {id}"),
    ] {
        output.extend(run_as(&group, "hold", line));
    }
    output.extend(run_as(&group, "fence", "unlock deploy --break --fence 1"));
    output.extend(["resize 3", "members"].map(|line| run_as(&group, "fleet", line)).concat());
    output
}

/// A value and its removal, and writes that change nothing.
fn values(program: &Path) -> Output {
    const SUBSCRIBER: &str = "subscribe config --as reload --once";
    let group = Trio::pair(program, "").group;

    let lines = ["publish config text --retain", "get config", "get con*", SUBSCRIBER];
    let value = lines.map(|line| run_as(&group, "value", line));
    let removal =
        ["publish config --remove", SUBSCRIBER].map(|line| run_as(&group, "removal", line));
    let mut output = [value.concat(), removal.concat()].concat();

    for case in ["first", "repeated"] {
        for line in ["set config text --id once", "send text --id once"] {
            output.extend(run_as(&group, case, line));
        }
    }
    output.extend(run_as(&group, "unchanged", "publish config other"));
    for case in ["swap", "conflict"] {
        output.extend(run_as(&group, case, "set counter 0 --if-absent"));
    }
    output
}

/// The ways to receive messages, with a message that is not text.
fn readers(program: &Path) -> Output {
    let group = Trio::pair(program, "").group;
    group.dir.write("bytes", [0xff, 0]);
    group.ok(0, "publish news --file bytes");
    group.ok(0, "send --file bytes");

    let mut output = Output::new();
    for reader in ["subscribe --last 1", "deliveries --from 1"] {
        for (way, flags) in [("bytes", ""), ("files", "--save saved"), ("handler", "--exec true")] {
            output.extend(run_as(&group, way, &format!("{reader} --count 1 {flags}")));
        }
    }
    for (flags, kind) in [("", "members"), ("--exec true", "handled")] {
        let mut watcher = group.spawn(0, &format!("members --watch {flags} --output json"));
        output.push(("members --watch".into(), watcher.wait_for(kind)));
    }
    output
}

/// Clients and agents that need attention.
fn faults(program: &Path) -> Output {
    let mut group = Group { program: program.into(), ..Group::new(3) };
    group.join(1, "--data-dir $NAME --lease 3s");
    group.join(0, "--data-dir $NAME --lease 4s");
    group.observe(2);
    let _holder = group.hold(2, "backup --ttl 1h");
    group[2].stop();
    group.ok(0, "set config text");
    let _subscriber = group.spawn(0, "subscribe config --as reload --exec false");

    let mut output = run_until(&group, 0, "daemon -- sh -c exec 3<&0; read line <&3 &", "leftover");
    output.push(wait_as(&group, "unrenewed", "locks backup", "unrenewed"));
    for check in ["lease", "lock", "subscriber"] {
        output.push(wait_as(&group, check, "doctor", &format!(r#""check":"{check}""#)));
    }

    // The creator of a group breaks ties, so the first agent loses its majority.
    let members = group.json(0, "members");
    let first = members["members"].as_array().unwrap().iter().find(|it| it["decides_tie"] == true);
    output.push(("members (entry that decides a tie)".into(), first.unwrap().clone()));
    group.kill(&[1]);
    output.push(wait_as(&group, "cause", "doctor", r#""cause":"#));
    for line in ["get config --local", "locks unused", "jobs"] {
        output.push(wait_as(&group, "old", line, r#""may_be_old":true"#));
    }
    output.extend(run_until(
        &group,
        0,
        "report --schedule @yearly --repeat --timeout 1s -- true",
        "dropped",
    ));
    output
}

/// A group of two with its witness, which then starts alone and cannot vouch for its values.
fn witness(program: &Path) -> Output {
    let mut group = pair_with_witness(program);
    let mut output = vec![wait_as(&group, "absent", "doctor", "absent, so")];

    // The other machines lack the field `witness`, so it would count as optional in the whole list.
    let members = group.json(0, "members");
    output.push(("members (entry of a witness)".into(), members["members"][2].clone()));

    group.kill(&[0, 1]);
    group.start(2, "--data-dir $NAME --durable").wait_for("ready");
    let mut subscriber = group.spawn(2, "subscribe config --output json");
    output.push(("subscribe (old)".into(), subscriber.wait_for("rumor")));
    output
}

/// An agent that stalls again and again.
fn starved(program: &Path) -> Output {
    let mut group = Group { program: program.into(), ..Group::new(1) };
    group.join(0, "--data-dir $NAME");

    let starvation = Starvation::of(&group[0]);
    let status = wait_as(&group, "unfit", "status --timeout 1m", r#""cause":"stalls""#);
    starvation.end();
    vec![status]
}

/// The demo and the simulator.
fn demo(program: &Path) -> Output {
    let lines = [
        "demo --for 2s --nodes 2 --record runs",
        "sim replay --trace runs/n1.rec runs/n2.rec",
        "sim run --seed 7 --nodes 3",
        "sim sweep --seeds 0..3",
        "sim story",
        "sim story lost-holder",
        "sim gossip --nodes 20 --rumors 2",
        "sim fleet --machines 12",
    ];
    let (output, dir) = (run_all(program, &lines), Dir::new());
    let mut tour = dir.start_other(program, "demo --tour --output json");
    for kind in ["seen", "granted", "heard", "ordered"] {
        tour.first(kind);
    }
    tour.signal("TERM");
    tour.exit_code();

    // The short demo above reports its progress only by chance.
    let mut long = dir.start_other(program, "demo --for 1h --nodes 2 --output json");
    let progress = ("demo".into(), long.first("progress"));
    long.signal("TERM");
    long.exit_code();
    [output, events("demo", &tour), vec![progress]].concat()
}

fn benchmarks(program: &Path) -> Output {
    let lines = [
        "bench multicast --nodes 2 --count 300 --quiet",
        // This fails if one node starts later than the other one ends.
        "bench lock --nodes 2 --for 3s --warmup 100ms --hold 5ms --quiet",
        "bench gossip --nodes 4 --degree 2 --settle 100ms --idle 100ms --count 5 --for 200ms \
         --burst 5 --quiet",
        "bench agent --nodes 2 --calls 5 --count 50 --quiet",
        "bench holds --nodes 1 --observers 1 --holds 2 --seconds 1 --quiet",
    ];
    run_all(program, &lines)
}
