//! Agents that start at the same time and find one another by DNS or a file form one group.

mod init;

use crate::harness::{
    Group, assert_contains, end_all, listen_all,
    machines::{Machines, address},
    ms,
};
use std::fs;

#[test]
fn dns_name_of_all_machines_suffices() {
    let mut group = Group::new(3);
    // All machines of this test share an address, so several ports stand for several machines.
    let names = [0, 1, 2].map(|index| format!("dns:localhost:{}", group.ports[index])).join(",");
    let flags = format!("--data-dir $NAME --join {names} --expect 3");
    group.start(2, &flags);
    group.start(1, &flags);
    listen_all(group.nodes.values_mut(), ms(1000));
    assert!(group.nodes.values().all(|agent| agent.seen.is_empty()), "they did not wait");
    group.start(0, &flags);
    group.wait_view();
    group.nodes.values_mut().for_each(|agent| assert_eq!(agent.first("view")["number"], 1));
    // One agent returns without its data directory and one with it. The group exists, so both join
    // at once.
    for index in [2, 1] {
        group.kill(&[index]);
        if index == 2 {
            fs::remove_dir_all(group.dir.join("web3")).unwrap();
        }
        group.start(index, &flags).wait_view_size(3);
    }
    group.stop();
    let stderr = group[0].finish().stderr;
    assert!(!stderr.contains("error"), "{stderr}");
}

/// The list has grown since the group was created, and `--expect` has not.
#[test]
fn no_group_is_created_while_a_listed_machine_is_silent() {
    let mut group = Group::new(3);
    group.join(0, "--data-dir $NAME");
    group[0].signal("STOP");

    let names = [0, 1, 2].map(|index| format!("dns:{}", group.address(index))).join(",");
    for index in [1, 2] {
        group.start(index, &format!("--data-dir $NAME --join {names} --expect 2"));
    }
    group[2].wait_stderr(&format!("waiting for the agents at {}", group.address(0)));

    group[0].signal("CONT");
    group.wait_view();
}

#[test]
fn plain_list_of_addresses_creates_one_group() {
    let mut group = Group::new(3);
    group.dir.write("hosts.txt", [0, 1, 2].map(|index| group.address(index)).join("\n"));
    (0..3).for_each(|index| _ = group.start(index, "--data-dir $NAME --join hosts.txt"));
    assert_eq!(group.wait_view(), 1);
    assert!(group.nodes.values().all(|agent| agent.all("error").is_empty()));
}

#[test]
fn same_join_list_works_on_the_listed_machines() {
    let mut group = Group::joined(2, "");
    group.remove(1).stop();
    group.start(1, &format!("--data-dir empty --join {},{}", group.address(1), group.address(0)));
    group.wait_view();
}

#[test]
fn majority_continues_after_a_power_failure() {
    let mut group = Group::joined(3, "--durable=false");
    group.ok(0, "send hello");
    group.kill(&[0, 1, 2]);

    (0..2).for_each(|index| _ = group.start(index, "--data-dir $NAME --durable=false"));
    group[0].wait_for("loss");
    group.ok(0, "lock backup -- true");
    group.join(2, "--data-dir $NAME --durable=false");
}

#[test]
fn commands_wait_for_a_dns_group() {
    let mut group = Group::new(2);
    // The agents also serve 127.0.0.1 while they wait at their network address.
    let network = [0, 1].map(|index| format!("127.0.0.2:{}", group.ports[index]));
    let line = |index: usize| {
        let [first, second] = &network;
        let join = format!("--join dns:{first},dns:{second} --expect 2");
        format!(
            "agent --name $NAME --listen {} --data-dir $NAME --socket $NAME.sock {join}",
            network[index]
        )
    };
    group.start_line(0, &line(0));
    let reason = "waiting for more agents: 1 of 2 are running";
    group.wait_output(0, "doctor", reason);
    group.run(0, "lock a --try -- true").reports(3, reason);
    group.run(0, "lock a --timeout 200ms -- true").reports(3, "the command was not run");
    group.run(0, "locks").reports(1, reason);
    group.run(0, "top --once").prints(0, "web1");
    group.ok(0, "leave");
    group[0].expect_exit(0);

    group.start_line(0, &line(0));
    group.wait_ok(0, "status");
    group.dir.write("large", vec![b'x'; 3 << 20]);
    let mut clients =
        ["lock a --every 24h -- true", "lock b --agent web1.sock -- true", "send --file large"]
            .map(|line| group.spawn(0, line));
    for client in &clients {
        client.wait_stderr("the agent is not in a group yet");
    }
    group.start_line(1, &line(1));
    for client in &mut clients {
        client.finish().ok();
    }
    group.stop();
}

/// As in Kubernetes: one DNS name stands for all machines, and no machine knows its own address.
#[test]
fn shared_dns_name_suffices() {
    let Some(machines) = Machines::new(3) else { return };
    let hosts = [1, 2, 3].map(|machine| format!("{} web\n", address(machine)));
    machines.dir.write("hosts", hosts.concat());
    let start = |machine: usize| {
        // Each machine has its own mounts.
        let script = format!(
            "mount --bind ../hosts /etc/hosts && export RESOLV_MULTI=on && exec roundelay agent \
             --name web{machine} --listen 0.0.0.0 --group-key ../group.key --join dns:web \
             --expect 3 --output json"
        );
        machines.shell(machine, &script)
    };
    let mut agents = [1, 2, 3].map(start);
    for agent in &mut agents {
        agent.wait_view_size(3);
        assert_eq!(agent.first("view")["number"], 1);
    }
    // An agent without data finds the group by the same name.
    agents[0].kill();
    agents[0] = start(1);
    agents[0].wait_view_size(3);
    end_all(&mut agents, "TERM");
}

/// Fencing tokens exceed the given number, also after a restart with the same command.
#[test]
fn fence_above_exceeds_former_fences() {
    let (mut group, above) = (Group::new(2), 1_u64 << 53);
    let flags = format!("--data-dir $NAME --lease 2s --fence-above {above}");
    group.join(0, &flags);
    let first = group.fence(0, "nightly");
    assert!(first > above, "{first}");
    group.stop();
    assert_contains(&group[0].finish().stderr, "the fencing tokens are above 2^53");
    group.join(0, &flags);
    assert!(group.fence(0, "nightly") > first);

    group.list(2);
    for (flags, reason) in [
        (format!("{} --join {}", 2 * above, group.address(0)), "the group already exists"),
        ((1_u64 << 63).to_string(), "is not a fencing token from 0 to"),
        ("1 --join machines.txt".into(), "create the group with `roundelay init --fence-above`"),
    ] {
        let line = group.agent_line(1, &format!("--data-dir $NAME --fence-above {flags}"));
        group.dir.run(&line).reports(2, reason);
    }
    group.stop();
}
