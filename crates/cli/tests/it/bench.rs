//! Runs small benchmarks and checks their output and exit codes, but not their speed.

use crate::harness::{Dir, Ended, assert_contains, free_ports, retry};
use serde_json::Value;

/// Runs `roundelay bench` with these arguments.
fn bench(args: &str) -> Ended {
    Dir::new().run(&format!("bench {args}"))
}

/// Runs a benchmark, which must succeed, and returns its result.
fn result(args: &str) -> Value {
    undisturbed(args, |_| true)
}

/// Repeats a benchmark until its result is as `expected` without a stall, which can use up the
/// measured time or cause repeated messages. Any violation fails the test.
fn undisturbed(args: &str, expected: impl Fn(&Value) -> bool) -> Value {
    retry("an undisturbed run", || {
        let ended = bench(&format!("{args} --output json"));
        println!("{}{}", ended.stdout, ended.stderr);
        if [&ended.stdout, &ended.stderr].iter().any(|it| it.contains("measure for longer")) {
            return None;
        }
        let result = ended.json();
        check_documented(args, &result);
        expected(&result).then_some(result)
    })
}

fn number(result: &Value, field: &str) -> f64 {
    result[field].as_f64().unwrap_or_else(|| panic!("no {field} in {result}"))
}

/// Checks that the help of the benchmark names each field of its result.
fn check_documented(args: &str, result: &Value) {
    let help = bench(&format!("{} --help", args.split(' ').next().unwrap())).ok();
    let fields = help.split_once("Fields of the result:").unwrap().1;
    let words: Vec<&str> = fields.split([' ', ',', '\n']).collect();

    for field in result.as_object().unwrap().keys() {
        assert!(words.contains(&field.as_str()), "{field} is not in the help of {args}");
    }
}

/// Checks that these fields exist and are positive.
fn has(result: &Value, fields: &str) {
    for field in fields.split_whitespace() {
        assert!(number(result, field) > 0.0, "{field} of {result}");
    }
}

#[test]
fn processes_multicast() {
    let result = result("multicast --nodes 2 --count 300 --size 100 --window 16");
    has(&result, "n size senders window msgs warmup rate_min MBps p50us p99us p999us");
    has(&result, "ack_frames_per_msg packets_per_msg cpu_us_per_msg");
    assert_eq!([&result["same_order"], &result["complete"]], [true, true]);
    assert_eq!([&result["msgs"], &result["warmup"]], [600, 60]);
}

#[test]
fn many_members_agree_on_order() {
    let result = result("multicast --nodes 16 --count 30 --window 4");
    assert_eq!([&result["n"], &result["msgs"]], [16, 480]);
    assert_eq!([&result["same_order"], &result["complete"]], [true, true]);
}

#[test]
fn threads_multicast() {
    let args = "multicast --in-process --count 100 --senders 1 --window 1";
    // In a group of three, each of the other two acknowledges a single message once, to both
    // others.
    let result = undisturbed(args, |it| (3.0..6.0).contains(&number(it, "ack_frames_per_msg")));
    assert_eq!([&result["senders"], &result["msgs"]], [1, 100]);
    assert_eq!([&result["same_order"], &result["complete"]], [true, true]);
}

#[test]
fn processes_lock() {
    let result = undisturbed("lock --nodes 2 --for 300ms --warmup 100ms --hold 100us", |it| {
        // Each grant at another node takes at least the pass of the token and its acknowledgement.
        number(it, "fairness") > 0.0 && (1.0..8.0).contains(&number(it, "messages_per_grant"))
    });
    has(&result, "n clients hold_us secs grants all_grants rate fairness handoffs_pct");
    has(&result, "p50us p99us p999us wait_p50us wait_p99us wait_p999us");
    has(&result, "messages_per_grant packets_per_grant cpu_us_per_grant");
    assert_eq!(result["violations"], 0);
}

#[test]
fn lock_with_nodes_on_own_threads() {
    let result = result("lock --in-process --own-thread --clients 3 --for 300ms --warmup 100ms");
    assert_eq!([&result["clients"], &result["violations"]], [9, 0]);
}

#[test]
fn uncontended_lock() {
    let result = result("lock --relock --in-process --for 300ms --warmup 100ms");
    has(&result, "n secs pairs rate p50us p99us p999us cpu_us_per_pair");
    assert_eq!([&result["lock_messages"], &result["violations"]], [0, 0]);
}

