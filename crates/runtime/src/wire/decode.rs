//! Decodes and validates messages.

mod change;

use super::{
    blocks::to_order_block,
    cache::DecodeCache,
    elements, fast_path,
    fields::{
        Checked, IfKnown, WireError, check, required, to_instance, to_kind, to_lock_name, to_name,
        to_position, to_received, to_slots, to_taken, to_vector, to_view,
    },
    frame::MESSAGE_BYTES_MAX,
    hello::to_address,
    holds, jobs,
    labels::to_labels,
    parts::{Part, to_part},
    roles, v1,
    values::{to_stamp, to_values},
};
use crate::label::Label;
use bytes::Bytes;
use change::to_change;
pub(crate) use change::to_record;
use prost::Message as _;
use roundelay_core::{
    Name, NodeId, bootstrap,
    detector::{self, Beat},
    gossip::{self, MemberState},
    multicast,
    stack::Message,
    tokenring::{self, LockName},
    view::MEMBERS_MAX,
};
use std::iter;

/// The content of an encoded message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Decoded {
    Message(Message),
    /// A message of the total order, and the labels of the ordered messages that it contains.
    Labeled(Message, Vec<Label>),
    /// A part of a large message, whose other parts are still missing.
    Incomplete,
    /// The names of the senders in the next message.
    Names(Vec<Name>),
    /// A message of a newer version.
    Unknown,
}

/// Decodes an entry of a frame. A part of a large message is passed to `join`, which returns the
/// whole message once it is complete.
pub(crate) fn decode(
    bytes: Bytes,
    cache: &mut DecodeCache,
    join: impl FnOnce(Part) -> Option<Bytes>,
) -> Checked<Decoded> {
    use v1::message::Kind;

    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(WireError::TooLarge(bytes.len()));
    }

    match fast_path::decode(&bytes, cache) {
        Some((message, None)) => return Ok(Decoded::Message(message)),
        Some((message, Some(label))) => return Ok(Decoded::Labeled(message, vec![label])),
        None => {}
    }

    let message = parse(bytes)?;
    let message = match message.kind {
        Some(Kind::Names(names)) => return Ok(Decoded::Names(to_names(&names)?)),
        Some(Kind::Part(part)) => match join(to_part(part)?) {
            Some(whole) => parse(whole)?,
            None => return Ok(Decoded::Incomplete),
        },
        _ => message,
    };

    let labels = match &message.kind {
        Some(Kind::Order(order)) => to_labels(&order.labels)?,
        _ => Vec::new(),
    };

    Ok(match from_generated(message, cache)? {
        Some(message) if labels.is_empty() => Decoded::Message(message),
        Some(message) => Decoded::Labeled(message, labels),
        None => Decoded::Unknown,
    })
}

/// Runs the generated decoder, unless the message has too many elements.
pub(super) fn parse(bytes: Bytes) -> Checked<v1::Message> {
    elements::check(&bytes)?;
    Ok(v1::Message::decode(bytes)?)
}

pub(super) fn from_generated(message: v1::Message, cache: &mut DecodeCache) -> IfKnown<Message> {
    use v1::message::Kind;

    let Some(kind) = message.kind else { return Ok(None) };
    Ok(match kind {
        Kind::Detector(message) => to_detector(message).map(Message::Detector),
        Kind::Founding(message) => to_bootstrap(message)?.map(Message::Bootstrap),
        Kind::Change(message) => to_change(message)?.map(Message::Change),
        Kind::Lock(message) => to_lock(message)?.map(Message::Lock),
        Kind::Jobs(message) => Some(Message::Scheduler(jobs::to_jobs(message)?)),
        Kind::WhoHolds(message) => Some(Message::Holders(jobs::to_question(message)?)),
        Kind::Clients(message) => Some(Message::Holders(jobs::to_clients(message)?)),
        Kind::Holds(message) => holds::to_holds(message)?.map(Message::Holds),
        Kind::Roles(message) => roles::to_roles(message)?.map(Message::Roles),
        Kind::Values(message) => to_values(message)?.map(Message::Values),
        Kind::Order(message) => to_order(message, cache)?,
        Kind::Gossip(message) => to_gossip(message, cache)?.map(Message::Gossip),
        // These are never split into parts.
        Kind::Part(_) | Kind::Names(_) => return Err(WireError::Field("part")),
    })
}

fn to_names(names: &v1::Names) -> Checked<Vec<Name>> {
    names.names.iter().map(|name| to_name(name)).collect()
}

