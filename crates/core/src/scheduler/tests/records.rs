//! The record of a daily job stays the same at all members, while they come and go.

use super::*;
use crate::jobs::Run;

impl Cron {
    fn begin_at(&mut self, at: usize, time_ms: u64, waited_ms: u64) -> Answer {
        let request = Box::new(Request { job: self.lock.clone(), ..every(DAY, time_ms) });
        let waited = Duration::from_millis(waited_ms);
        self.ask(at, |ticket, lock| Command::Begin { ticket, lock, fence: ticket, request, waited })
    }

    fn finish(&mut self, at: usize, started: Answer, exit_code: u32) -> Option<Answer> {
        let Answer::Started { attempt, .. } = started else { return Some(started) };

        let fence = attempt.run.fence;
        let report = Report::Ended(Outcome { duration_ms: 6 * HOUR, exit_code });
        self.try_ask(at, |ticket, lock| Command::Report { ticket, job: None, lock, fence, report })
    }

    /// Runs the job successfully if it is due, and returns whether it was.
    fn runs(&mut self, at: usize, time_ms: u64) -> bool {
        let answer = self.begin_at(at, time_ms, 0);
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
    let mut cron = Cron::new();
    assert_eq!(cron.begin_at(0, DAY, 18 * HOUR + 1), Answer::Refused(Refusal::TooLate));
    assert!(matches!(cron.begin_at(0, DAY, 18 * HOUR), Answer::Started { .. }));
}

/// J2.
#[test]
fn failed_and_unfinished_runs_are_repeated() {
    let mut cron = Cron::new();
    let started = cron.begin_at(0, DAY, 0);
    assert_eq!(cron.finish(0, started, 1), Some(Answer::Recorded));

    let Answer::Started { attempt: unfinished, .. } = cron.begin_at(1, DAY, 0) else {
        panic!("not due")
    };
    cron.install(2, &[0, 2]);
    let Answer::Started { previous, .. } = cron.begin_at(2, DAY, 0) else { panic!("not due") };
    assert_eq!(previous, Some(unfinished));
}

#[test]
fn success_is_recorded_when_all_have_it() {
    let mut cron = Cron::new();
    let started = cron.begin_at(0, DAY, 0);

    cron.group.cut.insert((0, 2));
    assert_eq!(cron.finish(0, started, 0), None);

    cron.install(2, &[0, 1]);
    assert_eq!(cron.wait(), Some(Answer::Recorded));
}

#[test]
fn excluded_member_records_nothing() {
    let mut cron = Cron::new();
    let started = cron.begin_at(0, DAY, 0);

    cron.install(2, &[1, 2]);
    assert_eq!(cron.finish(0, started, 0), None);
    assert_eq!(cron.try_ask(0, |_, _| Command::Out), Some(Answer::Refused(Refusal::Outside)));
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
    cron.ask(1, |ticket, job| Command::Forget { ticket, job, fence: ticket });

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
    let record = Record { lock: job(), success: last.clone(), last, forgotten: 0 };
    cron.group.command(0, Command::Restore([Arc::new(record.into())].into()));
    cron.wait();

    assert_eq!([DAY, 2 * DAY, 2 * DAY].map(|time| cron.runs(1, time)), [false, true, false]);
}
