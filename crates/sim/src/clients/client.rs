//! One client: it gets a guard, turns it into a hold, and renews that through any member.

use super::{
    Due, Fault, Input, World,
    ledger::{Checked, Claim},
    ticket_of,
};
use crate::{
    dice::{Dice, ms},
    scenario::{Habit, Usage},
    work::{acquire, unlock},
};
use core::time::Duration;
use roundelay_core::{
    holds::{self, Answer, HoldId, Renewal, Terms},
    id::{Name, NodeId},
    stack::Command,
    time::Time,
    tokenring::{Ticket, Wait},
};
use std::collections::BTreeMap;

/// A client renews its hold this often per time to live.
const RENEWALS: u32 = 8;
/// A client sends a release this often before it leaves the hold to its timers.
const RELEASES_MAX: u32 = 3;

#[derive(Debug)]
pub(super) struct Client {
    number: usize,
    pub(super) usage: Usage,
    dice: Dice,
    /// The delay of the connection that carries the guard and the take. It loses nothing, and keeps the order.
    delay: Duration,
    /// The share of other requests and answers that are lost, and of those that are late, per thousand.
    unreliability: u32,
    stage: Stage,
    guard: Option<Guard>,
    hold: Option<Hold>,
    /// The member for renewals and releases, and whether it has answered since the last request.
    relay: (Option<NodeId>, bool),
    /// The requests about holds without an answer, each with the time at which it was sent.
    requests: BTreeMap<Ticket, (Request, Time)>,
    tickets: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    /// It works under its guard, and has not asked for a hold yet.
    Begun,
    Working,
    Stopped,
}

/// An ordinary guard, or the wait for it.
#[derive(Debug)]
struct Guard {
    node: NodeId,
    ticket: Ticket,
    granted: Option<Claim>,
    /// The take that is under way.
    take: Option<Ticket>,
}

#[derive(Debug)]
struct Hold {
    id: HoldId,
    claim: Claim,
    /// The deadline in true time.
    until: Time,
}

#[derive(Clone, Copy, Debug)]
enum Request {
    Take,
    Renew(HoldId),
    Release(HoldId),
    /// A release of a hold that is known to have ended.
    Stray,
}

impl Client {
    pub(super) fn new(number: usize, usage: Usage, mut dice: Dice) -> Self {
        let delay = dice.pick(&[Duration::from_micros(50), ms(2), ms(40)]);
        let unreliability =
            if usage.habit == Habit::Healthy { 0 } else { dice.pick(&[0, 20, 200]) };

        Self {
            number,
            usage,
            dice,
            delay,
            unreliability,
            stage: Stage::Waiting,
            guard: None,
            hold: None,
            relay: (None, false),
            requests: BTreeMap::new(),
            tickets: 0,
        }
    }

    pub(super) fn is_working(&self) -> bool {
        matches!(self.stage, Stage::Begun | Stage::Working)
    }

    pub(super) fn has_hold(&self) -> bool {
        self.hold.is_some()
    }

    /// Returns the ticket of the guard, or of the wait for it, if that is at this node.
    pub(super) fn guard_at(&self, node: NodeId) -> Option<Ticket> {
        self.guard.as_ref().filter(|guard| guard.node == node).map(|guard| guard.ticket)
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

    pub(super) fn handle(&mut self, input: Input, world: &mut World) -> Result<(), Fault> {
        match input {
            Input::Begin => self.begin(world),
            Input::Granted(ticket, claim) => self.on_granted(ticket, claim, world),
            Input::GuardEnded(ticket) => self.on_guard_ended(ticket, world),
            Input::Take => self.on_take(world),
            Input::ViewEnds => self.on_view_ends(world),
            Input::Tick => self.on_tick(world),
            Input::Deadline => return self.on_deadline(world),
            Input::Finish => self.finish(world),
            Input::RepeatRelease(id, left) => self.repeat_release(id, left, world),
            Input::Answered { ticket, answer, asks_return } => {
                return self.on_answer(ticket, answer, asks_return, world);
            }
        }
        Ok(())
    }
}

// The guard.
impl Client {
    fn begin(&mut self, world: &mut World) {
        if self.stage != Stage::Waiting || world.members.is_empty() {
            return;
        }

        let node = self.dice.pick(&world.members);
        let ticket = self.next_ticket();
        let command = acquire(self.usage.lock.clone(), ticket, self.usage.access, Wait::Queue);
        self.guard = Some(Guard { node, ticket, granted: None, take: None });
        self.send(node, ticket, command, world);
    }

