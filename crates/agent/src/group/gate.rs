//! Gives the facts about this agent to its [`Readiness`], and makes calls wait for the answer.

use super::{GroupState, clock, stray};
use roundelay::{Standing, core::stack::Progress};
use roundelay_agent_core::readiness::{
    Doubt, Facts, JoinCheck, Need, PROGRESS_INTERVAL, Path, Reaction, Readiness, Reason, Verdict,
};
use roundelay_client::{
    api::{readiness::Subject, refused, unavailable, v1},
    doubt::doubt_of,
};
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::{Code, Status};

/// A waiting call collects the progress of the node for at most this long.
const NEWS_PAUSE_MAX: Duration = Duration::from_millis(200);

impl GroupState {
    /// Returns whether this agent vouches for a need, with the last progress of the node.
    pub(crate) fn check(&self, need: Need) -> Verdict {
        self.read(|readiness, facts| readiness.check(need, facts))
    }

    pub(crate) fn has(&self, need: Need) -> bool {
        self.check(need).is_ok()
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Readiness, &Facts) -> T) -> T {
        let facts = self.facts();
        read(&self.readiness.borrow(), &facts)
    }

    /// Reports each change of the view, the majority or the catch-up, and each regular report of the node.
    pub(crate) fn changes(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    /// Takes the regular reports of the node, and each step of a catch-up. Never returns.
    pub(crate) async fn follow_node(&self) {
        let readers_wait = |it: &Readiness| {
            it.caught_up(self.node.now()).is_err_and(|doubt| doubt.until.is_some())
        };

        loop {
            let catch_up = async {
                drop(self.changes().wait_for(readers_wait).await);
                Box::pin(self.settle(Need::Values)).await
            };
            let report = tokio::select! {
                report = timeout(PROGRESS_INTERVAL, self.node.next_progress_report()) => report.ok(),
                _ = catch_up => None,
            };

            self.refresh_with(report).await;
            self.readiness.send_modify(|_| {});
        }
    }

    /// Asks the node for its progress.
    pub(crate) async fn refresh(&self) {
        self.refresh_with(None).await;
    }

    async fn refresh_with(&self, report: Option<Progress>) {
        // A progress from before the request to compare must not arrive after it. A report may be that old, so it
        // counts only if it repeats the known progress.
        let _turn = self.refreshing.lock().await;
        let known = self.readiness.borrow().progress();
        let progress = if report == Some(known) { known } else { self.node.progress().await };
        let facts = self.facts();

        self.readiness.send_if_modified(|readiness| {
            let was_stale = readiness.is_stale();
            let stage =
                |it: &Readiness| it.caught_up(facts.now).map_err(|doubt| doubt.until.is_some());
            let before = stage(readiness);

            if readiness.on_progress(progress, &facts) {
                self.node.compare_values();
            }
            if readiness.is_stale() != was_stale {
                self.node.mark_values_stale(readiness.is_stale());
            }
            stage(readiness) != before
        });
    }

    /// Waits while the doubt about a need is one to wait for, and returns the verdict then.
    pub(crate) async fn settle(&self, need: Need) -> Verdict {
        let needs_progress = matches!(
            need,
            Need::Retain | Need::RetainConfirmed | Need::Values | Need::Group | Need::Jobs
        );
        let mut changes = self.changes();
        let mut member = self.route.upstream().changes();
        let began = self.node.now();

        loop {
            let standing = self.node.standing();
            let observes = self.node.observes();
            let timer = self.readiness.borrow().next_timer(self.node.now());
            if needs_progress {
                self.refresh().await;
            }

            let doubt = match self.check(need) {
                Err(doubt) if need.reaction(doubt) == Reaction::Wait => doubt,
                verdict => return verdict,
            };

            let until = doubt.until.into_iter().chain(timer).min();
            let left = until.map_or(Duration::MAX, |until| until.since(self.node.now()));
            let progress = self.readiness.borrow().progress();
            let news = async {
                // A long catch-up makes progress with each batch, and would keep a busy processor even busier.
                sleep(NEWS_PAUSE_MAX.min(self.node.now().since(began) / 2)).await;
                self.node.wait_progress(|now| *now != progress).await
            };

            tokio::select! {
                () = sleep(left) => {}
                _ = changes.changed() => {}
                _ = member.changed() => {}
                () = self.node.wait_role(!observes) => {}
                Some(_) = news, if needs_progress => {}
                _ = self.node.wait_standing(|now| *now != standing) => {}
            }
        }
    }

    /// Like [`Self::settle`], with the error for a client.
    pub(crate) async fn admit(&self, need: Need) -> Result<(), Status> {
        if !matches!(need, Need::Retain | Need::RetainConfirmed) && self.has(need) {
            return Ok(());
        }
        Box::pin(self.settle(need)).await.map_err(|doubt| self.refusal(doubt))
    }

    /// Returns when a check finds no majority. The first check comes after one interval, too.
    pub(crate) async fn cut_off(&self, interval: Duration) {
        sleep(interval).await;
        while self.has(Need::Majority) {
            sleep(interval).await;
        }
    }

    /// Waits until locks may be granted. The callers pass in the order of their arrival.
    pub(crate) async fn admit_to_lock(&self) -> Result<(), Status> {
        let _turn = self.lock_queue.lock().await;
        self.admit(Need::Grant).await
    }

    pub(crate) fn refusal(&self, doubt: Doubt) -> Status {
        match doubt.reason {
            Reason::Stray if let Some(problem) = self.stray.problem() => stray::refusal(problem),
            Reason::Searching if let Some(problem) = self.init.unconfirmed() => {
                unavailable(problem)
            }
            Reason::Clock => refused(Code::FailedPrecondition, to_api(doubt.reason)),
            Reason::NoMajority => unavailable("the agent cannot reach a majority of the group"),
            reason => unavailable(to_api(reason)),
        }
    }

    /// Returns one verdict for clients.
    pub(crate) fn doubt(&self, need: Need) -> Option<v1::Doubt> {
        let Doubt { reason, until } = self.check(need).err()?;
        let wait_ms = until.map(|until| until.since(self.node.now()).as_millis() as u64);
        Some(v1::Doubt { reason: to_api(reason).into(), wait_ms })
    }

    /// Returns the verdicts for clients. `position` is the last one that the group is known to have.
    pub(crate) fn describe(&self, position: u64) -> v1::Readiness {
        let progress = self.readiness.borrow().progress();
        v1::Readiness {
            service: self.doubt(Need::Serve),
            retain: self.doubt(Need::Retain),
            values: self.doubt(Need::Values),
            group: self.doubt(Need::Group),
            position: position.max(progress.view_position),
            values_hash: progress.values_hash,
        }
    }

    fn facts(&self) -> Facts {
        let join_check = match self.node.standing() {
            Standing::Clear => JoinCheck::Passed,
            Standing::Stray(_) => JoinCheck::Failed,
            _ => JoinCheck::Running,
        };
        let path = match self.route.upstream_if_observing() {
            Some(upstream) => upstream.read_status(path_through).unwrap_or(Path::NoMember),
            None => Path::Own,
        };

        Facts {
            now: self.node.now(),
            members: self.node.view().map_or(0, |view| view.len()),
            join_check,
            path,
            is_refused: self.refusing_members().next().is_some(),
            has_clock_failure: self.node.is_refused_for_clock(),
            clock_offset: clock::offset(),
        }
    }
}

fn path_through(member: &v1::StatusResponse, age: Duration) -> Path {
    let doubt = doubt_of(member, Subject::Group).map(|reason| match reason {
        v1::Reason::Stray => Reason::Stray,
        v1::Reason::Searching => Reason::Searching,
        v1::Reason::Outside => Reason::Outside,
        v1::Reason::NoMajority => Reason::NoMajority,
        _ => Reason::Behind,
    });
    let values_hash = member.readiness.map_or(0, |it| it.values_hash);
    Path::Member { has_majority: member.quorum, doubt, values_hash, age }
}

fn to_api(reason: Reason) -> v1::Reason {
    match reason {
        Reason::Leaving => v1::Reason::Leaving,
        Reason::Stray => v1::Reason::Stray,
        Reason::Searching => v1::Reason::Searching,
        Reason::Outside | Reason::Refused => v1::Reason::Outside,
        Reason::NoMajority => v1::Reason::NoMajority,
        Reason::Forgotten => v1::Reason::Other,
        Reason::Behind => v1::Reason::Behind,
        Reason::Clock => v1::Reason::Clock,
    }
}
