//! The commands that use an agent.

mod doctor;
mod front;
mod guarded;
mod lock;
mod lock_request;
mod locks;
mod texts;
mod voice;

pub(crate) use front::is_keeper;
pub(crate) use lock::keep;
pub(crate) use roundelay_agent::connection::Agent;

use crate::{
    api::v1,
    args::client::{
        Call, Client, Deliveries, Force, Forget, Jobs, Leave, Locks, Look, Publish, Say, Subscribe,
    },
    failure::{NoAgent, TimedOut},
    output::{AgentStatus, MemberLine, Message, Output, Reach, Report, Rumor},
    program::FORCED,
    shutdown::Shutdown,
};
use roundelay::Topic;
use std::{pin::pin, process::ExitCode, time::Duration};
use texts::Texts;
use tokio::time::{sleep, timeout};
use tonic::{Response, Status, Streaming};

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
        Client::Locks(Locks { look: Look { ref call, .. }, .. })
        | Client::Members(Look { ref call, .. })
        | Client::Status(Look { ref call, .. })
        | Client::Subscribe(Subscribe { ref call, .. })
        | Client::Jobs(Jobs { look: Look { ref call, .. }, .. })
        | Client::Leave(Leave { ref call, .. })
        | Client::Force(Force { ref call, .. })
        | Client::Forget(Forget { ref call, .. })
        | Client::Publish(Publish { say: Say { ref call, .. }, .. })
        | Client::Send(Say { ref call, .. })
        | Client::Deliveries(Deliveries { ref call, .. }) => call,
    };
    // A reader that wants no more lines, such as `head`, ends these commands.
    let listens = matches!(command, Client::Subscribe(_) | Client::Deliveries(_));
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
        ended = within(limit, work) => ended.unwrap_or_else(|late| {
            Err(if listens { TimedOut("the time given with --timeout is over".into()) } else { late }.into())
        }),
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
            Client::Members(look) => {
                return self.show(look.watch, async |talk| talk.members().await).await;
            }
            Client::Status(look) => {
                return self.show(look.watch, async |talk| talk.status().await).await;
            }
            Client::Publish(Publish { topic, say, wait }) => {
                let within_ms = say.call.timeout.map(|limit| limit.as_millis() as u64);
                let audience = wait.map(|nodes| v1::Audience { nodes, within_ms });
                let mut texts = Texts::of(say.text, &self.output).await;
                while let Some(text) = texts.next().await? {
                    self.publish(&topic, text, audience).await.map_err(|it| texts.place(it))?;
                }
            }
            Client::Send(Say { text, .. }) => {
                let mut texts = Texts::of(text, &self.output).await;
                while let Some(text) = texts.next().await? {
                    self.send(text).await.map_err(|it| texts.place(it))?;
                }
            }
            Client::Subscribe(Subscribe { topic, fifo, .. }) => {
                return self.subscribe(topic, fifo).await;
            }
            Client::Deliveries(Deliveries { from, once: false, .. }) => {
                return self.deliveries(from.unwrap_or_default(), None).await;
            }
            Client::Deliveries(Deliveries { from, once: true, .. }) => {
                let mut calls = calls.clone();
                let answer = soon(&self.agent, calls.status(v1::StatusRequest {})).await?;
                let last = self.unless(answer)?.position;
                return self.deliveries(from.unwrap_or(1), Some(last)).await;
            }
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

    async fn publish(
        &mut self,
        topic: &Topic,
        text: String,
        audience: Option<v1::Audience>,
    ) -> anyhow::Result<()> {
        let request =
            v1::PublishRequest { topic: topic.to_string(), payload: text.into(), audience };
        let mut calls = self.agent.calls.clone();
        let answer = self.patiently(calls.publish(request), async |_| ()).await?;
        let v1::PublishResponse { sequence, reach } = answer;
        let enough = reach.as_ref().is_none_or(|reach| reach.enough);
        let reach = reach.map(Reach::from);
        self.output.report(Report::Published { sequence, reach }).await;
        if !enough {
            let reason = "too few nodes received the message in time; it keeps spreading";
            return Err(TimedOut(reason.into()).into());
        }
        Ok(())
    }

    async fn send(&mut self, text: String) -> anyhow::Result<()> {
        let request = v1::SendRequest { payload: text.into() };
        let mut calls = self.agent.calls.clone();
        let tell = async |reason| {
            if let Some(reason) = reason {
                self.output.error(format!("the message is waiting: {reason}")).await;
            }
        };
        let position = self.patiently(calls.send(request), tell).await?.position;
        self.output.report(Report::Sent { position }).await;
        Ok(())
    }

    async fn subscribe(&mut self, topic: Option<Topic>, fifo: bool) -> anyhow::Result<()> {
        let all = topic.is_none();
        let request = v1::SubscribeRequest { topic: topic.map(String::from), fifo };
        let answer = self.agent.calls.subscribe(request).await;
        let mut rumors = self.unless(answer)?;
        while let Some(rumor) = self.next(&mut rumors).await? {
            self.on_rumor(rumor, all).await;
        }
        Err(self.ended())
    }

    /// Prints the total order from a position on, up to position `last` if there is one.
    async fn deliveries(&mut self, from: u64, last: Option<u64>) -> anyhow::Result<()> {
        if last.is_some_and(|last| last < from) {
            return Ok(());
        }
        let answer = self.agent.calls.deliveries(v1::DeliveriesRequest { from }).await;
        let mut order = self.unless(answer)?;
        while let Some(delivery) = self.next(&mut order).await? {
            // An event of a newer agent, which this version cannot interpret.
            let Some(kind) = delivery.kind else { continue };
            let position = reached(&kind);
            self.output.report(delivered(kind)).await;
            if last.is_some_and(|last| last <= position) {
                return Ok(());
            }
        }
        Err(self.ended())
    }

    /// Waits for an answer that may take long, and explains the delay.
    async fn patiently<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
        tell: impl AsyncFnOnce(Option<&'static str>),
    ) -> anyhow::Result<T> {
        let answer = patiently(&self.agent, call, tell).await.map_err(|silent| {
            NoAgent(format!("{silent}; it may still deliver the message when it continues"))
        });
        self.unless(answer?)
    }

    /// Returns the answer or prints why there is none.
    fn unless<T>(&self, answer: Result<Response<T>, Status>) -> anyhow::Result<T> {
        answer.map(Response::into_inner).map_err(|status| self.agent.explain(&status))
    }

    async fn next<T>(&self, stream: &mut Streaming<T>) -> anyhow::Result<Option<T>> {
        stream.message().await.map_err(|status| self.agent.explain(&status))
    }

    /// The error for a stream that ended although it should not.
    fn ended(&self) -> anyhow::Error {
        NoAgent(format!("the agent at {} has stopped", self.agent.address)).into()
    }

    /// Prints a rumor. The topic is omitted if only one was requested.
    async fn on_rumor(&self, rumor: v1::Rumor, all: bool) {
        let v1::Rumor { origin, sequence, hops, payload, missed, topic } = rumor;
        let topic = (all || !self.output.is_human()).then_some(topic);
        if missed > 0 {
            let text = "messages are missing: they arrived too fast to print, or no node stores them any longer";
            self.output.error(format!("{missed} {text}")).await;
        }
        let text = String::from_utf8_lossy(&payload).into_owned();
        self.output.report(Report::Rumor(Rumor { origin, sequence, hops, topic, text })).await;
    }
}

/// The last position that is known after this event.
pub(crate) fn reached(kind: &v1::delivery::Kind) -> u64 {
    use v1::delivery::Kind;
    match kind {
        Kind::Message(message) => message.position,
        Kind::Missed(missed) => missed.to,
        Kind::Loss(loss) => loss.to,
    }
}

/// Describes an event of the total order.
pub(crate) fn delivered(kind: v1::delivery::Kind) -> Report {
    use v1::delivery::Kind;
    match kind {
        Kind::Message(message) => {
            let v1::Message { position, time, sender, sequence, payload } = message;
            let text = String::from_utf8_lossy(&payload).into_owned();
            Report::Delivered(Message { position, time, sender, sequence, text })
        }
        Kind::Missed(v1::Missed { from, to }) => Report::Missed { from, to },
        Kind::Loss(v1::Loss { after, .. }) => Report::Loss { after },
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
