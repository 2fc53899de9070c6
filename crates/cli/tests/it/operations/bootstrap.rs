//! Agents that start at the same time and find one another by DNS or a file form one group.

use super::machines::Site;
use crate::process::{Dir, Ended, Process, SOON, all_leave, free_ports, machines::address, run};
use std::time::Duration;

const NAMES: [&str; 3] = ["web1", "web2", "web3"];

/// Waits until all agents are in a view of these three members.
fn wait_all(agents: &mut [Process]) {
    for agent in agents {
        agent.read_until("a view of all", |agent| {
            let views = agent.all("view");
            views
                .last()
                .is_some_and(|view| view["members"].as_array().unwrap().len() == NAMES.len())
        });
    }
}

#[test]
fn dns_name_of_all_machines_suffices() {
    let dir = Dir::new();
    let ports: [u16; 3] = free_ports();
    // All machines of this test share an address, so several ports stand for several machines.
    let names = ports.map(|port| format!("dns:localhost:{port}")).join(",");
    let start = |index: usize| {
        let (name, listen) = (NAMES[index], format!("127.0.0.1:{}", ports[index]));
        let args = ["agent", "--name", name, "--listen", &listen, "--data-dir", name];
        let more = ["--join", &names, "--expect", "3", "--output", "json"];
        Process::start(&dir, &[&args[..], &more].concat())
    };
    let mut agents = vec![start(2), start(1)];
    for agent in &mut agents {
        agent.listen(Duration::from_millis(500));
        assert!(agent.seen.is_empty(), "it does not wait: {:?}", agent.seen);
    }
    agents.push(start(0));
    wait_all(&mut agents);
    for agent in &agents {
        assert_eq!(agent.all("view")[0]["number"], 1, "they have founded it together");
    }
    // One agent returns with its data directory and one without. The group exists, so both join at
    // once.
    for index in [0, 1] {
        agents[index].signal("KILL");
        agents[index].wait_end(SOON);
        if index == 0 {
            std::fs::remove_dir_all(dir.path().join("web3")).unwrap();
        }
        agents[index] = start(2 - index);
        wait_all(&mut agents[index..=index]);
    }
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
    let said = agents[2].rest();
    assert!(!said.contains("error"), "{said}");
}

/// As in Kubernetes: one DNS name stands for all machines, and no machine knows its own address.
#[test]
fn shared_dns_name_suffices() {
    let Some(site) = Site::new(3) else { return };
    assert_eq!(run(&site.dir, &["key", "generate"], "").code, Some(0));
    let hosts: Vec<String> = (1..=3).map(|machine| format!("{} web\n", address(machine))).collect();
    site.dir.write("hosts", hosts.concat());
    let start = |machine: usize| {
        // Each machine has its own mounted files.
        let text = format!(
            "mount --bind ../hosts /etc/hosts && export RESOLV_MULTI=on && exec roundelay agent \
             --name web{machine} --listen 0.0.0.0 --group-key ../group.key --join dns:web --expect 3 \
             --output json"
        );
        site.shell(machine, &text)
    };
    let mut agents = [1, 2, 3].map(start);
    wait_all(&mut agents);
    for agent in &agents {
        assert_eq!(agent.all("view")[0]["number"], 1, "they have founded it together");
    }
    // An agent without data finds the group by the same name.
    agents[0].signal("KILL");
    agents[0].wait_end(SOON);
    agents[0] = start(1);
    wait_all(&mut agents[..1]);
    for agent in &agents {
        agent.signal("TERM");
    }
    all_leave(&mut agents);
}

/// Fences exceed the given number, also after a restart with the same command.
#[test]
fn fence_above_exceeds_former_fences() {
    let dir = Dir::new();
    let [port, other] = free_ports().map(|port: u16| format!("127.0.0.1:{port}"));
    let above = 1_u64 << 53;
    let found = || {
        let (args, above) = (["agent", "--name", "web1", "--listen", &port], above.to_string());
        let more = ["--data-dir", "web1", "--fence-above", &above, "--output", "json"];
        let mut agent = Process::start(&dir, &[&args[..], &more].concat());
        agent.wait_for("view");
        agent
    };
    let fence = || {
        let args = ["lock", "nightly", "--agent", &port, "--", "sh", "-c", "echo $ROUNDELAY_FENCE"];
        let Ended { code, stdout, stderr } = run(&dir, &args, "");
        assert_eq!(code, Some(0), "{stderr}");
        stdout.trim().parse::<u64>().unwrap()
    };
    let mut agent = found();
    let first = fence();
    assert!(first > above, "{first}");
    agent.signal("TERM");
    all_leave([&mut agent]);
    let said = agent.rest();
    assert!(said.contains("the fencing tokens are above 2^53"), "{said}");
    let mut agent = found();
    let next = fence();
    assert!(next > first, "{next} after {first}");

    let refused = |more: &[&str], reason: &str| {
        let args = ["agent", "--name", "web2", "--listen", &other, "--data-dir", "web2"];
        let Ended { code, stderr, .. } = run(&dir, &[&args[..], more].concat(), "");
        assert!(code == Some(2) && stderr.contains(reason), "{code:?}: {stderr}");
    };
    let more = (2 * above).to_string();
    refused(&["--join", &port, "--fence-above", &more], "the group already exists");
    refused(&["--fence-above", &(1_u64 << 63).to_string()], "is not a fencing token from 0 to");
    dir.machines(&[("web1", 1), ("web2", 2)]);
    refused(
        &["--join", "machines.txt", "--fence-above", "1"],
        "start one agent with --fence-above and without --join",
    );
    agent.signal("TERM");
    all_leave([&mut agent]);
}
