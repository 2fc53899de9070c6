//! The calls from an observer to the members, and the network that carries them.

use super::{
    ledger::Claim,
    relay::Relay,
    world::{AtRelay, Input, World, ticket_of},
};
use crate::{
    dice::{Dice, ms},
    scenario::{Habit, Usage},
    work::acquire,
};
use core::time::Duration;
use roundelay_agent_core::timing::{SECOND_RELEASE_DELAY, renewal_pause};
use roundelay_core::{
    holds::{self, Hold, HoldId, Terms},
    id::{Name, NodeId},
    stack::Command,
    time::Time,
    tokenring::{Ticket, Wait},
};
use std::collections::BTreeMap;

/// A release is sent this often. Then the machine fails, and leaves the hold to its timers.
const RELEASES_MAX: u32 = 3;
/// The same for a healthy client, which outlasts every incident of a drill.
const HEALTHY_RELEASES_MAX: u32 = 100;

#[derive(Debug)]
pub(super) struct Calls {
    client: usize,
    usage: Usage,
    dice: Dice,
    /// The delay of the connection that carries a guard and its take. It keeps the order, and loses nothing until it breaks.
    delay: Duration,
    /// The share of other requests and answers that are lost, and of those that are late, per thousand.
    unreliability: u32,
    /// The member for renewals and releases, and whether it has extended the hold since the last request.
    member: (Option<NodeId>, bool),
    /// The other ends of the connections for guards.
    relays: BTreeMap<Ticket, Relay>,
    /// The unanswered requests about holds, with their true send times.
    requests: BTreeMap<Ticket, (Request, Time)>,
    /// The holds whose release no member has answered, and whether a second one follows.
    releases: BTreeMap<HoldId, bool>,
    tickets: u64,
}

/// The observer's end of the connection for a guard.
#[derive(Debug)]
pub(super) struct GuardCall {
    node: NodeId,
    pub(super) ticket: Ticket,
    pub(super) granted: Option<Claim>,
    /// The end of the guard on the observer's clock.
    pub(super) until: Time,
    /// The take that is under way.
    pub(super) take: Option<Ticket>,
    pub(super) is_connected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Take,
    Renew(HoldId),
    Release(HoldId),
    /// A release of a hold that is known to have ended.
    Stray,
}

impl Calls {
    pub(super) fn new(client: usize, usage: Usage, mut dice: Dice) -> Self {
        let delay = dice.pick(&[Duration::from_micros(50), ms(2), ms(40)]);
        let unreliability =
            if usage.habit == Habit::Healthy { 0 } else { dice.pick(&[0, 20, 200]) };

        Self {
            client,
            usage,
            dice,
            delay,
            unreliability,
            member: (None, false),
            relays: BTreeMap::new(),
            requests: BTreeMap::new(),
            releases: BTreeMap::new(),
            tickets: 0,
        }
    }

    /// Draws the delay of a request or an answer with this ticket. Returns `None` if it is lost.
    pub(super) fn draw_delay(&mut self, ticket: Ticket) -> Option<Duration> {
        if matches!(self.requests.get(&ticket), None | Some((Request::Take, _))) {
            return Some(self.delay);
        }

        let is_lost = self.dice.chance(self.unreliability);
        let is_late = self.dice.chance(self.unreliability);
        let longest = if is_late { self.usage.ttl } else { self.delay };
        (!is_lost).then(|| self.dice.up_to(longest))
    }

    /// Removes an answered request, and returns it with its true send time.
    pub(super) fn answered(&mut self, ticket: Ticket) -> Option<(Request, Time)> {
        self.requests.remove(&ticket)
    }

    /// Forgets all requests, because the agent has ended.
    pub(super) fn clear(&mut self) {
        self.requests.clear();
        self.releases.clear();
    }

    fn send(&mut self, node: NodeId, ticket: Ticket, command: Command, world: &mut World) {
        if let Some(delay) = self.draw_delay(ticket) {
            world.outbox.push((delay, node, command));
        }
    }

    fn next_ticket(&mut self) -> Ticket {
        self.tickets += 1;
        ticket_of(self.client, self.tickets)
    }
}

// Guards.
impl Calls {
    /// Asks a member for the lock, or for a guard in place of a hold. Returns `None` if no member runs.
    pub(super) fn acquire(
        &mut self,
        replaces: Option<HoldId>,
        world: &mut World,
    ) -> Option<GuardCall> {
        let usual = self.member.0.filter(|node| replaces.is_some() && world.members.contains(node));
        let node = usual
            .or_else(|| (!world.members.is_empty()).then(|| self.dice.pick(&world.members)))?;
        let ticket = self.next_ticket();
        let lock = self.usage.lock.clone();

        let command = match replaces {
            Some(id) => Command::Holds(holds::Command::Return { ticket, lock: lock.clone(), id }),
            None => acquire(lock.clone(), ticket, self.usage.access, Wait::Queue),
        };
        self.send(node, ticket, command, world);

        let Self { client, delay, .. } = *self;
        let relay = Relay {
            node,
            ticket,
            lock,
            client,
            client_clock: self.usage.clock,
            delay,
            granted: None,
            advises_hold: false,
        };
        self.relays.insert(ticket, relay);
        Some(GuardCall {
            node,
            ticket,
            granted: None,
            until: Time::ZERO,
            take: None,
            is_connected: true,
        })
    }

