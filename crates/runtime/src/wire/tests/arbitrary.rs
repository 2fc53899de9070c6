//! Random messages of all protocols.

use super::*;
use roundelay_core::detector::Beat;

pub(super) fn message() -> impl Strategy<Value = Message> {
    let beat = any::<[u32; 3]>().prop_map(|[sent, answers, kept]| Beat { sent, answers, kept });
    let detector =
        prop_oneof![Just(detector::Message::Goodbye), beat.prop_map(detector::Message::Heartbeat)];
    prop_oneof![
        detector.prop_map(Message::Detector),
        bootstrap().prop_map(Message::Founding),
        change::change().prop_map(Message::Change),
        (any::<u64>(), lock())
            .prop_map(|(view, body)| Message::Lock(tokenring::Message { view, body })),
        (any::<u64>(), order())
            .prop_map(|(view, body)| Message::Order(multicast::Message { view, body })),
        gossip().prop_map(Message::Gossip),
    ]
}

pub(super) fn name() -> impl Strategy<Value = Name> {
    "[a-zäöü0-9._-]{1,16}".prop_map(|name| Name::new(&name).unwrap())
}

pub(super) fn instance() -> impl Strategy<Value = InstanceId> {
    any::<u128>().prop_map(InstanceId)
}

pub(super) fn position() -> impl Strategy<Value = u16> {
    0..MEMBERS_MAX as u16
}

pub(super) fn payload() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..200).prop_map(Bytes::from)
}

pub(super) fn bootstrap() -> impl Strategy<Value = bootstrap::Message> {
    use bootstrap::{Message, Start, Step};
    let step = (position(), instance(), position());
    let step = step.prop_map(|(position, life, next)| Step { position, life, next });
    let start = (position(), any::<u64>()).prop_map(|(index, run)| Start { index, run });
    let walk = (start, any::<u64>(), prop_oneof![Just(0), any::<u64>()], vec(step, 0..MEMBERS_MAX));
    prop_oneof![
        walk.prop_map(|(start, digest, absent, path)| match absent {
            0 => Message::Walk { start, digest, path },
            _ => Message::WalkWithout { start, digest, absent, path },
        }),
        (any::<u64>(), refusal()).prop_map(|(run, reason)| Message::Refuse { run, reason }),
        any::<u64>().prop_map(|run| Message::Withdraw { run }),
        (option::of(any::<u64>()), any::<u64>())
            .prop_map(|(run, nonce)| Message::Ask { run, nonce }),
        (any::<[u64; 2]>(), view(), any::<Index>()).prop_map(|([nonce, run], view, leader)| {
            Message::Announce { nonce, run, founder: leader.index(view.len()) as u16, view }
        }),
        (any::<u64>(), any::<bool>()).prop_map(|(run, answer)| Message::Active { run, answer }),
    ]
}

pub(super) fn refusal() -> impl Strategy<Value = bootstrap::Refusal> {
    use bootstrap::Refusal;
    prop_oneof![
        position().prop_map(|by| Refusal::AlreadyStarted { by }),
        position().prop_map(|to| Refusal::GaveWay { to }),
        Just(Refusal::OtherList),
        Just(Refusal::Forgotten),
        (position(), position(), position())
            .prop_map(|(first, second, next)| Refusal::SharedSuccessor { first, second, next }),
        vec(position(), 0..MEMBERS_MAX).prop_map(Refusal::LeftOut),
    ]
}

