//! A fast path for the most frequent messages. It encodes and decodes the same protobuf as the generated code,
//! without its intermediate structures. These took a fifth of all instructions of a lock hand-over.
//!
//! Anything unusual is left to the generated code: large messages, unknown fields and repeated fields. The
//! tests compare both.

use super::{
    cache::DecodeCache,
    fields::{from_kind, to_kind, to_position},
    labels::{from_label, is_known, to_label},
    v1,
    values::{from_stamp, to_stamp},
};
use crate::label::Label;
use bytes::{Buf as _, Bytes, BytesMut};
use prost::Message as _;
use roundelay_core::{
    InstanceId, NodeId, gossip, multicast,
    stack::Message,
    tokenring::{self, LockName, Token},
    view::MEMBERS_MAX,
};

/// The maximum size of a message without its payload, in bytes.
const HEADER_BYTES: usize = 768;
/// The maximum length of each of two per-member lists, so that both fit into the header, along with
/// the name of a lock.
const TWO_LISTS_MAX: usize = 16;

const VARINT: u32 = 0;
const FIXED64: u32 = 1;
const BYTES: u32 = 2;

// The field numbers of `roundelay.proto` that select the kind of a message.
const MESSAGE_LOCK: u32 = 3;
const MESSAGE_ORDER: u32 = 4;
const MESSAGE_GOSSIP: u32 = 5;
const LOCK_PASS: u32 = 2;
const LOCK_REQUEST: u32 = 4;
const ORDER_DATA: u32 = 2;
const ORDER_CLOCK: u32 = 3;
const ORDER_CLOCKS: u32 = 13;
const ORDER_LABELS: u32 = 14;
const GOSSIP_RUMOR: u32 = 2;
const GOSSIP_DELEGATED: u32 = 10;

/// Appends a message to a frame. Returns false if the fast path does not support the message.
pub(super) fn encode(message: &Message, labels: &[Label], frame: &mut BytesMut) -> bool {
    let mut header = Header { bytes: [0; HEADER_BYTES], len: 0, tail: 0 };
    let payload = match message {
        Message::Order(message) => header.order(message, labels),
        Message::Lock(message) => header.lock(message),
        Message::Gossip(message) if message.block().is_some() => None,
        Message::Gossip(gossip::Message::Rumor(rumor)) => header.rumor(rumor, None),
        Message::Gossip(gossip::Message::Delegated { level, rumor }) => {
            header.rumor(rumor, Some(*level))
        }
        _ => None,
    };
    let Some(payload) = payload else { return false };

    let (before, behind) = header.bytes[..header.len].split_at(header.len - header.tail);
    frame.extend_from_slice(before);
    frame.extend_from_slice(payload);
    frame.extend_from_slice(behind);
    true
}

/// Removes the first message of a frame, if the frame begins with one.
pub(super) fn first(frame: &mut Bytes) -> Option<Bytes> {
    let mut fields = Fields { rest: frame };
    let (1, message) = fields.bytes()? else { return None };

    let len = message.len();
    let end = frame.len() - fields.rest.len();
    let mut message = frame.split_to(end);
    message.advance(end - len);
    Some(message)
}

/// Decodes an entry of a frame, and its label. Returns `None` if the fast path does not support it.
pub(super) fn decode(whole: &Bytes, cache: &mut DecodeCache) -> Option<(Message, Option<Label>)> {
    let mut fields = Fields { rest: whole };
    let (number, body) = fields.bytes()?;
    if !fields.rest.is_empty() {
        return None;
    }

    match number {
        MESSAGE_ORDER => order_message(body, whole, cache),
        MESSAGE_LOCK => Some((Message::Lock(lock_message(body, cache)?), None)),
        MESSAGE_GOSSIP => Some((Message::Gossip(gossip_message(body, cache)?), None)),
        _ => None,
    }
}

fn order_message(
    bytes: &[u8],
    whole: &Bytes,
    cache: &mut DecodeCache,
) -> Option<(Message, Option<Label>)> {
    let mut fields = Fields { rest: bytes };
    let view = fields.number(1)?;
    let (kind, body) = fields.bytes()?;
    let label = match fields.last(ORDER_LABELS)? {
        [] => None,
        label => Some(to_label(&v1::Label::decode(label).ok().filter(is_known)?).ok()?),
    };

    let body = match kind {
        ORDER_DATA => data(body, whole, cache)?,
        ORDER_CLOCK => clock(body)?,
        ORDER_CLOCKS => clocks(body)?,
        _ => return None,
    };

    Some((Message::Order(multicast::Message { view, body }), label))
}

