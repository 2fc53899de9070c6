//! The command line of the simulator: runs are reproducible, and mistakes are explained.

use crate::process::{Dir, Ended, Process, SOON, run};
use serde_json::Value;

/// Runs `roundelay sim …` and expects this exit code.
fn sim(args: &str, code: i32) -> Ended {
    let args: Vec<&str> = ["sim"].into_iter().chain(args.split_whitespace()).collect();
    let ended = run(&Dir::new(), &args, "");
    let Ended { stdout, stderr, .. } = &ended;
    assert_eq!(ended.code, Some(code), "{args:?}\n{stdout}\n{stderr}");
    ended
}

/// Runs the simulator with JSON output and returns the events.
fn events(args: &str) -> Vec<Value> {
    let text = sim(&format!("{args} --output json"), 0).stdout;
    let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(events.iter().all(|event| event["event"].is_string()), "{text}");
    events
}

/// The last event, which must have this name.
fn last(events: &[Value], name: &str) -> Value {
    let last = events.last().unwrap();
    assert_eq!(last["event"], name);
    last.clone()
}

#[test]
fn runs_are_reproducible() {
    let [one, two] = [(); 2].map(|()| sim("run --seed 11", 0).stdout);
    assert_eq!(one, two);
    assert!(one.starts_with("seed 11: "), "{one}");
    assert!(one.contains("all guarantees held\n  hash "), "{one}");
    assert_ne!(one, sim("run --seed 12", 0).stdout);
}

#[test]
fn quiet_prints_only_the_result() {
    let told = sim("run --seed 11", 0).stdout;
    let quiet = sim("run --seed 11 --quiet", 0).stdout;
    assert!(told.ends_with(&quiet) && quiet.lines().count() < 10, "{quiet}");
}

#[test]
fn run_prints_valid_json() {
    let events = events("run --seed 11 --protocol lock,multicast --nodes 3");
    assert_eq!(events[0]["event"], "run");
    assert_eq!(events[0]["nodes"], serde_json::json!(["p1", "p2", "p3"]));
    assert_eq!(events[1]["event"], "step");
    assert!(events[1]["input"].is_string() && events[1]["effects"].is_array());
    let result = last(&events, "result");
    assert_eq!(result["steps"], events.len() - 2);
    assert_eq!(result["hash"].as_str().unwrap().len(), 16);
    assert_eq!(result["counts"]["rumors"], 0);
}

#[test]
fn removed_parts_do_not_run() {
    let whole = events("run --seed 11");
    let names: Vec<&str> =
        whole[0]["ingredients"].as_array().unwrap().iter().map(|n| n.as_str().unwrap()).collect();
    // Each name is valid, and `--only` keeps what `--without` removes.
    let one = names[0];
    let rest = names[1..].join(",");
    let without = events(&format!("run --seed 11 --without {one}"));
    let only = events(&format!("run --seed 11 --only {rest}"));
    assert_eq!(without, only);
    assert_eq!(without[0]["ingredients"].as_array().unwrap().len(), names.len() - 1);
    let nothing = events(&format!("run --seed 11 --without {}", names.join(",")));
    assert_eq!(nothing[0]["ingredients"], serde_json::json!([]));
    assert_eq!(last(&nothing, "result")["counts"]["grants"], 0);
}

#[test]
fn sweep_is_independent_of_threads() {
    let [one, two] =
        [1, 2].map(|jobs| last(&events(&format!("sweep --seeds 0..200 --jobs {jobs}")), "summary"));
    for field in ["hash", "steps", "seeds", "violations", "virtual_seconds", "counts", "faults"] {
        assert!(!one[field].is_null(), "{field}");
        assert_eq!(one[field], two[field], "{field}");
    }
    assert_eq!(one["seeds"], 200);
    assert_eq!(one["violations"], 0);
    let other = last(&events("sweep --seeds 1..21"), "summary");
    assert_ne!(one["hash"], other["hash"]);
}

