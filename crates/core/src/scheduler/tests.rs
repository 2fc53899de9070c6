//! Schedulers in a small network that loses and repeats messages.

mod definitions;
mod failures;
mod offers;
mod out_of_turn;
mod records;

use super::*;
use crate::{
    jobs::{Call, JOBS_MAX, Outcome, Record},
    testing::{Faults, Group, id, member, name, view_of},
    tokenring::LockName,
};
use alloc::{boxed::Box, format, sync::Arc, vec::Vec};
use core::{num::NonZeroU32, time::Duration};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Nodes that take turns with jobs under one lock. The first three are in view 1.
struct Cron {
    group: Group<Scheduler>,
    lock: LockName,
    /// The last ticket, which is also the fence.
    ticket: u64,
}

impl Cron {
    fn new() -> Self {
        let mut group = Group::new(5, 1, |at| Scheduler::new(id(at)));
        group.faults = Faults { loss: 10, duplication: 10 };

        let mut cron = Self { group, lock: job(), ticket: 0 };
        cron.install(1, &[0, 1, 2]);
        cron
    }

    fn install(&mut self, number: u64, indexes: &[usize]) {
        let view = view_of(number, indexes.iter().copied().map(member));
        for at in indexes {
            self.group.command(*at, Command::Install(view.clone()));
        }
    }

    fn ask(&mut self, at: usize, command: impl FnOnce(u64, LockName) -> Command) -> Answer {
        self.try_ask(at, command).unwrap()
    }

    fn try_ask(
        &mut self,
        at: usize,
        command: impl FnOnce(u64, LockName) -> Command,
    ) -> Option<Answer> {
        self.ticket += 1;
        self.group.command(at, command(self.ticket, self.lock.clone()));
        self.wait()
    }

    /// Lets time pass, and returns the answer that came meanwhile.
    fn wait(&mut self) -> Option<Answer> {
        self.group.run(Duration::from_secs(10));
        self.group.events.drain(..).find_map(|(_, event)| match event {
            Event::Answered { answer, .. } => Some(answer),
            Event::Changed(_) => None,
        })
    }

    fn begin(&mut self, request: Request) -> Answer {
        let at = self.ticket as usize % 2;
        let request = Box::new(request);
        self.ask(at, |ticket, lock| Command::Begin {
            ticket,
            lock,
            fence: ticket,
            request,
            waited: Duration::ZERO,
        })
    }

    fn report(&mut self, fence: u64, report: Report) {
        let answer =
            self.ask(1, |ticket, lock| Command::Report { ticket, job: None, lock, fence, report });
        assert_eq!(answer, Answer::Recorded);
    }

    /// Makes a call whose run ends with this exit code, and says what has happened.
    fn call(&mut self, request: Request, exit_code: u32) -> &'static str {
        match self.begin(request) {
            Answer::Started { attempt, .. } => {
                let outcome = Outcome { duration_ms: 1, exit_code };
                let failure = Failure::new(attempt.run.call.time_ms);
                self.report(attempt.run.fence, Report::of_end(outcome, failure));
                "ran"
            }
            Answer::Skipped(skip) => match *skip {
                Skip::Done(_) => "done",
                Skip::Paused(_) => "paused",
                Skip::Exhausted(_) => "exhausted",
                Skip::Broken(_) => "broken",
                Skip::New(_) => "new",
                Skip::Settled(_) => "settled",
                Skip::Late => "late",
                Skip::Tried(_) => "tried",
                Skip::Early(_) => "early",
            },
            other => panic!("{other:?}"),
        }
    }

    /// Makes a call that waits so long for its lock, and then succeeds.
    fn run_after(&mut self, request: Request, waited_ms: u64) {
        let request = Box::new(request);
        let waited = Duration::from_millis(waited_ms);
        self.ask(0, |ticket, lock| Command::Begin { ticket, lock, fence: ticket, request, waited });
        self.report(self.ticket, Report::Ended(Outcome { duration_ms: DAY, exit_code: 0 }));
    }

    fn pause(&mut self, is_paused: bool) -> Answer {
        self.ask(1, |ticket, job| Command::Pause {
            ticket,
            job,
            is_paused,
            machine: name(1),
            time_ms: 0,
        })
    }

    fn job_at(&self, at: usize) -> Arc<Job> {
        self.group.machines[&at].job(&job())
    }
}

fn job() -> LockName {
    LockName::default_lock()
}

fn every(period_ms: u64, time_ms: u64) -> Request {
    Request::new(job(), Call { machine: name(0), time_ms, period_ms }, Timing::Period(None))
}

fn now(time_ms: u64) -> Request {
    Request { timing: Timing::OutOfTurn, ..every(0, time_ms) }
}

