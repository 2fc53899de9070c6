//! Messages survive encoding, and all other bytes are safe.

mod arbitrary;
mod change;
mod fuzz;
mod holds;
mod labels;
mod lists;
pub(crate) mod random;
mod roles;
mod values;

use super::{decode::parse, parts::split, *};
use bytes::{Bytes, BytesMut};
use prost::Message as _;
use random::{Random, check};
use roundelay_core::{
    InstanceId, Member, Name, NodeId, View,
    bootstrap::{self, GroupId},
    detector, gossip, multicast,
    stack::Message,
    stray::Stance,
    tokenring::{self, Kind, LockName, Mode, PERMITS_MAX, Taken},
    view::MEMBERS_MAX,
};
use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

/// Decodes an entry of a frame, and adds it to `parts` if it is one.
fn decode_into(bytes: Bytes, parts: &mut Parts) -> Result<Option<Message>, WireError> {
    Ok(match super::decode(bytes, &mut DecodeCache::default(), |part| parts.add(part))? {
        Decoded::Message(message) | Decoded::Labeled(message, _) => Some(message),
        Decoded::Incomplete | Decoded::Names(_) | Decoded::Unknown => None,
    })
}

fn decode(bytes: Bytes) -> Result<Option<Message>, WireError> {
    decode_into(bytes, &mut Parts::default())
}

fn decode_kind(kind: v1::message::Kind) -> Result<Option<Message>, WireError> {
    decode(v1::Message { kind: Some(kind) }.encode_to_vec().into())
}

/// Encodes a message as an entry of a frame.
pub(crate) fn encode(message: &Message) -> Bytes {
    let mut frame = BytesMut::new();
    encode::encode(message, &[], &mut frame);
    first_entry(frame.freeze())
}

fn first_entry(frame: Bytes) -> Bytes {
    messages(frame).next().unwrap().unwrap()
}

/// Checks that the fast path agrees with the generated code on these bytes, and that anything
/// they decode to is a valid message.
fn assert_safe(bytes: Bytes) {
    if let Some((fast, _)) = fast_path::decode(&bytes, &mut DecodeCache::default()) {
        let slow = v1::Message::decode(bytes.clone()).unwrap();
        assert_eq!(decode::from_generated(slow, &mut DecodeCache::default()), Ok(Some(fast)));
    }

    if let Ok(Some(message)) = decode(bytes) {
        assert_eq!(decode(encode(&message)), Ok(Some(message)));
    }
}

#[test]
fn messages_survive_encoding() {
    check(4_000, |random| {
        let message = random.message();
        let encoded = encode(&message);
        let decoded = decode(encoded.clone()).unwrap().unwrap();

        assert_eq!(decoded, message);
        // Topics are equal whatever the ends of their blocks are.
        assert_eq!(encode(&decoded), encoded);
    });
}

/// Peers may use generated code in another language.
#[test]
fn fast_path_matches_generated_code() {
    check(6_000, |random| {
        let message = random.message();
        let mut slow = BytesMut::new();
        frame::append(encode::from_message(&message), &mut slow);

        let mut frame = BytesMut::new();
        encode::encode(&message, &[], &mut frame);
        assert_eq!(frame, slow);

        let fast = fast_path::decode(&first_entry(frame.freeze()), &mut DecodeCache::default());
        assert!(fast.is_none_or(|fast| fast == (message, None)));
    });
}

#[test]
fn unknown_field_in_frame_is_skipped() {
    let entries = [&[0x0a, 1, b'a'][..], &[0x10, 7], &[0x0a, 0], &[0x0a, 2, b'b', b'c']].concat();
    let read: Result<Vec<_>, _> = messages(entries.into()).collect();
    assert_eq!(read.unwrap(), ["a", "", "bc"]);

    let truncated = Bytes::from_static(&[0x0a, 1, b'a', 0x0a, 5, b'x']);
    assert!(messages(truncated).any(|message| message.is_err()));
}

#[test]
fn arbitrary_bytes_are_safe() {
    check(6_000, |random| assert_safe(random.list(0..=300, Random::byte).into()));
}

#[test]
fn mutated_messages_are_safe() {
    check(26_000, |random| {
        let bytes = encode(&random.message());
        assert_safe(random.corrupt(&bytes).into());
    });
}

#[test]
fn introductions_survive_encoding() {
    check(500, |random| {
        let name = random.name();
        let instance = random.instance();
        let callee = random.maybe(Random::name);
        let listen = random.maybe(|random| random.text(40, "az09.:")).unwrap_or_default();
        let [reverse, wants_link, has_doubts] = random.flags();

        let group = if callee.is_none() { Some(GroupId { run: 7, lineage: 1 }) } else { None };
        let origin = if group.is_some() { 9 } else { 0 };

        let others = [Stance::Grants, Stance::Checking, Stance::Shares, Stance::New];
        let other = others[2 * usize::from(reverse) + usize::from(has_doubts)].clone();
        let stance = callee.clone().map_or(other, Stance::YieldsTo);

        let welcome = Welcome {
            name: name.clone(),
            instance,
            is_link: wants_link,
            stance,
            used_origin: 7,
            profile: "gossip".into(),
        };
        let hello = Hello {
            version: super::Version::own(),
            used_origin: 7,
            profile: "gossip".into(),
            name,
            instance,
            callee,
            listen,
            group,
            origin,
            reverse,
            wants_link,
            has_doubts,
        };

        assert_eq!(decode_hello(encode_hello(&hello)), Ok(hello));
        assert_eq!(decode_welcome(&encode_welcome(&welcome)), Ok(welcome));
    });
}

