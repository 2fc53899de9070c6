//! One machine with an observer and a command. The agent's own session decides what happens to the lock. This file
//! performs its effects, plays the command, and lets the agent fail.

use super::{
    calls::{Calls, GuardCall, Request},
    ledger::{Checked, Claim},
    world::{ClockedSession, Due, Fault, Input, ROUNDING, World},
};
use crate::{
    dice::{Dice, ms},
    scenario::{Habit, Usage},
};
use core::time::Duration;
use roundelay_agent_core::{
    attempt::Attempt,
    session::{self, Effect, Loss, NotTaken, Renewed, Take},
    timing::{RETRY_STEP, renewal_pause},
};
use roundelay_core::{
    holds::{Answer, HoldId, Refusal, Renewal},
    time::Time,
    tokenring::Ticket,
};

/// How often a command tries to start. The second limit is high enough for any incident of a drill.
const ATTEMPTS_MAX: u32 = 3;
const HEALTHY_ATTEMPTS_MAX: u32 = 200;
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

type Handled = Result<(), Fault>;

#[derive(Debug)]
pub(super) struct Client {
    number: usize,
    pub(super) usage: Usage,
    dice: Dice,
    pub(super) calls: Calls,

    session: Option<ClockedSession>,
    guard: Option<GuardCall>,
    /// The hold that the agent renews.
    hold: Option<HoldId>,
    /// The true send time of the hold's take, or of its last successful renewal.
    confirmed: Time,
    /// Counts the refused renewals since the last answered one.
    refusals: u32,

    stage: Stage,
    attempt: Attempt,
    /// The first grant, which the command knows.
    claim: Option<Claim>,
    /// The true time of the command's deadline.
    deadline: Time,
    /// The hold that the command can resume.
    known_hold: Option<HoldId>,
}

/// The stages of the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    Working,
    Stopped,
}

impl Client {
    pub(super) fn new(number: usize, usage: Usage, mut dice: Dice) -> Self {
        Self {
            number,
            calls: Calls::new(number, usage.clone(), dice.split()),
            attempt: Attempt { request: dice.number(), number: 0 },
            usage,
            dice,
            session: None,
            guard: None,
            hold: None,
            confirmed: Time::ZERO,
            refusals: 0,
            stage: Stage::Waiting,
            claim: None,
            deadline: Time::ZERO,
            known_hold: None,
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.stage == Stage::Waiting
    }

    pub(super) fn is_working(&self) -> bool {
        self.stage == Stage::Working
    }

    /// Returns whether the command depends on no member.
    pub(super) fn has_hold(&self) -> bool {
        self.known_hold.is_some() && self.guard.is_none()
    }

    pub(super) fn handle(&mut self, input: Input, world: &mut World) -> Handled {
        match input {
            Input::Begin if self.is_waiting() && self.guard.is_none() && self.session.is_none() => {
                self.begin(world);
            }
            Input::AtRelay(ticket, input) => self.calls.at_relay(ticket, input, world),
            Input::Deadline { ticket, claim, until, advises_hold } => {
                self.on_guard_deadline(ticket, claim, until, advises_hold, world)?;
            }
            Input::GuardEnded { ticket, is_connected } => {
                self.on_guard_ended(ticket, is_connected, world)?;
            }
            Input::Answered { ticket, answer, must_return } => {
                self.on_answer(ticket, answer, must_return, world)?;
            }
            Input::GuardReleased => self.step(session::Input::GuardReleased, world)?,
            Input::MemberLeaves(ticket) => self.on_member_leaves(ticket, world)?,
            Input::Timer => self.step(session::Input::Timer, world)?,
            Input::Renew => self.renew(world),
            Input::RepeatRenewal(id, refusals) => {
                if self.is_working() && self.hold == Some(id) && self.refusals == refusals {
                    self.calls.renew(id, world);
                }
            }
            Input::RepeatRelease(id, left) => self.calls.repeat_release(id, left, world),
            Input::ReleaseAgain(id) => self.calls.release(id, world),
            Input::CheckDeadline => self.check_deadline(world)?,
            Input::Finish if self.usage.habit == Habit::Dies => self.die(world),
            Input::Finish | Input::Stopped => self.end_command(world)?,
            Input::ViewEnds => self.on_view_ends(world)?,
            Input::Incident => self.cause_incident(world)?,
            Input::AgentReturns if self.session.is_none() => self.restart_agent(world),
            Input::EarlyCrash if self.is_waiting() => self.end_agent(world),
            Input::Begin | Input::EarlyCrash | Input::AgentReturns => {}
        }
        Ok(())
    }

    /// Plans an input after a span on the clock of this machine.
    fn wake(&self, after: Duration, input: Input, world: &mut World) {
        world.plan(self.usage.clock.true_span(after), self.number, input);
    }

    fn is_detached(&self) -> bool {
        self.usage.habit == Habit::Detaches
    }
}

// The inputs of the session.
impl Client {
    fn on_guard_deadline(
        &mut self,
        ticket: Ticket,
        claim: Claim,
        until: Time,
        advises_hold: bool,
        world: &mut World,
    ) -> Handled {
        let Some(guard) = self.guard.as_mut().filter(|it| it.ticket == ticket && it.is_connected)
        else {
            return Ok(());
        };
        guard.until = guard.until.max(until);
        if guard.granted.replace(claim.clone()).is_some() {
            return Ok(());
        }

        if self.claim.is_none() {
            self.claim = Some(claim);
            self.session = Some(ClockedSession::new(
                self.usage.take,
                self.attempt.hold(),
                self.usage.clock,
                world,
            ));
            self.plan_incidents(world);
        }
        self.step(
            session::Input::Granted { lease: world.lease.min(self.usage.ttl), advises_hold },
            world,
        )
    }