fn to_detector(message: v1::Detector) -> Option<detector::Message> {
    use v1::detector::Body;

    Some(match message.body? {
        Body::Heartbeat(v1::Heartbeat { sent, answers, kept }) => {
            detector::Message::Heartbeat(Beat { sent, answers, kept })
        }
        Body::Goodbye(_) => detector::Message::Goodbye,
    })
}

fn to_bootstrap(message: v1::Founding) -> IfKnown<bootstrap::Message> {
    use bootstrap::Message as Core;
    use v1::founding::Body;

    let Some(body) = message.body else { return Ok(None) };
    Ok(Some(match body {
        Body::Walk(walk) => to_walk(&walk)?,
        Body::Refuse(refuse) => match refuse.reason {
            Some(reason) => Core::Refuse { run: refuse.run, reason: to_refusal(reason)? },
            None => return Ok(None),
        },
        Body::Withdraw(withdraw) => Core::Withdraw { run: withdraw.run },
        Body::Ask(ask) => Core::Ask { run: ask.run, nonce: ask.nonce },
        Body::Announce(announce) => return to_announce(announce),
        Body::Active(active) => Core::Active { run: active.run, answer: active.answer },
    }))
}

fn to_walk(walk: &v1::Walk) -> Checked<bootstrap::Message> {
    check(walk.path.len() <= MEMBERS_MAX, "path")?;

    let start = bootstrap::Start { index: to_position(walk.index)?, run: walk.run };
    let path = walk.path.iter().map(to_step).collect::<Checked<_>>()?;
    let digest = walk.digest;

    Ok(match walk.absent {
        0 => bootstrap::Message::Walk { start, digest, path },
        absent => bootstrap::Message::WalkWithout { start, digest, absent, path },
    })
}

fn to_announce(announce: v1::Announce) -> IfKnown<bootstrap::Message> {
    let Some(view) = to_view(required(announce.view, "view")?)? else { return Ok(None) };
    check(view.number > 0, "view number")?;

    let leader = to_position(announce.founder)?;
    check(usize::from(leader) < view.len(), "bootstrap leader")?;

    Ok(Some(bootstrap::Message::Announce {
        nonce: announce.nonce,
        run: announce.run,
        view,
        founder: leader,
    }))
}

fn to_step(step: &v1::Step) -> Checked<bootstrap::Step> {
    Ok(bootstrap::Step {
        position: to_position(step.position)?,
        life: to_instance(&step.life)?,
        next: to_position(step.next)?,
    })
}

fn to_refusal(reason: v1::founding_refuse::Reason) -> Checked<bootstrap::Refusal> {
    use bootstrap::Refusal;
    use v1::founding_refuse::Reason;

    Ok(match reason {
        Reason::AlreadyStarted(by) => Refusal::AlreadyStarted { by: to_position(by)? },
        Reason::GaveWay(to) => Refusal::GaveWay { to: to_position(to)? },
        Reason::OtherList(_) => Refusal::OtherList,
        Reason::Forgotten(_) => Refusal::Forgotten,
        Reason::SharedSuccessor(shared) => Refusal::SharedSuccessor {
            first: to_position(shared.first)?,
            second: to_position(shared.second)?,
            next: to_position(shared.next)?,
        },
        Reason::LeftOut(left_out) => {
            check(left_out.positions.len() <= MEMBERS_MAX, "positions")?;
            let positions = left_out.positions.into_iter().map(to_position);
            Refusal::LeftOut(positions.collect::<Checked<_>>()?)
        }
    })
}

fn to_lock(message: v1::Lock) -> IfKnown<tokenring::Message> {
    use tokenring::Body as Core;
    use v1::lock::Body;

    let Some(body) = message.body else { return Ok(None) };
    let body = match body {
        Body::Pass(v1::Pass { number, lock, token }) => Core::Pass {
            number,
            lock: to_lock_name(&lock)?,
            token: to_token(required(token, "token")?)?,
        },
        Body::PassAck(received) => Core::PassAck(to_received(received)?),
        Body::Request(request) => {
            let (lock, requester, number, hops) = to_request(&request)?;
            Core::Request { lock, requester, number, hops }
        }
        Body::Recorded(answer) => {
            Core::Recorded { lock: to_lock_name(&answer.lock)?, number: answer.number }
        }
        Body::Try(request) => {
            let (lock, requester, number, hops) = to_request(&request)?;
            Core::Try { lock, requester, number, hops }
        }
        Body::Busy(answer) => {
            Core::Busy { lock: to_lock_name(&answer.lock)?, number: answer.number }
        }
        Body::Recall(recall) => {
            Core::Recall { lock: to_lock_name(&recall.lock)?, fence: recall.fence }
        }
        Body::Returned(v1::Returned { lock, fence, slots }) => {
            Core::Returned { lock: to_lock_name(&lock)?, fence, slots: to_slots(&slots)? }
        }
        Body::Stamp(v1::Stamp { stamp, echo, answer }) => {
            Core::Stamp { stamp, echo, answer, shares: true }
        }
    };

    Ok(Some(tokenring::Message { view: message.view, body }))
}

