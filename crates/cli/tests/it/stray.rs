//! Agents that once ran without `--join`, and so have a group of their own (V13).

use crate::harness::{Group, assert_contains, wait_until, web};
use std::{fs, thread, time::Duration};

const DATA: &str = "--data-dir $NAME";
const REMEDY: &str = "run this on web2: roundelay join";

/// Runs an agent without `--join`, and stops it.
fn run_alone(group: &mut Group, index: usize, flags: &str) {
    group.start(index, &format!("{DATA} {flags}")).wait_view_size(1);
    group.remove(index).stop();
}

/// Starts an agent with the addresses of these agents in `--join`, and waits until it listens.
fn start_with_join(group: &mut Group, index: usize, others: &[usize]) {
    let others: Vec<String> = others.iter().map(|other| group.address(*other)).collect();
    group.start(index, &format!("{DATA} --join {}", others.join(","))).wait_for("ready");
}

#[track_caller]
fn expect_stray(group: &Group, index: usize) {
    let remedy = format!("run this on {}: roundelay join", Group::name(index));
    let ended = group.run(index, "lock nightly -- echo ran").reports(2, &remedy);
    assert_eq!(ended.stdout, "");
}

/// Expects that each reader learns whose answer it gets. The agent has the value `config` and an ordered message.
fn expect_doubt(group: &Group, index: usize) {
    const DOUBT: &str = "group of its own";

    for line in ["locks", "jobs --timeout 24h", "top --once"] {
        let ended = group.run(index, &format!("{line} --output json"));
        ended.prints(0, r#""may_be_old":true"#).reports(0, DOUBT);
    }
    group.run(index, "locks").reports(0, REMEDY);
    assert_eq!(
        group.spawn(index, "jobs --watch --output json").wait_for("jobs")["may_be_old"],
        true
    );

    for line in [
        "get config --local",
        "subscribe config --once",
        "subscribe config --count 1",
        "deliveries --once",
    ] {
        group.run(index, line).prints(0, "own").reports(0, DOUBT);
    }
    group.run(index, "get other --local").reports(1, DOUBT);
    assert_eq!(group.run(index, "get config").reports(1, "").stdout, "");
}

#[test]
fn stray_grants_nothing_until_it_joins() {
    let mut group = Group::new(2);
    group.start(0, &format!("{DATA} --durable")).wait_view_size(1);
    group.start(1, &format!("{DATA} --durable")).wait_view_size(1);
    group.ok(1, "send own");
    group.ok(1, "set config own");
    group.ok(1, "lock backup --every 24h -- true");
    group.remove(1).stop();
    let mut holder = group.hold(0, "nightly");

    // The first request does not overtake the check.
    group.start(1, &format!("{DATA} --durable --join {}", group.address(0))).wait_for("ready");
    expect_stray(&group, 1);
    for line in ["lock nightly --try -- true", "lock backup --every 24h -- true"] {
        group.run(1, line).reports(2, REMEDY);
    }
    for line in ["send x", "publish news x", "jobs backup --forget"] {
        group.run(1, line).reports(1, REMEDY);
    }
    group.spawn(1, "send").pipe("x\n").reports(1, REMEDY);
    expect_doubt(&group, 1);
    let ready = web::get(group.ports[1], "/readyz");
    assert_eq!(ready.status, 503);
    assert_contains(&ready.text(), REMEDY);
    group[1].wait_error(REMEDY);

    // Both sides name the same command, and the real group works.
    for index in [0, 1] {
        group.run(index, "status").prints(0, REMEDY);
        group.run(index, "doctor").prints(1, REMEDY);
    }
    assert_eq!(group.json(1, "status")["joins_other"]["name"], "web1");
    assert_eq!(group.json(0, "status")["strays"][0]["address"], group.address(1));
    group.run(0, "lock other -- true").reports(0, REMEDY);
    group.run(0, "join").reports(1, "web1 keeps its group");

    group.ok(1, "join");
    group.wait_view();
    group.run(1, "lock nightly --try -- true").reports(75, "");
    holder.release();
    assert_eq!(group.ok(1, "send real"), "1\n");
    assert_eq!(group.json(1, "locks")["may_be_old"], false);
    assert_eq!(group.ok(1, "lock backup --every 24h -- echo ran"), "ran\n");
    assert!(
        ["view.redb", "jobs.journal"].iter().all(|it| group
            .dir
            .join("web2/set-aside-1")
            .join(it)
            .exists())
    );
    (0..2).for_each(|index| _ = group.wait_ok(index, "doctor"));
    group.stop();
}

#[test]
fn stray_stops_its_command_and_remembers_the_other_group() {
    let mut group = Group::new(2);
    (0..2).for_each(|index| run_alone(&mut group, index, ""));
    start_with_join(&mut group, 1, &[0]);
    group[1].wait_view_size(1);
    for line in ["status", "locks --timeout 2s", "lock nightly --try -- true"] {
        let ended = group.run(1, line);
        assert_contains(
            &(ended.stdout + &ended.stderr),
            "confirm this one on web2: roundelay init",
        );
    }
    group.run(1, "init").prints(0, "confirmed the group");
    let mut holder = group.hold(1, "nightly");

    group.start(0, DATA);
    holder.finish().reports(76, REMEDY);

    group.stop();
    group.nodes.clear();
    start_with_join(&mut group, 1, &[0]);
    expect_stray(&group, 1);

    // The operator chooses its own group.
    group.remove(1).stop();
    group.start(1, DATA).wait_view_size(1);
    group.ok(1, "lock nightly -- true");
    group.stop();
}

#[test]
fn stray_at_a_join_address_does_not_stop_the_group() {
    let mut group = Group::new(3);
    run_alone(&mut group, 1, "");
    group.join(0, DATA);
    group.join(2, DATA);
    group.remove(2).stop();
    group.wait_view();
    group.remove(0).stop();

    // Of the machines that web1 lists, only the stray runs, and it grants locks.
    group.start(1, DATA).wait_view_size(1);
    start_with_join(&mut group, 0, &[1, 2]);
    group.ok(0, "lock nightly -- true");
    assert!(group.json(0, "status")["joins_other"].is_null());
    group.stop();
}

#[test]
fn of_two_agents_that_list_each_other_the_first_continues() {
    let mut group = Group::new(2);
    (0..2).for_each(|index| run_alone(&mut group, index, ""));
    start_with_join(&mut group, 0, &[1]);
    group.ok(0, "init");
    let mut holder = group.hold(0, "nightly");

    start_with_join(&mut group, 1, &[0]);
    expect_stray(&group, 1);
    let refusals = |metrics: String| {
        metrics
            .lines()
            .find(|it| it.contains("refused_calls_total{") && it.contains("\"refused\""))
            .map(str::to_owned)
    };
    // The stray refuses every round of web1.
    for _ in 0..3 {
        let before = refusals(group.get(1, "/metrics"));
        wait_until("another call", || refusals(group.get(1, "/metrics")) != before);
    }

    group.ok(0, "lock other -- true");
    holder.release();
    group.stop();
}

#[test]
fn stray_is_found_by_any_way_to_join() {
    let mut group = Group::new(5);
    group.list(2);
    // Large fencing tokens put the group into another recovery epoch.
    group.join(0, &format!("{DATA} --fence-above 80000000000000000"));
    group.observe(4);
    group.wait_ok(4, "lock nightly -- true");
    (1..4).for_each(|index| run_alone(&mut group, index, ""));

    group.start_listed(1, DATA).wait_for("ready");
    let dns = format!("{DATA} --expect 2 --join dns:localhost:{}", group.ports[0]);
    group.start(2, &dns).wait_for("view");
    start_with_join(&mut group, 3, &[4]);

    (1..4).for_each(|index| expect_stray(&group, index));
    (1..3).for_each(|index| _ = group.ok(index, "join"));
    group[0].wait_view_size(3);
    group.stop();
}

#[test]
fn members_of_a_stray_group_follow_one_by_one() {
    let mut group = Group::new(3);
    group.join(1, DATA);
    group.join(2, DATA);
    group.run(2, "join").reports(1, "web3 keeps its group");
    group.start(0, DATA).wait_view_size(1);

    group.remove(1).stop();
    start_with_join(&mut group, 1, &[0]);
    expect_stray(&group, 1);
    group.ok(1, "join");
    group.ok(2, "join");
    group.wait_view();
    group.stop();
}

#[test]
fn former_group_does_not_take_back_a_stray_that_joins() {
    let mut group = Group::new(4);
    group.join(1, DATA);
    group.join(2, DATA);
    group.start(3, &format!("--observer --join {}", group.address(1)));
    group.wait_ok(3, "lock nightly -- true");
    group.start(0, DATA).wait_view_size(1);
    group.remove(1).stop();
    start_with_join(&mut group, 1, &[0]);
    expect_stray(&group, 1);

    // The chosen group answers later than the former one calls.
    group[0].signal("STOP");
    let mut join = group.spawn(1, "join");
    // The stray logs each refusal. A caller that has just logged another failure may stay silent.
    group[1].wait_stderr("has given up the group of web3");
    group[1].wait_stderr("has given up the group of web4");
    group[0].signal("CONT");

    join.finish().ok();
    group[0].wait_view(&["web1", "web2"]);
    group.stop();
}

#[test]
fn agent_resumes_when_the_other_one_becomes_its_observer() {
    let mut group = Group::new(2);
    run_alone(&mut group, 0, "");
    group.start(1, "").wait_view_size(1);
    start_with_join(&mut group, 0, &[1]);
    expect_stray(&group, 0);

    group.remove(1).stop();
    group.observe(1);
    group.wait_ok(0, "lock nightly -- true");
    group.stop();
}

/// Earlier versions do not know at which addresses former members were.
#[test]
fn new_machine_at_a_former_address_does_not_stop_an_upgraded_group() {
    let mut group = Group::joined(2, "");
    group.remove(0).stop();
    group.wait_view();
    group.remove(1).stop();
    fs::remove_file(group.dir.join("web2/addresses.txt")).unwrap();

    let new = format!("agent --name new1 --listen {}", group.address(0));
    group.start_line(0, &new).wait_view_size(1);
    start_with_join(&mut group, 1, &[0]);
    group.ok(1, "lock nightly -- true");
    group.stop();
}

#[test]
fn member_with_a_dead_join_address_calls_back_a_former_member() {
    let mut group = Group::new(3);
    (0..3).for_each(|index| group.join(index, DATA));
    for index in 1..3 {
        group.remove(index).stop();
        group.wait_view();
        start_with_join(&mut group, index, &[3]);
        group.wait_view();
    }

    group.kill(&[0]);
    group.wait_view();
    group.start(0, "--data-dir empty").wait_view_size(3);
    group.stop();
}

#[test]
fn first_agent_without_data_returns_together_with_a_joiner() {
    let mut group = Group::new(3);
    let join = format!("--join {}", group.address(0));
    group.join(0, "");
    (1..3).for_each(|index| group.join(index, ""));
    for index in [2, 0] {
        group.remove(index).stop();
        group.wait_view();
    }

    // The joiner calls before the previous group can.
    group[1].signal("STOP");
    group.start(0, "").wait_view_size(1);
    group.start(2, &join).wait_for("ready");
    thread::sleep(Duration::from_millis(200));
    group[1].signal("CONT");

    group.wait_view();
    group.stop();
}

#[test]
fn new_machine_at_the_only_join_address_does_not_stop_the_group() {
    let mut group = Group::new(3);
    (0..2).for_each(|index| group.join(index, DATA));
    group.remove(1).stop();
    group.wait_view();
    start_with_join(&mut group, 1, &[2]);
    group.wait_view();
    let mut holder = group.hold(1, "nightly");

    group.start(2, "").wait_view_size(1);
    wait_until("the end of the check", || {
        group.dir.read("web2/addresses.txt").contains(&group.address(2))
    });
    group.ok(1, "lock other -- true");
    holder.release();
    group.stop();
}

/// The observer web4 connects the gossip of both groups.
#[test]
fn observer_uses_the_group_of_its_join_address() {
    let mut group = Group::new(5);
    (1..3).for_each(|index| group.join(index, DATA));
    group.start(3, &format!("--observer --join {}", group.address(1)));
    group.wait_ok(3, "lock nightly -- true");
    group.start(0, DATA).wait_view_size(1);
    // An agent gives up a group that it has never used, as soon as a member of another one calls it.
    group.ok(0, "lock nightly -- true");
    group.remove(1).stop();
    start_with_join(&mut group, 1, &[0]);
    group.ok(1, "join");

    // The name of an observer decides which member it tries first.
    for name in ["a", "b", "c", "d", "e", "f"] {
        let line = format!("agent --name {name} --listen {} --observer", group.address(4));
        group.start_line(4, &format!("{line} --join {}", group.address(0)));
        group.wait_output(4, "status", "observer through");
        assert_ne!(group.json(4, "status")["through"], "web3");
        group.remove(4).stop();
    }
    group.stop();
}
