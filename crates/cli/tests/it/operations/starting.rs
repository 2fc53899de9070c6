//! Every machine of a fleet runs the same command, on its first day and later.

use crate::harness::{Dir, Group, retry};
use std::{collections::BTreeSet, fs, ops::Range};

const FOUNDERS: Range<usize> = 0..7;
const DATA: &str = "--data-dir $NAME";

/// Checks that these agents are in the group that has granted `fence`. Returns the last token.
#[track_caller]
fn assert_one_group(group: &Group, agents: Range<usize>, mut fence: u64) -> u64 {
    for index in agents {
        group.wait_ok(index, "lock a --timeout 1s -- true");
        let next = group.fence(index, "a");
        assert!(next > fence, "{} has granted {next} after {fence}", Group::name(index));
        fence = next;
    }
    fence
}

/// The members of the view, as this agent knows them.
fn members(group: &Group, index: usize) -> BTreeSet<String> {
    let listed = group.json(index, "members");
    let all = listed["members"].as_array().unwrap().iter();
    let members = all.filter(|it| it["role"] == "member");
    members.map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

/// Stops these agents, and waits until the group has seven other members.
fn replace(group: &mut Group, stopped: Range<usize>, witness: usize) {
    stopped.clone().for_each(|index| group.remove(index).stop());

    retry("seven other members", || {
        let members = members(group, witness);
        let is_replaced = stopped.clone().all(|index| !members.contains(&Group::name(index)));
        (is_replaced && members.len() == 7).then_some(())
    });
}

#[test]
fn file_creates_one_group_for_good() {
    let [listed, unlisted, observer] = [14, 14, 15];
    let mut group = Group::new(16);
    group.list(listed);

    (0..listed - 1).for_each(|index| _ = group.start_listed(index, DATA));
    group[0].wait_stderr("no group found yet; waiting for 1 of 14 machines: web14");
    group.start_listed(listed - 1, DATA);
    let mut fence = assert_one_group(&group, 0..listed, 0);
    assert_eq!(members(&group, 0), FOUNDERS.map(Group::name).collect());

    // New machines find the group while the first lines of the file are gone.
    replace(&mut group, 0..4, listed - 1);
    replace(&mut group, 4..7, listed - 1);
    group.start(unlisted, "--join machines.txt --data-dir $NAME");
    group.start(observer, "--join machines.txt --data-dir $NAME --durable --observer");
    fence = assert_one_group(&group, unlisted..observer + 1, fence);

    for has_data in [true, false] {
        for index in FOUNDERS.filter(|_| !has_data) {
            group.remove(index).stop();
            fs::remove_dir_all(group.dir.join(&Group::name(index))).unwrap();
        }
        FOUNDERS.for_each(|index| _ = group.start_listed(index, DATA));
        fence = assert_one_group(&group, FOUNDERS, fence);
    }
}

#[test]
fn former_observer_creates_no_group() {
    let mut group = Group::new(4);
    let joining = format!("{DATA} --join {}", group.address(0));
    group.start(0, DATA).wait_view_size(1);
    (1..3).for_each(|index| _ = group.start(index, &joining));
    group[0].wait_view_size(3);
    group.wait_ok(0, "resize 3");
    group.start(3, &joining);
    let fence = assert_one_group(&group, 3..4, 0);

    group.kill(&[0, 1, 2, 3]);
    group.start(3, DATA).wait_stderr("waiting for a member of the group");

    (0..3).for_each(|index| _ = group.start(index, DATA));
    assert_one_group(&group, 0..4, fence);
}

#[test]
fn first_agent_without_data_finds_its_fleet_after_each_restart() {
    let mut group = Group::new(4);
    let joining = format!("--join {}", group.address(0));
    group.start(0, "").wait_view_size(1);
    (1..4).for_each(|index| _ = group.start(index, &joining));
    group[0].wait_view_size(4);
    group.wait_ok(0, "resize 3");

    for _ in 0..2 {
        group.remove(0).stop();
        retry("three other members", || {
            (members(&group, 1) == (1..4).map(Group::name).collect()).then_some(())
        });

        group.start(0, "");
        retry("its return", || members(&group, 1).contains(&Group::name(0)).then_some(()));
    }
}

#[test]
fn dns_name_creates_one_group() {
    let mut group = Group::new(10);
    group.ports.sort_unstable();
    group.dir.run("key generate").ok();
    // All machines of this test share an address, so several ports stand for several machines.
    let addresses: Vec<String> =
        (0..10).map(|index| format!("dns:{}", group.address(index))).collect();
    let flags = |listed: Range<usize>| {
        format!("--group-key group.key --join {} --expect 9", addresses[listed].join(","))
    };

    group.start(0, &flags(0..8)).wait_stderr("waiting for more agents: DNS lists 8 of 9");
    group.remove(0).stop();
    (0..9).for_each(|index| _ = group.start(index, &flags(0..9)));
    let fence = assert_one_group(&group, 0..9, 0);
    assert_eq!(members(&group, 0), FOUNDERS.map(Group::name).collect());

    // Later, DNS lists another number of machines, and one of them has the lowest address.
    group.remove(0).stop();
    group.start(0, &flags(0..4));
    group.start(9, &flags(0..10));
    assert_one_group(&group, 0..10, fence);
}

#[test]
fn host_name_is_the_default_name() {
    let mut group = Group::new(2);
    let host = group.dir.shell("uname -n");
    let host = host.trim();

    group.start_line(0, &format!("agent --listen {}", group.address(0))).wait_view(&[host]);
    let second = format!("agent --listen {} --join {}", group.address(1), group.address(0));
    group.dir.run(&second).reports(1, &format!("the name {host} is already used"));
    group.stop();

    group.dir.write("one.txt", format!("{host} {}\n", group.address(0)));
    group.start_line(0, "agent --join one.txt").wait_view(&[host]);
    group.dir.write("other.txt", format!("not-{host} {}\n", group.address(0)));
    let line = format!("agent --join other.txt --listen {}", group.address(1));
    group.start_line(1, &line).wait_stderr("unless --name gives another one");
}

#[test]
fn impossible_starts_are_refused() {
    let dir = Dir::new();
    let reason = "a name cannot contain ' '";
    dir.write("zone.toml", "zone = \"rack 7\"\n");
    dir.run("agent --config zone.toml").is_refused(&format!("zone.toml:1:8: zone: {reason}"));
    let mut agent = dir.start_with("agent", &[("ROUNDELAY_ZONE", "rack 7")]);
    agent.finish().reports(2, &format!("ROUNDELAY_ZONE: {reason}"));

    // Other machines could not call the members of these agents.
    let keyless = "agent --name p1 --insecure --advertise node.invalid";
    let lines: Vec<String> = (1..=65).map(|line| format!("p{line} 127.0.0.1 {line}\n")).collect();
    dir.write("machines.txt", lines.concat());
    for join in ["machines.txt", "dns:localhost --expect 65"] {
        dir.run(&format!("{keyless} --join {join}")).is_refused("more machines need a key");
    }
}
