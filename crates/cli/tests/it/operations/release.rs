//! Upgrades agents from a released program to this version and back, under load.
//!
//! `make before` builds the program of the newest release. `BEFORE='COMMIT ...'` selects others.

mod holders;
mod starved;

use crate::{
    harness::{
        Dir, Ended, Group, PROGRAM, Process, SOON,
        calls::{connect, v1},
        end_all, wait_until,
    },
    released::{programs, programs_without_kept_votes},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
};
use tokio::time::timeout;

/// The size of a message that is sent in chunks, in bytes.
const LARGE: usize = 5 << 20;

/// The kinds of jobs that version 0.1.1 has to refuse, instead of taking them for a plain one.
const NEW_JOBS: [&str; 4] =
    ["--schedule @daily", "--now", "--every 1h --job a", "--every 1h --attempts 1"];

fn is_version(program: &str, version: &str) -> bool {
    Dir::new().start_other(program, "--version").pipe("").ok() == format!("roundelay {version}\n")
}

/// Whether a program is of version 0.1.0, which has no jobs, named subscriptions, patterns or streams.
fn is_first_release(program: &str) -> bool {
    is_version(program, "0.1.0")
}

/// Whether a program is older than version 0.1.2, and so has neither holds nor schedules.
fn is_older_release(program: &str) -> bool {
    is_first_release(program) || is_version(program, "0.1.1")
}

/// Client commands of both versions, as people use them during an upgrade. Unlike a [`Group`], it
/// can be shared between threads.
struct Clients {
    released: String,
    addresses: [String; 3],
    dir: Dir,
    /// The number of messages whose positions were confirmed.
    confirmed: AtomicUsize,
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

    /// Checks that neither an agent of version 0.1.1 nor an upgraded one beside it runs the [`NEW_JOBS`].
    fn check_new_jobs_are_refused(&self) {
        for (agent, flags) in [0, 2].into_iter().flat_map(|agent| NEW_JOBS.map(|it| (agent, it))) {
            let line = format!("lock other {flags} -- echo done");
            assert_eq!(self.run(PROGRAM, agent, &line).reports(2, "upgrade it").stdout, "");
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
                self.confirmed.fetch_add(1, Ordering::Relaxed);
            }
        }
        sent
    }

    /// Stops the workers, and checks their messages and fencing tokens.
    fn check_work(&self, workers: [JoinHandle<BTreeMap<u64, String>>; 3]) {
        wait_until("20 grants and 20 messages", || {
            let grants = self.dir.read("fences").lines().count();
            grants.min(self.confirmed.load(Ordering::Relaxed)) >= 20
        });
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
    for released in programs() {
        share_gossip(&released);
    }
}

