//! A table of records that every member stores, and the exchanges that keep it the same everywhere.
//!
//! This is the register of Attiya, Bar-Noy and Dolev 1995, with the whole view as the quorum. Its owner decides what to
//! write after each exchange.

use super::{
    table::{Entry, Table},
    types::Timer,
};
use crate::{
    id::NodeId,
    protocol::{Context, Protocol},
    rules,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::{fmt::Debug, hash::Hash, mem, time::Duration};

/// How long a message waits for its reply before it is repeated.
const REPEAT: Duration = Duration::from_millis(250);

/// A protocol that keeps its records in a register.
pub(crate) trait Owner: Protocol<Timer = Timer> + Sized {
    type Entry: Entry;
    /// The step after an exchange.
    type Next: Clone + Debug + Eq + Hash;

    /// The most records in one message of a hand-off.
    const CHUNK: usize;

    fn message(batch: Batch<Self::Entry>) -> Self::Message;

    fn changed(names: Vec<LockName>) -> Self::Event;
}

/// The content of a message.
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
            timer_is_set: false,
        }
    }

    pub(crate) fn table(&self) -> &Table<P::Entry> {
        &self.table
    }

    pub(crate) fn view(&self) -> Option<&View> {
        self.view.as_ref()
    }

    pub(crate) fn install(&mut self, view: View, cx: &mut Context<'_, P>) {
        let before = self.view.replace(view);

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
        }

        self.send_all(cx);
    }

    /// Leaves the view, and returns the requests that were under way.
    pub(crate) fn leave(&mut self) -> impl Iterator<Item = Ticket> + use<P> {
        self.view = None;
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
        self.exchanges.insert(self.last_exchange, Exchange { ticket, name, next, awaited });
        true
    }

    /// Removes the oldest exchange that has all replies.
    pub(crate) fn take_completed(&mut self) -> Option<Exchange<P::Next>> {
        let mut completed =
            self.exchanges.extract_if(.., |_, exchange| exchange.awaited.is_empty());
        completed.next().map(|(_, exchange)| exchange)
    }

    pub(crate) fn merge(
        &mut self,
        records: impl IntoIterator<Item = P::Entry>,
        cx: &mut Context<'_, P>,
    ) {
        let changed: Vec<LockName> =
            records.into_iter().filter_map(|record| self.table.merge(record)).collect();

        if !changed.is_empty() {
            cx.emit(P::changed(changed));
        }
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
            let records = records.iter().filter_map(|theirs| self.correction(theirs)).collect();
            cx.send(from, P::message(Batch { view, exchange, is_reply: true, records }));
        } else if exchange == self.hand_off.number {
            self.on_chunk_acknowledged(from, cx);
        } else if let Some(exchange) = self.exchanges.get_mut(&exchange) {
            exchange.awaited.retain(|member| *member != from);
        }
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

        let mut rest = self.table.after(after.as_ref()).skip(P::CHUNK - 1);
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
        !self.exchanges.is_empty() || !self.hand_off.awaited.is_empty()
    }

    /// Sends all messages that have no reply yet.
    fn send_all(&self, cx: &mut Context<'_, P>) {
        self.send_chunk(cx);

        for (number, exchange) in &self.exchanges {
            self.send(&exchange.awaited, *number, vec![self.table.get(&exchange.name)], cx);
        }
    }

    fn send_chunk(&self, cx: &mut Context<'_, P>) {
        let HandOff { awaited, number, after, .. } = &self.hand_off;
        if !awaited.is_empty() {
            let records = self.table.after(after.as_ref()).take(P::CHUNK).cloned().collect();
            self.send(awaited, *number, records, cx);
        }
    }

    fn send(&self, to: &[NodeId], exchange: u64, records: Vec<P::Entry>, cx: &mut Context<'_, P>) {
        let Some(view) = &self.view else { return };
        let batch = Batch { view: view.number, exchange, is_reply: false, records };
        cx.send_many(&to.into(), P::message(batch));
    }

    /// Returns the other members that store records.
    fn others(&self) -> impl Iterator<Item = &Member> {
        let members = self.view.iter().flat_map(|view| view.members.iter());
        members.filter(|it| it.id != self.me && rules::known_to(it.life) >= rules::JOBS)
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
            assert!(!exchange.awaited.is_empty(), "an exchange ends with its last reply");
            assert!(are_others(&exchange.awaited), "an exchange awaits only other members");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        jobs::Jobs,
        testing::{id, view},
    };

    #[test]
    #[should_panic(expected = "messages without a reply are repeated")]
    fn hand_off_without_timer_is_detected() {
        let mut register = Register::<Jobs>::new(id(0));
        register.view = Some(view(1, 2));
        register.hand_off = HandOff::to(vec![id(1)]);

        register.check_invariants();
    }
}
