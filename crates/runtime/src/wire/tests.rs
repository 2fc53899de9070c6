//! Messages survive encoding, and all other bytes are safe.

mod arbitrary;
pub(crate) mod change;
pub(crate) mod fuzz;
mod lists;

use super::*;
use arbitrary::{life, message, name};
use bytes::{Bytes, BytesMut};
use proptest::{
    collection::{btree_map, btree_set, vec},
    option,
    prelude::*,
    sample::{Index, select},
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};
use prost::Message as _;
use roundelay_core::{
    InstanceId, Member, Name, NodeId, View,
    bootstrap::{self, GroupId},
    detector, gossip, multicast,
    node::Message,
    tokenring::{self, Kind, LockName, Mode, PERMITS_MAX, Taken},
    view::MEMBERS_MAX,
};
use std::time::Duration;

/// Runs `test` for `cases` values, which are the same in every run.
pub(crate) fn check<S: Strategy>(
    cases: u32,
    strategy: S,
    test: impl Fn(S::Value) -> Result<(), TestCaseError>,
) {
    let config = ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    TestRunner::new_with_rng(config, rng).run(&strategy, test).unwrap();
}

fn decode(bytes: Bytes) -> Result<Option<Message>, WireError> {
    Ok(match super::decode(bytes, &mut Packing::default())? {
        Decoded::Message(message) => Some(message),
        Decoded::Part(_) | Decoded::Names(_) | Decoded::Unknown => None,
    })
}

/// Encodes a message.
fn encode(message: &Message) -> Bytes {
    let mut frame = BytesMut::new();
    super::encode(message, &mut frame);
    messages(frame.freeze()).next().unwrap().unwrap()
}

#[test]
fn messages_survive_encoding() {
    check(4_000, message(), |message| {
        prop_assert_eq!(decode(encode(&message)), Ok(Some(message)));
        Ok(())
    });
}

/// Peers may use generated code in another language.
#[test]
fn fast_path_matches_generated_code() {
    check(6_000, message(), |message| {
        let mut slow = BytesMut::new();
        prost::encoding::message::encode(1, &encode::from_message(&message), &mut slow);
        let mut frame = BytesMut::new();
        super::encode(&message, &mut frame);
        prop_assert_eq!(&frame, &slow);
        let bytes = messages(frame.freeze()).next().unwrap().unwrap();
        let quick = quick::decode(&bytes, &mut Packing::default());
        prop_assert!(quick.is_none_or(|quick| quick == message));
        Ok(())
    });
}

/// The generated code accepts the same bytes, with the same result.
#[test]
fn fast_path_accepts_nothing_else() {
    let mutations = vec((any::<Index>(), any::<u8>(), 0..4_u8), 1..4);
    check(20_000, (message(), mutations), |(message, mutations)| {
        let bytes = mutated(&message, mutations);
        let Some(quick) = quick::decode(&bytes, &mut Packing::default()) else { return Ok(()) };
        let slow = v1::Message::decode(bytes).unwrap();
        prop_assert_eq!(decode::from_generated(slow, &mut Packing::default()), Ok(Some(quick)));
        Ok(())
    });
}

#[test]
fn unknown_field_in_frame_is_skipped() {
    let entries = [&[0x0a, 1, b'a'][..], &[0x10, 7], &[0x0a, 0], &[0x0a, 2, b'b', b'c']].concat();
    let read: Result<Vec<_>, _> = messages(entries.into()).collect();
    assert_eq!(read.unwrap(), ["a", "", "bc"]);
    assert!(messages(Bytes::from_static(&[0x0a, 1, b'a', 0x0a, 5, b'x'])).any(|m| m.is_err()));
}

#[test]
fn arbitrary_bytes_are_safe() {
    check(6_000, vec(any::<u8>(), 0..300), |bytes| {
        // Whatever can be decoded is a valid message.
        if let Ok(Some(message)) = decode(bytes.into()) {
            prop_assert_eq!(decode(encode(&message)), Ok(Some(message)));
        }
        Ok(())
    });
}

#[test]
fn mutated_messages_are_safe() {
    let mutations = vec((any::<Index>(), any::<u8>(), 0..4_u8), 1..6);
    check(6_000, (message(), mutations), |(message, mutations)| {
        if let Ok(Some(message)) = decode(mutated(&message, mutations)) {
            prop_assert_eq!(decode(encode(&message)), Ok(Some(message)));
        }
        Ok(())
    });
}

fn mutated(message: &Message, mutations: Vec<(Index, u8, u8)>) -> Bytes {
    let mut bytes = encode(message).to_vec();
    for (index, value, kind) in mutations {
        if bytes.is_empty() {
            break;
        }
        let at = index.index(bytes.len());
        match kind {
            0 => bytes[at] = value,
            1 => bytes[at] ^= 1 << (value % 8),
            2 => bytes.truncate(at),
            _ => bytes.insert(at, value),
        }
    }
    bytes.into()
}

