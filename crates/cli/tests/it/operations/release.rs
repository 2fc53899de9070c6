//! Upgrades agents from the released program to this version and back, under load.
//!
//! `make upgrade` builds the released program and passes its path in `ROUNDELAY_BEFORE`.

use crate::harness::{
    Dir, Ended, Group, PROGRAM, Process, SOON,
    calls::{connect, v1},
    end_all, wait_until,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
};
use tokio::time::timeout;

/// The size of a message that is sent in chunks, in bytes.
const LARGE: usize = 5 << 20;

/// The path of the released program.
fn released() -> Option<String> {
    let path = env::var("ROUNDELAY_BEFORE").ok();
    if path.is_none() {
        println!("skipped: ROUNDELAY_BEFORE names no released program (make upgrade)");
    }
    path
}

/// Client commands of both versions, as people use them during an upgrade. Unlike a [`Group`], it
/// can be shared between threads.
struct Clients {
    released: String,
    addresses: [String; 3],
    dir: Dir,
    is_done: AtomicBool,
}

impl Clients {
    fn spawn(&self, program: &str, agent: usize, line: &str) -> Process {
        Process::spawn(
            self.dir.command(program, line).env("ROUNDELAY_AGENT", &self.addresses[agent]),
        )
    }

    fn run(&self, program: &str, agent: usize, line: &str) -> Ended {
        self.spawn(program, agent, line).pipe("")
    }

    /// Checks that every member receives a rumor from each other one.
    fn check_gossip(&self) {
        let line = "publish news hello --wait all --timeout 60s";
        let programs = [&self.released, PROGRAM, &self.released];
        for mut publisher in [0, 1, 2].map(|agent| self.spawn(programs[agent], agent, line)) {
            publisher.expect_exit(0);
        }
    }

    /// Uses an agent until the test is done. Returns the sent texts by their confirmed positions.
    fn work(&self, agent: usize) -> BTreeMap<u64, String> {
        let mut sent = BTreeMap::new();
        for number in (0..u64::MAX).take_while(|_| !self.is_done.load(Ordering::Relaxed)) {
            let program = if number % 2 == 0 { &self.released } else { PROGRAM };
            // Records the fencing tokens in the order of the grants.
            self.run(program, agent, "lock a -- sh -c echo $ROUNDELAY_FENCE >> fences");
            // Shared locks work as soon as all members support them.
            self.run(program, agent, "lock b --shared -- true");
            let text = format!("{agent}.{number}");
            let ended = self.run(program, agent, &format!("send {text}"));
            if ended.code == Some(0) {
                sent.insert(ended.stdout.trim().parse().unwrap(), text);
            }
        }
        sent
    }

    /// Stops the workers, and checks their messages and fencing tokens.
    fn check_work(&self, workers: [JoinHandle<BTreeMap<u64, String>>; 3]) {
        self.is_done.store(true, Ordering::Relaxed);
        let mut sent: Vec<_> = workers.into_iter().flat_map(|it| it.join().unwrap()).collect();
        sent.sort();
        for agent in 0..3 {
            let mut order = self.spawn(&self.released, agent, "deliveries --from 1 --output json");
            for (position, text) in &sent {
                let message = order.wait(text, |event| event["position"] == *position);
                assert_eq!(message["text"], *text, "at {position}");
            }
        }
        let fences: Vec<u64> =
            self.dir.read("fences").lines().map(|it| it.parse().unwrap()).collect();
        assert!(fences.is_sorted_by(|a, b| a < b), "fencing tokens: {fences:?}");
        assert!(fences.len() > 20 && sent.len() > 20, "{} {}", fences.len(), sent.len());
    }
}

#[tokio::main(flavor = "current_thread")]
async fn publish_large(port: u16) {
    let (payload, audience) = (vec![b'x'; LARGE].into(), Some(v1::Audience::default()));
    let request = v1::PublishRequest { payload, audience, ..<_>::default() };
    timeout(SOON, connect(port).await.publish(request)).await.expect("all receive it").unwrap();
}

