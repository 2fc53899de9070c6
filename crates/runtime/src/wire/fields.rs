//! Fields that several messages have in common, in both directions.

use super::v1;
use bytes::Bytes;
use roundelay_core::{
    InstanceId, Member, Name, NodeId, View,
    change::Completeness,
    tokenring::{self, Kind, LockName, Mode, PERMITS_MAX, Taken},
    view::MEMBERS_MAX,
};
use std::time::Duration;

pub(crate) const LEASE_MAX: Duration = Duration::from_hours(30 * 24);

/// The encoding of [`Kind::Unused`](roundelay_core::tokenring::Kind::Unused).
const UNUSED: u32 = u16::MAX as u32;

/// The maximum number of tokens after a gap that one message acknowledges.
const PASSES_MAX: usize = 4096;

/// The reason why data from a peer is not valid. Its link is closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error("not a message: {0}")]
    Protobuf(#[from] prost::DecodeError),
    /// A field has an impossible value.
    #[error("a message with an impossible {0}")]
    Field(&'static str),
    #[error("a message of {0} bytes")]
    TooLarge(usize),
}

pub(super) type Checked<T> = Result<T, WireError>;
/// A valid value, or `None` if only a newer version understands it. Such messages are skipped.
pub(super) type IfKnown<T> = Result<Option<T>, WireError>;

pub(super) fn check(is_valid: bool, field: &'static str) -> Checked<()> {
    if is_valid { Ok(()) } else { Err(WireError::Field(field)) }
}

pub(super) fn required<T>(field: Option<T>, name: &'static str) -> Checked<T> {
    field.ok_or(WireError::Field(name))
}

pub(super) fn to_name(name: &str) -> Checked<Name> {
    Name::new(name).map_err(|_| WireError::Field("name"))
}

pub(super) fn to_instance(id: &[u8]) -> Checked<InstanceId> {
    let bytes = id.try_into().map_err(|_| WireError::Field("instance id"))?;
    Ok(InstanceId(u128::from_be_bytes(bytes)))
}

pub(super) fn from_instance(id: InstanceId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

pub(super) fn to_lock_name(lock: &str) -> Checked<LockName> {
    LockName::new(lock).ok_or(WireError::Field("lock name"))
}

pub(super) fn to_position(position: u32) -> Checked<u16> {
    match u16::try_from(position) {
        Ok(position) if usize::from(position) < MEMBERS_MAX => Ok(position),
        _ => Err(WireError::Field("position")),
    }
}

/// Checks a list with one number per member.
pub(super) fn to_vector(vector: Vec<u64>) -> Checked<Vec<u64>> {
    check(vector.len() <= MEMBERS_MAX, "vector")?;
    Ok(vector)
}

pub(super) fn to_view(view: v1::View) -> IfKnown<View> {
    let mode = match v1::Mode::try_from(view.mode) {
        Ok(v1::Mode::Rest) => Mode::Rest,
        Ok(v1::Mode::Circulate) => Mode::Circulate,
        Err(_) => return Ok(None),
    };

    let members = to_members(&view.members)?;
    let ring = to_ring(&view.ring, members.len())?;

    let lease = Duration::from_nanos(view.lease);
    check(!lease.is_zero() && lease <= LEASE_MAX, "lease")?;

    Ok(Some(View { number: view.number, members: members.into(), ring: ring.into(), mode, lease }))
}

/// Checks that a view has members, and that their ids differ.
fn to_members(members: &[v1::Member]) -> Checked<Vec<Member>> {
    check((1..=MEMBERS_MAX).contains(&members.len()), "number of members")?;
    let members = members.iter().map(to_member).collect::<Checked<Vec<_>>>()?;

    let mut ids: Vec<NodeId> = members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    check(ids.windows(2).all(|pair| pair[0] != pair[1]), "list of members")?;

    Ok(members)
}

fn to_member(member: &v1::Member) -> Checked<Member> {
    let name = to_name(&member.name)?;
    let instance = to_instance(&member.life)?;
    Ok(Member { id: name.id(), name, life: instance, incarnation: member.incarnation })
}

/// Checks that a ring begins with the first member, and contains each member once.
fn to_ring(positions: &[u32], members: usize) -> Checked<Vec<u16>> {
    check(positions.len() == members && positions.first() == Some(&0), "ring")?;

    let mut seen = [false; MEMBERS_MAX];
    let mut ring = Vec::with_capacity(members);
    for &position in positions {
        let position = to_position(position)?;
        let at = usize::from(position);
        check(at < members && !seen[at], "ring")?;

        seen[at] = true;
        ring.push(position);
    }

    Ok(ring)
}

pub(super) fn from_view(view: &View) -> v1::View {
    let members = view.members.iter().map(|member| v1::Member {
        name: member.name.to_string(),
        life: from_instance(member.life),
        incarnation: member.incarnation,
    });
    let mode = match view.mode {
        Mode::Rest => v1::Mode::Rest,
        Mode::Circulate => v1::Mode::Circulate,
    };

    v1::View {
        number: view.number,
        members: members.collect(),
        ring: view.ring.iter().copied().map(u32::from).collect(),
        mode: mode.into(),
        lease: u64::try_from(view.lease.as_nanos()).unwrap_or(u64::MAX),
    }
}

pub(super) fn to_received(received: v1::Received) -> Checked<tokenring::Received> {
    let v1::Received { up_to, also } = received;
    check(also.len() <= PASSES_MAX, "acknowledgement")?;
    check(also.windows(2).all(|pair| pair[0] < pair[1]), "acknowledgement")?;
    check(also.first().is_none_or(|first| *first > up_to), "acknowledgement")?;

    Ok(tokenring::Received { up_to, also })
}

pub(super) fn from_received(received: &tokenring::Received) -> v1::Received {
    v1::Received { up_to: received.up_to, also: received.also.clone() }
}

pub(super) fn to_kind(number: u64) -> Checked<Kind> {
    match u16::try_from(number) {
        Ok(0) => Ok(Kind::Plain),
        Ok(permits @ 1..=PERMITS_MAX) => Ok(Kind::Counted(permits)),
        Ok(_) if number == UNUSED.into() => Ok(Kind::Unused),
        _ => Err(WireError::Field("kind of lock")),
    }
}

pub(super) fn from_kind(kind: Kind) -> u32 {
    match kind {
        Kind::Plain => 0,
        Kind::Counted(permits) => permits.into(),
        Kind::Unused => UNUSED,
    }
}

pub(super) fn to_taken(taken: &[v1::Taken]) -> Checked<Vec<Taken>> {
    check(taken.len() <= MEMBERS_MAX, "table of permits")?;

    let mut seen = [false; MEMBERS_MAX];
    let mut all = Vec::with_capacity(taken.len());
    for v1::Taken { at, fence, slots } in taken {
        let at = to_position(*at)?;
        check(!seen[usize::from(at)] && !slots.is_empty(), "table of permits")?;

        seen[usize::from(at)] = true;
        all.push(Taken { at, fence: *fence, slots: to_slots(slots)? });
    }

    Ok(all)
}

pub(super) fn from_taken(taken: &Taken) -> v1::Taken {
    v1::Taken { at: taken.at.into(), fence: taken.fence, slots: from_slots(&taken.slots) }
}

pub(super) fn to_slots(slots: &[u32]) -> Checked<Vec<u16>> {
    check(slots.windows(2).all(|pair| pair[0] < pair[1]), "permit")?;
    slots.iter().copied().map(to_slot).collect()
}

fn to_slot(slot: u32) -> Checked<u16> {
    match u16::try_from(slot) {
        Ok(slot) if slot < PERMITS_MAX => Ok(slot),
        _ => Err(WireError::Field("permit")),
    }
}

pub(super) fn from_slots(slots: &[u16]) -> Vec<u32> {
    slots.iter().copied().map(u32::from).collect()
}

pub(crate) fn from_completeness(completeness: Completeness) -> i32 {
    i32::from(match completeness {
        Completeness::Complete => v1::Completeness::Complete,
        Completeness::Doubtful => v1::Completeness::Doubtful,
        Completeness::Lacking => v1::Completeness::Lacking,
    })
}

/// A node vouches for nothing with an unknown value.
pub(crate) fn to_completeness(number: i32) -> Completeness {
    match v1::Completeness::try_from(number) {
        Ok(v1::Completeness::Complete) => Completeness::Complete,
        Ok(v1::Completeness::Doubtful) => Completeness::Doubtful,
        Ok(v1::Completeness::Lacking) | Err(_) => Completeness::Lacking,
    }
}