    fn on_guard_ended(&mut self, ticket: Ticket, is_connected: bool, world: &mut World) -> Handled {
        let Some(guard) = self.guard.as_mut().filter(|it| it.ticket == ticket && it.is_connected)
        else {
            return Ok(());
        };
        let loses_take = !is_connected && guard.take.is_some();
        if !is_connected {
            self.calls.disconnect(guard, world);
        }

        if guard.granted.is_none() {
            self.guard = None;
            self.repeat_attempt(world);
            return self.step(session::Input::NotReturned, world);
        }
        self.step(session::Input::GuardLost("its member no longer renews it".into()), world)?;
        if loses_take {
            self.step(session::Input::NotTaken(NotTaken::Uncertain), world)?;
        }
        Ok(())
    }

    fn on_answer(
        &mut self,
        ticket: Ticket,
        answer: Answer,
        must_return: bool,
        world: &mut World,
    ) -> Handled {
        let Some((request, sent)) = self.calls.answered(ticket) else { return Ok(()) };

        if let (Request::Release(id), Answer::Released | Answer::Refused(Refusal::Unknown)) =
            (request, &answer)
        {
            self.calls.note_released(id, world);
        }

        match (request, answer) {
            (Request::Take, answer) => self.on_take_answered(answer, sent, world)?,
            (Request::Renew(id), Answer::Refused(_)) if !self.is_detached() => {
                self.refusals += 1;
                self.wake(
                    RETRY_STEP * self.refusals,
                    Input::RepeatRenewal(id, self.refusals),
                    world,
                );
            }
            (Request::Renew(id), Answer::Renewed(results)) => {
                self.refusals = 0;
                if let Renewal::Extended(_) = results[0] {
                    world.ledger.check_renewal(id, sent)?;
                }
                if self.hold == Some(id) {
                    let renewed = self.note_renewal(&results[0], sent, must_return, world)?;
                    self.on_renewed(id, renewed, world)?;
                }
            }
            // Some scripts use the id of a hold again after its release.
            (Request::Release(id), Answer::Released) if self.is_detached() => {
                self.calls.renew(id, world);
                self.calls.ask(Request::Stray, id, world);
            }
            _ => {}
        }
        Ok(())
    }