fn lock_message(bytes: &[u8], cache: &mut DecodeCache) -> Option<tokenring::Message> {
    let mut fields = Fields { rest: bytes };
    let view = fields.number(1)?;
    let (kind, body) = fields.bytes()?;
    let body = match kind {
        LOCK_PASS => pass(body, cache)?,
        LOCK_REQUEST => request(body, cache)?,
        _ => return None,
    };

    fields.rest.is_empty().then_some(tokenring::Message { view, body })
}

fn gossip_message(bytes: &[u8], cache: &mut DecodeCache) -> Option<gossip::Message> {
    let mut fields = Fields { rest: bytes };
    let (kind, body) = fields.bytes()?;
    let message = match kind {
        GOSSIP_RUMOR => gossip::Message::Rumor(rumor(body, cache)?),
        GOSSIP_DELEGATED => delegated(body, cache)?,
        _ => return None,
    };

    fields.rest.is_empty().then_some(message)
}

fn data(bytes: &[u8], whole: &Bytes, cache: &mut DecodeCache) -> Option<multicast::Body> {
    let mut fields = Fields { rest: bytes };
    let sequence = fields.number(1)?;
    let time = fields.number(2)?;
    let index = u32::try_from(fields.number(3)?).ok()?;
    let count = u32::try_from(fields.number(4)?).ok()?;
    let payload = fields.optional(5)?;
    let collects = fields.flag(6)?;

    if !fields.rest.is_empty() || index >= count {
        return None;
    }

    let payload = cache.fragment(whole, payload, count);
    Some(multicast::Body::Data { sequence, time, index, count, payload, collects })
}

fn clock(bytes: &[u8]) -> Option<multicast::Body> {
    let mut fields = Fields { rest: bytes };
    let time = fields.number(1)?;
    let after = fields.number(2)?;
    let received = fields.packed(3)?;
    let accepts = fields.flag(4)?;

    let clock = multicast::Body::Clock { time, after, received, heeds: accepts };
    fields.rest.is_empty().then_some(clock)
}

fn clocks(bytes: &[u8]) -> Option<multicast::Body> {
    let mut fields = Fields { rest: bytes };
    let time = fields.number(1)?;
    let after = fields.packed(2)?;
    let received = fields.packed(3)?;

    fields.rest.is_empty().then_some(multicast::Body::Clocks { time, after, received })
}

fn pass(bytes: &[u8], cache: &mut DecodeCache) -> Option<tokenring::Body> {
    let mut fields = Fields { rest: bytes };
    let number = fields.number(1)?;
    let (2, lock) = fields.bytes()? else { return None };
    // Without a token, the message is not valid.
    let (3, token) = fields.bytes()? else { return None };

    let mut inner = Fields { rest: token };
    let sequence = inner.number(1)?;
    let hops = inner.number(2)?;
    let wanted = inner.packed(3)?;
    let served = inner.packed(4)?;
    let fresh = inner.flag(5)?;
    let kind = to_kind(inner.number(6)?).ok()?;

    // The generated code decodes permits.
    if !fields.rest.is_empty() || !inner.rest.is_empty() || wanted.len() != served.len() {
        return None;
    }

    let lock = cache.lock_name(std::str::from_utf8(lock).ok()?).ok()?;
    let token = Token { sequence, hops, wanted, served, fresh, kind, taken: Vec::new() };
    Some(tokenring::Body::Pass { number, lock, token })
}

fn request(bytes: &[u8], cache: &mut DecodeCache) -> Option<tokenring::Body> {
    let mut fields = Fields { rest: bytes };
    let (1, lock) = fields.bytes()? else { return None };
    let requester = fields.number(2)?;
    let number = fields.number(3)?;
    let hops = u16::try_from(fields.number(4)?).ok()?;

    if !fields.rest.is_empty() {
        return None;
    }

    let lock = cache.lock_name(std::str::from_utf8(lock).ok()?).ok()?;
    let requester = to_position(u32::try_from(requester).ok()?).ok()?;
    Some(tokenring::Body::Request { lock, requester, number, hops })
}

