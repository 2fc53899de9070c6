//! The fences of one lock on all branches, as a resource sees them.

use crate::invariant::Violation;
use roundelay_core::{id::NodeId, time::Time};
use std::collections::{BTreeMap, BTreeSet};

/// No fence is granted twice. After the group has reunited, each exceeds those of all branches.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    granted: BTreeSet<u64>,
    /// The largest fence of each node since its disk was last replaced.
    largest: BTreeMap<NodeId, u64>,
    /// The nodes whose requests were answered since the group has reunited.
    served: Option<BTreeSet<NodeId>>,
}

impl Ledger {
    pub(super) fn grant(&mut self, node: NodeId, fence: u64, time: Time) -> Result<(), Violation> {
        let source = "docs/internals/views.md: branches (V12)";
        let violation =
            |what| Err(Violation { invariant: "branch_fences", source, time, node, what });
        if !self.granted.insert(fence) {
            return violation(format!("grants fence {fence} a second time"));
        }
        if self.served.is_some()
            && let Some(larger) = self.largest.values().find(|largest| **largest > fence)
        {
            return violation(format!("grants fence {fence} after fence {larger}"));
        }
        self.serve(node);
        let largest = self.largest.entry(node).or_default();
        *largest = fence.max(*largest);
        Ok(())
    }

    /// Forgets a node's fences, because the backup that replaced its disk may not know them.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.largest.remove(&node);
    }

    pub(super) fn serve(&mut self, node: NodeId) {
        if let Some(served) = &mut self.served {
            served.insert(node);
        }
    }

    pub(super) fn reunite(&mut self) {
        self.served = Some(BTreeSet::new());
    }

    pub(super) fn served(&self) -> usize {
        self.served.as_ref().map_or(0, BTreeSet::len)
    }
}
