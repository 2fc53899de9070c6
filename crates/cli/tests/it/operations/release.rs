//! Upgrades agents from the released program to this version and back, under load.
//!
//! `make upgrade` builds the released program and passes its path in `ROUNDELAY_BEFORE`.

use super::calls::{connect, v1};
use crate::process::{Dir, Ended, PROGRAM, Process, SOON, all_leave, finish, free_ports};
use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
};
use tokio::time::timeout;

const NAMES: [&str; 3] = ["web1", "web2", "web3"];
/// The size of a message that is sent in chunks, in bytes.
const LARGE: usize = 5 << 20;

/// The address of an agent, and the client programs for it.
#[derive(Clone)]
struct Place {
    dir: Arc<Dir>,
    port: u16,
    before: PathBuf,
}

impl Place {
    fn start(&self, program: &Path, args: &[&str]) -> Process {
        let address = format!("127.0.0.1:{}", self.port);
        Process::start_program(program, &self.dir, args, &[("ROUNDELAY_AGENT", &address)])
    }

    /// Runs a client command of the released program or of this version. During an upgrade, people
    /// use both.
    fn run(&self, is_released: bool, args: &[&str]) -> Ended {
        let program = if is_released { &self.before } else { Path::new(PROGRAM) };
        finish(self.start(program, args), "")
    }

    /// All ordered messages up to this position.
    fn order(&self, last: u64) -> BTreeMap<u64, String> {
        let args = ["deliveries", "--from", "1", "--output", "json"];
        let mut deliveries = self.start(&self.before, &args);
        let mut order = BTreeMap::new();
        while order.last_key_value().is_none_or(|(position, _)| *position < last) {
            let event = deliveries.wait_for("delivered");
            let text = event["text"].as_str().unwrap().to_owned();
            order.insert(event["position"].as_u64().unwrap(), text);
        }
        order
    }
}

/// Three agents with a key and data directories.
struct Fleet {
    places: [Place; 3],
    agents: Vec<Process>,
}

impl Fleet {
    fn start(before: &Path) -> Self {
        let dir = Arc::new(Dir::new());
        let places =
            free_ports().map(|port| Place { dir: Arc::clone(&dir), port, before: before.into() });
        let key = places[0].run(true, &["key", "generate"]);
        assert_eq!(key.code, Some(0), "{}", key.stderr);
        let mut fleet = Self { places, agents: Vec::new() };
        for agent in 0..NAMES.len() {
            let started = fleet.agent(agent, before);
            fleet.agents.push(started);
            fleet.wait_all();
        }
        fleet
    }

    fn agent(&self, agent: usize, program: &Path) -> Process {
        let (name, listen) = (NAMES[agent], format!("127.0.0.1:{}", self.places[agent].port));
        let args = ["agent", "--name", name, "--listen", &listen, "--group-key", "group.key"];
        let args = [&args[..], &["--data-dir", name, "--durable", "--output", "json"]].concat();
        // The first agent creates the group.
        let others = (0..self.agents.len()).filter(|other| *other != agent);
        let others = others.map(|other| format!("127.0.0.1:{}", self.places[other].port));
        let join = others.collect::<Vec<_>>().join(",");
        let join = if join.is_empty() { vec![] } else { vec!["--join", &join] };
        self.places[agent].start(program, &[args, join].concat())
    }

    /// Restarts an agent with another program and its old data, and checks that the group works.
    fn restart(&mut self, agent: usize, program: &Path, signal: &str) {
        self.agents[agent].signal(signal);
        self.agents[agent].wait_end(SOON);
        self.agents[agent] = self.agent(agent, program);
        self.wait_all();
        self.gossip();
    }

    /// Waits until all running agents share a view.
    fn wait_all(&mut self) {
        let count = self.agents.len();
        for agent in &mut self.agents {
            agent.read_until("a view of all", |agent| {
                let views = agent.all("view");
                views.last().is_some_and(|view| view["members"].as_array().unwrap().len() == count)
            });
        }
    }

