//! Runs a command with its agent, its output and its time limit.

pub(crate) use roundelay_client::calls::{
    POLL, ask, limited_call, long_call, members, response, status,
};

use crate::args::client::{AgentTarget, Call};
use roundelay_client::{
    connection::Agent,
    fault::Fault,
    link::{Link, Notice, Patience, Policy},
    waits::{Awaited, Wait},
};
use roundelay_program::{Shutdown, log, output::Output};
use std::{
    io::Write as _,
    process::{ExitCode, Termination},
    time::Duration,
};
use tokio::time::timeout;

/// Connects to the agent and runs `work` once, until the time limit expires or the output stops it.
/// The limit does not apply to the output of finished work.
pub(crate) async fn with_agent<T: Termination>(
    call: &Call,
    awaited: Awaited,
    work: impl AsyncFnOnce(&Agent, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    with_output(call, Patience::within(call.timeout), async |output| {
        use_agent(call, awaited, output, async |agent| work(agent, output).await).await
    })
    .await
}

/// Like [`with_agent`], for work that is safe to repeat within the time limit.
pub(crate) async fn repeat_with_agent<T: Termination>(
    call: &Call,
    awaited: Awaited,
    work: impl AsyncFn(&Agent, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    let policy = if matches!(awaited, Awaited::Change) { Policy::Change } else { Policy::Prompt };

    with_link(call, awaited, Patience::only_within(call.timeout), async |link, output| {
        let attempt = async |link: &mut Link| {
            limited_call(&link.agent, Box::pin(work(&link.agent, output))).await?
        };
        link.repeat(policy, attempt).await
    })
    .await
}

/// Like [`with_agent`], for work that can continue after a restart of the agent.
pub(super) async fn with_link<T: Termination>(
    call: &Call,
    awaited: Awaited,
    patience: Patience,
    work: impl AsyncFnOnce(&mut Link, &Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    with_output(call, patience, async |output| {
        use_link(call, awaited, patience, output, async |link| work(link, output).await).await
    })
    .await
}

/// Runs `work` until the output stops it, and then waits until the output is written.
pub(super) async fn with_output<T: Termination>(
    call: &Call,
    patience: Patience,
    work: impl AsyncFnOnce(&Output) -> anyhow::Result<T>,
) -> anyhow::Result<ExitCode> {
    let output = Output::start(call.client.output.format, None, Shutdown::new());

    let ended = tokio::select! {
        biased;
        ended = Box::pin(work(&output)) => ended.map(T::report),
        () = output.stop().requested() => Ok(ExitCode::SUCCESS),
    };
    crate::exit::finish(ended, &output, patience.deadline()).await
}

/// Connects to the agent and runs `work` once, until the time limit expires.
pub(super) async fn use_agent<T>(
    call: &Call,
    awaited: Awaited,
    output: &Output,
    work: impl AsyncFnOnce(&Agent) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    use_link(call, awaited, Patience::within(call.timeout), output, async |link| {
        limited_call(&link.agent, Box::pin(work(&link.agent))).await?
    })
    .await
}

async fn use_link<T>(
    Call { client, timeout: limit }: &Call,
    awaited: Awaited,
    patience: Patience,
    output: &Output,
    work: impl AsyncFnOnce(&mut Link) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let work = Box::pin(async {
        let mut link = open_link(&client.target, patience, output).await?;
        work(&mut link).await
    });
    Wait::new(client.target.to_target(), awaited).within(*limit, work).await
}

/// Ends work that has no end of its own, such as a screen, at the time limit.
pub(crate) async fn for_at_most<T>(
    limit: Option<Duration>,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let Some(limit) = limit else { return work.await };
    timeout(limit, work)
        .await
        .map_err(|_| Fault::TimedOut.because("the time given with --timeout is over"))?
}

/// Connects to the agent, and reports outages on stderr.
pub(super) async fn open_link(
    target: &AgentTarget,
    patience: Patience,
    output: &Output,
) -> anyhow::Result<Link> {
    let writers = output.log_writers();
    // An error means that nobody reads stderr.
    let notify = move |notice: Notice<'_>| drop(writeln!(writers(), "{}", log::note(notice.text)));
    Ok(Link::open(target.to_target(), patience, notify).await?)
}
