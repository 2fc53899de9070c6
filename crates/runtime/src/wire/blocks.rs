//! Encodes blocks of ordered messages: one buffer, with the end of each message in it.

use super::{
    cache::DecodeCache,
    fields::{Checked, WireError, check},
    v1,
};
use roundelay_core::multicast::Block;

pub(super) fn from_order_block(block: &Block) -> v1::Order {
    let Block { view, sequence, time, collects, .. } = *block;

    let mut ends = Vec::with_capacity(2 * block.payloads().len());
    let mut end = 0;
    for payload in block.payloads() {
        end += payload.len() as u16;
        ends.extend(end.to_be_bytes());
    }

    let messages = v1::Block { ends: ends.into(), payload: block.payloads().concat().into() };
    let block = v1::DataBlock { sequence, time, collects, messages: Some(messages) };
    v1::Order { view, body: Some(v1::order::Body::Block(block)), labels: Vec::new() }
}

pub(super) fn to_order_block(
    view: u64,
    block: v1::DataBlock,
    cache: &mut DecodeCache,
) -> Checked<Block> {
    let v1::DataBlock { sequence, time, collects, messages } = block;
    let v1::Block { ends, payload } = messages.unwrap_or_default();
    let (ends, rest) = ends.as_chunks();
    check(rest.is_empty() && ends.len() <= Block::MESSAGES_MAX, "block")?;

    let buffer = cache.ordered(&payload);
    let mut payloads = Vec::with_capacity(ends.len());
    let mut start = 0;
    for end in ends.iter().map(|end| usize::from(u16::from_be_bytes(*end))) {
        check((start..=buffer.len()).contains(&end), "block")?;
        payloads.push(buffer.slice(start..end));
        start = end;
    }

    check(start == buffer.len(), "block")?;
    Block::new(view, sequence, time, collects, payloads).ok_or(WireError::Field("block"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(ends: &[u8]) -> Checked<Block> {
        let messages = Some(v1::Block { ends: ends.to_vec().into(), payload: "abc".into() });
        to_order_block(1, v1::DataBlock { messages, ..<_>::default() }, &mut DecodeCache::default())
    }

    #[test]
    fn ends_have_to_fit_the_payload() {
        assert_eq!(decode(&[0, 1, 0, 1, 0, 3]).unwrap().payloads(), ["a", "", "bc"]);

        let too_many = [0, 3].repeat(Block::MESSAGES_MAX + 1);
        for ends in [&[][..], &[0, 2], &[0, 4], &[0, 3, 0], &[0, 2, 0, 1, 0, 3], &too_many] {
            assert!(decode(ends).is_err(), "{ends:?}");
        }
    }
}
