//! The positions of blocks. Memory, disk and members all answer a read with consecutive blocks, or with one gap.

use roundelay_client::api::v1::{self, delivery::Kind};
use std::ops::Range;

/// Returns the positions of a block.
pub(super) fn span(block: &v1::Delivery) -> Range<u64> {
    let Some((first, last)) = block.kind.as_ref().map(Kind::positions) else { return 0..0 };
    let further = block.sizes.len().min(block.times.len()) as u64;
    first..last.saturating_add(further + 1)
}

/// Returns the position after the last block.
pub(super) fn end(blocks: &[v1::Delivery]) -> u64 {
    blocks.last().map_or(0, |last| span(last).end)
}

/// Returns the answer of a source that lacks these positions.
pub(super) fn gap(positions: Range<u64>) -> Vec<v1::Delivery> {
    let missed = v1::Missed { from: positions.start, to: positions.end - 1, repeats: 0 };
    vec![v1::Delivery { kind: Some(Kind::Missed(missed)), ..<_>::default() }]
}

pub(super) fn is_gap(blocks: &[v1::Delivery]) -> bool {
    matches!(blocks, [v1::Delivery { kind: Some(Kind::Missed(missed)), .. }] if missed.repeats == 0)
}

pub(super) fn begins_with_loss(blocks: &[v1::Delivery]) -> bool {
    matches!(blocks, [v1::Delivery { kind: Some(Kind::Loss(_)), .. }, ..])
}

/// Returns the part of a block that has these positions, if there is one.
pub(super) fn clip(mut block: v1::Delivery, positions: &Range<u64>) -> Option<v1::Delivery> {
    let whole = span(&block);
    let part = whole.start.max(positions.start)..whole.end.min(positions.end);
    if part.is_empty() {
        return None;
    }
    if part == whole {
        return Some(block);
    }

    let v1::Delivery { kind, sizes, times } = &mut block;
    match kind.as_mut()? {
        Kind::Missed(missed) => (missed.from, missed.to) = (part.start, part.end - 1),
        Kind::Loss(loss) => (loss.after, loss.to) = (part.start - 1, part.end - 1),
        Kind::Message(first) => {
            let begin = (part.start - whole.start) as usize;
            let end = (part.end - whole.start) as usize;
            let length = first.payload.len();
            let offset = |index| match sizes.get(..index) {
                Some(before) => before.iter().map(|it| *it as usize).sum::<usize>().min(length),
                None => length,
            };

            first.payload = first.payload.slice(offset(begin)..offset(end));
            first.position = part.start;
            first.sequence = first.sequence.wrapping_add(begin as u64);
            first.time = begin.checked_sub(1).map_or(first.time, |index| times[index]);
            *sizes = sizes[begin..end - 1].to_vec();
            *times = times[begin..end - 1].to_vec();
        }
    }
    Some(block)
}

/// Returns the parts of these blocks that have these positions.
pub(super) fn clip_all(
    blocks: Vec<v1::Delivery>,
    positions: Range<u64>,
) -> impl Iterator<Item = v1::Delivery> {
    blocks.into_iter().filter_map(move |block| clip(block, &positions))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_block_has_its_messages() {
        let payload = "abbdddd".into();
        let first = v1::Message { position: 5, time: 10, sequence: 2, payload, ..<_>::default() };
        let block = v1::Delivery {
            kind: Some(Kind::Message(first)),
            sizes: vec![1, 2, 0],
            times: vec![11, 13, 17],
        };
        assert_eq!(span(&block), 5..9);

        for start in 4..10 {
            for end in start..11 {
                let all = block.clone().into_events();
                let expected = all.filter(|it| (start..end).contains(&it.positions().0));

                let part = clip(block.clone(), &(start..end));
                assert!(part.into_iter().flat_map(v1::Delivery::into_events).eq(expected));
            }
        }
    }
}