    fn on_take_answered(&mut self, answer: Answer, sent: Time, world: &mut World) -> Handled {
        self.guard.as_mut().expect("a guard outlasts its take").take = None;

        let input = match answer {
            Answer::Taken(hold) => {
                world.counts.holds += 1;
                self.hold = Some(hold.id);
                self.confirmed = sent;
                session::Input::Taken { id: hold.id, ttl: hold.terms.ttl }
            }
            Answer::Refused(Refusal::Broken(by)) => {
                session::Input::NotTaken(NotTaken::Broken(by.to_string()))
            }
            Answer::Refused(Refusal::Lost | Refusal::Outside | Refusal::TooLate) => {
                session::Input::NotTaken(NotTaken::Uncertain)
            }
            _ => session::Input::NotTaken(NotTaken::Refused),
        };
        self.step(input, world)?;

        if let Some(id) = self.hold
            && self.session.as_ref().is_some_and(ClockedSession::awaits_renewal)
        {
            self.calls.renew(id, world);
        }
        Ok(())
    }

    /// Checks the result of a renewal against the ledger, and translates it for the session.
    fn note_renewal(
        &mut self,
        result: &Renewal,
        sent: Time,
        must_return: bool,
        world: &mut World,
    ) -> Result<Renewed, Fault> {
        let Usage { ttl, clock, .. } = self.usage;

        let is_extended = match result {
            Renewal::Extended(_) => {
                world.counts.renewals += 1;
                self.confirmed = self.confirmed.max(sent);
                self.calls.note_extended();
                Ok(true)
            }
            Renewal::Ended => {
                world.ledger.check_end(self.confirmed + clock.true_span(ttl), world.now)?;
                Err(Loss::Ended)
            }
            Renewal::Broken(by) => Err(Loss::Broken(by.to_string())),
            _ => Ok(false),
        };
        Ok(Renewed { sent: clock.shows(sent), is_extended, must_return })
    }

    fn on_renewed(&mut self, id: HoldId, renewed: Renewed, world: &mut World) -> Handled {
        if self.session.is_some() {
            return self.step(session::Input::Renewed(renewed), world);
        }

        let Usage { ttl, take, clock, .. } = self.usage;
        match renewed.is_extended {
            Ok(true) if self.is_detached() => self.extend(renewed.sent + ttl, world)?,
            Ok(true) => {
                world.counts.resumed += 1;
                self.session =
                    Some(ClockedSession::new(take, HoldId(self.dice.number()), clock, world));
                self.step(session::Input::Resumed { id, ttl, sent: renewed.sent }, world)?;
            }
            Ok(false) => {}
            Err(_) => self.end_command(world)?,
        }
        Ok(())
    }
}

// The effects of the session.
impl Client {
    fn step(&mut self, input: session::Input, world: &mut World) -> Handled {
        let Some(session) = &mut self.session else { return Ok(()) };
        let guard_until = self.guard.as_ref().map_or(Time::ZERO, |guard| guard.until);

        let effects =
            session.handle(input, guard_until, Due::Client(self.number, Input::Timer), world);
        effects.into_iter().try_for_each(|effect| self.perform(effect, world))
    }

    fn perform(&mut self, effect: Effect, world: &mut World) -> Handled {
        match effect {
            Effect::Start(deadline) => self.start_command(deadline, world)?,
            // Some commands have no time for another attempt.
            Effect::Refuse(_) if self.dice.chance(300) => self.stage = Stage::Stopped,
            Effect::Refuse(_) => {}
            Effect::Extend(deadline) => self.extend(deadline, world)?,
            Effect::Announce(hold) => self.known_hold = hold,
            Effect::Stop(loss, end) => {
                self.check_may_stop(&loss.to_string(), world)?;
                self.stop_within(world.until(self.usage.clock, end), world);
                if self.guard.as_ref().is_some_and(|guard| guard.granted.is_none()) {
                    self.release_guard(world);
                }
            }
            Effect::Abandon(id) => self.calls.abandon(id, world),
            Effect::Take(id) => {
                self.calls.take(id, self.guard.as_mut().expect("a take needs a guard"), world);
            }
            Effect::Return(id) => {
                self.guard = self.calls.acquire(Some(id), world);
                if self.guard.is_none() {
                    self.step(session::Input::NotReturned, world)?;
                }
            }
            Effect::ReleaseGuard => {
                self.release_guard(world);
                self.wake(ms(2), Input::GuardReleased, world);
            }
            Effect::ReleaseHold => {
                world.ledger.check_guarded(self.number, world.now)?;
                world.counts.returned += 1;
                self.release_hold(world);
            }
            Effect::Finish => {
                self.session = None;
                self.release_guard(world);
                self.release_hold(world);
                self.repeat_attempt(world);
            }
            Effect::Suspend if self.is_detached() => self.session = None,
            Effect::Suspend => self.interrupt_agent(world),
        }
        Ok(())
    }

