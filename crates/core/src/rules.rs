//! The mark in the id of an instance.
//!
//! An id has the number of the rules that its instance follows, as a UUID contains its version, and three flags for its
//! [storage](crate::roles::Storage). All running nodes follow the same rules, because the handshake refuses any other
//! peer. The number therefore matters only in stored views, which can list instances of any release.

use crate::id::{InstanceId, mix64};

/// The number with which this version marks its instances.
pub const CURRENT: u8 = 11;

/// The offset of the version in the id of an instance. The 32 bits above the version are a fixed
/// mark. In version 0.1.0, all of these bits are random.
const SHIFT: u32 = 40;
/// The offset of three flags in the byte of the version.
const FLAGS_SHIFT: u32 = 5;
/// The offset of the bits above the mark.
const ABOVE: u32 = 80;
/// The 40 bits of mark and version.
const BITS: u128 = 0xff_ffff_ffff << SHIFT;
const MARK: u128 = 0x0072_756c_6500 << SHIFT;

/// Returns the id that a [`Stack`](crate::stack::Stack) uses if its settings have this one. An id that
/// is already marked with the current rules stays as it is.
///
/// Ids of up to 80 bits keep their order. Longer ones keep the order of their upper 48 bits.
pub const fn current(id: InstanceId) -> InstanceId {
    let kept = id.0 & !BITS;
    let displaced = (id.0 & BITS) >> SHIFT;

    let own = if known_to(id) > 0 {
        kept
    } else if id.0 >> ABOVE == 0 {
        // The id may be a time. Its upper bits move above the mark, so that later ids stay higher.
        kept | displaced << ABOVE
    } else {
        // Ids that differ only in the displaced bits must stay different (V7).
        let hash = mix64(displaced as u64) >> (u64::BITS - SHIFT);
        kept ^ hash as u128
    };

    with_flags(InstanceId(own | MARK | (CURRENT as u128) << SHIFT), flags_of(id))
}

/// Sets the flags of a marked id, which describe the [storage](crate::roles::Storage) of the instance.
pub(crate) const fn with_flags(id: InstanceId, flags: u8) -> InstanceId {
    let shift = SHIFT + FLAGS_SHIFT;
    InstanceId(id.0 & !(0b111 << shift) | (flags as u128) << shift)
}

pub(crate) const fn flags_of(instance: InstanceId) -> u8 {
    version_byte(instance) >> FLAGS_SHIFT
}

/// Returns the number of the rules that an instance has followed, or 0 if its id has no mark.
pub const fn known_to(instance: InstanceId) -> u8 {
    version_byte(instance) & ((1 << FLAGS_SHIFT) - 1)
}

const fn version_byte(instance: InstanceId) -> u8 {
    let number = (instance.0 >> SHIFT) as u8;
    if instance.0 & BITS == MARK | (number as u128) << SHIFT { number } else { 0 }
}

/// Returns the id that an instance with these earlier rules would have had. The flags came with rules 5.
#[cfg(test)]
pub(crate) const fn earlier(id: InstanceId, rules: u8) -> InstanceId {
    let mark = if rules == 0 { 0 } else { MARK | (rules as u128) << SHIFT };
    let flags = if rules < 5 { 0 } else { flags_of(id) };
    with_flags(InstanceId(id.0 & !BITS | mark), flags)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    #[test]
    fn marked_id_contains_rules_and_time() {
        let marked = current(InstanceId(u128::MAX));

        assert_eq!(known_to(marked), CURRENT);
        assert_eq!(marked.0 >> 80, u128::MAX >> 80, "the upper bits order the instances");
        assert_eq!(current(marked), marked);
    }

    #[test]
    fn ids_that_differ_in_any_bit_stay_different() {
        let flipped = (0..128).map(|bit| InstanceId(u128::MAX ^ (1 << bit)));
        assert_eq!(flipped.map(current).collect::<BTreeSet<_>>().len(), 128);
    }

    #[test]
    fn times_keep_their_order() {
        let seconds = (0..1000).map(|minute| 1_800_000_000 + 60 * minute);
        for per_second in [1, 1_000, 1_000_000, 1_000_000_000] {
            let ids = seconds.clone().map(|second| current(InstanceId(second * per_second)));
            assert!(ids.is_sorted(), "{per_second}");
        }
    }

    #[test]
    fn unmarked_id_is_of_the_first_release() {
        assert_eq!([InstanceId(0), InstanceId(7), InstanceId(u128::MAX)].map(known_to), [0; 3]);
    }
}
