//! The state of holds at one member, and the routes of its inputs.

use super::{
    disk::Disk,
    exchange::{Exchange, Members, TICK},
    expiry::Expiry,
    hold::{Hold, HoldId, State},
    mutation::Mutation,
    renewals::Renewals,
    requests::{Request, Requests},
    table::Table,
    types::{Answer, Body, Command, Event, Message, Refusal, Timer},
    views::Restarted,
};
use crate::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
    time::Time,
    tokenring::{LockName, Ticket},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};

pub(super) type Cx<'a> = Context<'a, Holds>;

/// The holds of one member. They work only within a [`Stack`](crate::stack::Stack), which connects them to the lock
/// and to the view change.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Holds {
    pub(super) me: NodeId,
    pub(super) role: Role,
    pub(super) table: Table,
    pub(super) expiry: Expiry,
    /// None if this node forgets its holds when it restarts.
    pub(super) disk: Option<Disk>,
    pub(super) requests: Requests,
    pub(super) renewals: Renewals,
    /// The positions that this member names in a renewal ahead, while it can take part in one (L18).
    pub(super) renewers: Option<u64>,
    /// The question of a newcomer for the remaining times (L10).
    pub(super) timer_exchange: Option<Exchange>,
    /// By position: the number of the last exchange whose changes were applied in this view.
    pub(super) applied: Vec<u64>,
    /// The holds whose clients wait for an ordinary guard, with the lock and the ticket of the wait (L14).
    pub(super) returns: BTreeMap<HoldId, (LockName, Ticket)>,
    pub(super) notices: VecDeque<Notice>,
    /// Whether a member is lost, and the next view waits for slow transfers (L15).
    pub(super) is_stalled: bool,
    last_exchange: u64,
    pub(super) is_ticking: bool,
    mutation: Option<Mutation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Outside,
    Restarted(Restarted),
    Member { members: Members, is_wedged: bool },
}

/// A fact for another protocol of the stack. The stack passes all of them on before the next input.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Notice {
    /// The lock must not be granted against this hold (L2).
    Added(Hold),
    /// This hold no longer blocks its lock.
    Ended(Hold),
    /// All members have this hold. [`Holds::confirm_take`] has to learn whether its guard is still valid.
    Stored { ticket: Ticket, hold: Box<Hold> },
    /// This wait gets the lock in spite of the holds, because it replaces this one (L14).
    Returning { ticket: Ticket, hold: Hold },
    /// The hold that this wait would replace is not held, or has a newer wait.
    Revoked { lock: LockName, ticket: Ticket },
    /// A wait cannot begin, because there is no such hold.
    NotHeld { lock: LockName, ticket: Ticket },
    /// [`Holds::attachment`] has changed.
    FinalTable,
    /// This member has restarted timers while it was wedged (L18).
    RenewedAhead,
}

impl Role {
    /// Returns the view, if this instance is a member.
    pub(super) fn members(&self) -> Option<&Members> {
        if let Self::Member { members, .. } = self { Some(members) } else { None }
    }
}

impl Protocol for Holds {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Tick) => self.on_tick(cx),
            Input::Timer(Timer::Expiry) => self.on_expiry(cx.now()),
            Input::Command(command) => self.on_command(command, cx),
            Input::Start(_) | Input::Appended(_) | Input::LinkUp(_) | Input::LinkDown(_) => {}
        }

        self.advance(cx);
    }
}

// Queries. An excluded member may not know it yet, and then has an old table.
impl Holds {
    /// Returns the hold with this id.
    pub fn get(&self, id: HoldId) -> Option<&Hold> {
        self.table.get(id)
    }

    /// Returns the holds of a lock.
    pub fn of_lock(&self, lock: &LockName) -> impl Iterator<Item = &Hold> {
        self.table.of_lock(lock)
    }

    /// Returns the holds from this lock on, or all, in the order of their locks.
    pub fn starting_at(&self, lock: Option<&LockName>) -> impl Iterator<Item = &Hold> {
        self.table.starting_at(lock)
    }

    /// Returns all holds in the order of their ids, which is the fastest way to read them.
    pub fn all(&self) -> impl Iterator<Item = &Hold> {
        self.table.holds()
    }

    /// Like [`Self::all`], with the [expiry](Self::expiry) of each hold. This is faster than looking them up.
    #[doc(hidden)]
    pub fn all_with_expiry(&self) -> impl Iterator<Item = (&Hold, Option<Time>)> {
        let mut ends = self.expiry.ends().peekable();

        self.all().map(move |hold| {
            debug_assert!(
                ends.peek().is_none_or(|(id, _)| *id >= hold.id),
                "only holds have timers"
            );
            (hold, ends.next_if(|(id, _)| *id == hold.id).map(|(_, end)| end))
        })
    }

