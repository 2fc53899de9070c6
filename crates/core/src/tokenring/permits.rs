//! Permits of shared and counted locks (§5, H8, H14).
//!
//! Holders of such a lock do not keep its token. The token visits a member, lists the permits of
//! its clients, and moves on. Each member is the authority on its own permits, and the list never
//! omits one that is in use. Ending a permit sends no message unless a client waits for it. A
//! waiter keeps the token and recalls the permits in use, so a waiting writer blocks later readers
//! (phase-fair locks; Brandenburg and Anderson 2010).

use super::{
    lock::{Grant, Lock, Recall, Recalled},
    state::{Cx, Ring, TokenRing},
    types::{Access, Body, Kind, LockName, PERMITS_MAX, Permits, Refusal, Taken, Timer, Token},
};
use crate::view::positions::contains;
use alloc::vec::Vec;

/// A member that has answered a recall reports the end of each permit without being asked. The
/// recall is still repeated in case that report is lost, but this many times less often.
const ANSWERED_FACTOR: u32 = 10;

/// Why the next local client does not get a lock, although this member has the token.
pub(super) enum Obstacle {
    /// Other clients hold the lock, or all of its permits.
    InUse,
    /// The lock is used in another way.
    OtherKind(Kind),
}

impl Access {
    /// Returns how a lock is used from the first grant on.
    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Exclusive | Self::Shared => Kind::Plain,
            Self::Counted(permits) => Kind::Counted(permits),
        }
    }

    pub(super) fn is_valid(self) -> bool {
        match self {
            Self::Exclusive | Self::Shared => true,
            Self::Counted(permits) => (1..=PERMITS_MAX).contains(&permits),
        }
    }
}

impl Lock {
    /// Returns the permit that a client can get now, or the reason why it cannot get the lock.
    pub(super) fn admits(&self, token: &Token, access: Access) -> Result<u16, Obstacle> {
        if self.is_free(token) {
            return Ok(0);
        }

        match (access, token.kind) {
            (Access::Exclusive, Kind::Plain) => Err(Obstacle::InUse),
            (Access::Shared, Kind::Plain) => Ok(0),
            (Access::Counted(permits), Kind::Counted(of)) if permits == of => {
                self.free_slots(token, permits).next().ok_or(Obstacle::InUse)
            }
            (_, kind) => Err(Obstacle::OtherKind(kind)),
        }
    }

    /// Returns whether no permits are in use, as far as the token knows.
    pub(super) fn is_free(&self, token: &Token) -> bool {
        token.taken.is_empty() && self.permits.is_empty()
    }

    /// Returns whether all members that the token lists have answered the recall.
    fn is_answered(&self) -> bool {
        let answered = self.recall.map_or(0, |recall| recall.answered);
        let mut listed = self.token.iter().flat_map(|token| &token.taken);
        listed.all(|taken| contains(answered, taken.at.into()))
    }

    /// Returns the permits that are not in use, in ascending order.
    pub(super) fn free_slots(&self, token: &Token, permits: u16) -> impl Iterator<Item = u16> {
        let elsewhere = token.taken.iter().flat_map(|taken| &taken.slots).copied();
        let here = self.permits.iter().map(|grant| grant.slot);

        let mut used = alloc::vec![false; permits.into()];
        for slot in elsewhere.chain(here) {
            if let Some(used) = used.get_mut(usize::from(slot)) {
                *used = true;
            }
        }

        (0..permits).filter(move |slot| !used[usize::from(*slot)])
    }

    /// Returns the permits of local clients up to a fence.
    fn permits_up_to(&self, fence: u64) -> Vec<u16> {
        slots(self.permits.iter().filter(|grant| grant.fence <= fence))
    }

    /// Returns the permits that a recall concerns. The recall stays open while any is left.
    fn answer_recall(&mut self, by: usize, fence: u64) -> Vec<u16> {
        let slots = self.permits_up_to(fence);
        let left = slots.len();
        self.recalled = if left > 0 { Some(Recalled { by, fence, left }) } else { None };
        slots
    }

    /// Returns all permits of local clients, for the token.
    pub(super) fn permits_in_use(&self, me: usize) -> Option<Taken> {
        let fence = self.permits.iter().map(|grant| grant.fence).max()?;
        Some(Taken { at: me as u16, fence, slots: slots(self.permits.iter()) })
    }

    /// Returns all permits of local clients, for the report (H8).
    pub(super) fn reported_permits(&self, name: &LockName, me: usize) -> Option<Permits> {
        let kind = self.permits.first()?.access.kind();
        let taken = self.permits_in_use(me)?;
        Some(Permits { lock: name.clone(), kind, fence: taken.fence, slots: taken.slots })
    }
}

impl Taken {
    /// Returns whether this permit is listed.
    pub(super) fn has(&self, grant: &Grant) -> bool {
        grant.fence <= self.fence && self.slots.contains(&grant.slot)
    }
}

