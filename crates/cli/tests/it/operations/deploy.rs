//! The files in `deploy/` are valid, use existing flags and metrics, and work as they say.

use crate::harness::{
    Dir, Ended, Group, PROGRAM, Process, assert_contains, is_available, wait_until, web,
};
use regex::Regex;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs,
    os::unix::fs::symlink,
    path::PathBuf,
    process::Command,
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
    if !is_available("Python with PyYAML", "python3 -c import yaml") {
        return None;
    }
    Some(serde_json::from_str(&python(CONVERT, [path(name)])).unwrap())
}

/// Runs a Python script, which must succeed, and returns its output.
fn python(script: &str, args: impl IntoIterator<Item: AsRef<OsStr>>) -> String {
    Process::spawn(Command::new("python3").args(["-c", script]).args(args)).pipe("").ok()
}

/// Checks that an agent has all flags among these arguments.
fn check_flags(args: &[&str]) {
    let help = Dir::new().run("agent --help").ok();
    for arg in args.iter().filter(|arg| arg.starts_with("--")) {
        assert_contains(&help.replace('\n', " "), &format!("{} ", arg.split('=').next().unwrap()));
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

/// The names of these metrics, each with its labels.
fn labels_by_metric(metrics: &str) -> BTreeMap<String, BTreeSet<String>> {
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
    let mut group = Group::joined(2, "");
    group.ok(0, "lock x --every 1h -- true");
    let known = labels_by_metric(&group.all_metrics(0));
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
            assert!(known.contains_key(metric.as_str()), "{expression}: no {}", metric.as_str());
            labels.extend(known[metric.as_str()].iter().map(String::as_str));
        }
        let used = [&expression, &shown].into_iter().flat_map(|text| label.captures_iter(text));
        for used in used {
            let used = used.iter().skip(1).flatten().next().unwrap().as_str();
            assert!(labels.contains(used), "{expression}, {shown}: no {used} in {labels:?}");
        }
    }
    group.stop();
}

#[test]
fn prometheus_queries_are_valid() {
    if is_available("Python with promql-parser", "python3 -c import promql_parser") {
        python(PARSE, queries().into_iter().map(|query| query.expression));
    }
}

#[test]
fn alerts_fire_when_they_should() {
    if !is_available("promtool, a part of Prometheus,", "promtool --version") {
        return;
    }
    let dir = Dir::new();
    dir.write("prometheus-rules.yaml", read("prometheus-rules.yaml"));
    dir.write("alerts.yaml", include_str!("alerts.yaml"));
    dir.start_other("promtool", "test rules alerts.yaml").pipe("").prints(0, "SUCCESS");
}

#[test]
fn every_problem_of_doctor_raises_an_alert() {
    if !is_available("promtool, a part of Prometheus,", "promtool --version") {
        return;
    }
    let group = Group::joined(2, "");
    let metrics = group.all_metrics(0);

    // An agent has a series for every check, whether or not that finds anything.
    let problem = Regex::new(r#"roundelay_findings\{.*severity="problem"\}"#).unwrap();
    let test = |series: regex::Match<'_>| {
        let expr = r#"count(ALERTS{alertstate="firing", check!=""})"#;
        json!({
            "name": series.as_str(),
            "interval": "1m",
            "input_series": [{"series": series.as_str(), "values": "0x35 1x35"}],
            "promql_expr_test": [
                {"expr": expr, "eval_time": "35m", "exp_samples": []},
                {"expr": expr, "eval_time": "70m", "exp_samples": [{"labels": "{}", "value": 1}]},
            ],
        })
    };
    let tests: Vec<Value> = problem.find_iter(&metrics).map(test).collect();
    assert!(tests.len() > 1, "{metrics}");

    let file = json!({"rule_files": [path("prometheus-rules.yaml")], "tests": tests});
    group.dir.write("alerts.json", file.to_string());
    group.dir.start_other("promtool", "test rules alerts.json").pipe("").prints(0, "SUCCESS");
}

#[test]
fn only_one_waiter_per_machine_stands_by_for_a_running_holder() {
    let group = Group::joined(2, "");
    let _leader = group.hold(0, "web");
    group.ok(0, "lock deploy --detach --ttl 1h");

    let lines = [
        "lock web -- true",
        "lock web -- true",
        "lock deploy -- true",
        "lock web --every 1h -- true",
    ];
    let _waiters = lines.map(|line| group.spawn(1, line));
    wait_until("one standby among four waiters", || {
        let metrics = group.get(1, "/metrics");
        metrics.contains("\nroundelay_lock_waiters 4\n")
            && metrics.contains("\nroundelay_lock_standbys 1\n")
    });
}

