//! Calls one job for weeks, while operators change its schedule, pause it, run it by hand and restart its callers.
//! A quarter of the jobs have a period instead.
//!
//! The members run only the [`scheduler`], so that weeks take a millisecond. Their view is fixed, and
//! the lock is a variable: [`run`](crate::run) has the faults of both. `ledger` checks each answer, `by_hand` those
//! that follow a run by hand, and `retries` those that follow a failure.

mod by_hand;
mod caller;
mod ledger;
mod members;
mod retries;

use crate::dice::Dice;
use by_hand::ByHand;
use caller::{Caller, DAY_MS, Kind, MINUTE_MS, Times};
use core::time::Duration;
use ledger::{Duty, Ledger};
use members::{COUNT, Members, name};
use retries::Retries;
use roundelay_agent_core::timing::CallAge;
use roundelay_core::{
    Time,
    jobs::Outcome,
    scheduler::{self, Answer, Command, Failure, Notice, Request, Timing},
    tokenring::{LockName, Ticket},
};
use std::collections::BTreeMap;

const STEPS: u32 = 80;
/// The true time at the start, in milliseconds since 1970.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// Counts the calls of a successful run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The calls that have run the job.
    pub runs: u64,
    /// Those of them that have made up for a missed time.
    pub made_up: u64,
    /// The calls that have found their time settled.
    pub settled: u64,
    /// The calls from cron with a schedule whose work a run by hand has done.
    pub cron_by_hand: u64,
    /// The same for calls with a period.
    pub every_by_hand: u64,
    /// The calls of a service whose machine had tried their time.
    pub tried: u64,
    /// The calls that have come during the pause after a failure.
    pub early: u64,
}

/// A rule that callers leave out, which shows that runs can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Omission {
    /// They do not announce their definition.
    Announcement,
    /// They do not say that they only catch up.
    CatchUp,
    /// They do not wait for the lock.
    Lock,
    /// They do not count the time that a call takes from an observer to its member.
    Transit,
    /// They do not say how long a run by hand has waited for the lock.
    Wait,
}

/// Runs the scenario of a seed.
///
/// # Errors
///
/// The first property that does not hold, as a sentence.
pub fn run(seed: u64, omission: Option<Omission>) -> Result<Report, String> {
    let mut dice = Dice::new(seed);
    let period = Times::of_period(&mut dice);
    let mut run = Run {
        members: Members::new(dice.split()),
        callers: (0..COUNT).map(|at| Caller::new(name(at), period, EPOCH_MS, &mut dice)).collect(),
        failures: dice.pick(&[0, 300, 900]),
        dice,
        omission,
        has_period: period.is_some(),
        now_ms: EPOCH_MS,
        calls: BTreeMap::new(),
        counter: 0,
        ledger: Ledger::default(),
        by_hand: ByHand::default(),
        retries: Retries::default(),
    };

    for _ in 0..STEPS {
        run.act()?;
        let steps = run.dice.pick(&[0, 5, 20, 200, 200]);
        run.work(steps)?;
    }
    Ok(run.ledger.report)
}

struct Run {
    dice: Dice,
    omission: Option<Omission>,
    has_period: bool,
    /// The share of commands that fail, in thousandths.
    failures: u32,
    now_ms: u64,
    members: Members,
    /// One for each member.
    callers: Vec<Caller>,
    calls: BTreeMap<Ticket, Call>,
    /// The last ticket or fence.
    counter: u64,
    ledger: Ledger,
    by_hand: ByHand,
    retries: Retries,
}

struct Call {
    at: usize,
    request: Request,
    age: CallAge,
    duty: Duty,
    phase: Phase,
}

/// A call holds the lock from `Confirming` on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The call is on its way from an observer, for any time.
    InTransit,
    Announcing,
    Waiting,
    /// The call is announced again.
    Confirming,
    Confirmed,
    Beginning,
    Running {
        fence: u64,
    },
    Reporting {
        fence: u64,
        has_succeeded: bool,
    },
}