#[test]
fn sweep_prints_totals() {
    let Ended { stdout, stderr, .. } = sim("sweep --seeds 5..25 --protocol gossip --nodes 4", 0);
    assert!(stdout.starts_with("20 seeds, 5..25: all guarantees held\n  hash "), "{stdout}");
    for word in ["seeds/s", "per second of CPU time", "rumors"] {
        assert!(stdout.contains(word), "{word}: {stdout}");
    }
    assert!(!stdout.contains("grants"), "{stdout}");
    assert_eq!(stderr, "");
}

#[test]
fn interrupted_sweep_prints_totals() {
    let dir = Dir::new();
    let args = ["sim", "sweep", "--seeds", "0..100000000", "--output", "json"];
    let mut sweep = Process::start(&dir, &args);
    sweep.wait_handlers();
    sweep.signal("INT");
    let summary = sweep.wait_for("summary");
    assert_eq!(summary["from"], 0);
    assert_eq!(summary["to"], summary["seeds"]);
    assert!(summary["seeds"].as_u64().unwrap() < 100_000_000);
    assert_eq!(sweep.wait_end(SOON).0, Some(130));
}

#[test]
fn closed_stdout_is_tolerated() {
    let dir = Dir::new();
    let mut told = Process::start(&dir, &["sim", "run", "--seed", "11"]);
    told.close_output();
    assert_eq!(told.wait_end(SOON).0, Some(0));
    assert_eq!(told.rest(), "");
}

#[test]
fn gossip_report_is_written() {
    let dir = Dir::new();
    dir.write("half.toml", "nodes = 300\nkill = \"50%\"\nrumors = 3");
    let line =
        "sim gossip --scenario half.toml --strategy tree,flood --html page.html --output json";
    let args: Vec<&str> = line.split(' ').collect();
    let [one, two] = [(); 2].map(|()| {
        let Ended { stdout, stderr, code } = run(&dir, &args, "");
        assert_eq!(code, Some(0), "{stdout}\n{stderr}");
        let results = stdout.lines().map(|line| serde_json::from_str(line).unwrap());
        results.collect::<Vec<Value>>()
    });
    let strategies: Vec<&Value> = one.iter().map(|result| &result["strategy"]).collect();
    assert_eq!(strategies, ["tree", "flood"]);
    assert_eq!((&one[0]["living"], &one[0]["deliveries"]), (&150.into(), &(3 * 149).into()));
    assert_eq!(one[0]["hash"], two[0]["hash"]);
    let page = std::fs::read_to_string(dir.path().join("page.html")).unwrap();
    assert!(
        page.contains(&format!("<pre>roundelay {line}</pre>")) && page.contains("<svg"),
        "{page}"
    );
    // The page loads nothing from other servers.
    assert!(!page.contains("http") && !page.contains("src="), "{page}");
}

#[test]
fn gossip_survives_churn() {
    let dir = Dir::new();
    dir.write("busy.toml", "nodes = 60\njoin = 5\nchurn = \"10%\"\nrumors = 11");
    let args = ["sim", "gossip", "--scenario", "busy.toml", "--html", "page.html"];
    let Ended { stdout, stderr, code } = run(&dir, &args, "");
    assert_eq!(code, Some(0), "{stdout}\n{stderr}");
    assert!(stdout.contains("every node knew all members: "), "{stdout}");
    let page = std::fs::read_to_string(dir.path().join("page.html")).unwrap();
    assert!(page.contains("every node knows all members after"), "{page}");
}