fn rumor(bytes: &[u8], cache: &mut DecodeCache) -> Option<gossip::Rumor> {
    let mut fields = Fields { rest: bytes };
    let (1, encoded_origin) = fields.bytes()? else { return None };
    let sequence = fields.number(2)?;
    let hops = fields.number(3)?;

    // Without a payload, the rumor has another kind of content.
    let (5, payload) = fields.bytes()? else { return None };
    let text = std::str::from_utf8(fields.optional(6)?).ok()?;
    let stamp = to_stamp(Some(v1::Stamped::decode(fields.last(8)?).ok()?)).ok()?;
    let topic = cache.topic(text, stamp).ok()?;
    let content = gossip::Content::User { topic, payload: cache.rumor(payload) };

    let origin = origin(encoded_origin)?;
    Some(gossip::Rumor { origin, sequence, hops: u32::try_from(hops).ok()?, content })
}

fn origin(bytes: &[u8]) -> Option<gossip::Origin> {
    let mut fields = Fields { rest: bytes };
    let node = NodeId::from_raw(fields.fixed64(1)?);
    let instance = InstanceId(u128::from_be_bytes(fields.last(2)?.try_into().ok()?));
    Some(gossip::Origin { node, life: instance })
}

fn delegated(bytes: &[u8], cache: &mut DecodeCache) -> Option<gossip::Message> {
    let mut fields = Fields { rest: bytes };
    let level = u8::try_from(fields.number(1)?).ok()?;
    let rumor = rumor(fields.last(2)?, cache)?;
    Some(gossip::Message::Delegated { level, rumor })
}

const fn key(number: u32, kind: u32) -> u8 {
    (number << 3 | kind) as u8
}

/// The size of a varint, which has seven bits per byte.
const fn varint_len(value: u64) -> usize {
    (70 - (value | 1).leading_zeros() as usize) / 7
}

/// The size of a number field. Zeros are omitted.
const fn number_len(value: u64) -> usize {
    if value == 0 { 0 } else { 1 + varint_len(value) }
}

fn numbers_len(values: &[u64]) -> usize {
    values.iter().map(|value| number_len(*value)).sum()
}

/// The size of a field with this number of bytes. Empty fields are omitted.
const fn bytes_len(len: usize) -> usize {
    if len == 0 { 0 } else { 1 + varint_len(len as u64) + len }
}

fn packed_len(values: &[u64]) -> usize {
    bytes_len(values.iter().map(|value| varint_len(*value)).sum())
}

/// The encoded message without its payload. Writers make sure that it fits.
struct Header {
    bytes: [u8; HEADER_BYTES],
    len: usize,
    /// How many of these bytes follow the payload.
    tail: usize,
}

