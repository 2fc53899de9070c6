//! The lock of one client, from the grant to the release.
//!
//! The client gets a deadline, and stops its work by then, even if the agent has died, is suspended or is cut off. A
//! session has a guard, a hold, or both, and keeps one promise: **until the client has stopped, the guard or the hold
//! covers every deadline that the client has received.** Three rules follow from it:
//!
//! * One of the two *carries* the lock, and only that one extends the deadline. It is the hold, unless the group cannot
//!   renew that or wants it back.
//! * The other one is released when the carrier lasts until the deadline (L1, L14).
//! * The carrier is released when the client has stopped, or when the deadline has passed (H11).
//!
//! The client of an observer has two sessions. The observer is itself the client of the one at the member.

#[cfg(test)]
mod tests;
mod types;

pub use types::{Config, Effect, Input, Loss, Mutation, NotTaken, Reading, Renewed, Take};

use crate::timing::{CONVERSION_TIME, longest_grace};
use alloc::vec::Vec;
use core::{mem, time::Duration};
use roundelay_core::{holds::HoldId, id::mix64, time::Time};

/// The pause after a take or a return has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const EXTENSIONS_PER_LEASE: u32 = 8;
/// A client with a grace period stops earlier before its deadline, and so needs a fresher one.
const EXTENSIONS_WITH_GRACE: u32 = 32;

/// The state machine. Its first input is [`Input::Granted`] or [`Input::Resumed`].
#[derive(Debug)]
pub struct Session {
    config: Config,
    stage: Stage,
    /// The latest deadline that the client may know.
    deadline: Time,
    guard: Option<Guard>,
    hold: Option<Hold>,
    /// The hold that the client knows.
    announced: Option<HoldId>,
    request: Request,
    next_id: HoldId,
    /// Whether a guard is too short for the grace period, so that it would stop the client at once.
    needs_hold: bool,
    /// If the agent exits, the time until which the guard may still become a hold.
    exit_by: Option<Time>,
    /// The time of the last input.
    now: Time,
    effects: Vec<Effect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The client waits for the first take.
    Waiting,
    Working,
    /// The client gets no further deadline, but may work until the last one.
    Stopping,
    /// The client does not work. A take may still be under way.
    Stopped,
    Ended,
}

#[derive(Debug)]
struct Guard {
    lease: Duration,
    until: Time,
    next_extension: Time,
    loss: Option<Loss>,
}

#[derive(Debug)]
struct Hold {
    id: HoldId,
    ttl: Duration,
    until: Time,
    is_renewed: bool,
    must_return: bool,
    loss: Option<Loss>,
}

#[derive(Clone, Copy, Debug)]
enum Carrier<'a> {
    Guard(&'a Guard),
    Hold(&'a Hold),
}

/// The request that the session waits for, or the earliest time for the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    NotBefore(Time),
    Take {
        id: HoldId,
        sent: Time,
    },
    Return,
    /// The release of the guard, before the client starts.
    Release,
}

impl Session {
    /// Creates the session of a client that gets its lock now.
    pub fn new(config: Config, now: Time) -> Self {
        let delay = if let Take::After(delay) = config.take { delay } else { Duration::ZERO };

        Self {
            config,
            stage: Stage::Waiting,
            deadline: Time::ZERO,
            guard: None,
            hold: None,
            announced: None,
            request: Request::NotBefore(now + delay),
            next_id: config.first_id,
            needs_hold: false,
            exit_by: None,
            now,
            effects: Vec::new(),
        }
    }

    /// Handles an input, and returns its effects.
    pub fn handle(&mut self, input: Input, reading: Reading) -> Vec<Effect> {
        self.now = reading.now;
        let has_tried = match (&input, self.request) {
            // A short hold can expire while the first take waits for the next view. The second one is quick then.
            (Input::Taken { .. }, Request::Take { id, .. }) => id != self.config.first_id,
            (Input::NotTaken(_), _) => true,
            _ => self.hold.as_ref().is_some_and(|hold| hold.id != self.config.first_id),
        };

        self.note(input);
        self.note_validity(reading.guard_until);

        if self.stage == Stage::Waiting {
            self.start(has_tried);
        }
        if self.stage == Stage::Working {
            self.keep();
        }
        self.finish_if_stopped();

        mem::take(&mut self.effects)
    }