#[test]
fn introductions_survive_encoding() {
    let introduction = (name(), life(), name(), "[a-z0-9.:]{0,40}", any::<[bool; 2]>());
    check(500, introduction, |(name, life, callee, listen, [reverse, stays])| {
        let callee = Some(callee).filter(|callee| *callee != name);
        let group = Some(GroupId { run: 7, epoch: 1 }).filter(|_| callee.is_none());
        let origin = if group.is_some() { 9 } else { 0 };
        let hello =
            Hello { name: name.clone(), life, callee, listen, group, origin, reverse, stays };
        prop_assert_eq!(decode_hello(encode_hello(&hello)), Ok(hello));
        let welcome = Welcome { name, life, stands: stays };
        prop_assert_eq!(decode_welcome(&encode_welcome(&welcome)), Ok(welcome));
        Ok(())
    });
}

#[test]
fn names_survive_encoding() {
    let names = ["p1", "p2"].map(|name| Name::new(name).unwrap());
    let mut frame = BytesMut::new();
    encode_names(&names, &mut frame);
    let bytes = messages(frame.freeze()).next().unwrap().unwrap();
    let decoded = super::decode(bytes, &mut Packing::default());
    assert_eq!(decoded, Ok(Decoded::Names(names.into())));
}

#[test]
fn unknown_messages_are_skipped() {
    // Field 100 with two bytes: instead of a known kind, and in addition to it.
    let unknown: &[u8] = &[0xa2, 0x06, 0x02, 1, 2];
    assert_eq!(decode(Bytes::from_static(unknown)), Ok(None));
    let heartbeat = Message::Detector(detector::Message::Heartbeat(detector::Beat::default()));
    let bytes: Vec<u8> = [&encode(&heartbeat)[..], unknown].concat();
    assert_eq!(decode(bytes.into()), Ok(Some(heartbeat)));
    // Unknown messages of known protocols.
    for kind in [
        v1::message::Kind::Detector(v1::Detector { body: None }),
        v1::message::Kind::Founding(v1::Founding { body: None }),
        v1::message::Kind::Change(v1::Change { cluster: 1, view: 1, body: None }),
        v1::message::Kind::Lock(v1::Lock { view: 1, body: None }),
        v1::message::Kind::Order(v1::Order { view: 1, body: None }),
        v1::message::Kind::Gossip(v1::Gossip { body: None }),
    ] {
        assert_eq!(decode_kind(kind), Ok(None));
    }
}

#[test]
fn impossible_fields_are_errors() {
    use v1::message::Kind;
    let order = |body| Kind::Order(v1::Order { view: 1, body: Some(body) });
    let lock = |body| Kind::Lock(v1::Lock { view: 1, body: Some(body) });
    let gossip = |body| Kind::Gossip(v1::Gossip { body: Some(body) });
    let origin = |name: &str| {
        let node = NodeId::from_name(name).raw();
        Some(v1::Origin { node, life: Bytes::from_static(&[0; 16]) })
    };
    let have = |up_to, beyond: &[u64]| {
        let have = v1::Have { origin: origin("p1"), up_to, beyond: beyond.to_vec() };
        gossip(v1::gossip::Body::Digest(v1::Digest { have: vec![have], answer: false }))
    };
    let pass = |lock: String, wanted, served| v1::Pass {
        number: 1,
        lock,
        token: Some(v1::Token { sequence: 1, wanted, served, ..<_>::default() }),
    };
    let clock = v1::Clock { time: 1, after: 0, received: vec![0; MEMBERS_MAX + 1], heeds: true };
    let piece = v1::Data { sequence: 1, time: 1, index: 3, count: 3, ..v1::Data::default() };
    let fetched = |index, count| {
        let data = v1::Data { sequence: 1, time: 1, index, count, ..v1::Data::default() };
        v1::Fetched { sender: 1, data: Some(data) }
    };
    let lesson = |positions: &[u64]| {
        let delivery = |position: &u64| v1::Delivery { position: *position, ..Default::default() };
        v1::Lesson { deliveries: positions.iter().map(delivery).collect(), ..Default::default() }
    };
    for (kind, field) in [
        (order(v1::order::Body::Clock(clock)), "vector"),
        (order(v1::order::Body::Data(piece)), "piece"),
        (order(v1::order::Body::Fetch(v1::Fetch { sender: 64, from: 1, to: 2 })), "position"),
        (order(v1::order::Body::Fetched(fetched(3, 3))), "piece"),
        (order(v1::order::Body::Fetched(v1::Fetched { sender: 1, data: None })), "message"),
        (order(v1::order::Body::Lesson(lesson(&[4, 6]))), "lesson"),
        (order(v1::order::Body::Lesson(lesson(&[u64::MAX, 0]))), "lesson"),
        (lock(v1::lock::Body::Pass(pass("l".into(), vec![1], vec![]))), "token"),
        (lock(v1::lock::Body::Pass(pass("l".into(), vec![1; 65], vec![1; 65]))), "vector"),
        (lock(v1::lock::Body::Pass(pass(String::new(), vec![1], vec![1]))), "lock name"),
        (lock(v1::lock::Body::Pass(pass("x".repeat(256), vec![1], vec![1]))), "lock name"),
        (
            lock(v1::lock::Body::PassAck(v1::Received { up_to: 5, also: vec![5] })),
            "acknowledgement",
        ),
        (
            lock(v1::lock::Body::PassAck(v1::Received { up_to: 5, also: vec![8, 7] })),
            "acknowledgement",
        ),
        (have(5, &[5, 6]), "run"),
        (have(5, &[7, 6]), "run"),
        (have(5, &[7, 8, 9, 9]), "run"),
        (have(5, &[7, u64::MAX]), "run"),
        (have(5, &[7]), "list of runs"),
    ] {
        assert_eq!(decode_kind(kind), Err(WireError::Field(field)));
    }
}

