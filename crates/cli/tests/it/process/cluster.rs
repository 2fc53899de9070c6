//! Five processes with disks that can be killed, paused, disconnected and restarted. All of their
//! inputs are recorded, and checked in the end like a simulated run.

use super::{Dir, Process, SOON, owned, relays::Relays, run};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    net::{Ipv4Addr, TcpListener},
    path::Path,
    sync::atomic::{AtomicU16, Ordering},
    thread,
    time::{Duration, Instant},
};

pub(crate) const NAMES: [&str; 5] = ["p1", "p2", "p3", "p4", "p5"];

/// The network between the members.
pub(crate) trait Network {
    /// The address at which node `from` dials node `to`, or at which a node listens.
    fn address(&self, from: usize, to: usize) -> String;

    /// Starts the program as this node.
    fn start(&self, dir: &Dir, node: usize, args: &[&str]) -> Process;

    /// The security flags of the program. Their files are created in `dir`.
    fn security(&self, dir: &Dir) -> Vec<String>;

    /// Blocks or unblocks everything that `from` sends to `to`.
    fn cut(&self, from: usize, to: usize, cut: bool);

    /// Closes all connections that `from` opened to `to`, where the network can.
    fn close(&self, from: usize, to: usize);
}

/// Up to five members of a group, each of which may have been restarted.
pub(crate) struct Cluster {
    dir: Dir,
    program: &'static str,
    more: Vec<String>,
    pub(crate) net: Box<dyn Network>,
    /// The number of texts that [`Cluster::talk`] has sent per member.
    pub(crate) said: u64,
    /// The processes of each member, the current one last.
    pub(crate) lives: Vec<Vec<Process>>,
}

impl Cluster {
    /// Creates the files for `count` members on this machine that will run `program`.
    pub(crate) fn new(program: &'static str, count: usize, more: &[&str]) -> Self {
        let net = Relays::start(&lasting_ports(count));
        Self::within(Box::new(net), program, count, more)
    }

    /// Creates the files for members on this network.
    pub(crate) fn within(
        net: Box<dyn Network>,
        program: &'static str,
        count: usize,
        more: &[&str],
    ) -> Self {
        let dir = Dir::new();
        for (own, name) in NAMES[..count].iter().enumerate() {
            // Each member has its own file with the addresses that it dials.
            let address = |peer| net.address(own, peer);
            let lines = (0..count).map(|peer| format!("{} {}\n", NAMES[peer], address(peer)));
            dir.write(&format!("{name}.txt"), lines.collect::<String>());
            let peers: Value = (0..count)
                .map(|peer| (NAMES[peer].to_owned(), Value::from(address(peer))))
                .collect();
            dir.write(&format!("{name}.json"), peers.to_string());
        }
        let more = [owned(more), net.security(&dir)].concat();
        let lives = (0..count).map(|_| Vec::new()).collect();
        Self { dir, program, more, net, said: 0, lives }
    }

    /// The number of members.
    pub(crate) fn len(&self) -> usize {
        self.lives.len()
    }

    /// Starts all members for the first time.
    pub(crate) fn found(&mut self) {
        (0..self.len()).for_each(|index| self.start(index));
        if self.program == "tokenring" {
            self.at(0).say("start");
        }
        for index in 0..self.len() {
            let view = self.at(index).first("view");
            assert_eq!(view["number"], 1);
        }
    }

    /// Starts these members one after the other.
    pub(crate) fn start_all(&mut self, which: &[usize]) {
        for index in which {
            self.start(*index);
        }
    }

    /// Starts a member with its old disk and waits until it listens.
    pub(crate) fn start(&mut self, index: usize) {
        let (name, next) = (NAMES[index], NAMES[(index + 1) % self.len()]);
        let mut args = match self.program {
            "tokenring" => {
                owned(&["tokenring", "--machines", &format!("{name}.txt"), "--next", next])
            }
            program => owned(&[program, "--peers", &format!("{name}.json"), "--no-generate"]),
        };
        args.extend(if self.program == "tokenring" {
            owned(&["--name", name])
        } else {
            owned(&[name])
        });
        let (listen, data) = (self.net.address(index, index), format!("{name}.data"));
        args.extend(owned(&["--output", "json", "--listen", &listen, "--data-dir", &data]));
        args.extend(owned(&["--record", &recording(index, self.lives[index].len() + 1)]));
        args.extend(self.more.iter().cloned());
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let mut process = self.net.start(&self.dir, index, &args);
        process.wait_for("ready");
        self.lives[index].push(process);
    }

    /// Disconnects these members from the others in both directions. If `closes` is set, their
    /// connections are closed, so they notice at once.
    pub(crate) fn cut_off(&self, members: &[usize], closes: bool) {
        for (from, to) in self.pairs().filter(|(a, b)| members.contains(a) != members.contains(b)) {
            self.net.cut(from, to, true);
            if closes {
                self.net.close(from, to);
            }
        }
    }

