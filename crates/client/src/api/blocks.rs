//! Takes blocks apart. A block has consecutive messages of one sender, which share all fields that they can.

use super::v1::{self, delivery::Kind};
use bytes::Bytes;
use std::{iter, mem::take};

/// Any rumor without sizes is a block of one.
impl v1::Rumor {
    /// The number of messages in the block.
    pub fn count(&self) -> usize {
        self.sizes.len() + 1
    }

    /// The sequence number and the payload of each message.
    pub fn lines(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let sizes = self.sizes.iter().map(|size| *size as usize).chain([usize::MAX]);
        let mut rest = &self.payload[..];

        sizes.enumerate().map(move |(index, size)| {
            let payload;
            (payload, rest) = rest.split_at(rest.len().min(size));
            (self.sequence.wrapping_add(index as u64), payload)
        })
    }

    /// Each message with all of its fields.
    pub fn into_messages(mut self) -> impl Iterator<Item = Self> {
        let mut sizes = take(&mut self.sizes).into_iter();
        let mut rest = Some(self);

        iter::from_fn(move || {
            let Some(size) = sizes.next() else { return rest.take() };
            let rest = rest.as_mut()?;

            let first = Self { payload: split(&mut rest.payload, size), ..rest.clone() };
            rest.sequence = rest.sequence.wrapping_add(1);
            Some(first)
        })
    }
}

impl v1::Delivery {
    /// Returns the messages of a block, or any other event. A newer agent may have events that this version skips.
    pub fn into_events(self) -> impl Iterator<Item = Kind> {
        let Self { kind: mut rest, sizes, times } = self;
        let mut steps = iter::zip(sizes, times);

        iter::from_fn(move || {
            let (Some(Kind::Message(next)), Some((size, time))) = (&mut rest, steps.next()) else {
                return rest.take();
            };

            let first = v1::Message { payload: split(&mut next.payload, size), ..next.clone() };
            next.position = next.position.wrapping_add(1);
            next.sequence = next.sequence.wrapping_add(1);
            next.time = time;
            Some(Kind::Message(first))
        })
    }
}

fn split(payloads: &mut Bytes, size: u32) -> Bytes {
    payloads.split_to(payloads.len().min(size as usize))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_fuzz::check;

    #[test]
    fn fuzz_any_sizes_keep_the_whole_payload() {
        check(1_000, |random| {
            let sizes = (0..random.below(5)).map(|_| random.pick(&[0, 1, 3, u32::MAX])).collect();
            let sequence = random.number();
            let block = v1::Rumor { sequence, sizes, payload: "abcdefg".into(), ..<_>::default() };

            let messages: Vec<_> = block.clone().into_messages().collect();
            assert_eq!(messages.len(), block.count());
            assert!(messages.iter().map(|it| (it.sequence, &it.payload[..])).eq(block.lines()));
            assert!(block.lines().flat_map(|(_, payload)| payload).eq(b"abcdefg"));
        });
    }
}
