//! The command line of the simulator: runs are reproducible, and mistakes are explained.

use crate::harness::{Dir, Ended, assert_contains, json_lines};
use serde_json::{Value, json};

fn sim(args: &str) -> Ended {
    Dir::new().run(&format!("sim {args}"))
}

/// Runs the simulator with JSON output and returns the events.
fn events(args: &str) -> Vec<Value> {
    let events = json_lines(&sim(&format!("{args} --output json")).ok());
    assert!(events.iter().all(|event| event["event"].is_string()), "{events:?}");
    events
}

/// Runs the simulator with `--html`, checks that the page has these parts, and returns the output.
fn check_page(dir: &Dir, args: &str, parts: &[&str]) -> String {
    let output = dir.run(&format!("sim {args} --html page.html")).ok();
    for part in parts {
        assert_contains(&dir.read("page.html"), part);
    }
    output
}

/// The last event, which must have this name.
fn last(events: &[Value], name: &str) -> Value {
    let last = events.last().unwrap();
    assert_eq!(last["event"], name);
    last.clone()
}

#[test]
fn runs_are_reproducible() {
    let [one, two] = [(); 2].map(|()| sim("run --seed 11").ok());
    assert_eq!(one, two);
    assert!(one.starts_with("seed 11: "), "{one}");
    assert_contains(&one, " guarantees held\n  hash ");
    assert_ne!(one, sim("run --seed 12").ok());
}

#[test]
fn quiet_prints_only_the_result() {
    let full = sim("run --seed 11").ok();
    let quiet = sim("run --seed 11 --quiet").ok();
    assert!(full.ends_with(&quiet) && quiet.lines().count() < 10, "{quiet}");
}

#[test]
fn run_prints_valid_json() {
    let events = events("run --seed 11 --protocol lock,multicast --nodes 3");
    assert_eq!(events[0]["event"], "run");
    assert_eq!(events[0]["nodes"], json!(["p1", "p2", "p3"]));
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
    assert_eq!(nothing[0]["ingredients"], json!([]));
    assert_eq!(last(&nothing, "result")["counts"]["grants"], 0);
}

#[test]
fn run_leaves_out_a_rule() {
    let run = "run --seed 1 --protocol multicast";
    sim(run).ok();

    let ended = sim(&format!("{run} --without NoMajority")).prints(1, "guarantee: uniformity");
    assert_contains(&ended.stdout, "without the rule wait-for-majority: ");
    assert_contains(&ended.stdout, &format!("roundelay sim {run} --without wait-for-majority\n"));
}

#[test]
fn group_begins_with_one_node() {
    let run = "run --seed 11 --protocol lock --nodes 3";
    let start = "one node starts, the others join";

    assert!(!sim(run).ok().contains(start));
    assert_contains(&sim(&format!("{run} --joiners")).ok(), start);
}

#[test]
fn sweep_is_independent_of_threads() {
    let [one, two] =
        [1, 2].map(|jobs| last(&events(&format!("sweep --seeds 0..50 --jobs {jobs}")), "summary"));
    for field in ["hash", "steps", "seeds", "violations", "virtual_seconds", "counts", "faults"] {
        assert!(!one[field].is_null(), "{field}");
        assert_eq!(one[field], two[field], "{field}");
    }
    assert_eq!(one["excuses"], two["excuses"]);
    assert!(one["excuses"]["standstill"]["majority_lost"].is_number(), "{one}");
    assert_eq!(one["seeds"], 50);
    assert_eq!(one["violations"], 0);
    let other = last(&events("sweep --seeds 1..21 --keep-going"), "summary");
    assert_eq!(other["failed_seeds"], json!([]));
    assert_ne!(one["hash"], other["hash"]);
}

#[test]
fn sweep_prints_totals() {
    let Ended { stdout, stderr, .. } =
        sim("sweep --seeds 5..25 --protocol gossip --nodes 4").prints(0, "");
    assert!(
        stdout.starts_with(
            "20 seeds, 5..25: some checks were waived; the other guarantees held\n  hash "
        ),
        "{stdout}"
    );
    for word in ["seeds/s", "per second of CPU time", "\n  waived ", "dropped rumors"] {
        assert_contains(&stdout, word);
    }
    assert!(!stdout.contains("grants"), "{stdout}");
    assert_eq!(stderr, "");
}