#[test]
fn gossip() {
    for flags in ["--threads 1 --graph tree", "--threads 2 --seed 5", "--graph join"] {
        let phases =
            "--nodes 8 --settle 50ms --idle 100ms --count 10 --gap 5ms --for 200ms --burst 50";
        let result = undisturbed(&format!("gossip {phases} {flags}"), |it| {
            let control = ["control_per_delivery", "loop_control_per_delivery"];
            number(it, "rate") > 0.0 && control.iter().all(|field| number(it, field) < 2.0)
        });
        has(&result, "n threads links size window p50us p99us p999us maxus delivery_p50us");
        has(&result, "copies_per_delivery loop_copies_per_delivery");
        // The benchmark subtracts other traffic on the loopback interface, which may be busy during
        // tests.
        for counted in ["packets_per_delivery", "bytes_per_delivery"] {
            assert!(number(&result, counted) >= 0.0, "{result}");
        }
        has(&result, "deliveries_per_s burst_rate burst_complete_pct burst_p99us rumors");
        assert_eq!(result["complete"], true);
        for field in ["missing", "duplicates", "wrong"] {
            assert_eq!(result[field], 0, "{field}");
        }
    }
}

#[test]
fn nodes_can_run_separately() {
    let ports: [u16; 3] = free_ports();
    let group = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
    let dir = Dir::new();
    let start =
        |node| dir.start(&format!("bench multicast --count 100 --node {node} --group {group}"));
    let results = [1, 2, 3].map(start).map(|mut node| node.finish().json());
    for (index, result) in results.iter().enumerate() {
        has(result, "rate MBps p50us p99us p999us secs");
        check_documented("multicast", result);
        assert_eq!(result["id"], index + 1);
        assert_eq!([&result["got"], &result["bad"]], [300, 0]);
        assert_eq!(result["hash"].as_str().unwrap().len(), 16);
        assert_eq!(result["hash"], results[0]["hash"]);
    }
}

#[test]
fn failed_assertion_fails_the_run() {
    let small = "multicast --in-process --nodes 2 --count 50";
    bench(&format!("{small} --assert rate>0 --assert p50<1000s")).ok();
    let ended = bench(&format!("{small} --assert rate<0.001 --assert p50us>0"));
    // The result is still printed.
    let ended = ended.reports(1, "rate<0.001 does not hold").prints(1, "verified");
    assert!(!ended.stderr.contains("p50us>0"), "{ended:?}");
    bench(&format!("{small} --assert speed>1")).reports(1, "no field speed");
}

#[test]
fn invalid_flags_are_refused() {
    let refused = |args: &str, reason: &str| bench(args).is_refused(reason);
    refused("lock --node 4 --group a:1,b:1,c:1", "use 1 to 3");
    refused("lock --node 1", "--group");
    refused("lock --group a:1", "--node");
    refused("lock --node 1 --group a:1,b", "\"b\" is not an address");
    refused("lock --node 1 --group 127.0.0.1:9,127.0.0.1:9", "listed twice");
    refused("multicast --node 1 --group 0.0.0.0:7999", "add --group-key FILE, or --insecure");
    refused("multicast --node 1 --group 192.0.2.1:7999 --insecure", "has this address");
    refused("multicast --senders 4", "there are only 3 nodes");
    refused("multicast --count 9 --warmup 9", "use a smaller number");
    refused("lock --relock --clients 2", "--clients");
    refused("lock --hold 31s", "10 s or less");
    refused("gossip --degree 3", "even number");
    refused("gossip --graph tree --nodes 1", "2..");
}

#[test]
fn result_page_is_written() {
    let dir = Dir::new();
    let args =
        "bench multicast --in-process --nodes 2 --count 50 --html page.html --assert rate<0.001";
    dir.run(args).reports(1, "");
    let page = dir.read("page.html");
    for part in [
        "--assert 'rate&lt;0.001'</pre>",
        "rate&lt;0.001 does not hold",
        "own delivery</text>",
        "<td>p99us",
    ] {
        assert_contains(&page, part);
    }
}

#[test]
fn holds_are_taken_and_kept() {
    let result = result("holds --nodes 1 --observers 2 --holds 30 --seconds 1");
    assert!(result["holds"] == 30 && number(&result, "take_rate") > 0.0, "{result}");
}
