//! The commands that use an agent.

mod doctor;
mod front;
mod guarded;
mod incoming;
mod lock;
mod lock_request;
mod locks;
mod outgoing;
mod texts;
mod voice;

pub(crate) use front::is_keeper;
pub(crate) use incoming::{delivered, reached};
pub(crate) use lock::keep;
pub(crate) use roundelay_agent::connection::Agent;

use crate::{
    api::v1,
    args::client::{Call, Client, Force, Forget, Jobs, Leave, Locks, Look, Members, Publish, Say},
    failure::{NoAgent, TimedOut},
    output::{AgentStatus, MemberLine, Output, Report},
    program::FORCED,
    shutdown::Shutdown,
};
use std::{pin::pin, process::ExitCode, time::Duration};
use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

/// The time within which a working agent reports its status.
const ANSWER: Duration = Duration::from_secs(5);
/// The time after which a slow answer is explained. It doubles each time.
const PATIENCE: Duration = Duration::from_secs(2);
/// The longest interval between explanations, so that thousands of waiting clients cause little
/// load.
const PATIENCE_MAX: Duration = Duration::from_mins(1);
/// The interval between checks for changes.
const GLANCE: Duration = Duration::from_millis(250);

/// Runs a command.
pub(crate) async fn run(command: Client) -> anyhow::Result<ExitCode> {
    let Call { timeout: limit, ref ask } = *match command {
        Client::Lock(args) => return front::run(args).await,
        Client::Doctor(args) => return doctor::run(args).await,
        Client::Subscribe(args) => return incoming::subscribe(args).await,
        Client::Deliveries(args) => return incoming::deliveries(args).await,
        Client::Members(args) if args.handle.exec.is_some() => {
            return incoming::members(args).await;
        }
        Client::Locks(Locks { look: Look { ref call, .. }, .. })
        | Client::Members(Members { look: Look { ref call, .. }, .. })
        | Client::Status(Look { ref call, .. })
        | Client::Jobs(Jobs { look: Look { ref call, .. }, .. })
        | Client::Leave(Leave { ref call, .. })
        | Client::Force(Force { ref call, .. })
        | Client::Forget(Forget { ref call, .. })
        | Client::Publish(Publish { say: Say { ref call, .. }, .. })
        | Client::Send(Say { ref call, .. }) => call,
    };
    // The agent reports how many nodes a rumor reached within the time limit.
    let is_told = matches!(command, Client::Publish(Publish { wait: Some(_), .. }));
    let limit = limit.map(|limit| if is_told { limit + ANSWER } else { limit });
    // A closed stdout is no reason to stop.
    let shutdown = Shutdown::new();
    let output = Output::start(ask.output.format, None, shutdown.clone());
    let whom = ask.whom.clone();
    let work = async {
        let talk = Talk { agent: Agent::reach(&whom).await?, output: output.clone() };
        talk.about(command).await
    };
    let ended = tokio::select! {
        ended = within(limit, work) => ended.unwrap_or_else(|late| Err(late.into())),
        () = shutdown.requested() => Ok(()),
    };
    crate::tell(ended.map(|()| ExitCode::SUCCESS), &output).await
}

/// Waits for an answer that may take long, but not for an agent that answers nothing at all. After
/// a while, `tell` receives the reason for the delay, if there is one.
async fn patiently<T>(
    agent: &Agent,
    answer: impl Future<Output = T>,
    tell: impl AsyncFnOnce(Option<&'static str>),
) -> Result<T, NoAgent> {
    let (mut answer, mut tell, mut pause) = (pin!(answer), Some(tell), PATIENCE);
    loop {
        let look = async {
            sleep(pause).await;
            hindrance(agent).await
        };
        tokio::select! {
            answer = &mut answer => return Ok(answer),
            reason = look => {
                let reason = reason?;
                if let Some(tell) = tell.take() {
                    tell(reason).await;
                }
            }
        }
        pause = (2 * pause).min(PATIENCE_MAX);
    }
}

/// The reason why no locks are granted and no messages ordered, if there is one.
async fn hindrance(agent: &Agent) -> Result<Option<&'static str>, NoAgent> {
    let mut calls = agent.calls.clone();
    // The error belongs to the connection and is reported elsewhere.
    let Ok(status) = soon(agent, calls.status(v1::StatusRequest {})).await? else {
        return Ok(None);
    };
    Ok(match status.into_inner() {
        v1::StatusResponse { view: 0, .. } => {
            Some("the agent is not in a group yet; `roundelay doctor` shows why")
        }
        v1::StatusResponse { quorum: false, .. } => Some(
            "the agent cannot reach a majority of the group; `roundelay members` shows who is missing",
        ),
        _ => None,
    })
}