    /// Returns the number of holds.
    pub fn count(&self) -> usize {
        self.table.len()
    }

    /// Returns when this member closes a hold unless it is renewed. Another member may do so earlier.
    pub fn expiry(&self, id: HoldId) -> Option<Time> {
        self.expiry.end_of(id)
    }

    /// Returns why clients cannot take holds now. If that is [`Refusal::Stalled`], running clients should
    /// [return](Command::Return) theirs.
    pub fn obstacle(&self) -> Option<Refusal> {
        if self.role.members().is_none() {
            Some(Refusal::Outside)
        } else if self.is_stalled {
            Some(Refusal::Stalled)
        } else {
            None
        }
    }
}

// The steps of the stack.
impl Holds {
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            me,
            role: Role::Outside,
            table: Table::default(),
            expiry: Expiry::default(),
            disk: None,
            requests: Requests::default(),
            renewals: Renewals::default(),
            renewers: None,
            timer_exchange: None,
            applied: Vec::new(),
            returns: BTreeMap::new(),
            notices: VecDeque::new(),
            is_stalled: false,
            last_exchange: 0,
            is_ticking: false,
            mutation: None,
        }
    }

    pub(crate) fn omit(&mut self, mutation: Mutation) {
        self.mutation = Some(mutation);
    }

    /// Returns whether this rule is left out.
    pub(crate) fn omits(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    pub(crate) fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    /// Returns the members that the open change waits for.
    pub(crate) fn awaited_members(&self) -> Vec<NodeId> {
        match (&self.role, &self.requests.batch) {
            (Role::Member { members, .. }, Some(batch)) => batch.exchange.awaited_members(members),
            _ => Vec::new(),
        }
    }

    /// Notes whether exchanges cannot complete for a long time. Clients return their holds meanwhile (L15).
    pub(crate) fn set_stalled(&mut self, is_stalled: bool, cx: &mut Cx<'_>) {
        self.is_stalled = is_stalled;
        self.advance(cx);
    }
}

impl Holds {
    /// Returns the view, unless this member is wedged (L8).
    pub(super) fn open(&self) -> Option<&Members> {
        match &self.role {
            // Suppose the proposer A has copied its table into the next view, and then replies to
            // B's take. The take would succeed, and the next view would erase its hold.
            Role::Member { is_wedged: true, .. } if !self.omits(Mutation::WedgedReplies) => None,
            role => role.members(),
        }
    }

    /// Returns the view, if this member can renew holds. A wedged one may do so ahead of the next view (L18).
    fn renewing(&self) -> Option<&Members> {
        self.open().or_else(|| self.renewers.and(self.role.members()))
    }

    pub(super) fn next_exchange(&mut self) -> u64 {
        self.last_exchange += 1;
        self.last_exchange
    }

    /// Replies to the member at `to`, which may be this one.
    pub(super) fn reply(&mut self, to: usize, reply: Body, cx: &mut Cx<'_>) {
        let Some(members) = self.open() else { return };

        if to == members.me {
            self.on_exchange_message(to, reply, cx);
        } else {
            members.send(1 << to, reply, cx);
        }
    }

    /// Continues the exchanges, saves the changes and sets the timers. Each input ends with this.
    pub(super) fn advance(&mut self, cx: &mut Cx<'_>) {
        if let Some(members) = self.open().cloned() {
            self.advance_requests(&members, cx);
            self.advance_renewals(&members, cx);
            self.save(cx);
            self.expiry.set_alarm(cx);
            self.keep_ticking(cx);
        } else if !self.renewals.is_idle() {
            if let Some(members) = self.renewing().cloned() {
                self.advance_renewals(&members, cx);
            }
            // The ticks also notice when this member can renew ahead.
            self.keep_ticking(cx);
        }

        if cx.checks_invariants() && self.mutation.is_none() {
            self.check_invariants();
        }
    }