    /// Removes all blocks.
    pub(crate) fn heal(&self) {
        self.pairs().filter(|(from, to)| from != to).for_each(|(a, b)| self.net.cut(a, b, false));
    }

    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        let count = self.len();
        (0..count).flat_map(move |from| (0..count).map(move |to| (from, to)))
    }

    /// The current process of a member.
    pub(crate) fn at(&mut self, index: usize) -> &mut Process {
        self.lives[index].last_mut().expect("it has been started")
    }

    /// The current processes of all members.
    pub(crate) fn latest(&mut self) -> impl Iterator<Item = &mut Process> {
        self.lives.iter_mut().filter_map(|lives| lives.last_mut())
    }

    /// Kills these members at the same time and reads their remaining output.
    pub(crate) fn kill(&mut self, which: &[usize]) {
        for index in which {
            self.at(*index).signal("KILL");
        }
        for index in which {
            self.at(*index).wait_end(SOON);
            self.at(*index).rest();
        }
    }

    /// Waits until these members share a view that contains exactly them, and returns its number.
    pub(crate) fn wait_view(&mut self, members: &[usize], limit: Duration) -> u64 {
        let names: BTreeSet<&str> = members.iter().map(|index| NAMES[*index]).collect();
        let deadline = Instant::now() + limit;
        loop {
            let views: Vec<Option<Value>> = members
                .iter()
                .map(|index| {
                    let process = self.at(*index);
                    process.drain();
                    process.all("view").last().map(|view| (*view).clone())
                })
                .collect();
            if let Some(Some(first)) = views.first()
                && views.iter().all(|view| view.as_ref() == Some(first))
                && view_members(first) == names
            {
                return first["number"].as_u64().unwrap();
            }
            if Instant::now() > deadline {
                self.keep_story("no-view");
                panic!("no view of {names:?} within {limit:?}, but {views:?}");
            }
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Reads the output of all members for this time.
    pub(crate) fn listen(&mut self, span: Duration) {
        let until = Instant::now() + span;
        while Instant::now() < until {
            self.latest().for_each(Process::drain);
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Each member sends its instance number and a counter, `rate` times per second.
    pub(crate) fn talk(&mut self, talkers: &[usize], span: Duration, rate: u32) {
        let until = Instant::now() + span;
        while Instant::now() < until {
            self.said += 1;
            let count = self.said;
            for index in talkers {
                let text = format!("{}.{}.{count}", NAMES[*index], self.lives[*index].len());
                self.at(*index).say(&text);
            }
            self.listen(Duration::from_secs(1) / rate);
        }
    }

    /// Stops all members and checks their recordings.
    pub(crate) fn leave(&mut self) {
        for process in self.latest() {
            process.signal("TERM");
        }
        super::all_leave(self.latest());
        self.judge();
    }

    /// Replays all instances as one history and checks the guarantees of the simulator.
    #[allow(clippy::print_stdout, reason = "it is shown with --nocapture")]
    fn judge(&mut self) {
        let files = self.recordings();
        let mut args = vec!["sim", "replay", "--output", "json"];
        args.extend(files.iter().map(String::as_str));
        let judged = run(&self.dir, &args, "");
        let last = judged.stdout.lines().last().unwrap_or_default();
        println!("{last}");
        let history: Value = serde_json::from_str(last).unwrap_or_default();
        // The recording of a killed process contains everything that others received from it.
        if judged.code != Some(0) || history["whole"] != history["inputs"] {
            self.keep_story("judged");
            panic!("{last}{}", judged.stderr);
        }
    }

    fn recordings(&self) -> Vec<String> {
        let lives = self.lives.iter().enumerate();
        lives
            .flat_map(|(index, all)| (1..=all.len()).map(move |life| recording(index, life)))
            .collect()
    }

    /// Saves the output and the recordings of all processes for inspection, and prints their
    /// location.
    #[allow(clippy::print_stdout, reason = "it is shown if the test fails")]
    pub(crate) fn keep_story(&mut self, what: &str) {
        let kept = format!("{what}-{}-{}", self.program, std::process::id());
        let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join(kept);
        fs::create_dir_all(&kept).unwrap();
        for file in self.recordings() {
            // A process that did not start has no recording.
            let _ = fs::copy(self.dir.path().join(&file), kept.join(&file));
        }
        let path = kept.join("said.jsonl");
        let mut lines: Vec<(Instant, String)> = Vec::new();
        for (index, lives) in self.lives.iter_mut().enumerate() {
            for (life, process) in lives.iter_mut().enumerate() {
                process.drain();
                for (at, event) in &process.seen {
                    lines.push((*at, format!("{}#{} {event}", NAMES[index], life + 1)));
                }
            }
        }
        lines.sort_by_key(|(at, _)| *at);
        let begin = lines.first().map(|(at, _)| *at);
        let mut text = String::new();
        for (at, line) in &lines {
            let time = begin.map_or(0.0, |begin| (*at - begin).as_secs_f64());
            let _ = writeln!(text, "{time:8.3} {line}");
        }
        fs::write(&path, text).unwrap();
        println!("what all have said is in {}", path.display());
    }
}

/// The recording of an instance.
fn recording(index: usize, life: usize) -> String {
    format!("{}-{life}.rec", NAMES[index])
}

/// Finds ports that stay free while nobody listens. The system does not use them for outgoing
/// connections (which start at 32,768 on Linux), and other tests use other ports.
fn lasting_ports(count: usize) -> Vec<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Concurrent tests are distinguished by process id.
    let start = std::process::id() as u16 % 100 * 200;
    let ports = (0..200).map(|_| 12_000 + start + NEXT.fetch_add(1, Ordering::Relaxed) % 200);
    let free = ports.filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    let ports: Vec<u16> = free.take(count).collect();
    assert_eq!(ports.len(), count, "there are few free ports");
    ports
}

/// The members of a view as a set.
pub(crate) fn view_members(view: &Value) -> BTreeSet<&str> {
    let Some(members) = view["members"].as_array() else { return BTreeSet::new() };
    members.iter().filter_map(Value::as_str).collect()
}

/// Whether an event reports a lost or regained quorum.
pub(crate) fn is_quorum(event: &Value, state: &str) -> bool {
    event == &json!({"event": "quorum", "state": state})
}