/// A command with its connection to the agent.
struct Talk {
    agent: Agent,
    output: Output,
}

impl Talk {
    async fn about(mut self, command: Client) -> anyhow::Result<()> {
        let calls = &mut self.agent.calls;
        match command {
            Client::Lock(_) | Client::Doctor(_) => unreachable!("they never get here"),
            Client::Locks(Locks { name, look }) => {
                return self.show(look.watch, async |talk| talk.locks(name.as_ref()).await).await;
            }
            Client::Jobs(args) => return self.jobs(args).await,
            Client::Members(Members { look, .. }) => {
                return self.show(look.watch, async |talk| talk.members().await).await;
            }
            Client::Status(look) => {
                return self.show(look.watch, async |talk| talk.status().await).await;
            }
            Client::Publish(args) => outgoing::publish(&self.agent, &self.output, args).await?,
            Client::Send(args) => outgoing::send(&self.agent, &self.output, args).await?,
            Client::Subscribe(_) | Client::Deliveries(_) => unreachable!("they never get here"),
            Client::Force(Force { dead, anyway, .. }) => {
                let answer = calls.force(v1::ForceRequest { dead, anyway }).await;
                let view = self.unless(answer)?.view;
                self.output.note(format!("{FORCED}. The new group starts with view {view}")).await;
            }
            Client::Forget(Forget { member, .. }) => {
                let answer = calls.forget(v1::ForgetRequest { member: member.clone() }).await;
                self.unless(answer)?;
                self.output.note(format!("{member} is removed from the member list")).await;
            }
            Client::Leave(Leave { drain, .. }) => return self.leave(drain).await,
        }
        Ok(())
    }

    /// Prints a table, and prints it again after each change with `--watch`.
    async fn show(
        &mut self,
        watch: bool,
        look: impl AsyncFn(&mut Self) -> anyhow::Result<Report>,
    ) -> anyhow::Result<()> {
        let mut shown = None;
        loop {
            let mut report = look(self).await?;
            if watch {
                forget_times(&mut report);
            }
            if shown.as_ref() != Some(&report) {
                self.output.report(report.clone()).await;
                shown = Some(report);
            }
            if !watch {
                return Ok(());
            }
            sleep(GLANCE).await;
        }
    }

    async fn status(&mut self) -> anyhow::Result<Report> {
        let mut calls = self.agent.calls.clone();
        let answer = soon(&self.agent, calls.status(v1::StatusRequest {})).await?;
        Ok(Report::AgentStatus(AgentStatus::from(self.unless(answer)?)))
    }

    async fn members(&mut self) -> anyhow::Result<Report> {
        let mut calls = self.agent.calls.clone();
        let answer = soon(&self.agent, calls.members(v1::MembersRequest {})).await?;
        let v1::MembersResponse { view, members } = self.unless(answer)?;
        let members = members.into_iter().map(MemberLine::from).collect();
        Ok(Report::Members { view, members })
    }

    /// Returns the answer or prints why there is none.
    fn unless<T>(&self, answer: Result<Response<T>, Status>) -> anyhow::Result<T> {
        answer.map(Response::into_inner).map_err(|status| self.agent.explain(&status))
    }
}

/// Removes times, which would count as changes.
fn forget_times(report: &mut Report) {
    match report {
        Report::Locks { locks, .. } => {
            locks.iter_mut().filter_map(|lock| lock.lease_ms.as_mut()).for_each(|ms| *ms = 0);
            let holders = locks.iter_mut().flat_map(|lock| &mut lock.holders);
            holders.for_each(|holder| holder.held_ms = None);
        }
        Report::AgentStatus(status) => {
            status.draining.iter_mut().for_each(|drain| drain.left_ms = None);
            status.missing.iter_mut().for_each(|missing| missing.silent_ms = None);
            status.order_wait.iter_mut().for_each(|wait| wait.waited_ms = None);
        }
        _ => {}
    }
}

/// Waits for a call that a working agent answers at once.
async fn soon<F: Future>(agent: &Agent, call: F) -> Result<F::Output, NoAgent> {
    timeout(ANSWER, call).await.map_err(|_| agent.silent())
}

/// Waits no longer than the given limit, if there is one.
async fn within<F: Future>(limit: Option<Duration>, call: F) -> Result<F::Output, TimedOut> {
    let Some(limit) = limit else { return Ok(call.await) };
    timeout(limit, call).await.map_err(|_| {
        TimedOut(format!("no answer within {limit:?}; the request may still take effect"))
    })
}
