//! Crontabs that gain and lose the line of a job (J24).

use super::*;
use crate::id::Name;

impl Cron {
    /// Lets the crontab of a machine say whether it has the line. Returns whether that has changed anything.
    pub(super) fn offer(&mut self, at: usize, has_line: bool, now_ms: u64) -> bool {
        self.offer_without(&[], at, has_line, now_ms)
    }

    fn offer_without(&mut self, gone: &[Name], at: usize, has_line: bool, now_ms: u64) -> bool {
        let offers =
            self.job_at(0).offer_changes(&offer_of(at), has_line, |it| gone.contains(it), now_ms);
        if offers.is_empty() {
            return false;
        }

        let answer = self.ask(0, |ticket, job| Command::Offer { ticket, job, offers });
        assert_eq!(answer, Answer::Recorded);
        true
    }

    fn is_retired(&self) -> bool {
        self.job_at(2).retired_ms().is_some()
    }
}

fn offer_of(at: usize) -> Offer {
    Offer::new(Name::new(&format!("web{at}")).unwrap(), "/etc/jobs".parse().unwrap())
}

/// A job that has run once, and that so many machines offer.
fn offered_by(machines: usize) -> Cron {
    let mut cron = Cron::new();
    cron.announced_call(daily(DAY), 0);
    for at in 0..machines {
        cron.offer(at, true, DAY);
    }
    cron
}

#[test]
fn job_is_retired_when_its_last_crontab_loses_the_line() {
    let mut cron = offered_by(3);
    assert!(!cron.offer(0, true, 2 * DAY), "a repetition writes nothing");

    let retired = [0, 1, 2].map(|at| cron.offer(at, false, 2 * DAY) && cron.is_retired());
    assert_eq!(retired, [false, false, true]);
    assert_eq!(cron.job_at(2).history().len(), 1);
}

#[test]
fn only_a_crontab_that_had_the_line_speaks_for_a_machine_that_is_gone() {
    let gone = [offer_of(1).machine];
    let mut cron = offered_by(2);

    assert!(!cron.offer_without(&gone, 2, false, DAY));
    assert!(cron.offer(0, false, DAY) && !cron.is_retired());
    assert!(cron.offer_without(&gone, 0, false, DAY) && cron.is_retired());
}

#[test]
fn line_that_returns_keeps_its_history_and_has_missed_nothing() {
    let mut cron = offered_by(1);
    cron.offer(0, false, DAY + HOUR);

    assert_eq!(cron.announced_call(scheduled(DAY, 9 * DAY + HOUR, true), 0), "settled");
    assert!(!cron.is_retired());
    assert_eq!(cron.job_at(2).history().len(), 1);
}

#[test]
fn last_call_and_run_by_hand_revive_no_job() {
    let mut cron = offered_by(1);
    cron.offer(0, false, 2 * DAY - 1);

    cron.announced_call(daily(2 * DAY), 0);
    cron.announced_call(now(3 * DAY), 0);
    assert!(cron.is_retired());
}

#[test]
fn large_group_comes_to_rest() {
    let machines = 2 * OFFERS_MAX;
    let mut cron = offered_by(machines);
    assert!((0..machines).all(|at| !cron.offer(at, true, DAY)));

    // The machines that still have the line take the places of those that lose it.
    for at in 0..machines - 1 {
        cron.offer(at, false, DAY);
        cron.offer(at + 1, true, DAY);
        assert!(!cron.is_retired());
    }
    assert!(cron.offer(machines - 1, false, DAY) && cron.is_retired());
}

#[test]
fn retired_job_makes_room_in_a_full_group() {
    let mut cron = offered_by(1);
    let copy = |number: usize| {
        let name = LockName::new(&format!("job{number}")).unwrap();
        Arc::new(Job { name, ..Job::clone(&cron.job_at(0)) })
    };
    let others: Vec<Arc<Job>> = (1..JOBS_MAX).map(copy).collect();
    for at in 0..3 {
        cron.group.command(at, Command::Restore(others.clone()));
    }

    let new = Request { job: LockName::new("new").unwrap(), ..daily(2 * DAY) };
    assert_eq!(cron.announce(&new, None), Answer::Refused(Refusal::TooMany));

    cron.offer(0, false, 2 * DAY);
    assert_eq!(cron.announce(&new, None), Answer::Recorded);
    assert!(!cron.job_at(0).exists());
}
