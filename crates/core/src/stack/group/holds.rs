//! Connects the holds to the lock and to the view change.

use super::Group;
use crate::{
    holds::{self, Hold, Holds, Mutation, Notice, Refusal},
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol as _},
    stack::Cx,
    time::Time,
    tokenring::{self, TokenRing},
};

impl Group {
    pub(in crate::stack) fn drive_holds(&mut self, input: InputOf<Holds>, cx: &mut Cx<'_>) {
        self.with_holds(cx, |holds, cx| holds.handle(input, cx));
    }

    pub(in crate::stack) fn on_holds_message(
        &mut self,
        from: NodeId,
        message: holds::Message,
        cx: &mut Cx<'_>,
    ) {
        if self.is_in_group(from) {
            self.drive_holds(Input::Message { from, message }, cx);
        }
    }

    /// Does the work of holds that is repeated with each heartbeat.
    pub(super) fn on_holds_beat(&mut self, cx: &mut Cx<'_>) {
        let is_stalled = self.change.machine.is_stalled();
        if is_stalled != self.holds.machine.is_stalled() {
            self.with_holds(cx, |holds, cx| holds.set_stalled(is_stalled, cx));
        }

        self.ask_for_tables(None, cx);
    }

    /// Asks one member, or all, for the tables that the ballot of this restarted member waits for (L13).
    pub(super) fn ask_for_tables(&mut self, only: Option<NodeId>, cx: &mut Cx<'_>) {
        let positions = self.change.machine.missing_tables();
        if positions != 0 {
            self.with_holds(cx, |holds, cx| holds.ask_for_tables(positions, only, cx));
        }
    }

    /// Passes the holds with which the view ends to the view change (L9).
    pub(super) fn attach_holds(&mut self, cx: &mut Cx<'_>) {
        let Some(attachment) = self.holds.machine.attachment() else { return };

        self.change.step(cx, |change, cx| change.attach(attachment, cx));
    }

    /// Lets the holds take a step, and passes the consequences on.
    pub(super) fn with_holds(
        &mut self,
        cx: &mut Cx<'_>,
        step: impl FnOnce(&mut Holds, &mut Context<'_, Holds>),
    ) {
        self.holds.machine.set_renewers(self.change.machine.renewers());
        self.holds.step(cx, step);

        if let Some(lock) = &mut self.lock {
            lock.machine.set_holds_return(self.holds.machine.obstacle() == Some(Refusal::Stalled));
        }

        while let Some(notice) = self.holds.machine.next_notice() {
            self.on_notice(notice, cx);
        }
    }

    fn on_notice(&mut self, notice: Notice, cx: &mut Cx<'_>) {
        match notice {
            // A hold does not keep the token, so each member has to block the lock itself (L2).
            // Otherwise A's client would release its guard after the take, the token would go to B,
            // and B would grant the lock while the holder still works.
            Notice::Added(_) if self.omits(Mutation::GrantsDespiteHold) => {}
            Notice::Added(Hold { lock, access, slot, .. }) => {
                self.with_lock(cx, |ring, _| ring.reserve(lock, access, slot));
            }
            Notice::Ended(Hold { lock, access, slot, .. }) => {
                self.with_lock(cx, |ring, cx| ring.unreserve(&lock, access, slot, cx));
            }
            Notice::Stored { ticket, hold } => {
                let is_guarded = self.is_guarded(&hold, cx.now());
                self.with_holds(cx, |holds, cx| holds.confirm_take(ticket, hold, is_guarded, cx));
            }
            Notice::Returning { ticket, hold: Hold { lock, access, slot, .. } } => {
                self.with_lock(cx, |ring, cx| ring.replace_hold(&lock, ticket, (access, slot), cx));
            }
            Notice::Revoked { lock, ticket } => {
                self.with_lock(cx, |ring, cx| ring.revoke_replacement(&lock, ticket, cx));
            }
            Notice::NotHeld { lock, ticket } => {
                let reason = tokenring::Refusal::NotHeld;
                cx.emit(tokenring::Event::Refused { lock, ticket, reason }.into());
            }
            Notice::FinalTable => self.attach_holds(cx),
            Notice::RenewedAhead => self.change.machine.note_renewal_ahead(),
        }
    }

    /// Returns whether the guard from which a hold was taken is valid now.
    fn is_guarded(&self, hold: &Hold, now: Time) -> bool {
        let Some(lock) = &self.lock else { return false };
        lock.machine.has_guard(&hold.lock, hold.fence, (hold.access, hold.slot), now)
    }

    pub(super) fn with_lock(
        &mut self,
        cx: &mut Cx<'_>,
        step: impl FnOnce(&mut TokenRing, &mut Context<'_, TokenRing>),
    ) {
        if let Some(lock) = &mut self.lock {
            lock.step(cx, step);
        }
    }

    fn omits(&self, mutation: Mutation) -> bool {
        self.holds.machine.omits(mutation)
    }
}
