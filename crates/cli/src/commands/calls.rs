//! Calls to the agent, with their time limits and error messages.

use crate::{
    args::client::{AgentArgs, AgentTarget},
    failure::TimedOut,
};
use roundelay_agent::health::obstacle;
use roundelay_client::{
    api::{Reply, v1},
    connection::{Agent, NoAgent},
    link::{Link, Patience},
};
use roundelay_program::{Shutdown, log, output::Output};
use std::{
    io::Write as _,
    pin::pin,
    process::{ExitCode, Termination},
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// The interval between calls that watch for changes.
pub(super) const POLL: Duration = Duration::from_millis(250);
/// The first pause between checks of the agent during a long call. It doubles up to the maximum, so
/// that thousands of waiting clients cause little load.
pub(super) const CHECK_DELAY: Duration = Duration::from_secs(2);
pub(super) const CHECK_DELAY_MAX: Duration = Duration::from_mins(1);

/// Connects to the agent and runs `work` once, until the time limit expires or stdout is closed.
pub(crate) async fn with_agent<T: Termination>(
    client: &AgentArgs,
    limit: Option<Duration>,
    work: impl AsyncFnOnce(&Agent, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    with_link(client, limit, Patience::within(limit), async |link, output| {
        link.confirm();
        work(&link.agent, output).await
    })
    .await
}

/// Like [`with_agent`], for work that can continue after a restart of the agent.
pub(super) async fn with_link<T: Termination>(
    client: &AgentArgs,
    limit: Option<Duration>,
    patience: Patience,
    work: impl AsyncFnOnce(&mut Link, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    let closed = Shutdown::new();
    let output = Output::start(client.output.format, None, closed.clone());
    let work = Box::pin(async {
        let mut link = open_link(&client.target, patience, &output).await?;
        work(&mut link, &output).await
    });

    let ended = tokio::select! {
        ended = within(limit, work) => ended.map(T::report),
        () = closed.requested() => Ok(ExitCode::SUCCESS),
    };
    crate::exit::finish(ended, &output).await
}

/// Connects to the agent, and reports outages on stderr.
pub(super) async fn open_link(
    target: &AgentTarget,
    patience: Patience,
    output: &Output,
) -> anyhow::Result<Link> {
    let writers = output.log_writers();
    // An error means that nobody reads stderr.
    let notify = move |text: &str| drop(writeln!(writers(), "{}", log::note(text)));
    Link::open(target.to_target(), patience, notify).await
}

/// Fails if `work` exceeds the time limit, if there is one.
pub(super) async fn within<T>(
    limit: Option<Duration>,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let Some(limit) = limit else { return work.await };
    timeout(limit, work).await.map_err(|_| {
        TimedOut(format!("no answer within {limit:?}; the request may still take effect"))
    })?
}

/// Returns the response of a call that needs no time, or an error for the user.
pub(crate) async fn ask<T>(
    agent: &Agent,
    call: impl Future<Output = Reply<T>>,
) -> anyhow::Result<T> {
    response(agent, agent.promptly(call).await?)
}

/// Returns the response of a call, or an error for the user.
pub(crate) fn response<T>(agent: &Agent, reply: Reply<T>) -> anyhow::Result<T> {
    reply.map(tonic::Response::into_inner).map_err(|status| agent.explain(&status))
}

pub(crate) async fn status(agent: &Agent) -> anyhow::Result<v1::StatusResponse> {
    ask(agent, agent.calls.clone().status(v1::StatusRequest::default())).await
}

pub(crate) async fn members(agent: &Agent) -> anyhow::Result<v1::MembersResponse> {
    ask(agent, agent.calls.clone().members(v1::MembersRequest {})).await
}

/// Waits for a call that may take long, and fails if the agent stops responding. After a while, it
/// calls `on_delay` once, with the reason for the delay if the agent knows one.
pub(super) async fn long_call<T>(
    agent: &Agent,
    call: impl Future<Output = T>,
    on_delay: impl AsyncFnOnce(Option<String>),
) -> Result<T, NoAgent> {
    let mut call = pin!(call);
    let mut on_delay = Some(on_delay);
    let mut pause = CHECK_DELAY;
    loop {
        let check = async {
            sleep(pause).await;
            agent.promptly(agent.calls.clone().status(v1::StatusRequest::default())).await
        };
        let status = tokio::select! {
            answer = &mut call => return Ok(answer),
            status = check => status?,
        };
        if let Some(on_delay) = on_delay.take() {
            // If the connection has failed, `call` reports that.
            on_delay(status.ok().and_then(|status| obstacle(status.get_ref()))).await;
        }
        pause = (2 * pause).min(CHECK_DELAY_MAX);
    }
}
