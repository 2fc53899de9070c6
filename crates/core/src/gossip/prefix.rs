//! Prefix delegation: a broadcast tree for each origin that follows from the ids of the members.
//!
//! An id is read as digits of two bits. A node that receives a rumor at *level l* serves all
//! members that share its first l digits. They form four blocks, one per value of the next digit.
//! The node gives the rumor to one member of each other block, which serves that block, and
//! continues with its own block. The blocks do not overlap, so with equal member tables, each
//! member gets one copy. Where latency is high, the first two digits count as one, which saves one
//! link on the way.

use crate::id::NodeId;
use alloc::{collections::BTreeSet, vec::Vec};
use core::{
    ops::{
        Bound::{Excluded, Included, Unbounded},
        RangeInclusive,
    },
    time::Duration,
};

/// The number of digits of an id. A rumor of this level is not forwarded.
pub(super) const LEVELS: u8 = 32;

/// The bounds of the fan-out: in a block with at most this many members, a node serves each one
/// itself. A larger fan-out needs more links per node, and shortens the paths.
pub(super) const WIDTH_MIN: usize = 8;
pub(super) const WIDTH_MAX: usize = 32;

/// About how long a node takes to send a message over one more link.
const SEND_TIME: Duration = Duration::from_micros(30);

/// The fan-out for this latency: as many members as a node can send to before the first could help
/// (latency L over gap g of `LogP`, Culler et al. 1993). It changes by factors of two.
pub(super) fn width(latency: Duration, before: usize) -> usize {
    let served = (latency.as_nanos() / SEND_TIME.as_nanos()) as usize;

    let mut width = before;
    while width < WIDTH_MAX && served >= 2 * width {
        width *= 2;
    }
    while width > WIDTH_MIN && served < width / 2 {
        width /= 2;
    }
    width
}

/// The members that get a rumor of this level from `me`, with their levels, largest blocks first.
///
/// Only the `linked` members, which are sorted, can be given anything. If a member of the node's
/// smallest block is `lost` to this node only, another member of that block relays the rumor. A
/// block is served in parts only if the node has a link into each part.
pub(super) fn delegates(
    members: &BTreeSet<NodeId>,
    me: NodeId,
    level: u8,
    linked: &[NodeId],
    lost: impl Fn(NodeId) -> bool,
    width: usize,
) -> Vec<(u8, Vec<NodeId>)> {
    let mut found = Vec::new();

    for level in level..LEVELS {
        let own = block(me, level);
        if is_small(members, &own, width) {
            let others = linked.iter().copied().filter(|id| *id != me && own.contains(id));
            let mut others: Vec<NodeId> = others.collect();

            // Just after the fan-out has grown, links are missing, so the fingers still serve.
            let is_narrow = is_small(members, &own, WIDTH_MIN);
            if is_narrow || others.len() + 1 == members.range(own.clone()).count() {
                let missed = members.range(own).find(|id| lost(**id));
                if let Some(relay) = missed.and_then(|id| stand_in(&others, *id, level)) {
                    others.retain(|id| *id != relay);
                    found.push((level, alloc::vec![relay]));
                }
                found.push((LEVELS, others));
                break;
            }
        }

        let mut whole = Vec::new();
        let mut parts = Vec::new();
        for place in elsewhere(me, level, level + 1) {
            let fingers = fingers_in_parts(members, place, level + 1, linked, width);
            if !fingers.is_empty() && fingers.iter().all(Option::is_some) {
                parts.extend(fingers.into_iter().flatten());
            } else {
                whole.extend(stand_in(linked, place, level + 1));
            }
        }

        found.push((level + 1, whole));
        found.push((level + 2, parts));
    }

    found
}

/// The `linked` member for each part of a block, if the block is served in parts. The block shares
/// this many digits with `place`. Empty parts are left out.
fn fingers_in_parts(
    members: &BTreeSet<NodeId>,
    place: NodeId,
    level: u8,
    linked: &[NodeId],
    width: usize,
) -> Vec<Option<NodeId>> {
    let depth = depth(members, place, level, width);
    if depth == level {
        return Vec::new();
    }

    let places = parts(place, level, depth);
    let places = places.filter(|place| members.range(block(*place, depth)).next().is_some());
    places.map(|place| stand_in(linked, place, depth)).collect()
}

