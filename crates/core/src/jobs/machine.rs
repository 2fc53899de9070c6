//! Exchanges records with all members, and answers requests when all have replied.

use super::{
    record::{Call, Record, Run, Table, longest_wait},
    types::{Answer, Command, Event, Message, Refusal, Timer},
};
use crate::{
    id::NodeId,
    mutation::Mutation,
    protocol::{Context, Input, InputOf, Protocol},
    rules,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use alloc::{boxed::Box, collections::BTreeMap, vec, vec::Vec};
use core::time::Duration;

/// How long a message waits for its reply before it is repeated.
const REPEAT: Duration = Duration::from_millis(250);
/// The number of the exchange that hands all records to other members.
const HAND_OFF: u64 = 0;

type Cx<'a> = Context<'a, Jobs>;

/// The job records of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Jobs {
    me: NodeId,
    view: Option<View>,
    table: Table,
    /// The exchanges that are under way, by their numbers.
    exchanges: BTreeMap<u64, Exchange>,
    last_exchange: u64,
    /// The members that have not acknowledged the hand-off of all records (J6).
    uninformed: Vec<NodeId>,
    timer_is_set: bool,
}

/// One record on its way to all members and back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Exchange {
    ticket: Ticket,
    lock: LockName,
    /// The members that have not replied in this view.
    awaited: Vec<NodeId>,
    next: Next,
}

/// The step after an exchange.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Next {
    Decide { fence: u64, call: Call },
    Forget { fence: u64 },
    Answer(Answer),
}

impl Protocol for Jobs {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Repeat) => self.on_repeat(cx),
            Input::Command(Command::Install(view)) => self.on_install(view, cx),
            Input::Command(Command::Out) => self.on_out(cx),
            Input::Command(Command::Restore(records)) => self.on_restore(records, cx),
            Input::Command(Command::Begin { ticket, lock, fence, call, waited }) => {
                match self.refusal(&call, waited) {
                    Some(refusal) => refuse(ticket, refusal, cx),
                    None => self.exchange(ticket, lock, Next::Decide { fence, call: *call }, cx),
                }
            }
            Input::Command(Command::Finish { ticket, lock, run }) => {
                self.on_finish(ticket, lock, *run, cx);
            }
            Input::Command(Command::Forget { ticket, lock, fence }) => {
                self.exchange(ticket, lock, Next::Forget { fence }, cx);
            }
            Input::Command(Command::Cancel(ticket)) => self.on_cancel(ticket),
            Input::Start(_) | Input::Appended(_) | Input::LinkUp(_) | Input::LinkDown(_) => {}
        }

        self.advance(cx);

        if cx.checks_invariants() {
            self.check_invariants();
        }
    }
}

impl Jobs {
    /// Creates a member that is in no view yet.
    pub fn new(me: NodeId) -> Self {
        Self {
            me,
            view: None,
            table: Table::default(),
            exchanges: BTreeMap::new(),
            last_exchange: HAND_OFF,
            uninformed: Vec::new(),
            timer_is_set: false,
        }
    }