impl Run {
    /// Lets time pass, or an operator act.
    fn act(&mut self) -> Result<(), String> {
        let at = self.dice.index(COUNT);

        match self.dice.below(20) {
            // Only the times of cron say which period a call belongs to, so the first run has to come from there.
            0 | 5..8 if self.has_period && self.ledger.report.runs == 0 => {}
            0 | 7 if self.has_period => self.call(at, Kind::ByHand),
            0 => {
                self.callers[at].change(&mut self.dice);
                self.restart(at);
            }
            1 => {
                for other in 0..COUNT {
                    self.callers[other].times = self.callers[at].times;
                    self.restart(other);
                }
            }
            2..5 => self.restart(at),
            5 | 6 => self.call(at, Kind::ByHand),
            7 => self.call(at, Kind::Cron),
            8 | 9 => self.pause(at),
            10 => {
                let outage_ms = self.dice.pick(&[30 * MINUTE_MS, DAY_MS, 7 * DAY_MS]);
                let end_ms = self.now_ms + self.dice.below(outage_ms);
                self.advance_to(end_ms)?;
            }
            11..14 => {
                let later_ms = self.now_ms + self.dice.below(20 * MINUTE_MS);
                self.call_until(later_ms)?;
            }
            _ => self.call_until(u64::MAX)?,
        }
        Ok(())
    }

    /// Advances to the next time of any caller, but not beyond the limit.
    fn call_until(&mut self, limit_ms: u64) -> Result<(), String> {
        self.advance_to(self.callers.iter().map(Caller::next_ms).fold(limit_ms, u64::min))?;

        for at in 0..COUNT {
            if let Some(kind) = self.callers[at].wake(self.now_ms) {
                self.call(at, kind);
            }
        }
        Ok(())
    }

    /// Messages take no time, but commands and the wait for the lock do.
    fn advance_to(&mut self, time_ms: u64) -> Result<(), String> {
        while self.deliver()? {}
        self.now_ms = self.now_ms.max(time_ms);
        Ok(())
    }

    /// Kills the calls of a machine. Its agent still records a result that it has got.
    fn restart(&mut self, at: usize) {
        let is_killed = |_: &_, call: &mut Call| {
            call.at == at && !matches!(call.phase, Phase::Reporting { .. })
        };
        for (ticket, _) in self.calls.extract_if(.., is_killed) {
            self.members.command(at, Command::Cancel(ticket));
        }

        if let Some(kind) = self.callers[at].restart(self.now_ms) {
            self.call(at, kind);
        }
    }

    fn pause(&mut self, at: usize) {
        let ticket = self.next_number();
        let is_paused = self.dice.chance(300);
        let time_ms = self.clock(at);
        self.ledger.may_settle(time_ms);
        self.members.command(
            at,
            Command::Pause { ticket, job: job(), is_paused, machine: name(at), time_ms },
        );
    }

    fn call(&mut self, at: usize, kind: Kind) {
        let ticket = self.next_number();
        let is_disguised = self.omission == Some(Omission::CatchUp) && kind == Kind::Start;
        let request =
            self.callers[at].request(if is_disguised { Kind::Cron } else { kind }, self.now_ms);

        let known = self.members.job(at);
        let is_alone = self.calls.is_empty() && self.members.is_idle();
        let duty = Duty::new(kind, &request, is_alone.then_some(&known));

        // This call may overtake the others, and bring their change.
        for other in
            self.calls.values_mut().filter(|it| it.request.schedule() == request.schedule())
        {
            other.duty.changes_late = false;
        }

        // The observer has booted long before its member.
        let called = Time::ZERO + Duration::from_millis(self.now_ms);
        let age = CallAge { reading: called, age: Duration::ZERO };
        let age = age.for_member(called, self.boot_clock());

        let is_delayed = self.dice.chance(200);
        let phase = if is_delayed { Phase::InTransit } else { self.arrive(ticket, at, &request) };
        self.calls.insert(ticket, Call { at, request, age, duty, phase });
    }

    /// Gives a call to its member, and returns its next phase.
    fn arrive(&mut self, ticket: Ticket, at: usize, request: &Request) -> Phase {
        if self.announce(ticket, at, request) { Phase::Announcing } else { Phase::Waiting }
    }

    /// Returns false if the call needs no announcement.
    fn announce(&mut self, ticket: Ticket, at: usize, request: &Request) -> bool {
        let known = self.members.job(at);
        let schedule = known.definition().and_then(|definition| definition.schedule);
        let differs =
            |call: &Request| call.schedule().is_some_and(|own| Some(own) != schedule.as_ref());
        let is_first = matches!(request.timing, Timing::Period(_)) && known.definition().is_none();
        if is_first || differs(request) || self.calls.values().any(|other| differs(&other.request))
        {
            self.ledger.may_settle(self.now_ms);
        }

        let notice = Box::new(Notice::new(request.clone(), job(), self.clock(at)));
        let is_needed = known.needs(&notice) && self.omission != Some(Omission::Announcement);
        if is_needed {
            self.members.command(at, Command::Announce { ticket, notice });
        }
        is_needed
    }

