//! Nodes and views for tests. The node with index 0 is named p1.

use super::{Member, View, lock::Mode};
use crate::id::{InstanceId, Name, NodeId};
use alloc::{format, vec::Vec};
use core::time::Duration;

pub(crate) fn name(node: usize) -> Name {
    Name::new(&format!("p{}", node + 1)).unwrap()
}

pub(crate) fn id(node: usize) -> NodeId {
    name(node).id()
}

/// A view of the first `n` nodes, all in their first incarnation.
pub(crate) fn view(number: u64, n: usize) -> View {
    view_of(number, &(0..n).map(|node| (node, 1)).collect::<Vec<_>>())
}

/// A view of these nodes, each with its incarnation. The instance of a node is its index.
pub(crate) fn view_of(number: u64, members: &[(usize, u64)]) -> View {
    let member = |&(node, incarnation): &(usize, u64)| {
        let life = InstanceId(node as u128);
        Member { id: id(node), name: name(node), life, incarnation }
    };
    let (members, ring) =
        (members.iter().map(member).collect(), (0..members.len() as u16).collect());
    View { number, members, ring, mode: Mode::Rest, lease: Duration::from_secs(5) }
}