impl Header {
    fn order<'a>(&mut self, message: &'a multicast::Message, labels: &[Label]) -> Option<&'a [u8]> {
        let label = match (labels, &message.body) {
            ([], _) => None,
            ([label], multicast::Body::Data { .. }) => Some(from_label(label)),
            _ => return None,
        };

        match &message.body {
            multicast::Body::Data { sequence, time, index, count, payload, collects } => {
                let fields = [*sequence, *time, u64::from(*index), u64::from(*count)];
                let collects = u64::from(*collects);
                let data = numbers_len(&fields) + bytes_len(payload.len()) + number_len(collects);
                self.tail = label.as_ref().map_or(0, |label| bytes_len(label.encoded_len()));

                self.open(MESSAGE_ORDER, message.view, ORDER_DATA, data);
                self.numbers(&fields);
                self.key_len(5, payload.len());

                self.tail += number_len(collects);
                self.number(6, collects);
                if let Some(label) = &label {
                    self.message(ORDER_LABELS, label);
                }
                Some(payload)
            }
            multicast::Body::Clock { time, after, received, heeds }
                if received.len() <= MEMBERS_MAX =>
            {
                let fields = [*time, *after];
                let accepts = u64::from(*heeds);
                let clock = numbers_len(&fields) + packed_len(received) + number_len(accepts);

                self.open(MESSAGE_ORDER, message.view, ORDER_CLOCK, clock);
                self.numbers(&fields);
                self.packed(3, received);
                self.number(4, accepts);
                Some(&[])
            }
            multicast::Body::Clocks { time, after, received }
                if after.len().max(received.len()) <= TWO_LISTS_MAX =>
            {
                let clocks = number_len(*time) + packed_len(after) + packed_len(received);

                self.open(MESSAGE_ORDER, message.view, ORDER_CLOCKS, clocks);
                self.number(1, *time);
                self.packed(2, after);
                self.packed(3, received);
                Some(&[])
            }
            _ => None,
        }
    }

    fn lock(&mut self, message: &tokenring::Message) -> Option<&'static [u8]> {
        match &message.body {
            tokenring::Body::Pass { number, lock, token } => {
                self.pass(message.view, *number, lock, token)
            }
            tokenring::Body::Request { lock, requester, number, hops } => {
                let fields = [u64::from(*requester), *number, u64::from(*hops)];
                let request = bytes_len(lock.as_str().len()) + numbers_len(&fields);

                self.open(MESSAGE_LOCK, message.view, LOCK_REQUEST, request);
                self.text(1, lock.as_str());
                for (number, value) in (2..).zip(fields) {
                    self.number(number, value);
                }
                Some(&[])
            }
            _ => None,
        }
    }

    fn pass(
        &mut self,
        view: u64,
        number: u64,
        lock: &LockName,
        token: &Token,
    ) -> Option<&'static [u8]> {
        let Token { sequence, hops, wanted, served, fresh, kind, taken } = token;
        if wanted.len().max(served.len()) > TWO_LISTS_MAX || !taken.is_empty() {
            return None;
        }

        let fields = [*sequence, *hops];
        let fresh = u64::from(*fresh);
        let kind = u64::from(from_kind(*kind));
        let vectors = packed_len(wanted) + packed_len(served);
        let inner = numbers_len(&fields) + vectors + number_len(fresh) + number_len(kind);
        // The token is present even if all of its fields are omitted.
        let token = 1 + varint_len(inner as u64) + inner;
        let pass = number_len(number) + bytes_len(lock.as_str().len()) + token;

        self.open(MESSAGE_LOCK, view, LOCK_PASS, pass);
        self.number(1, number);
        self.text(2, lock.as_str());

        self.byte(key(3, BYTES));
        self.varint(inner as u64);
        self.numbers(&fields);
        self.packed(3, wanted);
        self.packed(4, served);
        self.number(5, fresh);
        self.number(6, kind);
        Some(&[])
    }

    /// Encodes a rumor. `level` is for joined networks, where the receiver passes the rumor on.
    fn rumor<'a>(&mut self, rumor: &'a gossip::Rumor, level: Option<u8>) -> Option<&'a [u8]> {
        let gossip::Content::User { topic, payload } = &rumor.content else { return None };
        let stamp = from_stamp(topic).unwrap_or_default();
        let topic = if topic.is_default() { "" } else { topic.as_str() };
        let sequence = rumor.sequence;
        let hops = u64::from(rumor.hops);

        // The origin has a key with 8 bytes of node id, and a field with 16 bytes of instance id.
        let origin = 1 + 8 + bytes_len(16);
        // The payload is present even if it is empty, because it determines the kind of content.
        let content = 1 + varint_len(payload.len() as u64) + payload.len();
        let numbers = number_len(sequence) + number_len(hops);
        let tail = bytes_len(topic.len()) + bytes_len(stamp.encoded_len());
        let rumor_len = bytes_len(origin) + numbers + content + tail;

        let (kind, body) = match level {
            None => (GOSSIP_RUMOR, rumor_len),
            Some(level) => (GOSSIP_DELEGATED, number_len(level.into()) + bytes_len(rumor_len)),
        };

        self.key_len(1, bytes_len(bytes_len(body)));
        self.key_len(MESSAGE_GOSSIP, bytes_len(body));
        self.key_len(kind, body);
        if let Some(level) = level {
            self.number(1, level.into());
            self.key_len(2, rumor_len);
        }

        self.key_len(1, origin);
        self.byte(key(1, FIXED64));
        self.slice(&rumor.origin.node.raw().to_le_bytes());
        self.key_len(2, 16);
        self.slice(&rumor.origin.life.0.to_be_bytes());

        self.number(2, sequence);
        self.number(3, hops);
        self.byte(key(5, BYTES));
        self.varint(payload.len() as u64);

        self.tail = tail;
        self.text(6, topic);
        self.message(8, &stamp);
        Some(payload)
    }

    /// Writes everything before the body of a lock or order message, which has `body` bytes. The tail follows the body.
    fn open(&mut self, protocol: u32, view: u64, kind: u32, body: usize) {
        // The body is present even if it is empty, because it determines the kind of message.
        let inner = number_len(view) + 1 + varint_len(body as u64) + body + self.tail;

        self.key_len(1, 1 + varint_len(inner as u64) + inner);
        self.key_len(protocol, inner);
        self.number(1, view);
        self.byte(key(kind, BYTES));
        self.varint(body as u64);
    }

    fn byte(&mut self, byte: u8) {
        self.bytes[self.len] = byte;
        self.len += 1;
    }

    fn slice(&mut self, bytes: &[u8]) {
        self.bytes[self.len..self.len + bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len();
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.byte(value as u8 | 0x80);
            value >>= 7;
        }
        self.byte(value as u8);
    }

    fn number(&mut self, number: u32, value: u64) {
        if value != 0 {
            self.byte(key(number, VARINT));
            self.varint(value);
        }
    }

    /// Writes fields 1, 2 and so on.
    fn numbers(&mut self, values: &[u64]) {
        for (number, value) in (1..).zip(values) {
            self.number(number, *value);
        }
    }

    /// Writes the key and the length of a byte field. Empty fields are omitted.
    fn key_len(&mut self, number: u32, len: usize) {
        if len > 0 {
            self.byte(key(number, BYTES));
            self.varint(len as u64);
        }
    }

    fn text(&mut self, number: u32, text: &str) {
        self.key_len(number, text.len());
        self.slice(text.as_bytes());
    }

    /// Writes a small message of the generated code. An empty one is omitted.
    fn message(&mut self, number: u32, message: &impl prost::Message) {
        let len = message.encoded_len();
        self.key_len(number, len);

        let mut rest = &mut self.bytes[self.len..];
        message.encode_raw(&mut rest);
        self.len += len;
    }

    fn packed(&mut self, number: u32, values: &[u64]) {
        self.key_len(number, values.iter().map(|value| varint_len(*value)).sum());
        for value in values {
            self.varint(*value);
        }
    }
}