    fn release_guard(&mut self, world: &mut World) {
        if let Some(guard) = self.guard.take() {
            self.calls.unlock(guard, world);
        }
    }

    fn release_hold(&mut self, world: &mut World) {
        if let Some(id) = self.hold.take() {
            self.calls.release(id, world);
        }
    }

    /// Renews the hold, if there is one, and plans the next renewal. A script keeps no regular times.
    fn renew(&mut self, world: &mut World) {
        if !self.is_working() {
            return;
        }
        if let Some(id) = self.hold {
            self.calls.renew(id, world);
        }

        let ttl = self.usage.ttl;
        let regular = renewal_pause(ttl);
        let pause = if self.is_detached() { self.dice.span(regular, ttl * 3 / 2) } else { regular };
        self.wake(pause, Input::Renew, world);
    }
}

// The command.
impl Client {
    fn begin(&mut self, world: &mut World) {
        if let Some(ids) = self.attempt.abandoned() {
            for offset in 0..=ids.further {
                self.calls.abandon(HoldId(ids.first.0.wrapping_add(offset.into())), world);
            }
        }

        self.guard = self.calls.acquire(None, world);
        if self.guard.is_none() {
            self.repeat_attempt(world);
        }
    }

    /// Plans the next attempt, if the command has not started.
    fn repeat_attempt(&mut self, world: &mut World) {
        if !self.is_waiting() {
            return;
        }
        self.claim = None;
        self.known_hold = None;
        self.attempt.number += 1;

        let limit =
            if self.usage.habit == Habit::Healthy { HEALTHY_ATTEMPTS_MAX } else { ATTEMPTS_MAX };
        if self.attempt.number < limit {
            self.wake(ATTEMPT_DELAY, Input::Begin, world);
        } else {
            self.stage = Stage::Stopped;
        }
    }

    fn start_command(&mut self, deadline: Time, world: &mut World) -> Handled {
        let Usage { work, ttl, clock, habit, .. } = self.usage;

        // A command that has resumed its hold is at work already.
        if self.stage == Stage::Waiting {
            self.stage = Stage::Working;
            self.wake(renewal_pause(ttl), Input::Renew, world);

            // The drill ends the work of a healthy client.
            if habit != Habit::Healthy {
                self.wake(work, Input::Finish, world);
                world.busy_until = world.busy_until.max(world.now + clock.true_span(work + ttl));
            }
        }

        Ok(self.extend(deadline, world)?)
    }

    fn extend(&mut self, deadline: Time, world: &mut World) -> Checked {
        let left = world.until(self.usage.clock, deadline).saturating_sub(ROUNDING);
        self.deadline = self.deadline.max(world.now + left);
        world.plan(self.time_to_work(world), self.number, Input::CheckDeadline);

        let claim = self.claim.as_ref().expect("a deadline follows a grant");
        world.ledger.rely(self.number, claim, world.now, self.deadline)
    }

    /// Returns how long the command goes on without another deadline. A real one is asked to stop before its deadline,
    /// so a healthy one must keep a fifth of its time in reserve. The others use all of it.
    fn time_to_work(&self, world: &World) -> Duration {
        let span = if self.has_hold() { self.usage.ttl } else { world.lease };
        let reserve = if self.usage.habit == Habit::Healthy { span / 5 } else { Duration::ZERO };
        self.deadline.since(world.now + reserve)
    }

