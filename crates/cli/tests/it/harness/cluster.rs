//! Up to five classic peers with disks that can be killed, paused, disconnected and restarted. All
//! of their inputs are recorded, and checked in the end like a simulated run.

use super::{
    Dir, Process, all_receive, common_view, end_all, fence, free_ports, kill_all, listen_all, ms,
    proxy::{Direction, Proxy},
    retry,
};
use serde_json::Value;
use std::{
    fmt::Write as _,
    fs,
    ops::{Index, IndexMut},
    thread,
    time::Duration,
};

pub(crate) const NAMES: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];
pub(crate) const ALL: [usize; 5] = [0, 1, 2, 3, 4];

/// The network between the members.
pub(crate) trait Network {
    /// The address at which node `from` dials node `to`. A node listens at its address for itself.
    fn address(&self, from: usize, to: usize) -> String;

    /// Starts the program as this node, with the security flags that the network needs.
    fn start(&self, dir: &Dir, node: usize, line: &str) -> Process;

    /// Blocks or unblocks everything that `from` sends to `to`.
    fn cut(&self, from: usize, to: usize, cut: bool);

    /// Closes all connections that `from` opened to `to`, if the network tracks connections.
    fn close(&self, _from: usize, _to: usize) {}
}

/// Local nodes with a proxy for the calls of each node to each other one.
struct Proxies {
    ports: [u16; 5],
    /// By caller and target.
    proxies: Vec<Vec<Proxy>>,
}

impl Network for Proxies {
    fn address(&self, from: usize, to: usize) -> String {
        let port = if from == to { self.ports[to] } else { self.proxies[from][to].port };
        format!("127.0.0.1:{port}")
    }

    fn start(&self, dir: &Dir, _: usize, line: &str) -> Process {
        dir.start(line)
    }

    fn cut(&self, from: usize, to: usize, cut: bool) {
        self.proxies[from][to].block(Direction::ToTarget, cut);
        self.proxies[to][from].block(Direction::ToCaller, cut);
    }

    fn close(&self, from: usize, to: usize) {
        self.proxies[from][to].close();
    }
}

/// The members of a group. Indexing returns the current process of a member.
pub(crate) struct Cluster {
    /// The processes of each member, the current one last.
    pub(crate) instances: Vec<Vec<Process>>,
    pub(crate) net: Box<dyn Network>,
    /// The number of texts that [`Cluster::talk`] has sent per member.
    pub(crate) sent: u64,
    /// `tokenring` or `multicast`, with flags.
    command: String,
    dir: Dir,
}

impl Cluster {
    /// Starts `size` members behind proxies, and waits for their first view.
    pub(crate) fn new(size: usize, command: &str) -> Self {
        let ports = free_ports();
        let to_all = |_| ports[..size].iter().copied().map(Proxy::to).collect();
        let proxies = (0..size).map(to_all).collect();
        Self::on(Box::new(Proxies { ports, proxies }), size, command)
    }

    /// Starts `size` members on this network, and waits for their first view.
    pub(crate) fn on(net: Box<dyn Network>, size: usize, command: &str) -> Self {
        let dir = Dir::new();
        for (own, name) in NAMES[..size].iter().enumerate() {
            // Each member has its own file with the addresses that it dials.
            let lines = (0..size).map(|peer| format!("{} {}", NAMES[peer], net.address(own, peer)));
            dir.write(&format!("{name}.txt"), lines.collect::<Vec<_>>().join("\n"));
        }
        let instances = (0..size).map(|_| Vec::new()).collect();
        let mut cluster = Self { instances, net, sent: 0, command: command.into(), dir };
        cluster.start(&ALL[..size]);
        if command.starts_with("tokenring") {
            cluster[0].say("start");
        }
        cluster.current().for_each(|member| assert_eq!(member.first("view")["number"], 1));
        cluster
    }

    /// Starts these members with their disks, one after the other, and waits until they listen.
    pub(crate) fn start(&mut self, which: &[usize]) {
        for &index in which {
            let (name, next) = (NAMES[index], NAMES[(index + 1) % self.instances.len()]);
            let node = if self.command.starts_with("tokenring") {
                format!("--name {name} --machines {name}.txt --next {next}")
            } else {
                format!("{name} --peers {name}.txt --no-generate")
            };
            let line = format!(
                "{} {node} --output json --listen {} --data-dir {name}.data --record {}",
                self.command,
                self.net.address(index, index),
                recording(index, self.instances[index].len() + 1)
            );
            self.instances[index].push(self.net.start(&self.dir, index, &line));
            self[index].wait_for("ready");
        }
    }

    /// Kills these members at the same time and reads their remaining output.
    pub(crate) fn kill(&mut self, which: &[usize]) {
        kill_all(which.iter().map(|index| &self[*index]));
        for index in which {
            self[*index].finish();
        }
    }

