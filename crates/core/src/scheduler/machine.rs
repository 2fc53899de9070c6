//! Reads a job from all members, changes it, and answers when all members have the change.

use super::{
    definition::Notice,
    due::Skip,
    job::{Job, Pause},
    offers::Offer,
    request::Request,
    settled::Cause,
    types::{Answer, Command, Event, Message, Refusal, Report},
};
use crate::{
    id::{Name, NodeId},
    jobs::{
        Timer,
        register::{Batch, Exchange, Owner, Register},
    },
    mutation::Mutation,
    protocol::{Context, Input, InputOf, Protocol},
    roles::{Storage, storage_of},
    tokenring::{LockName, Ticket},
};
use alloc::{boxed::Box, sync::Arc, vec, vec::Vec};

type Cx<'a> = Context<'a, Scheduler>;

/// The jobs of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scheduler {
    register: Register<Self>,
}

/// The step after an exchange.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Next {
    Announce(Box<Notice>),
    Decide { notice: Box<Notice>, fence: u64 },
    Pause { is_paused: bool, machine: Name, time_ms: u64 },
    Forget { fence: u64 },
    Withdraw { request: Box<Request>, fence: u64 },
    Confirm,
    Answer(Answer),
    Offer(Vec<Offer>),
}

/// The result of a step.
enum Decision {
    /// Send this change to all members, and answer when they have it (J3).
    Write(Job, Answer),
    /// Like `Write`, but confirm the change only if it survives a restart (J14).
    Store(Job),
    Answer(Answer),
}

impl From<Refusal> for Decision {
    fn from(refusal: Refusal) -> Self {
        Self::Answer(Answer::Refused(refusal))
    }
}

impl Owner for Scheduler {
    type Entry = Arc<Job>;
    type Next = Next;

    /// So many jobs fit into one message, even with the longest names.
    const CHUNK: usize = 50;

    fn message(Batch { view, exchange, is_reply, records }: Batch<Arc<Job>>) -> Message {
        Message::new(view, exchange, is_reply, records)
    }

    fn changed(names: Vec<LockName>) -> Event {
        Event::Changed(names)
    }
}

impl Protocol for Scheduler {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Message { from, message: Message { view, exchange, is_reply, jobs } } => {
                let batch = Batch { view, exchange, is_reply, records: jobs };
                self.register.on_message(from, batch, cx);
            }
            Input::Timer(Timer::Repeat) => self.register.on_repeat(cx),
            Input::Command(command) => self.on_command(command, cx),
            Input::Start(_) | Input::Appended(_) | Input::LinkUp(_) | Input::LinkDown(_) => {}
        }

        while let Some(Exchange { ticket, name, next, unsaved, .. }) =
            self.register.take_completed(cx.now())
        {
            let decision = self.continue_with(&self.job(&name), next, &unsaved);
            self.carry_out(ticket, decision, cx);
        }
        self.register.settle(cx);
    }
}

impl Scheduler {
    /// Creates a member that is in no view yet.
    pub fn new(me: NodeId) -> Self {
        Self { register: Register::new(me) }
    }

    /// Returns the jobs of this member in the order of their names, including forgotten ones.
    pub fn jobs(&self) -> impl Iterator<Item = &Arc<Job>> {
        self.register.table().records()
    }

    /// Returns what this member knows of a job, which may be nothing.
    pub fn job(&self, name: &LockName) -> Arc<Job> {
        self.register.table().get(name)
    }

    pub(crate) fn awaits_disk(&self) -> bool {
        self.register.awaits_disk()
    }

    /// Returns the number of the last change, for [`Command::Saved`].
    pub fn changes(&self) -> u64 {
        self.register.changes()
    }

    pub(crate) fn has_saved(&self, change: u64) -> bool {
        self.register.has_saved(change)
    }

    pub(crate) fn has_all(&self) -> bool {
        self.register.has_all()
    }

    pub(crate) fn seeks_keeper(&self) -> bool {
        self.register.seeks_keeper()
    }

    pub(crate) fn awaited_members(&self) -> &[NodeId] {
        self.register.awaited_members()
    }

