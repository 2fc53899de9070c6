//! Encodes messages.

mod change;

use super::{
    blocks::from_order_block,
    fast_path,
    fields::{from_instance, from_kind, from_received, from_slots, from_taken, from_view},
    frame::{MESSAGE_BYTES_MAX, append, messages},
    holds, jobs,
    labels::from_labels,
    parts, roles, v1,
    values::{from_stamp, from_values},
};
use crate::label::Label;
use bytes::{Bytes, BytesMut};
use change::from_change;
pub(crate) use change::from_record;
use roundelay_core::{
    Name, NodeId, bootstrap,
    detector::{self, Beat},
    gossip::{self, MemberState, Topic},
    multicast,
    stack::Message,
    tokenring::{self, LockName},
};
use std::ops::Range;

/// The place of an encoded message in a buffer.
pub(crate) enum Encoded {
    Whole(Range<usize>),
    /// The parts of a large message. Empty if the message is too large even for parts.
    Parts(Vec<Range<usize>>),
}

impl Encoded {
    pub(crate) fn bytes(&self) -> usize {
        self.ranges().iter().map(Range::len).sum()
    }

    pub(crate) fn ranges(&self) -> &[Range<usize>] {
        match self {
            Self::Whole(range) => std::slice::from_ref(range),
            Self::Parts(ranges) => ranges,
        }
    }
}

/// Appends a message to a buffer, as one entry of a frame, or as several parts if it is large.
pub(crate) fn encode_in_parts(message: &Message, buffer: &mut BytesMut) -> Encoded {
    encode_labeled(message, &[], buffer)
}

/// Like [`encode_in_parts`], with the labels of the ordered messages that the message contains.
pub(crate) fn encode_labeled(
    message: &Message,
    labels: &[Label],
    buffer: &mut BytesMut,
) -> Encoded {
    let start = buffer.len();
    encode(message, labels, buffer);

    if buffer.len() - start <= MESSAGE_BYTES_MAX {
        return Encoded::Whole(start..buffer.len());
    }

    let frame = buffer.split_off(start).freeze();
    let whole = messages(frame).next().and_then(Result::ok).unwrap_or_default();
    Encoded::Parts(parts::split(&whole, buffer))
}

/// Appends a message to a frame, whatever its size.
pub(super) fn encode(message: &Message, labels: &[Label], frame: &mut BytesMut) {
    if !fast_path::encode(message, labels, frame) {
        let mut kind = from_message(message);
        if let v1::message::Kind::Order(order) = &mut kind {
            order.labels = from_labels(labels);
        }
        append(kind, frame);
    }
}

/// Adds the names of the senders in the next message to a frame.
pub(crate) fn encode_names(names: &[Name], frame: &mut BytesMut) -> Encoded {
    let names = v1::Names { names: names.iter().map(Name::to_string).collect() };
    Encoded::Whole(append(v1::message::Kind::Names(names), frame))
}

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of message needs an arm")]
pub(super) fn from_message(message: &Message) -> v1::message::Kind {
    use v1::message::Kind;

    match message {
        Message::Detector(message) => Kind::Detector(from_detector(*message)),
        Message::Bootstrap(message) => Kind::Founding(from_bootstrap(message)),
        Message::Change(message) => Kind::Change(from_change(message)),
        Message::Lock(message) => Kind::Lock(from_lock(message)),
        Message::Jobs(_) => unreachable!("only recordings have this message"),
        Message::Scheduler(message) => Kind::Jobs(jobs::from_jobs(message)),
        Message::Holders(message) => jobs::from_holders(message),
        Message::Holds(message) => Kind::Holds(holds::from_holds(message)),
        Message::Roles(message) => Kind::Roles(roles::from_roles(message)),
        Message::Values(message) => Kind::Values(from_values(message)),
        Message::Order(message) => Kind::Order(from_order(message)),
        Message::OrderBlock(block) => Kind::Order(from_order_block(block)),
        Message::Gossip(message) => Kind::Gossip(from_gossip(message)),
        _ => unreachable!("the core has the same version, so all its messages are listed"),
    }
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
        Core::Walk { start, digest, path } => Body::Walk(from_walk(start, *digest, 0, path)),
        Core::WalkWithout { start, digest, absent, path } => {
            Body::Walk(from_walk(start, *digest, *absent, path))
        }
        Core::Refuse { run, reason } => {
            Body::Refuse(v1::FoundingRefuse { run: *run, reason: Some(from_refusal(reason)) })
        }
        Core::Withdraw { run } => Body::Withdraw(v1::Withdraw { run: *run }),
        Core::Ask { run, nonce } => Body::Ask(v1::Ask { run: *run, nonce: *nonce }),
        &Core::Announce { nonce, run, ref view, founder } => {
            let view = Some(from_view(view));
            Body::Announce(v1::Announce { nonce, run, view, founder: founder.into() })
        }
        Core::Active { run, answer } => Body::Active(v1::Active { run: *run, answer: *answer }),
    };

    v1::Founding { body: Some(body) }
}