    /// Returns when the session needs [`Input::Timer`], unless another input comes first.
    pub fn next_timer(&self) -> Option<Time> {
        match self.stage {
            Stage::Working => {
                let of_carrier = match self.carrier() {
                    Carrier::Guard(guard) => guard.next_extension,
                    Carrier::Hold(hold) => hold.until,
                };
                [Some(of_carrier), self.next_request(), self.exit_by].into_iter().flatten().min()
            }
            Stage::Stopping => Some(self.deadline),
            Stage::Waiting if self.awaits_renewal() => Some(self.carrier().until()),
            Stage::Waiting | Stage::Stopped | Stage::Ended => None,
        }
    }

    /// Returns whether the client starts only after a renewal, because its take has used up much of the time to live (L17).
    ///
    /// Suppose the ttl is 10 s, and the take waits 9 s for a view change and a slow disk. The ttl counts from the request, so
    /// the client would be stopped just after its start. A renewal waits for no disk. A detached client renews by itself.
    ///
    /// The first renewal waits for the one that the agent has under way for other holds. If members stall, each of the two
    /// takes as long as the take, so that may use only a quarter of the ttl.
    pub fn awaits_renewal(&self) -> bool {
        let is_short = |hold: &Hold| {
            let needed = if hold.is_renewed { hold.ttl / 2 } else { hold.ttl / 4 * 3 };
            hold.until < self.now + needed
        };

        self.stage == Stage::Waiting
            && self.config.take != Take::Detached
            && self.guard.is_some()
            && matches!(self.carrier(), Carrier::Hold(hold) if is_short(hold))
    }

    /// Returns whether the client may be at work, and depends on this session.
    pub fn is_in_use(&self) -> bool {
        matches!(self.stage, Stage::Working | Stage::Stopping)
    }
}

// The inputs.
impl Session {
    fn note(&mut self, input: Input) {
        match input {
            Input::Granted { lease, advises_hold } => self.on_granted(lease, advises_hold),
            Input::Resumed { id, ttl, sent } => self.add_hold(id, ttl, sent),
            // The member's timer has already delayed this deadline. If the session also waited for its own timer,
            // the client could run out of time.
            Input::GuardExtended => {
                if let Some(guard) = &mut self.guard {
                    guard.next_extension = self.now;
                }
            }
            Input::GuardLost(reason) => {
                if let Some(guard) = &mut self.guard {
                    guard.loss = Some(Loss::Guard(reason));
                }
            }
            Input::Taken { id, ttl } => {
                let Request::Take { sent, .. } = self.request else {
                    panic!("no take is under way")
                };
                self.add_hold(id, ttl, sent);
            }
            Input::NotTaken(reason) => self.on_not_taken(reason),
            Input::NotReturned => self.request = Request::NotBefore(self.now + RETRY_DELAY),
            // Once the guard is released, only renewals move the deadline (L3). Suppose the ttl is 10 s, and the client
            // needs a minute. If the session ignored them, it would stop the client after 10 s, although every member
            // still has the hold.
            Input::Renewed(_) if self.omits(Mutation::IgnoresRenewals) => {}
            Input::Renewed(renewed) => self.on_renewed(renewed),
            Input::Stop(loss) => self.stop(loss),
            Input::Stopped if self.stage != Stage::Ended => self.stage = Stage::Stopped,
            Input::Disconnected => self.on_disconnected(),
            Input::Exit => self.on_exit(),
            Input::GuardReleased if self.request == Request::Release => {
                self.request = Request::NotBefore(self.now);
            }
            Input::GuardReleased | Input::Stopped | Input::Timer => {}
        }
    }

