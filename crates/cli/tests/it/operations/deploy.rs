//! The files in `deploy/` are valid and use existing flags and metrics.

use super::{Pair, is_there};
use crate::process::{Dir, SOON, run, web};
use regex::Regex;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// Converts the documents of a YAML file to JSON.
const CONVERT: &str =
    "import json, sys, yaml; json.dump(list(yaml.safe_load_all(open(sys.argv[1]))), sys.stdout)";
/// Parses queries with the rules of Prometheus, including the types of functions.
const PARSE: &str = "
import promql_parser, sys
for query in sys.argv[1:]:
    try:
        promql_parser.parse(query)
    except ValueError as error:
        sys.exit(f'{query}: {error}')";
/// The places of labels in a query: selectors, aggregations and templates.
const LABELS: &str =
    r#"(\w+)(?:=~?|!=|!~)"|\b(?:by|on) \((\w+)\)|\{\{ ?(?:\$labels\.)?(\w+) ?\}\}"#;

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../deploy").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The documents of a YAML file, or `None` without a YAML parser.
fn documents(name: &str) -> Option<Vec<Value>> {
    if !is_there("Python with PyYAML", "python3", &["-c", "import yaml"]) {
        return None;
    }
    let done = Command::new("python3").args(["-c", CONVERT]).arg(path(name)).output().unwrap();
    assert!(done.status.success(), "{name}: {}", String::from_utf8_lossy(&done.stderr));
    Some(serde_json::from_slice(&done.stdout).unwrap())
}

/// Checks that an agent accepts these arguments.
fn check_arguments(dir: &Dir, args: &[&str]) {
    let help = run(dir, &["agent", "--help"], "").stdout;
    for arg in args.iter().filter_map(|arg| arg.strip_prefix("--")) {
        let flag = format!("--{} ", arg.split('=').next().unwrap());
        assert!(help.contains(&flag), "an agent has no flag {flag}");
    }
}

/// A query with the texts that are displayed beside its result.
struct Query {
    expression: String,
    shown: String,
}

impl Query {
    fn new(expression: &Value, shown: &Value) -> Self {
        // Grafana replaces this variable before it sends the query.
        let expression = expression.as_str().unwrap().replace("$__rate_interval", "5m");
        Self { expression, shown: shown.to_string() }
    }
}

fn dashboard() -> Value {
    serde_json::from_str(&read("grafana.json")).unwrap()
}

/// All queries of the dashboard and the rules.
fn queries() -> Vec<Query> {
    let dashboard = dashboard();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let mut queries: Vec<Query> =
        targets.map(|target| Query::new(&target["expr"], &target["legendFormat"])).collect();
    let rules = documents("prometheus-rules.yaml").unwrap_or_default();
    for rule in rules.iter().flat_map(|file| file["groups"][0]["rules"].as_array().unwrap()) {
        for part in ["alert", "for"] {
            assert!(rule[part].as_str().is_some(), "{part} is missing in {rule}");
        }
        queries.push(Query::new(&rule["expr"], &rule["annotations"]));
    }
    queries
}

/// The metrics of an agent with a peer, each with its labels.
fn metrics(port: u16) -> BTreeMap<String, BTreeSet<String>> {
    let deadline = Instant::now() + SOON;
    let metrics = loop {
        let metrics = web::ask(port, "GET /metrics", &[], "").text();
        // The round-trip time appears after the first heartbeats.
        if metrics.contains("\nroundelay_link_round_trip_seconds{") {
            break metrics;
        }
        assert!(Instant::now() < deadline, "the way is not measured: {metrics}");
        thread::sleep(Duration::from_millis(50));
    };
    let label = Regex::new(r#"(\w+)=""#).unwrap();
    let mut known: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let name = line.split(['{', ' ']).next().unwrap();
        let labels = label.captures_iter(line).map(|found| found[1].to_owned());
        known.entry(name.to_owned()).or_default().extend(labels);
    }
    known
}

#[test]
fn rules_use_existing_metrics() {
    let pair = Pair::start();
    let job =
        run(&pair.dir, &["lock", "x", "--every", "1h", "--agent", &pair.at(0), "--", "true"], "");
    assert_eq!(job.code, Some(0), "{}", job.stderr);
    let known = metrics(pair.ports[0]);
    let name = Regex::new("roundelay_[a-z_]+").unwrap();
    let label = Regex::new(LABELS).unwrap();
    let variables = dashboard()["templating"].to_string();
    for metric in name.find_iter(&variables) {
        assert!(known.contains_key(metric.as_str()), "{variables}");
    }
    for Query { expression, shown } in queries() {
        // Prometheus adds this label.
        let mut labels = BTreeSet::from(["instance"]);
        for metric in name.find_iter(&expression) {
            let its = known.get(metric.as_str());
            let its = its.unwrap_or_else(|| panic!("{expression}: no {}", metric.as_str()));
            labels.extend(its.iter().map(String::as_str));
        }
        let used = [&expression, &shown].into_iter().flat_map(|text| label.captures_iter(text));
        for used in used {
            let used = used.iter().skip(1).flatten().next().unwrap().as_str();
            assert!(labels.contains(used), "{expression}, {shown}: no {used} in {labels:?}");
        }
    }
    pair.leave();
}

