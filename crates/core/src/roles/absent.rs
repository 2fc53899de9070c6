//! The former members whose places are still empty, and the witness among them (W2).
//!
//! The list follows the plan in [`Value::later`]: the word `away`, one byte that is 1 if the first entry is the witness,
//! and the number of entries in one byte. Each entry has the length of a name in one byte, the name, and a little-endian
//! instance. An empty list is left out.

use super::{
    places::after_plan,
    plan::{SIZE_MIN, Voter},
    storage::can_witness,
};
use crate::{
    id::{InstanceId, Name, NodeId},
    view::{Value, View},
};
use alloc::vec::Vec;
use bytes::{Buf as _, BufMut as _};

const ABSENT_MARK: &[u8] = b"away";

/// The former members that a group expects back.
///
/// A node is on this list from the view that leaves it out, whether it has failed or stopped in order. That ends when it
/// returns, another node takes its place, or an operator [retires](super::Command::Retire) it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[doc(hidden)]
pub struct Absent {
    /// The nodes, each with the instance that its last view has listed. The one that has left last comes first.
    pub members: Vec<Voter>,
    /// Whether the first of them is the witness of a view of two.
    pub has_witness: bool,
}

impl Absent {
    /// Creates a list.
    pub fn new(members: Vec<Voter>, has_witness: bool) -> Self {
        Self { members, has_witness }
    }

    /// Returns the list of the view that begins with this value.
    pub fn of(value: &Value) -> Self {
        let (absent, _) = decode(after_plan(value)).unwrap_or_default();

        let is_outside = |voter: &Voter| value.view.position(voter.name.id()).is_none();
        let is_valid = absent.members.iter().all(is_outside)
            && (!absent.has_witness || (value.view.len() == 2 && !absent.members.is_empty()));
        if is_valid { absent } else { Self::default() }
    }

    /// Returns the former member that keeps its vote, so that any two of three nodes can end the view.
    pub fn witness(&self) -> Option<&Voter> {
        self.members.first().filter(|_| self.has_witness)
    }

    /// Returns the entry of a node.
    pub fn find(&self, node: NodeId) -> Option<&Voter> {
        self.members.iter().find(|voter| voter.name.id() == node)
    }

    /// Returns the list of the view `next`, without a witness. `departed` has the members of `old` that `next` leaves
    /// out, and the group has this many places.
    pub(crate) fn after(
        &self,
        departed: Vec<Voter>,
        (old, next): (&View, &View),
        places: usize,
        is_retired: impl Fn(InstanceId) -> bool,
    ) -> Self {
        let mut members = departed;
        members.extend(self.members.iter().cloned());
        members.retain(|it| next.position(it.name.id()).is_none() && !is_retired(it.instance));

        // Each new node replaces the one that has been away longest. Below three, it takes a further place instead:
        // the absent node may only be restarting, and would then have to vote.
        let is_new = |id: &NodeId| old.position(*id).is_none() && self.find(*id).is_none();
        let new = next.members.iter().map(|member| member.id).filter(is_new).count();
        let missed = members.len().saturating_sub(new).max(SIZE_MIN.saturating_sub(next.len()));

        members.truncate(missed.min(places.saturating_sub(next.len())));
        Self { members, has_witness: false }
    }

    /// Returns the entry that could be the witness of this view.
    pub(crate) fn candidate(&self, view: &View) -> Option<&Voter> {
        let applies = view.len() == 2 && view.members.iter().all(|it| can_witness(it.life));
        self.members.iter().find(|voter| applies && can_witness(voter.instance))
    }

    /// Makes this entry the witness.
    pub(crate) fn name_witness(&mut self, witness: NodeId) {
        self.members.sort_by_key(|voter| voter.name.id() != witness);
        self.has_witness = true;
    }

    /// Returns the stored form.
    pub(crate) fn encode(&self) -> Vec<u8> {
        if self.members.is_empty() {
            return Vec::new();
        }

        let mut out = ABSENT_MARK.to_vec();
        out.put_u8(u8::from(self.has_witness));
        out.put_u8(self.members.len() as u8);
        for voter in &self.members {
            out.put_u8(voter.name.as_str().len() as u8);
            out.put_slice(voter.name.as_str().as_bytes());
            out.put_u128_le(voter.instance.0);
        }
        out
    }
}

/// Returns the data that follows the list of a value.
pub(crate) fn after_absent(value: &Value) -> &[u8] {
    let bytes = after_plan(value);
    decode(bytes).map_or(bytes, |(_, rest)| rest)
}

/// Reads a list, and returns it with the data after it.
fn decode(bytes: &[u8]) -> Option<(Absent, &[u8])> {
    let mut bytes = bytes.strip_prefix(ABSENT_MARK)?;
    let has_witness = bytes.try_get_u8().ok()? == 1;

    let mut members = Vec::new();
    for _ in 0..bytes.try_get_u8().ok()? {
        let length = bytes.try_get_u8().ok()?;
        let name = str::from_utf8(bytes.split_off(..usize::from(length))?).ok()?;
        let instance = InstanceId(bytes.try_get_u128_le().ok()?);
        members.push(Voter::new(Name::new(name).ok()?, instance, None));
    }

    Some((Absent { members, has_witness }, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{member, name, view_of};
    use alloc::vec;

    fn voter(node: usize) -> Voter {
        Voter::new(name(node), InstanceId(node as u128), None)
    }

    /// Returns the absent nodes of a group with five places after these views. Node 9 has been retired.
    fn absent_after(views: &[&[usize]]) -> Vec<u128> {
        let view = |nodes: &[usize]| view_of(1, nodes.iter().copied().map(member));

        let mut absent = Absent::default();
        for pair in views.windows(2) {
            let departed = pair[0].iter().filter(|it| !pair[1].contains(it)).copied().map(voter);
            let views = (&view(pair[0]), &view(pair[1]));
            absent = absent.after(departed.collect(), views, 5, |instance| instance.0 == 9);
        }
        absent.members.iter().map(|voter| voter.instance.0).collect()
    }

    #[test]
    fn member_is_absent_until_it_returns() {
        assert_eq!(absent_after(&[&[0, 1, 2], &[0, 1], &[0]]), [1, 2]);
        assert_eq!(absent_after(&[&[0, 1, 2], &[0, 1], &[0], &[0, 1]]), [2]);
        assert_eq!(absent_after(&[&[0, 1, 9], &[0, 1]]), []);
    }

    #[test]
    fn new_node_replaces_the_earliest_absent_one() {
        assert_eq!(absent_after(&[&[0, 1, 2], &[0, 1], &[0, 1, 3]]), []);
        assert_eq!(absent_after(&[&[0, 1, 2, 3], &[0, 1, 2], &[0, 1], &[0, 1, 4]]), [2]);
        assert_eq!(absent_after(&[&[0, 1, 2, 3, 4, 5], &[0, 1, 2, 3, 4]]), []);
    }

    #[test]
    fn new_node_replaces_nobody_below_three() {
        assert_eq!(absent_after(&[&[0, 1], &[0], &[0, 2]]), [1]);
    }

    #[test]
    fn encoding_allows_additions_but_no_gaps() {
        let absent = Absent::new(vec![voter(2), voter(1)], true);
        let bytes = absent.encode();

        assert_eq!(decode(&[&bytes[..], b"more"].concat()), Some((absent, &b"more"[..])));
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_none()));
    }
}
