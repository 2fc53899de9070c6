//! The takes, releases and breaks that this member was asked for.
//!
//! One exchange is under way at a time, and the next one carries all requests that have waited meanwhile. Even a
//! request that changes nothing waits for an exchange: the table of an excluded member is out of date.

use super::{
    exchange::{Exchange, Members},
    hold::{Hold, HoldId, Note, State},
    machine::{Cx, Holds, Notice, answer},
    mutation::Mutation,
    types::{Answer, Body, Change, Refusal},
};
use crate::{
    id::Name,
    time::Time,
    tokenring::{LockName, Ticket},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::mem;

/// The most requests that may wait.
const REQUESTS_MAX: usize = 100_000;
/// The most requests in one exchange, and the most holds that it closes on its own.
const BATCH_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Requests {
    /// The requests for the next exchange.
    waiting: BTreeMap<Ticket, Request>,
    /// The holds that are closed here, and that the next exchange closes everywhere.
    pub(super) closing: BTreeSet<HoldId>,
    /// The holds that all members have closed. The next exchange ends them.
    pub(super) ending: BTreeSet<HoldId>,
    pub(super) batch: Option<Batch>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Request {
    Take {
        hold: Box<Hold>,
        asked: Time,
    },
    /// `was_live` is set once the request has found a hold that was not closed yet.
    Release {
        lock: LockName,
        id: HoldId,
        is_holder: bool,
        was_live: bool,
    },
    Break {
        lock: LockName,
        by: Note,
        /// The fencing tokens of the holders, unless all are meant.
        only: Option<BTreeSet<u64>>,
        broken: Vec<Hold>,
    },
}

/// The requests of the exchange that is under way, and the replies so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Batch {
    pub(super) exchange: Exchange,
    requests: BTreeMap<Ticket, Request>,
    /// The holds that some member lacks, although it was asked to add or to break them.
    refused: BTreeSet<HoldId>,
    without_disk: Option<Name>,
}

impl Requests {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.closing.is_empty() && self.ending.is_empty()
    }

    /// Lets the requests of an exchange that cannot complete wait for the next view.
    pub(super) fn end_view(&mut self) {
        // The next view has these holds as closed.
        self.ending.clear();

        if let Some(batch) = self.batch.take() {
            self.closing.extend(batch.closed());
            self.waiting.extend(batch.requests);
        }
    }

    /// Takes a hold out of the answers of breaks, because the new view lacks it although it has not ended. Its take was
    /// incomplete, and may add it again as held (L7).
    pub(super) fn forget_broken(&mut self, id: HoldId) {
        for request in self.waiting.values_mut() {
            if let Request::Break { broken, .. } = request {
                broken.retain(|hold| hold.id != id);
            }
        }
    }

    /// Drops all requests, and returns their tickets. Call [`Self::end_view`] first.
    pub(super) fn clear(&mut self) -> impl Iterator<Item = Ticket> + use<> {
        mem::take(self).waiting.into_keys()
    }

    fn remove(&mut self, ticket: Ticket) -> Option<Request> {
        self.waiting.remove(&ticket).or_else(|| self.batch.as_mut()?.requests.remove(&ticket))
    }
}

impl Batch {
    /// Returns the holds that this exchange closes.
    fn closed(&self) -> impl Iterator<Item = HoldId> {
        let changes = match &self.exchange.body {
            Body::Changes { changes, .. } => changes.as_slice(),
            _ => &[],
        };

        changes.iter().filter_map(|change| match change {
            Change::Close(id) => Some(*id),
            _ => None,
        })
    }
}

impl Holds {
    /// Returns whether a take, a release or a break waits for its answer here.
    pub(crate) fn has_requests(&self) -> bool {
        !self.requests.is_idle() || self.requests.batch.is_some()
    }