#[test]
fn prometheus_queries_are_valid() {
    if !is_there("Python with promql-parser", "python3", &["-c", "import promql_parser"]) {
        return;
    }
    let queries = queries().into_iter().map(|query| query.expression);
    let done = Command::new("python3").args(["-c", PARSE]).args(queries).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[test]
fn systemd_unit_is_valid() {
    let unit = read("roundelay.service");
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/bin/roundelay "));
    // Without this setting, systemd gives up after five failed starts.
    assert!(unit.lines().any(|line| line == "StartLimitIntervalSec=0"), "{unit}");
    let dir = Dir::new();
    check_arguments(&dir, &start.unwrap().split(' ').collect::<Vec<_>>());
    let settings = read("roundelay.toml");
    dir.write("roundelay.toml", settings);
    let shown = run(&dir, &["config", "show"], "");
    assert_eq!(shown.code, Some(0), "{}", shown.stderr);

    if !is_there("systemd-analyze", "systemd-analyze", &["--version"]) {
        return;
    }
    // systemd checks that the program exists.
    let unit = unit.replace("/usr/bin/roundelay", env!("CARGO_BIN_EXE_roundelay"));
    let path = dir.write("roundelay.service", unit);
    let job =
        read("nightly.service").replace("/usr/bin/roundelay", env!("CARGO_BIN_EXE_roundelay"));
    let paths = [
        path,
        dir.write("nightly.service", job),
        dir.write("nightly.timer", read("nightly.timer")),
    ];
    let checked = Command::new("systemd-analyze").args(["verify", "--man=no"]).args(paths).output();
    let checked = checked.unwrap();
    let said = String::from_utf8_lossy(&checked.stderr).into_owned();
    let about_it: Vec<&str> = said
        .lines()
        .filter(|line| line.contains("roundelay") || line.contains("nightly"))
        .collect();
    assert!(checked.status.success() && about_it.is_empty(), "{said}");
}

#[test]
fn kubernetes_manifests_are_consistent() {
    let Some(all) = documents("kubernetes.yaml") else { return };
    let find = |kind: &str| all.iter().find(|one| one["kind"] == kind).unwrap();
    let (service, set) = (find("Service"), find("StatefulSet"));
    let spec = &set["spec"];
    assert_eq!(spec["serviceName"], service["metadata"]["name"]);
    assert_eq!(service["spec"]["clusterIP"], "None");
    let labels = &spec["template"]["metadata"]["labels"];
    assert_eq!(&service["spec"]["selector"], labels);
    assert_eq!(&spec["selector"]["matchLabels"], labels);
    assert_eq!(&find("PodDisruptionBudget")["spec"]["selector"]["matchLabels"], labels);

    let pod = &spec["template"]["spec"];
    let container = &pod["containers"][0];
    // Kubernetes always pulls the tag `latest` unless the manifest says otherwise.
    assert_eq!(container["imagePullPolicy"], "IfNotPresent");
    // The "restricted" Pod Security Standard requires these.
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    assert_eq!(container["securityContext"]["allowPrivilegeEscalation"], false);
    assert_eq!(container["securityContext"]["capabilities"]["drop"], json!(["ALL"]));

    let args = container["args"].as_array().unwrap();
    let args: Vec<&str> = args.iter().map(|arg| arg.as_str().unwrap()).collect();
    check_arguments(&Dir::new(), &args);
    let name = service["metadata"]["name"].as_str().unwrap();
    assert!(args.contains(&format!("--join=dns:{name}").as_str()), "{args:?}");
    let drain = args.iter().find_map(|arg| arg.strip_prefix("--drain=")).unwrap();
    let drain = roundelay_agent::args::time(drain).unwrap().as_secs();
    assert!(pod["terminationGracePeriodSeconds"].as_u64().unwrap() >= drain + 10);
    let replicas = spec["replicas"].as_i64().unwrap();
    assert!(args.contains(&format!("--expect={replicas}").as_str()), "{args:?}");
}

#[test]
fn container_file_is_valid() {
    let text = read("Containerfile").replace("\\\n", " ");
    let lines: Vec<&str> =
        text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    assert!(lines[0].starts_with("FROM "), "{}", lines[0]);
    let known = "FROM WORKDIR COPY RUN USER ENV VOLUME EXPOSE ENTRYPOINT CMD".split(' ');
    let known: Vec<&str> = known.collect();
    for line in &lines {
        let (instruction, rest) = line.split_once(' ').unwrap();
        assert!(known.contains(&instruction), "{line}");
        if ["ENTRYPOINT", "CMD"].contains(&instruction) {
            serde_json::from_str::<Vec<String>>(rest).unwrap();
        }
    }
}