#[test]
fn mistakes_are_explained() {
    for (args, reason) in [
        ("run", "--seed"),
        ("run --seed many", "'many'"),
        ("run --seed 1 --nodes 0", "0 is not in 1..=33"),
        ("run --seed 1 --protocol chess", "'chess'"),
        ("run --seed 1 --without rain", "--without: this run has no \"rain\"; it has "),
        ("run --seed 1 --only task:p9:1", "--only: this run has no \"task:p9:1\""),
        ("run --seed 1 --only loss --without loss", "cannot be used with"),
        ("run --seed 1 --storm soon", "not a time"),
        ("sweep", "--seeds"),
        ("sweep --seeds 10", "write it like 0..10000"),
        ("sweep --seeds 9..3", "9..3 contains no seed"),
        ("sweep --seeds 0..9 --jobs 0", "0 is not in 1..=1024"),
        ("gossip --nodes 1", "not a number of nodes from 2 to"),
        ("gossip --strategy shouting", "unknown strategy \"shouting\"; use one of tree, "),
        ("gossip --loss 100%", "write it like 5%"),
        ("gossip --scenario nowhere.toml", "cannot read nowhere.toml"),
        ("gossip --join 1000", "at least one node must stay all the time"),
        ("gossip --join 1 --strategy flood", "only with the strategies tree and rumor"),
        ("gossip --churn 1% --nodes 5000", "at most 2000 nodes"),
    ] {
        let Ended { stdout, stderr, .. } = sim(args, 2);
        assert_eq!(stdout, "", "{args}");
        assert_eq!(stderr.matches("error: ").count(), 1, "{args}: {stderr}");
        assert!(stderr.contains(reason), "{reason:?} is missing: {stderr}");
    }
}

#[test]
fn help_has_examples() {
    for command in ["", "run", "sweep", "gossip"] {
        let help = sim(&format!("{command} --help"), 0).stdout;
        assert!(help.contains("Examples:\n  roundelay sim "), "{help}");
    }
}

#[test]
fn story_page_is_written() {
    let listed = sim("story", 0).stdout;
    assert!(
        listed.contains("The token ring:\n") && listed.contains("\n  lost-holder "),
        "{listed}"
    );
    let dir = Dir::new();
    let told = run(&dir, &["sim", "story", "lost-holder", "--html", "page.html"], "");
    assert_eq!(told.code, Some(0), "{}", told.stderr);
    assert!(told.stdout.contains("\n1.020s p3 ! granted default, fence 1\n"), "{}", told.stdout);
    let page = std::fs::read_to_string(dir.path().join("page.html")).unwrap();
    for part in [
        "<pre>roundelay sim story lost-holder --html page.html</pre>",
        "p3 ! granted default",
        "<svg",
    ] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
    dir.write(
        "own.txt",
        "# One is alone.\nnodes p1\nparts lock\nfounded by p1\nat 1s p1: lock mine\nuntil 2s",
    );
    let own = run(&dir, &["sim", "story", "own.txt", "--output", "json"], "");
    let events: Vec<Value> =
        own.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        events[0],
        serde_json::json!({"event": "line", "seconds": 1.0, "text": "p1 ? lock mine"})
    );
    assert_eq!(last(&events, "result")["violations"], 0);
    assert!(
        sim("story nobody-knows", 2).stderr.contains("`roundelay sim story` lists the stories")
    );
    let broken = sim("story overtaken --without NoClocks", 1);
    assert!(broken.stdout.contains("a guarantee is violated: one_order"), "{}", broken.stdout);
}

#[test]
fn sweep_page_is_written() {
    let dir = Dir::new();
    let swept = run(&dir, &["sim", "sweep", "--seeds", "0..20", "--html", "page.html"], "");
    assert_eq!(swept.code, Some(0), "{}", swept.stderr);
    let page = std::fs::read_to_string(dir.path().join("page.html")).unwrap();
    for part in ["<td>all guarantees held", "<td>exclusion", "deliveries</text>"] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

#[test]
fn run_page_is_written() {
    let dir = Dir::new();
    let ran = run(&dir, &["sim", "run", "--seed", "7", "--quiet", "--html", "page.html"], "");
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    let page = std::fs::read_to_string(dir.path().join("page.html")).unwrap();
    let fault = "~ for 3.4 s p6 → p2 is cut";
    for part in ["<td>all guarantees held", "deliveries</text>", "p1 ! starts", fault] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}