    /// Delivers messages and continues calls, in any order.
    fn work(&mut self, steps: u32) -> Result<(), String> {
        for _ in 0..steps {
            if self.dice.chance(800) && self.deliver()? {
                continue;
            }
            if self.calls.is_empty() {
                break;
            }

            let tickets: Vec<Ticket> = self.calls.keys().copied().collect();
            let ticket = self.dice.pick(&tickets);
            self.continue_call(ticket);
        }

        self.watch();
        Ok(())
    }

    fn continue_call(&mut self, ticket: Ticket) {
        let is_free = self.omission == Some(Omission::Lock)
            || self.calls.values().all(|call| call.phase < Phase::Confirming);
        let Some(mut call) = self.calls.remove(&ticket) else { return };

        match call.phase {
            Phase::InTransit => {
                if self.omission == Some(Omission::Transit) {
                    call.age.reading = self.boot_clock();
                }
                call.phase = self.arrive(ticket, call.at, &call.request);
            }
            Phase::Waiting if is_free => {
                let is_asking = self.announce(ticket, call.at, &call.request);
                call.phase = if is_asking { Phase::Confirming } else { Phase::Confirmed };
            }
            Phase::Confirmed => {
                self.watch();
                self.ledger.on_begin(&mut call.duty);
                self.retries.on_begin();
                call.phase = Phase::Beginning;

                let fence = self.next_number();
                self.by_hand.on_begin(fence, &call.request, self.clock(call.at));

                let is_hidden = self.omission == Some(Omission::Wait)
                    && call.request.timing == Timing::OutOfTurn;
                let waited =
                    if is_hidden { Duration::ZERO } else { call.age.at(self.boot_clock()) };
                let request = call.request.clone().into();
                self.members.command(
                    call.at,
                    Command::Begin { ticket, lock: job(), fence, request, waited },
                );
            }
            Phase::Running { fence } => {
                let fails = self.dice.chance(self.failures);
                call.phase = Phase::Reporting { fence, has_succeeded: !fails };

                let mut failure = Failure::new(self.clock(call.at));
                failure.is_stopped = self.dice.chance(200);
                if fails {
                    self.retries.on_failure(fence, &failure);
                } else {
                    self.by_hand.on_success(fence);
                    self.ledger.may_settle(call.request.scheduled_ms().unwrap_or(self.now_ms));
                }

                let outcome = Outcome { duration_ms: 1, exit_code: fails.into() };
                let report = scheduler::Report::of_end(outcome, failure);
                self.members.command(
                    call.at,
                    Command::Report { ticket, job: None, lock: job(), fence, report },
                );
            }
            _ => {}
        }
        self.calls.insert(ticket, call);
    }

    /// Handles one answer or message. Returns false if there is none.
    fn deliver(&mut self) -> Result<bool, String> {
        let Some((ticket, answer)) = self.members.answers.pop() else {
            return Ok(self.members.deliver());
        };
        let Some(mut call) = self.calls.remove(&ticket) else { return Ok(true) };
        self.ledger.check(&call.request, call.duty, &answer, self.clock(call.at))?;
        self.by_hand.check(&call.request, &answer)?;
        let clock_ms = self.clock(call.at);
        self.retries.check(&call.request, &answer, clock_ms)?;

        call.phase = match (call.phase, answer) {
            (Phase::Announcing, Answer::Recorded) => Phase::Waiting,
            (Phase::Confirming, Answer::Recorded) => Phase::Confirmed,
            (_, Answer::Started { attempt, .. }) => Phase::Running { fence: attempt.run.fence },
            (Phase::Reporting { fence, has_succeeded: true }, _) => {
                self.by_hand.on_confirmed(fence);
                return self.ledger.on_success(&call.request).map(|()| true);
            }
            _ => return Ok(true),
        };
        self.calls.insert(ticket, call);
        Ok(true)
    }

    /// Asks a member what `jobs`, `doctor` and the metrics would report.
    fn watch(&mut self) {
        let at = self.dice.index(COUNT);
        self.ledger.on_report(self.members.job(at).settled_ms(self.clock(at)));
    }

    fn clock(&self, at: usize) -> u64 {
        self.callers[at].clock(self.now_ms)
    }

    /// The time since the members were booted.
    fn boot_clock(&self) -> Time {
        Time::ZERO + Duration::from_millis(self.now_ms - EPOCH_MS)
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }
}

fn job() -> LockName {
    LockName::default_lock()
}