/// A call of a schedule with this distance between its times.
fn scheduled(period_ms: u64, called_ms: u64, catches_up: bool) -> Request {
    let schedule = Schedule::new("some times".parse().unwrap(), "UTC".parse().unwrap());
    let time_ms = called_ms - called_ms % period_ms;
    Request {
        timing: Timing::Schedule { schedule, time_ms, catches_up },
        ..every(period_ms, called_ms)
    }
}

fn daily(called_ms: u64) -> Request {
    scheduled(DAY, called_ms, false)
}

/// J1, J8.
#[test]
fn repetition_does_not_move_the_next_time() {
    for request in [daily, |time_ms| every(DAY, time_ms)] {
        let mut cron = Cron::new();
        let calls = [(DAY, 1), (DAY + 7 * HOUR, 0), (DAY + 8 * HOUR, 0), (2 * DAY, 0)];
        assert_eq!(
            calls.map(|(time, code)| cron.call(request(time), code)),
            ["ran", "ran", "done", "ran"]
        );
    }
}

/// J1.
#[test]
fn allowance_fits_the_period() {
    for (period_ms, due_ms) in [
        (1000, 900),
        (MINUTE, 40_000),
        (HOUR, 54 * MINUTE),
        (30 * DAY, 27 * DAY),
        (366 * DAY, 362 * DAY),
    ] {
        let mut cron = Cron::new();
        let calls =
            [0, due_ms - 1, due_ms].map(|after| cron.call(every(period_ms, DAY + after), 0));
        assert_eq!(calls, ["ran", "done", "ran"], "{period_ms}");
    }
}

/// J1.
#[test]
fn summer_time_shortens_only_its_own_period() {
    let jump = Timing::Period(Some(ClockChange::new(DAY + 2 * HOUR, HOUR)));
    let mut cron = Cron::new();

    let calls = [0, 5, 10, 11]
        .map(|hour| Request { timing: jump.clone(), ..every(6 * HOUR, DAY + hour * HOUR) });
    assert_eq!(calls.map(|request| cron.call(request, 0)), ["ran", "ran", "done", "ran"]);
}

/// J8.
#[test]
fn clocks_that_differ_neither_repeat_a_time_nor_stop_the_job() {
    let mut cron = Cron::new();
    let mut at = |minute| cron.call(scheduled(MINUTE, DAY + minute * MINUTE, false), 0);

    // One call from a clock that is ahead takes only its own time.
    assert_eq!([3, 0, 1, 3].map(&mut at), ["ran", "ran", "ran", "done"]);

    // The history loses the time 3 while a clock stays ahead.
    assert!((4..40).all(|minute| at(minute) == "ran"));
    assert_eq!([3, 40].map(&mut at), ["done", "ran"]);

    assert!((1000..1030).all(|minute| at(minute) == "ran"));
    assert_eq!([41, 41].map(&mut at), ["ran", "done"]);
}

/// J8.
#[test]
fn new_job_waits_for_its_first_time_and_then_catches_up() {
    let mut cron = Cron::new();
    let starts = [DAY + HOUR, DAY + 2 * HOUR, 4 * DAY + HOUR, 4 * DAY + 2 * HOUR];
    assert_eq!(
        starts.map(|time| cron.call(scheduled(DAY, time, true), 0)),
        ["new", "new", "ran", "done"]
    );
}

/// J9: the count outlasts the history, and includes a run that does not report back.
#[test]
fn attempts_are_limited_for_each_time() {
    let limited = |time_ms| Request { attempts: NonZeroU32::new(30), ..daily(time_ms) };
    let mut cron = Cron::new();
    for _ in 0..29 {
        assert_eq!(cron.call(limited(DAY), 1), "ran");
    }

    assert!(matches!(cron.begin(limited(DAY)), Answer::Started { .. }));
    assert_eq!(cron.job_at(2).skip_without_lock(&limited(DAY)), None, "the run may yet succeed");
    assert_eq!([DAY, 2 * DAY].map(|time| cron.call(limited(time), 1)), ["exhausted", "ran"]);
}

/// J10, J11.
#[test]
fn paused_job_runs_only_out_of_turn() {
    let mut cron = Cron::new();
    assert_eq!(cron.pause(true), Answer::Refused(Refusal::Unknown));
    cron.call(daily(DAY), 0);

    assert_eq!(cron.pause(true), Answer::Recorded);
    assert_eq!([daily(2 * DAY), now(2 * DAY)].map(|it| cron.call(it, 1)), ["paused", "ran"]);

    assert_eq!(cron.pause(false), Answer::Recorded);
    assert_eq!(cron.call(daily(2 * DAY), 0), "ran");
}

