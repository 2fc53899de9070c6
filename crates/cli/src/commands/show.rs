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
        readiness::Subject,
        v1::{self, Reason},
    },
    connection::Agent,
    doubt::{Warning, doubt_of, settle},
    link::{Link, Patience, Policy},
    waits::Awaited,
};
use roundelay_program::output::{Output, escape};
use std::process::ExitCode;
use tokio::time::sleep;

/// What a report is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The agent itself, which also knows its own problems.
    Status,
    /// The nodes as the agent sees them.
    Members,
    /// The state that the group agrees on. An agent may not have it, or have an old one.
    Group,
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
        let doubt = match self.scope {
            Scope::Group => doubt_of(&settle(link, link.patience()).await?, Subject::Group),
            Scope::Status | Scope::Members => None,
        };
        self.warn(&link.agent).await?;

        // The agent may refuse with a more exact reason than the doubt, if there is time for that.
        if let Some(doubt) = doubt.filter(|doubt| doubt.lacks_state()) {
            anyhow::ensure!(link.patience() == Patience::Once, doubt);
        }
        let answer = (self.read)(&link.agent).await?;

        // The last known state helps the operator to recover the group.
        if !doubt.is_some_and(Reason::lacks_state) {
            self.output.report(self.listing(answer, doubt.is_some())).await;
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
        if self.scope != Scope::Group {
            return Ok(None);
        }

        let status = link.status().await?;
        let doubt = doubt_of(&status, Subject::Group);
        self.note_problem(stray_problem(status).or(doubt.map(|doubt| doubt.to_string()))).await;
        Ok(doubt)
    }

    async fn print_change(&mut self, listing: Listing) {
        if self.shown.as_ref() != Some(&listing) {
            self.output.report(self.shown.insert(listing).clone()).await;
        }
    }

    fn listing(&self, answer: Answer, has_doubt: bool) -> Listing {
        // The text for people lacks the field, so a doubt is no reason to print it again.
        let has_field = self.scope == Scope::Group && !self.output.is_human();
        Listing { answer, may_be_old: has_field.then_some(has_doubt) }
    }

    /// Prints what would make the report misleading. The status says that itself.
    async fn warn(&mut self, agent: &Agent) -> anyhow::Result<()> {
        if self.scope == Scope::Status {
            return Ok(());
        }
        let status = calls::status(agent).await?;

        // The commands that wait for a new group are not listed yet.
        if self.scope == Scope::Group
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
