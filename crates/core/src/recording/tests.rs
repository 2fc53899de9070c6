//! Recordings can be read again, and damaged ones are refused.

use super::*;
use crate::{
    bootstrap, detector, gossip,
    id::{InstanceId, Name, NodeId},
    multicast,
    node::{Command, Message, Timer},
    protocol::{Effect, Input, To},
    tokenring::{self, LockName},
    view::{self, Ballot, Member, Record, View},
};
use alloc::{boxed::Box, string::ToString, vec};
use bytes::Bytes;
use core::time::Duration;
use proptest::{prelude::*, test_runner::RngSeed};

fn name(n: u8) -> Name {
    Name::new(&alloc::format!("p{n}")).unwrap()
}

fn id() -> impl Strategy<Value = NodeId> {
    any::<u64>().prop_map(NodeId::from_raw)
}

fn instance() -> impl Strategy<Value = InstanceId> {
    any::<u128>().prop_map(InstanceId)
}

fn payload() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(any::<u8>(), 0..50).prop_map(Bytes::from)
}

fn view() -> impl Strategy<Value = View> {
    (any::<u64>(), prop::collection::vec((any::<u8>(), instance(), any::<u64>()), 0..5)).prop_map(
        |(number, members)| {
            let ring = (0..members.len() as u16).rev().collect();
            let member = |(n, life, incarnation): (u8, InstanceId, u64)| {
                let name = name(n);
                Member { id: name.id(), name, life, incarnation }
            };
            let members = members.into_iter().map(member).collect();
            let lease = Duration::from_secs(number % 9);
            View { number, members, ring, mode: tokenring::Mode::Circulate, lease }
        },
    )
}

fn message() -> impl Strategy<Value = Message> {
    let walk = (any::<u64>(), prop::collection::vec((any::<u16>(), instance()), 0..4)).prop_map(
        |(digest, path)| {
            let step = |(position, life)| bootstrap::Step { position, life, next: position ^ 1 };
            let start = bootstrap::Start { index: 3, run: digest };
            let path = path.into_iter().map(step).collect();
            Message::Founding(bootstrap::Message::Walk { start, digest, path })
        },
    );
    let announce = (any::<u64>(), view()).prop_map(|(nonce, view)| {
        Message::Founding(bootstrap::Message::Announce { nonce, run: 1, view, founder: 0 })
    });
    let pass = (any::<u64>(), prop::collection::vec(any::<u64>(), 0..5)).prop_map(|(n, counts)| {
        let (wanted, served) = (counts.clone(), counts);
        let (kind, fresh) = (tokenring::Kind::Counted(3), n % 2 == 0);
        let taken = vec![tokenring::Taken { at: 1, fence: n, slots: vec![0, 2] }];
        let token =
            tokenring::Token { sequence: n, hops: n / 2, wanted, served, fresh, kind, taken };
        let lock = LockName::new("a lock, with a comma").unwrap();
        let body = tokenring::Body::Pass { number: n, lock, token };
        Message::Lock(tokenring::Message { view: 1, body })
    });
    let rumor =
        (id(), instance(), any::<u64>(), payload()).prop_map(|(node, life, sequence, text)| {
            Message::Gossip(gossip::Message::Rumor(gossip::Rumor {
                origin: gossip::Origin { node, life },
                sequence,
                hops: 7,
                content: gossip::Content::User {
                    topic: gossip::Topic::new(["default", "a topic"][sequence as usize % 2])
                        .unwrap(),
                    payload: text,
                },
            }))
        });
    let beat = Just(Message::Detector(detector::Message::Heartbeat(detector::Beat::default())));
    prop_oneof![walk, announce, pass, rumor, beat]
}

fn input() -> impl Strategy<Value = InputOf<Node>> {
    let send = (any::<u64>(), payload()).prop_map(|(ticket, payload)| {
        Input::Command(Command::Order(multicast::Command::Send { ticket, payload }))
    });
    prop_oneof![
        prop::option::of((any::<u64>(), view())).prop_map(|record| {
            let installed = |view| view::Value::first(view, 0);
            let record = record.map(|(cluster, view)| Record {
                promised: Some(Ballot { round: 3, by: 1 }),
                accepted: Some((Ballot::default(), installed(view.clone()))),
                ..Record::of(cluster, vec![InstanceId(cluster.into())], installed(view))
            });
            Input::Start(record.map(|record| Box::new(record.into())))
        }),
        (id(), message()).prop_map(|(from, message)| Input::Message { from, message }),
        Just(Input::Timer(Timer::Detector(detector::Timer::Tick))),
        send,
        Just(Input::Command(Command::Leave)),
        id().prop_map(Input::LinkUp),
        id().prop_map(Input::LinkDown),
        any::<u64>().prop_map(Input::Appended),
    ]
}