    pub(super) fn request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        if self.role.members().is_none() {
            answer(ticket, Answer::Refused(Refusal::Outside), cx);
        } else if self.requests.waiting.len() >= REQUESTS_MAX {
            answer(ticket, Answer::Refused(Refusal::TooMany), cx);
        } else {
            self.requests.waiting.insert(ticket, request);
        }
    }

    pub(super) fn cancel_request(&mut self, ticket: Ticket) {
        let Some(Request::Take { hold, .. }) = self.requests.remove(ticket) else { return };

        if self.open().is_some() {
            self.close(hold.id);
        } else {
            // The table is frozen. The next view closes the hold, if it has it.
            self.requests.closing.insert(hold.id);
        }
    }

    pub(super) fn on_changed(&mut self, from: usize, reply: Body) {
        let Body::Changed { number, refused, has_disk, .. } = reply else { return };
        let Some(members) = self.role.members() else { return };
        let Some(batch) = &mut self.requests.batch else { return };
        if !batch.exchange.on_reply(from, number) {
            return;
        }

        batch.refused.extend(refused.into_iter().take(BATCH_MAX));
        if !has_disk {
            batch.without_disk = Some(members.name(from).clone());
        }
    }

    /// Ends a complete exchange, and begins the next one. In a group of one, that is complete at once.
    pub(super) fn advance_requests(&mut self, members: &Members, cx: &mut Cx<'_>) {
        // A change needs every member, because each one grants locks by its own table, and any one
        // may propose the next view (L1, L6). Suppose a take succeeded with A and B alone. The
        // client would release its guard, and C would get the token and grant the lock.
        let by_majority = self.omits(Mutation::ChangedByMajority);
        if self.is_stalled {
            self.abandon_takes(cx);
        }

        loop {
            let is_complete = |batch: &mut Batch| batch.exchange.is_complete(members, by_majority);
            if let Some(batch) = self.requests.batch.take_if(is_complete) {
                self.finish_batch(batch, members, cx);
            }

            if self.requests.batch.is_some() || self.requests.is_idle() {
                return;
            }
            self.begin_batch(members, cx);
        }
    }

    /// Answers a take that all members have. It counts only if its guard is still valid (L1).
    pub(crate) fn confirm_take(
        &mut self,
        ticket: Ticket,
        hold: Box<Hold>,
        is_guarded: bool,
        cx: &mut Cx<'_>,
    ) {
        // Only the guard protects the lock until all members have the hold. Suppose A's guard ends
        // while the take is on its way, and B grants the lock before the take arrives. All members
        // then store the hold, but B's client has the lock. A guard that is valid now has been
        // valid throughout (H7), which rules this out.
        if is_guarded || self.omits(Mutation::TakenWithoutGuard) {
            answer(ticket, Answer::Taken(hold), cx);
        } else {
            self.refuse_take(ticket, hold.id, Refusal::Lost, cx);
        }

        self.advance(cx);
    }

    /// Refuses the takes that would wait for a lost member, because their clients keep their guards meanwhile (L15).
    fn abandon_takes(&mut self, cx: &mut Cx<'_>) {
        let under_way = self.requests.batch.iter().flat_map(|batch| &batch.requests);
        let requests = under_way.chain(&self.requests.waiting);
        let takes = requests.filter(|(_, request)| matches!(request, Request::Take { .. }));

        for ticket in takes.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
            self.cancel_request(ticket);
            answer(ticket, Answer::Refused(Refusal::Stalled), cx);
        }
    }

    fn begin_batch(&mut self, members: &Members, cx: &mut Cx<'_>) {
        let ending = mem::take(&mut self.requests.ending);
        let mut changes: Vec<Change> = ending.iter().copied().map(Change::End).collect();

        let mut requests = BTreeMap::new();
        while requests.len() < BATCH_MAX
            && let Some((ticket, mut request)) = self.requests.waiting.pop_first()
        {
            match self.prepare(&mut request, &ending) {
                Ok(change) => {
                    changes.extend(change);
                    requests.insert(ticket, request);
                }
                Err(refusal) if let Request::Take { hold, .. } = &request => {
                    self.refuse_take(ticket, hold.id, refusal, cx);
                }
                Err(refusal) => answer(ticket, Answer::Refused(refusal), cx),
            }
        }

        let closing = core::iter::from_fn(|| self.requests.closing.pop_first());
        changes.extend(closing.take(BATCH_MAX).map(Change::Close));
        if changes.is_empty() && requests.is_empty() {
            return;
        }

        let number = self.next_exchange();
        let body = Body::Changes { number, changes: changes.clone() };
        self.requests.batch = Some(Batch {
            exchange: Exchange::begin(number, body, members, cx),
            requests,
            refused: BTreeSet::new(),
            without_disk: None,
        });
        self.on_changes(members.me, number, &changes, cx);
    }

    /// Returns the change for a request, if it needs one. The same exchange ends the holds in `ending`.
    fn prepare(
        &self,
        request: &mut Request,
        ending: &BTreeSet<HoldId>,
    ) -> Result<Option<Change>, Refusal> {
        match request {
            Request::Take { hold, .. } => match self.obstacle() {
                Some(refusal) => Err(refusal),
                None => Ok(Some(Change::Take(hold.clone()))),
            },
            Request::Release { id, .. } if ending.contains(id) => Ok(None),
            Request::Release { lock, id, is_holder, was_live } => {
                let Some(hold) = self.table.get(*id) else { return Ok(None) };
                check_release(hold, lock, *is_holder)?;

                *was_live |= hold.state != State::Closed;
                Ok(Some(Change::Close(*id)))
            }
            Request::Break { lock, by, only, broken } => {
                // A repetition must neither report its own break as an earlier one, nor stop the next holder.
                if broken.is_empty() {
                    let live = self.table.of_lock(lock).filter(|hold| hold.state != State::Closed);
                    let is_meant = |hold: &&Hold| {
                        only.as_ref().is_none_or(|only| only.contains(&hold.holder_fence()))
                    };
                    broken.extend(live.filter(is_meant).cloned());
                }

                let ids = broken.iter().map(|hold| hold.id).filter(|id| self.table.contains(*id));
                Ok(Some(Change::Break { ids: ids.collect(), by: by.clone() }))
            }
        }
    }

    fn finish_batch(&mut self, mut batch: Batch, members: &Members, cx: &mut Cx<'_>) {
        self.requests.ending.extend(batch.closed());

        for (ticket, request) in mem::take(&mut batch.requests) {
            match request {
                Request::Take { hold, asked } => {
                    match self.check_take(&hold, asked, &batch, members, cx) {
                        Ok(()) => self.notices.push_back(Notice::Stored { ticket, hold }),
                        Err(refusal) => self.refuse_take(ticket, hold.id, refusal, cx),
                    }
                }
                // The answer waits for the end, so that the next client finds the lock free at any member.
                Request::Release { id, .. } if self.table.contains(id) => {
                    self.requests.waiting.insert(ticket, request);
                }
                Request::Release { was_live: true, .. } => answer(ticket, Answer::Released, cx),
                Request::Release { .. } => answer(ticket, Answer::Refused(Refusal::Unknown), cx),
                // The break has overtaken a take on the way to some member, which could revive the hold.
                Request::Break { ref broken, .. }
                    if broken.iter().any(|hold| batch.refused.contains(&hold.id)) =>
                {
                    self.requests.waiting.insert(ticket, request);
                }
                Request::Break { broken, .. } => answer(ticket, Answer::Broken(broken), cx),
            }
        }
    }

    /// Checks a take after all members have replied.
    fn check_take(
        &self,
        hold: &Hold,
        asked: Time,
        batch: &Batch,
        members: &Members,
        cx: &Cx<'_>,
    ) -> Result<(), Refusal> {
        self.check_unbroken(hold.id)?;
        if let Some(member) = &batch.without_disk
            && hold.terms.needs_disks(members.view.lease)
        {
            return Err(Refusal::NoDisk(member.clone()));
        }

        // A timer may have run out, and its close may have overtaken the take on the way to some member.
        if asked + hold.terms.ttl <= cx.now() {
            return Err(Refusal::TooLate);
        }
        if batch.refused.contains(&hold.id) {
            return Err(Refusal::TooMany);
        }
        if !self.table.is_held(hold.id) {
            return Err(Refusal::Lost);
        }
        Ok(())
    }

    /// Fails if a break has overtaken a take. After any other refusal, the client would go on with its guard.
    fn check_unbroken(&self, id: HoldId) -> Result<(), Refusal> {
        match self.table.get(id).map(|hold| &hold.state) {
            Some(State::Broken(by)) => Err(Refusal::Broken(by.clone())),
            _ => Ok(()),
        }
    }

    /// Refuses a take. Some members may have its hold, which nobody uses.
    fn refuse_take(&mut self, ticket: Ticket, id: HoldId, refusal: Refusal, cx: &mut Cx<'_>) {
        self.close(id);
        // Others may have the hold although this member had no room for it.
        if refusal == Refusal::TooMany {
            self.requests.closing.insert(id);
        }

        answer(ticket, Answer::Refused(refusal), cx);
    }
}

/// Checks that the caller of a release names the right lock, and knows that the holder has stopped.
fn check_release(hold: &Hold, lock: &LockName, is_holder: bool) -> Result<(), Refusal> {
    if hold.lock != *lock {
        return Err(Refusal::OtherLock(hold.lock.clone()));
    }
    if !is_holder && !hold.terms.is_detached {
        return Err(Refusal::Running(hold.terms.machine.clone()));
    }
    Ok(())
}