    fn keep_ticking(&mut self, cx: &mut Cx<'_>) {
        let has_work = self.requests.batch.is_some()
            || !self.renewals.is_idle()
            || self.timer_exchange.is_some();
        if has_work && !self.is_ticking {
            self.is_ticking = true;
            cx.set_timer(Timer::Tick, TICK);
        }
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Load(saved) => self.on_load(*saved),
            Command::Saved(number) => self.on_saved(number, cx),
            Command::Take { ticket, lock, fence, access, slot, terms } => {
                let hold = Hold::new(HoldId(cx.random()), lock, fence, access, slot, *terms).into();
                self.request(ticket, Request::Take { hold, asked: cx.now() }, cx);
            }
            Command::TakeAs { ticket, hold } if self.table.contains(hold.id) => {
                answer(ticket, Answer::Refused(Refusal::IdInUse), cx);
            }
            Command::TakeAs { ticket, hold } => {
                self.request(ticket, Request::Take { hold, asked: cx.now() }, cx);
            }
            Command::Renew { ticket, ids } => self.request_renewal(ticket, ids, cx),
            Command::Release { ticket, lock, id, is_holder } => {
                self.request(ticket, Request::Release { lock, id, is_holder, was_live: false }, cx);
            }
            Command::Break { ticket, lock, by } => {
                self.request(
                    ticket,
                    Request::Break { lock, by, only: None, broken: Vec::new() },
                    cx,
                );
            }
            Command::BreakOnly { ticket, lock, by, fences } => {
                let only = Some(fences.into_iter().collect());
                self.request(ticket, Request::Break { lock, by, only, broken: Vec::new() }, cx);
            }
            Command::Switch { .. } => {}
            Command::Return { ticket, lock, id } => self.on_return(ticket, lock, id),
            Command::Cancel(ticket) => {
                self.cancel_request(ticket);
                self.renewals.cancel(ticket);
            }
        }
    }

    /// Lets a client wait for a guard in place of its hold. While the hold is held here, no member has ended it, so
    /// no other client has the lock (L14).
    fn on_return(&mut self, ticket: Ticket, lock: LockName, id: HoldId) {
        let is_returnable = |hold: &&Hold| hold.lock == lock && hold.state == State::Held;
        let Some(hold) = self.table.get(id).filter(is_returnable).cloned() else {
            return self.notices.push_back(Notice::NotHeld { lock, ticket });
        };

        self.revoke_return(id);
        self.returns.insert(id, (lock, ticket));
        self.notices.push_back(Notice::Returning { ticket, hold });
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let members = match &self.role {
            Role::Member { members, .. } | Role::Restarted(Restarted { members, .. }) => members,
            Role::Outside => return,
        };

        // Messages of other views are ignored (L8). Suppose C is cut off, misses the renewals, and
        // sends a close when its timer runs out. If that message counted after C has joined again,
        // it would close a hold that was renewed all along.
        if message.view != members.view.number && !self.omits(Mutation::AnyView) {
            return;
        }
        let Some(from) = members.peer_position(from) else { return };

        match message.body {
            Body::AskTable => self.on_ask_table(from, members, cx),
            Body::Table { table, is_complete } => self.on_table(from, &table, is_complete),
            body @ (Body::RenewAhead { .. } | Body::RenewedAhead { .. } | Body::Renewed { .. }) => {
                self.on_exchange_message(from, body, cx);
            }
            // L18: this renewal needs all members, so its sender need not be wedged yet.
            body @ Body::Renew { .. } if self.renewers.is_some() => {
                self.on_exchange_message(from, body, cx);
            }
            body if self.open().is_some() => self.on_exchange_message(from, body, cx),
            // L8: the next view would miss the change.
            _ => {}
        }
    }

    pub(super) fn on_exchange_message(&mut self, from: usize, body: Body, cx: &mut Cx<'_>) {
        match body {
            Body::Changes { number, changes } => self.on_changes(from, number, &changes, cx),
            reply @ Body::Changed { .. } => self.on_changed(from, reply),
            Body::Renew { number, ids } => self.on_renew(from, number, &ids, cx),
            Body::Renewed { number, refused } => self.renewals.on_renewed(from, number, &refused),
            Body::RenewAhead { number, ids } => self.on_renew_ahead(from, number, &ids, cx),
            Body::RenewedAhead { number, refused, needed } => {
                self.renewals.on_renewed_ahead(from, number, &refused, needed);
            }
            Body::AskTimers { number } => self.on_ask_timers(from, number, cx),
            Body::Timers { number, left } => self.on_timers(from, number, &left, cx.now()),
            Body::AskTable | Body::Table { .. } => {}
        }
    }

    fn on_tick(&mut self, cx: &mut Cx<'_>) {
        self.is_ticking = false;
        let Some(members) = self.renewing().cloned() else { return };
        let is_open = self.open().is_some();

        if let Some(batch) = self.requests.batch.as_mut().filter(|_| is_open) {
            batch.exchange.on_tick(&members, cx);
        }
        if let Some(batch) = &mut self.renewals.batch {
            batch.exchange.on_tick(&members, cx);

            // This member may not have vouched for its own renewal yet (L18).
            if let Some(question) = batch.exchange.question_for(members.me) {
                self.on_exchange_message(members.me, question, cx);
            }
        }
        if let Some(exchange) = self.timer_exchange.as_mut().filter(|_| is_open) {
            exchange.on_tick(&members, cx);
        }
    }
}

pub(super) fn answer(ticket: Ticket, answer: Answer, cx: &mut Cx<'_>) {
    cx.emit(Event::Answered { ticket, answer });
}
