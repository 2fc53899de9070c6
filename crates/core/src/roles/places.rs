//! The part of roles that the view change uses. It admits joiners, and stores the plan in a value (R2, R5).
//!
//! Size and zones follow the holds in [`Value::later`]: the word `plan`, the size in one byte, and the zone of each
//! member. A zone has its length in one byte, and an empty one stands for none. Later versions may append data.

use super::{
    absent::Absent,
    leavers::Leavers,
    plan::{Plan, SIZE_DEFAULT, SIZE_MIN, Voter},
    storage::{Storage, announces_retirement, declared_storage, lacks_disk, storage_of},
};
use crate::{
    branch::Branch,
    holds,
    id::{InstanceId, Name, NodeId},
    time::Time,
    view::{MEMBERS_MAX, Member, Value, View},
};
use alloc::{collections::BTreeMap, vec::Vec};
use bytes::Buf as _;

const PLAN_MARK: &[u8] = b"plan";

/// What a member knows about the next view, beyond the value of the current one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Places {
    /// The size that an operator has asked this member for.
    pub(super) wanted_size: Option<usize>,
    /// The zones of this node and of its peers.
    pub(super) zones: BTreeMap<NodeId, Name>,
    /// The members whose places are open.
    pub(super) leavers: Leavers,
    /// The members and absent members that never return.
    pub(super) retired: Leavers,
    /// No ballot starts before this time, because the members stop together (R11).
    pub(crate) keeps_view_until: Time,
    /// Whether this node observes without volunteering. A witness takes part even then, but asks for no place (R4).
    pub(crate) wants_no_place: bool,
    /// The storage that a successor needs, while the last members with disks stop (R11).
    pub(super) kept_storage: Option<Storage>,
}

impl Places {
    /// Returns the absent members of the view `next`, without a witness. `departed` has the members that it leaves out.
    pub(crate) fn next_absent<'a>(
        &self,
        current: &Plan,
        departed: impl Iterator<Item = &'a Member>,
        (old, next): (&View, &View),
    ) -> Absent {
        // Suppose C has left for good without saying so. As the witness, it would be awaited for ever.
        let expected = departed.filter(|it| announces_retirement(it.life));
        let departed = expected.map(|it| Voter::new(it.name.clone(), it.life, None)).collect();

        let places = self.next(current, members_of(next)).places();
        current.absent.after(departed, (old, next), places, |it| self.retired.contains(it))
    }

    /// Returns whether this member may leave the group to a node that joins.
    pub(crate) fn accepts_successor(&self, instance: InstanceId) -> bool {
        declared_storage(instance).is_none_or(|storage| Some(storage) >= self.kept_storage)
    }

    /// Returns whether a member has to go, so that the view stays on disks.
    pub(crate) fn excludes(&self, instance: InstanceId) -> bool {
        self.kept_storage.is_some() && lacks_disk(instance)
    }

    /// Returns the joiners that the next view admits beside the members that stay, the best first.
    pub(crate) fn admit<'a>(
        &self,
        current: &Plan,
        staying: impl Iterator<Item = (&'a Name, InstanceId)>,
        joiners: impl Iterator<Item = (&'a Name, InstanceId)>,
    ) -> impl Iterator<Item = NodeId> {
        let staying = self.leavers.staying(&self.next(current, staying));

        // Suppose A and B have logs, and admit C, which has none. A message that only B and C have is confirmed, and
        // is lost if A and C go on after a power failure. Less storage is only better than the end of the group (R8).
        let is_last_resort = current.voters.len() == 1 && staying.voters.is_empty();
        let has_storage =
            |instance| is_last_resort || current.storage_lacked_by(instance).is_none();

        let joiners = joiners.filter(|(_, it)| has_storage(*it) && self.accepts_successor(*it));
        let joiners = joiners.map(|(name, instance)| self.voter(name, instance, current)).collect();
        staying.admit(joiners).into_iter().map(|voter| voter.name.id())
    }

    /// Returns the stored form of the plan of the next view. It is empty if the group has no size.
    pub(crate) fn encode(&self, current: &Plan, next: &View) -> Vec<u8> {
        let Plan { size, voters, .. } = self.next(current, members_of(next));
        let Some(size) = size else { return Vec::new() };

        let mut out = PLAN_MARK.to_vec();
        out.push(size as u8);
        for voter in &voters {
            let zone = voter.zone.as_ref().map_or("", Name::as_str);
            out.push(zone.len() as u8);
            out.extend(zone.as_bytes());
        }
        out
    }

    /// Returns the plan that follows the current one with these members.
    fn next<'a>(
        &self,
        current: &Plan,
        members: impl Iterator<Item = (&'a Name, InstanceId)>,
    ) -> Plan {
        let voters = members.map(|(name, instance)| self.voter(name, instance, current)).collect();
        Plan { size: self.wanted_size.or(current.size), ..current.with_voters(voters) }
    }

    fn voter(&self, name: &Name, instance: InstanceId, current: &Plan) -> Voter {
        let listed = current.voter(name).filter(|voter| voter.instance == instance);
        let zone = self.zones.get(&name.id()).or_else(|| listed?.zone.as_ref());
        Voter::new(name.clone(), instance, zone.cloned())
    }
}

impl Plan {
    /// Returns the plan of a value.
    pub(crate) fn of(group_id: u64, value: &Value) -> Self {
        let view = &value.view;
        let stored = decode(&mut holds::after_table(value), view.len());
        let (size, zones) = stored.unzip();

        let mut zones = zones.into_iter().flatten();
        let voter = |it: &Member| Voter::new(it.name.clone(), it.life, zones.next().flatten());
        let voters = view.members.iter().map(voter).collect();

        let size = size.or_else(|| is_created_automatically(view).then_some(SIZE_DEFAULT));
        let origin = Branch::of(group_id, value).origin;
        let plan = Self::new(group_id, origin, view.number, size, voters);
        Self { absent: Absent::of(value), ..plan }
    }
}

/// Returns the data that follows the plan of a value.
pub(super) fn after_plan(value: &Value) -> &[u8] {
    let mut bytes = holds::after_table(value);
    decode(&mut bytes, value.view.len());
    bytes
}

fn members_of(view: &View) -> impl Iterator<Item = (&Name, InstanceId)> {
    view.members.iter().map(|member| (&member.name, member.life))
}

/// Whether automatic nodes have just created the group. The value of a first view has no plan.
fn is_created_automatically(view: &View) -> bool {
    view.members.iter().all(|member| member.incarnation == 1 && storage_of(member.life).is_some())
}

/// Consumes the size and the zones of this many members, and returns them if they are valid.
fn decode(bytes: &mut &[u8], members: usize) -> Option<(usize, Vec<Option<Name>>)> {
    *bytes = bytes.strip_prefix(PLAN_MARK)?;
    let size = usize::from(bytes.try_get_u8().ok()?);

    let mut zones = Vec::new();
    for _ in 0..members {
        let length = bytes.try_get_u8().ok()?;
        let zone = str::from_utf8(bytes.split_off(..usize::from(length))?).ok()?;
        zones.push(Name::new(zone).ok());
    }

    (SIZE_MIN..=MEMBERS_MAX).contains(&size).then_some((size, zones))
}