/// Reads the fields of a message in ascending order. `None` means that the fast path does not support the message.
struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for (index, byte) in self.rest.iter().take(9).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.rest = &self.rest[index + 1..];
                return Some(value);
            }
        }

        // Numbers of ten bytes are valid, but no node sends them.
        None
    }

    /// Reads a number, which is zero if it is omitted.
    fn number(&mut self, number: u32) -> Option<u64> {
        if self.rest.first() == Some(&key(number, VARINT)) {
            self.rest = &self.rest[1..];
            return self.varint();
        }
        Some(0)
    }

    /// Reads a flag, which is false if it is omitted.
    fn flag(&mut self, number: u32) -> Option<bool> {
        match self.number(number)? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    fn fixed64(&mut self, number: u32) -> Option<u64> {
        let (first, rest) = self.rest.split_first()?;
        let (value, rest) = rest.split_first_chunk()?;
        self.rest = rest;

        if *first != key(number, FIXED64) {
            return None;
        }
        Some(u64::from_le_bytes(*value))
    }

    /// Reads any byte field, with its number.
    fn bytes(&mut self) -> Option<(u32, &'a [u8])> {
        let (first, rest) = self.rest.split_first()?;
        if *first & 0x87 != key(0, BYTES) {
            return None;
        }

        self.rest = rest;
        let len = usize::try_from(self.varint()?).ok()?;
        let (bytes, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some((u32::from(*first >> 3), bytes))
    }

    /// Reads the last field, which is empty if it is omitted.
    fn last(&mut self, number: u32) -> Option<&'a [u8]> {
        let bytes = self.optional(number)?;
        self.rest.is_empty().then_some(bytes)
    }

    /// Reads a byte field, which is empty if it is omitted.
    fn optional(&mut self, number: u32) -> Option<&'a [u8]> {
        if self.rest.first() == Some(&key(number, BYTES)) {
            return Some(self.bytes()?.1);
        }
        Some(&[])
    }

    /// Reads a list with a number per member, which is empty if it is omitted.
    fn packed(&mut self, number: u32) -> Option<Vec<u64>> {
        let mut packed = Fields { rest: self.optional(number)? };
        let mut values = Vec::with_capacity(packed.rest.len().min(MEMBERS_MAX));
        while !packed.rest.is_empty() {
            if values.len() == MEMBERS_MAX {
                return None;
            }
            values.push(packed.varint()?);
        }

        Some(values)
    }
}