fn to_token(token: v1::Token) -> Checked<tokenring::Token> {
    let v1::Token { sequence, hops, wanted, served, fresh, kind, taken } = token;
    check(wanted.len() == served.len(), "token")?;

    let wanted = to_vector(wanted)?;
    let served = to_vector(served)?;
    let kind = to_kind(kind.into())?;
    let taken = to_taken(&taken)?;
    Ok(tokenring::Token { sequence, hops, wanted, served, fresh, kind, taken })
}

/// Returns the lock, the requester, the number and the hops of a request.
fn to_request(request: &v1::LockRequest) -> Checked<(LockName, u16, u64, u16)> {
    let hops = u16::try_from(request.hops).map_err(|_| WireError::Field("number of hops"))?;
    let requester = to_position(request.requester)?;
    Ok((to_lock_name(&request.lock)?, requester, request.number, hops))
}

fn to_order(message: v1::Order, cache: &mut DecodeCache) -> IfKnown<Message> {
    use multicast::Body as Core;
    use v1::order::Body;

    let Some(body) = message.body else { return Ok(None) };
    let body = match body {
        Body::Data(data) => to_data(data, cache)?,
        Body::Block(block) => {
            return Ok(Some(Message::OrderBlock(to_order_block(message.view, block, cache)?)));
        }
        Body::Clock(v1::Clock { time, after, received, heeds }) => {
            Core::Clock { time, after, received: to_vector(received)?, heeds }
        }
        Body::Clocks(v1::Clocks { time, after, received }) => {
            Core::Clocks { time, after: to_vector(after)?, received: to_vector(received)? }
        }
        Body::Lead(v1::Lead { time, after }) => Core::Lead { time, after },
        // An empty range asks for the clock only.
        Body::Want(want) => Core::Want { from: want.from, to: want.to },
        Body::Fetch(v1::Fetch { sender, from, to }) => {
            Core::Fetch { sender: to_position(sender)?, from, to }
        }
        Body::Fetched(fetched) => to_fetched(fetched, cache)?,
        Body::Learn(from) => Core::Learn { from },
        Body::Lesson(chunk) => to_catch_up_chunk(chunk, cache)?,
        Body::Load(v1::Load { snapshot, offset }) => Core::Load { snapshot, offset },
        Body::Loaded(v1::Loaded { snapshot, position, size, offset, part: bytes }) => {
            Core::Loaded { snapshot, position, size, offset, bytes }
        }
    };

    Ok(Some(Message::Order(multicast::Message { view: message.view, body })))
}

fn to_data(data: v1::Data, cache: &mut DecodeCache) -> Checked<multicast::Body> {
    let v1::Data { sequence, time, index, count, payload, collects } = data;
    check(index < count, "fragment")?;

    let payload = cache.fragment(&payload, &payload, count);
    Ok(multicast::Body::Data { sequence, time, index, count, payload, collects })
}

fn to_fetched(fetched: v1::Fetched, cache: &mut DecodeCache) -> Checked<multicast::Body> {
    let v1::Data { sequence, time, index, count, payload, .. } = required(fetched.data, "message")?;
    check(index < count, "fragment")?;

    let sender = to_position(fetched.sender)?;
    let payload = cache.fragment(&payload, &payload, count);
    Ok(multicast::Body::Fetched { sender, sequence, time, index, count, payload })
}

fn to_catch_up_chunk(chunk: v1::Lesson, cache: &mut DecodeCache) -> Checked<multicast::Body> {
    let deliveries = chunk.deliveries.into_iter().map(|delivery| to_delivery(delivery, cache));
    let deliveries: Vec<_> = deliveries.collect();
    check(are_consecutive(&deliveries), "catch-up chunk")?;

    Ok(multicast::Body::Lesson { from: chunk.from, deliveries, position: chunk.position })
}

fn are_consecutive(deliveries: &[multicast::Delivery]) -> bool {
    deliveries.windows(2).all(|pair| pair[0].position.checked_add(1) == Some(pair[1].position))
}