/// The `linked` member that serves a block in place of `gone`: the nearest other one. The ids in
/// the block share this many digits with `gone`.
pub(super) fn stand_in(linked: &[NodeId], gone: NodeId, level: u8) -> Option<NodeId> {
    let block = block(gone, level);
    let at = linked.partition_point(|id| *id < gone);
    let above = linked[at..].iter().find(|id| **id != gone);

    let ends = above.into_iter().chain(linked[..at].last()).filter(|id| block.contains(id));
    ends.copied().min_by_key(|id| id.raw().abs_diff(gone.raw()))
}

/// The members that `me` needs links to: its `usable` fingers, the members whose finger it is, the
/// members of its smallest block, and its neighbours on the ring of ids. The ring keeps the network
/// connected if the fingers fail. With equal member tables, both ends want the same links.
pub(super) fn links(
    members: &BTreeSet<NodeId>,
    me: NodeId,
    usable: impl Fn(NodeId) -> bool,
    width: usize,
) -> BTreeSet<NodeId> {
    let next = members.range((Excluded(me), Unbounded)).next().or(members.first());
    let last = members.range(..me).next_back().or(members.last());
    let mut links: BTreeSet<NodeId> = next.into_iter().chain(last).copied().collect();

    for level in 0..LEVELS {
        let own = block(me, level);
        if is_small(members, &own, width) {
            links.extend(members.range(own));
            break;
        }

        // The fingers of this node.
        for place in elsewhere(me, level, level + 1) {
            let depth = depth(members, place, level + 1, width);
            let places = parts(place, level + 1, depth);
            links.extend(places.filter_map(|place| finger(members, place, depth, &usable)));
        }

        // The members whose finger it is.
        let depth = depth(members, me, level + 1, width);
        let (first, last) = nearest_to(members, me, depth).into_inner();
        let places = elsewhere(first, level, depth).zip(elsewhere(last, level, depth));
        // The limit matters only while most of the table is missing.
        let nearest = |(first, last)| members.range(first..=last).take(WIDTH_MAX);
        links.extend(places.flat_map(nearest));
    }

    links.remove(&me);
    links
}

/// The length of the prefix per finger in the block that shares `level` digits with `place`. With
/// high latency, a large first-level block gets a finger in each of its parts.
fn depth(members: &BTreeSet<NodeId>, place: NodeId, level: u8, width: usize) -> u8 {
    let is_first = level == 1 && width == WIDTH_MAX;
    level + u8::from(is_first && !is_small(members, &block(place, level), width))
}

/// The usable member nearest to `place` in the block that shares this many digits with it. `place`
/// is where the node itself would be in that block. This makes most fingers mutual, and a member
/// that comes or goes changes few of them.
fn finger(
    members: &BTreeSet<NodeId>,
    place: NodeId,
    level: u8,
    usable: impl Fn(NodeId) -> bool,
) -> Option<NodeId> {
    let (first, last) = block(place, level).into_inner();
    let mut above = members.range(place..=last).peekable();
    let mut below = members.range(first..place).rev().peekable();

    loop {
        let distance = |id: Option<&&NodeId>| id.map(|id| id.raw().abs_diff(place.raw()));
        let next = match (distance(above.peek()), distance(below.peek())) {
            (Some(up), Some(down)) if down < up => below.next(),
            (Some(_), _) => above.next(),
            (None, _) => below.next(),
        }?;

        if usable(*next) {
            return Some(*next);
        }
    }
}

/// All places in the block of `level` digits that have `me` as their nearest member. They show
/// which nodes have it as a finger.
fn nearest_to(members: &BTreeSet<NodeId>, me: NodeId, level: u8) -> RangeInclusive<NodeId> {
    let (first, last) = block(me, level).into_inner();
    let below = members.range(first..me).next_back();
    let above = members.range((Excluded(me), Included(last))).next();

    // Of two members at the same distance, the upper one is the finger.
    let first = below.map_or(first.raw(), |id| id.raw() + (me.raw() - id.raw()).div_ceil(2));
    let last = above.map_or(last.raw(), |id| me.raw() + (id.raw() - me.raw() - 1) / 2);
    NodeId::from_raw(first)..=NodeId::from_raw(last)
}

/// All ids that share their first `level` digits with `id`.
fn block(id: NodeId, level: u8) -> RangeInclusive<NodeId> {
    let rest = u64::MAX.checked_shr(2 * u32::from(level)).unwrap_or(0);
    NodeId::from_raw(id.raw() & !rest)..=NodeId::from_raw(id.raw() | rest)
}

fn is_small(members: &BTreeSet<NodeId>, block: &RangeInclusive<NodeId>, width: usize) -> bool {
    members.range(block.clone()).nth(width).is_none()
}