    /// Returns the records of this member, in the order of their names.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.table.records()
    }

    /// Returns a member whose version has no records (J7).
    pub fn old_member(view: &View) -> Option<&Member> {
        view.members.iter().find(|member| !has_records(member))
    }

    /// Returns why a call must not start a run (J7, J4).
    fn refusal(&self, call: &Call, waited: Duration) -> Option<Refusal> {
        if let Some(old) = self.view.as_ref().and_then(Self::old_member) {
            return Some(Refusal::OldMember(old.name.clone()));
        }

        if waited > longest_wait(Duration::from_millis(call.period_ms)) {
            return Some(Refusal::TooLate);
        }

        None
    }

    fn on_finish(&mut self, ticket: Ticket, lock: LockName, run: Run, cx: &mut Cx<'_>) {
        // J2: only a success keeps the next caller from running the job.
        let succeeded = run.outcome.is_some_and(|outcome| outcome.exit_code == 0);
        let success = if succeeded { Some(run.clone()) } else { None };
        let record = Record { lock, last: Some(run), success, forgotten: 0 };

        if cx.has(Mutation::JobRecordedEarly) {
            self.merge([record], cx);
            return cx.emit(Event::Answered { ticket, answer: Answer::Recorded });
        }

        self.write(ticket, record, Answer::Recorded, cx);
    }

    fn on_cancel(&mut self, ticket: Ticket) {
        self.exchanges.retain(|_, exchange| exchange.ticket != ticket);
    }

    fn on_repeat(&mut self, cx: &mut Cx<'_>) {
        self.timer_is_set = false;
        self.send_all(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Message { view, exchange, is_reply, records } = message;
        self.merge(records.iter().cloned(), cx);

        // J5: a member that replies has the record before its next view, and so hands it to the newcomers there.
        if self.view.as_ref().is_none_or(|own| own.number != view) {
            return;
        }

        if !is_reply {
            let records = records.iter().filter_map(|theirs| self.correction(theirs)).collect();
            cx.send(from, Message { view, exchange, is_reply: true, records });
        } else if exchange == HAND_OFF {
            self.uninformed.retain(|member| *member != from);
        } else if let Some(exchange) = self.exchanges.get_mut(&exchange) {
            exchange.awaited.retain(|member| *member != from);
        }
    }

    /// Returns the own record of a job if it differs from that of another member.
    fn correction(&self, theirs: &Record) -> Option<Record> {
        let own = self.table.get(&theirs.lock);
        if own == *theirs { None } else { Some(own) }
    }

    fn on_install(&mut self, view: View, cx: &mut Cx<'_>) {
        let before = self.view.replace(view);

        let is_informed = |member: &Member| {
            let stays = before.as_ref().is_some_and(|view| view.members.contains(member));
            stays && !self.uninformed.contains(&member.id)
        };
        let has_any = self.records().next().is_some();
        let uninformed = self.others().filter(|member| has_any && !is_informed(member));
        self.uninformed = uninformed.map(|member| member.id).collect();

        let others = self.other_ids();
        for exchange in self.exchanges.values_mut() {
            exchange.awaited.clone_from(&others);
        }

        self.send_all(cx);
    }

    fn on_restore(&mut self, records: Vec<Record>, cx: &mut Cx<'_>) {
        self.merge(records, cx);
        self.uninformed = self.other_ids();
    }

    fn on_out(&mut self, cx: &mut Cx<'_>) {
        self.view = None;
        self.uninformed.clear();

        for exchange in core::mem::take(&mut self.exchanges).into_values() {
            refuse(exchange.ticket, Refusal::Outside, cx);
        }
    }

    /// Continues the requests that have all replies, and keeps the timer running for the others.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        while let Some(Exchange { ticket, lock, next, .. }) = self.take_completed() {
            match next {
                Next::Decide { fence, call } => self.decide(ticket, lock, fence, call, cx),
                Next::Forget { fence } => self.forget(ticket, lock, fence, cx),
                Next::Answer(answer) => cx.emit(Event::Answered { ticket, answer }),
            }
        }

        if self.awaits_replies() && !self.timer_is_set {
            self.timer_is_set = true;
            cx.set_timer(Timer::Repeat, REPEAT);
        }
    }

    /// Removes the oldest exchange that has all replies.
    fn take_completed(&mut self) -> Option<Exchange> {
        let mut completed =
            self.exchanges.extract_if(.., |_, exchange| exchange.awaited.is_empty());
        completed.next().map(|(_, exchange)| exchange)
    }

    fn awaits_replies(&self) -> bool {
        !self.exchanges.is_empty() || !self.uninformed.is_empty()
    }

    /// Skips or starts a run, after the records of all members have been merged.
    fn decide(&mut self, ticket: Ticket, lock: LockName, fence: u64, call: Call, cx: &mut Cx<'_>) {
        let record = self.table.get(&lock);
        let number = record.next_number(fence);

        // J1: the period counts from call to call.
        if let Some(success) = record.success
            && !call.is_due_after(success.call.time_ms)
        {
            return cx.emit(Event::Answered { ticket, answer: Answer::Skipped(success.into()) });
        }
        if !self.table.has_room(&lock, call.time_ms) {
            return refuse(ticket, Refusal::TooMany, cx);
        }

        let run = Run { number, fence, call, outcome: None };
        let answer =
            Answer::Started { run: run.clone().into(), previous: record.last.map(Box::new) };
        self.write(ticket, Record { last: Some(run), ..Record::new(lock) }, answer, cx);
    }

    /// Forgets all runs so far, after the records of all members have been merged.
    fn forget(&mut self, ticket: Ticket, lock: LockName, fence: u64, cx: &mut Cx<'_>) {
        let forgotten = self.table.get(&lock).next_number(fence);
        let record = Record { forgotten, ..Record::new(lock) };
        self.write(ticket, record, Answer::Recorded, cx);
    }

    /// Changes a record, and answers when all members have the change (J3).
    fn write(&mut self, ticket: Ticket, record: Record, answer: Answer, cx: &mut Cx<'_>) {
        let lock = record.lock.clone();
        self.merge([record], cx);
        self.exchange(ticket, lock, Next::Answer(answer), cx);
    }

    /// Sends the record of a job to all members, and continues with `next` when all have replied.
    fn exchange(&mut self, ticket: Ticket, lock: LockName, next: Next, cx: &mut Cx<'_>) {
        if self.view.is_none() {
            return refuse(ticket, Refusal::Outside, cx);
        }

        self.last_exchange += 1;
        let awaited = self.other_ids();
        self.send(&awaited, self.last_exchange, vec![self.table.get(&lock)], cx);
        self.exchanges.insert(self.last_exchange, Exchange { ticket, lock, awaited, next });
    }

    fn merge(&mut self, records: impl IntoIterator<Item = Record>, cx: &mut Cx<'_>) {
        let mut has_changed = false;
        for record in records {
            has_changed |= self.table.merge(record);
        }

        if has_changed {
            cx.emit(Event::Changed);
        }
    }

    /// Sends all messages that have no reply yet.
    fn send_all(&self, cx: &mut Cx<'_>) {
        if !self.uninformed.is_empty() {
            self.send(&self.uninformed, HAND_OFF, self.records().cloned().collect(), cx);
        }

        for (number, exchange) in &self.exchanges {
            self.send(&exchange.awaited, *number, vec![self.table.get(&exchange.lock)], cx);
        }
    }

    fn send(&self, to: &[NodeId], exchange: u64, records: Vec<Record>, cx: &mut Cx<'_>) {
        let Some(view) = &self.view else { return };
        cx.send_many(&to.into(), Message { view: view.number, exchange, is_reply: false, records });
    }

    /// Returns the other members that store records.
    fn others(&self) -> impl Iterator<Item = &Member> {
        let members = self.view.iter().flat_map(|view| view.members.iter());
        members.filter(|member| member.id != self.me && has_records(member))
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
        assert!(are_others(&self.uninformed), "records are handed only to other members (J6)");

        let ends = [self.exchanges.first_key_value(), self.exchanges.last_key_value()];
        for (number, exchange) in ends.into_iter().flatten() {
            assert!(*number > HAND_OFF, "no exchange has the number of the hand-off");
            assert!(*number <= self.last_exchange, "exchanges are numbered by the counter");
            assert!(!exchange.awaited.is_empty(), "an exchange ends with its last reply");
            assert!(are_others(&exchange.awaited), "an exchange awaits only other members");
        }
    }
}

fn has_records(member: &Member) -> bool {
    rules::known_to(member.life) >= rules::JOBS
}

fn refuse(ticket: Ticket, refusal: Refusal, cx: &mut Cx<'_>) {
    cx.emit(Event::Answered { ticket, answer: Answer::Refused(refusal) });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, view};

    #[test]
    #[should_panic(expected = "messages without a reply are repeated")]
    fn hand_off_without_timer_is_detected() {
        let mut jobs = Jobs::new(id(0));
        jobs.view = Some(view(1, 2));
        jobs.uninformed.push(id(1));

        jobs.check_invariants();
    }
}