    pub(crate) fn receivers(&self) -> &[NodeId] {
        self.register.receivers()
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command {
            Command::Install(view) => self.register.install(view, cx),
            Command::Out => {
                for ticket in self.register.leave() {
                    answer(ticket, Answer::Refused(Refusal::Outside), cx);
                }
            }
            Command::Restore(jobs) => self.register.restore(jobs, cx),
            Command::Begin { ticket, lock, fence, request, waited } => {
                // J4: the call must not run in the next period.
                if request.longest_wait().is_some_and(|longest| waited > longest) {
                    return answer(ticket, Answer::Refused(Refusal::TooLate), cx);
                }
                let job = request.job.clone();
                let now_ms = request.call.time_ms.saturating_add(waited.as_millis() as u64);
                let notice = Notice::new(*request, lock, now_ms).into();
                self.exchange(ticket, job, Next::Decide { notice, fence }, cx);
            }
            Command::Announce { ticket, notice } => {
                self.exchange(ticket, notice.request.job.clone(), Next::Announce(notice), cx);
            }
            Command::Report { ticket, job, lock, fence, report } => {
                let is_result = matches!(report, Report::Ended(_) | Report::Failed(..));
                match self.reported(job.as_ref(), &lock, fence, report) {
                    Some(change) => self.on_report(ticket, change, is_result, cx),
                    None => answer(ticket, Answer::Refused(Refusal::Unknown), cx),
                }
            }
            Command::Read { ticket, job } => {
                self.exchange(ticket, job, Next::Answer(Answer::Recorded), cx);
            }
            Command::Pause { ticket, job, is_paused, machine, time_ms } => {
                self.exchange(ticket, job, Next::Pause { is_paused, machine, time_ms }, cx);
            }
            Command::Forget { ticket, job, fence } => {
                self.exchange(ticket, job, Next::Forget { fence }, cx);
            }
            Command::Withdraw { ticket, request, fence } => {
                self.exchange(ticket, request.job.clone(), Next::Withdraw { request, fence }, cx);
            }
            Command::Offer { ticket, job, offers } => {
                self.exchange(ticket, job, Next::Offer(offers), cx);
            }
            Command::Configure { has_disk } => self.register.configure(has_disk),
            Command::LimitChunks(records) => self.register.limit_chunks(records),
            Command::Saved { change, is_ok } => self.register.on_saved(change, is_ok, cx),
            Command::HandOver { is_leaving } => self.register.hand_over(is_leaving, cx),
            Command::Cancel(ticket) => self.register.cancel(ticket),
        }
    }

    fn on_report(&mut self, ticket: Ticket, change: Job, is_result: bool, cx: &mut Cx<'_>) {
        // A result counts as recorded only when the other members have it (J3). If A answered at
        // once and crashed, B would find no success, and could run the job again in the same
        // period.
        if cx.has(Mutation::JobRecordedEarly) {
            self.register.merge([Arc::new(change)], cx);
            return answer(ticket, Answer::Recorded, cx);
        }

        // A report that changes nothing here is sent again, because other members may lack it.
        let decision = if is_result {
            Decision::Store(change)
        } else {
            Decision::Write(change, Answer::Recorded)
        };
        self.carry_out(ticket, decision, cx);
    }

    /// Returns the change that a report makes, unless a later run has replaced its run.
    fn reported(
        &self,
        name: Option<&LockName>,
        lock: &LockName,
        fence: u64,
        report: Report,
    ) -> Option<Job> {
        let is_meant =
            |job: &&Arc<Job>| name.map_or_else(|| job.lock() == lock, |it| job.name == *it);
        let candidates = self.jobs().filter(is_meant).flat_map(|job| {
            job.last().into_iter().chain(job.success()).map(move |attempt| (job, attempt))
        });
        // An earlier group may have used the same fence.
        let (job, attempt) = candidates
            .filter(|(_, attempt)| attempt.run.fence == fence)
            .max_by_key(|(_, attempt)| (attempt.run.outcome.is_none(), attempt.run.number))?;

        let mut attempt = attempt.clone();
        match report {
            Report::Ended(outcome) => _ = attempt.run.outcome.get_or_insert(outcome),
            Report::Failed(..) if attempt.run.outcome.is_some() => {}
            Report::Failed(outcome, failure) => {
                attempt.run.outcome = Some(outcome);
                attempt.failure = Some(*failure);
            }
            Report::Broken => attempt.is_broken |= attempt.run.outcome.is_none(),
            Report::Leftover(process) => attempt.leftover = Some(process),
        }

        let mut changed = Job::clone(job);
        if attempt.is_out_of_turn && attempt.has_succeeded() {
            changed.make_up(&attempt);
        }
        Some(Job { attempts: vec![attempt], ..changed })
    }