pub(super) fn view() -> impl Strategy<Value = View> {
    let ring = |size: usize| {
        Just((1..size as u16).collect::<Vec<_>>())
            .prop_shuffle()
            .prop_map(|rest| [0].into_iter().chain(rest).collect::<Vec<u16>>())
    };
    let parts = (1..=MEMBERS_MAX).prop_flat_map(move |size| {
        let instances = vec((instance(), any::<u64>()), size);
        (1..u64::MAX, instances, ring(size), any::<bool>(), 1..=LEASE_MAX.as_nanos() as u64)
    });
    parts.prop_map(|(number, instances, ring, circulate, lease)| {
        let members = instances.into_iter().enumerate().map(|(n, (life, incarnation))| {
            let name = Name::new(&format!("p{n}")).unwrap();
            Member { id: name.id(), name, life, incarnation }
        });
        let mode = if circulate { Mode::Circulate } else { Mode::Rest };
        let lease = Duration::from_nanos(lease);
        View { number, members: members.collect(), ring: ring.into(), mode, lease }
    })
}

pub(super) fn received() -> impl Strategy<Value = tokenring::Received> {
    (0..1_000_u64, vec(1..100_u64, 0..9)).prop_map(|(up_to, gaps)| {
        let also = gaps.iter().scan(up_to, |last, gap| {
            *last += gap;
            Some(*last)
        });
        tokenring::Received { up_to, also: also.collect() }
    })
}

pub(super) fn lock_name() -> impl Strategy<Value = LockName> {
    "[ -~]{1,40}".prop_map(|lock| LockName::new(&lock).unwrap())
}

pub(super) fn kind() -> impl Strategy<Value = Kind> {
    let counted = (1..=PERMITS_MAX).prop_map(Kind::Counted);
    prop_oneof![3 => Just(Kind::Plain), 1 => Just(Kind::Unused), 1 => counted]
}

/// Creates at least this number of permits.
pub(super) fn slots(least: usize) -> impl Strategy<Value = Vec<u16>> {
    btree_set(0..PERMITS_MAX, least..5).prop_map(|slots| slots.into_iter().collect())
}

/// Creates permits for some of the members, or none.
pub(super) fn taken(members: usize) -> impl Strategy<Value = Vec<Taken>> {
    let some = btree_map(0..members as u16, (any::<u64>(), slots(1)), 0..=members.min(4));
    let taken = |(at, (fence, slots))| Taken { at, fence, slots };
    let some = some.prop_map(move |table| table.into_iter().map(taken).collect());
    prop_oneof![Just(Vec::new()), some]
}

pub(super) fn lock() -> impl Strategy<Value = tokenring::Body> {
    use tokenring::{Body, Token};
    let lock = lock_name;
    let vectors = vec(any::<(u64, u64)>(), 0..MEMBERS_MAX);
    let token = (any::<u64>(), any::<u64>(), vectors, any::<bool>(), kind(), taken(MEMBERS_MAX))
        .prop_map(|(sequence, hops, vectors, fresh, kind, taken)| {
            let (wanted, served) = vectors.into_iter().unzip();
            Token { sequence, hops, wanted, served, fresh, kind, taken }
        });
    let pass = (any::<u64>(), lock(), token);
    let (returned, stamp) = ((lock(), any::<u64>(), slots(0)), any::<(u64, u64, bool, bool)>());
    let request = || (lock(), position(), any::<u64>(), any::<u16>());
    prop_oneof![
        pass.prop_map(|(number, lock, token)| Body::Pass { number, lock, token }),
        received().prop_map(Body::PassAck),
        request().prop_map(|(lock, requester, number, hops)| {
            Body::Request { lock, requester, number, hops }
        }),
        (lock(), any::<u64>()).prop_map(|(lock, number)| Body::Recorded { lock, number }),
        request().prop_map(|(lock, requester, number, hops)| {
            Body::Try { lock, requester, number, hops }
        }),
        (lock(), any::<u64>()).prop_map(|(lock, number)| Body::Busy { lock, number }),
        (lock(), any::<u64>()).prop_map(|(lock, fence)| Body::Recall { lock, fence }),
        returned.prop_map(|(lock, fence, slots)| Body::Returned { lock, fence, slots }),
        stamp.prop_map(|(stamp, echo, answer, shares)| Body::Stamp { stamp, echo, answer, shares }),
    ]
}

