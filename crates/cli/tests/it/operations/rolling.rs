//! Restarts one agent after the other, under load.

mod holders;
mod starved;

use crate::harness::{
    Dir, Ended, Group, PROGRAM, Process, SOON,
    calls::{connect, v1},
    wait_until,
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
};
use tokio::time::timeout;

/// The size of a message that is sent in chunks, in bytes.
const LARGE: usize = 5 << 20;

/// Runs client commands. Unlike a [`Group`], it can be shared between threads.
struct Clients {
    addresses: [String; 3],
    dir: Dir,
    /// The number of messages whose positions were confirmed.
    confirmed: AtomicUsize,
    is_done: AtomicBool,
}

impl Clients {
    fn spawn(&self, agent: usize, line: &str) -> Process {
        Process::spawn(
            self.dir.command(PROGRAM, line).env("ROUNDELAY_AGENT", &self.addresses[agent]),
        )
    }

    fn run(&self, agent: usize, line: &str) -> Ended {
        self.spawn(agent, line).pipe("")
    }

    /// Checks that every member receives a rumor from each other one.
    fn check_gossip(&self) {
        let line = "publish news hello --wait all --timeout 60s";
        for mut publisher in [0, 1, 2].map(|agent| self.spawn(agent, line)) {
            publisher.expect_exit(0);
        }
    }

    /// Uses an agent until the test is done. Returns the sent texts by their confirmed positions.
    fn work(&self, agent: usize) -> BTreeMap<u64, String> {
        let mut sent = BTreeMap::new();
        for number in (0..u64::MAX).take_while(|_| !self.is_done.load(Ordering::Relaxed)) {
            // Records the fencing tokens in the order of the grants.
            self.run(agent, "lock a -- sh -c echo $ROUNDELAY_FENCE >> fences");
            self.run(agent, "lock b --shared -- true");
            let text = format!("{agent}.{number}");
            let ended = self.run(agent, &format!("send {text}"));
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
            let mut order = self.spawn(agent, "deliveries --from 1 --output json");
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

#[test]
fn rolling_restart_under_load() {
    let flags = "--group-key group.key --data-dir $NAME --durable";
    let mut group = Group::new(3);
    group.ok(0, "key generate");
    (0..3).for_each(|agent| group.join(agent, flags));

    let clients = Arc::new(Clients {
        addresses: [0, 1, 2].map(|agent| group.address(agent)),
        dir: Dir::new(),
        confirmed: 0.into(),
        is_done: false.into(),
    });
    let workers = [0, 1, 2].map(|agent| {
        let clients = Arc::clone(&clients);
        thread::spawn(move || clients.work(agent))
    });
    let job = |agent| clients.run(agent, "lock nightly --every 1h -- echo done");
    assert_eq!([2, 0].map(|agent| job(agent).ok()), ["done\n", ""]);

    for (agent, signal) in [(2, "TERM"), (0, "KILL"), (0, "TERM"), (1, "TERM")] {
        group[agent].signal(signal);
        group[agent].exit_code();
        group.join(agent, flags);
        clients.check_gossip();
    }

    publish_large(group.ports[0]);
    job(0).reports(0, "web3 ran it");
    clients.check_work(workers);
    group.stop();
}
