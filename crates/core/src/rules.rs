//! Versions of the protocol rules.
//!
//! New rules change what the members of a group decide. The id of each instance contains the newest
//! version of the rules that its program knows, as a UUID contains its version. Members can
//! therefore tell the version of an instance that has sent nothing yet, and recordings of earlier
//! versions replay with the same results.

use crate::id::InstanceId;

/// The rules that this version follows.
///
/// * 1: a record says that no message was sent yet (V5).
/// * 2: only the older members are homes of locks, and a token waits only for the loss that concerns it (H2).
/// * 3: members store the records of jobs, and answer who holds a lock. One of two branches gives way (V12).
pub const CURRENT: u8 = 3;

/// The first rules with [`jobs`](crate::jobs) and [`holders`](crate::holders).
pub const JOBS: u8 = 3;

/// The first rules under which a view of newcomers skips the messages that all of them miss.
pub const COMMON_GAPS: u8 = 3;

/// The first rules with a history of [branches](crate::branch).
pub const BRANCHES: u8 = 3;

/// The first rules under which an active node uses the first view once it receives a beat (V8).
pub const FIRST_BEAT: u8 = 3;

/// The first rules under which a member waits for reachable holders before it gives up a cut (V6).
pub const LAST_FETCH: u8 = 3;

/// The offset of the version in the id of an instance. The 32 bits above the version are a fixed
/// mark. In version 0.1, all of these bits are random.
const SHIFT: u32 = 40;
/// The 40 bits of mark and version.
const BITS: u128 = 0xff_ffff_ffff << SHIFT;
const MARK: u128 = 0x0072_756c_6500 << SHIFT;

/// Embeds the current version of the rules in a random id.
pub const fn instance(random: InstanceId) -> InstanceId {
    InstanceId(random.0 & !BITS | MARK | (CURRENT as u128) << SHIFT)
}

/// Returns the newest rules that an instance knows, or 0 for version 0.1.
pub const fn known_to(instance: InstanceId) -> u8 {
    let number = (instance.0 >> SHIFT) as u8;
    if instance.0 & BITS == MARK | (number as u128) << SHIFT { number } else { 0 }
}

/// Returns the newest rules that all of these instances know.
pub fn known_to_all(instances: impl Iterator<Item = InstanceId>) -> u8 {
    instances.map(known_to).min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_id_contains_rules_and_stays_unique() {
        let (one, other) = (instance(InstanceId(u128::MAX)), instance(InstanceId(u128::MAX - 1)));
        assert_eq!((known_to(one), known_to(other)), (CURRENT, CURRENT));
        assert!(one != other && one.0 >> 80 == u128::MAX >> 80);
        assert_eq!([InstanceId(0), InstanceId(7), InstanceId(u128::MAX)].map(known_to), [0; 3]);
    }
}