    /// Checks that every member receives a message from each other one.
    fn gossip(&self) {
        thread::scope(|scope| {
            for (place, is_released) in self.places.iter().zip([true, false, true]) {
                scope.spawn(move || {
                    let args = ["publish", "news", "hello", "--wait", "all", "--timeout", "60s"];
                    let Ended { code, stderr, .. } = place.run(is_released, &args);
                    assert_eq!(code, Some(0), "{stderr}");
                });
            }
        });
    }
}

#[tokio::main(flavor = "current_thread")]
async fn publish_large(port: u16) {
    let payload = vec![b'x'; LARGE].into();
    let audience = Some(v1::Audience::default());
    let request = v1::PublishRequest { payload, audience, ..<_>::default() };
    let said = timeout(SOON, connect(port).await.publish(request)).await;
    said.expect("all hear it soon").unwrap();
}

/// Clients that use the agents continuously.
struct Work {
    done: Arc<AtomicBool>,
    /// The sent messages by their confirmed positions.
    workers: Vec<JoinHandle<BTreeMap<u64, String>>>,
}

impl Work {
    fn begin(places: &[Place; 3]) -> Self {
        let done = Arc::new(AtomicBool::new(false));
        let workers = places.iter().zip(NAMES).map(|(place, name)| {
            let (place, done) = (place.clone(), Arc::clone(&done));
            thread::spawn(move || {
                let mut sent = BTreeMap::new();
                for number in 0.. {
                    if done.load(Ordering::Relaxed) {
                        break;
                    }
                    let is_released = number % 2 == 0;
                    // Records fences in the order of the grants.
                    let note = ["lock", "a", "--", "sh", "-c", "echo $ROUNDELAY_FENCE >> fences"];
                    place.run(is_released, &note);
                    // Shared locks work as soon as all members support them.
                    place.run(is_released, &["lock", "b", "--shared", "--", "true"]);
                    let text = format!("{name} {number}");
                    let Ended { code, stdout, .. } = place.run(is_released, &["send", &text]);
                    if code == Some(0) {
                        sent.insert(stdout.trim().parse().unwrap(), text);
                    }
                }
                sent
            })
        });
        let workers = workers.collect();
        Self { done, workers }
    }

    /// Stops the clients and checks fences and messages.
    fn end(self, places: &[Place; 3]) {
        self.done.store(true, Ordering::Relaxed);
        let workers = self.workers.into_iter().map(|worker| worker.join().unwrap());
        let sent: Vec<(u64, String)> = workers.flatten().collect();
        let last = *sent.iter().map(|(position, _)| position).max().unwrap();
        for place in places {
            let order = place.order(last);
            for (position, text) in &sent {
                assert_eq!(order.get(position), Some(text), "at {position}");
            }
        }
        let fences = fs::read_to_string(places[0].dir.path().join("fences")).unwrap();
        let fences: Vec<u64> = fences.lines().map(|fence| fence.parse().unwrap()).collect();
        assert!(fences.windows(2).all(|pair| pair[0] < pair[1]), "fences: {fences:?}");
        assert!(fences.len() > 20 && sent.len() > 20, "{} {}", fences.len(), sent.len());
    }
}

/// The path of the released program.
#[allow(clippy::print_stdout, reason = "a test that is skipped says so")]
fn before() -> Option<PathBuf> {
    let before = env::var_os("ROUNDELAY_BEFORE").map(PathBuf::from);
    if before.is_none() {
        println!("skipped: ROUNDELAY_BEFORE names no released program (make upgrade)");
    }
    before
}