fn to_delivery(delivery: v1::Delivery, cache: &mut DecodeCache) -> multicast::Delivery {
    let v1::Delivery { position, time, sender, incarnation, sequence, payload } = delivery;
    let sender = NodeId::from_raw(sender);
    let payload = cache.ordered(&payload);
    multicast::Delivery { position, time, sender, incarnation, sequence, payload }
}

fn to_gossip(message: v1::Gossip, cache: &mut DecodeCache) -> IfKnown<gossip::Message> {
    use gossip::Message as Core;
    use v1::gossip::Body;

    let Some(body) = message.body else { return Ok(None) };
    Ok(Some(match body {
        Body::Neighbor(v1::Neighbor { hash, answer }) => {
            Core::Neighbor { hash, answer, by_parts: true }
        }
        Body::Rumor(rumor) => return Ok(to_rumor(rumor, cache)?.map(Core::Rumor)),
        Body::Prune(_) => Core::Prune,
        Body::Graft(_) => Core::Graft,
        Body::Known(known) => {
            Core::Known { origin: to_origin(known.origin)?, sequence: known.sequence }
        }
        Body::Hash(hash) => Core::Hash(hash),
        Body::Digest(v1::Digest { have, answer }) => {
            Core::Digest { have: have.into_iter().map(to_have).collect::<Checked<_>>()?, answer }
        }
        Body::Difference(v1::Difference { have }) => {
            Core::Difference(have.into_iter().map(to_have).collect::<Checked<_>>()?)
        }
        Body::WantReceipt(have) => Core::WantReceipt(to_have(have)?),
        Body::Receipt(have) => Core::Receipt(to_have(have)?),
        Body::Want(ranges) => Core::Want { ranges: to_ranges(ranges)?, together: true },
        Body::Forgotten(ranges) => Core::Forgotten(to_ranges(ranges)?),
        Body::Delegated(delegated) => return to_delegated(delegated, cache),
        Body::Members(members) => Core::Members {
            level: to_level(members.level)?,
            members: members.members.into_iter().map(to_network_member).collect::<Checked<_>>()?,
        },
        Body::Table(v1::Table { hash, rumors, watch_me }) => {
            Core::Table { hash, rumors, whole: false, watch_me }
        }
        Body::Ping(ping) => {
            let (member, asker) = to_ping(&ping);
            Core::Ping { member, asker }
        }
        Body::Ack(ping) => {
            let (member, asker) = to_ping(&ping);
            Core::Ack { member, asker }
        }
        Body::Parts(parts) => to_parts(parts)?,
        Body::WhoHeard(v1::WhoHeard { inquiry, level }) => {
            Core::WhoHeard { inquiry: to_inquiry(inquiry)?, level: to_level(level)? }
        }
        Body::Rumors(rumors) => to_rumors(rumors, cache)?,
        Body::Hearers(v1::Hearers { inquiry, nodes }) => {
            let nodes = nodes.into_iter().map(NodeId::from_raw).collect();
            Core::Hearers { inquiry: to_inquiry(inquiry)?, nodes }
        }
    }))
}

fn to_delegated(delegated: v1::Delegated, cache: &mut DecodeCache) -> IfKnown<gossip::Message> {
    let level = to_level(delegated.level)?;
    let rumor = to_rumor(required(delegated.rumor, "rumor")?, cache)?;
    Ok(rumor.map(|rumor| gossip::Message::Delegated { level, rumor }))
}

/// Returns the member that is probed, and the node that asks about it.
fn to_ping(ping: &v1::Ping) -> (NodeId, NodeId) {
    (NodeId::from_raw(ping.member), NodeId::from_raw(ping.asker))
}

fn to_parts(parts: v1::Parts) -> Checked<gossip::Message> {
    let v1::Parts { hashes, answer, parts, rumors } = parts;
    check(parts.len() == hashes.len(), "number of parts")?;

    let what = if rumors { gossip::Compared::Rumors } else { gossip::Compared::Members };
    Ok(gossip::Message::Parts { what, parts: parts.into_iter().zip(hashes).collect(), answer })
}

fn to_inquiry(inquiry: Option<v1::Inquiry>) -> Checked<gossip::Inquiry> {
    let v1::Inquiry { origin, sequence, round, hops } = inquiry.unwrap_or_default();
    Ok(gossip::Inquiry { origin: to_origin(origin)?, sequence, round, hops })
}

fn to_rumor(rumor: v1::Rumor, cache: &mut DecodeCache) -> IfKnown<gossip::Rumor> {
    let Some(content) = rumor.content else { return Ok(None) };

    let origin = to_origin(rumor.origin)?;
    let topic = cache.topic(&rumor.topic, to_stamp(rumor.stamp)?)?;
    let content = to_content(content, topic, origin, cache)?;
    Ok(Some(gossip::Rumor { origin, sequence: rumor.sequence, hops: rumor.hops, content }))
}

