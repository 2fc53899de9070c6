//! Renews holds at all members (L3).
//!
//! Renewals have exchanges of their own, so that they never wait for a disk.

use super::{
    exchange::{Exchange, Members, TICK},
    hold::{Hold, HoldId, State},
    machine::{Cx, Holds, answer},
    mutation::Mutation,
    types::{Answer, Body, Refusal, Renewal},
};
use crate::{time::Time, tokenring::Ticket};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec,
    vec::Vec,
};
use core::mem;

/// The most ids that may wait for an exchange. Each request counts as one more.
const WAITING_MAX: usize = 1 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Renewals {
    /// The requests for the next exchange.
    waiting: BTreeMap<Ticket, Vec<HoldId>>,
    /// The size of these requests, for [`WAITING_MAX`].
    size: usize,
    pub(super) batch: Option<Batch>,
    /// The exchange that the wedge has interrupted. It may still get all replies, sooner than its successor (L18).
    interrupted: Option<Batch>,
    /// The next exchange does not begin earlier, so that one serves many clients.
    not_before: Time,
}

/// The requests of the exchange that is under way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Batch {
    pub(super) exchange: Exchange,
    requests: BTreeMap<Ticket, Vec<HoldId>>,
    /// The holds that no member has refused so far.
    accepted: BTreeSet<HoldId>,
    /// Set for a renewal ahead (L18).
    ahead: Option<Ahead>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Ahead {
    /// The members that the replies have named.
    needed: u64,
    /// The members that have restarted their timers without vouching for the next view. They are asked again.
    restarted: u64,
}

impl Batch {
    fn note_refusals(&mut self, refused: &[HoldId]) {
        for id in refused {
            self.accepted.remove(id);
        }
    }
}

impl Renewals {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.batch.is_none()
    }

    /// Drops a request, and returns whether it was open.
    pub(super) fn cancel(&mut self, ticket: Ticket) -> bool {
        if let Some(ids) = self.waiting.remove(&ticket) {
            self.size -= ids.len() + 1;
            return true;
        }

        let ids = self.batch.as_mut().and_then(|batch| batch.requests.remove(&ticket));
        // An exchange without requests would only delay the next one.
        self.batch.take_if(|batch| batch.requests.is_empty());
        ids.is_some()
    }

    /// Like [`Self::interrupt`], but the replies that are on their way still count.
    pub(super) fn wedge(&mut self) {
        let interrupted = self.batch.clone();
        self.interrupt();
        self.interrupted = interrupted;
    }

    /// Lets the requests of an exchange that may not complete wait for the next one.
    pub(super) fn interrupt(&mut self) {
        self.interrupted = None;
        for (ticket, ids) in self.batch.take().into_iter().flat_map(|batch| batch.requests) {
            self.push(ticket, ids);
        }
    }

    /// Drops all requests, and returns their tickets. Call [`Self::interrupt`] first.
    pub(super) fn clear(&mut self) -> impl Iterator<Item = Ticket> + use<> {
        mem::take(self).waiting.into_keys()
    }

    pub(super) fn on_renewed(&mut self, from: usize, number: u64, refused: &[HoldId]) {
        let mut batches = self.batch.iter_mut().chain(&mut self.interrupted);
        let Some(batch) = batches.find(|it| it.exchange.awaits(from, number)) else { return };

        batch.note_refusals(refused);
        match &mut batch.ahead {
            Some(ahead) => ahead.restarted |= 1 << from,
            None => _ = batch.exchange.on_reply(from, number),
        }
    }

    pub(super) fn on_renewed_ahead(
        &mut self,
        from: usize,
        number: u64,
        refused: &[HoldId],
        named: u64,
    ) {
        if let Some(batch) = &mut self.batch
            && let Some(ahead) = &mut batch.ahead
            && batch.exchange.on_reply(from, number)
        {
            ahead.needed |= named;
            batch.note_refusals(refused);
        }
    }

    fn push(&mut self, ticket: Ticket, ids: Vec<HoldId>) {
        self.size += ids.len() + 1;
        self.waiting.insert(ticket, ids);
    }
}

