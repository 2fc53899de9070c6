//! A job runs once per period: it is neither repeated nor skipped without a reason.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    NodeId,
    jobs::{Answer, Call, Command, Event, Run},
    protocol::Input,
    rules, stack,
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
    successes: BTreeMap<LockName, (Run, Vec<Member>)>,
    /// The number of the newest success of each job that each node has received.
    received: BTreeMap<(NodeId, LockName), u64>,
    calls: BTreeMap<(Instance, Ticket), OpenCall>,
    finishes: BTreeMap<(Instance, Ticket), (LockName, Run)>,
}

/// A call that has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OpenCall {
    lock: LockName,
    call: Call,
    /// The newest success when the call was made.
    success: Option<(Run, Vec<Member>)>,
    /// Why the call must not run in any case.
    obstacle: Option<&'static str>,
}

impl Invariant for OncePerPeriod {
    const NAME: &str = "once_per_period";
    const SOURCE: &str = "docs/protocols/jobs.md: J1 to J7";
    const PAPER: &str = "Attiya, Bar-Noy and Dolev 1995: a read returns the last completed write";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Jobs(command))) => {
                self.on_command(who, command);
            }
            Seen::Input(Input::Message { message: stack::Message::Jobs(message), .. }) => {
                for record in &message.records {
                    let newest = self.received.entry((who.node, record.lock.clone())).or_default();
                    *newest = record.success.as_ref().map_or(0, |run| run.number).max(*newest);
                }
            }
            Seen::Emitted(stack::Event::View { view, .. }) => {
                self.views.insert(who, view.clone());
            }
            Seen::Emitted(stack::Event::Jobs(Event::Answered { ticket, answer })) => {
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
            Command::Begin { ticket, lock, call, waited, .. } => {
                let is_late = waited.as_millis() * 4 > u128::from(call.period_ms) * 3;
                let has_old = !self.members(who).iter().all(has_records);
                let obstacle = is_late.then_some("the call has waited too long");
                let obstacle = obstacle.or(has_old.then_some("a member has no records"));
                let success = self.successes.get(&lock).cloned();
                self.calls.insert((who, ticket), OpenCall { lock, call: *call, success, obstacle });
            }
            Command::Finish { ticket, lock, run } if succeeded(&run) => {
                if self.successes.get(&lock).is_none_or(|(newest, _)| *newest < *run) {
                    self.successes.insert(lock.clone(), ((*run).clone(), Vec::new()));
                }
                self.finishes.insert((who, ticket), (lock, *run));
            }
            Command::Forget { lock, .. } => _ = self.successes.remove(&lock),
            _ => {}
        }
    }

    fn on_answer(&mut self, who: Instance, ticket: Ticket, answer: &Answer) -> Checked {
        let members: Vec<Member> =
            self.members(who).iter().filter(|it| has_records(it)).cloned().collect();
        if let Some((lock, run)) = self.finishes.remove(&(who, ticket))
            && let Some((newest, witnesses)) = self.successes.get_mut(&lock)
            && (&run, answer) == (newest, &Answer::Recorded)
        {
            let lacks_it = |id| self.received.get(&(id, lock.clone())) < Some(&run.number);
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
            Answer::Skipped(run) if !succeeded(run) || !in_one_period(&call, run) => {
                Err(format!("skips {lock} for {call:?}, because of {run:?}"))
            }
            Answer::Started { .. } => {
                let is_repeated = success.is_some_and(|(run, witnesses)| {
                    self.successes.get(&lock).is_some_and(|(newest, _)| *newest == run)
                        && in_one_period(&call, &run)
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

fn has_records(member: &Member) -> bool {
    rules::known_to(member.life) >= rules::JOBS
}

fn succeeded(run: &Run) -> bool {
    run.outcome.is_some_and(|outcome| outcome.exit_code == 0)
}

fn in_one_period(call: &Call, run: &Run) -> bool {
    u128::from(call.time_ms.abs_diff(run.call.time_ms)) * 10 < u128::from(call.period_ms) * 9
}
