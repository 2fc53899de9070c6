//! Runs the checks, and keeps their findings for callers that ask again and again.

use super::{
    checks::check_all,
    evidence::{Facts, Probes},
    finding::{Check, LINES_MAX},
    late::{late_members, watch_for_stalls},
    metric::Counts,
    nodes::probe_all,
    summary::summarize,
};
use roundelay_client::{
    api::v1::{CheckedAgent, Diagnosis, Finding, Severity, StatusResponse},
    boot,
};
use std::{sync::Arc, time::Duration};
use tokio::{sync::Mutex, sync::watch, time::timeout};

/// The checks are repeated at this age, even if the status is the same. A round costs more in a large fleet.
const REPEAT_MIN: Duration = Duration::from_secs(4);
const REPEAT_PER_MACHINE: Duration = Duration::from_millis(30);
const REPEAT_MAX: Duration = Duration::from_mins(1);
/// Findings are outdated when they are due for this long. That leaves time for a round with a member that does not
/// answer.
const GRACE: Duration = Duration::from_secs(11);
/// How long a caller without current findings waits for them.
const PATIENCE: Duration = Duration::from_millis(300);

/// Runs all checks now.
pub async fn diagnose(facts: &Facts, is_brief: bool) -> Diagnosis {
    let (probes, has_stalled) = watch_for_stalls(Box::pin(probe_all(facts))).await;
    let mut findings = check_all(facts, &probes, is_brief);

    // These warnings rest on a few seconds. In the background rounds, they would make screens and metrics flicker.
    let late = late_members(facts, &probes, has_stalled);
    findings.extend(Check::Fitness.warns(&late, is_brief.then_some(LINES_MAX)));

    let (severity, summary) = summarize(&facts.status, count_members(facts), Some(&findings));
    let answers = answers(&probes);
    Diagnosis { summary, severity: severity.into(), findings, age_ms: 0, outdated: false, answers }
}

/// Shares one round of checks among all callers.
#[derive(Debug, Default)]
pub struct Doctor {
    last: watch::Sender<Option<Round>>,
    /// Locked while a round runs.
    turn: Arc<Mutex<()>>,
}

#[derive(Debug)]
struct Round {
    /// On the clock that counts sleep.
    began: Duration,
    repeat_after: Duration,
    situation: StatusResponse,
    members: usize,
    findings: Vec<Finding>,
    answers: Vec<CheckedAgent>,
    counts: Counts,
}

impl Doctor {
    /// Answers at once with the last findings. If they are due, reads the `facts` and checks them in the background.
    pub async fn recent(
        &self,
        status: &StatusResponse,
        facts: impl Future<Output = Option<Facts>> + Send + 'static,
    ) -> Diagnosis {
        let situation = situation(status);
        let fits = |last: &Option<Round>, grace| {
            last.as_ref()
                .is_some_and(|it| it.situation == situation && it.age() < it.repeat_after + grace)
        };

        if !fits(&self.last.borrow(), Duration::ZERO) {
            self.begin_round(facts);
        }
        drop(timeout(PATIENCE, self.last.subscribe().wait_for(|last| fits(last, GRACE))).await);

        let last = self.last.borrow();
        let current = last.as_ref().filter(|_| fits(&last, GRACE));
        let members = current.map_or(0, |round| round.members);
        let (severity, summary) = summarize(status, members, current.map(|round| &*round.findings));
        Diagnosis {
            summary,
            severity: severity.into(),
            findings: last.as_ref().map_or_default(|round| round.findings(current.is_some())),
            age_ms: last.as_ref().map_or(0, |round| round.age().as_millis() as u64),
            outdated: current.is_none(),
            answers: current.map_or_default(|round| round.answers.clone()),
        }
    }

    /// Returns the numbers of findings in the last round, and its age.
    pub(crate) fn counts(&self) -> Option<(Counts, Duration)> {
        self.last.borrow().as_ref().map(|round| (round.counts.clone(), round.age()))
    }

    fn begin_round(&self, facts: impl Future<Output = Option<Facts>> + Send + 'static) {
        let Ok(turn) = Arc::clone(&self.turn).try_lock_owned() else { return };

        let last = self.last.clone();
        tokio::spawn(async move {
            let began = boot::now();
            let Some(facts) = facts.await else { return };
            let probes = probe_all(&facts).await;

            let situation = situation(&facts.status);
            let repeat_after = REPEAT_PER_MACHINE * facts.machines as u32;
            last.send_replace(Some(Round {
                began,
                repeat_after: repeat_after.clamp(REPEAT_MIN, REPEAT_MAX),
                situation,
                members: count_members(&facts),
                findings: check_all(&facts, &probes, true),
                answers: answers(&probes),
                counts: Counts::of(&check_all(&facts, &probes, false)),
            }));
            drop(turn);
        });
    }
}

impl Round {
    /// Of an outdated round, only problems and warnings remain, and no advice on recovery or reference to it.
    fn findings(&self, is_current: bool) -> Vec<Finding> {
        let group = self.findings.iter().find(|it| it.check == Check::Group.name());
        let remains = |it: &&Finding| {
            it.severity() > Severity::Good
                && group.is_none_or(|group| *it != group && it.cause != group.subject)
        };
        self.findings.iter().filter(|it| is_current || remains(it)).cloned().collect()
    }

    fn age(&self) -> Duration {
        boot::now().saturating_sub(self.began)
    }
}

fn answers(probes: &Probes) -> Vec<CheckedAgent> {
    let answers = probes.values().flatten().map(|probe| CheckedAgent {
        name: probe.name.clone(),
        version: probe.version.clone(),
        took_us: probe.took.as_micros() as u64,
    });
    answers.collect()
}

fn count_members(facts: &Facts) -> usize {
    facts.list.members.iter().filter(|node| node.member).count()
}

/// The parts of a status that findings depend on. Advice for another situation could be harmful.
fn situation(status: &StatusResponse) -> StatusResponse {
    let mut missing = status.missing.clone();
    for node in &mut missing {
        node.silent_ms = None;
    }

    StatusResponse {
        view: status.view,
        quorum: status.quorum,
        majority: status.majority.clone(),
        changing: status.changing,
        waiting_for: status.waiting_for.clone(),
        joins_other: status.joins_other.clone(),
        unanswered: status.unanswered.clone(),
        draining: status.draining.as_ref().map(|_| <_>::default()),
        missing,
        ..<_>::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test(start_paused = true)]
    async fn findings_of_another_situation_are_outdated() {
        let doctor = Doctor::default();
        let status = StatusResponse { view: 1, quorum: true, ..<_>::default() };
        let facts = Facts::new(status.clone(), <_>::default(), <_>::default());

        let first = doctor.recent(&status, ready(Some(facts))).await;
        assert_eq!((first.severity(), first.outdated), (Severity::Good, false));
        assert_eq!(doctor.recent(&status, pending()).await.findings, first.findings);

        let next = doctor.recent(&StatusResponse { view: 2, ..status }, pending()).await;
        assert_eq!((next.severity(), next.outdated), (Severity::Unknown, true));
    }
}
