//! Prints a report about the state of the group, once or after each change.

use super::{
    calls::{self, POLL, with_link},
    doctor::lost_majority,
};
use crate::{
    args::client::WatchArgs,
    report::{AgentStatus, Answer, Listing},
};
use roundelay_agent::health::embargo;
use roundelay_client::{
    api::{
        obstacle::unconfirmed,
        readiness::Subject,
        v1::{self, Reason},
    },
    connection::Agent,
    doubt::{NOT_CONFIRMED, Warning, doubt_of, is_up_to_date, refusal, settle},
    link::{Link, Patience, Policy},
    waits::Awaited,
};
use roundelay_program::output::{Output, escape};
use std::{process::ExitCode, time::Duration};
use tokio::time::{Instant, sleep};

/// How long a report waits for the members to confirm it. The last known state is more useful than a long wait.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);

/// What a report is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The agent itself, which also knows its own problems.
    Status,
    /// The nodes as the agent sees them.
    Members,
    /// The locks of the group. The agent asks all members for them, and names the silent ones.
    Locks,
    /// The jobs of the group. The agent reads its own copy.
    Jobs,
}

impl Scope {
    /// Whether the group agrees on this state. An agent may not have it, or have an old one.
    fn is_shared(self) -> bool {
        matches!(self, Self::Locks | Self::Jobs)
    }
}

pub(super) async fn show(
    WatchArgs { watch, call }: &WatchArgs,
    scope: Scope,
    read: impl AsyncFn(&Agent) -> anyhow::Result<Answer>,
) -> anyhow::Result<ExitCode> {
    let limit = call.timeout;
    let patience = if *watch { Patience::within(limit) } else { Patience::only_within(limit) };

    with_link(call, Awaited::Answer, patience, async |link, output| {
        let mut printer = Printer { scope, read, output, shown: None, warning: Warning::default() };
        if *watch {
            output.stop_when_closed();
            return link.repeat_with(Policy::Open, &mut printer, Printer::watch).await;
        }

        link.repeat_with(Policy::Prompt, &mut printer, Printer::print_once).await
    })
    .await
}

struct Printer<'a, F> {
    scope: Scope,
    read: F,
    output: &'a Output,
    /// The last report of `--watch`.
    shown: Option<Listing>,
    warning: Warning,
}

