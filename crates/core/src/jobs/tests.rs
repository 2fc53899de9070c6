//! Jobs in a small network that loses and repeats messages.

use super::*;
use crate::{
    testing::{Faults, Group, id, member, name, of_first_release, view_of},
    tokenring::LockName,
};
use alloc::{boxed::Box, format, vec};
use core::time::Duration;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Nodes that take turns with a daily job. The first three are in view 1. Node 4 runs version 0.1.0.
struct Cron {
    group: Group<Jobs>,
    lock: LockName,
    /// The last ticket, which is also the fence.
    ticket: u64,
    /// How long each call has waited for the lock.
    waited: Duration,
}

impl Cron {
    fn new() -> Self {
        let mut group = Group::new(5, 1, |at| Jobs::new(id(at)));
        group.faults = Faults { loss: 10, duplication: 10 };

        let mut cron =
            Self { group, lock: LockName::default_lock(), ticket: 0, waited: Duration::ZERO };
        cron.install(1, &[0, 1, 2]);
        cron
    }

    fn install(&mut self, number: u64, indexes: &[usize]) {
        let member = |&at: &usize| if at == 4 { of_first_release(&member(at)) } else { member(at) };
        let view = view_of(number, indexes.iter().map(member));
        for at in indexes {
            self.group.command(*at, Command::Install(view.clone()));
        }
    }

    /// Lets time pass, and returns the answer that came meanwhile.
    fn wait(&mut self) -> Option<Answer> {
        self.group.run(Duration::from_secs(10));
        self.group.events.drain(..).find_map(|(_, event)| match event {
            Event::Answered { answer, .. } => Some(answer),
            Event::Changed => None,
        })
    }

    fn ask(&mut self, at: usize, command: impl FnOnce(u64, LockName) -> Command) -> Option<Answer> {
        self.ticket += 1;
        self.group.command(at, command(self.ticket, self.lock.clone()));
        self.wait()
    }

    fn begin(&mut self, at: usize, time_ms: u64) -> Answer {
        let call = Box::new(Call { machine: name(at), time_ms, period_ms: DAY });
        let waited = self.waited;
        self.ask(at, |ticket, lock| Command::Begin { ticket, lock, fence: ticket, call, waited })
            .unwrap()
    }

    fn finish(&mut self, at: usize, started: Answer, exit_code: u32) -> Option<Answer> {
        let Answer::Started { mut run, .. } = started else { return Some(started) };
        run.outcome = Some(Outcome { duration_ms: 6 * HOUR, exit_code });
        self.ask(at, |ticket, lock| Command::Finish { ticket, lock, run })
    }

    /// Runs the job successfully if it is due, and returns whether it was.
    fn runs(&mut self, at: usize, time_ms: u64) -> bool {
        let answer = self.begin(at, time_ms);
        self.finish(at, answer, 0) == Some(Answer::Recorded)
    }
}

/// J1: each run takes six hours, the clocks differ, and summer time shortens one day.
#[test]
fn job_runs_once_every_night_of_a_year() {
    let mut cron = Cron::new();
    for day in 0..365 {
        let summer = if (85..300).contains(&day) { HOUR } else { 0 };
        let runs = (0..3).filter(|at| {
            let skew = cron.group.dice(10 * MINUTE as usize) as u64;
            cron.runs(*at, (day + 1) * DAY - summer + skew)
        });
        assert_eq!(runs.count(), 1, "day {day}");
    }
}

/// J4.
#[test]
fn late_call_is_refused() {
    let mut cron = Cron { waited: Duration::from_millis(18 * HOUR + 1), ..Cron::new() };
    assert_eq!(cron.begin(0, DAY), Answer::Refused(Refusal::TooLate));

    cron.waited = Duration::from_millis(18 * HOUR);
    assert!(cron.runs(0, DAY));
}

/// J7.
#[test]
fn old_member_prevents_jobs() {
    let mut cron = Cron::new();
    cron.install(2, &[0, 1, 4]);
    assert_eq!(cron.begin(0, DAY), Answer::Refused(Refusal::OldMember(name(4))));

    cron.install(3, &[0, 1]);
    assert!(cron.runs(0, DAY));
}

