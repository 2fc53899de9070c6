//! Encodes and validates the messages about roles.

use super::{
    fields::{Checked, IfKnown, check, from_instance, to_instance, to_name},
    v1::{self, roles::Body},
};
use roundelay_core::{
    InstanceId, Name, NodeId,
    roles::{Absent, Message, Plan, SIZE_MIN, Voter},
    view::MEMBERS_MAX,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of message needs an arm")]
pub(super) fn from_roles(message: &Message) -> v1::Roles {
    let body = match message {
        Message::Plan(plan) => Body::Plan(from_plan(plan)),
        Message::Zone(zone) => Body::Zone(zone.to_string()),
        Message::Leaving(instances) => Body::Leaving(from_leavers(instances)),
        &Message::Stopping { view, position } => Body::Stopping(v1::Stopping { view, position }),
        Message::SlowDisk(took) => Body::SlowDiskMs(took.as_millis() as u32),
        Message::Retired(instances) => Body::Retired(from_leavers(instances)),
        Message::Stalled(took) => Body::StalledMs(took.as_millis() as u32),
        Message::CannotSave => Body::CannotSave(v1::Empty {}),
        Message::FullDisk(is_full) => Body::FullDisk(*is_full),
        _ => unreachable!("the core has the same version, so all its messages are listed"),
    };

    v1::Roles { body: Some(body) }
}

pub(super) fn to_roles(message: v1::Roles) -> IfKnown<Message> {
    let Some(body) = message.body else { return Ok(None) };

    Ok(Some(match body {
        Body::Plan(plan) => Message::Plan(Arc::new(to_plan(&plan)?)),
        Body::Zone(zone) => Message::Zone(to_name(&zone)?),
        Body::Leaving(leavers) => Message::Leaving(to_leavers(&leavers)?),
        Body::Stopping(v1::Stopping { view, position }) => Message::Stopping { view, position },
        Body::SlowDiskMs(ms) => Message::SlowDisk(Duration::from_millis(ms.into())),
        Body::Retired(leavers) => Message::Retired(to_leavers(&leavers)?),
        Body::StalledMs(ms) => Message::Stalled(Duration::from_millis(ms.into())),
        Body::CannotSave(v1::Empty {}) => Message::CannotSave,
        Body::FullDisk(is_full) => Message::FullDisk(is_full),
    }))
}

fn from_leavers(instances: &[InstanceId]) -> v1::Leavers {
    v1::Leavers { instances: instances.iter().copied().map(from_instance).collect() }
}

fn to_leavers(v1::Leavers { instances }: &v1::Leavers) -> Checked<Vec<InstanceId>> {
    check(instances.len() <= MEMBERS_MAX, "number of members")?;
    instances.iter().map(|instance| to_instance(instance)).collect()
}

fn from_plan(plan: &Plan) -> v1::Plan {
    v1::Plan {
        group_id: plan.group_id,
        origin: plan.origin,
        view: plan.view,
        size: plan.size.map_or(0, |size| size as u32),
        voters: plan.voters.iter().map(from_voter).collect(),
        absent: plan.absent.members.iter().map(from_voter).collect(),
        has_witness: plan.absent.has_witness,
    }
}

fn to_plan(plan: &v1::Plan) -> Checked<Plan> {
    let size = (plan.size != 0).then_some(plan.size as usize);
    check(size.is_none_or(|size| (SIZE_MIN..=MEMBERS_MAX).contains(&size)), "size")?;
    let listed = plan.voters.len() + plan.absent.len();
    check(!plan.voters.is_empty() && listed <= MEMBERS_MAX, "number of members")?;
    check(!plan.has_witness || (plan.voters.len() == 2 && listed > 2), "witness")?;

    let voters = plan.voters.iter().map(to_voter).collect::<Checked<Vec<_>>>()?;
    let absent = plan.absent.iter().map(to_voter).collect::<Checked<Vec<_>>>()?;
    let ids: BTreeSet<NodeId> = voters.iter().chain(&absent).map(|it| it.name.id()).collect();
    check(ids.len() == listed, "list of members")?;

    let mut decoded = Plan::new(plan.group_id, plan.origin, plan.view, size, voters);
    decoded.absent = Absent::new(absent, plan.has_witness);
    Ok(decoded)
}

fn from_voter(voter: &Voter) -> v1::Voter {
    v1::Voter {
        name: voter.name.to_string(),
        instance: from_instance(voter.instance),
        zone: voter.zone.as_ref().map_or_default(Name::to_string),
    }
}

fn to_voter(voter: &v1::Voter) -> Checked<Voter> {
    let zone = match voter.zone.as_str() {
        "" => None,
        zone => Some(to_name(zone)?),
    };

    Ok(Voter::new(to_name(&voter.name)?, to_instance(&voter.instance)?, zone))
}
