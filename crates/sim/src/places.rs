//! The number of members that a view should have, and the storage that they need (R2).
//!
//! The checks do not ask [`Plan`] for these, because they could then never disagree with it.

use roundelay_core::{
    id::InstanceId,
    roles::{Plan, Storage, storage_of},
    view::MEMBERS_MAX,
};

/// Returns the number of members in a full view. At least one of them is automatic.
pub(crate) fn count(plan: &Plan) -> usize {
    let fixed = plan.voters.len() - storages(plan).count();
    plan.size.unwrap_or(MEMBERS_MAX).max(fixed + 1)
}

/// Whether an instance is automatic, and fewer than half of the automatic places have better storage. A free place
/// counts like the member with the least.
pub(crate) fn suit(plan: &Plan, instance: InstanceId) -> bool {
    let Some(own) = storage_of(instance) else { return false };

    let taken = storages(plan).count();
    let free = count(plan).saturating_sub(plan.voters.len());
    let better = storages(plan).filter(|storage| *storage > own).count();
    taken == 0 || (better < taken && 2 * better < taken + free)
}

fn storages(plan: &Plan) -> impl Iterator<Item = Storage> {
    plan.voters.iter().filter_map(|voter| storage_of(voter.instance))
}