/// Each agent joins through one of the other version, receives earlier messages, and can publish to
/// all.
#[test]
fn old_and_new_agents_share_gossip() {
    let Some(before) = before() else { return };
    let (dir, names, ports) = (Dir::new(), ["a", "b", "c", "d", "e", "f"], free_ports::<6>());
    let machines: Vec<(&str, u16)> = names.into_iter().zip(ports).collect();
    dir.machines(&machines);
    let mut nodes: Vec<Process> = Vec::new();
    for (at, name) in names.into_iter().enumerate() {
        let program = if at % 2 == 0 { &before } else { Path::new(PROGRAM) };
        let contact = names[at.saturating_sub(1)];
        let args = ["gossip", "--output", "json", "--name", name, "--join", contact];
        let mut node = Process::start_program(program, &dir, &args, &[]);
        names[..at].iter().for_each(|other| node.wait_peer(other, "up"));
        node.say(&format!("{name} is here"));
        nodes.push(node);
        for node in &mut nodes {
            node.read_until("all rumors", |node| node.all("rumor").len() > at);
        }
    }
    for node in &mut nodes {
        node.drain();
        let heard: BTreeSet<&str> =
            node.all("rumor").iter().map(|rumor| rumor["text"].as_str().unwrap()).collect();
        assert_eq!((heard.len(), node.all("rumor").len()), (names.len(), names.len()));
        node.signal("TERM");
    }
    all_leave(&mut nodes);
}

#[test]
fn rolling_upgrade_and_downgrade() {
    let Some(before) = before() else { return };
    let now = Path::new(PROGRAM);
    let mut fleet = Fleet::start(&before);
    let work = Work::begin(&fleet.places);
    fleet.gossip();
    fleet.restart(2, now, "TERM");
    let job = ["lock", "nightly", "--every", "1h", "--", "echo", "done"];
    for place in [0, 2] {
        let Ended { code, stdout, stderr } = fleet.places[place].run(false, &job);
        assert!(
            code == Some(2) && stdout.is_empty() && stderr.contains("web1 runs a version"),
            "{stderr}"
        );
    }
    // An agent of either version has a message that is sent in chunks.
    publish_large(fleet.places[0].port);
    publish_large(fleet.places[2].port);
    // A released agent is killed and rejoins through a new one.
    fleet.restart(0, &before, "KILL");
    fleet.restart(0, now, "TERM");
    fleet.restart(1, now, "TERM");
    assert_eq!([1, 2].map(|place| fleet.places[place].run(false, &job).stdout), ["done\n", ""]);
    // Back to the release, with data written by this version.
    for agent in [2, 0, 1] {
        fleet.restart(agent, &before, "TERM");
    }
    work.end(&fleet.places);
    for agent in &fleet.agents {
        agent.signal("TERM");
    }
    all_leave(&mut fleet.agents);
}

/// The released agent has neither streaming calls nor patterns.
#[test]
fn commands_fall_back_to_released_calls() {
    let Some(before) = before() else { return };
    let place = Place { dir: Arc::new(Dir::new()), port: free_ports::<1>()[0], before };
    let listen = format!("--listen=127.0.0.1:{}", place.port);
    let mut agent = place.start(&place.before, &["agent", "--name=web1", "--output=json", &listen]);
    agent.wait_for("view");
    let start = |args: &[&str]| place.start(Path::new(PROGRAM), args);
    assert_eq!(finish(start(&["send"]), "a\nb\n").stdout, "1\n2\n");
    let mut subscriber = start(&["subscribe", "log/*", "--output=json"]);
    let begun = std::time::Instant::now();
    while subscriber.all("rumor").len() < 2 {
        assert!(begun.elapsed() < SOON, "no message arrives");
        assert!(subscriber.is_running(), "{}", subscriber.rest());
        for topic in ["other", "log/web1"] {
            assert_eq!(finish(start(&["publish", topic]), "line\n").code, Some(0));
        }
        subscriber.drain();
    }
    assert!(subscriber.all("rumor").iter().all(|rumor| rumor["topic"] == "log/web1"));
    let refused = place.run(false, &["subscribe", "--last=1"]);
    assert!(refused.code == Some(3) && refused.stderr.contains("too old"), "{}", refused.stderr);
}
