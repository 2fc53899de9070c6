//! Jobs in a small network that loses and repeats messages.

use super::*;
use crate::{
    id::{InstanceId, Name},
    mutation::Mutation,
    protocol::Input,
    rules,
    testing::{Faults, Group},
    tokenring::{LockName, Mode},
    view::{Member, View},
};
use alloc::{boxed::Box, format, vec};
use core::time::Duration;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Four nodes that take turns with a daily job. The first three are in view 1.
struct Cron {
    group: Group<Jobs>,
    lock: LockName,
    /// The last ticket, which is also the fence.
    ticket: u64,
}

fn name(index: u16) -> Name {
    Name::new(&format!("p{index}")).unwrap()
}

impl Cron {
    fn new(mutation: Option<Mutation>) -> Self {
        let ids = (0..4).map(|index| name(index).id());
        let mut group = Group::new(ids.map(|id| (id, Jobs::new(id))), 1);
        (group.faults, group.mutation) = (Faults { loss: 10, duplication: 10 }, mutation);
        let mut cron = Self { group, lock: LockName::default_lock(), ticket: 0 };
        cron.install(1, &[0, 1, 2]);
        cron
    }

    fn install(&mut self, number: u64, indexes: &[u16]) {
        let life = rules::instance(InstanceId(1));
        let member =
            |at: &u16| Member { id: name(*at).id(), name: name(*at), life, incarnation: 1 };
        let (members, ring) =
            (indexes.iter().map(member).collect(), (0..indexes.len() as u16).collect());
        let view = View { number, members, ring, mode: Mode::Rest, lease: Duration::from_secs(5) };
        for at in indexes {
            self.group.input(name(*at).id(), Input::Command(Command::Install(view.clone())));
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

    fn ask(&mut self, at: u16, command: impl FnOnce(u64, LockName) -> Command) -> Option<Answer> {
        self.ticket += 1;
        self.group.input(name(at).id(), Input::Command(command(self.ticket, self.lock.clone())));
        self.wait()
    }

    fn begin(&mut self, at: u16, time_ms: u64) -> Answer {
        let call = Box::new(Call { machine: name(at), time_ms, period_ms: DAY });
        let waited = Duration::ZERO;
        self.ask(at, |ticket, lock| Command::Begin { ticket, lock, fence: ticket, call, waited })
            .unwrap()
    }

    fn finish(&mut self, at: u16, started: Answer, exit_code: u32) -> Option<Answer> {
        let Answer::Started { mut run, .. } = started else { return Some(started) };
        run.outcome = Some(Outcome { duration_ms: 6 * HOUR, exit_code });
        self.ask(at, |ticket, lock| Command::Finish { ticket, lock, run })
    }

    /// Runs the job successfully if it is due, and returns whether it was.
    fn runs(&mut self, at: u16, time_ms: u64) -> bool {
        let answer = self.begin(at, time_ms);
        self.finish(at, answer, 0) == Some(Answer::Recorded)
    }
}

#[test]
fn job_runs_once_every_night_of_a_year() {
    let runs = |mutation| {
        let mut cron = Cron::new(mutation);
        let night = |day: u64| {
            let summer = if (85..300).contains(&day) { HOUR } else { 0 };
            let mut call = |at| {
                let skew = cron.group.dice(10 * MINUTE);
                cron.runs(at, (day + 1) * DAY - summer + skew)
            };
            (0..3).filter(|at| call(*at)).count()
        };
        (0..365).map(night).filter(|runs| *runs == 1).count()
    };
    assert_eq!(runs(None), 365);
    assert!(runs(Some(Mutation::WholePeriod)) < 330);
    assert!(runs(Some(Mutation::PeriodFromEnd)) < 200);
}

#[test]
fn failed_and_unfinished_runs_are_repeated() {
    let mut cron = Cron::new(None);
    let started = cron.begin(0, DAY);
    assert_eq!(cron.finish(0, started, 1), Some(Answer::Recorded));
    let Answer::Started { run: unfinished, .. } = cron.begin(1, DAY) else { panic!("not due") };
    cron.install(2, &[0, 2]);
    let Answer::Started { previous, .. } = cron.begin(2, DAY) else { panic!("not due") };
    assert_eq!(previous, Some(unfinished));
}

#[test]
fn success_is_recorded_when_all_have_it() {
    let mut cron = Cron::new(None);
    let started = cron.begin(0, DAY);
    cron.group.cut.insert((name(0).id(), name(2).id()));
    assert_eq!(cron.finish(0, started, 0), None);
    cron.install(2, &[0, 1]);
    assert_eq!(cron.wait(), Some(Answer::Recorded));
}

#[test]
fn excluded_member_records_nothing() {
    let mut cron = Cron::new(None);
    let started = cron.begin(0, DAY);
    cron.install(2, &[1, 2]);
    assert_eq!(cron.finish(0, started, 0), None);
    assert_eq!(cron.ask(0, |_, _| Command::Out), Some(Answer::Refused(Refusal::Outside)));
}

#[test]
fn record_outlives_all_its_first_members() {
    for (mutation, runs_again) in [(None, false), (Some(Mutation::JobsNotHandedOff), true)] {
        let mut cron = Cron::new(mutation);
        assert!(cron.runs(0, DAY));
        cron.install(2, &[2, 3]);
        cron.wait();
        cron.install(3, &[3]);
        assert_eq!(cron.runs(3, DAY + HOUR), runs_again);
    }
}

#[test]
fn newcomer_reads_the_record_before_it_runs() {
    let mut cron = Cron::new(Some(Mutation::JobsNotHandedOff));
    assert!(cron.runs(0, DAY));
    cron.install(2, &[2, 3]);
    assert!(!cron.runs(3, DAY + HOUR));
}

#[test]
fn wrong_clock_does_not_stop_a_job() {
    let mut cron = Cron::new(None);
    assert!(cron.runs(0, 1000 * DAY));
    assert!(cron.runs(1, DAY));
    assert!(!cron.runs(2, DAY - MINUTE));
}

#[test]
fn forgotten_job_stays_forgotten() {
    let mut cron = Cron::new(None);
    assert!(cron.runs(0, DAY));
    cron.install(2, &[0, 1]);
    cron.ask(1, |ticket, lock| Command::Forget { ticket, lock, fence: ticket });
    cron.install(3, &[0, 1, 2]);
    assert!(cron.runs(2, DAY));
    assert!(!cron.runs(1, DAY));
}

#[test]
fn record_of_an_earlier_group_is_replaced() {
    let mut cron = Cron::new(None);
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
    let mut cron = Cron::new(None);
    for number in 0..=JOBS_MAX {
        cron.lock = LockName::new(&format!("job{number}")).unwrap();
        assert_eq!(cron.runs(0, DAY), number < JOBS_MAX);
    }
    assert_eq!(cron.begin(1, DAY + HOUR), Answer::Refused(Refusal::TooMany));
    assert!(cron.runs(1, 2 * DAY) && !cron.runs(2, 2 * DAY));
    assert_eq!(cron.group.machines[&name(2).id()].records().count(), JOBS_MAX);
}
