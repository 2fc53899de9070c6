//! Finds the last view of a group that has stopped, and recovers the group at a member or a former member (V9, V14).

use super::{Cx, Stack};
use crate::{
    branch::Branch,
    change::{self, ForceError},
    detector::State,
    gossip::MemberState,
    id::{InstanceId, Name},
    roles::Absent,
    tokenring::first_view_above,
};
use alloc::vec::Vec;

/// The newest view that a node has heard of, and the age of its own data.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LastView {
    /// The first group in the history of the view.
    pub origin: u64,
    /// The number of the view.
    pub number: u64,
    /// The members, in the order of the view.
    pub members: Vec<(Name, InstanceId)>,
    /// The witness of the view, if it has one.
    #[doc(hidden)]
    pub witness: Option<Name>,
    /// The node's last view as a member, or 0.
    pub stored: u64,
    /// Whether the node knows of a later view without it, or has agreed to one. Its data may then lack any later change.
    pub has_left: bool,
    /// The position of the last message in its durable log, if it has such a log.
    #[doc(hidden)]
    pub durable_position: Option<u64>,
}

impl Stack {
    /// Returns the newest view that this node has heard of.
    pub fn last_view(&self) -> Option<LastView> {
        let change = self.group.as_ref().map(|group| &group.change.machine);
        let log = self.order().filter(|order| order.is_durable());
        let durable_position = log.map(|order| order.status().position);

        let own = change.and_then(|change| {
            let value = change.newest_value()?;
            Some(LastView {
                origin: Branch::of(change.group_id(), value).origin,
                number: value.view.number,
                members: value.view.members.iter().map(|it| (it.name.clone(), it.life)).collect(),
                witness: Absent::of(value).witness().map(|it| it.name.clone()),
                stored: change.stored_view(),
                has_left: change.is_former_member(),
                durable_position,
            })
        });

        // An observer may have changed its group since it was a member (V13).
        let Some(plan) = self.plan().filter(|_| self.view().is_none()) else { return own };
        match own.filter(|own| own.origin == plan.origin) {
            Some(own) if own.number >= plan.view => Some(own),
            own => Some(LastView {
                origin: plan.origin,
                number: plan.view,
                members: plan.voters.iter().map(|it| (it.name.clone(), it.instance)).collect(),
                witness: plan.absent.witness().map(|it| it.name.clone()),
                stored: own.map_or(0, |own| own.stored),
                has_left: true,
                durable_position,
            }),
        }
    }

    pub(super) fn on_recover(&mut self, dead: &[Name], fence_above: u64, cx: &mut Cx<'_>) {
        if let Err(error) = self.recover(dead, first_view_above(fence_above), cx) {
            cx.emit(change::Event::ForceRefused(error).into());
        }
    }

    fn recover(&mut self, dead: &[Name], least: u64, cx: &mut Cx<'_>) -> Result<(), ForceError> {
        let last = self.last_view().filter(|last| last.stored > 0 && !self.leaving);
        let last = last.ok_or(ForceError::NotAMember)?;
        let is_former = last.stored < last.number;
        if is_former {
            self.check_all_dead(&last, dead)?;
        }

        let group = self.group.as_mut().ok_or(ForceError::NotAMember)?;
        if let Some(error) = group.recovery_error(dead, cx) {
            return Err(error);
        }

        let mut result = Ok(());
        group.change.step(cx, |change, cx| {
            if is_former {
                result = change.recover_alone(last.number, least, cx);
            } else {
                change.force(dead, least, cx);
            }
        });
        result
    }

    /// Checks that exactly the other members of the last view are named, and that none of them runs with its data.
    fn check_all_dead(&self, last: &LastView, dead: &[Name]) -> Result<(), ForceError> {
        let group = self.group.as_ref().ok_or(ForceError::NotAMember)?;
        let me = &group.change.machine.config().name;

        let mut members: Vec<Name> = last.members.iter().map(|(name, _)| name.clone()).collect();
        let votes = |name: &Name| members.contains(name) || last.witness.as_ref() == Some(name);
        if let Some(name) = dead.iter().find(|name| !votes(name)) {
            return Err(ForceError::Unknown { name: name.clone(), members });
        }

        let is_up = |id| self.is_up(id);
        // An observer has links to few nodes, and hears of the others by gossip. Without any link, that is stale.
        let is_connected =
            self.detector.machine.peers().iter().any(|(_, state)| *state == State::Up);
        let is_running = |(name, instance): &&(Name, InstanceId)| {
            let known = self.gossip().and_then(|gossip| gossip.member(name.id()));
            let is_alive =
                known.is_some_and(|it| it.life == *instance && it.state == MemberState::Alive);
            let has_restarted =
                is_up(name.id()) && group.rivals.is_listed_since(name.id(), last.number);
            (is_alive && is_connected) || has_restarted
        };
        if let Some((name, _)) = last.members.iter().find(is_running) {
            return Err(ForceError::Alive { name: name.clone(), by: me.clone() });
        }
        if group.rivals.working().any(is_up) {
            return Err(ForceError::Majority);
        }

        members.retain(|name| name != me && !dead.contains(name));
        if members.is_empty() { Ok(()) } else { Err(ForceError::Missing(members)) }
    }
}