fn effects() -> impl Strategy<Value = Vec<EffectOf<Node>>> {
    let send =
        (id(), message()).prop_map(|(to, message)| Effect::Send { to: To::One(to), message });
    prop::collection::vec(send, 0..3)
}

/// The inputs of one instance, with their times and effects.
type Run = Vec<(Time, InputOf<Node>, Vec<EffectOf<Node>>)>;

fn run() -> impl Strategy<Value = Run> {
    let time = any::<u64>().prop_map(Time::from_nanos);
    prop::collection::vec((time, input(), effects()), 0..8)
}

fn some_header() -> Header {
    let span = Duration::from_millis(1500);
    let gossip = Some(gossip::Config {
        name: name(1),
        life: InstanceId(7),
        neighbors: gossip::Neighbors::Listed([name(2).id()].into()),
        strategy: gossip::Strategy::Rumor { k: 3 },
        rumor_bytes_max: 1,
        piece_bytes: 1,
        retention_age: span,
        retention_bytes: 2,
        round: span,
        anti_entropy: span,
        origins_max: usize::MAX,
    });
    let config = node::Config { gossip, ..node::tests::config(0, 2, u128::MAX - 5, true) };
    Header { version: "1.2.3".to_string(), config, seed: [7; 32], started: u64::MAX }
}

/// A recording of these inputs, the end of each part, and the hash.
fn record(run: &Run) -> (Vec<u8>, Vec<usize>, u64) {
    let mut bytes = Vec::new();
    let mut recorder = Recorder::new(&some_header(), &mut bytes).unwrap();
    let mut ends = vec![bytes.len()];
    for (time, input, effects) in run {
        recorder.input(*time, input, &mut bytes).unwrap();
        recorder.effects(effects, &mut bytes);
        ends.push(bytes.len());
    }
    (bytes, ends, recorder.hash())
}

/// Reads as many entries as possible, and returns them with their length.
fn read(bytes: &[u8]) -> Result<(Vec<Entry>, usize), Error> {
    let mut entries = Vec::new();
    let Some((read, mut at)) = header(bytes)? else { return Ok((entries, 0)) };
    assert_eq!(read, some_header());
    while let Some((next, length)) = entry(&bytes[at..], true)? {
        entries.push(next);
        at += length;
    }
    Ok((entries, at))
}

/// Whether the trace hashes of these entries, with these effects, are the recorded ones.
fn has_recorded_hashes(entries: &[Entry], run: &Run) -> bool {
    let mut trace = TraceHasher::default();
    entries.iter().zip(run).all(|(entry, (_, _, effects))| {
        entry.arrived == arrive(&mut trace, entry.time, &entry.input)
            && entry.handled.is_none_or(|hash| hash == handle(&mut trace, effects))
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
    fn recording_can_be_read(run in run()) {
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
    fn torn_recording_is_read_to_last_entry(
        run in run(), cut in any::<prop::sample::Index>(),
    ) {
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

    #[test]
    fn changed_byte_is_detected(
        run in run(), at in any::<prop::sample::Index>(), change in 1..=u8::MAX,
    ) {
        // Without entries, a length that became too long cannot be detected.
        prop_assume!(!run.is_empty());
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
        prop_assert_eq!(read(&garbage).map(|read| read.0.len()).unwrap_or_default(), 0);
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
    assert_eq!(entry(&u32::MAX.to_le_bytes(), false), Err(too_long(INPUT_BYTES_MAX)));
}

#[test]
fn decoded_names_are_checked() {
    let bad = postcard::to_allocvec("no comma, please").unwrap();
    assert!(postcard::from_bytes::<Name>(&bad).is_err());
    let bad = postcard::to_allocvec("no\nline").unwrap();
    assert!(postcard::from_bytes::<LockName>(&bad).is_err());
    let good = postcard::to_allocvec(&name(1)).unwrap();
    assert_eq!(postcard::from_bytes::<Name>(&good), Ok(name(1)));
}