    fn on_granted(&mut self, ticket: Ticket, claim: Claim, world: &mut World) {
        let Some(guard) = self.guard.as_mut().filter(|guard| guard.ticket == ticket) else {
            return;
        };
        guard.granted = Some(claim);
        if self.stage != Stage::Waiting {
            return;
        }

        self.stage = Stage::Begun;
        self.wake(self.usage.take_after, Input::Take, world);
        self.wake(self.usage.ttl / RENEWALS, Input::Tick, world);

        // The drill ends the work of a healthy client.
        if self.usage.habit != Habit::Healthy {
            self.wake(self.usage.work, Input::Finish, world);
            let end = world.now + self.usage.clock.true_span(self.usage.work + self.usage.ttl);
            world.busy_until = world.busy_until.max(end);
        }
    }

    fn on_guard_ended(&mut self, ticket: Ticket, world: &mut World) {
        let ended = self.guard.take_if(|guard| guard.ticket == ticket);
        if ended.is_some() && self.hold.as_ref().is_none_or(|hold| hold.until <= world.now) {
            self.stop(world);
        }
    }

    fn on_take(&mut self, world: &mut World) {
        if self.stage == Stage::Begun {
            self.stage = Stage::Working;
            self.take(world);
        }
    }

    /// Takes and releases would rarely meet a view change by chance, so some clients aim at one.
    fn on_view_ends(&mut self, world: &mut World) {
        if self.stage == Stage::Begun {
            self.on_take(world);
        } else if self.usage.habit != Habit::Healthy && self.dice.chance(200) {
            self.finish(world);
        }
    }

    fn take(&mut self, world: &mut World) {
        let ticket = self.next_ticket();
        let Some(Guard { node, granted: Some(claim), take: take @ None, .. }) = &mut self.guard
        else {
            return;
        };
        *take = Some(ticket);

        let machine = Name::new(&format!("client{}", self.number + 1)).expect("a short name");
        let mut terms = Box::new(Terms::new(machine, self.usage.ttl, 0));
        terms.is_detached = self.usage.habit == Habit::Detaches;

        let (node, Claim { lock, access, slot, fence, .. }) = (*node, claim.clone());
        let take = holds::Command::Take { ticket, lock, fence, access, slot, terms };
        self.requests.insert(ticket, (Request::Take, world.now));
        self.send(node, ticket, Command::Holds(take), world);
    }

    /// Waits for a guard in place of the hold (L14).
    fn return_hold(&mut self, id: HoldId, node: NodeId, world: &mut World) {
        if self.guard.is_some()
            || self.usage.habit == Habit::Detaches
            || !world.members.contains(&node)
        {
            return;
        }

        let ticket = self.next_ticket();
        let command = holds::Command::Return { ticket, lock: self.usage.lock.clone(), id };
        self.guard = Some(Guard { node, ticket, granted: None, take: None });
        self.send(node, ticket, Command::Holds(command), world);
    }

    /// Cancels the take, and releases the guard or ends the wait for it.
    fn drop_guard(&mut self, world: &mut World) {
        let Some(Guard { node, ticket, take, .. }) = self.guard.take() else { return };

        if let Some(take) = take {
            self.send(node, take, Command::Holds(holds::Command::Cancel(take)), world);
        }
        self.send(node, ticket, unlock(self.usage.lock.clone(), ticket), world);
    }