    fn check_deadline(&mut self, world: &mut World) -> Handled {
        if !self.is_working() || self.is_detached() || !self.time_to_work(world).is_zero() {
            return Ok(());
        }

        self.check_may_stop("its deadline was not extended in time", world)?;
        self.end_command(world)
    }

    fn check_may_stop(&self, reason: &str, world: &World) -> Handled {
        if self.usage.habit == Habit::Healthy && world.protects_holders {
            return Err(Fault::Stopped(format!(
                "the holder of {} stops: {reason}",
                self.usage.lock
            )));
        }
        Ok(())
    }

    fn stop_within(&mut self, span: Duration, world: &mut World) {
        let any = self.dice.up_to(span);
        world.plan(self.dice.pick(&[Duration::ZERO, any, span]), self.number, Input::Stopped);
    }

    fn end_command(&mut self, world: &mut World) -> Handled {
        self.stage = Stage::Stopped;
        world.ledger.end_work(self.number);

        if self.session.is_some() {
            return self.step(session::Input::Stopped, world);
        }
        self.release_guard(world);
        self.release_hold(world);
        Ok(())
    }
}

// The failures of the agent.
impl Client {
    fn plan_incidents(&mut self, world: &mut World) {
        if self.usage.take == Take::Required && self.dice.chance(300) {
            let latest = self.dice.pick(&[ms(5), ms(100), ms(1000)]);
            let after = self.dice.up_to(latest);
            self.wake(after, Input::EarlyCrash, world);
        }

        while self.usage.habit == Habit::Releases && self.dice.chance(400) {
            let latest = self.dice.pick(&[ms(10), self.usage.work, self.usage.work]);
            let after = self.dice.up_to(latest);
            self.wake(after, Input::Incident, world);
        }
    }

    /// Takes and releases would rarely meet a view change by chance, so some clients aim at one. An agent that exits
    /// takes its hold at once.
    fn on_view_ends(&mut self, world: &mut World) -> Handled {
        match self.usage.habit {
            Habit::Healthy => Ok(()),
            _ if self.known_hold.is_none() => self.step(session::Input::Exit, world),
            _ if self.dice.chance(200) => self.handle(Input::Finish, world),
            _ => Ok(()),
        }
    }

    /// A real agent lets its node leave only when no command relies on its guards. A simulated node leaves without that
    /// wait, so such a command ends at once.
    fn on_member_leaves(&mut self, ticket: Ticket, world: &mut World) -> Handled {
        self.on_guard_ended(ticket, false, world)?;

        if self.is_working() && self.known_hold.is_none() {
            self.check_may_stop("its member leaves", world)?;
            self.end_command(world)?;
        }
        Ok(())
    }

    fn cause_incident(&mut self, world: &mut World) -> Handled {
        match (self.dice.below(3), &self.guard) {
            (0, _) => self.step(session::Input::Exit, world)?,
            (1, Some(guard)) => self.on_guard_ended(guard.ticket, false, world)?,
            _ => self.interrupt_agent(world),
        }
        Ok(())
    }

    /// Ends the agent, and starts it again after a while.
    fn interrupt_agent(&mut self, world: &mut World) {
        self.end_agent(world);

        let longest = self.dice.pick(&[self.usage.ttl / 4, self.usage.ttl]);
        let absence = self.dice.up_to(longest);
        self.wake(absence, Input::AgentReturns, world);
    }

    /// The agent ends for good, and the command may work until its deadline.
    fn die(&mut self, world: &mut World) {
        self.end_agent(world);
        self.known_hold = None;
    }

    fn end_agent(&mut self, world: &mut World) {
        if let Some(mut guard) = self.guard.take() {
            self.calls.disconnect(&mut guard, world);
        }
        self.calls.clear();
        self.session = None;
        self.hold = None;

        if self.is_waiting() {
            self.repeat_attempt(world);
        } else if self.known_hold.is_none() {
            self.stop_within(self.deadline.since(world.now), world);
        }
    }

    /// The command names its hold, and the answer to the first renewal begins a new session.
    fn restart_agent(&mut self, world: &mut World) {
        self.hold = self.known_hold.filter(|_| self.is_working());
        if let Some(id) = self.hold {
            self.calls.renew(id, world);
        }
    }
}
