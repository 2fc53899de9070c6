//! A job runs once per period: it is neither repeated nor skipped without a reason.

use super::{Checked, Facts, Instance, Invariant, Seen};
use core::time::Duration;
use roundelay_core::{
    NodeId,
    jobs::{self, Call, Record, Run},
    protocol::Input,
    rules,
    scheduler::{Answer, Attempt, Command, Event, Report, Skip, Timing},
    stack,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use std::collections::BTreeMap;

/// A job that succeeded does not run again in its period while a member that knows of the success
/// is in the group. A call is skipped only for a success in its period. It never runs late, nor in
/// a view with a member whose version keeps no job records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OncePerPeriod {
    views: BTreeMap<Instance, View>,
    /// The newest success of each job, and the members that must know of it.
    successes: BTreeMap<LockName, (Attempt, Vec<Member>)>,
    /// The number of the newest success of each job that each node has received.
    received: BTreeMap<(NodeId, LockName), u64>,
    calls: BTreeMap<(Instance, Ticket), OpenCall>,
    /// The runs that a scheduler has started, by their fences.
    started: BTreeMap<(Instance, u64), (LockName, Attempt)>,
    finishes: BTreeMap<(Instance, Ticket), (LockName, Attempt)>,
}

/// A call that has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenCall {
    lock: LockName,
    call: Call,
    /// The newest success when the call was made.
    success: Option<(Attempt, Vec<Member>)>,
    /// Why the call must not run in any case.
    obstacle: Option<&'static str>,
}

impl Invariant for OncePerPeriod {
    const NAME: &str = "once_per_period";
    const SOURCE: &str = "docs/internals/jobs.md: J1 to J7";
    const PAPER: &str = "Attiya, Bar-Noy and Dolev 1995: a read returns the last completed write";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Jobs(command))) => {
                self.on_earlier_command(who, command);
            }
            Seen::Input(Input::Command(stack::Command::Scheduler(command))) => {
                self.on_command(who, command);
            }
            Seen::Input(Input::Message { message: stack::Message::Jobs(message), .. }) => {
                self.on_records(who, &message.records);
            }
            Seen::Input(Input::Message { message: stack::Message::Scheduler(message), .. }) => {
                self.on_records(who, &jobs::Message::from(message).records);
            }
            Seen::Emitted(stack::Event::View { view, .. }) => {
                self.views.insert(who, view.clone());
            }
            Seen::Emitted(stack::Event::Jobs(jobs::Event::Answered { ticket, answer })) => {
                return self.on_answer(who, *ticket, current(answer).as_ref());
            }
            Seen::Emitted(stack::Event::Scheduler(Event::Answered { ticket, answer })) => {
                return self.on_answer(who, *ticket, Some(answer));
            }
            _ => {}
        }
        Ok(())
    }
}

impl OncePerPeriod {
    fn on_earlier_command(&mut self, who: Instance, command: &jobs::Command) {
        match command.clone() {
            jobs::Command::Begin { ticket, lock, call, waited, .. } => {
                self.on_call(who, ticket, lock, *call, waited);
            }
            jobs::Command::Finish { ticket, lock, run } => {
                self.on_finish(who, ticket, lock, Attempt::new(*run));
            }
            jobs::Command::Forget { lock, .. } => _ = self.successes.remove(&lock),
            _ => {}
        }
    }

    fn on_command(&mut self, who: Instance, command: &Command) {
        match command.clone() {
            Command::Begin { ticket, request, waited, .. }
                if matches!(request.timing, Timing::Period(_)) =>
            {
                self.on_call(who, ticket, request.job, request.call, waited);
            }
            Command::Report { ticket, fence, report: Report::Ended(outcome), .. } => {
                let Some((job, mut attempt)) = self.started.remove(&(who, fence)) else { return };
                attempt.run.outcome = Some(outcome);
                self.on_finish(who, ticket, job, attempt);
            }
            Command::Forget { job, .. } => _ = self.successes.remove(&job),
            _ => {}
        }
    }

