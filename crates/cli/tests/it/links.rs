//! Proxies between real processes check that no established connection is ever reset, in whichever
//! order the processes start and exit. The library's test `proxy_notices_a_reset` checks the proxy.

mod busy;

use crate::harness::{Dir, Process, end_all, free_ports, ms, proxy::Proxy, wait_until};
use std::thread;

const THREE: [&str; 3] = ["p1", "p2", "p3"];

/// Three nodes, each behind a proxy whose address is in the files.
struct Nodes {
    dir: Dir,
    proxies: [Proxy; 3],
    ports: [u16; 3],
}

impl Nodes {
    fn new() -> Self {
        let dir = Dir::new();
        let ports = free_ports::<3>();
        let proxies = ports.map(Proxy::to);
        dir.list(&THREE, &proxies.each_ref().map(|proxy| proxy.port));
        Self { dir, proxies, ports }
    }

    fn start(&self, program: &str, index: usize) -> Process {
        let (name, next) = (THREE[index], THREE[(index + 1) % 3]);
        let flags = match program {
            "tokenring" => format!("--name {name} --next {next} --hold 5ms"),
            "gossip" => format!("--name {name} --neighbors {next} --generate 100"),
            _ => format!("{name} --generate 100"),
        };
        self.dir.start_node(&format!("{program} {flags} --listen 127.0.0.1:{}", self.ports[index]))
    }

    /// Waits until each node was called.
    fn wait_called(&self) {
        wait_until("a call to each node", || {
            self.proxies.iter().all(|proxy| proxy.forwarded() > 0)
        });
    }

    /// Waits until all connections have ended, and checks them.
    fn check_all(&self, what: &str) {
        wait_until("the end of all connections", || self.proxies.iter().all(|it| it.open() == 0));
        self.check(what);
    }

    fn check(&self, what: &str) {
        for (name, proxy) in THREE.iter().zip(&self.proxies) {
            assert_eq!(proxy.resets(), 0, "{what}: a connection to {name} was reset");
        }
    }
}

/// Starts the nodes in this order, lets them work, and stops them in another order and in different
/// ways.
fn start_and_stop(program: &str, order: [usize; 3]) {
    let nodes = Nodes::new();
    let mut running: Vec<(usize, Process)> = Vec::new();
    for index in order {
        running.push((index, nodes.start(program, index)));
        // Long enough for failed attempts to reach missing peers, and for repetitions.
        thread::sleep(ms(150));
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
        process.wait_count(kind, 21);
    }
    nodes.wait_called();
    running.sort_by_key(|(index, _)| *index);
    let quit = if program == "tokenring" { "quit" } else { "/quit" };
    for ((index, process), way) in running.iter_mut().zip([quit, "TERM", "INT"]) {
        end_all([process], way);
        nodes.check(&format!("{program} after the {way} of {}", THREE[*index]));
    }
    nodes.check_all(program);
}

#[test]
fn ring_closes_connections_cleanly() {
    start_and_stop("tokenring", [0, 1, 2]);
    start_and_stop("tokenring", [2, 1, 0]);
}

#[test]
fn gossip_closes_connections_cleanly() {
    start_and_stop("gossip", [0, 1, 2]);
    start_and_stop("gossip", [1, 2, 0]);
}

#[test]
fn order_closes_connections_cleanly() {
    start_and_stop("multicast", [0, 1, 2]);
    start_and_stop("multicast", [2, 0, 1]);
}

#[test]
fn all_can_leave_at_once() {
    for program in ["tokenring", "gossip", "multicast"] {
        let nodes = Nodes::new();
        let mut running = [0, 1, 2].map(|index| nodes.start(program, index));
        for (own, process) in THREE.into_iter().zip(&mut running) {
            THREE
                .iter()
                .filter(|name| **name != own)
                .for_each(|name| process.wait_peer(name, "up"));
        }
        nodes.wait_called();
        end_all(&mut running, "TERM");
        nodes.check_all(program);
    }
}
