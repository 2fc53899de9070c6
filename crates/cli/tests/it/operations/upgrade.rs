//! Agents of this and of a future version in one group.
//!
//! A proxy simulates the future version: it raises the version number in the handshake, and adds
//! unknown fields and messages at every level. (`release.rs` tests the previous version.)

use crate::process::{Dir, Process, SOON, all_leave, free_ports, run};
use protox::prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor};
use std::{
    io::{self, Read, Write},
    net::{Ipv4Addr, Shutdown, TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
};

const NAMES: [&str; 3] = ["web1", "web2", "web3"];
/// The length of the preface before the first frame.
const PREFACE_BYTES: usize = 8;
/// A protocol version that does not exist yet.
const NEXT_VERSION: u64 = 3;
/// An unused field number.
const NEXT_FIELD: u64 = 1000;

/// The protobuf wire type for variable-length integers.
const VARINT: u64 = 0;
const FIXED64: u64 = 1;
const BYTES: u64 = 2;
const FIXED32: u64 = 5;

/// The message types, and the version of each agent.
struct Dialects {
    pool: DescriptorPool,
    /// Whether an agent has the future version.
    is_next: [AtomicBool; 3],
    /// The number of frames in the future version.
    frames: AtomicUsize,
}

impl Dialects {
    fn new() -> Arc<Self> {
        let protos = Path::new(env!("CARGO_MANIFEST_DIR")).join("../runtime/proto");
        let files = protox::compile(["roundelay.proto"], [protos]).unwrap();
        let pool = DescriptorPool::from_file_descriptor_set(files).unwrap();
        Arc::new(Self { pool, is_next: Default::default(), frames: AtomicUsize::new(0) })
    }

    fn message(&self, name: &str) -> MessageDescriptor {
        self.pool.get_message_by_name(&format!("roundelay.v1.{name}")).unwrap()
    }

    /// The agent that sent this handshake.
    fn caller(&self, hello: &[u8]) -> usize {
        let hello = DynamicMessage::decode(self.message("Hello"), hello).unwrap();
        let name = hello.get_field_by_name("name").unwrap();
        NAMES.iter().position(|known| Some(*known) == name.as_str()).unwrap()
    }

    /// Converts a message to the version of its sender.
    fn translate(&self, agent: usize, kind: &str, said: Vec<u8>) -> Vec<u8> {
        if said.is_empty() || !self.is_next[agent].load(Ordering::SeqCst) {
            return said;
        }
        self.frames.fetch_add(1, Ordering::SeqCst);
        let mut said = self.extend(&self.message(kind), &said);
        if kind == "Frame" {
            // An unknown kind of message.
            put_bytes(&mut said, 1, &addition());
        }
        said
    }

    /// Adds unknown fields to a message and to all messages within it.
    fn extend(&self, message: &MessageDescriptor, mut rest: &[u8]) -> Vec<u8> {
        let mut extended = Vec::new();
        while !rest.is_empty() {
            let number = take_number(&mut rest);
            let (field, wire) = (number >> 3, number & 7);
            if wire != BYTES {
                put_number(&mut extended, number);
                let len = match wire {
                    VARINT => rest.iter().position(|byte| byte & 0x80 == 0).unwrap() + 1,
                    FIXED64 => 8,
                    FIXED32 => 4,
                    _ => panic!("there are no groups"),
                };
                extended.extend_from_slice(take(&mut rest, len));
                continue;
            }
            let len = usize::try_from(take_number(&mut rest)).unwrap();
            let value = take(&mut rest, len);
            let known = message.get_field(u32::try_from(field).unwrap()).unwrap();
            let inner = match known.kind() {
                Kind::Message(inner) => Some(inner),
                // A frame contains encoded messages.
                _ if message.name() == "Frame" => Some(self.message("Message")),
                _ => None,
            };
            match inner {
                Some(inner) => put_bytes(&mut extended, field, &self.extend(&inner, value)),
                None => put_bytes(&mut extended, field, value),
            }
        }
        // The last value of a field counts. The oldest supported version stays the same.
        if let Some(newest) = message.fields().find(|field| field.name() == "newest") {
            put_number(&mut extended, key(newest.number().into(), VARINT));
            put_number(&mut extended, NEXT_VERSION);
        }
        extended.extend(addition());
        extended
    }
}

/// Two fields that only the future version knows.
fn addition() -> Vec<u8> {
    let mut fields = Vec::new();
    put_number(&mut fields, key(NEXT_FIELD, VARINT));
    put_number(&mut fields, 7);
    put_bytes(&mut fields, NEXT_FIELD + 1, b"something new");
    fields
}

fn key(field: u64, wire: u64) -> u64 {
    (field << 3) | wire
}

fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

fn put_bytes(bytes: &mut Vec<u8>, field: u64, value: &[u8]) {
    put_number(bytes, key(field, BYTES));
    put_number(bytes, value.len() as u64);
    bytes.extend_from_slice(value);
}

fn take<'a>(rest: &mut &'a [u8], len: usize) -> &'a [u8] {
    let (taken, behind) = rest.split_at(len);
    *rest = behind;
    taken
}

fn take_number(rest: &mut &[u8]) -> u64 {
    let len = rest.iter().position(|byte| byte & 0x80 == 0).unwrap() + 1;
    take(rest, len).iter().rev().fold(0, |number, byte| (number << 7) | u64::from(byte & 0x7f))
}

