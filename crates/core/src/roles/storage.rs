//! The storage of a node, which the id of its instance carries (R1).
//!
//! Views and member tables contain these ids. So every node knows who can be promoted.

use crate::{id::InstanceId, rules};

/// The flag of a fixed member. Without any further flag, it says only that the member has no log.
const FIXED: u8 = 0b001;

/// The rules of version 0.1.5.
const RETIREMENT_RULES: u8 = 10;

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

impl Storage {
    /// The two upper flags of an instance. The lowest one is set for a fixed member.
    const fn flags(self) -> u8 {
        match self {
            Self::Memory => 0b010,
            Self::DataDir => 0b100,
            Self::Durable => 0b110,
        }
    }
}

/// Returns the id for an instance whose role the group decides. Its stack needs an open group and a joined network.
pub const fn automatic(instance: InstanceId, storage: Storage) -> InstanceId {
    rules::with_flags(rules::current(instance), storage.flags())
}

/// Returns the id for an instance that always asks for a place, and gets one only if it has the storage of the group.
pub const fn fixed_with_storage(instance: InstanceId, storage: Storage) -> InstanceId {
    rules::with_flags(rules::current(instance), storage.flags() | FIXED)
}

/// Returns the id for an instance that always asks for a place. It says only whether the instance has a log.
pub const fn fixed(instance: InstanceId, storage: Storage) -> InstanceId {
    let flags = if matches!(storage, Storage::Durable) { 0 } else { FIXED };
    rules::with_flags(rules::current(instance), flags)
}

/// Returns whether an instance is known to have no durable log. A fixed member in a view that version 0.1.3 or an
/// earlier one has stored does not say.
pub fn lacks_log(instance: InstanceId) -> bool {
    rules::flags_of(instance) == FIXED
        || declared_storage(instance).is_some_and(|storage| storage < Storage::Durable)
}

/// Returns the storage of an automatic instance, or `None` if the instance has a fixed role.
pub const fn storage_of(instance: InstanceId) -> Option<Storage> {
    if rules::flags_of(instance) & FIXED == 0 { declared_storage(instance) } else { None }
}

/// Returns the storage of an instance that has declared it: an [`automatic`] one, or one of [`fixed_with_storage`].
pub const fn declared_storage(instance: InstanceId) -> Option<Storage> {
    match rules::flags_of(instance) & !FIXED {
        0b010 => Some(Storage::Memory),
        0b100 => Some(Storage::DataDir),
        0b110 => Some(Storage::Durable),
        _ => None,
    }
}

/// Returns whether an instance is known to have no data directory. A fixed member does not say.
pub(crate) fn lacks_disk(instance: InstanceId) -> bool {
    storage_of(instance) == Some(Storage::Memory)
}

/// Returns whether an instance says so if it leaves for good (W2). Those in a view that version 0.1.4 or an earlier one has
/// stored did not.
pub(super) const fn announces_retirement(instance: InstanceId) -> bool {
    rules::known_to(instance) >= RETIREMENT_RULES
}

/// Returns whether an instance can be a witness, or a member beside one. It has to keep its votes.
pub(crate) fn can_witness(instance: InstanceId) -> bool {
    storage_of(instance) >= Some(Storage::DataDir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_survives_the_mark_of_a_stack() {
        for storage in [Storage::Memory, Storage::DataDir, Storage::Durable] {
            let marked = automatic(InstanceId(u128::MAX), storage);

            assert_eq!(rules::known_to(marked), rules::CURRENT);
            assert_eq!(storage_of(rules::current(marked)), Some(storage));
        }
    }

    #[test]
    fn declared_storage_leaves_the_role_fixed() {
        for storage in [Storage::Memory, Storage::DataDir, Storage::Durable] {
            let marked = rules::current(fixed_with_storage(InstanceId(7), storage));

            assert_eq!((declared_storage(marked), storage_of(marked)), (Some(storage), None));
            assert_eq!(lacks_log(marked), storage != Storage::Durable);
            assert_eq!(declared_storage(fixed(InstanceId(7), storage)), None);
        }
    }

    #[test]
    fn unknown_storage_counts_as_durable() {
        let unknown = rules::current(InstanceId(u128::MAX));
        let marked = rules::current(fixed(unknown, Storage::DataDir));

        assert_eq!((rules::known_to(marked), storage_of(marked)), (rules::CURRENT, None));
        assert!(lacks_log(marked) && !lacks_log(unknown));
        assert_eq!(fixed(unknown, Storage::Durable), unknown);
    }

    #[test]
    fn other_instances_have_fixed_roles() {
        let random = InstanceId(u128::MAX);
        assert_eq!([random, rules::current(random)].map(storage_of), [None; 2]);
    }
}