    /// Takes the next step of a request, after the jobs of all members have been merged.
    fn continue_with(&self, job: &Job, next: Next, unsaved: &[NodeId]) -> Decision {
        let unchanged = Job::new(job.name.clone());

        match next {
            Next::Announce(notice) | Next::Decide { notice, .. } if !job.allows(&notice.lock) => {
                Refusal::OtherLock(job.lock().clone()).into()
            }
            Next::Announce(notice) | Next::Decide { notice, .. }
                if !self.register.table().has_room(&job.name, notice.request.call.time_ms) =>
            {
                Refusal::TooMany.into()
            }
            Next::Announce(notice) => announce(job, &notice),
            Next::Decide { notice, fence } => decide(job, &notice, fence),
            Next::Pause { .. } | Next::Offer(_) if !job.exists() => Refusal::Unknown.into(),
            Next::Offer(offers) => Decision::Write(job.with_offers(offers), Answer::Recorded),
            // The other members may lack the earlier request.
            Next::Pause { is_paused, .. } if is_paused == job.paused().is_some() => {
                Decision::Store(unchanged)
            }
            Next::Pause { is_paused, machine, time_ms } => {
                let pause = Some(Pause::new(job.next_number(0), is_paused, time_ms, machine));
                let mut changed = Job { pause, ..job.clone() };
                if let Some(start) = job.paused() {
                    changed.add_gap(start.time_ms, time_ms.max(start.time_ms), Cause::Paused);
                }
                Decision::Store(changed)
            }
            Next::Forget { fence } => {
                Decision::Store(Job { forgotten: job.next_number(fence), ..unchanged })
            }
            Next::Withdraw { request, fence } => match job.withdrawals(&request.call, fence) {
                attempts if attempts.is_empty() => Decision::Answer(Answer::Recorded),
                attempts => Decision::Write(Job { attempts, ..unchanged }, Answer::Recorded),
            },
            Next::Confirm => self.confirm(unsaved),
            Next::Answer(answer) => Decision::Answer(answer),
        }
    }

    /// Confirms a change that a majority has saved. Every quorum that continues after a restart has one of those members.
    fn confirm(&self, unsaved: &[NodeId]) -> Decision {
        let Some(view) = self.register.view() else { return Refusal::Outside.into() };

        let failed = view.members.iter().filter(|member| unsaved.contains(&member.id));
        let names: Vec<Name> = failed.map(|member| member.name.clone()).collect();
        let diskless =
            view.members.iter().filter(|it| storage_of(it.life) == Some(Storage::Memory)).count();

        if names.is_empty() || names.len() + diskless + view.majority() <= view.len() {
            Decision::Answer(Answer::Recorded)
        } else {
            Refusal::Unsaved(names).into()
        }
    }

    fn carry_out(&mut self, ticket: Ticket, decision: Decision, cx: &mut Cx<'_>) {
        let (change, next) = match decision {
            Decision::Write(change, then) => (change, Next::Answer(then)),
            Decision::Store(change) => (change, Next::Confirm),
            Decision::Answer(now) => return answer(ticket, now, cx),
        };

        let name = change.name.clone();
        self.register.merge([Arc::new(change)], cx);
        self.exchange(ticket, name, next, cx);
    }

    fn exchange(&mut self, ticket: Ticket, job: LockName, next: Next, cx: &mut Cx<'_>) {
        if !self.register.exchange(ticket, job, next, cx) {
            answer(ticket, Answer::Refused(Refusal::Outside), cx);
        }
    }
}

/// Records a call, and ends it if it does not need the lock.
fn announce(job: &Job, notice: &Notice) -> Decision {
    let Notice { request, now_ms, .. } = notice;
    let changed = job.with_notice(notice);

    match changed.skip_at(request, *now_ms).filter(|skip| changed.is_final(skip, request)) {
        Some(reason) => skip(job, changed, request, reason),
        None => write_if_changed(job, changed, Answer::Recorded),
    }
}

/// Skips or starts a run.
fn decide(job: &Job, notice: &Notice, fence: u64) -> Decision {
    let Notice { request, now_ms, .. } = notice;

    // An unknown job has missed no time, even if its call was not announced.
    if request.catches_up() && job.definition().is_none() {
        return announce(job, notice);
    }
    if let Some(reason) = job.skip_at(request, *now_ms) {
        return skip(job, job.clone(), request, reason);
    }

    let attempt = job.next_attempt(notice, fence);
    let previous = job.last().cloned().map(Box::new);
    let answer = Answer::Started { attempt: attempt.clone().into(), previous };
    Decision::Write(Job { attempts: vec![attempt], ..Job::new(job.name.clone()) }, answer)
}

fn skip(job: &Job, mut changed: Job, request: &Request, reason: Skip) -> Decision {
    if reason == Skip::Late {
        changed.drop_time(request, Cause::Late);
    }
    write_if_changed(job, changed, Answer::Skipped(reason.into()))
}

fn write_if_changed(job: &Job, changed: Job, answer: Answer) -> Decision {
    if changed == *job { Decision::Answer(answer) } else { Decision::Write(changed, answer) }
}

fn answer(ticket: Ticket, answer: Answer, cx: &mut Cx<'_>) {
    cx.emit(Event::Answered { ticket, answer });
}
