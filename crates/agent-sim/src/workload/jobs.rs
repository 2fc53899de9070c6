//! A due job runs, on one machine at a time, and not again after a confirmed success.

use super::user::{Answer, User};
use crate::{judge::Judge, secs, trace};
use roundelay_client::{Guard, Schedule, Turn};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    rc::{Rc, Weak},
    time::Duration,
};
use tokio::time::timeout;

/// The period outlasts the run, so the checks do not depend on clocks. New jobs appear instead.
const PERIOD: Duration = Duration::from_hours(24);
const NEW_JOB_AFTER: Duration = secs(4);

pub(super) struct Jobs {
    judge: Rc<Judge>,
    has_disks: bool,
    by_name: RefCell<BTreeMap<String, Job>>,
}

#[derive(Default)]
struct Job {
    /// The start of the run under way, which disappears when its work or its process ends.
    run: Weak<Duration>,
    /// Whether its work has succeeded.
    has_succeeded: bool,
    /// The time of a success that an agent has confirmed.
    confirmed: Option<Duration>,
}

impl Jobs {
    pub(super) fn new(judge: Rc<Judge>, has_disks: bool) -> Self {
        Self { judge, has_disks, by_name: RefCell::default() }
    }

    /// Calls the newest job, or an earlier one.
    pub(super) async fn call(&self, user: &mut User) {
        let newest = (trace::now().as_secs() / NEW_JOB_AFTER.as_secs()) as usize;
        let number = if user.dice.one_in(2) { newest } else { user.dice.below(newest + 1) };
        let name = format!("job{number}");

        if let Some(guard) = self.ask(user, &name).await {
            let work = user.dice.time(&[50, 3_000]);
            let exit_code = user.dice.one_in(5).into();
            self.run(&name, guard, work, exit_code).await;
        }
    }

    /// Calls a new job, which is due. Returns whether it has run, with a confirmed success.
    pub(super) async fn run_new(&self, user: &mut User) -> bool {
        let name = format!("new{}", user.dice.number());
        let Some(guard) = self.ask(user, &name).await else { return false };
        self.run(&name, guard, Duration::ZERO, 0).await
    }

    /// Returns the lock of a job that is due.
    async fn ask(&self, user: &mut User, name: &str) -> Option<Guard> {
        let client = user.limited(&self.judge);
        match client.lock_call(|it| it.job(name, Schedule::Every(PERIOD)).timezone("UTC")).await {
            Ok(Turn::Due(guard)) => return guard.check().is_ok().then_some(guard),
            Ok(_) => self.on_skip(name),
            Err(error) => _ = trace::note(format!("{name}: {error}")),
        }
        None
    }

    /// Returns whether an agent has confirmed a success.
    async fn run(&self, name: &str, guard: Guard, work: Duration, exit_code: u8) -> bool {
        let run = self.on_start(name);
        let is_lost = timeout(work, guard.lost()).await.is_ok();
        drop(run);

        if is_lost || exit_code != 0 {
            drop(guard.finish(1).await);
            return false;
        }

        let time = trace::now();
        self.with(name, |job| job.has_succeeded = true);
        let answer = Answer::of(&format!("finish {name}"), &guard.finish(0).await);

        let is_confirmed = matches!(answer, Answer::Confirmed(_));
        if is_confirmed {
            self.with(name, |job| job.confirmed = Some(time));
        }
        is_confirmed
    }

    fn on_skip(&self, name: &str) {
        self.judge.count("checked: skipped job");
        if !self.with(name, |job| job.has_succeeded) {
            self.judge.fail(format!("{name} has never succeeded, but is skipped"));
        }
    }

    fn on_start(&self, name: &str) -> Rc<Duration> {
        trace::note(format!("{name} is due"));
        self.judge.count("checked: run of a job");
        let run = Rc::new(trace::now());

        self.with(name, |job| {
            if let Some(began) = job.run.upgrade() {
                let excuse = self.judge.if_holder_forgotten(*began, self.has_disks);
                self.judge.fail_unless(excuse, format!("{name} runs twice at the same time"));
            }
            if let Some(time) = job.confirmed {
                let text = format!("{name} runs again after a confirmed success");
                self.judge.fail_unless(self.judge.if_disks_lost(time), text);
            }
            job.run = Rc::downgrade(&run);
        });
        run
    }

    fn with<T>(&self, name: &str, change: impl FnOnce(&mut Job) -> T) -> T {
        change(self.by_name.borrow_mut().entry(name.into()).or_default())
    }
}

mod tests {
    use super::*;

    #[test]
    fn skip_without_a_success_fails() {
        let jobs = Jobs::new(Judge::of_three(), true);
        jobs.on_start("backup");
        jobs.on_skip("backup");
        jobs.judge.expect_violation("backup has never succeeded");
    }

    #[test]
    fn runs_that_overlap_fail() {
        let jobs = Jobs::new(Judge::of_three(), true);
        jobs.on_start("backup");
        let _run = jobs.on_start("backup");
        jobs.judge.expect_excuses(&[]);

        jobs.on_start("backup");
        jobs.judge.expect_violation("backup runs twice");
    }

    #[test]
    fn run_after_a_confirmed_success_fails_despite_one_lost_disk() {
        let jobs = Jobs::new(Judge::of_three(), true);
        jobs.with("backup", |job| job.confirmed = Some(trace::now()));
        jobs.judge.lose_disk("n0");

        jobs.on_start("backup");
        jobs.judge.expect_violation("backup runs again");
    }
}
