//! Interfaces that are lists of names with values: metrics, HTTP paths, exit codes, variables.

use super::trio::{NOT_DURABLE, Trio};
use crate::harness::{
    Dir, Group, Process, wait_until,
    web::{JSON, request},
};
use regex::Regex;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::Path,
};

pub(crate) type List = BTreeMap<String, String>;

/// Each setting takes at least one of these values.
const VALUES: [&str; 7] = ["web1", "7s", "json", "7", "true", "660", "7MiB"];

pub(crate) fn write(list: &List) -> String {
    list.iter().map(|(name, value)| format!("{name} = {value}\n")).collect::<Vec<_>>().concat()
}

pub(crate) fn read(text: &str) -> List {
    let lines = text.lines().filter_map(|line| line.split_once(" = "));
    lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Describes the entries of `was` that were removed or changed.
pub(crate) fn missing(was: &List, now: &List) -> Vec<String> {
    let missing = was.iter().filter_map(|(name, was)| match now.get(name) {
        Some(now) if now == was => None,
        Some(now) => Some(format!("changed: {name} was {was}, and is {now}")),
        None => Some(format!("removed: {name}")),
    });
    missing.collect()
}

/// Two agents that have delivered a message and run a job.
fn pair(program: &Path) -> Group {
    let group = Trio::pair(program, &format!("--lease 3s {NOT_DURABLE}")).group;
    group.ok(1, "send hello");
    group.ok(1, "publish news hello");
    group.ok(1, "lock nightly --every 1h -- true");
    group
}

/// An agent that waits for a second one to create its group.
fn waiting(program: &Path) -> Group {
    let mut group = Group { program: program.into(), ..Group::new(1) };
    group.start(0, &format!("--join dns:localhost:{} --expect 2", group.ports[0]));
    group.wait_output(0, "status", "not in a group");
    group
}

/// The types and labels of the metrics.
pub(crate) fn metrics(program: &Path) -> List {
    let mut metrics = metrics_in(&pair(program).all_metrics(0));

    // Other agents read these before they create a group.
    let early = metrics_in(&waiting(program).get(0, "/metrics"));
    metrics.extend(early.into_iter().map(|(name, kind)| (format!("{name}, while waiting"), kind)));
    metrics
}

fn metrics_in(text: &str) -> List {
    let label = Regex::new(r#"(\w+)="([^"]*)"#).unwrap();
    let mut metrics = List::new();
    for line in text.lines() {
        if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' '))
        {
            // Only the classic format has this suffix in the name of a family.
            let name = name.trim_end_matches("_total");
            metrics.insert(format!("family {name}"), kind.to_owned());
        } else if !line.starts_with('#') {
            let name = line.split(['{', ' ']).next().unwrap();
            let labels = label.captures_iter(line).map(|found| match &found[1] {
                name @ ("kind" | "check" | "severity") => format!("{name}={}", &found[2]),
                name => name.to_owned(),
            });
            let labels = labels.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
            // Alerts select by those values, so each is a line of its own.
            metrics.insert(format!("{name}{{{}}}", labels.join(",")), "sample".into());
        }
    }
    metrics
}