/// A member, an observer, an agent that searches for others, and one that finds no group. The last port is free.
fn agents_in_every_state() -> Group {
    let mut group = Group::new(5);
    let nobody = group.address(4);
    group.join(0, "--data-dir $NAME");
    group.observe(1);
    group.start(2, &format!("--join dns:{nobody} --expect 2"));
    group.start(3, &format!("--join {nobody}"));

    for agent in [2, 3] {
        group.wait_output(agent, "status", "not in a group");
    }
    group
}

#[test]
fn metrics_pass_the_check_of_promtool() {
    if !is_available("promtool, a part of Prometheus,", "promtool --version") {
        return;
    }
    let check = |metrics: String| {
        let ended = Dir::new().start_other("promtool", "check metrics").pipe(&metrics);
        let has_remarks = !ended.stdout.is_empty() || !ended.stderr.is_empty();
        assert!(ended.code == Some(0) && !has_remarks, "{ended:?}\n{metrics}");
    };

    let group = agents_in_every_state();
    (0..4).for_each(|agent| check(group.get(agent, "/metrics")));

    // Some metrics exist only with a second member or a job, and some only without a majority.
    let mut pair = Group::joined(2, "");
    pair.ok(0, r#"lock 'a "quoted\" name' --schedule @yearly -- true"#);
    check(pair.all_metrics(1));
    pair.kill(&[0]);
    pair.wait_output(1, "status", "no majority");
    check(pair.get(1, "/metrics"));
}

#[test]
fn metrics_have_a_format_that_the_request_accepts() {
    const CLASSIC: &str = "text/plain; version=0.0.4";
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0";
    let group = agents_in_every_state();

    for (accept, kind) in [("*/*", CLASSIC), (CLASSIC, CLASSIC), (OPEN_METRICS, OPEN_METRICS)] {
        for port in &group.ports[..4] {
            let answer = web::request(*port, "GET /metrics", &[&format!("Accept: {accept}")], "");
            assert_contains(&answer.headers, &format!("content-type: {kind}"));

            let metrics = answer.text();
            assert_contains(
                &metrics,
                "# TYPE roundelay_agent_info gauge\nroundelay_agent_info{node=",
            );
            assert_eq!(metrics.ends_with("# EOF\n"), kind == OPEN_METRICS, "{metrics}");
        }
    }
}

#[test]
fn prometheus_scrapes_agents_in_every_state() {
    if !is_available("Prometheus", "prometheus --version") {
        return;
    }
    let group = agents_in_every_state();
    let server = group.address(5);

    let targets: Vec<String> = (0..4).map(|index| group.address(index)).collect();
    let job = json!({"job_name": "agents", "static_configs": [{"targets": targets}]});
    let config = json!({"global": {"scrape_interval": "2s"}, "scrape_configs": [job]});
    group.dir.write("prometheus.json", config.to_string());
    let flags = "--config.file=prometheus.json --storage.tsdb.path=series --web.listen-address";
    let _prometheus = group.dir.start_other("prometheus", &format!("{flags}={server}"));

    let query =
        format!("query instant http://{server} sum(max_over_time(roundelay_agent_info[1h]))");
    wait_until("a scrape of each agent", || {
        group.dir.start_other("promtool", &query).pipe("").stdout.contains("=> 4 ")
    });
}

/// Runs the job of a crontab as cron does, on a machine whose files are below the group's directory.
/// The user is `alice`, and the program is installed in the directory `installed`.
fn run_crontab(group: &Group, crontab: &str, installed: &str) -> Ended {
    let machine = Dir::new();
    machine.shell(&format!("mkdir -p usr/local/bin home/alice .{installed}"));
    symlink(PROGRAM, machine.join(&format!(".{installed}/roundelay"))).unwrap();
    for script in ["usr/local/bin/backup.sh", "home/alice/backup.sh"] {
        machine.shell(&format!("printf '#!/bin/sh\\necho saved\\n' >{script}; chmod +x {script}"));
    }

    let root = machine.path().display();
    let search = crontab.lines().find_map(|line| line.trim().strip_prefix("PATH="));
    let search = search.unwrap_or("/usr/bin:/bin").split(':').map(|dir| format!("{root}{dir}"));
    let job = Regex::new(r"(?m)^ *0 2 \* \* \*(?: root)?( .*)").unwrap();
    let job = job.captures(crontab).expect("a job")[1].replace(" /", &format!(" {root}/"));

    let home = machine.join("home/alice");
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &job]).current_dir(&home).env_clear().env("HOME", &home);
    shell.env("PATH", search.collect::<Vec<_>>().join(":"));
    Process::spawn(shell.env("ROUNDELAY_AGENT", group.address(0))).pipe("")
}

#[test]
fn crontabs_work_with_the_path_of_cron() {
    let group = Group::joined(1, "");
    for (file, installed) in [
        ("nightly.cron", "/usr/bin"),
        ("nightly.cron", "/usr/local/bin"),
        ("../docs/jobs.md", "/home/alice/.cargo/bin"),
    ] {
        assert_eq!(run_crontab(&group, &read(file), installed).ok(), "saved\n", "{file}");
        group.ok(0, "jobs nightly --forget");
    }
}