/// Starts a proxy in front of an agent, which the others reach only through it.
fn interpret(dialects: &Arc<Dialects>, agent: usize, port: u16) -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let dialects = Arc::clone(dialects);
    // The thread ends with the test.
    thread::spawn(move || {
        for caller in listener.incoming().map_while(Result::ok) {
            let Ok(target) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else { continue };
            for end in [&caller, &target] {
                end.set_nodelay(true).unwrap();
            }
            let (answers, asker) = (target.try_clone().unwrap(), caller.try_clone().unwrap());
            let [calling, answering] = [&dialects; 2].map(Arc::clone);
            thread::spawn(move || pass_call(&calling, caller, target));
            thread::spawn(move || {
                pass(answers, asker, |said| answering.translate(agent, "Answer", said));
            });
        }
    });
    address.port()
}

/// Forwards the data of a caller, which starts with a handshake.
fn pass_call(dialects: &Dialects, mut caller: TcpStream, mut target: TcpStream) {
    let mut preface = [0; PREFACE_BYTES];
    if caller.read_exact(&mut preface).and_then(|()| target.write_all(&preface)).is_err() {
        return;
    }
    let mut agent = None;
    pass(caller, target, |said| match agent {
        Some(agent) => dialects.translate(agent, "Frame", said),
        None => dialects.translate(*agent.insert(dialects.caller(&said)), "Hello", said),
    });
}

/// Forwards frames, converted by `translate`, until one side closes.
fn pass(mut from: TcpStream, mut to: TcpStream, mut translate: impl FnMut(Vec<u8>) -> Vec<u8>) {
    let mut frame = || -> io::Result<()> {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let mut said = vec![0; u32::from_be_bytes(length) as usize];
        from.read_exact(&mut said)?;
        let said = translate(said);
        let length = u32::try_from(said.len()).unwrap().to_be_bytes();
        to.write_all(&[&length[..], &said].concat())
    };
    while frame().is_ok() {}
    let _ = to.shutdown(Shutdown::Write);
}

/// Three agents, each behind its proxy.
struct Fleet {
    dir: Dir,
    ports: [u16; 3],
    places: [String; 3],
    agents: Vec<Process>,
}

impl Fleet {
    fn start(dialects: &Arc<Dialects>) -> Self {
        let ports: [u16; 3] = free_ports();
        let places = [0, 1, 2]
            .map(|agent| format!("127.0.0.1:{}", interpret(dialects, agent, ports[agent])));
        let mut fleet = Self { dir: Dir::new(), ports, places, agents: Vec::new() };
        for agent in 0..NAMES.len() {
            let started = fleet.agent(agent);
            fleet.agents.push(started);
            fleet.wait_all();
        }
        fleet
    }

    fn agent(&self, agent: usize) -> Process {
        let listen = format!("127.0.0.1:{}", self.ports[agent]);
        let (name, place) = (NAMES[agent], self.places[agent].as_str());
        let args = ["agent", "--name", name, "--listen", &listen, "--advertise", place];
        let args = [&args[..], &["--data-dir", name, "--output", "json"]].concat();
        // The first agent creates the group.
        let others = self.places.iter().take(self.agents.len()).filter(|other| *other != place);
        let join = others.map(String::as_str).collect::<Vec<_>>().join(",");
        let join = if join.is_empty() { vec![] } else { vec!["--join", &join] };
        Process::start(&self.dir, &[args, join].concat())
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

    fn run(&self, agent: usize, args: &[&str]) -> String {
        let at = format!("127.0.0.1:{}", self.ports[agent]);
        let (name, rest) = args.split_first().unwrap();
        let done = run(&self.dir, &[&[*name, "--agent", &at], rest].concat(), "");
        assert_eq!(done.code, Some(0), "{args:?} at {agent}: {}", done.stderr);
        done.stdout.trim().to_owned()
    }

    /// Uses all functions at each agent. Returns the fences and positions.
    fn work(&mut self) -> Vec<(u64, u64)> {
        let got = [0, 1, 2].map(|agent| {
            let lock = ["lock", "nightly", "--", "sh", "-c", "echo $ROUNDELAY_FENCE"];
            let fence = self.run(agent, &lock).parse().unwrap();
            (fence, self.run(agent, &["send", NAMES[agent]]).parse().unwrap())
        });
        got.to_vec()
    }
}

#[test]
fn agents_restart_one_by_one() {
    let dialects = Dialects::new();
    let mut fleet = Fleet::start(&dialects);
    let mut got = fleet.work();
    assert_eq!(dialects.frames.load(Ordering::SeqCst), 0);
    for agent in [2, 0, 1] {
        fleet.agents[agent].signal("TERM");
        assert_eq!(fleet.agents[agent].wait_end(SOON).0, Some(0));
        dialects.is_next[agent].store(true, Ordering::SeqCst);
        fleet.agents[agent] = fleet.agent(agent);
        fleet.wait_all();
        got.extend(fleet.work());
        // Messages reach agents of both versions.
        let at = format!("127.0.0.1:{}", fleet.ports[agent]);
        let mut hears =
            Process::start(&fleet.dir, &["subscribe", "--agent", &at, "--output", "json"]);
        while hears.poll().is_none() {
            fleet.run((agent + 1) % 3, &["publish", "news", "hello"]);
        }
    }
    assert!(got.windows(2).all(|pair| pair[0].0 < pair[1].0), "fences: {got:?}");
    let positions: Vec<u64> = got.iter().map(|(_, position)| *position).collect();
    assert!(positions.iter().copied().eq(1..=12), "positions: {positions:?}");
    let frames = dialects.frames.load(Ordering::SeqCst);
    assert!(frames > 100, "only {frames} frames were translated");

    for agent in &fleet.agents {
        agent.signal("TERM");
    }
    all_leave(&mut fleet.agents);
    for agent in &mut fleet.agents {
        let said = agent.rest();
        assert!(
            ["garbage", "invalid message", "was refused"].iter().all(|bad| !said.contains(bad)),
            "{said}"
        );
    }
}
