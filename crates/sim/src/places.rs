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

/// Whether an instance is automatic, and stores enough. It does if no member stores more, and does not if all do.
/// Otherwise, at most half of the members and the absent ones may store more.
pub(crate) fn suit(plan: &Plan, instance: InstanceId) -> bool {
    let Some(own) = storage_of(instance) else { return false };

    let is_better = |storage: Storage| storage > own;
    let absent = plan.absent.members.iter().filter_map(|voter| storage_of(voter.instance));
    let (better, others): (Vec<_>, Vec<_>) =
        storages(plan).chain(absent).partition(|storage| is_better(*storage));

    !storages(plan).any(is_better)
        || (!storages(plan).all(is_better) && better.len() <= others.len())
}

fn storages(plan: &Plan) -> impl Iterator<Item = Storage> {
    plan.voters.iter().filter_map(|voter| storage_of(voter.instance))
}