#[test]
fn names_survive_encoding() {
    let names = ["p1", "p2"].map(|name| Name::new(name).unwrap());
    let mut frame = BytesMut::new();
    encode_names(&names, &mut frame);

    let decoded = super::decode(first_entry(frame.freeze()), &mut DecodeCache::default(), |_| None);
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
        v1::message::Kind::Holds(v1::Holds { view: 1, body: None }),
        v1::message::Kind::Order(v1::Order { view: 1, body: None, labels: Vec::new() }),
        v1::message::Kind::Gossip(v1::Gossip { body: None }),
    ] {
        assert_eq!(decode_kind(kind), Ok(None));
    }
}

#[test]
fn impossible_fields_are_errors() {
    use v1::{lock::Body as Lock, message::Kind, order::Body as Order};

    let order = |body| Kind::Order(v1::Order { view: 1, body: Some(body), labels: Vec::new() });
    let lock = |body| Kind::Lock(v1::Lock { view: 1, body: Some(body) });
    let have = |up_to, beyond: &[u64]| {
        let have = vec![v1::Have { origin: Some(origin()), up_to, beyond: beyond.to_vec() }];
        let body = Some(v1::gossip::Body::Digest(v1::Digest { have, answer: false }));
        Kind::Gossip(v1::Gossip { body })
    };

    let pass = |name: &str, wanted, served| {
        let token = Some(v1::Token { sequence: 1, wanted, served, ..<_>::default() });
        lock(Lock::Pass(v1::Pass { number: 1, lock: name.into(), token }))
    };

    let permits = |table: &[(u32, &[u32])]| {
        let taken = |&(at, slots): &(u32, &[u32])| v1::Taken { at, fence: 1, slots: slots.into() };
        let token = v1::Token { taken: table.iter().map(taken).collect(), ..<_>::default() };
        lock(Lock::Pass(v1::Pass { number: 1, lock: "l".into(), token: Some(token) }))
    };

    let ack = |also| lock(Lock::PassAck(v1::Received { up_to: 5, also }));
    let clock = v1::Clock { time: 1, after: 0, received: vec![0; MEMBERS_MAX + 1], heeds: true };
    let data = v1::Data { sequence: 1, time: 1, index: 3, count: 3, ..v1::Data::default() };
    let fetched = |data| order(Order::Fetched(v1::Fetched { sender: 1, data }));

    let chunk = |positions: &[u64]| {
        let delivery = |position: &u64| v1::Delivery { position: *position, ..Default::default() };
        let deliveries = positions.iter().map(delivery).collect();
        order(Order::Lesson(v1::Lesson { deliveries, ..Default::default() }))
    };

    for (kind, field) in [
        (order(Order::Clock(clock)), "vector"),
        (order(Order::Data(data.clone())), "fragment"),
        (order(Order::Fetch(v1::Fetch { sender: 64, from: 1, to: 2 })), "position"),
        (fetched(Some(data)), "fragment"),
        (fetched(None), "message"),
        (chunk(&[4, 6]), "catch-up chunk"),
        (chunk(&[u64::MAX, 0]), "catch-up chunk"),
        (pass("l", vec![1], vec![]), "token"),
        (pass("l", vec![1; 65], vec![1; 65]), "vector"),
        (pass("", vec![1], vec![1]), "lock name"),
        (pass(&"x".repeat(256), vec![1], vec![1]), "lock name"),
        (permits(&[(1, &[0]), (1, &[1])]), "table of permits"),
        (permits(&[(1, &[])]), "table of permits"),
        (permits(&[(64, &[0])]), "position"),
        (permits(&[(1, &[1, 1])]), "permit"),
        (permits(&[(1, &[1000])]), "permit"),
        (ack(vec![5]), "acknowledgement"),
        (ack(vec![8, 7]), "acknowledgement"),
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

    let rumor = |content, topic: &str| v1::Rumor {
        stamp: None,
        origin: Some(origin()),
        sequence: 1,
        hops: 0,
        content: Some(content),
        topic: topic.into(),
    };

    for (rumor, field) in [
        (rumor(Content::Record("a b".into()), ""), "name"),
        (rumor(Content::Record("p2".into()), ""), "name of its origin"),
        (rumor(Content::User(Bytes::new()), "a\nb"), "topic"),
        (rumor(Content::Piece(v1::Piece { index: 2, count: 2, ..<_>::default() }), ""), "fragment"),
    ] {
        let body = Some(v1::gossip::Body::Rumor(rumor));
        let decoded = decode_kind(v1::message::Kind::Gossip(v1::Gossip { body }));
        assert_eq!(decoded, Err(WireError::Field(field)));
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
        (|view| view.members[2].life = Bytes::from_static(&[0; 15]), "instance id"),
    ];

    let announce = |view, leader| {
        let announce = v1::Announce { run: 1, nonce: 0, view: Some(view), founder: leader };
        let body = Some(v1::founding::Body::Announce(announce));
        decode_kind(v1::message::Kind::Founding(v1::Founding { body }))
    };

    assert!(announce(valid_view(), 2).unwrap().is_some());

    for (change, field) in changes {
        let mut view = valid_view();
        change(&mut view);
        assert_eq!(announce(view, 0), Err(WireError::Field(field)));
    }

    assert_eq!(announce(valid_view(), 3), Err(WireError::Field("bootstrap leader")));

    // An unknown mode.
    assert_eq!(announce(v1::View { mode: 9, ..valid_view() }, 0), Ok(None));
}

#[test]
fn too_large_message_is_refused() {
    let size = MESSAGE_BYTES_MAX + 1;
    assert_eq!(decode(vec![0; size].into()), Err(WireError::TooLarge(size)));
}

fn origin() -> v1::Origin {
    v1::Origin { node: NodeId::from_name("p1").raw(), life: Bytes::from_static(&[1; 16]) }
}

fn valid_view() -> v1::View {
    let instance = Bytes::from_static(&[0; 16]);
    let member =
        |name: &str| v1::Member { name: name.into(), life: instance.clone(), incarnation: 1 };
    let members = vec![member("p1"), member("p2"), member("p3")];
    v1::View { number: 1, members, ring: vec![0, 2, 1], mode: 0, lease: 1_000_000_000 }
}

/// Creates a message that is too large for a frame, and returns it with its encoded parts.
fn large_message() -> (Message, Vec<Bytes>) {
    let delivery = |position| multicast::Delivery {
        position,
        time: position,
        sender: NodeId::from_raw(7),
        incarnation: 1,
        sequence: position,
        payload: vec![position as u8; 1 << 20].into(),
    };

    let deliveries = (1..=5).map(delivery).collect();
    let body = multicast::Body::Lesson { from: 1, deliveries, position: 9 };
    let message = Message::Order(multicast::Message { view: 0, body });

    let mut buffer = BytesMut::from(&b"before"[..]);
    let Encoded::Parts(ranges) = encode_in_parts(&message, &mut buffer) else {
        panic!("not split")
    };

    assert_eq!(ranges.last().unwrap().end, buffer.len());
    assert!(ranges.iter().all(|range| range.len() < 64 << 10));

    let buffer = buffer.freeze();
    (message, ranges.into_iter().map(|range| first_entry(buffer.slice(range))).collect())
}

/// Returns the messages that these entries complete.
fn join<'a>(entries: impl IntoIterator<Item = &'a Bytes>, parts: &mut Parts) -> Vec<Message> {
    entries.into_iter().filter_map(|entry| decode_into(entry.clone(), parts).unwrap()).collect()
}