fn share_gossip(released: &str) {
    println!("{released}");
    let names = ["a", "b", "c", "d", "e", "f"];
    let ((dir, _), mut nodes) = (Dir::listing(names), Vec::new());
    for (index, name) in names.into_iter().enumerate() {
        let program = if index % 2 == 0 { released } else { PROGRAM };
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
#[ignore = "needs the programs of 0.1.0 to 0.1.5 (make ci-full)"]
fn older_release_that_cannot_keep_its_vote_is_not_retired() {
    for released in programs_without_kept_votes() {
        let mut group = Group { program: released.into(), ..Group::new(1) };
        group.join(0, "--data-dir $NAME");

        group.program = PROGRAM.into();
        group.run(0, "leave --drain 1h --keep-vote").reports(2, "stop it with SIGTERM");
        group.ok(0, "lock a -- true");
    }
}

#[test]
fn rolling_upgrade_and_downgrade() {
    for released in programs() {
        upgrade_and_downgrade(released);
    }
}

fn upgrade_and_downgrade(released: String) {
    println!("{released}");
    let has_jobs = !is_first_release(&released);
    let is_older = is_older_release(&released);
    let flags = "--group-key group.key --data-dir $NAME --durable";
    let mut group = Group { program: released.clone().into(), ..Group::new(3) };
    group.ok(0, "key generate");
    (0..3).for_each(|agent| group.join(agent, flags));
    let clients = Arc::new(Clients {
        released,
        addresses: [0, 1, 2].map(|agent| group.address(agent)),
        dir: Dir::new(),
        confirmed: 0.into(),
        is_done: false.into(),
    });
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
    let job = |agent| clients.run(PROGRAM, agent, "lock nightly --every 1h -- echo done");
    clients.check_gossip();

    restart(&mut group, 2, PROGRAM, "TERM");
    if has_jobs {
        assert_eq!([2, 0].map(|agent| job(agent).ok()), ["done\n", ""]);
        if is_older {
            clients.check_new_jobs_are_refused();
        } else {
            check_changed_schedule(&group, &clients);
        }
    } else {
        assert_eq!(
            [2, 0].map(|agent| job(agent).reports(2, "web1 runs a version").stdout),
            [""; 2]
        );
    }
    // Agents of both versions can publish in chunks.
    publish_large(group.ports[0]);
    publish_large(group.ports[2]);
    // A released agent is killed and rejoins through a new one.
    restart(&mut group, 0, &clients.released, "KILL");
    restart(&mut group, 0, PROGRAM, "TERM");
    restart(&mut group, 1, PROGRAM, "TERM");
    assert_eq!([1, 2].map(|agent| job(agent).ok()), [if has_jobs { "" } else { "done\n" }, ""]);

    clients.run(PROGRAM, 1, "lock other --schedule @daily --job named -- true").ok();

    // Back to the release, with data written by this version.
    if is_older {
        clients.run(PROGRAM, 0, "holds off").ok();
    }
    for agent in [2, 0, 1] {
        restart(&mut group, agent, &clients.released, "TERM");
    }
    if has_jobs {
        job(0).reports(0, "web3 ran it");
    }
    clients.check_work(workers);
    group.stop();
}

/// Once the upgraded agent 2 has recorded a change, no version catches up with the time before it.
fn check_changed_schedule(group: &Group, clients: &Clients) {
    let old = "lock bill --schedule '0 0 29 2 *' -- echo done";
    assert_eq!([0, 2].map(|agent| clients.run(PROGRAM, agent, old).ok()), ["done\n", ""]);

    for agent in [2, 0] {
        let new = "lock bill --schedule '0 0 1 3 *' --repeat -- false";
        group.spawn(agent, new).wait_stderr("skipped bill");
    }
}

/// Subscribers and their agent change their versions in all combinations, and back. They share the
/// places of the subscriptions, and so the cursors.
#[test]
fn subscriptions_continue_across_versions() {
    for released in programs().iter().filter(|program| !is_first_release(program)) {
        println!("{released}");
        let old = released.as_str();
        let mut group = Group { program: old.into(), ..Group::new(2) };
        (0..2).for_each(|agent| group.join(agent, "--data-dir $NAME"));
        for line in ["publish news", "send"] {
            group.spawn(0, line).pipe("1\n2\n3\n4\n5\n").ok();
        }

        let versions = [(old, old), (PROGRAM, old), (PROGRAM, PROGRAM), (old, PROGRAM), (old, old)];
        for (number, (agent, command)) in (1..).zip(versions) {
            if group.program != Path::new(agent) {
                group.remove(1).stop();
                group.program = agent.into();
                group.join(1, "--data-dir $NAME");
            }
            for reader in ["subscribe news --as a --fifo --since 1h", "deliveries --as b --from 1"]
            {
                let line = format!(
                    "{reader} --count 1 --raw --state-dir state --agent {}",
                    group.address(1)
                );
                assert_eq!(
                    group.dir.start_other(command, &line).pipe("").ok(),
                    format!("{number}\n"),
                    "{line}"
                );
            }
        }
        group.stop();
    }
}

/// One agent gets the lines as they are published or sent, and the other one by its catch-up.
#[test]
fn released_agents_get_each_line_of_a_block() {
    for released in programs().iter().filter(|program| !is_first_release(program)) {
        let lines = (1..=1000).map(|line| line.to_string() + "\n").collect::<String>();
        let mut group = Group { program: released.into(), ..Group::new(3) };
        group.join(0, "");
        group.program = PROGRAM.into();
        group.join(1, "");
        group.spawn(1, "publish news").pipe(&lines).ok();
        group.spawn(1, "send").pipe(&lines).ok();

        group.program = released.into();
        group.join(2, "");
        for agent in [0, 2] {
            for command in ["subscribe news --fifo --since 1h", "deliveries --from 1"] {
                let reader = group.spawn(agent, &format!("{command} --count 1000 --raw"));
                assert!(
                    reader.pipe("").ok().trim_end() == lines.replace('\n', ""),
                    "{command} at agent {agent} of {released}"
                );
            }
        }
        group.stop();
    }
}

/// The agent of the first release has neither streaming calls nor patterns.
#[test]
fn commands_work_with_released_agents() {
    for released in programs() {
        use_released_agent(&released);
    }
}

fn use_released_agent(released: &str) {
    println!("{released}");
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

    let earlier = group.run(0, "subscribe --last=1 --count=1");
    if is_first_release(released) {
        earlier.reports(3, "too old");
    } else {
        earlier.prints(0, "line");
    }
}
