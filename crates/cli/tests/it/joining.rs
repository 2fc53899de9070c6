//! Agents that join a group through the address of any member. Each has a loopback address that
//! stands for a machine.

use crate::harness::{Group, PROGRAM, Process, all_exit, end_all, free_ports, ms, quoted};
use std::path::Path;

const README: &str = include_str!("../../../../README.md");
const NAMES: [&str; 3] = ["web1", "web2", "web3"];
/// The addresses in the README.
const MACHINES: [&str; 3] = ["10.0.0.4", "10.0.0.5", "10.0.0.6"];

/// The address of a machine for other agents.
fn address(group: &Group, machine: usize) -> String {
    format!("127.0.0.{}:{}", machine + 1, group.ports[machine])
}

/// Starts an agent from a command line with the addresses of the README.
fn start_line<'a>(group: &'a mut Group, machine: usize, line: &str) -> &'a mut Process {
    let line = (0..3).fold(line.to_owned(), |it, at| it.replace(MACHINES[at], &address(group, at)));
    let agent = group.start_line(machine, &line);
    agent.wait_for("ready");
    agent
}

/// Starts the agent of a machine. Its flags may contain the addresses of the README.
fn start<'a>(group: &'a mut Group, machine: usize, flags: &str) -> &'a mut Process {
    start_line(
        group,
        machine,
        &format!("agent --name $NAME --listen {} {flags}", MACHINES[machine]),
    )
}

/// Starts three agents with these flags, and waits for a view of all.
fn start_all(flags: [&str; 3]) -> Group {
    let mut group = Group::new(3);
    (0..3).for_each(|machine| _ = start(&mut group, machine, flags[machine]));
    group.wait_view();
    group
}

/// Runs the quick start of the README with all agents on one machine.
#[test]
fn three_machines_form_a_group() {
    let lines = |start| README.lines().filter(move |line| line.starts_with(start));
    assert_eq!(lines("export ROUNDELAY_GROUP_KEY=group.key ").count(), 1);
    assert!(lines("roundelay key generate ").count() > 0);
    // Here the machines share a directory.
    let agents = lines("roundelay agent --name web").filter(|line| line.contains("--listen 10."));
    let agents = agents.map(|line| line["roundelay ".len()..].split('#').next().unwrap());
    let agents: Vec<String> =
        agents.map(|line| format!("{line} --group-key group.key --data-dir $NAME")).collect();
    assert_eq!(agents.len(), 3, "{agents:?}");

    let mut group = Group::new(3);
    group.dir.run("key generate").ok();
    (0..3).for_each(|machine| _ = start_line(&mut group, machine, &agents[machine]));
    group.wait_view();

    group.dir.write("backup.sh", "#!/bin/sh\necho $ROUNDELAY_FENCE >> backups\n");
    group.dir.shell("chmod +x backup.sh");
    let lock = lines("roundelay lock nightly -- ").next().unwrap();
    let programs = quoted(Path::new(PROGRAM).parent().unwrap());
    for agent in [0, 1, 2].map(|machine| group.address(machine)) {
        group.dir.shell(&format!("PATH={programs}:$PATH ROUNDELAY_AGENT={agent} {lock}"));
    }
    let fences: Vec<u64> =
        group.dir.read("backups").lines().map(|it| it.parse().unwrap()).collect();
    assert!(fences.len() == 3 && fences.is_sorted(), "{fences:?}");

    // Each agent knows the names and addresses of all others.
    let peers: Vec<_> = group.nodes.values().flat_map(|agent| agent.all("peer")).collect();
    assert!(peers.iter().all(|peer| NAMES.contains(&peer["name"].as_str().unwrap())));
    let list = group.json(2, "members");
    for (machine, name) in NAMES.into_iter().enumerate() {
        let fields = ["name", "address", "role", "state"].map(|it| &list["members"][machine][it]);
        assert_eq!(fields, [name, &address(&group, machine), "member", "up"]);
    }

    // The member that all others joined through dies and is restarted with the same command.
    group.kill(&[0]);
    group.wait_view();
    start_line(&mut group, 0, &agents[0]);
    group.wait_view();

    // A member that leaves is removed from the view.
    group.ok(1, "leave");
    all_exit([&mut group.remove(1)]);
    group.wait_view();
    group.stop();
}

#[test]
fn killed_group_reassembles() {
    let data = "--data-dir $NAME";
    let mut group =
        start_all([data, "--data-dir $NAME --join 10.0.0.4", "--data-dir $NAME --join 10.0.0.5"]);
    group.kill(&[0, 1, 2]);
    // No agent is told the address of another one, and the first member starts last.
    (0..3).rev().for_each(|machine| _ = start(&mut group, machine, data));
    let view = group.wait_view();
    assert!(view > 3, "view {view} belongs to another group");
    group.stop();
}

#[test]
fn killed_first_member_rejoins_without_disk() {
    rejoin_without_disk("KILL");
}

#[test]
fn former_member_rejoins_without_disk() {
    rejoin_without_disk("TERM");
}

/// Without a data directory, the agent cannot know that a group exists and creates another one.
/// That group must not grant locks that are held in the first one.
fn rejoin_without_disk(signal: &str) {
    let mut group = start_all(["", "--join 10.0.0.4", "--join 10.0.0.4"]);
    let mut holder = group.spawn(1, "lock nightly -- sh -c echo; sleep 6; echo first >> done");
    holder.line();
    let mut first = group.remove(0);
    first.signal(signal);
    group.wait_view();
    first.exit_code();
    // A new data directory changes nothing: the second group must not be stored there.
    start(&mut group, 0, "--data-dir new");
    let lock = "lock nightly -- sh -c echo second >> done";
    let mut early = group.spawn(0, lock);
    group[0].wait_for("ready");
    group.wait_view();
    group.ok(0, lock);
    holder.expect_exit(0);
    // This client may have failed when its agent gave up the second group.
    early.exit_code();
    let done = group.dir.read("done");
    assert!(done.starts_with("first\nsecond\n"), "{done}");
    group.stop();
}

#[test]
fn failed_join_is_explained() {
    let mut group = Group::new(3);
    // Without any member in reach, the agent does not create a group of its own.
    start(&mut group, 1, "--join 10.0.0.4").listen(ms(1500));
    assert_eq!(group[1].view(), None);
    start(&mut group, 0, "");
    group.wait_view();
    // Stops the third agent, which has tried to join, and returns its last view.
    let expect_refusal = |group: &mut Group, reason: &str| {
        let mut agent = group.remove(2);
        agent.wait_stderr(reason);
        end_all([&mut agent], "TERM");
        agent.finish();
        group.wait_view();
        agent.view().cloned()
    };

    start_line(&mut group, 2, "agent --name web2 --listen 10.0.0.6 --join 10.0.0.4");
    let view =
        expect_refusal(&mut group, "the name web2 is already used by the node at 127.0.0.2:");
    assert_eq!(view, None);

    // Members of another group are refused, whichever side connects.
    start(&mut group, 2, "--data-dir third").wait_view(&["web3"]);
    group.kill(&[2]);
    start(&mut group, 2, "--data-dir third --join 10.0.0.4");
    expect_refusal(&mut group, "belongs to a different group");
    group.stop();
}

/// For example a member behind a router: nothing listens at its apparent address.
#[test]
fn unreachable_address_can_join() {
    let [unused] = free_ports();
    let hidden = format!("--join 10.0.0.4 --advertise 127.0.0.1:{unused}");
    let mut group = start_all(["", "--join 10.0.0.4", &hidden]);
    for machine in [2, 0, 1] {
        group.ok(machine, "lock nightly -- true");
    }
    group.stop();
}