impl<F: AsyncFn(&Agent) -> anyhow::Result<Answer>> Printer<'_, F> {
    /// Fails if the agent cannot know that the report is current.
    async fn print_once(&mut self, link: &mut Link) -> anyhow::Result<()> {
        let doubt = if self.scope.is_shared() { settled_doubt(link).await? } else { None };
        self.warn(&link.agent).await?;

        let left = link.patience().deadline().map_or(Duration::MAX, |limit| limit - Instant::now());
        let may_lag =
            doubt.is_none() && self.may_lag(&link.agent, ROUND_TIMEOUT.min(left / 2)).await;
        if may_lag {
            self.note_problem(Some(NOT_CONFIRMED.into())).await;
        }

        // The agent may refuse with a more exact reason than the doubt, if there is time for that.
        if let Some(doubt) = doubt.filter(|doubt| doubt.lacks_state()) {
            anyhow::ensure!(link.patience() == Patience::Once, doubt);
        }
        let answer = (self.read)(&link.agent).await?;

        // The last known state helps the operator to recover the group.
        if !doubt.is_some_and(Reason::lacks_state) {
            self.output.report(self.listing(answer, doubt.is_some() || may_lag)).await;
        }

        // The advice needs probes, which could use up a time limit.
        let advises = self.scope == Scope::Members && link.patience() == Patience::Once;
        if advises
            && self.output.is_human()
            && let Some(advice) = lost_majority(&link.agent).await?
        {
            self.output.note(escape(&advice)).await;
        }

        // A stray has got its warning. Scripts rely on its exit code 0.
        doubt.filter(|doubt| *doubt != Reason::Stray).map_or(Ok(()), |doubt| Err(doubt.into()))
    }

    async fn watch(&mut self, link: &mut Link) -> anyhow::Result<()> {
        self.warn(&link.agent).await?;

        loop {
            let mut doubt = self.check(link).await?;
            let mut answer = self.shown.as_ref().map(|shown| shown.answer.clone());

            if !doubt.is_some_and(Reason::lacks_state) {
                match (self.read)(&link.agent).await {
                    Ok(newer) => answer = Some(without_times(newer)),
                    // An observer may just have lost its member.
                    Err(error) => {
                        doubt = self.check(link).await?;
                        if !doubt.is_some_and(Reason::lacks_state) {
                            return Err(error);
                        }
                    }
                }
            }
            if let Some(answer) = answer {
                self.print_change(self.listing(answer, doubt.is_some())).await;
            }

            sleep(POLL).await;
        }
    }

    /// Returns the doubt about the state of the group, and warns when it changes.
    async fn check(&mut self, link: &mut Link) -> anyhow::Result<Option<Reason>> {
        if !self.scope.is_shared() {
            return Ok(None);
        }

        let status = link.status().await?;
        let Some(doubt) = doubt_of(&status, Subject::Group) else {
            let may_lag = self.may_lag(&link.agent, ROUND_TIMEOUT).await;
            self.note_problem(may_lag.then(|| NOT_CONFIRMED.into())).await;
            return Ok(may_lag.then_some(Reason::Behind));
        };

        let reason = refusal(&status, doubt).to_string();
        self.note_problem(stray_problem(status).or(Some(reason))).await;
        Ok(Some(doubt))
    }

    /// Whether the agent may have missed a change, although it has no doubt itself.
    async fn may_lag(&self, agent: &Agent, limit: Duration) -> bool {
        self.scope == Scope::Jobs && !is_up_to_date(agent, limit).await
    }

    async fn print_change(&mut self, listing: Listing) {
        if self.shown.as_ref() != Some(&listing) {
            self.output.report(self.shown.insert(listing).clone()).await;
        }
    }

    fn listing(&self, answer: Answer, has_doubt: bool) -> Listing {
        // The text for people lacks the field, so a doubt is no reason to print it again.
        if self.scope.is_shared() && !self.output.is_human() {
            return Listing::of_group(answer, has_doubt);
        }
        Listing { answer, may_be_old: None }
    }

    /// Prints what would make the report misleading. The status says that itself.
    async fn warn(&mut self, agent: &Agent) -> anyhow::Result<()> {
        if self.scope == Scope::Status {
            return Ok(());
        }
        let status = calls::status(agent).await?;

        // The commands that wait for a new group are not listed yet.
        if self.scope.is_shared()
            && self.output.is_human()
            && let Some(embargo) = embargo(&status)
        {
            self.output.stderr_line(embargo).await;
        }

        if let Some(problem) = stray_problem(status) {
            self.note_problem(Some(problem)).await;
        }
        Ok(())
    }

    async fn note_problem(&mut self, problem: Option<String>) {
        if let Some(line) = self.warning.update(problem) {
            self.output.stderr_line(line).await;
        }
    }
}

/// Waits briefly for the agent to find its group, and returns its doubt. Fails if only the operator may end the search.
async fn settled_doubt(link: &mut Link) -> anyhow::Result<Option<Reason>> {
    let status = settle(link, link.patience()).await?;
    match doubt_of(&status, Subject::Group) {
        Some(doubt) if unconfirmed(&status).is_some() => Err(refusal(&status, doubt).into()),
        doubt => Ok(doubt),
    }
}

/// Names the other group of a stray, and the remedy.
fn stray_problem(status: v1::StatusResponse) -> Option<String> {
    AgentStatus::from(status).stray_problem()
}

/// Removes the times, which would count as changes.
fn without_times(mut report: Answer) -> Answer {
    match &mut report {
        Answer::Locks { locks, .. } => {
            locks.iter_mut().filter_map(|lock| lock.lease_ms.as_mut()).for_each(|ms| *ms = 0);
            let holders = locks.iter_mut().flat_map(|lock| &mut lock.holders);
            for holder in holders {
                holder.held_ms = None;
                holder.expires_ms = None;
            }
        }
        Answer::AgentStatus(status) => {
            status.draining.iter_mut().for_each(|drain| drain.left_ms = None);
            status.missing.iter_mut().for_each(|missing| missing.silent_ms = None);
            status.order_wait.iter_mut().for_each(|wait| wait.waited_ms = None);
        }
        _ => {}
    }
    report
}
