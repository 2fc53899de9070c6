//! A job runs once per period: it is neither repeated nor skipped without a reason.

use super::{Checked, Facts, Instance, Invariant, Seen};
use core::time::Duration;
use roundelay_core::{
    NodeId,
    jobs::Call,
    protocol::Input,
    scheduler::{Answer, Attempt, Command, Event, Job, Report, Skip, Timing},
    stack,
    tokenring::{LockName, Ticket},
    view::{Member, View},
};
use std::{collections::BTreeMap, sync::Arc};

/// A job that succeeded does not run again in its period while a member that knows of the success
/// is in the group. A call is skipped only for a success in its period. It never runs late.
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
    /// Whether the call has waited too long to run.
    is_late: bool,
}

impl Invariant for OncePerPeriod {
    const NAME: &str = "once_per_period";
    const SOURCE: &str = "docs/internals/jobs.md: J1 to J6";
    const PAPER: &str = "Attiya, Bar-Noy and Dolev 1995: a read returns the last completed write";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Scheduler(command))) => {
                self.on_command(who, command);
            }
            Seen::Input(Input::Message { message: stack::Message::Scheduler(message), .. }) => {
                self.on_jobs(who, &message.jobs);
            }
            Seen::Emitted(stack::Event::View { view, .. }) => {
                self.views.insert(who, view.clone());
            }
            Seen::Emitted(stack::Event::Scheduler(Event::Answered { ticket, answer })) => {
                return self.on_answer(who, *ticket, answer);
            }
            _ => {}
        }
        Ok(())
    }
}

impl OncePerPeriod {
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
        let success = self.successes.get(&lock).cloned();
        self.calls.insert((who, ticket), OpenCall { lock, call, success, is_late });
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

    fn on_jobs(&mut self, who: Instance, jobs: &[Arc<Job>]) {
        for job in jobs {
            let newest = self.received.entry((who.node, job.name.clone())).or_default();
            *newest = job.success().map_or(0, |success| success.run.number).max(*newest);
        }
    }

    fn on_answer(&mut self, who: Instance, ticket: Ticket, answer: &Answer) -> Checked {
        let members = self.members(who).to_vec();
        if let Some((lock, attempt)) = self.finishes.remove(&(who, ticket))
            && let Some((newest, witnesses)) = self.successes.get_mut(&lock)
            && (&attempt, answer) == (newest, &Answer::Recorded)
        {
            let lacks_it = |id| self.received.get(&(id, lock.clone())) < Some(&attempt.run.number);
            if let Some(member) = members.iter().find(|it| it.id != who.node && lacks_it(it.id)) {
                return Err(format!("reports the success of {lock} before {} has it", member.name));
            }
            witnesses.clone_from(&members);
        }

        let Some(OpenCall { lock, call, success, is_late }) = self.calls.remove(&(who, ticket))
        else {
            return Ok(());
        };
        match answer {
            Answer::Skipped(skip) => match &**skip {
                Skip::Done(done)
                    if done.has_succeeded() && in_one_period(&call, done.slot_ms()) =>
                {
                    Ok(())
                }
                Skip::Done(_) => Err(format!("skips {lock} for {call:?}, because of {skip:?}")),
                _ => Ok(()),
            },
            Answer::Started { attempt, .. } => {
                self.started.insert((who, attempt.run.fence), (lock.clone(), (**attempt).clone()));

                let is_repeated = success.is_some_and(|(done, witnesses)| {
                    self.successes.get(&lock).is_some_and(|(newest, _)| *newest == done)
                        && in_one_period(&call, done.slot_ms())
                        && witnesses.iter().any(|witness| members.contains(witness))
                });
                ensure!(
                    !is_late,
                    "runs {lock} for {call:?}, although the call has waited too long"
                );
                ensure!(
                    !is_repeated,
                    "runs {lock} for {call:?}, although it has succeeded in this period"
                );
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn members(&self, who: Instance) -> &[Member] {
        self.views.get(&who).map_or(&[], |view| &view.members)
    }
}

/// The allowance is a tenth of the period for all periods of the simulator.
fn in_one_period(call: &Call, time_ms: u64) -> bool {
    u128::from(call.time_ms.abs_diff(time_ms)) * 10 < u128::from(call.period_ms) * 9
}
