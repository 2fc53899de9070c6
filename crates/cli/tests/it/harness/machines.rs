//! Simulated machines: network namespaces with one address each.

use super::{Dir, Ended, PROGRAM, Process, cluster::Network, is_available};
use std::{
    env,
    path::Path,
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

/// Machines with the numbers from 1, which exist until this value is dropped. Their addresses are
/// those of the README, starting at 10.0.0.4.
pub(crate) struct Machines {
    /// The namespaces. The first one contains the switch.
    names: Vec<String>,
    /// The directory that all machines share. It contains `group.key`.
    pub(crate) dir: Dir,
    /// Replaces the switch if the links are shaped.
    forwarder: Option<Process>,
}

/// The link of each machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    /// The bits per second that a machine can send.
    pub(crate) bits_per_s: u32,
    /// How long packets may wait for that bandwidth before they are dropped.
    pub(crate) buffer: Duration,
    /// The time from one machine to another, in each direction.
    pub(crate) delay: Duration,
    /// The share of the packets that are lost, in each direction.
    pub(crate) loss: f64,
}

impl Machines {
    /// Returns `None` where namespaces are not available.
    pub(crate) fn new(count: usize) -> Option<Self> {
        let machines = Self::unconnected(count)?;
        let switch = &machines.names[0];
        ip(&format!("-n {switch} link add switch type bridge"));
        ip(&format!("-n {switch} link set switch up"));

        for (machine, name) in machines.names.iter().enumerate().skip(1) {
            let peer = format!("peer name port{machine} netns {switch}");
            ip(&format!("-n {name} link add net0 address {} type veth {peer}", mac(machine)));
            ip(&format!("-n {switch} link set port{machine} master switch up"));
            machines.configure(machine);
        }
        Some(machines)
    }

    /// Creates machines with slow links. They use CUBIC, because BBR keeps the buffers empty by itself.
    pub(crate) fn shaped(count: usize, shape: Shape) -> Option<Self> {
        if !is_available("traffic control", "tc -V") || !is_available("Python", "python3 -V") {
            return None;
        }
        let mut machines = Self::unconnected(count)?;
        let switch = &machines.names[0];

        machines.dir.write("forwarder.py", include_str!("forwarder.py"));
        let addresses: Vec<String> = (1..=count).map(address).collect();
        let arguments =
            format!("{} {} {}", shape.delay.as_secs_f64(), shape.loss, addresses.join(" "));
        let line = format!("netns exec {switch} python3 forwarder.py {arguments}");
        assert_eq!(
            machines.forwarder.insert(machines.dir.start_other("ip", &line)).line(),
            "ready"
        );

        let (rate, buffer) = (shape.bits_per_s, shape.buffer.as_millis());
        let filter = format!("tbf rate {rate}bit burst 16k latency {buffer}ms");
        for (machine, name) in machines.names.iter().enumerate().skip(1) {
            ip(&format!("-n {switch} link set port{machine} netns {name} name net0"));
            machines.configure(machine);
            ip(&format!("-n {name} route replace 10.0.0.0/24 dev net0 congctl cubic"));
            ip(&format!("netns exec {name} tc qdisc add dev net0 root {filter}"));
        }
        Some(machines)
    }

    fn unconnected(count: usize) -> Option<Self> {
        static NETWORKS: AtomicU32 = AtomicU32::new(0);
        if !is_available("a network namespace (for root)", "unshare --net ip link") {
            return None;
        }

        let number = NETWORKS.fetch_add(1, Ordering::Relaxed);
        let network = format!("roundelay-{}-{number}", std::process::id());
        let names = (0..=count).map(|machine| format!("{network}-{machine}")).collect();
        let machines = Self { names, dir: Dir::new(), forwarder: None };
        machines.dir.run("key generate").ok();
        machines.names.iter().for_each(|name| ip(&format!("netns add {name}")));
        Some(machines)
    }

    fn configure(&self, machine: usize) {
        let name = &self.names[machine];
        ip(&format!("-n {name} address add {}/24 dev net0", address(machine)));
        ip(&format!("-n {name} link set lo up"));
        self.set_link(machine, "up");
    }

    /// Returns the bytes that a machine has sent, including the headers of its packets.
    pub(crate) fn sent_bytes(&self, machine: usize) -> u32 {
        let mut counter = self.shell(machine, "cat /sys/class/net/net0/statistics/tx_bytes");
        counter.line().parse().unwrap()
    }

    /// Connects (`up`) or disconnects (`down`) a machine.
    pub(crate) fn set_link(&self, machine: usize, state: &str) {
        ip(&format!("-n {} link set net0 {state}", self.names[machine]));
    }

    /// Starts the program on a machine.
    pub(crate) fn spawn(&self, machine: usize, line: &str) -> Process {
        self.spawn_in(&self.dir, machine, line)
    }

    /// Runs the program on a machine until it exits.
    pub(crate) fn run(&self, machine: usize, line: &str) -> Ended {
        self.spawn(machine, line).pipe("")
    }

    /// Starts a shell script on a machine, in a directory that is named after its number.
    pub(crate) fn shell(&self, machine: usize, script: &str) -> Process {
        let programs = Path::new(PROGRAM).parent().unwrap().display();
        let path = format!("{programs}:{}", env::var("PATH").unwrap());
        let script = format!("mkdir -p {machine} && cd {machine} || exit\n{script}");
        let line = format!("netns exec {} sh -c {script}", self.names[machine]);
        Process::spawn(self.dir.command("ip", &line).env("PATH", path))
    }

    fn spawn_in(&self, dir: &Dir, machine: usize, line: &str) -> Process {
        dir.start_other("ip", &format!("netns exec {} '{PROGRAM}' {line}", self.names[machine]))
    }
}

/// Node 0 runs on machine 1, and so on.
impl Network for Machines {
    fn address(&self, _: usize, to: usize) -> String {
        format!("{}:7001", address(to + 1))
    }

    fn start(&self, dir: &Dir, node: usize, line: &str) -> Process {
        let key = self.dir.join("group.key");
        self.spawn_in(dir, node + 1, &format!("{line} --group-key '{}'", key.display()))
    }

    /// Sends the packets to an unused hardware address.
    fn cut(&self, from: usize, to: usize, cut: bool) {
        let (sender, target) = (&self.names[from + 1], address(to + 1));
        let mac = mac(if cut { 0 } else { to + 1 });
        ip(&format!("-n {sender} neighbor replace {target} lladdr {mac} dev net0 nud permanent"));
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        // The forwarder would fail when its devices disappear.
        self.forwarder = None;
        for name in &self.names {
            let _ = Command::new("ip").args(["netns", "delete", name]).status();
        }
    }
}

pub(crate) fn address(machine: usize) -> String {
    format!("10.0.0.{}", machine + 3)
}

/// The hardware address of a machine.
fn mac(machine: usize) -> String {
    format!("02:00:00:00:00:{machine:02x}")
}

fn ip(line: &str) {
    assert!(Command::new("ip").args(line.split(' ')).status().unwrap().success(), "ip {line}");
}