fn to_content(
    content: v1::rumor::Content,
    topic: gossip::Topic,
    origin: gossip::Origin,
    cache: &mut DecodeCache,
) -> Checked<gossip::Content> {
    use gossip::Content as Core;
    use v1::rumor::Content;

    Ok(match content {
        Content::Record(name) => {
            let name = to_name(&name)?;
            check(name.id() == origin.node, "name of its origin")?;
            Core::Record { name }
        }
        Content::User(payload) => Core::User { topic, payload: cache.rumor(&payload) },
        Content::Block(v1::Block { ends, payload }) => {
            let (ends, rest) = ends.as_chunks();
            let ends = ends.iter().map(|end| u16::from_be_bytes(*end)).collect();
            let topic =
                gossip::Block::topic_with(&topic, ends, &payload).filter(|_| rest.is_empty());
            Core::User {
                topic: topic.ok_or(WireError::Field("block"))?,
                payload: cache.rumor(&payload),
            }
        }
        Content::Piece(v1::Piece { index, count, payload }) => {
            check(index < count, "fragment")?;
            // The core copies the chunks when it joins them.
            Core::Piece { index, count, topic, payload }
        }
    })
}

fn to_rumors(rumors: v1::Rumors, cache: &mut DecodeCache) -> Checked<gossip::Message> {
    let v1::Rumors { origin, first, hops, user, topics, stamps } = rumors;
    let is_optional_list = |len| len == 0 || len == user.len();
    let lengths_match = hops.len() == user.len()
        && is_optional_list(topics.len())
        && is_optional_list(stamps.len());
    check(lengths_match && !user.is_empty(), "list of rumors")?;
    check(first.checked_add(user.len() as u64).is_some(), "sequence")?;

    // The topics are left out if all rumors have the default topic.
    let topics = topics.iter().map(String::as_str).chain(iter::repeat(""));
    let mut stamps = stamps.into_iter();
    let mut published = Vec::with_capacity(user.len());
    for ((hops, topic), payload) in hops.into_iter().zip(topics).zip(&user) {
        let topic = cache.topic(topic, to_stamp(stamps.next())?)?;
        published.push((hops, topic, cache.rumor(payload)));
    }

    Ok(gossip::Message::Rumors { origin: to_origin(origin)?, first, said: published })
}

fn to_level(level: u32) -> Checked<u8> {
    u8::try_from(level).map_err(|_| WireError::Field("level"))
}

fn to_network_member(member: v1::NetworkMember) -> Checked<gossip::Member> {
    let state = match v1::MemberState::try_from(member.state) {
        Ok(v1::MemberState::Alive) => MemberState::Alive,
        Ok(v1::MemberState::Dead) => MemberState::Dead,
        Ok(v1::MemberState::Left) => MemberState::Left,
        Err(_) => return Err(WireError::Field("state")),
    };
    check(!member.address.is_empty(), "address")?;

    Ok(gossip::Member {
        name: to_name(&member.name)?,
        life: to_instance(&member.life)?,
        address: to_address(member.address)?,
        incarnation: member.incarnation,
        state,
        in_group: member.in_group,
    })
}

fn to_origin(origin: Option<v1::Origin>) -> Checked<gossip::Origin> {
    let origin = required(origin, "origin")?;
    Ok(gossip::Origin { node: NodeId::from_raw(origin.node), life: to_instance(&origin.life)? })
}

fn to_have(have: v1::Have) -> Checked<gossip::Have> {
    let (runs, rest) = have.beyond.as_chunks::<2>();
    check(rest.is_empty(), "list of runs")?;

    let mut gap = have.up_to;
    let mut beyond = Vec::with_capacity(runs.len());
    for &[first, last] in runs {
        // Runs are not adjacent: the rumor with the number `gap` is missing.
        check(first > gap && first <= last && last < u64::MAX, "run")?;
        beyond.push((first, last));
        gap = last + 1;
    }

    Ok(gossip::Have { origin: to_origin(have.origin)?, up_to: have.up_to, beyond })
}

fn to_ranges(ranges: v1::Ranges) -> Checked<Vec<gossip::Range>> {
    ranges.ranges.into_iter().map(to_range).collect()
}

fn to_range(range: v1::Range) -> Checked<gossip::Range> {
    check(range.first <= range.last, "range")?;
    Ok(gossip::Range { origin: to_origin(range.origin)?, first: range.first, last: range.last })
}
