//! Simulated machines: network namespaces with one address each.

use super::{Dir, PROGRAM, Process, cluster::Network, is_there, owned, run};
use std::{
    env,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
};

/// Machines that exist until this value is dropped. Their addresses are those of the README,
/// starting at 10.0.0.4.
pub(crate) struct Machines {
    /// The namespaces. The first one contains the switch.
    names: Vec<String>,
}

impl Machines {
    /// Returns `None` where namespaces are not available.
    pub(crate) fn new(count: usize) -> Option<Self> {
        static NETWORKS: AtomicU32 = AtomicU32::new(0);
        if !is_there("a network namespace (for root)", "unshare", &["--net", "ip", "link"]) {
            return None;
        }
        let number = NETWORKS.fetch_add(1, Ordering::Relaxed);
        let network = format!("roundelay-{}-{number}", std::process::id());
        let names = (0..=count).map(|machine| format!("{network}-{machine}")).collect();
        let machines = Self { names };
        let switch = &machines.names[0];
        for name in &machines.names {
            ip(&["netns", "add", name]);
        }
        ip(&["-n", switch, "link", "add", "switch", "type", "bridge"]);
        ip(&["-n", switch, "link", "set", "switch", "up"]);
        for (machine, name) in machines.names.iter().enumerate().skip(1) {
            let (port, place) = (format!("port{machine}"), format!("{}/24", address(machine)));
            let card = ["link", "add", "net0", "address", &card(machine), "type", "veth"];
            ip(&[&["-n", name], &card[..], &["peer", "name", &port, "netns", switch]].concat());
            ip(&["-n", switch, "link", "set", &port, "master", "switch", "up"]);
            ip(&["-n", name, "address", "add", &place, "dev", "net0"]);
            ip(&["-n", name, "link", "set", "lo", "up"]);
            machines.plug(machine, "up");
        }
        Some(machines)
    }

    /// Connects or disconnects a machine.
    pub(crate) fn plug(&self, machine: usize, state: &str) {
        ip(&["-n", &self.names[machine], "link", "set", "net0", state]);
    }

    /// Starts the program on a machine.
    pub(crate) fn start_on(&self, dir: &Dir, machine: usize, args: &[&str]) -> Process {
        let command = ["netns", "exec", &self.names[machine], PROGRAM];
        Process::start_program(Path::new("ip"), dir, &[&command, args].concat(), &[])
    }

    /// Starts a shell command on a machine, in its own directory.
    pub(crate) fn shell_on(&self, dir: &Dir, machine: usize, text: &str) -> Process {
        let programs = Path::new(PROGRAM).parent().unwrap().display();
        let path = format!("{programs}:{}", env::var("PATH").unwrap());
        let text = format!("mkdir -p {machine} && cd {machine} || exit\n{text}");
        let args = ["netns", "exec", &self.names[machine], "sh", "-c", &text];
        Process::start_program(Path::new("ip"), dir, &args, &[("PATH", &path)])
    }
}

/// Node 0 runs on machine 1, and so on.
impl Network for Machines {
    fn address(&self, _: usize, to: usize) -> String {
        format!("{}:7001", address(to + 1))
    }

    fn start(&self, dir: &Dir, node: usize, args: &[&str]) -> Process {
        self.start_on(dir, node + 1, args)
    }

    fn security(&self, dir: &Dir) -> Vec<String> {
        assert_eq!(run(dir, &["key", "generate"], "").code, Some(0));
        owned(&["--group-key", "group.key"])
    }

    /// Sends the packets to an unused hardware address.
    fn cut(&self, from: usize, to: usize, cut: bool) {
        let (sender, target) = (&self.names[from + 1], to + 1);
        let card = card(if cut { 0 } else { target });
        let neighbor = ["neighbor", "replace", &address(target), "lladdr", &card, "dev", "net0"];
        ip(&[&["-n", sender], &neighbor[..], &["nud", "permanent"]].concat());
    }

    /// This network does not track connections.
    fn close(&self, _: usize, _: usize) {}
}

impl Drop for Machines {
    fn drop(&mut self) {
        for name in &self.names {
            let _ = Command::new("ip").args(["netns", "delete", name]).status();
        }
    }
}

pub(crate) fn address(machine: usize) -> String {
    format!("10.0.0.{}", machine + 3)
}

/// The hardware address of a machine.
fn card(machine: usize) -> String {
    format!("02:00:00:00:00:{machine:02x}")
}

fn ip(args: &[&str]) {
    assert!(Command::new("ip").args(args).status().unwrap().success(), "ip {args:?}");
}