pub(super) fn order() -> impl Strategy<Value = multicast::Body> {
    use multicast::Body;
    let vector = || vec(any::<u64>(), 0..MEMBERS_MAX);
    let fragment = || (1..=u32::MAX).prop_flat_map(|count| (0..count, Just(count)));
    let clocks = (any::<u64>(), vector(), vector());
    let fetch = (position(), any::<[u64; 2]>());
    prop_oneof![
        (any::<u64>(), any::<u64>(), fragment(), payload(), any::<bool>()).prop_map(
            |(sequence, time, (index, count), payload, collects)| {
                Body::Data { sequence, time, index, count, payload, collects }
            }
        ),
        (any::<u64>(), any::<u64>(), vector(), any::<bool>()).prop_map(
            |(time, after, received, heeds)| Body::Clock { time, after, received, heeds }
        ),
        clocks.prop_map(|(time, after, received)| Body::Clocks { time, after, received }),
        any::<(u64, u64)>().prop_map(|(from, to)| Body::Want { from, to }),
        fetch.prop_map(|(sender, [from, to])| Body::Fetch { sender, from, to }),
        (position(), any::<(u64, u64)>(), fragment(), payload()).prop_map(
            |(sender, (sequence, time), (index, count), payload)| {
                Body::Fetched { sender, sequence, time, index, count, payload }
            }
        ),
        any::<u64>().prop_map(|from| Body::Learn { from }),
        any::<(u64, u64)>().prop_map(|(snapshot, offset)| Body::Load { snapshot, offset }),
        (any::<[u64; 4]>(), payload()).prop_map(|([snapshot, position, size, offset], bytes)| {
            Body::Loaded { snapshot, position, size, offset, bytes }
        }),
        (0..u64::MAX - 20, vec((any::<[u64; 4]>(), payload()), 0..9), any::<(u64, u64)>())
            .prop_map(|(first, deliveries, (from, position))| {
                let delivery = |(position, (numbers, payload)): (u64, ([u64; 4], Bytes))| {
                    let [time, sender, incarnation, sequence] = numbers;
                    let sender = NodeId::from_raw(sender);
                    multicast::Delivery { position, time, sender, incarnation, sequence, payload }
                };
                let deliveries = (first..).zip(deliveries).map(delivery).collect();
                Body::Lesson { from, deliveries, position }
            }),
    ]
}

