//! Remembers the ends of the last broken links, so that the right one goes when the next link breaks (V10). Safety does
//! not depend on this file.
//!
//! A broken link does not show which of its ends is at fault. But if A loses B, and later C, the network of A is the
//! likely cause.
//!
//! The suspects follow the absent members in [`Value::later`]: the word `link`, their number in one byte, and the
//! little-endian id of each. They are left out if there are none.

use crate::{
    id::{InstanceId, NodeId},
    roles::{after_absent, storage_of},
    view::{Value, View, positions::set_of},
};
use alloc::vec::Vec;
use bytes::{Buf as _, BufMut as _};

const SUSPECTS_MARK: &[u8] = b"link";

/// Whether an instance follows this rule. Among fixed members, the later end of a broken link always goes.
pub(super) fn keeps_suspects(instance: InstanceId) -> bool {
    storage_of(instance).is_some()
}

/// The nodes that were an end of each of the last broken links. There are at most two.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Suspects(Vec<NodeId>);

impl Suspects {
    pub(super) fn of(value: &Value) -> Self {
        Self::decode(after_absent(value)).unwrap_or_default()
    }

    pub(super) fn positions(&self, view: &View) -> u64 {
        set_of(self.0.iter().filter_map(|id| view.position(*id)))
    }

    /// Returns the suspects after the link between these nodes has broken.
    pub(super) fn after(&self, ends: [NodeId; 2]) -> Self {
        let again: Vec<NodeId> = ends.into_iter().filter(|id| self.0.contains(id)).collect();
        Self(if again.is_empty() { ends.into() } else { again })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        if self.0.is_empty() {
            return Vec::new();
        }

        let mut out = SUSPECTS_MARK.to_vec();
        out.put_u8(self.0.len() as u8);
        for id in &self.0 {
            out.put_u64_le(id.raw());
        }
        out
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut bytes = bytes.strip_prefix(SUSPECTS_MARK)?;
        let count = bytes.try_get_u8().ok()?;

        let ids = (0..count).map(|_| bytes.try_get_u64_le().ok().map(NodeId::from_raw));
        ids.collect::<Option<_>>().map(Self)
    }
}