fn from_walk(
    start: &bootstrap::Start,
    digest: u64,
    absent: u64,
    path: &[bootstrap::Step],
) -> v1::Walk {
    let path = path.iter().map(from_step).collect();
    v1::Walk { index: start.index.into(), run: start.run, digest, path, absent }
}

fn from_step(step: &bootstrap::Step) -> v1::Step {
    v1::Step {
        position: step.position.into(),
        life: from_instance(step.life),
        next: step.next.into(),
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
            let positions = positions.iter().copied().map(u32::from).collect();
            Reason::LeftOut(v1::Positions { positions })
        }
    }
}

fn from_lock(message: &tokenring::Message) -> v1::Lock {
    use tokenring::Body as Core;
    use v1::lock::Body;

    let body = match message.body {
        Core::Pass { number, ref lock, ref token } => {
            Body::Pass(v1::Pass { number, lock: lock.to_string(), token: Some(from_token(token)) })
        }
        Core::PassAck(ref received) => Body::PassAck(from_received(received)),
        Core::Request { ref lock, requester, number, hops } => {
            Body::Request(from_request(lock, requester, number, hops))
        }
        Core::Recorded { ref lock, number } => Body::Recorded(from_answer(lock, number)),
        Core::Try { ref lock, requester, number, hops } => {
            Body::Try(from_request(lock, requester, number, hops))
        }
        Core::Busy { ref lock, number } => Body::Busy(from_answer(lock, number)),
        Core::Recall { ref lock, fence } => {
            Body::Recall(v1::Recall { lock: lock.to_string(), fence })
        }
        Core::Returned { ref lock, fence, ref slots } => {
            Body::Returned(v1::Returned { lock: lock.to_string(), fence, slots: from_slots(slots) })
        }
        Core::Stamp { stamp, echo, answer, .. } => Body::Stamp(v1::Stamp { stamp, echo, answer }),
    };

    v1::Lock { view: message.view, body: Some(body) }
}

fn from_request(lock: &LockName, requester: u16, number: u64, hops: u16) -> v1::LockRequest {
    v1::LockRequest {
        lock: lock.to_string(),
        requester: requester.into(),
        number,
        hops: hops.into(),
    }
}

fn from_answer(lock: &LockName, number: u64) -> v1::LockAnswer {
    v1::LockAnswer { lock: lock.to_string(), number }
}

fn from_token(token: &tokenring::Token) -> v1::Token {
    v1::Token {
        sequence: token.sequence,
        hops: token.hops,
        wanted: token.wanted.clone(),
        served: token.served.clone(),
        fresh: token.fresh,
        kind: from_kind(token.kind),
        taken: token.taken.iter().map(from_taken).collect(),
    }
}

