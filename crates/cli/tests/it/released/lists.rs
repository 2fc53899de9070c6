//! Interfaces that are a list of names with a value each: metrics, HTTP paths, exit codes, variables.

use super::trio::{Kind, Trio};
use crate::process::{Dir, Ended, Process, SOON, finish, web::ask};
use regex::Regex;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

pub(crate) type List = BTreeMap<String, String>;

/// Each setting takes at least one of these values.
const VALUES: [&str; 5] = ["web1", "7s", "json", "7", "true"];

pub(crate) fn write(list: &List) -> String {
    list.iter().fold(String::new(), |mut text, (name, value)| {
        writeln!(text, "{name} = {value}").unwrap();
        text
    })
}

pub(crate) fn read(text: &str) -> List {
    let lines = text.lines().filter_map(|line| line.split_once(" = "));
    lines.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// What of `was` is gone or has another value.
pub(crate) fn missing(was: &List, now: &List) -> Vec<String> {
    let missing = was.iter().filter_map(|(name, was)| match now.get(name) {
        Some(now) if now == was => None,
        Some(now) => Some(format!("changed: {name} was {was}, and is {now}")),
        None => Some(format!("removed: {name}")),
    });
    missing.collect()
}

/// Two agents that have worked.
fn pair(program: &Path) -> Trio {
    let lease = ["--lease", "1s"].map(str::to_owned);
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, &lease);
    trio.start(0, None);
    trio.wait_all();
    trio.start(1, Some(0));
    trio.wait_all();
    trio.send(1, "hello");
    trio
}

/// The types and labels of the metrics.
pub(crate) fn metrics(program: &Path) -> List {
    let pair = pair(program);
    let deadline = Instant::now() + SOON;
    let text = loop {
        let text = ask(pair.port(0), "GET /metrics", &[], "").text();
        // The way to a peer is measured by its heartbeats.
        if text.contains("\nroundelay_link_round_trip_seconds{") || Instant::now() > deadline {
            break text;
        }
        thread::sleep(Duration::from_millis(50));
    };
    let label = Regex::new(r#"(\w+)="([^"]*)"#).unwrap();
    let mut metrics = List::new();
    for line in text.lines() {
        if let Some((name, kind)) =
            line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' '))
        {
            metrics.insert(format!("family {name}"), kind.to_owned());
        } else if !line.starts_with('#') {
            let name = line.split(['{', ' ']).next().unwrap();
            let labels = label.captures_iter(line).map(|found| match &found[1] {
                "kind" => format!("kind={}", &found[2]),
                name => name.to_owned(),
            });
            let labels = labels.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
            // Each kind is a line of its own.
            metrics.insert(format!("{name}{{{}}}", labels.join(",")), "sample".into());
        }
    }
    metrics
}

/// What an agent answers to browsers and probes.
pub(crate) fn http(program: &Path) -> List {
    let pair = pair(program);
    let json = ["Content-Type: application/json"];
    let answers = [
        ("GET /", ""),
        ("GET /livez", ""),
        ("GET /readyz", ""),
        ("GET /metrics", ""),
        ("GET /api/feed", ""),
        ("GET /api/group", ""),
        ("POST /api/send", r#"{"text": "hello"}"#),
        ("POST /api/publish", r#"{"text": "hello"}"#),
    ]
    .map(|(request, body)| {
        let answer = ask(pair.port(0), request, &json, body);
        let kind = answer.headers.lines().find_map(|line| line.strip_prefix("content-type: "));
        (request.to_owned(), format!("{} {}", answer.status, kind.unwrap_or_default()))
    });
    answers.into()
}

pub(crate) fn exit_codes(program: &Path) -> List {
    let mut pair = pair(program);
    let run = |pair: &Trio, args: &str| {
        let words: Vec<&str> = args.split(' ').collect();
        let Ended { code, .. } = finish(pair.begin(1, &words), "");
        (args.to_owned(), code.unwrap().to_string())
    };
    let hold = ["lock taken", "lock gpu --permits 2 --lost-exit-code 8"];
    let mut holders = hold.map(|args| {
        let words: Vec<&str> = args.split(' ').collect();
        let command = ["--", "sh", "-c", "echo; exec sleep 60"];
        let mut holder = pair.begin(1, &[&words[..], &command].concat());
        holder.line(Instant::now() + SOON).unwrap();
        holder
    });
    let codes = [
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
    ];
    let mut codes: List = codes.into_iter().map(|args| run(&pair, args)).collect();
    // The other one does not go on alone.
    pair.end(&[0], "KILL");
    for (args, holder) in hold.iter().zip(&mut holders) {
        let code = holder.wait_end(SOON).0.unwrap();
        codes.insert(format!("{args}, which is lost"), code.to_string());
    }
    codes.extend([run(&pair, "doctor --output json")]);
    pair.end(&[1], "KILL");
    codes.extend([run(&pair, "members")]);
    codes
}

/// The settings, as the program shows them with this in its environment.
fn settings(program: &Path, dir: &Dir, variables: &[(&str, &str)]) -> Option<Vec<Value>> {
    let args = ["config", "show", "--output", "json"];
    let ended = finish(Process::start_program(program, dir, &args, variables), "");
    let shown: Value = serde_json::from_str(ended.stdout.lines().next()?).unwrap();
    shown["settings"].as_array().cloned()
}

/// What a program reads in each line of a file with settings, by the names in the file.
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

/// A file with all settings that can stand beside each other, each with a value that it takes.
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
        let is_taken = |text: &String| {
            fs::write(file, text).unwrap();
            !settings_in(program, file).is_empty()
        };
        text = values.into_iter().find(is_taken).unwrap_or(text);
    }
    fs::write(file, text).unwrap();
}

/// Variables that are settings, each with a value that it takes; and what a command finds that has a lock.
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
    let lock = pair.get(0, &["lock", "gpu", "--permits", "2", "--", "env"]);
    let told = lock.lines().filter_map(|line| line.split_once('='));
    for (name, _) in told.filter(|(name, _)| name.starts_with("ROUNDELAY_")) {
        let what = || "(for a command that has a lock)".into();
        variables.entry(name.to_owned()).or_insert_with(what);
    }
    variables
}