impl Holds {
    pub(super) fn request_renewal(&mut self, ticket: Ticket, ids: Vec<HoldId>, cx: &mut Cx<'_>) {
        if self.role.members().is_none() {
            answer(ticket, Answer::Refused(Refusal::Outside), cx);
        } else if self.renewals.size + ids.len() >= WAITING_MAX {
            answer(ticket, Answer::Refused(Refusal::TooMany), cx);
        } else {
            self.renewals.push(ticket, ids);
        }
    }

    /// Restarts the timers for the member at `from`, which may be this one. A late copy only delays an expiry.
    pub(super) fn on_renew(&mut self, from: usize, number: u64, ids: &[HoldId], cx: &mut Cx<'_>) {
        let refused = self.restart_timers(ids, cx.now());
        let Some(members) = self.role.members() else { return };

        if from == members.me {
            self.renewals.on_renewed(from, number, &refused);
        } else {
            members.send(1 << from, Body::Renewed { number, refused }, cx);
        }
    }

    /// Restarts the timers of these holds, and returns those whose deadlines must not be extended.
    pub(super) fn restart_timers(&mut self, ids: &[HoldId], now: Time) -> Vec<HoldId> {
        let mut refused = Vec::new();
        for id in ids {
            if self.can_last_longer(*id) {
                self.restart_timer(*id, now);
            }
            if !self.is_renewable(*id) {
                refused.push(*id);
            }
        }
        refused
    }

    /// Ends a complete exchange, and begins the next one. In a group of one, that is complete at once.
    pub(super) fn advance_renewals(&mut self, members: &Members, cx: &mut Cx<'_>) {
        self.finish_interrupted_renewals(cx);
        self.finish_renewals(members, cx);
        if self.is_stalled {
            self.abandon_renewals(cx);
        }

        let renewals = &self.renewals;
        if renewals.batch.is_none()
            && !renewals.waiting.is_empty()
            && renewals.not_before <= cx.now()
        {
            self.begin_renewals(members, cx);
            self.finish_renewals(members, cx);
        }
    }

    fn begin_renewals(&mut self, members: &Members, cx: &mut Cx<'_>) {
        let is_ahead = self.open().is_none();
        let requests = self.take_requests(is_ahead);
        if requests.is_empty() {
            return;
        }
        self.renewals.not_before = cx.now() + TICK;

        let wanted = requests.values().flatten().copied();
        let wanted = wanted.filter(|id| !is_ahead || self.renews_ahead(*id));
        let mut accepted: BTreeSet<HoldId> =
            wanted.filter(|id| self.can_last_longer(*id)).collect();
        let ids: Vec<HoldId> = accepted.iter().copied().collect();
        accepted.retain(|id| self.is_renewable(*id));

        let number = self.next_exchange();
        let body =
            if is_ahead { Body::RenewAhead { number, ids } } else { Body::Renew { number, ids } };

        let exchange = Exchange::begin(number, body.clone(), members, cx);
        self.renewals.batch =
            Some(Batch { exchange, requests, accepted, ahead: is_ahead.then(Ahead::default) });
        self.on_exchange_message(members.me, body, cx);
    }

    /// Takes the requests for the next exchange. Those without a hold that is renewed ahead wait for the next view. An
    /// empty one would otherwise tell its client that the table of this member is current.
    fn take_requests(&mut self, is_ahead: bool) -> BTreeMap<Ticket, Vec<HoldId>> {
        let mut requests = mem::take(&mut self.renewals.waiting);
        self.renewals.size = 0;

        if is_ahead {
            let waits =
                |_: &Ticket, ids: &mut Vec<HoldId>| !ids.iter().any(|id| self.renews_ahead(*id));
            for (ticket, ids) in requests.extract_if(.., waits).collect::<Vec<_>>() {
                self.renewals.push(ticket, ids);
            }
        }
        requests
    }