fn from_order(message: &multicast::Message) -> v1::Order {
    use multicast::Body as Core;
    use v1::order::Body;

    let body = match message.body {
        Core::Data { sequence, time, index, count, ref payload, collects } => {
            let payload = payload.clone();
            Body::Data(v1::Data { sequence, time, index, count, payload, collects })
        }
        Core::Clock { time, after, ref received, heeds } => {
            Body::Clock(v1::Clock { time, after, received: received.clone(), heeds })
        }
        Core::Clocks { time, ref after, ref received } => {
            Body::Clocks(v1::Clocks { time, after: after.clone(), received: received.clone() })
        }
        Core::Lead { time, after } => Body::Lead(v1::Lead { time, after }),
        Core::Want { from, to } => Body::Want(v1::OrderWant { from, to }),
        Core::Fetch { sender, from, to } => {
            Body::Fetch(v1::Fetch { sender: sender.into(), from, to })
        }
        Core::Fetched { sender, sequence, time, index, count, ref payload } => {
            let payload = payload.clone();
            let data = v1::Data { sequence, time, index, count, payload, collects: false };
            Body::Fetched(v1::Fetched { sender: sender.into(), data: Some(data) })
        }
        Core::Learn { from } => Body::Learn(from),
        Core::Lesson { from, ref deliveries, position } => {
            let deliveries = deliveries.iter().map(from_delivery).collect();
            Body::Lesson(v1::Lesson { deliveries, position, from })
        }
        Core::Load { snapshot, offset } => Body::Load(v1::Load { snapshot, offset }),
        Core::Loaded { snapshot, position, size, offset, ref bytes } => {
            Body::Loaded(v1::Loaded { snapshot, position, size, offset, part: bytes.clone() })
        }
    };

    v1::Order { view: message.view, body: Some(body), labels: Vec::new() }
}

fn from_delivery(delivery: &multicast::Delivery) -> v1::Delivery {
    let multicast::Delivery { position, time, sender, incarnation, sequence, payload } =
        delivery.clone();
    v1::Delivery { position, time, sender: sender.raw(), incarnation, sequence, payload }
}

fn from_gossip(message: &gossip::Message) -> v1::Gossip {
    use gossip::Message as Core;
    use v1::gossip::Body;

    let body = match *message {
        Core::Neighbor { hash, answer, .. } => Body::Neighbor(v1::Neighbor { hash, answer }),
        Core::Rumor(ref rumor) => Body::Rumor(from_rumor(rumor)),
        Core::Prune => Body::Prune(v1::Empty {}),
        Core::Graft => Body::Graft(v1::Empty {}),
        Core::Known { origin, sequence } => {
            Body::Known(v1::Known { origin: Some(from_origin(origin)), sequence })
        }
        Core::Hash(hash) => Body::Hash(hash),
        Core::Digest { ref have, answer } => {
            Body::Digest(v1::Digest { have: have.iter().map(from_have).collect(), answer })
        }
        Core::Difference(ref have) => {
            Body::Difference(v1::Difference { have: have.iter().map(from_have).collect() })
        }
        Core::WantReceipt(ref have) => Body::WantReceipt(from_have(have)),
        Core::Receipt(ref have) => Body::Receipt(from_have(have)),
        Core::Want { ref ranges, .. } => Body::Want(from_ranges(ranges)),
        Core::Forgotten(ref ranges) => Body::Forgotten(from_ranges(ranges)),
        Core::Rumors { origin, first, said: ref published } => {
            Body::Rumors(from_rumors(origin, first, published))
        }
        Core::Delegated { level, ref rumor } => {
            Body::Delegated(v1::Delegated { level: level.into(), rumor: Some(from_rumor(rumor)) })
        }
        Core::Members { level, ref members } => Body::Members(v1::Members {
            level: level.into(),
            members: members.iter().map(from_network_member).collect(),
        }),
        Core::Table { hash, rumors, watch_me, .. } => {
            Body::Table(v1::Table { hash, rumors, watch_me })
        }
        Core::Ping { member, asker } => Body::Ping(from_ping(member, asker)),
        Core::Ack { member, asker } => Body::Ack(from_ping(member, asker)),
        Core::Parts { what, ref parts, answer } => Body::Parts(from_parts(what, parts, answer)),
        Core::WhoHeard { inquiry, level } => Body::WhoHeard(v1::WhoHeard {
            inquiry: Some(from_inquiry(inquiry)),
            level: level.into(),
        }),
        Core::Hearers { inquiry, ref nodes } => Body::Hearers(v1::Hearers {
            inquiry: Some(from_inquiry(inquiry)),
            nodes: nodes.iter().map(|id| id.raw()).collect(),
        }),
    };

    v1::Gossip { body: Some(body) }
}

