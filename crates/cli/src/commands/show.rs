//! Prints a report about the state of the group, once or after each change.

use super::{
    calls::{self, POLL, with_link},
    doctor::lost_majority,
};
use crate::{
    args::client::{Call, WatchArgs},
    report::{AgentStatus, Answer},
};
use roundelay_agent::health::embargo;
use roundelay_client::{
    api::{readiness::Subject, v1::Reason},
    connection::Agent,
    doubt::{Warning, doubt_of, settle},
    link::{Link, Patience},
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
    let Call { client, timeout } = call;

    with_link(client, *timeout, Patience::within(*timeout), async |link, output| {
        let mut printer = Printer { scope, read, output, shown: None, warning: Warning::default() };
        if *watch {
            output.stop_when_closed();
            return link.repeat(async |link| printer.watch(link).await).await;
        }

        link.is_final = timeout.is_none();
        link.repeat(async |link| printer.print_once(link).await).await
    })
    .await
}

struct Printer<'a, F> {
    scope: Scope,
    read: F,
    output: &'a Output,
    /// The last report of `--watch`.
    shown: Option<Answer>,
    warning: Warning,
}

impl<F: AsyncFn(&Agent) -> anyhow::Result<Answer>> Printer<'_, F> {
    /// Fails if the agent cannot know that the report is current.
    async fn print_once(&self, link: &mut Link) -> anyhow::Result<()> {
        let doubt = match self.scope {
            Scope::Group => doubt_of(&settle(link, link.patience()).await?, Subject::Group),
            Scope::Status | Scope::Members => None,
        };

        // The agent may refuse with a more exact reason than the doubt, if there is time for that.
        if let Some(doubt) = doubt.filter(|doubt| doubt.lacks_state()) {
            anyhow::ensure!(link.patience() == Patience::Brief, doubt);
        }
        let report = (self.read)(&link.agent).await?;
        link.confirm();
        self.warn(&link.agent).await?;

        // The last known state helps the operator to recover the group.
        if !doubt.is_some_and(Reason::lacks_state) {
            self.output.report(report).await;
        }

        // The advice needs probes, which could use up a time limit.
        let advises = self.scope == Scope::Members && link.patience() == Patience::Brief;
        if advises
            && self.output.is_human()
            && let Some(advice) = lost_majority(&link.agent).await?
        {
            self.output.note(escape(&advice)).await;
        }
        doubt.map_or(Ok(()), |doubt| Err(doubt.into()))
    }

    async fn watch(&mut self, link: &mut Link) -> anyhow::Result<()> {
        self.warn(&link.agent).await?;

        loop {
            let doubt = match self.scope {
                Scope::Group => doubt_of(&link.status().await?, Subject::Group),
                Scope::Status | Scope::Members => None,
            };
            if let Some(line) = self.warning.update(doubt.map(|doubt| doubt.to_string())) {
                self.output.stderr_line(line).await;
            }

            if !doubt.is_some_and(Reason::lacks_state) {
                self.print_change(link).await?;
            }

            link.confirm();
            sleep(POLL).await;
        }
    }

    async fn print_change(&mut self, link: &mut Link) -> anyhow::Result<()> {
        let report = match (self.read)(&link.agent).await {
            Ok(report) => without_times(report),
            // An observer has just lost its member.
            Err(_)
                if doubt_of(&link.status().await?, Subject::Group)
                    .is_some_and(Reason::lacks_state) =>
            {
                return Ok(());
            }
            Err(error) => return Err(error),
        };

        if self.shown.as_ref() != Some(&report) {
            self.output.report(self.shown.insert(report).clone()).await;
        }
        Ok(())
    }

    /// Prints what would make the report misleading. The status says that itself.
    async fn warn(&self, agent: &Agent) -> anyhow::Result<()> {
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

        // The answer of a stray is about its own group.
        if let Some(problem) = AgentStatus::from(status).stray_problem() {
            self.output.stderr_line(format!("warning: {problem}")).await;
        }
        Ok(())
    }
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