/// By default, systemd signals every process of a unit, and `roundelay` passes its own signal on.
#[test]
fn units_leave_the_signal_for_a_command_to_roundelay() {
    let names = fs::read_dir(path("")).unwrap().map(|entry| entry.unwrap().file_name());
    let names = names.map(|name| name.into_string().unwrap());

    for name in names.filter(|name| name.ends_with(".service") && name != "roundelay.service") {
        assert!(read(&name).lines().any(|line| line == "KillMode=mixed"), "{name}");
    }
}

#[test]
fn systemd_unit_is_valid() {
    let unit = read("roundelay.service");
    let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/bin/roundelay "));
    // Without this setting, systemd gives up after five failed starts.
    assert!(unit.lines().any(|line| line == "StartLimitIntervalSec=0"), "{unit}");
    check_flags(&start.unwrap().split(' ').collect::<Vec<_>>());
    let dir = Dir::new();
    dir.write("roundelay.toml", read("roundelay.toml"));
    dir.run("config show").ok();

    if !is_available("systemd-analyze", "systemd-analyze --version") {
        return;
    }
    let units = ["roundelay.service", "roundelay-cron.service", "nightly.service"];
    for name in units {
        // systemd checks that the program exists.
        dir.write(name, read(name).replace("/usr/bin/roundelay", PROGRAM));
    }
    let mut verify = dir.command("systemd-analyze", "verify --man=no");
    let ended = Process::spawn(verify.args(units.map(|name| dir.join(name)))).pipe("");
    let complains = ["roundelay", "nightly"].iter().any(|name| ended.stderr.contains(name));
    assert!(ended.code == Some(0) && !complains, "{ended:?}");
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
    check_flags(&args);
    let name = service["metadata"]["name"].as_str().unwrap();
    assert!(args.contains(&format!("--join=dns:{name}").as_str()), "{args:?}");
    let drain = args.iter().find_map(|arg| arg.strip_prefix("--drain=")).unwrap();
    let drain = roundelay_program::args::time(drain).unwrap().as_secs();
    assert!(pod["terminationGracePeriodSeconds"].as_u64().unwrap() >= drain + 10);
    let replicas = spec["replicas"].as_i64().unwrap();
    assert!(args.contains(&format!("--expect={replicas}").as_str()), "{args:?}");

    let pod_name = |number| format!("{}-{number}", set["metadata"]["name"].as_str().unwrap());
    let founders = (0..replicas).map(pod_name).collect::<Vec<_>>().join(",");
    assert!(args.contains(&format!("--founders={founders}").as_str()), "{args:?}");
}

#[test]
fn kubernetes_hook_leaves_the_witness_its_vote() {
    let Some(all) = documents("kubernetes.yaml") else { return };
    let set = all.iter().find(|one| one["kind"] == "StatefulSet").unwrap();
    let hook = &set["spec"]["template"]["spec"]["containers"][0]["lifecycle"]["preStop"];
    let words = hook["exec"]["command"].as_array().unwrap()[1..].iter();
    let line = words.map(|word| word.as_str().unwrap()).collect::<Vec<_>>().join(" ");

    let mut group = Group::joined(3, "");
    group.run(2, &line).prints(0, "its group expects it back");
    group[2].expect_exit(0);
    group.wait_output(0, "members", "witness");
}

/// A hung agent cannot react to SIGTERM, so it must not get the time for draining.
#[test]
fn kubernetes_replaces_a_hung_agent_within_a_minute() {
    let Some(all) = documents("kubernetes.yaml") else { return };
    let set = all.iter().find(|one| one["kind"] == "StatefulSet").unwrap();
    let pod = &set["spec"]["template"]["spec"];
    let probe = &pod["containers"][0]["livenessProbe"];

    // The fallbacks are those of Kubernetes.
    let failures = probe["failureThreshold"].as_u64().unwrap_or(3);
    let period = probe["periodSeconds"].as_u64().unwrap_or(10);
    let grace = [probe, pod].iter().find_map(|it| it["terminationGracePeriodSeconds"].as_u64());
    assert!(failures * period + grace.unwrap_or(30) <= 60, "{probe}");
}

#[test]
fn container_file_is_valid() {
    let text = read("Containerfile").replace("\\\n", " ");
    let lines: Vec<&str> =
        text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    assert!(lines[0].starts_with("FROM "), "{}", lines[0]);
    let known = "FROM WORKDIR COPY RUN USER ENV VOLUME EXPOSE ENTRYPOINT CMD";
    for line in &lines {
        let (instruction, rest) = line.split_once(' ').unwrap();
        assert!(known.split(' ').any(|known| known == instruction), "{line}");
        if ["ENTRYPOINT", "CMD"].contains(&instruction) {
            serde_json::from_str::<Vec<String>>(rest).unwrap();
        }
    }
}