#[test]
fn impossible_rumors_are_errors() {
    use v1::rumor::Content;
    let origin =
        v1::Origin { node: NodeId::from_name("p1").raw(), life: Bytes::from_static(&[1; 16]) };
    let rumor = |content, topic: &str| v1::Rumor {
        origin: Some(origin.clone()),
        sequence: 1,
        hops: 0,
        content: Some(content),
        topic: topic.into(),
    };
    for (rumor, field) in [
        (rumor(Content::Record("a b".into()), ""), "name"),
        (rumor(Content::Record("p2".into()), ""), "name of its origin"),
        (rumor(Content::User(Bytes::new()), "a\nb"), "topic"),
        (
            rumor(Content::Piece(v1::Piece { index: 2, count: 2, payload: Bytes::new() }), ""),
            "piece",
        ),
    ] {
        let body = Some(v1::gossip::Body::Rumor(rumor));
        let decoded = decode_kind(v1::message::Kind::Gossip(v1::Gossip { body }));
        assert_eq!(decoded, Err(WireError::Field(field)));
    }
}

#[test]
fn impossible_permits_are_errors() {
    type Left = &'static [(u32, &'static [u32])];
    let cases: [(Left, &str); 5] = [
        (&[(1, &[0]), (1, &[1])], "table of permits"),
        (&[(1, &[])], "table of permits"),
        (&[(64, &[0])], "position"),
        (&[(1, &[1, 1])], "permit"),
        (&[(1, &[1000])], "permit"),
    ];
    for (left, field) in cases {
        let taken = |(at, slots): &(u32, &[u32])| {
            let (at, slots) = (*at, slots.to_vec());
            v1::Taken { at, fence: 1, slots }
        };
        let token = v1::Token { taken: left.iter().map(taken).collect(), ..<_>::default() };
        let pass = v1::Pass { number: 1, lock: "l".into(), token: Some(token) };
        let lock = v1::Lock { view: 1, body: Some(v1::lock::Body::Pass(pass)) };
        assert_eq!(decode_kind(v1::message::Kind::Lock(lock)), Err(WireError::Field(field)));
    }
}

#[test]
fn impossible_views_are_errors() {
    type Change = fn(&mut v1::View);
    let changes: [(Change, &str); 10] = [
        (|view| view.number = 0, "view number"),
        (|view| view.members.clear(), "number of members"),
        (|view| view.members[1] = view.members[0].clone(), "list of members"),
        (|view| view.ring[0] = 1, "ring"),
        (|view| view.ring = vec![0, 1, 1], "ring"),
        (|view| view.ring = vec![0, 1, 3], "ring"),
        (|view| view.ring = vec![0, 1], "ring"),
        (|view| view.lease = 0, "lease"),
        (|view| view.lease = u64::MAX, "lease"),
        (|view| view.members[2].life = Bytes::from_static(&[0; 15]), "life"),
    ];
    let announce = |view, founder| {
        let announce = v1::Announce { run: 1, nonce: 0, view: Some(view), founder };
        let body = Some(v1::founding::Body::Announce(announce));
        decode_kind(v1::message::Kind::Founding(v1::Founding { body }))
    };
    assert!(announce(sound(), 2).unwrap().is_some());
    for (change, field) in changes {
        let mut view = sound();
        change(&mut view);
        assert_eq!(announce(view, 0), Err(WireError::Field(field)));
    }
    assert_eq!(announce(sound(), 3), Err(WireError::Field("founder")));
    // An unknown mode.
    assert_eq!(announce(v1::View { mode: 9, ..sound() }, 0), Ok(None));
}

