//! A job does not run again after a confirmed success, and is not skipped without a success.

use super::user::{Answer, User};
use crate::{judge::Judge, secs, trace};
use roundelay_client::{Guard, Schedule, Turn};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};
use tokio::time::timeout;

/// The period outlasts the run, so the checks do not depend on clocks. New jobs appear instead.
const PERIOD: Duration = Duration::from_hours(24);
const NEW_JOB_AFTER: Duration = secs(4);

pub(super) struct Jobs {
    judge: Rc<Judge>,
    /// The jobs whose work has succeeded.
    succeeded: RefCell<BTreeSet<String>>,
    /// The time of each success that an agent has confirmed.
    confirmed: RefCell<BTreeMap<String, Duration>>,
}

impl Jobs {
    pub(super) fn new(judge: Rc<Judge>) -> Self {
        Self { judge, succeeded: RefCell::default(), confirmed: RefCell::default() }
    }

    /// Calls the newest job, or an earlier one.
    pub(super) async fn call(&self, user: &mut User) {
        let newest = (trace::now().as_secs() / NEW_JOB_AFTER.as_secs()) as usize;
        let number = if user.dice.one_in(2) { newest } else { user.dice.below(newest + 1) };
        let job = format!("job{number}");

        match user.limited().job(&job, Schedule::Every(PERIOD)).timezone("UTC").await {
            Ok(Turn::Due(guard)) => self.run(user, job, guard).await,
            Ok(Turn::Skipped(_)) if self.succeeded.borrow().contains(&job) => {
                self.judge.count("checked: skipped job");
            }
            Ok(turn) => self.judge.fail(format!("{job} has never succeeded, but is {turn:?}")),
            Err(error) => _ = trace::note(format!("{job}: {error}")),
        }
    }

    async fn run(&self, user: &mut User, job: String, guard: Guard) {
        if guard.check().is_err() {
            return;
        }

        trace::note(format!("{job} is due"));
        self.judge.count("checked: run of a job");
        if let Some(time) = self.confirmed.borrow().get(&job) {
            let text = format!("{job} runs again after a confirmed success");
            self.judge.fail_unless(self.judge.if_disks_lost(*time), text);
        }

        let is_lost = timeout(user.dice.time(&[50, 3_000]), guard.lost()).await.is_ok();
        if is_lost || user.dice.one_in(5) {
            return drop(guard.finish(1).await);
        }

        let time = trace::now();
        self.succeeded.borrow_mut().insert(job.clone());
        if let Answer::Confirmed(_) = Answer::of(&format!("finish {job}"), &guard.finish(0).await) {
            self.confirmed.borrow_mut().insert(job, time);
        }
    }
}
