//! A table of records that every member stores, and the exchanges that keep it the same everywhere.
//!
//! This is the register of Attiya, Bar-Noy and Dolev 1995, with the whole view as the quorum. Its owner decides what to
//! write after each exchange.

use super::{
    disk::{Disk, Save},
    table::{Entry, Table},
};
use crate::{
    id::NodeId,
    protocol::{Context, Protocol},
    time::Time,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::{fmt::Debug, hash::Hash, mem, num::NonZeroUsize, time::Duration};

/// How long a message waits for its reply before it is repeated.
const REPEAT: Duration = Duration::from_millis(250);

/// A member adds this to the number of an exchange in its reply, if it could not save the record (J14).
const UNSAVED: u64 = 1 << 61;
/// The number of the exchange that ends when a newcomer has the records of all members (J15).
const SURVEY: u64 = 1 << 62;
/// The number of the first exchange that asks for a promise to keep the records of a leaving member (J16).
const KEEP: u64 = SURVEY + 1;
/// Hand-offs use the numbers from here on.
const KEEP_END: u64 = 1 << 63;

/// The timer of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Repeat messages that have no reply.
    Repeat,
}

/// A protocol that keeps its records in a register.
pub(crate) trait Owner: Protocol<Timer = Timer> + Sized {
    type Entry: Entry;
    /// The step after an exchange.
    type Next: Clone + Debug + Eq + Hash;

    /// The most records that fit into one message.
    const CHUNK: usize;

    fn message(batch: Batch<Self::Entry>) -> Self::Message;

    fn changed(names: Vec<LockName>) -> Self::Event;
}

/// The content of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Batch<E> {
    pub(crate) view: u64,
    pub(crate) exchange: u64,
    pub(crate) is_reply: bool,
    pub(crate) records: Vec<E>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Register<P: Owner> {
    me: NodeId,
    view: Option<View>,
    table: Table<P::Entry>,
    /// The exchanges that are under way, by their numbers.
    exchanges: BTreeMap<u64, Exchange<P::Next>>,
    last_exchange: u64,
    hand_off: HandOff,
    /// The most records in one message of a hand-off.
    chunk: usize,
    departure: Departure,
    /// Each attempt to leave has its own exchange. The sender of an earlier promise may rely on this member by now.
    keep_exchange: u64,
    /// The members whose records this one may still lack. None unless the application wants to know.
    sources: Option<Vec<NodeId>>,
    disk: Option<Disk>,
    /// The requests whose replies wait for the disk or for the hand-off, by sender and number.
    deferred: BTreeMap<(NodeId, u64), Batch<P::Entry>>,
    timer_is_set: bool,
}

/// One record on its way to all members and back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Exchange<N> {
    pub(crate) ticket: Ticket,
    pub(crate) name: LockName,
    pub(crate) next: N,
    /// The members that have not replied in this view.
    awaited: Vec<NodeId>,
    /// The members that have the record only in their memory.
    pub(crate) unsaved: Vec<NodeId>,
}

/// The transfer of all records to members that may lack them, one chunk after the other (J6).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct HandOff {
    receivers: Vec<NodeId>,
    /// The receivers that have not acknowledged the current chunk.
    awaited: Vec<NodeId>,
    /// The number of the current chunk. It counts down from 0, so that no exchange has it.
    number: u64,
    /// The last name of the previous chunk.
    after: Option<LockName>,
}

/// Whether a member is about to leave, and another one has promised to keep its records (J16).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Departure {
    Staying,
    Asking,
    Kept,
}

impl HandOff {
    fn to(receivers: Vec<NodeId>) -> Self {
        Self { awaited: receivers.clone(), receivers, ..Self::default() }
    }
}