#[test]
fn too_large_message_is_refused() {
    let size = MESSAGE_BYTES_MAX + 1;
    assert_eq!(decode(vec![0; size].into()), Err(WireError::TooLarge(size)));
}

/// Creates a valid view.
fn sound() -> v1::View {
    let member = |name: &str| v1::Member {
        name: name.into(),
        life: Bytes::from_static(&[0; 16]),
        incarnation: 1,
    };
    let members = vec![member("p1"), member("p2"), member("p3")];
    v1::View { number: 1, members, ring: vec![0, 2, 1], mode: 0, lease: 1_000_000_000 }
}

/// Creates a message that is too large for one piece.
fn long_lesson() -> (Message, Bytes) {
    let delivery = |position| multicast::Delivery {
        position,
        time: position,
        sender: NodeId::from_raw(7),
        incarnation: 1,
        sequence: position,
        payload: vec![position as u8; 1 << 20].into(),
    };
    let body = multicast::Body::Lesson {
        from: 1,
        deliveries: (1..=5).map(delivery).collect(),
        position: 9,
    };
    let message = Message::Order(multicast::Message { view: 0, body });
    let whole = encode(&message);
    assert!(whole.len() > MESSAGE_BYTES_MAX);
    (message, whole)
}

/// Returns the parts of an encoded message.
fn pieces(whole: &Bytes) -> Vec<Part> {
    let mut frame = BytesMut::from(&b"before"[..]);
    let ranges = cut(whole, &mut frame);
    assert_eq!(ranges.last().unwrap().end, frame.len());
    let frame = frame.freeze();
    let piece = |range: std::ops::Range<usize>| {
        let bytes = messages(frame.slice(range)).next().unwrap().unwrap();
        assert!(bytes.len() < 64 << 10);
        match super::decode(bytes, &mut Packing::default()) {
            Ok(Decoded::Part(part)) => part,
            other => panic!("no part: {other:?}"),
        }
    };
    ranges.into_iter().map(piece).collect()
}

#[test]
fn large_message_is_split_into_parts() {
    let (message, whole) = long_lesson();
    let pieces = pieces(&whole);
    let mut parts = Parts::default();
    // All parts, after the first parts of an interrupted attempt.
    let twice = pieces[..9].iter().chain(&pieces);
    let arrived: Vec<Bytes> = twice.filter_map(|piece| parts.add(piece.clone())).collect();
    assert_eq!(arrived, [whole]);
    let decoded = decode_whole(arrived[0].clone(), &mut Packing::default());
    assert_eq!(decoded, Ok(Some(message)));
}

#[test]
fn missing_part_drops_the_message() {
    let (_, whole) = long_lesson();
    let pieces = pieces(&whole);
    for lost in [0, 1, pieces.len() / 2, pieces.len() - 1] {
        let mut parts = Parts::default();
        let others = pieces.iter().enumerate().filter(|(index, _)| *index != lost);
        assert!(others.map(|(_, piece)| parts.add(piece.clone())).all(|whole| whole.is_none()));
        // The next message arrives.
        assert_eq!(pieces.iter().find_map(|piece| parts.add(piece.clone())), Some(whole.clone()));
    }
}

#[test]
fn impossible_parts_are_errors() {
    let part = |index, count, size| {
        let part = v1::Part { index, count, bytes: vec![0; size].into() };
        decode_kind(v1::message::Kind::Part(part))
    };
    assert_eq!(part(0, 1, 1), Ok(None));
    for (index, count, size) in [(1, 1, 1), (0, 0, 1), (0, u32::MAX, 1), (0, 2, 100_000)] {
        assert_eq!(part(index, count, size), Err(WireError::Field("part")));
    }
    // Parts must not contain parts.
    let inner = v1::Part { index: 0, count: 1, bytes: Bytes::new() };
    let inner = v1::Message { kind: Some(v1::message::Kind::Part(inner)) }.encode_to_vec();
    let nested = decode_whole(inner.into(), &mut Packing::default());
    assert_eq!(nested, Err(WireError::Field("part")));
    // The maximum is 64 MiB.
    assert!(cut(&vec![0; 65 << 20].into(), &mut BytesMut::new()).is_empty());
}

fn decode_kind(kind: v1::message::Kind) -> Result<Option<Message>, WireError> {
    decode(v1::Message { kind: Some(kind) }.encode_to_vec().into())
}
