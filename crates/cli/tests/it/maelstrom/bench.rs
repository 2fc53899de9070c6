//! A small test bench with Maelstrom's protocol. It starts the nodes, simulates their network, and
//! sends requests of clients. The connections between clients and nodes are reliable.

use crate::harness::{PROGRAM, SOON, ms};
use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::Rng;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, channel},
    thread,
    time::{Duration, Instant},
};

/// The faults of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    /// The percentage of lost messages.
    pub(crate) loss: u64,
    /// Disconnects this number of nodes from the others. 0 disconnects none.
    pub(crate) cut: usize,
}

/// A request of a client, and its answer.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) node: usize,
    pub(crate) body: Value,
    pub(crate) requested: Instant,
    pub(crate) answer: Option<(Instant, Value)>,
}

pub(crate) struct Bench {
    nodes: Vec<(Child, ChildStdin)>,
    output: Receiver<String>,
    /// Messages in flight, by arrival time.
    in_flight: BTreeMap<(Instant, u64), (usize, String)>,
    latency: Duration,
    pub(crate) faults: Faults,
    /// The number of messages between nodes.
    pub(crate) carried: u64,
    /// All requests by message id.
    pub(crate) operations: Vec<Operation>,
    rng: Rng,
}

impl Bench {
    /// Starts and initializes the nodes of a workload.
    pub(crate) fn start(workload: &str, nodes: usize, latency: Duration) -> Self {
        let (sender, output) = channel();
        let start = |_| {
            let mut child = Command::new(PROGRAM)
                .arg("maelstrom")
                .args(workload.split(' '))
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let (input, stdout) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
            let sender = sender.clone();
            thread::spawn(move || {
                let lines = BufReader::new(stdout).lines();
                lines.map_while(Result::ok).try_for_each(|line| sender.send(line))
            });
            (child, input)
        };
        let nodes = (0..nodes).map(start).collect();
        let mut bench = Self {
            nodes,
            output,
            in_flight: BTreeMap::new(),
            latency,
            faults: Faults::default(),
            carried: 0,
            operations: Vec::new(),
            rng: Rng::seed_from_u64(1),
        };
        bench.initialize();
        bench
    }

    fn initialize(&mut self) {
        let names: Vec<String> = (0..self.nodes.len()).map(name).collect();
        for (node, name) in names.iter().enumerate() {
            self.request(node, json!({"type": "init", "node_id": name, "node_ids": names}));
        }
        self.wait_answers(0);
        assert!((0..names.len()).all(|id| self.reply(id)["type"] == "init_ok"));
    }

    /// Sends a request to a node and returns its id.
    pub(crate) fn request(&mut self, node: usize, mut body: Value) -> usize {
        let id = self.operations.len();
        body["msg_id"] = id.into();
        let message = json!({"src": format!("c{id}"), "dest": name(node), "body": body});
        self.operations.push(Operation { node, body, requested: Instant::now(), answer: None });
        self.deliver(node, &message.to_string());
        id
    }

    /// Sends a request and waits for the answer.
    pub(crate) fn call(&mut self, node: usize, body: Value) -> Value {
        let id = self.request(node, body);
        self.wait_answers(id);
        self.reply(id).clone()
    }

    /// The answer to a request.
    pub(crate) fn reply(&self, id: usize) -> &Value {
        &self.operations[id].answer.as_ref().expect("the answer has arrived").1
    }

    /// Carries messages until the request `first` and all later ones are answered.
    pub(crate) fn wait_answers(&mut self, first: usize) {
        let start = Instant::now();
        while self.operations[first..].iter().any(|operation| operation.answer.is_none()) {
            assert!(start.elapsed() < SOON, "timed out: {:?}", self.operations.last());
            self.run(ms(2));
        }
    }

    /// Carries messages for this time.
    pub(crate) fn run(&mut self, time: Duration) {
        let end = Instant::now() + time;
        loop {
            let now = Instant::now();
            while let Some(first) = self.in_flight.first_entry().filter(|e| e.key().0 <= now) {
                let (node, message) = first.remove();
                self.deliver(node, &message);
            }
            if now >= end {
                return;
            }
            let next = self.in_flight.keys().next().map_or(end, |(time, _)| end.min(*time));
            match self.output.recv_timeout(next.saturating_duration_since(now)) {
                Ok(line) => self.carry(line),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => panic!("all nodes have ended"),
            }
        }
    }

    /// A random number below `bound`.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn carry(&mut self, line: String) {
        let now = Instant::now();
        let message: Value = serde_json::from_str(&line).expect("nodes print only JSON");
        let [from, to] = ["src", "dest"].map(|end| message[end].as_str().unwrap());
        let Some(to) = number(to) else {
            let id = message["body"]["in_reply_to"].as_u64().expect("clients only get answers");
            let answer = &mut self.operations[id as usize].answer;
            assert!(answer.is_none(), "a second answer: {line}");
            *answer = Some((now, message["body"].clone()));
            return;
        };
        let from = number(from).expect("the sender is a node");
        self.carried += 1;
        let Faults { loss, cut } = self.faults;
        if (from < cut) == (to < cut) && self.below(100) >= loss {
            self.in_flight.insert((now + self.latency, self.carried), (to, line));
        }
    }

    fn deliver(&mut self, node: usize, message: &str) {
        self.nodes[node].1.write_all(format!("{message}\n").as_bytes()).expect("the node runs");
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        for (child, _) in &mut self.nodes {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn name(node: usize) -> String {
    format!("n{node}")
}

/// The index of a node, or `None` for a client.
fn number(name: &str) -> Option<usize> {
    name.strip_prefix('n').and_then(|number| number.parse().ok())
}