/// The status and content type of each HTTP path.
pub(crate) fn http(program: &Path) -> List {
    let pair = pair(program);
    wait_until("the end of the start", || pair.get(0, "/readyz").starts_with("ready"));
    let answer = |group: &Group, line: &str, body: &str| {
        let answer = request(group.ports[0], line, &[JSON], body);
        let kind = answer.headers.lines().find_map(|line| line.strip_prefix("content-type: "));
        format!("{} {}", answer.status, kind.unwrap_or_default())
    };

    let answers = [
        ("GET /", ""),
        ("GET /livez", ""),
        ("GET /readyz", ""),
        ("GET /metrics", ""),
        ("GET /api/feed", ""),
        ("GET /api/group", ""),
        ("GET /api/picture", ""),
        ("POST /api/send", r#"{"text": "hello"}"#),
        ("POST /api/publish", r#"{"text": "hello"}"#),
    ]
    .map(|(line, body)| (line.to_owned(), answer(&pair, line, body)));

    let waiting = waiting(program);
    let early = ["GET /livez", "GET /readyz", "GET /metrics"]
        .map(|line| (format!("{line}, while waiting"), answer(&waiting, line, "")));
    answers.into_iter().chain(early).collect()
}

/// The commands whose exit codes are compared in a working group. They run in this order.
const COMMANDS: &[&str] = &[
    "status",
    "status --nonsense",
    "doctor",
    "deliveries --timeout 100ms",
    "lock free -- true",
    "lock free -- false",
    "lock taken --try -- true",
    "lock taken --timeout 100ms -- true",
    "lock taken --try --conflict-exit-code 9 -- true",
    "lock gpu --permits 3 -- true",
    "lock nightly --every 1h -- false",
    "lock nightly --every 1h --skipped-exit-code 9 -- true",
    "lock nightly --every 1h --try -- true",
    "lock failing --every 1h -- false",
    "lock taken --every 1s -- true",
    "jobs nightly",
    "jobs unknown",
    "subscribe --last 1 --count 1 --exec true",
    "subscribe --last 1 --count 1 --exec false",
    "subscribe --exec ./missing",
    "lock deploy --ttl 1h --detach",
    "lock deploy --ttl 1h --detach --try",
    "lock deploy --renew 0123456789abcdef",
    "unlock deploy 0123456789abcdef",
    "unlock deploy malformed",
    "unlock deploy --break",
    "lock slow --schedule @yearly --time-limit 1s -- sleep 60",
    "publish config text --retain",
    "get config",
    "get unknown",
    "send first --id once",
    "send second --id once",
    "resize 2",
    "leave --cancel",
    "lock taken --timeout 0 -- true",
    "lock patient --grace 5m -- true",
    "lock late --schedule '0 0 29 2 *' --max-delay 1s -- true",
    "unlock taken --break --fence 1000000",
    "set config other",
    "publish news late --wait 3 --timeout 100ms --unknown-exit-code 9",
    "publish unknown --remove",
    "sim sweep --seeds 0..1 --keep-going",
    "set number -5",
    "send -hello",
    "lock free --timeout '2 hours' -- true",
    "lock free --timeout 1,5s -- true",
    "subscribe --last 1,000 --count 1",
    "subscribe --as reader --once --state-dir ~/state",
    "set counter 0 --if-absent",
    "set counter 1 --if-absent",
    "get counter --local",
    "lock retried --every 1h --retry-delay 1h -- false",
    "lock retried --every 1h --retry-delay 1h -- true",
    "subscribe --last 1 --count 1 -- true",
    "cron --check missing",
    "init",
];

pub(crate) fn exit_codes(program: &Path) -> List {
    // This command waits half a minute for its agent, so it runs beside the others.
    let (_group, mut postponed) = postponed_write(program);

    let mut pair = pair(program);
    let run =
        |pair: &Group, line: &str| (line.to_owned(), pair.run(1, line).code.unwrap().to_string());
    let locks = ["taken", "gpu --permits 2 --lost-exit-code 8"];
    let holders = locks.map(|lock| pair.hold(1, lock));
    let mut codes: List = COMMANDS.iter().map(|line| run(&pair, line)).collect();
    codes.extend(["set config locked", "get config"].map(|line| under_lock(&pair, line)));
    codes.extend([on_full_disk(&pair, "status")]);

    // The second agent has no majority by itself.
    pair.kill(&[0]);
    for (lock, mut holder) in locks.into_iter().zip(holders) {
        codes
            .insert(format!("lock {lock}, which is lost"), holder.exit_code().unwrap().to_string());
    }
    let lines = ["doctor --output json", "lock deploy --renew 0123456789abcdef --timeout 1s"];
    codes.extend(lines.map(|line| run(&pair, line)));
    codes.extend([under_lock(&pair, "get config --timeout 5s")]);

    pair.kill(&[1]);
    codes.extend(["members", "doctor --timeout 100ms", "holds"].map(|line| run(&pair, line)));

    // The first messages are lost.
    let flags = format!("--data-dir $NAME --lease 3s {NOT_DURABLE}");
    (0..2).for_each(|index| _ = pair.start(index, &flags));
    pair.wait_view();
    pair.ok(1, "send later");
    codes.extend([run(&pair, "deliveries --from 1 --once")]);

    let mut pair = Trio::pair(program, "--lease 3s").group;
    pair.kill(&[0]);
    pair.wait_output(1, "status", "no majority");
    codes.insert("leave, without a majority".into(), run(&pair, "leave").1);
    codes.extend(interrupted_leave(program));

    let code = postponed.exit_code().unwrap().to_string();
    codes.insert("set config late, which is postponed and loses its agent".into(), code);
    codes
}

/// Starts a write that its agent postpones for lack of a majority, and kills that agent.
fn postponed_write(program: &Path) -> (Group, Process) {
    let mut pair = Trio::pair(program, "--lease 3s").group;
    pair.kill(&[0]);

    let writer = Process::spawn(pair.command(1, "set config late").env("ROUNDELAY_LOCK", "state"));
    writer.wait_stderr("trying again");
    pair.kill(&[1]);
    (pair, writer)
}

/// The exit codes of `leave` at an agent that gets SIGTERM, and is then stopped by SIGINT.
fn interrupted_leave(program: &Path) -> List {
    let mut pair = Trio::pair(program, "--drain 1h").group;
    let _holder = pair.hold(1, "backup");
    pair[1].signal("TERM");
    pair[1].wait_for("draining");

    let mut leave = pair.spawn(1, "leave --drain 1h");
    leave.wait_text("backup");
    let cancelled = pair.run(1, "leave --cancel").code;
    pair[1].signal("INT");

    let codes = [
        ("leave --cancel, after SIGTERM", cancelled),
        ("leave --drain 1h, whose agent a signal stops", leave.exit_code()),
    ];
    codes.map(|(case, code)| (case.to_owned(), code.unwrap().to_string())).into()
}

/// The exit code of a command that runs under a lock at the second agent.
fn under_lock(pair: &Group, line: &str) -> (String, String) {
    let ended = Process::spawn(pair.command(1, line).env("ROUNDELAY_LOCK", "state")).pipe("");
    (format!("{line}, under a lock"), ended.code.unwrap().to_string())
}

/// The exit code of a command that cannot write its output.
fn on_full_disk(pair: &Group, line: &str) -> (String, String) {
    let full = fs::File::options().write(true).open("/dev/full").unwrap();
    let ended = pair.command(1, line).stdout(full).output().unwrap();
    (format!("{line} >/dev/full"), ended.status.code().unwrap().to_string())
}

/// The settings that the program shows with these environment variables.
fn settings(program: &Path, dir: &Dir, variables: &[(&str, &str)]) -> Option<Vec<Value>> {
    let mut command = dir.command(program, "config show --output json");
    let ended = Process::spawn(command.envs(variables.iter().copied())).finish();
    let shown: Value = serde_json::from_str(ended.stdout.lines().next()?).unwrap();
    shown["settings"].as_array().cloned()
}

/// The value that a program reads from each line of a settings file, by the name in that line.
pub(crate) fn settings_in(program: &Path, file: &Path) -> List {
    let (dir, text) = (Dir::new(), fs::read_to_string(file).unwrap());
    dir.write("roundelay.toml", &text);
    let settings = settings(program, &dir, &[("ROUNDELAY_CONFIG", "roundelay.toml")]);
    let settings = settings.unwrap_or_default();
    let lines = text.lines().zip(1..).filter_map(|(line, number)| {
        let origin = format!("roundelay.toml:{number}:1");
        let read = settings.iter().find(|setting| setting["origin"] == origin)?;
        Some((line.split_once(" = ")?.0.to_owned(), read["value"].as_str()?.to_owned()))
    });
    lines.collect()
}

/// Writes a file with all settings that can be combined, each with a valid value.
pub(crate) fn write_settings(program: &Path, file: &Path) {
    let dir = Dir::new();
    let names = settings(program, &dir, &[]).unwrap();
    let mut text = String::new();
    for name in names.iter().map(|setting| setting["name"].as_str().unwrap()) {
        let is_bare = |value: &str| value == "true" || value.parse::<u64>().is_ok();
        let values = VALUES.iter().map(|value| {
            let value = if is_bare(value) { (*value).to_owned() } else { format!("{value:?}") };
            format!("{text}{name} = {value}\n")
        });
        let is_accepted = |text: &String| {
            fs::write(file, text).unwrap();
            !settings_in(program, file).is_empty()
        };
        text = values.into_iter().find(is_accepted).unwrap_or(text);
    }
    fs::write(file, text).unwrap();
}

/// The variables for settings, each with a valid value, and those that commands and handlers get.
pub(crate) fn variables(program: &Path, known: Option<&List>) -> List {
    let dir = Dir::new();
    let names = settings(program, &dir, &[]).unwrap();
    let names = names.iter().map(|setting| setting["name"].as_str().unwrap());
    let names = names.map(|name| format!("ROUNDELAY_{}", name.to_uppercase().replace('-', "_")));
    let mut variables = List::new();
    let known =
        known.into_iter().flatten().map(|(name, value)| (name.clone(), vec![value.as_str()]));
    for (name, values) in names.map(|name| (name, VALUES.to_vec())).chain(known) {
        let value = values.into_iter().find(|value| {
            let set = settings(program, &dir, &[(&name, value)]).unwrap_or_default();
            set.iter().any(|setting| setting["origin"] == *name && setting["value"] == *value)
        });
        variables.extend(value.map(|value| (name, value.to_owned())));
    }

    let pair = pair(program);
    let locks = ["lock gpu --permits 2 --", "lock report --schedule @yearly --"];
    for name in locks.into_iter().flat_map(|line| passed_variables(&pair, line)) {
        variables.entry(name).or_insert_with(|| "(for a command that has a lock)".into());
    }
    for reader in ["subscribe --last 1", "deliveries --from 1", "members --watch"] {
        for name in passed_variables(&pair, &format!("{reader} --exec")) {
            variables.insert(format!("{name} of {reader}"), "(for a handler)".into());
        }
    }
    variables
}

/// The names of the variables that a command passes to the program that is appended to its line.
fn passed_variables(pair: &Group, line: &str) -> Vec<String> {
    // A handler may run several times, and only a complete list may appear under the final name.
    let script =
        "printf '#!/bin/sh\\nenv >new; mv new passed\\n' >list; chmod +x list; rm -f passed";
    pair.dir.shell(script);
    let mut command = pair.command(1, &format!("{line} ./list"));
    let mut process = Process::spawn(command.env_remove("ROUNDELAY_STATE_DIR"));
    wait_until("the variables", || pair.dir.join("passed").exists());
    process.signal("TERM");
    process.finish();

    let passed = pair.dir.read("passed");
    let names = passed.lines().filter_map(|line| Some(line.split_once('=')?.0));
    let is_passed = |name: &&str| name.starts_with("ROUNDELAY_") && *name != "ROUNDELAY_AGENT";
    names.filter(is_passed).filter(|name| env::var_os(name).is_none()).map(str::to_owned).collect()
}