fn from_ping(member: NodeId, asker: NodeId) -> v1::Ping {
    v1::Ping { member: member.raw(), asker: asker.raw() }
}

fn from_parts(what: gossip::Compared, parts: &[(u32, u64)], answer: bool) -> v1::Parts {
    let (parts, hashes) = parts.iter().copied().unzip();
    v1::Parts { hashes, answer, parts, rumors: what == gossip::Compared::Rumors }
}

fn from_topic(topic: &gossip::Topic) -> String {
    if topic.is_default() { String::new() } else { topic.to_string() }
}

fn from_inquiry(inquiry: gossip::Inquiry) -> v1::Inquiry {
    let gossip::Inquiry { origin, sequence, round, hops } = inquiry;
    v1::Inquiry { origin: Some(from_origin(origin)), sequence, round, hops }
}

fn from_rumor(rumor: &gossip::Rumor) -> v1::Rumor {
    use v1::rumor::Content;

    let (content, topic) = match &rumor.content {
        gossip::Content::Record { name } => (Content::Record(name.to_string()), None),
        gossip::Content::User { topic, payload } => (from_block(topic, payload), Some(topic)),
        gossip::Content::Piece { index, count, topic, payload } => {
            let piece = v1::Piece { index: *index, count: *count, payload: payload.clone() };
            (Content::Piece(piece), Some(topic))
        }
    };

    v1::Rumor {
        origin: Some(from_origin(rumor.origin)),
        sequence: rumor.sequence,
        hops: rumor.hops,
        content: Some(content),
        topic: topic.map_or_default(from_topic),
        stamp: topic.and_then(from_stamp),
    }
}

fn from_block(topic: &Topic, payload: &Bytes) -> v1::rumor::Content {
    let ends = gossip::Block::of(topic, payload).ends();
    if ends.is_empty() {
        return v1::rumor::Content::User(payload.clone());
    }

    let ends = ends.iter().flat_map(|end| end.to_be_bytes()).collect();
    v1::rumor::Content::Block(v1::Block { ends, payload: payload.clone() })
}

fn from_network_member(member: &gossip::Member) -> v1::NetworkMember {
    let state = match member.state {
        MemberState::Alive => v1::MemberState::Alive,
        MemberState::Dead => v1::MemberState::Dead,
        MemberState::Left => v1::MemberState::Left,
    };

    v1::NetworkMember {
        name: member.name.to_string(),
        life: from_instance(member.life),
        address: member.address.clone(),
        incarnation: member.incarnation,
        state: state.into(),
        in_group: member.in_group,
    }
}

fn from_origin(origin: gossip::Origin) -> v1::Origin {
    v1::Origin { node: origin.node.raw(), life: from_instance(origin.life) }
}

fn from_have(have: &gossip::Have) -> v1::Have {
    v1::Have {
        origin: Some(from_origin(have.origin)),
        up_to: have.up_to,
        beyond: have.beyond.iter().flat_map(|(first, last)| [*first, *last]).collect(),
    }
}

fn from_rumors(origin: gossip::Origin, first: u64, rumors: &[(u32, Topic, Bytes)]) -> v1::Rumors {
    // The topics are left out if all rumors have the default topic.
    let topics = if rumors.iter().all(|(_, topic, _)| topic.is_default()) {
        Vec::new()
    } else {
        rumors.iter().map(|(_, topic, _)| topic.as_str().to_owned()).collect()
    };

    let stamps = rumors.iter().map(|(_, topic, _)| from_stamp(topic));
    let stamps = if stamps.clone().all(|stamp| stamp.is_none()) {
        Vec::new()
    } else {
        stamps.map(Option::unwrap_or_default).collect()
    };

    v1::Rumors {
        origin: Some(from_origin(origin)),
        first,
        hops: rumors.iter().map(|(hops, ..)| *hops).collect(),
        user: rumors.iter().map(|(.., payload)| payload.clone()).collect(),
        topics,
        stamps,
    }
}

fn from_ranges(ranges: &[gossip::Range]) -> v1::Ranges {
    let ranges = ranges.iter().map(|range| v1::Range {
        origin: Some(from_origin(range.origin)),
        first: range.first,
        last: range.last,
    });

    v1::Ranges { ranges: ranges.collect() }
}