    pub(super) fn take(&mut self, id: HoldId, guard: &mut GuardCall, world: &mut World) {
        let ticket = *guard.take.insert(self.next_ticket());

        let machine = Name::new(&format!("client{}", self.client + 1)).expect("a short name");
        let mut terms = Terms::new(machine, self.usage.ttl, 0);
        terms.is_detached = self.usage.habit == Habit::Detaches;

        let Claim { lock, access, slot, fence, .. } =
            guard.granted.clone().expect("a take needs a guard");
        let take = holds::Command::TakeAs {
            ticket,
            hold: Hold::new(id, lock, fence, access, slot, terms).into(),
        };
        self.requests.insert(ticket, (Request::Take, world.now));
        self.send(guard.node, ticket, Command::Holds(take), world);
    }

    /// Releases a guard, or gives up the wait for it.
    pub(super) fn unlock(&mut self, mut guard: GuardCall, world: &mut World) {
        if guard.is_connected && guard.granted.is_some() {
            world.plan(self.delay, self.client, Input::AtRelay(guard.ticket, AtRelay::Unlock));
        } else {
            self.disconnect(&mut guard, world);
        }
    }

    /// Closes the connection of a guard. The member then cancels a take, unless that is complete.
    pub(super) fn disconnect(&mut self, guard: &mut GuardCall, world: &mut World) {
        guard.is_connected = false;

        if let Some(take) = guard.take.take() {
            self.requests.remove(&take);
            self.send(guard.node, take, Command::Holds(holds::Command::Cancel(take)), world);
        }
        world.plan(self.delay, self.client, Input::AtRelay(guard.ticket, AtRelay::Disconnected));
    }

    pub(super) fn at_relay(&mut self, ticket: Ticket, input: AtRelay, world: &mut World) {
        if self.relays.get_mut(&ticket).is_some_and(|relay| !relay.handle(input, world)) {
            self.relays.remove(&ticket);
        }
    }

    /// Returns the tickets of the guards and the waits at this node.
    pub(super) fn guards_at(&self, node: NodeId) -> impl Iterator<Item = Ticket> {
        self.relays.values().filter(move |relay| relay.node == node).map(|relay| relay.ticket)
    }
}

// Holds.
impl Calls {
    pub(super) fn renew(&mut self, id: HoldId, world: &mut World) {
        self.ask(Request::Renew(id), id, world);
    }

    /// Stays with the member that was asked last.
    pub(super) fn note_extended(&mut self) {
        self.member.1 = true;
    }

    pub(super) fn release(&mut self, id: HoldId, world: &mut World) {
        let attempts =
            if self.usage.habit == Habit::Healthy { HEALTHY_RELEASES_MAX } else { RELEASES_MAX };
        self.releases.entry(id).or_default();
        self.attempt_release(id, attempts, world);
    }

    pub(super) fn abandon(&mut self, id: HoldId, world: &mut World) {
        if self.releases.insert(id, true).is_none() {
            self.release(id, world);
        }
    }

    /// Notes that the group does not have a hold.
    pub(super) fn note_released(&mut self, id: HoldId, world: &mut World) {
        if self.releases.remove(&id) == Some(true) {
            world.plan(SECOND_RELEASE_DELAY, self.client, Input::ReleaseAgain(id));
            world.busy_until = world.busy_until.max(world.now + SECOND_RELEASE_DELAY);
        }
    }

    pub(super) fn repeat_release(&mut self, id: HoldId, attempts: u32, world: &mut World) {
        if self.releases.contains_key(&id) {
            self.attempt_release(id, attempts, world);
        }
    }

    /// Sends a renewal or a release. It goes to the next member if the last one has not extended the hold.
    pub(super) fn ask(&mut self, request: Request, id: HoldId, world: &mut World) {
        let Some(node) = self.next_member(&world.members) else { return };
        let ticket = self.next_ticket();

        let command = if let Request::Renew(_) = request {
            holds::Command::Renew { ticket, ids: vec![id] }
        } else {
            let is_holder = self.usage.habit != Habit::Detaches;
            holds::Command::Release { ticket, lock: self.usage.lock.clone(), id, is_holder }
        };
        self.requests.insert(ticket, (request, world.now));
        self.send(node, ticket, Command::Holds(command), world);
    }

    fn attempt_release(&mut self, id: HoldId, attempts: u32, world: &mut World) {
        self.ask(Request::Release(id), id, world);
        if attempts > 1 {
            world.plan(
                renewal_pause(self.usage.ttl),
                self.client,
                Input::RepeatRelease(id, attempts - 1),
            );
        }
    }

    fn next_member(&mut self, members: &[NodeId]) -> Option<NodeId> {
        let (last, has_answered) = self.member;
        let position = match members.iter().position(|member| Some(*member) == last) {
            Some(position) if has_answered => position,
            Some(position) => (position + 1) % members.len(),
            None if members.is_empty() => return None,
            None => self.dice.index(members.len()),
        };

        self.member = (Some(members[position]), false);
        self.member.0
    }
}