    /// Disconnects these members from the others in both directions. If `closes` is set, their
    /// connections are closed, so they notice at once.
    pub(crate) fn cut_off(&self, members: &[usize], closes: bool) {
        for (from, to) in self.links().filter(|(a, b)| members.contains(a) != members.contains(b)) {
            self.net.cut(from, to, true);
            if closes {
                self.net.close(from, to);
            }
        }
    }

    /// Unblocks all links.
    pub(crate) fn heal(&self) {
        self.links().for_each(|(from, to)| self.net.cut(from, to, false));
    }

    /// Both directions of all links.
    pub(crate) fn links(&self) -> impl Iterator<Item = (usize, usize)> + use<> {
        let size = self.instances.len();
        (0..size).flat_map(move |from| (0..size).map(move |to| (from, to))).filter(|(a, b)| a != b)
    }

    /// The current processes of all members.
    pub(crate) fn current(&mut self) -> impl Iterator<Item = &mut Process> {
        self.instances.iter_mut().filter_map(|instances| instances.last_mut())
    }

    /// The number of the view that these members share, if it contains exactly them.
    pub(crate) fn view_of(&mut self, which: &[usize]) -> Option<u64> {
        let processes = self.current().enumerate().filter(|(index, _)| which.contains(index));
        let (number, mut members) = common_view(processes.map(|(_, process)| process))?;
        members.sort_unstable();
        members.into_iter().eq(which.iter().map(|index| NAMES[*index])).then_some(number)
    }

    /// Waits until these members share a view that contains exactly them, and returns its number.
    pub(crate) fn wait_view(&mut self, which: &[usize]) -> u64 {
        retry(&format!("a view of {which:?}"), || self.view_of(which))
    }

    /// Reads the output of all members for this time.
    pub(crate) fn listen(&mut self, span: Duration) {
        listen_all(self.current(), span);
    }

    /// Lets these members send `count` texts of the form `NAME.INSTANCE.COUNTER`, 40 per second.
    pub(crate) fn talk(&mut self, which: &[usize], count: usize) {
        for _ in 0..count {
            self.sent += 1;
            for &index in which {
                let text =
                    format!("{}.{}.{}", NAMES[index], self.instances[index].len(), self.sent);
                self[index].say(&text);
            }
            self.listen(ms(25));
        }
    }

    /// Lets each member send a text with this label, and waits until all have delivered all texts.
    pub(crate) fn exchange(&mut self, label: &str) {
        let texts = NAMES.map(|name| format!("{name}.{label}.1"));
        let texts = &texts[..self.instances.len()];
        self.current().zip(texts).for_each(|(member, text)| member.say(text));
        for text in texts {
            all_receive(self.current(), text);
        }
    }

    /// Acquires the lock at a member, and returns the fencing token.
    pub(crate) fn lock(&mut self, index: usize) -> u64 {
        self[index].say("lock");
        fence(&self[index].wait_for("acquired"))
    }

    /// Stops all members. Then replays all instances as one history, which checks the invariants of
    /// the simulator.
    pub(crate) fn stop_and_check(&mut self) {
        end_all(self.current(), "TERM");
        let replay = format!("sim replay --output json {}", self.recordings().join(" "));
        let output = self.dir.run(&replay).ok();
        let history: Value = serde_json::from_str(output.lines().last().unwrap()).unwrap();
        println!("{history}");
        // The recording of a killed process contains everything that others received from it.
        assert_eq!(history["whole"], history["inputs"]);
    }

    fn recordings(&self) -> Vec<String> {
        let members = self.instances.iter().enumerate();
        members.flat_map(|(index, all)| (1..=all.len()).map(move |n| recording(index, n))).collect()
    }
}

/// After a failure, saves the recordings and the events of all processes for inspection.
impl Drop for Cluster {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        self.current().for_each(Process::drain);
        let saved = self.dir.path().with_extension("failed");
        let _ = fs::rename(self.dir.path(), &saved);
        let mut events = Vec::new();
        for (name, instances) in NAMES.iter().zip(&self.instances) {
            for (number, process) in (1..).zip(instances) {
                events.extend(process.seen.iter().map(|(at, event)| (*at, name, number, event)));
            }
        }
        events.sort_by_key(|(at, ..)| *at);
        let mut text = String::new();
        for (at, name, number, event) in &events {
            let time = (*at - events[0].0).as_secs_f64();
            let _ = writeln!(text, "{time:8.3} {name}#{number} {event}");
        }
        let _ = fs::write(saved.join("events.txt"), text);
        println!("the recordings and events are in {}", saved.display());
    }
}

impl Index<usize> for Cluster {
    type Output = Process;

    fn index(&self, index: usize) -> &Process {
        self.instances[index].last().expect("the member was started")
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, index: usize) -> &mut Process {
        self.instances[index].last_mut().expect("the member was started")
    }
}

/// The file name of the recording of an instance.
fn recording(index: usize, instance: usize) -> String {
    format!("{}-{instance}.rec", NAMES[index])
}