    /// Returns the ticket of the guard, if it is granted.
    fn granted(&self) -> Option<Ticket> {
        self.guard.as_ref().filter(|guard| guard.granted.is_some()).map(|guard| guard.ticket)
    }
}

// The hold.
impl Client {
    fn on_tick(&mut self, world: &mut World) {
        if !self.is_working() {
            return;
        }

        match (&self.hold, self.granted()) {
            (Some(hold), None) => self.renew(hold.id, world),
            (Some(hold), Some(guard)) if world.ledger.covers(guard, hold.until) => {
                world.counts.returned += 1;
                self.release_hold(world);
            }
            (None, _) if self.stage == Stage::Working => self.take(world),
            _ => {}
        }

        let ttl = self.usage.ttl;
        let is_detached = self.usage.habit == Habit::Detaches;
        let pause =
            if is_detached { self.dice.span(ttl / RENEWALS, ttl * 3 / 2) } else { ttl / RENEWALS };
        self.wake(pause, Input::Tick, world);
    }

    fn on_answer(
        &mut self,
        ticket: Ticket,
        answer: Answer,
        asks_return: Option<NodeId>,
        world: &mut World,
    ) -> Result<(), Fault> {
        let Some((request, sent)) = self.requests.remove(&ticket) else { return Ok(()) };
        let start = if world.counts_from_answer { world.now } else { sent };

        match (request, answer) {
            (Request::Take, answer) => self.on_take_answered(ticket, answer, start, world)?,
            (Request::Renew(id), Answer::Renewed(results)) => {
                if let Renewal::Extended(_) = results[0] {
                    world.ledger.check_renewal(id, sent)?;
                }
                if self.hold.as_ref().is_some_and(|hold| hold.id == id) {
                    self.on_renewed(&results[0], start, world)?;
                }
                if let Some(node) = asks_return.filter(|_| self.hold.is_some()) {
                    self.return_hold(id, node, world);
                }
            }
            (Request::Release(id), Answer::Released) => self.on_released(id, world),
            _ => {}
        }
        Ok(())
    }

    fn on_take_answered(
        &mut self,
        ticket: Ticket,
        answer: Answer,
        start: Time,
        world: &mut World,
    ) -> Checked {
        let guard = self.guard.as_mut().filter(|guard| guard.take == Some(ticket));
        let is_wanted = guard.is_some_and(|guard| guard.take.take().is_some());
        let Answer::Taken(taken) = answer else { return Ok(()) };

        let holds::Hold { id, lock, access, slot, fence, .. } = *taken;
        let claim = Claim { client: Some(self.number), lock, access, slot, fence };
        if !is_wanted {
            self.release(id, RELEASES_MAX, world);
            return Ok(());
        }

        world.counts.holds += 1;
        self.hold = Some(Hold { id, claim, until: Time::ZERO });
        self.drop_guard(world);
        self.extend(start, world)
    }

    fn on_renewed(
        &mut self,
        result: &Renewal,
        start: Time,
        world: &mut World,
    ) -> Result<(), Fault> {
        if *result == Renewal::Ended {
            world.ledger.check_end(self.number, world.now)?;
        }

        match result {
            // A client that returns its hold keeps the deadline that it has (L14).
            _ if self.granted().is_some() && matches!(result, Renewal::Extended(_)) => {}
            Renewal::Extended(_) => {
                self.relay.1 = true;
                world.counts.renewals += 1;
                self.extend(start, world)?;
            }
            Renewal::Undecided => {}
            _ => return self.interrupt(&format!("its renewal gets {result:?}"), world),
        }
        Ok(())
    }

    /// Moves the deadline to one time to live after `start`, by the clock of the client (L4).
    fn extend(&mut self, start: Time, world: &mut World) -> Checked {
        let Some(hold) = &mut self.hold else { return Ok(()) };
        hold.until = hold.until.max(start + self.usage.clock.true_span(self.usage.ttl));
        world.ledger.hold(self.number, &hold.claim, world.now, hold.until)?;

        let end = self.stop_time().unwrap_or(world.now).max(world.now);
        world.queue.push(end, Due::Client(self.number, Input::Deadline));
        Ok(())
    }

