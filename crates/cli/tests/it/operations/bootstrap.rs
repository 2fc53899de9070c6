//! Agents that start at the same time and find one another by DNS or a file form one group.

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
        ("1 --join machines.txt".into(), "start one agent with --fence-above and without --join"),
    ] {
        let line = group.agent_line(1, &format!("--data-dir $NAME --fence-above {flags}"));
        group.dir.run(&line).reports(2, reason);
    }
    group.stop();
}