pub(super) fn gossip() -> impl Strategy<Value = gossip::Message> {
    use gossip::{Compared, Content, Message, Rumor};
    let hash = || any::<u64>();
    let id = || any::<u64>().prop_map(NodeId::from_raw);
    let neighbor = any::<(u64, bool, bool)>();
    prop_oneof![
        neighbor.prop_map(|(hash, answer, by_parts)| Message::Neighbor { hash, answer, by_parts }),
        (origin(), any::<u64>(), any::<u32>(), topic(), payload()).prop_map(
            |(origin, sequence, hops, topic, payload)| {
                let content = Content::User { topic, payload };
                Message::Rumor(Rumor { origin, sequence, hops, content })
            }
        ),
        (name(), instance(), any::<u32>()).prop_map(|(name, life, hops)| {
            let origin = gossip::Origin { node: name.id(), life };
            Message::Rumor(Rumor { origin, sequence: 0, hops, content: Content::Record { name } })
        }),
        Just(Message::Prune),
        Just(Message::Graft),
        (origin(), any::<u64>()).prop_map(|(origin, sequence)| Message::Known { origin, sequence }),
        hash().prop_map(Message::Hash),
        (vec(have(), 0..20), any::<bool>())
            .prop_map(|(have, answer)| Message::Digest { have, answer }),
        (vec(range(), 0..20), any::<bool>())
            .prop_map(|(ranges, together)| Message::Want { ranges, together }),
        (origin(), 0..u64::MAX - 20, vec((any::<u32>(), topic(), payload()), 1..20))
            .prop_map(|(origin, first, said)| Message::Rumors { origin, first, said }),
        vec(range(), 0..20).prop_map(Message::Forgotten),
        (any::<u8>(), origin(), any::<u64>(), 0..u32::MAX, topic(), payload()).prop_map(
            |(level, origin, sequence, hops, topic, payload)| {
                let content = if level % 2 == 0 {
                    Content::User { topic, payload }
                } else {
                    Content::Piece { index: hops / 2, count: hops / 2 + 1, topic, payload }
                };
                Message::Delegated { level, rumor: Rumor { origin, sequence, hops, content } }
            }
        ),
        (any::<u8>(), vec(network_member(), 0..9))
            .prop_map(|(level, members)| Message::Members { level, members }),
        (hash(), option::of(hash()), any::<bool>(), any::<Option<bool>>()).prop_map(
            |(hash, rumors, whole, watch_me)| Message::Table { hash, rumors, whole, watch_me },
        ),
        (id(), id()).prop_map(|(member, asker)| Message::Ping { member, asker }),
        (id(), id()).prop_map(|(member, asker)| Message::Ack { member, asker }),
        (any::<bool>(), vec((any::<u32>(), hash()), 0..20), any::<bool>()).prop_map(
            |(rumors, parts, answer)| {
                let what = if rumors { Compared::Rumors } else { Compared::Members };
                Message::Parts { what, parts, answer }
            }
        ),
        (inquiry(), any::<u8>()).prop_map(|(inquiry, level)| Message::WhoHeard { inquiry, level }),
        (inquiry(), vec(id(), 0..9))
            .prop_map(|(inquiry, nodes)| Message::Hearers { inquiry, nodes }),
    ]
}

pub(super) fn inquiry() -> impl Strategy<Value = gossip::Inquiry> {
    (origin(), any::<u64>(), any::<u32>(), any::<u32>()).prop_map(
        |(origin, sequence, round, hops)| gossip::Inquiry { origin, sequence, round, hops },
    )
}

pub(super) fn topic() -> impl Strategy<Value = gossip::Topic> {
    prop_oneof![Just("default".into()), "[a-zä ]{1,9}", "[a-z]{255}"]
        .prop_map(|text: String| gossip::Topic::new(&text).unwrap())
}

pub(super) fn network_member() -> impl Strategy<Value = gossip::Member> {
    use gossip::MemberState::{Alive, Dead, Left};
    let state = prop_oneof![Just(Alive), Just(Dead), Just(Left)];
    let fields = (name(), instance(), "[a-z0-9.]{1,20}:[1-9]", any::<u64>(), state, any::<bool>());
    fields.prop_map(|(name, life, address, incarnation, state, in_group)| gossip::Member {
        name,
        life,
        address,
        incarnation,
        state,
        in_group,
    })
}

pub(super) fn origin() -> impl Strategy<Value = gossip::Origin> {
    (any::<u64>(), instance())
        .prop_map(|(node, life)| gossip::Origin { node: NodeId::from_raw(node), life })
}

pub(super) fn have() -> impl Strategy<Value = gossip::Have> {
    (origin(), 0..1_000_u64, vec((2..50_u64, 0..50_u64), 0..9)).prop_map(|(origin, up_to, gaps)| {
        let mut last = up_to;
        let beyond = gaps.into_iter().map(|(gap, length)| {
            let first = last + gap;
            last = first + length;
            (first, last)
        });
        gossip::Have { origin, up_to, beyond: beyond.collect() }
    })
}

pub(super) fn range() -> impl Strategy<Value = gossip::Range> {
    let bounds = any::<[u64; 2]>().prop_map(|[one, other]| (one.min(other), one.max(other)));
    (origin(), bounds).prop_map(|(origin, (first, last))| gossip::Range { origin, first, last })
}