/// Returns the permits of these grants in ascending order, each once.
fn slots<'a>(grants: impl Iterator<Item = &'a Grant>) -> Vec<u16> {
    let mut slots: Vec<u16> = grants.map(|grant| grant.slot).collect();
    slots.sort_unstable();
    slots.dedup();
    slots
}

impl TokenRing {
    /// Returns whether local clients have permits.
    pub fn has_permits(&self) -> bool {
        self.locks.values().any(|lock| !lock.permits.is_empty())
    }

    /// Recalls permits for the next local client, or refuses it. Returns true if another client may
    /// be served.
    pub(super) fn recall_or_refuse(
        &mut self,
        name: &LockName,
        obstacle: Obstacle,
        cx: &mut Cx<'_>,
    ) -> bool {
        let reason = match obstacle {
            Obstacle::InUse => {
                if self.recall(name, cx) {
                    return false;
                }
                Refusal::NotAvailable
            }
            Obstacle::OtherKind(kind) => {
                // The permits that the token lists may have ended.
                if !self.locks[name].is_answered() && self.recall(name, cx) {
                    return false;
                }

                // The next client recalls them again.
                self.locks.get_mut(name).expect("the lock is known").recall = None;
                Refusal::OtherKind(kind)
            }
        };

        let waiter = self.pop_waiter(name);
        cx.emit(waiter.refused(name, reason));
        true
    }

    /// Keeps the token and recalls its permits. Returns false if the client should be refused
    /// instead, because it is a try and all members have answered.
    fn recall(&mut self, name: &LockName, cx: &mut Cx<'_>) -> bool {
        let circulates = self.circulates(name);
        let lock = self.locks.get_mut(name).expect("the lock is known");
        let all_answered = lock.is_answered();
        if all_answered && lock.waiters.is_empty() {
            return false;
        }

        // The waiter keeps the token, so no member can admit another reader (H14). If the token
        // moved on, readers at A and B could overlap forever while a writer waits at C. The recall
        // is necessary because a permit otherwise ends without a message.
        if lock.recall.is_none_or(|recall| recall.due <= cx.now()) {
            let answered = lock.recall.map_or(0, |recall| recall.answered);
            let factor = if all_answered { ANSWERED_FACTOR } else { 1 };
            lock.recall = Some(Recall { due: cx.now() + self.config.repeat * factor, answered });

            let ring = self.ring.as_ref().expect("tokens exist only in a view");
            let token = lock.token.as_ref().expect("the token is here");
            ring.send_recalls(name, token, cx);
        }

        if circulates {
            cx.cancel_timer(Timer::Hold);
        } else {
            self.blocked.insert(name.clone());
        }

        self.to_repeat.insert(name.clone());
        self.set_repeat_timer(cx);
        true
    }

    /// Answers which permits are still in use. Another answer follows when one of them ends.
    pub(super) fn on_recall(&mut self, from: usize, name: LockName, fence: u64, cx: &mut Cx<'_>) {
        let slots = match self.locks.get_mut(&name) {
            Some(lock) => lock.answer_recall(from, fence),
            None => Vec::new(),
        };

        self.ring().send(from, Body::Returned { lock: name, fence, slots }, cx);
    }

    pub(super) fn on_returned(
        &mut self,
        from: usize,
        name: &LockName,
        fence: u64,
        slots: &[u16],
        cx: &mut Cx<'_>,
    ) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        let Some(token) = &mut lock.token else { return };

        // An answer counts only for the entry with its fence (H8). Suppose A answers that its
        // readers have finished, gets the token again, and admits another reader. A late copy of
        // that answer would clear the new entry, and let a writer in beside the reader.
        let is_answered_entry =
            |taken: &Taken| usize::from(taken.at) == from && taken.fence == fence;
        let Some(at) = token.taken.iter().position(is_answered_entry) else { return };

        token.taken[at].slots.retain(|slot| slots.contains(slot));
        if token.taken[at].slots.is_empty() {
            token.taken.remove(at);
        }
        if let Some(recall) = &mut lock.recall {
            recall.answered |= 1 << from;
        }

        self.serve(name, cx);
    }

    /// Serves the next waiter after a permit has ended here, or tells the member that has the token.
    pub(super) fn on_permit_ended(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        if lock.token.is_some() {
            return self.serve(name, cx);
        }

        let Some(ring) = self.ring.as_ref().filter(|ring| !ring.is_wedged()) else { return };
        let Some(Recalled { by, fence, left }) = lock.recalled else { return };
        if lock.permits_up_to(fence).len() < left {
            let slots = lock.answer_recall(by, fence);
            ring.send(by, Body::Returned { lock: name.clone(), fence, slots }, cx);
        }
    }
}

impl Ring {
    /// Asks all members that the token lists which permits are still in use (H14).
    pub(super) fn send_recalls(&self, name: &LockName, token: &Token, cx: &mut Cx<'_>) {
        for taken in &token.taken {
            let body = Body::Recall { lock: name.clone(), fence: taken.fence };
            self.send(taken.at.into(), body, cx);
        }
    }
}
