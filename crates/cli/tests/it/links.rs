//! Proxies between real processes check that no established connection is ever reset, in whichever
//! order the processes start and exit.

use crate::process::{Dir, Process, all_leave, free_ports, proxy::Proxy, stop_all, wait_until};
use std::{thread, time::Duration};

const THREE: [&str; 3] = ["p1", "p2", "p3"];

/// Three nodes, each behind a proxy whose address is in the files.
struct Nodes {
    dir: Dir,
    proxies: [Proxy; 3],
    listen: [String; 3],
}

impl Nodes {
    fn new() -> Self {
        let dir = Dir::new();
        let ports = free_ports::<3>();
        let proxies = ports.map(Proxy::start);
        let list: Vec<(&str, u16)> =
            THREE.into_iter().zip(proxies.iter().map(|proxy| proxy.port)).collect();
        dir.machines(&list);
        dir.peers(&list);
        Self { dir, proxies, listen: ports.map(|port| format!("127.0.0.1:{port}")) }
    }

    fn start(&self, program: &str, index: usize) -> Process {
        let (name, next) = (THREE[index], THREE[(index + 1) % 3]);
        let mut args = match program {
            "tokenring" => vec!["tokenring", "--name", name, "--next", next, "--hold", "5ms"],
            "gossip" => vec!["gossip", "--name", name, "--neighbors", next, "--generate", "100"],
            _ => vec!["multicast", name, "--generate", "100"],
        };
        args.extend(["--output", "json", "--listen", &self.listen[index]]);
        Process::start(&self.dir, &args)
    }

    /// Waits until each node was called.
    fn wait_called(&self) {
        wait_until("a call to each node", || self.proxies.iter().all(|proxy| proxy.passed() > 0));
    }

    fn check(&self, what: &str) {
        for (name, proxy) in THREE.iter().zip(&self.proxies) {
            assert!(proxy.passed() > 0, "{what}: nobody called {name}");
            assert_eq!(proxy.resets(), 0, "{what}: a connection to {name} was reset");
        }
    }
}

/// Starts the nodes in this order, lets them work, and stops them in another order and in different
/// ways.
fn come_and_go(program: &str, order: [usize; 3]) {
    let nodes = Nodes::new();
    let mut running: Vec<(usize, Process)> = Vec::new();
    for index in order {
        let mut process = nodes.start(program, index);
        process.wait_for("ready");
        // Long enough for failed attempts to reach missing peers, and for repetitions.
        thread::sleep(Duration::from_millis(150));
        running.push((index, process));
    }
    if program == "tokenring" {
        running[0].1.say("start");
    }
    let kind = match program {
        "tokenring" => "token",
        "gossip" => "rumor",
        _ => "delivered",
    };
    for (_, process) in &mut running {
        process.read_until("some work", |process| process.all(kind).len() > 20);
    }
    nodes.wait_called();
    running.sort_by_key(|(index, _)| *index);
    for ((index, process), way) in running.iter_mut().zip(["quit", "TERM", "INT"]) {
        match way {
            "quit" => process.say(if program == "tokenring" { "quit" } else { "/quit" }),
            signal => process.signal(signal),
        }
        all_leave([process]);
        nodes.check(&format!("{program} after the {way} of {}", THREE[*index]));
    }
    // Connections that were still open are closed by now.
    thread::sleep(Duration::from_millis(100));
    nodes.check(program);
}

#[test]
fn ring_closes_connections_cleanly() {
    come_and_go("tokenring", [0, 1, 2]);
    come_and_go("tokenring", [2, 1, 0]);
}

#[test]
fn gossip_closes_connections_cleanly() {
    come_and_go("gossip", [0, 1, 2]);
    come_and_go("gossip", [1, 2, 0]);
}

#[test]
fn order_closes_connections_cleanly() {
    come_and_go("multicast", [0, 1, 2]);
    come_and_go("multicast", [2, 0, 1]);
}

#[test]
fn all_can_leave_at_once() {
    for program in ["tokenring", "gossip", "multicast"] {
        let nodes = Nodes::new();
        let mut running = [0, 1, 2].map(|index| nodes.start(program, index));
        for process in &mut running {
            for name in THREE {
                process.read_until("all links", |process| {
                    let up = |event: &&serde_json::Value| event["name"] == name;
                    process.all("ready").iter().any(|ready| ready["node"] == name)
                        || process.all("peer").iter().any(up)
                });
            }
        }
        nodes.wait_called();
        stop_all(&mut running, "TERM");
        thread::sleep(Duration::from_millis(100));
        nodes.check(program);
    }
}

#[test]
fn proxy_detects_resets() {
    // Without this, the tests above would prove nothing.
    let nodes = Nodes::new();
    let mut running = [0, 1, 2].map(|index| nodes.start("multicast", index));
    for process in &mut running {
        process.read_until("some work", |process| process.all("delivered").len() > 20);
    }
    running[1].signal("STOP");
    thread::sleep(Duration::from_millis(200));
    // The killed process has unread data in its sockets, so the kernel sends resets.
    running[1].signal("KILL");
    running[0].wait_peer("p2", "down");
    thread::sleep(Duration::from_millis(100));
    let resets: usize = nodes.proxies.iter().map(Proxy::resets).sum();
    assert!(resets > 0);
    for process in [0, 2] {
        running[process].signal("TERM");
        all_leave([&mut running[process]]);
    }
}
