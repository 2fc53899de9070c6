//! A view and its members.

use super::{lock::Mode, quorum::Quorum};
use crate::id::{InstanceId, Name, NodeId};
use alloc::sync::Arc;
use core::time::Duration;

/// The largest number of members in a view.
pub const MEMBERS_MAX: usize = 64;

/// The last view whose fences are below 2^63 (H10).
pub const VIEWS_MAX: u64 = 1 << 23;

/// The number of views in a recovery epoch. A group that was recovered without a quorum starts at
/// the next multiple, so its fences exceed all earlier ones (V9).
pub const EPOCH_VIEWS: u64 = 1 << 16;

/// Whether view `next` can directly follow `view`. A group skips whole epochs to lift its fences
/// above those of another branch (V12).
pub const fn is_successor(view: u64, next: u64) -> bool {
    next > view && (next - view) % EPOCH_VIEWS == 1
}

/// A member of a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The id of the node: the hash of its name.
    pub id: NodeId,
    /// The name of the node.
    pub name: Name,
    /// The admitted instance. Another instance with the same name is not this member (V7). It is the
    /// marked id, which names the rules of the member: see [`rules`](crate::rules).
    pub life: InstanceId,
    /// The number of the view that admitted the member, or 1 for the first members (V7).
    pub incarnation: u64,
}

impl Member {
    /// Whether the view with this number admitted the member. View 1 has no newcomers.
    pub fn is_new(&self, number: u64) -> bool {
        number > 1 && self.incarnation == number
    }
}

/// A numbered list of members.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct View {
    /// The number, starting at 1.
    pub number: u64,
    /// The members in order (V4). The *position* of a member is its index here.
    pub members: Arc<[Member]>,
    /// The order in which the token visits the members, as positions. It starts with 0.
    pub ring: Arc<[u16]>,
    /// How the token of the default lock moves. All members agree on it.
    pub mode: Mode,
    /// How long the heartbeats of a quorum allow a member to grant locks. It is set by the first
    /// view.
    pub lease: Duration,
}

impl View {
    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Always false, since a view has at least one member.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The position of node `id`, if it is a member.
    pub fn position(&self, id: NodeId) -> Option<usize> {
        self.members.iter().position(|member| member.id == id)
    }

    /// The size of a strict majority: ⌊n/2⌋ + 1 (T3).
    pub fn majority(&self) -> usize {
        // The tie rule does not apply to delivery. In a group of two, A could otherwise deliver a
        // message that only A has, and restart without it. B's report suffices for the cut (V5),
        // which would lack that message.
        self.len() / 2 + 1
    }

    /// Whether the members at these positions (a bit set) can decide the end of the view: more than
    /// half, or half including the first member. The tie rule applies to view changes and leases
    /// only, and not if the view has a [witness](crate::roles::Absent::witness).
    pub fn is_quorum(&self, positions: u64) -> bool {
        Quorum::new(self.len(), false).is_reached(positions)
    }

    /// The position of this instance, if it is a member.
    pub fn position_of(&self, id: NodeId, instance: InstanceId) -> Option<usize> {
        self.position(id).filter(|position| self.members[*position].life == instance)
    }

    /// The next position on the token's ring.
    pub fn successor(&self, position: usize) -> usize {
        let index = self.ring.iter().position(|stop| usize::from(*stop) == position);
        let index = index.expect("the ring has every position");
        usize::from(self.ring[(index + 1) % self.ring.len()])
    }

    /// All members but `me`, in order.
    pub fn peers(&self, me: NodeId) -> Arc<[NodeId]> {
        self.members.iter().map(|member| member.id).filter(|id| *id != me).collect()
    }
}
