//! A simulated application that runs a job once per period.

use core::time::Duration;
use roundelay_core::{
    Name,
    jobs::{self, Answer, Call, Event::Answered, Outcome},
    stack::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Ticket, Wait},
};
use std::collections::BTreeMap;

/// The period of the job: several fit into a run, and a change of the view fits into one.
const PERIOD_MS: u64 = 4000;

/// The unfinished calls of one application, each with its time and the duration of its work.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cron(BTreeMap<Ticket, (Time, Duration)>);

impl Cron {
    /// Plans a call, and returns its first command.
    pub(crate) fn call(&mut self, ticket: Ticket, time: Time, work: Duration) -> Command {
        self.0.insert(ticket, (time, work));
        let (lock, access, wait) = (lock(), Access::Exclusive, Wait::Queue);
        Command::Lock(tokenring::Command::Lock { lock, ticket, access, wait })
    }

    /// Returns the next command with its delay, if the event concerns a call.
    pub(crate) fn on_event(
        &mut self,
        machine: &str,
        event: &Event,
        now: Time,
    ) -> Option<(Duration, Command)> {
        match *event {
            Event::Lock(tokenring::Event::Granted { ticket, fence, .. }) => {
                let (time, _) = *self.0.get(&ticket)?;
                let (machine, time_ms) = (Name::new(machine).ok()?, time.as_nanos() / 1_000_000);
                let call = Box::new(Call { machine, time_ms, period_ms: PERIOD_MS });
                let (lock, waited) = (lock(), now.since(time));
                let begin = jobs::Command::Begin { ticket, lock, fence, call, waited };
                Some((Duration::ZERO, Command::Jobs(begin)))
            }
            Event::Jobs(Answered { ticket, answer: Answer::Started { ref run, .. } }) => {
                let (_, work) = *self.0.get(&ticket)?;
                let (mut run, duration_ms) = (run.clone(), work.as_millis() as u64);
                // A quarter of the runs fail.
                let exit_code = u32::from(duration_ms % 4 == 1);
                run.outcome = Some(Outcome { duration_ms, exit_code });
                Some((work, Command::Jobs(jobs::Command::Finish { ticket, lock: lock(), run })))
            }
            Event::Jobs(Answered { ticket, .. }) => {
                self.0.remove(&ticket)?;
                let unlock = tokenring::Command::Unlock { lock: lock(), ticket };
                Some((Duration::ZERO, Command::Lock(unlock)))
            }
            _ => None,
        }
    }
}

fn lock() -> LockName {
    LockName::new("job").expect("a short name")
}