#[test]
fn forgetting_ends_a_pause() {
    let mut cron = Cron::new();
    cron.call(daily(DAY), 0);
    cron.pause(true);

    cron.ask(0, |ticket, job| Command::Forget { ticket, job, fence: ticket });
    assert!(!cron.job_at(2).exists());
    assert_eq!(cron.call(daily(DAY), 0), "ran");
}

/// J12.
#[test]
fn broken_run_is_not_repeated() {
    let mut cron = Cron::new();
    cron.begin(daily(DAY));
    cron.report(1, Report::Broken);

    let calls = [daily(DAY), now(DAY), daily(DAY), daily(2 * DAY)];
    assert_eq!(calls.map(|request| cron.call(request, 0)), ["broken", "ran", "done", "ran"]);
}

#[test]
fn jobs_share_a_lock_but_a_job_has_only_one() {
    let other = LockName::new("other").unwrap();
    let mut cron = Cron::new();
    cron.call(every(HOUR, DAY), 0);
    assert_eq!(cron.call(Request { job: other.clone(), ..daily(DAY) }, 0), "ran");

    cron.lock = other;
    assert_eq!(cron.begin(daily(2 * DAY)), Answer::Refused(Refusal::OtherLock(job())));
}

#[test]
fn stored_record_without_a_lock_takes_that_of_its_call() {
    let named = |time_ms| Request { job: LockName::new("named").unwrap(), ..daily(time_ms) };
    let mut before = Cron::new();
    before.call(named(DAY), 0);
    let record = before.group.machines[&0].job(&named(0).job).to_record();

    let mut cron = Cron::new();
    cron.group.command(0, Command::Restore([Arc::new(record.into())].into()));
    assert_eq!([DAY, 2 * DAY].map(|time| cron.call(named(time), 0)), ["done", "ran"]);
}

#[test]
fn report_goes_to_the_named_one_of_two_runs_with_one_fence() {
    let names = ["a", "b"].map(|name| LockName::new(name).unwrap());
    let mut cron = Cron::new();
    for job in names.clone() {
        let request = Request { job, ..daily(DAY) }.into();
        cron.ask(0, |ticket, lock| Command::Begin {
            ticket,
            lock,
            fence: 9,
            request,
            waited: Duration::ZERO,
        });
    }

    let report = Report::Ended(Outcome { duration_ms: 1, exit_code: 0 });
    let job = Some(names[0].clone());
    cron.ask(0, |ticket, lock| Command::Report { ticket, job, lock, fence: 9, report });
    assert_eq!(
        names.map(|name| cron.group.machines[&1].job(&name).success().is_some()),
        [true, false]
    );
}

/// J10: a member that was away may still know a pause that has ended.
#[test]
fn read_ends_an_old_pause() {
    let mut cron = Cron::new();
    cron.call(daily(DAY), 0);
    cron.pause(true);
    cron.install(2, &[0, 1]);
    cron.pause(false);

    // The hand-off is lost, and the read is answered before the hand-off is repeated.
    cron.group.faults = Faults { loss: 100, duplication: 0 };
    cron.install(3, &[0, 1, 2]);
    cron.group.faults = Faults::NONE;
    cron.group.command(2, Command::Read { ticket: 99, job: job() });
    cron.group.run_until(|group| group.events_at(2).any(|it| matches!(it, Event::Answered { .. })));
    assert_eq!(cron.job_at(2).paused(), None);
}

#[test]
fn history_keeps_the_last_runs_and_the_last_success() {
    let mut cron = Cron::new();
    for day in 1..30 {
        cron.call(daily(day * DAY), u32::from(day > 2));
    }

    let job = cron.job_at(2);
    let days: Vec<u64> = job.history().iter().map(|attempt| attempt.slot_ms() / DAY).collect();
    assert_eq!(days, (10..30).collect::<Vec<_>>());
    assert_eq!(job.success().map(Attempt::slot_ms), Some(2 * DAY));
}

#[test]
fn stored_record_without_details_removes_no_details() {
    let mut cron = Cron::new();
    cron.call(daily(DAY + HOUR), 0);
    cron.call(now(2 * DAY), 0);

    let job = Job::clone(&cron.job_at(0));
    let record: Record = job.to_record();
    assert_eq!(Job::from(record.clone()).to_record(), record, "a run out of turn stays one");

    for (mut one, other) in [(job.clone(), record.clone().into()), (record.into(), job.clone())] {
        one.merge(other);
        assert_eq!(one, job);
    }
}