/// J2.
#[test]
fn failed_and_unfinished_runs_are_repeated() {
    let mut cron = Cron::new();
    let started = cron.begin(0, DAY);
    assert_eq!(cron.finish(0, started, 1), Some(Answer::Recorded));

    let Answer::Started { run: unfinished, .. } = cron.begin(1, DAY) else { panic!("not due") };
    cron.install(2, &[0, 2]);
    let Answer::Started { previous, .. } = cron.begin(2, DAY) else { panic!("not due") };
    assert_eq!(previous, Some(unfinished));
}

#[test]
fn success_is_recorded_when_all_have_it() {
    let mut cron = Cron::new();
    let started = cron.begin(0, DAY);

    cron.group.cut.insert((0, 2));
    assert_eq!(cron.finish(0, started, 0), None);

    cron.install(2, &[0, 1]);
    assert_eq!(cron.wait(), Some(Answer::Recorded));
}

#[test]
fn excluded_member_records_nothing() {
    let mut cron = Cron::new();
    let started = cron.begin(0, DAY);

    cron.install(2, &[1, 2]);
    assert_eq!(cron.finish(0, started, 0), None);
    assert_eq!(cron.ask(0, |_, _| Command::Out), Some(Answer::Refused(Refusal::Outside)));
}

/// J6.
#[test]
fn record_outlives_all_its_first_members() {
    let mut cron = Cron::new();
    assert!(cron.runs(0, DAY));

    cron.install(2, &[2, 3]);
    cron.wait();
    cron.install(3, &[3]);
    assert!(!cron.runs(3, DAY + HOUR));
}

#[test]
fn newcomer_reads_the_record_before_it_runs() {
    let mut cron = Cron::new();
    assert!(cron.runs(0, DAY));

    // The hand-off is lost, and the call is answered before the hand-off is repeated.
    cron.group.faults = Faults { loss: 100, duplication: 0 };
    cron.install(2, &[2, 3]);
    cron.group.faults = Faults::NONE;

    assert!(!cron.runs(3, DAY + HOUR));
}

#[test]
fn wrong_clock_does_not_stop_a_job() {
    let mut cron = Cron::new();
    assert!(cron.runs(0, 1000 * DAY));
    assert!(cron.runs(1, DAY));
    assert!(!cron.runs(2, DAY - MINUTE));
}

#[test]
fn forgotten_job_stays_forgotten() {
    let mut cron = Cron::new();
    assert!(cron.runs(0, DAY));

    cron.install(2, &[0, 1]);
    cron.ask(1, |ticket, lock| Command::Forget { ticket, lock, fence: ticket });

    cron.install(3, &[0, 1, 2]);
    assert!(cron.runs(2, DAY));
    assert!(!cron.runs(1, DAY));
}

#[test]
fn record_of_an_earlier_group_is_replaced() {
    let mut cron = Cron::new();
    let call = Call { machine: name(0), time_ms: DAY, period_ms: DAY };
    let outcome = Some(Outcome { duration_ms: 0, exit_code: 0 });
    let last = Some(Run { number: 1 << 50, fence: 1 << 50, call, outcome });
    cron.ask(0, |_, lock| {
        Command::Restore(vec![Record { lock, success: last.clone(), last, forgotten: 0 }])
    });

    assert_eq!([DAY, 2 * DAY, 2 * DAY].map(|time| cron.runs(1, time)), [false, true, false]);
}

#[test]
fn full_table_drops_only_expired_records() {
    let mut cron = Cron::new();
    for number in 0..=JOBS_MAX {
        cron.lock = LockName::new(&format!("job{number}")).unwrap();
        assert_eq!(cron.runs(0, DAY), number < JOBS_MAX);
    }

    assert_eq!(cron.begin(1, DAY + HOUR), Answer::Refused(Refusal::TooMany));
    assert!(cron.runs(1, 2 * DAY) && !cron.runs(2, 2 * DAY));
    assert_eq!(cron.group.machines[&2].records().count(), JOBS_MAX);
}
