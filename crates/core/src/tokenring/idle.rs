//! Idle locks are forgotten, so memory and reports grow with the locks in use, not with all names ever used.
//!
//! A token that is unused for a while returns to its home. The home drops it together with its
//! record that the lock exists. It keeps one number for all such locks: the *floor*, the largest
//! sequence of a forgotten token. New tokens begin after the floor, so fences grow (H10). Other
//! members only cache where they passed the token and which members wanted it.

use super::{
    state::{Cx, TokenRing},
    types::{LockName, Timer},
};
use crate::time::Time;
use core::time::Duration;

/// How many locks are checked in one step. This bounds the delay for clients.
const CHECKS_PER_STEP: usize = 256;

/// How many locks are checked to make room for another one.
const CHECKS_FOR_ROOM: usize = 8;

/// What to do with a lock that was not used for a while.
enum Action {
    Keep,
    /// This is the home, and the token is elsewhere. The lock is checked again when the token is back.
    KeepRecord,
    /// Some permits may have been returned without a message: ask for them.
    RecallPermits,
    PassHome(usize),
    Forget,
}

impl TokenRing {
    /// Queues all known locks for a check, when a view begins or ends.
    pub(super) fn requeue_all(&mut self) {
        self.idle.names.clear();
        self.idle.due = 0;

        if self.config.idle.is_some() {
            for (name, lock) in &mut self.locks {
                lock.queued = false;
                self.idle.mark_used(name, lock);
            }
        }
    }

    /// Sets the timer if there are locks to check.
    pub(super) fn set_idle_timer(&mut self, cx: &mut Cx<'_>) {
        let Some(idle) = self.config.idle else { return };
        if self.idle.timer_is_set || self.idle.names.is_empty() || self.is_wedged() {
            return;
        }

        // A round that has begun continues at the end of the input batch.
        let after = if self.idle.due > 0 { Duration::ZERO } else { idle };
        self.idle.timer_is_set = true;
        cx.set_timer(Timer::Idle, after);
    }

    /// Begins a round of checks, or continues it.
    pub(super) fn on_idle(&mut self, cx: &mut Cx<'_>) {
        self.idle.timer_is_set = false;
        if self.is_wedged() {
            // The report has to stay true (V2).
            return;
        }

        if self.idle.due == 0 {
            self.idle.due = self.idle.names.len();
        }

        for _ in 0..self.idle.due.min(CHECKS_PER_STEP) {
            let Some(name) = self.idle.pop() else { return };
            self.check_use(name, cx);
        }
    }

    /// Checks a lock that was taken from the queue, and queues it again if necessary.
    fn check_use(&mut self, name: LockName, cx: &mut Cx<'_>) {
        let Some(lock) = self.locks.get_mut(&name) else { return };
        let was_used = core::mem::take(&mut lock.used);
        let action = if was_used { Action::Keep } else { self.idle_action(&name, cx.now()) };

        match action {
            Action::Keep => self.idle.names.push_back(name),
            Action::RecallPermits => {
                if let (Some(ring), Some(token)) = (&self.ring, &self.locks[&name].token) {
                    ring.send_recalls(&name, token, cx);
                }
                self.idle.names.push_back(name);
            }
            Action::KeepRecord => self.locks.get_mut(&name).expect("seen above").queued = false,
            Action::PassHome(home) => {
                self.pass(&name, home, cx);
                self.idle.names.push_back(name);
            }
            Action::Forget => self.forget(&name),
        }
    }

    fn idle_action(&self, name: &LockName, now: Time) -> Action {
        let Some(lock) = self.locks.get(name) else { return Action::Keep };
        let is_in_use = lock.is_held() || lock.is_wanted_here() || lock.request.is_some();
        if is_in_use || self.circulates(name) {
            return Action::Keep;
        }

        let Some(ring) = &self.ring else { return Action::Forget };
        let home = ring.home(name);
        // The home would create a token that does not wait for the embargo.
        let must_wait = now < lock.embargo;

        match &lock.token {
            // If the home forgot the lock while B has the token, C's request would make it create a
            // second one (H2).
            None if home == ring.me && lock.exists => Action::KeepRecord,
            None => Action::Forget,
            Some(token) if ring.is_wanted_elsewhere(token, false) => Action::Keep,
            // The holder needs the token to return its hold, also if the home is lost (L15).
            Some(_) if self.reserved.contains_key(name) => Action::Keep,
            // A new token would list no permits (H8).
            Some(token) if !token.taken.is_empty() => Action::RecallPermits,
            Some(token) if token.fresh && must_wait => Action::Keep,
            Some(_) if home == ring.me => Action::Forget,
            Some(_) if ring.links[home].accepts_tokens() => Action::PassHome(home),
            Some(_) => Action::Keep,
        }
    }

    /// Forgets a lock. The sequence of a forgotten token raises the floor (H9, H10).
    fn forget(&mut self, name: &LockName) {
        self.to_repeat.remove(name);
        self.blocked.remove(name);

        // Suppose the home forgets a token after sequence 7, and a client asks again in the same
        // view. Without the floor, the new token would count from the start and repeat those
        // fences.
        let token = self.locks.remove(name).and_then(|lock| lock.token);
        if let (Some(token), Some(ring)) = (token, &mut self.ring) {
            ring.floor = ring.floor.max(token.sequence);
        }
    }

    /// Returns whether this member can remember a lock, after forgetting a cached one if necessary.
    pub(super) fn has_room(&mut self, name: &LockName, now: Time) -> bool {
        if self.locks.contains_key(name) || self.locks.len() < self.config.locks_max {
            return true;
        }

        for _ in 0..CHECKS_FOR_ROOM.min(self.idle.names.len()) {
            let Some(other) = self.idle.pop() else { break };
            if self.is_only_cached(&other, now) {
                self.forget(&other);
                return true;
            }
            self.idle.names.push_back(other);
        }

        false
    }

    /// Returns whether this member can forget a lock without losing a token or the record of one.
    fn is_only_cached(&self, name: &LockName, now: Time) -> bool {
        let has_no_token = self.locks.get(name).is_some_and(|lock| lock.token.is_none());
        has_no_token && matches!(self.idle_action(name, now), Action::Forget)
    }
}
