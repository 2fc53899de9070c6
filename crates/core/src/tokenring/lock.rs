//! The state of one lock at one member.

use super::types::{Access, Event, Kind, LockName, Loss, Refusal, Ticket, Token};
use crate::{
    protocol::{Context, Protocol},
    time::Time,
};
use alloc::{collections::VecDeque, vec, vec::Vec};

/// One lock, as this member knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lock {
    /// The token, if this member has it.
    pub(super) token: Option<Token>,
    /// A fresh token that is here is not granted before this instant (§4, rule 4).
    pub(super) embargo: Time,
    /// Whether the lock has a token somewhere, so that the home does not create another one (H2).
    pub(super) exists: bool,
    /// The guard of the local exclusive holder, which keeps the token here.
    pub(super) granted: Option<Grant>,
    /// The permits of local clients, the newest last. The token may be elsewhere.
    pub(super) permits: Vec<Grant>,
    /// Set while the member with the token waits for permits of this member.
    pub(super) recalled: Option<Recalled>,
    /// Set while this member has the token and waits for permits of others.
    pub(super) recall: Option<Recall>,
    /// Local clients that wait, first come, first served.
    pub(super) waiters: VecDeque<Waiter>,
    /// Local clients that do not want to wait.
    pub(super) tries: Vec<Try>,
    /// The request of this member, if it has one.
    pub(super) request: Option<Request>,
    /// By position: the newest request that has passed here (§5, rule 2).
    pub(super) wanted: Vec<u64>,
    /// The last known position of the token: the receiver of the last pass, or its initial place.
    pub(super) passed_to: Option<usize>,
    /// The number of the last pass from here, or 0.
    pub(super) pass_number: u64,
    /// One bit for each member whose request is in the token, but was not confirmed yet.
    pub(super) unconfirmed: u64,
    /// How many more local waiters are served before the token is passed on.
    pub(super) turn_left: usize,
    /// The hops of a circulating token when it was last here.
    pub(super) hops: u64,
    /// The sequence of the last grant known here.
    pub(super) sequence: u64,
    /// Whether the lock was used since its last check.
    pub(super) used: bool,
    /// Whether the lock is in the queue for the next check.
    pub(super) queued: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Grant {
    pub(super) ticket: Ticket,
    pub(super) fence: u64,
    pub(super) access: Access,
    pub(super) slot: u16,
    pub(super) since: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Waiter {
    pub(super) ticket: Ticket,
    pub(super) access: Access,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Try {
    pub(super) waiter: Waiter,
    pub(super) number: u64,
    pub(super) deadline: Time,
}

/// A request of this member for the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Request {
    pub(super) number: u64,
    /// Whether the request is in the token. It is then not repeated.
    pub(super) recorded: bool,
    pub(super) sent: Time,
}

/// The state of a recall: this member has asked others for their permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Recall {
    /// When to ask again.
    pub(super) due: Time,
    /// One bit for each member that has answered.
    pub(super) answered: u64,
}

/// A recall by the member that has the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Recalled {
    pub(super) by: usize,
    /// The newest fence that the token lists.
    pub(super) fence: u64,
    /// How many permits up to that fence were in use at the last answer.
    pub(super) left: usize,
}

impl Lock {
    /// Returns an unknown lock in a view of this many members.
    pub(super) fn new(members: usize) -> Self {
        Self { wanted: vec![0; members], ..Self::default() }
    }

    /// Forgets everything but local clients, when a view of this many members begins.
    pub(super) fn begin_view(&mut self, members: usize) {
        let granted = self.granted.take();
        let permits = core::mem::take(&mut self.permits);
        let waiters = core::mem::take(&mut self.waiters);

        *self = Self { granted, permits, waiters, ..Self::new(members) };
    }

    /// Returns whether a local client has the lock, or waits for it.
    pub(super) fn has_clients(&self) -> bool {
        self.is_held() || !self.waiters.is_empty()
    }

    /// Returns whether a local client has the lock or a permit.
    pub(super) fn is_held(&self) -> bool {
        self.granted.is_some() || !self.permits.is_empty()
    }

    /// Removes the guards of local clients, and returns them.
    pub(super) fn take_guards(&mut self) -> impl Iterator<Item = Grant> {
        self.granted.take().into_iter().chain(self.permits.drain(..))
    }

    /// Returns the guards of local clients.
    pub(super) fn guards(&self) -> impl Iterator<Item = &Grant> {
        self.granted.iter().chain(&self.permits)
    }

