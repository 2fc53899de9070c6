//! Encodes messages.

mod change;

use super::{
    fields::{from_kind, from_life, from_received, from_slots, from_taken, from_view},
    jobs, quick, v1,
};
use bytes::{Bytes, BytesMut};
use change::from_change;
pub(crate) use change::from_record;
use roundelay_core::{
    Name, NodeId, bootstrap,
    detector::{self, Beat},
    gossip::{self, MemberState, Topic},
    multicast,
    node::Message,
    tokenring,
};

/// The field number of `messages` in a `Frame`.
const MESSAGES_TAG: u32 = 1;

pub(crate) fn encode(message: &Message, frame: &mut BytesMut) {
    if !quick::encode(message, frame) {
        prost::encoding::message::encode(MESSAGES_TAG, &from_message(message), frame);
    }
}

/// Adds the names of the senders in the next message to a frame.
pub(crate) fn encode_names(names: &[Name], frame: &mut BytesMut) {
    let names = v1::Names { names: names.iter().map(Name::to_string).collect() };
    let message = v1::Message { kind: Some(v1::message::Kind::Names(names)) };
    prost::encoding::message::encode(MESSAGES_TAG, &message, frame);
}

pub(super) fn from_message(message: &Message) -> v1::Message {
    use v1::message::Kind;
    let kind = match message {
        Message::Detector(message) => Kind::Detector(from_detector(*message)),
        Message::Bootstrap(message) => Kind::Founding(from_bootstrap(message)),
        Message::Change(message) => Kind::Change(from_change(message)),
        Message::Lock(message) => Kind::Lock(from_lock(message)),
        Message::Jobs(message) => Kind::Jobs(jobs::from_jobs(message)),
        Message::Holders(message) => jobs::from_holders(message),
        Message::Order(message) => Kind::Order(from_order(message)),
        Message::Gossip(message) => Kind::Gossip(from_gossip(message)),
    };
    v1::Message { kind: Some(kind) }
}

fn from_detector(message: detector::Message) -> v1::Detector {
    use v1::detector::Body;
    let body = match message {
        detector::Message::Heartbeat(Beat { sent, answers, kept }) => {
            Body::Heartbeat(v1::Heartbeat { sent, answers, kept })
        }
        detector::Message::Goodbye => Body::Goodbye(v1::Empty {}),
    };
    v1::Detector { body: Some(body) }
}

fn from_bootstrap(message: &bootstrap::Message) -> v1::Founding {
    use bootstrap::Message as Core;
    use v1::founding::Body;
    let body = match message {
        Core::Walk { start, digest, path } => Body::Walk(v1::Walk {
            index: u32::from(start.index),
            run: start.run,
            digest: *digest,
            path: path.iter().map(from_step).collect(),
            absent: 0,
        }),
        Core::WalkWithout { start, digest, absent, path } => Body::Walk(v1::Walk {
            index: u32::from(start.index),
            run: start.run,
            digest: *digest,
            path: path.iter().map(from_step).collect(),
            absent: *absent,
        }),
        Core::Refuse { run, reason } => {
            Body::Refuse(v1::FoundingRefuse { run: *run, reason: Some(from_refusal(reason)) })
        }
        Core::Withdraw { run } => Body::Withdraw(v1::Withdraw { run: *run }),
        Core::Ask { run, nonce } => Body::Ask(v1::Ask { run: *run, nonce: *nonce }),
        Core::Announce { nonce, run, view, founder } => Body::Announce(v1::Announce {
            nonce: *nonce,
            run: *run,
            view: Some(from_view(view)),
            founder: u32::from(*founder),
        }),
        Core::Active { run, answer } => Body::Active(v1::Active { run: *run, answer: *answer }),
    };
    v1::Founding { body: Some(body) }
}

fn from_step(step: &bootstrap::Step) -> v1::Step {
    v1::Step {
        position: u32::from(step.position),
        life: from_life(step.life),
        next: u32::from(step.next),
    }
}

