//! The records of a member table, by id. A copy shares most of its memory with the original, so that thousands of
//! simulated nodes can each change their table.

use crate::{gossip::Member, id::NodeId};
use alloc::{collections::BTreeMap, sync::Arc};
use core::ops::RangeInclusive;

/// The number of leading bits that the ids of a shard have in common.
const SHARD_BITS: u32 = 6;

type Shard = BTreeMap<NodeId, Member>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Records {
    /// None of them is empty, so equal records have equal shards.
    shards: BTreeMap<u64, Arc<Shard>>,
    len: usize,
}

impl Records {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Member> {
        self.shards.get(&shard_of(id))?.get(&id)
    }

    /// All records, in the order of their ids.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.shards.values().flat_map(|shard| shard.iter())
    }

    pub(super) fn among(&self, ids: RangeInclusive<NodeId>) -> impl Iterator<Item = &Member> {
        let shards = self.shards.range(shard_of(*ids.start())..=shard_of(*ids.end()));
        shards.flat_map(move |(_, shard)| shard.range(ids.clone())).map(|(_, member)| member)
    }

    /// Returns the record that the new one has replaced.
    pub(super) fn insert(&mut self, id: NodeId, member: Member) -> Option<Member> {
        let shard = self.shards.entry(shard_of(id)).or_default();
        let replaced = Arc::make_mut(shard).insert(id, member);

        self.len += usize::from(replaced.is_none());
        replaced
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        let Some(shard) = self.shards.get_mut(&shard_of(id)) else { return };

        self.len -= usize::from(Arc::make_mut(shard).remove(&id).is_some());
        if shard.is_empty() {
            self.shards.remove(&shard_of(id));
        }
    }
}

fn shard_of(id: NodeId) -> u64 {
    id.raw() >> (u64::BITS - SHARD_BITS)
}

#[cfg(test)]
mod tests {
    use super::{super::members::tests::member, *};
    use crate::gossip::MemberState::Alive;
    use alloc::vec::Vec;

    #[test]
    fn records_behave_like_one_map() {
        let mut records = Records::default();
        let mut map = Shard::new();
        for member in (0..300).map(|number| member(number % 200, 0, Alive)) {
            assert_eq!(
                records.insert(member.id(), member.clone()),
                map.insert(member.id(), member)
            );
        }
        assert_eq!(records.len(), map.len());
        assert!(records.iter().eq(&map));

        let ids: Vec<NodeId> = map.keys().copied().collect();
        assert!(records.among(ids[50]..=ids[149]).eq(map.values().skip(50).take(100)));

        let copy = records.clone();
        for id in &ids {
            records.remove(*id);
        }
        assert_eq!(records, Records::default());
        assert!(copy.iter().eq(&map));
    }
}
