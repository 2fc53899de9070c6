//! Decides whether a job is due, after all members have said what they know of it.

use super::{
    record::{Call, Record, Run, longest_wait},
    register::{Batch, Exchange, Owner, Register},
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
use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

type Cx<'a> = Context<'a, Jobs>;

/// The job records of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Jobs {
    register: Register<Self>,
}

/// The step after an exchange.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Next {
    Decide { fence: u64, call: Call },
    Forget { fence: u64 },
    Answer(Answer),
}

impl Owner for Jobs {
    type Entry = Record;
    type Next = Next;

    const CHUNK: usize = usize::MAX;

    fn message(Batch { view, exchange, is_reply, records }: Batch<Record>) -> Message {
        Message { view, exchange, is_reply, records }
    }

    fn changed(_: Vec<LockName>) -> Event {
        Event::Changed
    }
}

impl Protocol for Jobs {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Message { from, message: Message { view, exchange, is_reply, records } } => {
                self.register.on_message(from, Batch { view, exchange, is_reply, records }, cx);
            }
            Input::Timer(Timer::Repeat) => self.register.on_repeat(cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::Start(_) | Input::Appended(_) | Input::LinkUp(_) | Input::LinkDown(_) => {}
        }

        while let Some(Exchange { ticket, name, next, .. }) = self.register.take_completed(cx.now())
        {
            match next {
                Next::Decide { fence, call } => self.decide(ticket, name, fence, call, cx),
                Next::Forget { fence } => self.forget(ticket, name, fence, cx),
                Next::Answer(answer) => cx.emit(Event::Answered { ticket, answer }),
            }
        }
        self.register.settle(cx);
    }
}

impl Jobs {
    /// Creates a member that is in no view yet.
    pub fn new(me: NodeId) -> Self {
        Self { register: Register::new(me) }
    }

    /// Returns the records of this member, in the order of their names.
    pub fn records(&self) -> impl Iterator<Item = &Record> {
        self.register.table().records()
    }

    /// Returns a member whose version has no records (J7).
    pub fn old_member(view: &View) -> Option<&Member> {
        view.members.iter().find(|member| rules::known_to(member.life) < rules::JOBS)
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Install(view) => self.register.install(view, cx),
            Command::Out => {
                for ticket in self.register.leave() {
                    refuse(ticket, Refusal::Outside, cx);
                }
            }
            Command::Restore(records) => self.register.restore(records, cx),
            Command::Begin { ticket, lock, fence, call, waited } => {
                match self.refusal(&call, waited) {
                    Some(refusal) => refuse(ticket, refusal, cx),
                    None => self.exchange(ticket, lock, Next::Decide { fence, call: *call }, cx),
                }
            }
            Command::Finish { ticket, lock, run } => self.on_finish(ticket, lock, *run, cx),
            Command::Forget { ticket, lock, fence } => {
                self.exchange(ticket, lock, Next::Forget { fence }, cx);
            }
            Command::Cancel(ticket) => self.register.cancel(ticket),
        }
    }

    /// Returns why a call must not start a run (J7, J4).
    fn refusal(&self, call: &Call, waited: Duration) -> Option<Refusal> {
        if let Some(old) = self.register.view().and_then(Self::old_member) {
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

        // The answer waits until all members have the record (J3). Suppose A answered at once,
        // released the lock, and crashed. The next caller would find no success at B or C, and run
        // the job again in the same period.
        if cx.has(Mutation::JobRecordedEarly) {
            self.register.merge([record], cx);
            return cx.emit(Event::Answered { ticket, answer: Answer::Recorded });
        }

        self.write(ticket, record, Answer::Recorded, cx);
    }

    /// Skips or starts a run, after the records of all members have been merged.
    fn decide(&mut self, ticket: Ticket, lock: LockName, fence: u64, call: Call, cx: &mut Cx<'_>) {
        let record = self.register.table().get(&lock);
        let number = record.next_number(fence);

        // J1: the period counts from call to call.
        if let Some(success) = record.success
            && !call.is_due_after(success.call.time_ms)
        {
            return cx.emit(Event::Answered { ticket, answer: Answer::Skipped(success.into()) });
        }
        if !self.register.table().has_room(&lock, call.time_ms) {
            return refuse(ticket, Refusal::TooMany, cx);
        }

        let run = Run { number, fence, call, outcome: None };
        let answer =
            Answer::Started { run: run.clone().into(), previous: record.last.map(Box::new) };
        self.write(ticket, Record { last: Some(run), ..Record::new(lock) }, answer, cx);
    }

    /// Forgets all runs so far, after the records of all members have been merged.
    fn forget(&mut self, ticket: Ticket, lock: LockName, fence: u64, cx: &mut Cx<'_>) {
        let forgotten = self.register.table().get(&lock).next_number(fence);
        let record = Record { forgotten, ..Record::new(lock) };
        self.write(ticket, record, Answer::Recorded, cx);
    }

    /// Changes a record, and answers when all members have the change (J3).
    fn write(&mut self, ticket: Ticket, record: Record, answer: Answer, cx: &mut Cx<'_>) {
        let lock = record.lock.clone();
        self.register.merge([record], cx);
        self.exchange(ticket, lock, Next::Answer(answer), cx);
    }

    fn exchange(&mut self, ticket: Ticket, lock: LockName, next: Next, cx: &mut Cx<'_>) {
        if !self.register.exchange(ticket, lock, next, cx) {
            refuse(ticket, Refusal::Outside, cx);
        }
    }
}

fn refuse(ticket: Ticket, refusal: Refusal, cx: &mut Cx<'_>) {
    cx.emit(Event::Answered { ticket, answer: Answer::Refused(refusal) });
}
