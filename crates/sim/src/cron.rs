//! A simulated application that calls jobs: one with a period and one with a schedule, which share a lock.

use core::{num::NonZeroU32, time::Duration};
use roundelay_core::{
    Name,
    jobs::{Call, Outcome},
    scheduler::{self, Answer, Report, Request, Schedule, Timing},
    stack::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Ticket, Wait},
};
use std::collections::BTreeMap;

/// The period of the jobs: several fit into a run, and a change of the view fits into one.
const PERIOD_MS: u64 = 4000;
/// The limit of the job with the schedule.
const ATTEMPTS: u32 = 2;

/// What an application does about jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Errand {
    Period,
    Schedule,
    /// Like `Schedule`, but somebody breaks the lock of the run.
    Break,
    OutOfTurn,
    /// Pause the job with the schedule for as long as the work would take.
    Pause,
}

/// The unfinished errands of one application.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cron(BTreeMap<Ticket, Open>);

#[derive(Clone, Debug)]
struct Open {
    called: Time,
    work: Duration,
    /// Whether the application has released the lock already.
    has_released: bool,
    /// The next command, if it follows whatever the answer to the last one is.
    then: Option<scheduler::Command>,
}

impl Errand {
    /// Derives the errand from the duration of the work, so that it needs no dice of its own.
    pub(crate) fn of(work: Duration) -> Self {
        match work.as_millis() / 4 % 12 {
            0..5 => Self::Period,
            5..9 => Self::Schedule,
            9 => Self::Break,
            10 => Self::OutOfTurn,
            _ => Self::Pause,
        }
    }
}

impl Cron {
    /// Plans an errand, and returns its first command. Even a pause begins with the lock, so that it needs a group.
    pub(crate) fn call(&mut self, ticket: Ticket, called: Time, work: Duration) -> Command {
        self.0.insert(ticket, Open { called, work, has_released: false, then: None });
        let (lock, access, wait) = (lock(), Access::Exclusive, Wait::Queue);
        Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait })
    }

    /// Returns the next commands with their delays, if the event concerns an errand. `caller` is the name of the node.
    pub(crate) fn on_event(
        &mut self,
        caller: &str,
        event: &Event,
        now: Time,
    ) -> Option<Vec<(Duration, Command)>> {
        match *event {
            Event::Lock(tokenring::Event::Granted { ticket, fence, .. }) => {
                self.on_granted(caller, ticket, fence, now)
            }
            Event::Scheduler(scheduler::Event::Answered {
                ticket,
                answer: Answer::Started { ref attempt, .. },
            }) => Some(vec![self.0.get_mut(&ticket)?.run(ticket, attempt.run.fence)]),
            Event::Scheduler(scheduler::Event::Answered { ticket, .. }) => self.on_answered(ticket),
            _ => None,
        }
    }

    fn on_granted(
        &mut self,
        caller: &str,
        ticket: Ticket,
        fence: u64,
        now: Time,
    ) -> Option<Vec<(Duration, Command)>> {
        let open = self.0.get_mut(&ticket)?;
        let machine = Name::new(caller).ok()?;
        let time_ms = open.called.as_nanos() / 1_000_000;
        let call = Call { machine: machine.clone(), time_ms, period_ms: PERIOD_MS };
        let waited = now.since(open.called);

        let request = match Errand::of(open.work) {
            Errand::Period => Request::new(lock(), call, Timing::Period(None)),
            Errand::Schedule | Errand::Break => scheduled(call),
            Errand::OutOfTurn => Request::new(scheduled_job(), call, Timing::OutOfTurn),
            Errand::Pause => {
                let switch = |is_paused| {
                    let machine = machine.clone();
                    scheduler::Command::Pause {
                        ticket,
                        job: scheduled_job(),
                        is_paused,
                        machine,
                        time_ms,
                    }
                };
                open.then = Some(switch(false));
                open.has_released = true;
                return Some(vec![
                    (Duration::ZERO, unlock(ticket)),
                    (Duration::ZERO, Command::Scheduler(switch(true))),
                ]);
            }
        };
        let begin = scheduler::Command::Begin {
            ticket,
            lock: lock(),
            fence,
            request: request.into(),
            waited,
        };
        Some(vec![(Duration::ZERO, Command::Scheduler(begin))])
    }

    fn on_answered(&mut self, ticket: Ticket) -> Option<Vec<(Duration, Command)>> {
        let open = self.0.get_mut(&ticket)?;
        if let Some(next) = open.then.take() {
            return Some(vec![(open.work, Command::Scheduler(next))]);
        }

        let open = self.0.remove(&ticket)?;
        let has_lock = !open.has_released;
        Some(has_lock.then(|| (Duration::ZERO, unlock(ticket))).into_iter().collect())
    }
}

impl Open {
    /// Returns the next command of a run that has started.
    fn run(&mut self, ticket: Ticket, fence: u64) -> (Duration, Command) {
        let report =
            |report| scheduler::Command::Report { ticket, job: None, lock: lock(), fence, report };
        let ended = report(Report::Ended(self.outcome()));

        if Errand::of(self.work) == Errand::Break {
            self.then = Some(ended);
            (Duration::ZERO, Command::Scheduler(report(Report::Broken)))
        } else {
            (self.work, Command::Scheduler(ended))
        }
    }

    fn outcome(&self) -> Outcome {
        let duration_ms = self.work.as_millis() as u64;
        let fails = match Errand::of(self.work) {
            Errand::Schedule | Errand::Break => !duration_ms.is_multiple_of(4),
            _ => duration_ms % 4 == 1,
        };
        Outcome { duration_ms, exit_code: fails.into() }
    }
}

fn scheduled(call: Call) -> Request {
    let text = |text: &str| text.parse().expect("a short text");
    let schedule = Schedule::new(text("*/4 * * * * *"), text("UTC"));
    let time_ms = call.time_ms - call.time_ms % PERIOD_MS;

    let timing = Timing::Schedule { schedule, time_ms, catches_up: false };
    let mut request = Request::new(scheduled_job(), call, timing);
    request.attempts = NonZeroU32::new(ATTEMPTS);
    request
}

fn unlock(ticket: Ticket) -> Command {
    Command::Lock(tokenring::Command::Unlock { lock: lock(), ticket })
}

/// The lock of both jobs, and the name of the one with the period.
pub(crate) fn lock() -> LockName {
    LockName::new("job").expect("a short name")
}

fn scheduled_job() -> LockName {
    LockName::new("timed").expect("a short name")
}
