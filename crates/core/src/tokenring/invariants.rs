//! The invariants of the lock at one member. They hold after every input, even from a faulty peer.
//!
//! A member may know very many locks. Unless it knows only a few, the checks therefore cover only
//! the lock that the input has named.

use super::{
    fences::SEQUENCE_BITS,
    lock::Lock,
    state::{Leaving, Ring, TokenRing},
    types::{Access, Body, Command, LockName, Token},
};
use crate::protocol::{Input, InputOf};

/// Up to this number of locks, all are checked after each input.
const FEW_LOCKS: usize = 8;

/// Returns the lock that an input is about, if it is about a single one.
pub(super) fn named_lock(input: &InputOf<TokenRing>) -> Option<&LockName> {
    match input {
        Input::Command(
            Command::Lock { lock, .. }
            | Command::Unlock { lock, .. }
            | Command::Relock { lock, .. },
        ) => Some(lock),
        Input::Message { message, .. } => match &message.body {
            Body::Pass { lock, .. }
            | Body::Request { lock, .. }
            | Body::Recorded { lock, .. }
            | Body::Try { lock, .. }
            | Body::Busy { lock, .. }
            | Body::Recall { lock, .. }
            | Body::Returned { lock, .. } => Some(lock),
            Body::PassAck(_) | Body::Stamp { .. } => None,
        },
        _ => None,
    }
}

impl TokenRing {
    /// Panics if an invariant is violated. `named` is the lock of the last input.
    #[cold]
    pub(super) fn check_invariants(&self, named: Option<&LockName>) {
        self.check_limits();
        self.check_timers();
        match &self.ring {
            Some(ring) => self.check_ring(ring),
            None => self.check_without_view(),
        }

        if self.locks.len() <= FEW_LOCKS {
            self.check_all_locks();
        } else if let Some(name) = named
            && let Some(lock) = self.locks.get(name)
        {
            self.check_lock(name, lock);
        }
    }

    fn check_limits(&self) {
        assert!(self.waiters <= self.config.waiters_max, "the waiters are within their limit");
        assert!(
            self.leaving != Leaving::Yes || self.waiters == 0,
            "a leaving member has no waiters"
        );
        assert!(self.unknown_embargo <= self.embargo, "the embargo covers the loss of a home");

        assert!(self.idle.due <= self.idle.names.len(), "only queued locks are due for a check");
        assert!(self.idle.names.len() <= self.locks.len(), "each lock is queued at most once");
    }

    /// Checks that a timer is set for all work that is left, so that no client waits forever.
    fn check_timers(&self) {
        // The next view resumes the work of a wedged member.
        if self.is_wedged() {
            return;
        }

        let links = self.ring.as_ref().map_or(&[][..], |ring| &ring.links);
        let has_pass = links.iter().any(|link| !link.unacknowledged.is_empty());
        if has_pass || !self.to_repeat.is_empty() {
            assert!(self.repeat_timer_is_set, "unanswered messages are repeated");
        }
        if links.iter().any(|link| link.ack_is_due) || !self.unconfirmed.is_empty() {
            assert!(self.ack_timer_is_set, "passes and requests are acknowledged");
        }
        if !self.idle.names.is_empty() {
            assert!(self.idle.timer_is_set, "queued locks are checked for use");
        }
    }

    fn check_ring(&self, ring: &Ring) {
        let members = ring.view.len();
        assert_eq!(ring.id_at(ring.me), self.config.me, "this member is at its position");
        assert_eq!(ring.order.len(), members - 1, "the ring order has all other members");
        assert_eq!(ring.links.len(), members, "each position has a link");
        assert_eq!(ring.lease.received.len(), members, "each position has a reading");

        let has_promised = ring.lease.promised.is_some();
        assert_eq!(ring.is_wedged(), has_promised, "wedging stops the own vote for the lease (H6)");

        for link in &ring.links {
            link.check_invariants();
        }
    }

