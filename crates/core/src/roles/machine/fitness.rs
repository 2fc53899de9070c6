//! The role of a node that is unfit to vote (V15).

use super::{Cx, Message, Phase, Roles};
use crate::{
    fitness::{Cause, Handicap},
    id::{Name, NodeId},
    time::Time,
};
use alloc::vec::Vec;

impl Roles {
    /// Returns whether this cause can cost the node its place. Only a slow disk does so if the node cannot observe.
    pub(crate) fn heeds(&self, cause: Cause) -> bool {
        match cause {
            Cause::SlowDisk => true,
            Cause::CannotSave | Cause::FullDisk => self.me.is_automatic(),
            Cause::Stalls => self.me.is_automatic() && self.plan().is_some(),
        }
    }

    /// Returns whether this node has no place, and judges itself before it asks for one.
    pub(crate) fn is_judged_as_observer(&self) -> bool {
        let has_no_place = matches!(self.phase, Phase::Observing(_) | Phase::Joining(_));
        self.observes && has_no_place
    }

    pub(crate) fn is_joining(&self) -> bool {
        matches!(self.phase, Phase::Joining(_))
    }

    /// Takes the handicap of a node that rests. Returns whether it does without a place.
    pub(crate) fn rests(&mut self, handicap: Option<Handicap>, now: Time) -> bool {
        let me = self.me.name.id();
        let would_report = |member| self.spreading.is_linked(member);
        let helps = |own| {
            self.plan().is_none_or(|plan| {
                let staying = self.spreading.leavers.staying(plan).voters;
                self.rest.helps(me, own, (plan, &staying), would_report, now)
            })
        };

        self.rest.is_active = handicap.filter(|it| self.heeds(it.cause)).is_some_and(helps);
        self.rest.has_cost_place |= self.rest.is_active && !self.observes;
        self.rest.is_active
    }

    /// Tells the other nodes of the handicap of this member, so that they can compare theirs with it.
    pub(crate) fn announce_handicap(&self, handicap: Option<Handicap>, cx: &mut Cx<'_>) {
        if let Some(handicap) = handicap {
            self.spreading.send_to_all(handicap.into(), cx);
        }
    }

    pub(crate) fn announce_disk(&self, is_full: bool, cx: &mut Cx<'_>) {
        self.spreading.send_to_all(Message::FullDisk(is_full), cx);
    }

    pub(crate) fn note_own_disk(&mut self, is_full: bool, now: Time) {
        self.rest.on_disk_report(self.me.name.id(), is_full, now);
    }

    /// Returns the members with full disks that keep their places. An observer leaves that judgement to its member.
    pub(crate) fn full_members(&self, now: Time) -> Vec<Name> {
        let matters = self.rest.knows_full_disk(now) && !self.observes;
        let Some(plan) = self.plan().filter(|_| matters) else { return Vec::new() };

        let staying = self.spreading.leavers.staying(plan).voters;
        self.rest.full_members(plan, &staying, now)
    }

    pub(crate) fn reported_cause(&self, member: NodeId, now: Time) -> Option<Cause> {
        self.rest.reported(member, now).map(|handicap| handicap.cause)
    }

    /// Returns whether the lease of this member may soon wait for the stalls of another one (L17).
    pub(crate) fn is_lease_at_risk(&self, now: Time) -> bool {
        self.plan().is_some_and(|plan| self.rest.is_lease_at_risk(plan, now))
    }

    /// Lets a member that stalls or has a full disk send its clients to other members, or serve them again.
    ///
    /// Suppose A waited until it had a connection for its clients. A firewall may drop its calls, or each round trip may
    /// cost it a stall. B and C would then wait for A without end, and a failure of B would stop the holders on C. So A
    /// yields without a connection, too, although its own holds may expire.
    ///
    /// Suppose A has accused itself, stops stalling, and grants a lock at once. B and C may have endorsed the accusation
    /// already, and their next view would end that lock. So A serves nobody while it `is_accused`.
    pub(crate) fn update_yielding(&mut self, wants_to_go: bool, is_accused: bool, cx: &mut Cx<'_>) {
        match self.phase {
            Phase::Member if wants_to_go => self.enter(Phase::Yielding, cx),
            Phase::Yielding if !wants_to_go && !is_accused => self.enter(Phase::Member, cx),
            _ => {}
        }
    }

    pub(crate) fn is_yielding(&self) -> bool {
        self.phase == Phase::Yielding
    }

    /// Returns whether this member may give up its place as unfit. One that is about to stop goes anyway.
    pub(crate) fn can_be_spared(&self, now: Time) -> bool {
        let Some(plan) = self.plan() else { return false };

        let staying = self.spreading.leavers.staying(plan).voters;
        !self.is_departing() && self.rest.can_spare(&self.me.name, plan, &staying, now)
    }
}