impl<P: Owner> Register<P> {
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            me,
            view: None,
            table: Table::default(),
            exchanges: BTreeMap::new(),
            last_exchange: 0,
            hand_off: HandOff::default(),
            chunk: P::CHUNK,
            departure: Departure::Staying,
            keep_exchange: KEEP,
            sources: None,
            disk: None,
            deferred: BTreeMap::new(),
            timer_is_set: false,
        }
    }

    pub(crate) fn table(&self) -> &Table<P::Entry> {
        &self.table
    }

    pub(crate) fn view(&self) -> Option<&View> {
        self.view.as_ref()
    }

    /// Turns on the rules that need the help of the driver (J14, J15).
    pub(crate) fn configure(&mut self, has_disk: bool) {
        self.disk = has_disk.then(Disk::default);
        self.sources = Some(self.other_ids());
    }

    pub(crate) fn limit_chunks(&mut self, records: NonZeroUsize) {
        self.chunk = records.get().min(P::CHUNK);
    }

    /// Returns the number of the last change that needs a save.
    pub(crate) fn changes(&self) -> u64 {
        self.disk.as_ref().map_or(0, |disk| disk.changes)
    }

    /// Returns whether the changes up to this number are on disk, or there is no disk.
    pub(crate) fn has_saved(&self, change: u64) -> bool {
        self.disk.as_ref().is_none_or(|disk| disk.saved >= change)
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        self.disk.as_ref().is_some_and(Disk::is_busy)
    }

    pub(crate) fn on_saved(&mut self, change: u64, is_ok: bool, cx: &mut Context<'_, P>) {
        if let Some(disk) = &mut self.disk {
            disk.on_saved(change, is_ok);
        }
        self.reply_to_deferred(cx);
    }

    /// Returns whether this member has the records of all others.
    pub(crate) fn has_all(&self) -> bool {
        self.view.is_some() && self.sources.as_ref().is_none_or(Vec::is_empty)
    }

    /// Returns the members that the oldest exchange waits for.
    pub(crate) fn awaited_members(&self) -> &[NodeId] {
        self.exchanges.values().next().map_or(&[], |exchange| &exchange.awaited)
    }

    /// Returns the members that may still lack the records of this one.
    pub(crate) fn receivers(&self) -> &[NodeId] {
        &self.hand_off.receivers
    }

    pub(crate) fn hand_over(&mut self, is_leaving: bool, cx: &mut Context<'_, P>) {
        if !is_leaving {
            self.departure = Departure::Staying;
            self.keep_exchange += 1;
        } else if self.departure == Departure::Staying {
            self.departure = Departure::Asking;
            self.ask_to_keep(cx);
        }
    }

    /// Returns whether this member leaves, and has records that no other has promised to keep.
    pub(crate) fn seeks_keeper(&self) -> bool {
        self.departure == Departure::Asking
            && self.view.is_some()
            && self.table.records().next().is_some()
    }

    pub(crate) fn install(&mut self, view: View, cx: &mut Context<'_, P>) {
        let had_all = self.has_all();
        let before = self.view.replace(view);
        self.deferred.clear();

        let is_informed = |member: &Member| {
            let stays = before.as_ref().is_some_and(|view| view.members.contains(member));
            stays && !self.hand_off.receivers.contains(&member.id)
        };
        let has_any = self.table.records().next().is_some();
        let uninformed = self.others().filter(|member| has_any && !is_informed(member));
        self.hand_off = HandOff::to(uninformed.map(|member| member.id).collect());

        let others = self.other_ids();
        for exchange in self.exchanges.values_mut() {
            exchange.awaited.clone_from(&others);
            exchange.unsaved.clear();
        }
        if let Some(sources) = self.sources.as_mut().filter(|_| !had_all) {
            *sources = others;
        }

        self.send_all(cx);
    }

    /// Leaves the view, and returns the requests that were under way.
    pub(crate) fn leave(&mut self) -> impl Iterator<Item = Ticket> + use<P> {
        self.view = None;
        self.deferred.clear();
        self.hand_off = HandOff::default();
        mem::take(&mut self.exchanges).into_values().map(|exchange| exchange.ticket)
    }

    pub(crate) fn restore(&mut self, records: Vec<P::Entry>, cx: &mut Context<'_, P>) {
        self.merge(records, cx);
        self.hand_off = HandOff::to(self.other_ids());
    }

    pub(crate) fn cancel(&mut self, ticket: Ticket) {
        self.exchanges.retain(|_, exchange| exchange.ticket != ticket);
    }

    /// Sends a record to all members. Returns false if this node is not in a view.
    #[must_use]
    pub(crate) fn exchange(
        &mut self,
        ticket: Ticket,
        name: LockName,
        next: P::Next,
        cx: &mut Context<'_, P>,
    ) -> bool {
        if self.view.is_none() {
            return false;
        }

        self.last_exchange += 1;
        let awaited = self.other_ids();
        self.send(&awaited, self.last_exchange, vec![self.table.get(&name)], cx);
        self.exchanges.insert(
            self.last_exchange,
            Exchange { ticket, name, next, awaited, unsaved: Vec::new() },
        );
        true
    }

    /// Removes the oldest exchange that has all replies, and does not wait for the own disk.
    pub(crate) fn take_completed(&mut self, now: Time) -> Option<Exchange<P::Next>> {
        let is_complete = |it: &Exchange<_>| {
            it.awaited.is_empty() && self.save_of(&it.name, now) != Save::Pending
        };
        let (&number, _) = self.exchanges.iter().find(|(_, exchange)| is_complete(exchange))?;

        let mut exchange = self.exchanges.remove(&number)?;
        if self.save_of(&exchange.name, now) == Save::Failed {
            exchange.unsaved.push(self.me);
        }
        Some(exchange)
    }

    pub(crate) fn merge(
        &mut self,
        records: impl IntoIterator<Item = P::Entry>,
        cx: &mut Context<'_, P>,
    ) {
        let changed: Vec<LockName> =
            records.into_iter().filter_map(|record| self.table.merge(record)).collect();

        if changed.is_empty() {
            return;
        }

        if let Some(disk) = &mut self.disk {
            disk.on_change(&changed, cx.now());
        }
        cx.emit(P::changed(changed));
    }

    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        Batch { view, exchange, is_reply, records }: Batch<P::Entry>,
        cx: &mut Context<'_, P>,
    ) {
        self.merge(records.iter().cloned(), cx);

        // J5: a member that replies has the record before its next view, and so hands it to the newcomers there.
        if self.view.as_ref().is_none_or(|own| own.number != view) {
            return;
        }

        if !is_reply {
            self.reply(from, Batch { view, exchange, is_reply, records }, cx);
        } else if exchange == self.hand_off.number {
            self.on_chunk_acknowledged(from, cx);
            self.reply_to_deferred(cx);
        } else if exchange == self.keep_exchange && self.seeks_keeper() {
            self.departure = Departure::Kept;
        } else if let Some(sources) = self.sources.as_mut().filter(|_| exchange == SURVEY) {
            sources.retain(|member| *member != from);
        } else if let Some(open) = self.exchanges.get_mut(&(exchange & !UNSAVED)) {
            open.awaited.retain(|member| *member != from);
            open.unsaved.retain(|member| *member != from);
            open.unsaved.extend((exchange & UNSAVED != 0).then_some(from));
        }
    }

    /// Replies once the records of a request are on disk, or cannot be saved.
    fn reply(&mut self, to: NodeId, request: Batch<P::Entry>, cx: &mut Context<'_, P>) {
        let Batch { view, exchange, .. } = request;
        if (KEEP..KEEP_END).contains(&exchange) && !self.can_keep(cx.now()) {
            return;
        }

        let save = request.records.iter().map(|it| self.save_of(it.name(), cx.now())).max();
        if save == Some(Save::Pending) || (exchange == SURVEY && self.receivers().contains(&to)) {
            self.deferred.insert((to, exchange), request);
            return;
        }
        self.deferred.remove(&(to, exchange));

        // A hand-off has no caller to tell.
        let tells = save == Some(Save::Failed) && (1..UNSAVED).contains(&exchange);
        let exchange = if tells { exchange | UNSAVED } else { exchange };

        let records = request.records.iter().filter_map(|theirs| self.correction(theirs)).collect();
        cx.send(to, P::message(Batch { view, exchange, is_reply: true, records }));
    }

    /// This member has acknowledged each record after its save had ended, so a working disk has them all.
    fn can_keep(&self, now: Time) -> bool {
        self.departure == Departure::Staying
            && self.disk.as_ref().is_none_or(|disk| !disk.is_failing(now))
    }

    /// Asks the members that have acknowledged all records.
    fn ask_to_keep(&self, cx: &mut Context<'_, P>) {
        if self.seeks_keeper() {
            let mut informed = self.other_ids();
            informed.retain(|member| !self.receivers().contains(member));
            self.send(&informed, self.keep_exchange, Vec::new(), cx);
        }
    }

    fn reply_to_deferred(&mut self, cx: &mut Context<'_, P>) {
        for ((to, _), request) in mem::take(&mut self.deferred) {
            self.reply(to, request, cx);
        }
    }

    fn save_of(&self, name: &LockName, now: Time) -> Save {
        self.disk.as_ref().map_or(Save::Done, |disk| disk.state(name, now))
    }

    pub(crate) fn on_repeat(&mut self, cx: &mut Context<'_, P>) {
        self.timer_is_set = false;
        self.send_all(cx);
    }

    /// Ends a step: keeps the timer running while replies are missing.
    pub(crate) fn settle(&mut self, cx: &mut Context<'_, P>) {
        if self.awaits_replies() && !self.timer_is_set {
            self.timer_is_set = true;
            cx.set_timer(Timer::Repeat, REPEAT);
        }

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }

    /// Returns the own record of a job if it differs from that of another member.
    fn correction(&self, theirs: &P::Entry) -> Option<P::Entry> {
        let own = self.table.get(theirs.name());
        if own == *theirs { None } else { Some(own) }
    }

    fn on_chunk_acknowledged(&mut self, from: NodeId, cx: &mut Context<'_, P>) {
        let HandOff { receivers, awaited, number, after } = &mut self.hand_off;
        awaited.retain(|member| *member != from);

        let mut rest = self.table.after(after.as_ref()).skip(self.chunk - 1);
        let Some((last, _)) = rest.next().zip(rest.next()) else {
            // That was the last chunk.
            return receivers.clone_from(awaited);
        };

        if awaited.is_empty() && !receivers.is_empty() {
            *after = Some(last.name().clone());
            *number = number.wrapping_sub(1);
            awaited.clone_from(receivers);
            self.send_chunk(cx);
        }
    }

    fn awaits_replies(&self) -> bool {
        let surveys = self.view.is_some() && !self.has_all();
        surveys
            || self.seeks_keeper()
            || !self.exchanges.is_empty()
            || !self.hand_off.awaited.is_empty()
    }

    /// Sends all messages that have no reply yet.
    fn send_all(&self, cx: &mut Context<'_, P>) {
        self.send_chunk(cx);
        self.ask_to_keep(cx);
        if let Some(sources) = self.sources.as_ref().filter(|sources| !sources.is_empty()) {
            self.send(sources, SURVEY, Vec::new(), cx);
        }

        for (number, exchange) in &self.exchanges {
            self.send(&exchange.awaited, *number, vec![self.table.get(&exchange.name)], cx);
        }
    }

    fn send_chunk(&self, cx: &mut Context<'_, P>) {
        let HandOff { awaited, number, after, .. } = &self.hand_off;
        if !awaited.is_empty() {
            let records = self.table.after(after.as_ref()).take(self.chunk).cloned().collect();
            self.send(awaited, *number, records, cx);
        }
    }

    fn send(&self, to: &[NodeId], exchange: u64, records: Vec<P::Entry>, cx: &mut Context<'_, P>) {
        let Some(view) = &self.view else { return };
        let batch = Batch { view: view.number, exchange, is_reply: false, records };
        cx.send_many(&to.into(), P::message(batch));
    }

    /// Returns the other members.
    fn others(&self) -> impl Iterator<Item = &Member> {
        let members = self.view.iter().flat_map(|view| view.members.iter());
        members.filter(|it| it.id != self.me)
    }

    fn other_ids(&self) -> Vec<NodeId> {
        self.others().map(|member| member.id).collect()
    }

    /// Panics if an invariant is violated. Only the oldest and the newest exchange are checked.
    fn check_invariants(&self) {
        self.table.check_invariants();

        if self.awaits_replies() {
            assert!(self.view.is_some(), "replies are awaited only in a view");
            assert!(self.timer_is_set, "messages without a reply are repeated");
        }

        let are_others =
            |ids: &[NodeId]| ids.iter().all(|id| self.others().any(|other| other.id == *id));
        let HandOff { receivers, awaited, .. } = &self.hand_off;
        assert!(are_others(receivers), "records are handed only to other members (J6)");
        assert_eq!(awaited.is_empty(), receivers.is_empty(), "a hand-off goes on to its end");

        let ends = [self.exchanges.first_key_value(), self.exchanges.last_key_value()];
        for (number, exchange) in ends.into_iter().flatten() {
            assert!((1..=self.last_exchange).contains(number), "the counter numbers exchanges");
            assert!(
                !exchange.awaited.is_empty() || self.disk.is_some(),
                "an exchange ends with its last reply"
            );
            assert!(are_others(&exchange.awaited), "an exchange awaits only other members");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        scheduler::Scheduler,
        testing::{id, view},
    };

    #[test]
    #[should_panic(expected = "messages without a reply are repeated")]
    fn hand_off_without_timer_is_detected() {
        let mut register = Register::<Scheduler>::new(id(0));
        register.view = Some(view(1, 2));
        register.hand_off = HandOff::to(vec![id(1)]);

        register.check_invariants();
    }
}