/// J6.
#[test]
fn newcomer_gets_a_full_table_in_chunks() {
    let mut cron = Cron::new();
    for number in 0..JOBS_MAX {
        let job = LockName::new(&format!("job{number}")).unwrap();
        cron.begin(Request { job, ..daily(DAY) });
    }
    assert_eq!(cron.begin(daily(DAY)), Answer::Refused(Refusal::TooMany));

    cron.install(2, &[2, 3]);
    cron.group.run(Duration::from_secs(20));
    assert!(cron.group.machines[&3].jobs().eq(cron.group.machines[&0].jobs()));
}

/// J13.
#[test]
fn withdrawn_run_counts_for_nothing() {
    let once = |time_ms| Request { attempts: 1.try_into().ok(), ..daily(time_ms) };
    let withdraw = |cron: &mut Cron, request: Request, fence| {
        cron.ask(2, |ticket, _| Command::Withdraw { ticket, request: request.into(), fence })
    };

    let mut cron = Cron::new();
    cron.begin(once(DAY));
    withdraw(&mut cron, once(DAY + 1), 1);
    assert_eq!(cron.call(once(DAY), 0), "exhausted", "another call withdraws nothing");

    assert_eq!(withdraw(&mut cron, once(DAY), 1), Answer::Recorded);
    assert!(!cron.job_at(0).exists());
    assert!(matches!(cron.begin(once(DAY)), Answer::Started { previous: None, .. }));

    withdraw(&mut cron, once(DAY), 1);
    assert_eq!(cron.call(once(DAY), 0), "exhausted", "a late withdrawal spares the repetition");
}

/// Pauses the job while the disks of the members end their saves in this way, or never. Returns the answer after each.
fn pause_with_disks(saves: [Option<bool>; 3]) -> Vec<Option<Answer>> {
    let mut cron = Cron::new();
    cron.begin(Request::new(
        job(),
        Call { machine: name(0), time_ms: 0, period_ms: DAY },
        Timing::Period(None),
    ));
    cron.group.faults = Faults::NONE;
    (0..3).for_each(|at| cron.group.command(at, Command::Configure { has_disk: true }));

    cron.group.command(
        0,
        Command::Pause { ticket: 9, job: job(), is_paused: true, machine: name(0), time_ms: 0 },
    );
    cron.group.run(Duration::from_secs(1));

    let end_save = |(at, save): (usize, Option<bool>)| {
        match save {
            Some(is_ok) => cron.group.command(at, Command::Saved { change: 1, is_ok }),
            None => cron.group.run(Duration::from_secs(5)),
        }
        cron.group.run(Duration::from_secs(1));

        cron.group.events.drain(..).find_map(|(_, event)| match event {
            Event::Answered { answer, .. } => Some(answer),
            Event::Changed(_) => None,
        })
    };
    saves.into_iter().enumerate().map(end_save).collect()
}

#[test]
fn change_is_confirmed_when_a_majority_has_saved_it() {
    let unsaved = |members: [usize; 2]| Answer::Refused(Refusal::Unsaved(members.map(name).into()));

    for (saves, answer) in [
        ([Some(true), Some(true), Some(true)], Answer::Recorded),
        ([Some(true), Some(false), Some(true)], Answer::Recorded),
        ([Some(true), Some(true), None], Answer::Recorded),
        ([Some(false), Some(false), Some(true)], unsaved([0, 1])),
        ([Some(true), Some(false), None], unsaved([1, 2])),
    ] {
        assert_eq!(pause_with_disks(saves), [None, None, Some(answer)], "{saves:?}");
    }
}

#[test]
fn newcomer_knows_when_it_has_all_records() {
    let mut cron = Cron::new();
    let record = |number| Record {
        forgotten: 1,
        ..Record::new(LockName::new(&format!("j{number}")).unwrap())
    };
    cron.group
        .command(1, Command::Restore((0..200).map(|it| Arc::new(record(it).into())).collect()));

    cron.group.command(3, Command::Configure { has_disk: false });
    cron.install(2, &[0, 1, 2, 3]);
    cron.group.run_until(|group| group.machines[&3].has_all());
    assert_eq!(cron.group.machines[&3].jobs().count(), 200);
}

#[test]
fn records_are_kept_only_on_disk_and_by_a_member_that_stays() {
    let mut cron = Cron::new();
    let record = Record { forgotten: 1, ..Record::new(job()) };
    cron.group.command(2, Command::Configure { has_disk: true });
    cron.group.command(0, Command::Restore([Arc::new(record.into())].into()));

    for at in [1, 0] {
        cron.group.command(at, Command::HandOver { is_leaving: true });
    }
    cron.group.run(Duration::from_secs(20));
    assert!(cron.group.machines[&0].seeks_keeper());

    cron.group.command(2, Command::Saved { change: 1, is_ok: true });
    cron.group.run_until(|group| !group.machines[&0].seeks_keeper());
}