/// Each node joins through one of the other version, receives earlier rumors, and can publish to
/// all.
#[test]
fn old_and_new_nodes_share_gossip() {
    let Some(released) = released() else { return };
    let names = ["a", "b", "c", "d", "e", "f"];
    let ((dir, _), mut nodes) = (Dir::listing(names), Vec::new());
    for (index, name) in names.into_iter().enumerate() {
        let program = if index % 2 == 0 { &released } else { PROGRAM };
        let contact = names[index.saturating_sub(1)];
        let line = format!("gossip --output json --name {name} --join {contact}");
        let mut node = dir.start_other(program, &line);
        names[..index].iter().for_each(|other| node.wait_peer(other, "up"));
        node.say(&format!("{name} is here"));
        nodes.push(node);
        for node in &mut nodes {
            node.wait_count("rumor", index + 1);
        }
    }
    for node in &mut nodes {
        node.drain();
        let rumors = node.all("rumor");
        let texts: BTreeSet<_> = rumors.iter().map(|rumor| rumor["text"].as_str()).collect();
        assert_eq!([texts.len(), rumors.len()], [names.len(); 2]);
    }
    end_all(&mut nodes, "TERM");
}

#[test]
fn rolling_upgrade_and_downgrade() {
    let Some(released) = released() else { return };
    let flags = "--group-key group.key --data-dir $NAME --durable";
    let mut group = Group { program: released.clone().into(), ..Group::new(3) };
    group.ok(0, "key generate");
    (0..3).for_each(|agent| group.join(agent, flags));
    let (addresses, is_done) = ([0, 1, 2].map(|agent| group.address(agent)), false.into());
    let clients = Arc::new(Clients { released, addresses, dir: Dir::new(), is_done });
    let workers = [0, 1, 2].map(|agent| {
        let clients = Arc::clone(&clients);
        thread::spawn(move || clients.work(agent))
    });
    let restart = |group: &mut Group, agent: usize, program: &str, signal: &str| {
        group[agent].signal(signal);
        group[agent].exit_code();
        group.program = program.into();
        group.join(agent, flags);
        clients.check_gossip();
    };
    clients.check_gossip();
    restart(&mut group, 2, PROGRAM, "TERM");
    let job = |agent| clients.run(PROGRAM, agent, "lock nightly --every 1h -- echo done");
    for agent in [0, 2] {
        assert_eq!(job(agent).reports(2, "web1 runs a version").stdout, "");
    }
    // Agents of both versions can publish in chunks.
    publish_large(group.ports[0]);
    publish_large(group.ports[2]);
    // A released agent is killed and rejoins through a new one.
    restart(&mut group, 0, &clients.released, "KILL");
    restart(&mut group, 0, PROGRAM, "TERM");
    restart(&mut group, 1, PROGRAM, "TERM");
    assert_eq!([1, 2].map(|agent| job(agent).stdout), ["done\n", ""]);
    // Back to the release, with data written by this version.
    for agent in [2, 0, 1] {
        restart(&mut group, agent, &clients.released, "TERM");
    }
    clients.check_work(workers);
    group.stop();
}

/// The released agent has neither streaming calls nor patterns.
#[test]
fn commands_fall_back_to_released_calls() {
    let Some(released) = released() else { return };
    let mut group = Group { program: released.into(), ..Group::new(1) };
    group.join(0, "");
    group.program = PROGRAM.into();
    assert_eq!(group.spawn(0, "send").pipe("a\nb\n").stdout, "1\n2\n");
    let mut subscriber = group.spawn(0, "subscribe log/* --output=json");
    wait_until("two rumors", || {
        assert!(subscriber.is_running(), "{:?}", subscriber.finish());
        for line in ["publish other", "publish log/web1"] {
            group.spawn(0, line).pipe("line\n").ok();
        }
        subscriber.drain();
        subscriber.all("rumor").len() >= 2
    });
    assert!(subscriber.all("rumor").iter().all(|rumor| rumor["topic"] == "log/web1"));
    group.run(0, "subscribe --last=1").reports(3, "too old");
}
