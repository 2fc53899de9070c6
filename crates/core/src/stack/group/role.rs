//! The steps of the group when its node changes the role.

use super::{Group, Leaving};
use crate::{
    bootstrap::{self, Phase},
    change, holds,
    id::NodeId,
    multicast::{self, Multicast},
    roles::{Action, Condition, Standing, lacks_disk},
    stack::{Command, Cx, Event},
    tokenring::{self, TokenRing},
};

impl Group {
    pub(in crate::stack) fn standing(&self) -> Standing {
        let change = &self.change.machine;
        if change.view().is_some() {
            return Standing::Member { is_settled: change.is_settled() };
        }

        let phase = self.bootstrap.machine.status().phase;
        if change.is_listed() || matches!(phase, Phase::Tentative | Phase::Active) {
            return Standing::Needed;
        }
        let origin = self.rivals.branch.as_ref().map(|branch| branch.origin);
        Standing::Outside { origin, lacks_link: change.lacks_link() }
    }

    /// Returns what the departure of this node depends on, if it is a member.
    pub(in crate::stack) fn condition(&self) -> Option<Condition> {
        let change = &self.change.machine;
        change.view().filter(|_| !change.has_left())?;

        let position =
            self.order.as_ref().map_or(Some(0), |order| order.machine.settled_position());
        // The next view may count on a member that has reported.
        let is_changing = change.has_reported() && change.reaches_quorum();

        // The others go by the mark of the instance, so this member must not count itself differently.
        let saves_holds = self.holds.machine.has_disk();

        Some(Condition {
            has_peer: self.has_own_peer(),
            has_quorum: change.reaches_quorum(),
            hears_all: change.is_steady(),
            is_settled: change.is_settled() && change.are_all_complete(),
            has_disk: saves_holds && !lacks_disk(change.config().life),
            is_leaving: self.leaving != Leaving::No,
            end: position.filter(|_| self.is_drained() && !is_changing),
        })
    }

    pub(in crate::stack) fn peers_up(&self) -> impl Iterator<Item = NodeId> {
        self.up.iter().copied()
    }

    /// Returns whether a peer is up that is not in another group.
    pub(in crate::stack) fn has_own_peer(&self) -> bool {
        self.peers_up().any(|peer| !self.bootstrap.machine.is_active_elsewhere(peer))
    }

    /// Returns whether a peer is up, and has not said that it is in a group.
    pub(in crate::stack) fn is_waiting(&self, peer: NodeId) -> bool {
        self.up.contains(&peer) && !self.bootstrap.machine.is_active(peer)
    }

    /// Sets whether clients have to use another node. Those that wait for a lock are dismissed, and guards stay.
    pub(in crate::stack) fn set_observing(&mut self, observes: bool, cx: &mut Cx<'_>) {
        if observes && !self.observes {
            self.with_lock(cx, TokenRing::dismiss_waiters);
        }
        self.observes = observes;
    }

    /// Stops or resumes the attempts to join. The stack hides or shows the links.
    pub(in crate::stack) fn set_dormant(&mut self, is_dormant: bool, cx: &mut Cx<'_>) {
        self.is_dormant = is_dormant;
        if !is_dormant {
            return;
        }

        self.change.machine.stop_joining();
        if let Some(order) = &mut self.order {
            order.step(cx, Multicast::stop_joining);
        }
    }

    pub(in crate::stack) fn perform(&mut self, action: Action, cx: &mut Cx<'_>) {
        match action {
            Action::Create => self.bootstrap.step(cx, bootstrap::Bootstrap::start_automatically),
            Action::Renew => self.change.command(change::Command::Renew, cx),
            Action::Retire if self.has_clients() => {}
            Action::Retire => self.change.step(cx, change::ViewChange::retire),
        }
    }

    /// Returns the refusal of a command that would make a client depend on an observer (R7).
    pub(super) fn refusal_of_observer(command: &Command) -> Option<Event> {
        match command {
            Command::Lock(
                tokenring::Command::Lock { lock, ticket, .. }
                | tokenring::Command::Relock { lock, next: ticket, .. },
            )
            | Command::Holds(holds::Command::Return { lock, ticket, .. }) => {
                let reason = tokenring::Refusal::Leaving;
                Some(
                    tokenring::Event::Refused { lock: lock.clone(), ticket: *ticket, reason }
                        .into(),
                )
            }
            Command::Order(multicast::Command::Send { ticket, .. }) => {
                let reason = multicast::Refusal::Leaving;
                Some(multicast::Event::Refused { ticket: *ticket, reason }.into())
            }
            _ => None,
        }
    }

    /// Whether a guard, a message or a request would be lost if this member left its view.
    pub(in crate::stack) fn has_clients(&self) -> bool {
        self.lock.as_ref().is_some_and(|lock| lock.machine.has_clients())
            || self.order.as_ref().is_some_and(|order| order.machine.has_pending_sends())
            || self.holds.machine.has_requests()
    }
}
