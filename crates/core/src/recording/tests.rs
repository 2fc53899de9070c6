//! Recordings can be read again, and damaged ones are refused.

use super::*;
use crate::{
    bootstrap, detector, gossip,
    id::{InstanceId, Name, NodeId},
    multicast,
    protocol::{Effect, Input, To},
    stack::{Command, Message, Timer},
    testing::{member, name, view_of},
    tokenring::{self, LockName},
    view::{self, Ballot, Member, Record, View},
};
use alloc::{boxed::Box, string::ToString, vec};
use bytes::Bytes;
use proptest::{prelude::*, sample::Index, test_runner::RngSeed};

/// Returns messages of several protocols, with fields and lengths that depend on the arguments.
fn messages(n: u64, instance: InstanceId, payload: Bytes) -> [Message; 5] {
    let count = n as usize % 5;
    let path = vec![bootstrap::Step { position: n as u16, life: instance, next: 1 }; count];
    let start = bootstrap::Start { index: 3, run: n };
    let announce =
        bootstrap::Message::Announce { nonce: n, run: 1, view: view(n, instance), founder: 0 };

    let token = tokenring::Token {
        sequence: n,
        hops: n / 2,
        wanted: vec![n; count],
        served: vec![n / 3; count],
        fresh: n.is_multiple_of(2),
        kind: tokenring::Kind::Counted(3),
        taken: vec![tokenring::Taken { at: 1, fence: n, slots: vec![0, 2] }],
    };
    let lock = LockName::new("a lock, with a comma").unwrap();
    let body = tokenring::Body::Pass { number: n, lock, token };

    let topic = gossip::Topic::new(["default", "a topic"][n as usize % 2]).unwrap();
    let origin = gossip::Origin { node: NodeId::from_raw(n), life: instance };
    let content = gossip::Content::User { topic, payload };

    [
        Message::Bootstrap(bootstrap::Message::Walk { start, digest: n, path }),
        Message::Bootstrap(announce),
        Message::Lock(tokenring::Message { view: 1, body }),
        Message::Gossip(gossip::Message::Rumor(gossip::Rumor {
            origin,
            sequence: n,
            hops: 7,
            content,
        })),
        Message::Detector(detector::Message::Heartbeat(detector::Beat::default())),
    ]
}

fn view(number: u64, instance: InstanceId) -> View {
    let member = |i| Member { life: instance, incarnation: number, ..member(i) };
    let members = (0..number as usize % 5).map(member);
    View { mode: tokenring::Mode::Circulate, ..view_of(number, members) }
}

/// Returns inputs of each kind.
fn inputs(n: u64, instance: InstanceId, payload: Bytes, message: Message) -> [InputOf<Stack>; 9] {
    let peer = NodeId::from_raw(n);
    let installed = view::Value::first(view(n, instance), 0);
    let record = Record {
        promised: Some(Ballot { round: 3, by: 1 }),
        accepted: Some((Ballot::default(), installed.clone())),
        ..Record::of(n, vec![instance], installed)
    };

    [
        Input::Start(None),
        Input::Start(Some(Box::new(record.into()))),
        Input::Message { from: peer, message },
        Input::Timer(Timer::Detector(detector::Timer::Tick)),
        Input::Command(Command::Order(multicast::Command::Send { ticket: n, payload })),
        Input::Command(Command::Leave),
        Input::LinkUp(peer),
        Input::LinkDown(peer),
        Input::Appended(n),
    ]
}

/// The inputs of one instance, with their times and effects.
type Run = Vec<(Time, InputOf<Stack>, Vec<EffectOf<Stack>>)>;

fn run(entries_min: usize) -> impl Strategy<Value = Run> {
    let step = any::<(u64, u128, Vec<u8>, [Index; 3])>().prop_map(|(n, id, payload, choices)| {
        let instance = InstanceId(id);
        let payload = Bytes::from(payload);
        let messages = messages(n, instance, payload.clone());
        let inputs = inputs(n, instance, payload, choices[0].get(&messages).clone());

        let send = |message| Effect::Send { to: To::One(NodeId::from_raw(n)), message };
        let effects = messages.into_iter().skip(choices[1].index(6)).map(send).collect();
        (Time::from_nanos(n), choices[2].get(&inputs).clone(), effects)
    });

    prop::collection::vec(step, entries_min..8)
}

fn some_header() -> Header {
    let gossip = gossip::Config {
        neighbors: gossip::Neighbors::Listed([name(2).id()].into()),
        strategy: gossip::Strategy::Rumor { k: 3 },
        origins_max: usize::MAX,
        ..gossip::tests::tree()
    };
    let config =
        stack::Config { gossip: Some(gossip), ..stack::tests::config(0, 2, u128::MAX - 5, true) };

    Header { version: "1.2.3".to_string(), config, seed: [7; 32], started: u64::MAX }
}

/// A recording of these inputs, the end of each part, and the hash.
fn record(run: &Run) -> (Vec<u8>, Vec<usize>, u64) {
    let mut bytes = Vec::new();
    let mut recorder = Recorder::new(&some_header(), &mut bytes).unwrap();
    let mut ends = vec![bytes.len()];

    for (time, input, effects) in run {
        recorder.write_input(*time, input, &mut bytes).unwrap();
        recorder.write_effects(effects, &mut bytes);
        ends.push(bytes.len());
    }

    (bytes, ends, recorder.hash())
}

