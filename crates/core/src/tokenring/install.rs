//! Ends a view at this member, and installs the next one (§4, V2).

use super::{
    fences::first_sequence,
    homes::Homes,
    lease::Lease,
    links::PassLink,
    lock::Grant,
    placement::position_in_next,
    state::{Cx, Leaving, Ring, TokenRing},
    types::{
        Event, Known, LockName, Loss, Mode, Placed, Placement, Refusal, Report, Sent, Taken, Timer,
        Token,
    },
};
use crate::{
    mutation::{Mutation, RestartMutation},
    time::{Time, longest_elsewhere},
    view::{View, positions::set_of, quorum::Quorum},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

impl TokenRing {
    /// Returns what this member knows at the end of its view: the same for every ballot (V2).
    pub fn report(&self) -> Report {
        self.ring.as_ref().and_then(|ring| ring.wedged.clone()).unwrap_or_default()
    }

    /// Sets whether the next view has a witness.
    pub(crate) fn set_witness(&mut self, has_witness: bool) {
        self.has_witness = has_witness;
    }

    /// Freezes this member, so that its report stays true (V2, H6). It grants, passes, accepts and acknowledges
    /// nothing more in this view. Clients may still release locks, and queue.
    pub(super) fn on_wedge(&mut self, cx: &mut Cx<'_>) {
        if self.open_ring().is_none() {
            return;
        }

        self.drop_expired_guards(cx);
        self.refuse_all_tries(cx);

        let report = self.new_report();
        let ring = self.ring.as_mut().expect("seen above");
        ring.lease.promised = Some(cx.now());
        ring.wedged = Some(report);

        self.cancel_view_timers(cx);
        self.watch_guards(cx);
    }

    fn new_report(&self) -> Report {
        let ring = self.ring();
        let received = ring.links.iter().map(PassLink::received).collect();
        let mut report = Report { received, ..Report::default() };

        for (to, link) in ring.links.iter().enumerate() {
            for pass in &link.unacknowledged {
                let token = Known::of(&pass.lock, &pass.token);
                report.sent.push(Sent { to: to as u16, number: pass.number, token });
            }
        }

        for (name, lock) in &self.locks {
            if let Some(token) = &lock.token {
                report.held.push(Known::of(name, token));
            }
            if lock.exists && ring.home(name) == ring.me {
                report.home.push(name.clone());
            }
            if lock.is_held() {
                report.guards.push(name.clone());
                report.permits.extend(lock.reported_permits(name, ring.me));
            }
        }

        report
    }

    pub(super) fn on_install(
        &mut self,
        view: View,
        placement: &Placement,
        joins: bool,
        cx: &mut Cx<'_>,
    ) {
        let Some(me) = view.position(self.config.me) else { return };
        if self.ring.as_ref().is_some_and(|ring| ring.view.number >= view.number) {
            return;
        }

        if joins {
            // A new member keeps no guards or tokens from before (H7).
            self.on_out(cx);
        }
        // Expired guards are dropped first, so that a new lease does not make them valid again (H7).
        self.drop_expired_guards(cx);
        self.set_embargo(&view, placement, joins, cx);

        let deadline = self.lease_until(cx.now());
        let regenerated = self.regenerated(placement, me);
        let embargoes = self.continued_embargoes(&view);
        self.end_view(cx);

        // Suppose A renewed its lease alone, as the tie rule allows, while B and the witness remove it. The
        // embargo would end, and A would still grant locks (W1).
        let has_witness = self.has_witness && !cx.omits(RestartMutation::LeaseWithoutPeer);
        let quorum = Quorum::new(view.len(), has_witness);

        self.ring = Some(Ring {
            me,
            order: order(&view, me),
            links: self.new_links(&view, cx.now()),
            homes: Homes::new(&view),
            floor: 0,
            first_sequence: first_sequence(&view),
            lease: Lease::new(&view, quorum, me, deadline),
            wedged: None,
            view,
        });
        self.place(placement, &embargoes, cx);
        self.requeue_all();

        for lock in regenerated {
            cx.emit(Event::Regenerated { lock });
        }
        self.begin_view(cx);
    }

    fn new_links(&self, next: &View, now: Time) -> Vec<PassLink> {
        let link = |id| PassLink::new(self.reachable.contains(id), now);
        next.members.iter().map(|member| link(&member.id)).collect()
    }

    /// Starts the embargo, which lasts until all guards of lost instances have expired (§4, rule
    /// 4). A new member does not know when the last instance was lost, so it always waits.
    fn set_embargo(&mut self, view: &View, placement: &Placement, joins: bool, cx: &Cx<'_>) {
        // Suppose A is cut off while its client has the lock. If B granted the replaced token at
        // once, both clients would have valid guards until A's lease ends.
        //
        // One lease is long enough. A's lease counts from a clock reading that a quorum has
        // returned. That quorum shares a member with the one that decided this view, and a member
        // returns no reading after its promise (H6). So A took the reading before this instant, and
        // its lease ends within `view.lease` on its own clock. `longest_elsewhere` covers a slow
        // clock at A and a fast one here.
        let lost = placement.lost && !cx.has(Mutation::NoEmbargo);
        if view.number > 1 && (lost || joins) {
            self.embargo = self.embargo.max(cx.now() + longest_elsewhere(view.lease));
        }

        if joins || placement.unknown_fresh {
            self.unknown_embargo = self.embargo;
        }
    }

    /// Returns the embargoes of the fresh tokens that are here. The loss of an instance does not
    /// prolong the embargo of a lock that it cannot have held.
    fn continued_embargoes(&self, next: &View) -> BTreeMap<LockName, Time> {
        let Some(ring) = &self.ring else { return BTreeMap::new() };
        let has_gone =
            |taken: &Taken| position_in_next(&ring.view, taken.at.into(), next).is_none();

        let mut embargoes = BTreeMap::new();
        for (name, lock) in &self.locks {
            let Some(token) = &lock.token else { continue };
            if token.fresh && !token.taken.iter().any(has_gone) {
                embargoes.insert(name.clone(), lock.embargo);
            }
        }

        embargoes
    }

    /// Returns the locks whose lost tokens are replaced here.
    fn regenerated(&self, placement: &Placement, me: usize) -> Vec<LockName> {
        let was_here =
            |name: &LockName| self.locks.get(name).is_some_and(|lock| lock.token.is_some());
        // A fresh token that has moved was replaced in an earlier view.
        let is_new = |placed: &&Placed| placed.fresh && placed.hops == 0 && !was_here(&placed.lock);

        let here = placement.tokens.iter().filter(|placed| usize::from(placed.at) == me);
        here.filter(is_new).map(|placed| placed.lock.clone()).collect()
    }

    /// Drops the state of the old view, except for the clients.
    fn end_view(&mut self, cx: &mut Cx<'_>) {
        self.refuse_all_tries(cx);
        if self.ring.is_some() {
            self.cancel_view_timers(cx);
        }

        self.to_repeat.clear();
        self.blocked.clear();
        self.unconfirmed.clear();
        self.waiting_for = None;
    }

    fn cancel_view_timers(&mut self, cx: &mut Cx<'_>) {
        if self.ack_timer_is_set {
            self.ack_timer_is_set = false;
            cx.cancel_timer(Timer::Acknowledge);
        }

        if self.ring.as_ref().is_some_and(|ring| ring.view.mode == Mode::Circulate) {
            cx.cancel_timer(Timer::Hold);
        }
    }

    fn refuse_all_tries(&mut self, cx: &mut Cx<'_>) {
        for (name, lock) in &mut self.locks {
            lock.refuse_tries(name, cx);
        }
    }

    /// Takes over the tokens that are placed at this member, and records the locks that have their home here.
    fn place(
        &mut self,
        placement: &Placement,
        embargoes: &BTreeMap<LockName, Time>,
        cx: &mut Cx<'_>,
    ) {
        let me = self.ring().me;
        let members = self.ring().view.len();
        self.drop_misplaced_guards(placement, me, cx);
        self.reset_locks(members);

        for placed in &placement.tokens {
            let at = usize::from(placed.at);
            if at == me {
                let token = Token {
                    kind: placed.kind,
                    taken: placed.taken.clone(),
                    ..Token::new(members, placed.hops, placed.fresh)
                };
                let turn = self.turn(&placed.lock);
                let embargo = embargoes.get(&placed.lock).copied().unwrap_or(self.embargo);
                self.lock_mut(&placed.lock).accept_token(token, me, turn, embargo);
            } else if self.ring().home(&placed.lock) == me {
                // The home must not create a second token (H2).
                let lock = self.lock_mut(&placed.lock);
                lock.exists = true;
                lock.passed_to = Some(at);
            }
        }
    }

    /// Drops the guards whose token was placed elsewhere, and the permits that no token lists.
    fn drop_misplaced_guards(&mut self, placement: &Placement, me: usize, cx: &mut Cx<'_>) {
        let is_here = |at: u16| usize::from(at) == me;
        let mut kept_tokens = BTreeSet::new();
        let mut listed_permits = BTreeMap::new();
        for placed in &placement.tokens {
            if is_here(placed.at) && !placed.fresh {
                kept_tokens.insert(&placed.lock);
            }
            if let Some(taken) = placed.taken.iter().find(|taken| is_here(taken.at)) {
                listed_permits.insert(&placed.lock, taken);
            }
        }

        for (name, lock) in &mut self.locks {
            if !kept_tokens.contains(name)
                && let Some(grant) = lock.granted.take()
            {
                cx.emit(grant.lost(name, Loss::Elsewhere));
            }

            // A permit that the token does not list excludes nobody (H8).
            let listed = listed_permits.get(name);
            let is_listed = |grant: &Grant| listed.is_some_and(|taken| taken.has(grant));
            for grant in lock.permits.extract_if(.., |grant| !is_listed(grant)) {
                cx.emit(grant.lost(name, Loss::Elsewhere));
            }
        }
    }

    /// Sends the first stamps of the view, and serves or requests all locks that are wanted here.
    fn begin_view(&mut self, cx: &mut Cx<'_>) {
        self.ring().send_stamps(true, cx);
        for name in self.known().cloned().collect::<Vec<_>>() {
            self.advance(&name, cx);
        }
        self.watch_guards(cx);
    }

    /// Drops all guards, because the group continues without this instance (H7). Waiting clients keep their places.
    pub(super) fn on_out(&mut self, cx: &mut Cx<'_>) {
        // A guard has no deadline of its own: it is valid while its member has a lease. Suppose A
        // is removed, B grants the lock, and A joins again. A's new lease must not make the old
        // guard valid beside B's.
        self.drop_guards(Loss::Excluded, cx);
        self.end_view(cx);

        self.ring = None;
        self.reset_locks(0);
        self.requeue_all();
    }

    /// Keeps only the locks with local clients, and resets them for a view of this size.
    fn reset_locks(&mut self, members: usize) {
        self.locks.retain(|_, lock| {
            lock.begin_view(members);
            lock.has_clients()
        });
    }

    /// Lets the clients keep their locks when this member leaves.
    pub(super) fn on_abandon(&mut self) {
        if self.leaving == Leaving::No {
            self.leaving = Leaving::Abandoning;
        }
    }

    /// Dismisses all clients. Other members still get the tokens that they want, and the next view places the rest.
    ///
    /// Abandoned guards stay in the report, so that the next view waits for their end (§4, rule 4).
    pub(super) fn on_leave(&mut self, cx: &mut Cx<'_>) {
        if self.leaving == Leaving::Yes {
            return;
        }

        let keeps_guards = self.leaving == Leaving::Abandoning;
        self.leaving = Leaving::Yes;
        if !keeps_guards {
            for (name, lock) in &mut self.locks {
                for grant in lock.take_guards() {
                    cx.emit(grant.released(name));
                }
            }
        }

        self.dismiss_waiters(cx);
    }

    /// Returns whether a local client has a lock, or waits for one.
    pub(crate) fn has_clients(&self) -> bool {
        self.locks.values().any(|lock| lock.has_clients() || !lock.tries.is_empty())
    }

    /// Refuses the clients that wait, because this member is about to leave its view.
    pub(crate) fn dismiss_waiters(&mut self, cx: &mut Cx<'_>) {
        for (name, lock) in &mut self.locks {
            self.waiters -= lock.waiters.len();
            let tries = lock.tries.drain(..).map(|attempt| attempt.waiter);
            for waiter in lock.waiters.drain(..).chain(tries) {
                cx.emit(waiter.refused(name, Refusal::Leaving));
            }
        }

        for name in self.known().cloned().collect::<Vec<_>>() {
            self.on_permit_ended(&name, cx);
        }
    }
}

/// Returns the other positions in ring order, beginning with the successor.
fn order(view: &View, me: usize) -> Vec<usize> {
    let around = core::iter::successors(Some(me), |at| Some(view.successor(*at)));
    around.skip(1).take(view.len() - 1).collect()
}

impl Known {
    fn of(lock: &LockName, token: &Token) -> Self {
        let Token { sequence, hops, fresh, kind, .. } = *token;
        let taken = set_of(token.taken.iter().map(|taken| taken.at.into()));
        Self { lock: lock.clone(), sequence, hops, fresh, kind, taken }
    }
}
