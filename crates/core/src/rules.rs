//! Versions of the protocol rules.
//!
//! New rules change what the members of a group decide. A node always follows the rules of its own
//! version, and marks the id of its instance with their number, as a UUID contains its version. The
//! members can therefore tell the rules of a peer that has sent nothing yet. A rule that needs all
//! members stays off while the view has one that does not know it.

use crate::id::{InstanceId, mix64};

/// The rules that a [`Stack`](crate::stack::Stack) of this version follows.
///
/// * 1: a record says that no message was sent yet (V5).
/// * 2: only the older members are homes of locks, and a token waits only for the loss that concerns it (H2).
/// * 3: members store the records of jobs, and answer who holds a lock. One of two branches gives way (V12).
/// * 4: members store holds.
/// * 5: a group has a size, and automatic nodes observe while it is full.
/// * 6: nodes keep values, and pass on the stamps of rumors and the ids of ordered messages.
/// * 7: jobs have schedules, histories and pauses.
/// * 8: a newcomer takes over the remaining times of holds. A quorum announces a loss that no absent member could
///   prevent. Nodes announce their departure. Members save the record of a job before they reply.
///   In a large network, only the neighbours of a node react to its end.
/// * 9: members exchange their values on request. Every node follows the group of its plan.
///   A loss keeps the messages that a survivor has delivered. A fixed member says that it has no log.
///   A rumor can be a block of several messages. A record names only instances that the group may know.
/// * 10: a view remembers its absent members, and one of them is the witness of a view of two.
///   A member that was paused removes nobody at once. The links to the group decide which process keeps a name.
/// * 11: a node is also unfit to vote while its process stalls, and an observer while it cannot save.
///   A member that leaves waits for a late newcomer. Nobody dials a forgotten member.
pub const CURRENT: u8 = 11;

/// The rules that a [`Node`](crate::node::Node) or a single protocol follows. Higher numbers stand
/// for protocols that only a stack has, so this one never grows.
pub(crate) const NODE: u8 = 3;

/// The first rules under which only the older members are homes of locks (H2).
pub(crate) const OLDER_HOMES: u8 = 2;

/// The first rules with [`jobs`](crate::jobs) and [`holders`](crate::holders).
pub const JOBS: u8 = 3;

/// The first rules with [`holds`](crate::holds).
pub const HOLDS: u8 = 4;

/// The first rules with [`roles`](crate::roles).
pub const ROLES: u8 = 5;

/// The first rules with [`values`](crate::values), [stamps](crate::gossip::Stamp) and [ids](crate::id::MessageId).
pub const VALUES: u8 = 6;

/// The first rules with the [`scheduler`](crate::scheduler).
pub const SCHEDULES: u8 = 7;

/// The first rules under which members tell a newcomer the remaining times of [`holds`](crate::holds).
pub const HOLD_TIMERS: u8 = 8;

/// The first rules under which a view can end with a loss although some members have not reported (V5).
pub const EARLY_LOSS: u8 = 8;

/// The first rules under which a member hands its place over before it leaves, or stops with all others (R10, R11).
pub const DEPARTURES: u8 = 8;

/// The first rules under which a member says that it could not save the record of a job (J14).
pub const SAVED_JOBS: u8 = 8;

/// The first rules under which members exchange their [`values`](crate::values) on request (K10).
pub const EXCHANGES: u8 = 9;

/// The first rules under which a neighbour in a joined network gets an answer to its first equal hash.
pub(crate) const ANSWERED_HASH: u8 = 9;

/// The first rules under which a loss keeps the messages that a survivor has delivered (T12).
pub const KEPT_ORDER: u8 = 9;

/// The first rules under which a member reports that its disk is slow (V15).
pub(crate) const DISK_REPORTS: u8 = 9;

/// The first rules under which rumors and ordered messages travel in blocks.
pub const BLOCKS: u8 = 9;

/// The first rules under which a record omits the instances that no view can list (V6).
pub(crate) const KNOWN_INSTANCES: u8 = 9;

/// The first rules under which a view remembers its absent members, and a view of two has a witness (W1 to W6).
pub(crate) const WITNESSES: u8 = 10;