#[test]
fn large_message_is_split_into_parts() {
    let (message, entries) = large_message();
    // All parts, after the first parts of an interrupted attempt.
    assert_eq!(join(entries[..9].iter().chain(&entries), &mut Parts::default()), [message]);
}

#[test]
fn missing_part_drops_the_message() {
    let (message, entries) = large_message();

    for lost in [0, 1, entries.len() / 2, entries.len() - 1] {
        let mut parts = Parts::default();
        assert_eq!(join(entries[..lost].iter().chain(&entries[lost + 1..]), &mut parts), []);
        // The next message arrives.
        assert_eq!(join(&entries, &mut parts), std::slice::from_ref(&message));
    }
}

#[test]
fn impossible_parts_are_errors() {
    let part = |index, count, size| {
        let part = v1::Part { index, count, bytes: vec![0; size].into() };
        decode_kind(v1::message::Kind::Part(part))
    };

    assert_eq!(part(0, 2, 1), Ok(None));
    for (index, count, size) in [(1, 1, 1), (0, 0, 1), (0, u32::MAX, 1), (0, 2, 100_000)] {
        assert_eq!(part(index, count, size), Err(WireError::Field("part")));
    }

    // Parts must not contain parts.
    let inner = v1::Part { index: 0, count: 1, bytes: Bytes::new() };
    let inner = v1::Message { kind: Some(v1::message::Kind::Part(inner)) }.encode_to_vec();
    let outer = v1::Part { index: 0, count: 1, bytes: inner.into() };
    assert_eq!(decode_kind(v1::message::Kind::Part(outer)), Err(WireError::Field("part")));

    // The maximum is 64 MiB.
    assert!(split(&vec![0; 65 << 20].into(), &mut BytesMut::new()).is_empty());
}
