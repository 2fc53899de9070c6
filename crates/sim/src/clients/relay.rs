//! The agent of a member, while it keeps a guard for an observer. It runs a session whose client is that observer.

use super::{
    ledger::Claim,
    world::{AtRelay, ClockedSession, Due, Input, World},
};
use crate::{sim::Clock, work::unlock};
use core::time::Duration;
use roundelay_agent_core::{
    session::{self, Effect, Take},
    timing::local_deadline,
};
use roundelay_core::{
    holds::HoldId,
    id::NodeId,
    time::Time,
    tokenring::{LockName, Ticket},
};

#[derive(Debug)]
pub(super) struct Relay {
    pub(super) node: NodeId,
    pub(super) ticket: Ticket,
    pub(super) lock: LockName,
    pub(super) client: usize,
    pub(super) client_clock: Clock,
    /// The delay of the connection to the observer, which keeps the order.
    pub(super) delay: Duration,
    pub(super) granted: Option<(ClockedSession, Claim)>,
    pub(super) advises_hold: bool,
}

impl Relay {
    /// Returns false if the relay has ended.
    pub(super) fn handle(&mut self, input: AtRelay, world: &mut World) -> bool {
        let ticket = self.ticket;
        let input = match input {
            AtRelay::Granted { claim, clock, advises_hold } => {
                self.advises_hold = advises_hold;
                self.granted =
                    Some((ClockedSession::new(Take::Never, HoldId(0), clock, world), claim));
                session::Input::Granted { lease: world.lease, advises_hold }
            }
            AtRelay::Lost if self.granted.is_some() => {
                session::Input::GuardLost("the node has lost it".into())
            }
            AtRelay::Lost | AtRelay::NodeEnded => {
                self.report(Input::GuardEnded { ticket, is_connected: false }, world);
                return false;
            }
            AtRelay::Unlock => session::Input::Stopped,
            AtRelay::Disconnected => session::Input::Disconnected,
            AtRelay::Timer => session::Input::Timer,
        };

        let Some((session, _)) = &mut self.granted else {
            self.unlock(world);
            return false;
        };
        let guard_until = session.clock.shows(world.ledger.guard_until(ticket));
        let timer = Due::Client(self.client, Input::AtRelay(ticket, AtRelay::Timer));

        for effect in session.handle(input, guard_until, timer, world) {
            match effect {
                Effect::Start(deadline) | Effect::Extend(deadline) => {
                    self.report_deadline(deadline, world);
                }
                Effect::Stop(..) => {
                    self.report(Input::GuardEnded { ticket, is_connected: true }, world);
                }
                Effect::Finish => {
                    self.unlock(world);
                    return false;
                }
                effect => panic!("a session without a hold has the effect {effect:?}"),
            }
        }
        true
    }

    /// When the deadline arrives, the observer asks for the member's time, and converts the deadline with the answer.
    fn report_deadline(&self, deadline: Time, world: &mut World) {
        let (session, claim) = self.granted.as_ref().expect("only a session has deadlines");
        let asked = self.client_clock.shows(world.now + self.delay);
        let member_now = session.clock.shows(world.now + 2 * self.delay);

        let Self { ticket, advises_hold, .. } = *self;
        let until = local_deadline(asked, member_now, deadline);
        self.report(Input::Deadline { ticket, claim: claim.clone(), until, advises_hold }, world);
    }

    /// Each report takes as long as a deadline with its conversion, so that none overtakes another.
    fn report(&self, input: Input, world: &mut World) {
        world.plan(3 * self.delay, self.client, input);
    }

    /// Releases the guard, or ends the wait for it.
    fn unlock(&self, world: &mut World) {
        world.outbox.push((Duration::ZERO, self.node, unlock(self.lock.clone(), self.ticket)));
    }
}