fn from_refusal(refusal: &bootstrap::Refusal) -> v1::founding_refuse::Reason {
    use bootstrap::Refusal;
    use v1::founding_refuse::Reason;
    match refusal {
        Refusal::AlreadyStarted { by } => Reason::AlreadyStarted(u32::from(*by)),
        Refusal::GaveWay { to } => Reason::GaveWay(u32::from(*to)),
        Refusal::OtherList => Reason::OtherList(v1::Empty {}),
        Refusal::Forgotten => Reason::Forgotten(v1::Empty {}),
        Refusal::SharedSuccessor { first, second, next } => {
            Reason::SharedSuccessor(v1::SharedSuccessor {
                first: u32::from(*first),
                second: u32::from(*second),
                next: u32::from(*next),
            })
        }
        Refusal::LeftOut(positions) => {
            let positions = positions.iter().map(|p| u32::from(*p)).collect();
            Reason::LeftOut(v1::Positions { positions })
        }
    }
}

fn from_lock(message: &tokenring::Message) -> v1::Lock {
    use tokenring::Body as Core;
    use v1::lock::Body;
    let body = match &message.body {
        Core::Pass { number, lock, token } => Body::Pass(v1::Pass {
            number: *number,
            lock: lock.to_string(),
            token: Some(v1::Token {
                sequence: token.sequence,
                hops: token.hops,
                wanted: token.wanted.clone(),
                served: token.served.clone(),
                fresh: token.fresh,
                kind: from_kind(token.kind),
                taken: token.taken.iter().map(from_taken).collect(),
            }),
        }),
        Core::PassAck(received) => Body::PassAck(from_received(received)),
        Core::Request { lock, requester, number, hops } => {
            Body::Request(from_request(lock, *requester, *number, *hops))
        }
        Core::Recorded { lock, number } => {
            Body::Recorded(v1::LockAnswer { lock: lock.to_string(), number: *number })
        }
        Core::Try { lock, requester, number, hops } => {
            Body::Try(from_request(lock, *requester, *number, *hops))
        }
        Core::Busy { lock, number } => {
            Body::Busy(v1::LockAnswer { lock: lock.to_string(), number: *number })
        }
        Core::Recall { lock, fence } => {
            Body::Recall(v1::Recall { lock: lock.to_string(), fence: *fence })
        }
        Core::Returned { lock, fence, slots } => Body::Returned(v1::Returned {
            lock: lock.to_string(),
            fence: *fence,
            slots: from_slots(slots),
        }),
        Core::Stamp { stamp, echo, answer, shares } => {
            Body::Stamp(v1::Stamp { stamp: *stamp, echo: *echo, answer: *answer, shares: *shares })
        }
    };
    v1::Lock { view: message.view, body: Some(body) }
}

fn from_request(
    lock: &tokenring::LockName,
    requester: u16,
    number: u64,
    hops: u16,
) -> v1::LockRequest {
    v1::LockRequest {
        lock: lock.to_string(),
        requester: u32::from(requester),
        number,
        hops: u32::from(hops),
    }
}