    fn finish_renewals(&mut self, members: &Members, cx: &mut Cx<'_>) {
        // A renewal needs every member, because the timer of any one can close the hold (L3). If A
        // and B were enough, the holder would extend its deadline while C's timer runs on. C would
        // then close and end the hold before that deadline.
        let by_majority = self.omits(Mutation::RenewedByMajority);
        let is_complete = |Batch { exchange, ahead, .. }: &mut Batch| match *ahead {
            Some(Ahead { needed, restarted }) => {
                exchange.has_replies_of(!restarted)
                    || (exchange.has_majority(members) && exchange.has_replies_of(needed))
            }
            None => exchange.is_complete(members, by_majority),
        };
        let Some(batch) = self.renewals.batch.take_if(is_complete) else { return };

        self.answer_renewals(&batch, cx);
    }

    fn finish_interrupted_renewals(&mut self, cx: &mut Cx<'_>) {
        let is_complete = |batch: &mut Batch| batch.exchange.has_all_replies();
        let Some(mut batch) = self.renewals.interrupted.take_if(is_complete) else { return };

        // An empty request asks whether the table is current. As in `take_requests`, it waits for the next view.
        batch.requests.retain(|ticket, ids| !ids.is_empty() && self.renewals.cancel(*ticket));
        self.answer_renewals(&batch, cx);
    }

    fn answer_renewals(&self, batch: &Batch, cx: &mut Cx<'_>) {
        for (ticket, ids) in &batch.requests {
            let results = ids.iter().map(|id| self.renewal_of(*id, batch.accepted.contains(id)));
            answer(*ticket, Answer::Renewed(results.collect()), cx);
        }
    }

    /// Answers an exchange that waits for a lost member, so that its clients learn of the obstacle (L15).
    fn abandon_renewals(&mut self, cx: &mut Cx<'_>) {
        let requests = self.renewals.batch.take().into_iter().flat_map(|batch| batch.requests);
        for (ticket, ids) in requests {
            if ids.is_empty() {
                // An answer would tell its client that the table of this member is current.
                self.renewals.push(ticket, ids);
            } else {
                answer(ticket, Answer::Renewed(vec![Renewal::Undecided; ids.len()]), cx);
            }
        }
    }

    /// Returns whether a renewal restarts the timer of a hold, even if it fails.
    fn can_last_longer(&self, id: HoldId) -> bool {
        // Suppose an operator breaks the hold of a command that nobody can stop. If the hold expired, the next holder
        // would start beside that command. So its agent goes on renewing it, which gives nobody a deadline (L7). No
        // agent watches the work under a detached hold, so that has to expire.
        let is_kept =
            |hold: &Hold| matches!(hold.state, State::Broken(_)) && !hold.terms.is_detached;
        self.is_renewable(id) || self.table.get(id).is_some_and(is_kept)
    }

    /// Returns whether a renewal can extend the deadline of the holder.
    fn is_renewable(&self, id: HoldId) -> bool {
        // Suppose all members have closed a hold, and A is about to end it. A renewal that
        // overtakes the end would give the holder another ttl, just before the lock becomes free. The
        // holder of a broken hold would never stop (L3, L7).
        self.table.is_held(id) || (self.omits(Mutation::RenewsClosed) && self.table.contains(id))
    }

    /// Returns the result for a hold after all members have replied.
    fn renewal_of(&self, id: HoldId, is_accepted: bool) -> Renewal {
        let Some(hold) = self.table.get(id) else { return Renewal::Ended };

        match &hold.state {
            _ if is_accepted && self.is_renewable(id) => Renewal::Extended(hold.terms.ttl),
            State::Broken(by) => Renewal::Broken(by.clone()),
            // The member that has closed the hold may be excluded already, while the next view renews the hold.
            State::Held | State::Closed => Renewal::Undecided,
        }
    }
}