#[test]
fn interrupted_sweep_prints_totals() {
    let dir = Dir::new();
    let mut sweep = dir.start("sim sweep --seeds 0..100000000 --output json");
    sweep.wait_handlers();
    sweep.signal("INT");
    let summary = sweep.wait_for("summary");
    assert_eq!(summary["from"], 0);
    assert_eq!(summary["to"], summary["seeds"]);
    assert!(summary["seeds"].as_u64().unwrap() < 100_000_000);
    sweep.expect_exit(130);
}

#[test]
fn closed_stdout_is_tolerated() {
    let dir = Dir::new();
    let mut run = dir.start("sim run --seed 11");
    run.close_output();
    assert_eq!(run.finish().reports(0, "").stderr, "");
}

#[test]
fn gossip_report_is_written() {
    let dir = Dir::new();
    dir.write("half.toml", "nodes = 100\nkill = \"50%\"\nrumors = 3");
    let args = "gossip --scenario half.toml --strategy 'tree,flood' --output json";
    let parts = [&format!("<pre>roundelay sim {args} --html page.html</pre>"), "<svg"];
    let [one, two] = [(); 2].map(|()| json_lines(&check_page(&dir, args, &parts)));
    let strategies: Vec<&Value> = one.iter().map(|result| &result["strategy"]).collect();
    assert_eq!(strategies, ["tree", "flood"]);
    assert_eq!([&one[0]["living"], &one[0]["deliveries"]], [50, 3 * 49]);
    assert_eq!(one[0]["hash"], two[0]["hash"]);
    let page = dir.read("page.html");
    // The page loads nothing from other servers.
    assert!(!page.contains("http") && !page.contains("src="), "{page}");
}

#[test]
fn gossip_survives_churn() {
    let dir = Dir::new();
    dir.write("busy.toml", "nodes = 60\njoin = 5\nchurn = \"10%\"\nrumors = 11");
    let output =
        check_page(&dir, "gossip --scenario busy.toml", &["every node knows all members after"]);
    assert_contains(&output, "every node knew all members: ");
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
        ("run --seed 1 --without waiting", "the rules are clock-follows-messages, "),
        ("run --seed 1 --without NoClocks,NoMajority", "a run can lack only one rule"),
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
        sim(args).is_refused(reason);
    }
}

#[test]
fn help_has_examples() {
    for command in ["", "run", "sweep", "gossip"] {
        sim(&format!("{command} --help")).prints(0, "Examples:\n  roundelay sim ");
    }
}

#[test]
fn story_page_is_written() {
    sim("story").prints(0, "The token ring:\n").prints(0, "\n  lost-holder ");
    let dir = Dir::new();
    let heading = "<pre>roundelay sim story lost-holder --html page.html</pre>";
    let output = check_page(&dir, "story lost-holder", &[heading, "p3 ! granted default", "<svg"]);
    assert_contains(&output, "\n1.020s p3 ! granted default, fence 1\n");
    dir.write(
        "own.txt",
        "# One is alone.\nnodes p1\nparts lock\nfounded by p1\nat 1s p1: lock mine\nuntil 2s",
    );
    let events = json_lines(&dir.run("sim story own.txt --output json").ok());
    assert_eq!(events[0], json!({"event": "line", "seconds": 1.0, "text": "p1 ? lock mine"}));
    assert_eq!(last(&events, "result")["violations"], 0);
    sim("story nobody-knows").reports(2, "`roundelay sim story` lists the stories");
    sim("story overtaken --without NoClocks").prints(1, "a guarantee is violated: one_order");
}

#[test]
fn story_without_a_rule_describes_its_own_run() {
    let ended = sim("story duplicate-pass --without number-passes")
        .prints(1, "p1 and p3 both hold the lock.");
    assert_contains(
        &ended.stdout,
        "# Left out: A member recognizes a copy of the token, and ignores it.",
    );
    assert!(!ended.stdout.contains("So p3 only acknowledges it"), "{}", ended.stdout);

    sim("story two-holders --without keep-the-token").prints(1, "p2 and p3 both hold the lock.");
    sim("story overtaken --without waiting").reports(2, "wait-for-clocks, wait-for-majority");
}

#[test]
fn sweep_page_is_written() {
    let parts = ["<td>waived", "<td>exclusion", "deliveries</text>"];
    check_page(&Dir::new(), "sweep --seeds 0..20", &parts);
}

#[test]
fn run_page_is_written() {
    let fault = "~ for 3.4 s p6 → p2 is cut";
    let parts = [" guarantees held", "deliveries</text>", "p1 ! asked", fault];
    check_page(&Dir::new(), "run --seed 7 --quiet", &parts);
}