    /// Returns when the client stops unless its hold is renewed. A real command is asked to stop before its deadline,
    /// so a healthy client must keep a fifth of its time in reserve. The others use all of it.
    fn stop_time(&self) -> Option<Time> {
        let until = self.hold.as_ref()?.until;
        let margin =
            if self.usage.habit == Habit::Healthy { self.usage.ttl / 5 } else { Duration::ZERO };
        Some(Time::ZERO + until.since(Time::ZERO + margin))
    }

    fn on_deadline(&mut self, world: &mut World) -> Result<(), Fault> {
        let is_due = self.stop_time().is_some_and(|end| end <= world.now);
        if !is_due || self.granted().is_some() || self.usage.habit == Habit::Detaches {
            return Ok(());
        }

        self.interrupt("its hold was not renewed in time", world)
    }

    fn interrupt(&mut self, reason: &str, world: &mut World) -> Result<(), Fault> {
        if self.usage.habit == Habit::Healthy && world.protects_holders {
            return Err(Fault::Stopped(format!(
                "the holder of {} stops: {reason}",
                self.usage.lock
            )));
        }

        self.stop(world);
        Ok(())
    }

    fn finish(&mut self, world: &mut World) {
        if self.usage.habit == Habit::Dies {
            // The ledger keeps the hold until its deadline.
            self.hold = None;
            self.requests.clear();
        }
        self.stop(world);
    }

    fn stop(&mut self, world: &mut World) {
        self.stage = Stage::Stopped;
        self.drop_guard(world);
        self.release_hold(world);
    }

    fn release_hold(&mut self, world: &mut World) {
        if let Some(hold) = self.hold.take() {
            world.ledger.end_hold(self.number);
            self.release(hold.id, RELEASES_MAX, world);
        }
    }

    fn release(&mut self, id: HoldId, attempts: u32, world: &mut World) {
        self.ask(Request::Release(id), id, world);
        if attempts > 1 {
            self.wake(self.usage.ttl / RENEWALS, Input::RepeatRelease(id, attempts - 1), world);
        }
    }

    fn repeat_release(&mut self, id: HoldId, attempts: u32, world: &mut World) {
        let is_open =
            |(request, _): &(Request, Time)| matches!(request, Request::Release(it) if *it == id);
        if self.requests.values().any(is_open) {
            self.release(id, attempts, world);
        }
    }

    /// Some scripts use the id of a hold again after its release.
    fn on_released(&mut self, id: HoldId, world: &mut World) {
        if self.usage.habit == Habit::Detaches {
            self.renew(id, world);
            self.ask(Request::Stray, id, world);
        }
    }

    fn renew(&mut self, id: HoldId, world: &mut World) {
        self.ask(Request::Renew(id), id, world);
    }
}

// The network.
impl Client {
    /// Sends a renewal or a release. It goes to the next member if the last one has not extended the hold.
    fn ask(&mut self, request: Request, id: HoldId, world: &mut World) {
        let Some(node) = self.next_relay(&world.members) else { return };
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

    fn next_relay(&mut self, members: &[NodeId]) -> Option<NodeId> {
        let (last, has_answered) = self.relay;
        let position = match members.iter().position(|member| Some(*member) == last) {
            Some(position) if has_answered => position,
            Some(position) => (position + 1) % members.len(),
            None if members.is_empty() => return None,
            None => self.dice.index(members.len()),
        };

        self.relay = (Some(members[position]), false);
        self.relay.0
    }

    fn send(&mut self, node: NodeId, ticket: Ticket, command: Command, world: &mut World) {
        if let Some(delay) = self.draw_delay(ticket) {
            world.outbox.push((delay, node, command));
        }
    }

    fn wake(&self, after: Duration, input: Input, world: &mut World) {
        let time = world.now + self.usage.clock.true_span(after);
        world.queue.push(time, Due::Client(self.number, input));
    }

    fn next_ticket(&mut self) -> Ticket {
        self.tickets += 1;
        ticket_of(self.number, self.tickets)
    }
}