    fn on_granted(&mut self, lease: Duration, advises_hold: bool) {
        assert!(self.guard.is_none(), "a session has one guard");
        self.guard = Some(Guard { lease, until: Time::ZERO, next_extension: self.now, loss: None });
        self.needs_hold = self.config.grace > longest_grace(lease);

        if self.request == Request::Return {
            self.request = Request::NotBefore(self.now + RETRY_DELAY);
        }

        // While a member is unreachable, no take completes before the next view (L17). Suppose A grants the lock just
        // after it is cut off, and B and C form a view without it. A client that had started under A's guard would have
        // to stop in the middle of its work. One that still waits for its take can simply ask again.
        let is_guard_at_risk = advises_hold && !self.omits(Mutation::IgnoresMissingMember);
        match self.config.take {
            Take::After(_) | Take::First if self.needs_hold => self.config.take = Take::Required,
            Take::After(_) if is_guard_at_risk => self.config.take = Take::First,
            _ => {}
        }
    }

    fn add_hold(&mut self, id: HoldId, ttl: Duration, sent: Time) {
        let until = self.start_of_ttl(sent) + ttl;
        self.hold =
            Some(Hold { id, ttl, until, is_renewed: false, must_return: false, loss: None });
        self.request = Request::NotBefore(self.now);
    }

    fn on_not_taken(&mut self, reason: NotTaken) {
        let Request::Take { id, sent } = self.request else { panic!("no take is under way") };

        // An agent that exits makes one last attempt, at once.
        let was_last = self.exit_by.is_some_and(|end| end <= sent + CONVERSION_TIME);
        let pause = if self.exit_by.is_some() { Duration::ZERO } else { RETRY_DELAY };
        self.request = Request::NotBefore(self.now + pause);

        if reason == NotTaken::Uncertain {
            self.abandon(id);
        }
        match reason {
            NotTaken::Broken(by) => self.stop(Loss::Broken(by)),
            // The loss of the guard may be reported a moment later.
            NotTaken::Uncertain if self.stage == Stage::Waiting => self.stop(Loss::NotStored),
            _ if was_last => self.stop(Loss::Exit),
            _ => {}
        }
    }

    fn on_renewed(&mut self, Renewed { sent, is_extended, must_return }: Renewed) {
        let start = self.start_of_ttl(sent);
        let Some(hold) = &mut self.hold else { return };
        hold.must_return = must_return;

        match is_extended {
            Ok(true) => {
                hold.until = hold.until.max(start + hold.ttl);
                hold.is_renewed = true;
            }
            Ok(false) => {}
            // A break is meant for the client, so a guard does not save it.
            Err(loss @ Loss::Broken(_)) => self.stop(loss),
            Err(loss) => hold.loss = Some(loss),
        }
    }

    /// Returns the time from which the ttl counts, for a request that was sent at this time (L4).
    fn start_of_ttl(&self, sent: Time) -> Time {
        // Every member has restarted its timer after the request was sent, but perhaps long before the answer arrives.
        // Suppose the ttl is 10 s, and the answer to the last renewal takes 5 s. Counted from that answer, the client
        // would work until 15 s, but the members would free the lock after 12.2 s.
        if self.omits(Mutation::CountsFromAnswer) { self.now } else { sent }
    }

    fn on_disconnected(&mut self) {
        match self.stage {
            Stage::Waiting => self.stage = Stage::Stopped,
            Stage::Working if self.guard.is_none() => self.end(Effect::Suspend),
            Stage::Working => self.stage = Stage::Stopping,
            Stage::Stopping | Stage::Stopped | Stage::Ended => {}
        }
    }

    fn on_exit(&mut self) {
        if self.stage == Stage::Waiting {
            return self.stop(Loss::Exit);
        }

        self.exit_by.get_or_insert(self.now + CONVERSION_TIME);
        if let Request::NotBefore(time) = &mut self.request {
            *time = self.now;
        }
    }

    fn note_validity(&mut self, guard_until: Time) {
        if let Some(guard) = self.guard.as_mut().filter(|guard| guard.loss.is_none()) {
            // The guard of a group of one never ends, but its client must not wait for ever for a silent agent.
            let until = guard_until.min(self.now + guard.lease);
            // The group respects a lease after its guard is lost, but such a guard gives a new client no time.
            guard.until = if self.stage == Stage::Waiting { until } else { guard.until.max(until) };
        }
        if let Some(hold) = self.hold.as_mut().filter(|hold| hold.until <= self.now) {
            hold.loss.get_or_insert(Loss::Expired);
        }
    }
}

