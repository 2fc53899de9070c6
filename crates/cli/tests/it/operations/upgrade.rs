//! Agents of this and of a future version with the same protocol number, in one group.
//!
//! A proxy simulates the future version: it names another release in the handshake, and adds
//! unknown fields and messages at every level. (`release.rs` tests the previous version.)

use crate::harness::{
    Group,
    proxy::{dial, serve},
};
use prost::encoding::{self, WireType, decode_key, decode_varint, encode_key};
use protox::prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor};
use std::{
    io::{self, Read, Write},
    net::{Shutdown, TcpStream},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
};

/// The length of the preface before the first frame.
const PREFACE_BYTES: usize = 8;
/// A release that does not exist yet.
const NEXT_RELEASE: &str = "0.99.0";
/// An unused field number.
const NEXT_FIELD: u32 = 1000;

/// The message types, and the version of each agent.
struct Translator {
    pool: DescriptorPool,
    /// Whether an agent has the future version.
    is_next: [AtomicBool; 3],
    /// The number of frames in the future version.
    frames: AtomicUsize,
}

impl Translator {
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
        (0..3).find(|agent| name.as_str() == Some(&Group::name(*agent))).unwrap()
    }

    /// Converts a message to the version of its sender.
    fn translate(&self, agent: usize, kind: &str, bytes: Vec<u8>) -> Vec<u8> {
        if bytes.is_empty() || !self.is_next[agent].load(Ordering::SeqCst) {
            return bytes;
        }
        self.frames.fetch_add(1, Ordering::SeqCst);
        let mut bytes = self.extend(&self.message(kind), &bytes);
        if kind == "Frame" {
            // An unknown kind of message.
            encoding::bytes::encode(1, &unknown_fields(), &mut bytes);
        }
        bytes
    }

    /// Adds unknown fields to a message and to all messages within it.
    fn extend(&self, message: &MessageDescriptor, mut rest: &[u8]) -> Vec<u8> {
        let mut extended = Vec::new();
        while !rest.is_empty() {
            let (field, wire) = decode_key(&mut rest).unwrap();
            let len = match wire {
                WireType::LengthDelimited => decode_varint(&mut rest).unwrap() as usize,
                WireType::Varint => rest.iter().position(|byte| byte & 0x80 == 0).unwrap() + 1,
                WireType::SixtyFourBit => 8,
                WireType::ThirtyTwoBit => 4,
                _ => panic!("the protocol has no groups"),
            };
            let value = rest.split_off(..len).unwrap();
            if wire != WireType::LengthDelimited {
                encode_key(field, wire, &mut extended);
                extended.extend_from_slice(value);
                continue;
            }
            let value = match message.get_field(field).unwrap().kind() {
                Kind::Message(inner) => self.extend(&inner, value),
                // A frame contains encoded messages.
                _ if message.name() == "Frame" => self.extend(&self.message("Message"), value),
                _ => value.to_vec(),
            };
            encoding::bytes::encode(field, &value, &mut extended);
        }
        // The last value of a field counts.
        if let Some(release) =
            message.get_field_by_name("release").filter(|_| message.name() == "Hello")
        {
            encoding::string::encode(release.number(), &NEXT_RELEASE.into(), &mut extended);
        }
        extended.extend(unknown_fields());
        extended
    }
}

/// Two fields that only the future version knows.
fn unknown_fields() -> Vec<u8> {
    let mut fields = Vec::new();
    encoding::uint64::encode(NEXT_FIELD, &7, &mut fields);
    encoding::bytes::encode(NEXT_FIELD + 1, &b"something new".to_vec(), &mut fields);
    fields
}

/// Starts a proxy in front of an agent, and returns its address.
fn start_proxy(translator: Arc<Translator>, agent: usize, port: u16) -> String {
    let proxy = serve(move |caller| {
        let Some(target) = dial(&caller, port) else { return };
        thread::scope(|scope| {
            scope.spawn(|| forward_call(&translator, &caller, &target));
            forward(&target, &caller, |bytes| translator.translate(agent, "Answer", bytes));
        });
    });
    format!("127.0.0.1:{proxy}")
}

/// Forwards the data of a caller, which starts with a handshake.
fn forward_call(translator: &Translator, mut caller: &TcpStream, mut target: &TcpStream) {
    let mut preface = [0; PREFACE_BYTES];
    if caller.read_exact(&mut preface).and_then(|()| target.write_all(&preface)).is_err() {
        return;
    }
    let mut agent = None;
    forward(caller, target, |bytes| match agent {
        Some(agent) => translator.translate(agent, "Frame", bytes),
        None => translator.translate(*agent.insert(translator.caller(&bytes)), "Hello", bytes),
    });
}

/// Forwards frames, converted by `translate`, until one side closes.
fn forward(
    mut from: &TcpStream,
    mut to: &TcpStream,
    mut translate: impl FnMut(Vec<u8>) -> Vec<u8>,
) {
    let mut frame = || -> io::Result<()> {
        let mut length = [0; 4];
        from.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        from.read_exact(&mut bytes)?;
        let bytes = translate(bytes);
        let length = u32::try_from(bytes.len()).unwrap().to_be_bytes();
        to.write_all(&[&length[..], &bytes].concat())
    };
    while frame().is_ok() {}
    let _ = to.shutdown(Shutdown::Write);
}

/// Locks and sends at each agent. Returns the fencing tokens and positions.
fn work(group: &Group) -> [(u64, u64); 3] {
    let send = |agent| group.ok(agent, "send hello").trim().parse().unwrap();
    [0, 1, 2].map(|agent| (group.fence(agent, "nightly"), send(agent)))
}

#[test]
fn agents_restart_one_by_one() {
    let (translator, mut group) = (Translator::new(), Group::new(3));
    let proxies = [0, 1, 2].map(|at| start_proxy(Arc::clone(&translator), at, group.ports[at]));
    // The agents reach one another only through the proxies.
    let join = |group: &mut Group, agent: usize| {
        let others = group.nodes.keys().map(|other| format!(" --join {}", proxies[*other]));
        let others = others.collect::<Vec<_>>().concat();
        group.start(agent, &format!("--data-dir $NAME --advertise {}{others}", proxies[agent]));
        group.wait_view();
    };
    (0..3).for_each(|agent| join(&mut group, agent));
    let mut results = Vec::from(work(&group));
    assert_eq!(translator.frames.load(Ordering::SeqCst), 0);
    for agent in [2, 0, 1] {
        group.remove(agent).stop();
        translator.is_next[agent].store(true, Ordering::SeqCst);
        join(&mut group, agent);
        results.extend(work(&group));
        // Rumors reach agents of both versions.
        group.subscribe(agent, "", (agent + 1) % 3);
    }
    let (fences, positions): (Vec<u64>, Vec<u64>) = results.into_iter().unzip();
    assert!(fences.is_sorted_by(|a, b| a < b), "fencing tokens: {fences:?}");
    assert_eq!(positions, (1..=12).collect::<Vec<_>>());
    let frames = translator.frames.load(Ordering::SeqCst);
    assert!(frames > 100, "only {frames} frames were translated");

    group.stop();
    for agent in group.nodes.values_mut() {
        let stderr = agent.finish().stderr;
        let complaints = ["garbage", "invalid message", "was refused"];
        assert!(complaints.iter().all(|text| !stderr.contains(text)), "{stderr}");
    }
}