fn from_order(message: &multicast::Message) -> v1::Order {
    use multicast::Body as Core;
    use v1::order::Body;
    let body = match &message.body {
        Core::Data { sequence, time, index, count, payload, collects } => Body::Data(v1::Data {
            collects: *collects,
            ..from_data(*sequence, *time, (*index, *count), payload)
        }),
        Core::Clock { time, after, received, heeds } => Body::Clock(v1::Clock {
            time: *time,
            after: *after,
            received: received.clone(),
            heeds: *heeds,
        }),
        Core::Clocks { time, after, received } => Body::Clocks(v1::Clocks {
            time: *time,
            after: after.clone(),
            received: received.clone(),
        }),
        Core::Want { from, to } => Body::Want(v1::OrderWant { from: *from, to: *to }),
        Core::Fetch { sender, from, to } => {
            Body::Fetch(v1::Fetch { sender: u32::from(*sender), from: *from, to: *to })
        }
        Core::Fetched { sender, sequence, time, index, count, payload } => {
            let data = Some(from_data(*sequence, *time, (*index, *count), payload));
            Body::Fetched(v1::Fetched { sender: u32::from(*sender), data })
        }
        Core::Learn { from } => Body::Learn(*from),
        Core::Lesson { from, deliveries, position } => Body::Lesson(v1::Lesson {
            from: *from,
            deliveries: deliveries.iter().map(from_delivery).collect(),
            position: *position,
        }),
        Core::Load { snapshot, offset } => {
            Body::Load(v1::Load { snapshot: *snapshot, offset: *offset })
        }
        Core::Loaded { snapshot, position, size, offset, bytes } => Body::Loaded(v1::Loaded {
            snapshot: *snapshot,
            position: *position,
            size: *size,
            offset: *offset,
            part: bytes.clone(),
        }),
    };
    v1::Order { view: message.view, body: Some(body) }
}

fn from_data(sequence: u64, time: u64, (index, count): (u32, u32), payload: &Bytes) -> v1::Data {
    v1::Data { sequence, time, index, count, payload: payload.clone(), collects: false }
}

fn from_delivery(delivery: &multicast::Delivery) -> v1::Delivery {
    v1::Delivery {
        position: delivery.position,
        time: delivery.time,
        sender: delivery.sender.raw(),
        incarnation: delivery.incarnation,
        sequence: delivery.sequence,
        payload: delivery.payload.clone(),
    }
}

fn from_gossip(message: &gossip::Message) -> v1::Gossip {
    use gossip::Message as Core;
    use v1::gossip::Body;
    let body = match message {
        Core::Neighbor { hash, answer, by_parts } => {
            Body::Neighbor(v1::Neighbor { hash: *hash, answer: *answer, by_parts: *by_parts })
        }
        Core::Rumor(rumor) => Body::Rumor(from_rumor(rumor)),
        Core::Prune => Body::Prune(v1::Empty {}),
        Core::Graft => Body::Graft(v1::Empty {}),
        Core::Known { origin, sequence } => {
            Body::Known(v1::Known { origin: Some(from_origin(*origin)), sequence: *sequence })
        }
        Core::Hash(hash) => Body::Hash(*hash),
        Core::Digest { have, answer } => {
            Body::Digest(v1::Digest { have: have.iter().map(from_have).collect(), answer: *answer })
        }
        Core::Want { ranges, together } => {
            Body::Want(v1::Ranges { together: *together, ..from_ranges(ranges) })
        }
        Core::Forgotten(ranges) => Body::Forgotten(from_ranges(ranges)),
        Core::Rumors { origin, first, said } => Body::Rumors(from_rumors(*origin, *first, said)),
        Core::Delegated { level, rumor } => Body::Delegated(v1::Delegated {
            level: u32::from(*level),
            rumor: Some(from_rumor(rumor)),
        }),
        Core::Members { level, members } => Body::Members(v1::Members {
            level: u32::from(*level),
            members: members.iter().map(from_network_member).collect(),
        }),
        Core::Table { hash, rumors, whole, watch_me } => Body::Table(v1::Table {
            hash: *hash,
            rumors: *rumors,
            whole: *whole,
            watch_me: *watch_me,
        }),
        Core::Ping { member, asker } => Body::Ping(from_ping(*member, *asker)),
        Core::Ack { member, asker } => Body::Ack(from_ping(*member, *asker)),
        Core::Parts { what, parts, answer } => Body::Parts(from_parts(*what, parts, *answer)),
        Core::WhoHeard { inquiry, level } => Body::WhoHeard(v1::WhoHeard {
            inquiry: Some(from_inquiry(*inquiry)),
            level: u32::from(*level),
        }),
        Core::Hearers { inquiry, nodes } => Body::Hearers(v1::Hearers {
            inquiry: Some(from_inquiry(*inquiry)),
            nodes: nodes.iter().map(|id| id.raw()).collect(),
        }),
    };
    v1::Gossip { body: Some(body) }
}