// The decisions.
impl Session {
    fn carrier(&self) -> Carrier<'_> {
        match (&self.guard, &self.hold) {
            (Some(_), Some(hold)) if hold.loss.is_none() && !self.returns(hold) => {
                Carrier::Hold(hold)
            }
            (Some(guard), _) => Carrier::Guard(guard),
            (None, Some(hold)) => Carrier::Hold(hold),
            (None, None) => panic!("a session has a guard or a hold"),
        }
    }

    fn returns(&self, hold: &Hold) -> bool {
        hold.must_return && !self.needs_hold
    }

    /// Lets the client start, unless it has to wait for a request.
    fn start(&mut self, has_tried: bool) {
        // A take can still succeed after the report that its guard is lost (L1).
        if let Request::Take { .. } = self.request {
            return;
        }
        if let Some(loss) = self.carrier().loss() {
            return self.stop(loss.clone());
        }

        match (self.carrier(), self.config.take) {
            (Carrier::Guard(_), Take::First | Take::Required | Take::Detached) if !has_tried => {
                self.release_replaced();
                return self.take();
            }
            (Carrier::Guard(_), Take::Required | Take::Detached) => {
                return self.stop(Loss::NotStored);
            }
            _ if self.awaits_renewal() => return,
            // A client that has waited for its hold leaves no guard behind, however soon its machine fails.
            (Carrier::Hold(_), _) if self.guard.is_some() => self.request = Request::Release,
            _ => {}
        }

        self.release_replaced();
        if self.request == Request::Release {
            return;
        }

        self.stage = Stage::Working;
        let deadline = self.next_deadline();
        self.effects.push(Effect::Start(deadline));

        if self.config.take == Take::Detached {
            self.end(Effect::Suspend);
        }
    }

    /// Keeps the lock for a client that works.
    fn keep(&mut self) {
        if let Some(loss) = self.carrier().loss() {
            return self.stop(loss.clone());
        }
        self.release_replaced();

        // An observer gains time when it converts the same deadline again, so a guard repeats it.
        let is_due = match self.carrier() {
            Carrier::Guard(guard) => guard.next_extension <= self.now,
            Carrier::Hold(hold) => hold.until > self.deadline,
        };
        if is_due {
            let deadline = self.next_deadline();
            self.effects.push(Effect::Extend(deadline));
        }

        match self.exit_by {
            Some(_) if self.guard.is_none() => self.end(Effect::Suspend),
            Some(end) if end <= self.now => self.stop(Loss::Exit),
            _ => self.send_request(),
        }
    }

    /// Releases the guard or the hold that no longer carries the lock.
    ///
    /// That one may be all that covers the client's deadline: a hold can outlast many leases, and a slow take gives a
    /// hold that ends before the guard. It no longer extends the deadline, so the carrier catches up.
    fn release_replaced(&mut self) {
        match self.carrier() {
            Carrier::Hold(hold) if hold.until >= self.deadline => {
                self.announce(Some(hold.id));
                self.effects.extend(self.guard.take().map(|_| Effect::ReleaseGuard));
            }
            // Suppose the client's deadline is an hour away when its hold returns (L14). If the session released the
            // hold at once and the agent then froze, the group would grant the lock again after about one lease. The
            // client would hear nothing, and could work beside the next holder for the rest of that hour.
            Carrier::Guard(guard)
                if guard.until >= self.deadline || self.omits(Mutation::ReturnsAtOnce) =>
            {
                self.announce(None);
                self.effects.extend(self.hold.take().map(|_| Effect::ReleaseHold));
            }
            Carrier::Hold(_) | Carrier::Guard(_) => {}
        }
    }

    fn announce(&mut self, hold: Option<HoldId>) {
        if mem::replace(&mut self.announced, hold) != hold {
            self.effects.push(Effect::Announce(hold));
        }
    }

    /// Moves the deadline as far as the carrier allows, and returns it.
    fn next_deadline(&mut self) -> Time {
        if let Some(guard) = &mut self.guard {
            let count = if self.config.grace.is_zero() {
                EXTENSIONS_PER_LEASE
            } else {
                EXTENSIONS_WITH_GRACE
            };
            guard.next_extension = self.now + (guard.lease / count).max(Duration::from_millis(1));
        }

        self.deadline = self.deadline.max(self.carrier().until());
        self.deadline
    }

    /// Returns when the next take or return is due, if one is needed.
    fn next_request(&self) -> Option<Time> {
        let Request::NotBefore(time) = self.request else { return None };

        let is_needed = match &self.hold {
            None => self.config.take != Take::Never,
            Some(hold) => self.returns(hold) && self.guard.is_none(),
        };
        is_needed.then_some(time)
    }

    fn send_request(&mut self) {
        if self.next_request().is_none_or(|time| time > self.now) {
            return;
        }

        if let Some(hold) = &self.hold {
            self.request = Request::Return;
            self.effects.push(Effect::Return(hold.id));
        } else {
            self.take();
        }
    }

    fn take(&mut self) {
        let id = self.next_id;
        self.next_id = HoldId(mix64(!id.0));

        self.request = Request::Take { id, sent: self.now };
        self.effects.push(Effect::Take(id));
    }

    fn abandon(&mut self, id: HoldId) {
        // Suppose an observer sends a take to A. B and C store the hold, and A crashes before it answers. No client
        // uses that hold, but it would block the lock for a whole ttl, also for this client's next request. The release
        // is safe because no deadline depends on the hold, and no later take has its id (L16).
        if !self.omits(Mutation::AbandonsNothing) {
            self.effects.push(Effect::Abandon(id));
        }
    }

    fn stop(&mut self, loss: Loss) {
        match self.stage {
            Stage::Waiting => {
                self.stage = Stage::Stopped;
                self.effects.push(Effect::Refuse(loss));

                // The agent may exit before the take is answered.
                if let Request::Take { id, .. } = self.request {
                    self.abandon(id);
                }
            }
            Stage::Working => {
                self.stage = Stage::Stopping;
                let end = self.deadline.min(self.now + self.config.stop_time);
                self.effects.push(Effect::Stop(loss, end));
            }
            Stage::Stopping | Stage::Stopped | Stage::Ended => {}
        }
    }

    fn finish_if_stopped(&mut self) {
        // Only the client's word or the deadline proves that the client has stopped (H11). Suppose the request to stop
        // is stuck in the connection. If the session released the lock now, the next holder would start while this
        // client still works.
        let is_over = self.deadline <= self.now || self.omits(Mutation::ReleasesAtOnce);
        if self.stage == Stage::Stopping && is_over {
            self.stage = Stage::Stopped;
        }

        // A take is awaited, so that the lock is free when the session ends.
        if self.stage == Stage::Stopped && !matches!(self.request, Request::Take { .. }) {
            self.end(Effect::Finish);
        }
    }

    fn end(&mut self, effect: Effect) {
        self.stage = Stage::Ended;
        self.effects.push(effect);
    }

    fn omits(&self, mutation: Mutation) -> bool {
        self.config.mutation == Some(mutation)
    }

    /// Panics if the session has broken its promise. An agent must not risk that, because it would drop the guard.
    pub fn check_invariants(&self) {
        // The simulator has to find the harm of a missing rule by itself.
        if self.config.mutation.is_some() {
            return;
        }

        let of_guard = self.guard.as_ref().map(|guard| guard.until);
        let of_hold = self.hold.as_ref().map(|hold| hold.until);
        assert!(Some(self.deadline) <= of_guard.max(of_hold), "the deadline is covered");

        if let Some(id) = self.announced {
            let covers = |hold: &Hold| hold.id == id && self.deadline <= hold.until;
            assert!(self.hold.as_ref().is_some_and(covers), "the client can resume its hold");
        }
        assert!(self.next_timer().is_none_or(|time| time > self.now), "nothing is overdue");
    }
}

impl<'a> Carrier<'a> {
    fn until(self) -> Time {
        match self {
            Self::Guard(guard) => guard.until,
            Self::Hold(hold) => hold.until,
        }
    }

    fn loss(self) -> Option<&'a Loss> {
        match self {
            Self::Guard(guard) => guard.loss.as_ref(),
            Self::Hold(hold) => hold.loss.as_ref(),
        }
    }
}