    /// Refuses all clients that do not want to wait.
    pub(super) fn refuse_tries<P>(&mut self, name: &LockName, cx: &mut Context<'_, P>)
    where
        P: Protocol<Event = Event>,
    {
        for attempt in self.tries.drain(..) {
            cx.emit(attempt.waiter.refused(name, Refusal::NotAvailable));
        }
    }

    /// Returns whether a local client wants the lock.
    pub(super) fn is_wanted_here(&self) -> bool {
        !self.waiters.is_empty() || !self.tries.is_empty()
    }

    /// Returns whether a local client waits for a token that is elsewhere.
    pub(super) fn waits_for_token(&self) -> bool {
        self.token.is_none() && !self.waiters.is_empty()
    }

    /// Returns the request of this member, unless the token is known to contain it.
    pub(super) fn unrecorded_request(&self) -> Option<Request> {
        self.request.filter(|request| !request.recorded)
    }

    /// Returns how the lock is used now, as far as this member knows.
    pub(super) fn access(&self) -> Access {
        if let Some(grant) = self.guards().next() {
            return grant.access;
        }

        match &self.token {
            Some(Token { kind: Kind::Counted(permits), .. }) => Access::Counted(*permits),
            Some(token) if !token.taken.is_empty() => Access::Shared,
            _ => Access::Exclusive,
        }
    }

    /// Returns the access that the next local client wants.
    pub(super) fn next_access(&self) -> Access {
        let first_try = self.tries.first().map(|attempt| &attempt.waiter);
        let next = self.waiters.front().or(first_try);
        next.map_or(Access::default(), |waiter| waiter.access)
    }

    /// Records a request that passes here, and adds it to the token if that is here (§5, rules 2 and 3).
    pub(super) fn record(&mut self, requester: usize, number: u64) {
        let wanted = &mut self.wanted[requester];
        *wanted = number.max(*wanted);

        if let Some(token) = &mut self.token {
            token.wanted[requester] = token.wanted[requester].max(number);
        }
    }

    /// Takes the token, and adds the requests recorded here. This starts a turn of member `me`,
    /// which serves all of its requests so far. A fresh token waits until `embargo`.
    pub(super) fn accept_token(&mut self, mut token: Token, me: usize, turn: usize, embargo: Time) {
        for (known, recorded) in token.wanted.iter_mut().zip(&self.wanted) {
            *known = (*known).max(*recorded);
        }
        if let Some(request) = self.request.take() {
            token.wanted[me] = token.wanted[me].max(request.number);
        }
        token.served[me] = token.wanted[me];

        if !token.taken.is_empty() {
            // This member is the authority on the permits of its clients (H8).
            token.taken.retain(|taken| usize::from(taken.at) != me);
        }

        self.embargo = embargo;
        self.hops = token.hops;
        self.sequence = token.sequence;
        self.turn_left = turn;
        self.exists = true;
        self.passed_to = None;
        self.pass_number = 0;
        self.recalled = None;
        self.token = Some(token);
    }

    /// Marks the token as no longer fresh once the embargo is over: no lost guard is valid anywhere.
    pub(super) fn end_embargo(&mut self, now: Time) {
        if let Some(token) = &mut self.token
            && self.embargo <= now
        {
            token.fresh = false;
        }
    }
}

impl Grant {
    pub(super) fn released(self, name: &LockName) -> Event {
        Event::Released { lock: name.clone(), ticket: self.ticket, fence: self.fence }
    }

    pub(super) fn lost(self, name: &LockName, reason: Loss) -> Event {
        Event::Lost { lock: name.clone(), ticket: self.ticket, fence: self.fence, reason }
    }
}

impl Waiter {
    pub(super) fn refused(self, name: &LockName, reason: Refusal) -> Event {
        Event::Refused { lock: name.clone(), ticket: self.ticket, reason }
    }
}

impl Token {
    /// Returns the token of a lock that nobody has used, in a view of this many members.
    pub(super) fn new(members: usize, hops: u64, fresh: bool) -> Self {
        Self {
            sequence: 0,
            hops,
            wanted: vec![0; members],
            served: vec![0; members],
            fresh,
            kind: Kind::Unused,
            taken: Vec::new(),
        }
    }

    /// Returns whether the member at `position` waits for the lock.
    pub(super) fn is_wanted_by(&self, position: usize) -> bool {
        self.wanted[position] > self.served[position]
    }
}