/// Reads as many entries as possible, and returns them with their length.
fn read(bytes: &[u8]) -> Result<(Vec<Entry>, usize), Error> {
    let mut entries = Vec::new();
    let Some((read, mut at)) = header(bytes)? else { return Ok((entries, 0)) };
    assert_eq!(read, some_header());

    while let Some((next, length)) = read_entry(&bytes[at..], true)? {
        entries.push(next);
        at += length;
    }

    Ok((entries, at))
}

/// Whether the trace hashes of these entries, with these effects, are the recorded ones.
fn has_recorded_hashes(entries: &[Entry], run: &Run) -> bool {
    let mut hash = 0;
    entries.iter().zip(run).all(|(entry, (_, _, effects))| {
        let follows = entry.follows(hash);
        hash = entry.hash_after(effects);
        follows && entry.handled.is_none_or(|recorded| recorded == hash)
    })
}

/// The same cases in every run, unless `PROPTEST_RNG_SEED` is set, as in `make fuzz`.
fn seeded() -> ProptestConfig {
    let config = ProptestConfig::default();
    match config.rng_seed {
        RngSeed::Random => ProptestConfig { rng_seed: RngSeed::Fixed(0), ..config },
        RngSeed::Fixed(_) => config,
    }
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn recording_can_be_read(run in run(0)) {
        let (bytes, _, hash) = record(&run);
        let (entries, length) = read(&bytes).unwrap();

        prop_assert_eq!(length, bytes.len());
        prop_assert!(has_recorded_hashes(&entries, &run));
        prop_assert_eq!(entries.last().map_or(0, |entry| entry.handled.unwrap()), hash);

        let inputs: Vec<_> = entries.into_iter().map(|entry| (entry.time, entry.input)).collect();
        let expected: Vec<_> = run.into_iter().map(|(time, input, _)| (time, input)).collect();
        prop_assert_eq!(inputs, expected);
    }

    #[test]
    fn torn_recording_is_read_to_last_entry(run in run(0), cut in any::<Index>()) {
        let (bytes, ends, _) = record(&run);
        let cut = cut.index(bytes.len() + 1);
        let (entries, length) = read(&bytes[..cut]).unwrap();

        let whole = ends.iter().skip(1).filter(|end| **end <= cut).count();
        // An input is written before its effects.
        let handled = entries.iter().filter(|entry| entry.handled.is_some()).count();
        prop_assert_eq!(handled, whole);
        prop_assert!(entries.len() - handled <= 1);
        prop_assert!(length <= cut);
        prop_assert!(has_recorded_hashes(&entries, &run));
    }

    /// Without entries, a length that became too long cannot be detected.
    #[test]
    fn changed_byte_is_detected(run in run(1), at in any::<Index>(), change in 1..=u8::MAX) {
        let (mut bytes, ..) = record(&run);
        let whole = read(&bytes).unwrap().0.len();
        let at = at.index(bytes.len());
        bytes[at] ^= change;

        // A length that became too long looks like a torn end.
        if let Ok((entries, _)) = read(&bytes) {
            prop_assert!(entries.len() < whole || !has_recorded_hashes(&entries, &run));
        }
    }

    #[test]
    fn garbage_is_refused(garbage in prop::collection::vec(any::<u8>(), 0..200)) {
        prop_assert_eq!(read(&garbage).map_or_default(|read| read.0.len()), 0);

        // After a valid header, garbage causes an error at most.
        let (mut bytes, ..) = record(&vec![]);
        bytes.extend_from_slice(&garbage);
        let _ = read(&bytes);
    }
}

#[test]
fn missing_entry_is_detected() {
    let beat = |n| (Time::from_nanos(n), Input::LinkUp(NodeId::from_raw(n)), vec![]);
    let run = vec![beat(1), beat(2), beat(3)];
    let (mut bytes, ends, _) = record(&run);
    bytes.drain(ends[1]..ends[2]);

    let (entries, _) = read(&bytes).unwrap();
    assert_eq!(entries.len(), 2);
    assert!(!has_recorded_hashes(&entries, &vec![run[0].clone(), run[2].clone()]));
}

#[test]
fn errors_name_the_cause() {
    assert_eq!(header(b""), Ok(None));
    assert_eq!(header(b"roundelay rec"), Ok(None));
    assert_eq!(header(b"\x7fELF"), Err(Error::NotARecording));

    let next = (VERSION + 1).to_string();
    let newer = alloc::format!("roundelay recording {next}\nand so on");
    assert_eq!(header(newer.as_bytes()), Err(Error::Version(next)));

    let garbled = [b"roundelay recording \x1b".as_slice(), &[b'9'; 1000]].concat();
    let Err(Error::Version(version)) = header(&garbled) else { panic!("{:?}", header(&garbled)) };
    assert!(version.len() < 2 * FIRST_LINE_MAX && version.starts_with("\\u{1b}9"), "{version}");
}

#[test]
fn excessive_length_is_refused() {
    let huge = [FIRST_LINE, &u32::MAX.to_le_bytes()].concat();
    let too_long = |max| Error::TooLong { bytes: u32::MAX as usize, max };
    assert_eq!(header(&huge), Err(too_long(HEADER_BYTES_MAX)));
    assert_eq!(read_entry(&u32::MAX.to_le_bytes(), false), Err(too_long(INPUT_BYTES_MAX)));
}

#[test]
fn decoded_names_are_checked() {
    let bad = postcard::to_vec("no comma, please").unwrap();
    assert!(postcard::from_bytes::<Name>(&bad).is_err());
    let bad = postcard::to_vec("no\nline").unwrap();
    assert!(postcard::from_bytes::<LockName>(&bad).is_err());
    let good = postcard::to_vec(&name(1)).unwrap();
    assert_eq!(postcard::from_bytes::<Name>(&good), Ok(name(1)));
}
