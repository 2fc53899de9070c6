//! A job runs for a time of its schedule unless there is a reason, and never against one.

use super::{Checked, Facts, Instance, Invariant, Seen};
use core::{num::NonZeroU32, time::Duration};
use roundelay_core::{
    protocol::Input,
    scheduler::{Answer, Command, Event, Report, Request, Skip, Timing},
    stack,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use std::collections::BTreeMap;

/// A time of a schedule does not run after its success, after its last attempt, after its run was broken, or during a
/// pause. That holds while a member that knows of the reason is in the group. A call is skipped only for a reason that
/// is true. A call out of turn is never skipped, and its success counts for no time that had not come when it started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OnSchedule {
    views: BTreeMap<Instance, View>,
    /// Everything that nodes have tried to record, in the order of the requests.
    entries: Vec<Entry>,
    /// The requests without an answer.
    open: BTreeMap<(Instance, Ticket), Open>,
    /// The entries of the runs that have started, by their fences.
    runs: BTreeMap<(Instance, u64), usize>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Entry {
    job: LockName,
    fact: Fact,
    /// The members that must know the fact. Empty until the request is answered.
    witnesses: Vec<Member>,
    /// For a pause: the entries that were recorded before it was requested.
    follows: Vec<usize>,
}

/// Each fact about a run names the time that the run is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Fact {
    Started(u64),
    Succeeded(u64),
    Broken(u64),
    /// These two name the start of the run instead.
    StartedOutOfTurn(u64),
    SucceededOutOfTurn(u64),
    Paused,
    Resumed,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Open {
    /// A call of a schedule, with its entry and the entries that were recorded before it.
    Call {
        entry: usize,
        request: Box<Request>,
        is_late: bool,
        recorded: Vec<usize>,
    },
    OutOfTurn(usize),
    Change(usize),
}

impl Invariant for OnSchedule {
    const NAME: &str = "on_schedule";
    const SOURCE: &str = "docs/internals/jobs.md: J8 to J12";
    const PAPER: &str = "Attiya, Bar-Noy and Dolev 1995: a read returns the last completed write";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Scheduler(command))) => {
                self.on_command(who, command);
            }
            Seen::Emitted(stack::Event::View { view, .. }) => {
                _ = self.views.insert(who, view.clone());
            }
            Seen::Emitted(stack::Event::Scheduler(Event::Answered { ticket, answer })) => {
                return self.on_answer(who, *ticket, answer);
            }
            _ => {}
        }
        Ok(())
    }
}

impl OnSchedule {
    fn on_command(&mut self, who: Instance, command: &Command) {
        let (ticket, open) = match *command {
            Command::Begin { ticket, ref request, waited, .. } => {
                (ticket, self.on_call(request, waited))
            }
            Command::Report { ticket, fence, ref report, .. } => {
                (ticket, self.on_report(who, fence, report))
            }
            Command::Pause { ticket, ref job, is_paused, .. } => {
                let fact = if is_paused { Fact::Paused } else { Fact::Resumed };
                (ticket, Some(Open::Change(self.add(job, fact))))
            }
            Command::Forget { ref job, .. } => {
                let entries = self.entries.iter_mut().filter(|entry| entry.job == *job);
                return entries.for_each(|entry| entry.witnesses.clear());
            }
            _ => return,
        };
        self.open.extend(open.map(|open| ((who, ticket), open)));
    }

    fn on_call(&mut self, request: &Request, waited: Duration) -> Option<Open> {
        let now_ms = request.call.time_ms + waited.as_millis() as u64;
        if request.timing == Timing::OutOfTurn {
            return Some(Open::OutOfTurn(self.add(&request.job, Fact::StartedOutOfTurn(now_ms))));
        }

        let time_ms = request.scheduled_ms()?;
        let is_late = now_ms > time_ms + request.call.period_ms && waited > Duration::from_secs(1);
        let recorded = self.of(&request.job).filter(|(_, it)| !it.witnesses.is_empty());
        let recorded = recorded.map(|(index, _)| index).collect();

        let entry = self.add(&request.job, Fact::Started(time_ms));
        Some(Open::Call { entry, request: request.clone().into(), is_late, recorded })
    }