    fn on_call(
        &mut self,
        who: Instance,
        ticket: Ticket,
        lock: LockName,
        call: Call,
        waited: Duration,
    ) {
        let is_late = waited.as_millis() * 4 > u128::from(call.period_ms) * 3;
        let has_old = !self.members(who).iter().all(has_records);
        let obstacle = is_late.then_some("the call has waited too long");
        let obstacle = obstacle.or(has_old.then_some("a member has no records"));

        let success = self.successes.get(&lock).cloned();
        self.calls.insert((who, ticket), OpenCall { lock, call, success, obstacle });
    }

    fn on_finish(&mut self, who: Instance, ticket: Ticket, lock: LockName, attempt: Attempt) {
        if !attempt.has_succeeded() {
            return;
        }

        if self.successes.get(&lock).is_none_or(|(newest, _)| newest.run < attempt.run) {
            self.successes.insert(lock.clone(), (attempt.clone(), Vec::new()));
        }
        self.finishes.insert((who, ticket), (lock, attempt));
    }

    fn on_records(&mut self, who: Instance, records: &[Record]) {
        for record in records {
            let newest = self.received.entry((who.node, record.lock.clone())).or_default();
            *newest = record.success.as_ref().map_or(0, |run| run.number).max(*newest);
        }
    }

    /// Checks an answer. None stands for a refusal.
    fn on_answer(&mut self, who: Instance, ticket: Ticket, answer: Option<&Answer>) -> Checked {
        let members: Vec<Member> =
            self.members(who).iter().filter(|it| has_records(it)).cloned().collect();
        if let Some((lock, attempt)) = self.finishes.remove(&(who, ticket))
            && let Some((newest, witnesses)) = self.successes.get_mut(&lock)
            && (&attempt, answer) == (newest, Some(&Answer::Recorded))
        {
            let lacks_it = |id| self.received.get(&(id, lock.clone())) < Some(&attempt.run.number);
            if let Some(member) = members.iter().find(|it| it.id != who.node && lacks_it(it.id)) {
                return Err(format!("reports the success of {lock} before {} has it", member.name));
            }
            witnesses.clone_from(&members);
        }

        let Some(OpenCall { lock, call, success, obstacle }) = self.calls.remove(&(who, ticket))
        else {
            return Ok(());
        };
        match answer {
            Some(Answer::Skipped(skip)) => match &**skip {
                Skip::Done(done)
                    if done.has_succeeded() && in_one_period(&call, done.slot_ms()) =>
                {
                    Ok(())
                }
                Skip::Done(_) => Err(format!("skips {lock} for {call:?}, because of {skip:?}")),
                _ => Ok(()),
            },
            Some(Answer::Started { attempt, .. }) => {
                self.started.insert((who, attempt.run.fence), (lock.clone(), (**attempt).clone()));

                // An earlier version knows only the time of a call, not the time that it counts for.
                let is_repeated = success.is_some_and(|(done, witnesses)| {
                    self.successes.get(&lock).is_some_and(|(newest, _)| *newest == done)
                        && in_one_period(&call, done.slot_ms())
                        && in_one_period(&call, done.run.call.time_ms)
                        && witnesses.iter().any(|witness| members.contains(witness))
                });
                let obstacle =
                    obstacle.or(is_repeated.then_some("it has succeeded in this period"));
                obstacle
                    .map_or(Ok(()), |why| Err(format!("runs {lock} for {call:?}, although {why}")))
            }
            _ => Ok(()),
        }
    }

    fn members(&self, who: Instance) -> &[Member] {
        self.views.get(&who).map_or(&[], |view| &view.members)
    }
}

/// Converts the answer of an earlier version, unless it is a refusal.
fn current(answer: &jobs::Answer) -> Option<Answer> {
    let attempt = |run: &Run| Attempt::new(run.clone());

    Some(match answer {
        jobs::Answer::Started { run, .. } => {
            Answer::Started { attempt: attempt(run).into(), previous: None }
        }
        jobs::Answer::Skipped(run) => Answer::Skipped(Skip::Done(attempt(run)).into()),
        jobs::Answer::Recorded => Answer::Recorded,
        jobs::Answer::Refused(_) => return None,
    })
}

fn has_records(member: &Member) -> bool {
    rules::known_to(member.life) >= rules::JOBS
}

/// The allowance is a tenth of the period for all periods of the simulator.
fn in_one_period(call: &Call, time_ms: u64) -> bool {
    u128::from(call.time_ms.abs_diff(time_ms)) * 10 < u128::from(call.period_ms) * 9
}