fn from_parts(what: gossip::Compared, parts: &[(u32, u64)], answer: bool) -> v1::Parts {
    v1::Parts {
        hashes: parts.iter().map(|(_, hash)| *hash).collect(),
        answer,
        parts: parts.iter().map(|(part, _)| *part).collect(),
        rumors: what == gossip::Compared::Rumors,
    }
}

fn from_topic(topic: &gossip::Topic) -> String {
    if topic.is_default() { String::new() } else { topic.to_string() }
}

fn from_ping(member: NodeId, asker: NodeId) -> v1::Ping {
    v1::Ping { member: member.raw(), asker: asker.raw() }
}

fn from_inquiry(inquiry: gossip::Inquiry) -> v1::Inquiry {
    let gossip::Inquiry { origin, sequence, round, hops } = inquiry;
    v1::Inquiry { origin: Some(from_origin(origin)), sequence, round, hops }
}

fn from_rumor(rumor: &gossip::Rumor) -> v1::Rumor {
    use v1::rumor::Content;
    let (content, topic) = match &rumor.content {
        gossip::Content::Record { name } => (Content::Record(name.to_string()), String::new()),
        gossip::Content::User { topic, payload } => {
            (Content::User(payload.clone()), from_topic(topic))
        }
        gossip::Content::Piece { index, count, topic, payload } => {
            let piece = v1::Piece { index: *index, count: *count, payload: payload.clone() };
            (Content::Piece(piece), from_topic(topic))
        }
    };
    v1::Rumor {
        origin: Some(from_origin(rumor.origin)),
        sequence: rumor.sequence,
        hops: rumor.hops,
        content: Some(content),
        topic,
    }
}

fn from_network_member(member: &gossip::Member) -> v1::NetworkMember {
    let state = match member.state {
        MemberState::Alive => v1::MemberState::Alive,
        MemberState::Dead => v1::MemberState::Dead,
        MemberState::Left => v1::MemberState::Left,
    };
    v1::NetworkMember {
        name: member.name.to_string(),
        life: from_life(member.life),
        address: member.address.clone(),
        incarnation: member.incarnation,
        state: state.into(),
        in_group: member.in_group,
    }
}

fn from_origin(origin: gossip::Origin) -> v1::Origin {
    v1::Origin { node: origin.node.raw(), life: from_life(origin.life) }
}

fn from_have(have: &gossip::Have) -> v1::Have {
    v1::Have {
        origin: Some(from_origin(have.origin)),
        up_to: have.up_to,
        beyond: have.beyond.iter().flat_map(|(first, last)| [*first, *last]).collect(),
    }
}

fn from_rumors(origin: gossip::Origin, first: u64, said: &[(u32, Topic, Bytes)]) -> v1::Rumors {
    let is_named = said.iter().any(|(_, topic, _)| !topic.is_default());
    let topics = said.iter().filter(|_| is_named).map(|(_, topic, _)| topic.as_str().to_owned());
    v1::Rumors {
        origin: Some(from_origin(origin)),
        first,
        hops: said.iter().map(|(hops, ..)| *hops).collect(),
        user: said.iter().map(|(.., payload)| payload.clone()).collect(),
        topics: topics.collect(),
    }
}

fn from_ranges(ranges: &[gossip::Range]) -> v1::Ranges {
    let ranges = ranges.iter().map(|range| v1::Range {
        origin: Some(from_origin(range.origin)),
        first: range.first,
        last: range.last,
    });
    v1::Ranges { ranges: ranges.collect(), together: false }
}
