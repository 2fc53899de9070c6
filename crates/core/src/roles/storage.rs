//! The mark of an automatic node, which the id of its instance carries (R1).
//!
//! Views and member tables contain these ids, and all versions pass them on. So every node knows who can be promoted.

use crate::{id::InstanceId, rules};

/// What a node keeps across a restart. Each kind includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Storage {
    /// Nothing.
    Memory,
    /// Its votes, the holds and the records of jobs.
    DataDir,
    /// The ordered messages, too.
    Durable,
}

/// Returns the id for an instance whose role the group decides. Its stack needs an open group and a joined network.
pub const fn automatic(instance: InstanceId, storage: Storage) -> InstanceId {
    let flags = match storage {
        Storage::Memory => 1,
        Storage::DataDir => 2,
        Storage::Durable => 3,
    };
    rules::with_flags(rules::current(instance), flags)
}

/// Returns the storage of an automatic instance, or `None` if the instance has a fixed role.
pub const fn storage_of(instance: InstanceId) -> Option<Storage> {
    match rules::flags_of(instance) {
        0 => None,
        1 => Some(Storage::Memory),
        2 => Some(Storage::DataDir),
        _ => Some(Storage::Durable),
    }
}

/// Returns whether an instance is known to have no data directory. A fixed member does not say.
pub(crate) fn lacks_disk(instance: InstanceId) -> bool {
    storage_of(instance) == Some(Storage::Memory)
}

/// Returns whether the rules of an instance include roles.
pub(crate) const fn knows_roles(instance: InstanceId) -> bool {
    rules::known_to(instance) >= rules::ROLES
}

/// Returns whether an instance understands that a member is about to stop.
pub(super) const fn knows_departures(instance: InstanceId) -> bool {
    rules::known_to(instance) >= rules::DEPARTURES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_survives_a_stack_but_not_a_node() {
        for storage in [Storage::Memory, Storage::DataDir, Storage::Durable] {
            let marked = automatic(InstanceId(u128::MAX), storage);

            assert_eq!(rules::known_to(marked), rules::CURRENT);
            assert_eq!(storage_of(rules::current(marked)), Some(storage));
            assert_eq!(storage_of(rules::instance(marked)), None);
        }
    }

    #[test]
    fn other_instances_have_fixed_roles() {
        let random = InstanceId(u128::MAX);
        assert_eq!([random, rules::current(random)].map(storage_of), [None; 2]);
    }
}