    fn check_without_view(&self) {
        assert!(self.to_repeat.is_empty(), "nothing is repeated outside a view");
        assert!(self.blocked.is_empty(), "no token is blocked outside a view");
        assert!(self.unconfirmed.is_empty(), "no request is confirmed outside a view");
        assert_eq!(self.waiting_for, None, "no member is awaited outside a view");
    }

    /// Checks each lock, and the counters and sets that summarize them.
    fn check_all_locks(&self) {
        for (name, lock) in &self.locks {
            self.check_lock(name, lock);
        }

        let waiters: usize = self.locks.values().map(|lock| lock.waiters.len()).sum();
        assert_eq!(self.waiters, waiters, "the counter of waiters matches their queues");

        let queued = self.locks.values().filter(|lock| lock.queued).count();
        assert_eq!(self.idle.names.len(), queued, "the idle queue has the locks that are marked");

        for name in self.to_repeat.iter().chain(&self.blocked) {
            assert!(self.locks.contains_key(name), "repeated and blocked locks are known");
        }
    }

    fn check_lock(&self, name: &LockName, lock: &Lock) {
        let members = self.ring.as_ref().map_or(0, |ring| ring.view.len());
        assert_eq!(lock.wanted.len(), members, "a lock records one request per member");
        assert!(lock.turn_left <= self.turn(name), "a turn is limited");
        if lock.unconfirmed != 0 {
            assert!(!self.unconfirmed.is_empty(), "an unconfirmed request is listed");
        }

        self.check_clients(lock);
        match &lock.token {
            Some(token) => self.check_token(lock, token),
            None => self.check_without_token(name, lock),
        }
    }

    fn check_clients(&self, lock: &Lock) {
        assert!(lock.waiters.len() <= self.waiters, "the waiters of a lock are counted");
        assert!(!lock.is_held() || self.ring.is_some(), "guards exist only in a view (H7)");
        if !lock.tries.is_empty() {
            assert!(self.open_ring().is_some(), "tries wait only in a view that is not wedged");
        }

        if let Some(grant) = lock.granted {
            assert_eq!(grant.access, Access::Exclusive, "only an exclusive guard keeps the token");
            assert!(lock.permits.is_empty(), "an exclusive guard excludes permits");
        }
        if let Some(permit) = lock.permits.last() {
            assert_ne!(permit.access, Access::Exclusive, "a permit is shared or counted");
        }
    }

    fn check_token(&self, lock: &Lock, token: &Token) {
        let ring = self.ring();
        assert!(lock.exists, "the member with the token knows that the lock exists (H2)");
        assert_eq!(lock.request, None, "the token ends the own request");

        assert_eq!(token.wanted.len(), ring.view.len(), "a token has one request per member");
        assert_eq!(token.served.len(), ring.view.len(), "a token has one turn per member");
        for (in_token, recorded) in token.wanted.iter().zip(&lock.wanted) {
            assert!(in_token >= recorded, "the token has all requests that were recorded here");
        }

        assert_eq!(token.sequence, lock.sequence, "the lock knows the last grant");
        assert!(token.sequence < 1 << SEQUENCE_BITS, "the sequence fits into a fence (H10)");

        let lists_me = token.taken.iter().any(|taken| usize::from(taken.at) == ring.me);
        assert!(!lists_me, "the token does not list the member that has it (H8)");
    }

    fn check_without_token(&self, name: &LockName, lock: &Lock) {
        assert_eq!(lock.granted, None, "an exclusive guard has the token");
        assert_eq!(lock.recall, None, "only the member with the token recalls permits");
        assert!(!self.blocked.contains(name), "only a token that is here can be blocked");

        let may_request = self.open_ring().is_some() && !self.circulates(name);
        if may_request && !lock.waiters.is_empty() {
            assert!(lock.request.is_some(), "a waiting client has a request");
        }
        if let Some(request) = lock.request {
            assert!(request.number <= self.requests, "requests come from one counter (H13)");
        }
        if lock.unrecorded_request().is_some() || !lock.tries.is_empty() {
            assert!(self.to_repeat.contains(name), "requests and tries are watched until answered");
        }
    }
}