    fn on_report(&mut self, who: Instance, fence: u64, report: &Report) -> Option<Open> {
        let Entry { job, fact, .. } = self.entries[*self.runs.get(&(who, fence))?].clone();
        let fact = match (fact, report) {
            (Fact::Started(time_ms), Report::Ended(outcome)) if outcome.exit_code == 0 => {
                Fact::Succeeded(time_ms)
            }
            (Fact::StartedOutOfTurn(time_ms), Report::Ended(outcome)) if outcome.exit_code == 0 => {
                Fact::SucceededOutOfTurn(time_ms)
            }
            (Fact::Started(time_ms), Report::Broken) => Fact::Broken(time_ms),
            _ => return None,
        };
        Some(Open::Change(self.add(&job, fact)))
    }

    fn on_answer(&mut self, who: Instance, ticket: Ticket, answer: &Answer) -> Checked {
        let members = self.views.get(&who).map_or_default(|view| view.members.to_vec());

        match (self.open.remove(&(who, ticket)), answer) {
            (Some(Open::Change(entry)), Answer::Recorded) => {
                self.entries[entry].witnesses = members;
            }
            (Some(Open::OutOfTurn(entry)), Answer::Started { attempt, .. }) => {
                self.runs.insert((who, attempt.run.fence), entry);
            }
            (Some(Open::OutOfTurn(_)), Answer::Skipped(skip)) => {
                return Err(format!("skips a run out of turn, because of {skip:?}"));
            }
            (Some(Open::Call { entry, request, .. }), Answer::Skipped(skip))
                if !self.is_true(skip, entry, &request) =>
            {
                return Err(format!("skips {request:?}, because of {skip:?}"));
            }
            (
                Some(Open::Call { entry, request, is_late, recorded }),
                Answer::Started { attempt, .. },
            ) => {
                let late = is_late.then_some("its next time has come");
                if let Some(why) =
                    late.or_else(|| self.obstacle(entry, &request, &recorded, &members))
                {
                    return Err(format!("runs {request:?}, although {why}"));
                }
                self.entries[entry].witnesses = members;
                self.runs.insert((who, attempt.run.fence), entry);
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns why a call must not run, according to the entries that these members must know.
    fn obstacle(
        &self,
        call: usize,
        request: &Request,
        recorded: &[usize],
        members: &[Member],
    ) -> Option<&'static str> {
        let Fact::Started(time_ms) = self.entries[call].fact else { return None };
        let is_known =
            |at: &&usize| self.entries[**at].witnesses.iter().any(|it| members.contains(it));
        let known = || recorded.iter().filter(is_known).map(|at| (*at, self.entries[*at].fact));
        let count = |wanted: Fact| known().filter(|(_, fact)| *fact == wanted).count();

        // A resumption that overlaps a pause, or has never been answered, may count as the later one.
        let may_end = |pause: usize, (at, entry): (usize, &Entry)| {
            entry.fact == Fact::Resumed && !self.entries[pause].follows.contains(&at)
        };
        let lasts = |pause: usize| !self.of(&request.job).any(|entry| may_end(pause, entry));
        let is_paused = known().any(|(at, fact)| fact == Fact::Paused && lasts(at));

        let obstacles = [
            (count(Fact::Succeeded(time_ms)) > 0, "it has succeeded for this time"),
            (count(Fact::Broken(time_ms)) > 0, "its run for this time was broken"),
            (count(Fact::Started(time_ms)) >= limit(request), "all its attempts are used up"),
            (is_paused, "it is paused"),
        ];
        obstacles.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why)
    }

    /// Returns whether some node has tried to record the reason for a skipped call.
    fn is_true(&self, skip: &Skip, call: usize, request: &Request) -> bool {
        let Fact::Started(time_ms) = self.entries[call].fact else { return false };
        let facts =
            || self.of(&request.job).filter(|(at, _)| *at != call).map(|(_, entry)| entry.fact);

        match skip {
            Skip::Done(done) if done.is_out_of_turn => {
                // A time has also come if another clock has called it before.
                let mut since_call = facts().skip_while(|fact| *fact != Fact::Started(time_ms));
                since_call.any(|fact| matches!(fact, Fact::SucceededOutOfTurn(_)))
                    || facts().any(|it| matches!(it, Fact::SucceededOutOfTurn(ms) if ms >= time_ms))
            }
            Skip::Done(done) => {
                done.slot_ms() >= time_ms
                    && facts().any(|fact| fact == Fact::Succeeded(done.slot_ms()))
            }
            Skip::Broken(_) => facts().any(|fact| fact == Fact::Broken(time_ms)),
            Skip::Exhausted(_) => {
                facts().filter(|fact| *fact == Fact::Started(time_ms)).count() >= limit(request)
            }
            Skip::Paused(_) => facts().any(|fact| fact == Fact::Paused),
            _ => matches!(request.timing, Timing::Schedule { catches_up: true, .. }),
        }
    }

    fn add(&mut self, job: &LockName, fact: Fact) -> usize {
        let recorded =
            self.of(job).filter(|(_, it)| fact == Fact::Paused && !it.witnesses.is_empty());
        let follows = recorded.map(|(index, _)| index).collect();

        self.entries.push(Entry { job: job.clone(), fact, witnesses: Vec::new(), follows });
        self.entries.len() - 1
    }

    fn of(&self, job: &LockName) -> impl Iterator<Item = (usize, &Entry)> {
        self.entries.iter().enumerate().filter(move |(_, entry)| entry.job == *job)
    }
}

fn limit(request: &Request) -> usize {
    request.attempts.map_or(u32::MAX, NonZeroU32::get) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::{History, Line, command, emits, installs_next, lock};
    use roundelay_core::{
        Name,
        jobs::{Call, Outcome, Run},
        scheduler::{Attempt, Schedule, Slot},
    };

    fn call(time_ms: u64) -> Call {
        Call { machine: Name::new("p1").unwrap(), time_ms, period_ms: 10 }
    }

    fn attempt(fence: u64, time_ms: u64) -> Attempt {
        let mut attempt =
            Attempt::new(Run { number: fence, fence, call: call(time_ms), outcome: None });
        attempt.slot = Some(Slot::new(time_ms, 1, None));
        attempt
    }

    fn answered(request: Command, answer: Answer) -> [(u64, Line); 2] {
        let answer = stack::Event::Scheduler(Event::Answered { ticket: 1, answer });
        [(1, command(stack::Command::Scheduler(request))), (1, emits(answer))]
    }

    /// A call with two attempts.
    fn begin(fence: u64, time_ms: u64) -> Command {
        let schedule = Schedule::new("@daily".parse().unwrap(), "UTC".parse().unwrap());
        let timing = Timing::Schedule { schedule, time_ms, catches_up: false };
        let mut request = Box::new(Request::new(lock("a"), call(time_ms), timing));
        request.attempts = NonZeroU32::new(2);
        Command::Begin { ticket: 1, lock: lock("a"), fence, request, waited: Duration::ZERO }
    }

    fn runs(fence: u64, time_ms: u64) -> [(u64, Line); 2] {
        let attempt = attempt(fence, time_ms).into();
        answered(begin(fence, time_ms), Answer::Started { attempt, previous: None })
    }

    fn reports(report: Report) -> [(u64, Line); 2] {
        answered(
            Command::Report { ticket: 1, job: None, lock: lock("a"), fence: 1, report },
            Answer::Recorded,
        )
    }

    fn pauses(is_paused: bool) -> [(u64, Line); 2] {
        let machine = call(0).machine;
        answered(
            Command::Pause { ticket: 1, job: lock("a"), is_paused, machine, time_ms: 0 },
            Answer::Recorded,
        )
    }

    fn after_one_run() -> History<OnSchedule> {
        History::of(OnSchedule::default()).in_group(3).allows(&runs(1, 10))
    }

    #[test]
    fn time_runs_only_until_it_is_settled() {
        let success = Report::Ended(Outcome { duration_ms: 0, exit_code: 0 });

        for (lines, why) in [
            (reports(success), "has succeeded"),
            (reports(Report::Broken), "was broken"),
            (runs(2, 10), "used up"),
        ] {
            let history = after_one_run().allows(&lines);
            history.rejects(&runs(3, 10), why);
            history.allows(&runs(3, 20));
            history.allows(&[(1, installs_next(&[], &[1, 4], 0))]).allows(&runs(3, 10));
        }
    }

    #[test]
    fn paused_job_does_not_run() {
        let paused = after_one_run().allows(&pauses(true));
        paused.rejects(&runs(2, 20), "paused");

        let resumed = paused.allows(&pauses(false)).allows(&runs(2, 20));
        resumed.allows(&pauses(true)).rejects(&runs(3, 30), "paused");
    }

    #[test]
    fn skipped_call_needs_a_true_reason() {
        for skip in [Skip::Done, Skip::Broken, Skip::Exhausted] {
            let answer = Answer::Skipped(skip(attempt(1, 10)).into());
            after_one_run().rejects(&answered(begin(2, 10), answer), "skips");
        }
    }
}