/// The first rules under which the links to the group decide which of two processes keeps a name.
pub(crate) const NAMES_BY_LINKS: u8 = 10;

/// The first rules under which nodes measure their stalls and their failed saves, and observers judge themselves (V15).
pub(crate) const FITNESS: u8 = 11;

/// The first rules under which a member that leaves also hands its data to one that joins at the last moment (J16).
pub(crate) const LATE_RECEIVERS: u8 = 11;

/// The first rules under which nobody dials a former member that an operator has forgotten.
pub(crate) const FORGOTTEN_MEMBERS: u8 = 11;

/// The first rules under which a view of newcomers skips the messages that all of them miss.
pub const COMMON_GAPS: u8 = 3;

/// The first rules with a history of [branches](crate::branch).
pub const BRANCHES: u8 = 3;

/// The first rules under which an active node uses the first view once it receives a beat (V8).
#[deprecated(note = "no decision depends on whether a peer knows this rule")]
pub const FIRST_BEAT: u8 = 3;

/// The first rules under which a member waits for reachable holders before it gives up a cut (V6).
#[deprecated(note = "no decision depends on whether a peer knows this rule")]
pub const LAST_FETCH: u8 = 3;

/// The offset of the version in the id of an instance. The 32 bits above the version are a fixed
/// mark. In version 0.1.0, all of these bits are random.
const SHIFT: u32 = 40;
/// The offset of three flags in the byte of the version. Earlier rules take them for a higher version.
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
pub const fn current(random: InstanceId) -> InstanceId {
    mark(random, CURRENT)
}

/// Like [`current`], for a [`Node`](crate::node::Node) or a single protocol.
pub const fn instance(random: InstanceId) -> InstanceId {
    mark(random, NODE)
}

/// Marks an id with these rules, in place of those that it may name.
pub(crate) const fn mark(id: InstanceId, rules: u8) -> InstanceId {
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

    let flags = if rules >= ROLES { flags_of(id) } else { 0 };
    with_flags(InstanceId(own | MARK | (rules as u128) << SHIFT), flags)
}

/// Sets the flags of a marked id, which describe the [storage](crate::roles::Storage) of the instance.
pub(crate) const fn with_flags(id: InstanceId, flags: u8) -> InstanceId {
    let shift = SHIFT + FLAGS_SHIFT;
    InstanceId(id.0 & !(0b111 << shift) | (flags as u128) << shift)
}

pub(crate) const fn flags_of(instance: InstanceId) -> u8 {
    version_byte(instance) >> FLAGS_SHIFT
}

/// Returns the newest rules that an instance knows, or 0 for version 0.1.0.
pub const fn known_to(instance: InstanceId) -> u8 {
    version_byte(instance) & ((1 << FLAGS_SHIFT) - 1)
}

const fn version_byte(instance: InstanceId) -> u8 {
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
    use alloc::collections::BTreeSet;

    #[test]
    fn marked_id_contains_rules_and_time() {
        let marked = current(InstanceId(u128::MAX));

        assert_eq!(known_to(marked), CURRENT);
        assert_eq!(marked.0 >> 80, u128::MAX >> 80, "the upper bits order the instances");
        assert_eq!(current(marked), marked);
        assert_eq!(current(instance(marked)), marked);
    }

    #[test]
    fn ids_that_differ_in_any_bit_stay_different() {
        let flipped = (0..128).map(|bit| InstanceId(u128::MAX ^ (1 << bit)));
        assert_eq!(flipped.map(instance).collect::<BTreeSet<_>>().len(), 128);
    }

    #[test]
    fn times_keep_their_order() {
        let seconds = (0..1000).map(|minute| 1_800_000_000 + 60 * minute);
        for per_second in [1, 1_000, 1_000_000, 1_000_000_000] {
            let ids = seconds.clone().map(|second| instance(InstanceId(second * per_second)));
            assert!(ids.is_sorted(), "{per_second}");
        }
    }

    #[test]
    fn unmarked_id_is_of_the_first_release() {
        assert_eq!([InstanceId(0), InstanceId(7), InstanceId(u128::MAX)].map(known_to), [0; 3]);
    }
}