/// The result of [`parts`], without the places that share more than `level` digits with `id`.
fn elsewhere(id: NodeId, level: u8, depth: u8) -> impl Iterator<Item = NodeId> {
    let own = block(id, level + 1);
    parts(id, level, depth).filter(move |place| !own.contains(place))
}

/// All variants of `id` that have any digits from position `level` up to `depth`.
fn parts(id: NodeId, level: u8, depth: u8) -> impl Iterator<Item = NodeId> {
    let shift = 64 - 2 * u32::from(depth);
    let count = 1_u64 << (2 * (depth - level));
    let rest = id.raw() & !((count - 1) << shift);
    (0..count).map(move |digits| NodeId::from_raw(rest | digits << shift))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{collections::BTreeMap, format};

    fn members(count: u64, seed: u64) -> BTreeSet<NodeId> {
        (0..count).map(|n| NodeId::from_name(&format!("{seed}-{n}"))).collect()
    }

    /// Checks that a broadcast gives each other member one copy, and returns the longest path.
    fn hops(members: &BTreeSet<NodeId>, origin: NodeId, width: impl Fn(NodeId) -> usize) -> u32 {
        let mut reached = BTreeSet::new();
        let mut longest = 0;
        let mut holders = alloc::vec![(origin, 0, 0)];

        while let Some((holder, level, hops)) = holders.pop() {
            assert!(reached.insert(holder), "a second copy among {} members", members.len());
            longest = longest.max(hops);

            let width = width(holder);
            let links = Vec::from_iter(links(members, holder, |_| true, width));
            for (level, peers) in delegates(members, holder, level, &links, |_| false, width) {
                holders.extend(peers.into_iter().map(|peer| (peer, level, hops + 1)));
            }
        }

        assert_eq!(reached, *members);
        longest
    }

    #[test]
    fn each_member_gets_one_copy() {
        for count in 1..=200 {
            let members = members(count, count);
            let origin = *members.iter().nth(count as usize / 2).unwrap();
            let mixed = |id: NodeId| if id.raw().is_multiple_of(2) { WIDTH_MIN } else { WIDTH_MAX };

            assert!(hops(&members, origin, |_| WIDTH_MIN) <= 5, "{count}");
            assert!(hops(&members, origin, mixed) <= 5, "{count}");
            assert!(hops(&members, origin, |_| WIDTH_MAX) <= 3, "{count}");
        }
    }

    #[test]
    fn large_fan_out_shortens_paths() {
        let members = members(1000, 1);
        for origin in members.iter().step_by(100) {
            assert!(hops(&members, *origin, |_| WIDTH_MIN) <= 6);
            assert!(hops(&members, *origin, |_| WIDTH_MAX) <= 3);
        }
    }

    #[test]
    fn fan_out_grows_with_latency() {
        let from = |before| move |micros| width(Duration::from_micros(micros), before);
        assert_eq!([50, 400, 500, 30_000].map(from(8)), [8, 8, 16, 32]);
        assert_eq!([500, 400, 100].map(from(32)), [32, 16, 8]);
    }

    #[test]
    fn links_are_mutual_and_few() {
        for (count, most) in [(1, 0), (2, 1), (9, 8), (50, 16), (1000, 28)] {
            let members = members(count, 7);
            let links = |id: &NodeId| (*id, links(&members, *id, |_| true, WIDTH_MIN));
            let of: BTreeMap<NodeId, BTreeSet<NodeId>> = members.iter().map(links).collect();

            for (id, links) in &of {
                assert!(links.iter().all(|other| of[other].contains(id)));
            }

            let sum: usize = of.values().map(BTreeSet::len).sum();
            assert!(sum <= most * members.len(), "{count}: {sum}");
        }
    }

    #[test]
    fn lost_finger_is_replaced_in_its_block() {
        let members = members(100, 1);
        let me = *members.first().unwrap();
        let all: Vec<NodeId> = members.iter().copied().collect();

        let (level, fingers) =
            delegates(&members, me, 0, &all, |_| false, WIDTH_MIN).swap_remove(0);
        assert_eq!((level, fingers.len()), (1, 3));

        for gone in fingers {
            let other = stand_in(&all, gone, level).unwrap();
            assert!(other != gone && block(gone, level).contains(&other));

            let links = links(&members, me, |id| id != gone, WIDTH_MIN);
            assert!(links.contains(&other));
        }
    }
}
